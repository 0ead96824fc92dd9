/* libregent example: one policy shared by many threads, with a custom builtin,
 * limits and cancellation.
 *
 *   eval_threads [THREADS [REQUESTS]]
 *
 * Each thread evaluates REQUESTS inputs, which it builds as values to avoid parsing.
 * Then another thread cancels an endless query, and the memory limit stops a
 * greedy one.
 *
 *   cc eval_threads.c $(pkg-config --cflags --libs regent) -lpthread */
#include <pthread.h>
#include <regent/rego.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { THREADS_MAX = 64, REQUESTS_MAX = 10000000 };

static const char policy_text[] =
    "package quota\n"
    "default allow := false\n"
    "allow if input.used + input.wants <= shop.quota(input.tenant)\n"
    "forever := count([1 | numbers.range(1, 10000)[_] > 0;"
    " numbers.range(1, 10000)[_] > 0; numbers.range(1, 10000)[_] > 0])\n"
    "greedy := numbers.range(1, 100000000)\n";

/* Implements shop.quota(tenant), which is undefined for unknown tenants. */
static enum regent_status
quota(void *ctx, struct regent_builtin_call *call, const struct regent_value *args,
    struct regent_value *ret)
{
	const int64_t *limits = ctx;
	size_t len;
	const char *tenant = regent_value_text(args[0], &len);

	if (tenant == NULL)
		return regent_builtin_fail(call, "the tenant must be a string");
	if (len == 5 && memcmp(tenant, "small", 5) == 0)
		*ret = regent_value_int(limits[0]);
	else if (len == 5 && memcmp(tenant, "large", 5) == 0)
		*ret = regent_value_int(limits[1]);
	return REGENT_OK;
}

struct worker {
	const struct regent_query *query;
	long requests, allowed, failed;
};

/* Builds an input such as {"tenant": "small", "used": 42, "wants": 10}. */
static bool
build_input(struct regent_memory *memory, const char *tenant, long used, struct regent_value *ret)
{
	static const char *const names[] = { "tenant", "used", "wants" };
	struct regent_value keys[3], values[3];

	for (size_t i = 0; i < 3; i++)
		if (regent_value_string(memory, names[i], strlen(names[i]), &keys[i]) != REGENT_OK)
			return false;
	if (regent_value_string(memory, tenant, strlen(tenant), &values[0]) != REGENT_OK)
		return false;
	values[1] = regent_value_int(used);
	values[2] = regent_value_int(10);
	return regent_value_object(memory, keys, values, 3, ret) == REGENT_OK;
}

static bool
eval_request(struct regent_eval *eval, struct regent_memory *memory, struct worker *worker, long i)
{
	struct regent_value input;

	regent_memory_reset(memory);
	if (!build_input(memory, i % 2 == 0 ? "small" : "large", i % 100, &input))
		return false;
	regent_eval_set_input(eval, input);
	if (regent_eval_run(eval, worker->query) != REGENT_OK)
		return false;
	worker->allowed += regent_value_is_true(regent_eval_result(eval));
	return true;
}

static void *
work(void *data)
{
	struct worker *worker = data;
	struct regent_eval *eval = regent_eval_new();
	struct regent_memory *memory = regent_memory_new();

	for (long i = 0; i < worker->requests; i++)
		worker->failed += !eval_request(eval, memory, worker, i);
	regent_memory_free(memory);
	regent_eval_free(eval);
	return NULL;
}

static long
run_threads(const struct regent_query *query, size_t n, long requests)
{
	struct worker workers[THREADS_MAX];
	pthread_t threads[THREADS_MAX];
	size_t started;
	long allowed = 0, failed = 0;

	for (started = 0; started < n; started++) {
		workers[started] = (struct worker){ .query = query, .requests = requests };
		if (pthread_create(&threads[started], NULL, work, &workers[started]) != 0)
			break;
	}
	for (size_t i = 0; i < started; i++) {
		pthread_join(threads[i], NULL);
		allowed += workers[i].allowed;
		failed += workers[i].failed;
	}
	printf("%zu threads, %ld requests each: %ld allowed, %ld failed\n", started, requests,
	    allowed, failed);
	return failed;
}

static void *
cancel(void *eval)
{
	regent_eval_cancel(eval);
	return NULL;
}

/* Runs a query that is stopped by cancellation or by the memory limit. */
static enum regent_status
run_until_stopped(const struct regent_query *query, bool cancelled)
{
	const struct regent_limits limits = { .size = sizeof(limits), .memory = 16 << 20 };
	struct regent_eval *eval = regent_eval_new();
	enum regent_status status = REGENT_FAILED;
	pthread_t thread;

	if (regent_eval_set_limits(eval, &limits) == REGENT_OK) {
		bool started = cancelled && pthread_create(&thread, NULL, cancel, eval) == 0;

		status = regent_eval_run(eval, query);
		printf("%s\n", regent_status_text(status));
		if (started)
			pthread_join(thread, NULL);
	}
	regent_eval_free(eval);
	return status;
}

static bool
run_all(struct regent_policy *policy, size_t n, long requests)
{
	static const char *const texts[] = { "data.quota.allow", "data.quota.forever",
		"data.quota.greedy" };
	struct regent_query *queries[3] = { NULL, NULL, NULL };
	bool ok = true;

	for (size_t i = 0; i < 3 && ok; i++)
		ok = regent_query_new(policy, texts[i], &queries[i], NULL) == REGENT_OK;
	ok = ok && run_threads(queries[0], n, requests) == 0;
	ok = ok && run_until_stopped(queries[1], true) == REGENT_CANCELLED;
	ok = ok && run_until_stopped(queries[2], false) == REGENT_LIMIT;
	for (size_t i = 0; i < 3; i++)
		regent_query_free(queries[i]);
	return ok;
}

int
main(int argc, char **argv)
{
	static int64_t limits[] = { 50, 90 };
	const struct regent_builtin builtin = { "shop.quota", 1, "(string) number", quota, limits };
	const struct regent_policy_options options = {
		.size = sizeof(options), .builtins = &builtin, .n_builtins = 1
	};
	const struct regent_module module = { "quota.rego", policy_text, sizeof(policy_text) - 1 };
	long n = argc > 1 ? atol(argv[1]) : 4;
	long requests = argc > 2 ? atol(argv[2]) : 1000;
	struct regent_policy *policy;
	struct regent_errors *errors;
	bool ok;

	if (n < 1 || n > THREADS_MAX || requests < 0 || requests > REQUESTS_MAX) {
		fprintf(stderr, "usage: eval_threads [THREADS [REQUESTS]]\n");
		return 64;
	}
	if (regent_policy_new(&module, 1, &options, &policy, &errors) != REGENT_OK) {
		fprintf(stderr, "%s\n", regent_errors_text(errors));
		regent_errors_free(errors);
		return 1;
	}
	ok = run_all(policy, (size_t)n, requests);
	regent_policy_free(policy);
	return ok ? 0 : 1;
}
