// Detects compiler options under which Asio differs between a program and the library.
#pragma once

#include <sluice/export.hpp>

#include <boost/asio/recycling_allocator.hpp>

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

namespace sluice::client::detail {

/// An option that changes Asio's classes or the state that they share.
struct build_option {
    std::string_view name;  ///< as a user writes it
    unsigned value;         ///< in this translation unit
    constexpr std::uint32_t bit() const noexcept { return 1U << (value < 31 ? value : 31); }
};

#define SLUICE_DETAIL_TEXT(...) #__VA_ARGS__
#define SLUICE_DETAIL_DEFINED(macro) \
    (std::string_view{#macro} != SLUICE_DETAIL_TEXT(macro) ? 1U : 0U)

/// Not inline: each translation unit has its own. The values come from the macros that Asio
/// derives, so an option that has no effect on this platform is no mismatch.
constexpr auto build_options = std::to_array<build_option>({
    {"BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_USE_TS_EXECUTOR_AS_DEFAULT)},
    {"-fno-rtti (BOOST_ASIO_NO_TYPEID)", SLUICE_DETAIL_DEFINED(BOOST_ASIO_NO_TYPEID)},
    {"-fno-exceptions (BOOST_ASIO_NO_EXCEPTIONS, BOOST_NO_EXCEPTIONS)",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_NO_EXCEPTIONS)},
    {"BOOST_ASIO_ENABLE_HANDLER_TRACKING",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_ENABLE_HANDLER_TRACKING)},
    {"BOOST_ASIO_CUSTOM_HANDLER_TRACKING",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_CUSTOM_HANDLER_TRACKING)},
    {"BOOST_ASIO_ENABLE_BUFFER_DEBUGGING",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_ENABLE_BUFFER_DEBUGGING)},
    {"BOOST_ASIO_DISABLE_THREADS (BOOST_DISABLE_THREADS)",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_THREADS)},
    {"BOOST_ASIO_DISABLE_THREAD_KEYWORD_EXTENSION",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_THREAD_KEYWORD_EXTENSION)},
    {"BOOST_ASIO_DISABLE_EPOLL", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_EPOLL)},
    {"BOOST_ASIO_DISABLE_EVENTFD", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_EVENTFD)},
    {"BOOST_ASIO_DISABLE_KQUEUE", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_KQUEUE)},
    {"BOOST_ASIO_DISABLE_IOCP", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_IOCP)},
    {"BOOST_ASIO_HAS_IO_URING", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_IO_URING)},
    {"BOOST_ASIO_DISABLE_SMALL_BLOCK_RECYCLING",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_DISABLE_SMALL_BLOCK_RECYCLING)},
    {"BOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING)},
    {"BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE", BOOST_ASIO_RECYCLING_ALLOCATOR_CACHE_SIZE},
    {"BOOST_ASIO_DISABLE_STD_ATOMIC", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_STD_ATOMIC)},
    {"BOOST_ASIO_DISABLE_STD_CHRONO", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_STD_CHRONO)},
    {"BOOST_ASIO_DISABLE_STD_EXCEPTION_PTR",
     SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_STD_EXCEPTION_PTR)},
    {"BOOST_ASIO_DISABLE_STD_SHARED_PTR", SLUICE_DETAIL_DEFINED(BOOST_ASIO_HAS_STD_SHARED_PTR)},
});

#undef SLUICE_DETAIL_DEFINED
#undef SLUICE_DETAIL_TEXT

/// For each option, a bit for each value that a translation unit of this process has. It is defined
/// here so that including a header adds no dependency on the library.
SLUICE_EXPORT inline constinit std::array<std::atomic<std::uint32_t>, build_options.size()>
    build_options_seen{};

inline bool note_build_options(decltype(build_options) const& options) noexcept
{
    for (std::size_t i = 0; i < options.size(); ++i) build_options_seen[i] |= options[i].bit();
    return true;
}
#ifdef __clang__
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wglobal-constructors"
#endif
[[maybe_unused]] bool const build_options_noted = note_build_options(build_options);
#ifdef __clang__
#pragma clang diagnostic pop
#endif

}  // namespace sluice::client::detail
