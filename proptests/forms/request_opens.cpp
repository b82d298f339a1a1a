// Opens of requesters and responders: their termini, and a refusal or cancellation at either link.
#include "forms/request_peer.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/responder.hpp>

#include <gtest/gtest.h>

#include <thread>

namespace sluice::prop::forms::request_opens {
namespace {

struct termini {
    client::terminus source;
    client::terminus target;
};

struct opened_links {
    termini sender;
    termini receiver;
};

bool is_queue(client::terminus const& t, std::string const& address)
{
    return t.address == address && std::ranges::count(t.capabilities, "queue") == 1;
}

/// @returns nothing if the open was made to fail
std::optional<opened_links> try_open(request_peer& peer, std::string const& name,
                                     std::function<void(std::stop_token const&)> const& open)
{
    auto const event = pick(name + " is", {"accepted", "accepted", "refused", "cancelled"});
    auto links_left = number(name + " at link", 1, 2);
    opened_links seen;
    std::optional<client::link_request> held;
    peer.on_link = [&](client::link_request const& asked) {
        (asked.peer_sends() ? seen.sender : seen.receiver) =
            termini{asked.source(), asked.target()};
        if (event == "accepted" || --links_left > 0)
            peer.accept(asked);
        else if (event == "refused")
            asked.refuse({.condition = condition::not_found});
        else
            held = asked;
    };
    std::optional<std::error_code> code;
    std::jthread opener{[&](std::stop_token const& stop) { code = code_of([&] { open(stop); }); }};
    come_to_rest();
    opener.request_stop();
    come_to_rest();
    met(text("an open is ", event));
    require(code
                == (event == "accepted"
                        ? std::error_code{}
                        : make_error_code(event == "refused" ? error::link_refused
                                                             : error::operation_aborted)),
            "An open reports what became of its links", name, ": ", code ? text(*code) : "pending");
    if (held)
        peer.accept(*held);
    return *code ? std::nullopt : std::optional{seen};
}

void open_requester(request_peer& peer, client::session const& on, std::string const& name,
                    std::string_view product)
{
    std::string const address{
        pick(name + " address", {"service", "service", "$cbs", "q/$management"})};
    client::requester_options options;
    options.reply_to = pick(name + " reply_to", {"", "", "replies"});
    if (!options.reply_to.empty())
        options.receiver.source.address = pick(name + " source", {"", "node"});
    client::requester service;
    auto const links = try_open(peer, name, [&](std::stop_token const& stop) {
        service = client::requester::open(on, client::queue_address(address), options, stop);
    });
    if (!links)
        return;
    require(is_queue(links->sender.target, address), "Requests go to the given queue", name);
    auto const& [source, target] = links->receiver;
    auto const reply_to = service.reply_address();
    auto const node = options.reply_to.empty() && address != "service"
                          ? address
                          : options.receiver.source.address;
    require(source.dynamic == (node.empty() && options.reply_to.empty()) && !reply_to.empty()
                && (options.reply_to.empty() || reply_to == options.reply_to),
            "The reply queue is temporary unless there is another route", name);
    if (!node.empty())
        require(source.address == node && target.address == reply_to,
                "A node replies on the link whose target is the reply address", name);
    else if (!source.dynamic)
        require(source.address == reply_to, "Replies come from reply_to", name);
    else
        require(source.dynamic_node_properties.empty() != (product == "qpid")
                    && source.capabilities.empty() != (product == "RabbitMQ"),
                "A temporary queue has the policy or capability that its broker needs", name);
}

void open_responder(request_peer& peer, client::session const& on, std::string const& name)
{
    client::responder serving;
    client::responder_options options;
    options.sender.target.address = pick(name + " target", {"", "ignored"});
    auto const links = try_open(peer, name, [&](std::stop_token const& stop) {
        serving = client::responder::open(
            on, client::queue_address("service"),
            [](message const&) -> message { throw std::runtime_error{"no tea"}; }, options, stop);
    });
    require(!links
                || (is_queue(links->receiver.source, "service")
                    && links->sender.target.address.empty()),
            "A responder reads the given queue, and replies through the relay", name);
    if (!links)
        return;
    stopwatch const age;
    require(peer.senders.back().send("tea").rejected() && age.idle() < slack,
            "A rejection is carried out at once", name);
}

TEST(FormsRequests, AnOpenAttachesBothLinksOrLeavesNone)
{
    check_programs(
        40, {{"an open is accepted", 50}, {"an open is refused", 30}, {"an open is cancelled", 30}},
        [] {
            auto const product = pick("product", {"unknown", "qpid", "RabbitMQ"});
            request_peer peer{{{symbol{"product"}, text(product)}, {symbol{"version"}, "4.1.0"}}};
            auto const session = peer.connection().begin();
            for (unsigned i = 0, count = number("opens", 1, 10); i < count; ++i) {
                auto const name = text("open ", i);
                note(name);
                if (chance(name + " is a responder's", 35))
                    open_responder(peer, session, name);
                else
                    open_requester(peer, session, name, product);
                require(eventually([&] { return peer.all_links_have_ended(); }),
                        "A failed open and the last handle leave no link", name);
            }
        });
}

}  // namespace
}  // namespace sluice::prop::forms::request_opens
