/* The comparison of two versions' final decisions, for each object and its worst interval.
 *
 * Call comparison_begin() and comparison_observe() around the decision of each target and
 * circuit, and comparison_judge() at the end of each tick of targets. The limits are in
 * README.md. No function does I/O or is thread-safe. */
#pragma once

#include "decision/rollout/difference.h"

enum { COMPARISON_LISTED_MAX = 10 }; /* Entries of row_rollout_comparison.divergences. */

/* How the candidate treats an object differently. */
enum comparison_change {
	CHANGE_FEWER = 1 << 0, /* Replicas, now or once delays have passed. */
	CHANGE_MORE = 1 << 1,
	CHANGE_REJECTS = 1 << 2, /* A circuit admits fewer calls. */
	CHANGE_ADMITS = 1 << 3,
	CHANGE_CALL_SETTINGS = 1 << 4,
	CHANGE_SETTINGS = 1 << 5, /* Of the guards or the breaker; they may have no effect. */
	CHANGE_FAILURE = 1 << 6, /* Only the candidate lacks a result. */
};

struct comparison_subject {
	enum row_object kind;
	struct value row;
	struct str key;
	struct policy_active baseline, candidate;
	bool treated; /* The candidate decides, and the baseline is the shadow. */
};

struct comparison_status { /* Of one object. */
	bool has_traffic; /* It had calls or other load in this step. */
	unsigned changes; /* Bits of enum comparison_change, for the whole step. */
	unsigned changes_now; /* The same for the latest comparison. */
	double magnitude; /* The relative size of its largest difference: above 0, up to 1. */
	/* It is treated, and has a size, state or call settings that the baseline would not
	 * have given it. */
	bool in_effect;
};

struct comparison;

/* Creates the comparison of one step. It continues from `stored`, which may be NULL and is
 * not borrowed. Free it with comparison_free(). */
struct comparison *comparison_new(const struct row_rollout_comparison *stored);

/* Frees the comparison, which may be NULL. */
void comparison_free(struct comparison *comparison);

/* Sets the deciding version and the shadow in `tick`, before the subject is decided. */
void comparison_begin(struct comparison *comparison, const struct comparison_subject *subject,
    struct tick *tick);

/* Compares the versions, given the whole `result` of the decision, and clears the tick's
 * shadow. The windows must not have changed since. `arena` is for temporary values. */
struct comparison_status comparison_observe(struct comparison *comparison,
    const struct comparison_subject *subject, const struct tick_result *result, struct tick *tick,
    struct arena *arena);

/* Discards an object's differences so far. The sums of the step stay. */
void comparison_forget(struct comparison *comparison, struct str key);

/* Ends a tick of targets. Sets the fields from `ticks` to `settings` of `compared`, and leaves
 * `seconds`, `first` and the rest alone. Returns failed if a limit was exceeded in this step,
 * pending while one is exceeded but not yet for long enough, and otherwise passed. Sets
 * *ret_reason to one line; if pending, it completes "waiting for". Allocates in `arena`. */
enum row_verdict comparison_judge(struct comparison *comparison,
    const struct row_rollout_rules *rules, const struct tick *tick, struct arena *arena,
    struct row_rollout_comparison *compared, const char **ret_reason);

/* For a caller that evaluates both versions itself, and judges only at the end */

/* Records an object's difference at the current tick. */
void comparison_add(struct comparison *comparison, struct str key,
    const struct difference *difference);

/* Ends a tick, which is the first half of comparison_judge(). */
void comparison_end_tick(struct comparison *comparison, const struct row_rollout_rules *rules,
    const struct tick *tick);

/* Judges the ticks so far, which is the second half. */
enum row_verdict comparison_report(struct comparison *comparison,
    const struct row_rollout_rules *rules, struct arena *arena,
    struct row_rollout_comparison *compared, const char **ret_reason);
