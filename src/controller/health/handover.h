/* Decides when a leader transfers its leadership by itself: if it misses the agents' reports, or if
 * it has fallen behind the other members. It does no I/O, and times are monotonic.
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
 *    HANDOVER_HOLD_S (GCRA), in case whichever member leads loses reports.
 *
 * A leader has fallen behind if a majority of the voters has had an entry for an election timeout
 * that the leader has yet to store or to apply. Rules 3 and 4 apply then too, because a job or a
 * disk may be slow on whichever member leads.
 *
 * A leader is stuck if even one voter has been ahead of it for CLUSTER_STUCK_TIMEOUTS election
 * timeouts. It then hands over regardless of those rules and of the other voters, which it may be
 * unable to reach or to serve. The election may then wait for its vote, but writes already
 * wait for its disk. */
#pragma once

#include "storage/raft/cluster.h"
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
	uint64_t failed_id; /* the successor of the last transfer, if that failed; otherwise 0 */
};

/* Returns the member that should take over now, or 0. `members` starts with this one, whose
 * `agents` is undefined unless it leads. Call it once per poll of the members. */
uint64_t handover_poll(struct handover *handover, const struct handover_member members[],
    size_t n_members, int64_t now_ns);

/* Returns the member that should take over from a leader that has fallen behind, or 0. After a
 * failed transfer, the members that are ahead take turns. `members` has the order of
 * `status->members`, and its field `agents` is not used. */
uint64_t handover_check_lag(const struct handover *handover, const struct cluster_status *status,
    const struct handover_member members[], int64_t election_ms, int64_t now_ns);

/* Records that this member has handed over. */
void handover_record(struct handover *handover, int64_t now_ns);

/* Records that member `id` did not take over. */
void handover_record_failure(struct handover *handover, uint64_t id);
