// A user who calls anything at any time, at both ends of sessions of its own: opens, sends,
// streams, receives, answers, drains, cancels, closes, and drops handles, also from its handlers.
// Nothing is expected but the shutdown contract. One thread.
#pragma once

#include "support/shutdown_monitor.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/bind_cancellation_slot.hpp>

#include <algorithm>
#include <deque>
#include <random>
#include <string>
#include <vector>

namespace sluice::prop {

class restless_user {
public:
    static constexpr char const* address = "restless";

    enum class handlers : bool { only_keep, also_close };

    restless_user(unsigned seed, handlers kind) : random_{seed}, handlers_{kind} {}

    /// One call, or none.
    void act(client::connection const& on)
    {
        try {
            switch (below(6)) {
            case 0: return on_sessions(on);
            case 1: return on_one_of(senders_);
            case 2: return on_one_of(receivers_);
            case 3: return on_one_of(deliveries_);
            case 4: return on_one_of(streams_);
            default: return cancel();
            }
        } catch (boost::system::system_error const&) {  // too late, or answered twice
        }
    }
    /// As the server, for a link to `address`.
    void serve(client::link_request const& r)
    {
        if (below(10) == 0)
            r.refuse({.condition = condition::not_found});
        else if (r.peer_sends())
            keep(r.accept_receiver(varied(r.receiver_defaults())),
                 test::shutdown_monitor::container);
        else
            senders_.push_back(r.accept_sender());
    }
    /// Names of the calls that have not completed exactly once.
    std::string not_completed() const
    {
        std::string out;
        for (auto const& c : calls_) out += c.completions == 1 ? "" : c.name + ' ';
        return out;
    }
    /// Handlers that started after a close, one line each.
    std::string late_handlers() const { return monitor_.faults(); }
    bool closed_from_handler() const noexcept { return closed_from_handler_; }

private:
    using object = test::shutdown_monitor::object;
    /// The only handle on a session or receiver.
    template <class Handle>
    struct watched : Handle {
        object id = 0;
    };

    struct call {
        std::string name;
        boost::asio::cancellation_signal cancel;
        int completions = 0;
        object session = test::shutdown_monitor::container;  // of the link that it opens
    };
    struct completion {
        restless_user* user;
        call* of;
        void operator()(client::error_code ec, auto... results) const
        {
            ++of->completions;
            if (!ec) {
                (user->keep(std::move(results), of->session), ...);
            }
        }
    };
    auto token(char const* name, object session = test::shutdown_monitor::container)
    {
        auto& made = calls_.emplace_back();
        made.name = name;
        made.session = session;
        return boost::asio::bind_cancellation_slot(made.cancel.slot(), completion{this, &made});
    }
    void cancel()
    {
        if (auto const back = 1 + below(40); back <= calls_.size() && below(4) == 0)
            calls_[calls_.size() - back].cancel.emit(boost::asio::cancellation_type::terminal);
    }

    void keep(client::session s, object parent)
    {
        sessions_.push_back({std::move(s), monitor_.add(parent, "a session", true)});
    }
    void keep(client::receiver r, object parent)
    {
        receivers_.push_back({std::move(r), monitor_.add(parent, "a receiver")});
        if (handlers_ == handlers::also_close && below(2) == 0)
            set_handler(receivers_.back());
    }
    void keep(client::sender s, object) { senders_.push_back(std::move(s)); }
    void keep(client::delivery d, object) { deliveries_.push_back(std::move(d)); }
    void keep(auto const&, object) {}

    /// With one thread, no other handler runs or has been admitted, so a close acts at once.
    void closed(object id) { monitor_.close_finished(id); }
    void dropped(watched<client::receiver> const& r) { closed(r.id); }
    void dropped(auto const&) {}

    void set_handler(watched<client::receiver> const& r)
    {
        r.on_message([this, id = r.id](client::delivery d) {
            test::shutdown_monitor::handler_scope const running{monitor_, id};
            deliveries_.push_back(std::move(d));
            if (handlers_ == handlers::also_close && below(3) == 0)
                close_from_handler(id);
        });
    }
    /// Closes or destroys the handler's own receiver or another one, or ends a session.
    void close_from_handler(object own)
    {
        if (receivers_.empty())
            return;
        closed_from_handler_ = true;
        auto r = std::ranges::find(receivers_, own, &watched<client::receiver>::id);
        if (r == receivers_.end() || below(4) == 0)
            r = receivers_.begin() + below(receivers_.size());
        auto const id = r->id;
        switch (below(sessions_.empty() ? 3 : 4)) {
        case 0: r->async_close(token("close from a handler")); break;
        case 1: r->async_stop(client::milliseconds{50}, token("stop from a handler")); break;
        case 2: receivers_.erase(r); break;
        default: return end(sessions_.back());
        }
        closed(id);
    }
    void end(watched<client::session> const& s)
    {
        s.async_end(token("end"));
        closed(s.id);
    }

    unsigned below(std::size_t limit) { return static_cast<unsigned>(random_() % limit); }
    client::receiver_options varied(client::receiver_options o)
    {
        o.credit_window = below(5);
        o.inbox_max = 1 + below(4);
        o.streamed = below(4) == 0;
        return o;
    }
    template <class Options>
    Options new_link()
    {
        Options o;
        o.name = std::to_string(calls_.size());
        o.rcv_settle_mode = static_cast<receiver_settle_mode>(below(2));
        return o;
    }
    template <class Handle>
    void on_one_of(std::vector<Handle>& all)
    {
        if (all.empty())
            return;
        auto const one = all.end() - 1 - below(std::min<std::size_t>(all.size(), 3));
        if (below(25) != 0)
            return use(*one);
        dropped(*one);
        all.erase(one);
    }

    void on_sessions(client::connection const& on)
    {
        if (below(sessions_.empty() ? 3 : 40) == 0)
            on.async_begin({.next_outgoing_id = transfer_id{0},
                            .next_delivery_id = delivery_number{0},
                            .incoming_window = 1 + below(8)},
                           token("begin"));
        else if (below(4) == 0)
            on_one_of(sessions_);
    }
    void use(watched<client::session> const& s)
    {
        if (below(25) == 0)
            end(s);
        else if (below(2) == 0)
            s.async_open_sender(address, new_link<client::sender_options>(), token("open_sender"));
        else
            s.async_open_receiver(address, varied(new_link<client::receiver_options>()),
                                  token("open_receiver", s.id));
    }
    void use(client::sender const& s)
    {
        client::send_options const o{.settled = below(3) == 0,
                                     .timeout = client::milliseconds{below(2) * 30}};
        if (below(30) == 0)
            s.async_close(token("close of a sender"));
        else if (below(8) == 0)
            streams_.push_back(s.stream(o, 1'024));
        else
            s.async_send(std::string(below(2) * 700, 'x'), o, token("send"));
    }
    void use(client::body_stream const& s)
    {
        if (below(15) == 0)
            s.abort();
        else if (below(3) == 0)
            s.async_finish(token("finish"));
        else
            s.async_write_data(bytes_view{written_}.first(below(written_.size())), token("write"));
    }
    void use(watched<client::receiver> const& r)
    {
        if (below(30) == 0) {
            r.async_close(token("close of a receiver"));
            return closed(r.id);
        }
        switch (below(10)) {
        case 0: return r.async_drain(token("drain"));
        case 1: return r.add_credit(below(4));
        case 2: return r.set_credit(below(4));
        case 3: return r.set_credit_window(below(4));
        case 4: return set_handler(r);
        case 5: return r.on_message(nullptr);
        default: return r.async_receive(token("receive"));
        }
    }
    void use(client::delivery const& d)
    {
        switch (below(6)) {
        case 0: return d.accept();
        case 1: return d.release();
        case 2: return d.async_settle(encoded(delivery_state{accepted{}}), token("settle"));
        default: return d.async_read_some(read_, token("read"));
        }
    }

    std::mt19937 random_;
    handlers handlers_;
    test::shutdown_monitor monitor_;
    bool closed_from_handler_ = false;
    std::deque<call> calls_;
    std::array<std::byte, 1'200> const written_{};
    std::array<std::byte, 600> read_{};
    std::vector<watched<client::session>> sessions_;
    std::vector<client::sender> senders_;
    std::vector<watched<client::receiver>> receivers_;
    std::vector<client::body_stream> streams_;
    std::vector<client::delivery> deliveries_;
};

}  // namespace sluice::prop
