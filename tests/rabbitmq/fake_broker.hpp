// A management node that records requests and replies as a test says.
#pragma once

#include <sluice/client/client.hpp>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>

namespace sluice::rabbitmq {

class fake_broker {
public:
    explicit fake_broker(char const* version = "4.2.5")
    {
        client::listener_options options;
        options.connection.properties = encoded(
            value{value_map{{symbol{"product"}, "RabbitMQ"}, {symbol{"version"}, version}}});
        listener_ =
            container_.listen("127.0.0.1", 0, options,
                              {.on_connection =
                                   [this](client::connection_request const& r) {
                                       std::lock_guard const lock{mutex_};
                                       connection_ = r.accept();
                                   },
                               .on_link = [this](client::link_request const& r) { attach(r); }});
    }

    std::string url() const { return "amqp://" + listener_.address(); }

    /// The status of the next reply to a request such as "GET /queues/q". Empty: no reply.
    void plan(std::string const& request, std::string status)
    {
        std::lock_guard const lock{mutex_};
        planned_[request].push_back(std::move(status));
    }

    /// Each further reply is sent `delay` after its request arrived.
    void set_round_trip(std::chrono::milliseconds delay)
    {
        std::lock_guard const lock{mutex_};
        round_trip_ = delay;
    }

    void disconnect()
    {
        std::lock_guard const lock{mutex_};
        requests_.clear();
        connection_.async_close({.condition = condition::connection_forced},
                                [](client::error_code) {});
    }

    /// Requests since the last disconnect(), once there are `count` or a minute has passed.
    std::vector<std::string> requests(std::size_t count = 0)
    {
        std::unique_lock lock{mutex_};
        changed_.wait_for(lock, std::chrono::minutes{1}, [&] { return requests_.size() >= count; });
        return requests_;
    }

private:
    void attach(client::link_request const& r)
    {
        std::lock_guard const lock{mutex_};
        if (!r.peer_sends()) {
            replies_[r.name()] = r.accept_sender();
            return;
        }
        r.accept_receiver().on_message(
            [this, name = r.name()](client::delivery const& d) { serve(name, d.message()); });
    }

    void serve(std::string const& link, message const& request)
    {
        auto line = *request.properties.subject + ' ' + *request.properties.to;
        if (auto const token = request.body_bytes())
            line.append(" ").append(reinterpret_cast<char const*>(token->data()), token->size());
        std::lock_guard const lock{mutex_};
        requests_.push_back(line);
        changed_.notify_all();
        message reply{value{value_map{{"message_count", 3}}}};
        reply.properties.subject = "200";
        if (auto& statuses = planned_[line]; !statuses.empty()) {
            reply = message{"a reason\n"};
            reply.properties.subject = statuses.front();
            statuses.pop_front();
        }
        reply.properties.correlation_id = request.properties.message_id;
        if (reply.properties.subject->empty())
            return;
        connection_.async_sleep(round_trip_, [to = replies_.at(link), reply](client::error_code) {
            to.async_send(reply, {.settled = true},
                          [](client::error_code, client::outcome const&) {});
        });
    }

    std::mutex mutex_;
    std::condition_variable changed_;
    std::chrono::milliseconds round_trip_{0};
    std::vector<std::string> requests_;
    std::map<std::string, std::deque<std::string>> planned_;
    std::map<std::string, client::sender> replies_;
    client::connection connection_;
    client::listener listener_;
    client::container container_{
        client::container_options{.log_threshold = client::log_level::off}};
};

}  // namespace sluice::rabbitmq
