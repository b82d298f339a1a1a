// A thread-local object that has a destructor. MinGW's g++ frees thread-local storage before it
// runs the destructors (GCC bug 80816), so Windows keeps the object on the heap.
#pragma once

#include <new>

namespace sluice::platform {

#ifdef _WIN32
/// Holds one entry for each thread, and deletes it when that thread ends.
class thread_slot {
public:
    struct entry {
        virtual ~entry() = default;
    };

    thread_slot() noexcept;
    entry* get() const noexcept;
    /// Takes ownership, also on failure.
    void set(entry* owned) const noexcept;

private:
    unsigned long index_;
};
#endif

/// The calling thread's T, which is destroyed when the thread ends. Null if memory is exhausted.
template <class T>
T* thread_instance() noexcept
{
#ifdef _WIN32
    struct holder final : thread_slot::entry {
        T instance;
    };
    static thread_slot const slot;
    if (!slot.get())
        slot.set(new (std::nothrow) holder);
    auto* const held = static_cast<holder*>(slot.get());
    return held ? &held->instance : nullptr;
#else
    thread_local T instance;
    return &instance;
#endif
}

}  // namespace sluice::platform
