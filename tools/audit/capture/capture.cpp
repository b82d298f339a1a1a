// Packets of a file, sorted into connections.
#include "tools/audit/capture/capture.hpp"

#include "tools/audit/capture/captured_connection.hpp"
#include "tools/audit/capture/reader.hpp"
#include "tools/common/progress.hpp"

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <format>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <tuple>
#include <utility>

namespace sluice::tools {
namespace {

constexpr std::uint16_t amqp_port = 5672;
constexpr std::chrono::minutes segment_lifetime{2};  // none comes later [RFC 9293]

constexpr std::size_t captured_connections_max = 32'768;

bool can_be_read_twice(std::string const& file)
{
    std::error_code ignored;
    return file != "-" && std::filesystem::is_regular_file(file, ignored);
}

class capture_audit {
public:
    capture_audit(audit_capture_options const& o, audit_report& report)
        : options_{o}, report_{report}
    {
    }

    void read(std::string const& file, std::unique_ptr<capture_input> input = nullptr);
    bool is_continued_in(std::string const& file) const;
    void finish();
    std::string describe() const;

private:
    using key = std::pair<tcp_end, tcp_end>;  // the smaller end first

    static key key_of(tcp_segment const& s) { return std::minmax(s.from, s.to); }
    void packet(captured_packet const& p);
    void make_room();
    void segment(tcp_segment const& s, stamp at);
    void forget_old();
    captured_connection::settings settings_of(tcp_segment const& s) const;
    bool is_server_port(std::uint16_t port) const;
    bool is_amqp_segment(tcp_segment const& s) const;

    audit_capture_options const& options_;
    audit_report& report_;
    std::map<key, captured_connection> connections_;
    std::uint64_t packets_ = 0;
    std::uint64_t fragments_ = 0;
    std::uint64_t cut_ = 0;
    std::map<int, std::uint64_t> unsupported_;  // packets by link type
    std::uint64_t other_connections_ = 0;
    std::optional<audit::time_point> first_;
    audit::time_point last_{};
    audit::time_point forgot_at_{};
};

void capture_audit::read(std::string const& file, std::unique_ptr<capture_input> input)
{
    auto const reader = open_capture(file, std::move(input));
    report_.begin_file(file, packets_);
    try {
        while (auto const p = reader->next()) packet(*p);
    } catch (truncated_capture const& e) {
        report_.remark(std::format("{}: {}", e.what(), file));
    } catch (std::runtime_error const& e) {
        report_.failure(std::format("cannot read the rest of {}: {}", file, e.what()));
    }
}

bool capture_audit::is_continued_in(std::string const& file) const
{
    if (!can_be_read_twice(file))
        return (file == "-" || std::filesystem::is_fifo(file))
               && std::any_of(connections_.begin(), connections_.end(),
                              [](auto const& c) { return c.second.matters(); });
    try {
        auto const reader = open_capture(file);
        std::set<key> unrelated;
        while (auto const p =
                   unrelated.size() != connections_.size() ? reader->next() : std::nullopt) {
            tcp_segment s;
            if (!is_readable_link(p->link_type)
                || read_packet(p->link_type, p->data, p->wire_length, s) != packet_kind::tcp)
                continue;
            auto const known = connections_.find(key_of(s));
            if (known != connections_.end() && unrelated.insert(known->first).second
                && known->second.is_continued_by(s, p->time - *first_))
                return true;
        }
    } catch (std::runtime_error const&) {
        return false;  // the error is reported when the file's turn comes
    }
    return false;
}

void capture_audit::packet(captured_packet const& p)
{
    ++packets_;
    auto const time = p.time;
    if (!first_)
        first_ = time;
    last_ = std::max(last_, time - *first_);
    if (last_ - forgot_at_ > segment_lifetime)
        forget_old();
    if (!is_readable_link(p.link_type)) {
        ++unsupported_[p.link_type];
        return;
    }
    tcp_segment s;
    switch (read_packet(p.link_type, p.data, p.wire_length, s)) {
    case packet_kind::tcp: return segment(s, {.time = time - *first_, .packet = packets_});
    case packet_kind::fragment: ++fragments_; return;
    case packet_kind::cut: ++cut_; return;
    case packet_kind::other: return;
    }
}

bool capture_audit::is_server_port(std::uint16_t port) const
{
    if (options_.ports.empty())
        return port == amqp_port;
    return std::find(options_.ports.begin(), options_.ports.end(), port) != options_.ports.end();
}

bool capture_audit::is_amqp_segment(tcp_segment const& s) const
{
    return is_server_port(s.from.port) || is_server_port(s.to.port) || s.from.port == amqps_port
           || s.to.port == amqps_port;
}

captured_connection::settings capture_audit::settings_of(tcp_segment const& s) const
{
    bool to_server = s.syn && !s.ack;
    if (!s.syn)  // whoever has the well-known port, or the lower one, is likely to have listened
        to_server =
            is_server_port(s.to.port) || (!is_server_port(s.from.port) && s.to.port < s.from.port);
    captured_connection::settings out;
    out.client = to_server ? s.from : s.to;
    out.server = to_server ? s.to : s.from;
    out.from_start = s.syn;
    if (s.syn)
        out.syn = s.ack ? s.acknowledged - 1 : s.sequence;
    // Where the start is in the capture, it says itself what it is.
    out.amqp_port = is_server_port(out.server.port);
    out.is_amqp = out.amqp_port && (!options_.ports.empty() || !s.syn);
    return out;
}

void capture_audit::segment(tcp_segment const& s, stamp at)
{
    if (!options_.ports.empty() && !is_server_port(s.to.port) && !is_server_port(s.from.port))
        return;
    auto const k = key_of(s);
    auto found = connections_.find(k);
    if (found != connections_.end() && found->second.is_replaced_by(s)) {
        found->second.finish("another connection took its ports", found->second.seen_at());
        other_connections_ += found->second.is_other();
        connections_.erase(found);
        found = connections_.end();
    }
    if (found == connections_.end()) {
        if (!s.syn && s.length == 0 && !(s.zero_window && !s.fin && is_amqp_segment(s)))
            return;
        if (connections_.size() >= captured_connections_max)
            make_room();
        found = connections_.try_emplace(k, settings_of(s), report_).first;
    }
    found->second.take(s, at);
}

/// Drops a quarter of the connections: those that are closed or not AMQP, then the longest idle.
void capture_audit::make_room()
{
    std::vector<std::tuple<bool, audit::time_point, key>> order;
    order.reserve(connections_.size());
    for (auto const& [k, c] : connections_) order.emplace_back(c.matters(), c.seen_at(), k);
    std::sort(order.begin(), order.end());
    order.resize(order.size() / 4);
    if (std::get<bool>(order.back()))
        report_.failure(std::format("more than {} connections were open at once: the longest idle "
                                    "were not followed further",
                                    grouped(captured_connections_max)));
    for (auto const& [matters, time, k] : order) {
        auto const dropped = connections_.extract(k);
        dropped.mapped().finish("not followed further", time);
        other_connections_ += dropped.mapped().is_other();
    }
}

/// So that memory goes by the connections of some minutes, and not by the length of the capture.
void capture_audit::forget_old()
{
    forgot_at_ = last_;
    for (auto at = connections_.begin(); at != connections_.end();) {
        auto& c = at->second;
        if (c.matters() || last_ - c.seen_at() <= segment_lifetime) {
            ++at;
            continue;
        }
        c.finish("silent", c.seen_at());
        other_connections_ += c.is_other();
        at = connections_.erase(at);
    }
}

void capture_audit::finish()
{
    for (auto& [k, c] : connections_) {
        c.finish("open when the capture ended", last_);
        other_connections_ += c.is_other();
    }
    connections_.clear();
    if (other_connections_ != 0 && options_.ports.empty())
        report_.remark(std::format("{} other TCP connections were not looked at (--port N treats "
                                   "connections to port N as AMQP)",
                                   other_connections_));
    for (auto const& [type, count] : unsupported_)
        report_.failure(std::format("skipped {} whose {}", counted(count, "packet"),
                                    unsupported_link_text(type)));
    if (fragments_ != 0)
        report_.remark(std::format("{} IP fragments were skipped", fragments_));
    if (cut_ != 0)
        report_.remark(
            std::format("{} packets are too short to be read: capture whole packets (-s 0)", cut_));
}

std::string capture_audit::describe() const
{
    if (!first_)
        return "no packets";
    std::chrono::sys_seconds const start{std::chrono::seconds{first_->count() / 1'000'000}};
    return std::format("{} packets from {:%Y-%m-%dT%H:%M:%SZ} on, {:.1f} s", packets_,
                       start, std::chrono::duration<double>(last_).count());
}

}  // namespace

std::string audit_capture_series(std::span<std::string const>& files,
                                 audit_capture_options const& o, audit_report& report,
                                 std::unique_ptr<capture_input> first)
{
    capture_audit audit{o, report};
    std::size_t count = 0;
    do {
        audit.read(files[count++], std::exchange(first, nullptr));
    } while (count != files.size() && audit.is_continued_in(files[count]));
    audit.finish();
    auto const names =
        count == 1 ? files.front()
                   : std::format("{} and {}", files.front(), counted(count - 1, "more file"));
    files = files.subspan(count);
    return std::format("{}, {}", names, audit.describe());
}

void sort_rotated_captures(std::vector<std::string>& files)
{
    auto const stem = [](std::string name) {
        if (name.ends_with(".gz"))
            name.resize(name.size() - 3);
        std::erase_if(name, [](char c) { return c >= '0' && c <= '9'; });
        return name;
    };
    std::vector<std::tuple<audit::time_point, std::size_t, std::string>> order;
    for (auto const& file : files) {
        if (!can_be_read_twice(file) || stem(file) != stem(files.front()))
            return;
        std::optional<captured_packet> first;
        try {
            first = open_capture(file)->next();
        } catch (std::runtime_error const&) {
            first.reset();  // it goes last, and the error is reported then
        }
        order.emplace_back(first ? first->time : audit::time_point::max(), file.size(), file);
    }
    std::sort(order.begin(), order.end());
    for (std::size_t i = 0; i != files.size(); ++i) files[i] = std::get<std::string>(order[i]);
}

}  // namespace sluice::tools
