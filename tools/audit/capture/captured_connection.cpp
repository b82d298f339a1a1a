// Recognising AMQP, and feeding the checker.
#include "tools/audit/capture/captured_connection.hpp"

#include "tools/audit/preamble.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <format>
#include <string_view>
#include <utility>

namespace sluice::tools {
namespace {

using audit::direction;

constexpr std::size_t early_max = std::size_t{64} * 1024;

enum class beginning : std::uint8_t {
    too_short,
    amqp_1,
    amqp_older,
    tls,
    http,
    amqp_websocket,
    other
};

beginning beginning_of(bytes_view octets)
{
    constexpr std::string_view magic = "AMQP";
    if (octets.size() >= 2 && octets[0] == std::byte{0x16} && octets[1] == std::byte{3})
        return beginning::tls;
    if (starts_like_http(octets)) {
        auto const upgrade = upgrade_of(octets);
        if (upgrade == http_upgrade::incomplete)
            return beginning::too_short;
        return upgrade == http_upgrade::amqp_websocket ? beginning::amqp_websocket
                                                       : beginning::http;
    }
    for (std::size_t i = 0; i != std::min(magic.size(), octets.size()); ++i)
        if (octets[i] != static_cast<std::byte>(magic[i]))
            return i == 0 && octets.size() < 2 && octets[0] == std::byte{0x16}
                       ? beginning::too_short
                       : beginning::other;
    if (octets.size() < 8)
        return beginning::too_short;
    // Versions before 1.0 have other numbers here; RabbitMQ's 0-9-1 has a 0 in front of them.
    return octets[5] == std::byte{1} && octets[6] == std::byte{0} && octets[7] == std::byte{0}
               ? beginning::amqp_1
               : beginning::amqp_older;
}

}  // namespace

captured_connection::captured_connection(settings s, audit_report& report)
    : settings_{s}, report_{report}, tcp_{new tcp_reassembly{*this}}
{
}

std::int32_t captured_connection::advance_of(tcp_segment const& s) const noexcept
{
    auto const latest = sequence_[s.from == settings_.client ? 0 : 1];
    return static_cast<std::int32_t>(s.sequence - latest.value_or(s.sequence));
}

bool captured_connection::is_replaced_by(tcp_segment const& s) const noexcept
{
    constexpr std::int32_t in_flight_max = 1 << 26;
    // Windows repeats a refused SYN unchanged, and the server may be listening by then.
    if (refused_ && !s.rst && (s.syn ? s.ack : s.length != 0))
        return true;
    if (s.syn)
        return (s.ack ? s.to : s.from) != settings_.client
               || settings_.syn != (s.ack ? s.acknowledged - 1 : s.sequence);
    // The new connection's handshake may be missing.
    return s.length != 0 && !s.rst
           && (advance_of(s) < -in_flight_max || (over_ && advance_of(s) > in_flight_max));
}

bool captured_connection::is_continued_by(tcp_segment const& s,
                                          audit::time_point time) const noexcept
{
    bool const retransmission = !over_ && !s.syn && time > seen_at_;
    return is_ < kind::other && !is_replaced_by(s) && (advance_of(s) >= 0 || retransmission);
}

void captured_connection::take(tcp_segment const& s, stamp at)
{
    seen_at_ = at.time;
    if (over_)
        return;
    auto const d = s.from == settings_.client ? direction::from_client : direction::from_server;
    if (s.rst)
        return on_reset(d, s, at);
    if (!s.syn && !sequence_[1]) {  // without its SYN, the start of the server's data is unknown
        settings_.from_start = false;
        settings_.is_amqp = settings_.amqp_port;
    }
    sequence_[static_cast<std::size_t>(d)] = s.sequence;
    if (possible_reset_ && s.length != 0) {
        possible_reset_.reset();
        ++ignored_resets_;
    }
    if (watch_.take(d, s, at.time))
        publish_outages(at.time);
    tcp_->take(d, s, at);
    // While a window is closed, no data may ever show what the connection is.
    if (s.zero_window && is_ == kind::undecided && early_.empty() && !settings_.from_start
        && is_on_amqp_port())
        follow(stream_framing::unknown);
    if (s.fin && stream_)
        stream_->transport_ended(d, false, at.time);
    if (tcp_->closed())
        end("closed");
}

void captured_connection::on_reset(direction d, tcp_segment const& s, stamp at)
{
    auto const check = watch_.check_reset(d, s);
    if (check == tcp_watch::reset_check::ignored) {
        ++ignored_resets_;
        return;
    }
    if (check == tcp_watch::reset_check::in_window) {
        possible_reset_ = {d, at};
        return;
    }
    refused_ = d == direction::from_server && settings_.syn && !sequence_[1] && early_.empty()
               && is_ == kind::undecided;
    if (refused_ && is_on_amqp_port()) {
        report_.refused(settings_.client.text(), settings_.server.text(), at.time, at.packet);
        is_ = kind::named;
    }
    tcp_->take(d, s, at);
    if (stream_)
        stream_->transport_ended(d, true, at.time);
    end("reset");
}

void captured_connection::publish_outages(audit::time_point now)
{
    if (!stream_)
        return;
    for (auto const d : {direction::from_client, direction::from_server})
        stream_->set_outage(watch_.outage(d), now);
}

void captured_connection::finish(std::string how, audit::time_point now)
{
    if (over_)
        return;
    tcp_->flush();
    if (possible_reset_) {
        if (stream_)
            stream_->transport_ended(possible_reset_->first, true, possible_reset_->second.time);
        return end("reset");
    }
    if (!tcp_->closed())
        seen_at_ = now;
    end(tcp_->closed() ? "closed" : std::move(how));
}

void captured_connection::on_data(direction d, bytes_view octets, stamp at)
{
    if (is_ == kind::amqp) {
        stream_->feed(d, octets, at);
    } else if (is_ == kind::undecided) {
        // A late capture may start inside a TLS record, so each segment is looked at.
        if (!settings_.from_start && is_on_amqp_port() && starts_like_tls_records(octets))
            return follow(stream_framing::unknown, late_tls_unreadable);
        if (!settings_.from_start && is_on_amqp_port() && !settings_.amqp_port && early_.empty()
            && beginning_of(octets) == beginning::other && read_preamble(octets).size == 0)
            return;
        early_.push_back({.way = d, .octets = {octets.begin(), octets.end()}, .lost = 0, .at = at});
        early_octets_ += octets.size() + sizeof(early);
        decide(early_octets_ > early_max);
    }
}

void captured_connection::on_lost(direction d, std::uint64_t octets, stamp at)
{
    if (is_ == kind::amqp) {
        stream_->lost(d, octets, at);
    } else if (is_ == kind::undecided) {
        early_.push_back({.way = d, .octets = {}, .lost = octets, .at = at});
        early_octets_ += sizeof(early);
        decide(early_octets_ > early_max);
    }
}

/// @returns the bytes of one direction up to its first gap, and whether there is a gap.
std::pair<bytes, bool> captured_connection::first_bytes(direction d) const
{
    bytes first;
    for (auto const& e : early_) {
        if (e.way != d)
            continue;
        if (e.lost != 0)
            return {first, true};
        first.insert(first.end(), e.octets.begin(), e.octets.end());
    }
    return {first, false};
}

/// With or without TLS.
bool captured_connection::is_on_amqp_port() const noexcept
{
    return settings_.amqp_port || settings_.server.port == amqps_port;
}

/// @returns false if `first`, the first bytes of one direction, are too few.
bool captured_connection::decide_by(bytes_view first)
{
    auto const begins = beginning_of(first);
    if (begins == beginning::too_short)
        return false;
    // TLS on other ports is anybody's: a browser's, say.
    bool const secured = begins == beginning::tls && is_on_amqp_port();
    // In the middle of a connection, "AMQP" followed by text is part of a message.
    bool const older =
        begins == beginning::amqp_older && (settings_.from_start || first[4] < std::byte{4});
    if (secured || older)
        follow(stream_framing::unknown,
               secured ? tls_unreadable : "an AMQP version other than 1.0: not checked");
    else if (begins == beginning::amqp_websocket)
        follow(stream_framing::websocket);
    else if (begins != beginning::amqp_1 && !settings_.is_amqp)
        is_ = kind::other;
    else if (!settings_.from_start)
        follow(stream_framing::unknown);
    else
        follow(begins == beginning::http ? stream_framing::websocket : stream_framing::plain);
    return true;
}

/// By the first octets of whichever end has sent enough of them.
/// @param now nothing better will come: where they were lost, the port has to say it
void captured_connection::decide(bool now)
{
    bool lost_start = !settings_.from_start;
    for (auto const d : {direction::from_client, direction::from_server}) {
        auto const [first, gap] = first_bytes(d);
        lost_start |= gap;
        auto const preamble = read_preamble(first);
        auto const skipped = d == direction::from_client ? preamble.size : 0;
        if (!preamble.protocol.empty() && settings_.from_start) {
            report_.other_protocol(preamble.protocol);
            is_ = kind::named;
            break;
        }
        bool const waits = preamble.undecided && settings_.from_start && !now;
        if (!waits && decide_by(bytes_view{first}.subspan(skipped)))
            break;
    }
    if (is_ == kind::undecided && !now)
        return;
    if (is_ == kind::undecided && lost_start && settings_.amqp_port && !early_.empty())
        return follow(stream_framing::unknown);
    if (is_ == kind::undecided)
        is_ = kind::other;
    early_ = std::vector<early>{};
}

/// It is AMQP: what was kept until now is checked, and everything from now on.
/// @param unreadable why only its TCP stalls can be reported; empty if it can be read
void captured_connection::follow(stream_framing framing, std::string_view unreadable)
{
    is_ = kind::amqp;
    stream_ = std::make_unique<audit_stream>(report_, settings_.client.text(),
                                             settings_.server.text(), settings_.from_start);
    stream_->set_framing(framing);
    stream_->abandon(unreadable);
    bool at_header = false;
    if (!early_.empty() && early_.front().way == direction::from_client) {
        auto const& first = early_.front().octets;
        auto const begins = beginning_of(first);
        at_header = begins == beginning::amqp_1 || begins == beginning::amqp_websocket
                    || read_preamble(first).size != 0;
    }
    if (unreadable.empty() && (settings_.from_start || at_header))
        stream_->recognize_start();
    if (!settings_.from_start && !at_header && unreadable.empty())
        report_.remark(std::format(
            "#{} begins before the capture: rules that depend on earlier frames were not checked",
            stream_->number()));
    for (auto const& e : std::exchange(early_, {})) {
        if (e.lost != 0)
            on_lost(e.way, e.lost, e.at);
        else
            on_data(e.way, e.octets, e.at);
    }
    publish_outages(seen_at_);
}

void captured_connection::end(std::string how)
{
    over_ = true;
    if (is_ == kind::undecided)
        decide(true);
    if (stream_) {
        auto const ending = how == "closed" ? audit::ending::complete : audit::ending::cut;
        if (!stream_->is_abandoned())
            remark_losses(stream_->number());
        for (auto const d : {direction::from_client, direction::from_server}) {
            stream_->set_in_flight(d, watch_.in_flight(d));
            if (auto const last = watch_.evidence_ends(d); last && *last < seen_at_)
                stream_->set_outage({.direction = d}, *last);
        }
        stream_->end(ending, std::move(how), seen_at_);
    }
    stream_.reset();
    tcp_.reset();
}

void captured_connection::remark_losses(std::uint64_t number)
{
    if (ignored_resets_ != 0)
        report_.remark(std::format("#{}: ignored {} with a wrong sequence number", number,
                                   counted(ignored_resets_, "TCP reset")));
    for (auto const d : {direction::from_client, direction::from_server}) {
        auto const& c = tcp_->counters(d);
        if (c.lost != 0)
            report_.remark(
                std::format("#{} {}: {} bytes are missing from the capture, so some rules could "
                            "not be checked (run tcpdump with -B 65536 -s 0)",
                            number, audit::name(d), c.lost));
        if (c.retransmitted + c.out_of_order != 0)
            report_.remark(std::format("#{} {}: {} TCP segments retransmitted, {} out of order; "
                                       "each byte was checked once, in order",
                                       number, audit::name(d), c.retransmitted, c.out_of_order));
    }
}

}  // namespace sluice::tools
