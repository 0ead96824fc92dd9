/* regent.simulate: in a test of policies a service gets into trouble, and what is
 * tested decides. */
#include "decision/sim/internal.h"

enum {
	TEST_TRIES_MAX = 1000000, /* of all callers: they take memory */
	SECOND_FUEL = 1000, /* of the test, and what the policies cost */
	TRY_FUEL = 10,
	MINUTE_S = 60,
};

struct simulation {
	const struct rego_host_call *call;
	struct loop_told told;
	VEC(struct loop_second) minutes; /* sums of calls; numbers at the end */
	uint64_t tries;
	uint64_t fuel; /* that policies spent, and the test has not */
};

static void
take_decision(void *ctx, const struct loop_decision *decision)
{
	loop_told_add(&((struct simulation *)ctx)->told, decision);
}

static void
take_second(void *ctx, int64_t at_s, const struct loop_second *second,
    const char *says)
{
	struct simulation *s = ctx;
	struct loop_second sum = *second, *last;

	UNUSED(says);
	if (at_s % MINUTE_S == 0) {
		avec_push(s->told.arena, &s->minutes, sum);
		return;
	}
	last = &s->minutes.items[s->minutes.n - 1];
	sum.made += last->made;
	sum.good += last->good;
	sum.denied += last->denied;
	*last = sum;
}

/* A test has its limits, which hold here, too. */
static enum err
go_on(void *ctx, const struct loop_second *second, struct diag *diag)
{
	struct simulation *s = ctx;
	uint64_t tries = (uint64_t)second->sent + second->denied;
	uint64_t fuel = SECOND_FUEL + TRY_FUEL * tries + s->fuel;

	s->tries += tries;
	s->fuel = 0;
	if (s->tries > TEST_TRIES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "more than %d calls: a lower load or a shorter length_s has "
		    "fewer",
		    TEST_TRIES_MAX);
	return s->call->spend(s->call, fuel) ?
	    OK :
	    err_set(diag, ERR_LIMIT, "the test's limits are reached");
}

/* -- the answer ------------------------------------------------------------ */

static struct value
share(struct arena *arena, unsigned n, unsigned all, double none)
{
	return value_number_from_double(arena,
	    all == 0 ? none : (double)n / all);
}

static struct value
minute_value(struct arena *arena, const struct loop_second *m)
{
	const struct value_pair pairs[] = {
		{ value_string_c("calls"), value_int(m->made) },
		{ value_string_c("good"), share(arena, m->good, m->made, 1) },
		{ value_string_c("denied"),
		    share(arena, m->denied, m->made, 0) },
		{ value_string_c("desired"), value_int(m->desired) },
		{ value_string_c("replicas"), value_int(m->replicas) },
		{ value_string_c("ready"), value_int(m->ready) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)),
	    ARRAY_LEN(pairs));
}

static struct value
answer_value(const struct simulation *s, const struct loop_result *result)
{
	struct arena *arena = s->told.arena;
	struct value *list = arena_array(arena, s->minutes.n, sizeof(*list));

	for (size_t i = 0; i < s->minutes.n; i++)
		list[i] = minute_value(arena, &s->minutes.items[i]);
	return value_object_with(arena, loop_told_value(&s->told, result),
	    value_string_c("minutes"), value_array(list, s->minutes.n));
}

/* -- one call -------------------------------------------------------------- */

/* The target's whole name, on which settings depend; NULL = it has none. */
static enum err
key_read(struct arena *arena, const struct pipeline_policy *policy,
    struct value target, const char **ret, struct diag *diag)
{
	struct row_test_scenario played;
	struct signal_watch watch;

	row_test_scenario_read(target, &played);
	*ret = NULL;
	if (played.key.len == 0)
		return OK;
	if (!pipeline_watch(policy, ROW_TARGET, target, arena, &watch))
		return err_set(diag, ERR_INVAL,
		    "target.key: REGION/NAMESPACE/KIND/NAME is due");
	*ret = arena_strndup(arena, played.key.p, played.key.len);
	return OK;
}

static enum err
simulate(void *tester, const struct rego_host_call *call, struct value *ret,
    struct diag *diag)
{
	struct simulation s = { .call = call, .told.arena = call->arena };
	struct loop_options how = { .rule = &rule_regent,
		.scaler = &scaler_regent,
		.seed = 1,
		.circuit = VALUE_UNDEF,
		.target = VALUE_UNDEF,
		.second = take_second,
		.decided = take_decision,
		.go_on = go_on,
		.ctx = &s,
		.cancel = call->cancel,
		.fuel_used = &s.fuel };
	struct pipeline_policy *policy = NULL;
	struct loop_scenario scenario;
	struct loop_result result;
	enum err e = loop_scenario_read(call->arena, call->args[0], &scenario,
	    diag);

	if (e == OK)
		e = pipeline_tester_policy(tester, call, scenario.target,
		    scenario.circuit, &policy, diag);
	how.policy = policy;
	if (e == OK)
		e = key_read(call->arena, policy, scenario.target, &how.key,
		    diag);
	if (e == OK)
		e = loop_run(&scenario, &how, &result, diag);
	if (e == OK)
		*ret = answer_value(&s, &result);
	pipeline_policy_free(policy);
	return e;
}

struct rego_host
loop_tester_host(const struct pipeline_tester *tester)
{
	struct rego_host host = *pipeline_tester_host(tester);

	host.simulate = simulate;
	return host;
}
