/* The tick scheduler: which tick is due, where a new leader resumes, and how to
 * recover from ticks that a fast clock left in the future. It does no I/O; the
 * caller passes in the time.
 *
 * Invariants:
 * 1. One step is in flight at a time, until its last proposal has completed.
 * 2. A new leader first finds the latest tick in any row, and continues after
 *    it.
 * 3. Ticks are evaluated in order, each at most once. Missed circuit ticks are not repeated.
 * 4. Work that is due takes turns, so none waits for more than two steps of each other kind. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	SCHEDULER_SUBSCRIBE_MS = 10000, /* minimum interval between subscription updates */
	SCHEDULER_POLL_MS = 200, /* longest wait, for changes of the leader and for queries */
	SCHEDULER_EVENT_GAP_MS = 25, /* between two steps for events, so that a flood is batched */
	SCHEDULER_AHEAD_S = 60, /* a tick less far in the future is simply awaited */
	SCHEDULER_AHEAD_WAIT_S = 30, /* grace period for a clock correction, before a rewind */
};

enum tick_kind { TICK_CIRCUITS, TICK_TARGETS, TICK_KINDS };

enum scheduler_turn { /* the kinds of work that compete for the worker */
	TURN_SUBSCRIBE,
	TURN_CIRCUITS,
	TURN_TARGETS,
	TURN_WAKES, /* this and the following ones are for events */
	TURN_TRIPS,
	TURN_SURGES,
	TURNS,
};

struct scheduler { /* zero-initialize, then set period_ns */
	int64_t period_ns[TICK_KINDS];
	uint64_t term; /* in which this member leads, or 0 */
	bool busy;
	bool stale; /* the step in flight began in another term */
	bool known[TICK_KINDS]; /* last_ns is known in this term */
	int64_t last_ns[TICK_KINDS];
	int64_t ahead_ns; /* when a future tick was noticed, or 0; monotonic */
	int64_t watched_ns; /* last subscription update, or 0; monotonic */
	uint64_t watched_revision, watched_timeline; /* at that update */
	uint64_t n_steps, last_step[TURNS]; /* steps are numbered from 1 */
	int64_t paused_until_ns[TURNS]; /* of events; monotonic */
};

struct scheduler_now {
	int64_t wall_ns, mono_ns;
	uint64_t revision, timeline; /* of the state */
	bool has_events[TURNS];
	bool is_blocked[TURNS]; /* its step could not start, so the others go first */
};

enum scheduler_action {
	SCHEDULER_IDLE,
	SCHEDULER_SUBSCRIBE, /* update the window subscriptions; on every member */
	SCHEDULER_FIND, /* find the latest evaluated tick */
	SCHEDULER_TICK, /* evaluate a tick */
	SCHEDULER_WAKE, /* evaluate the targets at zero that have had a request */
	SCHEDULER_EVENTS, /* evaluate the circuits with a trip, or the targets with a surge */
	SCHEDULER_REWIND, /* move future tick times back */
};

struct scheduler_step {
	enum scheduler_action action;
	enum scheduler_turn turn; /* unless IDLE or REWIND */
	enum tick_kind kind; /* for FIND, TICK and EVENTS */
	int64_t tick_ns; /* for TICK, WAKE and EVENTS */
	int64_t by_ns; /* how far the latest tick is in the future */
	bool noticed; /* a future tick was just noticed; log it */
};

/* Sets the term in which this member leads, or 0. Returns true if it changed. */
bool scheduler_set_term(struct scheduler *scheduler, uint64_t term);
/* Returns the step that is due now. */
struct scheduler_step scheduler_next(struct scheduler *scheduler, const struct scheduler_now *now);
/* Returns the time until the next step is due, from 1 to SCHEDULER_POLL_MS. */
uint64_t scheduler_wait_ms(const struct scheduler *scheduler, const struct scheduler_now *now);
/* Marks the step as in flight. A step that was not begun is returned again. */
void scheduler_begin(struct scheduler *scheduler, const struct scheduler_step *step,
    const struct scheduler_now *now);
/* Records an evaluated tick, or with `found` the result of a FIND step. */
void scheduler_advance(struct scheduler *scheduler, enum tick_kind kind, int64_t tick_ns,
    bool found);
/* Marks the step in flight as complete. */
void scheduler_end(struct scheduler *scheduler);
/* Completes a rewind, successful or not, so that the latest ticks are looked up
 * again. */
void scheduler_end_rewind(struct scheduler *scheduler);
