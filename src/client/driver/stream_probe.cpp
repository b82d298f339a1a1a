// One management request: GET /queues/NAME.
#include "client/driver/stream_probe.hpp"

#include "client/driver/management_link.hpp"
#include "client/driver/receiver_core.hpp"
#include "client/driver/sender_core.hpp"

namespace sluice::client::detail {
namespace {

/// During a memory or disk alarm RabbitMQ takes no transfer, but it still serves receivers.
constexpr milliseconds request_blocked_max{2'000};

template <class Link, class Options>
std::shared_ptr<Link> management_link(std::shared_ptr<session_core> const& on,
                                      std::string const& name)
{
    Options o;
    pair_with_management(o, name);
    return make_user_pointer(
        std::make_shared<Link>(on->shared_from_this(), on, nullptr, std::move(o)));
}

bool describes_a_stream(client::delivery const& response)
{
    message m;
    if (!response || decode(response.body(), m) || !m.body_value())
        return false;
    auto const* const queue = m.body_value()->get_if<value_map>();
    auto const* const type = queue ? queue->find("type") : nullptr;
    return type && type->text() == "stream";
}

}  // namespace

void probe_for_stream(session_core const& beside, std::string const& address, milliseconds timeout,
                      std::shared_ptr<step_canceller> cancelling, reply_ptr<bool> r)
{
    auto const on = make_user_pointer(std::make_shared<session_core>(
        beside.connection(), nullptr, false, session_options{.timeout = timeout}));
    auto const name = beside.connection()->container().unique_name("management");
    auto const to = management_link<sender_core, sender_options>(on, name);
    auto const from = management_link<receiver_core, receiver_options>(on, name);
    message request;
    request.properties.message_id = name;
    request.properties.to = address.starts_with('/') ? address : "/queues/" + address;
    request.properties.subject = "GET";
    request.properties.reply_to = std::string{management_reply_to};

    auto answered = [to, from, r = std::move(r)](std::error_code code, failure_ptr why,
                                                 client::delivery const& response) mutable {
        from->connection()->answer(*from->completions(), std::move(r), code, std::move(why),
                                   describes_a_stream(response));
    };
    auto sent = [from, timeout, cancelling, answered = std::move(answered)](
                    std::error_code code, failure_ptr why, outcome const&) mutable {
        if (code)
            return answered(code, std::move(why), {});
        from->start_receive(timeout,
                            continue_with<client::delivery>(std::move(answered), cancelling));
    };
    auto opened = [to, timeout, cancelling, body = encoded(request), sent = std::move(sent)](
                      std::error_code code, failure_ptr why, client::receiver const&) mutable {
        if (code)
            return sent(code, std::move(why), {});
        to->start_send(std::move(body), {.total_timeout = std::min(timeout, request_blocked_max)},
                       false, continue_with<outcome>(std::move(sent), cancelling));
    };
    on->start_begin(on, nullptr);
    to->start_open(to, continue_with<client::sender>([](auto&&...) {}));
    from->start_open(from,
                     continue_with<client::receiver>(std::move(opened), std::move(cancelling)));
}

}  // namespace sluice::client::detail
