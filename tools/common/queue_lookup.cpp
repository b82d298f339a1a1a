// Management requests that only read.
#include "tools/common/queue_lookup.hpp"

#include "tools/common/plain_text.hpp"
#include "tools/common/rabbitmq_text.hpp"

#include <sluice/client/requester.hpp>
#include <sluice/client/session.hpp>
#include <sluice/rabbitmq/address.hpp>
#include <sluice/rabbitmq/management.hpp>

#include <chrono>
#include <stdexcept>
#include <thread>

namespace sluice::tools {
namespace {

constexpr std::chrono::seconds lookup_timeout{2};

}  // namespace

bool is_sluice_node(client::remote_open const& broker) noexcept
{
    return broker.product == "sluice";
}

node_reply ask_node(client::connection const& on, std::string const& operation,
                    std::string const& queue, client::milliseconds timeout)
{
    client::requester_options options;
    options.receiver.source.address = "$management";
    options.reply_to = "sluice-command-replies";
    message request;
    request.application_properties["operation"] = operation;
    if (!queue.empty())
        request.application_properties["name"] = queue;
    auto const service =
        client::requester::open(on.begin({.timeout = timeout}), "$management", options);
    auto const reply = service.request(std::move(request));
    node_reply out;
    for (auto const& [key, content] : reply.application_properties) {
        if (key.text() == "statusCode")
            out.status = content.integer().value_or(0);
        else if (key.text() == "statusDescription")
            out.description = content.text().value_or("");
    }
    if (auto const* const body = reply.body_value())
        out.body = *body;
    return out;
}

std::uint64_t number_in(value const& map, std::string_view key)
{
    auto const* const entries = map.get_if<value_map>();
    auto const* const found = entries ? entries->find(key) : nullptr;
    return found ? static_cast<std::uint64_t>(found->integer().value_or(0)) : 0;
}

std::optional<rabbitmq::queue_info> get_rabbitmq_queue(client::connection const& on,
                                                       std::string const& address,
                                                       client::milliseconds timeout)
{
    if (!rabbitmq::is_supported(on.remote()))
        return std::nullopt;
    auto const node = parse_rabbitmq_node(address).value_or(rabbitmq_node{.name = address});
    if (!node.is_queue)
        return std::nullopt;
    return rabbitmq::management::open(on, {.timeout = timeout, .restore_topology = false})
        .get_queue(node.name);
}

rabbitmq::queue_info confirm_counts(client::connection const& on, rabbitmq::queue_info queue,
                                    client::milliseconds timeout)
{
    if (queue.type != "quorum" || queue.message_count != 0 || queue.consumer_count != 0)
        return queue;
    std::string cause = "its leader does not answer";
    try {
        auto const deadline = std::chrono::steady_clock::now() + timeout;
        auto const address = rabbitmq::queue_address(queue.name);
        client::receiver_options options;
        options.credit_window = 0;
        auto const witness = on.begin({.timeout = timeout}).open_receiver(address, options);
        do {
            queue = get_rabbitmq_queue(on, address, timeout).value();
            if (queue.consumer_count != 0) {
                witness.close();
                --queue.consumer_count;
                return queue;
            }
            std::this_thread::sleep_for(std::chrono::milliseconds{100});
        } while (std::chrono::steady_clock::now() < deadline);
    } catch (boost::system::system_error const& e) {
        if (e.code() != make_error_code(error::timed_out))
            cause = plain_text(e);
    }
    throw std::runtime_error{"cannot confirm that the queue has no messages or consumers: "
                             + cause};
}

std::optional<rabbitmq::queue_info> find_rabbitmq_queue(client::connection const& on,
                                                        std::string const& address)
try {
    return get_rabbitmq_queue(on, address, lookup_timeout);
} catch (std::exception const&) {
    return std::nullopt;
}

std::optional<node_reply> find_node_queue(client::connection const& on, std::string const& address)
try {
    if (!is_sluice_node(on.remote()))
        return std::nullopt;
    return ask_node(on, "read", address, lookup_timeout);
} catch (std::exception const&) {
    return std::nullopt;
}

std::optional<std::uint64_t> ready_messages(client::connection const& on,
                                            std::string const& address)
try {
    if (auto const queue = find_rabbitmq_queue(on, address); queue && queue->type != "stream")
        return confirm_counts(on, *queue, lookup_timeout).message_count;
    if (auto const reply = find_node_queue(on, address); reply && reply->status == 200)
        return number_in(reply->body, "ready");
    return std::nullopt;
} catch (std::runtime_error const&) {
    return std::nullopt;
}

}  // namespace sluice::tools
