/* Tests that call sampling is proportional, even and deterministic. */
#include "fixture.h"

#include <math.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { HALF_OPEN = 2 };

TEST(share_is_even_for_any_stride)
{
	for (unsigned percent = 1; percent <= 100; percent++) {
		uint64_t share = circuit_share(percent);

		/* Sample every call, every second call, and so on. */
		for (uint64_t step = 1; step <= 3; step++) {
			int64_t admit = 0;

			for (int64_t i = 0; i < 2000; i++) {
				admit += circuit_sample_by_sequence((uint64_t)i * step) < share;
				assert_true(llabs(admit * 100 - (i + 1) * percent) <= 600);
			}
		}
	}
	assert_int_equal(circuit_share(100), CIRCUIT_ALL);
	assert_int_equal(circuit_share(200), CIRCUIT_ALL);
	assert_int_equal(circuit_share(-1), 0);
	assert_int_equal(circuit_share(NAN), 0);
}

TEST(caller_positions_differ_between_circuits)
{
	uint64_t a = circuit_seed(STR("eu/a/circuit/x"));
	uint64_t b = circuit_seed(STR("eu/b/circuit/x"));
	uint64_t half = circuit_share(50);
	unsigned both = 0;

	for (unsigned i = 0; i < 4000; i++) {
		struct str caller = str_from((const char *)&i, sizeof(i));

		both += circuit_sample_by_caller(a, caller) < half &&
		    circuit_sample_by_caller(b, caller) < half;
	}
	assert_in_range(both, 900, 1100);
}

static unsigned
admit(struct regent_circuit *circuit, unsigned n)
{
	struct regent_circuit_decision answer;
	unsigned sum = 0;

	for (unsigned i = 0; i < n; i++) {
		bool allow = regent_circuit_check(circuit, &answer);

		assert_false(answer.probe);
		assert_int_equal(answer.state, REGENT_CIRCUIT_HALF_OPEN);
		assert_string_equal(answer.reason, allow ? "" : CIRCUIT_SHARE_REASON);
		sum += allow;
	}
	return sum;
}

/* Some servers fork a process per call, and all must share one sequence. */
TEST(processes_share_one_sequence)
{
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned sum = 0;
	int status;

	shm_env_init(&env, "");
	env.entry.share = circuit_share(25);
	shm_env_publish(&env, HALF_OPEN, 2);
	circuit = shm_env_open(&env, "payments");
	assert_in_range(admit(circuit, 1000), 245, 255);
	/* Drain as the agent does, before the thread-private word expires. */
	assert_true(shm_env_drain(&env));
	fflush(stdout);
	for (unsigned i = 0; i < 100; i++) {
		pid_t pid;

		circuit_table_heartbeat(env.table, clock_mono_ns());
		pid = fork();
		assert_true(pid >= 0);
		if (pid == 0)
			_exit((int)admit(circuit, 1));
		assert_int_equal(waitpid(pid, &status, 0), pid);
		sum += (unsigned)WEXITSTATUS(status);
	}
	assert_in_range(sum, 22, 28);
	assert_true(shm_env_drain(&env));
	assert_in_range(env.began, 267, 283);
	assert_int_equal(env.began + env.by_call[REGENT_CALL_REJECTED], 1100);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(caller_is_consistently_admitted_or_denied)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct shm_env env;
	unsigned in = 0;

	shm_env_init(&env, "");
	env.entry.share = circuit_share(30);
	shm_env_publish(&env, HALF_OPEN, 2);
	circuit = shm_env_open(&env, "payments");
	for (unsigned i = 0; i < 1000; i++) {
		const char *caller = (const char *)&i;
		bool allow = regent_circuit_check_for(circuit, caller, sizeof(i), &answer);

		/* The agent's HTTP API gives the same result. */
		assert_int_equal(allow,
		    circuit_sample_by_caller(circuit_seed(STR(KEY)), str_from(caller, sizeof(i))) <
			circuit_share(30));
		assert_int_equal(regent_circuit_check_for(circuit, caller, sizeof(i), &answer),
		    allow);
		in += allow;
	}
	assert_in_range(in, 260, 340);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}
