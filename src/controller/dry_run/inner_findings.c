/* Compares the objects of a dry run once more with the layers of their namespaces. */
#include <stdlib.h>

#include "controller/dry_run/comparison.h"
#include "controller/dry_run/process/host.h"
#include "daemon/sandbox.h"

enum {
	/* An inner scope gets INNER_FUEL, OBJECT_FUEL for each object,
	 * and INNER_STRESS_FUEL for each stress test. All scopes share the CPU time. */
	INNER_FUEL = POLICY_FUEL / 2,
	INNER_EVALUATION_FUEL = POLICY_FUEL / 10,
	INNER_CPU_S = 2,
};

static bool
has_inner_load_error(const struct policy *policy)
{
	const struct policy_layer *layer = policy_layer(policy, LEVEL_NAMESPACE);

	return layer != NULL && layer->error != NULL;
}

/* Returns what the change does to the object of `f` under `versions`, which have all its layers. */
static struct finding
compare_all_layers(struct comparison *run, const struct finding *f,
    const struct policy_active *versions, size_t *n_stressed)
{
	struct dry_run_object object = { .kind = f->object->kind,
		.rows = { f->object->rows[BEFORE], f->object->rows[AFTER] },
		.is_edited = f->object->is_edited,
		.versions = versions };
	struct finding full = { .object = &object, .ref = f->ref, .cut = f->cut };

	finding_compare_live(run, &full);
	/* To clear a finding, the object must also pass the tests that follow the live input. */
	if (f->verdict > ROW_VERDICT_PASSED && full.verdict != ROW_VERDICT_FAILED &&
	    !full.hit_limit) {
		if (f->is_stressed || (*n_stressed)++ < STRESSED_MAX)
			finding_compare_under_stress(run, &full);
		else if (finding_may_shrink_with_metrics(&full))
			finding_require_metrics(&full);
	}
	arena_reset(run->scratch);
	full.object = f->object;
	return full;
}

static const char *
describe_effect(struct arena *arena, const struct finding *f)
{
	if (f->text != NULL)
		return f->text;
	return arena_printf(arena, "%s -> %s", finding_result_text(arena, f, BEFORE),
	    finding_result_text(arena, f, AFTER));
}

/* Leaves `f` with the milder of its verdicts with and without the inner layers. */
static void
try_inner_layers(struct comparison *run, struct finding *f, size_t *n_stressed)
{
	struct inner_layers *inner = f->object->inner;
	struct finding worst = { 0 };

	for (size_t i = 0; !inner->is_compiled && i < inner->n_rollouts; i++)
		host_policies(run->job, inner->scope, inner->rollouts[i], inner->versions[i]);
	inner->is_compiled = true;
	for (size_t i = 0; i < inner->n_rollouts; i++) {
		struct finding full;

		/* A layer that already fails would hide the change. */
		if (has_inner_load_error(inner->versions[i][BEFORE].policy))
			return;
		full = compare_all_layers(run, f, inner->versions[i], n_stressed);
		inner->allowed_fuel += OBJECT_FUEL + (full.is_stressed ? INNER_STRESS_FUEL : 0);
		/* This pass has a lower limit than a tick, so the result says nothing. */
		if (full.hit_limit) {
			inner->is_too_costly = true;
			return;
		}
		if (i == 0 || full.verdict > worst.verdict)
			worst = full;
	}
	f->has_tried_inner = true;
	if (worst.verdict > f->verdict) {
		f->inner_effect = describe_effect(run->arena, &worst);
	} else if (worst.verdict < f->verdict && !f->ends_limit) {
		f->verdict = worst.verdict;
		f->text = worst.text;
		f->difference = worst.difference;
	}
}

void
dry_run_compare_inner(struct comparison *run)
{
	const int64_t deadline_ns = clock_process_ns() + INNER_CPU_S * NS_PER_S;
	/* The copy has its own counters, and looks only for the errors that end a limit. */
	struct comparison pass = *run;
	size_t n_stressed = 0;

	pass.n_circuits = 0;
	pass.is_inner_pass = true;
	pass.errors.is_incomplete = pass.limits.is_incomplete = true;
	pass.limits.probe = (struct rule_probe){ run->arena, run->tick, &pass.errors.fuel_used };
	pass.limits.losses = (struct map){ 0 };
	run->tick->fuel = INNER_EVALUATION_FUEL;
	run->tick->fuel_used = &pass.fuel;
	sandbox_limit_cpu(INNER_CPU_S); /* A compilation cannot be interrupted otherwise. */
	/* The findings that hold the change get the time first. */
	qsort(run->findings, run->evaluated, sizeof(*run->findings), finding_compare_severity);
	for (size_t i = 0; i < run->evaluated && clock_process_ns() < deadline_ns; i++) {
		struct inner_layers *inner = run->findings[i].object->inner;

		if (inner == NULL || inner->is_too_costly)
			continue;
		pass.fuel = pass.errors.fuel_used = 0;
		try_inner_layers(&pass, &run->findings[i], &n_stressed);
		inner->fuel += pass.fuel + pass.errors.fuel_used;
		inner->is_too_costly |= inner->fuel > INNER_FUEL + inner->allowed_fuel;
	}
	run->tick->fuel_used = NULL;
	sandbox_limit_cpu(INNER_CPU_S); /* for the output */
}
