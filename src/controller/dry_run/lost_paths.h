/* Finds what a new version of a JSON value has lost, and builds the version without those losses.
 *
 *   before    {"max": 10, "active": true,  "zone": "UTC"}
 *   after     {"mx": 12,  "active": false, "zone": 1}
 *   restored  {"max": 10, "mx": 12, "active": false, "zone": "UTC"}
 *
 * A member is lost if it is absent or has another type. A new value of the same type is a
 * statement of the author, and so is a name that a list of names drops. A new string is a loss only
 * if the caller says so, or if it dangles: a table has an entry only for the old string.
 *
 *   before    {"tier": "small", "sizes": {"small": 10}}
 *   after     {"tier": "tiny",  "sizes": {"small": 10}}
 *   restored  {"tier": "small", "sizes": {"small": 10}}
 *   extended  {"tier": "tiny",  "sizes": {"small": 10, "tiny": 10}}
 *
 * A rule looks the string up in that table only if both of the last two change its result. */
#pragma once

#include "value/value.h"

/* Of strings, and of other values. Further ones are restored, but not listed. */
enum { LOST_PATHS_MAX = 64 };

struct lost_path {
	const char *text; /* such as "platform.limits[2].max" */
	struct str first, last; /* the outermost key other than `external`, and the innermost */
	struct value before, after; /* `after` is undefined if the member is absent */
	bool is_item; /* of the list `last` */
};

struct lost_paths {
	struct value restored;
	struct value extended; /* undefined if no string dangles */
	VEC(struct lost_path) list; /* empty if nothing is lost */
};

struct string_check {
	bool (*is_lost)(void *ctx, struct str before, struct str after);
	void *ctx;
	bool follows_tables; /* Dangling strings count too. */
};

/* Compares two objects, of which `after` may be undefined. The result borrows from both, and is
 * allocated in `arena`. */
struct lost_paths lost_paths_find(struct arena *arena, struct value before, struct value after,
    struct string_check strings);

/* Returns a text such as "platform.max is missing", in `arena`. */
const char *lost_path_text(struct arena *arena, const struct lost_path *path);
