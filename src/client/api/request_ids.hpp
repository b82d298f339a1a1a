// The ids of requests: those that a requester generates, and the key under which any id is found.
#pragma once

#include <sluice/codec/value.hpp>

#include <atomic>
#include <string>

namespace sluice::client::detail {

/// Ids that differ in type or content have different keys.
struct request_key {
    std::uint64_t number = 0;  ///< of an id that has the form of a generated one
    std::string encoded{};     ///< any other id

    friend auto operator<=>(request_key const&, request_key const&) = default;

    struct hash {
        std::size_t operator()(request_key const& key) const noexcept
        {
            return key.encoded.empty() ? static_cast<std::size_t>(key.number)
                                       : std::hash<std::string>{}(key.encoded);
        }
    };
};

/// A generated id is a string: the prefix, and a number. Thread-safe.
class request_ids {
public:
    explicit request_ids(std::string prefix) : prefix_{std::move(prefix)} {}

    request_key generate() noexcept { return {next_.fetch_add(1, std::memory_order_relaxed)}; }
    /// @pre `key.encoded` is empty
    void write_id(request_key const& key, std::string& into) const;
    request_key key_of(value const& id) const;
    bool has_prefix(std::string_view id) const noexcept { return id.starts_with(prefix_); }
    /// For the text of an error.
    std::string describe(request_key const& key) const;

private:
    std::string const prefix_;
    std::atomic<std::uint64_t> next_{0};
};

}  // namespace sluice::client::detail
