/* Civil (broken-down) time and operand parsing, shared by the time.* builtins. */
#pragma once

#include "rego/builtin/helpers.h"

struct civil {
	int64_t year;
	int month, day, hour, minute, second; /* month and day are 1-based */
	int nanosecond;
	int weekday; /* 0 is Sunday */
	int year_day; /* 1-based */
	struct tz_offset offset;
};

/* Converts Unix nanoseconds to civil time at a UTC offset. */
struct civil civil_from_ns(int64_t ns, struct tz_offset offset);
/* Converts civil time to Unix nanoseconds, normalizing out-of-range fields.
 * Returns false if the result overflows int64. */
bool civil_to_ns(const struct civil *civil, int64_t *ret);

/* A time operand: nanoseconds, or [nanoseconds, zone, layout]. */
struct time_operand {
	int64_t ns;
	const struct tz *tz;
	struct str layout; /* empty if not given */
};

/* Parses a time operand. Errors refer to operand 1. */
enum builtin_status time_read(struct builtin_ctx *ctx, struct value v, struct time_operand *ret);

/* Returns the operand's civil time in its zone. */
struct civil time_break_down(const struct time_operand *t);

/* Fails with "time outside of valid range". */
enum builtin_status time_out_of_range(struct builtin_ctx *ctx);

/* Returns the named time zone, which is valid until the evaluation ends. */
enum builtin_status time_zone(struct builtin_ctx *ctx, struct str name, const struct tz **ret);

extern const char *const month_names[12];
extern const char *const weekday_names[7];
