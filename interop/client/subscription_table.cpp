// Measures this broker's row of the table of subscriptions in docs/guides/requests.md.
// With SLUICE_UPDATE_DOCS=1, it writes it there.
#include "topic_rig.hpp"

#include <fstream>
#include <map>
#include <tuple>
#include <vector>

namespace sluice::test::topics::table {
namespace {

struct AnyBrokerSubscriptionTable : topic_rig {
    bool is_supported(client::receiver_options const& options)
    {
        auto const id = unique_name();
        auto const own = connect_as(id);
        try {
            end_subscription(own.open_receiver(topic_named(id), options), options);
            return true;
        } catch (boost::system::system_error const& e) {
            EXPECT_EQ(e.code(), make_error_code(error::precondition_failed)) << e.what();
            return false;
        }
    }

    /// Artemis deletes an unused shared queue in the background, so a backlog that is not durable
    /// counts as kept only if it is still there after a while.
    bool is_kept(client::subscription const& kind, ending how)
    {
        auto const options = client::subscribe(kind);
        if (kind.durable || !kind.shared)
            return keeps_backlog(options, how);
        auto kept = true;
        std::ignore = failure_of([&] { kept = keeps_backlog(options, how, 100ms); });
        return kept && keeps_backlog(options, how, 5s);
    }

    /// The manual's word for the results of the six endings, or those results if it has none.
    std::string cell_for(client::subscription const& kind)
    {
        if (!is_supported(client::subscribe(kind)))
            return " **unsupported**";
        std::string results;
        for (auto const how : {ending::unsubscribe, ending::close, ending::stop,
                               ending::last_handle, ending::connection_close, ending::crash})
            results += is_kept(kind, how) ? " kept" : " ends";
        if (results == " ends ends ends ends ends ends")
            return " ends";
        if (results == " ends kept kept kept kept kept")
            return " kept";
        return results;
    }
};

TEST_F(AnyBrokerSubscriptionTable, MatchesTheManual)
{
    std::map<std::string, std::string> const titles{
        {"broker-j", "Broker-J"},   {"artemis", "Artemis"},      {"activemq", "ActiveMQ Classic"},
        {"rabbitmq", "RabbitMQ 3"}, {"rabbitmq4", "RabbitMQ 4"}, {"sluice", "Embedded broker"}};
    std::vector<client::subscription> const kinds{{},
                                                  {.name = "s", .durable = true},
                                                  {.name = "s", .shared = true},
                                                  {.name = "s", .durable = true, .shared = true}};
    auto const start = "| " + titles.at(broker) + " |";
    auto measured = start;
    for (auto const& kind : kinds) measured += cell_for(kind) + " |";
    measured += '\n';

    auto const path = variable("BROKERS") + "/../../docs/guides/requests.md";
    std::string documented;
    std::string updated;
    auto in_table = false;
    std::ifstream page{path};
    for (std::string text; std::getline(page, text);) {
        in_table = text.starts_with("<!--") ? text == "<!-- subscriptions -->" : in_table;
        auto const is_ours = in_table && text.starts_with(start);
        if (is_ours && documented.empty())
            updated += measured;
        (is_ours ? documented : updated) += text + '\n';
    }
    if (variable("SLUICE_UPDATE_DOCS", "") == "1" && !documented.empty())
        std::ofstream{path} << updated;
    else
        EXPECT_EQ(documented, measured) << "SLUICE_UPDATE_DOCS=1 updates " << path;
}

}  // namespace
}  // namespace sluice::test::topics::table
