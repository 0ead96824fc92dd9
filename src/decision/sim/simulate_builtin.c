/* The `regent.simulate` builtin, which lets Rego tests run the policies under
 * test against a simulated service. */
#include "decision/sim/internal.h"

enum {
	TEST_TRIES_MAX = 1000000, /* Total attempts, which bounds the memory used. */
	SECOND_FUEL = 1000, /* Fuel per simulated second, besides the policy's own. */
	TRY_FUEL = 10,
	MINUTE_S = 60,
};

struct simulation {
	const struct rego_host_call *call;
	struct sim_report report;
	/* Summed calls, and the replicas at the minute's end. */
	VEC(struct sim_second) minutes;
	uint64_t tries;
	uint64_t fuel; /* Spent by policies but not yet charged to the test. */
};

static void
on_decision(void *ctx, const struct sim_decision *decision)
{
	sim_report_add(&((struct simulation *)ctx)->report, decision);
}

static void
on_second(void *ctx, int64_t at_s, const struct sim_second *second, const char *note)
{
	struct simulation *s = ctx;
	struct sim_second sum = *second, *last;

	UNUSED(note);
	if (at_s % MINUTE_S == 0) {
		avec_push(s->report.arena, &s->minutes, sum);
		return;
	}
	last = &s->minutes.items[s->minutes.n - 1];
	sum.calls += last->calls;
	sum.good += last->good;
	sum.denied += last->denied;
	*last = sum;
}

/* Charges the test's fuel and enforces its limits. */
static enum err
check_limits(void *ctx, const struct sim_second *second, struct diag *diag)
{
	struct simulation *s = ctx;
	uint64_t tries = (uint64_t)second->sent + second->denied;
	uint64_t fuel = SECOND_FUEL + TRY_FUEL * tries + s->fuel;

	s->tries += tries;
	s->fuel = 0;
	if (s->tries > TEST_TRIES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "the simulation exceeds %d calls; lower load or duration", TEST_TRIES_MAX);
	return s->call->spend(s->call, fuel) ?
	    OK :
	    err_set(diag, ERR_LIMIT, "the test exceeded its evaluation limits");
}

/* The result */

static struct value
share(struct arena *arena, unsigned n, unsigned all, double none)
{
	return value_number_from_double(arena, all == 0 ? none : (double)n / all);
}

static struct value
minute_value(struct arena *arena, const struct sim_second *m)
{
	const struct value_pair pairs[] = {
		{ value_string_c("calls"), value_int(m->calls) },
		{ value_string_c("good"), share(arena, m->good, m->calls, 1) },
		{ value_string_c("denied"), share(arena, m->denied, m->calls, 0) },
		{ value_string_c("desired"), value_int(m->desired) },
		{ value_string_c("replicas"), value_int(m->replicas) },
		{ value_string_c("ready"), value_int(m->ready) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)), ARRAY_LEN(pairs));
}

static struct value
build_result(const struct simulation *s, const struct sim_run_result *result)
{
	struct arena *arena = s->report.arena;
	struct value *list = arena_array(arena, s->minutes.n, sizeof(*list));

	for (size_t i = 0; i < s->minutes.n; i++)
		list[i] = minute_value(arena, &s->minutes.items[i]);
	return value_object_with(arena, sim_report_value(&s->report, result),
	    value_string_c("minutes"), value_array(list, s->minutes.n));
}

/* The builtin */

/* Parses the target's key, on which settings depend. Sets *ret to NULL if there
 * is none. */
static enum err
key_read(struct arena *arena, const struct policy *policy, struct value target, const char **ret,
    struct diag *diag)
{
	struct row_test_scenario spec;
	struct window_watch watch;

	row_test_scenario_read(target, &spec);
	*ret = NULL;
	if (spec.key.len == 0)
		return OK;
	if (!pipeline_subscription(policy, ROW_TARGET, target, arena, &watch))
		return err_set(diag, ERR_INVAL, "target.key: expected REGION/NAMESPACE/KIND/NAME");
	*ret = arena_strndup(arena, spec.key.p, spec.key.len);
	return OK;
}

static enum err
simulate(void *tester, const struct rego_host_call *call, struct value *ret, struct diag *diag)
{
	struct simulation s = { .call = call, .report.arena = call->arena };
	struct sim_run_options options = { .breaker = &rule_regent,
		.scaler = &scaler_regent,
		.seed = 1,
		.circuit = VALUE_UNDEF,
		.target = VALUE_UNDEF,
		.second = on_second,
		.decided = on_decision,
		.check_limits = check_limits,
		.ctx = &s,
		.cancel = call->cancel,
		.fuel_used = &s.fuel };
	struct policy *policy = NULL;
	struct sim_scenario scenario;
	struct sim_run_result result;
	enum err e = sim_scenario_read(call->arena, call->args[0], &scenario, diag);

	if (e == OK)
		e = pipeline_tester_policy(tester, call, scenario.target, scenario.circuit, &policy,
		    diag);
	options.policy = policy;
	if (e == OK)
		e = key_read(call->arena, policy, scenario.target, &options.key, diag);
	if (e == OK)
		e = sim_run_scenario(&scenario, &options, &result, diag);
	if (e == OK)
		*ret = build_result(&s, &result);
	policy_free(policy);
	return e;
}

struct rego_host
sim_tester_host(const struct pipeline_tester *tester)
{
	struct rego_host host = *pipeline_tester_host(tester);

	host.simulate = simulate;
	return host;
}
