// Scheduling, attachment and recovery of handles.
#include "redis/driver.hpp"

#include "io/backoff.hpp"

#include <sluice/channel/error.hpp>
#include <sluice/codec/printable.hpp>

#include <algorithm>
#include <array>

namespace sluice::redis::detail {
namespace {

constexpr milliseconds closing_time{2'000};
constexpr milliseconds migration_poll{50};  // the target of an ASK cannot notify yet
constexpr milliseconds unsubscribed_poll{100};
constexpr milliseconds subscription_retry{5'000};
constexpr milliseconds timer_resolution{5};

/// Errors after which the same command is expected to succeed, here or on another server.
bool is_temporary(std::string_view kind)
{
    constexpr std::array<std::string_view, 10> kinds{
        "MOVED",    "ASK",        "TRYAGAIN", "CLUSTERDOWN", "LOADING",
        "READONLY", "MASTERDOWN", "BUSY",     "NOREPLICAS",  "MISCONF"};
    return std::ranges::find(kinds, kind) != kinds.end();
}

std::shared_ptr<script_call> lifecycle_call(channel_handle const& h, script const& code)
{
    auto call = std::make_shared<script_call>();
    call->code = &code;
    call->asking = h.route.asked.has_value();
    call->add_keys(h.keys);
    call->arguments = {h.keys.wake, h.route.server->id(), h.incarnation, h.id, h.route.session};
    return call;
}

void leave_server(channel_handle& h)
{
    if (auto const server = std::exchange(h.route.server, nullptr))
        server->unsubscribe(h.keys.wake + h.id);
}

protocol::state state_from(protocol::request_id id, element r)
{
    return {.id = id,
            .size = r[1].number(),
            .buffered = r[1].number() - r[2].number(),
            .unacknowledged = r[2].number(),
            .waiting_senders = r[3].number(),
            .waiting_receivers = r[4].number(),
            .handles = r[5].number(),
            .closed = r[6].number() != 0,
            .detailed = r.size() > 7,
            .dead_letters = r[7].number(),
            .kept_ms = r[8].number()};
}

}  // namespace

/// Wraps a callback: it keeps the driver alive, and the work that it causes starts right after it.
/// An exception leaves the ledger half updated, so it ends the connection.
template <class F>
auto driver::event(F f)
{
    return [self = shared_from_this(), f = std::move(f)](auto const&... arguments) {
        if (self->closed_)
            return;
        try {
            f(arguments...);
            self->advance();
        } catch (std::exception const& e) {
            self->disconnect();
            self->sink_(
                {failed_request{0, {make_error_code(error::resource_limit_exceeded), e.what()}}});
        }
    };
}

/// Calls `on_done(result, unconfirmed)` if the script reports "ok".
template <class F>
void driver::run_lifecycle(handle_ptr const& h, std::shared_ptr<script_call> call, bool confirms,
                           F on_done)
{
    h->busy = true;
    h->route.server->run(std::move(call), event([this, h, confirms, on_done](reply const& r) {
                             if (r.failure)
                                 return on_failure(h, r);
                             if (r.root()[0].text() != "ok")
                                 return on_refusal(h, r.root()[0].text(), r.root()[1].text());
                             auto const finish = [this, h, r, on_done](fault const& why) {
                                 if (why && why.code != error::outcome_unknown)
                                     return on_failure(h, {.failure = why});
                                 h->busy = false;
                                 ledger_.enqueue(h);
                                 on_done(r.root(), why);
                             };
                             if (confirms)
                                 h->route.server->confirm(event(finish));
                             else
                                 finish({});
                         }));
}

driver::driver(context_ptr shared, result_sink sink)
    : context_{std::move(shared)},
      sink_{std::move(sink)},
      router_{std::make_shared<router>(context_)},
      timer_{context_->executor}
{
}

void driver::submit(std::vector<bytes> const& requests)
{
    event([&] {
        protocol::request request;
        std::string why;
        for (auto const& encoded : requests) {
            if (decode(encoded, request, why))
                throw std::invalid_argument{why};
            ledger_.add(request, router_->is_cluster());
        }
    })();
}

void driver::advance()
{
    if (closed_)
        return;
    ledger_.conclude();
    while (auto const h = ledger_.next_queued()) step(h);
    if (auto& results = ledger_.results(); !results.empty()) {
        sink_(results);
        results.clear();
    }
    if (close_by_ && (ledger_.handles().empty() || clock::now() >= *close_by_))
        disconnect();
}

void driver::step(handle_ptr const& h)
{
    if (h->gone)
        return leave_server(*h);
    if (h->busy || h->route.backing_off)
        return;
    if (h->incarnation.empty() && ledger_.awaits_predecessor(*h))
        wake_after(*h, timer_resolution);
    else if (!h->route.attached)
        attach(h);
    else if (!h->controls.empty() && h->controls.front().ready)
        run_control(h);
    else if (h->dirty || !h->controls.empty())
        run_exchange(h);
}

// ---- attaching

void driver::attach(handle_ptr const& h)
{
    auto& route = h->route;
    auto const server = router_->connect(route.asked.value_or(router_->owner(h->keys.slot)));
    if (server != route.server)
        leave_server(*h);
    route.server = server;
    h->busy = true;
    auto const enter = event([this, h](reply const& r) {
        if (r.failure)
            return on_failure(h, r);
        h->route.session = std::to_string(++h->route.epoch) + " "
                           + (h->route.polls() ? "-" : h->route.server->id());
        h->incarnation.empty() ? open(h) : resume(h);
    });
    route.unsubscribed_until.reset();
    if (route.asked)
        return server->ping(enter);
    auto const listen = [driver = weak_from_this(),
                         handle = std::weak_ptr{h}](std::string_view message) {
        auto const self = driver.lock();
        if (auto const target = handle.lock(); self && target)
            self->event([&] { self->on_notification(target, message); })();
    };
    server->subscribe(h->keys.wake + h->id, listen, [h, server, enter](reply const& r) {
        // Some versions refuse it when memory is full, which is when consumers are needed most.
        if (r.error_kind() == "OOM") {
            h->route.unsubscribed_until = clock::now() + subscription_retry;
            server->ping(enter);
        } else if (r.failure || !server->id().empty()) {
            enter(r);
        } else {
            server->ping(enter);
        }
    });
}

void driver::open(handle_ptr const& h)
{
    using protocol::guarantee;
    auto call = lifecycle_call(*h, scripts().open);
    auto const& wanted = h->request.options;
    call->add_copy(h->request.create ? "1" : "0");
    call->add_copy(h->request.name);
    call->add_copy(std::to_string(wanted.capacity));
    call->add_copy(wanted.codec);
    call->add_copy(wanted.delivery == guarantee::at_most_once ? "at_most_once" : "at_least_once");
    call->add_copy(std::to_string(wanted.visibility_timeout_ms));
    call->add_copy(std::to_string(wanted.tries_max));
    call->add_copy(wanted.dead_letter);
    // Missing replicas do not fail an open: consumers must still be able to drain the channel.
    run_lifecycle(h, std::move(call), true, [this, h](element r, fault const& unconfirmed) {
        auto& stored = h->request.options;
        stored = {.capacity = static_cast<std::uint32_t>(r[2].number()),
                  .codec = std::string{r[3].text()},
                  .delivery = r[4].text() == "at_most_once" ? guarantee::at_most_once
                                                            : guarantee::at_least_once,
                  .visibility_timeout_ms = static_cast<std::uint32_t>(r[5].number()),
                  .tries_max = static_cast<std::uint32_t>(r[6].number()),
                  .dead_letter = std::string{r[7].text()}};
        h->incarnation = r[1].text();
        h->keys = {h->request.name, protocol::dead_letter_queue(h->request.name, stored)};
        h->route.attached = true;
        on_success(h);
        if (auto const& refusal = h->route.server->wait_refusal(); unconfirmed && refusal) {
            ledger_.fail(h->request.id, refusal);
            return ledger_.add(protocol::end{.how = protocol::ending::stop, .channel = h->number},
                               false);
        }
        ledger_.answer(
            protocol::opened{.id = h->request.id, .channel = h->number, .options = stored});
    });
}

void driver::resume(handle_ptr const& h)
{
    auto call = lifecycle_call(*h, scripts().resume);
    for (auto& [entry, value] : h->held) {
        call->add_copy(entry);
        value.safe_until = {};
    }
    run_lifecycle(h, std::move(call), true, [this, h](element r, fault const& unconfirmed) {
        if (r[1].is_nil())
            for (auto const state : {call_case::exposure::offered, call_case::exposure::in_doubt})
                ledger_.fail_exposed(h, {{}, "Redis has no record of this handle"}, state);
        ledger_.resolve(h, r[1].text(), unconfirmed);
        h->route.attached = true;
        h->replies.has_large_values = r[2].number() != 0;
        h->picked_up.clear();
        h->dirty = true;
        if (!h->controls.empty())
            h->controls.front().ready = false;
    });
}

// ---- running

void driver::run_control(handle_ptr const& h)
{
    using kind = control_request::kind;
    auto const control = h->controls.front();
    if (control.what == kind::stop && !h->calls.empty()) {  // offers must be retracted first
        h->controls.front().ready = false;
        ledger_.end_calls(h, protocol::status::stopped);
        return ledger_.conclude();
    }
    auto const& all = scripts();
    std::array const code{&all.close, &all.destroy, &all.stop, &all.stat};
    auto const confirms = control.what == kind::close || control.what == kind::destroy;
    auto const on_done = [this, h, control](element r, fault const& unconfirmed) {
        if (control.what == kind::stop)
            return ledger_.retire(h, {make_error_code(channels::errc::channel_stopped), {}});
        if (control.what == kind::destroy && !unconfirmed)
            return on_refusal(h, "destroyed", {});
        h->controls.pop_front();
        h->dirty = h->dirty || !h->calls.empty();
        if (unconfirmed)
            ledger_.fail(control.id, unconfirmed);
        else if (control.what == kind::stat)
            ledger_.answer(state_from(control.id, r));
        else
            ledger_.answer(protocol::done{.id = control.id});
    };
    auto call = lifecycle_call(*h, *code.at(static_cast<std::size_t>(control.what)));
    if (control.what == kind::close)
        call->add_copy(std::to_string(std::min(control.keep_ms, protocol::keep_ms_max)));
    if (control.detailed) {
        call->add_copy(std::to_string(control.requeue));
        call->add_copy(std::to_string(protocol::dead_letters_examined_max));
    }
    run_lifecycle(h, std::move(call), confirms, on_done);
}

void driver::run_exchange(handle_ptr const& first)
{
    auto group = exchange::group_of(first);
    for (auto const& h : group)
        if (h->busy || !h->route.attached || (!h->controls.empty() && h->controls.front().ready))
            return ledger_.touch(h);  // it starts the exchange when it is ready
    auto const server = first->route.server;
    if (std::ranges::any_of(group, [&](auto const& h) { return h->route.server != server; })) {
        for (auto const& h : group)
            on_failure(h, {.failure = {make_error_code(channels::errc::server_error),
                                       "a slot migration has split the channels of a select"}});
        return;
    }
    for (auto const& h : group) h->busy = true;
    auto const work = std::make_shared<exchange>(ledger_, std::move(group), random_);
    server->run({work, &work->command()},
                event([this, work](reply const& r) { on_exchanged(work, r); }));
}

void driver::on_exchanged(std::shared_ptr<exchange> const& work, reply const& r)
{
    auto const& group = work->group();
    auto const status = r.root()[0].text();
    if (r.error_kind() == "OOM" || !status.empty()) {
        work->abandon(false);
        for (auto const& h : group) h->busy = false;
        if (status.empty())
            return work->refuse_sends(r.failure.text);
        return on_refusal(group.at(static_cast<std::size_t>(r.root()[1].number() - 1)), status, {});
    }
    if (r.failure) {
        // Redis has no rollback, so an error inside the script may come after some writes.
        auto const inside = r.failure.code != channels::errc::incompatible_data
                            && r.root().text().find("user_script") != std::string_view::npos;
        work->abandon(!r.raw || inside);
        for (auto const& h : group) on_failure(h, r);
        return;
    }
    auto const finish = [this, work, r](fault const& why) {
        if (why && why.code != error::outcome_unknown)
            return on_exchanged(work, {.failure = why});
        auto const retry = work->finish(r.root(), why);
        for (auto const& h : work->group()) {
            on_success(h);
            if (retry)
                wake_after(*h, *retry);
        }
    };
    auto& server = *group.front()->route.server;
    if (!server.is_unreplicated() && work->needs_confirmation(r.root()))
        server.confirm(event(finish));
    else
        finish({});
}

void driver::on_notification(handle_ptr const& h, std::string_view message)
{
    if (message == "kept")
        return context_->warn("channel '" + printable(h->request.name)
                              + "': a value has used up its tries without an acknowledgement, and "
                                "is kept in the stream '"
                              + printable(h->keys.dead) + "'");
    if (h->gone)
        return;
    if (message.empty()) {
        h->route.attached = false;
        return ledger_.enqueue(h);
    }
    if (message == "ready") {
        h->send_quota = std::max<std::size_t>(h->send_quota, 1);
    } else {
        h->picked_up = message;
        // With no replica to wait for, the notification alone completes a rendezvous.
        auto const call = h->calls.size() == 1 ? h->calls.begin()->second : nullptr;
        if (call && call->cases.size() == 1 && call->cases.front().sequence == message && !h->busy
            && h->route.attached && h->route.server->is_unreplicated())
            return ledger_.finish_send(call, 0, {});
    }
    if (!h->calls.empty())
        ledger_.touch(h);
}

// ---- outcomes

void driver::on_success(handle_ptr const& h)
{
    h->busy = false;
    h->route.failures = 0;
    h->due = h->retries.empty() ? clock::time_point::max() : h->retries.front();
    arm(h->due);
    ledger_.enqueue(h);
    auto interval = context_->config.poll_interval;
    if (auto const visibility_ms = h->request.options.visibility_timeout_ms; visibility_ms != 0)
        interval = std::min(interval, std::max(milliseconds{visibility_ms / 2}, migration_poll));
    if (h->route.asked)
        wake_after(*h, h->calls.empty() ? interval : migration_poll);
    else if (h->route.unsubscribed_until)  // Each script also shows that the handle is alive.
        wake_after(*h,
                   h->calls.empty() ? std::min(interval, subscription_retry) : unsubscribed_poll);
    else if (!h->calls.empty() || !h->held.empty())
        wake_after(*h, interval);
}

/// A script has found the channel or the handle unusable, and has changed nothing.
void driver::on_refusal(handle_ptr const& h, std::string_view status, std::string_view detail)
{
    using channels::errc;
    if (status == "stale")
        return on_failure(h, {.failure = {make_error_code(error::connection_lost),
                                          "Redis has lost the handle's session"}});
    fault why{make_error_code(errc::incompatible_data), std::string{detail}};
    if (status == "destroyed")
        why.code = make_error_code(errc::channel_destroyed);
    else if (status == "not_found")
        why.code = make_error_code(errc::not_found);
    else if (status == "mismatch")
        why.code = make_error_code(errc::mismatch);
    else if (status == "version")
        why.text = "it is stored in "
                   + (detail.empty() ? "another layout version" : "layout version " + why.text)
                   + ", and this library supports version 1";
    // A notification that is still in transit may report that an offer was picked up in time.
    h->busy = true;
    h->route.server->flush_notifications(event([this, h, why](reply const&) {
        h->busy = false;
        ledger_.retire(h, why);
    }));
}

void driver::on_failure(handle_ptr const& h, reply const& r)
{
    auto& route = h->route;
    auto const now = clock::now();
    auto const kind = r.error_kind();
    h->busy = false;
    route.attached = false;
    route.asked.reset();
    if (route.failures++ == 0)
        route.failing_since = now;
    if (kind == "ASK")
        route.asked = router_->redirect(r, h->keys.slot, route.server->where());
    else if (kind == "MOVED")
        router_->redirect(r, h->keys.slot, route.server->where());
    else
        router_->suspect();
    if (route.failures == 5)
        context_->warn(r.failure.text + "; retrying");

    auto const untrusted = r.failure.code == error::tls_verify_failed && h->incarnation.empty();
    auto const permanent =
        r.raw ? !is_temporary(kind) : r.failure.code == channels::errc::not_allowed || untrusted;
    if (permanent || now - route.failing_since >= context_->config.give_up_after
        || (close_by_ && route.failures > 2))
        ledger_.fail_all(h, r.failure);
    ledger_.enqueue(h);
    route.backing_off = route.failures > 1;
    if (route.backing_off)
        wake_after(*h, io::backoff{.first = milliseconds{4}, .max = milliseconds{1'024}}.delay(
                           route.failures));
}

// ---- time

/// Wakes the handle after 50 to 100 % of `delay`, so that clients do not act in step.
void driver::wake_after(channel_handle& h, milliseconds delay)
{
    std::uniform_int_distribution<milliseconds::rep> jitter{delay.count() / 2, delay.count()};
    h.due = std::min(h.due, clock::now() + milliseconds{jitter(random_)});
    arm(h.due);
}

void driver::arm(clock::time_point when)
{
    if (when >= armed_)
        return;
    armed_ = when;
    timer_.expires_at(when);
    timer_.async_wait(event([this](net::error_code ec) {
        if (!ec)
            on_timer();
    }));
}

void driver::on_timer()
{
    auto const now = clock::now();
    armed_ = clock::time_point::max();
    auto next = close_by_.value_or(armed_);
    for (auto const& [number, h] : ledger_.handles()) {
        if (h->due > now) {
            next = std::min(next, h->due);
            continue;
        }
        h->due = clock::time_point::max();
        h->route.backing_off = false;
        if (!h->busy && h->route.asked == router_->owner(h->keys.slot)) {  // the migration is over
            h->route.asked.reset();
            h->route.attached = false;
        }
        if (!h->busy && h->route.unsubscribed_until && *h->route.unsubscribed_until <= now)
            h->route.attached = false;
        ledger_.touch(h);
    }
    arm(std::max(next, now + timer_resolution));
}

// ---- closing

void driver::close(std::function<void()> done)
{
    if (closed_)
        return done();
    on_closed_.push_back(std::move(done));
    if (close_by_)
        return;
    close_by_ = clock::now() + closing_time;
    event([this] {
        arm(*close_by_);
        for (auto const& entry : std::map{ledger_.handles()})
            ledger_.add(protocol::end{.how = protocol::ending::stop, .channel = entry.first},
                        false);
    })();
}

void driver::disconnect()
{
    closed_ = true;
    timer_.cancel();
    for (auto const& [number, h] : ledger_.handles()) {
        h->calls.clear();  // they refer back
        h->sending_calls.clear();
        h->special_calls.clear();
    }
    router_->close({make_error_code(error::operation_aborted), "the Redis connection is closed"});
    for (auto const& done : std::exchange(on_closed_, {})) done();
}

}  // namespace sluice::redis::detail
