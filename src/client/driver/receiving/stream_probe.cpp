// One management request: GET /queues/NAME.
#include "client/driver/receiving/stream_probe.hpp"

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

struct stream_question {
    std::shared_ptr<sender_core> to;
    std::shared_ptr<receiver_core> from;
    std::string address;
    milliseconds time_left;
    std::uint64_t reconnects;  ///< of the connection, before the request
    std::shared_ptr<step_canceller> cancelling;
    reply_ptr<bool> reply;
};

/// The request and its response are presettled, so after a reconnect only a new request helps.
void await_queue_type(stream_question asked)
{
    constexpr milliseconds check_period{500};
    auto const from = asked.from;
    auto const cancelling = asked.cancelling;
    auto const wait = std::min(asked.time_left, check_period);
    if (asked.time_left != no_timeout)
        asked.time_left -= wait;
    auto received = [q = std::move(asked)](std::error_code code, failure_ptr why,
                                           client::delivery const& response) mutable {
        if (code != error::timed_out || q.time_left.count() == 0)
            return q.from->complete(std::move(q.reply), code, std::move(why),
                                    describes_a_stream(response));
        if (q.from->core().reports().reconnects() == q.reconnects)
            return await_queue_type(std::move(q));
        probe_for_stream(*q.from->session(), q.address, q.time_left, q.cancelling,
                         std::move(q.reply));
    };
    from->start_receive(wait, continue_with<client::delivery>(std::move(received), cancelling));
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

    stream_question asked{
        to,         from,        address, timeout, on->connection()->reports().reconnects(),
        cancelling, std::move(r)};
    auto sent = [asked = std::move(asked)](std::error_code code, failure_ptr why,
                                           outcome const&) mutable {
        if (code)
            return asked.from->complete(std::move(asked.reply), code, std::move(why), false);
        await_queue_type(std::move(asked));
    };
    auto opened = [to, timeout, cancelling, body = encoded(request), sent = std::move(sent)](
                      std::error_code code, failure_ptr why, client::receiver const&) mutable {
        if (code)
            return sent(code, std::move(why), {});
        to->start_send({.octets = std::move(body)}, {},
                       {.total_timeout = std::min(timeout, request_blocked_max)}, false,
                       continue_with<outcome>(std::move(sent), cancelling));
    };
    on->start_begin(on, nullptr);
    to->start_open(to, continue_with<client::sender>([](auto&&...) {}));
    from->start_open(from,
                     continue_with<client::receiver>(std::move(opened), std::move(cancelling)));
}

}  // namespace sluice::client::detail
