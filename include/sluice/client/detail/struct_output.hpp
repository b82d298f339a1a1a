// The two forms in which a struct is written: JSON text, and an AMQP value.
#pragma once

#include <sluice/client/detail/struct_field.hpp>
#include <sluice/codec/message_writer.hpp>
#include <sluice/export.hpp>

#include <charconv>
#include <concepts>
#include <limits>

namespace sluice::detail::structs {

/// Appends to a buffer. Without finish(), the buffer gets its old size back.
class SLUICE_EXPORT output_buffer {
public:
    explicit output_buffer(bytes& to) noexcept
        : to_{&to}, kept_{to.size()}, at_{to.data() + to.size()}, end_{at_}
    {
    }
    output_buffer(output_buffer const&) = delete;
    output_buffer& operator=(output_buffer const&) = delete;
    ~output_buffer() { to_->resize(kept_); }

    void finish() noexcept { kept_ = size(); }

    /// Where to write up to `size` bytes. There is room for one more, such as a comma.
    std::byte* room(std::size_t size)
    {
        if (static_cast<std::size_t>(end_ - at_) <= size) [[unlikely]]
            grow(size + 1);
        return at_;
    }
    void wrote(std::byte* end) noexcept { at_ = end; }
    std::byte* end() const noexcept { return at_; }
    std::byte* data() const noexcept { return to_->data(); }
    std::size_t size() const noexcept { return static_cast<std::size_t>(at_ - to_->data()); }

private:
    SLUICE_DETAIL_VECTOR_TAG void grow(std::size_t size);

    bytes* to_;
    std::size_t kept_;
    std::byte* at_;
    std::byte* end_;
};

/// The functions that take a path fail with error::invalid_argument for what JSON cannot express.
class SLUICE_EXPORT json_output : public output_buffer {
public:
    using output_buffer::output_buffer;
    static constexpr unsigned depth_max = json_depth_max;

    void null() { literal("null"); }
    void boolean(bool v) { literal(v ? "true" : "false"); }
    template <std::integral T>
    void integer(T v)
    {
        constexpr std::size_t digits_max = 20;
        auto* const p = reinterpret_cast<char*>(room(digits_max));
        wrote(reinterpret_cast<std::byte*>(std::to_chars(p, p + digits_max, +v).ptr));
    }
    void real(float v, field_path const& at);
    void real(double v, field_path const& at);
    void text(std::string_view v, field_path const& at);
    void binary(bytes_view v);
    void id(uuid const& v);
    void time(std::int64_t ticks, time_unit unit, field_path const& at);

    std::size_t begin_list() { return literal("["), 0; }
    std::size_t begin_map() { return literal("{"), 0; }
    /// A key that is an identifier, and so needs no check.
    void member(std::string_view name)
    {
        auto* const p = put(put(room(name.size() + 3), '"'), name.data(), name.size());
        wrote(put(put(p, '"'), ':'));
    }
    void key(std::string_view name, field_path const& at)
    {
        text(name, at);
        wrote(put(end(), ':'));
    }
    void end_item() noexcept { wrote(put(end(), ',')); }
    void end_list(std::size_t /*start*/, std::size_t count) { close("]", count); }
    void end_map(std::size_t /*start*/, std::size_t count) { close("}", count); }

private:
    void literal(std::string_view text) { wrote(put(room(text.size()), text.data(), text.size())); }
    void close(std::string_view bracket, std::size_t count)
    {
        if (count != 0)
            wrote(end() - 1);  // the last comma
        literal(bracket);
    }
};

class SLUICE_EXPORT amqp_output : public output_buffer {
public:
    using output_buffer::output_buffer;
    static constexpr unsigned depth_max = decode_depth_max;

    void null() { wrote(put(room(1), code::null)); }
    void boolean(bool v) { scalar(v); }
    /// Writes the narrowest signed type that holds every T, because JMS has no unsigned types.
    template <std::integral T>
    void integer(T v)
    {
        constexpr auto bits = std::numeric_limits<T>::digits;
        if constexpr (bits < 8)
            scalar(static_cast<std::int8_t>(v));
        else if constexpr (bits < 16)
            scalar(static_cast<std::int16_t>(v));
        else if constexpr (bits < 32)
            scalar(static_cast<std::int32_t>(v));
        else if (bits < 64 || static_cast<std::int64_t>(v) >= 0)
            scalar(static_cast<std::int64_t>(v));
        else
            scalar(static_cast<std::uint64_t>(v));
    }
    void real(std::floating_point auto v, field_path const& /*at*/) { scalar(v); }
    void text(std::string_view v, field_path const& at)
    {
        if (!is_utf8(v)) [[unlikely]]
            refuse_text(at);
        scalar(v);
    }
    void binary(bytes_view v) { scalar(v); }
    void id(uuid const& v) { scalar(v); }
    /// A timestamp if that holds the unit, and otherwise a string as in JSON.
    void time(std::int64_t ticks, time_unit unit, field_path const& at);

    std::size_t begin_list() { return begin_map(); }
    std::size_t begin_map()
    {
        wrote(room(short_header) + short_header);
        return size() - short_header;
    }
    void member(std::string_view name) { scalar(name); }
    void key(std::string_view name, field_path const& at) { text(name, at); }
    void end_item() noexcept {}
    void end_list(std::size_t start, std::size_t count)
    {
        close(start, count);
        // In both widths, the format code of a list is one below that of a map.
        put(data() + start, static_cast<std::uint8_t>(octet(data() + start) - 1));
    }
    void end_map(std::size_t start, std::size_t count) { close(start, 2 * count); }

    template <class T>
    void scalar(T const& v)
    {
        wrote(encode(v, room(encoded_size_bound(v))));
    }

    /// The sections of a JMS MapMessage, before and after its map.
    void begin_map_message();
    void end_map_message();

private:
    static constexpr std::size_t short_header = 3;
    static constexpr std::size_t long_header = 9;

    [[noreturn]] static void refuse_text(field_path const& at);
    void close(std::size_t start, std::size_t elements)
    {
        auto* const content_end = room(long_header - short_header);
        wrote(finish_map(data() + start, content_end, elements));
    }
};

[[noreturn]] SLUICE_EXPORT void refuse_depth(field_path const& at, unsigned depth_max);

/// An encoded message with one data section. An empty `content_type` is left out.
SLUICE_DETAIL_VECTOR_TAG SLUICE_EXPORT bytes data_message(std::string_view content_type,
                                                          bytes_view data);

}  // namespace sluice::detail::structs
