/* Shared memory: applications see what the gate would answer, and what they
 * report is in the agent's reports. */
#include "unit/agent/fixture.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "regent/circuit.h"

#define KEY "eu/shop/circuit/payments"
#define HALF_OPEN_FOR(ms) "\"state\":\"half_open\",\"generation\":4," \
	"\"permits\":{\"agents\":{\"a1\":3},\"probe_ms\":" ms "}"
#define HALF_OPEN HALF_OPEN_FOR("600000")

enum { BUCKETS_MAX = 64 };

struct rig {
	struct world world;
	struct regent_circuit *circuit;
};

static void
put(struct rig *rig, uint64_t revision, const char *fields)
{
	world_put(&rig->world, revision, arena_printf(rig->world.arena,
	    "[{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":{\"mode\":"
	    "\"auto\",\"state\":\"closed\",\"generation\":3,%s}}]", fields));
	shm_publisher_refresh(rig->world.breakers);
}

static const char *
circuit_dir(struct world *world)
{
	return arena_printf(world->arena, "%s/circuits",
	    world_directory(world));
}

static void
begin(struct rig *rig)
{
	struct world *world = &rig->world;

	world_start(world, 0);
	world->config.circuit_dir = circuit_dir(world);
	world_open(world);
	world_put(world, 1, "[]");
	admission_on_synced(world->breakers);
	put(rig, 2, "\"since\":0");
	assert_int_equal(regent_circuit_open(world->config.circuit_dir,
	    "payments", &rig->circuit), 0);
}

static void
end(struct rig *rig)
{
	regent_circuit_close(rig->circuit);
	world_end(&rig->world);
}

static struct regent_circuit_answer
check(struct rig *rig)
{
	struct regent_circuit_answer answer;

	IGNORE_RESULT(regent_circuit_check(rig->circuit, &answer));
	return answer;
}

static void
report(struct rig *rig, const struct regent_circuit_answer *answer,
    unsigned call)
{
	assert_true(regent_circuit_report(rig->circuit, answer, call, 2000000));
}

static bool
http_allows(struct rig *rig)
{
	struct admission_result answer;

	assert_true(admission_check(rig->world.breakers, STR("payments"), STR(""),
	    clock_wall_ns(), &answer));
	return answer.allow;
}

/* What is open now, closed. */
static struct value
close_buckets(struct rig *rig)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	admission_report_probes(rig->world.breakers, now_s);
	return buckets_flush(rig->world.buckets, rig->world.arena,
	    now_s + 1);
}

/* The sum of a number over buckets. */
static uint64_t
sum(struct value buckets, const char *name)
{
	uint64_t n = 0;
	size_t i;

	for (i = 0; i < buckets.len; i++)
		n += wire_u64_or(buckets.items[i], name, 0);
	return n;
}

/* -- the table ------------------------------------------------------------ */

static void
applications_see_what_the_gate_answers(void **state)
{
	struct regent_circuit_answer answer;
	struct regent_circuit_status status;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	assert_int_equal(check(&rig).state, REGENT_CIRCUIT_CLOSED);
	put(&rig, 3, arena_printf(rig.world.arena, "\"state\":\"open\","
	    "\"open_until\":%lld,\"settings\":{\"timeout_ms\":250}",
	    (long long)(clock_wall_ns() + 100 * NS_PER_S)));
	answer = check(&rig);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	assert_in_range(answer.retry_after_ms, 1000, 101000);
	regent_circuit_look(rig.circuit, &status);
	assert_string_equal(status.settings, "{\"timeout_ms\":250}");
	assert_string_equal(status.name, KEY);
	assert_int_equal(status.generation, 3);
	put(&rig, 4, "\"mode\":\"forced_open\"");
	assert_int_equal(check(&rig).mode, REGENT_CIRCUIT_FORCED_OPEN);
	assert_false(check(&rig).allow);
	put(&rig, 5, "\"state\":\"open\",\"mode\":\"forced_closed\"");
	assert_true(check(&rig).allow);
	world_put(&rig.world, 6, "[]");
	shm_publisher_refresh(rig.world.breakers);
	assert_int_equal(check(&rig).state, REGENT_CIRCUIT_UNKNOWN);
	end(&rig);
}

/* Its disk was lost: what the agent before it told stays until it knows better,
 * or lapses. */
static void
an_agent_that_knows_nothing_takes_nothing_away(void **state)
{
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	put(&rig, 3, arena_printf(rig.world.arena, "\"state\":\"open\","
	    "\"open_until\":%lld",
	    (long long)(clock_wall_ns() + 100 * NS_PER_S)));
	assert_false(check(&rig).allow);
	world_close(&rig.world);
	rig.world.config.directory = "";
	world_open(&rig.world);
	world_pause(&rig.world, 1500);
	assert_false(check(&rig).allow);
	admission_on_synced(rig.world.breakers);
	put(&rig, 4, "\"since\":0");
	assert_true(check(&rig).allow);
	rig.world.config.directory = arena_strndup(rig.world.arena,
	    rig.world.config.circuit_dir,
	    strlen(rig.world.config.circuit_dir) - strlen("/circuits"));
	end(&rig);
}

/* -- reports -------------------------------------------------------------- */

static void
what_applications_report_is_counted(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	answer = check(&rig);
	report(&rig, &answer, REGENT_CALL_OK);
	report(&rig, &answer, REGENT_CALL_FAILED);
	report(&rig, &answer, REGENT_CALL_FAILED | REGENT_CALL_SLOW);
	report(&rig, &answer, REGENT_CALL_REJECTED);
	report(&rig, &answer, REGENT_CALL_HEALTH);
	shm_publisher_drain(rig.world.breakers);
	assert_true(metric_value(rig.world.runtime->metrics, METRIC_OUTCOMES,
	    "accepted", NULL) == 5);
	assert_int_equal(sum(close_buckets(&rig), "requests"), 3);
	end(&rig);
	begin(&rig);
	answer = check(&rig);
	report(&rig, &answer, REGENT_CALL_FAILED);
	put(&rig, 3, "\"state\":\"open\"");
	assert_false(check(&rig).allow);
	shm_publisher_drain(rig.world.breakers);
	assert_int_equal(sum(close_buckets(&rig), "rejected"), 1);
	end(&rig);
}

static void
latencies_arrive_in_their_bucket(void **state)
{
	struct regent_circuit_answer answer;
	struct value buckets, pairs;
	struct rig rig;
	uint32_t n = 0;
	double us;

	UNUSED(state);
	begin(&rig);
	answer = check(&rig);
	for (us = 1.5; us < 1e9; us *= 1.7)
		assert_true(regent_circuit_report(rig.circuit, &answer, 0,
		    (int64_t)(us * 1000)));
	shm_publisher_drain(rig.world.breakers);
	buckets = close_buckets(&rig);
	assert_int_equal(buckets.len, 1);
	pairs = wire_get(buckets.items[0], "hist");
	for (us = 1.5; us < 1e9; us *= 1.7, n++) {
		assert_true(2 * n < pairs.len);
		assert_int_equal(hist_index(us),
		    value_to_double(pairs.items[2 * n]));
	}
	assert_int_equal(2 * n, pairs.len);
	end(&rig);
}

static void
reports_of_an_old_generation_are_stale(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	answer = check(&rig);
	put(&rig, 3, "\"generation\":9");
	report(&rig, &answer, REGENT_CALL_FAILED);
	shm_publisher_drain(rig.world.breakers);
	assert_true(metric_value(rig.world.runtime->metrics, METRIC_OUTCOMES,
	    "stale", NULL) == 1);
	assert_int_equal(sum(close_buckets(&rig), "requests"), 0);
	end(&rig);
}

static void
a_truncated_ring_is_made_again(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig;
	unsigned i;

	UNUSED(state);
	begin(&rig);
	assert_int_equal(truncate(arena_printf(rig.world.arena,
	    "%s/ring.%u", rig.world.config.circuit_dir, geteuid()), 0), 0);
	shm_publisher_drain(rig.world.breakers);
	shm_publisher_drain(rig.world.breakers);
	shm_publisher_refresh(rig.world.breakers);
	/* The application finds it within a second or so. Until then it would
	 * touch what is not there, as it deserves. */
	regent_circuit_close(rig.circuit);
	assert_int_equal(regent_circuit_open(rig.world.config.circuit_dir,
	    "payments", &rig.circuit), 0);
	answer = check(&rig);
	for (i = 0; i < 10; i++)
		report(&rig, &answer, REGENT_CALL_OK);
	shm_publisher_drain(rig.world.breakers);
	assert_int_equal(sum(close_buckets(&rig), "requests"), 10);
	end(&rig);
}

static void
files_that_were_removed_are_made_again(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	assert_int_equal(unlink(arena_printf(rig.world.arena,
	    "%s/ring.%u", rig.world.config.circuit_dir, geteuid())), 0);
	assert_int_equal(unlink(arena_printf(rig.world.arena, "%s/table",
	    rig.world.config.circuit_dir)), 0);
	shm_publisher_drain(rig.world.breakers);
	shm_publisher_refresh(rig.world.breakers);
	regent_circuit_close(rig.circuit);
	assert_int_equal(regent_circuit_open(rig.world.config.circuit_dir,
	    "payments", &rig.circuit), 0);
	answer = check(&rig);
	assert_int_equal(answer.state, REGENT_CIRCUIT_CLOSED);
	report(&rig, &answer, REGENT_CALL_OK);
	shm_publisher_drain(rig.world.breakers);
	assert_int_equal(sum(close_buckets(&rig), "requests"), 1);
	end(&rig);
}

/* -- permits -------------------------------------------------------------- */

/* The ring has used the circuit lately, or not. */
static void
use(struct rig *rig)
{
	struct regent_circuit_answer answer = check(rig);

	report(rig, &answer, REGENT_CALL_OK);
	shm_publisher_drain(rig->world.breakers);
}

static unsigned
probes(struct rig *rig, unsigned n, struct regent_circuit_answer *ret)
{
	unsigned i, allowed = 0;

	for (i = 0; i < n; i++) {
		*ret = check(rig);
		allowed += ret->allow && ret->probe;
		if (ret->allow)
			return allowed;
	}
	return allowed;
}

static unsigned
all_probes(struct rig *rig)
{
	struct regent_circuit_answer answer;
	unsigned i, allowed = 0;

	for (i = 0; i < 10; i++)
		allowed += probes(rig, 1, &answer);
	return allowed;
}

static void
a_ring_in_use_has_the_agents_permits_at_once(void **state)
{
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	use(&rig);
	put(&rig, 3, HALF_OPEN);
	assert_int_equal(all_probes(&rig), 3);
	assert_false(http_allows(&rig));
	shm_publisher_drain(rig.world.breakers);
	assert_int_equal(all_probes(&rig), 0);
	end(&rig);
}

static void
a_ring_that_was_idle_gets_permits_when_it_wants_them(void **state)
{
	struct rig rig;
	unsigned i, allowed = 0;

	UNUSED(state);
	begin(&rig);
	put(&rig, 3, HALF_OPEN);
	for (i = 0; i < 10; i++) {
		struct regent_circuit_answer answer;

		allowed += probes(&rig, 2, &answer);
		shm_publisher_drain(rig.world.breakers);
	}
	assert_int_equal(allowed, 3);
	assert_false(http_allows(&rig));
	end(&rig);
}

static void
permits_that_a_ring_does_not_take_are_recalled(void **state)
{
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	use(&rig);
	put(&rig, 3, HALF_OPEN);
	assert_true(http_allows(&rig));
	assert_true(http_allows(&rig));
	assert_int_equal(all_probes(&rig), 1);
	assert_false(http_allows(&rig));
	end(&rig);
}

/* Its report decides; and it is out until then. */
static void
the_outcomes_of_probes_are_told_apart(void **state)
{
	struct regent_circuit_answer answer;
	struct value buckets;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	use(&rig);
	put(&rig, 3, HALF_OPEN);
	assert_int_equal(probes(&rig, 1, &answer), 1);
	report(&rig, &answer, REGENT_CALL_OK);
	assert_int_equal(probes(&rig, 1, &answer), 1);
	report(&rig, &answer, REGENT_CALL_FAILED);
	shm_publisher_drain(rig.world.breakers);
	buckets = close_buckets(&rig);
	assert_int_equal(sum(buckets, "probe_generation"), 4);
	assert_int_equal(sum(buckets, "probes_ok"), 1);
	assert_int_equal(sum(buckets, "probes_failed"), 1);
	end(&rig);
}

/* Something else forbade the call: the permit is for another one, at once. */
static void
a_probe_that_was_not_made_comes_back(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig;

	UNUSED(state);
	begin(&rig);
	use(&rig);
	put(&rig, 3, HALF_OPEN);
	assert_int_equal(probes(&rig, 1, &answer), 1);
	report(&rig, &answer, REGENT_CALL_REJECTED);
	shm_publisher_drain(rig.world.breakers);
	assert_true(http_allows(&rig));
	assert_int_equal(all_probes(&rig), 2);
	assert_false(http_allows(&rig));
	assert_int_equal(sum(close_buckets(&rig), "probes_ok"), 0);
	end(&rig);
}

static void
a_probe_that_is_never_reported_comes_back(void **state)
{
	struct rig rig;
	int64_t end_ns = clock_mono_ns() + 20 * NS_PER_S;

	UNUSED(state);
	begin(&rig);
	use(&rig);
	put(&rig, 3, HALF_OPEN_FOR("1000"));
	assert_in_range(all_probes(&rig), 3, 10);
	shm_publisher_drain(rig.world.breakers);
	while (all_probes(&rig) == 0 && clock_mono_ns() < end_ns) {
		shm_publisher_drain(rig.world.breakers);
		usleep(20000);
	}
	assert_true(clock_mono_ns() < end_ns);
	end(&rig);
}

/* -- configuration -------------------------------------------------------- */

static void
users_get_a_ring_of_their_own(void **state)
{
	static const char *const users[] = { "65534", "65534" };
	struct diag diag = { 0 };
	struct world world;
	struct stat st;

	UNUSED(state);
	world_start(&world, 0);
	world.config.circuit_dir = circuit_dir(&world);
	world.config.circuit_users = (struct config_texts){
	    (const char **)(uintptr_t)users, 2 };
	if (geteuid() != 0) {
		assert_int_equal(world_try_open(&world, &diag),
		    ERR_DENIED);
	} else {
		world_open(&world);
		assert_int_equal(stat(arena_printf(world.arena,
		    "%s/ring.65534", world.config.circuit_dir), &st), 0);
		assert_int_equal(st.st_uid, 65534);
		assert_int_equal(st.st_mode & 07777, 0600);
	}
	world_end(&world);
}

static void
a_user_that_is_not_there_is_named(void **state)
{
	static const char *const users[] = { "no-such-user" };
	struct diag diag = { 0 };
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world.config.circuit_dir = circuit_dir(&world);
	world.config.circuit_users = (struct config_texts){
	    (const char **)(uintptr_t)users, 1 };
	assert_int_equal(world_try_open(&world, &diag),
	    ERR_NOTFOUND);
	assert_non_null(strstr(diag.text, "no-such-user"));
	world_end(&world);
}

/* An agent that starts without any controller goes by what is on its disk. */
static void
an_open_circuit_on_disk_is_told_from_the_first_moment_on(void **state)
{
	struct regent_circuit_answer answer;
	struct rig rig = { .circuit = NULL };
	struct world *world = &rig.world;

	UNUSED(state);
	begin(&rig);
	put(&rig, 3, "\"state\":\"open\",\"since\":1,"
	    "\"open_until\":1");
	assert_false(check(&rig).allow);
	world_close(world);
	world_open(world);
	answer = check(&rig);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	end(&rig);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    an_open_circuit_on_disk_is_told_from_the_first_moment_on),
		cmocka_unit_test(applications_see_what_the_gate_answers),
		cmocka_unit_test(
		    an_agent_that_knows_nothing_takes_nothing_away),
		cmocka_unit_test(what_applications_report_is_counted),
		cmocka_unit_test(latencies_arrive_in_their_bucket),
		cmocka_unit_test(reports_of_an_old_generation_are_stale),
		cmocka_unit_test(a_truncated_ring_is_made_again),
		cmocka_unit_test(files_that_were_removed_are_made_again),
		cmocka_unit_test(a_ring_in_use_has_the_agents_permits_at_once),
		cmocka_unit_test(
		    a_ring_that_was_idle_gets_permits_when_it_wants_them),
		cmocka_unit_test(
		    permits_that_a_ring_does_not_take_are_recalled),
		cmocka_unit_test(the_outcomes_of_probes_are_told_apart),
		cmocka_unit_test(a_probe_that_was_not_made_comes_back),
		cmocka_unit_test(a_probe_that_is_never_reported_comes_back),
		cmocka_unit_test(users_get_a_ring_of_their_own),
		cmocka_unit_test(a_user_that_is_not_there_is_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
