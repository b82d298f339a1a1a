// One TCP connection of a capture: is it AMQP, and if so, what does the checker say?
#pragma once

#include "tools/audit/capture/tcp_reassembly.hpp"
#include "tools/audit/capture/tcp_watch.hpp"
#include "tools/audit/stream.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace sluice::tools {

inline constexpr std::uint16_t amqps_port = 5671;

class captured_connection final : private tcp_sink {
public:
    struct settings {
        tcp_end client{};
        tcp_end server{};
        std::optional<std::uint32_t> syn;  ///< the client's first sequence number, if it was seen
        bool from_start = false;  ///< its first segment, from either side, is in the capture
        bool is_amqp = false;     ///< whatever it begins with
        bool amqp_port = false;   ///< AMQP's, which counts where the beginning was lost
    };
    captured_connection(settings s, audit_report& report);

    /// Whether `s`, which has this connection's ports, belongs to a later connection.
    bool is_replaced_by(tcp_segment const& s) const noexcept;
    /// Whether `s`, the first segment with these ports in another file, continues this connection.
    bool is_continued_by(tcp_segment const& s, audit::time_point time) const noexcept;
    /// It is not over, and is AMQP or would be taken for it if it were met again in its middle.
    bool matters() const noexcept { return !over_ && (is_ == kind::amqp || settings_.amqp_port); }
    audit::time_point seen_at() const noexcept { return seen_at_; }  ///< its last segment
    /// Not AMQP, as far as one can tell, and not named in the report.
    bool is_other() const noexcept { return is_ == kind::other; }

    void take(tcp_segment const& s, stamp at);
    /// Nothing more comes; `how` is what the table says unless the connection has ended by itself.
    void finish(std::string how, audit::time_point now);

private:
    enum class kind : std::uint8_t { undecided, amqp, other, named };
    struct early {
        audit::direction way;
        bytes octets;
        std::uint64_t lost = 0;
        stamp at;
    };

    void on_data(audit::direction d, bytes_view octets, stamp at) override;
    void on_lost(audit::direction d, std::uint64_t octets, stamp at) override;
    void on_reset(audit::direction d, tcp_segment const& s, stamp at);
    void publish_outages(audit::time_point now);
    bool is_on_amqp_port() const noexcept;
    void decide(bool now);
    bool decide_by(bytes_view first);
    void follow(stream_framing framing, std::string_view unreadable = {});
    std::pair<bytes, bool> first_bytes(audit::direction d) const;
    std::int32_t advance_of(tcp_segment const& s) const noexcept;
    void end(std::string how);
    void remark_losses(std::uint64_t number);

    settings settings_;
    audit_report& report_;
    std::unique_ptr<tcp_reassembly> tcp_;
    std::unique_ptr<audit_stream> stream_;
    tcp_watch watch_;
    std::optional<std::pair<audit::direction, stamp>> possible_reset_;  ///< until data follows
    std::uint64_t ignored_resets_ = 0;
    std::array<std::optional<std::uint32_t>, 2> sequence_;  ///< the latest seen, by direction
    std::vector<early> early_;
    std::size_t early_octets_ = 0;
    audit::time_point seen_at_{};
    kind is_ = kind::undecided;
    bool over_ = false;
    bool refused_ = false;  ///< its SYN was answered with a reset
};

}  // namespace sluice::tools
