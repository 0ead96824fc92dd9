/* The ring: what applications report arrives, whatever happens to them. */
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

/* The ring as its owner may have it. */
static struct circuit_ring_map *
map_ring(const struct world *world, int *ret_fd)
{
	struct circuit_ring_map *map;
	char path[128];

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", world->dir,
	    geteuid()));
	*ret_fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(*ret_fd >= 0);
	map = mmap(NULL, sizeof(*map), PROT_READ | PROT_WRITE, MAP_SHARED,
	    *ret_fd, 0);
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

static void
what_is_reported_arrives(void **state)
{
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	report(circuit, REGENT_CALL_OK, 1000000); /* 1 ms: 2^9.97 us */
	report(circuit, REGENT_CALL_OK, 1000000);
	report(circuit, REGENT_CALL_FAILED | REGENT_CALL_SLOW, -1);
	report(circuit, REGENT_CALL_HEALTH, 0);
	assert_true(world_drain(&world));
	assert_int_equal(world.calls, 4);
	assert_int_equal(world.by_call[REGENT_CALL_OK], 2);
	assert_int_equal(world.by_call[REGENT_CALL_FAILED | REGENT_CALL_SLOW],
	    1);
	assert_int_equal(world.by_call[REGENT_CALL_HEALTH], 1);
	assert_int_equal(world.by_latency[318 + 1], 2);
	assert_int_equal(world.by_latency[0], 1);
	assert_int_equal(world.by_latency[1], 1);
	assert_int_equal(world.slot, world_place(&world).slot);
	assert_int_equal(world.stamp, world_place(&world).stamp);
	assert_true(world_drain(&world)); /* and only once */
	assert_int_equal(world.calls, 4);
	assert_int_equal(world.bad + world.dropped, 0);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
a_report_carries_the_stamp_of_its_check(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;
	unsigned stamp;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	stamp = world_place(&world).stamp;
	assert_true(regent_circuit_check(circuit, &answer));
	world_tell(&world, CIRCUIT_CLOSED, 2);
	assert_int_not_equal(world_place(&world).stamp, stamp);
	assert_true(regent_circuit_report(circuit, &answer, 0, -1));
	assert_true(world_drain(&world));
	assert_int_equal(world.stamp, stamp);
	/* Not even one of the agent before. */
	world_restart(&world, "");
	world_tell(&world, CIRCUIT_CLOSED, 2);
	assert_int_not_equal(world_place(&world).stamp, stamp);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* Calls that are alike need one word, however many they are. */
static void
many_equal_calls_fit_between_two_looks(void **state)
{
	struct regent_circuit *circuit;
	struct world world;
	const unsigned n = 3000000; /* more than one word counts */
	unsigned i;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	for (i = 0; i < n; i++)
		report(circuit, REGENT_CALL_OK, 250000);
	assert_true(world_drain(&world));
	assert_int_equal(world.by_call[REGENT_CALL_OK], n);
	assert_int_equal(regent_circuit_dropped(circuit), 0);
	regent_circuit_close(circuit);
	world_end(&world);
}

enum { LETTERS = 4, EACH = 200000 };

static void *
let_many(void *data)
{
	struct regent_circuit **circuits = data;
	struct regent_circuit_decision answer;

	for (unsigned i = 0; i < EACH; i++)
		if (!regent_circuit_check(circuits[i % 100 == 0], &answer))
			abort();
	return NULL;
}

/* Whether a thread has a word of its own or not, and while the agent looks. */
static void
each_call_that_is_let_through_is_told_once(void **state)
{
	struct regent_circuit *circuits[2];
	pthread_t threads[LETTERS];
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	for (unsigned i = 0; i < 2; i++)
		circuits[i] = world_open(&world, "payments");
	for (unsigned i = 0; i < LETTERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, let_many,
		    circuits), 0);
	for (unsigned i = 0; i < 100; i++) {
		circuit_table_beat(world.table, clock_mono_ns());
		assert_true(world_drain(&world));
		usleep(10000);
	}
	for (unsigned i = 0; i < LETTERS; i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	assert_true(world_drain(&world));
	assert_int_equal(world.began, LETTERS * EACH);
	usleep(1000000); /* their words are taken back */
	assert_true(world_drain(&world));
	assert_int_equal(world.began, LETTERS * EACH);
	for (unsigned i = 0; i < 2; i++)
		regent_circuit_close(circuits[i]);
	world_end(&world);
}

/* Takes all words of all lanes but the first `n_free` of each. */
static void
fill(const struct world *world, struct circuit_ring_map *map, unsigned n_free)
{
	uint64_t other = report_key(ticket_pack(5, 6, false), 0, RING_OK, 0) |
	    1;
	unsigned i, k;

	for (i = 0; i < circuit_table_lanes(world->table); i++)
		for (k = 0; k < RING_WORDS; k++)
			atomic_store(&map->lanes[i].words[k],
			    k < n_free ? 0 : other);
}

static void
a_full_ring_drops_and_counts(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct world world;
	unsigned i;
	int fd;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	map = map_ring(&world, &fd);
	fill(&world, map, 0);
	assert_true(regent_circuit_check(circuit, &answer));
	for (i = 0; i < 10; i++)
		assert_false(regent_circuit_report(circuit, &answer, 0, 7));
	assert_int_equal(regent_circuit_dropped(circuit), 10);
	assert_true(world_drain(&world));
	assert_int_equal(world.dropped, 10);
	/* And it goes on when there is room again. */
	assert_true(regent_circuit_report(circuit, &answer, 0, 7));
	assert_true(world_drain(&world));
	assert_int_equal(world.dropped, 10);
	unmap_ring(map, fd);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* What belongs behind the last word stands in the first ones. */
static void
the_ring_goes_round(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct world world;
	unsigned call, n = 0;
	double ns;
	int fd;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	map = map_ring(&world, &fd);
	assert_true(regent_circuit_check(circuit, &answer));
	for (call = 0; call <= RING_FAILED_SLOW; call++) {
		for (ns = 1500; ns < 1e12; ns *= 1.02) {
			uint64_t key = report_key(answer.ticket, answer.began,
			    (enum ring_kind)call,
			    latency_bucket((uint64_t)ns) + 1);

			if (report_place(key) <= RING_WORDS - RING_TRIES)
				continue;
			fill(&world, map, RING_TRIES);
			assert_true(regent_circuit_report(circuit, &answer,
			    call, (int64_t)ns));
			n++;
		}
	}
	assert_true(n > 0);
	assert_int_equal(regent_circuit_dropped(circuit), 0);
	unmap_ring(map, fd);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* -- hostile applications ------------------------------------------------- */

static void
garbage_does_no_harm(void **state)
{
	uint64_t seed;

	UNUSED(state);
	for (seed = 1; seed <= 20; seed++) {
		struct circuit_ring_map *map;
		struct world world;
		struct rng rng;
		uint64_t *words;
		unsigned given;
		size_t i;
		int fd;

		rng_seed(&rng, seed);
		world_begin(&world, "");
		map = map_ring(&world, &fd);
		circuit_ring_give(world.ring, 3, 9, 4);
		words = (uint64_t *)(void *)map;
		for (i = 0; i < sizeof(*map) / 8; i++)
			words[i] = rng_u64(&rng);
		assert_true(world_drain(&world));
		assert_int_equal(world.bad, 0);
		/* Nobody knows how many were taken: all. */
		assert_int_equal(circuit_ring_taken(world.ring, 3, 9, &given),
		    4);
		assert_int_equal(given, 4);
		assert_false(circuit_ring_recall(world.ring, 3, 9));
		unmap_ring(map, fd);
		world_end(&world);
	}
}

static void
a_ring_that_is_truncated_is_noticed_and_made_again(void **state)
{
	struct regent_circuit *circuit;
	struct circuit_ring_map *map;
	struct world world;
	int fd;

	UNUSED(state);
	world_begin(&world, "");
	map = map_ring(&world, &fd);
	assert_int_equal(ftruncate(fd, 0), 0);
	assert_false(world_drain(&world));
	assert_false(world_drain(&world));
	assert_int_equal(world.calls, 0);
	circuit_ring_give(world.ring, 1, 1, 1);
	unmap_ring(map, fd);
	world_restart(&world, "");
	world_tell(&world, CIRCUIT_CLOSED, 1);
	circuit = world_open(&world, "payments");
	report(circuit, REGENT_CALL_OK, -1);
	assert_true(world_drain(&world));
	assert_int_equal(world.calls, 1);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* Opening a file under a lease waits for its holder: 45 s. */
static void
a_lease_on_a_ring_holds_nobody_up(void **state)
{
	struct world world;
	struct stat before, after;
	char path[128];
	int fd;

	UNUSED(state);
	assert_true(signal(SIGIO, SIG_IGN) != SIG_ERR);
	world_begin(&world, "");
	circuit_ring_close(world.ring);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/ring.%u", world.dir,
	    geteuid()));
	fd = open(path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(fstat(fd, &before), 0);
	if (fcntl(fd, F_SETLEASE, F_RDLCK) != 0) {
		print_message("skipped: the file system does not support leases\n");
		skip();
	}
	assert_int_equal(circuit_ring_open(world.dir, geteuid(), 1,
	    &world.ring, NULL), OK);
	/* It left that one to its holder. */
	assert_int_equal(stat(path, &after), 0);
	assert_int_not_equal(before.st_ino, after.st_ino);
	assert_int_equal(close(fd), 0);
	world_end(&world);
}

/* -- many at once --------------------------------------------------------- */

enum { CROWD = 4, CROWD_CALLS = 50000 };

/* Reports calls of many latencies; returns how many were dropped. */
static uint64_t
report_many(const struct world *world, unsigned seed, unsigned n)
{
	struct regent_circuit *circuit = world_open(world, "payments");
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
	const struct world *world;
	unsigned seed;
	uint64_t dropped;
	pthread_t thread;
};

static void *
work(void *data)
{
	struct worker *worker = data;

	worker->dropped = report_many(worker->world, worker->seed, CROWD_CALLS);
	return NULL;
}

/* Processes of threads, and an agent that takes out meanwhile: everything that
 * was not dropped arrives once. The table's tick is long over, as it is for a thread
 * that was stopped: words that threads have for themselves are taken from them, and
 * they go on writing there. */
static void
nothing_is_lost_or_counted_twice(void **state)
{
	uint64_t *dropped = mmap(NULL, 4096, PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	struct world world;
	unsigned i, k, ended = 0;
	pid_t pid;

	UNUSED(state);
	world_begin(&world, "");
	usleep(1000000);
	fflush(stdout);
	for (i = 0; i < CROWD; i++) {
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0) {
			struct worker workers[CROWD];

			for (k = 0; k < CROWD; k++) {
				workers[k] = (struct worker){ &world,
					i * CROWD + k, 0, 0 };
				if (pthread_create(&workers[k].thread, NULL,
				    work, &workers[k]) != 0)
					_exit(1);
			}
			for (k = 0; k < CROWD; k++) {
				IGNORE_RESULT(pthread_join(workers[k].thread, NULL));
				dropped[i] += workers[k].dropped;
			}
			_exit(0);
		}
	}
	while (ended < CROWD) {
		int status;

		assert_true(world_drain(&world));
		while (waitpid(-1, &status, WNOHANG) > 0) {
			assert_int_equal(status, 0);
			ended++;
		}
		usleep(1000);
	}
	assert_true(world_drain(&world));
	for (i = 1; i < CROWD; i++)
		dropped[0] += dropped[i];
	assert_int_equal(world.calls + dropped[0], CROWD * CROWD * CROWD_CALLS);
	assert_int_equal(world.dropped, dropped[0]);
	assert_int_equal(world.bad, 0);
	assert_int_equal(munmap(dropped, 4096), 0);
	world_end(&world);
}

/* Killed between any two instructions: what was counted stays, and nothing is
 * stuck. */
static void
a_writer_that_is_killed_leaves_nothing_stuck(void **state)
{
	uint64_t *made = mmap(NULL, 4096, PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	struct world world;
	unsigned round;

	UNUSED(state);
	world_begin(&world, "");
	fflush(stdout);
	for (round = 0; round < 60; round++) {
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			struct regent_circuit *circuit = world_open(&world,
			    "payments");
			struct regent_circuit_decision answer;

			for (;;) {
				IGNORE_RESULT(regent_circuit_check(circuit, &answer));
				IGNORE_RESULT(regent_circuit_report(circuit, &answer,
				    0, 1000 << (*made % 20)));
				++*(volatile uint64_t *)made;
			}
		}
		usleep(500 + 317 * (round % 13));
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		assert_true(world_drain(&world));
		/* The last one may be counted here and not there. */
		assert_in_range(world.calls, *made, *made + round + 1);
	}
	assert_int_equal(report_many(&world, 1, 1000), 0);
	assert_int_equal(world.bad + world.dropped, 0);
	assert_int_equal(munmap(made, 4096), 0);
	world_end(&world);
}

/* The agent, too. What it had in its hands is lost, and no more than that. */
static void
an_agent_that_is_killed_leaves_nothing_stuck(void **state)
{
	struct world world;
	unsigned round;

	UNUSED(state);
	world_begin(&world, "");
	fflush(stdout);
	for (round = 0; round < 30; round++) {
		pid_t pid = fork();

		assert_true(pid >= 0);
		while (pid == 0)
			IGNORE_RESULT(!world_drain(&world));
		assert_int_equal(report_many(&world, round, 2000 + 131 * round),
		    0);
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		world_restart(&world, "");
		world_tell(&world, CIRCUIT_CLOSED, 1);
		assert_true(world_drain(&world));
		world.calls = 0;
		assert_int_equal(report_many(&world, round, 100), 0);
		assert_true(world_drain(&world));
		assert_int_equal(world.calls, 100);
	}
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_reported_arrives),
		cmocka_unit_test(a_report_carries_the_stamp_of_its_check),
		cmocka_unit_test(many_equal_calls_fit_between_two_looks),
		cmocka_unit_test(each_call_that_is_let_through_is_told_once),
		cmocka_unit_test(a_full_ring_drops_and_counts),
		cmocka_unit_test(the_ring_goes_round),
		cmocka_unit_test(garbage_does_no_harm),
		cmocka_unit_test(
		    a_ring_that_is_truncated_is_noticed_and_made_again),
		cmocka_unit_test(a_lease_on_a_ring_holds_nobody_up),
		cmocka_unit_test(nothing_is_lost_or_counted_twice),
		cmocka_unit_test(a_writer_that_is_killed_leaves_nothing_stuck),
		cmocka_unit_test(an_agent_that_is_killed_leaves_nothing_stuck),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
