// A file that is there once all of it has come, and not before.
#pragma once

#include "tools/common/interrupt.hpp"
#include "tools/json/text.hpp"

#include <sluice/client/receiver.hpp>

#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>

namespace sluice::tools {

/// Where bodies go. Not thread-safe.
struct file_names {
    std::string pattern{};     ///< "{}" becomes `number`; empty: standard output
    bool overwrite = false;    ///< otherwise numbers in use are skipped, and other names refused
    std::uint64_t number = 1;  ///< of the next file

    bool numbered() const noexcept { return pattern.find("{}") != pattern.npos; }
    /// The next name that may be written. @throws std::runtime_error if there is none
    std::string next();
};

/// Whether `name` is a regular file, or a link to one.
bool is_existing_file(std::string const& name);

/// Written as NAME.part; keep() syncs it and gives it its name. What exists and is no regular file (a pipe, a
/// device) is written to as it is. Not thread-safe.
class received_file {
public:
    /// @pre the pattern is not empty
    /// @throws std::runtime_error that names the file
    explicit received_file(file_names& names);
    ~received_file();  ///< removes what keep() was not called for
    received_file(received_file const&) = delete;
    received_file& operator=(received_file const&) = delete;

    void write(std::string_view part);
    void keep();
    std::string const& name() const noexcept { return name_; }

private:
    void publish();

    file_names& names_;
    bool is_terminal_ = false;
    std::string name_;
    std::string part_;  // empty: written in place
    int descriptor_ = -1;
};

/// A message without a body of octets.
struct unwanted_body : std::runtime_error {
    using std::runtime_error::runtime_error;
};

/// Only closing the link ends a read that waits for the sender, and that also returns the messages
/// which are written but not yet accepted. So after Ctrl-C, the link is closed only if a read is
/// still running a moment later. Not thread-safe.
class body_copier {
public:
    body_copier(client::receiver from, interrupt const& stop);
    ~body_copier();
    body_copier(body_copier const&) = delete;
    body_copier& operator=(body_copier const&) = delete;

    /// Reads a streamed delivery to its end, and passes its body to `out` in parts.
    /// @throws boost::system::system_error if the delivery ends early, or unwanted_body
    /// @param on_start gets the first part of the encoded message
    void copy(client::delivery const& from, text_sink const& out,
              std::function<void(bytes_view)> const& on_start);

private:
    /// @returns nothing at the end
    std::optional<bytes_view> read_some(client::delivery const& from);

    bytes encoded_ = bytes(std::size_t{256} << 10);
    bytes body_;
    std::atomic<bool> is_reading_{false};
    std::promise<void> ended_;
    std::thread watcher_;
};

}  // namespace sluice::tools
