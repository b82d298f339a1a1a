// A container in a drawn threading mode, and its connection through a line with drawn failures.
#pragma once

#include "forms/world.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <map>
#include <optional>
#include <thread>

namespace sluice::prop::forms {

class application {
public:
    struct needs {
        bool pool = false;  ///< its handlers block, so they cannot run on an executor of its own
        bool sound_line = false;
    };

    application(world& in, needs what,
                client::container_options options = drawn_container("client"));
    ~application();

    /// Stalls and cuts the line at drawn times, and returns after the last of them.
    void disturb();
    /// Requires that the calling handler runs where the container's options say.
    void check_handler_thread();
    bool line_fails() const { return line_ != "sound" && line_ != "stalls"; }
    bool line_stalls() const { return line_ == "stalls"; }
    bool keeps_links() const { return line_ == "is cut, and links are kept"; }
    bool is_lost() const { return line_ == "is cut for good" && world_.cuts() > 0; }

private:
    world& world_;
    std::string_view line_;
    boost::asio::io_context context_;
    std::vector<std::jthread> threads_;
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
        context_.get_executor()};

public:
    std::optional<client::container> container;
    client::connection connection;
};

/// Runs `body` with each number below `count`, on a thread of its own.
std::vector<std::jthread> start_threads(unsigned count, std::function<void(unsigned)> const& body);

/// The numbered messages in a queue whose receivers have ended. Requires that none is locked or
/// doubled. After a cut, it first waits for the links that the broker has kept to expire.
std::map<unsigned, message> left_in(world& in, std::string const& queue);

}  // namespace sluice::prop::forms
