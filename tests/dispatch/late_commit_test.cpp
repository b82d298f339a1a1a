// A commit without a confirmation says whether it can have taken effect.
#include "support/eventually.hpp"
#include "support/stalling_line.hpp"
#include "support/stand_in_coordinator.hpp"

#include <sluice/client/client.hpp>
#include <sluice/dispatch/transacted_session.hpp>
#include <sluice/node/node.hpp>

#include <gmock/gmock.h>

#include <atomic>
#include <future>

namespace sluice::test::late_commit_test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct LateCommit : testing::Test {
    client::connection connect(std::uint16_t to)
    {
        return container.connect("amqp://127.0.0.1:" + std::to_string(to));
    }
    std::string text_of_timeout()
    {
        try {
            work.commit(500ms);
        } catch (boost::system::system_error const& e) {
            EXPECT_EQ(e.code(), error::timed_out);
            return e.what();
        }
        return "committed";
    }

    node::node broker;
    std::uint16_t port = broker.listen("127.0.0.1", 0).value();
    stalling_line line{port, relay::origin::server};
    client::container container;
    client::session session = connect(line.port()).begin();
    client::sender out = session.open_sender("out");
    dispatch::transacted_session work{session};
};

TEST_F(LateCommit, ThatWasSentMayHaveTakenEffect)
{
    out.send("result", work.posting()).or_throw();
    line.set_stalled(true);
    EXPECT_THAT(text_of_timeout(), HasSubstr("was sent and may have taken effect"));
    line.set_stalled(false);
    EXPECT_EQ(connect(port).open_receiver("out").receive(30s).message().body_text(), "result");
}

TEST_F(LateCommit, ThatNeverStartedCanBeRepeated)
{
    session.open_sender("in").send("job").or_throw();
    std::promise<void> is_busy;
    std::promise<void> may_return;
    client::receiver_options options;
    options.credit_window = 0;
    work.incoming().register_consumer(session.open_receiver("in", options), {.prefetch = 1},
                                      [&](client::delivery const&) {
                                          out.send("result", work.posting()).or_throw();
                                          is_busy.set_value();
                                          may_return.get_future().wait();
                                      });
    work.incoming().start();
    is_busy.get_future().wait();
    EXPECT_THAT(text_of_timeout(), HasSubstr("did not start and had no effect"));
    may_return.set_value();
    work.commit();
    EXPECT_EQ(session.open_receiver("out").receive(30s).message().body_text(), "result");
}

TEST(DoomedCommit, ThatIsLateSaysThatItIsRolledBack)
{
    std::vector<client::receiver> controls(2);
    std::atomic<std::size_t> opened = 0;
    client::container container;
    auto const router = container.listen(
        "127.0.0.1", 0, {}, {.on_link = [&](client::link_request const& request) {
            coordinate(controls.at(opened) = request.accept_receiver(), accepted{});
            ++opened;
        }});
    stalling_line line{router.port(), relay::origin::server};
    auto const session =
        container.connect("amqp://127.0.0.1:" + std::to_string(line.port())).begin();
    dispatch::transacted_session work{session};
    std::ignore = work.posting();
    ASSERT_TRUE(eventually([&] { return opened == 1; }));
    controls[0].close();
    ASSERT_TRUE(eventually([&] { return work.transaction() && opened == 2; }));
    std::ignore = work.posting();
    line.set_stalled(true);
    EXPECT_THAT([&] { work.commit(500ms); },
                testing::ThrowsMessage<boost::system::system_error>(HasSubstr("rolled back")));
    line.set_stalled(false);
}

TEST(UnconfirmedCommit, IsInDoubtIfThePeerAnswersModified)
{
    client::receiver control;
    client::container container;
    auto const router =
        container.listen("127.0.0.1", 0, {}, {.on_link = [&](client::link_request const& request) {
                             coordinate(control = request.accept_receiver(), modified{});
                         }});
    dispatch::transacted_session work{
        container.connect("amqp://127.0.0.1:" + std::to_string(router.port())).begin()};
    try {
        work.commit();
        ADD_FAILURE() << "it has committed";
    } catch (boost::system::system_error const& e) {
        EXPECT_EQ(e.code(), error::transaction_in_doubt) << e.what();
    }
}

}  // namespace
}  // namespace sluice::test::late_commit_test
