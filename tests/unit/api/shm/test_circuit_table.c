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

TEST(closed_circuit_allows_calls)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	answer = check(circuit);
	assert_true(answer.allow);
	assert_false(answer.probe);
	assert_int_equal(answer.state, REGENT_CIRCUIT_CLOSED);
	assert_string_equal(answer.reason, "");
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(open_circuit_denies_with_retry_time)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	env.entry.retry_ns = clock_mono_ns() + S(50);
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	answer = check(circuit);
	assert_false(answer.allow);
	assert_int_equal(answer.state, REGENT_CIRCUIT_OPEN);
	assert_string_equal(answer.reason, "the circuit is open");
	assert_in_range(answer.retry_after_ms, 1, 51000);
	env.entry.mode = REGENT_CIRCUIT_FORCED_OPEN;
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	answer = check(circuit);
	assert_int_equal(answer.mode, REGENT_CIRCUIT_FORCED_OPEN);
	assert_string_equal(answer.reason, "forced open");
	env.entry.mode = REGENT_CIRCUIT_FORCED_CLOSED;
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	answer = check(circuit);
	assert_true(answer.allow);
	assert_int_equal(answer.mode, REGENT_CIRCUIT_FORCED_CLOSED);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(denial_is_counted)
{
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	assert_false(check(circuit).allow);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.by_call[REGENT_CALL_REJECTED], 2);
	assert_int_equal(env.calls, 2);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

static void
put(struct shm_env *env, const char *const names[], size_t n)
{
	size_t i;

	circuit_table_begin(env->table);
	for (i = 0; i < n; i++)
		assert_true(circuit_table_put(env->table, str_from_c(names[i]), &env->entry));
	circuit_table_end(env->table);
}

static const char *
name_of(struct regent_circuit *circuit, struct regent_circuit_status *status)
{
	regent_circuit_get_status(circuit, status);
	return status->name;
}

TEST(circuit_is_found_by_key_or_suffix)
{
	static const char *const names[] = { "eu/shop/circuit/payments", "eu/shop/circuit/mail",
		"eu/bank/circuit/mail" };
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	put(&env, names, 3);
	circuit = shm_env_open(&env, "payments");
	assert_string_equal(name_of(circuit, &status), names[0]);
	regent_circuit_close(circuit);
	circuit = shm_env_open(&env, "bank/circuit/mail");
	assert_string_equal(name_of(circuit, &status), names[2]);
	regent_circuit_close(circuit);
	circuit = shm_env_open(&env, "mail"); /* ambiguous suffix */
	assert_string_equal(name_of(circuit, &status), "");
	assert_true(check(circuit).allow);
	regent_circuit_close(circuit);
	assert_true(circuit_table_put(env.table, str_from_c(names[2]),
	    &(struct circuit_entry){ .qualified = true, .until_ns = INT64_MAX }));
	for (size_t i = 0; i < 3; i++) {
		static const char *const lookups[] = { "mail", "circuit/mail",
			"bank/circuit/mail" };

		circuit = shm_env_open(&env, lookups[i]);
		assert_string_equal(name_of(circuit, &status), names[i == 2 ? 2 : 1]);
		regent_circuit_close(circuit);
	}
	circuit = shm_env_open(&env, "ayments");
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(check(circuit).ticket, 0);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(settings_are_passed_unchanged)
{
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	char text[2 * CIRCUIT_SETTINGS_SIZE];
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	env.entry.settings = STR("{\"timeout_ms\":250}");
	env.entry.permits = 7;
	shm_env_publish(&env, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_string_equal(status.settings, "{\"timeout_ms\":250}");
	assert_int_equal(status.permits, 7);
	assert_int_equal(status.generation, 41);
	assert_true(status.agent_alive);
	/* Oversized settings are omitted, not truncated. */
	memset(text, 'x', sizeof(text));
	env.entry.settings = str_from(text, CIRCUIT_SETTINGS_SIZE);
	shm_env_publish(&env, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_string_equal(status.settings, "");
	env.entry.settings = str_from(text, CIRCUIT_SETTINGS_SIZE - 1);
	shm_env_publish(&env, CIRCUIT_CLOSED, 41);
	regent_circuit_get_status(circuit, &status);
	assert_int_equal(strlen(status.settings), CIRCUIT_SETTINGS_SIZE - 1);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* -- without an agent ----------------------------------------------------- */

TEST(open_state_expires_without_agent)
{
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	env.entry.until_ns = clock_mono_ns() - S(1);
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	/* The circuit stays open while the agent is alive. */
	assert_false(check(circuit).allow);
	circuit_table_heartbeat(env.table, clock_mono_ns() - S(10));
	assert_true(check(circuit).allow);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	env.entry.until_ns = INT64_MAX; /* an override */
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(no_agent_allows_calls_and_drops_reports)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;

	assert_int_equal(regent_circuit_open("/tmp/regent-no-such", "payments", &circuit), 0);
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

TEST(late_agent_is_detected)
{
	struct circuit_table *table;
	struct regent_circuit *circuit;
	struct shm_env env;
	char dir[128];

	shm_env_init(&env, "");
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/later", env.dir));
	assert_int_equal(regent_circuit_open(dir, "payments", &circuit), 0);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(circuit_table_open(dir, "", &table, NULL), OK);
	assert_true(circuit_table_put(table, STR(KEY), &env.entry));
	assert_true(wait_for_state(circuit, REGENT_CIRCUIT_CLOSED));
	circuit_table_close(table);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(late_circuit_is_detected)
{
	struct regent_circuit *circuit, *other;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	other = shm_env_open(&env, "eu/shop/circuit/other");
	assert_int_equal(check(other).state, REGENT_CIRCUIT_UNKNOWN);
	put(&env, (const char *const[]){ KEY, "eu/shop/circuit/other" }, 2);
	assert_true(wait_for_state(other, REGENT_CIRCUIT_CLOSED));
	/* A removed circuit is detected too. */
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	assert_int_equal(check(other).state, REGENT_CIRCUIT_UNKNOWN);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	regent_circuit_close(circuit);
	regent_circuit_close(other);
	shm_env_fini(&env);
}

TEST(agent_restart_is_detected_immediately)
{
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	shm_env_restart(&env, "");
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_CLOSED);
	shm_env_publish(&env, CIRCUIT_OPEN, 2);
	assert_int_equal(check(circuit).state, REGENT_CIRCUIT_OPEN);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(recreated_files_are_reopened)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	char path[128];
	struct shm_env env;
	unsigned i;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", env.dir));
	assert_int_equal(unlink(path), 0);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", env.dir, geteuid()));
	assert_int_equal(unlink(path), 0);
	shm_env_restart(&env, "");
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	/* A thread reads the clock only once per several checks. */
	for (i = 0; i < 2000 && env.calls == 0; i++) {
		unsigned k;

		usleep(10000);
		for (k = 0; k < 200; k++)
			answer = check(circuit);
		IGNORE_RESULT(regent_circuit_report(circuit, &answer, 0, 1));
		assert_true(shm_env_drain(&env));
	}
	assert_int_equal(env.calls, 1);
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	assert_false(check(circuit).allow);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* The agent survives external damage to the file and repairs it. */
TEST(damaged_or_deleted_table_is_recreated)
{
	struct regent_circuit *circuit;
	struct diag diag = { 0 };
	char path[128];
	struct shm_env env;
	int variant;

	shm_env_init(&env, "");
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", env.dir));
	assert_false(circuit_table_repair(env.table, &diag));
	for (variant = 0; variant < 2; variant++) {
		assert_int_equal(variant == 0 ? truncate(path, 0) : unlink(path), 0);
		circuit_table_heartbeat(env.table, clock_mono_ns());
		assert_true(circuit_table_repair(env.table, &diag));
		assert_false(circuit_table_repair(env.table, &diag));
		circuit_table_heartbeat(env.table, clock_mono_ns());
		shm_env_publish(&env, CIRCUIT_OPEN, 1);
		circuit = shm_env_open(&env, KEY);
		assert_false(check(circuit).allow);
		regent_circuit_close(circuit);
	}
	assert_int_equal(unlink(path), 0);
	assert_int_equal(chmod(env.dir, 0777), 0);
	assert_false(circuit_table_repair(env.table, &diag));
	assert_int_equal(diag.code, ERR_DENIED);
	shm_env_publish(&env, CIRCUIT_CLOSED, 2); /* truncated to nothing */
	shm_env_fini(&env);
}

/* -- the directory -------------------------------------------------------- */

TEST(second_agent_is_refused)
{
	struct circuit_table *second;
	struct diag diag = { 0 };
	struct shm_env env;

	shm_env_init(&env, "");
	assert_int_equal(circuit_table_open(env.dir, "", &second, &diag), ERR_BUSY);
	shm_env_fini(&env);
}

static unsigned
mode_of(const struct shm_env *env, const char *name)
{
	char path[128];
	struct stat st;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/%s", env->dir, name));
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_uid, geteuid());
	return st.st_mode & 07777;
}

TEST(table_is_public_and_ring_is_private)
{
	char ring[32];
	struct shm_env env;

	shm_env_init(&env, "");
	IGNORE_RESULT(snprintf(ring, sizeof(ring), "ring.%u", geteuid()));
	assert_int_equal(mode_of(&env, "table"), 0644);
	assert_int_equal(mode_of(&env, ring), 0600);
	assert_int_equal(mode_of(&env, "lock"), 0600);
	shm_env_fini(&env);
}

TEST(new_directory_is_world_accessible)
{
	struct circuit_table *table;
	mode_t before = umask(077);
	struct shm_env env;
	char dir[128];

	shm_env_init(&env, "");
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "%s/a/b", env.dir));
	assert_int_equal(circuit_table_open(dir, "", &table, NULL), OK);
	assert_int_equal(mode_of(&env, "a"), 0755);
	assert_int_equal(mode_of(&env, "a/b"), 0755);
	assert_int_equal(mode_of(&env, "a/b/table"), 0644);
	circuit_table_close(table);
	shm_env_fini(&env);
	IGNORE_RESULT(umask(before));
}

TEST(world_writable_directory_is_refused)
{
	struct circuit_table *table;
	struct diag diag = { 0 };
	char dir[] = "/tmp/regent-circuit-XXXXXX";

	assert_non_null(mkdtemp(dir));
	assert_int_equal(chmod(dir, 01777), 0);
	assert_int_equal(circuit_table_open(dir, "", &table, &diag), ERR_DENIED);
	assert_int_equal(rmdir(dir), 0);
}

TEST(damaged_table_is_replaced)
{
	char path[128];
	struct shm_env env;

	shm_env_init(&env, "");
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/table", env.dir));
	circuit_table_close(env.table);
	assert_int_equal(truncate(path, 1000), 0);
	assert_int_equal(circuit_table_open(env.dir, "", &env.table, NULL), OK);
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	circuit_table_close(env.table);
	/* A table of another version is replaced too. */
	assert_int_equal(truncate(path, 0), 0);
	assert_int_equal(truncate(path, sizeof(struct circuit_table_map)), 0);
	assert_int_equal(circuit_table_open(env.dir, "", &env.table, NULL), OK);
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	shm_env_fini(&env);
}

static void
keep_slot(void *slot, const struct circuit_record *record)
{
	*(unsigned *)slot = record->slot;
}

TEST(full_table_refuses_and_reuses_slots)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *last;
	char name[64];
	struct shm_env env;
	unsigned i;

	assert_true(CIRCUIT_SLOTS_MAX > 20000);
	shm_env_init(&env, "");
	circuit_table_begin(env.table);
	env.entry.state = CIRCUIT_OPEN;
	env.entry.until_ns = INT64_MAX;
	for (i = 0; i < CIRCUIT_SLOTS_MAX - 1; i++) {
		IGNORE_RESULT(snprintf(name, sizeof(name), "eu/a/circuit/%u", i));
		assert_true(circuit_table_put(env.table, str_from_c(name), &env.entry));
	}
	assert_false(circuit_table_put(env.table, STR("eu/a/circuit/more"), &env.entry));
	i = 0;
	last = shm_env_open(&env, name);
	assert_false(regent_circuit_check(last, &answer));
	assert_true(circuit_ring_drain(env.ring, keep_slot, &i, &(uint64_t){ 0 }));
	assert_int_equal(i, CIRCUIT_SLOTS_MAX - 1);
	regent_circuit_close(last);
	circuit_table_end(env.table); /* KEY was not put, so it is removed */
	circuit_table_begin(env.table);
	assert_true(circuit_table_put(env.table, STR("eu/a/circuit/more"), &env.entry));
	assert_false(circuit_table_put(env.table, STR(""), &env.entry));
	shm_env_fini(&env);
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
		if (status.permits != status.generation * 7 || strcmp(status.settings, due) != 0)
			atomic_store(&reader->torn, true);
	}
	return NULL;
}

TEST(concurrent_reads_are_consistent)
{
	struct reader reader = { 0 };
	struct shm_env env;
	pthread_t thread;
	char text[64];
	uint64_t i;

	shm_env_init(&env, "");
	reader.circuit = shm_env_open(&env, KEY);
	for (i = 1; i <= 20000; i++) {
		IGNORE_RESULT(snprintf(text, sizeof(text), "{\"n\":%llu}", (unsigned long long)i));
		env.entry.permits = (uint32_t)(7 * i);
		env.entry.settings = str_from_c(text);
		shm_env_publish(&env, (unsigned)i % 3, i);
		if (i == 1)
			assert_int_equal(pthread_create(&thread, NULL, reader_main, &reader), 0);
	}
	atomic_store(&reader.stop, true);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_false(atomic_load(&reader.torn));
	regent_circuit_close(reader.circuit);
	shm_env_fini(&env);
}

static NORETURN void
publish_forever(struct shm_env *env)
{
	uint64_t i;

	for (i = 1;; i++) {
		env->entry.permits = (uint32_t)(7 * i);
		shm_env_publish(env, (unsigned)i % 3, i);
	}
}

/* An agent that publishes continuously is killed, and its successor adopts the
 * table. */
TEST(table_is_readable_after_agent_is_killed)
{
	struct regent_circuit_status status;
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned round;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, KEY);
	/* An agent that is killed before publishing leaves this state. */
	env.entry.permits = 7;
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	for (round = 1; round <= 20; round++) {
		pid_t pid;

		fflush(stdout);
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0)
			publish_forever(&env);
		usleep(1000 + 777 * round);
		kill(pid, SIGKILL);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		regent_circuit_get_status(circuit, &status);
		assert_string_equal(status.name, KEY);
		assert_int_equal((uint32_t)(status.generation * 7), status.permits);
		shm_env_restart(&env, "");
		env.entry.permits = 7;
		shm_env_publish(&env, CIRCUIT_OPEN, 1);
		assert_int_equal(check(circuit).state, REGENT_CIRCUIT_OPEN);
	}
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}
