// Slices of message handlers.
#include "client/driver/session_handlers.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {

owned_reply session_handlers::entry::for_queue(std::shared_ptr<receiver_core> receiver,
                                               std::shared_ptr<handler_lane> lane) noexcept
{
    receiver_ = std::move(receiver);
    runs_in_ = lane.get();
    queued_in_ = std::move(lane);
    followed = false;
    return owned_reply{this};
}

void session_handlers::entry::run()
{
    auto const lane = std::move(queued_in_);
    auto const& session = receiver_->session();
    auto const all =
        lane ? self_ptr{lane, &lane->handlers} : self_ptr{session, &session->message_handlers()};
    all->queue_ = lane ? lane->queue.get() : session->completions().get();
    all->order_.add(*this, receiver_->next_for_handler());
    if (!followed)
        all->run_slice(all);
}

void session_handlers::entry::discard() noexcept
{
    queued_in_.reset();
    receiver_.reset();  // It may own this.
}

void session_handlers::run()
{
    auto const self = std::exchange(queued_, nullptr);
    if (!order_.empty())
        run_slice(self);
}

void session_handlers::discard() noexcept
{
    auto const self = std::exchange(queued_, nullptr);
    order_.clear([](handler_order::link* l) { static_cast<entry*>(l)->discard(); });
}

void session_handlers::run_slice(self_ptr const& self)
{
    handler_slice slice;
    order_.begin_slice();
    try {
        while (!slice.is_over()) {
            auto const chosen = order_.take();
            if (!chosen)
                break;
            run_link(*chosen, slice);
        }
    } catch (...) {
        end_slice(self, true);
        throw;
    }
    end_slice(self, slice.is_out_of_time());
}

void session_handlers::run_link(handler_order::choice const& chosen, handler_slice& slice)
{
    auto& of = static_cast<entry&>(chosen.whose);
    // Once the inbox is found empty, another thread may queue the entry again.
    auto receiver = std::move(of.receiver_);
    auto const put_back = [&](delivery_number next) {
        of.receiver_ = std::move(receiver);
        order_.put_back(of, next);
    };
    try {
        if (auto const next = receiver->dispatch(slice, chosen.until))
            put_back(*next);
    } catch (...) {
        put_back(receiver->next_for_handler());
        throw;
    }
}

void session_handlers::end_slice(self_ptr const& self, bool out_of_time)
{
    order_.end_slice(out_of_time);
    if (order_.empty() || queued_)
        return;
    queued_ = self;
    queue_->push(owned_reply{this});
}

}  // namespace sluice::client::detail
