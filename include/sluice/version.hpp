// The version of these headers. No other header includes this one.
#pragma once

/// MAJOR * 10000 + MINOR * 100 + PATCH.
#define SLUICE_VERSION 20100

/// "MAJOR.MINOR.PATCH"
#define SLUICE_VERSION_STRING "2.1.0"
