/* Reports of agents while a policy has the windows: the loop waits for nobody,
 * and nothing is lost or changes its order. */
#include "unit/storage/state/common.h"

#include "controller/agents/server_internal.h"
#include "unit/controller/fake_replica.h"

#define WEB "eu/shop/circuit/web"

struct world {
	struct fixture *f;
	struct arena *arena;
	uv_loop_t loop;
	struct runtime rt;
	struct replica replica;
	struct agent_server feed;
	uint64_t seq;
};

static int
open_world(void **state)
{
	static const struct controller_config config = { .id = 1 };
	struct world *w = mem_zalloc(sizeof(*w));

	w->f = fixture_new();
	w->arena = w->f->arena;
	w->replica.state = w->f->state;
	w->rt = (struct runtime){
		.config = &config, .loop = &w->loop, .metrics = metrics_new()
	};
	w->feed = (struct agent_server){ .rt = &w->rt,
		.replica = &w->replica,
		.windows = windows_new(&w->rt, &w->replica),
		.registry = agent_registry_new(&w->rt) };
	assert_int_equal(uv_loop_init(&w->loop), 0);
	ingest_open(&w->feed);
	*state = w;
	return 0;
}

static int
close_world(void **state)
{
	struct world *w = *state;

	ingest_close(&w->feed);
	IGNORE_RESULT(uv_run(&w->loop, UV_RUN_DEFAULT));
	assert_int_equal(uv_loop_close(&w->loop), 0);
	agent_registry_free(w->feed.registry);
	windows_free(w->feed.windows);
	metrics_free(w->rt.metrics);
	fixture_free(w->f);
	mem_free(w);
	return 0;
}

/* An agent says what it opened alone, and of one second's calls. One alone may not
 * say as much as some tests want: another goes on. */
static void
says(struct world *w, const char *why)
{
	long long now_s = clock_wall_ns() / NS_PER_S;
	unsigned long long seq = ++w->seq;
	struct wire_message message = { .type = WIRE_REPORT, .fields = json(
		w->f, "{\"agent\":\"a%llu\",\"region\":\"eu\",\"epoch\":1,"
		"\"seq\":%llu,\"time\":%lld,\"buckets\":[{\"key\":\"" WEB "\","
		"\"start\":%lld,\"requests\":1}],\"own\":[{\"key\":\"" WEB "\","
		"\"why\":\"%s\"}]}", seq / 256, seq,
		now_s * NS_PER_S, now_s - 1, why) };
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode(&message, &bytes, &diag) != OK)
		fail_msg("%s", diag.text);
	ingest_handle_report(&w->feed, buf_str(&bytes), 0);
	buf_fini(&bytes);
}

/* What it said last, of all that was taken. */
static struct str
said(struct world *w)
{
	struct value list = local_breakers_get(w->feed.registry, w->arena,
	    STR(WEB));

	return list.len == 0 ? STR("") : wire_str_or(list.items[0], "why",
	    STR(""));
}

static uint64_t
reports(struct world *w, const char *result)
{
	return (uint64_t)metric_value(w->rt.metrics, METRIC_REPORTS, result,
	    NULL);
}

/* Runs the loop until nothing waits any more. */
static void
let_go_on(struct world *w)
{
	IGNORE_RESULT(uv_run(&w->loop, UV_RUN_DEFAULT));
	assert_null(w->feed.backlog);
	assert_int_equal(w->feed.backlog_bytes, 0);
}

static void
reports_wait_for_a_policy_in_their_order(void **state)
{
	struct world *w = *state;

	says(w, "one");
	assert_true(str_eq_c(said(w), "one"));
	windows_lock(w->feed.windows);
	says(w, "two");
	says(w, "three");
	ingest_poll(&w->feed); /* nor does this wait */
	assert_true(str_eq_c(said(w), "one"));
	windows_unlock(w->feed.windows);
	says(w, "four"); /* behind those that wait */
	assert_true(str_eq_c(said(w), "one"));
	let_go_on(w);
	assert_true(str_eq_c(said(w), "four"));
	assert_int_equal(reports(w, "accepted"), 4);
	assert_int_equal(fleet_counts(windows_store(w->feed.windows),
			     clock_wall_ns() / NS_PER_S)
			     .taken,
	    4);
}

/* Silence must not keep what waits. */
/* Whoever has the windows waits for no view: a worker may have it, and wait for
 * them. */
static void
without_a_view_a_report_waits_and_holds_nothing(void **state)
{
	struct world *w = *state;
	struct state_view *views[STORE_VIEWS_MAX];

	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		assert_int_equal(state_view_open(w->f->state, &views[i], NULL),
		    OK);
	says(w, "one");
	assert_non_null(w->feed.backlog);
	assert_true(windows_trylock(w->feed.windows));
	windows_unlock(w->feed.windows);
	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		state_view_close(views[i]);
	let_go_on(w);
	assert_true(str_eq_c(said(w), "one"));
}

static void
what_waits_is_taken_though_nobody_speaks(void **state)
{
	struct world *w = *state;

	windows_lock(w->feed.windows);
	says(w, "one");
	windows_unlock(w->feed.windows);
	assert_int_equal(said(w).len, 0);
	let_go_on(w);
	assert_true(str_eq_c(said(w), "one"));
	ingest_poll(&w->feed);
	assert_int_equal(reports(w, "accepted"), 1);
	assert_int_equal(wire_u64_or(windows_status(w->feed.windows, w->arena),
	    "agents", 0), 1);
}

static void
what_finds_no_room_is_counted(void **state)
{
	struct world *w = *state;

	unsigned n = 0;

	windows_lock(w->feed.windows);
	for (; reports(w, "dropped") == 0; n++)
		says(w, "early");
	says(w, "late");
	windows_unlock(w->feed.windows);
	assert_int_equal(reports(w, "dropped"), 2);
	assert_true(n > 20000); /* more than 3,000 agents say in 5 s */
	let_go_on(w);
	assert_int_equal(reports(w, "accepted"), n - 1);
	assert_true(str_eq_c(said(w), "early"));
}

static void
what_makes_no_sense_is_refused_and_harms_no_other(void **state)
{
	struct world *w = *state;

	windows_lock(w->feed.windows);
	ingest_handle_report(&w->feed, STR("nonsense"), 0);
	says(w, "one");
	ingest_handle_report(&w->feed, STR(""), 0);
	windows_unlock(w->feed.windows);
	says(w, "two");
	let_go_on(w);
	assert_int_equal(reports(w, "refused"), 2);
	assert_int_equal(reports(w, "accepted"), 2);
	assert_true(str_eq_c(said(w), "two"));
}

#define CASE(test) \
	cmocka_unit_test_setup_teardown(test, open_world, close_world)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(reports_wait_for_a_policy_in_their_order),
		CASE(without_a_view_a_report_waits_and_holds_nothing),
		CASE(what_waits_is_taken_though_nobody_speaks),
		CASE(what_finds_no_room_is_counted),
		CASE(what_makes_no_sense_is_refused_and_harms_no_other),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
