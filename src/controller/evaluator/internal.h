/* One tick on its way, from ticks.c, where it begins and ends, to its worker
 * (ticks_decide.c) and to what follows from it (ticks_propose.c). */
#pragma once

#include "controller/evaluator/checkpoint.h"
#include "controller/evaluator/evaluator.h"
#include "controller/evaluator/scheduler.h"
#include "decision/pipeline/pipeline.h"

struct outcome {
	struct str key;
	struct str package; /* that was asked, for the log: "scaling" */
	struct signal_sums sums; /* of a circuit's last minute, once in one */
	bool summed;
	struct pipeline_observed observed; /* of a target */
	struct pipeline_result result;
	struct value tape; /* what it was made of; undefined = unwritten */
};

struct spent { /* on a region's objects */
	const char *region, *external;
	uint64_t version;
	int64_t ns;
};

struct job {
	struct evaluator *evaluator;
	uint64_t number; /* from 1 */
	enum tick_kind kind;
	int64_t tick_ns; /* 0 = only find the newest tick there is */
	int64_t newest_ns; /* of any row */
	int64_t began_ns; /* monotonic */
	struct arena *arena;
	struct value queried; /* what monitoring answered; in the arena */
	VEC(struct outcome) outcomes;
	VEC(struct str) kept; /* objects whose turn it was not */
	VEC(struct spent) spent;
	VEC(struct state_command) rollouts; /* what follows for them */
	bool watch; /* says what the windows are to hold; no tick */
	bool tapes, usual; /* all members know these */
	struct diag diag; /* if the state could not be read */
	bool failed;
	struct map stale; /* keys of objects whose decision was dropped */
	size_t proposing; /* commands without an answer */
	bool made; /* all of them, as far as is known */
};

struct evaluator {
	const struct runtime *rt;
	struct replica *replica;
	struct windows *windows;
	struct prometheus *prometheus;
	struct tick_logger logger;
	struct seen *seen;
	struct net_timer *timer;
	struct plan plan;
	struct gauges *gauges;
	struct minutes minutes;
	uint64_t n_jobs; /* so far */
	struct map regions; /* name -> struct region; the worker's */
};

/* Decides, on a worker. */
void job_run(void *data);
/* Is it for the decision log? A change is; where each tick is to be, so is whatever the
 * policy was asked. */
bool job_logs(const struct job *job, const struct outcome *outcome);
/* Proposes what it came to; back on the loop. */
void job_propose(struct job *job);
/* Each answer may have been the last one that it waited for: then it is over. */
void job_end(struct job *job);
