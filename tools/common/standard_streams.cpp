// What was wrong with standard output is found out once, at the end.
#include "tools/common/standard_streams.hpp"

#include <atomic>
#include <cerrno>
#include <system_error>

namespace sluice::tools {
namespace {

std::atomic<int> first_fault{0};

}  // namespace

void flush_stream(std::FILE* f) noexcept
{
    auto none = 0;
    if (std::fflush(f) != 0 && f == stdout)
        first_fault.compare_exchange_strong(none, errno);
}

std::string output_fault()
{
    flush_stream(stdout);
    if (std::ferror(stdout) == 0)
        return {};
    std::string text = "cannot write standard output";
    if (auto const why = first_fault.load(); why != 0)
        text += ": " + std::generic_category().message(why);
    return text;
}

}  // namespace sluice::tools
