// Non-blocking loopback sockets for the peers that run their own poll(2) loop, and the slow line.
#pragma once

#include "socket_work.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

namespace sluice::bench {

/// @returns the result of a system call, or throws its error.
inline int checked(int result, char const* call)
{
    if (result < 0)
        throw std::system_error{errno, std::generic_category(), call};
    return result;
}

inline sockaddr_in loopback_address(std::uint16_t port)
{
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return address;
}

inline void set_socket_option(int socket, int level, int name, std::uint32_t value)
{
    checked(::setsockopt(socket, level, name, &value, sizeof value), "setsockopt");
}

inline int prepare_socket(int socket)
{
    set_socket_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);
    checked(::fcntl(socket, F_SETFL, O_NONBLOCK), "fcntl");
    return socket;
}

/// Listens on a free port, prints it, and waits for `count` connections.
inline std::vector<int> accept_loopback(unsigned count)
{
    auto const listener = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket");
    auto address = loopback_address(0);
    socklen_t size = sizeof address;
    checked(::bind(listener, reinterpret_cast<sockaddr*>(&address), size), "bind");
    checked(::listen(listener, SOMAXCONN), "listen");
    checked(::getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size), "getsockname");
    say_port(std::to_string(ntohs(address.sin_port)));
    std::vector<int> sockets(count);
    for (auto& socket : sockets)
        socket = prepare_socket(checked(::accept(listener, nullptr, nullptr), "accept"));
    ::close(listener);
    return sockets;
}

inline int connect_loopback(std::string const& port)
{
    auto const socket = checked(::socket(AF_INET, SOCK_STREAM, 0), "socket");
    auto address = loopback_address(static_cast<std::uint16_t>(std::stoi(port)));
    checked(::connect(socket, reinterpret_cast<sockaddr*>(&address), sizeof address), "connect");
    return prepare_socket(socket);
}

/// This process's connections to `w.port`. It looks them up among the open files, because the
/// libraries do not expose their sockets.
inline std::vector<int> own_connections(socket_work const& w)
{
    std::vector<int> sockets;
    for (auto const& file : std::filesystem::directory_iterator{"/proc/self/fd"}) {
        auto const socket = std::stoi(file.path().filename());
        sockaddr_in peer{};
        socklen_t size = sizeof peer;
        if (::getpeername(socket, reinterpret_cast<sockaddr*>(&peer), &size) == 0
            && peer.sin_family == AF_INET && std::to_string(ntohs(peer.sin_port)) == w.port)
            sockets.push_back(socket);
    }
    if (sockets.empty())
        throw std::runtime_error{"found no connection to --port"};
    return sockets;
}

inline void pace_connections(socket_work const& w)
{
    if (w.line_rate == 0)
        return;
    for (auto const socket : own_connections(w))
        set_socket_option(socket, SOL_SOCKET, SO_MAX_PACING_RATE, w.line_rate);
}

/// Both ends see the loss at once.
inline void cut_connections(socket_work const& w)
{
    for (auto const socket : own_connections(w)) checked(::shutdown(socket, SHUT_RDWR), "shutdown");
}

}  // namespace sluice::bench
