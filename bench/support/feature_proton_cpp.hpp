// Proton C++ builds, sends, receives and reads the maps of feature_bench.
#pragma once

#include "feature_work.hpp"

#include <proton/codec/map.hpp>
#include <proton/connection.hpp>
#include <proton/container.hpp>
#include <proton/delivery.hpp>
#include <proton/message.hpp>
#include <proton/messaging_handler.hpp>
#include <proton/receiver_options.hpp>
#include <proton/sender.hpp>
#include <proton/tracker.hpp>

#include <map>

namespace sluice::bench {

/// Sends all messages, and then receives them.
class proton_cpp_maps final : public proton::messaging_handler {
public:
    explicit proton_cpp_maps(feature_work const& w) : work_{w}, keys_{feature_keys(w)} {}

    double run()
    {
        proton::container{*this}.run();
        require(received_ == work_.count, "Proton has not received every message");
        return ended_ - began_;
    }

private:
    using body_map = std::map<std::string, std::int64_t>;

    void on_container_start(proton::container& c) override
    {
        c.open_sender(work_.url + "/" + work_.queue);
    }

    void on_sendable(proton::sender& s) override
    {
        if (sent_ == 0)
            began_ = usage_so_far().cpu_seconds;
        for (; sent_ != work_.count && s.credit() > 0; ++sent_) {
            message_.clear();  // Reusing the object is Proton's cheaper way.
            std::int64_t n = 0;
            if (work_.content == "properties") {
                for (auto const& key : keys_) message_.properties().put(key, n++);
            } else {
                body_map body;
                for (auto const& key : keys_) body[key] = n++;
                message_.body() = body;
            }
            s.send(message_);
        }
    }

    void on_tracker_accept(proton::tracker& t) override
    {
        if (++accepted_ == work_.count)
            t.connection().open_receiver(
                work_.queue, proton::receiver_options{}.credit_window(int{feature_prefetch}));
    }

    void on_message(proton::delivery& d, proton::message& m) override
    {
        std::int64_t n = 0;
        if (work_.content == "properties") {
            for (auto const& key : keys_)
                require(proton::get<std::int64_t>(m.properties().get(key)) == n++, "a wrong value");
        } else {
            auto const body = proton::get<body_map>(m.body());
            for (auto const& key : keys_) require(body.at(key) == n++, "a wrong value");
        }
        d.accept();
        if (++received_ != work_.count)
            return;
        ended_ = usage_so_far().cpu_seconds;
        d.connection().close();
    }

    feature_work const& work_;
    std::vector<std::string> keys_;
    proton::message message_;
    std::uint64_t sent_ = 0;
    std::uint64_t accepted_ = 0;
    std::uint64_t received_ = 0;
    double began_ = 0;
    double ended_ = 0;
};

}  // namespace sluice::bench
