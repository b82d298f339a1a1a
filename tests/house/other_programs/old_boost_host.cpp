// A C++17 program that uses its own Asio before, while and after the plugin sends: old_boost_host
// URL
#include "../../../examples/plugin/metrics.h"

#include <chrono>
#include <cstdio>
#include <thread>

extern "C" int use_own_asio();

int main(int argc, char** argv)
{
    if (argc != 2 || use_own_asio() == 0)
        return 1;
    auto* const m = metrics_open(argv[1], "metrics", 1);
    metrics_put(m, "hello", 5);
    while (use_own_asio() != 0 && metrics_pending(m) != 0)
        std::this_thread::sleep_for(std::chrono::milliseconds{10});
    metrics_close(m);
    std::printf("%d\n", use_own_asio());
}
