// Declares the topology again after a reconnect.
#include "rabbitmq/restoration.hpp"

#include "client/driver/connection_core.hpp"
#include "rabbitmq/management_state.hpp"

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/dispatch.hpp>

#include <algorithm>

namespace sluice::rabbitmq {
namespace {

/// RabbitMQ 4.2 holds a request about a queue whose node is down for about a minute, but reports a
/// missing queue at once. A queue is therefore looked up first, with this timeout.
constexpr std::chrono::seconds lookup_timeout{2};
/// A broker with a memory or disk alarm takes no requests, and only receivers can clear the alarm.
constexpr std::chrono::seconds silence_max{3};
constexpr std::chrono::milliseconds watch_interval{250};
constexpr std::size_t round_max = 128;
/// The broker drops the old connection once, but what goes with it can take a moment.
constexpr int repeats_max = 2;

bool outlives_connections(queue const& q)
{
    return q.durable && !q.exclusive && !q.auto_delete && !q.arguments.contains("x-expires");
}

/// Another reconnect would get the same answer. A missing permission ends the session.
bool is_refusal(std::error_code code)
{
    return code == error::invalid_argument || code == error::not_found
           || code == error::precondition_failed || code == error::rejected
           || code == error::session_ended_by_peer;
}

}  // namespace

management::restoration::restoration(std::shared_ptr<state> const& of, client::reconnect_step step)
    : of_{of},
      connection_{of->connection},
      step_{std::move(step)},
      strand_{client::detail::connection_core::of(connection_).container().make_library_strand()},
      number_{++of->restorations}
{
    plan(*of);
}

void management::restoration::plan(state& of)
{
    pending_.clear();
    std::lock_guard const lock{of.record->mutex};
    for (auto& d : of.record->declared.in_dependency_order()) {
        if (refused_.contains(d))
            continue;
        auto const* const q = std::get_if<queue>(&d);
        auto const what = q && !q->exclusive ? verb::get : verb::restore;
        pending_.push_back({what, std::move(d)});
    }
}

void management::restoration::start()
{
    boost::asio::dispatch(strand_, [self = shared_from_this()] {
        self->watch();
        self->next_round();
    });
}

void management::restoration::next_round()
{
    auto const of = of_.lock();
    if (!of || of->restorations != number_ || connection_.error())
        return;
    while (!pending_.empty() && !is_wanted(*of, pending_.front())) pending_.pop_front();
    if (pending_.empty())
        return;
    auto const what = pending_.front().what;
    auto const kind = pending_.front().subject.index();
    follows_probe_ = is_probe_ && !timed_out_;
    // A timeout says something about its queue only if the broker answers other requests.
    is_probe_ = !follows_probe_ && (timed_out_ || what == verb::get);
    round_.clear();
    if (is_probe_)
        round_.push_back({verb::get, binding{.source = "amq.direct", .to_queue = "sluice.probe"}});
    for (; !is_probe_ && round_.size() < window_ && !pending_.empty(); pending_.pop_front()) {
        auto& front = pending_.front();
        if (front.what != what || front.subject.index() != kind)
            break;
        if (is_wanted(*of, front))
            round_.push_back(std::move(front));
    }
    in_flight_ = round_.size();
    for (std::size_t i = 0; i < round_.size(); ++i) send(management{of}, i);
    if (round_.empty())  // The first was deleted since it was checked.
        next_round();
}

bool management::restoration::is_wanted(state& of, item const& i) const
{
    auto const* const q = std::get_if<queue>(&i.subject);
    if (q && i.what == verb::get && store_is_intact_ && outlives_connections(*q))
        return false;
    std::lock_guard const lock{of.record->mutex};
    return of.record->declared.contains(i.subject);  // It may have been deleted meanwhile.
}

void management::restoration::send(management const& of, std::size_t index)
{
    auto const& i = round_[index];
    request r{.what = i.what};
    std::visit([&](auto const& entity) { r.subject = entity; }, i.subject);
    if (i.what == verb::get && !is_probe_)
        r.timeout = lookup_timeout;
    auto on_reply = [this, self = shared_from_this(), index](std::exception_ptr const& error) {
        auto& done = round_[index];
        done.code = {};
        try {
            if (error)
                std::rethrow_exception(error);
        } catch (boost::system::system_error const& e) {
            done.code = e.code();
            done.reason = e.what();
        }
        if (done.code != error::timed_out)
            last_reply_ = std::chrono::steady_clock::now();
        if (--in_flight_ == 0)
            end_round();
    };
    of.start(change_task, std::move(r), boost::asio::bind_executor(strand_, std::move(on_reply)));
}

void management::restoration::end_round()
{
    timed_out_ =
        std::ranges::any_of(round_, [](item const& i) { return i.code == error::timed_out; });
    if (is_probe_)
        return next_round();
    window_ = std::min(2 * window_, round_max);
    if (auto const of = of_.lock();
        of && repeats_ < repeats_max
        && std::ranges::any_of(
            round_, [&](item const& i) { return may_have_lost_an_end(*of, i); })) {
        ++repeats_;
        plan(*of);
        return next_round();
    }
    std::vector<item> again;
    for (auto& i : round_)
        if (i.code && !judge(i, again))
            return step_.fail(i.reason);
    pending_.insert(pending_.begin(), again.begin(), again.end());
    next_round();
}

bool management::restoration::judge(item& failed, std::vector<item>& again)
{
    auto const code = failed.code;
    auto const* const q = std::get_if<queue>(&failed.subject);
    if (failed.what == verb::get && code == error::not_found) {
        again.push_back({verb::restore, std::move(failed.subject)});
        return true;
    }
    // One request can end or block the session of all. They are repeated, starting with one.
    bool const is_shared = code == error::session_ended_by_peer || !is_refusal(code);
    if ((is_shared && round_.size() > 1) || (code == error::timed_out && !follows_probe_)) {
        window_ = 1;
        again.push_back(std::move(failed));
        return true;
    }
    if (failed.what == verb::get && code == error::timed_out)
        store_is_intact_ = true;  // The queue exists, so other durable queues do too.
    // An exclusive queue stays locked until the broker notices that the old connection is gone.
    else if (!is_refusal(code) || (q && q->exclusive && code == error::invalid_argument))
        return false;
    warn(failed.reason);
    refused_.add(std::move(failed.subject));
    return true;
}

/// When the broker drops the old connection, its queues go, and auto-delete exchanges with them,
/// even those that were just restored. A binding without one of its ends gets the status 400.
bool management::restoration::may_have_lost_an_end(state& of, item const& i) const
{
    auto const* const b = std::get_if<binding>(&i.subject);
    if (!b || (i.code != error::invalid_argument && i.code != error::not_found))
        return false;
    std::lock_guard const lock{of.record->mutex};
    auto const can_vanish = [&](declaration const& end) {
        auto const* const known = of.record->declared.find(end);
        if (!known || refused_.contains(end))
            return false;
        auto const* const q = std::get_if<queue>(known);
        return q ? !outlives_connections(*q) : std::get<exchange>(*known).auto_delete;
    };
    return can_vanish(exchange{.name = b->source}) || can_vanish(queue{.name = b->to_queue})
           || can_vanish(exchange{.name = b->to_exchange});
}

/// Each request has a timeout, so the step as a whole needs none.
void management::restoration::watch()
{
    step_.extend();
    if (!receivers_attached_ && std::chrono::steady_clock::now() - last_reply_ > silence_max) {
        receivers_attached_ = true;
        warn("the broker does not answer management requests, as during a memory or disk alarm; "
             "receivers are attached now, and senders when the topology is restored");
        step_.attach_receivers();
    }
    connection_.async_sleep(
        watch_interval,
        boost::asio::bind_executor(strand_, [weak = weak_from_this()](client::error_code ended) {
            auto const self = weak.lock();
            auto const of = self ? self->of_.lock() : nullptr;
            if (!ended && of && of->restorations == self->number_)
                self->watch();
        }));
}

void management::restoration::warn(std::string const& text) const
{
    connection_.default_session().log(client::log_level::warning, "topology",
                                      "after a reconnect: " + text);
}

}  // namespace sluice::rabbitmq
