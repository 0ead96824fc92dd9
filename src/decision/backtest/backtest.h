/* What another policy would have decided of a region's targets.
 *
 * It gets the signals of then, tick after tick, through the pipeline that decides, and
 * has guards' memory and replicas of its own: as many as it decided last, as if they came
 * at once. What is inverse to size (a processor's use) is what it would be with them.
 *
 *	candidate_new		the targets as they are now: bounds, settings ...
 *	candidate_take		rows of history by time: what was decided, and seen
 *				beside the signals
 *	candidate_begin		the policy
 *	candidate_beside	another one, which is to be compared with it
 *	candidate_signals	closed slots by time: ticks are decided on the way
 *	candidate_end
 *
 * Nothing is read here, and no clock. `regent replay` does it for its author, and a leader
 * before a version goes out in steps. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	CANDIDATE_TARGETS_MAX = 20000, /* and as many circuits */
	CANDIDATE_POINTS = 430, /* of a time line */
	CANDIDATE_REASON_MAX = 240, /* bytes */
	CANDIDATE_BEFORE_S =
	    3600, /* so much earlier history and signals begin */
};

/* X(name, what): of one target, or of all. */
#define CANDIDATE_FIGURES(X) \
	X(replica_hours, "replicas that were asked for, times hours") \
	X(changes, "of the number") \
	X(reversals, "changes of the number in the other direction") \
	X(short_minutes, "with fewer than the policy of then asked for")

struct candidate_figures {
#define X(name, what) double name;
	CANDIDATE_FIGURES(X)
#undef X
};

struct candidate_difference { /* from here on it is another number */
	int64_t tick_ns; /* 0 = there was none */
	uint32_t was, would;
	char reason[CANDIDATE_REASON_MAX]; /* of the candidate */
};

struct candidate_course { /* one of the two numbers */
	struct candidate_figures figures;
	uint32_t number, before; /* now, and at the tick before */
	int direction; /* of the last change */
	double *points; /* CANDIDATE_POINTS; NAN = not known */
};

struct candidate_target {
	struct str key;
	struct candidate_course was, would;
	uint64_t
	    others; /* how often it came to another number than was decided */
	double other_minutes; /* so long it was another one */
	struct candidate_difference first, last;
	/* Of the replay alone: */
	struct row_target row;
	bool
	    decided; /* some decision is known: so `was` is what it began with */
	uint32_t needed; /* that the policy of then asked for last */
	uint32_t there; /* replicas; UINT32_MAX = nobody told */
	struct value queried, state;
	struct arena *monitored; /* of `queried`; NULL = it never was */
	struct pipeline_beside beside;
	/* Replicas that both asked for, summed up over ticks. */
	uint64_t now, then;
	struct arena *arenas[2]; /* of `state`: the one, then the other */
};

/* How much of the signals is there. */
struct candidate_known {
	int64_t from_s, to_s; /* what was replayed; 0 = nothing */
	uint64_t known_s; /* seconds of these */
	int64_t gap_s, gap_from_s; /* the longest time without any */
	/* How often a circuit opened, or some of its calls were denied; and would have,
	 * by the calls that were let through then. */
	uint64_t opened, would_open;
};

struct candidate_options {
	int64_t from_s, to_s;
	unsigned period_s; /* from tick to tick: the width of the slots */
	/* Asked before each tick and each decision: where it says no, none follows.
	 * NULL = all of them are made, however long that takes. */
	bool (*go_on)(void);
};

struct candidate;

/* `targets` are rows of the state, which must live as long. ERR_LIMIT. */
MUST_CHECK enum err candidate_new(const struct candidate_options *options,
    struct value targets, struct candidate **ret, struct diag *diag);
void candidate_free(struct candidate *candidate); /* NULL is fine */
/* Has circuits judged as well, each as if it were closed: what would have become of
 * calls that were denied nobody knows. Rows as for candidate_new. ERR_LIMIT. */
MUST_CHECK enum err candidate_circuits(struct candidate *candidate,
    struct value circuits, struct diag *diag);
/* A decision, or what stood in the region; of targets that are not there any more
 * nothing is taken. ERR_LIMIT. */
MUST_CHECK enum err candidate_take(struct candidate *candidate,
    struct value row, struct diag *diag);
/* Is it a target of which no decision was taken yet? */
bool candidate_lacks(const struct candidate *candidate, struct str key);
/* Digest of the documents that policies saw last; "" = none. */
const char *candidate_external(const struct candidate *candidate);
void candidate_begin(struct candidate *candidate,
    const struct pipeline_policy *policy);
/* Has another policy asked the same as the first one, at each tick, and compares what
 * both say; nothing else comes of it. */
void candidate_beside(struct candidate *candidate,
    const struct pipeline_policy *policy);
/* What was found, in `arena`, with the targets for which they differ most as examples. */
struct row_rollout_comparison candidate_compared(const struct candidate *candidate,
    struct arena *arena);
/* Whole records. ERR_CORRUPT. */
MUST_CHECK enum err candidate_signals(struct candidate *candidate,
    struct str records, struct diag *diag);
void candidate_end(struct candidate *candidate);

const struct candidate_target *
candidate_targets(const struct candidate *candidate, size_t *ret_n);
struct candidate_known candidate_known(const struct candidate *candidate);
