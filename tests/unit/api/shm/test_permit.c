/* Tests that concurrent threads and processes never take more probe permits
 * than were granted. */
#include "fixture.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/shm/layout.h"

enum { N_PROBERS = 4, HALF_OPEN = 2, ROUNDS = 50 };

static void
grant(struct shm_env *env, unsigned n)
{
	struct circuit_slot_info place = shm_env_slot(env);

	circuit_ring_grant(env->ring, place.slot, place.stamp, n);
}

static unsigned
taken(struct shm_env *env, unsigned *ret_given)
{
	struct circuit_slot_info place = shm_env_slot(env);

	return circuit_ring_taken(env->ring, place.slot, place.stamp, ret_given);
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

TEST(half_open_without_permits_denies)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	shm_env_publish(&env, HALF_OPEN, 2);
	assert_false(regent_circuit_check(circuit, &answer));
	assert_int_equal(answer.state, REGENT_CIRCUIT_HALF_OPEN);
	assert_string_equal(answer.reason, "only probes are let through");
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(probes_match_granted_permits)
{
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned given;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	shm_env_publish(&env, HALF_OPEN, 2);
	grant(&env, 3);
	assert_int_equal(probes(circuit, 2), 2);
	assert_int_equal(taken(&env, &given), 2);
	assert_int_equal(given, 3);
	assert_int_equal(probes(circuit, 10), 1);
	grant(&env, 2);
	assert_int_equal(probes(circuit, 10), 2);
	assert_int_equal(taken(&env, &given), 5);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(unused_permit_can_be_revoked)
{
	struct circuit_slot_info place;
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned given;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	shm_env_publish(&env, HALF_OPEN, 2);
	place = shm_env_slot(&env);
	grant(&env, 3);
	assert_int_equal(probes(circuit, 1), 1);
	assert_true(circuit_ring_revoke(env.ring, place.slot, place.stamp));
	assert_int_equal(probes(circuit, 10), 1);
	assert_false(circuit_ring_revoke(env.ring, place.slot, place.stamp));
	assert_int_equal(taken(&env, &given), 2);
	assert_int_equal(given, 2);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(old_generation_permits_are_invalid)
{
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned given;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	shm_env_publish(&env, HALF_OPEN, 2);
	grant(&env, 5);
	assert_int_equal(probes(circuit, 1), 1);
	shm_env_publish(&env, HALF_OPEN, 3);
	assert_int_equal(probes(circuit, 10), 0);
	assert_int_equal(taken(&env, &given), 0);
	assert_int_equal(given, 0);
	grant(&env, 2);
	assert_int_equal(probes(circuit, 10), 2);
	/* A previous agent's permits are invalid too. */
	shm_env_publish(&env, HALF_OPEN, 4);
	grant(&env, 2);
	shm_env_restart(&env, "");
	assert_int_equal(probes(circuit, 10), 0);
	shm_env_publish(&env, HALF_OPEN, 4);
	assert_int_equal(probes(circuit, 10), 0);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(probe_report_is_flagged)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	shm_env_publish(&env, HALF_OPEN, 2);
	grant(&env, 1);
	assert_true(regent_circuit_check(circuit, &answer));
	assert_true(regent_circuit_report(circuit, &answer, 0, 1));
	assert_false(regent_circuit_check(circuit, &answer));
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.probes, 1);
	assert_int_equal(env.by_call[REGENT_CALL_REJECTED], 1);
	assert_int_equal(env.calls, 2);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

/* -- at once -------------------------------------------------------------- */

struct probers {
	struct shm_env env;
	atomic_uint allowed[ROUNDS + 1]; /* by generation - 2 */
	atomic_bool stop;
};

static void *
prober_main(void *data)
{
	struct probers *probers = data;
	struct regent_circuit *circuit = shm_env_open(&probers->env, "payments");
	struct regent_circuit_decision answer;

	while (!atomic_load(&probers->stop))
		if (regent_circuit_check(circuit, &answer) && answer.probe)
			/* The ticket identifies the generation. */
			atomic_fetch_add(&probers->allowed[((answer.ticket >> CIRCUIT_SLOT_BITS) -
							       probers->env.stamp) &
					     (CIRCUIT_STAMPS - 1)],
			    1);
	regent_circuit_close(circuit);
	return NULL;
}

static void
spawn_probers(struct probers *probers)
{
	unsigned i, k;

	fflush(stdout);
	for (i = 0; i < N_PROBERS; i++) {
		pthread_t threads[N_PROBERS];
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid != 0)
			continue;
		for (k = 0; k < N_PROBERS; k++)
			if (pthread_create(&threads[k], NULL, prober_main, probers) != 0)
				_exit(1);
		for (k = 0; k < N_PROBERS; k++)
			IGNORE_RESULT(pthread_join(threads[k], NULL));
		_exit(0);
	}
}

/* Four processes of four threads request probes continuously while generations
 * change and permits are granted and revoked. */
TEST(permits_are_exact_under_concurrency)
{
	struct probers *probers = mmap(NULL, sizeof(*probers), PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	struct shm_env *env = &probers->env;
	struct circuit_slot_info place;
	unsigned round, i, given, out[ROUNDS];
	int status;

	shm_env_init(env, "");
	env->stamp = shm_env_slot(env).stamp + 1;
	spawn_probers(probers);
	for (round = 0; round < ROUNDS; round++) {
		shm_env_publish(env, HALF_OPEN, 2 + round);
		place = shm_env_slot(env);
		out[round] = 1 + round % 7;
		circuit_ring_grant(env->ring, place.slot, place.stamp, out[round]);
		if (round % 3 == 0) {
			circuit_ring_grant(env->ring, place.slot, place.stamp, 2);
			out[round] += 2;
		}
		if (round % 2 == 0)
			while (circuit_ring_revoke(env->ring, place.slot, place.stamp))
				out[round]--;
		for (i = 0; i < 30000 &&
		     circuit_ring_taken(env->ring, place.slot, place.stamp, &given) < out[round];
		     i++)
			usleep(1000);
		assert_int_equal(circuit_ring_taken(env->ring, place.slot, place.stamp, &given),
		    out[round]);
	}
	shm_env_publish(env, 0, 2 + ROUNDS);
	atomic_store(&probers->stop, true);
	for (i = 0; i < N_PROBERS; i++) {
		assert_true(wait(&status) > 0);
		assert_int_equal(status, 0);
	}
	for (round = 0; round < ROUNDS; round++)
		assert_int_equal(atomic_load(&probers->allowed[round]), out[round]);
	shm_env_fini(env);
	assert_int_equal(munmap(probers, sizeof(*probers)), 0);
}
