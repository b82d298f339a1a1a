#include "tools/probe/broker_runner.hpp"

#include "tools/probe/script_run.hpp"
#include "tools/probe/stop_signals.hpp"

#include <format>

namespace sluice::tools::probe {
namespace {

using purpose = conversation::purpose;

/// The silence after which a queue counts as empty.
constexpr milliseconds empty_silence{500};
/// More than one script can send. It ends a sweep of a node that delivers without end.
constexpr std::uint64_t sweep_max = 1'000'000;

/// One at a time, to touch at most one foreign message.
bool receive_one(conversation& broker, milliseconds silence)
{
    auto const before = broker.arrivals();
    broker.receiver().set_credit(1);
    return before < sweep_max && broker.wait([&] { return broker.arrivals() != before; }, silence);
}

void stop_if_requested()
{
    if (stop_signals::requested())
        throw cannot_probe{"interrupted"};
}

}  // namespace

void broker_runner::admit(std::function<address_facts(std::string const&)> const& look_up)
{
    if (target_.address.empty())
        return visit(purpose::inspect, [](conversation&) {});
    // No link yet: a receiver that comes and goes would delete an auto-delete queue.
    script const defaults;
    conversation greeting{target_, defaults, {token_, ++runs_}, purpose::inspect};
    product_ = greeting.wire().peer_product();
    greeting.close(long_timeout_);
    // Otherwise Artemis creates a topic for a new address.
    if (target_.capabilities.empty() && product_.find("artemis") != std::string::npos)
        target_.capabilities = {"queue"};
    auto const facts = look_up(product_);
    may_drop_ = facts.may_drop;
    if (!facts.spelling.empty())
        target_.address = facts.spelling;
    // RabbitMQ cannot browse, and a delivery counts towards a quorum queue's delivery limit.
    if (!product_.starts_with("RabbitMQ") && facts.consumers == 0)
        visit(purpose::browse, [](conversation& broker) { receive_one(broker, empty_silence); });
    refuse_on(facts);
    sweep();
    send_trial_message();
    if (sweep() > 0) {
        left_ = 1;
        refuse_on({.copies = true});
    }
}

outcome broker_runner::run(script const& plan, run_limits const& limits)
{
    stop_if_requested();
    conversation broker{target_, plan, {token_, ++runs_}, purpose::test};
    auto result = script_run{broker, plan, limits}.execute();
    account_for(broker);
    try {
        auto const suspect = result.worst() > verdict::unsupported;
        if (!target_.address.empty() && (left_ > 0 || suspect))
            sweep();
        if (left_ > 0)  // a consumer may have come since the start
            send_trial_message();
    } catch (broker_unreachable& e) {
        e.after_script = true;
        throw;
    }
    stop_if_requested();
    if (may_drop_ && result.faults.size() == 1 && result.find(checks::missing.name) != nullptr)
        return {.otherwise = verdict::unsupported, .note = "the queue's limits may drop messages"};
    return result;
}

/// Runs `act` on a connection of its own, with the default settings. Nobody is blamed for a fault.
void broker_runner::visit(purpose why, std::function<void(conversation&)> const& act)
{
    script const defaults;
    conversation broker{target_, defaults, {token_, ++runs_}, why};
    product_ = broker.wire().peer_product();
    auto failed = false;
    try {
        broker.set_up();
        act(broker);
    } catch (conversation::stopped const&) {
        failed = true;
    }
    auto const note = broker.close(long_timeout_).note;
    if (why == purpose::browse && broker.arrivals() == 0)
        return;  // a broker need not support it
    account_for(broker);
    if (failed && target_.address.empty())
        throw cannot_probe{std::format(
            "cannot use a temporary node: {}; name an empty queue with --address", note)};
    if (failed)
        throw cannot_probe{std::format("cannot use the address '{}': {}", target_.address, note)};
}

void broker_runner::account_for(conversation const& closed)
{
    if (target_.address.empty())
        return;
    left_ = left_ - std::min(left_, closed.leftovers_taken()) + closed.left_behind();
    refuse_on(closed.seen());
}

void broker_runner::refuse_on(address_facts const& facts) const
{
    if (auto const why = refusal(facts))
        throw cannot_probe{
            std::format("the address '{}' {}. Name an empty queue that nobody else uses",
                        target_.address, *why)};
}

/// Takes back this process's messages. @returns their number
std::uint64_t broker_runner::sweep()
{
    std::uint64_t taken = 0;
    visit(purpose::inspect, [&](conversation& broker) {
        while (receive_one(broker, (taken < left_ ? 4 : 1) * empty_silence)) ++taken;
    });
    return taken;
}

/// The probe grants no credit at first, so that any other consumer gets the message. If it comes
/// back, nothing is left in front of it. If it comes back on two links, the node is a topic.
void broker_runner::send_trial_message()
{
    stop_if_requested();
    auto returned = false;
    visit(purpose::inspect, [&](conversation& broker) {
        auto* const second = broker.attach_second_receiver();
        auto const& trial = broker.send(0, 0);
        broker.wait([&] { return trial.resolved; }, 2 * empty_silence);
        broker.wait([] { return false; }, empty_silence / 2);
        if (second != nullptr && !second->over())
            second->set_credit(1);
        while (!returned && receive_one(broker, long_timeout_))
            returned = trial.is == sent_message::stage::arrived;
        receive_one(broker, empty_silence / 2);
    });
    refuse_on({.marker_lost = !returned});
    left_ = 0;
}

std::string broker_runner::leftovers_text() const
{
    if (left_ == 0)
        return {};
    return std::format(
        "{} of the probe's messages may be left in '{}'; their message-ids start with '{}'", left_,
        target_.address, token_);
}

}  // namespace sluice::tools::probe
