// However a consumer holds and settles deliveries, its peer has credit while the window has room.
#include "support/engine_peer.hpp"
#include "support/steps.hpp"

#include <gtest/gtest.h>
#include <rapidcheck.h>

#include <set>
#include <vector>

namespace sluice::prop::credit_progress_test {
namespace {

/// A sender with an endless queue that knows only the flows it has read. [2.6.7]
class credit_model {
public:
    explicit credit_model(std::uint32_t window) : window_{window}, limit_{window}
    {
        transcript::given("a receiver (->) with a credit window of ", window);
        tuning tuned{some_tuning()};
        auto session = tuned(e::session_options{});
        session.incoming_window = 2048;  // This sender pays no attention to the session's window.
        auto const properties = tuned.properties();
        peer_.open({.container_id = "peer", .properties = {properties}});
        peer_.open_session(session);
        peer_.open_receiver(tuned(test::link_named("R", window), role::receiver));
    }

    void send(bool settled, bool aborted)
    {
        if (sent_ == limit_)
            return;
        auto t = test::engine_peer::first_frame(sent_++);
        t.settled = settled;
        t.aborted = aborted;
        transcript::step("the peer sends");
        if (transcript::is_recording())
            transcript::frames(1, test::frame_of(t, "x"));
        peer_.send(t, "x");
    }
    void settle(std::size_t choice)
    {
        auto& held = peer_.deliveries;
        if (held.empty())
            return;
        auto const at = held.begin() + static_cast<std::ptrdiff_t>(choice % held.size());
        transcript::step("settle delivery ", (*at)->id().value());
        RC_ASSERT(!(*at)->link().settle(**at));
        excluded_.erase(*at);
        held.erase(at);
    }
    void exclude(std::size_t choice)
    {
        if (peer_.deliveries.empty())
            return;
        auto* const d = peer_.deliveries[choice % peer_.deliveries.size()];
        transcript::step("exclude delivery ", d->id().value(), " from the window");
        d->link().exclude_from_window(*d);
        excluded_.insert(d);
    }
    /// @returns whether the sender had run dry while more than half of the window was held
    bool read_flows_and_check()
    {
        auto const was_dry = sent_ == limit_;
        auto const held = peer_.deliveries.size() - excluded_.size();
        auto const exceeds_window = [&] { return held + (limit_ - sent_) > window_; };
        auto const* const too_much = "the credit and the held deliveries exceed the window";
        transcript::step("write everything");
        for (auto const& frame : peer_.frames()) {
            transcript::frames(0, frame.octets);
            auto body = bytes_view{frame.octets}.subspan(frame_header_size);
            if (flow f; !decode(body, f) && f.link_credit)
                limit_ = f.delivery_count->value() + *f.link_credit;
            if (exceeds_window())
                transcript::blame_last_frame(too_much);
        }
        if (exceeds_window())
            RC_FAIL(too_much);
        RC_ASSERT(limit_ > sent_ || held == window_);
        return was_dry && held < window_ && held > (window_ + 1) / 2;
    }

private:
    test::engine_peer peer_;
    std::set<engine::incoming_delivery const*> excluded_;
    std::uint32_t window_;
    std::uint32_t limit_;
    std::uint32_t sent_ = 0;
};

TEST(CreditProgress, ThePeerHasCreditWheneverTheWindowHasRoom)
{
    shares met;
    for_all(met, [&] {
        credit_model link{*rc::gen::resize(100, rc::gen::inRange(1U, 20U))};
        auto hard = false;
        for (auto const step :
             *rc::gen::resize(300, rc::gen::arbitrary<std::vector<std::uint8_t>>())) {
            auto const choice = step / 8U;
            if (step % 8 < 4)
                link.send(choice % 4 == 1, choice % 16 == 2);
            else if (step % 8 < 6)
                link.settle(choice);
            else if (step % 32 == 6)
                link.exclude(choice / 4);
            else
                hard = link.read_flows_and_check() || hard;
        }
        link.read_flows_and_check();
        met.met("no credit with more than half of the window held", hard);
    });
    met.expect_each(30);
}

}  // namespace
}  // namespace sluice::prop::credit_progress_test
