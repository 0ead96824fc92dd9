/* The part of a dry run that evaluates objects and collects findings. It runs in the
 * sandbox, which exits without freeing anything. */
#pragma once

#include "controller/bundles/dry_run.h"
#include "controller/bundles/rule_counts.h"
#include "decision/pipeline/pipeline.h"

/* A target or circuit that the change affects. */
struct dry_run_object {
	enum row_object kind;
	struct value rows[SIDES];
	const struct policy_active *versions; /* one for each side */
	bool is_unchanged; /* The bundle is already active, so only its matches are counted. */
	struct rule_counts *counts; /* receives its matches; may be NULL */
};

/* The output of the sandbox, with the members of struct dry_run_result. */
#define DRY_RUN_OUTPUT(FIELD) \
	FIELD(findings, MAP, REQUIRED, "a wire_dry_run") \
	FIELD(peaks, LIST, OPTIONAL, "earlier sizes of the targets that shrink") \
	FIELD(rules, LIST, OPTIONAL, "the objects that each rule matches") \
	FIELD(errors, STR, OPTIONAL, "a note on new errors of built-in functions") \
	FIELD(breaks_limit, BOOL, OPTIONAL, "such an error ends a limit") \
	FIELD(settings, STR, OPTIONAL, "changed settings") \
	FIELD(may_pass_later, BOOL, OPTIONAL, "only metrics are missing")
WIRE_STRUCT(dry_run_output, DRY_RUN_OUTPUT)

/* Evaluates the objects on the windows of `tick`, within a number of steps that depends only
 * on `n`. Returns a dry_run_output without `rules`. */
struct value dry_run_findings(const struct dry_run_options *options, struct tick *tick,
    const struct dry_run_object objects[], size_t n);
