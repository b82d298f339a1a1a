// A thread's scheduling state on Windows, macOS and Linux.
#include "net/platform/thread_state.hpp"

#if defined(_WIN32)
#include <windows.h>
#elif defined(__APPLE__)
#include <mach/mach.h>
#include <pthread.h>
#elif defined(__linux__)
#include "net/platform/platform.hpp"

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <string_view>
#endif

namespace sluice::platform {

#if defined(_WIN32)

thread_id this_thread_id() noexcept { return static_cast<thread_id>(::GetCurrentThreadId()); }

/// Only the native API has the state, and only Windows 10 and later give it for a single thread.
thread_state state_of(thread_id thread) noexcept
{
    struct system_thread_information {
        LARGE_INTEGER kernel_time, user_time, create_time;
        ULONG wait_time;
        void *start_address, *process, *id;
        LONG priority, base_priority;
        ULONG context_switches, state, wait_reason;
    };
    constexpr ULONG information_class = 40;  // ThreadSystemThreadInformation
    constexpr ULONG state_waiting = 5;
    using query_function = LONG(WINAPI*)(HANDLE, ULONG, void*, ULONG, ULONG*);
    static auto const query = reinterpret_cast<query_function>(reinterpret_cast<void (*)()>(
        ::GetProcAddress(::GetModuleHandleW(L"ntdll.dll"), "NtQueryInformationThread")));

    auto* const opened = ::OpenThread(THREAD_QUERY_INFORMATION, FALSE, static_cast<DWORD>(thread));
    if (!opened)
        return thread_state::unknown;
    system_thread_information info{};
    auto const found = query && query(opened, information_class, &info, sizeof info, nullptr) >= 0;
    ::CloseHandle(opened);
    if (!found)
        return thread_state::unknown;
    return info.state == state_waiting ? thread_state::asleep : thread_state::awake;
}

#elif defined(__APPLE__)

thread_id this_thread_id() noexcept
{
    return static_cast<thread_id>(::pthread_mach_thread_np(::pthread_self()));
}

thread_state state_of(thread_id thread) noexcept
{
    thread_basic_info_data_t info{};
    mach_msg_type_number_t count = THREAD_BASIC_INFO_COUNT;
    if (::thread_info(static_cast<mach_port_t>(thread), THREAD_BASIC_INFO,
                      reinterpret_cast<thread_info_t>(&info), &count)
        != KERN_SUCCESS)
        return thread_state::unknown;
    return info.run_state == TH_STATE_RUNNING ? thread_state::awake : thread_state::asleep;
}

#elif defined(__linux__)

thread_id this_thread_id() noexcept { return static_cast<thread_id>(::syscall(SYS_gettid)); }

/// The file begins with "ID (NAME) STATE". The name has up to 15 characters of any kind. [proc(5)]
thread_state state_of(thread_id thread) noexcept
{
    std::array<char, 64> text{};
    std::snprintf(text.data(), text.size(), "/proc/self/task/%d/stat", static_cast<int>(thread));
    file_guard const file{::open(text.data(), O_RDONLY | O_CLOEXEC)};
    auto const size =
        file.descriptor < 0 ? 0 : read_file(file.descriptor, text.data(), text.size());
    std::string_view const line{text.data(), size > 0 ? static_cast<std::size_t>(size) : 0};
    auto const name_end = line.rfind(')');
    if (name_end == std::string_view::npos)
        return thread_state::unknown;
    return line.substr(name_end).starts_with(") R") ? thread_state::awake : thread_state::asleep;
}

#else

thread_id this_thread_id() noexcept { return {}; }
thread_state state_of(thread_id) noexcept { return thread_state::unknown; }

#endif

}  // namespace sluice::platform
