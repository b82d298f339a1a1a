// A value of any AMQP type that owns what it holds. [1.6]
#pragma once

#include <sluice/codec/codec.hpp>
#include <sluice/codec/detail/formatter.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/export.hpp>

#include <array>
#include <chrono>
#include <concepts>
#include <iosfwd>
#include <memory>
#include <new>
#include <utility>
#include <variant>

namespace sluice {

class value;
namespace detail {
class map_index;
}

/// A symbol that owns its text; `symbol` is the view of it.
struct symbol_string {
    std::string text{};
    /// Allows `m.properties.content_type = "application/json"`.
    template <std::convertible_to<std::string_view> Text>
    symbol_string& operator=(Text const& other)
    {
        text = std::string_view{other};
        return *this;
    }
    operator symbol() const noexcept { return symbol{std::string_view{text}}; }  // NOLINT: implicit
    friend auto operator<=>(symbol_string const&, symbol_string const&) noexcept = default;
    friend bool operator==(symbol_string const&, symbol_string const&) noexcept = default;
    /// Allows `m.properties.content_type == "application/json"`.
    template <std::convertible_to<std::string_view> Text>
    friend bool operator==(symbol_string const& a, Text const& b)
    {
        return a.text == std::string_view{b};
    }
};

using value_list = std::vector<value>;

/// A map that keeps the order of its entries, as the standard wants. [1.6.23]
///
/// A lookup or an addition takes constant time on average, and logarithmic time whatever the keys
/// are. Const calls on one map are safe to make concurrently.
class SLUICE_EXPORT value_map {
public:
    using entry = std::pair<value, value>;

    value_map() noexcept = default;
    value_map(std::initializer_list<entry> entries);
    value_map(value_map const& other);
    value_map(value_map&& other) noexcept;
    value_map& operator=(value_map const& other);
    value_map& operator=(value_map&& other) noexcept;
    ~value_map();

    std::size_t size() const noexcept;
    bool empty() const noexcept { return size() == 0; }
    entry const* begin() const noexcept;
    entry const* end() const noexcept;
    void clear() noexcept;
    void reserve(std::size_t entries);

    /// The value of the entry whose key is this string or symbol, made (null, with a string as its
    /// key) if there is none.
    SLUICE_DETAIL_ABI_TAG value& operator[](std::string_view key) SLUICE_DETAIL_LIFETIMEBOUND;
    /// The same; the key that is made is a symbol.
    SLUICE_DETAIL_ABI_TAG value& operator[](symbol key) SLUICE_DETAIL_LIFETIMEBOUND;
    value& operator[](char const* key) SLUICE_DETAIL_LIFETIMEBOUND;

    /// The value of the first entry whose key is this string or symbol; nullptr if there is none.
    SLUICE_DETAIL_ABI_TAG value const* find(std::string_view key) const noexcept
        SLUICE_DETAIL_LIFETIMEBOUND;
    /// As find(). @throws std::out_of_range, which names the key, if there is no such entry
    SLUICE_DETAIL_ABI_TAG value const& at(std::string_view key) const SLUICE_DETAIL_LIFETIMEBOUND;
    value& at(std::string_view key) SLUICE_DETAIL_LIFETIMEBOUND
    {
        return const_cast<value&>(std::as_const(*this).at(key));
    }
    /// As find(), for a key of any type, which must be equal.
    SLUICE_DETAIL_ABI_TAG value const* find_key(value const& key) const noexcept
        SLUICE_DETAIL_LIFETIMEBOUND;
    bool contains(std::string_view key) const noexcept { return find(key) != nullptr; }

    /// Appends an entry, whether or not its key is there already.
    void add(value key, value content);

    /// Removes the entries whose key is this string or symbol, and moves the later ones up.
    /// @returns how many there were.
    SLUICE_DETAIL_ABI_TAG std::size_t erase(std::string_view key);

    /// Appends an entry of two nulls, to be filled in. Its key can change at any time, so lookups
    /// walk over the entries from there on. Build a large map with add().
    SLUICE_DETAIL_ABI_TAG entry& add_null();

    /// Same entries in the same order.
    friend SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT bool operator==(value_map const& a,
                                                               value_map const& b) noexcept;

private:
    struct index_deleter {
        SLUICE_EXPORT void operator()(detail::map_index* index) const noexcept;
    };
    /// Up to this size, walking over the entries costs less than keeping an index.
    static constexpr std::size_t walk_max = 32;

    bool needs_index() const noexcept { return size() > walk_max || index_; }
    void copy(value_map const& other);
    void update_index();
    /// Removes the last entry again if it throws.
    void index_last();

    std::vector<entry> entries_;
    std::unique_ptr<detail::map_index, index_deleter> index_;

    friend struct value_access;
};

struct value_array;
struct described_value;

namespace detail {

/// A T on the heap that copies like a T.
template <class T>
class box {
public:
    explicit box(T v) : held_{std::make_unique<T>(std::move(v))} {}
    box(box const& other) : held_{std::make_unique<T>(*other.held_)} {}
    box(box&&) noexcept = default;
    box& operator=(box other) noexcept
    {
        held_.swap(other.held_);
        return *this;
    }
    // A defaulted destructor is constexpr in C++23, and clang instantiates it while T is
    // incomplete.
    ~box() {}  // NOLINT(modernize-use-equals-default)

    T& operator*() noexcept { return *held_; }
    T const& operator*() const noexcept { return *held_; }

private:
    std::unique_ptr<T> held_;
};

template <class... Types>
struct type_list {
    template <class T>
    static constexpr bool has = (std::is_same_v<T, Types> || ...);

    /// @pre has<T>
    template <class T>
    static constexpr std::size_t index_of() noexcept
    {
        std::size_t index = 0;
        static_cast<void>(((std::is_same_v<T, Types> || (++index, false)) || ...));
        return index;
    }
};

/// What a value can hold, in the order of value_type.
using held_types =
    type_list<std::monostate, bool, std::uint8_t, std::uint16_t, std::uint32_t, std::uint64_t,
              std::int8_t, std::int16_t, std::int32_t, std::int64_t, float, double, decimal32,
              decimal64, decimal128, char32_t, timestamp, uuid, bytes, std::string, symbol_string,
              value_list, value_map, box<value_array>, box<described_value>>;

template <class T>
inline constexpr auto held_as = static_cast<value_type>(held_types::index_of<T>());

}  // namespace detail

/// One value of any type of part 1. Null unless it is given something.
///
/// Distinct objects: safe to use concurrently. Shared object: unsafe.
class SLUICE_EXPORT value {
public:
    constexpr value() noexcept {}  // NOLINT(modernize-use-equals-default): `value{}` must not zero it
    // NOLINTBEGIN(google-explicit-constructor): what a value can hold is a value
    value(std::nullptr_t) noexcept {}
    template <scalar T>
        requires(!std::same_as<T, bytes_view> && !std::same_as<T, std::string_view>
                 && !std::same_as<T, symbol>)
    value(T v) noexcept
    {
        make<T>(v);
    }
    /// `long long` or `long`, whichever is not `std::int64_t`, and its unsigned form.
    template <std::integral T>
        requires(!scalar<T> && sizeof(T) == sizeof(std::int64_t))
    value(T v) noexcept
    {
        make<std::conditional_t<std::is_signed_v<T>, std::int64_t, std::uint64_t>>(v);
    }
    /// A duration is a long in milliseconds, as brokers expect for arguments such as x-message-ttl.
    template <class Rep, class Period>
        requires std::convertible_to<std::chrono::duration<Rep, Period>, std::chrono::milliseconds>
    value(std::chrono::duration<Rep, Period> v) noexcept
    {
        make<std::int64_t>(std::chrono::milliseconds{v}.count());
    }
    value(std::string v) noexcept { make<std::string>(std::move(v)); }
    value(std::string_view v) { make<std::string>(v); }
    value(char const* v) { make<std::string>(v); }
    value(symbol_string v) noexcept { make<symbol_string>(std::move(v)); }
    value(symbol v) { make<symbol_string>(symbol_string{std::string{v.text}}); }
    value(bytes v) noexcept { make<bytes>(std::move(v)); }
    value(bytes_view v) { make<bytes>(v.begin(), v.end()); }
    value(value_list v) noexcept;
    value(value_map v) noexcept;
    value(value_array v);
    value(described_value v);
    // NOLINTEND(google-explicit-constructor)

    SLUICE_DETAIL_ABI_TAG value(value const&);
    SLUICE_DETAIL_ABI_TAG value(value&&) noexcept;
    SLUICE_DETAIL_ABI_TAG value& operator=(value const&);
    SLUICE_DETAIL_ABI_TAG value& operator=(value&&) noexcept;
    /// Assigns a number or a text in place.
    template <scalar T>
        requires(!std::same_as<T, bytes_view> && !std::same_as<T, symbol>)
    value& operator=(T v) noexcept(!std::same_as<T, std::string_view>)
    {
        if constexpr (std::same_as<T, std::string_view>) {
            assign_text(v);
        } else {
            destroy();
            make<T>(v);
        }
        return *this;
    }
    ~value() { destroy(); }

    value_type type() const noexcept { return type_; }
    bool is_null() const noexcept { return type_ == value_type::null; }

    /// The held object if it is a T: bool, the integers, float, double, decimals, char32_t,
    /// timestamp, uuid, bytes, std::string, symbol_string, value_list, value_map, value_array,
    /// described_value. Otherwise nullptr.
    template <class T>
    T const* get_if() const noexcept SLUICE_DETAIL_LIFETIMEBOUND
    {
        if constexpr (std::same_as<T, value_array> || std::same_as<T, described_value>) {
            return type_ == detail::held_as<detail::box<T>> ? &*as<detail::box<T>>() : nullptr;
        } else if constexpr (detail::held_types::has<T>) {
            return type_ == detail::held_as<T> ? &as<T>() : nullptr;
        } else {
            static_assert(detail::held_types::has<T>,
                          "value::get_if<T>: T must be bool, std::int8_t to std::int64_t, "
                          "std::uint8_t to std::uint64_t, float, double, decimal32, decimal64, "
                          "decimal128, char32_t, timestamp, uuid, bytes (for binary), std::string, "
                          "symbol_string (for a symbol), value_list, value_map, value_array or "
                          "described_value; see also text() and integer()");
            return nullptr;
        }
    }
    template <class T>
    T* get_if() noexcept SLUICE_DETAIL_LIFETIMEBOUND
    {
        return const_cast<T*>(static_cast<value const*>(this)->get_if<T>());
    }

    /// The text of a string or a symbol, which points into this value; nullopt for any other type.
    std::optional<std::string_view> text() const noexcept;
    /// An integer of any width, signed or not, if it fits.
    SLUICE_DETAIL_ABI_TAG std::optional<std::int64_t> integer() const noexcept;

    /// Same type and same content; floating-point numbers are the same if their bits are.
    friend SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT bool operator==(value const& a,
                                                               value const& b) noexcept;

private:
    // Not a std::variant, which takes a tenth of a small program's compile time, and whose
    // destructor costs an indirect call for every type.
    union storage {
        constexpr storage() noexcept : null{} {}
        ~storage() {}  // NOLINT(modernize-use-equals-default): that would delete it

        std::monostate null;
        /// Holds the types before binary.
        alignas(std::uint64_t) alignas(double) std::array<std::byte, 16> plain;
        bytes binary;
        std::string string;
        symbol_string symbolic;
        value_list list;
        value_map map;
        detail::box<value_array> array;
        detail::box<described_value> described;
    };

    /// @pre it holds a T
    template <class T>
    T const& as() const noexcept
    {
        return *static_cast<T const*>(static_cast<void const*>(&held_));
    }
    /// Leaves type() as it was if it throws. @pre it holds nothing that needs to be destroyed
    template <class T, class... Arguments>
    T& make(Arguments&&... arguments)
    {
        static_assert(detail::held_types::has<T> && sizeof(T) <= sizeof(storage));
        auto* const made = ::new (&held_) T(std::forward<Arguments>(arguments)...);
        type_ = detail::held_as<T>;
        return *made;
    }
    SLUICE_DETAIL_ABI_TAG void assign_text(std::string_view text);
    /// Ends the lifetime of what it holds. The types before binary own no memory.
    void destroy() noexcept
    {
        if (type_ < value_type::binary)
            return;
        if (type_ == value_type::string)
            std::destroy_at(&held_.string);
        else
            destroy_any();
    }
    void destroy_any() noexcept;

    storage held_;
    value_type type_ = value_type::null;

    friend struct value_access;
};

/// An array: elements of one type, which may be described by one or more descriptors. [1.6.24]
struct value_array {
    value_type element = value_type::null;  ///< the type of all items; not `described`
    std::vector<value> descriptors{};       ///< of every item, the outermost first
    std::vector<value> items{};
    friend bool operator==(value_array const&, value_array const&) noexcept = default;
};

/// A value with a descriptor in front. [1.2]
struct described_value {
    value descriptor{};
    value content{};
    friend bool operator==(described_value const&, described_value const&) noexcept = default;
};

inline value::value(value_list v) noexcept { make<value_list>(std::move(v)); }
inline value::value(value_map v) noexcept { make<value_map>(std::move(v)); }
inline value::value(value_array v) { make<detail::box<value_array>>(std::move(v)); }
inline value::value(described_value v) { make<detail::box<described_value>>(std::move(v)); }
inline std::optional<std::string_view> value::text() const noexcept
{
    if (auto const* const s = get_if<std::string>())
        return *s;
    if (auto const* const s = get_if<symbol_string>())
        return s->text;
    return std::nullopt;
}

inline value_map::value_map(std::initializer_list<entry> entries) : entries_{entries}
{
    if (needs_index())
        update_index();
}
inline value_map::value_map(value_map const& other)
{
    if (!other.empty())
        copy(other);
}
inline value_map::value_map(value_map&& other) noexcept = default;
inline value_map& value_map::operator=(value_map const& other)
{
    if (other.empty())
        clear();
    else if (this != &other)
        copy(other);
    return *this;
}
inline value_map& value_map::operator=(value_map&& other) noexcept
{
    auto index = std::move(other.index_);  // `other` may be an element of this
    entries_ = std::move(other.entries_);
    index_ = empty() ? nullptr : std::move(index);
    return *this;
}
inline value_map::~value_map() = default;
inline std::size_t value_map::size() const noexcept { return entries_.size(); }
inline value_map::entry const* value_map::begin() const noexcept { return entries_.data(); }
inline value_map::entry const* value_map::end() const noexcept { return begin() + size(); }
inline void value_map::clear() noexcept
{
    entries_.clear();
    index_.reset();
}
inline void value_map::reserve(std::size_t entries)
{
    entries_.reserve(entries);
    if (index_)
        update_index();
}
inline value& value_map::operator[](char const* key) SLUICE_DETAIL_LIFETIMEBOUND
{
    return (*this)[std::string_view{key}];
}
inline void value_map::add(value key, value content)
{
    entries_.emplace_back(std::move(key), std::move(content));
    if (needs_index())
        index_last();
}

/// Decodes the value at the start of `in` and moves `in` past it. Sizes, counts and depth are
/// checked before anything is allocated: memory stays in proportion to the input.
/// @returns a codec error of error.hpp; then `in` is unchanged and `out` null. Arrays of elements
///     without octets may hold `zero_width_elements_max` elements, or as many as the input has
///     octets, in all; more are too_many_elements.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::error_code decode(bytes_view& in, value& out);

/// An upper bound of what encode(v, out) writes.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::size_t encoded_size_bound(value const& v) noexcept;

/// Writes the shortest encoding. In an array, integers, lists, maps and arrays have their wide
/// form, because RabbitMQ reads no other. An item of another type than the array's is written as
/// that type's zero.
/// @pre `out` has encoded_size_bound(v) bytes of room; nesting is at most decode_depth_max.
/// @returns the end of what was written.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::byte* encode(value const& v, std::byte* out) noexcept;

// The same for a list or a map alone.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::size_t encoded_size_bound(value_list const& v) noexcept;
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::byte* encode(value_list const& v, std::byte* out) noexcept;
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::size_t encoded_size_bound(value_map const& v) noexcept;
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::byte* encode(value_map const& v, std::byte* out) noexcept;
/// A map of annotations: keys that are strings are written as symbols, which they have to be
/// [3.2.10]; one with other than ASCII, which no symbol can have [1.6.21], stays a string.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::byte* encode_annotations(value_map const& v,
                                                                  std::byte* out) noexcept;

/// Readable text for traces, such as `{"a": 1, :b: [true, 0x00ff]}`.
SLUICE_DETAIL_ABI_TAG SLUICE_EXPORT std::string to_string(value const& v);
/// The same for an encoded value; says so if it is malformed.
SLUICE_EXPORT std::string to_string(raw_value raw);

/// Prints a value or a value_map as to_string() does, and a symbol_string as its text.
template <class Traits, class T>
    requires std::same_as<T, value> || std::same_as<T, value_map> || std::same_as<T, symbol_string>
std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& out, T const& v)
{
    if constexpr (std::same_as<T, symbol_string>)
        return out << v.text;
    else
        return out << to_string(static_cast<value const&>(v));
}

}  // namespace sluice

namespace sluice::detail {
template <>
struct format_traits<value> : by_to_string {};
template <>
struct format_traits<value_map> : by_to_string {};
template <>
struct format_traits<value_array> : by_to_string {};
template <>
struct format_traits<described_value> : by_to_string {};
template <>
struct format_traits<symbol_string> {
    static std::string_view text(symbol_string const& s) noexcept { return s.text; }
};
}  // namespace sluice::detail

/// @cond
// A value_map is formatted as a value, not as a range of pairs.
template <>
inline constexpr std::range_format std::format_kind<sluice::value_map> =
    std::range_format::disabled;
/// @endcond
