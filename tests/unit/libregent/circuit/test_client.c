/* The applications' side: what it computes, and what it leaves alone. */
#include "unit/api/shm/fixture.h"

#include <errno.h>
#include <math.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/shm/layout.h"
#include "libregent/circuit/response_parser.h"

/* The buckets that metrics/window/hist.h defines, computed as it says. */
static unsigned
bucket_of(double us)
{
	double at = us > 1 ? ceil(log2(us) * 32) - 1 : 0;

	return at < 0 ? 0 : at >= RING_LATENCIES ? RING_LATENCIES - 1 :
	    (unsigned)at;
}

static void
latencies_have_the_buckets_of_histograms(void **state)
{
	struct rng rng;
	unsigned i, near = 0;

	UNUSED(state);
	rng_seed(&rng, 1);
	for (i = 0; i < 300000; i++) {
		double ns = floor(exp2(rng_double(&rng) * 46));
		unsigned got = latency_bucket((uint64_t)ns);

		if (got == bucket_of(ns / 1000))
			continue;
		/* On the border, as far as a millionth can tell. */
		near++;
		assert_true(got == bucket_of(ns / 1000 * (1 - 2e-6)) ||
		    got == bucket_of(ns / 1000 * (1 + 2e-6)));
	}
	assert_true(near < 100);
	assert_int_equal(latency_bucket(0), 0);
	assert_int_equal(latency_bucket(1000), 0);
	assert_int_equal(latency_bucket(2000), 31); /* upper ends belong */
	assert_int_equal(latency_bucket(2001), 32);
	assert_int_equal(latency_bucket(UINT64_MAX), RING_LATENCIES - 1);
}

static void
a_child_uses_what_its_parent_opened(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	struct world world;
	int status;
	pid_t pid;

	UNUSED(state);
	world_begin(&world, "");
	circuit = world_open(&world, "payments");
	fflush(stdout);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0)
		_exit(!regent_circuit_check(circuit, &answer) ||
		    !regent_circuit_report(circuit, &answer, 0, 1));
	assert_true(regent_circuit_check(circuit, &answer));
	assert_true(regent_circuit_report(circuit, &answer, 0, 1));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_true(world_drain(&world));
	assert_int_equal(world.calls, 2);
	regent_circuit_close(circuit);
	world_end(&world);
}

static void
errno_is_left_as_it_was(void **state)
{
	struct regent_circuit_decision answer;
	struct regent_circuit *circuit;
	unsigned i;

	UNUSED(state);
	assert_int_equal(regent_circuit_open("/tmp/regent-no-such", "x",
	    &circuit), 0);
	errno = EDOM;
	for (i = 0; i < 1000; i++)
		assert_true(regent_circuit_check(circuit, &answer));
	usleep(1100000); /* it looks again */
	errno = EDOM;
	assert_true(regent_circuit_check(circuit, &answer));
	assert_int_equal(errno, EDOM);
	regent_circuit_close(circuit);
}

static void
names_and_directories_have_limits(void **state)
{
	struct regent_circuit *circuit;
	char text[2000];

	UNUSED(state);
	memset(text, 'x', sizeof(text));
	text[REGENT_CIRCUIT_NAME_MAX + 1] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), EINVAL);
	text[REGENT_CIRCUIT_NAME_MAX] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), 0);
	regent_circuit_close(circuit);
	memset(text, 'x', sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	assert_int_equal(regent_circuit_open(text, "x", &circuit),
	    ENAMETOOLONG);
}

/* -- the agent's answers -------------------------------------------------- */

static const struct {
	const char *text;
	bool ok, allow;
	const char *reason;
	int64_t retry_after_ms;
} answers[] = {
	{ "{\"allow\":true}", true, true, "", 0 },
	{ " { \"allow\" : false , \"reason\" : \"no\\u00e9\\\"\\n\", "
	  "\"retry_after_ms\" : 1500.75e0 } ",
	    true, false, "no\303\251\"\n", 1500 },
	{ "{\"x\":{\"allow\":true,\"y\":[1,-2.5e3,null]},\"allow\":false}",
	    true, false, "", 0 },
	{ "{\"reason\":null,\"retry_after_ms\":null,\"allow\":true}", true,
	    true, "", 0 },
	{ "{\"allow\":true,\"retry_after_ms\":-5}", true, true, "", 0 },
	{ "{\"allow\":true,\"reason\":\"\\ud83d\\ude00\\ud83d\"}", true, true,
	    "\360\237\230\200\357\277\275", 0 },
	{ "", false, false, "", 0 },
	{ "{}", false, false, "", 0 },
	{ "{\"reason\":\"allow\"}", false, false, "", 0 },
	{ "{\"allow\":1}", false, false, "", 0 },
	{ "{\"allow\":true", false, false, "", 0 },
	{ "{\"allow\":true}x", false, false, "", 0 },
	{ "{\"allow\":true,}", false, false, "", 0 },
	{ "{\"allow\":true,\"reason\":\"\\u12\"}", false, false, "", 0 },
	{ "[[[[[[[[[[[[[[[[[[[[[[[[", false, false, "", 0 },
	{ "{\"x\":[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]],"
	    "\"allow\":true}", false, false, "", 0 },
};

static void
answers_are_read_strictly(void **state)
{
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(answers); i++) {
		struct scan_answer answer = { 0 };

		if (scan_answer(str_from_c(answers[i].text), &answer) !=
		    answers[i].ok)
			fail_msg("%s", answers[i].text);
		assert_int_equal(answer.allow, answers[i].allow);
		assert_string_equal(answer.reason, answers[i].reason);
		assert_int_equal(answer.retry_after_ms,
		    answers[i].retry_after_ms);
	}
}

static void
a_long_reason_is_cut_between_characters(void **state)
{
	struct buf text = { 0 };
	struct scan_answer answer;
	unsigned i;

	UNUSED(state);
	buf_add_c(&text, "{\"allow\":false,\"reason\":\"x");
	for (i = 0; i < 100; i++)
		buf_add_c(&text, "\303\251");
	buf_add_c(&text, "y\"}");
	assert_true(scan_answer(buf_str(&text), &answer));
	assert_int_equal(strlen(answer.reason), 127);
	assert_true(utf8_valid(str_from_c(answer.reason)));
	buf_fini(&text);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(latencies_have_the_buckets_of_histograms),
		cmocka_unit_test(a_child_uses_what_its_parent_opened),
		cmocka_unit_test(errno_is_left_as_it_was),
		cmocka_unit_test(names_and_directories_have_limits),
		cmocka_unit_test(answers_are_read_strictly),
		cmocka_unit_test(a_long_reason_is_cut_between_characters),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
