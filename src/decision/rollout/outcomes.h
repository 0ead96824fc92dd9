/* Outcome analysis: tests whether the objects for which a candidate version decides get
 * more errors, rejections or latency than their own past and the other objects predict.
 *
 * The test is a CUSUM chart (Page, 1954) of a binomial likelihood ratio, on a difference in
 * differences. README.md lists the minimum effects.
 *
 * At each scaling tick, call outcomes_observe() for every target and circuit, and then
 * outcomes_judge(). Start in the shadow step, which provides the past; otherwise the past
 * is the last minute of the windows. No function does I/O or is thread-safe. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	OUTCOMES_LISTED_MAX = 10, /* Entries of row_rollout_comparison.outcomes. */
	OUTCOMES_SAVED_MAX = 16, /* Tested objects in a checkpoint, and as many controls. */
	OUTCOMES_EXPOSURE_S = 120, /* An object is tested this long after it last differed. */
};

struct outcomes_subject {
	enum row_object kind;
	struct value row;
	bool treated; /* The candidate decides for it. */
	/* A decision is in effect that the other version would not have made. Only then
	 * can the object fail. All other objects are controls. */
	bool differs;
};

struct outcomes_result {
	/* Failed, passed, or pending while evidence is missing or a regression is suspected. */
	enum row_verdict verdict;
	const char *reason; /* One line. If pending, it completes "waiting for". */
	/* A tested object is worse than before, or its calls have vanished. This must hold
	 * a step even if the caller has other evidence than calls. */
	bool suspect;
	bool has_calls; /* A treated object has call metrics, now or in its past. */
	uint64_t calls; /* Those that count as evidence of health. */
	/* For the fields of row_rollout_comparison; undefined until an object is treated. */
	struct value canary, control, outcomes;
	struct value checkpoint; /* For outcomes_new(); a few kilobytes. */
};

struct outcomes;

/* Creates an analysis that continues from `checkpoint`, which may be undefined or malformed
 * and is not borrowed. Free it with outcomes_free(). */
struct outcomes *outcomes_new(struct value checkpoint);

/* Frees the analysis, which may be NULL. */
void outcomes_free(struct outcomes *outcomes);

/* Starts another step of the same rollout: keeps the past, and discards the evidence. */
void outcomes_next_step(struct outcomes *outcomes);

/* Reads one object's calls from the tick's windows or query results. Circuits may also be
 * passed at their own ticks. `arena` is for temporary values. */
void outcomes_observe(struct outcomes *outcomes, const struct tick *tick,
    const struct outcomes_subject *subject, struct arena *arena);

/* Notes that the object is not being observed. Its calls count again from its next sample. */
void outcomes_skip(struct outcomes *outcomes, struct str key);

/* Discards an object's past and its evidence. */
void outcomes_forget(struct outcomes *outcomes, struct str key);

/* Tests what was observed since the last call. Passing takes `min_calls` calls. The result
 * is allocated in `arena`. */
void outcomes_judge(struct outcomes *outcomes, uint64_t min_calls, struct arena *arena,
    struct outcomes_result *ret);
