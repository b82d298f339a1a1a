// A listener that blocks with its message, and does what the program's main thread tells it.
#pragma once

#include "forms/world.hpp"

#include <condition_variable>
#include <mutex>
#include <stdexcept>

namespace sluice::prop::forms::dispatchers {

class guided_listener {
public:
    struct call {
        std::size_t consumer = 0;
        client::delivery const* delivery = nullptr;  ///< null while no listener runs
        microseconds began{};
    };

    void on_message(std::size_t consumer, client::delivery const& d)
    {
        std::unique_lock lock{mutex_};
        require(!call_.delivery, "Listeners run one at a time");
        for (call_ = {consumer, &d, now()}; call_.delivery; changed_.notify_all()) {
            changed_.wait(lock, [this] { return task_ != nullptr; });
            result_ = code_of(*task_);
            task_ = nullptr;
        }
        if (throws_)
            throw std::runtime_error{"the listener has failed"};
    }

    call const& running() const { return call_; }
    /// As code_of(), on the listener's thread.
    std::error_code run(std::function<void()> const& task)
    {
        std::unique_lock lock{mutex_};
        task_ = &task;
        changed_.notify_all();
        changed_.wait(lock, [this] { return task_ == nullptr; });
        return result_;
    }
    void end(bool throws)
    {
        throws_ = throws;
        run([this] { call_ = {}; });
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    call call_;
    std::function<void()> const* task_ = nullptr;
    std::error_code result_;
    bool throws_ = false;
};

}  // namespace sluice::prop::forms::dispatchers
