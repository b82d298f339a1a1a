// Uses only the audit checker, whose interface has no container that _GLIBCXX_DEBUG changes.
#include <sluice/audit/checker.hpp>

int main()
{
    using namespace std::string_view_literals;
    constexpr auto close_before_open = "AMQP\0\1\0\0\0\0\0\x0c\2\0\0\0\0\x53\x18\x45"sv;
    sluice::audit::checker checker;
    checker.feed({}, std::as_bytes(std::span{close_before_open}), {});
    sluice::audit::finding found;
    return checker.poll_finding(found) && found.text().find("close") != std::string::npos ? 0 : 1;
}
