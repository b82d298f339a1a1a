// The requester and the responder of request_bench, written for Proton C++. Each encodes its body
// into one message object, which it reuses, and reads no received body.
#pragma once

#include "request_work.hpp"

#include <proton/connection.hpp>
#include <proton/container.hpp>
#include <proton/delivery.hpp>
#include <proton/message.hpp>
#include <proton/message_id.hpp>
#include <proton/messaging_handler.hpp>
#include <proton/receiver_options.hpp>
#include <proton/sender.hpp>
#include <proton/sender_options.hpp>
#include <proton/source_options.hpp>
#include <proton/target_options.hpp>
#include <proton/tracker.hpp>

#include <deque>
#include <unordered_set>

namespace sluice::bench {

inline proton::message proton_data_message(std::uint64_t size)
{
    proton::message m{proton::binary{std::string(size, 'x')}};
    m.inferred(true);  // a data section
    return m;
}

/// Its ids are numbers, and its requests have no timeout.
class proton_cpp_requester final : public proton::messaging_handler {
public:
    proton_cpp_requester(request_work const& w, request_meter& meter) : work_{w}, meter_{meter} {}

private:
    void on_container_start(proton::container& c) override
    {
        sender_ = c.open_sender(work_.url + "/" + work_.queue);
        sender_.connection().open_receiver("", proton::receiver_options{}
                                                   .source(proton::source_options{}.dynamic(true))
                                                   .credit_window(int{feature_prefetch}));
    }

    void on_receiver_open(proton::receiver& r) override
    {
        request_.reply_to(r.source().address());
        for (std::uint64_t n = 0; n != work_.pending; ++n) ask();
    }

    void on_message(proton::delivery& d, proton::message& m) override
    {
        require(waiting_.erase(proton::get<std::uint64_t>(m.correlation_id())) == 1,
                "an unrelated reply");
        if (meter_.count_one())
            d.connection().close();
        else
            ask();
    }

    void ask()
    {
        if (started_ == work_.total())
            return;
        waiting_.insert(++started_);
        request_.correlation_id(started_);
        sender_.send(request_);
    }

    request_work const& work_;
    request_meter& meter_;
    proton::sender sender_;
    proton::message request_ = proton_data_message(work_.size);
    std::unordered_set<std::uint64_t> waiting_;
    std::uint64_t started_ = 0;
};

/// Like Sluice's, it accepts a request once the reply has its outcome. Those come in order.
class proton_cpp_responder final : public proton::messaging_handler {
public:
    proton_cpp_responder(request_work const& w, request_meter& meter) : work_{w}, meter_{meter} {}

private:
    void on_container_start(proton::container& c) override { c.connect(work_.url); }

    void on_connection_open(proton::connection& connection) override
    {
        sender_ = connection.open_sender(
            "", proton::sender_options{}.target(proton::target_options{}.anonymous(true)));
        connection.open_receiver(
            work_.queue,
            proton::receiver_options{}.auto_accept(false).credit_window(int{feature_prefetch}));
    }

    void on_message(proton::delivery& d, proton::message& m) override
    {
        meter_.count_one();
        reply_.to(m.reply_to());
        reply_.correlation_id(m.correlation_id());
        sender_.send(reply_);
        answered_.push_back(d);
    }

    void on_tracker_settle(proton::tracker& t) override
    {
        answered_.front().accept();
        answered_.pop_front();
        if (answered_.empty() && meter_.is_over())
            t.connection().close();
    }

    request_work const& work_;
    request_meter& meter_;
    proton::sender sender_;
    proton::message reply_ = proton_data_message(work_.size);
    std::deque<proton::delivery> answered_;
};

template <class Handler>
void run_proton(request_work const& w, request_meter& meter)
{
    Handler handler{w, meter};
    proton::container{handler}.run();
    require(meter.is_over(), "Proton has stopped early");
}

}  // namespace sluice::bench
