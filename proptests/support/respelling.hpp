// Rewrites an engine's frames into other legal forms with the same meaning. An engine writes each
// frame in one way only, so two engines would never show each other what other peers send.
#pragma once

#include "parcels.hpp"
#include "wire.hpp"

#include <sluice/codec/writer.hpp>

#include <map>
#include <random>
#include <set>

namespace sluice::prop {

/// For one direction of a connection.
class respelling {
public:
    /// A frame grows by at most this many bytes.
    static constexpr std::uint32_t growth_max = 96;

    explicit respelling(unsigned seed) : bits_{seed} {}

    /// The parcels whose first transfer asks for rcv-settle-mode first.
    std::set<std::uint32_t> asked_for_mode_first;

    /// @param written whole frames @returns a view that is valid until the next call
    bytes_view operator()(bytes_view written)
    {
        out_.clear();
        while (!written.empty()) {
            auto const is_header = written[0] == std::byte{'A'};
            auto const frame =
                written.first(is_header ? 8 : read_frame_header(written.data()).size);
            written = written.subspan(frame.size());
            if (is_header || !rewrite(frame))
                out_.insert(out_.end(), frame.begin(), frame.end());
        }
        return out_;
    }

private:
    /// The delivery that a link is sending.
    struct delivery {
        delivery_number id;
        bytes tag;
        std::uint32_t message_format = 0;
        bool settled = false;
        bool owes_settled = false;
        bytes owed_state;
    };

    bool one_in(unsigned n) { return bits_() % n == 0; }

    bool rewrite(bytes_view frame)
    {
        channel_ = read_frame_header(frame.data()).channel;
        auto const body = frame.subspan(frame_header_size);
        return rewrite_as<transfer>(body) || rewrite_as<flow>(body)
               || rewrite_as<disposition>(body);
    }

    template <class Performative>
    bool rewrite_as(bytes_view body)
    {
        Performative frame;
        if (peek_descriptor(body) != composite_traits<Performative>::descriptor
            || decode(body, frame))
            return false;
        vary(frame, body);
        auto const start = out_.size();
        put_frame(out_, channel_, frame, body);
        vary_framing(start);
        return true;
    }

    /// A descriptor in eight bytes [1.6.6], an extended header [2.3.1], or a heartbeat behind it.
    void vary_framing(std::size_t start)
    {
        auto const at = [&](std::size_t offset) {
            return out_.begin() + static_cast<std::ptrdiff_t>(start + offset);
        };
        if (one_in(12)) {
            *at(frame_header_size + 1) = std::byte{0x80};
            out_.insert(at(frame_header_size + 2), 7, std::byte{0});
        }
        auto const is_extended = one_in(12);
        if (is_extended)
            out_.insert(at(frame_header_size), 4, std::byte{0xff});
        write_frame_header(&*at(0), static_cast<std::uint32_t>(out_.size() - start),
                           frame_type::amqp, channel_);
        if (is_extended)
            *at(4) = std::byte{3};
        if (one_in(20)) {
            out_.resize(out_.size() + frame_header_size);
            write_frame_header(&*(out_.end() - frame_header_size), frame_header_size,
                               frame_type::amqp, 0);
        }
    }

    void vary(flow& f, bytes_view /*payload*/)
    {
        if (!f.handle || !one_in(3))
            return;
        properties_.clear();
        map_writer{properties_}.add(symbol{"active"}, one_in(2)).finish();
        f.properties = {properties_};
    }

    void vary(disposition& d, bytes_view /*payload*/)
    {
        d.batchable = one_in(3);
        if (one_in(3))
            d.last = d.last.value_or(d.first);
    }

    /// [2.7.5]
    void vary(transfer& t, bytes_view& payload)
    {
        auto& d = sending_[{channel_, t.handle.value}];
        t.batchable = one_in(4);
        if (t.delivery_id)
            return vary_first(t, d, payload);
        if (one_in(3))
            t.delivery_id = d.id;
        if (one_in(3))
            t.delivery_tag = d.tag;
        if (one_in(3))
            t.message_format = d.message_format;
        if (t.aborted) {  // Its `more` and its payload are to be ignored.
            t.more = one_in(2);
            payload = one_in(2) ? bytes_view{d.tag} : payload;
            return;
        }
        if (one_in(3) || (d.owes_settled && !t.more)) {
            t.settled = d.settled;
            d.owes_settled = false;
        }
        if (!t.more && !d.owed_state.empty())
            t.state = {d.owed_state};
    }

    void vary_first(transfer& t, delivery& d, bytes_view payload)
    {
        auto const tag = t.delivery_tag.value_or(bytes_view{});
        d = {.id = t.delivery_id.value_or(delivery_number{}),
             .tag = {tag.begin(), tag.end()},
             .message_format = t.message_format.value_or(0),
             .settled = t.settled.value_or(false),
             .owed_state = {}};
        d.owes_settled = d.settled && t.more && one_in(2);
        if (d.owes_settled)
            t.settled.reset();
        if (!t.settled && one_in(3))
            t.settled = false;
        if (t.more && e::kind_of(t.state) == e::outcome_kind::received && one_in(2)) {
            d.owed_state.assign(t.state.encoded.begin(), t.state.encoded.end());
            t.state = {};
        }
        if (one_in(4)) {
            t.rcv_settle_mode = receiver_settle_mode::first;
            asked_for_mode_first.insert(parcel_number(payload));
        }
    }

    std::minstd_rand bits_;
    std::map<std::pair<std::uint16_t, std::uint32_t>, delivery> sending_;  // by channel and handle
    std::uint16_t channel_ = 0;
    bytes properties_;
    bytes out_;
};

}  // namespace sluice::prop
