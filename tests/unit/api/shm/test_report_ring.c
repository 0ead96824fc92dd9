/* Tests the report ring under overload, crashes and hostile applications. */
#include "fixture.h"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/shm/layout.h"

/* Maps the ring as an application would. */
static struct circuit_ring_map *
map_ring(const struct shm_env *env, int *ret_fd)
{
	struct circuit_ring_map *map;
	char path[128];

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", env->dir, geteuid()));
	*ret_fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(*ret_fd >= 0);
	map = mmap(NULL, sizeof(*map), PROT_READ | PROT_WRITE, MAP_SHARED, *ret_fd, 0);
	assert_true(map != MAP_FAILED);
	return map;
}

static void
unmap_ring(struct circuit_ring_map *map, int fd)
{
	assert_int_equal(munmap(map, sizeof(*map)), 0);
	assert_int_equal(close(fd), 0);
}

static void
report(struct regent_circuit *circuit, unsigned call, int64_t latency_ns)
{
	struct regent_circuit_decision answer;

	assert_true(regent_circuit_check(circuit, &answer));
	assert_true(regent_circuit_report(circuit, &answer, call, latency_ns));
}

TEST(reports_are_drained)
{
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	report(circuit, REGENT_CALL_OK, 1000000); /* 1 ms: 2^9.97 us */
	report(circuit, REGENT_CALL_OK, 1000000);
	report(circuit, REGENT_CALL_FAILED | REGENT_CALL_SLOW, -1);
	report(circuit, REGENT_CALL_HEALTH, 0);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.calls, 4);
	assert_int_equal(env.by_call[REGENT_CALL_OK], 2);
	assert_int_equal(env.by_call[REGENT_CALL_FAILED | REGENT_CALL_SLOW], 1);
	assert_int_equal(env.by_call[REGENT_CALL_HEALTH], 1);
	assert_int_equal(env.by_latency[318 + 1], 2);
	assert_int_equal(env.by_latency[0], 1);
	assert_int_equal(env.by_latency[1], 1);
	assert_int_equal(env.slot, shm_env_slot(&env).slot);
	assert_int_equal(env.stamp, shm_env_slot(&env).stamp);
	assert_true(shm_env_drain(&env)); /* drained only once */
	assert_int_equal(env.calls, 4);
	assert_int_equal(env.bad + env.dropped, 0);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(report_carries_stamp_of_its_check)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned stamp;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	stamp = shm_env_slot(&env).stamp;
	assert_true(regent_circuit_check(circuit, &answer));
	shm_env_publish(&env, CIRCUIT_CLOSED, 2);
	assert_int_not_equal(shm_env_slot(&env).stamp, stamp);
	assert_true(regent_circuit_report(circuit, &answer, 0, -1));
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.stamp, stamp);
	/* The stamp also differs from the previous agent's. */
	shm_env_restart(&env, "");
	shm_env_publish(&env, CIRCUIT_CLOSED, 2);
	assert_int_not_equal(shm_env_slot(&env).stamp, stamp);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* Any number of identical calls needs only one word. */
TEST(identical_calls_share_a_word)
{
	struct regent_circuit *circuit;
	struct shm_env env;
	const unsigned n = 12 * RING_COUNT_MAX; /* exceeds one word's counter */
	unsigned i;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	for (i = 0; i < n; i++)
		report(circuit, REGENT_CALL_OK, 250000);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.by_call[REGENT_CALL_OK], n);
	assert_int_equal(regent_circuit_dropped(circuit), 0);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

enum { LETTERS = 4, EACH = 200000 };

static void *
admit_many(void *data)
{
	struct regent_circuit **circuits = data;
	struct regent_circuit_decision answer;

	for (unsigned i = 0; i < EACH; i++)
		if (!regent_circuit_check(circuits[i % 100 == 0], &answer))
			abort();
	return NULL;
}

/* This holds with and without a thread-private word, and during drains. */
TEST(admitted_call_is_reported_once)
{
	struct regent_circuit *circuits[2];
	pthread_t threads[LETTERS];
	struct shm_env env;

	shm_env_init(&env, "");
	for (unsigned i = 0; i < 2; i++)
		circuits[i] = shm_env_open(&env, "payments");
	for (unsigned i = 0; i < LETTERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, admit_many, circuits), 0);
	for (unsigned i = 0; i < 100; i++) {
		circuit_table_heartbeat(env.table, clock_mono_ns());
		assert_true(shm_env_drain(&env));
		usleep(10000);
	}
	for (unsigned i = 0; i < LETTERS; i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.began, LETTERS * EACH);
	usleep(1000000); /* the private words are reclaimed */
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.began, LETTERS * EACH);
	for (unsigned i = 0; i < 2; i++)
		regent_circuit_close(circuits[i]);
	shm_env_fini(&env);
}

/* Occupies all but the first `n_free` words of every lane. */
static void
fill(const struct shm_env *env, struct circuit_ring_map *map, unsigned n_free)
{
	uint64_t other = report_key(ticket_pack(5, 6, false), 0, RING_OK, 0) | 1;
	unsigned i, k;

	for (i = 0; i < circuit_table_lanes(env->table); i++)
		for (k = 0; k < RING_WORDS; k++)
			atomic_store(&map->lanes[i].words[k], k < n_free ? 0 : other);
}

TEST(full_ring_drops_and_counts)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct shm_env env;
	unsigned i;
	int fd;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	map = map_ring(&env, &fd);
	fill(&env, map, 0);
	assert_true(regent_circuit_check(circuit, &answer));
	for (i = 0; i < 10; i++)
		assert_false(regent_circuit_report(circuit, &answer, 0, 7));
	assert_int_equal(regent_circuit_dropped(circuit), 10);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.dropped, 10);
	/* Reporting resumes when there is room again. */
	assert_true(regent_circuit_report(circuit, &answer, 0, 7));
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.dropped, 10);
	unmap_ring(map, fd);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* A probe sequence continues from the last word to the first. */
TEST(probing_wraps_around)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct shm_env env;
	unsigned call, n = 0;
	double ns;
	int fd;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	map = map_ring(&env, &fd);
	assert_true(regent_circuit_check(circuit, &answer));
	for (call = 0; call <= RING_FAILED_SLOW; call++) {
		for (ns = 1500; ns < 1e12; ns *= 1.02) {
			uint64_t key = report_key(answer.ticket, answer.began, (enum ring_kind)call,
			    latency_bucket((uint64_t)ns) + 1);

			if (report_hash(key) <= RING_WORDS - RING_PROBES_MAX)
				continue;
			fill(&env, map, RING_PROBES_MAX);
			assert_true(regent_circuit_report(circuit, &answer, call, (int64_t)ns));
			n++;
		}
	}
	assert_true(n > 0);
	assert_int_equal(regent_circuit_dropped(circuit), 0);
	unmap_ring(map, fd);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* Hostile applications */

TEST(garbage_is_harmless)
{
	uint64_t seed;

	for (seed = 1; seed <= 20; seed++) {
		struct circuit_ring_map *map;
		struct shm_env env;
		struct rng rng;
		uint64_t *words;
		unsigned given;
		size_t i;
		int fd;

		rng_seed(&rng, seed);
		shm_env_init(&env, "");
		map = map_ring(&env, &fd);
		circuit_ring_grant(env.ring, 3, 9, 4);
		words = (uint64_t *)(void *)map;
		for (i = 0; i < sizeof(*map) / 8; i++)
			words[i] = rng_u64(&rng);
		assert_true(shm_env_drain(&env));
		assert_int_equal(env.bad, 0);
		/* The count is untrustworthy, so all permits count as taken. */
		assert_int_equal(circuit_ring_taken(env.ring, 3, 9, &given), 4);
		assert_int_equal(given, 4);
		assert_false(circuit_ring_revoke(env.ring, 3, 9));
		unmap_ring(map, fd);
		shm_env_fini(&env);
	}
}

TEST(truncated_ring_is_recreated)
{
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct shm_env env;
	int fd;

	shm_env_init(&env, "");
	map = map_ring(&env, &fd);
	assert_int_equal(ftruncate(fd, 0), 0);
	assert_false(shm_env_drain(&env));
	assert_false(shm_env_drain(&env));
	assert_int_equal(env.calls, 0);
	circuit_ring_grant(env.ring, 1, 1, 1);
	unmap_ring(map, fd);
	shm_env_restart(&env, "");
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	circuit = shm_env_open(&env, "payments");
	report(circuit, REGENT_CALL_OK, -1);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.calls, 1);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* A blocking open of a leased file would wait 45 s for the holder. */
TEST(file_lease_does_not_block_agent)
{
	struct shm_env env;
	struct stat before, after;
	char path[128];
	int fd;

	assert_true(signal(SIGIO, SIG_IGN) != SIG_ERR);
	shm_env_init(&env, "");
	circuit_ring_close(env.ring);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", env.dir, geteuid()));
	fd = open(path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(fstat(fd, &before), 0);
	if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
		print_message("skipped: the file system does not support leases\n");
		skip();
	}
	assert_int_equal(circuit_ring_open(env.dir, geteuid(), 1, &env.ring, NULL), OK);
	/* The agent replaced the leased file. */
	assert_int_equal(stat(path, &after), 0);
	assert_int_not_equal(before.st_ino, after.st_ino);
	assert_int_equal(close(fd), 0);
	shm_env_fini(&env);
}

/* Concurrency */

enum { N_WRITERS = 4, WRITER_CALLS = 50000 };

/* Reports calls of many latencies; returns how many were dropped. */
static uint64_t
report_many(const struct shm_env *env, unsigned seed, unsigned n)
{
	struct regent_circuit *circuit = shm_env_open(env, "payments");
	struct regent_circuit_decision answer;
	uint64_t dropped;
	struct rng rng;
	unsigned i;

	rng_seed(&rng, seed);
	for (i = 0; i < n; i++) {
		IGNORE_RESULT(!regent_circuit_check(circuit, &answer));
		IGNORE_RESULT(!regent_circuit_report(circuit, &answer,
		    i % 100 == 0 ? REGENT_CALL_FAILED : REGENT_CALL_OK,
		    (int64_t)(1000000 + rng_below(&rng, 9000000))));
	}
	dropped = regent_circuit_dropped(circuit);
	regent_circuit_close(circuit);
	return dropped;
}

struct worker {
	const struct shm_env *env;
	unsigned seed;
	uint64_t dropped;
	pthread_t thread;
};

static void *
work(void *data)
{
	struct worker *worker = data;

	worker->dropped = report_many(worker->env, worker->seed, WRITER_CALLS);
	return NULL;
}

/* Multithreaded processes report while the agent drains, and each report that
 * is not dropped arrives once. The table's tick is outdated, as for a suspended
 * thread, so threads keep writing to reclaimed private words. */
TEST(concurrent_reports_are_counted_once)
{
	uint64_t *dropped = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
	    0);
	struct shm_env env;
	unsigned i, k, ended = 0;
	pid_t pid;

	shm_env_init(&env, "");
	usleep(1000000);
	fflush(stdout);
	for (i = 0; i < N_WRITERS; i++) {
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0) {
			struct worker workers[N_WRITERS];

			for (k = 0; k < N_WRITERS; k++) {
				workers[k] = (struct worker){ &env, i * N_WRITERS + k, 0, 0 };
				if (pthread_create(&workers[k].thread, NULL, work, &workers[k]) !=
				    0)
					_exit(1);
			}
			for (k = 0; k < N_WRITERS; k++) {
				IGNORE_RESULT(pthread_join(workers[k].thread, NULL));
				dropped[i] += workers[k].dropped;
			}
			_exit(0);
		}
	}
	while (ended < N_WRITERS) {
		int status;

		assert_true(shm_env_drain(&env));
		while (waitpid(-1, &status, WNOHANG) > 0) {
			assert_int_equal(status, 0);
			ended++;
		}
		usleep(1000);
	}
	assert_true(shm_env_drain(&env));
	for (i = 1; i < N_WRITERS; i++)
		dropped[0] += dropped[i];
	assert_int_equal(env.calls + dropped[0], N_WRITERS * N_WRITERS * WRITER_CALLS);
	assert_int_equal(env.dropped, dropped[0]);
	assert_int_equal(env.bad, 0);
	assert_int_equal(munmap(dropped, 4096), 0);
	shm_env_fini(&env);
}

/* A writer that is killed at any instruction loses no counted call. */
TEST(killed_writer_blocks_nothing)
{
	uint64_t *made = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1,
	    0);
	struct shm_env env;
	unsigned round;

	shm_env_init(&env, "");
	fflush(stdout);
	for (round = 0; round < 60; round++) {
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			struct regent_circuit *circuit = shm_env_open(&env, "payments");
			struct regent_circuit_decision answer;

			for (;;) {
				IGNORE_RESULT(regent_circuit_check(circuit, &answer));
				IGNORE_RESULT(regent_circuit_report(circuit, &answer, 0,
				    1000 << (*made % 20)));
				++*(volatile uint64_t *)made;
			}
		}
		usleep(500 + 317 * (round % 13));
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		assert_true(shm_env_drain(&env));
		/* The last call may be counted on only one side. */
		assert_in_range(env.calls, *made, *made + round + 1);
	}
	assert_int_equal(report_many(&env, 1, 1000), 0);
	assert_int_equal(env.bad + env.dropped, 0);
	assert_int_equal(munmap(made, 4096), 0);
	shm_env_fini(&env);
}

/* A killed agent loses only the records that it was draining. */
TEST(killed_agent_blocks_nothing)
{
	struct shm_env env;
	unsigned round;

	shm_env_init(&env, "");
	fflush(stdout);
	for (round = 0; round < 30; round++) {
		pid_t pid = fork();

		assert_true(pid >= 0);
		while (pid == 0)
			IGNORE_RESULT(!shm_env_drain(&env));
		assert_int_equal(report_many(&env, round, 2000 + 131 * round), 0);
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		shm_env_restart(&env, "");
		shm_env_publish(&env, CIRCUIT_CLOSED, 1);
		assert_true(shm_env_drain(&env));
		env.calls = 0;
		assert_int_equal(report_many(&env, round, 100), 0);
		assert_true(shm_env_drain(&env));
		assert_int_equal(env.calls, 100);
	}
	shm_env_fini(&env);
}
