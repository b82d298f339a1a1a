// What the `sluice` command needs to report failures in its own words.
#pragma once

#include <sluice/client/error.hpp>

#include <boost/system/system_error.hpp>

#include <stdexcept>

namespace sluice::client {
class container;
}

namespace sluice::client::detail {

/// What a future or a coroutine gets for a failure that has an AMQP condition.
class condition_error final : public boost::system::system_error {
public:
    condition_error(boost::system::system_error const& e, failure_ptr why)
        : system_error{e.code()}, text_{e.what()}, why_{std::move(why)}
    {
    }
    char const* what() const noexcept override { return text_.what(); }
    std::string const& condition() const noexcept { return why_->error.condition; }

private:
    std::runtime_error text_;  // unlike a string, it is copied without an exception
    failure_ptr why_;
};

/// Turns off the warnings of sends that wait for the peer, or that fail unseen.
void mute_send_warnings(container const& of);

}  // namespace sluice::client::detail
