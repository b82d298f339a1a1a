// A client under test and the peer that the test plays; calls run in the background and are waited
// for with a limit.
#pragma once

#include "support/client.hpp"
#include "support/scripted_peer.hpp"

#include <atomic>
#include <functional>
#include <future>
#include <memory>
#include <thread>

namespace sluice::test {

using client::error_code;

/// What a call came to: its result, or its error and text.
template <class T>
struct ended {
    std::optional<T> value;
    error_code code;
    std::string what;
};

template <class Result>
auto call_in_background(std::function<Result()> f)
{
    using T = std::conditional_t<std::is_void_v<Result>, bool, Result>;
    return std::async(std::launch::async, [f = std::move(f)] {
        ended<T> out;
        try {
            if constexpr (std::is_void_v<Result>) {
                f();
                out.value = true;
            } else {
                out.value = f();
            }
        } catch (boost::system::system_error const& e) {
            out.code = e.code();
            out.what = e.what();
        }
        return out;
    });
}

/// A blocking call on a thread of its own. Its type is erased first: std::async for each of many
/// hundred lambdas took most of the tests' compile time.
template <class F>
auto in_background(F f)
{
    return call_in_background<decltype(f())>(std::move(f));
}

/// The result, unless it takes more than ten seconds: then the whole test program ends, for nothing
/// could be joined.
template <class T>
T get(std::future<T>& f)
{
    if (f.wait_for(std::chrono::seconds{10}) != std::future_status::ready) {
        std::fputs("a call has not completed within ten seconds\n", stderr);
        std::abort();
    }
    return f.get();
}
template <class T>
T get(std::future<T>&& f)
{
    return get(f);
}

inline bytes octets(std::string_view text)
{
    auto const* const data = reinterpret_cast<std::byte const*>(text.data());
    return {data, data + text.size()};
}
/// A message with one data section.
inline bytes data_message(std::string_view text)
{
    bytes out;
    message_writer{out}.data(text);
    return out;
}
/// What a sender with default options makes of data_message().
inline bytes durable_message(std::string_view text)
{
    bytes out;
    message_writer{out}.header({.durable = true}).data(text);
    return out;
}
/// For a sender whose calls return refusals as outcomes.
inline client::sender_options any_outcome()
{
    client::sender_options o;
    o.require_accepted = false;
    return o;
}
inline std::string text_of(bytes_view b)
{
    return {reinterpret_cast<char const*>(b.data()), b.size()};
}

/// A violation on the wire, by whichever side, ends the connection, and with it the test.
inline client::connection_options strict()
{
    client::connection_options o;
    o.audit = client::audit_mode::fatal;
    return o;
}

/// Checks that a container's destructor completes pending calls once, in whatever state a test has
/// left it. Declare it before the container.
class calls_at_the_end {
public:
    calls_at_the_end() = default;
    calls_at_the_end(calls_at_the_end const&) = delete;
    calls_at_the_end& operator=(calls_at_the_end const&) = delete;
    ~calls_at_the_end()
    {
        EXPECT_EQ(*completed_, started_) << "calls that the container completed";
    }

    void start(client::connection const& connection, client::session const& session)
    {
        auto const count = [completed = completed_](auto const&...) { ++*completed; };
        if (connection) {
            connection.async_sleep(client::no_timeout, count);
            ++started_;
        }
        if (session) {
            ended_ = session.ended();
            ended_.async_next(count);
            ++started_;
        }
    }

private:
    std::shared_ptr<std::atomic<int>> const completed_ = std::make_shared<std::atomic<int>>(0);
    int started_ = 0;
    client::notifications<client::failure_ptr> ended_;
};

/// Names the kind of node for a scripted Artemis, which would otherwise get a browser first.
inline void ask_for_queue(client::terminus& node, client::connection const& on)
{
    if (on.remote().product.ends_with("artemis") && node.capabilities.empty())
        node.capabilities = {"queue"};
}

/// Connection and session, up.
struct client_rig {
    scripted_peer peer;
    calls_at_the_end pending;
    client::container container;
    client::connection connection;
    client::session session;

    explicit client_rig(client::session_options options = {.next_outgoing_id = transfer_id{0},
                                                           .next_delivery_id = delivery_number{0}},
                        client::connection_options connection_options = strict(),
                        sluice::open const& theirs = {.container_id = "peer"})
    {
        auto c = in_background([&] { return container.connect(peer.url(), connection_options); });
        peer.open_connection(theirs);
        connection = get(c).value.value();
        auto s = in_background([&] { return connection.begin(options); });
        peer.begin_session();
        session = get(s).value.value();
    }
    ~client_rig()
    {
        pending.start(connection, session);
        peer.shut();  // so that nothing waits for an answer
    }

    client::sender sender(std::uint32_t credit = 0, client::sender_options options = {})
    {
        ask_for_queue(options.target, connection);
        auto s = in_background([&] { return session.open_sender("q", options); });
        auto const theirs = peer.attach_link();
        if (credit > 0)
            peer.grant(credit, 0, 2048, 0, theirs->handle);
        auto out = get(s);
        EXPECT_TRUE(out.value) << out.what;
        return std::move(*out.value);
    }
    client::receiver receiver(client::receiver_options options = {})
    {
        ask_for_queue(options.source, connection);
        auto r = in_background([&] { return session.open_receiver("q", options); });
        peer.attach_link();
        auto out = get(r);
        EXPECT_TRUE(out.value) << out.what;
        return std::move(*out.value);
    }
};

}  // namespace sluice::test
