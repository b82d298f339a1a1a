// The command's operating system calls on Windows. Its manifest makes narrow strings UTF-8.
#ifdef _WIN32

#include "tools/platform/platform.hpp"

#include <windows.h>
// These need windows.h.
#include <fcntl.h>
#include <io.h>
#include <sddl.h>

#include <cerrno>
#include <cstdlib>
#include <limits>
#include <random>
#include <system_error>

namespace sluice::platform {
namespace {

HANDLE handle_of(int descriptor) noexcept
{
    return reinterpret_cast<HANDLE>(::_get_osfhandle(descriptor));
}

/// Takes the result of CreateFile.
int descriptor_of(HANDLE file) noexcept
{
    if (file != INVALID_HANDLE_VALUE)
        return ::_open_osfhandle(reinterpret_cast<std::intptr_t>(file), _O_BINARY | _O_NOINHERIT);
    auto const why = ::GetLastError();
    errno = why == ERROR_PATH_NOT_FOUND ? ENOENT : why == ERROR_DISK_FULL ? ENOSPC : EACCES;
    return -1;
}

/// Discards the focus, mouse and key-up events that a read would skip.
bool has_typed_input(HANDLE console) noexcept
{
    INPUT_RECORD next{};
    for (DWORD count = 0; ::PeekConsoleInputW(console, &next, 1, &count) && count == 1;) {
        if (next.EventType == KEY_EVENT && next.Event.KeyEvent.bKeyDown
            && next.Event.KeyEvent.uChar.UnicodeChar != 0)
            return true;
        ::ReadConsoleInputW(console, &next, 1, &count);
    }
    return false;
}

/// Also true at the end of the input and on an error, which the read then reports.
bool is_readable(int descriptor) noexcept
{
    if (is_terminal(descriptor))
        return has_typed_input(handle_of(descriptor));
    DWORD available = 0;
    return !::PeekNamedPipe(handle_of(descriptor), nullptr, 0, nullptr, &available, nullptr)
           || available != 0;
}

int create_unique_file(std::string& name, DWORD flags)
{
    std::random_device random;
    name += '.' + std::to_string(std::uniform_int_distribution<std::uint64_t>{}(random));
    SECURITY_ATTRIBUTES security{sizeof security, nullptr, FALSE};
    constexpr auto owner_and_system_only = "D:P(A;;FA;;;S-1-3-4)(A;;FA;;;SY)";
    if (!::ConvertStringSecurityDescriptorToSecurityDescriptorA(
            owner_and_system_only, SDDL_REVISION_1, &security.lpSecurityDescriptor, nullptr))
        return descriptor_of(INVALID_HANDLE_VALUE);
    auto const descriptor = descriptor_of(::CreateFileA(name.c_str(), GENERIC_READ | GENERIC_WRITE,
                                                        0, &security, CREATE_NEW, flags, nullptr));
    ::LocalFree(security.lpSecurityDescriptor);
    return descriptor;
}

}  // namespace

void prepare_standard_streams() noexcept
{
    for (auto const stream : {standard_input, standard_output, standard_error}) {
        if (DWORD mode = 0; !::GetConsoleMode(handle_of(stream), &mode))
            ::_setmode(stream, _O_BINARY);
        else if (stream != standard_input)
            ::SetConsoleMode(handle_of(stream), mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING);
    }
    static auto const code_page = ::GetConsoleOutputCP();
    ::SetConsoleOutputCP(CP_UTF8);
    std::atexit([] { ::SetConsoleOutputCP(code_page); });
}

bool is_terminal(int descriptor) noexcept
{
    DWORD mode = 0;  // _isatty() is also true for NUL
    return ::GetConsoleMode(handle_of(descriptor), &mode) != 0;
}

bool is_terminal(std::FILE* stream) noexcept { return is_terminal(_fileno(stream)); }

void set_environment(char const* name, char const* value) noexcept { ::_putenv_s(name, value); }

std::array<int, 2> make_pipe()
{
    std::array<int, 2> ends{};
    if (::_pipe(ends.data(), 65'536, _O_BINARY | _O_NOINHERIT) != 0)
        throw std::system_error{errno, std::generic_category(), "cannot create a pipe"};
    return ends;
}

// Windows cannot wait for an anonymous pipe, so this polls. It only yields at first, because a
// sleep for every buffer would throttle a fast writer.
bool wait_for_input(int descriptor, int wake, std::chrono::milliseconds timeout) noexcept
{
    auto const start = std::chrono::steady_clock::now();
    while (!is_readable(descriptor)) {
        auto const waited = std::chrono::steady_clock::now() - start;
        if (is_readable(wake) || waited >= timeout)
            return false;
        ::Sleep(waited < std::chrono::milliseconds{1} ? 0 : 10);
    }
    return true;
}

int duplicate_file(int descriptor) noexcept { return ::_dup(descriptor); }

std::int64_t seek_file(int descriptor, std::int64_t offset, int origin) noexcept
{
    return ::_lseeki64(descriptor, offset, origin);
}

bool sync_file(int descriptor) noexcept { return ::_commit(descriptor) == 0; }

bool sync_directory(std::string const&) noexcept { return true; }

bool truncate_file(int descriptor, std::uint64_t size) noexcept
{
    return ::_chsize_s(descriptor, static_cast<std::int64_t>(size)) == 0;
}

std::uint64_t unread_in_pipe(int) noexcept { return 0; }

bool wait_for_broken_pipe(int, std::chrono::milliseconds) noexcept { return false; }

void wait_for_room(int, std::chrono::milliseconds timeout) noexcept
{
    ::Sleep(static_cast<DWORD>(timeout.count()));
}

bool errors_share_output_pipe() noexcept { return false; }

std::function<void()> write_interrupter()
{
    return [id = ::GetCurrentThreadId()] {
        if (auto* const thread = ::OpenThread(THREAD_TERMINATE, FALSE, id)) {
            ::CancelSynchronousIo(thread);
            ::CloseHandle(thread);
        }
    };
}

int create_private_file(std::string& name)
{
    return create_unique_file(name, FILE_ATTRIBUTE_NORMAL);
}

int create_temporary_file(std::string name)
{
    return create_unique_file(name, FILE_FLAG_DELETE_ON_CLOSE);
}

int lock_directory(std::string const& directory)
{
    auto const name = directory + "/.sluice-lock";
    for (;; ::Sleep(10)) {
        auto* const lock = ::CreateFileA(name.c_str(), GENERIC_WRITE, 0, nullptr, OPEN_ALWAYS,
                                         FILE_FLAG_DELETE_ON_CLOSE, nullptr);
        if (lock != INVALID_HANDLE_VALUE || ::GetLastError() != ERROR_SHARING_VIOLATION)
            return descriptor_of(lock);
    }
}

// Sockets are handles, which have no adjustable limit.
std::uint64_t raise_descriptor_limit() noexcept
{
    return std::numeric_limits<std::uint64_t>::max();
}

tcp_output tcp_output_of(int) noexcept { return {}; }

std::chrono::duration<double> cpu_time() noexcept
{
    FILETIME unused{};
    FILETIME kernel{};
    FILETIME user{};
    ::GetProcessTimes(::GetCurrentProcess(), &unused, &unused, &kernel, &user);
    auto const duration = [](FILETIME time) {
        return std::chrono::duration<std::uint64_t, std::ratio<1, 10'000'000>>{
            std::uint64_t{time.dwHighDateTime} << 32 | time.dwLowDateTime};
    };
    return duration(kernel) + duration(user);
}

}  // namespace sluice::platform

#endif
