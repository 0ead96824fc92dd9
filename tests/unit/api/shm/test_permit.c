/* Permits: never more than given, for threads and processes at once. */
#include "fixture.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/shm/layout.h"

enum { CROWD = 4, HALF_OPEN = 2, ROUNDS = 50 };

static void
give(struct world *world, unsigned n)
{
	struct circuit_place place = world_place(world);

	circuit_ring_give(world->ring, place.slot, place.stamp, n);
}

static unsigned
taken(struct world *world, unsigned *ret_given)
{
	struct circuit_place place = world_place(world);

	return circuit_ring_taken(world->ring, place.slot, place.stamp,
	    ret_given);
}

static unsigned
probes(struct regent_circuit *circuit, unsigned n)
{
	struct regent_circuit_decision answer;
	unsigned i, allowed = 0;

	for (i = 0; i < n; i++)
		if (regent_circuit_check(circuit, &answer)) {
			assert_true(answer.probe);
			allowed++;
		}
	return allowed;
}

static void
without_permits_a_half_open_circuit_denies(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	world_tell(&world, HALF_OPEN, 2);
	assert_false(regent_circuit_check(circuit, &answer));
	assert_int_equal(answer.state, REGENT_CIRCUIT_HALF_OPEN);
	assert_string_equal(answer.reason, "only probes are let through");
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
as_many_probes_are_let_through_as_permits_were_given(void **state)
{
	struct regent_circuit *circuit;
	struct world world;
	unsigned given;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	world_tell(&world, HALF_OPEN, 2);
	give(&world, 3);
	assert_int_equal(probes(circuit, 2), 2);
	assert_int_equal(taken(&world, &given), 2);
	assert_int_equal(given, 3);
	assert_int_equal(probes(circuit, 10), 1);
	give(&world, 2);
	assert_int_equal(probes(circuit, 10), 2);
	assert_int_equal(taken(&world, &given), 5);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
a_permit_that_was_not_taken_can_be_recalled(void **state)
{
	struct circuit_place place;
	struct regent_circuit *circuit;
	struct world world;
	unsigned given;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	world_tell(&world, HALF_OPEN, 2);
	place = world_place(&world);
	give(&world, 3);
	assert_int_equal(probes(circuit, 1), 1);
	assert_true(circuit_ring_recall(world.ring, place.slot, place.stamp));
	assert_int_equal(probes(circuit, 10), 1);
	assert_false(circuit_ring_recall(world.ring, place.slot, place.stamp));
	assert_int_equal(taken(&world, &given), 2);
	assert_int_equal(given, 2);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
permits_of_another_generation_are_worth_nothing(void **state)
{
	struct regent_circuit *circuit;
	struct world world;
	unsigned given;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	world_tell(&world, HALF_OPEN, 2);
	give(&world, 5);
	assert_int_equal(probes(circuit, 1), 1);
	world_tell(&world, HALF_OPEN, 3);
	assert_int_equal(probes(circuit, 10), 0);
	assert_int_equal(taken(&world, &given), 0);
	assert_int_equal(given, 0);
	give(&world, 2);
	assert_int_equal(probes(circuit, 10), 2);
	/* Nor are those of the agent before. */
	world_tell(&world, HALF_OPEN, 4);
	give(&world, 2);
	world_restart(&world, "");
	assert_int_equal(probes(circuit, 10), 0);
	world_tell(&world, HALF_OPEN, 4);
	assert_int_equal(probes(circuit, 10), 0);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
a_probes_report_says_so(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	world_tell(&world, HALF_OPEN, 2);
	give(&world, 1);
	assert_true(regent_circuit_check(circuit, &answer));
	assert_true(regent_circuit_report(circuit, &answer, 0, 1));
	assert_false(regent_circuit_check(circuit, &answer));
	assert_true(world_drain(&world));
	assert_int_equal(world.probes, 1);
	assert_int_equal(world.by_call[REGENT_CALL_REJECTED], 1);
	assert_int_equal(world.calls, 2);
	regent_circuit_close(circuit);
	world_end(&world);
}

/* -- at once -------------------------------------------------------------- */

struct crowd {
	struct world world;
	atomic_uint allowed[ROUNDS + 1]; /* by generation - 2 */
	atomic_bool stop;
};

static void *
ask_on(void *data)
{
	struct crowd *crowd = data;
	struct regent_circuit *circuit = world_open(&crowd->world, "payments");
	struct regent_circuit_decision answer;

	while (!atomic_load(&crowd->stop))
		if (regent_circuit_check(circuit, &answer) && answer.probe)
			/* Its ticket says of which generation it is. */
			atomic_fetch_add(&crowd->allowed[
			    ((answer.ticket >> 12) - crowd->world.stamp) &
			    (CIRCUIT_STAMPS - 1)], 1);
	regent_circuit_close(circuit);
	return NULL;
}

static void
ask_in_processes(struct crowd *crowd)
{
	unsigned i, k;

	fflush(stdout);
	for (i = 0; i < CROWD; i++) {
		pthread_t threads[CROWD];
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid != 0)
			continue;
		for (k = 0; k < CROWD; k++)
			if (pthread_create(&threads[k], NULL, ask_on, crowd) !=
			    0)
				_exit(1);
		for (k = 0; k < CROWD; k++)
			IGNORE_RESULT(pthread_join(threads[k], NULL));
		_exit(0);
	}
}

/* Four processes of four threads want probes all the time, while generation
 * follows generation and permits are given and recalled. */
static void
permits_are_exact_for_threads_and_processes_at_once(void **state)
{
	struct crowd *crowd = mmap(NULL, sizeof(*crowd), PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	struct world *world = &crowd->world;
	struct circuit_place place;
	unsigned round, i, given, out[ROUNDS];
	int status;

	UNUSED(state);
	world_begin(world, "");
	world->stamp = world_place(world).stamp + 1;
	ask_in_processes(crowd);
	for (round = 0; round < ROUNDS; round++) {
		world_tell(world, HALF_OPEN, 2 + round);
		place = world_place(world);
		out[round] = 1 + round % 7;
		circuit_ring_give(world->ring, place.slot, place.stamp,
		    out[round]);
		if (round % 3 == 0) {
			circuit_ring_give(world->ring, place.slot, place.stamp,
			    2);
			out[round] += 2;
		}
		if (round % 2 == 0)
			while (circuit_ring_recall(world->ring, place.slot,
			    place.stamp))
				out[round]--;
		for (i = 0; i < 30000 && circuit_ring_taken(world->ring,
		    place.slot, place.stamp, &given) < out[round]; i++)
			usleep(1000);
		assert_int_equal(circuit_ring_taken(world->ring, place.slot,
		    place.stamp, &given), out[round]);
	}
	world_tell(world, 0, 2 + ROUNDS);
	atomic_store(&crowd->stop, true);
	for (i = 0; i < CROWD; i++) {
		assert_true(wait(&status) > 0);
		assert_int_equal(status, 0);
	}
	for (round = 0; round < ROUNDS; round++)
		assert_int_equal(atomic_load(&crowd->allowed[round]),
		    out[round]);
	world_end(world);
	assert_int_equal(munmap(crowd, sizeof(*crowd)), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_permits_a_half_open_circuit_denies),
		cmocka_unit_test(
		    as_many_probes_are_let_through_as_permits_were_given),
		cmocka_unit_test(a_permit_that_was_not_taken_can_be_recalled),
		cmocka_unit_test(
		    permits_of_another_generation_are_worth_nothing),
		cmocka_unit_test(a_probes_report_says_so),
		cmocka_unit_test(
		    permits_are_exact_for_threads_and_processes_at_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
