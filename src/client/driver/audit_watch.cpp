// Findings on their way to the user.
#include "client/driver/audit_watch.hpp"

#include "client/state/unset_options.hpp"

#include <exception>

namespace sluice::client::detail {

audit_mode audit_watch::mode_of(connection_options const& o) noexcept
{
    return o.audit.value_or(unset_options.audits ? audit_mode::on : audit_mode::off);
}

// Our own clock tells when octets were read, not when they came: being busy is no violation.
audit_watch::audit_watch(connection_options const& o, bool is_server, std::string where,
                         std::shared_ptr<completion_queue> tell_on,
                         std::shared_ptr<audit_tally> tally, std::shared_ptr<logger> log)
    : checker_{{.idle_slack = std::chrono::seconds{10}}},
      incoming_{is_server ? audit::direction::from_client : audit::direction::from_server},
      ends_{mode_of(o) == audit_mode::fatal},
      where_{std::move(where)},
      tell_on_{std::move(tell_on)},
      tally_{std::move(tally)},
      log_{std::move(log)}
{
    if (o.on_finding)
        told_ = std::make_shared<std::function<void(audit::finding const&)> const>(o.on_finding);
}

void audit_watch::on_begun(engine::session const& session)
{
    if (session.options().line_window_bytes != 0)
        narrowed_.insert(session.remote_channel());
    else
        narrowed_.erase(session.remote_channel());
}

/// The client provokes these two by narrowing the window, and its session tolerates them.
bool audit_watch::is_due_to_line_window(audit::finding const& f) const
{
    return (f.rule == audit::rule::session_window || f.rule == audit::rule::delivery_id_gap)
           && f.direction == incoming_ && f.channel && narrowed_.contains(*f.channel);
}

void audit_watch::feed(bool incoming, bytes_view octets, audit::time_point now)
{
    checker_.feed(incoming ? incoming_ : audit::opposite(incoming_), octets, now);
    audit::finding f;
    while (checker_.poll_finding(f)) {
        if (is_due_to_line_window(f))
            continue;
        auto const violation = f.severity == audit::severity::violation;
        (violation ? tally_->violations : tally_->suspicious)
            .fetch_add(1, std::memory_order_relaxed);
        if (violation && ends_ && !std::exchange(ended_, true))
            fatal_ = f.text();
        tell(std::move(f));
    }
}

/// No user code runs here, nor is anything written: both can block.
void audit_watch::tell(audit::finding f)
{
    auto const line = ++lines_;
    if (tally_->on_their_way.load(std::memory_order_relaxed) >= waiting_max
        || (!told_ && line > lines_max)) {
        tally_->untold.fetch_add(1, std::memory_order_relaxed);
        return;
    }
    tally_->on_their_way.fetch_add(1, std::memory_order_relaxed);
    tell_on_->post_report(
        [f = std::move(f), told = told_, tally = tally_, where = where_, log = log_] {
            tally->on_their_way.fetch_sub(1, std::memory_order_relaxed);
            if (!told)
                return log->write(log_level::warning, "audit findings",
                                  "audit of " + where + ": " + f.text());
            try {
                (*told)(f);
            } catch (std::exception const& e) {
                log->write(log_level::error, "handler exceptions",
                           std::string{"on_finding threw: "} + e.what());
            } catch (...) {
                log->write(log_level::error, "handler exceptions",
                           "on_finding threw something that is not a std::exception");
            }
        });
}

}  // namespace sluice::client::detail
