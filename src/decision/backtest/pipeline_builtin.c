/* The `regent.pipeline` builtin, which lets Rego tests run a policy through the
 * scaling guards. The test supplies the inputs; everything after that is
 * production code. */
#include "decision/pipeline/series.h"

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
	return str_from_c(arena_printf(s->results, SCOPE_FMT "/%s/test", SCOPE_ARG(scope),
	    s->kind == ROW_CIRCUIT ? "circuit" : "deployment"));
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

static enum err
series_run(struct series *s, const struct policy *outer, const struct rego_host_call *call,
    struct value *ret)
{
	struct value list = call->args[1], *results;
	uint32_t i;
	enum err e;

	if (list.len > PIPELINE_SERIES_MAX)
		return err_set(s->diag, ERR_LIMIT, "the series has %u ticks; the limit is %d",
		    list.len, PIPELINE_SERIES_MAX);
	e = series_begin(s, outer, call->args[0]);
	results = arena_array(s->results, list.len, sizeof(*results));
	for (i = 0; e == OK && i < list.len; i++) {
		if (!call->spend(call, SERIES_FUEL + s->fuel))
			return err_set(s->diag, ERR_LIMIT,
			    "the test exceeded its evaluation limits");
		s->fuel = 0;
		e = series_tick(s, i, list.items[i], &results[i]);
	}
	if (e == OK)
		*ret = value_array(results, list.len);
	return e;
}

static enum err
run(void *ctx, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	const struct pipeline_tester *tester = ctx;
	struct series s = {
		.results = call->arena, .layer = *tester->layer, .arena = arena_new(), .diag = diag
	};
	enum err e;

	s.layer.info.data = call->data;
	s.tick = tick_init(NULL, 0, 0, NULL);
	s.tick.cancel = call->cancel;
	s.tick.fuel_used = &s.fuel;
	e = series_run(&s, tester->outer, call, ret);
	if (s.owns_queries)
		layer_free_queries(&s.layer);
	layer_free_settings(&s.layer);
	arena_free(s.arena);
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
