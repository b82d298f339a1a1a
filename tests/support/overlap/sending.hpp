// Performs the steps of a task's sender.
#pragma once

#include "calls.hpp"

#include <sluice/client/send_pipeline.hpp>

#include <boost/asio/detached.hpp>

namespace sluice::test::overlap {

class task_sender {
public:
    explicit task_sender(task_calls& calls) : calls_{calls}, on_{calls.on}, plan_{calls.plan} {}

    link_use* link() const { return use_; }

    void open(step const& s)
    {
        drop();
        auto& link = calls_.add_link(s, false);
        auto& c = calls_.add_on_link(s, link);
        link.open = &c;
        client::sender_options options;
        calls_.configure(options, link);
        options.require_accepted = plan_.requires_accepted;
        if (plan_.sends_durable || plan_.sends_transient)
            options.durable = plan_.sends_durable;
        if (plan_.presettles_all)
            options.snd_settle_mode = sender_settle_mode::settled;
        if (plan_.limits_sends)
            options.outstanding_max = task::small_limit;
        if (target() == on_.log.topic && s.peer == reply::accepts)
            options.target.capabilities = {"topic"};
        auto const address = plan_.sends == route::anonymous ? "" : target();
        calls_.links.session.async_open_sender(
            s.peer == reply::accepts ? address : on_.settings.forbidden, options,
            calls_.handler<client::sender>(c, [this, &c, &link](auto const& opened) {
                handle_ = c.code ? client::sender{} : opened;
                use_ = c.code ? nullptr : &link;
            }));
    }
    void send(step s, transaction_use* in, client::send_options options)
    {
        if (!handle_)
            return;
        if (plan_.presettles_all) {
            s.how = form::presettled;
            s.peer = reply::accepts;
        }
        if (s.how == form::pipelined && plan_.limits_sends)
            s.how = form::plain;
        if (s.how == form::pipelined)
            return push_and_flush(s);
        auto& c = add_send(s, in);
        options.settled = s.how == form::presettled && !plan_.presettles_all;
        if (plan_.labels_sends)
            label(c, options);
        if (task_calls::has_own_timeout(s))
            options.total_timeout = calls_.timeout_of(s);
        auto const m = on_.message_of(c.message);
        if (is_stream(s.how))
            return stream(c, encoded(m), options);
        if (s.how == form::detached) {
            handle_.async_send(m, options, boost::asio::detached);
            return waive_result(c);
        }
        s.how == form::tried ? handle_.async_try_send(m, options, outcome_handler(c))
                             : handle_.async_send(m, options, outcome_handler(c));
    }
    void wait_for_room(step const& s)
    {
        if (handle_)
            handle_.async_wait_for_room(calls_.timeout_of(s),
                                        calls_.handler<>(calls_.add(s, use_)));
    }
    void close(step const& s)
    {
        if (!handle_)
            return;
        auto& c = calls_.add_on_link(s, *use_);
        use_->ends.push_back(&c);
        amqp_error const why{.condition = s.how == form::with_error ? own_condition : ""};
        handle_.async_close(why, calls_.handler<>(c));
        if (s.how != form::keeping)
            drop();
    }
    void drop()
    {
        if (use_)
            use_->ends.push_back(&calls_.add({.what = operation::drop_sender}, use_));
        handle_ = {};
        use_ = nullptr;
    }
    void note_state() const
    {
        if (!use_)
            return;
        note_final_state(handle_, *use_);
        use_->counted_accepted = handle_.counters().accepted;
        use_->counted_unsettled = handle_.outstanding() + handle_.outstanding_bytes();
    }

private:
    std::string const& target() const
    {
        if (plan_.sends != route::to_source)
            return on_.log.output;
        return plan_.subscribes() ? on_.log.topic : on_.log.jobs;
    }
    /// Only a message of the standard format can be made durable.
    void label(call& c, client::send_options& options) const
    {
        c.tag = "tag " + std::to_string(c.message);
        c.message_format = c.message % 2 == 0 || plan_.sends_durable ? 0 : 0x100;
        auto const tag = std::as_bytes(std::span{c.tag});
        options.tag = bytes{tag.begin(), tag.end()};
        options.message_format = c.message_format;
    }
    call& add_send(step const& s, transaction_use* in)
    {
        auto& c = calls_.add_on_link(s, *use_);
        c.message = on_.add_message(target(), &c);
        c.transaction = in;
        if (in)
            in->parts.push_back(&c);
        if (s.peer != reply::accepts)
            on_.other_end.arrange(c, plan_.connection, {});
        return c;
    }
    decltype(std::declval<task_calls>().handler<client::outcome>(std::declval<call&>()))
    outcome_handler(call& c)
    {
        return calls_.handler<client::outcome>(c, [&c](client::outcome const& o) {
            c.outcome = facts_of(o);
            c.is_possible_duplicate = o.possible_duplicate();
        });
    }
    void waive_result(call& c)
    {
        c.has_report = false;
        c.awaited = {};
        calls_.complete(c, {});
    }

    void write(call& c, client::body_stream const& to, bytes_view part)
    {
        to.async_write(part, calls_.on_runner<std::size_t>([this, &c, part](std::error_code code,
                                                                            std::size_t size) {
            if (code)
                c.failure_seen = std::min(c.failure_seen, on_.mark());
            else if (size != part.size())
                on_.log.faults += "truth: a write to a stream succeeds with a part of its bytes\n";
        }));
    }
    /// It goes on by itself, because the sender's later messages wait for it.
    void stream(call& c, bytes encoding, client::send_options const& options)
    {
        bytes_view const all = streamed_.emplace_back(std::move(encoding));
        auto const half =
            std::max<std::size_t>(all.size() / 2, std::min<std::size_t>(all.size() - 1, 100));
        auto const to = handle_.stream(options, 1'024);
        c.awaited = {};
        write(c, to, all.first(half));
        calls_.after(c.amount, [this, &c, to, rest = all.subspan(half)] {
            if (c.how == form::stream_dropped)
                return waive_result(c);
            c.awaited = on_.mark();
            c.how == form::stream_aborted ? to.abort() : write(c, to, rest);
            to.async_finish(outcome_handler(c));
        });
    }

    void push_and_flush(step s)
    {
        client::send_pipeline const pipeline{handle_, {.messages_max = task::small_limit}};
        s.gives_up = giving_up::never;
        auto const queued = std::make_shared<std::vector<call*>>();
        for (auto const peer : {reply::accepts, s.peer, reply::accepts}) {
            s.peer = peer;
            auto& c = add_send(s, nullptr);
            c.awaited = {};
            queued->push_back(&c);
            pipeline.async_push(on_.message_of(c.message),
                                calls_.on_runner<>([this, &c](std::error_code code) {
                                    if (code)
                                        calls_.complete(c, code);
                                }));
        }
        pipeline.async_flush(calls_.on_runner<client::flush_result>(
            [this, queued](std::error_code code, auto const& flushed) {
                std::erase_if(*queued, [](call const* c) { return bool{c->ended}; });
                on_flushed(*queued, code, flushed);
            }));
    }
    void on_flushed(std::vector<call*> const& sends, std::error_code code,
                    client::flush_result const& flushed)
    {
        if (code || flushed.succeeded + flushed.failures.size() != sends.size())
            on_.log.faults += "truth: a flush does not report each message once\n";
        for (std::size_t i = 0; i < sends.size(); ++i) {
            auto const failed = std::ranges::find(flushed.failures, i, &client::failed_send::index);
            calls_.complete(*sends[i], failed == flushed.failures.end() ? std::error_code{}
                                                                        : failed->why->code);
        }
    }

    task_calls& calls_;
    stage& on_;
    task const& plan_;
    client::sender handle_;
    link_use* use_ = nullptr;
    std::deque<bytes> streamed_;
};

}  // namespace sluice::test::overlap
