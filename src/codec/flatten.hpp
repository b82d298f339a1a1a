// SLUICE_FLATTEN inlines every call in a hot function, recursively.
#pragma once

// Normally the translation unit bounds that. With link-time optimisation, g++ would inline the
// other layers too, which can take tens of gigabytes. No compiler has a macro for that mode, so
// cmake/SluiceLayer.cmake defines one, except for the codec, which calls no other layer.
#if defined(__GNUC__) && !defined(SLUICE_LINK_TIME_OPTIMISATION)
#define SLUICE_FLATTEN [[gnu::flatten]]
#else
#define SLUICE_FLATTEN
#endif
