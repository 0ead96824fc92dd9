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
 * A change in another scope must not count against the candidate. An object is therefore left out
 * of the verdict:
 *
 *   - for good, once a bundle of an inner scope has changed since the rollout began;
 *   - once a bundle of an outer scope, or another rollout's candidate, has changed its decisions.
 *     In the watch that is final. An earlier step judges the object anew after a while, because
 *     an outer bundle can change every object.
 *
 * No function does I/O or is thread-safe. */
#pragma once

#include "decision/pipeline/pipeline.h"

struct rollout_subject {
	enum row_object kind;
	struct value row;
	struct str key;
	bool treated; /* The candidate decides: it is in the canary, or the step is `all`. */
	/* The object's two policies. The analysis keeps them alive with policy_ref(). */
	struct policy_active baseline, candidate;
	const struct pipeline_observed *observed; /* Of a target; read after the decision. */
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
 * stored results if they are ahead of its own. `level` is that of the rollout's scope. Until the
 * next call, it runs one of `n_sharing` shares of a tick's stress tests, and at least one test. */
void rollout_analysis_sync(struct rollout_analysis *analysis, const struct row_rollout *row,
    enum scope_level level, unsigned n_sharing);

/* Sets the deciding version and the shadow in `tick`. Borrows the subject's row and key until
 * rollout_analysis_compare(). */
void rollout_analysis_begin(struct rollout_analysis *analysis,
    const struct rollout_subject *subject, struct tick *tick);

/* Analyzes the object, given the whole `result` of its decision, and clears the tick's shadow.
 * The windows must not have changed since. `arena` is for temporary values. Returns true if
 * the candidate has put something into effect that the baseline would not have. */
bool rollout_analysis_compare(struct rollout_analysis *analysis, const struct tick_result *result,
    struct tick *tick, struct arena *arena);

/* Notes that another rollout has the object at this tick. `changed` is the result of its
 * rollout_analysis_compare(). */
void rollout_analysis_skip(struct rollout_analysis *analysis, struct str key, bool changed,
    const struct tick *tick);

/* Judges the step so far, and applies the `deny` rules of `rules`, which may be NULL. The result is
 * allocated in `arena`. */
void rollout_analysis_judge(struct rollout_analysis *analysis, const struct policy *rules,
    const struct tick *tick, struct arena *arena, struct rollout_judgment *ret);

/* Returns true if the previous leader has judged this tick. A new leader repeats the ticks since
 * the last stored decision, and must neither compare nor judge these again. */
bool rollout_analysis_has_counted(const struct rollout_analysis *analysis, const struct tick *tick);
