// Joins a failed delivery with the exception that has destroyed it.
#include "client/driver/receiving/failure_log.hpp"

#include "client/driver/receiver_core.hpp"

namespace sluice::client::detail {
namespace {

constinit thread_local failure_log* log_of_handler = nullptr;

}  // namespace

failure_log::failure_log(receiver_core& link) noexcept
    : link_{link}, outer_{std::exchange(log_of_handler, this)}
{
}

failure_log::~failure_log() { log_of_handler = outer_; }

[[gnu::noinline]] void failure_log::on_failure(delivery_core& d) noexcept
try {
    auto const failures = d.local_failures.fetch_add(1, std::memory_order_relaxed) + 1;
    if (d.on_drop == delivery_core::backoff::never)  // The library itself held it.
        return;
    failed_try now{.failures = failures};
    if (is_reported(failures)) {
        now.label = d.label();
        now.tries = d.attempts();
    }
    auto* const handler = log_of_handler;
    if (handler && &handler->link_ == d.link.get() && !handler->pending_) {
        handler->pending_ = std::move(now);
        return;
    }
    failure_log alone{*d.link};
    alone.pending_ = std::move(now);
    alone.write(false);
} catch (std::bad_alloc const&) {  // The message is retried without a line.
    return;
}

void failure_log::on_exception() noexcept
{
    set_exception_is_logged(pending_.has_value());
    if (pending_)
        write(true);
}

[[gnu::noinline]] void failure_log::write(bool has_thrown) noexcept
try {
    auto const failed = *std::exchange(pending_, std::nullopt);
    if (!is_reported(failed.failures))
        return;
    auto const cause = has_thrown ? "the handler " + what_was_thrown()
                                  : std::string{"an exception destroyed its delivery"};
    link_.log().on_failure({.label = failed.label,
                            .failures = failed.failures,
                            .tries = failed.tries,
                            .cause = cause,
                            .level = has_thrown ? log_level::error : log_level::warning},
                           read_clock());
} catch (std::bad_alloc const&) {
    return;
}

}  // namespace sluice::client::detail
