/* Test runner: executes Rego tests sequentially or in a worker thread pool.
 *
 * Compiled policies are immutable, so the threads share them. The main thread
 * reports results in test order, cancels tests that time out, and does all work
 * that needs more than the policy: coverage and stack traces. */
#include <pthread.h>
#include <time.h>
#include <unistd.h>

#include "cli/rego/test.h"

enum {
	TEST_PARALLEL_MAX = 256,
	TEST_AHEAD_MAX = 1024, /* maximum unreported results */
	/* The main thread polls for results at this interval. Waking it for
	 * each result would take longer than most tests. */
	TEST_POLL_MS = 20,
	TEST_FLUSH_BYTES = 64 << 10, /* output is flushed at this size */
	TEST_STACK_BYTES = 16 << 20,
};

static int64_t
test_timeout(const struct test_options *options)
{
	return options->timeout > 0 ? options->timeout :
	    options->bench	    ? 30 * NS_PER_S :
				      5 * NS_PER_S;
}

/* -- One test ------------------------------------------------------------- */

static void
begin(const struct run *run, const struct test_case *test, struct test_execution *done)
{
	done->test = test;
	done->arena = arena_new();
	done->host_cache.arena = done->arena;
	done->host = run->host;
	done->host.net_memo = &done->host_cache;
	if (test_is_traced(run->options))
		trace_log_init(&done->log, done->arena, true);
}

static struct rego_eval
eval_for_test(const struct run *run, const struct test_execution *done, const atomic_bool *cancel)
{
	struct rego_eval eval = run->eval;

	eval.host = &done->host;
	eval.now_ns = clock_wall_ns();
	eval.cancel = cancel;
	return eval;
}

/* Forwards trace events to both the coverage tracer and the test's log. */
struct listeners {
	struct rego_trace sink;
	const struct rego_trace *both[2];
};

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct listeners *listeners = ctx;

	for (size_t i = 0; i < ARRAY_LEN(listeners->both); i++)
		listeners->both[i]->event(listeners->both[i]->ctx, event);
}

static void
run_plain(struct run *run, struct test_execution *done, const atomic_bool *cancel)
{
	struct rego_eval eval = eval_for_test(run, done, cancel);
	const struct rego_trace *cover = &run->cover.sets[COVER_PLAIN].sink;
	struct listeners listeners = { done->log.sink, { cover, &done->log.sink } };
	int64_t start = clock_mono_ns();

	listeners.sink.event = on_event;
	listeners.sink.ctx = &listeners;
	if (test_is_covering(run->options))
		eval.trace = test_is_verbose(run->options) ? &listeners.sink : cover;
	else if (test_is_traced(run->options))
		eval.trace = &done->log.sink;
	done->result = test_run(done->arena, run->policy, done->test, &eval);
	done->result.log = &done->log;
	if (!done->test->skip)
		done->ns = (uint64_t)(clock_mono_ns() - start);
}

/* State of a test's benchmark. */
struct benchmark {
	struct rego_query *query;
	struct rego_eval eval;
	struct arena *arena;
	struct rego_errors errors;
};

static enum err
evaluate(void *data, struct measure_stats *stats)
{
	struct benchmark *m = data;
	struct rego_results results;
	enum err e;

	arena_reset(m->arena);
	e = rego_eval(m->query, &m->eval, m->arena, &results, &m->errors);
	stats->bytes += arena_bytes(m->arena);
	return e;
}

static void
measure_one(struct run *run, struct test_execution *done)
{
	struct benchmark m = { .eval = eval_for_test(run, done, NULL),
		.arena = arena_new(),
		.errors = { .arena = done->arena } };
	struct measure_stats *measured = arena_alloc(done->arena, sizeof(*measured));

	if (rego_prepare(run->policy, str_from_c(done->test->rule.path), NULL, &m.query,
		&m.errors) == OK &&
	    measure(evaluate, &m, measured) == OK)
		done->measured = measured;
	rego_query_free(m.query);
	arena_free(m.arena);
}

/* Runs and benchmarks one test. As in OPA, skipped tests run too but never pass. */
static void
bench_one(struct run *run, struct test_execution *done)
{
	struct test_case test = *done->test;
	int64_t start = clock_mono_ns();
	struct rego_eval eval = eval_for_test(run, done,
	    policy_deadline(test_timeout(run->options)));

	test.skip = false;
	done->result = test_run(done->arena, run->policy, &test, &eval);
	done->result.log = &done->log;
	(void)policy_deadline(0);
	if (done->result.outcome == TEST_PASS || value_defined(done->result.cases))
		measure_one(run, done);
	if (done->result.outcome == TEST_PASS && done->test->skip)
		done->result.outcome = TEST_SKIP;
	done->ns = (uint64_t)(clock_mono_ns() - start);
}

/* -- Post-processing ------------------------------------------------------ */

/* Reruns a test for the coverage passes that find code skipped by indexing or
 * early exit. */
static void
run_coverage_passes(struct run *run, const struct test_execution *done)
{
	for (size_t i = COVER_PLAIN + 1; i < COVER__PASSES; i++) {
		struct arena *arena = arena_new();
		struct rego_eval eval = run->eval;

		eval.host = &done->host;
		eval.trace = &run->cover.sets[i].sink;
		if (run->cover.enabled[i])
			(void)test_run(arena, run->policy, done->test, &eval);
		arena_free(arena);
	}
}

/* Reruns a test with tracing to add a stack trace to its error. */
static void
add_stack(struct run *run, struct test_execution *done)
{
	struct rego_errors errors = { .arena = run->call->arena };
	struct rego_options opts = test_compile_options(run);
	struct rego_eval eval = eval_for_test(run, done,
	    policy_deadline(test_timeout(run->options)));
	struct test_result again;

	opts.trace = true;
	if (run->traced == NULL)
		(void)test_compile(run->load.sources.items, run->load.sources.n, &opts,
		    &run->traced, &errors);
	if (run->traced != NULL) {
		again = test_run(done->arena, run->traced, done->test, &eval);
		rego_errors_copy_stacks(&done->result.errors, &again.errors);
	}
	(void)policy_deadline(0);
}

/* Updates the totals. A test with cases counts once per case. */
static void
count(struct run *run, const struct test_execution *done)
{
	struct value cases = done->result.cases;
	size_t pass, fail;

	run->n_skipped += done->test->skip;
	if (done->test->skip || !value_defined(cases) || cases.len == 0) {
		run->n++;
		run->counts[done->test->skip ? TEST_SKIP : done->result.outcome]++;
		return;
	}
	pass = test_count(cases, true);
	fail = test_count(cases, false);
	run->n += pass + fail;
	run->counts[TEST_PASS] += pass;
	run->counts[TEST_FAIL] += fail;
}

static void
finish(struct run *run, struct test_execution *done)
{
	bool failed = done->result.outcome == TEST_FAIL || done->result.outcome == TEST_ERROR;

	if (done->result.outcome == TEST_ERROR && !run->options->bench &&
	    !test_is_traced(run->options) &&
	    done->result.errors.list.items[0].code != REGO_EVAL_CANCEL)
		add_stack(run, done);
	if (test_is_covering(run->options)) {
		if (failed)
			count(run, done);
		else
			run->n_skipped += done->test->skip;
		run_coverage_passes(run, done);
		test_report_failure(run, done);
	} else {
		count(run, done);
		test_report_result(run, done);
	}
	trace_log_fini(&done->log);
	arena_free(done->arena);
	done->arena = NULL;
}

/* Flushes the output. Coverage mode holds it back, because a later error
 * suppresses it. */
static void
flush_output(struct run *run)
{
	if (!test_is_covering(run->options))
		command_print(&run->out);
}

/* -- Worker pool ---------------------------------------------------------- */

struct pool;

struct worker {
	struct pool *pool;
	pthread_t thread;
	atomic_bool cancel;
	int64_t deadline; /* of the running test; 0 if idle */
};

struct pool {
	struct run *run;
	const struct test_case *const *tests;
	struct test_execution *done;
	size_t n, next, reported;
	struct worker workers[TEST_PARALLEL_MAX];
	size_t n_workers, parallel;
	int64_t ramp_up_ns; /* when to start the other workers; 0 once started */
	pthread_mutex_t lock; /* protects the fields above, except the results in `done` */
	pthread_cond_t changed;
};

static void
wait_change(struct pool *pool, int64_t until)
{
	struct timespec at = { .tv_sec = until / NS_PER_S, .tv_nsec = until % NS_PER_S };

	if (until == 0)
		(void)pthread_cond_wait(&pool->changed, &pool->lock);
	else
		(void)pthread_cond_timedwait(&pool->changed, &pool->lock, &at);
}

static void *
worker_main(void *data)
{
	struct worker *worker = data;
	struct pool *pool = worker->pool;
	struct test_execution *done;

	(void)pthread_mutex_lock(&pool->lock);
	while (pool->next < pool->n) {
		if (pool->next - pool->reported >= TEST_AHEAD_MAX) {
			wait_change(pool, 0);
			continue;
		}
		done = &pool->done[pool->next];
		begin(pool->run, pool->tests[pool->next++], done);
		atomic_store(&worker->cancel, false);
		worker->deadline = clock_mono_ns() + test_timeout(pool->run->options);
		(void)pthread_mutex_unlock(&pool->lock);
		run_plain(pool->run, done, &worker->cancel);
		(void)pthread_mutex_lock(&pool->lock);
		worker->deadline = 0;
		done->ready = true;
	}
	(void)pthread_cond_broadcast(&pool->changed);
	(void)pthread_mutex_unlock(&pool->lock);
	return NULL;
}

/* Cancels tests that have timed out. Returns the time of the next check, which
 * precedes the deadline of any test that starts in between. */
static int64_t
cancel_expired(struct pool *pool)
{
	int64_t now = clock_mono_ns();
	int64_t next = now + MIN(TEST_POLL_MS * NS_PER_MS, test_timeout(pool->run->options));

	for (size_t i = 0; i < pool->n_workers; i++) {
		struct worker *worker = &pool->workers[i];

		if (worker->deadline == 0)
			continue;
		if (worker->deadline <= now)
			atomic_store(&worker->cancel, true);
		else if (worker->deadline < next)
			next = worker->deadline;
	}
	return next;
}

/* Starts workers until there are `n` or thread creation fails. The caller holds
 * the lock. */
static void
add_workers(struct pool *pool, size_t n)
{
	pthread_attr_t attr;

	(void)pthread_attr_init(&attr);
	(void)pthread_attr_setstacksize(&attr, TEST_STACK_BYTES);
	while (pool->n_workers < n) {
		struct worker *worker = &pool->workers[pool->n_workers];

		worker->pool = pool;
		atomic_init(&worker->cancel, false);
		if (pthread_create(&worker->thread, &attr, worker_main, worker) != 0)
			break;
		pool->n_workers++;
	}
	(void)pthread_attr_destroy(&attr);
}

/* Starts the pool. Returns false if no thread can be created. Without
 * --parallel it starts with one worker, because most suites finish before more
 * would pay off. */
static bool
start(struct pool *pool)
{
	pthread_condattr_t clock;

	(void)pthread_mutex_init(&pool->lock, NULL);
	(void)pthread_condattr_init(&clock);
	(void)pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
	(void)pthread_cond_init(&pool->changed, &clock);
	(void)pthread_condattr_destroy(&clock);
	if (pool->run->options->parallel == 0)
		pool->ramp_up_ns = clock_mono_ns() + TEST_POLL_MS * NS_PER_MS;
	(void)pthread_mutex_lock(&pool->lock);
	add_workers(pool, pool->ramp_up_ns != 0 ? 1 : pool->parallel);
	(void)pthread_mutex_unlock(&pool->lock);
	return pool->n_workers > 0;
}

static void
report_in_order(struct pool *pool)
{
	(void)pthread_mutex_lock(&pool->lock);
	while (pool->reported < pool->n) {
		struct test_execution *done = &pool->done[pool->reported];

		if (pool->ramp_up_ns != 0 && pool->next < pool->n &&
		    clock_mono_ns() >= pool->ramp_up_ns) {
			pool->ramp_up_ns = 0;
			add_workers(pool, pool->parallel);
		}
		if (!done->ready) {
			wait_change(pool, cancel_expired(pool));
			continue;
		}
		(void)pthread_mutex_unlock(&pool->lock);
		finish(pool->run, done);
		(void)pthread_mutex_lock(&pool->lock);
		pool->reported++;
		(void)pthread_cond_broadcast(&pool->changed);
		if (pool->reported < pool->n && done[1].ready &&
		    pool->run->out.len < TEST_FLUSH_BYTES)
			continue;
		(void)pthread_mutex_unlock(&pool->lock);
		flush_output(pool->run);
		(void)pthread_mutex_lock(&pool->lock);
	}
	(void)pthread_mutex_unlock(&pool->lock);
}

static bool
run_pool(struct run *run, const struct test_case *const *tests, struct test_execution *done,
    size_t n, size_t parallel)
{
	struct pool *pool = arena_zalloc(run->call->arena, sizeof(*pool));
	bool started;

	pool->run = run;
	pool->tests = tests;
	pool->done = done;
	pool->n = n;
	pool->parallel = parallel;
	started = start(pool);
	if (started)
		report_in_order(pool);
	for (size_t i = 0; i < pool->n_workers; i++)
		(void)pthread_join(pool->workers[i].thread, NULL);
	(void)pthread_cond_destroy(&pool->changed);
	(void)pthread_mutex_destroy(&pool->lock);
	return started;
}

static size_t
worker_count(const struct test_options *options, size_t n)
{
	long processors = sysconf(_SC_NPROCESSORS_ONLN);
	uint64_t parallel = options->parallel;

	if (options->bench || test_is_covering(options))
		return 1;
	if (parallel == 0)
		parallel = processors > 0 ? (uint64_t)processors : 1;
	return (size_t)MIN(MIN(parallel, (uint64_t)n), (uint64_t)TEST_PARALLEL_MAX);
}

void
test_run_all(struct run *run, const struct test_case *const *tests, size_t n)
{
	struct test_execution *done = arena_zalloc(run->call->arena, n * sizeof(*done));
	size_t parallel = worker_count(run->options, n);

	if (parallel > 1 && run_pool(run, tests, done, n, parallel))
		return;
	for (size_t i = 0; i < n; i++) {
		begin(run, tests[i], &done[i]);
		if (run->options->bench)
			bench_one(run, &done[i]);
		else
			run_plain(run, &done[i], policy_deadline(test_timeout(run->options)));
		(void)policy_deadline(0);
		finish(run, &done[i]);
		flush_output(run);
	}
}
