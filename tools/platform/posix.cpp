// The command's operating system calls on Linux and macOS.
#ifndef _WIN32

#include "tools/platform/platform.hpp"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <system_error>
#include <tuple>
#include <utility>

namespace sluice::platform {

void prepare_standard_streams() noexcept
{
    for (int i = 0; i <= 2; ++i)
        if (::fcntl(i, F_GETFD) < 0 && errno == EBADF)
            std::ignore =  // gets the lowest number, which is i
                ::open("/dev/null", i == 0 ? O_WRONLY : O_RDONLY);
    std::signal(SIGPIPE, SIG_IGN);
    std::signal(SIGXFSZ, SIG_IGN);
}

bool is_terminal(int descriptor) noexcept { return ::isatty(descriptor) == 1; }

bool is_terminal(std::FILE* stream) noexcept { return is_terminal(fileno(stream)); }

void set_environment(char const* name, char const* value) noexcept
{
    ::setenv(name, value, 1);  // NOLINT(concurrency-mt-unsafe)
}

std::array<int, 2> make_pipe()
{
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0)
        throw std::system_error{errno, std::generic_category(), "cannot create a pipe"};
    for (auto const end : ends) prevent_inheritance(end);
    return ends;
}

bool wait_for_input(int descriptor, int wake, std::chrono::milliseconds timeout) noexcept
{
    pollfd wait[] = {{descriptor, POLLIN, 0}, {wake, POLLIN, 0}};
    return ::poll(wait, 2, static_cast<int>(timeout.count())) > 0 && wait[0].revents != 0;
}

int duplicate_file(int descriptor) noexcept { return ::dup(descriptor); }

std::int64_t seek_file(int descriptor, std::int64_t offset, int origin) noexcept
{
    return ::lseek(descriptor, static_cast<::off_t>(offset), origin);
}

bool sync_file(int descriptor) noexcept { return ::fsync(descriptor) == 0 || errno == EINVAL; }

bool sync_directory(std::string const& directory) noexcept
{
    file_guard const opened{::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    return opened.descriptor < 0 ? errno == EACCES : sync_file(opened.descriptor);
}

bool truncate_file(int descriptor, std::uint64_t size) noexcept
{
    return ::ftruncate(descriptor, static_cast<::off_t>(size)) == 0;
}

std::uint64_t unread_in_pipe([[maybe_unused]] int descriptor) noexcept
{
#ifdef __linux__
    if (int size = 0; ::ioctl(descriptor, FIONREAD, &size) == 0)
        return static_cast<std::uint64_t>(size);
#endif
    return 0;
}

bool wait_for_broken_pipe(int descriptor, std::chrono::milliseconds timeout) noexcept
{
    pollfd wait{descriptor, POLLOUT, 0};
    if (timeout.count() != 0 && ::poll(&wait, 1, 0) > 0)
        wait.events = 0;  // It has room already.
    return ::poll(&wait, 1, static_cast<int>(timeout.count())) > 0
           && (wait.revents & ~POLLOUT) != 0;
}

void wait_for_room(int descriptor, std::chrono::milliseconds timeout) noexcept
{
    pollfd wait{descriptor, POLLOUT, 0};
    ::poll(&wait, 1, static_cast<int>(timeout.count()));
}

bool errors_share_output_pipe() noexcept
{
    struct stat output{};
    struct stat errors{};
    return ::fstat(STDOUT_FILENO, &output) == 0 && ::fstat(STDERR_FILENO, &errors) == 0
           && S_ISFIFO(output.st_mode) && output.st_dev == errors.st_dev
           && output.st_ino == errors.st_ino;
}

std::function<void()> write_interrupter()
{
    return [thread = ::pthread_self()] {
        struct sigaction without_restart{};
        without_restart.sa_handler = [](int) {};
        ::sigaction(SIGURG, &without_restart, nullptr);
        ::pthread_kill(thread, SIGURG);
    };
}

int create_private_file(std::string& name)
{
    name += ".XXXXXX";
    return ::mkstemp(name.data());
}

int create_temporary_file(std::string name)
{
    auto const descriptor = create_private_file(name);
    if (descriptor >= 0)
        ::unlink(name.c_str());
    return descriptor;
}

int lock_directory(std::string const& directory)
{
    file_guard lock{::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (lock.descriptor < 0 || ::flock(lock.descriptor, LOCK_EX) != 0)
        return -1;
    return std::exchange(lock.descriptor, -1);
}

std::uint64_t raise_descriptor_limit() noexcept
{
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    auto const before = std::exchange(limit.rlim_cur, limit.rlim_max);
    return ::setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : before;
}

tcp_output tcp_output_of([[maybe_unused]] int socket) noexcept
{
#ifdef __linux__
    tcp_info info{};
    socklen_t size = sizeof info;
    if (socket >= 0 && ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0)
        return {.in_flight = info.tcpi_unacked != 0,
                .retransmits = info.tcpi_unacked != 0 && info.tcpi_retransmits != 0,
                .window_closed =
                    info.tcpi_unacked == 0 && info.tcpi_backoff != 0 && info.tcpi_retransmits == 0,
                .since_acknowledgement = std::chrono::milliseconds{info.tcpi_last_ack_recv}};
#endif
    return {};
}

std::chrono::duration<double> cpu_time() noexcept
{
    timespec used{};
    ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
}

}  // namespace sluice::platform

#endif
