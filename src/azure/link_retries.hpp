// Link failures that are final on other brokers, but temporary on Azure.
#pragma once

#include <sluice/client/options.hpp>

#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace sluice::azure::detail {

/// Extends the default retry policy of one connection. Thread-safe.
class link_retries {
public:
    /// Puts a new object in front of the application's policy, if `options` has `reconnect`.
    static std::shared_ptr<link_retries> install(client::connection_options& options);

    /// From now on, denied access to `path` is blamed on its old token.
    void begin_renewal(std::string const& path);
    /// @param accepted false if the service has refused the token, or it is no longer needed
    void end_renewal(std::string const& path, bool accepted);

private:
    using clock = std::chrono::steady_clock;

    bool is_temporary(client::failed_attempt const& attempt) const;

    mutable std::mutex mutex_;
    std::map<std::string, clock::time_point> excused_until_;  // by path
};

}  // namespace sluice::azure::detail
