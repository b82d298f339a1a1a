#include "tools/probe/client_verdict.hpp"

#include <format>

namespace sluice::tools::probe {
namespace {

/// Inconclusive if no check is broken.
outcome not_passed(own_check const* broken, std::string const& text, sequence_diagram diagram = {})
{
    outcome out{.otherwise = verdict::inconclusive, .note = text};
    if (broken != nullptr)
        out.faults.push_back(fault_of(*broken, text, std::move(diagram)));
    return out;
}

}  // namespace

outcome judge_ending(std::string_view what, amqp_error const& why, bool by_client)
{
    if (why.empty())
        return by_client || what != "connection"
                   ? outcome{}
                   : not_passed(&checks::lost, "the connection was lost without a close frame");
    // An application may give any other condition as a reason of its own.
    auto const blames = blames_frames(why.condition);
    return not_passed(!blames     ? nullptr
                      : by_client ? &checks::refused
                                  : &checks::illegal,
                      std::format("the {} ended the {} with {}", by_client ? "client" : "probe",
                                  what, peer_error_text(why.view())));
}

outcome judge_silence(client_silence const& silence)
{
    auto const report = [&](own_check const* broken, std::string_view detail) {
        return not_passed(
            silence.seconds >= client_silence::long_seconds ? broken : nullptr,
            std::format("the client was silent for {:.1f} s {}", silence.seconds, detail),
            silence.diagram);
    };
    if (silence.mid_delivery)
        return report(&checks::partial, "in the middle of a delivery");
    if (!silence.answered_close)
        return report(&checks::answer, "and did not answer a close");
    if (silence.resumed)
        return report(nullptr, "although it had credit, and went on when it got more");
    if (silence.unsettled > 0)
        return report(nullptr, std::format("with {} deliveries unsettled", silence.unsettled));
    return {};
}

}  // namespace sluice::tools::probe
