// Included first by the lowest headers, so that an old toolchain gets one error that names the
// cause.
#pragma once

#if __has_include(<version>)
#include <version>
#endif

#if defined(__clang__) ? __clang_major__ < 22 : defined(__GNUC__) && __GNUC__ < 16
#define SLUICE_DETAIL_UNMET "Sluice needs g++ 16 or clang 22, or a later version"
#elif !defined(_GLIBCXX_RELEASE) || _GLIBCXX_RELEASE < 16
#define SLUICE_DETAIL_UNMET "Sluice needs libstdc++ 16 or later; give clang --gcc-install-dir"
#elif __cplusplus <= 202002L
#define SLUICE_DETAIL_UNMET "Sluice needs C++23; compile with -std=c++23 or later"
#endif

// A missing file stops the compiler. After #error, it would go on to report hundreds of others.
#ifdef SLUICE_DETAIL_UNMET
#include SLUICE_DETAIL_UNMET
#endif
