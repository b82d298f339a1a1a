// Runs scripts on one address, and keeps that address as it was found.
#pragma once

#include "tools/probe/campaign.hpp"
#include "tools/probe/conversation.hpp"

namespace sluice::tools::probe {

/// A script runs on a named address only after a trial message has come back from it. Every
/// message is taken back, or counted in leftovers_text().
class broker_runner {
public:
    broker_runner(broker_target target, milliseconds long_timeout)
        : target_{std::move(target)}, long_timeout_{long_timeout}
    {
    }

    /// @param look_up asks the management of the given product about the address
    /// @throws cannot_probe if the broker or the address cannot be used
    void admit(std::function<address_facts(std::string const&)> const& look_up);
    /// @throws cannot_probe, also after Ctrl-C
    outcome run(script const& plan, run_limits const& limits);

    std::string const& product() const noexcept { return product_; }
    /// A sentence about the messages that may be left; empty if there are none.
    std::string leftovers_text() const;

private:
    void visit(conversation::purpose why, std::function<void(conversation&)> const& act);
    void account_for(conversation const& closed);
    void refuse_on(address_facts const& facts) const;
    std::uint64_t sweep();
    void send_trial_message();

    broker_target target_;
    milliseconds long_timeout_;
    std::string token_ = random_token();
    std::string product_;
    std::uint64_t runs_ = 0;
    std::uint64_t left_ = 0;
    bool may_drop_ = false;
};

}  // namespace sluice::tools::probe
