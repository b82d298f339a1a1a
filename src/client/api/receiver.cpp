// Receiver handles.
#include "client/api/gated_close.hpp"
#include "client/api/unsent_reason.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/user_values.hpp"
#include "client/threads/library_reply.hpp"

#include <sluice/client/receiver.hpp>

namespace sluice::client {

using flags = detail::flow_request;

namespace {

enum class close_kind : std::uint8_t { graceful, with_error, stop };

/// A stop need not wait first, because it waits for settlements.
void close_link(detail::receiver_core& link, milliseconds timeout, close_kind kind,
                std::function<void(detail::reply_ptr<>)> end, detail::reply_ptr<> r)
{
    detail::close_through_gate(link.core().container(), link.core().io(),
                               {.handlers = link.handlers(),
                                .completions = link.completions(),
                                .connection = link.connection(),
                                .what = link.refers_to(),
                                .timeout = timeout,
                                .waits_first = kind == close_kind::graceful,
                                .fails_if_outlasted = kind == close_kind::stop,
                                .end = std::move(end)},
                               std::move(r));
}

}  // namespace

delivery receiver::try_receive() const
{
    if (!core_->awaits_demand() || core_->core().io().direct()
        || io::io_thread::any_direct_runs_here()) [[likely]]
        return core_->poll();
    try {
        return receive(milliseconds{0});
    } catch (boost::system::system_error const&) {
        return {};
    }
}

void receiver::on_message(detail::unique_handler<void(delivery)> handler) const&
{
    core_->completions()->reserve_thread();
    core_->set_handler(std::move(handler));
}
void receiver::on_message(detail::unique_handler<void(delivery)> handler) const&&
{
    if (!handler || core_.use_count() > 1)
        return on_message(std::move(handler));
    on_message([link = core_, handler = std::move(handler)](delivery d) { handler(std::move(d)); });
}

void receiver::add_credit(std::uint32_t more) const { core_->credit().request(flags::add | more); }
void receiver::set_credit(std::uint32_t credit) const
{
    core_->credit().request(flags::set | credit);
}
void receiver::set_credit_window(std::uint32_t window) const
{
    core_->credit().request(flags::window | window);
}
void receiver::request_flow(bool echo) const
{
    core_->credit().request(echo ? flags::flow | flags::echo : flags::flow);
}

std::string const& receiver::name() const noexcept { return core_->name(); }
remote_attach receiver::remote() const { return core_->remote(); }
std::string receiver::address() const { return core_->address(); }
std::uint32_t receiver::credit() const noexcept { return core_->credit().published(); }
std::uint64_t receiver::possible_gaps() const noexcept { return core_->possible_gaps(); }
receiver_counters receiver::counters() const noexcept { return core_->counters(); }
notifications<detach_notice> receiver::detached() const
{
    return notifications<detach_notice>{core_->detaches()};
}
value_map receiver::link_state() const { return core_->link_state().current(); }
notifications<link_state_change> receiver::link_state_changes() const
{
    return notifications<link_state_change>{
        core_->link_state().subscribe(core_->visible_end(), core_->completions())};
}
failure_ptr receiver::error() const { return core_->failure(); }
executor const& receiver::get_executor() const noexcept
{
    return core_->completions()->get_executor();
}

void receiver::start_receive(milliseconds timeout, detail::reply_ptr<delivery> r) const
{
    core_->start_receive(timeout, std::move(r));
}
void receiver::start_unless_empty(milliseconds timeout, detail::reply_ptr<delivery> r) const
{
    core_->start_receive(timeout, std::move(r), 1, detail::if_empty::complete);
}
void receiver::start_drain(detail::reply_ptr<> r) const
{
    core_->credit().start_drain(detail::drain_purpose::fetch, std::move(r));
}
void receiver::start_close(amqp_error why, detail::reply_ptr<> r) const
{
    if (auto const unfit = detail::refusal(detail::prepare_to_send(why)))
        return detail::refuse(*core_->completions(), std::move(r), unfit);
    detail::warn_if_unsent(why, core_->core().container(), "receiver::close()");
    auto end = [link = core_, why](detail::reply_ptr<> done) {
        link->start_close(why, std::move(done));
    };
    auto const kind = why.empty() ? close_kind::graceful : close_kind::with_error;
    close_link(*core_, core_->timeout(), kind, std::move(end), std::move(r));
}

void receiver::start_unsubscribe(detail::reply_ptr<> r) const
{
    auto end = [link = core_](detail::reply_ptr<> done) {
        link->end().place().announce_end();
        link->start_unsubscribe(std::move(done));
    };
    close_link(*core_, core_->timeout(), close_kind::graceful, std::move(end), std::move(r));
}
void receiver::unsubscribe() const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_unsubscribe(std::move(r)); });
}

void receiver::start_stop(milliseconds timeout, detail::reply_ptr<> r) const
{
    auto const& handlers = *core_->handlers();
    auto const running = handlers.inspect(detail::gate::code::handler, std::this_thread::get_id());
    if (running.excepted > 0 || handlers.runs_a_coroutine_here()
        || (running.here > 0 && r->blocks()))
        core_->end().on_stop_that_blocks_handler();
    auto end = [link = core_, timeout](detail::reply_ptr<> done) {
        link->start_stop(timeout, std::move(done));
    };
    close_link(*core_, timeout, close_kind::stop, std::move(end), std::move(r));
}
void receiver::stop(any_duration timeout) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_stop(timeout, std::move(r)); });
}

std::vector<delivery> receiver::receive_batch(std::size_t count_max, any_duration timeout) const
{
    return detail::wait_for<std::vector<delivery>>(
        [&](auto r) { start_batch(count_max, timeout, std::move(r)); });
}

void receiver::start_batch(std::size_t count_max, milliseconds timeout,
                           detail::reply_ptr<std::vector<delivery>> r) const
{
    if (count_max == 0)
        return detail::refuse(*core_->completions(), std::move(r),
                              detail::refusal("count_max is 0"));
    if (r->blocks())
        core_->core().expect_reply();
    auto cancelling = detail::step_canceller::of(r.get(), true);
    auto fill = [link = core_->self(), count_max,
                 r = std::move(r)](std::error_code code, failure_ptr why, delivery next) mutable {
        std::vector<delivery> batch;
        while (next) {
            net::detail::retry_allocation([&] { batch.push_back(std::move(next)); });
            next = batch.size() < count_max ? link->try_receive(true) : delivery{};
        }
        link->connection()->answer(*link->completions(), std::move(r), code, std::move(why),
                                   std::move(batch));
    };
    core_->start_receive(timeout,
                         detail::continue_with<delivery>(std::move(fill), std::move(cancelling)),
                         count_max);
}

delivery receiver::receive(any_duration timeout) const
{
    return detail::wait_for<delivery>(
        [&](detail::reply_ptr<delivery> r) { start_receive(timeout, std::move(r)); });
}

delivery receiver::receive_unless_empty(any_duration timeout) const
{
    return detail::wait_for<delivery>(
        [&](detail::reply_ptr<delivery> r) { start_unless_empty(timeout, std::move(r)); });
}

void receiver::drain() const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_drain(std::move(r)); });
}

void receiver::close() const { close({}); }

void receiver::close(amqp_error why) const
{
    detail::wait_for<>([&](detail::reply_ptr<> r) { start_close(std::move(why), std::move(r)); });
}

}  // namespace sluice::client
