// A send, receive or select as data, and how to make it in each of its forms.
#pragma once

#include "forms/channel_values.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>

namespace sluice::prop::forms::channel_forms {

struct call_case {
    id_channel on;
    std::optional<unsigned> sends{};
};

/// It must stay in place until it has ended.
class call {
public:
    std::vector<call_case> cases;  ///< two make a select
    bool tries = false;            ///< try_send(), try_recv() or otherwise()
    bool holds = false;            ///< recv_ack()
    unsigned batch = 0;            ///< for recv_batch()
    std::size_t otherwise_at = 0;
    milliseconds timeout = no_timeout;

    std::optional<microseconds> ended;
    std::error_code code;
    bool was_ready = true;
    std::size_t chosen = 0;
    std::vector<unsigned> values;
    std::optional<held_id> held;

    void wait()
    {
        finish(code_of([this] { block(); }));
    }

    void start()
    {
        auto const done = [this] {
            return boost::asio::bind_cancellation_slot(signal_.slot(), completion{this});
        };
        auto const& [on, id] = cases[0];
        if (cases.size() > 1)
            selection()(done());
        else if (id)
            tries ? on.async_try_send(*id, done()) : on.async_send(*id, timeout, done());
        else if (tries)
            on.async_try_recv(done());
        else if (holds)
            on.async_recv_ack(timeout, done());
        else
            batch > 0 ? on.async_recv_batch(batch, timeout, done()) : on.next(timeout)(done());
    }

    void cancel() { signal_.emit(boost::asio::cancellation_type::terminal); }

    std::string description() const
    {
        std::string words = tries ? "try to" : "call:";
        for (auto const& c : cases)
            words += c.sends ? text(" send ", *c.sends, " to ", c.on.name())
                             : text(holds ? " hold" : " receive", " from ", c.on.name());
        return words;
    }

private:
    struct completion {
        call* of;
        void operator()(client::error_code why, auto... result) const
        {
            if (!why)
                (of->keep(std::move(result)), ...);
            of->finish(why);
        }
    };

    void block()
    {
        auto const& [on, id] = cases[0];
        if (cases.size() > 1)
            keep(selection().wait());
        else if (id)
            tries ? keep(on.try_send(*id)) : on.send(*id, timeout);
        else if (tries)
            keep(on.try_recv());
        else if (holds)
            keep(on.recv_ack(timeout));
        else
            batch > 0 ? keep(on.recv_batch(batch, timeout)) : keep(on.recv(timeout));
    }

    channels::selection<channels::any_case> selection()
    {
        std::vector<channels::any_case> all;
        for (std::size_t i = 0; i <= cases.size(); ++i) {
            if (tries && i == otherwise_at)
                all.emplace_back(otherwise([this, i] {
                    handled_.push_back(i);
                    was_ready = false;
                }));
            if (i == cases.size())
                break;
            auto const handler = [this, i, index = all.size()](std::optional<unsigned> value = {}) {
                handled_.push_back(index);
                chosen = i;
                keep(value);
            };
            if (cases[i].sends)
                all.emplace_back(on_send(cases[i].on, *cases[i].sends, handler));
            else
                all.emplace_back(on_recv(cases[i].on, handler));
        }
        return channels::select(std::move(all)).within(timeout);
    }

    void keep(std::size_t index)
    {
        require(handled_ == std::vector{index},
                "A select runs only the handler that its index names");
    }
    void keep(bool is_sent) { was_ready = is_sent; }
    void keep(std::vector<unsigned> all) { values = std::move(all); }
    void keep(std::optional<unsigned> value)
    {
        if (value)
            values = {*value};
    }
    void keep(channels::tried<unsigned> found)
    {
        was_ready = found || found.closed;
        keep(found.value);
    }
    void keep(std::optional<held_id> value)
    {
        held = std::move(value);
        if (held)
            values = {**held};
    }

    void finish(std::error_code why)
    {
        require(!ended, "A call completes once");
        auto result = was_ready ? text(why) : "not ready";
        for (auto const id : values) result += text(", ", id);
        note(description(), ": ", result);
        code = why;
        ended = now();
    }

    boost::asio::cancellation_signal signal_;
    std::vector<std::size_t> handled_;
};

}  // namespace sluice::prop::forms::channel_forms
