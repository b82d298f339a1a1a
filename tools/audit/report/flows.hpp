// Follows the sessions, links and settlement of one connection for the account and the plots.
//
// The checker keeps the most lenient value that could apply and forgets everything at a gap,
// because it must prove a violation. A plot needs the most likely value instead.
#pragma once

#include "tools/audit/report/outcomes.hpp"
#include "tools/audit/report/timeline.hpp"

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace sluice::tools {

class audit_page;
struct peer_error;

class flow_tracker {
public:
    static constexpr std::size_t sessions_max = 1024;
    static constexpr std::size_t handles_max = 4096;  ///< of one direction of a session

    /// Each link is added to `page` when it ends.
    /// @param place says where the current frame is in the recording, such as " (packet 7)"
    flow_tracker(audit_page& page, connection_description connection,
                 std::function<std::string()> place);

    /// Adds to the shortest pause that counts as a stall. Call before the first frame.
    void set_clock_tick(audit::time_point tick) noexcept { clock_tick_ = tick; }
    void on_frame(traced_frame const& frame);
    void on_gap(audit::direction d, audit::time_point now);
    /// The new state of one direction; an inactive outage ends the previous one.
    void on_outage(transport_outage const& outage, audit::time_point now);
    /// The sender of `d` has closed or reset TCP. Only the first call counts.
    void on_transport_end(audit::direction d, bool reset, audit::time_point now);
    /// Since when the sender of `d` has sent bytes that are not acknowledged. Call before finish().
    void set_in_flight(audit::direction d, std::optional<audit::time_point> since) noexcept;
    /// @param place where the recording shows the end
    void finish(std::string const& how, audit::time_point now, std::string const& place = {});

private:
    struct link;
    struct session;
    using link_ptr = std::shared_ptr<link>;
    using session_ptr = std::shared_ptr<session>;
    struct transport_end {
        audit::direction direction{};
        bool reset = false;
        audit::time_point time{};
    };

    session_ptr session_of(traced_frame const& frame);
    link_ptr add_link(session& s, std::size_t sender);
    link_ptr const* link_of(session& s, std::size_t side, handle h, bool sends);
    link_ptr guess_link(session& s, std::size_t side, handle h, bool sends);
    void on_session_frame(session_ptr const& s, traced_frame const& frame);
    void on_attach(session& s, traced_frame const& frame, attach const& f);
    void on_flow(session& s, traced_frame const& frame, flow const& f);
    void on_transfer(session& s, traced_frame const& frame, transfer const& f);
    void on_disposition(session& s, traced_frame const& frame, disposition const& f);
    void note_sasl_offer(traced_frame const& frame);
    void on_error(traced_frame const& frame, peer_error const& e);
    template <class Visit>
    std::size_t for_unsettled(session& s, std::size_t sender, std::uint32_t first,
                              std::uint32_t last, Visit visit);
    void window_changed(session& s, std::size_t sender, traced_frame const* frame);
    link_pairing pairing_of(session const& s, link const& l) const noexcept;
    void sample(session const& s, link& l, bool progress = false) const;
    void sample_all() const;
    void end_outage();
    void drop_handle(session& s, std::size_t side, std::uint32_t number, std::string const& how,
                     std::string const& error);
    void end_link(session& s, link_ptr l, std::string const& how, std::string const& error);
    void report_outcomes(link& l);
    void end_session(session_ptr s, std::string const& how, std::string const& error);
    void discard_session(session& s);

    audit_page& page_;
    std::shared_ptr<connection_description const> connection_;
    std::function<std::string()> place_;
    std::vector<session_ptr> sessions_;  ///< those that neither side has ended
    std::array<std::map<std::uint16_t, session_ptr>, 2> channels_;
    std::array<transport_outage, 2> outages_{};
    transport_outage outage_;  ///< the older one of these
    std::array<std::optional<audit::time_point>, 2> in_flight_{};
    std::optional<transport_end> transport_end_;
    std::string sasl_offer_;        ///< the mechanisms of the server
    bool may_have_chosen_ = false;  ///< one of them
    audit::time_point clock_tick_{};
    audit::time_point now_{};
    std::size_t guessed_sessions_ = 0;
    bool channels_differ_ = false;  ///< between the halves of a session that was paired by a guess
    bool has_lone_half_ = false;    ///< of a session, which could be the partner of another
    bool outage_has_link_ = false;  ///< a link will report it
    bool has_frames_ = false;
    bool closed_ = false;  ///< by a close frame or a refused login
    bool still_open_ = false;
};

}  // namespace sluice::tools
