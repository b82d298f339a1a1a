// Finds the cause of a responder's end, and publishes it.
#include "client/api/responder_status.hpp"

#include "client/driver/link_core.hpp"
#include "net/memory_shortage.hpp"

namespace sluice::client::detail {

responder_status::responder_status(link_core& requests)
    : requests_{requests.weak_from_this()},
      completions_{requests.completions()},
      closed_{make_failure(sluice::error::closed_locally,
                           requests.refers_to() + " closed by this side")}
{
}

failure_ptr responder_status::fail(failure_ptr why)
{
    auto const link = requests_.lock();
    auto of_link = link ? link->failure() : nullptr;
    std::lock_guard const lock{mutex_};
    if (!cause_)
        cause_ = std::move(of_link ? of_link : why);
    return cause_;
}

/// The link has no cause yet if its last handle is gone, or its session or connection is closing.
void responder_status::on_handler_gone() noexcept
{
    auto const why = fail(closed_);
    has_ended_ = true;
    net::detail::retry_or_terminate("ending a responder", [&] { ends_.publish(why); });
    net::detail::retry_or_terminate("ending a responder", [&] { ends_.close(why); });
}

std::shared_ptr<notice_channel<failure_ptr>> responder_status::ends()
{
    auto made = ends_.subscribe(completions_, 1);
    return has_ended_ ? ended_channel(completions_, error()) : made;
}

}  // namespace sluice::client::detail
