/* Tests the shared-memory protocol against libregent: the circuit table, the
 * outcome rings and the reservation of permits. */
#include "unit/agent/fixture.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libregent/circuit/client.h"
#include "regent/circuit.h"

#define KEY "eu/shop/circuit/payments"
#define HALF_OPEN_FOR(ms) \
	"\"state\":\"half_open\",\"generation\":4," \
	"\"permits\":{\"agents\":{\"a1\":3},\"probe_ms\":" ms "}"
#define HALF_OPEN HALF_OPEN_FOR("600000")

enum { BUCKETS_MAX = 64 };

struct application {
	struct fixture fixture;
	struct regent_circuit *circuit;
};

static void
put(struct application *app, uint64_t revision, const char *fields)
{
	fixture_set_state(&app->fixture, revision,
	    arena_printf(app->fixture.arena,
		"[{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{\"mode\":"
		"\"auto\",\"state\":\"closed\",\"generation\":3,%s}}]",
		fields));
	shm_publisher_refresh(app->fixture.breakers);
}

static const char *
circuit_dir(struct fixture *fixture)
{
	return arena_printf(fixture->arena, "%s/circuits", fixture_directory(fixture));
}

static void
begin(struct application *app)
{
	struct fixture *fixture = &app->fixture;

	fixture_start(fixture, 0);
	fixture->config.shm_dir = circuit_dir(fixture);
	fixture_open(fixture);
	fixture_set_state(fixture, 1, "[]");
	admission_on_synced(fixture->breakers);
	put(app, 2, "\"since\":0");
	assert_int_equal(regent_circuit_open(fixture->config.shm_dir, "payments", &app->circuit),
	    0);
}

static void
end(struct application *app)
{
	regent_circuit_close(app->circuit);
	fixture_stop(&app->fixture);
}

static struct regent_circuit_decision
check(struct application *app)
{
	struct regent_circuit_decision answer;

	IGNORE_RESULT(regent_circuit_check(app->circuit, &answer));
	return answer;
}

static void
report(struct application *app, const struct regent_circuit_decision *answer, unsigned call)
{
	assert_true(regent_circuit_report(app->circuit, answer, call, 2000000));
}

static bool
http_allows(struct application *app)
{
	struct admission_result answer;

	assert_true(admission_check(app->fixture.breakers, STR("payments"), STR(""),
	    clock_wall_ns(), &answer));
	return answer.allow;
}

/* Flushes all open buckets. */
static struct value
close_buckets(struct application *app)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	admission_report_probes(app->fixture.breakers, now_s);
	return buckets_flush(app->fixture.buckets, app->fixture.arena, now_s + 1);
}

/* Sums a field over the buckets. */
static uint64_t
sum(struct value buckets, const char *name)
{
	uint64_t n = 0;
	size_t i;

	for (i = 0; i < buckets.len; i++)
		n += wire_u64_or(buckets.items[i], name, 0);
	return n;
}

/* -- Circuit table ---------------------------------------------------------- */

TEST(saved_state_is_published_at_start)
{
	struct regent_circuit_decision answer;
	struct application app = { .circuit = NULL };
	struct fixture *fixture = &app.fixture;

	begin(&app);
	put(&app, 3,
	    "\"state\":\"open\",\"since\":1,"
	    "\"open_until\":1");
	assert_false(check(&app).allow);
	fixture_close(fixture);
	fixture_open(fixture);
	answer = check(&app);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	end(&app);
}

TEST(table_mirrors_admission_results)
{
	struct regent_circuit_decision answer;
	struct regent_circuit_status status;
	struct application app;

	begin(&app);
	assert_int_equal(check(&app).state, REGENT_CIRCUIT_CLOSED);
	put(&app, 3,
	    arena_printf(app.fixture.arena,
		"\"state\":\"open\","
		"\"open_until\":%lld,\"settings\":{\"timeout\":\"250ms\"}",
		(long long)(clock_wall_ns() + 100 * NS_PER_S)));
	answer = check(&app);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	assert_in_range(answer.retry_after_ms, 1000, 101000);
	regent_circuit_get_status(app.circuit, &status);
	assert_string_equal(status.settings, "{\"timeout_ms\":250}");
	assert_string_equal(status.name, KEY);
	assert_int_equal(status.generation, 3);
	put(&app, 4, "\"mode\":\"forced_open\"");
	assert_int_equal(check(&app).mode, REGENT_CIRCUIT_FORCED_OPEN);
	assert_false(check(&app).allow);
	put(&app, 5, "\"state\":\"open\",\"mode\":\"forced_closed\"");
	assert_true(check(&app).allow);
	for (unsigned observe = 0; observe <= 1; observe++) {
		put(&app, 6 + observe, observe ? "\"spec\":{\"mode\":\"observe\"}" : "\"spec\":{}");
		assert_int_equal(client_read_view(app.circuit).passive, observe);
	}
	fixture_set_state(&app.fixture, 8, "[]");
	shm_publisher_refresh(app.fixture.breakers);
	assert_int_equal(check(&app).state, REGENT_CIRCUIT_UNKNOWN);
	end(&app);
}

/* A stall may outlast the heartbeat, without which there is no limit. */
static uint32_t
read_limit(struct application *app)
{
	struct client_view view;

	do {
		shm_publisher_refresh(app->fixture.breakers);
		view = client_read_view(app->circuit);
	} while (!view.from_agent);
	return view.limit;
}

/* An emergency stop reaches the agent's components as `forced_closed`. */
TEST(table_has_the_limit_only_while_it_is_enforced)
{
	static const char *const passive[] = { "\"mode\":\"forced_closed\"",
		"\"spec\":{\"mode\":\"observe\"}" };
	struct application app;
	uint32_t limit;

	begin(&app);
	limit = fixture_overload(&app.fixture, KEY);
	assert_int_not_equal(limit, 0);
	for (size_t i = 0; i < ARRAY_LEN(passive); i++) {
		put(&app, 3 + 2 * i, "\"since\":0");
		assert_int_equal(read_limit(&app), limit);
		put(&app, 4 + 2 * i, passive[i]);
		assert_int_equal(read_limit(&app), 0);
	}
	end(&app);
}

/* An agent that lost its disk keeps its predecessor's table until it has synced. */
TEST(agent_without_state_keeps_old_table)
{
	struct application app;

	begin(&app);
	put(&app, 3,
	    arena_printf(app.fixture.arena,
		"\"state\":\"open\","
		"\"open_until\":%lld",
		(long long)(clock_wall_ns() + 100 * NS_PER_S)));
	assert_false(check(&app).allow);
	fixture_close(&app.fixture);
	app.fixture.config.data_dir = "";
	fixture_open(&app.fixture);
	fixture_run_for(&app.fixture, 1500);
	assert_false(check(&app).allow);
	admission_on_synced(app.fixture.breakers);
	put(&app, 4, "\"since\":0");
	assert_true(check(&app).allow);
	app.fixture.config.data_dir = arena_strndup(app.fixture.arena, app.fixture.config.shm_dir,
	    strlen(app.fixture.config.shm_dir) - strlen("/circuits"));
	end(&app);
}

static bool
reports_a_limit(struct fixture *fixture)
{
	return wire_get(input_status_describe(agent_state_inputs(fixture->state),
			    value_object_from(NULL, 0), fixture->arena),
		   "limited")
		   .len != 0;
}

TEST(circuit_without_a_slot_is_reported)
{
	struct application app;

	begin(&app);
	assert_false(reports_a_limit(&app.fixture));
	fixture_set_state(&app.fixture, 3,
	    arena_printf(app.fixture.arena,
		"[{\"kind\":\"circuit\",\"key\":\"" KEY "%0*d\",\"value\":{\"mode\":\"auto\","
		"\"state\":\"closed\",\"generation\":3}}]",
		CIRCUIT_NAME_SIZE, 0));
	shm_publisher_refresh(app.fixture.breakers);
	assert_true(reports_a_limit(&app.fixture));
	end(&app);
}

/* -- Outcome rings ---------------------------------------------------------- */

TEST(ring_outcomes_are_counted)
{
	struct regent_circuit_decision answer;
	struct application app;

	begin(&app);
	answer = check(&app);
	report(&app, &answer, REGENT_CALL_OK);
	report(&app, &answer, REGENT_CALL_FAILED);
	report(&app, &answer, REGENT_CALL_FAILED | REGENT_CALL_SLOW);
	report(&app, &answer, REGENT_CALL_REJECTED);
	report(&app, &answer, REGENT_CALL_HEALTH);
	shm_publisher_drain(app.fixture.breakers);
	assert_true(metric_value(app.fixture.runtime->metrics, METRIC_OUTCOMES, "accepted", NULL) ==
	    5);
	assert_int_equal(sum(close_buckets(&app), "requests"), 3);
	end(&app);
	begin(&app);
	answer = check(&app);
	report(&app, &answer, REGENT_CALL_FAILED);
	put(&app, 3, "\"state\":\"open\"");
	assert_false(check(&app).allow);
	shm_publisher_drain(app.fixture.breakers);
	assert_int_equal(sum(close_buckets(&app), "rejected"), 1);
	end(&app);
}

TEST(latencies_arrive_in_their_bucket)
{
	struct regent_circuit_decision answer;
	struct value buckets, pairs;
	struct application app;
	uint32_t n = 0;
	double us;

	begin(&app);
	answer = check(&app);
	for (us = 1.5; us < 1e9; us *= 1.7)
		assert_true(regent_circuit_report(app.circuit, &answer, 0, (int64_t)(us * 1000)));
	shm_publisher_drain(app.fixture.breakers);
	buckets = close_buckets(&app);
	assert_int_equal(buckets.len, 1);
	pairs = wire_get(buckets.items[0], "hist");
	for (us = 1.5; us < 1e9; us *= 1.7, n++) {
		assert_true(2 * n < pairs.len);
		assert_int_equal(hist_index(us), value_to_double(pairs.items[2 * n]));
	}
	assert_int_equal(2 * n, pairs.len);
	end(&app);
}

TEST(reports_of_an_old_generation_are_stale)
{
	struct regent_circuit_decision answer;
	struct application app;

	begin(&app);
	answer = check(&app);
	put(&app, 3, "\"generation\":9");
	report(&app, &answer, REGENT_CALL_FAILED);
	shm_publisher_drain(app.fixture.breakers);
	assert_true(metric_value(app.fixture.runtime->metrics, METRIC_OUTCOMES, "stale", NULL) ==
	    1);
	assert_int_equal(sum(close_buckets(&app), "requests"), 0);
	end(&app);
}

TEST(truncated_ring_is_recreated)
{
	struct regent_circuit_decision answer;
	struct application app;
	unsigned i;

	begin(&app);
	assert_int_equal(truncate(arena_printf(app.fixture.arena, "%s/ring.%u",
				      app.fixture.config.shm_dir, geteuid()),
			     0),
	    0);
	shm_publisher_drain(app.fixture.breakers);
	shm_publisher_drain(app.fixture.breakers);
	shm_publisher_refresh(app.fixture.breakers);
	/* An application finds the new ring within about a second. Until then
	 * it would fault on the truncated file, so reopen it here. */
	regent_circuit_close(app.circuit);
	assert_int_equal(regent_circuit_open(app.fixture.config.shm_dir, "payments", &app.circuit),
	    0);
	answer = check(&app);
	for (i = 0; i < 10; i++)
		report(&app, &answer, REGENT_CALL_OK);
	shm_publisher_drain(app.fixture.breakers);
	assert_int_equal(sum(close_buckets(&app), "requests"), 10);
	end(&app);
}

TEST(removed_files_are_recreated)
{
	struct regent_circuit_decision answer;
	struct application app;

	begin(&app);
	assert_int_equal(unlink(arena_printf(app.fixture.arena, "%s/ring.%u",
			     app.fixture.config.shm_dir, geteuid())),
	    0);
	assert_int_equal(unlink(arena_printf(app.fixture.arena, "%s/table",
			     app.fixture.config.shm_dir)),
	    0);
	shm_publisher_drain(app.fixture.breakers);
	shm_publisher_refresh(app.fixture.breakers);
	regent_circuit_close(app.circuit);
	assert_int_equal(regent_circuit_open(app.fixture.config.shm_dir, "payments", &app.circuit),
	    0);
	answer = check(&app);
	assert_int_equal(answer.state, REGENT_CIRCUIT_CLOSED);
	report(&app, &answer, REGENT_CALL_OK);
	shm_publisher_drain(app.fixture.breakers);
	assert_int_equal(sum(close_buckets(&app), "requests"), 1);
	end(&app);
}

/* -- Permits ---------------------------------------------------------------- */

/* Reports one call, so that the ring counts as active. */
static void
mark_ring_active(struct application *app)
{
	struct regent_circuit_decision answer = check(app);

	report(app, &answer, REGENT_CALL_OK);
	shm_publisher_drain(app->fixture.breakers);
}

static unsigned
probes(struct application *app, unsigned n, struct regent_circuit_decision *ret)
{
	unsigned i, allowed = 0;

	for (i = 0; i < n; i++) {
		*ret = check(app);
		allowed += ret->allow && ret->probe;
		if (ret->allow)
			return allowed;
	}
	return allowed;
}

static unsigned
all_probes(struct application *app)
{
	struct regent_circuit_decision answer;
	unsigned i, allowed = 0;

	for (i = 0; i < 10; i++)
		allowed += probes(app, 1, &answer);
	return allowed;
}

TEST(active_ring_gets_permits_immediately)
{
	struct application app;

	begin(&app);
	mark_ring_active(&app);
	put(&app, 3, HALF_OPEN);
	assert_int_equal(all_probes(&app), 3);
	assert_false(http_allows(&app));
	shm_publisher_drain(app.fixture.breakers);
	assert_int_equal(all_probes(&app), 0);
	end(&app);
}

TEST(idle_ring_gets_permits_on_demand)
{
	struct application app;
	unsigned i, allowed = 0;

	begin(&app);
	put(&app, 3, HALF_OPEN);
	for (i = 0; i < 10; i++) {
		struct regent_circuit_decision answer;

		allowed += probes(&app, 2, &answer);
		shm_publisher_drain(app.fixture.breakers);
	}
	assert_int_equal(allowed, 3);
	assert_false(http_allows(&app));
	end(&app);
}

TEST(unused_reservations_are_reclaimed)
{
	struct application app;

	begin(&app);
	mark_ring_active(&app);
	put(&app, 3, HALF_OPEN);
	assert_true(http_allows(&app));
	assert_true(http_allows(&app));
	assert_int_equal(all_probes(&app), 1);
	assert_false(http_allows(&app));
	end(&app);
}

/* A denial is drained after the breaker became half-open, but before the table shows it. */
TEST(local_probe_survives_a_lagging_table)
{
	struct regent_circuit_decision answer;
	struct application app;

	begin(&app);
	for (int i = 0; i < 5; i++) {
		answer = check(&app);
		report(&app, &answer, REGENT_CALL_FAILED);
	}
	shm_publisher_drain(app.fixture.breakers);
	shm_publisher_refresh(app.fixture.breakers);
	assert_false(check(&app).allow);
	local_trip_refresh(app.fixture.breakers, clock_wall_ns() + 6 * NS_PER_S);
	shm_publisher_drain(app.fixture.breakers);
	shm_publisher_refresh(app.fixture.breakers);
	assert_true(check(&app).allow);
	assert_false(check(&app).allow);
	end(&app);
}

TEST(probe_results_are_reported_separately)
{
	struct regent_circuit_decision answer;
	struct value buckets;
	struct application app;

	begin(&app);
	mark_ring_active(&app);
	put(&app, 3, HALF_OPEN);
	assert_int_equal(probes(&app, 1, &answer), 1);
	report(&app, &answer, REGENT_CALL_OK);
	assert_int_equal(probes(&app, 1, &answer), 1);
	report(&app, &answer, REGENT_CALL_FAILED);
	shm_publisher_drain(app.fixture.breakers);
	buckets = close_buckets(&app);
	assert_int_equal(sum(buckets, "probe_generation"), 4);
	assert_int_equal(sum(buckets, "probes_ok"), 1);
	assert_int_equal(sum(buckets, "probes_failed"), 1);
	end(&app);
}

/* The caller rejects the call for another reason, so its permit is free at once. */
TEST(rejected_probe_releases_permit)
{
	struct regent_circuit_decision answer;
	struct application app;

	begin(&app);
	mark_ring_active(&app);
	put(&app, 3, HALF_OPEN);
	assert_int_equal(probes(&app, 1, &answer), 1);
	report(&app, &answer, REGENT_CALL_REJECTED);
	shm_publisher_drain(app.fixture.breakers);
	assert_true(http_allows(&app));
	assert_int_equal(all_probes(&app), 2);
	assert_false(http_allows(&app));
	assert_int_equal(sum(close_buckets(&app), "probes_ok"), 0);
	end(&app);
}

TEST(unreported_probe_permit_expires)
{
	struct application app;
	int64_t end_ns = clock_mono_ns() + 20 * NS_PER_S;

	begin(&app);
	mark_ring_active(&app);
	put(&app, 3, HALF_OPEN_FOR("1000"));
	assert_in_range(all_probes(&app), 3, 10);
	shm_publisher_drain(app.fixture.breakers);
	while (all_probes(&app) == 0 && clock_mono_ns() < end_ns) {
		shm_publisher_drain(app.fixture.breakers);
		usleep(20000);
	}
	assert_true(clock_mono_ns() < end_ns);
	end(&app);
}

/* -- Configuration and restart ---------------------------------------------- */

TEST(users_get_a_ring_of_their_own)
{
	static const char *const users[] = { "65534", "65534" };
	struct diag diag = { 0 };
	struct fixture fixture;
	struct stat st;

	fixture_start(&fixture, 0);
	fixture.config.shm_dir = circuit_dir(&fixture);
	fixture.config.circuit_users = (struct config_list){ (const char **)(uintptr_t)users, 2 };
	if (geteuid() != 0) {
		assert_int_equal(fixture_try_open(&fixture, &diag), ERR_DENIED);
	} else {
		fixture_open(&fixture);
		assert_int_equal(stat(arena_printf(fixture.arena, "%s/ring.65534",
					  fixture.config.shm_dir),
				     &st),
		    0);
		assert_int_equal(st.st_uid, 65534);
		assert_int_equal(st.st_mode & 07777, 0600);
	}
	fixture_stop(&fixture);
}

TEST(unknown_user_is_named_in_error)
{
	static const char *const users[] = { "no-such-user" };
	struct diag diag = { 0 };
	struct fixture fixture;

	fixture_start(&fixture, 0);
	fixture.config.shm_dir = circuit_dir(&fixture);
	fixture.config.circuit_users = (struct config_list){ (const char **)(uintptr_t)users, 1 };
	assert_int_equal(fixture_try_open(&fixture, &diag), ERR_NOTFOUND);
	assert_non_null(strstr(diag.text, "no-such-user"));
	fixture_stop(&fixture);
}

TEST(denials_count_as_demand_on_the_target)
{
	struct application app;
	struct value buckets;
	uint64_t rejected = 0;

	begin(&app);
	fixture_set_state(&app.fixture, 3,
	    "[{\"kind\":\"circuit\",\"key\":\"" KEY "\","
	    "\"value\":{\"mode\":\"auto\",\"state\":\"open\",\"generation\":3,"
	    "\"open_until\":9000000000000000000}},{\"kind\":\"target\",\"key\":"
	    "\"eu/shop/deployment/payments\",\"value\":{\"desired\":1,"
	    "\"revision\":3}}]");
	shm_publisher_refresh(app.fixture.breakers);
	for (int i = 0; i < 7; i++)
		assert_false(check(&app).allow);
	breakers_flush(app.fixture.breakers);
	buckets = close_buckets(&app);
	for (uint32_t i = 0; i < buckets.len; i++)
		if (!str_eq_c(wire_str_or(buckets.items[i], "key", STR("")), KEY))
			rejected += wire_u64_or(buckets.items[i], "rejected", 0);
	assert_int_equal(rejected, 7);
	end(&app);
}
