// Runs scripts against one broker, confirms what they find and shrinks it.
#pragma once

#include "tools/probe/broker_connection.hpp"
#include "tools/probe/script.hpp"

#include <functional>
#include <set>
#include <string>

namespace sluice::tools::probe {

/// Runs a script with a given timeout.
using script_runner = std::function<outcome(script const&, milliseconds)>;

/// One connection at a time. Leaves a named address empty between scripts.
class broker_runner {
public:
    /// @throws cannot_probe if the broker or the address cannot be used
    explicit broker_runner(broker_target target);

    outcome run(script const& plan, milliseconds timeout);
    std::string const& product() const noexcept { return product_; }

private:
    void purge();

    broker_target target_;
    std::string token_;
    std::string product_;
    std::uint64_t runs_ = 0;
};

class campaign {
public:
    /// The time that one fault may take to shrink.
    static constexpr std::chrono::seconds shrink_time_max{15};

    campaign(script_runner run, milliseconds timeout, std::set<std::string> ignored,
             std::function<bool()> interrupted)
        : run_{std::move(run)},
          timeout_{timeout},
          ignored_{std::move(ignored)},
          interrupted_{std::move(interrupted)}
    {
    }

    /// A fault that the frames alone do not prove is kept only if a more patient replay shows it.
    outcome judge(script const& plan);
    /// The same fault with the smallest script that was found to show it.
    fault shrink(fault const& found);

private:
    script_runner run_;
    milliseconds timeout_;
    std::set<std::string> ignored_;
    std::function<bool()> interrupted_;
};

}  // namespace sluice::tools::probe
