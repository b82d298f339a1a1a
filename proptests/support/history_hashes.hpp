// Records what generated programs did, so that two builds of the library can be compared.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

namespace sluice::prop {

/// If SLUICE_HISTORIES names a folder, writes the current test's file in it. Each line has a
/// program's seed and a hash of its history.
class history_hashes {
public:
    history_hashes()
    {
        auto const* const folder =
            std::getenv("SLUICE_HISTORIES");  // NOLINT(concurrency-mt-unsafe)
        if (!folder)
            return;
        auto const& test = *testing::UnitTest::GetInstance()->current_test_info();
        std::filesystem::create_directories(folder);
        auto const path = std::filesystem::path{folder}
                          / (std::string{test.test_suite_name()} + '.' + test.name() + ".txt");
        file_.open(path);
        EXPECT_TRUE(file_.is_open()) << "cannot write " << path;
    }

    bool is_wanted() const { return file_.is_open(); }
    void add(std::uint64_t seed, std::uint64_t hash) { file_ << seed << ' ' << hash << std::endl; }

private:
    std::ofstream file_;
};

}  // namespace sluice::prop
