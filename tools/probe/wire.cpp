#include "tools/probe/wire.hpp"

#include <sluice/codec/codec.hpp>
#include <sluice/codec/frame.hpp>

#include <boost/asio/error.hpp>

#include <format>

namespace sluice::tools::probe {
namespace {

constexpr int buffers_per_turn = 16;

/// Frame sizes, sessions, links and deliveries. Timing rules would misjudge a busy machine.
bool is_in_scope(audit::rule r) noexcept
{
    return r == audit::rule::frame_size || r == audit::rule::delivery_tag_in_use
           || (r >= audit::rule::channel_in_use && r <= audit::rule::disposition_nothing);
}

/// @pre `frames` are whole frames without extended headers
bytes with_window(bytes_view frames, std::uint32_t window)
{
    bytes out;
    while (!frames.empty()) {
        auto const header = read_frame_header(frames.data());
        auto const frame = frames.first(header.size);
        frames = frames.subspan(header.size);
        auto const at = out.size();
        auto body = frame.subspan(frame_header_size);
        if (flow f; !decode(body, f)) {
            f.incoming_window = window;
            out.resize(at + frame_header_size);
            append(out, f);
            write_frame_header(&out[at], static_cast<std::uint32_t>(out.size() - at),
                               frame_type::amqp, header.channel);
        } else {
            out.insert(out.end(), frame.begin(), frame.end());
        }
    }
    return out;
}

}  // namespace

struct audited_wire::waiter final : net::stream_waiter {
    void on_ready(net::readiness which, net::error_code /*failed*/) override
    {
        waits(which) = false;
    }
    bool& waits(net::readiness which) { return which == net::readiness::read ? reading : writing; }

    bool reading = false;
    bool writing = false;
};

audited_wire::audited_wire(boost::asio::io_context& io, std::unique_ptr<net::byte_stream> stream,
                           engine::connection_options options, handler on_event)
    : io_{io},
      stream_{std::move(stream)},
      waiter_{std::make_shared<waiter>()},
      engine_{std::move(options)},
      on_event_{std::move(on_event)},
      peer_{engine_.options().listener ? audit::direction::from_client
                                       : audit::direction::from_server},
      buffer_(65'536)
{
    checker_.observe([this](audit::observed_frame const& frame) { on_frame(frame); });
}

audited_wire::~audited_wire()
{
    stream_->close();
    io_.poll();
}

engine::time_point audited_wire::now() const
{
    return std::chrono::duration_cast<engine::time_point>(probe_clock::now() - started_);
}

void audited_wire::on_frame(audit::observed_frame const& frame)
{
    collect_findings();  // those of the previous frame, while it is the latest in the history
    traced_frame const traced{frame};
    history_.add(traced);
    setup_.add(traced);
    if (frame.direction != peer_ && !engine_.options().listener)
        requests_.add(traced);
    if (traced.name != "heartbeat")
        ++seen_.frames;
    if (frame.direction != peer_)
        return;
    if (std::holds_alternative<transfer>(traced.content))
        ++seen_.peer_transfers;
    if (auto const* const f = std::get_if<flow>(&traced.content)) {
        ++seen_.peer_flows;
        seen_.peer_link_flows += f->handle ? 1U : 0U;
        seen_.peer_echoes += f->echo ? 1U : 0U;
    }
}

void audited_wire::collect_findings()
{
    for (audit::finding f; checker_.poll_finding(f);) {
        if (f.severity != audit::severity::violation || !is_in_scope(f.rule)
            || audited_.otherwise != verdict::pass)
            continue;
        if (f.direction != peer_) {
            audited_.otherwise = verdict::inconclusive;
            audited_.note = "the probe's own frame broke a rule: " + f.text();
            continue;
        }
        auto found = fault_of(f);
        if (std::ranges::count(audited_.faults, found.check, &fault::check) == 0) {
            found.diagram = setup_.with_grounds(history_.diagram(&f), f);
            if (found.check == checks::receiver_count.name)
                found.text += std::format("; the sender attached with initial-delivery-count {}",
                                          setup_.initial_delivery_count(f));
            audited_.faults.push_back(std::move(found));
        }
    }
}

void audited_wire::dispatch()
{
    collect_findings();
    for (engine::event e; engine_.poll_event(e);) {
        closed_ = closed_ || e.kind == engine::event_kind::connection_closed;
        on_event_(e);
    }
}

void audited_wire::lose()
{
    lost_ = true;
    engine_.transport_closed();
    dispatch();
}

void audited_wire::read()
{
    for (int i = 0; i < buffers_per_turn && !lost_; ++i) {
        net::error_code failed;
        auto const size = stream_->read_some(boost::asio::buffer(buffer_), failed);
        if (failed == boost::asio::error::would_block)
            return;
        if (failed)
            return lose();
        auto in = bytes_view{buffer_}.first(size);
        checker_.feed(peer_, in,
                      std::chrono::duration_cast<audit::time_point>(probe_clock::now() - started_));
        while (!in.empty()) {
            in = in.subspan(engine_.receive(in, now()));
            dispatch();
        }
    }
}

/// The auditor sees a frame when it is encoded, so a grant counts no later than it was sent.
void audited_wire::write()
{
    engine_.tick(now());
    for (int i = 0; i < buffers_per_turn && !lost_; ++i) {
        if (output_.empty()) {
            auto const fresh = bytes_view{buffer_}.first(engine_.write(buffer_, now()));
            output_ = window_ ? with_window(fresh, *window_) : bytes(fresh.begin(), fresh.end());
            checker_.feed(
                audit::opposite(peer_), output_,
                std::chrono::duration_cast<audit::time_point>(probe_clock::now() - started_));
            dispatch();
        }
        if (output_.empty())
            return;
        net::error_code failed;
        auto const size = stream_->write_some(boost::asio::buffer(output_), failed);
        output_.erase(output_.begin(), output_.begin() + static_cast<std::ptrdiff_t>(size));
        if (failed == boost::asio::error::would_block)
            return;
        if (failed) {
            read();  // the peer may have sent its reason before it closed
            return lose();
        }
    }
}

void audited_wire::arm()
{
    auto const wait = [this](net::readiness which) {
        if (!lost_ && !std::exchange(waiter_->waits(which), true))
            stream_->async_wait(which, waiter_);
    };
    wait(net::readiness::read);
    if (!output_.empty())
        wait(net::readiness::write);
}

std::string audited_wire::peer_product() const
{
    auto const& who = checker_.who(peer_);
    return who.version.empty() ? who.product : who.product + " " + who.version;
}

}  // namespace sluice::tools::probe
