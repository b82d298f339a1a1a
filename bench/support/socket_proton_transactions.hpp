// Transactions on Proton-C. Neither it nor Proton C++ 0.37 has an API for them, so this sends the
// coordinator's messages itself.
#pragma once

#include "socket_proton.hpp"

#include <proton/codec.h>
#include <proton/disposition.h>

namespace sluice::bench {

/// Commits `per_commit` sends at a time. As Sluice does, it waits for their outcomes before it
/// commits, and declares the next transaction meanwhile.
class proton_transacting final : public proton_side {
public:
    explicit proton_transacting(socket_work const& w)
        : proton_side{w, false}, encoded_(w.size + 256)
    {
        std::string const body(w.size, 'x');
        pn_message_set_inferred(message_.get(), true);
        pn_data_put_binary(pn_message_body(message_.get()), pn_bytes(body.size(), body.data()));
    }

private:
    static constexpr std::uint64_t declared = 0x33, transactional_state = 0x34;

    void on_event(pn_event_t* e) override
    {
        if (pn_event_type(e) == PN_CONNECTION_INIT)
            open(pn_event_connection(e));
        else if (pn_event_type(e) == PN_DELIVERY && pn_delivery_updated(pn_event_delivery(e)))
            on_outcome(pn_event_delivery(e));
    }
    void open(pn_connection_t* c)
    {
        pn_connection_open(c);
        auto* const session = pn_session(c);
        pn_session_open(session);
        sender_ = pn_sender(session, "bench");
        pn_terminus_set_address(pn_link_target(sender_), address().c_str());
        pn_link_open(sender_);
        control_ = pn_sender(session, "control");
        pn_terminus_set_type(pn_link_target(control_), PN_COORDINATOR);
        pn_link_open(control_);
        declare();
    }
    void on_outcome(pn_delivery_t* d)
    {
        auto const state = pn_delivery_remote_state(d);
        if (state == declared) {
            auto* const fields = pn_disposition_data(pn_delivery_remote(d));
            pn_data_rewind(fields);
            pn_data_next(fields);
            pn_data_enter(fields);
            pn_data_next(fields);
            auto const id = pn_data_get_binary(fields);
            next_id_.assign(id.start, id.size);
        } else if (state == transactional_state) {
            if (++answered_ == sent_)
                discharge();
        } else if (state == PN_ACCEPTED && pn_delivery_link(d) == control_) {
            for (; committed_ != sent_; ++committed_)
                if (meter_.count())
                    meter_.report();
        } else {
            throw std::runtime_error{"Proton: the broker has refused a part of a transaction"};
        }
        pn_delivery_settle(d);
        if (committed_ == sent_ && sent_ != work_.count && !next_id_.empty())
            transact();
    }
    void transact()
    {
        id_ = std::exchange(next_id_, {});
        for (auto const end = std::min(sent_ + work_.per_commit, work_.count); sent_ != end;
             ++sent_) {
            auto size = encoded_.size();
            if (pn_message_encode(message_.get(), encoded_.data(), &size) != 0)
                throw std::runtime_error{"Proton: cannot encode a message"};
            auto* const d = send(sender_, {encoded_.data(), size});
            auto* const fields = pn_disposition_data(pn_delivery_local(d));
            pn_data_put_list(fields);
            pn_data_enter(fields);
            pn_data_put_binary(fields, pn_bytes(id_.size(), id_.data()));
            pn_data_exit(fields);
            pn_delivery_update(d, transactional_state);
        }
        declare();
    }
    void declare() { send(control_, {"\0\x53\x77\0\x53\x31\x45", 7}); }
    void discharge()
    {
        std::string encoded{"\0\x53\x77\0\x53\x32\xc0", 7};
        encoded += {static_cast<char>(id_.size() + 3), '\1', '\xa0', static_cast<char>(id_.size())};
        send(control_, encoded + id_);
    }
    pn_delivery_t* send(pn_link_t* l, std::string_view encoded)
    {
        ++tag_;
        auto* const d = pn_delivery(l, pn_dtag(reinterpret_cast<char const*>(&tag_), sizeof tag_));
        pn_link_send(l, encoded.data(), encoded.size());
        pn_link_advance(l);
        return d;
    }

    offset_buffer<char> encoded_;
    pn_link_t* sender_ = nullptr;
    pn_link_t* control_ = nullptr;
    std::string id_;
    std::string next_id_;
    std::uint64_t tag_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t answered_ = 0;
    std::uint64_t committed_ = 0;
};

}  // namespace sluice::bench
