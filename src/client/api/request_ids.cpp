// Converts between the ids of requests and their keys.
#include "client/api/request_ids.hpp"

#include <sluice/codec/printable.hpp>

#include <charconv>
#include <span>

namespace sluice::client::detail {
namespace {

/// Nothing unless std::to_chars() writes that number in this way.
std::optional<std::uint64_t> read_request_number(std::string_view digits) noexcept
{
    std::uint64_t number = 0;
    auto const* const end = std::to_address(digits.end());
    auto const read = std::from_chars(std::to_address(digits.begin()), end, number);
    if (read.ec != std::errc{} || read.ptr != end || (digits.size() > 1 && digits.front() == '0'))
        return std::nullopt;
    return number;
}

}  // namespace

void request_ids::write_id(request_key const& key, std::string& into) const
{
    std::array<char, 20> digits{};
    auto* const end = std::to_chars(digits.data(), digits.data() + digits.size(), key.number).ptr;
    into.assign(prefix_).append(std::string_view{digits.data(), end});
}

request_key request_ids::key_of(value const& id) const
{
    if (auto const* const text = id.get_if<std::string>(); text && has_prefix(*text))
        if (auto const number = read_request_number(std::string_view{*text}.substr(prefix_.size())))
            return {*number};
    if (auto const number = id.integer(); number && *number >= 0 && !id.get_if<std::uint64_t>())
        return key_of(static_cast<std::uint64_t>(*number));  // as it is sent
    std::string out(encoded_size_bound(id), '\0');
    auto* const begin = reinterpret_cast<std::byte*>(out.data());
    out.resize(static_cast<std::size_t>(encode(id, begin) - begin));
    return {.encoded = std::move(out)};
}

std::string request_ids::describe(request_key const& key) const
{
    if (!key.encoded.empty())
        return printable(to_string(raw_value{std::as_bytes(std::span{key.encoded})}));
    std::string id;
    write_id(key, id);
    return printable(to_string(value{std::move(id)}));
}

}  // namespace sluice::client::detail
