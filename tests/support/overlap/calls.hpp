// The calls of one task: it records them, makes their completion handlers, and cancels them.
#pragma once

#include "stage.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>

#include <functional>
#include <list>

namespace sluice::test::overlap {

struct session_handle {
    endpoint_use* use = nullptr;
    endpoint_use* connection_use = nullptr;
    client::session session{};
    client::connection connection{};
};

class task_calls {
public:
    task_calls(stage& shared, unsigned task_number, session_handle const& of_links)
        : on{shared}, plan{on.log.plan.tasks.at(task_number)}, number{task_number}, links{of_links}
    {
    }

    static bool has_own_timeout(step const& s)
    {
        using enum operation;
        return s.gives_up == giving_up::times_out && (s.what <= receive || s.what == stop_receiver);
    }
    milliseconds timeout_of(step const& s) const
    {
        return has_own_timeout(s) ? milliseconds{1} + s.amount * on.log.peer.tick
                                  : on.log.peer.timeout;
    }

    call& add(step const& s, link_use* link = nullptr)
    {
        auto& c = on.log.calls.emplace_back(call{s});
        c.task_number = number;
        c.session = links.use;
        c.link = link;
        c.started = c.awaited = on.mark();
        if (has_own_timeout(s))
            c.timeout = timeout_of(s);
        if (!on.log.peer.is_simulated)
            c.clock_error = record::hasty_timeout / 2;
        if (link)
            link->calls.push_back(&c);
        if (!has_result(s.what))
            c.ended = c.started;
        else
            pending_.push_back(&c);
        return c;
    }
    /// For a call that has its link's timeout unless it has its own.
    call& add_on_link(step const& s, link_use& link)
    {
        auto& c = add(s, &link);
        if (!c.timeout && link.timeout != on.log.peer.timeout)
            c.timeout = link.timeout;
        return c;
    }
    link_use& add_link(step const& open, bool receives)
    {
        auto& link = on.log.links.emplace_back();
        link.number = on.log.links.size() - 1;
        link.parent = links.use;
        link.plan = &plan;
        link.receives = receives;
        link.timeout = !receives && plan.has_hasty_sender && !has_own_timeout(open)
                           ? record::hasty_timeout / 2
                           : timeout_of(open);
        return link;
    }
    void configure(auto& options, link_use const& link) const
    {
        options.timeout = link.timeout;
        options.properties = on.properties_of(link);
        if (plan.settles_second)
            options.rcv_settle_mode = receiver_settle_mode::second;
        if (!on.log.plan.has_rare_options)
            return;
        on.add_capabilities(options);
        options.max_message_size = 1'000'000;
        options.attach_first = true;
        (link.receives ? options.target : options.source).address = "here";
    }

    void complete(call& c, std::error_code code)
    {
        if (std::erase(pending_, &c) == 0)
            on.log.faults +=
                "truth: a call of task " + std::to_string(number) + " completes twice\n";
        c.ended = on.mark();
        c.code = code;
        if (code)
            c.failure_seen = std::min(c.failure_seen, c.ended);
    }
    /// Only a call that will be cancelled gets a slot, because the others take a shorter path.
    template <class... Results>
    auto handler(call& c, std::type_identity_t<std::function<void(Results const&...)>> then = {})
    {
        boost::asio::cancellation_slot slot;
        if (c.gives_up != giving_up::never && !has_own_timeout(c)) {
            auto& signal = signals_.emplace_back();
            slot = signal.slot();
            after(c.amount, [this, &c, &signal] { cancel(c, signal); });
        }
        return boost::asio::bind_cancellation_slot(
            slot, on_runner<Results...>(
                      [this, &c, then](std::error_code code, Results const&... results) {
                          complete(c, code);
                          if (then)
                              then(results...);
                      }));
    }
    template <class... Results>
    auto on_runner(
        std::type_identity_t<std::function<void(client::error_code, Results const&...)>> function)
    {
        return boost::asio::bind_executor(on.handlers, std::move(function));
    }

    void after(unsigned ticks, std::function<void()> action)
    {
        timers_.emplace(on.ticks + ticks, std::move(action));
    }
    void run_due_actions()
    {
        while (!timers_.empty() && timers_.begin()->first <= on.ticks)
            timers_.extract(timers_.begin()).mapped()();
    }

    bool is_pending(operation what) const
    {
        return std::ranges::count(pending_, what, &call::what) > 0;
    }
    bool has_awaited_call() const { return std::ranges::any_of(pending_, &call::awaits); }
    bool is_idle() const { return pending_.empty() && timers_.empty(); }

    stage& on;
    task const& plan;
    unsigned const number;
    session_handle const& links;

private:
    void cancel(call& c, boost::asio::cancellation_signal& signal)
    {
        using boost::asio::cancellation_type;
        if (c.ended)
            return;
        c.cancelled = on.mark();
        signal.emit(c.gives_up == giving_up::cancels_if_harmless ? cancellation_type::total
                                                                 : cancellation_type::terminal);
    }

    std::vector<call*> pending_;
    std::list<boost::asio::cancellation_signal> signals_;
    std::multimap<unsigned, std::function<void()>> timers_;  // by tick
};

/// Notes error() for the checks.
template <class Handle>
void note_final_state(Handle const& handle, endpoint_use& use)
{
    use.has_final_state = true;
    if (auto const why = handle.error()) {
        use.final_error = why->code;
        use.final_condition = why->error.condition;
    }
}

}  // namespace sluice::test::overlap
