// Included by the lowest headers that need C++20, so that the first error names the cause.
#pragma once

#if __cplusplus <= 201703L && !(defined(_MSVC_LANG) && _MSVC_LANG > 201703L)
#error "Sluice needs C++20: compile with -std=c++20 or later"
#endif
