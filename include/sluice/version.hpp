// The version of these headers. No other header includes this one.
#pragma once

/// MAJOR * 10000 + MINOR * 100 + PATCH.
#define SLUICE_VERSION 11300

/// "MAJOR.MINOR.PATCH"
#define SLUICE_VERSION_STRING "1.13.0"
