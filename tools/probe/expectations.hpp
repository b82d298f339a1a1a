// Known failures, by test and check. No I/O.
#pragma once

#include "tools/probe/checks.hpp"

namespace sluice::tools::probe {

/// Whether `pattern` names the test `id`. A pattern is a case ("2.10"), a group ("2"), a sequence
/// or connection ("seed-7"), all of those ("seeds"), or "replay".
bool selects(std::string_view pattern, std::string_view id);
/// Whether `pattern` can name any test.
bool is_test_pattern(std::string_view pattern);

/// An entry excuses only its own check, and only in the tests that it names.
class expectations {
public:
    /// @param text "TEST:CHECK", with a final '?' if the failure comes and goes
    /// @throws std::invalid_argument that starts with `origin`
    void add(std::string_view text, std::string_view origin);

    /// Sets fault::expected.
    void mark(std::string_view id, outcome& result) const;
    void record(std::string_view id, outcome const& result);
    /// The entries whose check broke in none of their tests, of which at least one passed.
    std::vector<std::string> fixed() const;

private:
    struct entry {
        std::string test;
        std::string check;
        bool still_needed = false;
        bool passed = false;
    };

    std::vector<entry> entries_;
};

}  // namespace sluice::tools::probe
