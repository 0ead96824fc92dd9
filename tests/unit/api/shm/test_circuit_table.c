/* Tests the shared-memory circuit table across updates and agent restarts. */
#include "fixture.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/shm/layout.h"

#define S(seconds) ((seconds)*NS_PER_S)

static struct regent_circuit_decision
check(struct regent_circuit *circuit)
{
	struct regent_circuit_decision answer;
	bool allow = regent_circuit_check(circuit, &answer);

	assert_int_equal(allow, answer.allow);
	return answer;
}

static void
closed_circuit_allows_calls(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	answer = check(circuit);
	assert_true(answer.allow);
	assert_false(answer.probe);
	assert_int_equal(answer.state, REGENT_CIRCUIT_CLOSED);
	assert_string_equal(answer.reason, "");
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
open_circuit_denies_with_retry_time(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	world.entry.retry_ns = clock_mono_ns() + S(50);
	world_tell(&world, CIRCUIT_OPEN, 1);
	answer = check(circuit);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	assert_string_equal(answer.reason, "the circuit is open");
	assert_in_range(answer.retry_after_ms, 1, 51000);
	world.entry.mode = REGENT_CIRCUIT_FORCED_OPEN;
	world_tell(&world, CIRCUIT_OPEN, 1);
	answer = check(circuit);
	assert_int_equal(answer.mode, REGENT_CIRCUIT_FORCED_OPEN);
	assert_string_equal(answer.reason, "forced open");
	world.entry.mode = REGENT_CIRCUIT_FORCED_CLOSED;
	world_tell(&world, CIRCUIT_CLOSED, 1);
	answer = check(circuit);
	assert_true(answer.allow);
	assert_int_equal(answer.mode, REGENT_CIRCUIT_FORCED_CLOSED);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
denial_is_counted(void **state)
{
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	world_tell(&world, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	assert_false(check(circuit).allow);
	assert_true(world_drain(&world));
	assert_int_equal(world.by_call[REGENT_CALL_REJECTED], 2);
	assert_int_equal(world.calls, 2);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
put(struct world *world, const char *const names[], size_t n)
{
	size_t i;

	circuit_table_begin(world->table);
	for (i = 0; i < n; i++)
		assert_true(circuit_table_put(world->table,
		    str_from_c(names[i]), &world->entry));
	circuit_table_end(world->table);
}

static const char *
name_of(struct regent_circuit *circuit, struct regent_circuit_status *status)
{
	regent_circuit_get_status(circuit, status);
	return status->name;
}

static void
circuit_is_found_by_key_or_suffix(void **state)
{
	static const char *const names[] = { "eu/shop/circuit/payments",
		"eu/shop/circuit/mail", "eu/bank/circuit/mail" };
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	put(&world, names, 3);
	circuit = world_open(&world, "payments");
	assert_string_equal(name_of(circuit, &status), names[0]);
	regent_circuit_close(circuit);
	circuit = world_open(&world, "bank/circuit/mail");
	assert_string_equal(name_of(circuit, &status), names[2]);
	regent_circuit_close(circuit);
	circuit = world_open(&world, "mail"); /* ambiguous suffix */
	assert_string_equal(name_of(circuit, &status), "");
	assert_true(check(circuit).allow);
	regent_circuit_close(circuit);
	circuit = world_open(&world, "ayments");
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(check(circuit).ticket, 0);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
settings_are_passed_unchanged(void **state)
{
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	char text[2 * CIRCUIT_SETTINGS_SIZE];
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	world.entry.settings = STR("{\"timeout_ms\":250}");
	world.entry.permits = 7;
	world_tell(&world, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_string_equal(status.settings, "{\"timeout_ms\":250}");
	assert_int_equal(status.permits, 7);
	assert_int_equal(status.generation, 41);
	assert_true(status.agent_alive);
	/* Oversized settings are omitted, not truncated. */
	memset(text, 'x', sizeof(text));
	world.entry.settings = str_from(text, CIRCUIT_SETTINGS_SIZE);
	world_tell(&world, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_string_equal(status.settings, "");
	world.entry.settings = str_from(text, CIRCUIT_SETTINGS_SIZE - 1);
	world_tell(&world, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_int_equal(strlen(status.settings), CIRCUIT_SETTINGS_SIZE - 1);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* -- without an agent ----------------------------------------------------- */

static void
open_state_expires_without_agent(void **state)
{
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	world.entry.until_ns = clock_mono_ns() - S(1);
	world_tell(&world, CIRCUIT_OPEN, 1);
	/* The circuit stays open while the agent is alive. */
	assert_false(check(circuit).allow);
	circuit_table_beat(world.table, clock_mono_ns() - S(10));
	assert_true(check(circuit).allow);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	world.entry.until_ns = INT64_MAX; /* an override */
	world_tell(&world, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
no_agent_allows_calls_and_drops_reports(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;

	UNUSED(state);
	assert_int_equal(regent_circuit_open("/tmp/regent-no-such", "payments",
	    &circuit), 0);
	answer = check(circuit);
	assert_true(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_UNKNOWN);
	assert_false(regent_circuit_report(circuit, &answer, 0, 5));
	regent_circuit_close(circuit);
	assert_int_equal(regent_circuit_open(NULL, "", &circuit), EINVAL);
	regent_circuit_close(NULL);
}

static bool
wait_for_state(struct regent_circuit *circuit, enum regent_circuit_state due)
{
	unsigned i;

	for (i = 0; i < 2000 && check(circuit).state != due; i++)
		usleep(10000);
	return check(circuit).state == due;
}

static void
late_agent_is_detected(void **state)
{
	struct circuit_table *table;
	struct regent_circuit *circuit;
	struct world world;
	char dir[128];

	UNUSED(state);
	world_begin(&world, "");
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/later", world.dir));
	assert_int_equal(regent_circuit_open(dir, "payments", &circuit), 0);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(circuit_table_open(dir, "", &table, NULL), OK);
	assert_true(circuit_table_put(table, STR(KEY), &world.entry));
	assert_true(wait_for_state(circuit, REGENT_CIRCUIT_CLOSED));
	circuit_table_close(table);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
late_circuit_is_detected(void **state)
{
	struct regent_circuit *circuit, *other;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	other = world_open(&world, "eu/shop/circuit/other");
	assert_int_equal(check(other).state, REGENT_CIRCUIT_UNKNOWN);
	put(&world, (const char *const[]){ KEY, "eu/shop/circuit/other" }, 2);
	assert_true(wait_for_state(other, REGENT_CIRCUIT_CLOSED));
	/* A removed circuit is detected too. */
	world_tell(&world, CIRCUIT_CLOSED, 1);
	assert_int_equal(check(other).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	regent_circuit_close(circuit);
	regent_circuit_close(other);
	world_end(&world);
}

static void
agent_restart_is_detected_immediately(void **state)
{
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	world_restart(&world, "");
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	world_tell(&world, CIRCUIT_OPEN, 2);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_OPEN);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
recreated_files_are_reopened(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	char path[128];
	struct world world;
	unsigned i;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", world.dir));
	assert_int_equal(unlink(path), 0);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", world.dir,
	    geteuid()));
	assert_int_equal(unlink(path), 0);
	world_restart(&world, "");
	world_tell(&world, CIRCUIT_CLOSED, 1);
	/* A thread reads the clock only once per several checks. */
	for (i = 0; i < 2000 && world.calls == 0; i++) {
		unsigned k;

		usleep(10000);
		for (k = 0; k < 200; k++)
			answer = check(circuit);
		IGNORE_RESULT(regent_circuit_report(circuit, &answer, 0, 1));
		assert_true(world_drain(&world));
	}
	assert_int_equal(world.calls, 1);
	world_tell(&world, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* The agent survives external damage to the file and repairs it. */
static void
damaged_or_deleted_table_is_recreated(void **state)
{
	struct regent_circuit *circuit;
	struct diag diag = { 0 };
	char path[128];
	struct world world;
	int how;

	UNUSED(state);
	world_begin(&world, "");
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", world.dir));
	assert_false(circuit_table_mend(world.table, &diag));
	for (how = 0; how < 2; how++) {
		assert_int_equal(how == 0 ? truncate(path, 0) : unlink(path),
		    0);
		circuit_table_beat(world.table, clock_mono_ns());
		assert_true(circuit_table_mend(world.table, &diag));
		assert_false(circuit_table_mend(world.table, &diag));
		circuit_table_beat(world.table, clock_mono_ns());
		world_tell(&world, CIRCUIT_OPEN, 1);
		circuit = world_open(&world, KEY);
		assert_false(check(circuit).allow);
		regent_circuit_close(circuit);
	}
	assert_int_equal(unlink(path), 0);
	assert_int_equal(chmod(world.dir, 0777), 0);
	assert_false(circuit_table_mend(world.table, &diag));
	assert_int_equal(diag.code, ERR_DENIED);
	world_tell(&world, CIRCUIT_CLOSED, 2); /* truncated to nothing */
	world_end(&world);
}

/* -- the directory -------------------------------------------------------- */

static void
second_agent_is_refused(void **state)
{
	struct circuit_table *second;
	struct diag diag = { 0 };
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	assert_int_equal(circuit_table_open(world.dir, "", &second, &diag),
	    ERR_BUSY);
	world_end(&world);
}

static unsigned
mode_of(const struct world *world, const char *name)
{
	char path[128];
	struct stat st;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/%s", world->dir, name));
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_uid, geteuid());
	return st.st_mode & 07777;
}

static void
table_is_public_and_ring_is_private(void **state)
{
	char ring[32];
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	IGNORE_RESULT(snprintf(ring, sizeof(ring), "ring.%u", geteuid()));
	assert_int_equal(mode_of(&world, "table"), 0644);
	assert_int_equal(mode_of(&world, ring), 0600);
	assert_int_equal(mode_of(&world, "lock"), 0600);
	world_end(&world);
}

static void
new_directory_is_world_accessible(void **state)
{
	struct circuit_table *table;
	mode_t before = umask(077);
	struct world world;
	char dir[128];

	UNUSED(state);
	world_begin(&world, "");
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/a/b", world.dir));
	assert_int_equal(circuit_table_open(dir, "", &table, NULL), OK);
	assert_int_equal(mode_of(&world, "a"), 0755);
	assert_int_equal(mode_of(&world, "a/b"), 0755);
	assert_int_equal(mode_of(&world, "a/b/table"), 0644);
	circuit_table_close(table);
	world_end(&world);
	IGNORE_RESULT(umask(before));
}

static void
world_writable_directory_is_refused(void **state)
{
	struct circuit_table *table;
	struct diag diag = { 0 };
	char dir[] = "/tmp/regent-circuit-XXXXXX";

	UNUSED(state);
	assert_non_null(mkdtemp(dir));
	assert_int_equal(chmod(dir, 01777), 0);
	assert_int_equal(circuit_table_open(dir, "", &table, &diag),
	    ERR_DENIED);
	assert_int_equal(rmdir(dir), 0);
}

static void
damaged_table_is_replaced(void **state)
{
	char path[128];
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", world.dir));
	circuit_table_close(world.table);
	assert_int_equal(truncate(path, 1000), 0);
	assert_int_equal(circuit_table_open(world.dir, "", &world.table, NULL),
	    OK);
	world_tell(&world, CIRCUIT_CLOSED, 1);
	circuit_table_close(world.table);
	/* A table of another version is replaced too. */
	assert_int_equal(truncate(path, 0), 0);
	assert_int_equal(truncate(path, sizeof(struct circuit_table_map)), 0);
	assert_int_equal(circuit_table_open(world.dir, "", &world.table, NULL),
	    OK);
	world_tell(&world, CIRCUIT_CLOSED, 1);
	world_end(&world);
}

static void
full_table_refuses_and_reuses_slots(void **state)
{
	char name[64];
	struct world world;
	unsigned i;

	UNUSED(state);
	world_begin(&world, "");
	circuit_table_begin(world.table);
	for (i = 0; i < CIRCUIT_SLOTS_MAX - 1; i++) {
		IGNORE_RESULT(snprintf(name, sizeof(name), "eu/a/circuit/%u", i));
		assert_true(circuit_table_put(world.table, str_from_c(name),
		    &world.entry));
	}
	assert_false(circuit_table_put(world.table, STR("eu/a/circuit/more"),
	    &world.entry));
	circuit_table_end(world.table); /* KEY was not put, so it is removed */
	circuit_table_begin(world.table);
	assert_true(circuit_table_put(world.table, STR("eu/a/circuit/more"),
	    &world.entry));
	assert_false(circuit_table_put(world.table, STR(""), &world.entry));
	world_end(&world);
}

/* -- at once -------------------------------------------------------------- */

struct reader {
	struct regent_circuit *circuit;
	atomic_bool stop, torn;
};

/* Permits and settings are derived from the generation, so that a torn read is
 * detected. */
static void *
reader_main(void *data)
{
	struct reader *reader = data;
	struct regent_circuit_status status;
	char due[64];

	while (!atomic_load(&reader->stop)) {
		regent_circuit_get_status(reader->circuit, &status);
		IGNORE_RESULT(snprintf(due, sizeof(due), "{\"n\":%llu}",
		    (unsigned long long)status.generation));
		if (status.permits != status.generation * 7 ||
		    strcmp(status.settings, due) != 0)
			atomic_store(&reader->torn, true);
	}
	return NULL;
}

static void
concurrent_reads_are_consistent(void **state)
{
	struct reader reader = { 0 };
	struct world world;
	pthread_t thread;
	char text[64];
	uint64_t i;

	UNUSED(state);
	world_begin(&world, "");
	reader.circuit = world_open(&world, KEY);
	for (i = 1; i <= 20000; i++) {
		IGNORE_RESULT(snprintf(text, sizeof(text), "{\"n\":%llu}",
		    (unsigned long long)i));
		world.entry.permits = (uint32_t)(7 * i);
		world.entry.settings = str_from_c(text);
		world_tell(&world, (unsigned)i % 3, i);
		if (i == 1)
			assert_int_equal(pthread_create(&thread, NULL, reader_main,
			    &reader), 0);
	}
	atomic_store(&reader.stop, true);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_false(atomic_load(&reader.torn));
	regent_circuit_close(reader.circuit);
	world_end(&world);
}

static NORETURN void
publish_forever(struct world *world)
{
	uint64_t i;

	for (i = 1;; i++) {
		world->entry.permits = (uint32_t)(7 * i);
		world_tell(world, (unsigned)i % 3, i);
	}
}

/* An agent that publishes continuously is killed, and its successor adopts the
 * table. */
static void
table_is_readable_after_agent_is_killed(void **state)
{
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	struct world world;
	unsigned round;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, KEY);
	/* An agent that is killed before publishing leaves this state. */
	world.entry.permits = 7;
	world_tell(&world, CIRCUIT_OPEN, 1);
	for (round = 1; round <= 20; round++) {
		pid_t pid;

		fflush(stdout);
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0)
			publish_forever(&world);
		usleep(1000 + 777 * round);
		kill(pid, SIGKILL);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		regent_circuit_get_status(circuit, &status);
		assert_string_equal(status.name, KEY);
		assert_int_equal((uint32_t)(status.generation * 7),
		    status.permits);
		world_restart(&world, "");
		world.entry.permits = 7;
		world_tell(&world, CIRCUIT_OPEN, 1);
		assert_int_equal(check(circuit).state, REGENT_CIRCUIT_OPEN);
	}
	regent_circuit_close(circuit);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(closed_circuit_allows_calls),
		cmocka_unit_test(
		    open_circuit_denies_with_retry_time),
		cmocka_unit_test(denial_is_counted),
		cmocka_unit_test(
		    circuit_is_found_by_key_or_suffix),
		cmocka_unit_test(settings_are_passed_unchanged),
		cmocka_unit_test(
		    open_state_expires_without_agent),
		cmocka_unit_test(
		    no_agent_allows_calls_and_drops_reports),
		cmocka_unit_test(late_agent_is_detected),
		cmocka_unit_test(late_circuit_is_detected),
		cmocka_unit_test(agent_restart_is_detected_immediately),
		cmocka_unit_test(
		    recreated_files_are_reopened),
		cmocka_unit_test(damaged_or_deleted_table_is_recreated),
		cmocka_unit_test(second_agent_is_refused),
		cmocka_unit_test(
		    table_is_public_and_ring_is_private),
		cmocka_unit_test(new_directory_is_world_accessible),
		cmocka_unit_test(world_writable_directory_is_refused),
		cmocka_unit_test(damaged_table_is_replaced),
		cmocka_unit_test(full_table_refuses_and_reuses_slots),
		cmocka_unit_test(concurrent_reads_are_consistent),
		cmocka_unit_test(
		    table_is_readable_after_agent_is_killed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
