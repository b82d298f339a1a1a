// The part that all back ends share: the lock, deadlines and completions.
#include "channel/backend.hpp"

#include <algorithm>

namespace sluice::channels::detail {

backend::backend(std::shared_ptr<io::io_thread> io,
                 std::shared_ptr<client::detail::completion_queue> completions,
                 port_settings settings)
    : io_{std::move(io)}, core_{settings}, completions_{std::move(completions)}
{
}

void backend::leave(std::unique_lock<std::mutex> lock)
{
    auto requests = core_.take_requests();
    auto const transmits = !requests.empty();
    if (transmits)
        transmit(std::move(requests));
    auto done = core_.take_finished();
    set_timer();
    lock.unlock();
    if (transmits)
        after_transmit();
    for (auto& d : done) d.to->finish(std::move(d.what));
}

void backend::set_timer()
{
    // A waiting timer would keep the I/O thread, and thus its container, from stopping.
    if (core_.ended()) {
        timer_.cancel();
        return;
    }
    auto const next = std::min(core_.next_time(), own_deadline());
    if (next >= armed_)
        return;
    armed_ = next;
    timer_.expires_at(next);
    timer_.async_wait([weak = weak_self()](boost::system::error_code ec) {
        if (auto const self = ec ? nullptr : weak.lock())
            self->on_time();
    });
}

void backend::on_time()
{
    with([this](port_core& core, time_point now) {
        if (armed_ <= now)
            armed_ = never;
        core.on_time(now);
    });
}

}  // namespace sluice::channels::detail
