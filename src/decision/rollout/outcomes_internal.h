/* The state that the sampling, the test and the report of the outcome analysis share. */
#pragma once

#include "api/wire/wire.h"
#include "decision/rollout/outcomes.h"

enum { OUTCOMES_PAST_MAX = 30 }; /* Intervals of WINDOW_INTERVAL_S. */
#define OUTCOMES_ALPHA 0.01 /* Probability of a false alarm in 30 minutes. */

enum figure { FIGURE_ERRORS, FIGURE_REJECTED, FIGURE_P99, FIGURE_P50, FIGURE__COUNT };
#define EACH_FIGURE(f) for (enum figure f = 0; f < FIGURE__COUNT; f++)

/* The calls of a period. Figures are shares or milliseconds, averaged by their calls. */
struct period {
	double calls;
	double value[FIGURE__COUNT];
	double n[FIGURE__COUNT]; /* The calls behind each figure; 0 = it is unknown. */
};

struct past_interval {
	float calls, value[FIGURE__COUNT], n[FIGURE__COUNT];
};

struct outcome_baseline {
	struct period mean;
	double level[FIGURE__COUNT]; /* The upper end of the usual values. */
	double low_calls; /* The lower end of the usual calls per interval. */
	double intervals;
};

struct outcome_object {
	uint64_t service; /* A hash. The objects of one service see the same calls. */
	struct past_interval past[OUTCOMES_PAST_MAX]; /* A ring. */
	size_t n_past; /* Ever added. */
	int64_t past_s; /* End of the newest. */
	struct outcome_baseline before;
	bool late; /* `before` was measured after the step began. */
	double slo_ms; /* 0 = none. */
	enum row_object kind;
	bool service_tested; /* A target of its service is tested. */
	bool treated;
	bool tested; /* Otherwise it is a control. */
	bool was_tested; /* At any time. */
	int64_t tested_s, differed_s; /* When it first and last differed. */

	/* The latest sample. */
	int64_t sample_s, judged_s, seen_s;
	bool skipped; /* The time since then is no evidence. */
	unsigned window_s;
	struct period sample;
	double bad_share[FIGURE__COUNT]; /* Calls that failed, were rejected or were too slow. */
	bool vanished;
	bool degraded; /* It is worse than the past, whatever the cause. */

	double inherited[FIGURE__COUNT]; /* A degradation that preceded the first difference. */
	double score[FIGURE__COUNT]; /* The CUSUM, as a share of its threshold. */
	struct period during, excursion; /* In the step, and since the scores were all 0. */
	char key[];
};

struct outcomes {
	struct map by_key;
	VEC(struct outcome_object *) objects;
	int64_t now_s, judged_s;
	bool started; /* An object is treated, so the baselines are fixed. */
	bool uncontrolled; /* No control has calls. */
	double shift[FIGURE__COUNT]; /* The controls' increase; relative for latencies. */
	double incident_s; /* Remaining time in which a regional incident is assumed. */
	double threshold; /* Of the CUSUM, as a log-likelihood ratio. */
	double treated_calls, tested_calls; /* In healthy samples. */
};

/* Returns true for a figure in milliseconds. */
static inline bool
figure_is_latency(enum figure f)
{
	return f == FIGURE_P99 || f == FIGURE_P50;
}

/* Returns the figure's name in queries and rows. */
const char *outcome_figure_name(enum figure f);
/* Returns the last part of the key. */
const char *outcome_object_name(const struct outcome_object *object);
/* Adds `weight` times the calls of `from` to `to`. */
void outcome_period_add(struct period *to, const struct period *from, double weight);
/* Returns the object with this key, which is created if necessary. */
struct outcome_object *outcome_object_get(struct outcomes *o, struct str key);
/* Returns the figure with the highest score. */
enum figure outcome_worst_figure(const struct outcome_object *object);
/* Builds the verdict, the rows and the checkpoint in `arena`. */
void outcomes_report(const struct outcomes *o, uint64_t min_calls, struct arena *arena,
    struct outcomes_result *ret);
/* Loads a checkpoint into an empty analysis. */
void outcomes_restore(struct outcomes *o, struct value checkpoint);
