/* Decides whether the difference between two statuses is worth a write, and when. All functions are
 * pure. */
#pragma once

#include "value/value.h"

enum {
	/* The details of one status are written this often, after a burst. With the 15 s in which
	 * the leader renews a reason, a change waits for at most a minute. */
	STATUS_DETAILS_INTERVAL_S = 45,
	STATUS_DETAILS_BURST = 3,
};

enum status_change {
	STATUS_UNCHANGED, /* At most the measurements in its texts differ. */
	STATUS_NEW_DETAILS, /* The reason, problems, rules, or the conditions that follow them. */
	STATUS_NEW_STATE, /* Anything else, such as a count or the condition Ready. */
};

/* Compares a status with the previous one, which may be undefined. */
enum status_change status_change_find(struct arena *arena, struct value old, struct value status);

/* Returns true if two entries of `problems` differ at most in their measurements. */
bool status_problem_is_same(struct arena *arena, struct value a, struct value b);

/* Limits the writes of one resource's details, by the generic cell rate algorithm. */
struct details_pace { /* All zeros allows a whole burst. */
	int64_t rested_ns; /* The time from which it does so again. */
};

/* Returns true if new details may be written at the monotonic time `now_ns`. */
bool details_pace_allows(const struct details_pace *pace, int64_t now_ns);

/* Counts a write. */
void details_pace_charge(struct details_pace *pace, int64_t now_ns);
