/* Tests the report backlog: while the windows are locked, the event loop does
 * not block and reports keep their order. */
#include "unit/storage/state/common.h"

#include "base/limit_events.h"
#include "controller/agents/server_internal.h"
#include "unit/controller/fake_replica.h"

#define WEB "eu/shop/circuit/web"

struct env {
	struct fixture *f;
	struct arena *arena;
	uv_loop_t loop;
	struct runtime rt;
	struct replica replica;
	struct agent_server server;
	uint64_t seq;
};

static unsigned n_busy; /* responses that ask the agent to send again */

int64_t __wrap_clock_wall_ns(void);
void __wrap_sp_respond(struct sp_request *request, struct str bytes);

/* The clock stands still, so that no report becomes too old while a slow test fills the backlog. */
int64_t
__wrap_clock_wall_ns(void)
{
	return INT64_C(1900000000) * NS_PER_S;
}

void
__wrap_sp_respond(struct sp_request *request, struct str bytes)
{
	UNUSED(request);
	n_busy += str_eq_c(bytes, "BUSY");
}

/* Replaces check_in.c, which needs a real replica. These reports carry no check-in. */
bool
check_in_handle(struct agent_server *server, struct sp_request *request,
    const struct agent_peer *peer, struct str bytes)
{
	UNUSED(server);
	UNUSED(request);
	UNUSED(peer);
	UNUSED(bytes);
	return false;
}

static int
open_env(void **state)
{
	static const struct controller_config config = { .id = 1 };
	struct env *w = mem_zalloc(sizeof(*w));

	n_busy = 0;
	w->f = fixture_new();
	w->arena = w->f->arena;
	put_circuit(w->f, WEB);
	w->replica.state = w->f->state;
	w->rt = (struct runtime){ .config = &config, .loop = &w->loop, .metrics = metrics_new() };
	w->server = (struct agent_server){ .rt = &w->rt,
		.replica = &w->replica,
		.windows = windows_new(&w->rt, &w->replica),
		.registry = agent_registry_new(&w->rt) };
	assert_int_equal(uv_loop_init(&w->loop), 0);
	ingest_open(&w->server);
	*state = w;
	return 0;
}

static int
close_env(void **state)
{
	struct env *w = *state;

	ingest_close(&w->server);
	(void)uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	agent_registry_free(w->server.registry);
	windows_free(w->server.windows);
	metrics_free(w->rt.metrics);
	fixture_free(w->f);
	mem_free(w);
	return 0;
}

TEST_FIXTURE(open_env, close_env);

/* Sends a report with one bucket and a local breaker whose reason is `reason`.
 * The agent ID changes every 256 reports, to stay under the rate limit. */
static void
send_report(struct env *w, const char *reason)
{
	long long now_s = clock_wall_ns() / NS_PER_S;
	unsigned long long seq = ++w->seq;
	struct wire_message message = { .type = WIRE_REPORT,
		.fields = json(w->f,
		    "{\"agent\":\"a%llu\",\"region\":\"eu\",\"epoch\":1,"
		    "\"seq\":%llu,\"time\":%lld,\"buckets\":[{\"key\":\"" WEB "\","
		    "\"start\":%lld,\"requests\":1}],\"local_breakers\":[{\"key\":\"" WEB "\","
		    "\"reason\":\"%s\"}]}",
		    seq / 256, seq, now_s * NS_PER_S, now_s - 1, reason) };
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode(&message, &bytes, &diag) != OK)
		fail_msg("%s", diag.text);
	ingest_handle_report(&w->server, NULL, NULL, buf_str(&bytes));
	buf_fini(&bytes);
}

/* Returns the reason from the last ingested report. */
static struct str
last_reason(struct env *w)
{
	struct value list = local_breakers_get(w->server.registry, w->arena, STR(WEB));

	return list.len == 0 ? STR("") : wire_str_or(list.items[0], "reason", STR(""));
}

static uint64_t
reports(struct env *w, const char *result)
{
	return (uint64_t)metric_value(w->rt.metrics, METRIC_REPORTS, result, NULL);
}

/* Runs the event loop until the backlog is empty. */
static void
drain(struct env *w)
{
	(void)uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_null(w->server.backlog);
	assert_int_equal(w->server.backlog_bytes, 0);
}

TEST(message_holds_a_limited_number_of_reports)
{
	struct env *w = *state;
	struct buf bytes = { 0 };

	for (int seq = 0; seq <= WIRE_REPORTS_MAX; seq++) {
		const struct wire_message message = { .type = WIRE_REPORT,
			.fields = json(w->f,
			    "{\"agent\":\"a\",\"region\":\"eu\",\"epoch\":1,\"seq\":%d,"
			    "\"time\":0,\"buckets\":[],\"observed\":[]}",
			    seq) };

		assert_int_equal(wire_encode(&message, &bytes, NULL), OK);
	}
	ingest_handle_report(&w->server, NULL, NULL, buf_str(&bytes));
	assert_int_equal(reports(w, "accepted"), WIRE_REPORTS_MAX);
	buf_fini(&bytes);
}

TEST(queued_reports_keep_their_order)
{
	struct env *w = *state;

	send_report(w, "one");
	assert_true(str_eq_c(last_reason(w), "one"));
	windows_lock(w->server.windows);
	send_report(w, "two");
	send_report(w, "three");
	windows_poll(w->server.windows); /* must not block either */
	assert_true(str_eq_c(last_reason(w), "one"));
	windows_unlock(w->server.windows);
	send_report(w, "four"); /* queued behind the backlog */
	assert_true(str_eq_c(last_reason(w), "one"));
	drain(w);
	assert_true(str_eq_c(last_reason(w), "four"));
	assert_int_equal(reports(w, "accepted"), 4);
	assert_int_equal(window_store_counters(windows_store(w->server.windows),
			     clock_wall_ns() / NS_PER_S)
			     .accepted,
	    4);
}

/* The mutex must not be held while waiting for a view, because a worker with a
 * view may be waiting for the mutex. */
TEST(report_is_queued_without_lock_if_no_view_is_free)
{
	struct env *w = *state;
	struct state_view *views[STORE_VIEWS_MAX];

	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		assert_int_equal(state_view_open(w->f->state, &views[i], NULL), OK);
	assert_int_equal(state_view_open(w->f->state, &(struct state_view *){ NULL }, NULL),
	    ERR_BUSY);
	assert_true(limit_was_reached(LIMIT_ID_VIEWS));
	send_report(w, "one");
	assert_non_null(w->server.backlog);
	assert_true(windows_trylock(w->server.windows));
	windows_unlock(w->server.windows);
	for (size_t i = 0; i < ARRAY_LEN(views); i++)
		state_view_close(views[i]);
	drain(w);
	assert_true(str_eq_c(last_reason(w), "one"));
}

TEST(backlog_drains_without_new_reports)
{
	struct env *w = *state;

	windows_lock(w->server.windows);
	send_report(w, "one");
	windows_unlock(w->server.windows);
	assert_int_equal(last_reason(w).len, 0);
	drain(w);
	assert_true(str_eq_c(last_reason(w), "one"));
	windows_poll(w->server.windows);
	assert_int_equal(reports(w, "accepted"), 1);
	assert_int_equal(wire_u64_or(windows_status(w->server.windows, w->arena), "agents", 0), 1);
}

TEST(reports_beyond_the_backlog_limit_are_dropped)
{
	struct env *w = *state;

	unsigned n = 0;

	windows_lock(w->server.windows);
	for (; reports(w, "dropped") == 0; n++)
		send_report(w, "early");
	send_report(w, "late");
	windows_unlock(w->server.windows);
	assert_int_equal(reports(w, "dropped"), 2);
	assert_int_equal(n_busy, 2);
	assert_true(n > 20000); /* more than 3,000 agents send in 5 s */
	drain(w);
	assert_int_equal(reports(w, "accepted"), n - 1);
	assert_true(str_eq_c(last_reason(w), "early"));
}

TEST(region_cannot_fill_the_backlog)
{
	const struct pki_identity eu = { .region = "eu" }, us = { .region = "us" };
	struct env *w = *state;
	struct str report = str_from(arena_zalloc(w->arena, 65536), 65536);

	windows_lock(w->server.windows);
	while (n_busy == 0)
		ingest_handle_report(&w->server, NULL, &eu, report);
	ingest_handle_report(&w->server, NULL, &us, report);
	windows_unlock(w->server.windows);
	assert_int_equal(n_busy, 1);
	drain(w);
}

TEST(malformed_report_does_not_affect_others)
{
	struct env *w = *state;

	windows_lock(w->server.windows);
	ingest_handle_report(&w->server, NULL, NULL, STR("nonsense"));
	send_report(w, "one");
	ingest_handle_report(&w->server, NULL, NULL, STR(""));
	windows_unlock(w->server.windows);
	send_report(w, "two");
	drain(w);
	assert_int_equal(reports(w, "refused"), 2);
	assert_int_equal(reports(w, "accepted"), 2);
	assert_true(str_eq_c(last_reason(w), "two"));
}
