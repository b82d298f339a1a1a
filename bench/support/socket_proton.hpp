// The socket benchmark's two sides on Proton-C, as event handlers. proton_poll.hpp and
// proton_proactor.hpp do their I/O. Both sides run until bench/run ends the process.
#pragma once

#include "offset_buffer.hpp"
#include "socket_work.hpp"

#include <proton/condition.h>
#include <proton/connection.h>
#include <proton/delivery.h>
#include <proton/event.h>
#include <proton/link.h>
#include <proton/message.h>
#include <proton/sasl.h>
#include <proton/session.h>
#include <proton/ssl.h>
#include <proton/terminus.h>
#include <proton/transport.h>

#include <deque>
#include <memory>

namespace sluice::bench {

class proton_side {
public:
    proton_side(socket_work const& w, bool listens) : work_{w}, meter_{w}, listens_{listens} {}
    virtual ~proton_side() = default;

    bool listens() const { return listens_; }
    std::string port() const
    {
        if (work_.through.empty())
            return work_.port;
        auto const host_port = socket_broker{work_.through}.host_port;
        return host_port.substr(host_port.rfind(':') + 1);
    }
    pn_connection_t* connection() const
    {
        auto* const c = pn_connection();
        pn_connection_set_container(c, std::to_string(nanoseconds()).c_str());
        if (socket_broker const broker{work_.through}; !broker.user.empty()) {
            pn_connection_set_user(c, broker.user.c_str());
            pn_connection_set_password(c, broker.password.c_str());
        }
        return c;
    }
    pn_transport_t* transport() const
    {
        auto* const t = pn_transport();
        if (listens_)
            pn_transport_set_server(t);
        pn_transport_set_max_frame(t, work_.buffer);
        if (!work_.through.empty())
            pn_sasl_set_allow_insecure_mechs(pn_sasl(t), true);  // as on loopback ours does
        if (!work_.tls.empty())
            add_tls(t);
        return t;
    }
    void handle(pn_event_t* e)
    {
        if (pn_event_type(e) != PN_TRANSPORT_CLOSED)
            return on_event(e);
        auto const* const why =
            pn_condition_get_description(pn_transport_condition(pn_event_transport(e)));
        throw std::runtime_error{std::string{"Proton: "} + (why ? why : "connection closed")};
    }
    /// Queues one batch of messages.
    /// @returns true if there is more to queue once this batch is written
    virtual bool refill(pn_connection_t*) { return false; }

    /// Set by the I/O loop. Makes it call refill(); safe to call from any thread.
    std::function<void(pn_connection_t*)> wake;
    /// Asks the poll loop to write before it handles the next event.
    bool wants_write = false;

protected:
    virtual void on_event(pn_event_t* e) = 0;

    std::string address() const
    {
        return work_.through.empty() ? "bench" : socket_broker{work_.through}.address;
    }
    socket_work const& work_;
    socket_meter meter_;
    std::unique_ptr<pn_message_t, void (*)(pn_message_t*)> message_{pn_message(), pn_message_free};

private:
    void add_tls(pn_transport_t* t) const
    {
        auto const certificate = work_.tls + "/cert.pem";
        auto const key = work_.tls + "/key.pem";
        auto* const domain = pn_ssl_domain(listens_ ? PN_SSL_MODE_SERVER : PN_SSL_MODE_CLIENT);
        auto const failed =
            listens_
                ? pn_ssl_domain_set_credentials(domain, certificate.c_str(), key.c_str(), nullptr)
                      != 0
                : pn_ssl_domain_set_trusted_ca_db(domain, certificate.c_str()) != 0
                      || pn_ssl_domain_set_peer_authentication(domain, PN_SSL_VERIFY_PEER, nullptr)
                             != 0;
        if (failed || pn_ssl_init(pn_ssl(t), domain, nullptr) != 0)
            throw std::runtime_error{"Proton: cannot set up TLS with " + certificate};
        pn_transport_require_encryption(t, true);
        pn_ssl_domain_free(domain);
    }

    bool listens_;
};

class proton_receiving final : public proton_side {
public:
    explicit proton_receiving(socket_work const& w)
        : proton_side{w, w.through.empty()},
          buffer_(std::max(w.size + 256, w.body ? socket_work::body_part : 0))
    {
    }

private:
    /// Proton's window is its capacity divided by the frame size, and unlimited without a capacity.
    void open_session(pn_session_t* session) const
    {
        constexpr std::size_t capacity_max = 0xffff'ffff;  // Proton 0.40 stalls at 8 GiB.
        if (work_.window > 0)
            pn_session_set_incoming_capacity(
                session, std::min(capacity_max, std::size_t{work_.window} * work_.buffer));
        pn_session_open(session);
    }
    int credit() const { return static_cast<int>(work_.credit); }
    void open_receiver(pn_connection_t* c)
    {
        pn_connection_open(c);
        auto* const session = pn_session(c);
        open_session(session);
        auto* const l = pn_receiver(session, "bench-receiver");
        pn_terminus_set_address(pn_link_source(l), address().c_str());
        pn_link_open(l);
        pn_link_flow(l, credit());
    }
    void on_event(pn_event_t* e) override
    {
        switch (pn_event_type(e)) {
        case PN_CONNECTION_INIT:
            return listens() ? pn_connection_open(pn_event_connection(e))
                             : open_receiver(pn_event_connection(e));
        case PN_SESSION_REMOTE_OPEN:
            if (listens())
                open_session(pn_event_session(e));
            return;
        case PN_LINK_REMOTE_OPEN: {
            if (!listens())
                return say_port("0");
            auto* const l = pn_event_link(e);
            pn_terminus_copy(pn_link_source(l), pn_link_remote_source(l));
            pn_terminus_copy(pn_link_target(l), pn_link_remote_target(l));
            pn_link_open(l);
            pn_link_flow(l, credit());
            return;
        }
        case PN_DELIVERY:
            return is_body(pn_event_link(e)) ? receive_body(pn_event_link(e))
                                             : receive(pn_event_link(e));
        default: return;
        }
    }
    bool is_body(pn_link_t* l) const
    {
        auto const* const to =
            work_.body ? pn_terminus_get_address(pn_link_remote_target(l)) : nullptr;
        return to && std::string_view{to} == socket_work::body_address;
    }

    /// What has come of it, which is dropped.
    void receive_body(pn_link_t* l)
    {
        auto* const d = pn_link_current(l);
        if (!d)
            return;
        ssize_t n = 0;
        while ((n = pn_link_recv(l, buffer_.data(), buffer_.size())) > 0)
            meter_.streamed(static_cast<std::size_t>(n));
        if (pn_delivery_partial(d))
            return;
        pn_delivery_update(d, PN_ACCEPTED);
        pn_delivery_settle(d);
        pn_link_flow(l, 1);
    }
    /// Takes one delivery for each event, so that the loop can write between two deliveries.
    void receive(pn_link_t* l)
    {
        auto* const d = pn_link_current(l);
        if (!d)
            return;
        // Taking each frame as it arrives keeps Proton from growing a buffer of its own.
        auto const n = pn_link_recv(l, buffer_.data() + filled_, buffer_.size() - filled_);
        filled_ += static_cast<std::size_t>(std::max<ssize_t>(n, 0));
        if (pn_delivery_partial(d))
            return;
        if ((work_.message ? decoded_size() : filled_) < work_.size)
            throw std::runtime_error{"Proton: a message arrived truncated"};
        filled_ = 0;
        run_job(work_);
        if (!pn_delivery_settled(d))
            pn_delivery_update(d, PN_ACCEPTED);
        pn_delivery_settle(d);
        if (meter_.count())
            meter_.report();
        if (auto const left = pn_link_credit(l); left <= credit() / 2) {
            pn_link_flow(l, credit() - left);
            wants_write = work_.eager;
        }
    }
    std::size_t decoded_size()
    {
        if (pn_message_decode(message_.get(), buffer_.data(), filled_) != 0)
            throw std::runtime_error{"Proton: cannot decode a message"};
        auto* const body = pn_message_body(message_.get());
        pn_data_rewind(body);
        pn_data_next(body);
        return pn_data_get_binary(body).size;
    }

    offset_buffer<char> buffer_;
    std::size_t filled_ = 0;  // messages of several frames use one link only
};

class proton_sending final : public proton_side {
public:
    explicit proton_sending(socket_work const& w) : proton_side{w, false}, encoded_(w.size + 256)
    {
        std::string const body(w.size, 'x');
        pn_message_set_durable(message_.get(), w.durable);
        pn_message_set_inferred(message_.get(), true);
        pn_data_put_binary(pn_message_body(message_.get()), pn_bytes(body.size(), body.data()));
        encode();
    }
    bool refill(pn_connection_t* c) override
    {
        auto const more = send(*static_cast<lane*>(pn_connection_get_context(c)));
        return stream() || more;
    }

    bool reports = true;

private:
    /// A connection, which may be touched in its own events only, and its links.
    struct lane {
        pn_connection_t* connection = nullptr;
        std::vector<pn_link_t*> links;
    };

    void encode()
    {
        encoded_size_ = encoded_.size();
        if (pn_message_encode(message_.get(), encoded_.data(), &encoded_size_) != 0)
            throw std::runtime_error{"Proton: cannot encode a message"};
    }
    void on_event(pn_event_t* e) override
    {
        switch (pn_event_type(e)) {
        case PN_CONNECTION_INIT: return open(lanes_.emplace_back(lane{pn_event_connection(e), {}}));
        case PN_DELIVERY: return on_outcome(pn_event_delivery(e));
        default: return;
        }
    }
    void open(lane& on)
    {
        pn_connection_set_context(on.connection, &on);
        pn_connection_open(on.connection);
        auto* const shared = pn_session_head(on.connection, 0);
        auto* const session = shared ? shared : pn_session(on.connection);
        pn_session_open(session);
        for (unsigned i = 0; i < work_.links; ++i)
            on.links.push_back(open_sender(session, "bench" + std::to_string(i), address()));
        if (work_.body)
            body_ = open_sender(session, "body", socket_work::body_address);
    }
    pn_link_t* open_sender(pn_session_t* on, std::string const& name, std::string const& to) const
    {
        auto* const l = pn_sender(on, name.c_str());
        pn_terminus_set_address(pn_link_target(l), to.c_str());
        pn_link_set_snd_settle_mode(l, work_.presettled ? PN_SND_SETTLED : PN_SND_UNSETTLED);
        pn_link_open(l);
        return l;
    }
    /// As much as credit and the queue's bound allow; the write that follows wakes it again.
    bool may_send() const
    {
        return begun_ < work_.count && work_.allows_send(begun_ - ended_)
               && !(work_.serial && begun_ != ended_)
               && !(work_.rate > 0 && begun_ >= clock_->due());
    }
    bool send(lane& on)
    {
        if (work_.rate > 0 && !clock_)
            clock_ = std::make_unique<socket_clock>(work_, [this, c = on.connection] { wake(c); });
        auto const ahead = work_.eager ? static_cast<int>(work_.batch) : 0;
        std::uint64_t queued = 0;
        for (bool again = true; again && queued < work_.batch;) {
            again = false;
            for (auto* const l : on.links) {
                if (!may_send())
                    return false;
                if (pn_link_credit(l) + ahead <= 0)
                    continue;
                send(l);
                again = true;
                ++queued;
            }
        }
        return queued >= work_.batch;
    }
    void send(pn_link_t* l)
    {
        ++begun_;
        began_ = work_.serial ? nanoseconds() : 0;
        auto* const d =
            pn_delivery(l, pn_dtag(reinterpret_cast<char const*>(&begun_), sizeof begun_));
        if (work_.message)
            encode();
        if (pn_link_send(l, encoded_.data(), encoded_size_) != static_cast<ssize_t>(encoded_size_))
            throw std::runtime_error{"Proton: send failed"};
        if (work_.presettled) {
            pn_delivery_settle(d);
            done();
        } else {
            pn_link_advance(l);
        }
    }
    /// Large bodies one after the other, as much ahead of the socket as our client has. Each frame
    /// that goes out is an event.
    bool stream()
    {
        auto queued = false;
        // With little unsent data in the socket, a longer queue here would double the latency.
        std::size_t const ahead_max = work_.unsent_max > 0 ? work_.unsent_max : 256 * 1024;
        while (body_ && pn_link_credit(body_) > 0
               && pn_session_outgoing_bytes(pn_link_session(body_)) < ahead_max) {
            if (body_left_ == 0) {
                ++bodies_;
                pn_delivery(body_,
                            pn_dtag(reinterpret_cast<char const*>(&bodies_), sizeof bodies_));
                body_left_ = work_.body_size();
            }
            pn_link_send(body_, part_.data(), part_.size());
            body_left_ -= part_.size();
            if (body_left_ == 0)
                pn_link_advance(body_);
            queued = true;
        }
        return queued;
    }
    void on_outcome(pn_delivery_t* d)
    {
        if (!pn_delivery_updated(d))
            return;
        if (pn_delivery_remote_state(d) != PN_ACCEPTED)
            throw std::runtime_error{"Proton: a message was not accepted"};
        auto* const l = pn_delivery_link(d);
        pn_delivery_settle(d);
        if (l == body_)
            return;
        if (work_.serial)
            meter_.trip(nanoseconds() - began_);
        else if (work_.rate > 0)
            meter_.trip(nanoseconds() - clock_->due_at(ended_));
        done();
        if (work_.serial)
            send(lanes_.front());
    }
    void done()
    {
        ++ended_;
        if (meter_.count() && reports)
            meter_.report();
    }

    std::deque<lane> lanes_;
    pn_link_t* body_ = nullptr;
    std::size_t body_left_ = 0;
    std::uint64_t bodies_ = 0;
    offset_buffer<char> part_{socket_work::body_part, 'x'};
    offset_buffer<char> encoded_;
    std::size_t encoded_size_ = 0;
    std::uint64_t begun_ = 0;
    std::uint64_t ended_ = 0;
    std::int64_t began_ = 0;
    std::unique_ptr<socket_clock> clock_;
};

/// Both sides on one session with a broker. The figures are the receiver's.
class proton_sending_and_receiving final : public proton_side {
public:
    explicit proton_sending_and_receiving(socket_work const& w)
        : proton_side{w, false}, receiving_{w}, sending_{w}
    {
        sending_.reports = false;
    }
    bool refill(pn_connection_t* c) override { return sending_.refill(c); }

private:
    void on_event(pn_event_t* e) override
    {
        auto* const l = pn_event_link(e);
        if (!l || pn_link_is_receiver(l))
            receiving_.handle(e);
        if (!l || pn_link_is_sender(l))
            sending_.handle(e);
        wants_write = std::exchange(receiving_.wants_write, false);
    }

    proton_receiving receiving_;
    proton_sending sending_;
};

}  // namespace sluice::bench
