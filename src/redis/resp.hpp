// Commands and replies in the Redis protocol (RESP2), formatted and parsed by hiredis.
#pragma once

#include "redis/settings.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <span>

struct redisReader;  // NOLINT(readability-identifier-naming): declared by hiredis
struct redisReply;   // NOLINT(readability-identifier-naming)

namespace sluice::redis::detail {

/// A view of a part of a reply. A missing part, or one of another type, reads as empty or 0.
class element {
public:
    explicit element(redisReply const* raw = nullptr) noexcept : raw_{raw} {}

    bool is_error() const noexcept;
    bool is_nil() const noexcept;
    std::string_view text() const noexcept;
    /// A non-negative integer, or a string that holds one.
    std::uint64_t number() const noexcept;
    std::size_t size() const noexcept;
    element operator[](std::size_t index) const noexcept;
    /// The value after `name` in a list of names and values.
    element field(std::string_view name) const noexcept;

private:
    redisReply const* raw_;
};

/// The result of a command.
struct reply {
    /// Null if the connection failed. The server may or may not have run the command.
    std::shared_ptr<redisReply const> raw{};
    /// Set for a failed connection and for an error reply.
    fault failure{};

    element root() const noexcept { return element{raw.get()}; }
    /// The first word of an error reply, such as "MOVED"; otherwise empty.
    std::string_view error_kind() const noexcept;
};
using reply_handler = std::move_only_function<void(reply const&)>;

void append_command(std::string& out, std::span<std::string_view const> words);

/// Splits a byte stream into replies.
class reply_reader {
public:
    reply_reader();
    /// Both throw std::runtime_error for invalid data and for a reply of more than 512 MiB.
    void feed(std::span<char const> data);
    std::optional<reply> next();

private:
    std::unique_ptr<redisReader, void (*)(redisReader*)> reader_;
    std::size_t incomplete_bytes_ = 0;
};

}  // namespace sluice::redis::detail
