// Looking into a message on its way in, and writing what has changed on its way out.
#include "node/message.hpp"

#include "node/checks.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/value.hpp>
#include <sluice/codec/writer.hpp>

namespace sluice::node::detail {
namespace {

/// Moves `at` past the section if it is this one. @pre the message is well-formed
void pass(bytes_view octets, std::uint32_t& at, std::uint64_t code)
{
    auto rest = octets.subspan(at);
    if (peek_descriptor(rest) == code && !skip_value(rest))
        at = static_cast<std::uint32_t>(octets.size() - rest.size());
}

}  // namespace

result<message_ptr> message::make(bytes octets, std::uint32_t format, clock_time now,
                                  std::int64_t wall, std::uint64_t origin, std::string* fault)
{
    message_ptr m{new message};
    m->origin_ = origin;
    m->octets_ = std::move(octets);
    m->format_ = format;
    m->arrived_ = now;
    if (format == 0)
        if (auto const failed = m->look_into(now, wall, fault))
            return unexpected{failed};
    return m;
}

std::error_code message::look_into(clock_time now, std::int64_t wall, std::string* fault)
{
    message_view view;
    if (auto const failed = decode(octets_, view))
        return failed;
    if (auto const failed = check_sections(view)) {
        if (fault)
            *fault = fault_of_application_properties(view);
        return failed;
    }
    header_ = view.header;
    if (header_.ttl)
        expires_at_ = now + clock_time{*header_.ttl};
    // Old releases of Qpid Proton write 0 for a time that is not set.
    auto const at = view.properties.absolute_expiry_time;
    if (at && at->milliseconds != 0) {
        // Compared before it is subtracted: a time near the end of the type is no time to compute
        // with.
        auto const left =
            at->milliseconds <= wall ? 0 : at->milliseconds - std::max(wall, std::int64_t{0});
        constexpr std::int64_t distant = 1ll << 50;
        if (left < distant)
            expires_at_ = std::min(expires_at_, now + clock_time{left});
    }
    pass(octets_, header_end_, 0x70);
    deliveries_end_ = header_end_;
    pass(octets_, deliveries_end_, 0x71);
    annotations_end_ = deliveries_end_;
    pass(octets_, annotations_end_, 0x72);
    head_end_ = annotations_end_;
    if (at)
        pass(octets_, head_end_, 0x73);
    return {};
}

/// Qpid JMS and Artemis use the first two names, and Azure Service Bus the third.
std::string_view message::find_delay(std::int64_t wall) const noexcept
{
    auto const section =
        as_described({octets().subspan(deliveries_end_, annotations_end_ - deliveries_end_)});
    for (map_reader in{section->content}; auto const e = in.next();) {
        auto const key = as_text(e->key).value_or("");
        auto const relative = key == "x-opt-delivery-delay";
        if (!relative && key != "x-opt-delivery-time" && key != "x-opt-scheduled-enqueue-time")
            continue;
        auto const at = as<timestamp>(e->value);
        if ((at ? at->milliseconds : as_integer(e->value).value_or(0)) > (relative ? 0 : wall))
            return key;
    }
    return {};
}

void message::annotate(delivery_history& history, raw_value annotations) const
{
    if (format_ != 0 || annotations.empty())
        return;
    message_view view;
    if (decode(octets_, view))
        return;
    value have;
    value more;
    bytes_view own = history.annotations.empty() ? view.message_annotations.encoded
                                                 : bytes_view{history.annotations};
    bytes_view added = annotations.encoded;
    if ((!own.empty() && decode(own, have)) || decode(added, more))
        return;
    auto const* const from = more.get_if<value_map>();
    if (!from)
        return;
    auto merged = have.get_if<value_map>() ? *have.get_if<value_map>() : value_map{};
    for (auto const& [key, content] : *from) {
        auto const* const there = merged.find_key(key);
        if (there)
            *const_cast<value*>(there) = content;
        else
            merged.add(key, content);
    }
    history.annotations = encoded(value{std::move(merged)});
}

/// The header tells how often delivery has failed, whether somebody had the message before, and how
/// much of its time is left. [3.2.1]
bytes message::head(clock_time now, delivery_history const* history) const
{
    bytes out;
    auto const changed = history && (history->returned || history->dead_letter);
    if (format_ != 0 || (!changed && !header_.ttl))
        return out;
    auto h = header_;
    if (history && history->dead_letter)
        h.ttl.reset();
    if (history) {
        h.delivery_count = header_.prior_deliveries() + history->failures;
        h.first_acquirer = false;
    }
    if (h.ttl) {
        auto const spent = (now - arrived_).count();
        h.ttl = spent >= *h.ttl ? 0 : *h.ttl - static_cast<std::uint32_t>(spent);
    }
    append(out, h);
    auto const copy = [&](std::size_t from, std::size_t to) {
        auto const part = octets().subspan(from, to - from);
        out.insert(out.end(), part.begin(), part.end());
    };
    copy(header_end_, deliveries_end_);
    if (!history || history->annotations.empty()) {
        copy(deliveries_end_, annotations_end_);
    } else {
        constexpr std::byte described[]{std::byte{0x00}, std::byte{0x53}, std::byte{0x72}};
        out.insert(out.end(), std::begin(described), std::end(described));
        out.insert(out.end(), history->annotations.begin(), history->annotations.end());
    }
    if (message_view view; history && history->clears_expiry && head_end_ != annotations_end_
                           && !decode(octets_, view)) {
        view.properties.absolute_expiry_time.reset();
        append(out, view.properties);
    } else {
        copy(annotations_end_, head_end_);
    }
    return out;
}

}  // namespace sluice::node::detail
