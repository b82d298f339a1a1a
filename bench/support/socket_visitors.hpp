// The cheapest possible clients of a listener, so that the listener limits the rate.
#pragma once

#include "loopback.hpp"

#include <poll.h>

#include <array>
#include <optional>

namespace sluice::bench {

using namespace std::string_view_literals;

/// Connects, attaches a sender, sends one message, waits for its outcome, and closes.
class visitor {
public:
    explicit visitor(std::string const& port) : socket_{connect_loopback(port)}
    {
        write(std::string{"AMQP\0\1\0\0"sv} + frame(open, 1, "\xa1\1v")
              + frame(begin, 4, "\x40\x43\x52\xff\x52\xff")
              + frame(
                  attach, 10,
                  "\xa1\1s\x43\x42\x40\x40\0\x53\x28\x45\0\x53\x29\xc0\4\1\xa1\1q\x40\x42\x43"sv));
    }
    visitor(visitor const&) = delete;
    visitor& operator=(visitor const&) = delete;
    /// Resets the connection, because sockets in TIME_WAIT would slow later runs down.
    ~visitor()
    {
        linger const at_once{.l_onoff = 1, .l_linger = 0};
        ::setsockopt(socket_, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
        ::close(socket_);
    }

    int socket() const noexcept { return socket_; }

    /// Reads, and answers what has come.
    /// @returns true once the listener has answered the close
    bool advance()
    {
        std::array<char, 4096> part;
        auto const size = ::recv(socket_, part.data(), part.size(), 0);
        if (size <= 0)
            throw std::runtime_error{"the listener has dropped a connection"};
        input_.append(part.data(), static_cast<std::size_t>(size));
        while (input_.size() >= read_ + header_size && input_.size() >= read_ + next_size()) {
            if (next_size() > header_size && on_frame(input_[read_ + header_size + 2]))
                return true;
            read_ += next_size();
        }
        return false;
    }

private:
    static constexpr std::size_t header_size = 8;  // of the protocol, and of each frame
    static constexpr char open = 0x10, begin = 0x11, attach = 0x12, flow = 0x13, transfer = 0x14,
                          disposition = 0x15, close = 0x18;

    /// The whole frame must have less than 256 bytes.
    static std::string frame(char performative, char field_count, std::string_view fields,
                             std::string_view payload = {})
    {
        std::string out{"\0\0\0\0\2\0\0\0\0\x53"sv};
        out += {performative, '\xc0', static_cast<char>(fields.size() + 1), field_count};
        out.append(fields).append(payload);
        out[3] = static_cast<char>(out.size());
        return out;
    }
    std::size_t next_size() const
    {
        std::size_t size = 0;
        for (auto const octet : std::string_view{input_}.substr(read_, 4))
            size = size << 8 | static_cast<unsigned char>(octet);
        return std::max(size, header_size);
    }
    bool on_frame(char performative)
    {
        if (performative == flow && !std::exchange(has_sent_, true))
            write(frame(transfer, 4, "\x43\x43\xa0\1t\x43",
                        std::string{"\0\x53\x75\xa0\x40"sv} + std::string(64, 'x')));
        else if (performative == disposition && !std::exchange(has_outcome_, true))
            write(frame(close, 1, "\x40"));
        else if (performative == close && !has_outcome_)
            throw std::runtime_error{"the listener has closed a connection"};
        return performative == close;
    }
    void write(std::string const& data) const
    {
        if (::send(socket_, data.data(), data.size(), MSG_NOSIGNAL) != std::ssize(data))
            throw std::runtime_error{"a write to the listener has failed"};
    }

    int socket_;
    std::string input_;
    std::size_t read_ = header_size;
    bool has_sent_ = false;
    bool has_outcome_ = false;
};

/// Makes `count` visits, `connections` at a time.
inline void visit_listener(socket_work const& w)
{
    socket_meter meter{w};
    std::vector<std::optional<visitor>> visitors(w.connections);
    std::vector<pollfd> polled;
    polled.reserve(visitors.size());
    for (auto& each : visitors) polled.push_back({each.emplace(w.port).socket(), POLLIN, 0});
    auto unbegun = w.count - w.connections;
    for (auto is_over = false; !is_over;) {
        checked(::poll(polled.data(), polled.size(), -1), "poll");
        for (std::size_t i = 0; i != polled.size(); ++i) {
            if (polled[i].revents == 0 || !visitors[i]->advance())
                continue;
            is_over = meter.count();
            polled[i].fd = -1;
            if (unbegun != 0) {
                --unbegun;
                polled[i].fd = visitors[i].emplace(w.port).socket();
            }
        }
    }
    meter.report();
    wait_for_driver();
}

}  // namespace sluice::bench
