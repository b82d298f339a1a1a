// A trial connection with retry_first_connect.
#include "tools/common/broker_wait.hpp"

#include "tools/common/closing.hpp"
#include "tools/common/interrupt.hpp"
#include "tools/common/safe_text.hpp"

#include <sluice/client/client.hpp>

#include <boost/asio/use_future.hpp>

#include <future>
#include <mutex>
#include <print>
#include <stdexcept>
#include <tuple>
#include <utility>

namespace sluice::tools {

void wait_for_broker(std::string const& container_id, std::string const& url,
                     client::connection_options options, std::function<bool()> const& is_late,
                     std::function<std::string(client::failure const&)> const& describe)
{
    std::mutex mutex;
    std::string last_failure;
    auto& retry = options.reconnect ? *options.reconnect : options.reconnect.emplace();
    retry.retry_first_connect = true;
    retry.max_delay = client::milliseconds{500};
    retry.on_failure = [&](client::failed_attempt const& attempt) {
        std::lock_guard const lock{mutex};
        if (std::exchange(last_failure, safe_text(describe(*attempt.why))).empty()
            && attempt.next_delay)
            std::print(stderr, "sluice: waiting for the broker: {}\n", last_failure);
    };

    interrupt stop;
    client::container trial{{.id = container_id, .log_threshold = client::log_level::off}};
    auto connecting = trial.async_connect(url, std::move(options), boost::asio::use_future);
    while (connecting.wait_for(glance) != std::future_status::ready && !stop.requested()) {
        std::lock_guard const lock{mutex};
        if (is_late())
            throw std::runtime_error{"no connection within --timeout: "
                                     + (last_failure.empty() ? "no answer" : last_failure)};
    }
    if (!stop.requested()) {
        auto connection = connecting.get();
        try {
            std::ignore = close_within_patience(connection, stop);
        } catch (boost::system::system_error const&) {
            // The command's own connection reports a refusal that follows the broker's open.
        }
    }
    if (stop.requested())
        throw std::runtime_error{"interrupted while waiting for the broker"};
}

}  // namespace sluice::tools
