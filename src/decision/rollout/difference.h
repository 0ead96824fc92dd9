/* The difference between two versions' decisions for one object at one tick, and whether it
 * is beyond the limits of the rollout rules. Threading is as in decision/pipeline/pipeline.h. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum { DIFFERENCE_TEXT_MAX = 240 }; /* Bytes. */

enum difference_side { SIDE_BASELINE, SIDE_CANDIDATE, DIFFERENCE_SIDES };

/* What can differ, in ascending order of importance. */
enum difference_kind {
	DIFFERENCE_SETTING, /* Of the guards or the breaker. */
	DIFFERENCE_CALL_SETTING,
	DIFFERENCE_MORE, /* Replicas. */
	DIFFERENCE_FEWER,
	DIFFERENCE_ADMITS,
	DIFFERENCE_REJECTS,
	DIFFERENCE_FAILURE,
	DIFFERENCE_KINDS,
};

struct difference_values {
	const char *what; /* As in row_divergence, but static; NULL if there is no difference. */
	int64_t values[DIFFERENCE_SIDES];
};

struct difference { /* It borrows nothing. */
	enum row_object kind;
	bool has_traffic;
	enum tick_failure failures[DIFFERENCE_SIDES];
	char error[DIFFERENCE_TEXT_MAX]; /* The candidate's. */
	/* Settled replicas without holds, or the percentage of calls that a circuit rejects. */
	uint32_t results[DIFFERENCE_SIDES];
	struct difference_values by_kind[DIFFERENCE_KINDS];
	char settings[DIFFERENCE_TEXT_MAX]; /* From difference_set_settings(), or "". */
	/* Targets: the baseline's counts to which the lower and the upper limit refer. */
	uint32_t needed, allowed;
	/* Circuits. */
	bool lacks_evidence; /* The candidate's policy would open it, but its breaker does not. */
	bool nearly_opens; /* The candidate's threshold is close to the failure rate. */
	double bad_percent; /* Calls that failed or were slow. */
	double latency_ms; /* The p99; 0 if unknown. */
	double lost_percent; /* Calls that only the candidate's call settings would end. */
};

/* Returns true if a target's policy input shows calls or other load. */
bool difference_has_traffic(struct value input);

/* Compares the results for a target that has `size` replicas. `setting` may be NULL. */
void difference_of_target(const struct pipeline_version_result *baseline,
    const struct pipeline_version_result *candidate, const struct setting_difference *setting,
    uint32_t size, struct difference *ret);

/* Evaluates a circuit under both versions as if it were closed. `assume_traffic` is for a
 * caller that cannot wait for calls: the policies then decide without the breaker's need for
 * evidence, and a drastic cut of a limit is harmful unless calls show otherwise. */
void difference_of_circuit(const struct tick *tick, struct value row,
    const struct policy_active versions[DIFFERENCE_SIDES], bool assume_traffic, struct arena *arena,
    struct difference *ret);

/* Works like difference_of_circuit(), with a row for each side. */
void difference_of_circuit_rows(const struct tick *tick, const struct value rows[DIFFERENCE_SIDES],
    const struct policy_active versions[DIFFERENCE_SIDES], bool assume_traffic, struct arena *arena,
    struct difference *ret);

/* Stores a result of setting_changes() for difference_describe(). The end of a list that is
 * too long is replaced by the number of its entries. */
void difference_set_settings(struct difference *difference, const char *changes);

/* Returns true if hardly any of a circuit's calls fail or are slow. */
bool difference_is_healthy(const struct difference *difference);

/* Returns true if there is a difference of this kind, and it is beyond the limits. */
bool difference_exceeds(const struct difference *difference, enum difference_kind kind,
    const struct row_rollout_rules *rules);

/* Describes an existing difference, such as "6 -> 4 replicas". */
void difference_describe(const struct difference *difference, enum difference_kind kind,
    char ret[DIFFERENCE_TEXT_MAX]);
