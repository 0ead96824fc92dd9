/* The machine's clocks, in nanoseconds. Pure code gets its time as an input
 * and never calls these. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

#define NS_PER_US INT64_C(1000)
#define NS_PER_MS INT64_C(1000000)
#define NS_PER_S INT64_C(1000000000)

/* Never goes back; the origin means nothing. */
int64_t clock_mono_ns(void);
/* The same, and it goes on while the machine sleeps. Safe in a signal handler,
 * and between fork and exec. */
int64_t clock_boot_ns(void);
/* Processor time that this process has taken, and this thread. */
int64_t clock_process_ns(void);
int64_t clock_thread_ns(void);
/* Since 1970-01-01T00:00:00Z; may jump. */
int64_t clock_wall_ns(void);
/* From now on the wall clock is that of the machine, and this much more: where
 * others know better what time it is. */
void clock_wall_shift(int64_t by_ns);
/* The machine's, whatever others say. */
int64_t clock_machine_ns(void);

/* "90s", "1.5h", "1d12h": numbers with a unit each, which are ns us ms s m h d.
 * False for anything else, and for what an int64 cannot hold. */
bool clock_parse_duration(const char *text, int64_t *ret_ns);

/* Parses a duration as a number of `unit` ("us", "ms" or "s"). Returns false if
 * the text is not a duration, or not a whole multiple of the unit. */
bool clock_parse_duration_in(struct str text, const char *unit, int64_t *ret);

enum { RFC3339_MAX = 40 }; /* bytes of a formatted time, NUL included */
/* "2026-01-31T12:00:00.5Z": UTC, trailing zeros of the fraction dropped. */
void clock_format_rfc3339(int64_t wall_ns, char out[RFC3339_MAX]);
/* The same read back, with any zone ("+02:00"). False for anything else, and
 * for what an int64 cannot hold. */
bool clock_parse_rfc3339(struct str text, int64_t *ret_ns);
