/* Tests of the circuit client: latency buckets, fork safety, errno, response parsing,
 * and guarded calls. */
#include "unit/api/shm/fixture.h"

#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/row/call_settings.h"
#include "api/shm/layout.h"
#include "libregent/circuit/client.h"
#include "libregent/circuit/response_parser.h"
#include "regent/version.h"

/* Reference implementation of the buckets in metrics/window/hist.h. */
static unsigned
bucket_of(double us)
{
	double at = us > 1 ? ceil(log2(us) * 32) - 1 : 0;

	return at < 0 ? 0 : at >= RING_LATENCIES ? RING_LATENCIES - 1 : (unsigned)at;
}

/* -- Response parsing -- */

static const struct {
	const char *text;
	bool ok, allow;
	const char *reason;
	int64_t retry_after_ms;
} responses[] = {
	{ "{\"allow\":true}", true, true, "", 0 },
	{ " { \"allow\" : false , \"reason\" : \"no\\u00e9\\\"\\n\", "
	  "\"retry_after_ms\" : 1500.75e0 } ",
	    true, false, "no\303\251\"\n", 1500 },
	{ "{\"x\":{\"allow\":true,\"y\":[1,-2.5e3,null]},\"allow\":false}", true, false, "", 0 },
	{ "{\"reason\":null,\"retry_after_ms\":null,\"allow\":true}", true, true, "", 0 },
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
	  "\"allow\":true}",
	    false, false, "", 0 },
};

/* -- Guarded calls -- */

/* Applies one operation of the test vectors, and returns true if it admitted a call. */
static bool
apply_vector(struct client_breaker *breaker, const char *op, int64_t now_ms,
    uint32_t retry_after_ms)
{
	if (strcmp(op, "admit") == 0) {
		if (!client_breaker_allows(breaker, now_ms))
			return false;
		client_breaker_begin_probe(breaker, &client_breaker_defaults, now_ms);
		return true;
	}
	if (strcmp(op, "success") == 0)
		client_breaker_success(breaker);
	else if (strcmp(op, "failure") == 0)
		client_breaker_failure(breaker, &client_breaker_defaults, now_ms, retry_after_ms);
	else
		*breaker = (struct client_breaker){ .mode = strcmp(op, "force_open") == 0 ?
			    REGENT_CIRCUIT_FORCED_OPEN :
			    strcmp(op, "force_closed") == 0 ? REGENT_CIRCUIT_FORCED_CLOSED :
							      REGENT_CIRCUIT_AUTO };
	return false;
}

TEST(local_breaker_passes_the_test_vectors)
{
	static const char *const names[] = { "unknown", "closed", "open", "half_open" };
	const char *top = getenv("srcdir");
	struct client_breaker breaker = { 0 };
	char line[256], op[16], want[16];
	struct buf path = { 0 };
	unsigned steps = 0;
	FILE *file;

	buf_printf(&path, "%s/tests/integration/clients/local_breaker.txt",
	    top == NULL ? "." : top);
	file = fopen(buf_cstr(&path), "r");
	buf_fini(&path);
	assert_non_null(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		unsigned now_ms, retry_after_ms, times, admitted;

		if (line[0] == '#' || line[0] == '\n')
			continue;
		assert_int_equal(sscanf(line, "%15s %u %u %u %u %15s", op, &now_ms, &retry_after_ms,
				     &times, &admitted, want),
		    6);
		while (times-- > 0)
			admitted -= apply_vector(&breaker, op, now_ms, retry_after_ms);
		if (admitted != 0 || strcmp(names[client_breaker_state(&breaker)], want) != 0)
			fail_msg("%s", line);
		steps++;
	}
	assert_int_equal(fclose(file), 0);
	assert_true(steps > 50);
}

static int64_t
stopped_clock(void *arg)
{
	UNUSED(arg);
	return 0;
}

static enum regent_result
return_result(void *arg, struct regent_attempt *attempt)
{
	UNUSED(attempt);
	return *(enum regent_result *)arg;
}

/* Makes `n` calls whose attempts all have `result`, and returns the metrics. */
static struct regent_circuit_metrics
make_calls(struct regent_circuit *circuit, const struct regent_call_options *options,
    enum regent_result result, unsigned n)
{
	struct regent_circuit_decision decision;
	struct regent_circuit_metrics metrics;

	while (n-- > 0)
		IGNORE_RESULT(regent_circuit_call(circuit, options, return_result, &result,
		    &decision));
	regent_circuit_get_metrics(circuit, &metrics);
	return metrics;
}

/* Publishes the state with the default settings of the local breaker, and a live agent. */
static void
publish_for(struct shm_env *env, unsigned state, enum circuit_audience audience)
{
	env->entry.trip_failures = client_breaker_defaults.failures;
	env->entry.trip_wait_ms = client_breaker_defaults.wait_ms;
	env->entry.trip_max_wait_ms = client_breaker_defaults.max_wait_ms;
	env->entry.audience = audience;
	shm_env_publish(env, state, env->entry.generation);
	circuit_table_heartbeat(env->table, clock_mono_ns() + 3600 * NS_PER_S);
}

static int64_t
read_clock(void *arg)
{
	return *(int64_t *)arg;
}

TEST(failures_of_others_stop_no_process_whose_calls_succeed)
{
	int64_t now_ms = 0;
	struct regent_circuit_decision decision;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	circuit->clock = read_clock;
	circuit->clock_arg = &now_ms;
	publish_for(&env, CIRCUIT_OPEN, CIRCUIT_FOR_FAILING);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_OK, 8).rejected, 0);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_ERROR, 8).rejected, 3);
	now_ms = 59000;
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_OK, 4).rejected, 7);
	now_ms = 61000;
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_OK, 4).rejected, 7);
	publish_for(&env, CIRCUIT_OPEN, CIRCUIT_FOR_NONE);
	assert_false(regent_circuit_check(circuit, &decision));
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_OK, 8).rejected, 7);
	publish_for(&env, CIRCUIT_OPEN, CIRCUIT_FOR_ALL);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_OK, 8).rejected, 15);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(local_breaker_always_runs_unless_in_observe_mode)
{
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	circuit->clock = stopped_clock;
	publish_for(&env, CIRCUIT_CLOSED, CIRCUIT_FOR_ALL);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_ERROR, 8).rejected, 3);
	circuit_table_heartbeat(env.table, clock_mono_ns() - 10 * NS_PER_S);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_ERROR, 8).rejected, 11);
	env.entry.observe = true;
	shm_env_publish(&env, CIRCUIT_CLOSED, env.entry.generation);
	circuit_table_heartbeat(env.table, clock_mono_ns() - 10 * NS_PER_S);
	assert_int_equal(make_calls(circuit, NULL, REGENT_RESULT_ERROR, 8).rejected, 11);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(deleting_the_table_of_a_stopped_agent_lifts_an_override)
{
	struct regent_circuit_decision decision;
	struct regent_circuit *circuit;
	char path[CIRCUIT_PATH_MAX];
	struct shm_env env;

	shm_env_init(&env, "");
	env.entry.mode = REGENT_CIRCUIT_FORCED_OPEN;
	env.entry.until_ns = INT64_MAX;
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	circuit = shm_env_open(&env, "payments");
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_TABLE_FILE, circuit->dir));
	assert_int_equal(unlink(path), 0);
	for (int alive = 1; alive >= 0; alive--) {
		circuit_table_heartbeat(env.table,
		    clock_mono_ns() + (alive ? 3600 : -10) * NS_PER_S);
		atomic_store(&circuit->refresh_ns, 0);
		assert_int_equal(regent_circuit_check(circuit, &decision), !alive);
	}
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

static enum regent_circuit_state
refreshed_state(struct regent_circuit *circuit)
{
	struct regent_circuit_status status;

	atomic_store(&circuit->refresh_ns, 0);
	regent_circuit_get_status(circuit, &status);
	return status.state;
}

TEST(table_of_another_format_fails_open_until_it_is_replaced)
{
	const struct circuit_table_header later = { CIRCUIT_TABLE_MAGIC,
		REGENT_FORMAT_CIRCUIT + 1 };
	struct regent_circuit_decision decision;
	struct regent_circuit *circuit;
	char path[CIRCUIT_PATH_MAX];
	struct shm_env env;
	FILE *file;

	shm_env_init(&env, "");
	env.entry.mode = REGENT_CIRCUIT_FORCED_OPEN;
	env.entry.until_ns = INT64_MAX;
	shm_env_publish(&env, CIRCUIT_OPEN, 1);
	circuit = shm_env_open(&env, "payments");
	circuit_table_heartbeat(env.table, clock_mono_ns() - 10 * NS_PER_S);
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/" CIRCUIT_TABLE_FILE, circuit->dir));
	assert_int_equal(unlink(path), 0);
	file = fopen(path, "w");
	assert_int_equal(fwrite(&later, sizeof(later), 1, file), 1);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(truncate(path, sizeof(struct circuit_table_map)), 0);
	assert_int_equal(refreshed_state(circuit), REGENT_CIRCUIT_UNKNOWN);
	assert_true(regent_circuit_check(circuit, &decision));

	shm_env_restart(&env, "");
	shm_env_publish(&env, CIRCUIT_OPEN, 2);
	assert_int_equal(refreshed_state(circuit), REGENT_CIRCUIT_OPEN);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(unknown_value_makes_the_circuit_unknown)
{
	static const struct {
		unsigned state, mode, audience;
	} later[] = { { 3 }, { CIRCUIT_OPEN, 3 }, { CIRCUIT_CLOSED, 3 }, { CIRCUIT_OPEN, 0, 3 } };
	struct regent_circuit_decision decision;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	for (size_t i = 0; i < ARRAY_LEN(later); i++) {
		env.entry.mode = later[i].mode;
		env.entry.audience = later[i].audience;
		shm_env_publish(&env, later[i].state, i + 1);
		assert_int_equal(refreshed_state(circuit), REGENT_CIRCUIT_UNKNOWN);
		for (int n = 0; n < 2; n++) { /* The second check can take the fast path. */
			assert_true(regent_circuit_check(circuit, &decision));
			assert_int_equal(decision.mode, REGENT_CIRCUIT_AUTO);
		}
	}
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(unknown_settings_and_retry_conditions_are_skipped)
{
	struct regent_call_settings settings;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	env.entry.settings = STR("{\"later\":{},\"retries\":{\"later\":1,\"max\":2,"
				 "\"on\":[\"later\",\"timeout\"]},"
				 "\"retry_budget\":{\"later\":[],\"ratio\":1}}");
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	circuit = shm_env_open(&env, "payments");
	regent_circuit_get_settings(circuit, &settings);
	assert_int_equal(settings.max_retries, 2);
	assert_int_equal(settings.retry_on, REGENT_RESULT_TIMEOUT);
	assert_true(settings.budget_ratio == 1);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(agent_can_turn_off_the_default_retries)
{
	const struct regent_call_options options = { .retry = REGENT_RETRY_SAFE,
		.defaults.retries = 1 };
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_ERROR, 1).retries, 1);
	env.entry.settings = STR("{\"retries\":{\"max\":0}}");
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_ERROR, 1).retries, 1);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

static enum regent_result
succeed_late(void *arg, struct regent_attempt *attempt)
{
	UNUSED(arg);
	while (clock_mono_ns() < attempt->deadline_ns)
		continue;
	return REGENT_RESULT_OK;
}

/* Both levels end only if the nested call has the outer deadline. */
static enum regent_result
nest_late_call(void *arg, struct regent_attempt *attempt)
{
	struct regent_circuit_decision decision;

	UNUSED(attempt);
	return regent_circuit_call(arg, NULL, succeed_late, NULL, &decision);
}

TEST(late_result_is_returned_and_counts_as_one_failure)
{
	struct regent_call_options options = { .retry = REGENT_RETRY_SAFE,
		.defaults = { .timeout_ms = 1, .retries = 2 } };
	struct regent_circuit_decision decision;
	struct regent_circuit_metrics metrics;
	struct regent_circuit *circuit;

	assert_int_equal(regent_circuit_open_local(NULL, NULL, &circuit), 0);
	assert_int_equal(regent_circuit_call(circuit, &options, nest_late_call, circuit, &decision),
	    REGENT_RESULT_OK);
	options.deadline_ns = 1; /* An expired deadline counts nothing. */
	assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_ERROR, 9).failures, 1);
	/* Nor is a rejection by another circuit a failure of this one. */
	metrics = make_calls(circuit, NULL, REGENT_RESULT_OPEN, 9);
	assert_int_equal(metrics.neutral, 9);
	assert_int_equal(metrics.successes + metrics.retries + metrics.rejected, 0);
	regent_circuit_close(circuit);
}

enum { THREADS = 4, CALLS_PER_THREAD = 2000 };

struct listener {
	struct regent_circuit *circuit;
	enum regent_circuit_state state;
	unsigned events, out_of_order;
};

static void
listen_and_reenter(void *arg, enum regent_circuit_state from, enum regent_circuit_state to)
{
	struct listener *listener = arg;
	struct regent_circuit_metrics metrics;

	regent_circuit_get_metrics(listener->circuit, &metrics);
	listener->out_of_order += from != listener->state || from == to;
	listener->state = to;
	listener->events++;
}

static void *
call_and_force(void *circuit)
{
	static const char *const instances[] = { "a", "b", "c" };
	const struct regent_call_options options = { .instances = instances, .n_instances = 3 };

	for (unsigned i = 0; i < CALLS_PER_THREAD; i += 10) {
		make_calls(circuit, &options, REGENT_RESULT_ERROR, 10);
		regent_circuit_force(circuit, REGENT_CIRCUIT_AUTO);
	}
	return NULL;
}

TEST(listener_gets_changes_in_order_from_many_threads)
{
	struct listener listener = { .state = REGENT_CIRCUIT_CLOSED };
	struct regent_circuit_metrics metrics;
	pthread_t threads[THREADS];

	assert_int_equal(regent_circuit_open_local(stopped_clock, NULL, &listener.circuit), 0);
	regent_circuit_on_state_change(listener.circuit, listen_and_reenter, &listener);
	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, call_and_force,
				     listener.circuit),
		    0);
	for (size_t i = 0; i < THREADS; i++)
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	regent_circuit_get_metrics(listener.circuit, &metrics);
	assert_int_equal(metrics.failures + metrics.rejected, THREADS * CALLS_PER_THREAD);
	assert_int_equal(metrics.in_flight, 0);
	assert_true(listener.events >= 2);
	assert_int_equal(listener.out_of_order, 0);
	assert_int_equal(listener.state, REGENT_CIRCUIT_CLOSED);
	regent_circuit_close(listener.circuit);
}

TEST(limit_under_overload_stops_retries_and_lapses_with_the_agent)
{
	const struct regent_call_options options = { .retry = REGENT_RETRY_SAFE,
		.defaults = { .retries = 1, .max_concurrency = 3 } };
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	for (env.entry.limit = 2; env.entry.limit <= 4; env.entry.limit += 2) {
		shm_env_publish(&env, CIRCUIT_CLOSED, 1);
		circuit_table_heartbeat(env.table, clock_mono_ns() + 3600 * NS_PER_S);
		/* The lower of the two limits applies. */
		circuit->calls.metrics.in_flight = MIN(env.entry.limit, 3u);
		assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_OK, 1).successes, 0);
	}
	circuit->calls.metrics.in_flight = 0;
	assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_ERROR, 1).retries, 0);
	circuit_table_heartbeat(env.table, clock_mono_ns() - 10 * NS_PER_S);
	assert_int_equal(make_calls(circuit, &options, REGENT_RESULT_ERROR, 1).retries, 1);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(largest_settings_fit_into_shared_memory)
{
	struct arena *arena = arena_new();
	const struct call_settings largest = { 86400000,
		{ true, 10, 3600000, 3600000, 86400000, ~0u, false },
		{ true, 0.123456, 99999.123456 }, 1000000,
		value_nest(arena, STR("a"),
		    value_string_c(arena_printf(arena, "%*s",
			CALL_CUSTOM_BYTES_MAX - (int)strlen("{\"a\":\"\"}"), ""))) };
	struct regent_call_settings settings;
	struct regent_circuit *circuit;
	struct buf json = { 0 };
	struct shm_env env;

	value_to_json(call_settings_value(arena, &largest, CALL_NORMALIZED), JSON_COMPACT, &json);
	shm_env_init(&env, "");
	env.entry.settings = buf_str(&json);
	shm_env_publish(&env, CIRCUIT_CLOSED, 1);
	circuit = shm_env_open(&env, "payments");
	regent_circuit_get_settings(circuit, &settings);
	assert_int_equal(settings.max_retries, 10);
	assert_int_equal(settings.timeout_ms, largest.timeout_ms);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
	buf_fini(&json);
	arena_free(arena);
}

TEST(retry_budget_has_a_minimum_and_expires)
{
	const struct regent_call_settings s = { .budget_ratio = 0.1, .budget_min_per_second = 0.5 };
	static const struct {
		int at_s, requests, retries;
	} steps[] = { { 100, 1, 5 }, { 105, 199, 15 }, { 110, 0, 0 }, { 116, 0, 5 } };
	struct retry_budget budget = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
		int64_t now_ns = steps[i].at_s * NS_PER_S;

		for (int k = 0; k < steps[i].requests; k++)
			retry_budget_deposit(&budget, now_ns);
		for (int k = 0; k < steps[i].retries; k++)
			assert_true(retry_budget_withdraw(&budget, &s, now_ns));
		assert_false(retry_budget_withdraw(&budget, &s, now_ns));
	}
}

TEST(latencies_have_the_buckets_of_histograms)
{
	struct rng rng;
	unsigned i, near = 0;

	rng_seed(&rng, 1);
	for (i = 0; i < 300000; i++) {
		double ns = floor(exp2(rng_double(&rng) * 46));
		unsigned got = latency_bucket((uint64_t)ns);

		if (got == bucket_of(ns / 1000))
			continue;
		/* Allow a mismatch within 2 ppm of a bucket boundary. */
		near++;
		assert_true(got == bucket_of(ns / 1000 * (1 - 2e-6)) ||
		    got == bucket_of(ns / 1000 * (1 + 2e-6)));
	}
	assert_true(near < 100);
	assert_int_equal(latency_bucket(0), 0);
	assert_int_equal(latency_bucket(1000), 0);
	assert_int_equal(latency_bucket(2000), 31); /* Upper bounds are inclusive. */
	assert_int_equal(latency_bucket(2001), 32);
	assert_int_equal(latency_bucket(UINT64_MAX), RING_LATENCIES - 1);
}

TEST(handle_works_after_fork)
{
	struct regent_circuit_decision result;
	struct regent_circuit *circuit;
	struct shm_env env;
	int status;
	pid_t pid;

	shm_env_init(&env, "");
	circuit = shm_env_open(&env, "payments");
	fflush(stdout);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0)
		_exit(!regent_circuit_check(circuit, &result) ||
		    !regent_circuit_report(circuit, &result, 0, 1));
	assert_true(regent_circuit_check(circuit, &result));
	assert_true(regent_circuit_report(circuit, &result, 0, 1));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_true(shm_env_drain(&env));
	assert_int_equal(env.calls, 2);
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

TEST(errno_is_preserved)
{
	struct regent_circuit_decision result;
	struct regent_circuit *circuit;
	unsigned i;

	assert_int_equal(regent_circuit_open("/tmp/regent-no-such", "x", &circuit), 0);
	errno = EDOM;
	for (i = 0; i < 1000; i++)
		assert_true(regent_circuit_check(circuit, &result));
	usleep(1100000); /* Wait until a refresh is due. */
	errno = EDOM;
	assert_true(regent_circuit_check(circuit, &result));
	assert_int_equal(errno, EDOM);
	regent_circuit_close(circuit);
}

TEST(names_and_directories_have_limits)
{
	struct regent_circuit *circuit;
	char text[2000];

	memset(text, 'x', sizeof(text));
	text[REGENT_CIRCUIT_NAME_MAX + 1] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), EINVAL);
	text[REGENT_CIRCUIT_NAME_MAX] = '\0';
	assert_int_equal(regent_circuit_open("/tmp", text, &circuit), 0);
	regent_circuit_close(circuit);
	memset(text, 'x', sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	assert_int_equal(regent_circuit_open(text, "x", &circuit), ENAMETOOLONG);
}

TEST(responses_are_parsed_strictly)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(responses); i++) {
		struct check_response result = { 0 };

		if (check_response_parse(str_from_c(responses[i].text), &result) != responses[i].ok)
			fail_msg("%s", responses[i].text);
		assert_int_equal(result.allow, responses[i].allow);
		assert_string_equal(result.reason, responses[i].reason);
		assert_int_equal(result.retry_after_ms, responses[i].retry_after_ms);
	}
}

TEST(a_long_reason_is_cut_between_characters)
{
	struct buf text = { 0 };
	struct check_response result;
	unsigned i;

	buf_add_c(&text, "{\"allow\":false,\"reason\":\"x");
	for (i = 0; i < 100; i++)
		buf_add_c(&text, "\303\251");
	buf_add_c(&text, "y\"}");
	assert_true(check_response_parse(buf_str(&text), &result));
	assert_int_equal(strlen(result.reason), 127);
	assert_true(utf8_valid(str_from_c(result.reason)));
	buf_fini(&text);
}
