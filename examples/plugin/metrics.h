/* Publishes values to an AMQP 1.0 broker in the background. For C and for any version of C++. */
#pragma once

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

struct metrics;

/* Starts connecting, and keeps at most `values_max` unsent values. Returns NULL on failure. */
struct metrics* metrics_open(char const* url, char const* address, size_t values_max);
/* Queues a copy, and drops the oldest value if the queue is full. Thread-safe. Returns 0 or -1. */
int metrics_put(struct metrics* m, void const* data, size_t size);
/* The number of values that the broker has not settled. Thread-safe. */
size_t metrics_pending(struct metrics* m);
/* Drops those values, disconnects and frees `m`. */
void metrics_close(struct metrics* m);

#ifdef __cplusplus
}
#endif
