/* The `regent.pipeline` builtin, which lets Rego tests run a policy through the
 * scaling guards. The test supplies the inputs; everything after that is
 * production code. */
#include "decision/backtest/pipeline_builtin.h"

enum {
	SERIES_FUEL = 1000, /* Fuel charged per tick, besides the policy's own. */
};

struct pipeline_tester {
	struct pipeline_policy policy; /* Has no data document. */
	char *scaling, *circuit; /* Paths of the entry point packages. */
	struct rego_host host;
};

/* Parsing one tick's input */

static enum err
time_read(struct series *s, uint32_t i, struct value v)
{
	int64_t now, before = s->tick.tick_ns;

	if (v.tag == VALUE_STRING ? !clock_parse_rfc3339(value_str(v), &now) :
	    !value_is_number(v) || !value_to_int64(v, &now))
		return series_fail(s, i, ".time: expected an RFC 3339 "
		    "timestamp or nanoseconds");
	if (now <= 0 || (i > 0 && now <= before))
		return series_fail(s, i, ".time: must be later than the "
		    "previous tick");
	s->tick.tick_ns = now;
	/* The first tick has no predecessor, so it uses the production interval. */
	s->tick.period_ns = i > 0 ? now - before : NS_PER_S *
	    (s->kind == ROW_CIRCUIT ? PIPELINE_CIRCUIT_S : PIPELINE_SCALE_S);
	return OK;
}

static void
evidence_read(struct target_ctx *d)
{
	const struct row_window *window = &d->parsed.window;
	struct decision_evidence *evidence = &d->in.evidence;

	evidence->warm = true;
	evidence->samples = window->samples == UINT64_MAX ? SERIES_SAMPLES :
	    window->samples;
	evidence->coverage = value_is_number(window->coverage) ?
	    value_to_double(window->coverage) : 1;
	evidence->agents_now = evidence->coverage > 0;
}

/* Derives the current request rate, and the highest rate of the last minute,
 * for the traffic drop guard. */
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
		evidence->rate_before = MAX(evidence->rate_before,
		    s->rates[i].rate);
	evidence->rate =
	    value_to_double(value_is_number(short_window.request_rate) ?
		    short_window.request_rate :
		    long_window.request_rate);
	if (n == SERIES_RATES_MAX)
		memmove(s->rates, s->rates + 1, --n * sizeof(*s->rates));
	s->rates[n] = (struct series_rate){ now,
		value_to_double(long_window.request_rate) };
	s->n_rates = n + 1;
}

/* Sets when the observed count was reached. Replicas that appeared at once
 * count as already measured; delayed replicas count as new. */
static void
since_read(struct series *s, struct target_ctx *d)
{
	bool converging = d->in.observed_known &&
	    d->in.observed != d->in.desired;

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
		d->in.freeze_in = d->in.freeze_out = arena_printf(arena,
		    "circuit " STR_FMT " is open", STR_ARG(value_str(name)));
		return;
	}
}

/* Parses a replica count. Returns SCALE_REPLICAS_MAX if it is invalid. */
static uint32_t
replicas_read(struct value v)
{
	int64_t n;

	return value_is_number(v) && value_to_int64(v, &n) && n >= 0 ?
	    clamp_replicas((uint64_t)n) : SCALE_REPLICAS_MAX;
}

static enum err
input_read(struct series *s, uint32_t i, struct target_ctx *d,
    struct value input)
{
	const struct object *object = &d->object;
	struct scale_input *in = &d->in;

	d->input = input_with_defaults(s->arena, input, OBJECT(s->arena,
	    { "region", value_string(object->region) },
	    { "namespace", value_string(object->namespace) },
	    { "kind", value_string(object->kind) },
	    { "deployment", value_string(object->name) },
	    { "time", time_value(s->arena, s->tick.tick_ns) },
	    { "history", history_value(s->arena, &s->memory) },
	    { "metrics", value_object_from(NULL, 0) },
	    { "spec", spec_value(s->arena, &s->target.spec, &d->settings) },
	    { "current_replicas", value_int(s->desired) }));
	target_note_missing_agents(d);
	in->observed_known = value_defined(d->parsed.current_replicas);
	in->observed = replicas_read(d->parsed.current_replicas);
	if (in->observed_known && in->observed >= SCALE_REPLICAS_MAX)
		return series_fail(s, i, ".input.current_replicas: expected a "
		    "replica count or null");
	in->ready_known = in->observed_known &&
	    value_defined(d->parsed.ready_replicas);
	in->ready = replicas_read(d->parsed.ready_replicas);
	if (in->ready_known && in->ready > in->observed)
		return series_fail(s, i, ".input.ready_replicas: expected a "
		    "count of at most current_replicas");
	evidence_read(d);
	rates_read(s, d);
	since_read(s, d);
	circuits_read(d);
	return OK;
}

/* Running one tick */

static struct value
build_result(struct series *s, const struct target_ctx *d,
    const struct scale_decision *decision)
{
	struct arena *arena = s->call->arena;
	const char **trace = arena_array(arena, decision->n_trace,
	    sizeof(*trace));
	size_t i;

	for (i = 0; i < decision->n_trace; i++)
		trace[i] = arena_strdup(arena, decision->trace[i]);
	return OBJECT(arena,
	    { "proposed", d->in.proposal.outcome == POLICY_DEFINED ?
	    value_int(decision->raw) : VALUE_NIL },
	    { "desired", value_int(decision->desired) },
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
	e = input_read(s, i, &d, input);
	if (e == OK) {
		target_decide(&d, &decision);
		*ret = build_result(s, &d, &decision);
		s->desired = decision.desired;
	}
	object_fini(&d.object);
	return e;
}

static enum err
tick_run(struct series *s, uint32_t i, struct value entry, struct value *ret)
{
	struct row_test_step step;
	enum err e;

	if (entry.tag != VALUE_OBJECT)
		return series_fail(s, i, ": expected an object");
	row_test_step_read(entry, &step);
	e = time_read(s, i, step.time);
	if (e != OK)
		return e;
	if (step.input.tag != VALUE_OBJECT)
		return series_fail(s, i, ".input: expected an object");
	arena_reset(s->arena);
	return s->kind == ROW_CIRCUIT ? series_circuit_tick(s, i, &step, ret) :
	    target_tick(s, i, step.input, ret);
}

/* Running the series */

/* Returns the object without the keys that are not part of a spec. */
static struct value
extract_spec(struct arena *arena, struct value object)
{
	static const char *const others[] = { "kind", "key", "desired",
		"entry" };
	struct value_pair *pairs = arena_array(arena, object.len,
	    sizeof(*pairs));
	uint32_t i, n = 0;
	size_t k;

	for (i = 0; i < object.len; i++) {
		struct value key = object.pairs[i].key;

		for (k = 0; k < ARRAY_LEN(others); k++)
			if (key.tag != VALUE_STRING ||
			    str_eq_c(value_str(key), others[k]))
				break;
		if (k == ARRAY_LEN(others))
			pairs[n++] = object.pairs[i];
	}
	return value_object_from(pairs, n);
}

/* Parses the `kind` of the builtin's first argument. */
static enum err
kind_read(struct series *s, struct value kind)
{
	int index = ROW_TARGET;
	bool known = kind.tag == VALUE_STRING &&
	    row_enum_parse(ROW_ENUM_object, value_str(kind), &index);

	s->kind = (enum row_object)index;
	s->kind_name = row_enum_name(ROW_ENUM_object, index);
	return !value_defined(kind) || known ? OK : err_set(s->diag, ERR_INVAL,
	    "target.kind: expected \"target\" or \"circuit\"");
}

/* Sets *path to the package that `entry` names, if it is defined. */
static enum err
entry_path(struct arena *arena, struct rego_policy *rego, const char *kind_name,
    struct value entry, const char **path, struct diag *diag)
{
	const char *named;

	if (!value_defined(entry))
		return OK;
	if (entry.tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL,
		    "%s.entry: expected a package path", kind_name);
	named = arena_printf(arena, "data." STR_FMT, STR_ARG(value_str(entry)));
	if (!rego_policy_has_path(rego, named))
		return err_set(diag, ERR_INVAL, "%s.entry: package %s does not "
		    "exist",
		    kind_name, named);
	*path = named;
	return OK;
}

static enum err
entry_read(struct series *s, struct value entry)
{
	struct arena *arena = s->call->arena;
	struct rego_errors errors = { .arena = arena };
	const char *path = NULL;
	enum err e = entry_path(arena, s->policy.rego, s->kind_name, entry, &path,
	    s->diag);

	if (e != OK || path == NULL)
		return e;
	memset(s->policy.queries, 0, sizeof(s->policy.queries));
	s->owns_queries = true;
	return policy_prepare(&s->policy, path, path, &errors) == OK ? OK :
	    err_set(s->diag, ERR_INVAL, "%s.entry: cannot compile a query for %s",
	    s->kind_name, path);
}

/* Initializes the row of an object that has no decision yet. */
static enum err
row_begin(struct series *s, const struct row_test_scenario *scenario,
    struct value spec)
{
	row_circuit_read(VALUE_UNDEF, &s->circuit);
	row_target_read(VALUE_UNDEF, &s->target);
	row_circuit_spec_read(spec, &s->circuit.spec);
	row_target_spec_read(spec, &s->target.spec);
	s->circuit.key = scenario->key.len != 0 ? scenario->key :
	    STR("test/test/circuit/test");
	s->target.key = scenario->key.len != 0 ? scenario->key :
	    STR("test/test/deployment/test");
	if (s->kind == ROW_CIRCUIT)
		return series_circuit_begin(s);
	s->desired = clamp_replicas(scenario->desired != UINT64_MAX ?
	    scenario->desired : scenario->replicas != UINT64_MAX ?
	    scenario->replicas : scenario->min);
	return OK;
}

static enum err
series_begin(struct series *s, struct value target)
{
	struct value spec = extract_spec(s->call->arena, target);
	struct row_test_scenario scenario;
	struct diag cause = { 0 };
	enum err e;

	row_test_scenario_read(target, &scenario);
	e = kind_read(s, scenario.kind);
	if (e != OK)
		return e;
	e = pipeline_check_spec(s->kind, spec, &cause);
	if (e == OK)
		e = policy_read_settings(&s->policy, &cause);
	if (e != OK)
		return err_set(s->diag, e, "%s: %s", s->kind_name, cause.text);
	e = entry_read(s, scenario.entry);
	return e == OK ? row_begin(s, &scenario, spec) : e;
}

static enum err
series_run(struct series *s, struct value *ret)
{
	struct value list = s->call->args[1], *results;
	uint32_t i;
	enum err e;

	if (list.len > PIPELINE_SERIES_MAX)
		return err_set(s->diag, ERR_LIMIT, "the series has %u ticks; "
		    "the limit is %d",
		    list.len, PIPELINE_SERIES_MAX);
	e = series_begin(s, s->call->args[0]);
	results = arena_array(s->call->arena, list.len, sizeof(*results));
	for (i = 0; e == OK && i < list.len; i++) {
		if (!s->call->spend(s->call, SERIES_FUEL + s->fuel))
			return err_set(s->diag, ERR_LIMIT,
			    "the test exceeded its evaluation limits");
		s->fuel = 0;
		e = tick_run(s, i, list.items[i], &results[i]);
	}
	if (e == OK)
		*ret = value_array(results, list.len);
	return e;
}

static enum err
run(void *ctx, const struct rego_host_call *call, struct value *ret,
    struct diag *diag)
{
	const struct pipeline_tester *tester = ctx;
	struct series s = { .call = call, .policy = tester->policy,
		.arena = arena_new(), .diag = diag };
	enum err e;

	s.policy.data = call->data;
	s.tick = pipeline_tick_init(NULL, 0, 0,
	    &(struct pipeline_active){ .policy = &s.policy, .activation = 1 });
	s.tick.cancel = call->cancel;
	s.tick.fuel_used = &s.fuel;
	e = series_run(&s, ret);
	if (s.owns_queries)
		policy_queries_free(&s.policy);
	policy_free_settings(&s.policy);
	arena_free(s.arena);
	return e;
}

/* Host interface */

enum err
pipeline_tester_new(struct rego_policy *policy, const char *scaling,
    const char *circuit, struct pipeline_tester **ret, struct rego_errors *errors)
{
	struct pipeline_tester *tester = mem_zalloc(sizeof(*tester));
	enum err e;

	rego_policy_ref(policy);
	tester->policy.rego = policy;
	tester->host = (struct rego_host){ .pipeline = run, .ctx = tester };
	tester->scaling = mem_memdup0(scaling, strlen(scaling));
	tester->circuit = mem_memdup0(circuit, strlen(circuit));
	e = policy_prepare(&tester->policy, scaling, circuit, errors);
	if (e == OK)
		*ret = tester;
	else
		pipeline_tester_free(tester);
	return e;
}

void
pipeline_tester_free(struct pipeline_tester *tester)
{
	if (tester == NULL)
		return;
	policy_queries_free(&tester->policy);
	rego_policy_unref(tester->policy.rego);
	mem_free(tester->scaling);
	mem_free(tester->circuit);
	mem_free(tester);
}

enum err
pipeline_tester_policy(const struct pipeline_tester *tester,
    const struct rego_host_call *call, struct value target,
    struct value circuit, struct pipeline_policy **ret, struct diag *diag)
{
	struct pipeline_policy *policy = mem_zalloc(sizeof(*policy));
	struct rego_errors errors = { .arena = call->arena };
	const char *scaling_path = tester->scaling, *circuit_path = tester->circuit;
	struct row_test_scenario scenario;
	enum err e;

	rego_policy_ref(tester->policy.rego);
	policy->rego = tester->policy.rego;
	policy->data = call->data;
	row_test_scenario_read(target, &scenario);
	e = entry_path(call->arena, policy->rego, "target", scenario.entry,
	    &scaling_path, diag);
	row_test_scenario_read(circuit, &scenario);
	if (e == OK)
		e = entry_path(call->arena, policy->rego, "circuit",
		    scenario.entry, &circuit_path, diag);
	if (e == OK)
		e = pipeline_check_rules(policy->rego, scaling_path,
		    circuit_path, diag);
	if (e == OK)
		e = policy_read_settings(policy, diag);
	if (e == OK &&
	    policy_prepare(policy, scaling_path, circuit_path, &errors) != OK)
		e = err_set(diag, ERR_INVAL, "cannot compile queries for %s and %s",
		    scaling_path, circuit_path);
	if (e == OK)
		*ret = policy;
	else
		pipeline_policy_free(policy);
	return e;
}

const struct rego_host *
pipeline_tester_host(const struct pipeline_tester *tester)
{
	return &tester->host;
}
