// The library's operating system calls on Linux and macOS.
#ifndef _WIN32

#include "net/platform/platform.hpp"

#include <sluice/net/detail/thread.hpp>

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <limits>
#include <tuple>
#include <utility>

namespace sluice::platform {
namespace {

/// Blocks asynchronous signals in the calling thread for its lifetime.
class signal_blocker {
public:
    signal_blocker() noexcept
    {
        sigset_t blocked;
        sigfillset(&blocked);
        // Crash handlers, debuggers and profilers need these in the thread that caused them.
        for (int const signal :
             {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP})
            sigdelset(&blocked, signal);
        pthread_sigmask(SIG_BLOCK, &blocked, &previous_);
    }
    signal_blocker(signal_blocker const&) = delete;
    signal_blocker& operator=(signal_blocker const&) = delete;
    ~signal_blocker() { pthread_sigmask(SIG_SETMASK, &previous_, nullptr); }

private:
    sigset_t previous_{};
};

constexpr std::uint64_t unlimited_memory = std::numeric_limits<std::size_t>::max();

/// A limit on any ancestor of `group` applies too.
std::uint64_t group_memory_limit(std::string const& root, std::string group, char const* file)
{
    auto limit = unlimited_memory;
    while (true) {
        std::ifstream in{root + group + file};
        if (std::uint64_t value = 0; in >> value)  // "max" is not a number, and not a limit
            limit = std::min(limit, value);
        auto const slash = group.rfind('/');
        if (slash == std::string::npos)
            return limit;
        group.resize(slash);
    }
}

std::uint64_t machine_memory_limit()
{
    auto limit = unlimited_memory;
    if (auto const pages = ::sysconf(_SC_PHYS_PAGES); pages > 0)
        limit = std::min(limit, static_cast<std::uint64_t>(pages)
                                    * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)));
    std::ifstream groups{"/proc/self/cgroup"};
    for (std::string line; std::getline(groups, line);) {  // "id:controllers:path"
        auto const group = line.substr(line.find(':', line.find(':') + 1) + 1);
        if (line.starts_with("0::"))
            limit = std::min(limit, group_memory_limit("/sys/fs/cgroup", group, "/memory.max"));
        else if (line.find(":memory:") != std::string::npos)
            limit = std::min(limit, group_memory_limit("/sys/fs/cgroup/memory", group,
                                                       "/memory.limit_in_bytes"));
    }
    return limit;
}

int open_flags(open_mode mode) noexcept
{
    switch (mode) {
    case open_mode::read: break;
    case open_mode::read_without_waiting: return O_RDONLY | O_NONBLOCK;
    case open_mode::write_existing: return O_WRONLY;
    case open_mode::create_new: return O_WRONLY | O_CREAT | O_EXCL;
    case open_mode::truncate: return O_WRONLY | O_CREAT | O_TRUNC;
    case open_mode::append: return O_WRONLY | O_CREAT | O_APPEND;
    }
    return O_RDONLY;
}

}  // namespace

void prevent_inheritance(native_socket socket) noexcept
{
    std::ignore = ::fcntl(socket, F_SETFD, FD_CLOEXEC);
}

bool limit_unsent([[maybe_unused]] native_socket socket, [[maybe_unused]] std::size_t most) noexcept
{
#ifdef TCP_NOTSENT_LOWAT
    auto const value = static_cast<int>(most);
    return ::setsockopt(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &value, sizeof value) == 0;
#else
    return false;
#endif
}

int process_id() noexcept { return ::getpid(); }

std::uint64_t descriptor_limit() noexcept
{
    ::rlimit set{};
    return ::getrlimit(RLIMIT_NOFILE, &set) == 0 && set.rlim_cur != RLIM_INFINITY ? set.rlim_cur
                                                                                  : 0;
}

std::uint64_t memory_limit()
{
    static auto const machine = machine_memory_limit();
    auto limit = machine;
    for (auto const resource : {RLIMIT_AS, RLIMIT_DATA})
        if (::rlimit set{}; ::getrlimit(resource, &set) == 0 && set.rlim_cur != RLIM_INFINITY)
            limit = std::min<std::uint64_t>(limit, set.rlim_cur);
    return limit;
}

std::vector<std::string> native_root_certificates() { return {}; }
std::optional<std::string> native_root_of(std::vector<std::string> const&) { return std::nullopt; }

std::string change_stamp(std::string const& path)
{
    struct stat status{};
    if (::stat(path.c_str(), &status) != 0)
        return "\n";
#ifdef __APPLE__
    auto const changed = status.st_ctimespec;
#else
    auto const changed = status.st_ctim;
#endif
    return path + ' ' + std::to_string(status.st_ino) + ' ' + std::to_string(status.st_size) + ' '
           + std::to_string(changed.tv_sec) + ' ' + std::to_string(changed.tv_nsec) + '\n';
}

int open_file(std::string const& name, open_mode mode)
{
    auto const opened = ::open(name.c_str(), open_flags(mode) | O_CLOEXEC | O_NOCTTY, 0666);
    if (opened >= 0 && mode == open_mode::read_without_waiting)
        std::ignore = ::fcntl(opened, F_SETFL, 0);
    return opened;
}

std::optional<file_status> status_of(int descriptor) noexcept
{
    struct stat status{};
    if (::fstat(descriptor, &status) != 0)
        return std::nullopt;
    if (S_ISREG(status.st_mode))
        return file_status{file_type::regular, static_cast<std::uint64_t>(status.st_size)};
    if (S_ISDIR(status.st_mode))
        return file_status{file_type::directory};
    return file_status{S_ISFIFO(status.st_mode) ? file_type::pipe : file_type::other};
}

std::ptrdiff_t read_file(int descriptor, void* into, std::size_t size) noexcept
{
    return ::read(descriptor, into, size);
}

std::ptrdiff_t write_file(int descriptor, void const* from, std::size_t size) noexcept
{
    return ::write(descriptor, from, size);
}

int close_file(int descriptor) noexcept { return ::close(descriptor); }

}  // namespace sluice::platform

namespace sluice::net::detail {

struct signal_set {
    sigset_t blocked{};
};

signal_mask signal_mask_for(bool block_signals)
{
    if (block_signals)
        return nullptr;
    auto current = std::make_shared<signal_set>();
    pthread_sigmask(SIG_BLOCK, nullptr, &current->blocked);
    return current;
}

std::thread start_thread(std::function<void()> work, signal_mask mask)
{
    platform::signal_blocker const blocker;  // a new thread inherits the mask of its creator
    return std::thread([work = std::move(work), mask = std::move(mask)] {
        if (mask)
            pthread_sigmask(SIG_SETMASK, &mask->blocked, nullptr);
        work();
    });
}

}  // namespace sluice::net::detail

#endif
