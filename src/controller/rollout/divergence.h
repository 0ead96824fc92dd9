/* When and where a version on its way decided otherwise, for people who ask what it would
 * have done last night. The sums by which it is judged forget within minutes.
 *
 * It is written with those sums (`periods` and `most` of api/row/rollout_comparison.def), and read from
 * them by whoever leads next. Only of the objects in `most` does that one know the past. */
#pragma once

#include "api/row/row.h"

enum {
	DIARY_PERIODS_MAX = 48, /* they grow up to an hour; then the oldest go */
	DIARY_MOST_MAX = 10,
};

/* Sums over the ticks of targets in a time. */
struct diary_period {
	uint64_t from_s, to_s;
	uint64_t ticks, targets, differ;
	uint64_t now, then; /* replicas that are asked for */
};

struct diary { /* starts zeroed */
	struct diary_period periods[DIARY_PERIODS_MAX];
	size_t n;
	struct diary_period tick; /* so far */
	struct map tallies; /* key -> of an object for which it differed */
};

/* Forgets all, and goes on from what was written. */
void diary_read(struct diary *diary, const struct row_rollout_comparison *compared);
void diary_fini(struct diary *diary);

/* What the version that decides said of an object, and the one on its way. Of a circuit that
 * was closed: whether it begins to deny calls. Of a target the replicas that it asks for: the
 * guards of one that never acts begin at the other's number each time, and hide most. */
void diary_take(struct diary *diary, enum row_object kind, struct str key,
    uint64_t tick_s, uint32_t now, uint32_t then);
/* A tick of targets is over: sets the two fields, in `arena`. */
void diary_write(struct diary *diary, uint64_t tick_s, struct arena *arena,
    struct row_rollout_comparison *compared);
