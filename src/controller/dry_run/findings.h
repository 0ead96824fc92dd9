/* The part of a dry run that evaluates objects and collects findings. It runs in the
 * sandbox, which exits without freeing anything. */
#pragma once

#include "controller/dry_run/process/job.h"

enum { INNER_VERSIONS_MAX = 2 }; /* the active one, and that of a rollout */

/* The objects of a namespace that has a bundle, in a change of its region or of "*". */
struct inner_layers {
	struct scope scope;
	/* The rollouts under which the objects are tried. NULL stands for the active versions. */
	const struct catalog_bundle *rollouts[INNER_VERSIONS_MAX];
	size_t n_rollouts;
	/* The remaining members start at zero, and belong to inner_findings.c. */
	struct policy_active versions[INNER_VERSIONS_MAX][SIDES];
	bool is_compiled;
	uint64_t fuel, allowed_fuel; /* spent, and earned by the objects so far */
	bool is_too_costly;
};

/* A target or circuit that the change affects. */
struct dry_run_object {
	enum row_object kind;
	struct value rows[SIDES];
	/* All but its inner layers, for each side. It is NULL if the change affects only those. */
	const struct policy_active *versions;
	struct inner_layers *inner; /* NULL if it has none */
	bool is_edited; /* The rows differ in their specs. */
	/* The bundle is already active, or the object is new, so only its matches are counted. */
	bool is_unchanged;
	struct rule_counts *counts; /* receives its matches; may be NULL */
};

/* The output of the sandbox, with the members of struct dry_run_result. */
#define DRY_RUN_OUTPUT(FIELD) \
	FIELD(findings, MAP, REQUIRED, "a wire_dry_run") \
	FIELD(peaks, LIST, OPTIONAL, "earlier sizes of the targets that shrink") \
	FIELD(rules, LIST, OPTIONAL, "the objects that each rule matches") \
	FIELD(errors, STR, OPTIONAL, "a note on new errors of built-in functions") \
	FIELD(untested, STR, OPTIONAL, "a note on stress tests that ran out of steps") \
	FIELD(breaks_limit, BOOL, OPTIONAL, "a limit ends without a value that says so") \
	FIELD(harms_member, BOOL, OPTIONAL, "a budget harms one of its members") \
	FIELD(left, STR, OPTIONAL, "a note on the rules that a spec leaves") \
	FIELD(hints, STR, OPTIONAL, "on the labels and parameters of a spec") \
	FIELD(breaks_outer_rule, BOOL, OPTIONAL, "a rule of an outer scope starts to fail") \
	FIELD(conflict_level, U64, OPTIONAL, "of the rule that a size contradicts") \
	FIELD(needs_peers, BOOL, OPTIONAL, "a size alters a claim on a budget") \
	FIELD(budget_uses, LIST, OPTIONAL, "the use of the target's budgets") \
	FIELD(overruled, STR, OPTIONAL, "a note on the rules that outer ones overrule") \
	FIELD(inner, STR, OPTIONAL, "a note on the effects under the rules of inner scopes") \
	FIELD(settings, STR, OPTIONAL, "changed settings") \
	FIELD(may_pass_later, BOOL, OPTIONAL, "only metrics are missing")
WIRE_STRUCT(dry_run_output, DRY_RUN_OUTPUT)

struct comparison;

/* Evaluates the objects without their inner layers, on the windows of `tick`, within a number of
 * steps that depends only on `n`. The result borrows all arguments. */
struct comparison *dry_run_compare(const struct dry_run_job *job, struct tick *tick,
    const struct dry_run_object objects[], size_t n);

/* Evaluates the objects that have inner layers once more, under all their layers. That can only
 * clear findings. It limits the process to a few more seconds of CPU time, and an inner bundle may
 * end the process, so write the earlier output first. */
void dry_run_compare_inner(struct comparison *run);

/* Compares the decisions and the settings of a circuit, and returns the result of each side, such
 * as "open", and the changed settings, which may be "". They are in `arena`. */
const char *dry_run_describe_circuit(const struct dry_run_job *job, struct tick *tick,
    const struct dry_run_object *circuit, struct arena *arena, const char *ret_results[SIDES]);

/* Returns a wire_dry_run for a run that has not finished, in `arena`. */
struct value dry_run_error_findings(struct arena *arena, enum row_verdict verdict,
    const char *error);

/* Returns the findings so far, as a dry_run_output without the members about rule counts. */
struct value dry_run_output(struct comparison *run);
