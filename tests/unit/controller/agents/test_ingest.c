/* Reports of agents while a policy has the windows: the loop waits for nobody,
 * and nothing is lost or changes its order. */
#include "unit/storage/state/common.h"

#include "controller/agents/server.h"

#define WEB "eu/shop/circuit/web"

struct world {
	struct fixture *f;
	struct arena *arena;
	struct controller c;
	struct feed feed;
	uint64_t seq;
};

static int
open_world(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));

	w->f = fixture_new();
	w->arena = w->f->arena;
	w->c.state = w->f->state;
	w->c.metrics = metrics_new();
	w->c.feed = &w->feed;
	w->feed.c = &w->c;
	w->feed.fleet = fleet_new();
	assert_int_equal(pthread_mutex_init(&w->feed.mutex, NULL), 0);
	assert_int_equal(uv_loop_init(&w->c.loop), 0);
	reports_open(&w->feed);
	*state = w;
	return 0;
}

static int
close_world(void **state)
{
	struct world *w = *state;

	heard_expire(&w->feed, INT64_MAX);
	owns_expire(&w->feed, INT64_MAX);
	reports_close(&w->feed);
	IGNORE_RESULT(uv_run(&w->c.loop, UV_RUN_DEFAULT));
	assert_int_equal(uv_loop_close(&w->c.loop), 0);
	map_fini(&w->feed.heard);
	map_fini(&w->feed.owned);
	map_fini(&w->feed.skewed);
	fleet_free(w->feed.fleet);
	metrics_free(w->c.metrics);
	assert_int_equal(pthread_mutex_destroy(&w->feed.mutex), 0);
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
	reports_take(&w->feed, buf_str(&bytes), 0);
	buf_fini(&bytes);
}

/* What it said last, of all that was taken. */
static struct str
said(struct world *w)
{
	struct value list = owns_of_circuit(&w->c, w->arena, STR(WEB));

	return list.len == 0 ? STR("") : wire_str_or(list.items[0], "why",
	    STR(""));
}

static uint64_t
reports(struct world *w, const char *result)
{
	return (uint64_t)metric_value(w->c.metrics, METRIC_REPORTS, result,
	    NULL);
}

/* Runs the loop until nothing waits any more. */
static void
let_go_on(struct world *w)
{
	IGNORE_RESULT(uv_run(&w->c.loop, UV_RUN_DEFAULT));
	assert_null(w->feed.late);
	assert_int_equal(w->feed.late_bytes, 0);
}

static void
reports_wait_for_a_policy_in_their_order(void **state)
{
	struct world *w = *state;

	says(w, "one");
	assert_true(str_eq_c(said(w), "one"));
	fleet_lock(&w->c);
	says(w, "two");
	says(w, "three");
	reports_poll(&w->c); /* nor does this wait */
	assert_true(str_eq_c(said(w), "one"));
	fleet_unlock(&w->c);
	says(w, "four"); /* behind those that wait */
	assert_true(str_eq_c(said(w), "one"));
	let_go_on(w);
	assert_true(str_eq_c(said(w), "four"));
	assert_int_equal(reports(w, "taken"), 4);
	assert_int_equal(fleet_counts(w->feed.fleet, clock_wall_ns() /
	    NS_PER_S).taken, 4);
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
		assert_int_equal(state_view_open(w->c.state, &views[i], NULL),
		    OK);
	says(w, "one");
	assert_non_null(w->feed.late);
	assert_true(fleet_trylock(&w->c));
	fleet_unlock(&w->c);
	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		state_view_close(views[i]);
	let_go_on(w);
	assert_true(str_eq_c(said(w), "one"));
}

static void
what_waits_is_taken_though_nobody_speaks(void **state)
{
	struct world *w = *state;

	fleet_lock(&w->c);
	says(w, "one");
	fleet_unlock(&w->c);
	assert_int_equal(said(w).len, 0);
	let_go_on(w);
	assert_true(str_eq_c(said(w), "one"));
	reports_poll(&w->c);
	assert_int_equal(reports(w, "taken"), 1);
	assert_int_equal(wire_u64_or(reports_status(&w->c, w->arena),
	    "agents", 0), 1);
}

static void
what_finds_no_room_is_counted(void **state)
{
	struct world *w = *state;

	unsigned n = 0;

	fleet_lock(&w->c);
	for (; reports(w, "dropped") == 0; n++)
		says(w, "early");
	says(w, "late");
	fleet_unlock(&w->c);
	assert_int_equal(reports(w, "dropped"), 2);
	assert_true(n > 20000); /* more than 3,000 agents say in 5 s */
	let_go_on(w);
	assert_int_equal(reports(w, "taken"), n - 1);
	assert_true(str_eq_c(said(w), "early"));
}

static void
what_makes_no_sense_is_refused_and_harms_no_other(void **state)
{
	struct world *w = *state;

	fleet_lock(&w->c);
	reports_take(&w->feed, STR("nonsense"), 0);
	says(w, "one");
	reports_take(&w->feed, STR(""), 0);
	fleet_unlock(&w->c);
	says(w, "two");
	let_go_on(w);
	assert_int_equal(reports(w, "refused"), 2);
	assert_int_equal(reports(w, "taken"), 2);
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
