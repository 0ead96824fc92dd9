/* Asynchronous log output for servers: a bounded queue and a writer thread, so
 * that a stalled reader of standard error blocks nothing else.
 *
 * O_NONBLOCK is no alternative: it has no effect on files, and would apply to
 * every process that shares the descriptor. */
#pragma once

#include <stdint.h>

#include "base/log.h"

enum {
	LOG_QUEUE_BYTES = 1 << 20, /* Waiting for the writer. */
	LOG_ERROR_RESERVE_BYTES = 64 << 10, /* The part that only errors may use. */
	LOG_FLUSH_MS = 2000,
};

/* Starts the writer thread, redirects the stdio stream `stderr` to the queue, and
 * arranges a flush at exit() and at fatal signals. Call it before other threads
 * print. Until then, and in a forked child, lines are written synchronously. */
void log_output_start(void);

/* Queues a copy of `text`, or drops and counts it if the queue is full. Thread-safe. */
void log_output_write(enum log_level level, const char *text, size_t len);

/* Waits up to LOG_FLUSH_MS until the queued lines are written. Call it before _exit()
 * or exec. Async-signal-safe. */
void log_output_flush(void);

/* Returns the position after the lines that have been queued so far. Thread-safe. */
uint64_t log_output_position(void);

/* Returns true if the lines before `position` have left the queue. Thread-safe. */
bool log_output_has_reached(uint64_t position);

/* Returns true if the queue is filling, so deferrable output should wait. Thread-safe. */
bool log_output_is_congested(void);

/* Returns the number of lines lost to a full queue or a write error. Thread-safe. */
uint64_t log_output_dropped(void);

/* Changes the format and level that log_init() has set. Thread-safe. */
void log_reconfigure(enum log_format format, enum log_level level);
