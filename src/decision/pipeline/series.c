/* Runs a policy and the scaling guards over a series of given inputs. Everything after
 * the input is production code. */
#include "decision/pipeline/series.h"

#include "base/typo_suggest.h"
#include "decision/budget/member.h"
#include "decision/evidence/unreported_load.h"
#include "decision/limits/limits.h"

/* Parsing one tick's input */

enum err
series_check_keys(const struct series *s, uint32_t i, struct value object, const char *where,
    const char *const *names)
{
	if (object.tag != VALUE_OBJECT)
		return series_fail(s, i, arena_printf(s->arena, "%s: expected an object", where));
	for (uint32_t k = 0; k < object.len; k++) {
		struct value key = object.pairs[k].key;
		const char *const *name = names;
		struct diag cause = { 0 };
		struct nearest nearest;

		nearest_init(&nearest, key.tag == VALUE_STRING ? value_str(key) : STR("?"));
		for (; *name != NULL && !str_eq_c(nearest.name, *name); name++)
			nearest_try(&nearest, str_from_c(*name));
		if (*name != NULL)
			continue;
		(void)nearest_fail(&nearest, "key", &cause);
		return series_fail(s, i, arena_printf(s->arena, "%s: %s", where, cause.text));
	}
	return OK;
}

static enum err
time_read(struct series *s, uint32_t i, struct value v)
{
	int64_t now, before = s->tick.tick_ns;

	if (v.tag == VALUE_STRING ? !clock_parse_rfc3339(value_str(v), &now) :
				    !value_is_number(v) || !value_to_int64(v, &now))
		return series_fail(s, i, ".time: expected an RFC 3339 timestamp or nanoseconds");
	if (now <= 0 || (i > 0 && now <= before))
		return series_fail(s, i, ".time: must be later than the previous tick");
	s->tick.tick_ns = now;
	/* The first tick has no predecessor, so it uses the production interval. */
	s->tick.period_ns = i > 0 ?
	    now - before :
	    NS_PER_S * (s->kind == ROW_CIRCUIT ? TICK_CIRCUIT_S : TICK_SCALE_S);
	return OK;
}

static void
evidence_read(struct target_ctx *d)
{
	const struct row_window *window = &d->parsed.window;
	struct decision_evidence *evidence = &d->in.evidence;

	evidence->warm = true;
	evidence->samples = window->samples == UINT64_MAX ? SERIES_SAMPLES : window->samples;
	evidence->coverage = value_is_number(window->coverage) ? value_to_double(window->coverage) :
								 1;
	evidence->agents_now = evidence->coverage > 0;
}

/* Derives the current request rate, and the highest rate of the last minute,
 * for the cooldown guard. */
static void
rates_read(struct series *s, struct target_ctx *d)
{
	struct row_metrics long_window, short_window;
	struct row_input last;
	struct decision_evidence *evidence = &d->in.evidence;
	int64_t now = s->tick.tick_ns;
	unsigned i, n = 0;

	for (i = 0; i < s->n_rates; i++)
		if (s->rates[i].tick_ns >= now - 60 * NS_PER_S)
			s->rates[n++] = s->rates[i];
	s->n_rates = n;
	row_metrics_read(d->parsed.metrics, &long_window);
	row_input_read(d->parsed.window.recent, &last);
	row_metrics_read(last.metrics, &short_window);
	if (!value_is_number(long_window.request_rate))
		return;
	for (i = 0; i < n; i++)
		evidence->rate_before = MAX(evidence->rate_before, s->rates[i].rate);
	evidence->rate = value_to_double(value_is_number(short_window.request_rate) ?
		short_window.request_rate :
		long_window.request_rate);
	d->is_idle = evidence->rate == 0;
	if (n == SERIES_RATES_MAX)
		memmove(s->rates, s->rates + 1, --n * sizeof(*s->rates));
	s->rates[n] = (struct series_rate){ now, value_to_double(long_window.request_rate) };
	s->n_rates = n + 1;
}

/* Sets when the observed count was reached. Replicas that appeared at once
 * count as already measured; delayed replicas count as new. */
static void
since_read(struct series *s, struct target_ctx *d)
{
	bool converging = d->in.observed_known && d->in.observed != d->in.desired;

	if (s->converging && !converging)
		s->since_ns = s->tick.tick_ns;
	s->converging = converging;
	d->in.observed_since_ns = s->since_ns;
}

/* Treats every circuit in the input as a dependency of the target. */
static void
circuits_read(struct target_ctx *d)
{
	struct value circuits = d->parsed.circuits;
	struct arena *arena = d->object.arena;
	uint32_t i;

	for (i = 0; circuits.tag == VALUE_OBJECT && i < circuits.len; i++) {
		struct value name = circuits.pairs[i].key;
		struct row_status status; /* Only its state is used. */

		row_status_read(circuits.pairs[i].val, &status);
		if (name.tag != VALUE_STRING || status.state.len == 0 ||
		    str_eq_c(status.state, "closed"))
			continue;
		d->in.freeze_in = arena_printf(arena, "circuit " STR_FMT " is open",
		    STR_ARG(value_str(name)));
		return;
	}
}

/* Parses a replica count. Returns SCALE_REPLICAS_MAX if it is invalid. */
static uint32_t
replicas_read(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0 ? clamp_replicas((uint64_t)n) :
								       SCALE_REPLICAS_MAX;
}

static enum err
input_read(struct series *s, uint32_t i, struct target_ctx *d, struct value input)
{
	const struct object *object = &d->object;
	struct scale_input *in = &d->in;

	d->input = series_input(s, input,
	    OBJECT(s->arena, { "region", value_string(object->region) },
		{ "namespace", value_string(object->namespace) },
		{ "kind", value_string(object->kind) },
		{ "deployment", value_string(object->name) },
		{ "time", time_value(s->arena, s->tick.tick_ns) },
		{ "history", history_value(s->arena, &s->memory) },
		{ "labels", input_labels(object) }, { "service", row_text(object->service) },
		{ "metrics", value_object_from(NULL, 0) },
		{ "spec", spec_value(s->arena, &s->target.spec, in) },
		{ "current_replicas", value_int(s->desired) }));
	unreported_note_missing_agents(d);
	in->observed_known = value_defined(d->parsed.current_replicas);
	in->observed = replicas_read(d->parsed.current_replicas);
	if (in->observed_known && in->observed >= SCALE_REPLICAS_MAX)
		return series_fail(s, i,
		    ".input.current_replicas: expected a replica count or null");
	in->existing = in->observed_known ? in->observed : 0;
	in->ready_known = in->observed_known && value_defined(d->parsed.ready_replicas);
	in->ready = replicas_read(d->parsed.ready_replicas);
	if (in->ready_known && in->ready > in->observed)
		return series_fail(s, i,
		    ".input.ready_replicas: expected a count of at most current_replicas");
	evidence_read(d);
	rates_read(s, d);
	since_read(s, d);
	circuits_read(d);
	return OK;
}

/* Running one tick */

static struct value
build_result(struct series *s, struct target_ctx *d, const struct scale_decision *decision)
{
	struct arena *arena = s->results;
	const char **trace = arena_array(arena, decision->n_trace, sizeof(*trace));
	size_t i;

	for (i = 0; i < decision->n_trace; i++)
		trace[i] = arena_strdup(arena, decision->trace[i]);
	return OBJECT(arena,
	    { "proposed",
		d->in.proposal.outcome == POLICY_DEFINED ? value_int(decision->raw) : VALUE_NIL },
	    { "desired", value_int(decision->desired) },
	    { "reason", value_string_c(arena_strdup(arena, target_reason(d, decision))) },
	    { "trace", texts_value(arena, trace, decision->n_trace) });
}

static enum err
target_tick(struct series *s, uint32_t i, struct value input, struct value *ret)
{
	struct target_ctx d = { .memory = &s->memory, .input = VALUE_UNDEF };
	struct scale_decision decision;
	enum err e;

	if (!object_init_target(&d.object, &s->tick, &s->target, s->arena))
		return err_set(s->diag, ERR_INVAL, SERIES_BAD_KEY, "target");
	object_scale_settings(&d.object, &d.settings);
	target_begin(&d, s->desired);
	d.before.claim = s->stored_claim;
	e = input_read(s, i, &d, input);
	if (e == OK) {
		target_decide(&d, &decision);
		*ret = build_result(s, &d, &decision);
		s->desired = decision.desired;
		s->claim = budget_claim_copy(s->results, &d.claim);
		s->stored_claim = value_copy(s->results, target_stored_claim(&d, &decision));
	}
	object_fini(&d.object);
	return e;
}

enum err
series_tick(struct series *s, uint32_t i, struct value entry, struct value *ret)
{
	static const char *const names[] = { "time", "input", "agents", "probes", NULL };
	struct row_test_step step;
	enum err e = series_check_keys(s, i, entry, "", names);

	row_test_step_read(entry, &step);
	if (e == OK)
		e = time_read(s, i, step.time);
	if (e != OK)
		return e;
	if (step.input.tag != VALUE_OBJECT)
		return series_fail(s, i, ".input: expected an object");
	arena_reset(s->arena);
	return s->kind == ROW_CIRCUIT ? series_circuit_tick(s, i, &step, ret) :
					target_tick(s, i, step.input, ret);
}
