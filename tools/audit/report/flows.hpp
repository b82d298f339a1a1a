// Follows credit, session windows and settlement of one connection for the HTML report.
//
// The checker keeps the most lenient value that could apply and forgets everything at a gap,
// because it must prove a violation. A plot needs the most likely value instead.
#pragma once

#include "tools/audit/report/timeline.hpp"

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace sluice::tools {

class audit_page;

class flow_tracker {
public:
    static constexpr std::size_t sessions_max = 1024;
    static constexpr std::size_t handles_max = 4096;  ///< of one direction of a session

    /// Each link is added to `page` when it ends.
    flow_tracker(audit_page& page, std::string connection);

    void on_frame(traced_frame const& frame);
    void on_gap(audit::direction d, audit::time_point now);
    void on_tcp_window(audit::direction d, bool closed, audit::time_point now);
    void finish(std::string const& how, audit::time_point now);

private:
    struct send_allowance;
    struct link;
    struct session;
    using link_ptr = std::shared_ptr<link>;
    using session_ptr = std::shared_ptr<session>;

    session_ptr session_of(traced_frame const& frame);
    link_ptr add_link(session& s, std::size_t sender);
    link_ptr link_of(session& s, std::size_t side, handle h, bool sends);
    void on_attach(session& s, traced_frame const& frame, attach const& f);
    void on_flow(session& s, traced_frame const& frame, flow const& f);
    void on_transfer(session& s, traced_frame const& frame, transfer const& f);
    void on_detach(session& s, traced_frame const& frame, detach const& f);
    void settle(session& s, std::size_t sender, std::uint32_t first, std::uint32_t last,
                traced_frame const* frame);
    void window_changed(session& s, std::size_t sender, traced_frame const* frame);
    stall_cause cause_of(session const& s, link const& l) const;
    void sample(session const& s, link& l, bool progress = false) const;
    void end_link(session& s, link_ptr l, std::string const& how, std::string const& error);
    void end_session(session_ptr s, std::string const& how, std::string const& error);

    audit_page& page_;
    std::string connection_;
    std::vector<session_ptr> sessions_;
    std::array<std::map<std::uint16_t, session_ptr>, 2> channels_;
    std::array<bool, 2> tcp_closed_{};
    audit::time_point now_{};
    bool closed_ = false;
    bool still_open_ = false;
};

}  // namespace sluice::tools
