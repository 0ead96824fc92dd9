/* Durations in the files that people write: a string with a unit, such as 500ms, 1.5s or
 * 1h30m (base/clock.h). Only 0 may be a bare number. All functions are thread-safe. */
#pragma once

#include "base/clock.h"
#include "value/value.h"

/* The JSON Schema pattern of a duration string. */
#define DURATION_PATTERN "^(0|([0-9]*[.]?[0-9]+(ns|us|ms|s|m|h|d))+)$"

enum { DURATION_TEXT_MAX = 24 }; /* A sign, 19 digits, a unit and the NUL. */

/* Reads `v` as a whole number of `unit_ns`, such as NS_PER_MS, from `min` to `max` of that
 * unit; both must fit into int64_t as nanoseconds. Returns ERR_INVAL with a message that starts
 * with `name` and shows the right form. `diag` may be NULL. */
[[nodiscard]] enum err duration_read(struct value v, const char *name, int64_t unit_ns, int64_t min,
    int64_t max, int64_t *ret, struct diag *diag);

/* Works like duration_read(), but keeps the default in *value if `v` is undefined or null. */
[[nodiscard]] static inline enum err
duration_read_optional(struct value v, const char *name, int64_t unit_ns, int64_t min, int64_t max,
    int64_t *value, struct diag *diag)
{
	return !value_defined(v) || v.tag == VALUE_NULL ?
	    OK :
	    duration_read(v, name, unit_ns, min, max, value, diag);
}

/* Works like duration_read(), but in nanoseconds. */
[[nodiscard]] enum err duration_read_ns(struct value v, const char *name, int64_t min_ns,
    int64_t max_ns, int64_t *ret_ns, struct diag *diag);

/* Writes the exact duration in the largest unit that divides it, such as 1500ms, 90s or 5m,
 * and returns `out`. Zero is 0s. */
const char *duration_format(int64_t ns, char out[DURATION_TEXT_MAX]);

/* Returns that text in a buffer that lasts until the end of the enclosing block. */
#define DURATION_TEXT(ns) duration_format(ns, (char[DURATION_TEXT_MAX]){ 0 })

/* Returns that text as a string in `arena`. */
struct value duration_value(struct arena *arena, int64_t ns);
