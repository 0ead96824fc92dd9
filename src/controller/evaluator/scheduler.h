/* What the ticker does next, with time handed in: which tick is due, from where
 * a new leader goes on, and what becomes of ticks that a clock that was ahead
 * left in the future. ticks.c evaluates and proposes.
 *
 * Invariants:
 *  1. One thing is in flight at a time, from its beginning to the last answer of
 *     the log.
 *  2. Who leads evaluates nothing before it knows the newest tick that any row
 *     has; it goes on after that one.
 *  3. No tick is evaluated twice, and none before one that was. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	PLAN_WATCH_MS = 10000, /* at most so often it is said what is watched */
	PLAN_AHEAD_S = 60, /* a newest tick less in the future is waited for */
	PLAN_AHEAD_WAIT_S = 30, /* for a clock that is being set */
};

enum tick_kind { TICK_CIRCUITS, TICK_TARGETS, TICK_KINDS };

struct plan { /* starts zeroed, but for the periods */
	int64_t period_ns[TICK_KINDS];
	uint64_t term; /* in which this member leads; 0 = it does not */
	bool busy;
	bool stale; /* what is in flight began in another term */
	bool seen[TICK_KINDS]; /* is last_ns known in this term? */
	int64_t last_ns[TICK_KINDS];
	int64_t ahead_ns; /* monotonic: since when it is ahead; 0 = it is not */
	int64_t watched_ns; /* monotonic; 0 = never */
	uint64_t watched_revision, watched_timeline; /* of the state then */
};

struct plan_now {
	int64_t wall_ns, mono_ns;
	uint64_t revision, timeline; /* of the state */
};

enum plan_what {
	PLAN_NOTHING,
	PLAN_WATCH, /* say what the windows are to hold: on every member */
	PLAN_FIND, /* the newest tick there is */
	PLAN_TICK, /* evaluate */
	PLAN_REWIND, /* move ticks back */
};

struct plan_step {
	enum plan_what what;
	enum tick_kind kind; /* of FIND and TICK */
	int64_t tick_ns; /* of TICK */
	int64_t by_ns; /* how far the newest tick is ahead, if it matters */
	bool noticed; /* that it is ahead, just now: people should know */
};

/* In which term does this member lead? 0 = it does not. True where that
 * changed. */
bool plan_lead(struct plan *plan, uint64_t term);
/* What is to be done now. */
struct plan_step plan_next(struct plan *plan, const struct plan_now *now);
/* The step is in flight; one that could not begin comes again. */
void plan_begin(struct plan *plan, const struct plan_step *step,
    const struct plan_now *now);
/* The newest tick is known; or this one was evaluated. */
void plan_reached(struct plan *plan, enum tick_kind kind, int64_t tick_ns,
    bool found);
/* Nothing is in flight any more. */
void plan_end(struct plan *plan);
/* Ticks were moved back, or not: where they are is to be found anew. */
void plan_rewound(struct plan *plan);
