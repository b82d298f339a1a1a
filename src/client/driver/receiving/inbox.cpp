// The inbox's operations, each under its lock.
#include "client/driver/receiving/inbox.hpp"

namespace sluice::client::detail {

void inbox::subtract(delivery_core const& d) noexcept
{
    --level_.count;
    level_.bytes -= d.body.size();
    if (total_)
        *total_ -= d.body.size();
}

inbox::taken inbox::pop() noexcept
{
    taken out{deliveries_.pop()};
    subtract(*out.delivery);
    out.needs_refill = level_.count <= refill_at_ && std::exchange(more_waits_, false);
    return out;
}

bool inbox::needs_backlog(std::size_t wanted) const noexcept
{
    return has_backlog_ && level_.count < wanted && !handler_ && !closed_;
}

bool inbox::lacks(std::size_t wanted) const
{
    std::lock_guard const lock{mutex_};
    return needs_backlog(wanted);
}

inbox::refusal inbox::why_not() const noexcept
{
    if (handler_)
        return refusal::has_handler;
    if (closed_)
        return deliveries_.empty() ? refusal::closed : refusal::none;
    if (in_line_ > 0)
        return refusal::in_line;
    return needs_backlog(1) && !calls_wait_ ? refusal::backlog : refusal::none;
}

inbox::taken inbox::take(refusal& why)
{
    std::lock_guard const lock{mutex_};
    why = why_not();
    return why != refusal::none || deliveries_.empty() || calls_wait_ ? taken{} : pop();
}

inbox::taken inbox::take_first(refusal& why, std::size_t count_max)
{
    std::lock_guard const lock{mutex_};
    why = count_max > 1 && needs_backlog(count_max) ? refusal::in_line : why_not();
    if (why == refusal::in_line)
        ++in_line_;
    return why != refusal::none || deliveries_.empty() || calls_wait_ ? taken{} : pop();
}

void inbox::leave_line()
{
    std::lock_guard const lock{mutex_};
    --in_line_;
}

inbox::taken inbox::take_more()
{
    std::lock_guard const lock{mutex_};
    return handler_ || deliveries_.empty() || calls_wait_ ? taken{} : pop();
}

bool inbox::swap_handler(handler& next, std::shared_ptr<handler_lane> lane)
{
    std::lock_guard const lock{mutex_};
    if (next && closed_ && deliveries_.empty())
        return false;
    handler_.swap(next);
    lane_.swap(lane);
    return handler_ && !deliveries_.empty() && !calls_wait_ && !std::exchange(dispatching_, true);
}

std::shared_ptr<handler_lane> inbox::lane() const
{
    std::lock_guard const lock{mutex_};
    return lane_;
}

std::optional<inbox::taken> inbox::take_for_handler(handler& current, handler& replaced,
                                                    bool may_take, handler_lane const* here)
{
    std::lock_guard const lock{mutex_};
    if (current != handler_)
        replaced = std::exchange(current, handler_);
    if (current && !deliveries_.empty()) {
        if (lane_.get() != here) [[unlikely]]
            return taken{.changes_lane = true};
        auto out = may_take ? pop() : taken{};
        out.has_next = !deliveries_.empty();
        if (out.has_next)
            out.next = deliveries_.peek()->id;
        return out;
    }
    dispatching_ = false;
    if (closed_)
        handler_.reset();  // `current` keeps it
    return std::nullopt;
}

delivery_number inbox::oldest()
{
    std::lock_guard const lock{mutex_};
    return deliveries_.empty() ? delivery_number{} : deliveries_.front()->id;
}

inbox::handler inbox::stop_dispatch()
{
    std::lock_guard const lock{mutex_};
    dispatching_ = false;
    return std::move(handler_);
}

handover_list<delivery_ref> inbox::clear(handler& dropped)
{
    std::lock_guard const lock{mutex_};
    if (total_)
        *total_ -= level_.bytes;
    level_ = {};
    dropped.swap(handler_);
    return std::move(deliveries_);
}

inbox::level inbox::filled() const
{
    std::lock_guard const lock{mutex_};
    return level_;
}

std::size_t inbox::add(handover_list<delivery_ref>& deliveries, level added, bool has_backlog,
                       bool more_waits, std::size_t notify_after)
{
    std::lock_guard const lock{mutex_};
    deliveries_.splice(deliveries);
    level_.count += added.count;
    level_.bytes += added.bytes;
    has_backlog_ = has_backlog;
    more_waits_ = more_waits || notify_after > 0;
    refill_at_ = more_waits ? half_full_ : 0;
    if (notify_after > 0)
        refill_at_ = std::max(refill_at_, level_.count - std::min(level_.count, notify_after));
    return level_.count;
}

void inbox::put_back(delivery_ref d)
{
    std::lock_guard const lock{mutex_};
    ++level_.count;
    level_.bytes += d->body.size();
    if (total_)
        *total_ += d->body.size();
    deliveries_.push(std::move(d));
}

void inbox::forget_backlog()
{
    std::lock_guard const lock{mutex_};
    has_backlog_ = false;
}

void inbox::set_calls_wait(bool waiting)
{
    std::lock_guard const lock{mutex_};
    calls_wait_ = waiting;
}

inbox::taken inbox::take_for_call()
{
    std::lock_guard const lock{mutex_};
    return deliveries_.empty() ? taken{} : pop();
}

std::size_t inbox::claim_dispatch()
{
    std::lock_guard const lock{mutex_};
    return handler_ && !deliveries_.empty() && !std::exchange(dispatching_, true) ? level_.count
                                                                                  : 0;
}

bool inbox::has_handler() const
{
    std::lock_guard const lock{mutex_};
    return handler_ != nullptr;
}

inbox::handler inbox::close()
{
    std::lock_guard const lock{mutex_};
    closed_ = true;
    calls_wait_ = false;
    return deliveries_.empty() ? std::move(handler_) : nullptr;
}

void inbox::count_in(std::atomic<std::size_t>& total)
{
    std::lock_guard const lock{mutex_};
    if (!std::exchange(total_, &total))
        total += level_.bytes;
}

}  // namespace sluice::client::detail
