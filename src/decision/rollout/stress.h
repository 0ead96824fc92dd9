/* Stress tests: what two versions would do with one object under load and failures
 * that today's traffic does not show.
 *
 * Both versions run through the production pipeline on the same synthetic scenarios,
 * which start from the object's row and live input. The result depends only on the
 * arguments. Threading is as in decision/pipeline/pipeline.h. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum { STRESS_FINDINGS_MAX = 10 }; /* Entries of row_rollout_comparison.stress. */
#define STRESS_FUEL UINT64_C(50000000) /* Evaluation steps per object. */

struct stress_subject {
	/* Gives the time, the windows of a circuit and `cancel`. Its policy is not used. */
	const struct tick *tick;
	struct policy_active active, candidate;
	enum row_object kind;
	struct value row;
	struct value candidate_spec; /* Undefined if it is that of the row. */
	/* A target's whole tick_result.input at this tick, under either version.
	 * Without it, the target gets a nominal load. Circuits do not need it. */
	struct value input;
	/* Only too few replicas, opening a healthy circuit and riskier call settings count. */
	bool only_outages;
	uint64_t fuel; /* The limit for this object; 0 = STRESS_FUEL. */
};

struct stress_result {
	/* Failed if the candidate is clearly worse in a scenario. Inconclusive if it makes a
	 * trade-off, or if the tests ran out of fuel or were canceled. Otherwise passed. */
	enum row_verdict verdict;
	bool differs; /* The versions decided differently at least once. */
	bool shrinks; /* The candidate proposed or had fewer replicas at least once. */
	struct str key;
	/* Unless passed: the scenario's name, and one line that starts with the
	 * object's name. Otherwise both are "". */
	const char *scenario, *summary;
	uint64_t fuel; /* Steps spent, by which callers can spread objects over ticks. */
};

/* Runs the scenarios for one object, which takes some milliseconds. The texts of the
 * result are allocated in `arena`. */
void stress_test(const struct stress_subject *subject, struct arena *arena,
    struct stress_result *ret);

/* Returns `findings`, an array of {key, scenario, verdict, summary} or undefined, with
 * `result` added unless it passed. The most severe come first, each key appears once,
 * and at most STRESS_FINDINGS_MAX are kept. The array is allocated in `arena` and
 * borrows from both arguments. */
struct value stress_findings_add(struct arena *arena, struct value findings,
    const struct stress_result *result);

/* Returns the most severe verdict of `findings`, or passed if there are none. Sets
 * *ret_summary to that finding's summary, which it borrows, or to "". */
enum row_verdict stress_findings_verdict(struct value findings, struct str *ret_summary);
