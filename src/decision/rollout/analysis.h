/* The analysis of a rollout's live steps: shadow, canary, and the watch after promotion.
 *
 * It combines the comparison of decisions (comparison.h), the stress tests (stress.h), the
 * test of outcomes (outcomes.h) and the Rego rules into one verdict, and chooses the canary.
 * A caller does this at each tick of targets or circuits:
 *
 *   rollout_analysis_sync      with the stored rollout
 *   rollout_analysis_begin     for each object, before it is decided
 *   rollout_analysis_compare   after it is decided
 *   rollout_analysis_judge     at the end of a tick of targets; store its result
 *
 * No function does I/O or is thread-safe. */
#pragma once

#include "decision/pipeline/pipeline.h"

struct rollout_subject {
	enum row_object kind;
	struct value row;
	struct str key;
	bool treated; /* The candidate decides: it is in the canary, or the step is `all`. */
};

struct rollout_judgment {
	/* Passed ends the step or the watch, and failed ends the rollout. Inconclusive requires
	 * approval, and the analysis continues. */
	enum row_verdict verdict;
	const char *reason; /* One line if failed or inconclusive, and otherwise NULL. */
	struct value comparison; /* For row_rollout.comparison. */
	struct value canary; /* For row_rollout.canary; undefined if that stays as it is. */
};

struct rollout_analysis;

/* Creates an analysis, which rollout_analysis_free() frees. */
struct rollout_analysis *rollout_analysis_new(void);

/* Frees the analysis, which may be NULL. */
void rollout_analysis_free(struct rollout_analysis *analysis);

/* Copies the stored rollout, which must have its `raw` value. The analysis restarts from the
 * stored results if they are ahead of its own. The policies are borrowed until the next call. */
void rollout_analysis_sync(struct rollout_analysis *analysis, const struct row_rollout *row,
    const struct policy_active *baseline, const struct policy_active *candidate);

/* Sets the deciding version and the shadow in `tick`. Borrows the subject's row and key until
 * rollout_analysis_compare(). */
void rollout_analysis_begin(struct rollout_analysis *analysis,
    const struct rollout_subject *subject, struct tick *tick);

/* Analyzes the object, given the whole `result` of its decision, and clears the tick's shadow.
 * The windows must not have changed since. `arena` is for temporary values. */
void rollout_analysis_compare(struct rollout_analysis *analysis, const struct tick_result *result,
    struct tick *tick, struct arena *arena);

/* Judges the step so far. The result is allocated in `arena`. */
void rollout_analysis_judge(struct rollout_analysis *analysis, const struct tick *tick,
    struct arena *arena, struct rollout_judgment *ret);

/* Returns true if the previous leader has judged this tick. A new leader repeats the ticks since
 * the last stored decision, and must neither compare nor judge these again. */
bool rollout_analysis_has_counted(const struct rollout_analysis *analysis, const struct tick *tick);
