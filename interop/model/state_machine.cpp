// Random sequences of calls on the public client, against a real broker. RC_PARAMS sets the number
// of cases, their length (max_size) and the seed.
#include "application.hpp"

#include <rapidcheck.h>
#include <rapidcheck/state.h>

#include <array>
#include <exception>
#include <iostream>
#include <memory>
#include <optional>
#include <ostream>
#include <vector>

namespace sluice::test::broker_model::state_machine {
namespace {

/// Decides which steps are possible. What must arrive depends on the results of earlier steps, so
/// the application's message_ledger keeps that.
struct model {
    bool reconnects = false;
    bool has_transactions = false;
    bool streaming = false;
    /// Steps that return messages to the broker, which drops a message that returns too often.
    int returns = 0;
};

enum class need { nothing, stream, no_stream, transactions, reconnect };

/// The two arguments of a step. Each step uses those that it needs.
struct arguments {
    std::size_t size = 0;
    std::uint32_t count = 0;
};

struct step_kind {
    char const* name = "";
    std::size_t weight = 1;
    need needs = need::nothing;
    bool returns = false;
    void (*run)(application&, arguments) = nullptr;
};

template <send_mode Mode>
void send(application& a, arguments x)
{
    a.send(x.size, Mode);
}
template <stream_end How>
void end_stream(application& a, arguments)
{
    a.end_stream(How);
}
template <settlement How>
void settle(application& a, arguments)
{
    a.settle(How);
}
template <credit_change How>
void credit(application& a, arguments x)
{
    a.change_credit(How, x.count);
}
template <bool Commit>
void transact(application& a, arguments x)
{
    a.transact(x.size, Commit);
}
template <bool HalfOpen>
void cut(application& a, arguments)
{
    a.cut(HalfOpen);
}
template <bool Graceful>
void reopen_receiver(application& a, arguments)
{
    a.reopen_receiver(Graceful);
}
void begin_stream(application& a, arguments x) { a.begin_stream(x.size); }

constexpr auto always = need::nothing;
constexpr std::array kinds{
    step_kind{"send", 24, always, false, send<send_mode::plain>},
    step_kind{"send presettled", 3, always, false, send<send_mode::presettled>},
    step_kind{"send and cancel", 3, always, false, send<send_mode::cancelled>},
    step_kind{"send and time out", 3, always, false, send<send_mode::timed_out>},
    step_kind{"begin stream", 8, need::no_stream, false, begin_stream},
    step_kind{"finish stream", 12, need::stream, false, end_stream<stream_end::finish>},
    step_kind{"abort stream", 12, need::stream, false, end_stream<stream_end::abort>},
    step_kind{"destroy stream", 6, need::stream, false, end_stream<stream_end::destroy>},
    step_kind{"commit", 3, need::transactions, false, transact<true>},
    step_kind{"roll back", 3, need::transactions, true, transact<false>},
    step_kind{"receive", 6, always, false, [](application& a, arguments) { a.receive(); }},
    step_kind{"accept", 4, always, false, settle<settlement::accept>},
    step_kind{"forward", 6, always, false, settle<settlement::forward>},
    step_kind{"release", 2, always, true, settle<settlement::release>},
    step_kind{"modify", 2, always, true, settle<settlement::modify>},
    step_kind{"reject", 5, always, true, settle<settlement::reject>},
    step_kind{"drop", 1, always, true, settle<settlement::drop>},
    step_kind{"set credit window", 2, always, false, credit<credit_change::window>},
    step_kind{"set credit", 4, always, false, credit<credit_change::set>},
    step_kind{"add credit", 2, always, false, credit<credit_change::add>},
    step_kind{"echo", 1, always, false, credit<credit_change::echo>},
    step_kind{"drain", 6, always, false, [](application& a, arguments x) { a.drain(x.count); }},
    step_kind{"consume", 4, need::no_stream, true,
              [](application& a, arguments x) { a.consume(1 + x.size % 3, x.count); }},
    step_kind{"refused open", 2, always, false,
              [](application& a, arguments x) { a.open_refused(x.count % 2 == 0); }},
    step_kind{"deleted queue", 1, always, false,
              [](application& a, arguments) { a.use_deleted_queue(); }},
    step_kind{"cut", 4, need::reconnect, true, cut<false>},
    step_kind{"half-open", 2, need::reconnect, true, cut<true>},
    step_kind{"reopen sender", 1, need::no_stream, false,
              [](application& a, arguments) { a.reopen_sender(); }},
    step_kind{"close and reopen receiver", 2, always, true, reopen_receiver<false>},
    step_kind{"stop and reopen receiver", 1, always, true, reopen_receiver<true>},
    step_kind{"reopen connection", 1, need::no_stream, true,
              [](application& a, arguments) { a.reopen_connection(); }},
};

bool is_possible(step_kind const& kind, model const& m)
{
    constexpr int returns_max = 5;  // ActiveMQ Classic redelivers six times
    if (kind.returns && m.returns >= returns_max)
        return false;
    switch (kind.needs) {
    case need::nothing: return true;
    case need::stream: return m.streaming;
    case need::no_stream: return !m.streaming;
    case need::transactions: return m.has_transactions && !m.streaming;
    case need::reconnect: return m.reconnects;
    }
    return false;
}

class step final : public rc::state::Command<model, application> {
public:
    explicit step(model const& m)
    {
        std::vector<std::size_t> choices;
        for (std::size_t i = 0; i < kinds.size(); ++i)
            choices.insert(choices.end(), is_possible(kinds[i], m) ? kinds[i].weight : 0, i);
        kind_ = &kinds[*rc::gen::elementOf(choices)];
        // From empty to several frames of the largest size, and around the frame sizes.
        arguments_.size = *rc::gen::weightedElement<std::size_t>({{2, 0},
                                                                  {4, 20},
                                                                  {2, 400},
                                                                  {2, 900},
                                                                  {6, 3'000},
                                                                  {3, 20'000},
                                                                  {1, 65'400},
                                                                  {1, 200'000}});
        if (arguments_.size > 0)
            arguments_.size += *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, 128));
        arguments_.count = *rc::gen::element(0u, 0u, 1u, 2u, 3u, 100u);
    }

    void checkPreconditions(model const& m) const override { RC_PRE(is_possible(*kind_, m)); }
    void apply(model& m) const override
    {
        m.streaming = kind_->run == begin_stream || (m.streaming && kind_->needs != need::stream);
        m.returns += kind_->returns ? 1 : 0;
    }
    void run(model const&, application& a) const override
    {
        RC_LOG() << kind_->name << '\n';
        kind_->run(a, arguments_);
    }
    void show(std::ostream& out) const override
    {
        out << kind_->name << " (size " << arguments_.size << ", count " << arguments_.count << ")";
    }

private:
    step_kind const* kind_ = nullptr;
    arguments arguments_;
};

settings any_settings()
{
    using rc::gen::element;
    auto const window = *element(0u, 1u, 2u, 3u, 64u).as("incoming_window, or 0 for unset");
    return {.incoming_window = window == 0 ? std::nullopt : std::optional{window},
            .max_frame_size = *element(65536u, 512u, 1024u, 4096u).as("max_frame_size"),
            .outgoing_frame_max = *element(65536u, 512u, 4096u).as("outgoing_frame_max"),
            .first_id = *element(0u, 0xffff'fffdu, 0x7fff'fffdu).as("first_id"),
            .buffered_bytes_max = *element(8u << 20, 1u, 4096u).as("buffered_bytes_max"),
            .credit_window = *element(100u, 0u, 0u, 1u, 3u).as("credit_window"),
            .reconnect = *element(false, true).as("reconnect")};
}

/// @param restarts the broker once in each case, between two steps
bool holds_on(broker const& peer, bool restarts = false)
{
    // A queue costs more than a case, so cases share them. One that fails may leave anything.
    std::optional<queues> reusable;
    return rc::check([&] {
        auto options = any_settings();
        options.reconnect |= restarts;
        options.durable = restarts;
        model const start{.reconnects = options.reconnect,
                          .has_transactions = peer.has_transactions(),
                          .returns = restarts ? 1 : 0};
        auto const any_steps = rc::state::gen::commands(start, [](model const& m) {
            return rc::gen::exec([m]() -> std::shared_ptr<step::CommandType const> {
                return std::make_shared<step>(m);
            });
        });
        // A restart is slow, so there are few cases, and even the first must be long.
        auto const steps = restarts
                               ? *rc::gen::suchThat(rc::gen::resize(40, any_steps),
                                                    [](auto const& s) { return s.size() >= 20; })
                               : *any_steps;
        auto const used = reusable ? *reusable : queues{peer.make_queue(), peer.make_queue()};
        reusable.reset();
        try {
            application a{peer, used, options};
            auto state = start;
            for (std::size_t i = 0; i < steps.size(); ++i) {
                if (restarts && i == steps.size() / 2)
                    a.restart_broker();
                steps[i]->run(state, a);
                steps[i]->apply(state);
            }
            a.finish();
        } catch (std::exception const& e) {
            // RapidCheck reports what a second run does, and a race may not repeat.
            std::cerr << "A case failed: " << e.what() << '\n';
            throw;
        }
        reusable = used;
    });
}

TEST(AnyBrokerModel, HoldsForRandomCalls) { EXPECT_TRUE(holds_on(broker{})); }

TEST(RestartModel, HoldsAcrossAnOrderlyRestart) { EXPECT_TRUE(holds_on(broker{}, true)); }

TEST(RabbitMq4Model, HoldsForRandomCallsOnQuorumQueues)
{
    EXPECT_TRUE(holds_on(broker{rabbitmq::queue_type::quorum}));
}

}  // namespace
}  // namespace sluice::test::broker_model::state_machine
