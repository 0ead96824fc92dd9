/* Runs the stress tests on a sample of a dry run's objects. */
#include "api/row/spec_edit.h"
#include "controller/dry_run/comparison.h"
#include "controller/dry_run/process/host.h"

enum {
	STRESSED_FUEL = STRESS_FUEL, /* With many rules, the sample ends after these steps. */
	SHARED_STRESS_FUEL = 4 * STRESS_FUEL, /* for the layers that do not change */
};

void
finding_require_metrics(struct finding *f)
{
	if (f->text != NULL || !f->blind ||
	    f->difference.results[BEFORE] != f->difference.results[AFTER])
		return;
	f->verdict = ROW_VERDICT_INCONCLUSIVE;
	f->text = "the change may remove replicas, and the leader has no metrics yet";
}

bool
finding_may_shrink_with_metrics(const struct finding *f)
{
	for (int side = 0; side < SIDES; side++) {
		const struct policy_active *version = &f->object->versions[side];
		const struct rule_set *set;

		if (version->policy == NULL)
			continue;
		if (policy_for_scaling(version) != policy_default())
			return true;
		set = policy_rule_set(version->policy);
		for (size_t i = 0; i < set->rules.n; i++) {
			const struct rule *rule = &set->rules.items[i];

			if ((rule->kind == RULE_NEEDS || rule->kind == RULE_AT_MOST) &&
			    rule->metrics.names.n != 0)
				return true;
		}
	}
	return f->settings[0] != '\0';
}

/* Returns the row from which the stress tests start. They model one set of metrics, and a
 * target's `max` is meant to limit a peak, so only what configures the policy may differ. */
static struct value
stress_baseline(const struct comparison *run, const struct dry_run_object *object)
{
	static const char *const fields[] = { SPEC_FIELD(target, settings),
		SPEC_FIELD(target, parameters), SPEC_FIELD(target, labels) };
	struct value spec = wire_get(object->rows[AFTER], "spec");

	if (object->kind == ROW_CIRCUIT || !object->is_edited)
		return object->rows[BEFORE];
	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		spec = spec_with_field_of(run->scratch, spec, fields[i],
		    wire_get(object->rows[BEFORE], "spec"));
	return value_object_with(run->scratch, object->rows[BEFORE], value_string_c("spec"), spec);
}

void
finding_compare_under_stress(struct comparison *run, struct finding *f)
{
	struct stress_subject subject = { .tick = run->tick,
		.kind = f->object->kind,
		.row = stress_baseline(run, f->object),
		.active = f->object->versions[BEFORE],
		.candidate_spec = wire_get(f->object->rows[AFTER], "spec"),
		.candidate = f->object->versions[AFTER],
		.only_outages = true,
		.fuel = run->is_inner_pass ? 2 * INNER_STRESS_FUEL : STRESS_FUEL,
		.shared_fuel = run->is_inner_pass ? 0 : SHARED_STRESS_FUEL };
	struct stress_result result;

	if (run->job->kind == DRY_RUN_SPEC && value_eq(subject.row, f->object->rows[AFTER]))
		return;
	run->tick->tick_ns = host_tick_ns(f->ref.tick);
	if (subject.kind == ROW_TARGET)
		subject.input = finding_evaluate_target(run, f, BEFORE, subject.row, NULL).input;
	stress_test(&subject, run->scratch, &result);
	f->is_stressed = true;
	run->fuel += result.fuel;
	/* The object then counts like one outside the sample. That clears no finding. */
	if (result.is_incomplete && !run->is_inner_pass) {
		if (run->untested == NULL)
			run->untested = arena_printf(run->arena, STR_FMT ":%s", STR_ARG(f->ref.key),
			    strchr(result.summary, ' '));
		if (finding_may_shrink_with_metrics(f))
			finding_require_metrics(f);
	} else if (result.verdict != ROW_VERDICT_PASSED) {
		/* Waiting changes neither a trade-off nor the number of steps. */
		f->verdict = ROW_VERDICT_FAILED;
		/* The summary starts with the object's name. */
		f->text = arena_strdup(run->arena, strchr(result.summary, ' ') + 1);
	} else if (result.shrinks) {
		finding_require_metrics(f);
	}
}

void
findings_stress_sample(struct comparison *run)
{
	struct sample {
		size_t n;
		uint64_t fuel;
	} targets = { 0 }, circuits = { 0 };

	for (size_t i = 0; i < run->evaluated && !run->out_of_fuel; i++) {
		struct finding *f = &run->findings[i];
		struct sample *sample = f->object->kind == ROW_TARGET ? &targets : &circuits;

		if (f->verdict == ROW_VERDICT_FAILED || f->object->is_unchanged ||
		    f->object->versions == NULL)
			continue;
		if (sample->n++ >= STRESSED_MAX || sample->fuel > STRESSED_FUEL) {
			run->unstressed++;
			if (finding_may_shrink_with_metrics(f))
				finding_require_metrics(f);
		} else {
			run->fuel = 0;
			finding_compare_under_stress(run, f);
			sample->fuel += run->fuel;
		}
		arena_reset(run->scratch);
	}
}
