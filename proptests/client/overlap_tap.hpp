// Reads the frames of one connection at the client's end, and writes their facts into the record.
// It knows the standard and not the engine.
#pragma once

#include "support/overlap/stage.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/fields.hpp>
#include <sluice/codec/reader.hpp>
#include <sluice/net/byte_stream.hpp>

#include <boost/asio/error.hpp>

#include <set>

namespace sluice::test::overlap {

class frame_reader {
public:
    frame_reader(stage& on, unsigned connection)
        : on_{on}, wire_{on.log.wire}, connection_{wire_.connections.emplace_back()}
    {
        connection_.use = connection;
    }

    void feed(bool is_written, bytes_view in)
    {
        constexpr std::size_t header_size = 8;
        is_written_ = is_written;
        auto& pending = pending_.at(is_written);
        pending.insert(pending.end(), in.begin(), in.end());
        bytes_view rest{pending};
        while (rest.size() >= header_size) {
            auto const field = [&](std::size_t at) {
                return std::to_integer<unsigned>(rest[at]) << 8U
                       | std::to_integer<unsigned>(rest[at + 1]);
            };
            auto const size = rest[0] == std::byte{'A'} ? header_size : field(2);
            if (size > rest.size())
                break;
            channel_ = field(6);
            if (size > header_size)
                on_frame(rest.subspan(header_size, size - header_size));
            rest = rest.subspan(size);
        }
        pending.erase(pending.begin(), pending.end() - std::ssize(rest));
    }
    void on_transport_end(bool is_unasked)
    {
        if (connection_.end_read)
            return;
        connection_.end_read = wire_.last_frame = on_.mark();
        if (is_unasked)
            connection_.loss = error::connection_lost;
    }

private:
    struct link_state {
        wire_link* facts = nullptr;
        sequence_number count{};
        sequence_number limit{};
        wire_delivery* partial = nullptr;
        bytes payload{};
    };
    struct session_state {
        wire_endpoint* facts = nullptr;
        std::deque<link_state> links{};
        std::array<std::map<std::uint32_t, link_state*>, 2> handles{};        // read, written
        std::array<std::map<std::uint32_t, wire_delivery*>, 2> deliveries{};  // by id; the same
    };

    template <class Performative>
    bool decodes(bytes_view body)
    {
        Performative p;
        if (peek_descriptor(body) != composite_traits<Performative>::descriptor || decode(body, p))
            return false;
        payload_ = body;
        on(p);
        return true;
    }
    void on_frame(bytes_view body)
    {
        now_ = wire_.last_frame = on_.mark();
        std::ignore = decodes<transfer>(body) || decodes<flow>(body) || decodes<disposition>(body)
                      || decodes<attach>(body) || decodes<detach>(body) || decodes<begin>(body)
                      || decodes<end>(body) || decodes<open>(body) || decodes<close>(body);
    }
    session_state& session() { return *channels_.at(is_written_).at(channel_); }
    link_state& link(handle h) { return *session().handles.at(is_written_).at(h.value); }

    static std::optional<std::size_t> use_in(raw_value properties)
    {
        auto const number = as_integer(map_reader{properties}.find(use_key));
        return number ? std::optional{static_cast<std::size_t>(*number)} : std::nullopt;
    }
    void on_open(wire_endpoint& e) const { (is_written_ ? e.open_written : e.open_read) = now_; }
    void on_end(wire_endpoint& e, std::optional<error_view> const& why, error loss) const
    {
        (is_written_ ? e.end_written : e.end_read) = now_;
        (is_written_ ? e.own_condition : e.peer_condition) = why ? why->condition.text : "";
        if (!is_written_ && (why || !e.end_written))
            e.loss = loss;
    }

    void on(open const& o)
    {
        if (is_written_)
            connection_.announced = encoded(o);
        on_open(connection_);
    }
    void on(close const& c) { on_end(connection_, c.error, error::connection_closed_by_peer); }
    void on(end const& e) { on_end(*session().facts, e.error, error::session_ended_by_peer); }
    void on(begin const& b)
    {
        auto& known = channels_.at(is_written_)[channel_];
        if (is_written_)
            known = &sessions_.emplace_back(session_state{
                &wire_.sessions.emplace_back(wire_endpoint{&connection_, use_in(b.properties)})});
        else
            known = channels_.at(true).at(b.remote_channel.value());
        if (is_written_) {
            auto constant = b;
            constant.next_outgoing_id = {};
            known->facts->announced = encoded(constant);
        }
        on_open(*known->facts);
    }
    void on(attach const& a)
    {
        auto& links = session().links;
        if (is_written_) {
            auto& made =
                wire_.links.emplace_back(wire_link{{session().facts, use_in(a.properties)}});
            made.name = a.name;
            made.receives = a.role == role::receiver;
            made.is_control =
                peek_descriptor(a.target.encoded) == composite_traits<coordinator>::descriptor;
            auto constant = a;
            constant.name = {};
            constant.handle = {};
            constant.unsettled = {};
            constant.incomplete_unsettled = false;
            constant.initial_delivery_count = {};
            made.announced = encoded(constant);
            links.push_back({&made});
        }
        auto& l =
            is_written_ ? links.back() : *std::ranges::find_if(links, [&](link_state const& each) {
                return each.facts->name == a.name && !each.facts->open_read;
            });
        session().handles.at(is_written_)[a.handle.value] = &l;
        if (a.role == role::sender)
            l.count = l.limit = a.initial_delivery_count.value_or(sequence_number{});
        on_open(*l.facts);
    }
    void on(detach const& d)
    {
        auto& l = *link(d.handle).facts;
        l.is_closed |= is_written_ && d.closed;
        on_end(l, d.error, error::link_detached_by_peer);
    }

    void note_credit(link_state const& l, bool is_grant) const
    {
        l.facts->credits.push_back(
            {now_, std::max(0, static_cast<int>(distance(l.count, l.limit))), is_grant});
    }
    void on(flow const& f)
    {
        if (!f.handle)
            return;
        auto& l = link(*f.handle);
        auto change = 0;
        if (is_written_ == l.facts->receives) {
            auto const limit =
                f.delivery_count.value_or(sequence_number{}) + f.link_credit.value_or(0);
            change = static_cast<int>(distance(std::exchange(l.limit, limit), limit));
        } else {
            if (l.count != f.delivery_count.value())
                l.facts->returns.push_back(now_);
            l.count = f.delivery_count.value();
        }
        if (change < 0)
            l.facts->withdrawals.push_back(now_);
        // A flow without credit also raises the limit, if a delivery has crossed a withdrawal.
        note_credit(l, change > 0 && f.link_credit > 0U);
    }

    wire_transaction* transaction(bytes_view id) const
    {
        auto const known = transactions_.find(std::string{sluice::detail::as_chars(id)});
        if (known == transactions_.end())
            wire_.faults += "truth: the client names a transaction that was never declared\n";
        return known == transactions_.end() ? nullptr : known->second;
    }
    wire_transaction* transaction_in(raw_value state) const
    {
        delivery_state decoded;
        auto const* const part =
            decode(state, decoded) ? nullptr : std::get_if<transactional_state>(&decoded);
        return part ? transaction(part->txn_id) : nullptr;
    }
    void begin_delivery(link_state& l, transfer const& t)
    {
        l.partial = &wire_.deliveries.emplace_back(
            wire_delivery{.on = l.facts,
                          .tag = std::string{sluice::detail::as_chars(t.delivery_tag.value())},
                          .message_format = t.message_format.value_or(0),
                          .posted_in = transaction_in(t.state),
                          .begun = now_});
        l.payload.clear();
        l.facts->deliveries.push_back(l.partial);
        session().deliveries.at(is_written_)[t.delivery_id.value().value()] = l.partial;
        if (!is_written_)
            wire_.received[l.partial->tag] = l.partial;
        ++l.count;
        note_credit(l, false);
    }
    void on(transfer const& t)
    {
        auto& l = link(t.handle);
        if (!l.partial)
            begin_delivery(l, t);
        auto& d = *l.partial;
        d.is_presettled |= t.settled.value_or(false) && !t.aborted;
        l.payload.insert(l.payload.end(), payload_.begin(), payload_.end());
        auto const text = sluice::detail::as_chars(l.payload);
        if (auto const at = d.number ? text.npos : text.find(subject_prefix);
            at != text.npos && text.find(';', at) != text.npos)
            d.number = std::stoul(std::string{text.substr(at + std::strlen(subject_prefix), 9)});
        if (t.more && !t.aborted)
            return;
        l.partial = nullptr;
        (t.aborted ? d.aborted : d.whole) = now_;
        if (is_written_ && d.whole)
            on_message(d, l.payload);
    }
    void on_message(wire_delivery& d, bytes_view encoding)
    {
        message_view m;
        std::ignore = decode(encoding, m);
        d.is_durable = m.header.is_durable();
        d.digest = std::hash<std::string_view>{}(sluice::detail::as_chars(encoding));
        auto body = m.value().encoded;
        if (!d.on->is_control) {
            on_.check_message(encoding);
        } else if (discharge ending; !decode(body, ending)) {
            auto* t = transaction(ending.txn_id);
            for (auto& each : wire_.transactions)  // Another link may have got the id since.
                if (t && each.id == t->id && each.declare->on == d.on)
                    t = &each;
            if (!ending.fail.value_or(false) && returned_from_.contains(t))
                wire_.faults += "truth: a transaction is committed without a returned message\n";
            if (t && t->discharge())
                wire_.faults += "truth: transaction " + t->id + " is discharged twice\n";
            else if (t)
                (ending.fail.value_or(false) ? t->rollback : t->commit) = &d;
        }
    }

    static outcome_facts facts_in(raw_value state)
    {
        delivery_state decoded;
        std::ignore = decode(state, decoded);
        if (auto const* const part = std::get_if<transactional_state>(&decoded))
            return facts_in(part->outcome);
        outcome_facts facts{engine::kind_of(state)};
        if (auto const* const r = std::get_if<rejected>(&decoded); r && r->error)
            facts.condition = r->error->condition.text;
        if (auto const* const m = std::get_if<modified>(&decoded)) {
            facts.delivery_failed = m->delivery_failed.value_or(false);
            facts.undeliverable_here = m->undeliverable_here.value_or(false);
        }
        return facts;
    }
    /// An unsettled delivery outlasts a rollback, and the client then returns it.
    static bool is_return_after_rollback(wire_delivery const& d, raw_value state)
    {
        if (!d.awaits_sender || !d.answered_in
            || engine::kind_of(state) != engine::outcome_kind::modified)
            return false;
        auto const* const commit = d.answered_in->commit;
        return !commit || commit->answer.kind != engine::outcome_kind::accepted;
    }
    void on_answer(wire_delivery& d, raw_value state, bool is_settled)
    {
        if (!is_written_ && is_null(state))  // A settlement without a state answers nothing.
            return;
        if (is_written_ && is_return_after_rollback(d, state)) {
            d.awaits_sender = false;
            returned_from_.insert(d.answered_in);
            return;
        }
        d.awaits_sender = !is_settled;
        if (d.answered && is_written_)
            wire_.faults += "truth: a delivery gets two outcomes\n";
        d.answered = now_;
        d.answer = facts_in(state);
        d.answered_in = is_written_ ? transaction_in(state) : nullptr;
        delivery_state decoded;
        if (auto const* const made =
                decode(state, decoded) ? nullptr : std::get_if<declared>(&decoded)) {
            std::string const id{sluice::detail::as_chars(made->txn_id)};
            transactions_[id] = &wire_.transactions.emplace_back(wire_transaction{id, &d});
        }
    }
    void on(disposition const& p)
    {
        auto const is_answer = p.role == role::receiver;
        auto const& known = session().deliveries.at(is_answer != is_written_);
        for (auto id = p.first; distance(id, p.last.value_or(p.first)) >= 0; ++id)
            if (auto const at = known.find(id.value()); at != known.end() && is_answer)
                on_answer(*at->second, p.state, p.settled);
            else if (at != known.end())
                at->second->settled = now_;
    }

    std::set<wire_transaction const*> returned_from_;
    stage& on_;
    wire_facts& wire_;
    wire_endpoint& connection_;
    std::array<bytes, 2> pending_;  // read, written
    std::array<std::map<unsigned, session_state*>, 2> channels_;
    std::deque<session_state> sessions_;
    std::map<std::string, wire_transaction*> transactions_;  // the latest of each id
    bool is_written_ = false;                                // these describe the current frame
    unsigned channel_ = 0;
    moment now_;
    bytes_view payload_;
};

class tapped_stream final : public net::byte_stream {
public:
    tapped_stream(std::unique_ptr<net::byte_stream> inner, stage& on, unsigned connection)
        : inner_{std::move(inner)}, frames_{on, connection}
    {
    }
    ~tapped_stream() override { frames_.on_transport_end(false); }

    std::size_t read_some(boost::asio::mutable_buffer into, net::error_code& code) override
    {
        return note(false, into.data(), inner_->read_some(into, code), code);
    }
    std::size_t write_some(boost::asio::const_buffer from, net::error_code& code) override
    {
        return note(true, from.data(), inner_->write_some(from, code), code);
    }
    void async_wait(net::readiness which, std::shared_ptr<net::stream_waiter> waiter) override
    {
        inner_->async_wait(which, std::move(waiter));
    }
    void shutdown_write() noexcept override { inner_->shutdown_write(); }
    void close() noexcept override
    {
        frames_.on_transport_end(false);
        inner_->close();
    }
    boost::asio::any_io_executor get_executor() override { return inner_->get_executor(); }
    std::string peer() const override { return inner_->peer(); }

private:
    std::size_t note(bool is_written, void const* data, std::size_t size,
                     net::error_code const& code)
    {
        if (size > 0)
            frames_.feed(is_written, {static_cast<std::byte const*>(data), size});
        if (code && code != boost::asio::error::would_block)
            frames_.on_transport_end(true);
        return size;
    }

    std::unique_ptr<net::byte_stream> inner_;
    frame_reader frames_;
};

}  // namespace sluice::test::overlap
