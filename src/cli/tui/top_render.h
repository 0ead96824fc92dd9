/* Formats the lines of `regent cluster top` from the leader's dashboard API responses
 * (controller/dashboard/routes.h). It does not use the terminal. Lines are
 * appended without a newline. */
#pragma once

#include "api/wire/wire.h"

/* Severity of a row. It determines the color and the marker in the first column. */
enum screen_severity {
	SCREEN_PLAIN,
	SCREEN_OVERRIDE, /* operator override */
	SCREEN_WARNING, /* warning */
	SCREEN_CRITICAL,
};

#define SCREEN_OBJECT(FIELD) \
	FIELD(key, STR, REQUIRED, "key of the object") \
	FIELD(circuit, BOOL, REQUIRED, "true for a circuit, false for a target") \
	FIELD(alert, STR, REQUIRED, "alert kind, such as open or stuck; may be empty") \
	FIELD(desired, ANY, OPTIONAL, "desired replicas") \
	FIELD(observed, ANY, OPTIONAL, "observed replicas") \
	FIELD(max, ANY, OPTIONAL, "maximum replicas") \
	FIELD(decided, ANY, OPTIONAL, \
	    "last change: [Unix seconds, before, " \
	    "after]") \
	FIELD(state, STR, OPTIONAL, "a circuit's effective state") \
	FIELD(current, ANY, OPTIONAL, "a circuit's metrics of the last 10 seconds") \
	FIELD(override, MAP, OPTIONAL, "operator override") \
	FIELD(reason, STR, OPTIONAL, "reason of the last decision")
WIRE_STRUCT(screen_object, SCREEN_OBJECT)

/* Appends Unix seconds as HH:MM in UTC. */
void screen_write_clock(int64_t time_s, struct buf *out);
/* Appends the cluster summary and the number of alerts. */
void screen_write_status(struct value now, struct buf *out);
/* Appends the column headings for a screen of `width` columns. */
void screen_write_header(size_t width, struct buf *out);
/* Returns at most the first `width` UTF-8 characters of `text`. */
struct str screen_truncate(struct str text, size_t width);
/* Appends the object's override, or else the reason of its last decision. */
void screen_write_reason(const struct screen_object *object, struct buf *out);
/* Appends the object's row, truncated to `width` columns. Returns its severity. */
enum screen_severity screen_write_object(const struct screen_object *object, size_t width,
    struct buf *out);
