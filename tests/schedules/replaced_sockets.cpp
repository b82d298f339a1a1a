// Replaces epoll_wait, and turns TCP sockets into Unix sockets. The kernel may deliver loopback TCP
// later on another CPU, whereas a Unix socket is readable when send() returns. The library still
// takes its paths for plain TCP.
#include "schedules/next_function.hpp"
#include "schedules/scheduler.hpp"

#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>

namespace schedules = sluice::test::schedules;
using schedules::next_function;

namespace {

struct unix_address {
    sockaddr_un name{};
    socklen_t size = sizeof name;
};

std::map<in_port_t, unix_address> listeners;
std::map<int, in_port_t> bound_ports;  // by descriptor
bool refuses_exclusive = false;

int report_loopback(in_port_t port, sockaddr* address, socklen_t* size)
{
    sockaddr_in loopback{};
    loopback.sin_family = AF_INET;
    loopback.sin_port = htons(port);
    loopback.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    std::memcpy(address, &loopback, std::min<std::size_t>(*size, sizeof loopback));
    *size = sizeof loopback;
    return 0;
}

/// For a call that may have made a descriptor ready.
template <class Result>
Result after_io(Result result)
{
    if (schedules::is_scheduled()) {
        schedules::wake_pollers();
        schedules::step();
    }
    return result;
}

}  // namespace

void schedules::refuse_exclusive_wake_ups() noexcept { refuses_exclusive = true; }

extern "C" {

int socket(int, int type, int) noexcept
{
    static auto* const next = next_function<int(int, int, int)>("socket");
    return next(AF_UNIX, type, 0);
}

/// Always picks a free port.
int bind(int descriptor, sockaddr const*, socklen_t) noexcept
{
    static auto* const next = next_function<int(int, sockaddr const*, socklen_t)>("bind");
    static auto* const name_of = next_function<int(int, sockaddr*, socklen_t*)>("getsockname");
    unix_address chosen;
    chosen.name.sun_family = AF_UNIX;
    auto* const name = reinterpret_cast<sockaddr*>(&chosen.name);
    // Without a path, the kernel assigns an unused abstract name.
    if (next(descriptor, name, sizeof(sa_family_t)) != 0
        || name_of(descriptor, name, &chosen.size) != 0)
        return -1;
    auto const port = static_cast<in_port_t>(10'000 + listeners.size());
    listeners[port] = chosen;
    bound_ports[descriptor] = port;
    return 0;
}

int connect(int descriptor, sockaddr const* address, socklen_t)
{
    static auto* const next = next_function<int(int, sockaddr const*, socklen_t)>("connect");
    auto const found =
        listeners.find(ntohs(reinterpret_cast<sockaddr_in const*>(address)->sin_port));
    if (found == listeners.end()) {
        errno = ECONNREFUSED;
        return -1;
    }
    auto const& [name, size] = found->second;
    return after_io(next(descriptor, reinterpret_cast<sockaddr const*>(&name), size));
}

int accept(int descriptor, sockaddr* address, socklen_t* size)
{
    auto const accepted = ::accept4(descriptor, nullptr, nullptr, 0);
    if (accepted >= 0 && address)
        report_loopback(1, address, size);
    return accepted;
}

int getsockname(int descriptor, sockaddr* address, socklen_t* size) noexcept
{
    auto const found = bound_ports.find(descriptor);
    return report_loopback(found == bound_ports.end() ? 1 : found->second, address, size);
}

int getpeername(int, sockaddr* address, socklen_t* size) noexcept
{
    return report_loopback(1, address, size);
}

int setsockopt(int descriptor, int level, int name, void const* value, socklen_t size) noexcept
{
    static auto* const next =
        next_function<int(int, int, int, void const*, socklen_t)>("setsockopt");
    return level == SOL_SOCKET ? next(descriptor, level, name, value, size) : 0;
}

ssize_t send(int descriptor, void const* data, size_t size, int flags)
{
    static auto* const next = next_function<ssize_t(int, void const*, size_t, int)>("send");
    return after_io(next(descriptor, data, size, flags));
}

ssize_t sendmsg(int descriptor, msghdr const* message, int flags)
{
    static auto* const next = next_function<ssize_t(int, msghdr const*, int)>("sendmsg");
    return after_io(next(descriptor, message, flags));
}

int shutdown(int descriptor, int how) noexcept
{
    static auto* const next = next_function<int(int, int)>("shutdown");
    return after_io(next(descriptor, how));
}

int close(int descriptor)
{
    static auto* const next = next_function<int(int)>("close");
    if (schedules::is_scheduled())
        bound_ports.erase(descriptor);
    return after_io(next(descriptor));
}

/// Asio also interrupts epoll_wait with it.
int epoll_ctl(int poller, int operation, int descriptor, epoll_event* event) noexcept
{
    static auto* const next = next_function<int(int, int, int, epoll_event*)>("epoll_ctl");
    if (refuses_exclusive && operation == EPOLL_CTL_ADD && (event->events & EPOLLEXCLUSIVE) != 0) {
        errno = EINVAL;
        return -1;
    }
    return after_io(next(poller, operation, descriptor, event));
}

int eventfd_write(int descriptor, eventfd_t value)
{
    static auto* const next = next_function<int(int, eventfd_t)>("eventfd_write");
    return after_io(next(descriptor, value));
}

int epoll_wait(int poller, epoll_event* events, int count_max, int timeout_ms)
{
    schedules::step();
    schedules::deadline until;
    if (timeout_ms >= 0)
        until = schedules::virtual_now() + std::chrono::milliseconds{timeout_ms};
    do {
        if (auto const count = ::epoll_pwait(poller, events, count_max, 0, nullptr); count != 0)
            return count;
    } while (
        schedules::block(schedules::wait_kind::epoll, static_cast<std::uintptr_t>(poller), until));
    return 0;
}

/// Without the kernel's timers, Asio passes its next deadline to epoll_wait.
int timerfd_create(int, int) noexcept
{
    errno = ENOSYS;
    return -1;
}

}  // extern "C"
