/* The `regent.pipeline` builtin, which lets Rego tests run a policy through the
 * scaling guards. The test supplies the inputs; everything after that is
 * production code. */
#include "decision/budget/division.h"
#include "decision/pipeline/series.h"

enum { TARGETS_MAX = 100 }; /* In one call. */

struct pipeline_tester {
	struct layer *layer; /* Has no data document. */
	const struct policy *outer; /* May be NULL. */
	struct rego_host host;
};

/* Running the series */

/* Parses the `kind` of the builtin's first argument. */
static enum err
kind_read(struct series *s, struct value kind)
{
	int index = ROW_TARGET;
	bool known = kind.tag == VALUE_STRING &&
	    row_enum_parse(ROW_ENUM_object, value_str(kind), &index);

	s->kind = (enum row_object)index;
	s->kind_name = row_enum_name(ROW_ENUM_object, index);
	return !value_defined(kind) || known ?
	    OK :
	    err_set(s->diag, ERR_INVAL, "target.kind: expected \"target\" or \"circuit\"");
}

/* Sets *path to the package that `entry` names, if it is defined. */
static enum err
entry_path(struct arena *arena, struct rego_policy *rego, const char *kind_name, struct value entry,
    const char **path, struct diag *diag)
{
	const char *named;

	if (!value_defined(entry))
		return OK;
	if (entry.tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL, "%s.entry: expected a package path", kind_name);
	named = arena_printf(arena, "data." STR_FMT, STR_ARG(value_str(entry)));
	if (!rego_policy_has_path(rego, named))
		return err_set(diag, ERR_INVAL, "%s.entry: package %s does not exist", kind_name,
		    named);
	*path = named;
	return OK;
}

static enum err
entry_read(struct series *s, struct value entry)
{
	struct arena *arena = s->results;
	struct rego_errors errors = { .arena = arena };
	const char *path = NULL;
	enum err e = entry_path(arena, s->layer.info.rego, s->kind_name, entry, &path, s->diag);

	if (e != OK || path == NULL)
		return e;
	memset(s->layer.queries, 0, sizeof(s->layer.queries));
	s->owns_queries = true;
	return layer_prepare(&s->layer, path, path, &errors) == OK ?
	    OK :
	    err_set(s->diag, ERR_INVAL, "%s.entry: cannot compile a query for %s", s->kind_name,
		path);
}

/* Returns the key of the tested object. By default, it lies in the scope of the bundle. */
static struct str
object_key(const struct series *s, const struct row_test_scenario *scenario)
{
	struct scope scope = s->layer.info.scope;

	if (scenario->key.len != 0)
		return scenario->key;
	if (scope.region.len == 0 || scope_level(scope) == LEVEL_GLOBAL)
		scope.region = STR("test");
	if (scope.namespace.len == 0)
		scope.namespace = STR("test");
	return str_from_c(arena_printf(s->results, SCOPE_FMT "/%s/test%.0u", SCOPE_ARG(scope),
	    s->kind == ROW_CIRCUIT ? "circuit" : "deployment", s->number));
}

/* Puts the tested bundle under the outer layers, unless the object is not in its scope. A team
 * could otherwise find out what the outer rules do for other teams. */
static void
choose_policy(struct series *s, const struct policy *outer, struct str key)
{
	struct scope scope = s->layer.info.scope;
	struct layer *layers[SCOPE_LEVELS] = { NULL };
	struct policy *policy;

	s->has_outer_layers = outer != NULL && scope_contains(scope, scope_parse(key));
	if (s->has_outer_layers)
		for (int level = (int)scope_level(scope) + 1; level < SCOPE_LEVELS; level++)
			layers[level] = outer->layers[level];
	layers[scope_level(scope)] = &s->layer;
	policy = policy_combine(s->results, layers);
	if (s->owns_queries)
		policy->scaling = policy->circuit = &s->layer;
	s->tick.active = (struct policy_active){ .policy = policy, .activation = 1 };
}

/* Initializes the row of an object that has no decision yet. */
static enum err
row_begin(struct series *s, const struct row_test_scenario *scenario, struct value spec)
{
	row_circuit_read(VALUE_UNDEF, &s->circuit);
	row_target_read(VALUE_UNDEF, &s->target);
	row_circuit_spec_read(spec, &s->circuit.spec);
	row_target_spec_read(spec, &s->target.spec);
	s->circuit.key = s->target.key = object_key(s, scenario);
	if (s->kind == ROW_CIRCUIT)
		return series_circuit_begin(s);
	s->desired = clamp_replicas(scenario->desired != UINT64_MAX ? scenario->desired :
		scenario->replicas != UINT64_MAX		    ? scenario->replicas :
								      scenario->min);
	return OK;
}

static enum err
series_begin(struct series *s, const struct policy *outer, struct value target)
{
	struct row_test_scenario scenario;
	struct diag cause = { 0 };
	enum err e;

	row_test_scenario_read(target, &scenario);
	e = kind_read(s, scenario.kind);
	if (e != OK)
		return e;
	e = policy_check_test_spec(s->results, s->kind, target, &cause);
	if (e == OK)
		e = layer_read_settings(&s->layer, &cause);
	if (e != OK)
		return err_set(s->diag, e, "%s: %s", s->kind_name, cause.text);
	e = entry_read(s, scenario.entry);
	if (e != OK)
		return e;
	choose_policy(s, outer, object_key(s, &scenario));
	return row_begin(s, &scenario, target);
}

/* Runs tick `i` of one object, and charges the test for it. */
static enum err
run_tick(struct series *s, const struct rego_host_call *call, uint32_t i, struct value step,
    struct value *ret)
{
	if (!call->spend(call, SERIES_FUEL + s->fuel))
		return err_set(s->diag, ERR_LIMIT, "the test exceeded its evaluation limits");
	s->fuel = 0;
	s->tick.fuel_used = &s->fuel;
	return series_tick(s, i, step, ret);
}

/* Returns the step of target `k`. An `input` that is an array has one item for each target. */
static struct value
step_of_target(struct arena *arena, struct value step, size_t k)
{
	struct value inputs = wire_get(step, "input");

	return inputs.tag != VALUE_ARRAY ?
	    step :
	    value_object_with(arena, step, value_string_c("input"), inputs.items[k]);
}

/* Runs tick `i` of `n` targets as the evaluator does: a trial finds their claims, and the real tick
 * then has their allowances. */
static enum err
run_shared_tick(struct series *all, uint32_t n, const struct rego_host_call *call, uint32_t i,
    struct value *ret)
{
	struct budget_division division = { .arena = call->arena };
	struct budget_member **members = arena_array(call->arena, n, sizeof(*members));
	struct value *results = arena_array(call->arena, n, sizeof(*results));
	const struct value step = call->args[1].items[i], inputs = wire_get(step, "input");
	enum err e = OK;

	if (inputs.tag == VALUE_ARRAY && inputs.len != n)
		return series_fail(all, i, ".input: expected one input for each target");
	for (uint32_t k = 0; e == OK && k < n; k++) {
		struct series trial = all[k];

		trial.tick.allowance.known = false;
		e = run_tick(&trial, call, i, step_of_target(call->arena, step, k), &results[k]);
		all[k].fuel = trial.fuel;
		members[k] = budget_division_add(&division, trial.target.key, &trial.claim);
	}
	if (e == OK)
		budget_division_run(&division);
	for (uint32_t k = 0; e == OK && k < n; k++) {
		all[k].tick.allowance = members[k] != NULL ?
		    members[k]->allowance :
		    (struct row_allowance){ .known = false };
		e = run_tick(&all[k], call, i, step_of_target(call->arena, step, k), &results[k]);
	}
	*ret = value_array(results, n);
	return e;
}

static enum err
run_series(struct series *all, uint32_t n, const struct policy *outer,
    const struct rego_host_call *call, struct value *ret)
{
	const struct value targets = call->args[0], steps = call->args[1];
	const bool is_list = targets.tag == VALUE_ARRAY;
	struct value *results = arena_array(call->arena, steps.len, sizeof(*results));
	enum err e = OK;

	for (uint32_t k = 0; e == OK && k < n; k++) {
		all[k].number = is_list ? k + 1 : 0;
		e = series_begin(&all[k], outer, is_list ? targets.items[k] : targets);
		if (e == OK && is_list && all[k].kind != ROW_TARGET)
			e = err_set(all->diag, ERR_INVAL,
			    "target[%u]: a list can only have targets", k);
		for (uint32_t j = 0; e == OK && j < k; j++)
			if (str_eq(all[j].target.key, all[k].target.key))
				e = err_set(all->diag, ERR_INVAL,
				    "target[%u]: its key is that of target[%u]", k, j);
	}
	for (uint32_t i = 0; e == OK && i < steps.len; i++)
		e = is_list ? run_shared_tick(all, n, call, i, &results[i]) :
			      run_tick(all, call, i, steps.items[i], &results[i]);
	if (e == OK)
		*ret = value_array(results, steps.len);
	return e;
}

static enum err
run(void *ctx, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	const struct pipeline_tester *tester = ctx;
	const uint32_t n = call->args[0].tag == VALUE_ARRAY ? call->args[0].len : 1;
	struct arena *scratch;
	struct series *all;
	enum err e;

	if (n == 0 || n > TARGETS_MAX)
		return err_set(diag, ERR_LIMIT, "the list has %u targets; it needs 1 to %d", n,
		    TARGETS_MAX);
	if (call->args[1].len > PIPELINE_SERIES_MAX)
		return err_set(diag, ERR_LIMIT, "the series has %u ticks; the limit is %d",
		    call->args[1].len, PIPELINE_SERIES_MAX);
	scratch = arena_new();
	all = mem_alloc(n * sizeof(*all));
	for (struct series *s = all; s < all + n; s++) {
		*s = (struct series){ .results = call->arena,
			.layer = *tester->layer,
			.arena = scratch,
			.diag = diag };
		s->layer.info.data = call->data;
		s->tick = tick_init(NULL, 0, 0, NULL);
		s->tick.cancel = call->cancel;
	}
	e = run_series(all, n, tester->outer, call, ret);
	for (struct series *s = all; s < all + n; s++) {
		if (s->owns_queries)
			layer_free_queries(&s->layer);
		layer_free_settings(&s->layer);
	}
	mem_free(all);
	arena_free(scratch);
	return e;
}

/* Host interface */

enum err
pipeline_tester_new(struct rego_policy *policy, const char *scaling, const char *circuit,
    struct pipeline_tester **ret, struct rego_errors *errors)
{
	struct pipeline_tester *tester = mem_zalloc(sizeof(*tester));
	enum err e;

	rego_policy_ref(policy);
	tester->layer = layer_new(NULL);
	tester->layer->info.rego = policy;
	tester->host = (struct rego_host){ .pipeline = run, .ctx = tester };
	e = layer_prepare(tester->layer, scaling, circuit, errors);
	if (e == OK)
		*ret = tester;
	else
		pipeline_tester_free(tester);
	return e;
}

void
pipeline_tester_set_outer(struct pipeline_tester *tester, struct scope scope,
    const struct policy *outer)
{
	tester->layer->info.scope = scope_copy(tester->layer->arena, scope);
	tester->outer = outer;
}

void
pipeline_tester_free(struct pipeline_tester *tester)
{
	if (tester == NULL)
		return;
	layer_unref(tester->layer);
	mem_free(tester);
}

const struct rego_host *
pipeline_tester_host(const struct pipeline_tester *tester)
{
	return &tester->host;
}
