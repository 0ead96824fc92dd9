/* Tests which edits of a target's spec are held, against a model of its workload. Admission,
 * the state machine and the decisions are real. There are no metrics, so only the commands
 * change the size. */
#include "unit/controller/bundle_helpers.h"

#include "api/row/scaling_spec.h"
#include "base/rng.h"
#include "controller/replica/eval_inputs.h"
#include "decision/budget/division.h"
#include "decision/pipeline/pipeline.h"

TEST_FIXTURE(member_open_with_commands, member_close);

enum { SEEDS = 100, STEPS = 25, BUDGET_SEEDS = 12, BUDGET_STEPS = 10, PERIOD_S = 10 };

struct workload {
	struct rng rng;
	const char *key;
	const char *history; /* for the message of a failure */
	uint64_t size;
	uint64_t lowest; /* size since the latest command */
	bool is_observed;
	struct workload *peer; /* the other member of its budget, or NULL */
	const char *member_spec; /* its latest fields as a member, without `paused` */
};

/* The model */

static struct row_target
stored_target(const struct workload *w)
{
	struct row_target target;

	row_target_read(row_of(m.f, STATE_TABLE_TARGET, w->key), &target);
	return target;
}

static bool
agent_applies(const struct row_target *target)
{
	return target->spec.mode == ROW_ENFORCE && !scaling_spec_is_suspended(&target->spec) &&
	    row_target_size(target) == ROW_SIZE_CONFIRMED;
}

static bool
any_agent(void *arg, struct str key, struct str agent, uint64_t token)
{
	UNUSED(arg);
	UNUSED(key);
	UNUSED(agent);
	UNUSED(token);
	return true;
}

/* Applies the stored count as an agent does, and reports the size. */
static void
actuate(struct workload *w)
{
	const struct row_target target = stored_target(w);

	if (agent_applies(&target))
		w->size = target.desired;
	w->lowest = MIN(w->lowest, w->size);
	if (w->is_observed)
		windows_update_observed(m.windows, STR("a"),
		    json(m.f, "[{\"key\":\"%s\",\"replicas\":%u}]", w->key, (unsigned)w->size),
		    m.f->now, any_agent, NULL);
}

static struct tick_result
evaluate(const struct tick *tick, const struct workload *w)
{
	const struct pipeline_observed observed = windows_get_observed(m.windows,
	    str_from_c(w->key));
	struct tick_result result;

	pipeline_target(tick, row_of(m.f, STATE_TABLE_TARGET, w->key), &observed, m.f->arena,
	    &result);
	return result;
}

static struct policy *
active_policy(void)
{
	const struct scope scope = scope_parse(STR("eu/shop"));
	struct policy_cache *cache = policy_cache_new();
	struct state_view *view = view_of(m.f);
	struct catalog catalog;
	struct policy *policy;

	assert_int_equal(state_catalog(view, scope, m.f->arena, &catalog, NULL), OK);
	policy = policy_cache_get(cache, &catalog, scope, stored_blob_reader(view));
	state_view_close(view);
	policy_cache_free(cache);
	return policy;
}

/* Lets the agents act before and after the next tick, which divides budgets as the evaluator does. */
static void
run_tick(struct workload *w)
{
	struct policy *policy = active_policy();
	const struct policy_active active = policy_as_active(policy);
	struct tick tick = tick_init(windows_store(m.windows), m.f->now += PERIOD_S * NS_PER_S,
	    PERIOD_S * NS_PER_S, &active);
	struct workload *workloads[] = { w, w->peer };
	const size_t n = w->peer == NULL ? 1 : 2;
	struct budget_division division = { .arena = m.f->arena };
	struct budget_member *members[2];
	struct tick_result results[2];

	for (size_t i = 0; i < n; i++) {
		actuate(workloads[i]);
		results[i] = evaluate(&tick, workloads[i]);
		members[i] = budget_division_add(&division, str_from_c(workloads[i]->key),
		    &results[i].claim);
	}
	budget_division_run(&division);
	for (size_t i = 0; i < n; i++)
		if (members[i] != NULL) {
			tick.allowance = members[i]->allowance;
			results[i] = evaluate(&tick, workloads[i]);
		}
	for (size_t i = 0; i < n; i++) {
		if (value_defined(results[i].row)) {
			does(m.f, STATE_DECIDE,
			    OBJECT(m.f->arena, { "rows", value_array(&results[i].row, 1) }));
			assert_int_equal(wire_u64_or(m.f->results->items[0].value, "applied", 0),
			    1);
		}
		actuate(workloads[i]);
	}
	policy_free(policy);
}

/* Runs a command and a tick, and returns the command's result. */
static enum err
run(struct workload *w, const char *verb, const char *args)
{
	send_command(arena_printf(m.f->arena, "{\"cmd\":\"target %s\",\"args\":{\"key\":\"%s\"%s}}",
			 verb, w->key, args),
	    STR(""));
	run_jobs();
	log_apply_all();
	m.n_log = m.n_done = 0;
	assert_int_equal(m.response.n, 1);
	w->history = arena_printf(m.f->arena, "%s\nat %u: %s%s: %s", w->history, (unsigned)w->size,
	    verb, args, err_name(m.response.code));
	w->lowest = w->size;
	if (stored_target(w).known)
		run_tick(w);
	return m.response.code;
}

static enum err
put(struct workload *w, const char *fields, bool approves)
{
	return run(w, "put",
	    arena_printf(m.f->arena, ",\"spec\":{%s}%s", fields,
		approves ? ",\"approve\":\"intended\"" : ""));
}

static struct workload
new_workload(const char *name, uint64_t size, bool is_observed)
{
	/* Admission compares the time of the previous edit with the wall clock. */
	m.f->now = clock_wall_ns();
	return (struct workload){ .key = arena_printf(m.f->arena, "eu/shop/deployment/%s", name),
		.history = name,
		.size = size,
		.is_observed = is_observed };
}

/* Random commands */

static unsigned
random_size(struct workload *w)
{
	static const unsigned sizes[] = { 0, 1, 2, 4, 10, 12, 40, 400 };

	return sizes[rng_below(&w->rng, ARRAY_LEN(sizes))];
}

static bool
one_in(struct workload *w, unsigned n)
{
	return rng_below(&w->rng, n) == 0;
}

static const char *
random_spec(struct workload *w)
{
	unsigned a = random_size(w), b = random_size(w), n = random_size(w);
	unsigned max = MAX(a, b), min = one_in(w, 2) ? MIN(a, b) : MIN(max, 1U);
	const char *fields = arena_printf(m.f->arena, "\"min\":%u,\"max\":%u,\"mode\":\"%s\"", min,
	    max, one_in(w, 3) ? "observe" : "enforce");

	if (one_in(w, 3))
		return arena_printf(m.f->arena, "%s,\"replicas\":%u", fields,
		    MAX(MIN(n, max), min));
	if (one_in(w, 4))
		return arena_printf(m.f->arena, "%s,\"paused\":{\"replicas\":%u}", fields, n);
	return arena_printf(m.f->arena, "%s%s", fields, one_in(w, 5) ? ",\"paused\":true" : "");
}

/* Returns true if the size has fallen below 60%, by more than one replica or to none, or has
 * risen above `max`. */
static bool
is_harmed(const struct workload *w, uint64_t before)
{
	return w->size > MAX(before, stored_target(w).spec.max) ||
	    (w->lowest * 100 < before * 60 && (before - w->lowest > 1 || w->lowest == 0));
}

static void
fail_with_history(const struct workload *w, const char *what)
{
	/* cmocka truncates long messages. */
	(void)fprintf(stderr, "%s\n", w->history);
	fail_msg("%s: the size is %u", what, (unsigned)w->size);
}

/* An edit passes if it does no harm, and is held only if it does. */
static void
edit_at_random(struct workload *w)
{
	const char *fields = random_spec(w);
	const uint64_t before = w->size;
	const enum err e = put(w, fields, false);
	struct row_target target;

	if (is_harmed(w, before))
		fail_with_history(w, "a harmful edit passed");
	if (e == OK)
		return;
	assert_int_equal(e, ERR_HELD);
	if (one_in(w, 2))
		return;
	assert_int_equal(put(w, fields, true), OK);
	target = stored_target(w);
	/* A size that Regent has not taken over yet is harmed only after the release. */
	if (!is_harmed(w, before) && (agent_applies(&target) || !target.override.known))
		fail_with_history(w, "a harmless edit was held");
}

static void
act_at_random(struct workload *w)
{
	const struct row_target target = stored_target(w);

	switch (rng_below(&w->rng, 8)) {
	case 0:
		run(w, "override", arena_printf(m.f->arena, ",\"replicas\":%u", random_size(w)));
		break;
	case 1:
		run(w, one_in(w, 2) ? "override" : "release", "");
		break;
	case 2:
	case 3: /* A person or another autoscaler sets the size. */
		if (target.spec.mode == ROW_OBSERVE || scaling_spec_is_suspended(&target.spec))
			w->size = random_size(w);
		run_tick(w);
		break;
	default:
		edit_at_random(w);
	}
}

TEST(edit_is_held_exactly_if_it_would_collapse_the_size_or_exceed_max)
{
	UNUSED(state);
	for (unsigned seed = 1; seed <= SEEDS; seed++) {
		struct workload w = new_workload(arena_printf(m.f->arena, "seed-%u", seed), 10,
		    true);

		rng_seed(&w.rng, seed);
		assert_int_equal(put(&w, "\"min\":1,\"max\":40", false), OK);
		for (unsigned i = 0; i < STEPS; i++)
			act_at_random(&w);
	}
}

/* Budgets */

/* A target states its budget in its parameters. */
#define BUDGET_RULES \
	"package rules.shared\n" \
	"budget[input.spec.parameters.name] := object.remove(input.spec.parameters, [\"name\"])\n"

static const char *
random_pause(struct workload *w)
{
	const unsigned size = MIN(random_size(w), 40U);

	if (!one_in(w, 4))
		return "";
	if (one_in(w, 2))
		return ",\"paused\":true";
	return arena_printf(m.f->arena, ",\"paused\":{\"replicas\":%u}", size);
}

static const char *
random_member_spec(struct workload *w, const char *budget)
{
	static const unsigned weights[] = { 1, 1, 2, 10 };
	const unsigned weight = weights[rng_below(&w->rng, ARRAY_LEN(weights))];
	const unsigned priority = one_in(w, 3), size = one_in(w, 5) ? random_size(w) : 1;

	return arena_printf(m.f->arena,
	    "\"min\":%u,\"max\":40,\"parameters\":{%s,\"weight\":%u,\"priority\":%u}",
	    MAX(MIN(size, 40U), 1U), budget, weight, priority);
}

static void
edit_member_at_random(struct workload *w, const char *budget)
{
	const uint64_t before = w->size, peer_before = w->peer->size;
	const char *fields;
	bool is_held, overdraws = false;

	/* Some edits change nothing but the pause. */
	if (w->member_spec == NULL || !one_in(w, 3))
		w->member_spec = random_member_spec(w, budget);
	fields = arena_printf(m.f->arena, "%s%s", w->member_spec, random_pause(w));
	w->peer->lowest = peer_before;
	is_held = put(w, fields, false) != OK;
	if (is_held) {
		expect_outcome(ERR_HELD, NULL);
		overdraws = str_find(m.response.text, STR("above its maximum"), 0) >= 0;
		assert_int_equal(put(w, fields, true), OK);
	}
	if (overdraws || is_held == (is_harmed(w, before) || is_harmed(w->peer, peer_before)))
		return;
	(void)fprintf(stderr, "%s\n", w->peer->history);
	fail_with_history(w, is_held ? "a harmless edit was held" : "a harmful edit passed");
}

TEST(edit_is_held_exactly_if_it_would_overdraw_a_budget_or_collapse_a_member)
{
	static const unsigned maxima[] = { 10, 20, 40, 400 };

	UNUSED(state);
	activate_rules("eu", BUDGET_RULES);
	for (unsigned seed = 1; seed <= BUDGET_SEEDS; seed++) {
		const char *budget = arena_printf(m.f->arena, "\"name\":\"%u\",\"max\":%u", seed,
		    maxima[seed % ARRAY_LEN(maxima)]);
		struct workload a = new_workload(arena_printf(m.f->arena, "a%u", seed), 10, true);
		struct workload b = new_workload(arena_printf(m.f->arena, "b%u", seed), 20, true);

		rng_seed(&a.rng, 2 * seed);
		rng_seed(&b.rng, 2 * seed + 1);
		assert_int_equal(put(&a, "\"min\":1,\"max\":40", false), OK);
		assert_int_equal(put(&b, "\"min\":1,\"max\":40", false), OK);
		a.peer = &b;
		b.peer = &a;
		for (unsigned i = 0; i < BUDGET_STEPS; i++)
			edit_member_at_random(one_in(&a, 2) ? &a : &b, budget);
	}
}

/* Single cases */

#define BOUNDS "\"min\":1,\"max\":40"
#define OBSERVE ",\"mode\":\"observe\""

TEST(override_of_an_unobserved_workload_is_held_on_enforcing)
{
	struct workload w = new_workload("web", 10, false);

	UNUSED(state);
	assert_int_equal(put(&w, BOUNDS OBSERVE, false), OK);
	assert_int_equal(run(&w, "override", ",\"replicas\":2"), OK);
	assert_int_equal(wire_get(m.response.result, "warnings").len, 1);
	put(&w, BOUNDS, false);
	expect_outcome(ERR_HELD, "regent target release eu/shop/deployment/web");
	assert_int_equal(run(&w, "release", ""), OK);
	assert_int_equal(put(&w, BOUNDS, false), OK);
	assert_int_equal(w.size, 10);
}

TEST(new_target_is_held_only_if_it_would_exceed_max)
{
	struct workload w = new_workload("web", 400, true);

	UNUSED(state);
	put(&w, BOUNDS ",\"paused\":{\"replicas\":400}", false);
	expect_outcome(ERR_HELD, "400 replicas");
	/* An import of KEDA's paused-replicas observes first, and then changes nothing. */
	assert_int_equal(put(&w, BOUNDS OBSERVE ",\"paused\":{\"replicas\":400}", false), OK);
	assert_int_equal(put(&w, BOUNDS ",\"paused\":{\"replicas\":400}", false), OK);
	w = new_workload("parked", 0, true);
	assert_int_equal(put(&w, BOUNDS ",\"paused\":{\"replicas\":0}", false), OK);
}

TEST(replicas_in_the_spec_yield_to_an_observed_size)
{
	struct workload w = new_workload("web", 10, true);

	UNUSED(state);
	assert_int_equal(put(&w, BOUNDS ",\"replicas\":10", false), OK);
	assert_int_equal(put(&w, BOUNDS ",\"replicas\":2", false), OK);
	assert_int_equal(w.lowest, 10);
	w = new_workload("unobserved", 10, false);
	assert_int_equal(put(&w, BOUNDS ",\"replicas\":10", false), OK);
	put(&w, BOUNDS ",\"replicas\":2", false);
	expect_outcome(ERR_HELD, "10 -> 2");
}

#define BUDGET(fields) ",\"parameters\":{\"name\":\"g\"," fields "}"

TEST(budget_that_cannot_hold_the_target_is_held)
{
	struct workload w = new_workload("web", 10, true);

	UNUSED(state);
	activate_rules("eu", BUDGET_RULES);
	assert_int_equal(put(&w, BOUNDS, false), OK);
	put(&w, BOUNDS BUDGET("\"max\":20,\"weight\":10"), false);
	expect_outcome(ERR_HELD, "web from 10 to 2");
	assert_int_equal(put(&w, BOUNDS BUDGET("\"max\":20"), false), OK);
}

TEST(edit_that_collapses_another_member_of_the_budget_is_held)
{
	struct workload large = new_workload("large", 20, true);
	struct workload small = new_workload("small", 2, true);

	UNUSED(state);
	activate_rules("eu", BUDGET_RULES);
	assert_int_equal(put(&large, BOUNDS BUDGET("\"max\":40"), false), OK);
	small.peer = &large;
	assert_int_equal(put(&small, BOUNDS BUDGET("\"max\":40"), false), OK);
	put(&small, BOUNDS BUDGET("\"max\":40,\"weight\":18,\"priority\":1"), false);
	expect_outcome(ERR_HELD, "large from 20 to 4");
	put(&small, "\"min\":35,\"max\":40" BUDGET("\"max\":40"), false);
	expect_outcome(ERR_HELD, "large from 20 to 5");
	assert_int_equal(put(&small, "\"min\":22,\"max\":40" BUDGET("\"max\":40"), false), OK);
}

TEST(end_of_a_pause_is_held_if_the_budget_would_collapse_the_member)
{
#define PAUSED ",\"paused\":{\"replicas\":20}"
	struct workload paused = new_workload("paused", 20, true);
	struct workload urgent = new_workload("urgent", 18, true);

	UNUSED(state);
	activate_rules("eu", BUDGET_RULES);
	assert_int_equal(put(&paused, BOUNDS BUDGET("\"max\":20") PAUSED, false), OK);
	put(&urgent, "\"min\":18,\"max\":40" BUDGET("\"max\":20"), false);
	expect_outcome(ERR_HELD, "would keep 38, above its maximum of 20");
	urgent.peer = &paused;
	assert_int_equal(put(&urgent, "\"min\":18,\"max\":40" BUDGET("\"max\":20"), true), OK);
	put(&paused, BOUNDS BUDGET("\"max\":20"), false);
	expect_outcome(ERR_HELD, "paused from 20 to 2");
}

TEST(pause_of_an_unobserved_workload_at_max_is_not_held)
{
	struct workload w = new_workload("web", 10, false);

	UNUSED(state);
	assert_int_equal(put(&w, BOUNDS ",\"paused\":true", false), OK);
	assert_int_equal(put(&w, BOUNDS ",\"paused\":{\"replicas\":40}", false), OK);
}
