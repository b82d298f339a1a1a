// Delivery handles.
#include "client/driver/receiver_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/state/next_hop.hpp"
#include "client/state/split_payload.hpp"
#include "codec/flatten.hpp"
#include "codec/lenient_decoding.hpp"
#include "engine/default_condition.hpp"

#include <sluice/client/delivery.hpp>
#include <sluice/codec/codec.hpp>

namespace sluice::client {
namespace {

[[gnu::noinline]] void throw_settle_error(std::error_code code)
{
    net::throw_error(code, code == error::invalid_state ? detail::modified_is_refused
                                                        : "settling a delivery");
}

void check(std::error_code code)
{
    if (code)
        throw_settle_error(code);
}

bool is_left_to_commit(detail::delivery_core const& d, bytes const& state)
{
    return d.awaits_commit.load(std::memory_order_relaxed)
           && engine::kind_of({state}) == outcome_kind::accepted;
}

/// The commit accepts every delivered message, so this only reports why it could not.
[[gnu::noinline]] std::error_code accept_at_commit(delivery const& d)
{
    if (d.settled())
        return {};
    if (d.stale())
        return make_error_code(error::stale_delivery);
    return d.answered() ? make_error_code(error::already_settled) : std::error_code{};
}

}  // namespace

delivery::delivery(detail::delivery_core* core, adopt) noexcept : core_{core} {}

delivery::reference::reference(reference const& other) noexcept : core{other.core}
{
    if (core)
        core->add_handle();
}
delivery::reference::~reference()
{
    if (core)
        detail::delivery_core::drop_handle(core);
}

bytes_view delivery::body() const noexcept { return core_->visible_body(); }

message_view delivery::view() const
{
    message_view out;
    decode_fault fault;
    if (auto const failed = decode_leniently(body(), out, &fault))
        net::throw_error(failed, "the message is malformed: " + fault.message());
    return out;
}

sluice::message delivery::message() const
{
    sluice::message out;
    decode_fault fault;
    if (auto const failed = decode_leniently(body(), out, &fault))
        net::throw_error(failed, "the message is malformed: " + fault.message());
    return out;
}

encoded_message delivery::for_next_hop(last_hop how) const
{
    if (core_->link->streamed())
        net::throw_error(make_error_code(error::invalid_state),
                         "for_next_hop() needs the whole message, but the receiver is streamed");
    if (how == last_hop::remove && message_format() != 0)
        detail::require_none("for_next_hop() can change only a message of format 0; use "
                             "last_hop::keep, and set send_options::message_format");
    encoded_message out;
    auto const rest =
        how == last_hop::keep ? body() : detail::write_next_hop_head(body(), view(), out.octets);
    if (rest.size() <= detail::copied_body_max) {
        out.octets.insert(out.octets.end(), rest.begin(), rest.end());
    } else {
        out.shared = rest;
        out.owner = core_->lend_body();
    }
    return out;
}

bytes_view delivery::tag() const noexcept { return core_->tag.view(); }
delivery_number delivery::id() const noexcept { return core_->id; }
std::uint32_t delivery::message_format() const noexcept { return core_->message_format; }
std::uint32_t delivery::attempts() const noexcept
{ return core_->attempts(); }
bool delivery::settled() const noexcept { return core_->settled; }
bool delivery::stale() const noexcept
{
    return core_->link->ended() || core_->stale.load(std::memory_order_acquire);
}
bool delivery::answered() const noexcept { return core_->answered.load(std::memory_order_acquire); }

SLUICE_FLATTEN std::error_code delivery::try_accept() const
{
    if (core_->awaits_commit.load(std::memory_order_relaxed)) [[unlikely]]
        return accept_at_commit(*this);
    return core_->answer(outcome_kind::accepted);
}
std::error_code delivery::try_release() const { return core_->answer(outcome_kind::released); }

std::error_code delivery::try_reject(amqp_error why) const
{
    detail::require_none(detail::prepare_to_send(why));
    engine::supply_condition(why);
    bytes state;
    append(state, delivery_state{rejected{.error = why.view()}});
    return core_->answer(outcome_kind::rejected, std::move(state));
}

std::error_code delivery::try_modify(modification how) const
{
    detail::require_none(detail::fault_in(how));
    how.message_annotations = detail::with_symbol_keys(how.message_annotations);
    bytes state;
    append(state, delivery_state{modified{.delivery_failed = how.delivery_failed,
                                          .undeliverable_here = how.undeliverable_here,
                                          .message_annotations = {how.message_annotations}}});
    return core_->answer(outcome_kind::modified, std::move(state));
}

SLUICE_FLATTEN void delivery::accept() const { check(try_accept()); }
void delivery::release() const { check(try_release()); }
void delivery::reject(amqp_error why) const { check(try_reject(std::move(why))); }
void delivery::modify(modification how) const { check(try_modify(std::move(how))); }

std::error_code accept_all(std::span<delivery const> batch)
{
    std::error_code first;
    for (auto const& d : batch)
        if (auto const failed = d.try_accept(); !first)
            first = failed;
    return first;
}

void delivery::answer(bytes encoded_state) const
{
    detail::require_none(detail::fault_in_state("encoded_state", encoded_state));
    if (is_left_to_commit(*core_.core, encoded_state))
        return accept();
    check(core_->answer(outcome_kind::unknown, std::move(encoded_state)));
}

bytes delivery::accepted_state() { return {encoded_accepted.begin(), encoded_accepted.end()}; }

void delivery::start_settle(bytes state, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::fault_in_state("encoded_state", state)))
        return detail::refuse(*core_->link->completions(), std::move(r), unfit);
    if (is_left_to_commit(*core_.core, state))
        return detail::refuse(
            *core_->link->completions(), std::move(r),
            detail::make_failure(
                error::invalid_state,
                "settle() cannot accept a message of a transacted session, because "
                "only a commit settles it; call commit()"));
    core_->link->unsettled().start_settle(core_.core, std::move(state), std::move(r));
}
void delivery::start_read(std::span<std::byte> into, detail::reply_ptr<std::size_t> r) const
{
    core_->link->reads().start(core_.core, into, std::move(r));
}

executor const& delivery::get_executor() const noexcept
{
    return core_->link->completions()->get_executor();
}

void delivery::settle(bytes encoded_state) const
{
    detail::wait_for<>(
        [&](detail::reply_ptr<> r) { start_settle(std::move(encoded_state), std::move(r)); });
}

std::size_t delivery::read_some(std::span<std::byte> into) const
{
    return detail::wait_for<std::size_t>(
        [&](detail::reply_ptr<std::size_t> r) { start_read(into, std::move(r)); });
}

std::size_t delivery::read_some(std::span<std::byte> into, error_code& code) const
{
    detail::require_blocking_allowed();
    std::size_t size = 0;
    if (core_->is_streamed && !core_->is_in_parts) {
        code = core_->read_whole(into, size);
        return size;
    }
    try {
        size = read_some(into);
        code = {};
    } catch (boost::system::system_error const& e) {
        code = e.code();
    }
    return size;
}

}  // namespace sluice::client
