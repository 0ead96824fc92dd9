/* Decides when a leader that misses the agents' reports transfers its leadership. It does no
 * I/O, and times are monotonic.
 *
 * Each region has one vote, however many agents it has. It votes for a follower if the leader
 * receives reports from at least a third fewer of its agents than that follower does, and
 * against in the opposite case. A follower needs more votes for it than against it.
 *
 * These rules prevent flapping:
 * 1. The difference must last for HANDOVER_CONFIRM_POLLS polls.
 * 2. Without the votes of most regions, no transfer happens within HANDOVER_MINORITY_HOLD_S
 *    of any other, so one region's agents cannot keep the leadership moving.
 * 3. Leadership does not return to the last member that gave it up, by an operator's command
 *    or not, within HANDOVER_HOLD_S.
 * 4. A member hands over at most HANDOVER_BURST times in a row, and then once per
 *    HANDOVER_HOLD_S (GCRA), in case whichever member leads loses reports. */
#pragma once

#include "value/value.h"

enum {
	HANDOVER_CONFIRM_POLLS = 5,
	HANDOVER_HOLD_S = 600,
	HANDOVER_MINORITY_HOLD_S = 3600,
	HANDOVER_BURST = 2,
};

struct handover_member {
	uint64_t id;
	/* Region -> number of agents whose reports arrive. Undefined if the member cannot
	 * lead, or if that is not known. */
	struct value agents;
	int64_t transferred_s; /* time since it last gave up leadership; -1 = never */
};

struct handover { /* all zeros at first */
	unsigned n_polls; /* consecutive polls that found a successor */
	int64_t due_ns; /* theoretical arrival time of rule 4 */
};

/* Returns the member that should take over now, or 0. `members` starts with this one, whose
 * `agents` is undefined unless it leads. Call it once per poll of the members. */
uint64_t handover_poll(struct handover *handover, const struct handover_member members[],
    size_t n_members, int64_t now_ns);

/* Records that this member has handed over. */
void handover_record(struct handover *handover, int64_t now_ns);
