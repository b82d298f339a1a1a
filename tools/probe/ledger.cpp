#include "tools/probe/ledger.hpp"

#include <sluice/codec/message.hpp>

#include <algorithm>
#include <charconv>
#include <format>
#include <random>

namespace sluice::tools::probe {
namespace {

using stage = sent_message::stage;

bytes body_of(sent_message const& m)
{
    bytes body(m.body_size);
    for (std::size_t i = 0; i < body.size(); ++i)
        body[i] = static_cast<std::byte>(i % 251 + m.index);
    return body;
}

/// Removes a number and the separator after it.
std::uint64_t take_number(std::string_view& text)
{
    std::uint64_t n = 0;
    auto const* const rest = std::from_chars(text.data(), text.data() + text.size(), n).ptr;
    text.remove_prefix(std::min(text.size(), static_cast<std::size_t>(rest - text.data()) + 1));
    return n;
}

}  // namespace

std::string random_token()
{
    std::random_device entropy;
    return std::format("probe-{:08x}{:08x}", entropy(), entropy());
}

bool is_probe_message(bytes_view encoded)
{
    message content;
    if (decode(encoded, content))
        return false;
    std::string_view const id = content.properties.message_id.text().value_or("");
    constexpr std::string_view prefix = "probe-";
    return id.starts_with(prefix) && id.ends_with('.')
           && id.find_first_not_of("0123456789abcdef", prefix.size()) == prefix.size() + 16;
}

engine::pull_result sent_message::pull(std::span<std::byte> into) noexcept
{
    auto const piece =
        bytes_view{encoded}.subspan(pulled, std::min(into.size(), encoded.size() - pulled));
    if (piece.empty())
        return {.status = finished ? engine::pull_status::end : engine::pull_status::not_ready};
    std::ranges::copy(piece, into.begin());
    pulled += piece.size();
    return {.status = engine::pull_status::bytes, .size = piece.size()};
}

sent_message& ledger::add(std::size_t link, std::uint32_t body_size)
{
    auto& m = messages_.emplace_back();
    m.index = messages_.size() - 1;
    m.link = link;
    m.body_size = body_size;
    message content;
    content.properties.message_id = std::format("{}.{}.{}.", token_, run_, m.index);
    content.body = data_body{{body_of(m)}};
    encode(content, m.encoded);
    return m;
}

/// The id is searched for in the raw bytes, so that a damaged message is still recognised.
ledger::arrival ledger::check(bytes_view encoded)
{
    std::string_view id{reinterpret_cast<char const*>(encoded.data()), encoded.size()};
    auto const at = id.find(token_ + ".");
    if (at == std::string_view::npos)
        return {.foreign = true};
    id.remove_prefix(at + token_.size() + 1);
    auto const run = take_number(id);
    auto const index = take_number(id);
    if (run != run_ || index >= messages_.size())
        return {};
    auto& m = messages_[static_cast<std::size_t>(index)];
    auto const broken = [&](own_check const& check, std::string_view what) {
        return arrival{.message = &m,
                       .broken = &check,
                       .text = std::format("message {} {}", m.index + 1, what)};
    };
    if (m.is == stage::abandoned)
        return broken(checks::aborted, "was abandoned before its last frame, but was delivered");
    if (std::exchange(m.is, stage::arrived) == stage::arrived)
        return broken(checks::duplicate, "was delivered twice on one link");
    message content;
    if (decode(encoded, content) || content.body_bytes().value_or(bytes{}) != body_of(m))
        return broken(checks::content, "arrived with a different body");
    if (!m.released && std::exchange(next_in_order_[m.link], m.index + 1) > m.index)
        return broken(checks::order, "arrived after a later message from the same link");
    return {.message = &m};
}

bool ledger::all_resolved() const
{
    return std::ranges::all_of(messages_, &sent_message::resolved);
}

std::uint32_t ledger::outstanding() const
{
    return static_cast<std::uint32_t>(std::ranges::count_if(
        messages_, [](auto const& m) { return m.is == stage::sending || m.is == stage::queued; }));
}

std::uint32_t ledger::left_behind(bool settlements_arrived) const
{
    return static_cast<std::uint32_t>(std::ranges::count_if(messages_, [&](auto const& m) {
        return m.is == stage::queued || (m.is == stage::sending && m.written)
               || (m.is == stage::arrived && !settlements_arrived);
    }));
}

bool ledger::only_presettled_queued() const
{
    return std::ranges::all_of(messages_,
                               [](auto const& m) { return m.is > stage::queued || m.presettled; });
}

}  // namespace sluice::tools::probe
