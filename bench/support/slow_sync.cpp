// A stand-in for a network disk. Preloaded into a broker, it adds a fixed time to each sync.
// SLUICE_SYNC_DELAY_FILE names a file with that time in microseconds, so that a warm broker can
// change its disk. While the file does not exist, nothing is added.
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>

namespace {

int delayed(long system_call, int fd)
{
    static char const* const path = std::getenv("SLUICE_SYNC_DELAY_FILE");
    if (long delay_us = 0; path && std::ifstream{path} >> delay_us)
        std::this_thread::sleep_for(std::chrono::microseconds{delay_us});
    return static_cast<int>(::syscall(system_call, fd));
}

}  // namespace

extern "C" [[gnu::visibility("default")]] int fsync(int fd) { return delayed(SYS_fsync, fd); }

extern "C" [[gnu::visibility("default")]] int fdatasync(int fildes)
{
    return delayed(SYS_fdatasync, fildes);
}
