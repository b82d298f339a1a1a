// Copies the parts of streamed deliveries to their readers.
#include "client/driver/receiving/streamed_reads.hpp"

#include "client/driver/receiver_core.hpp"

#include <boost/asio/error.hpp>

namespace sluice::client::detail {
namespace {

std::error_code end_if(bool at_end) noexcept
{
    return at_end ? std::error_code{boost::system::error_code{boost::asio::error::eof}}
                  : std::error_code{};
}

/// Takes what is unread now, and not the frames that this makes room for. @returns its size
std::size_t read_parts(engine::incoming_delivery& from, std::span<std::byte> into)
{
    auto const wanted = std::min(into.size(), from.link().unread_bytes());
    std::size_t done = 0;
    do {  // Even an empty read asks for the next event.
        auto const part = from.body().first(std::min(from.body().size(), wanted - done));
        std::copy_n(part.data(), part.size(), into.data() + done);
        from.link().consume(from, part.size());
        done += part.size();
    } while (done < wanted && !from.body().empty());
    return done;
}

}  // namespace

streamed_reads::streamed_reads(receiver_core& link)
    : link_{link},
      waiting_{link.core().deadlines(), retraction::possible,
               [this](read_call c, std::error_code why) { complete(std::move(c), why, nullptr); }}
{
}

void streamed_reads::complete(read_call c, std::error_code code, failure_ptr why, std::size_t size)
{
    link_.complete(std::move(c.reply), code, std::move(why), size);
}

void streamed_reads::start(delivery_ref d, std::span<std::byte> into, reply_ptr<std::size_t> r)
{
    read_call read{link_.core().make_call(std::move(r)), std::move(d), into};
    auto const begin_here = [&] {
        if (!read.delivery->incoming)
            return false;
        begin(std::move(read));
        return true;
    };
    if (read.reply->blocks())
        link_.core().expect_reply();
    if (link_.core().try_here(begin_here))
        return;
    link_.core().submit(
        std::move(read), [this](connection_core&, read_call c) { begin(std::move(c)); },
        [this](read_call c) {
            auto const why = link_.why_disconnected();
            if (c.delivery->remainder)
                return read_remainder(std::move(c));
            complete(std::move(c), why->code, why);
        });
}

void streamed_reads::begin(read_call c)
{
    auto const d = c.delivery;
    if (waiting_.contains([&](read_call const& other) { return other.delivery == d; })) {
        auto const why = make_failure(error::invalid_state, "one read at a time");
        return complete(std::move(c), why->code, why);
    }
    waiting_.add(std::move(c), no_timeout, link_.core().now());
    serve(d);
}

void streamed_reads::serve(delivery_ref const& d)
{
    if (waiting_.empty())
        return;
    auto* const incoming = d->incoming;
    auto const empty = !incoming || incoming->body().empty();
    auto const nothing = !incoming || (empty && !incoming->complete());
    if (nothing && incoming && !d->remainder && !link_.ended())
        return;
    auto c = waiting_.pop_first([&](read_call const& other) { return other.delivery == d; });
    if (!c)
        return;
    if (d->remainder)
        return read_remainder(std::move(*c));
    if (nothing) {
        auto const why = link_.failure();
        auto const otherwise =
            d->answered && !d->stale ? error::already_settled : error::stale_delivery;
        return complete(std::move(*c), code_of(why, otherwise), why);
    }
    auto const n = read_parts(*incoming, c->into);
    link_.counted().add(tally::got_octets, n);
    if (d->settled && incoming->complete() && incoming->body().empty()) {
        d->remainder = std::make_unique<stream_remainder>();
        link_.unsettled().settle(d);  // No outcome will free its credit.
    }
    complete(std::move(*c), end_if(empty), nullptr, n);
}

void streamed_reads::keep_remainder(delivery_core& d)
{
    // If it has a remainder already, a part of the body may have been discarded.
    if (!link_.streamed() || !d.incoming || !d.incoming->complete() || d.remainder)
        return;
    d.remainder = std::make_unique<stream_remainder>();
    d.remainder->unread = d.incoming->link().take_body(*d.incoming);
    link_.counted().add(tally::got_octets, d.remainder->unread.size());
}

void streamed_reads::read_remainder(read_call c)
{
    auto& rest = *c.delivery->remainder;
    if (auto const code = rest.error)
        return complete(std::move(c), code, link_.failure());
    std::unique_lock lock{rest.mutex};
    auto const left = bytes_view{rest.unread}.subspan(rest.position);
    auto const n = std::min(left.size(), c.into.size());
    rest.position += n;
    lock.unlock();
    std::copy_n(left.data(), n, c.into.data());
    complete(std::move(c), end_if(left.empty()), nullptr, n);
}

}  // namespace sluice::client::detail
