// The probe's results as text, JSON lines, JUnit XML and HTML.
#pragma once

#include "tools/common/terminal.hpp"
#include "tools/probe/expectations.hpp"

#include <array>
#include <string>
#include <vector>

namespace sluice::tools::probe {

/// A numbered case, a generated sequence or a client's connection.
struct test_result {
    std::string id{};
    std::string section{};
    std::string title{};
    probe::outcome outcome{};
    bool listed_if_passed = true;
    double seconds = 0;
    std::string settings{};  ///< of a client's connection, whose title differs from run to run
};

class report {
public:
    /// Results beyond this are printed and counted, but not kept for the files.
    static constexpr std::size_t rows_max = 2000;

    /// @param replay the command to which a failure's script or seed is appended
    report(line_output& out, bool json, std::string replay, expectations expected)
        : out_{out}, json_{json}, replay_{std::move(replay)}, expected_{std::move(expected)}
    {
    }

    void set_peer(std::string peer) { peer_ = std::move(peer); }
    expectations const& expected() const noexcept { return expected_; }
    /// @pre its expected faults are marked
    void add(test_result result);
    bool has_failure(std::string_view check) const;
    /// Prints the example that stands for all faults of its check.
    void add_failure(fault example);
    /// The run ended early or proved nothing.
    void set_error(std::string text) { error_ = std::move(text); }
    void print_summary();

    /// "57 pass, 2 MUST broken"
    std::string counts() const;
    std::uint64_t count(verdict v) const { return counts_[static_cast<std::size_t>(v)]; }
    /// 0: nothing is broken; 1: something is, or an expected failure is fixed; 2: an error.
    int status() const;
    std::string junit() const;
    std::string html() const;

private:
    std::string replay_command(fault const& f) const;
    std::string faults_json(outcome const& o) const;
    std::vector<std::string> fixed() const;
    std::string failure_text(fault const& f) const;

    line_output& out_;
    bool json_;
    std::string replay_;
    expectations expected_;
    std::string peer_;
    std::string error_;
    std::vector<test_result> rows_;
    std::vector<fault> failures_;
    std::array<std::uint64_t, verdict_names.size()> counts_{};
};

}  // namespace sluice::tools::probe
