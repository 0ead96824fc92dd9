/* The findings of a dry run, which findings.c collects and report.c describes. */
#pragma once

#include "controller/dry_run/findings.h"
#include "controller/dry_run/rule_errors.h"
#include "controller/dry_run/vanished_limits.h"
#include "decision/rollout/difference.h"
#include "decision/rollout/stress.h"

enum {
	PEAK_S = 600, /* Changes within this time count as one. */
	REASON_FINDING_BYTES = 300,
	OBJECT_FUEL = 100000, /* Evaluation steps that each object earns. */
	/* Samples of each kind of object, which keep a large region's dry run within seconds. */
	STRESSED_MAX = 32,
	INNER_STRESS_FUEL = STRESS_FUEL / 10,
};

#define PEAK(FIELD) \
	FIELD(key, STR, REQUIRED, "target key") \
	FIELD(replicas, U64, REQUIRED, "its size before it began to shrink") \
	FIELD(time, I64, REQUIRED, "when it began")
WIRE_STRUCT(peak, PEAK)

struct budget_cut { /* What a change takes from a target through its budgets. */
	bool known;
	uint32_t before, after;
};

struct budget_room { /* The most replicas that a target's budgets would allow. */
	bool known;
	uint32_t replicas;
};

struct finding {
	const struct dry_run_object *object;
	struct row_object_ref ref;
	struct difference difference;
	bool blind; /* The target could collapse, and this member has no metrics for it yet. */
	enum row_verdict verdict; /* pending if there is nothing to list */
	const char *text; /* the reason for a verdict other than passed */
	const char *settings; /* those that change, or "" */
	const char *error; /* a new error of a built-in function in a rule, or NULL */
	const char *inner_effect; /* what only its team's rules make of the change, or NULL */
	const char *left_rules; /* those that a spec leaves, or NULL */
	bool ends_limit; /* No inner layer can make up for that. */
	bool is_stressed, has_tried_inner;
	bool hit_limit; /* An evaluation has run out of steps or memory. */
	struct budget_claim claims[SIDES];
	uint32_t size; /* of a target, before the change */
	struct budget_cut cut;
	bool is_hit_by_division; /* The cut, or a conflict of maximums, is its budgets' doing. */
	struct budget_room room[SIDES];
	struct peak peak; /* `replicas` is 0 unless the target has recently shrunk */
};

struct comparison {
	const struct dry_run_job *job;
	struct tick *tick;
	struct arena *arena, *scratch;
	struct finding *findings;
	struct rule_error_search errors;
	struct limit_search limits;
	bool breaks_limit, breaks_outer_rule;
	const char *lost_limit; /* one that holds the change although no finding has it, or NULL */
	struct value peaks;
	size_t n, evaluated, unstressed, n_circuits;
	uint64_t fuel; /* spent */
	bool is_inner_pass;
	const char *untested; /* what the first incomplete stress test has left out, or NULL */
	bool out_of_fuel;
	struct row_rollout_rules rules; /* the defaults */
};

/* Orders findings for qsort(): the worst verdict first, and then by key. */
int finding_compare_severity(const void *left, const void *right);

/* Returns the result of one side, such as "12" or "open". The text borrows nothing from `f`, which
 * moves whenever the findings are sorted. */
const char *finding_result_text(struct arena *arena, const struct finding *f, int side);

/* findings.c */

/* Decides the target `row` under the versions of one side. `shadow` may be NULL. */
struct tick_result finding_evaluate_target(const struct comparison *run, const struct finding *f,
    int side, struct value row, struct pipeline_shadow *shadow);

/* Compares the object on the live input, and sets the verdict. */
void finding_compare_live(struct comparison *run, struct finding *f);

/* Records that a target goes from `before` to `after` replicas, unless it already loses more. */
void difference_record_cut(struct difference *d, uint32_t before, uint32_t after);

/* Carries the target's earlier size over from recent changes, or starts from its current one. */
void finding_track_peak(const struct comparison *run, struct finding *f);

/* Sets the verdict from the live results. `risk` is the harm in an outage, or NULL. */
void finding_judge_live(const struct comparison *run, struct finding *f, const char *risk);

/* budget_findings.c */

/* Judges what budgets take from their members. A bundle or a document reaches all of those. The
 * check of a spec has to read the other members (budget_conflicts.h). */
void findings_compare_budgets(struct comparison *run);

/* stress_findings.c */

/* Makes the finding inconclusive if missing metrics could hide a collapse of the target. */
void finding_require_metrics(struct finding *f);

/* Returns false if both sides have the default's need, and every ceiling already shows. */
bool finding_may_shrink_with_metrics(const struct finding *f);

/* Runs the stress tests of the object, which can only make its verdict worse. */
void finding_compare_under_stress(struct comparison *run, struct finding *f);

/* Runs the stress tests of the first objects of each kind. */
void findings_stress_sample(struct comparison *run);
