// Statics that stay usable while the process exits.
#pragma once

#include <array>
#include <cstddef>
#include <new>

namespace sluice {

/// Holds a T whose destructor never runs. Use it for every static whose type has a destructor: the
/// application's globals and atexit handlers can call the library after its statics are destroyed.
template <class T>
class never_destroyed {
public:
    never_destroyed() : value_{new (storage_.data()) T{}} {}
    never_destroyed(never_destroyed const&) = delete;
    never_destroyed& operator=(never_destroyed const&) = delete;
    ~never_destroyed() = default;

    T& operator*() const noexcept { return *value_; }

private:
    alignas(T) std::array<std::byte, sizeof(T)> storage_{};
    T* value_;
};

}  // namespace sluice
