// Which further link failures are retried, and after what delay.
#include "azure/link_retries.hpp"

#include "azure/values.hpp"
#include "codec/ascii_case.hpp"
#include "io/backoff.hpp"

#include <sluice/client/reconnect.hpp>
#include <sluice/net/never.hpp>

#include <algorithm>
#include <optional>

namespace sluice::azure::detail {
namespace {

/// The refusal of an attach may arrive after the reply to a token that was put later.
constexpr std::chrono::seconds late_refusal_max{5};

std::optional<std::chrono::milliseconds> delay_after(client::failed_attempt const& attempt,
                                                     client::reconnect_options const& o)
{
    io::backoff const delays{.first = o.initial_delay,
                             .max = std::min(o.max_delay, net::never),
                             .factor = o.factor,
                             .jitter = o.jitter};
    auto const delay = delays.delay(attempt.number - 1);
    if ((o.max_attempts != 0 && attempt.number > o.max_attempts)
        || attempt.elapsed + delay > o.give_up_after)
        return std::nullopt;
    return delay;
}

/// Microsoft's .NET clients take any other `amqp:not-found` for a communication problem.
bool names_missing_entity(amqp_error const& why)
{
    auto const text = lower_case(why.description);
    return text.find("could not be found") != text.npos
           || text.find("status-code: 404") != text.npos;
}

}  // namespace

std::shared_ptr<link_retries> link_retries::install(client::connection_options& options)
{
    auto made = std::make_shared<link_retries>();
    if (!options.reconnect)
        return made;
    options.reconnect->policy = [made, given = *options.reconnect](client::failed_attempt attempt) {
        if (attempt.is_link && !attempt.next_delay && made->is_temporary(attempt))
            attempt.next_delay = delay_after(attempt, given);
        return given.policy ? given.policy(attempt) : attempt.next_delay;
    };
    return made;
}

void link_retries::begin_renewal(std::string const& path)
{
    std::lock_guard const lock{mutex_};
    excused_until_[path] = clock::time_point::max();
}

void link_retries::end_renewal(std::string const& path, bool accepted)
{
    std::lock_guard const lock{mutex_};
    if (!accepted)
        excused_until_.erase(path);
    else if (auto const found = excused_until_.find(path); found != excused_until_.end())
        found->second = clock::now() + late_refusal_max;
}

bool link_retries::is_temporary(client::failed_attempt const& attempt) const
{
    auto const& why = attempt.why->error;
    if (why.condition == condition::not_found)
        return !names_missing_entity(why);
    if (why.condition != condition::unauthorized_access
        && why.condition != "com.microsoft:auth-failed")
        return why.empty();
    std::lock_guard const lock{mutex_};
    return std::ranges::any_of(excused_until_, [&](auto const& entry) {
        return (attempt.address + '/').starts_with(entry.first + '/')
               && clock::now() < entry.second;
    });
}

}  // namespace sluice::azure::detail
