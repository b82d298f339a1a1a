// Keeps the profile, resumes logs, and reports where messages may have been missed.
#include "client/driver/receiving/source_tracker.hpp"

#include "client/driver/link_core.hpp"
#include "client/driver/receiving/stream_probe.hpp"
#include "client/driver/user_values.hpp"

#include <sluice/codec/reader.hpp>

namespace sluice::client::detail {
namespace {

constexpr std::string_view offset_filter = "rabbitmq:stream-offset-spec";

value_map filters_of(terminus const& source)
{
    value decoded;
    bytes_view in{source.filter};
    auto const* const map =
        in.empty() || decode(in, decoded) ? nullptr : decoded.get_if<value_map>();
    return map ? *map : value_map{};
}

/// Whether the offset names the same message at every attach, unlike "next" or an interval.
bool starts_at_fixed_offset(terminus const& source)
{
    auto const filters = filters_of(source);
    auto const* const filter = filters.find(offset_filter);
    auto const* const spec = filter ? filter->get_if<described_value>() : nullptr;
    return spec && spec->content.text().value_or("first") == "first";
}

void set_offset(terminus& source, std::int64_t offset)
{
    auto filters = filters_of(source);
    filters[symbol{offset_filter}] =
        described_value{.descriptor = value{symbol{offset_filter}},
                        .content = value{static_cast<std::uint64_t>(offset)}};
    source.filter = encoded(value{std::move(filters)});
}

}  // namespace

source_tracker::source_tracker(link_core& link, receiver_options const& options)
    : link_{link}, options_{options}
{
    auto const has_offset = filters_of(options.source).contains(offset_filter);
    if (has_offset)
        answer_ = stream_answer::stream;
    if (!link.connection()->recovers())
        return;
    if (has_offset)
        use_rabbitmq_offsets();
    else if (!options.position_annotation.empty())
        log_ = std::make_unique<log_position>(options.position_annotation);
}

void source_tracker::use_rabbitmq_offsets()
{
    rabbitmq_stream_ = true;
    if (link_.connection()->recovers())
        log_ = std::make_unique<log_position>("x-stream-offset");
}

bool source_tracker::can_ask() const
{
    auto const& source = options_.source;
    auto const names_queue =
        !source.dynamic
        && (source.address.starts_with("/queues/") || !source.address.starts_with('/'));
    return (names_queue || source.distribution_mode == "copy")
           && profile_of(link_.connection()->remote()).has_management_node;
}

bool source_tracker::needs_probe() const
{
    return (options_.source.distribution_mode == "copy"
            || (link_.connection()->recovers() && !options_.attach_first && !rabbitmq_stream_))
           && can_ask();
}

void source_tracker::ask_for_kind()
{
    if (asked_.exchange(true) || !can_ask())
        return;
    auto answered = [this, weak = link_.weak_from_this()](std::error_code code, failure_ptr const&,
                                                          bool is_stream) {
        if (auto const alive = weak.lock(); alive && !code) {
            on_answer(is_stream);
            update_profile();
        }
    };
    probe_for_stream(*link_.session(), options_.source.address, link_.timeout(), nullptr,
                     continue_with<bool>(std::move(answered)));
}

void source_tracker::on_answer(bool is_stream)
{
    std::lock_guard const lock{mutex_};
    answer_ = is_stream ? stream_answer::stream : stream_answer::queue;
}

/// A listener's peer is no broker, whatever product it names.
void source_tracker::update_profile()
{
    auto const peer = link_.core().is_server() ? peer_profile{} : profile_of(link_.core().remote());
    auto const granted = link_.remote().source;
    std::lock_guard const lock{mutex_};
    auto const together = profile_.returns_together;
    profile_ = profile_of(options_, granted, peer, answer_);
    if (together)
        profile_.returns_by_detach = profile_.returns_together = true;
}

source_profile source_tracker::profile() const
{
    std::lock_guard const lock{mutex_};
    return profile_;
}

void source_tracker::return_by_detach()
{
    std::lock_guard const lock{mutex_};
    profile_.returns_by_detach = profile_.returns_together = true;
}

void source_tracker::on_probed(std::error_code code, bool is_stream)
{
    if (!code)
        on_answer(is_stream);
    rabbitmq_stream_ = false;
    if (is_stream)
        use_rabbitmq_offsets();
    if (code && code != error::operation_aborted && !link_.connection()->ended())
        link_.connection()->container().log()->write(
            log_level::warning, "stream positions",
            "RabbitMQ did not say whether " + quoted_address(options_.source)
                + " is a stream; if it is, set an offset so that it resumes after a reconnect");
}

subscriber_facts source_tracker::subscriber() const
{
    auto const& on = link_.core();
    return {.has_generated_id =
                on.container().has_generated_id() && on.options().container_id.empty(),
            .is_sole = excludes_second_connection(on.options()),
            .reconnects = on.recovers(),
            .has_found_topic = link_.has_found_topic()};
}

std::string source_tracker::why_unmet(remote_attach const* answer) const
{
    if (link_.core().is_server())
        return {};
    return detail::why_unmet(options_, answer, subscriber(), link_.core().profile());
}

/// [3.5.8] The filters in force are those of the sender's attach. Without one of them messages
/// would come that were not asked for.
std::string source_tracker::left_out(engine::link const& l) const
{
    auto const& peer = link_.core().profile();
    if (!options_.source.capabilities.empty() || asks_to_be_kept(options_.source)) {
        auto const answer = link_.remote();
        if (auto why = why_unmet(&answer); !why.empty())
            return why;
    }
    if (!options_.source.capabilities.empty()
        && peer.ignores_subscription(options_.source, source_of(l.remote_attach())))
        return "the peer did not grant the subscription; it would treat the topic as a queue";
    if (!options_.source.distribution_mode.empty() && !rabbitmq_stream_)
        if (auto why = peer.why_browsing_consumes(options_.source, source_of(l.remote_attach()));
            !why.empty())
            return why;
    auto in = l.remote_attach().source.encoded;
    sluice::source theirs;
    if (current().filter.empty() || in.empty() || decode(in, theirs))
        return {};
    map_reader const in_force{theirs.filter};
    for (map_reader asked{raw_value{current().filter}}; auto const entry = asked.next();)
        if (is_null(in_force.find(entry->name())))
            return "the peer does not apply the filter '" + std::string{entry->name()}
                   + "'; check its syntax and whether the peer supports it";
    return {};
}

failure_ptr source_tracker::prepare_reattach()
{
    auto const resume_at = log_ ? log_->resume_at() : std::nullopt;
    if (log_ && !resume_at && !starts_at_fixed_offset(options_.source))
        report_gap("no position was known when it was disconnected");
    if (!log_ && !options_.before_reattach)
        return nullptr;
    moved_ = std::make_unique<terminus>(options_.source);
    // A stream that is declared again repeats its offsets, so the receiver asks for a known
    // message.
    auto const anchor = rabbitmq_stream_ && log_ ? log_->anchor() : std::nullopt;
    if (anchor)
        set_offset(*moved_, *anchor);
    auto const anchored_filter = moved_->filter;
    std::string fault;
    if (options_.before_reattach) {
        reattach_info info{.previous = link_.remote()};
        if (log_)
            log_->describe(info);
        try {
            options_.before_reattach(*moved_, info);
            receiver_options checked;
            checked.source = *moved_;
            if (fault = fault_in(checked); !fault.empty())
                fault = "made an invalid source: " + fault;
        } catch (...) {
            fault = what_was_thrown();
        }
    }
    if (anchor && moved_->filter == anchored_filter)
        log_->on_reattach_at_anchor();
    else if (log_)
        log_->on_reattach(moved_->filter != options_.source.filter);
    return fault.empty() ? nullptr : refusal("receiver_options::before_reattach " + fault);
}

bool source_tracker::admit_from_log(engine::incoming_delivery const& d,
                                    std::optional<std::int64_t>& position)
{
    if (options_.streamed)
        return true;
    auto const arrival = log_->on_message(d.body(), position);
    if (arrival == log_position::arrival::restarted)
        report_gap("the log was replaced, or starts at an earlier position than before");
    else if (arrival == log_position::arrival::skipped)
        report_gap("the log no longer has the message at which it stopped");
    if (d.settled())
        on_settled(position);
    return arrival != log_position::arrival::duplicate;
}

void source_tracker::report_gap(char const* cause)
{
    gaps_.fetch_add(1, std::memory_order_relaxed);
    link_.connection()->container().log()->write(log_level::warning, "stream positions",
                                                 "the receiver from "
                                                     + quoted_address(options_.source)
                                                     + " may have missed messages: " + cause);
}

}  // namespace sluice::client::detail
