/* Shadow evaluation of a circuit: what a version would decide, without any effect. */
#include "decision/circuit/internal.h"

#include "api/row/call_settings.h"

enum { NEARLY_PERCENT = 130 };

/* Evaluates the policy on all calls, even if they are too few for the breaker to ask it. */
static void
preview_policy(struct circuit_ctx *d, struct pipeline_circuit_preview *ret)
{
	struct object *object = &d->object;
	struct value input = input_circuit(object, &d->stats, d->streak, &d->breaker);
	struct value settings = VALUE_UNDEF;
	struct breaker_verdict verdict;
	const char *error;

	breaker_rules_evaluate(&d->rules, object, VALUE_UNDEF, input, input);
	ret->input = input;
	ret->rules = d->rules.results;
	error = breaker_rules_call_settings(&d->rules, input, &settings);
	if (evaluate_circuit_policy(object, input, &verdict) == POLICY_DEFINED)
		ret->admit = verdict.has_admit ? verdict.admit : !verdict.open;
	if (d->rules.trip != NULL)
		ret->admit = 0;
	ret->failure = error != NULL ? TICK_UNUSABLE : object->failure;
	ret->text = error != NULL ? arena_printf(object->arena, "invalid settings: %s", error) :
				    object->text;
	ret->call_settings = call_settings_merge(object->arena, object->spec, settings, NULL);
}

static bool
opens_if_worse(struct circuit_ctx *d)
{
	struct window_stats stats = d->stats;
	struct metric_sums *sums = &stats.sums;
	struct value input;

	sums->errors = MIN(sums->errors * NEARLY_PERCENT / 100, sums->requests);
	sums->slow = MIN(sums->slow * NEARLY_PERCENT / 100, sums->requests);
	if (sums->errors + sums->slow == 0)
		return false;
	input = input_circuit(&d->object, &stats, d->streak, &d->breaker);
	return breaker_rules_vote(&d->rules, VERDICT_DEFAULT, input) ||
	    breaker_rules_vote(&d->rules, VERDICT_RULE, input);
}

void
pipeline_preview_circuit(const struct tick *tick, struct value row, struct arena *arena,
    struct pipeline_circuit_preview *ret)
{
	struct circuit_ctx d = { .breaker.state = ROW_CLOSED };
	struct tick_result result;
	struct row_circuit circuit;

	*ret = (struct pipeline_circuit_preview){
		.failure = TICK_BAD_SPEC, .text = "", .admit = 1
	};
	row_circuit_read(row, &circuit);
	row = ROW_WRITE(arena, circuit, .key = value_string(circuit.key), .revision = value_int(1),
	    .version = value_int((int64_t)tick->active.version), .spec = circuit.spec.raw);
	row_circuit_read(row, &circuit);
	if (!object_init_circuit(&d.object, tick, &circuit, arena))
		return;
	d.metric_key = d.object.key;
	object_breaker_settings(&d.object, &d.settings);
	circuit_window_read(&d);
	circuit_read_streak(&d);
	preview_policy(&d, ret);
	ret->nearly_opens = ret->admit >= 1 && opens_if_worse(&d);
	ret->settings = d.settings;
	ret->stats = d.stats;
	object_fini(&d.object);
	if (ret->admit >= 1 && d.stats.sums.errors + d.stats.sums.slow == 0 &&
	    circuit.spec.scope != ROW_ZONE)
		return;
	pipeline_circuit(tick, row, arena, &result);
	ret->rules = result.rules;
	ret->opens = result.state != ROW_CLOSED;
}
