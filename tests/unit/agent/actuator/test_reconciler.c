/* The actuator: which decision runs, when, and what is said to be observed.
 * The operator's programs are real processes: a shell that keeps its input. */
#include "unit/agent/fixture.h"

#include <stdlib.h>
#include <unistd.h>

#define KEY "eu/shop/deployment/checkout"

static char *scale_argv[5], *observe_argv[5];

static struct config_texts
shell(struct world *world, char *argv[5], const char *script)
{
	argv[0] = arena_strdup(world->arena, "sh");
	argv[1] = arena_strdup(world->arena, "-c");
	argv[2] = arena_strdup(world->arena, script);
	argv[3] = arena_strdup(world->arena, world->config.directory);
	argv[4] = NULL;
	return (struct config_texts){ (const char **)(uintptr_t)argv, 4 };
}

/* A hook that appends its input to a file, and ends as `then` says. */
static void
begin(struct world *world, const char *then)
{
	world_start(world, 0);
	world_directory(world);
	world->config.on_scale = shell(world, scale_argv,
	    arena_printf(world->arena, "cat >>%s/runs; %s",
	    world->config.directory, then));
	world_open(world);
}

static void
decide(struct world *world, uint64_t revision, uint64_t desired,
    const char *spec)
{
	world_put(world, revision, arena_printf(world->arena,
	    "[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{"
	    "\"desired\":%d,\"revision\":%d,\"reason\":\"busy\","
	    "\"spec\":{\"actuator\":{\"agent\":\"a1\"}%s}}}]", (int)desired,
	    (int)revision, spec));
	actuator_refresh(world->actuator);
}

/* What the hook got so far, a document a line. */
static size_t
runs(struct world *world, struct value items[16])
{
	struct buf text = { 0 };
	const char *path = arena_printf(world->arena, "%s/runs",
	    world->config.directory);
	size_t n = 0, from = 0;
	ptrdiff_t end;

	if (file_read(path, 1 << 16, &text, NULL) != OK)
		return 0;
	while ((end = str_find(buf_str(&text), STR("\n"), from)) >= 0) {
		text.data[end] = '\0';
		assert_true(n < 16);
		items[n++] = world_json(world, text.data + from);
		from = (size_t)end + 1;
	}
	buf_fini(&text);
	return n;
}

static size_t wanted;

static bool
so_many_runs(struct world *world)
{
	struct value items[16];

	return runs(world, items) >= wanted;
}

static void
wait_runs(struct world *world, size_t n, struct value items[16])
{
	wanted = n;
	world_run(world, so_many_runs);
	world_pause(world, 200); /* for its end, and for any more */
	assert_int_equal(runs(world, items), n);
}

static void
the_hook_gets_the_decision(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	assert_true(str_eq_c(wire_str_or(items[0], "target", STR("")), KEY));
	assert_true(str_eq_c(wire_str_or(items[0], "reason", STR("")), "busy"));
	assert_int_equal(wire_u64_or(items[0], "desired", 0), 7);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[0], "generation", 0), 1);
	assert_false(value_defined(wire_get(items[0], "previous")));
	/* Nothing was observed, and desired is not taken for that. */
	assert_false(value_defined(wire_get(items[0], "observed")));
	assert_int_equal(actuator_observations(world.actuator, world.arena).len, 0);
	decide(&world, 6, 9, "");
	wait_runs(&world, 2, items);
	assert_int_equal(wire_u64_or(items[1], "previous", 0), 7);
	world_end(&world);
}

static void
decisions_run_one_at_a_time_and_the_newest_wins(void **state)
{
	struct world world;
	struct value items[16];
	int i;

	UNUSED(state);
	begin(&world, "sleep 0.3");
	decide(&world, 4, 7, "");
	world_pause(&world, 100);
	for (i = 5; i < 10; i++)
		decide(&world, (uint64_t)i, (uint64_t)i + 10, "");
	wait_runs(&world, 2, items);
	world_pause(&world, 400);
	assert_int_equal(runs(&world, items), 2);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 9);
	assert_int_equal(wire_u64_or(items[1], "desired", 0), 19);
	world_end(&world);
}

static void
what_was_done_is_not_done_again_after_a_restart(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	world_close(&world);
	world_open(&world);
	decide(&world, 4, 7, "");
	decide(&world, 5, 7, ""); /* newer, but the same number */
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	decide(&world, 6, 8, "");
	wait_runs(&world, 2, items);
	world_end(&world);
}

static void
a_run_that_was_cut_short_is_made_good(void **state)
{
	struct world world;
	struct value items[16];
	size_t n;

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	/* The next one fails half-way; then back to what was before. */
	world.config.on_scale = shell(&world, scale_argv,
	    arena_printf(world.arena, "cat >>%s/runs; exit 1",
	    world.config.directory));
	decide(&world, 5, 9, "");
	wanted = 2;
	world_run(&world, so_many_runs);
	world_close(&world);
	n = runs(&world, items); /* one more for each second that this took */
	world.config.on_scale = shell(&world, scale_argv,
	    arena_printf(world.arena, "cat >>%s/runs", world.config.directory));
	world_open(&world);
	decide(&world, 6, 7, ""); /* as it was done last, and yet */
	wait_runs(&world, n + 1, items);
	assert_int_equal(wire_u64_or(items[n], "desired", 0), 7);
	world_end(&world);
}

static void
a_failing_hook_waits_longer_and_newer_ones_do_not(void **state)
{
	struct world world;
	struct value items[16];
	int i;

	UNUSED(state);
	begin(&world, "exit 3");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	for (i = 0; i < 10; i++) /* other news do not shorten the wait */
		actuator_refresh(world.actuator);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	wait_runs(&world, 2, items); /* after a second */
	decide(&world, 5, 8, "");
	wait_runs(&world, 3, items); /* at once */
	assert_int_equal(wire_u64_or(items[2], "desired", 0), 8);
	assert_int_equal((int)metric_value(world.runtime->metrics,
	    METRIC_HOOK_RUNS, KEY, "exit"), 3);
	world_end(&world);
}

static void
only_targets_that_name_this_agent_and_enforce_are_set(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, ",\"mode\":\"observe\"");
	world_put(&world, 5, "[{\"kind\":\"target\",\"key\":\"" KEY "\","
	    "\"value\":{\"desired\":3,\"revision\":5,\"spec\":{"
	    "\"actuator\":{\"agent\":\"a2\"}}}}]");
	actuator_refresh(world.actuator);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 0);
	world_end(&world);
}

/* -- leases --------------------------------------------------------------- */

static void
lease(struct world *world, uint64_t revision, uint64_t desired,
    const char *agent, uint64_t token, const char *more)
{
	world_put(world, revision + token, arena_printf(world->arena,
	    "[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{"
	    "\"desired\":%d,\"revision\":%d,\"spec\":{\"actuator\":{"
	    "\"labels\":{\"role\":\"x\"}}},\"lease\":{\"agent\":\"%s\","
	    "\"token\":%d,\"since\":1,\"hold_ms\":10000}%s}}]",
	    (int)desired, (int)revision, agent, (int)token, more));
	actuator_refresh(world->actuator);
}

/* The leader says yes to what was asked so long ago. */
static void
confirm(struct world *world, uint64_t token, int64_t ago_ms)
{
	actuator_confirm_leases(world->actuator, world_json(world, arena_printf(
	    world->arena, "[{\"key\":\"" KEY "\",\"token\":%d}]",
	    (int)token)), clock_boot_ns() - ago_ms * NS_PER_MS);
}

static uint64_t
told_done(struct world *world)
{
	struct value list = actuator_lease_claims(world->actuator, world->arena);

	assert_int_equal(list.len, 1);
	return wire_u64_or(list.items[0], "revision", 99);
}

static void
nothing_is_begun_without_a_lease_that_holds(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	lease(&world, 4, 7, "a1", 20, "");
	confirm(&world, 19, 0); /* another token */
	confirm(&world, 20, WIRE_LEASE_GIVE_UP_MS + 1);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 0);
	assert_int_equal(told_done(&world), 0);
	confirm(&world, 20, 0);
	wait_runs(&world, 1, items);
	assert_int_equal(wire_u64_or(items[0], "token", 0), 20);
	assert_int_equal(told_done(&world), 4);
	/* One that lost it does nothing, whatever was said before. */
	lease(&world, 5, 8, "a2", 21, "");
	confirm(&world, 20, 0);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	assert_int_equal(actuator_lease_claims(world.actuator, world.arena).len, 0);
	/* And with a newer one nothing by the older one's word. */
	lease(&world, 5, 8, "a1", 22, "");
	confirm(&world, 20, 0);
	confirm(&world, 21, 0);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	confirm(&world, 22, 0);
	wait_runs(&world, 2, items);
	world_end(&world);
}

static void
a_holder_that_is_not_heard_gives_up_in_time(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "exit 1");
	lease(&world, 4, 7, "a1", 20, "");
	confirm(&world, 20, WIRE_LEASE_GIVE_UP_MS - 500);
	wait_runs(&world, 1, items);
	world_pause(&world, 1500); /* it would be tried again after a second */
	assert_int_equal(runs(&world, items), 1);
	lease(&world, 5, 8, "a1", 20, ""); /* nor anything newer */
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	confirm(&world, 20, 0);
	wait_runs(&world, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	world_end(&world);
}

static void
what_the_holder_before_did_is_not_done_again(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	lease(&world, 4, 7, "a1", 20, ",\"done\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&world, 20, 0);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 0);
	assert_int_equal(told_done(&world), 4);
	lease(&world, 6, 9, "a1", 20, "");
	wait_runs(&world, 1, items);
	assert_int_equal(wire_u64_or(items[0], "previous", 0), 7);
	world_end(&world);
}

static void
what_stands_on_disk_proves_nothing_under_another_token(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	lease(&world, 4, 7, "a1", 20, "");
	confirm(&world, 20, 0);
	wait_runs(&world, 1, items);
	world_close(&world);
	world_open(&world);
	/* The same lease: the same size needs no run. */
	lease(&world, 5, 7, "a1", 20, "");
	confirm(&world, 20, 0);
	world_pause(&world, 300);
	assert_int_equal(runs(&world, items), 1);
	/* Another one held it meanwhile, and who knows what it did. */
	lease(&world, 6, 7, "a1", 30, "");
	confirm(&world, 30, 0);
	wait_runs(&world, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 6);
	world_end(&world);
}

/* A hook that leaves a mark where another one runs, too. */
#define BESIDE "cd \"$0\"; mkdir one || touch two; sleep 1; rmdir one"

static bool
is_alone(struct world *world)
{
	return access(arena_printf(world->arena, "%s/two",
	    world->config.directory), F_OK) != 0;
}

static void
a_lease_that_goes_and_comes_under_a_slow_hook_waits_for_its_end(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, BESIDE);
	lease(&world, 4, 7, "a1", 20, "");
	confirm(&world, 20, 0);
	wanted = 1;
	world_run(&world, so_many_runs);
	lease(&world, 4, 7, "a2", 21, "");
	lease(&world, 5, 7, "a1", 22, ",\"done\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":21}");
	confirm(&world, 22, 0);
	/* It did the same size last, but another may have set it since. */
	wait_runs(&world, 2, items);
	assert_true(is_alone(&world));
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	world_end(&world);
}

static bool
was_observed(struct world *world)
{
	return actuator_observations(world->actuator, world->arena).len == 1;
}

static void
the_observer_is_believed_and_nothing_else(void **state)
{
	struct world world;
	struct value items[16], seen;

	UNUSED(state);
	begin(&world, "true");
	world.config.observe = shell(&world, observe_argv,
	    "echo '{\"replicas\":5}'");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	world_run(&world, was_observed);
	seen = actuator_observations(world.actuator, world.arena).items[0];
	assert_true(str_eq_c(wire_str_or(seen, "key", STR("")), KEY));
	assert_int_equal(wire_u64_or(seen, "replicas", 0), 5);
	assert_int_equal(wire_u64_or(seen, "revision", 0), 4);
	world_end(&world);
}

/* The first looks give what no target can have. */
static void
an_observer_that_says_absurd_numbers_is_not_believed(void **state)
{
	struct world world;
	struct value seen;

	UNUSED(state);
	world_start(&world, 0);
	world_directory(&world);
	world.config.observe = shell(&world, observe_argv,
	    "cd \"$0\"; echo >>looks; case $(($(wc -l <looks))) in "
	    "1) echo '{\"replicas\":1000000000}';; "
	    "2) echo '{\"replicas\":4,\"ready\":1000000000}';; "
	    "*) echo '{\"replicas\":3}';; esac");
	world.config.observe_ms = 300;
	world_open(&world);
	decide(&world, 4, 7, "");
	world_run(&world, was_observed);
	seen = actuator_observations(world.actuator, world.arena).items[0];
	assert_int_equal(wire_u64_or(seen, "replicas", 0), 3);
	world_end(&world);
}

/* What the target says is of its hook. */
static void
an_observer_has_its_own_time(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world_directory(&world);
	world.config.observe = shell(&world, observe_argv,
	    "sleep 0.3; echo '{\"replicas\":4}'");
	world_open(&world);
	decide(&world, 4, 7, ",\"hook_ms\":100");
	world_run(&world, was_observed);
	world_end(&world);
}

static void
an_old_observation_is_not_reported_as_new(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, ",\"mode\":\"observe\"");
	assert_true(actuator_record_replicas(world.actuator, STR(KEY), 6,
	    ACTUATOR_READY_UNKNOWN));
	assert_true(was_observed(&world));
	world.config.observe = shell(&world, observe_argv, "echo nonsense");
	world_pause(&world, 2600);
	assert_false(was_observed(&world));
	assert_false(actuator_record_replicas(world.actuator, STR("eu/x/y/z"), 6,
	    ACTUATOR_READY_UNKNOWN));
	world_end(&world);
}

/* -- a level, not an edge --------------------------------------------------- */

/* A pool that is a file: the hook counts its runs, the observer looks. */
static void
begin_pool(struct world *world, unsigned n)
{
	begin(world, "true");
	world->config.observe = shell(world, observe_argv,
	    "printf '{\"replicas\":%s}' $(cat $0/pool)");
	world->config.observe_ms = 100;
	world_close(world);
	IGNORE_RESULT(file_write_atomic(arena_printf(world->arena, "%s/pool",
	    world->config.directory), n == 7 ? "7" : "2", 1, NULL));
	world_open(world);
}

static void
pool_is(struct world *world, const char *n)
{
	assert_int_equal(file_write_atomic(arena_printf(world->arena,
	    "%s/pool", world->config.directory), n, 1, NULL), OK);
}

#define QUICK ",\"settings\":{\"progress_s\":1}"

static void
what_something_else_changed_is_put_back(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin_pool(&world, 7);
	decide(&world, 4, 7, QUICK);
	wait_runs(&world, 1, items);
	world_pause(&world, 1300);
	assert_int_equal(runs(&world, items), 1);
	pool_is(&world, "2");
	wait_runs(&world, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 4);
	assert_int_equal(wire_u64_or(items[1], "observed", 0), 2);
	/* It did not help: later, and later. */
	world_pause(&world, 1300);
	assert_int_equal(runs(&world, items), 2);
	wait_runs(&world, 3, items);
	/* Nor is it done where another scaler acts. */
	decide(&world, 5, 7, QUICK ",\"mode\":\"observe\"");
	world_pause(&world, 3500);
	assert_int_equal(runs(&world, items), 3);
	world_end(&world);
}

static void
it_is_put_back_after_a_restart_too(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin_pool(&world, 7);
	decide(&world, 4, 7, QUICK);
	wait_runs(&world, 1, items);
	world_close(&world);
	pool_is(&world, "2");
	world_open(&world);
	decide(&world, 4, 7, QUICK);
	wait_runs(&world, 2, items);
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 4);
	world_end(&world);
}

static bool
is_told_lost(struct world *world)
{
	struct value list = actuator_lease_claims(world->actuator, world->arena);

	return list.len == 1 && wire_bool_or(list.items[0], "lost", false);
}

static void
what_another_did_is_put_back_under_a_new_revision(void **state)
{
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin_pool(&world, 2);
	lease(&world, 4, 7, "a1", 20, ",\"done\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&world, 20, 0);
	world_run(&world, is_told_lost);
	assert_int_equal(runs(&world, items), 0);
	lease(&world, 30, 7, "a1", 20, ",\"done\":{\"revision\":4,"
	    "\"desired\":7,\"agent\":\"a2\",\"token\":9}");
	confirm(&world, 20, 0);
	wait_runs(&world, 1, items);
	assert_int_equal(wire_u64_or(items[0], "revision", 0), 30);
	assert_false(is_told_lost(&world));
	world_end(&world);
}

static void
an_operator_who_asks_for_what_stands_is_obeyed_once(void **state)
{
	static const char asked[] = "[{\"kind\":\"target\",\"key\":\"" KEY
	    "\",\"value\":{\"desired\":7,\"revision\":%d,\"pin\":{"
	    "\"kind\":\"set\",\"replicas\":7},\"changed\":{\"revision\":5},"
	    "\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}]";
	struct world world;
	struct value items[16];

	UNUSED(state);
	begin(&world, "true");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	for (int revision = 5; revision < 8; revision++) {
		world_put(&world, (uint64_t)revision,
		    arena_printf(world.arena, asked, revision));
		actuator_refresh(world.actuator);
		wait_runs(&world, 2, items);
	}
	assert_int_equal(wire_u64_or(items[1], "revision", 0), 5);
	world_end(&world);
}

static void
how_a_hook_ended_is_told(void **state)
{
	struct world world;
	struct value items[16], hooks;
	double failed;

	UNUSED(state);
	begin(&world, "echo 'no such \xff pool' >&2; exit 3");
	decide(&world, 4, 7, "");
	wait_runs(&world, 1, items);
	world_pause(&world, 200);
	while ((failed = metric_value(world.runtime->metrics, METRIC_HOOK_RUNS,
	    KEY, "exit")) < 1)
		world_pause(&world, 50);
	hooks = actuator_collect_results(world.actuator, world.arena);
	assert_int_equal(hooks.len, 1);
	assert_true(str_eq_c(wire_str_or(hooks.items[0], "result", STR("")),
	    "exit"));
	assert_int_equal(wire_i64_or(hooks.items[0], "status", 0), 3);
	assert_int_equal(wire_u64_or(hooks.items[0], "revision", 0), 4);
	assert_true(str_starts_with(wire_str_or(hooks.items[0], "errors",
	    STR("")), STR("no such ")));
	/* It was told. */
	assert_int_equal(actuator_collect_results(world.actuator, world.arena)
			     .len,
	    0);
	world_end(&world);
}

static struct value
told_of(struct world *world)
{
	struct value hooks = actuator_collect_results(world->actuator,
	    world->arena);

	assert_int_equal(hooks.len, 1);
	return hooks.items[0];
}

static void
a_hook_that_cannot_begin_is_told_too(void **state)
{
	static const char *const nowhere[] = { "/no/such/program", NULL };
	struct world world;
	struct value hook;

	UNUSED(state);
	world_start(&world, 0);
	world.config.on_scale = (struct config_texts){
		(const char **)(uintptr_t)nowhere, 1 };
	world_directory(&world);
	world_open(&world);
	decide(&world, 4, 7, "");
	hook = told_of(&world);
	assert_true(str_eq_c(wire_str_or(hook, "result", STR("")),
	    "not_started"));
	assert_int_equal(wire_u64_or(hook, "failures", 0), 1);
	assert_int_equal(wire_u64_or(hook, "desired", 0), 7);
	assert_true(str_find(wire_str_or(hook, "errors", STR("")),
	    STR("/no/such/program"), 0) >= 0);
	world_end(&world);
}

static bool
has_ended(struct world *world)
{
	static const char *const results[] = { "ok", "killed" };
	double n = 0;

	for (size_t i = 0; i < ARRAY_LEN(results); i++)
		n += MAX(metric_value(world->runtime->metrics, METRIC_HOOK_RUNS,
		    KEY, results[i]), 0);
	return n >= 1;
}

/* Nobody reads what a hook prints: much of it is no reason to kill it. */
static void
a_hook_may_print_as_much_as_it_likes(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, "head -c 300000 /dev/zero");
	decide(&world, 4, 7, "");
	world_run(&world, has_ended);
	assert_true(str_eq_c(wire_str_or(told_of(&world), "result", STR("")),
	    "ok"));
	world_end(&world);
}

static bool
file_is_there(struct world *world)
{
	struct buf text = { 0 };
	bool is = file_read(arena_printf(world->arena, "%s/out/" KEY ".json",
	    world->config.directory), 4096, &text, NULL) == OK;

	buf_fini(&text);
	return is;
}

static void
a_decision_may_go_to_a_file(void **state)
{
	struct world world;
	struct buf text = { 0 };
	struct value v;
	struct diag diag = { 0 };

	UNUSED(state);
	world_start(&world, 0);
	world.config.scale_directory = arena_printf(world.arena, "%s/out",
	    world_directory(&world));
	world_open(&world);
	decide(&world, 4, 7, "");
	world_run(&world, file_is_there);
	decide(&world, 5, 9, ",\"mode\":\"observe\"");
	decide(&world, 6, 8, "");
	assert_int_equal(file_read(arena_printf(world.arena, "%s/" KEY
	    ".json", world.config.scale_directory), 4096, &text, &diag), OK);
	v = world_json(&world, buf_cstr(&text));
	assert_int_equal(wire_u64_or(v, "desired", 0), 8);
	assert_int_equal(wire_u64_or(v, "previous", 0), 7);
	assert_int_equal(wire_u64_or(v, "revision", 0), 6);
	buf_fini(&text);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_hook_gets_the_decision),
		cmocka_unit_test(
		    decisions_run_one_at_a_time_and_the_newest_wins),
		cmocka_unit_test(
		    what_was_done_is_not_done_again_after_a_restart),
		cmocka_unit_test(a_run_that_was_cut_short_is_made_good),
		cmocka_unit_test(
		    a_failing_hook_waits_longer_and_newer_ones_do_not),
		cmocka_unit_test(how_a_hook_ended_is_told),
		cmocka_unit_test(a_hook_that_cannot_begin_is_told_too),
		cmocka_unit_test(a_hook_may_print_as_much_as_it_likes),
		cmocka_unit_test(a_decision_may_go_to_a_file),
		cmocka_unit_test(
		    only_targets_that_name_this_agent_and_enforce_are_set),
		cmocka_unit_test(nothing_is_begun_without_a_lease_that_holds),
		cmocka_unit_test(
		    a_lease_that_goes_and_comes_under_a_slow_hook_waits_for_its_end),
		cmocka_unit_test(a_holder_that_is_not_heard_gives_up_in_time),
		cmocka_unit_test(what_the_holder_before_did_is_not_done_again),
		cmocka_unit_test(
		    what_stands_on_disk_proves_nothing_under_another_token),
		cmocka_unit_test(the_observer_is_believed_and_nothing_else),
		cmocka_unit_test(
		    an_observer_that_says_absurd_numbers_is_not_believed),
		cmocka_unit_test(an_observer_has_its_own_time),
		cmocka_unit_test(what_something_else_changed_is_put_back),
		cmocka_unit_test(it_is_put_back_after_a_restart_too),
		cmocka_unit_test(
		    what_another_did_is_put_back_under_a_new_revision),
		cmocka_unit_test(
		    an_operator_who_asks_for_what_stands_is_obeyed_once),
		cmocka_unit_test(an_old_observation_is_not_reported_as_new),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
