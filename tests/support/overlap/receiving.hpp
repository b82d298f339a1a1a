// Performs the steps of a task's receiver, and holds its deliveries.
#pragma once

#include "calls.hpp"

#include <sluice/client/source_filters.hpp>

#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>

namespace sluice::test::overlap {

inline client::receiver_options source_options(task const& plan, unsigned task_number)
{
    auto const own = "reader" + std::to_string(task_number);
    client::receiver_options o;
    switch (plan.source) {
    case source_kind::plain_name: break;
    case source_kind::named_link: o.name = own; break;
    case source_kind::queue: o.source.capabilities = {"queue"}; break;
    case source_kind::plain: return client::subscribe({});
    case source_kind::shared:
        return client::subscribe({.name = "pool", .shared = true, .receiver_number = task_number});
    case source_kind::durable: return client::subscribe({.name = own, .durable = true});
    }
    return o;
}

class task_receiver {
public:
    explicit task_receiver(task_calls& calls) : calls_{calls}, on_{calls.on}, plan_{calls.plan} {}

    link_use* link() const { return use_; }

    void open(step const& s)
    {
        if (plan_.has_link_name())  // The name is in use while the task holds a delivery.
            drop_deliveries();
        drop();
        auto& link = calls_.add_link(s, true);
        auto& c = calls_.add(s, &link);
        link.open = &c;
        auto const& address = plan_.subscribes() ? on_.log.topic : on_.log.jobs;
        calls_.links.session.async_open_receiver(
            s.peer == reply::accepts ? address : on_.settings.forbidden, options_for(link),
            calls_.handler<client::receiver>(c, [this, &c, &link](auto const& opened) {
                handle_ = c.code ? client::receiver{} : opened;
                use_ = c.code ? nullptr : &link;
            }));
    }
    /// Other tasks compete for the messages, so it may find none.
    void receive(step const& s)
    {
        if (!handle_)
            return;
        auto& c = calls_.add(s, use_);
        if (s.how == form::polled) {
            c.timeout.reset();
            auto const d = handle_.try_receive();
            calls_.complete(c, {});
            return take(c, *use_, d);
        }
        if (s.how == form::unless_empty)
            return receive_unless_empty(c);
        c.timeout = std::min(calls_.timeout_of(s), 20 * on_.log.peer.tick);
        if (s.how != form::batch)
            return handle_.async_receive(
                *c.timeout, calls_.handler<client::delivery>(
                                c, [this, &c, from = use_](auto const& d) { take(c, *from, d); }));
        handle_.async_receive_batch(task::small_limit, *c.timeout,
                                    calls_.handler<std::vector<client::delivery>>(
                                        c, [this, &c, from = use_](auto const& batch) {
                                            for (auto const& d : batch) take(c, *from, d);
                                        }));
    }
    /// The handler passes its deliveries to the runner's thread. In real time, one on its way there
    /// would keep the link name in use for the next open.
    void set_handler(step const& s)
    {
        if (!handle_ || (plan_.has_link_name() && !on_.log.peer.is_simulated))
            return;
        auto& c = calls_.add(s, use_);
        if (s.what == operation::remove_handler)
            return handle_.on_message({});
        handle_.on_message([this, &c, from = use_](client::delivery d) {
            boost::asio::post(on_.handlers,
                              [this, &c, from, d = std::move(d)] { take(c, *from, d); });
        });
    }
    void change_credit(step s)
    {
        if (!handle_ || (plan_.adapts && s.what != operation::drain))
            return;
        if (s.what == operation::drain)
            return handle_.async_drain(calls_.handler<>(calls_.add_on_link(s, *use_)));
        s.amount = std::max(s.amount, 1U);
        calls_.add(s, use_);
        s.what == operation::add_credit ? handle_.add_credit(s.amount)
                                        : handle_.set_credit_window(s.amount);
    }
    /// Of the oldest delivery that the task holds.
    void settle(step const& s, client::transaction const& tx = {}, transaction_use* in = nullptr)
    {
        if (held_.empty())
            return;
        if (s.how == form::all)
            return accept_all(s);
        auto d = std::move(held_.front());
        held_.pop_front();
        settle(s, d, tx, in);
        if (s.how == form::twice)
            settle({.what = s.what, .how = form::released}, d, tx, in).is_repetition = true;
        note_drop(d);
        if (s.how == form::thrown)
            destroy_by_exception(std::move(d.handle));
    }
    void end(step const& s)
    {
        if (!handle_)
            return;
        auto& c =
            s.what == operation::stop_receiver ? calls_.add(s, use_) : calls_.add_on_link(s, *use_);
        use_->ends.push_back(&c);
        amqp_error const why{.condition = s.how == form::with_error ? own_condition : ""};
        if (s.how == form::unsubscribing) {
            unsubscribe(c);
        } else if (s.what == operation::close_receiver) {
            handle_.async_close(why, calls_.handler<>(c));
        } else {
            handle_.async_stop(calls_.timeout_of(s), calls_.handler<>(c));
            s.how == form::finishing ? finish_after(s.amount) : drop_deliveries();
        }
        if (s.how != form::keeping)
            drop();
    }
    void drop()
    {
        if (use_)
            use_->ends.push_back(&calls_.add({.what = operation::drop_receiver}, use_));
        handle_ = {};
        use_ = nullptr;
    }
    void drop_deliveries()
    {
        while (!held_.empty()) settle({.what = operation::settle, .how = form::dropped});
    }
    bool is_finishing() const { return finishing_ > 0; }
    void note_state() const
    {
        if (use_)
            note_final_state(handle_, *use_);
    }

private:
    struct held_delivery {
        client::delivery handle;
        delivery_use* use;
        link_use* from;
    };
    struct stream_reader {
        bytes content{};
        std::array<std::byte, 300> part{};
    };

    client::receiver_options options_for(link_use const& link) const
    {
        auto o = source_options(plan_, calls_.number);
        calls_.configure(o, link);
        o.credit_window = plan_.prefetch;
        o.adaptive_prefetch = plan_.adapts;
        o.prefetch_max = std::max(plan_.prefetch, 1U);
        o.streamed = plan_.reads_streams;
        if (on_.log.plan.has_huge_frames)
            o.stream_buffer_max = 1'024;
        if (plan_.has_small_inbox && plan_.limits_inbox_bytes)
            o.inbox_bytes_max = 1;
        else if (plan_.has_small_inbox)
            o.inbox_max = 1;
        if (plan_.receives_presettled)
            o.snd_settle_mode = sender_settle_mode::settled;
        return o;
    }

    /// Its timeout allows for the second that some brokers need.
    void receive_unless_empty(call& c)
    {
        c.timeout = std::min(calls_.timeout_of(c), milliseconds{1'600});
        handle_.async_receive_unless_empty(
            *c.timeout, calls_.handler<client::delivery>(c, [this, &c, from = use_](auto const& d) {
                if (auto const ago = on_.other_end.time_since_empty(*from))
                    c.source_empty_at = on_.now() - *ago;
                take(c, *from, d);
            }));
    }
    void unsubscribe(call& c)
    {
        if (c.peer != reply::accepts)
            on_.other_end.arrange(c, plan_.connection, {});
        handle_.async_unsubscribe(calls_.handler<>(
            c, [this, &c] { c.leaves_subscription = on_.other_end.has_subscription(*c.link); }));
    }

    /// Only a simulated peer never uses a tag twice, so only there a retry can be recognised.
    delivery_use& note_delivery(call const& by, link_use const& from, client::delivery const& d)
    {
        auto const now = on_.mark();
        std::string const tag{reinterpret_cast<char const*>(d.tag().data()), d.tag().size()};
        auto& all = on_.log.deliveries;
        if (auto const known = std::ranges::find(all, tag, &delivery_use::tag);
            on_.log.peer.is_simulated && known != all.end() && known->settlement
            && known->settlement->how == form::thrown) {
            known->retries.push_back({std::exchange(known->settlement, nullptr), now});
            return *known;
        }
        return all.emplace_back(
            delivery_use{.from = &from,
                         .tag = tag,
                         .is_presettled = d.settled(),
                         .receive = &by,
                         .asked = by.what == operation::receive ? by.started : now,
                         .got = now});
    }
    void take(call& by, link_use& from, client::delivery const& d)
    {
        if (!d)
            return;
        ++by.received;
        auto& use = note_delivery(by, from, d);
        if (on_.log.peer.is_simulated && d.attempts() != use.retries.size())
            on_.log.faults += "truth: attempts() is not the number of failed tries\n";
        held_delivery const held{d, &use, &from};
        auto const is_stopped =
            std::ranges::count(from.ends, operation::stop_receiver, &call::what) > 0;
        if (plan_.reads_streams)
            start_reading(held);
        else
            use.number = on_.check_message(d.body());
        if (by.how == form::accepting && !plan_.reads_streams)
            settle({.what = operation::settle}, held, {}, nullptr);
        // A stop would wait for it, and so would the next receiver of that name.
        if (use.settlement || is_stopped || on_.log.checkpoint
            || (plan_.has_link_name() && use_ != &from))
            return note_drop(held);
        held_.push_back(held);
    }
    void start_reading(held_delivery const& d)
    {
        if (auto const known = on_.log.wire.received.find(d.use->tag);
            known != on_.log.wire.received.end())
            d.use->number = known->second->number;
        auto& c = calls_.add({.what = operation::read, .awaits = false}, d.from);
        c.delivery = d.use;
        d.use->read = &c;
        read(c, d, readers_.emplace_back());
    }
    void read(call& c, held_delivery const& d, stream_reader& into)
    {
        d.handle.async_read_some(
            into.part, calls_.on_runner<std::size_t>(
                           [this, &c, d, &into](client::error_code code, std::size_t size) {
                               auto const part = std::span{into.part}.first(size);
                               into.content.insert(into.content.end(), part.begin(), part.end());
                               if (!code)
                                   return read(c, d, into);
                               if (code == boost::asio::error::eof) {
                                   d.use->number = on_.check_message(into.content);
                                   code = {};
                               }
                               calls_.complete(c, code);
                           }));
    }

    static outcome_facts outcome_of(form how)
    {
        switch (how) {
        case form::released:
        case form::dropped: return {outcome_kind::released};
        case form::rejected: return {outcome_kind::rejected, own_condition};
        case form::failed:
        case form::thrown: return {outcome_kind::modified, "", true, false};
        case form::undeliverable: return {outcome_kind::modified, "", false, true};
        default: return {outcome_kind::accepted};
        }
    }
    static void give(outcome_facts const& o, client::delivery const& d,
                     client::transaction const& tx)
    {
        client::modification const how{o.delivery_failed, o.undeliverable_here};
        switch (o.kind) {
        case outcome_kind::released: return tx ? tx.release(d) : d.release();
        case outcome_kind::rejected:
            return tx ? tx.reject(d, {o.condition}) : d.reject({o.condition});
        case outcome_kind::modified: return tx ? tx.modify(d, how) : d.modify(how);
        default: return tx ? tx.accept(d) : d.accept();
        }
    }
    call& add_settlement(step const& s, held_delivery const& d)
    {
        auto& c = s.how == form::confirmed ? calls_.add_on_link(s, *d.from) : calls_.add(s, d.from);
        c.delivery = d.use;
        c.outcome = outcome_of(s.how);
        return c;
    }
    call& settle(step const& s, held_delivery const& d, client::transaction const& tx,
                 transaction_use* in)
    {
        auto& c = add_settlement(s, d);
        c.transaction = in;
        if (s.how == form::confirmed) {
            d.handle.async_settle(client::delivery::accepted_state(), calls_.handler<>(c));
        } else {
            try {
                if (s.how != form::dropped && s.how != form::thrown)
                    give(c.outcome, d.handle, tx);
                calls_.complete(c, {});
            } catch (boost::system::system_error const& e) {
                calls_.complete(c, e.code());
            }
        }
        if (!c.code && !d.use->settlement) {
            d.use->settlement = &c;
            if (in && !d.use->is_presettled)
                in->parts.push_back(&c);
        }
        return c;
    }
    void note_drop(held_delivery const& d)
    {
        if (!d.use->settlement)
            settle({.what = operation::settle, .how = form::dropped}, d, {}, nullptr);
    }
    static void destroy_by_exception(client::delivery&& d)
    try {
        auto const last = std::move(d);
        throw std::runtime_error{"the job has failed"};
    } catch (std::runtime_error const&) {
    }
    void accept_all(step const& s)
    {
        auto const all = std::exchange(held_, {});
        std::vector<client::delivery> batch;
        for (auto const& d : all) batch.push_back(d.handle);
        auto const first_error = client::accept_all(batch);
        for (auto const& d : all) {
            auto& c = add_settlement(s, d);
            auto const is_accepted =
                d.handle.settled() || (d.handle.answered() && !d.handle.stale());
            calls_.complete(c, is_accepted ? std::error_code{} : first_error);
            if (!c.code)
                d.use->settlement = &c;
            note_drop(d);
        }
    }
    void finish_after(unsigned ticks)
    {
        ++finishing_;
        calls_.after(ticks, [this, all = std::exchange(held_, {})] {
            --finishing_;
            for (auto const& d : all) {
                settle({.what = operation::settle}, d, {}, nullptr);
                note_drop(d);
            }
        });
    }

    task_calls& calls_;
    stage& on_;
    task const& plan_;
    client::receiver handle_;
    link_use* use_ = nullptr;
    std::deque<held_delivery> held_;
    std::deque<stream_reader> readers_;
    int finishing_ = 0;
};

}  // namespace sluice::test::overlap
