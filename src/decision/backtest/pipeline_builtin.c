/* The `regent.pipeline` builtin, which lets Rego tests run a policy through the
 * scaling guards. The test supplies the inputs; everything after that is
 * production code. */
#include "decision/pipeline/series.h"

struct pipeline_tester {
	struct policy policy; /* Has no data document. */
	char *scaling, *circuit; /* Paths of the entry point packages. */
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
	enum err e = entry_path(arena, s->policy.rego, s->kind_name, entry, &path, s->diag);

	if (e != OK || path == NULL)
		return e;
	memset(s->policy.queries, 0, sizeof(s->policy.queries));
	s->owns_queries = true;
	return policy_prepare(&s->policy, path, path, &errors) == OK ?
	    OK :
	    err_set(s->diag, ERR_INVAL, "%s.entry: cannot compile a query for %s", s->kind_name,
		path);
}

/* Initializes the row of an object that has no decision yet. */
static enum err
row_begin(struct series *s, const struct row_test_scenario *scenario, struct value spec)
{
	row_circuit_read(VALUE_UNDEF, &s->circuit);
	row_target_read(VALUE_UNDEF, &s->target);
	row_circuit_spec_read(spec, &s->circuit.spec);
	row_target_spec_read(spec, &s->target.spec);
	s->circuit.key = scenario->key.len != 0 ? scenario->key : STR("test/test/circuit/test");
	s->target.key = scenario->key.len != 0 ? scenario->key : STR("test/test/deployment/test");
	if (s->kind == ROW_CIRCUIT)
		return series_circuit_begin(s);
	s->desired = clamp_replicas(scenario->desired != UINT64_MAX ? scenario->desired :
		scenario->replicas != UINT64_MAX		    ? scenario->replicas :
								      scenario->min);
	return OK;
}

static enum err
series_begin(struct series *s, struct value target)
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
		e = policy_read_settings(&s->policy, &cause);
	if (e != OK)
		return err_set(s->diag, e, "%s: %s", s->kind_name, cause.text);
	e = entry_read(s, scenario.entry);
	return e == OK ? row_begin(s, &scenario, target) : e;
}

static enum err
series_run(struct series *s, const struct rego_host_call *call, struct value *ret)
{
	struct value list = call->args[1], *results;
	uint32_t i;
	enum err e;

	if (list.len > PIPELINE_SERIES_MAX)
		return err_set(s->diag, ERR_LIMIT, "the series has %u ticks; the limit is %d",
		    list.len, PIPELINE_SERIES_MAX);
	e = series_begin(s, call->args[0]);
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
		.results = call->arena, .policy = tester->policy, .arena = arena_new(), .diag = diag
	};
	enum err e;

	s.policy.data = call->data;
	s.tick = tick_init(NULL, 0, 0,
	    &(struct policy_active){ .policy = &s.policy, .activation = 1 });
	s.tick.cancel = call->cancel;
	s.tick.fuel_used = &s.fuel;
	e = series_run(&s, call, ret);
	if (s.owns_queries)
		policy_queries_free(&s.policy);
	policy_free_settings(&s.policy);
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
	tester->policy.rego = policy;
	tester->host = (struct rego_host){ .pipeline = run, .ctx = tester };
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
	mem_free(tester);
}

const struct rego_host *
pipeline_tester_host(const struct pipeline_tester *tester)
{
	return &tester->host;
}
