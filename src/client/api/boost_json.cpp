// Boost.JSON, compiled once here: Debian's libboost-dev has its sources, and not its library.
// Programs instantiate codec<T> themselves, so the shared library exports Boost.JSON's functions.
//
// This file defines nothing else. A static program that has its own Boost.JSON then does not link
// this copy.
#define BOOST_JSON_DYN_LINK
#define BOOST_JSON_SOURCE

// At -O1, g++ 16 reports a false use of an uninitialised member in Boost.JSON's string.
#if defined(__GNUC__) && !defined(__clang__)
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#endif

#include <boost/json/src.hpp>
