// What surrounds a generated program: the embedded broker, a line that fails, options and messages.
#pragma once

#include "forms/program.hpp"

#include <sluice/client/lean.hpp>
#include <sluice/node/node.hpp>

#include <atomic>
#include <memory>

namespace sluice::test {
class relay;
}

namespace sluice::prop::forms {

/// Declare it before the containers. Thread-safe.
class world {
public:
    /// Turns the broker's heartbeats off, because they would hide a missed wake-up.
    explicit world(node::node_options options = {});
    ~world();

    node::node& broker() { return broker_; }
    void put(std::string const& address, message const& m)
    {
        require(!broker_.put(address, m), "The broker takes a message");
    }
    /// The broker's address through the line. Connections to broker().url() are never cut.
    std::string url() const;
    /// The most that the line takes, with the rounding of timers: 0, 6 or 14 ms.
    milliseconds round_trip() const { return round_trip_; }

    /// Cuts the line's connections with what is in flight, and new ones during `outage`. It does
    /// not wait for that.
    void cut(milliseconds outage = {});
    /// The line carries nothing for this time, and loses nothing.
    void stall(milliseconds time);
    unsigned cuts() const { return cuts_; }

    /// Work may be held up for this time. cut() and stall() call it.
    void expect_delay(milliseconds time);
    bool is_disturbed() const { return age_.idle() < calm_from_; }
    /// The part of `since.idle()` that follows all expected delays.
    microseconds calm(stopwatch const& since) const;
    /// The calm time to allow for an exchange with the broker.
    milliseconds patience() const { return slack + 4 * round_trip_; }

private:
    node::node broker_;
    milliseconds round_trip_;
    std::atomic<unsigned> cuts_{0};
    std::atomic<microseconds> down_until_{};
    std::atomic<microseconds> stalled_until_{};
    stopwatch age_;
    microseconds calm_from_{};  // in age_.idle()
    std::unique_ptr<test::relay> line_;
};

// Options whose draws are named after `name`.

/// One or two I/O threads. The log goes to the history.
client::container_options drawn_container(std::string const& name);
/// Buffers that may be small, and no heartbeats. It reconnects after 10 to 100 ms, if at all.
client::connection_options drawn_connection(std::string const& name, bool reconnects);

/// A message whose text begins with `id`. Its size is drawn: mostly small, and up to 70 kB.
message numbered(unsigned id);
/// Also requires that the text is the one that numbered() made.
unsigned id_of(message const& m);

/// Runs a blocking call. @returns the code of the boost::system::system_error that it throws
std::error_code code_of(std::function<void()> const& call);

}  // namespace sluice::prop::forms
