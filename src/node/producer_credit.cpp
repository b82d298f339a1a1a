// Applies a prefetch controller to a sender's link and session.
#include "node/producer_credit.hpp"

#include <chrono>

namespace sluice::node::detail {

/// The controller only sizes the window, and the engine renews the credit. The node stores each
/// message at once, so it counts as an application that always waits.
void producer_credit::update()
{
    if (!controller_)
        controller_ = std::make_unique<engine::prefetch_controller>(
            engine::prefetch_limits{.messages_min = window_});
    auto const now = std::chrono::steady_clock::now().time_since_epoch();
    controller_->update({.now = std::chrono::floor<std::chrono::microseconds>(now),
                         .arrived = arrived_,
                         .arrived_bytes = bytes_,
                         .credit = link_.credit(),
                         .waiting = true});
    if (controller_->window() <= window_)
        return;
    window_ = controller_->window();
    if (!options_.incoming_window)
        link_.reserve(window_, controller_->message_size());
    link_.set_credit_window(window_);
}

}  // namespace sluice::node::detail
