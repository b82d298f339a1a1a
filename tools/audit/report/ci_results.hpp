// The result of an audit as four tests, for `sluice audit --junit`.
#pragma once

#include <sluice/audit/finding.hpp>

#include <cstdint>
#include <string>

namespace sluice::tools {

class audit_account;

enum class skipped_checks : std::uint8_t { rules, rules_and_stalls };

/// The tests are conformance, errors, stalls and rejections. One passes only if it found nothing,
/// and was applied to all inputs. Not thread-safe.
class ci_results {
public:
    /// @pre it is not an expected one
    void add_finding(audit::finding const& f, std::string const& where);
    /// An input was not read, or only in part. The first reason is kept.
    void add_error(std::string const& reason);
    void add_skipped(skipped_checks which, std::string const& reason);

    std::string junit(audit_account const& account) const;

private:
    std::uint64_t finding_count_ = 0;
    std::string findings_;  // as many as the account shows of a kind
    std::string error_;
    std::string rules_skipped_;
    std::string stalls_skipped_;
};

}  // namespace sluice::tools
