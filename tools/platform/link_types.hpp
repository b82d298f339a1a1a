// libpcap's numbers for link types. The Windows build has no libpcap.
#pragma once

#ifndef _WIN32
#include <pcap/dlt.h>
#else
#define DLT_NULL 0
#define DLT_EN10MB 1
#define DLT_RAW 12
#define DLT_LOOP 108
#define DLT_LINUX_SLL 113
#define DLT_IPV4 228
#define DLT_IPV6 229
#define DLT_LINUX_SLL2 276
#endif
