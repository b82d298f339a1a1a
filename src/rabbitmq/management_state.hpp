// What the copies of a management handle share.
#pragma once

#include "rabbitmq/declarations.hpp"

#include <sluice/rabbitmq/management.hpp>

#include <mutex>

namespace sluice::rabbitmq {

struct management::state {
    state(client::connection on, management_options const& o)
        : connection{std::move(on)}, options{o}
    {
    }

    struct links {
        client::session session{};
        client::requester requester{};
    };

    /// Opens `into`, unless the shared links are open. @pre of each task: this object outlives it
    task<> open(links& into);
    /// Checks a request, sends it and records what it has declared. @returns the reply's body
    task<value> carry_out(request r);
    /// Throws what `cause` means for the caller, and discards the links if they are of no more use.
    [[noreturn]] void fail(std::string const& action, boost::system::system_error const& cause,
                           links const& used);

    client::connection const connection;
    management_options const options;
    client::step_registration registration;

    std::mutex mutex;  // guards the rest
    declarations declared;

private:
    message prepare(request& r);
    task<value> send(request const& r, message outgoing);
    static std::string purpose(request const& r);

    links shared_;  // empty after a failure, until a call opens them again
};

}  // namespace sluice::rabbitmq
