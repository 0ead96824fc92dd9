/* The state of the replacement of a broken replica, which is committed with the guards' state.
 *
 *          an outlier               it lasts            nothing hinders it:
 *                                                       one replica is added
 *    IDLE -----------> SUSPECTED ------------> NAMED -----------------------> STARTING
 *     ^                                          ^                               |
 *     |                                          | a deadline passes             | all are ready:
 *     |   the metrics no longer                  |                               | one is removed
 *     |   include it               it has gone   |                               v
 *     +--------------- SETTLING <----------------+--------------------------- REMOVING
 *
 * SUSPECTED and NAMED return to IDLE as soon as the replica is no outlier. */
#pragma once

#include "metrics/replica/replica_calls.h"

enum replacement_phase {
	REPLACEMENT_IDLE,
	REPLACEMENT_SUSPECTED,
	REPLACEMENT_NAMED,
	REPLACEMENT_STARTING,
	REPLACEMENT_REMOVING,
	REPLACEMENT_SETTLING,
};

enum replacement_obstacle {
#define OBSTACLE(id, clause) OBSTACLE_##id,
#include "decision/replacement/obstacle.def"
	OBSTACLE__COUNT
};

/* All zeros is a target without a broken replica in the last ten minutes. */
struct replacement {
	int64_t since_ns; /* The start of the phase. */
	int64_t failing_ns; /* Since when some replica fails most of its calls, or 0. */
	int64_t started_ns, removed_ns; /* The two decisions of the last replacement, or 0. */
	enum replacement_phase phase;
	enum replacement_obstacle obstacle; /* At the last tick. */
	/* A replacement has failed in this way. No other follows before ten minutes in IDLE. */
	enum replacement_obstacle failure;
	uint32_t size; /* With both the replica and its replacement. */
	bool is_slow; /* Otherwise the replica fails its calls. */
	bool fails_some; /* It is suspected, but does not fail most of its calls yet. */
	bool was_one_of_two; /* The last replacement began while another replica was broken too. */
	bool is_foreign; /* Its name is an address on another host than the actuator's. */
	char name[REPLICA_NAME_MAX + 1]; /* Empty in IDLE. */
};

struct victim_report { /* The actuator's answer for the victim in a target's row. */
	uint32_t id; /* A hash of the name that a scale-in would remove first, or 0. */
	uint32_t age_s; /* For how long that replica has been ready. */
	bool lacks_permission;
};

/* Returns the report for the victim `name`, which is empty if the actuator has found none. */
struct victim_report victim_report_new(struct str name, uint64_t age_s, bool lacks_permission);
