// The version of these headers. No other header includes this one.
#pragma once

/// MAJOR * 10000 + MINOR * 100 + PATCH.
#define SLUICE_VERSION 30000

/// "MAJOR.MINOR.PATCH"
#define SLUICE_VERSION_STRING "3.0.0"
