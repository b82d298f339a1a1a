// A file that is there once all of it has come, and not before.
#pragma once

#include <sluice/client/delivery.hpp>

#include <cstdint>
#include <functional>
#include <stdexcept>
#include <string>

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

/// Written as NAME.part and given its name by keep(). What exists and is no regular file (a pipe, a
/// device) is written to as it is. Not thread-safe.
class received_file {
public:
    /// @throws std::runtime_error that names the file
    explicit received_file(file_names& names);
    ~received_file();  ///< removes what keep() was not called for
    received_file(received_file const&) = delete;
    received_file& operator=(received_file const&) = delete;

    void write(bytes_view octets);
    void keep();
    std::string const& name() const noexcept { return name_; }

private:
    void publish();
    void show(std::size_t size);

    file_names& names_;
    bool is_terminal_ = false;
    std::string unshown_;  // for a terminal: the start of a character
    std::string name_;
    std::string part_;    // empty: written in place
    int descriptor_ = 1;  // standard output
};

/// A message without a body of octets.
struct unwanted_body : std::runtime_error {
    using std::runtime_error::runtime_error;
};

/// Reads a streamed delivery to its end and writes its body.
/// @param seen called now and then with the octets so far
/// @returns how many octets
/// @throws boost::system::system_error if the delivery ends early, std::system_error if writing
///     fails, unwanted_body
std::uint64_t copy_body(client::delivery const& from, received_file& to,
                        std::function<void(std::uint64_t)> const& seen);

}  // namespace sluice::tools
