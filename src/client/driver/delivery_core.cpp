// A delivery's outcome on its way to the strand.
#include "client/driver/delivery_core.hpp"

#include "client/driver/receiver_core.hpp"
#include "client/driver/receiving/failure_log.hpp"
#include "codec/lenient_decoding.hpp"

#include <sluice/codec/codec.hpp>

#include <boost/asio/error.hpp>

#include <algorithm>

namespace sluice::client::detail {
namespace {

constexpr std::size_t large_body_min = std::size_t{32} << 10;

}  // namespace

delivery_core::delivery_core(std::shared_ptr<receiver_core> const& of, engine::incoming_delivery& d)
    : link{of},
      body{link->streamed() && !d.complete() ? bytes{} : d.link().take_body(d)},
      id{d.id()},
      message_format{d.message_format()},
      is_streamed{link->streamed()},
      is_in_parts{is_streamed && !d.complete()},
      settled{d.settled()},
      incoming{&d}
{
    tag.assign(d.tag());
}

[[gnu::noinline]] delivery_core::~delivery_core()
{
    if (body.capacity() >= large_body_min) [[unlikely]]
        return_body();
}

/// A large buffer goes back to the engine, because a fresh one costs a page fault for every 4 KiB.
[[gnu::noinline]] void delivery_core::return_body()
{
    if (!link->ended())
        link->core().post([spent = std::move(body)](connection_core& on) mutable {
            if (on.has_transport())
                on.engine().recycle(std::move(spent));
        });
}

std::uint32_t delivery_core::attempts() const noexcept
{
    message_view sections;
    std::uint64_t const by_broker =
        decode_leniently(visible_body(), sections) ? 0 : sections.header.prior_deliveries();
    return static_cast<std::uint32_t>(std::min<std::uint64_t>(
        by_broker + local_failures.load(std::memory_order_relaxed), UINT32_MAX));
}

void delivery_core::raise_attempts_to(std::uint64_t count) noexcept
{
    auto const wanted = static_cast<std::uint32_t>(std::min<std::uint64_t>(count, UINT32_MAX));
    local_failures.fetch_add(wanted - std::min(wanted, attempts()), std::memory_order_relaxed);
}

std::string delivery_core::label() const { return message_label(visible_body(), id.value()); }

std::error_code delivery_core::read_whole(std::span<std::byte> into, std::size_t& size)
{
    constexpr std::size_t kept_max = 256;  // the engine reuses such a buffer with the outcome
    size = 0;
    // A link's end claims the prefetched deliveries, which stay readable.
    if (!settled && answered.load(std::memory_order_acquire) && !stale)
        return make_error_code(error::already_settled);
    if (is_reading_.exchange(true, std::memory_order_acquire))
        return make_error_code(error::invalid_state);
    auto const left = bytes_view{body}.subspan(read_position_);
    size = std::min(left.size(), into.size());
    std::copy_n(left.data(), size, into.data());
    read_position_ += size;
    auto const is_read = size == left.size();
    if (is_read) {
        read_position_ = 0;
        body.clear();
        if (body.capacity() >= large_body_min)
            return_body();
        else if (body.capacity() > kept_max)
            body = bytes{};
    }
    is_reading_.store(false, std::memory_order_release);
    if (is_read && settled && !answered.exchange(true, std::memory_order_acq_rel))
        link->core().push_outcome(this);  // frees its credit
    if (left.empty())
        return boost::system::error_code{boost::asio::error::eof};
    return {};
}

void delivery_core::drop_handle(delivery_core* d) noexcept
{
    if (d->handles_.fetch_sub(1, std::memory_order_acq_rel) != 1)
        return;
    delivery_ref const last{d, false};
    if (d->answered.load(std::memory_order_acquire) || (d->settled && !d->is_streamed)
        || d->claim())
        return;
    d->outcome = outcome_kind::released;
    d->failed = !d->settled && std::uncaught_exceptions() > 0;
    d->dropped = !d->settled;
    if (d->failed)
        failure_log::on_failure(*d);
    auto const was_slow_retry = d->failed && d->retried_at && read_clock() > *d->retried_at;
    d->link->core().push_outcome(last);
    if (was_slow_retry)
        d->link->postpone_retries();
}

bool delivery_core::try_postpone() noexcept
{
    if (local_failures.load(std::memory_order_relaxed) == 0 || claim())
        return false;
    outcome = outcome_kind::released;
    failed = dropped = is_postponed = true;
    return true;
}

std::shared_ptr<void const> delivery_core::lend_body()
{
    is_lent_.store(true, std::memory_order_relaxed);
    return std::make_shared<delivery_ref>(this);
}

void delivery_core::undo_drop() noexcept
{
    outcome = outcome_kind::none;
    failed = dropped = is_postponed = false;
    handles_.store(1, std::memory_order_relaxed);
    answered.store(false, std::memory_order_release);
}

std::error_code delivery_core::claim() noexcept
{
    if (link->ended() || stale.load(std::memory_order_acquire))
        return make_error_code(error::stale_delivery);
    if (answered.exchange(true, std::memory_order_acq_rel))
        return make_error_code(error::already_settled);
    return {};
}

std::error_code delivery_core::answer(outcome_kind kind, bytes encoded_state,
                                      std::shared_ptr<transaction_posts> in)
{
    if (settled)
        return {};
    // An outcome in a transaction cannot wait for the link to come back, as the commit would not.
    if ((link->away() || away) && engine::kind_of({encoded_state}) == outcome_kind::transactional)
        return make_error_code(error::stale_delivery);
    // A handler may take its cancellation for a fault of the message.
    if (link->handlers()->is_interrupted())
        return make_error_code(error::stale_delivery);
    if (is_refused({encoded_state}))
        return make_error_code(error::invalid_state);
    if (auto const refused = claim())
        return refused;
    outcome = kind;
    set_outcome_state(std::move(encoded_state), std::move(in));
    return queue_outcome();
}

void delivery_core::set_outcome_state(bytes encoded_state, std::shared_ptr<transaction_posts> in)
{
    outcome_state = std::move(encoded_state);
    raw_value inner{outcome_state};
    if (delivery_state state; is_transactional() && !decode(inner, state)) {
        auto const& part = std::get<transactional_state>(state);
        inner = part.outcome;
        transaction = in ? std::move(in) : link->core().transactions().find(part.txn_id);
        has_transaction.store(transaction != nullptr, std::memory_order_release);
    }
    stated.store(engine::kind_of(inner), std::memory_order_release);
}

std::error_code delivery_core::answer(outcome_kind kind)
{
    if (settled)
        return {};
    if (auto const refused = claim())
        return refused;
    outcome = kind;
    stated.store(kind, std::memory_order_release);
    return queue_outcome();
}

std::error_code delivery_core::give_back(way_back how)
{
    if (auto const refused = claim())
        return refused;
    set_way_back(how);
    return queue_outcome();
}

void delivery_core::set_way_back(way_back how)
{
    way = how;
    outcome = how == way_back::fail ? outcome_kind::modified : outcome_kind::released;
    if (how == way_back::fail)
        outcome_state = encoded(delivery_state{modified{.delivery_failed = true}});
}

bool delivery_core::is_refused(raw_value state) const
{
    return engine::kind_of(state) == outcome_kind::modified
           && link->source().profile().refuses_modified;
}

/// With other deliveries unsettled, more outcomes are likely to follow and to share one write.
inline std::error_code delivery_core::queue_outcome() noexcept
{
    if (link->core().push_outcome(this, link->unsettled().count() == 1))
        return {};
    return make_error_code(error::stale_delivery);
}

raw_value delivery_core::encoded_outcome() const noexcept
{
    if (outcome == outcome_kind::accepted)
        return {encoded_accepted};
    return outcome == outcome_kind::released ? raw_value{encoded_released}
                                             : raw_value{outcome_state};
}

}  // namespace sluice::client::detail
