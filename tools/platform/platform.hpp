// What the command needs from the operating system in addition to the library's calls.
// posix.cpp and windows.cpp implement it. File functions report errors in errno.
#pragma once

#include "net/platform/platform.hpp"

#include <array>
#include <chrono>
#include <cstdio>
#include <functional>

namespace sluice::platform {

inline constexpr int standard_input = 0;
inline constexpr int standard_output = 1;
inline constexpr int standard_error = 2;

/// Call first. Afterwards the standard streams pass bytes unchanged, using a closed stream or pipe
/// or exceeding the file size limit is an error, and no other file can get the number of a closed
/// stream.
void prepare_standard_streams() noexcept;

bool is_terminal(int descriptor) noexcept;
bool is_terminal(std::FILE* stream) noexcept;

/// @pre no other thread reads the environment
void set_environment(char const* name, char const* value) noexcept;

/// @returns the read end and the write end @throws std::system_error
std::array<int, 2> make_pipe();

/// Waits until `descriptor` or the pipe `wake` can be read, or `timeout` has passed.
/// @returns whether `descriptor` can be read
bool wait_for_input(int descriptor, int wake, std::chrono::milliseconds timeout) noexcept;

int duplicate_file(int descriptor) noexcept;
/// As lseek(2).
std::int64_t seek_file(int descriptor, std::int64_t offset, int origin) noexcept;
/// Also succeeds where the file system has nothing to sync.
bool sync_file(int descriptor) noexcept;
/// Syncs the names in a directory, if the system and the permissions allow that.
bool sync_directory(std::string const& directory) noexcept;
bool truncate_file(int descriptor, std::uint64_t size) noexcept;

/// The bytes that wait in a pipe, asked at its write end. Only Linux tells; elsewhere it is 0.
std::uint64_t unread_in_pipe(int descriptor) noexcept;
/// Waits at most `timeout` for the last reader to close a pipe, or to make room in a full one.
/// @returns whether it has closed it
bool wait_for_broken_pipe(int descriptor, std::chrono::milliseconds timeout) noexcept;
/// @returns a function with which another thread ends the write that this thread is blocked in
std::function<void()> write_interrupter();
/// Whether such a write tells how much it has written. Otherwise it fails.
#ifdef _WIN32
inline constexpr bool resumes_interrupted_writes = false;
#else
inline constexpr bool resumes_interrupted_writes = true;
#endif
/// Waits at most `timeout` until a descriptor that does not block can be written, or has failed.
void wait_for_room(int descriptor, std::chrono::milliseconds timeout) noexcept;
/// Whether standard error and standard output are one pipe. Always false on Windows.
bool errors_share_output_pipe() noexcept;

/// Creates a file that only this user can read, and appends its unique suffix to `name`.
/// @returns a descriptor, or -1
int create_private_file(std::string& name);
/// The same for a file that is deleted when it is closed.
int create_temporary_file(std::string name);

/// Waits for an advisory lock. @returns the descriptor that holds it, or -1
int lock_directory(std::string const& directory);

/// Raises the limit on open descriptors as far as permitted. @returns the new limit
std::uint64_t raise_descriptor_limit() noexcept;

struct tcp_output {
    bool in_flight = false;      ///< bytes have been sent, and are not acknowledged
    bool retransmits = false;    ///< after a timeout, without an acknowledgement since
    bool window_closed = false;  ///< bytes wait for the receiver's window
    std::chrono::milliseconds since_acknowledgement{};
};
/// The state of what was written to a TCP socket. Only Linux tells it; elsewhere all is false.
tcp_output tcp_output_of(int socket) noexcept;

/// User and system time of all threads.
std::chrono::duration<double> cpu_time() noexcept;

}  // namespace sluice::platform
