// Settling deliveries at once, or when the run ends.
#include "tools/messages/settlements.hpp"

#include "client/driver/receiving/give_back.hpp"
#include "io/memory_limit.hpp"
#include "tools/common/closing.hpp"

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

namespace sluice::tools {

settlements::settlements(answer how) : how_{how}, held_bytes_max_{io::process_memory_limit() / 4} {}

void settlements::written(client::delivery d)
{
    if (d.settled())
        ++succeeded_;
    else if (how_ == answer::accept && service_bus_)
        accept_confirmed(std::move(d));
    else if (how_ == answer::accept || how_ == answer::reject)
        settle({std::move(d), true});
    else
        hold({std::move(d), true});
}

void settlements::accept_confirmed(client::delivery d)
{
    auto const result = std::make_shared<std::promise<std::string>>();
    confirmations_.push_back(result->get_future());
    service_bus_->accept(std::move(d),
                         [result](std::string const& fault) { result->set_value(fault); });
}

void settlements::await_confirmations(std::stop_token const& stop)
{
    using clock = std::chrono::steady_clock;
    auto deadline = clock::time_point::max();
    auto const fault_of = [&](std::future<std::string>& result) -> std::string {
        for (std::chrono::milliseconds pause{0};
             result.wait_for(pause) != std::future_status::ready;
             pause = std::chrono::milliseconds{50}) {
            if (stop.stop_requested())
                deadline = std::min(deadline, clock::now() + closing_patience);
            if (clock::now() > deadline)
                return "interrupted before the service had confirmed every accept";
        }
        return result.get();
    };
    for (auto& result : std::exchange(confirmations_, {})) {
        auto const fault = fault_of(result);
        ++(fault.empty() ? succeeded_ : failed_);
        if (refusal_.empty())
            refusal_ = fault;
    }
}

char const* settlements::unreadable(client::delivery d, std::string const& why)
{
    if (d.settled())
        return "skipped (the broker sent it presettled)";
    if (how_ == answer::reject) {
        d.reject({.condition = "amqp:decode-error", .description = why, .info = {}});
        return "rejected";
    }
    hold({std::move(d), false});
    return how_ == answer::modify ? "returned as modified" : "released";
}

void settlements::finish()
{
    for (auto const& e : held_) settle(e);
    held_.clear();
    held_bytes_ = 0;
    service_bus_.reset();
}

void settlements::hold(entry e)
{
    held_bytes_ += e.delivery.body().size() + delivery_overhead_bytes;
    held_.push_back(std::move(e));
}

void settlements::settle(entry const& e)
{
    try {
        auto done = true;
        if (how_ == answer::accept && e.written)
            e.delivery.accept();
        else if (how_ == answer::reject)
            e.delivery.reject();
        else if (how_ == answer::modify)
            e.delivery.modify();
        else
            done = client::detail::give_back(e.delivery, client::detail::return_cause::link_end);
        (done ? succeeded_ : failed_) += e.written ? 1u : 0u;
    } catch (boost::system::system_error const& why) {
        if (why.code() == make_error_code(error::invalid_state))
            refusal_ = "the broker does not support --ack modify, so the messages were released";
        failed_ += e.written ? 1u : 0u;
    }
}

}  // namespace sluice::tools
