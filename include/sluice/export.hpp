// What a shared library of this project shows: everything else in it is hidden.
#pragma once

#include <sluice/codec/detail/toolchain.hpp>  // also for the macros of the standard library

/// In front of each function that users call and is compiled into the library, and of each class
/// that has such members. Libraries are compiled with hidden visibility, so that what lacks it can
/// be called from within alone; docs/reference/stability.md says what of it is stable.
#if defined(__GNUC__) && !defined(_WIN32)  // Windows builds are static
#define SLUICE_EXPORT __attribute__((visibility("default")))
#else
#define SLUICE_EXPORT
#endif

/// In front of functions whose objects have another layout with another standard library. The tag
/// is part of the symbol, so a program that does not fit the library fails to link, and the error
/// names the option.
#if defined(_GLIBCXX_DEBUG) && !_GLIBCXX_USE_CXX11_ABI
#define SLUICE_DETAIL_ABI_TAG \
    __attribute__((abi_tag("needs_Sluice_built_with_GLIBCXX_DEBUG_and_GLIBCXX_USE_CXX11_ABI_0")))
#elif defined(_GLIBCXX_DEBUG)
#define SLUICE_DETAIL_ABI_TAG __attribute__((abi_tag("needs_Sluice_built_with_GLIBCXX_DEBUG")))
#elif !_GLIBCXX_USE_CXX11_ABI
#define SLUICE_DETAIL_ABI_TAG \
    __attribute__((abi_tag("needs_Sluice_built_with_GLIBCXX_USE_CXX11_ABI_0")))
#else
#define SLUICE_DETAIL_ABI_TAG
#endif

/// The same for functions that depend only on the layout of std::vector.
#ifdef _GLIBCXX_DEBUG
#define SLUICE_DETAIL_VECTOR_TAG SLUICE_DETAIL_ABI_TAG
#else
#define SLUICE_DETAIL_VECTOR_TAG
#endif

/// After a member function that returns a pointer or reference into its object. Clang then warns if
/// the result outlives a temporary object. Not for an optional, which may still be tested then.
#ifdef __clang__
#define SLUICE_DETAIL_LIFETIMEBOUND [[clang::lifetimebound]]
#else
#define SLUICE_DETAIL_LIFETIMEBOUND
#endif
