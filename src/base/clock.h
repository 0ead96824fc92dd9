/* System clocks in nanoseconds, and conversion of durations and RFC 3339
 * timestamps.
 *
 * All functions are thread-safe. Deterministic code takes the time as an input
 * and never reads a clock. */
#pragma once

#include <stdint.h>

#include "base/str.h"

#define NS_PER_US INT64_C(1000)
#define NS_PER_MS INT64_C(1000000)
#define NS_PER_S INT64_C(1000000000)

/* Returns monotonic time, which has an arbitrary origin. */
int64_t clock_mono_ns(void);
/* Returns monotonic time that includes system suspend. Async-signal-safe. */
int64_t clock_boot_ns(void);
/* Returns the CPU time used by this process. */
int64_t clock_process_ns(void);

/* Returns the CPU time used by the calling thread. */
int64_t clock_thread_ns(void);
/* Returns Unix time plus the offset from clock_wall_shift(). The result can jump. */
int64_t clock_wall_ns(void);
/* Sets the offset that clock_wall_ns() adds to the system time, to correct
 * clock skew. */
void clock_wall_shift(int64_t by_ns);
/* Returns the system's Unix time without that offset. */
int64_t clock_system_ns(void);

/* Parses a duration such as "90s", "1.5h" or "1d12h". The units are ns, us, ms,
 * s, m, h and d. Returns false on invalid syntax or int64 overflow. */
bool clock_parse_duration(const char *text, int64_t *ret_ns);

/* Parses a duration as a number of `unit` ("us", "ms" or "s"). Returns false if
 * the text is not a duration, or not a whole multiple of the unit. */
bool clock_parse_duration_in(struct str text, const char *unit, int64_t *ret);

enum { RFC3339_MAX = 40 }; /* buffer size for a timestamp, including the NUL */
/* Formats a time in UTC without trailing zeros: "2026-01-31T12:00:00.5Z". */
void clock_format_rfc3339(int64_t wall_ns, char out[RFC3339_MAX]);
/* Parses an RFC 3339 timestamp with any UTC offset. Returns false on invalid
 * syntax or int64 overflow. */
bool clock_parse_rfc3339(struct str text, int64_t *ret_ns);
