// Keeps one audience's token valid: renews it, and puts it again after each reconnect.
#pragma once

#include "azure/service.hpp"
#include "client/composed/token_loop.hpp"

namespace sluice::azure::detail {

/// Renewal stops when the last reference is dropped. Thread-safe.
class token_keeper : public std::enable_shared_from_this<token_keeper> {
public:
    static std::shared_ptr<token_keeper> make(std::shared_ptr<service> on,
                                              std::string const& endpoint, std::string const& path);
    token_keeper(std::shared_ptr<service> on, std::string const& endpoint, std::string const& path);
    ~token_keeper() { service_->retries->end_renewal(path_, false); }

    /// Gets a new token, puts it and schedules its renewal. @pre this object outlives the task
    task<> refresh();
    /// The last token that the service accepted; expired if there is none.
    access_token current();

private:
    access_token fetch() const;
    task<message> put(access_token token);
    /// @returns the time until the next renewal
    milliseconds adopt(message const& reply, access_token token);
    void warn(std::string const& text) const;

    static task<milliseconds> renew(std::weak_ptr<token_keeper> weak);
    static task<> restore(std::shared_ptr<token_keeper> self, client::reconnect_step step);

    std::shared_ptr<service> const service_;
    std::string const path_;
    std::string const audience_;
    std::shared_ptr<client::detail::token_loop> loop_;
    client::step_registration step_;
    std::mutex mutex_;
    access_token token_;  // guarded by mutex_
};

}  // namespace sluice::azure::detail
