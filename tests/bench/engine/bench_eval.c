/* Measures the time of one Rego evaluation.
 *
 *   bench_eval --inputs       prints the inputs, one per line
 *   bench_eval --hand INPUTS  times reference_policy.rego handwritten in C
 *   bench_eval [MODE] POLICY.rego QUERY INPUTS [DATA]
 *
 * Without MODE it prints two times, in nanoseconds:
 *
 *   json     from JSON text to JSON text
 *   decoded  from the input value to the result value, as in the daemons
 *
 * --batch evaluates all inputs as one batch. --results prints the results
 * instead of timing them. --threads prints `times RATIO` lines with the speedup
 * of two threads over one.
 *
 * All inputs differ, because a repeated input would favor caches. The best
 * round counts. Times are CPU time, except with --threads, where lock
 * contention must show. */
#include <math.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "rego/rego.h"

enum {
	INPUTS = 4096,
	ROUNDS = 7, /* minimum number of rounds */
	MEASURE_NS = 50 * 1000 * 1000, /* minimum total duration */
	THREADS = 2,
	SLICES = 15, /* repetitions of the thread comparison */
	/* Length of a slice. Scheduling a thread can take a millisecond. */
	SLICE_NS = 50 * 1000 * 1000,
	FILE_MAX = 64 << 20,
	INPUTS_MAX = 1 << 20,
};

/* Inputs */

static void
write_inputs(void)
{
	static const char *const tiers[] = { "gold", "silver", "bronze" };
	const long long now = 1719403600000000000;
	struct rng rng;

	rng_seed(&rng, 7);
	for (int i = 0; i < INPUTS; i++)
		printf("{\"service\":\"checkout\",\"cluster\":\"%s-eu1\","
		       "\"tier\":\"%s\",\"cpu\":%.2f,\"cpu_target\":%.2f,"
		       "\"mem\":%.2f,\"queue\":%d,\"err_rate\":%.3f,"
		       "\"requests\":%d,\"p99_ms\":%.1f,\"state\":\"%s\","
		       "\"opened_at\":%lld,\"now\":%lld,\"cur\":%d,"
		       "\"min\":%d,\"max\":%d,"
		       "\"labels\":{\"team\":\"pay\",\"zone\":\"b\"}}\n",
		    rng_below(&rng, 4) > 0 ? "prod" : "dev",
		    tiers[rng_below(&rng, ARRAY_LEN(tiers))], rng_double(&rng),
		    0.4 + rng_double(&rng) / 2, rng_double(&rng), (int)rng_below(&rng, 200),
		    rng_double(&rng) / (rng_below(&rng, 2) > 0 ? 1 : 20), (int)rng_below(&rng, 100),
		    1000 * rng_double(&rng), rng_below(&rng, 2) > 0 ? "open" : "closed",
		    now - (long long)rng_below(&rng, 60000000000), now,
		    1 + (int)rng_below(&rng, 50), 1 + (int)rng_below(&rng, 4),
		    40 + (int)rng_below(&rng, 40));
}

/* Measurement */

struct bench {
	struct arena *setup_arena, *arena;
	struct rego_query *query;
	struct rego_eval eval; /* shared by all evaluations, except the input */
	struct str *lines;
	struct value *inputs; /* the decoded lines */
	size_t n;
	struct buf out;
};

/* The input form that an evaluation starts from. */
enum input_form { DECODED, JSON };

static ALWAYS_INLINE bool
eval_once(struct bench *b, size_t i, enum input_form form)
{
	struct rego_errors errors = { .arena = b->arena };
	struct value v;

	arena_reset(b->arena);
	if (form == DECODED)
		b->eval.input = b->inputs[i];
	else if (value_from_json(b->arena, b->lines[i], NULL, &b->eval.input, NULL) != OK)
		return false;
	if (rego_eval_value(b->query, &b->eval, b->arena, &v, &errors) != OK)
		return false;
	if (form == JSON) {
		buf_clear(&b->out);
		if (value_defined(v))
			value_to_json(v, JSON_COMPACT, &b->out);
	}
	return true;
}

static double
cpu_ns(void)
{
	struct timespec t;

	if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t) != 0)
		abort();
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

/* Returns true if another round is needed. */
static bool
needs_another_round(int round, double begin_ns)
{
	return round < ROUNDS || cpu_ns() - begin_ns < MEASURE_NS;
}

static ALWAYS_INLINE bool
measure(struct bench *b, const char *name, enum input_form form)
{
	double best = 0, begin = cpu_ns();

	for (int round = 0; needs_another_round(round, begin); round++) {
		double ns = cpu_ns();

		for (size_t i = 0; i < b->n; i++)
			if (!eval_once(b, i, form))
				return false;
		ns = (cpu_ns() - ns) / (double)b->n;
		if (round == 0 || ns < best)
			best = ns;
	}
	printf("%s %.1f\n", name, best);
	return true;
}

/* Thread scaling */

/* A virtual CPU may share its core with another guest, for about a second at a
 * time. Two threads are therefore compared with each thread running alone
 * immediately afterwards, on the CPU that it last used. Comparing best times
 * would measure the chance of getting whole cores. */
struct runner {
	struct bench bench; /* a copy with its own arena */
	pthread_t thread;
	int processor; /* CPU that it last ran on */
	int64_t until_ns;
	size_t done; /* evaluations */
	bool ok;
};

static void *
run_passes(void *arg)
{
	struct runner *r = arg;
	struct bench local = r->bench; /* A local copy avoids false sharing. */
	size_t done = 0;
	bool ok = true;

	for (; ok && clock_mono_ns() < r->until_ns; done += local.n)
		for (size_t i = 0; ok && i < local.n; i++)
			ok = eval_once(&local, i, DECODED);
	r->processor = sched_getcpu();
	r->done = done;
	r->ok = ok;
	return NULL;
}

static void
runner_start(struct runner *r, bool pin_to_last_cpu)
{
	pthread_attr_t attr;
	cpu_set_t one;

	MUST(pthread_attr_init(&attr) == 0);
	if (pin_to_last_cpu) {
		CPU_ZERO(&one);
		CPU_SET((size_t)r->processor, &one);
		MUST(pthread_attr_setaffinity_np(&attr, sizeof(one), &one) == 0);
	}
	MUST(pthread_create(&r->thread, &attr, run_passes, r) == 0);
	MUST(pthread_attr_destroy(&attr) == 0);
}

/* Returns the evaluations per second of `n` threads, or 0 if one failed. */
static double
run_slice(struct runner *runners, size_t n)
{
	int64_t begin = clock_mono_ns();
	size_t done = 0;
	bool ok = true;

	for (size_t i = 0; i < n; i++) {
		runners[i].until_ns = begin + SLICE_NS;
		runner_start(&runners[i], n == 1);
	}
	for (size_t i = 0; i < n; i++) {
		MUST(pthread_join(runners[i].thread, NULL) == 0);
		ok = ok && runners[i].ok;
		done += runners[i].done;
	}
	return ok ? (double)done * 1e9 / (double)(clock_mono_ns() - begin) : 0;
}

static bool
measure_threads(const struct bench *b)
{
	struct runner runners[THREADS];
	bool ok = true;

	for (size_t i = 0; i < THREADS; i++) {
		runners[i].bench = *b;
		runners[i].bench.arena = arena_new();
	}
	for (int round = 0; ok && round < SLICES; round++) {
		double together = run_slice(runners, THREADS), alone = 0;

		ok = together > 0;
		for (size_t i = 0; ok && i < THREADS; i++)
			alone += run_slice(&runners[i], 1) / THREADS;
		if (ok)
			printf("times %.3f\n", together / alone);
	}
	for (size_t i = 0; i < THREADS; i++) {
		arena_free(runners[i].bench.arena);
		buf_fini(&runners[i].bench.out);
	}
	return ok;
}

static bool
write_results(struct bench *b)
{
	for (size_t i = 0; i < b->n; i++) {
		if (!eval_once(b, i, JSON))
			return false;
		printf("%s\n", buf_cstr(&b->out));
	}
	return true;
}

/* Handwritten C baseline */

struct hand_input {
	struct str cluster, tier, state;
	double cpu, cpu_target, err_rate;
	int64_t queue, requests, opened_at, now, cur, min, max;
};
struct hand_output {
	bool allow;
	const char *breaker;
	int64_t target;
};

static __attribute__((noinline)) void
hand_decide(const struct hand_input *in, struct hand_output *ret)
{
	bool over = (in->cpu > 0.85 && in->queue > 100) || in->err_rate >= 0.05;
	double target = ceil((double)in->cur * in->cpu / in->cpu_target);

	ret->allow = str_starts_with(in->cluster, STR("prod")) &&
	    (str_eq(in->tier, STR("gold")) || str_eq(in->tier, STR("silver"))) && !over;
	if (in->err_rate >= 0.5 && in->requests >= 20)
		ret->breaker = "open";
	else if (str_eq(in->state, STR("open")) && in->now - in->opened_at > 30000000000)
		ret->breaker = "half_open";
	else
		ret->breaker = "closed";
	ret->target = MIN(MAX((int64_t)target, in->min), in->max);
}

static struct hand_input
hand_read(struct value v)
{
	struct hand_input in = { 0 };
	const struct {
		const char *key;
		int64_t *to;
	} numbers[] = { { "queue", &in.queue }, { "requests", &in.requests },
		{ "opened_at", &in.opened_at }, { "now", &in.now }, { "cur", &in.cur },
		{ "min", &in.min }, { "max", &in.max } };

	for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
		MUST(value_to_int64(*value_object_get_c(v, numbers[i].key), numbers[i].to));
	in.cluster = value_str(*value_object_get_c(v, "cluster"));
	in.tier = value_str(*value_object_get_c(v, "tier"));
	in.state = value_str(*value_object_get_c(v, "state"));
	in.cpu = value_to_double(*value_object_get_c(v, "cpu"));
	in.cpu_target = value_to_double(*value_object_get_c(v, "cpu_target"));
	in.err_rate = value_to_double(*value_object_get_c(v, "err_rate"));
	return in;
}

static void
measure_hand(struct bench *b)
{
	struct hand_input *inputs = arena_array(b->setup_arena, b->n, sizeof(*inputs));
	volatile int64_t sum = 0;
	double best = 0, first;

	for (size_t i = 0; i < b->n; i++)
		inputs[i] = hand_read(b->inputs[i]);
	first = cpu_ns();
	for (int round = 0; needs_another_round(round, first); round++) {
		int64_t begin = clock_mono_ns();
		double ns;

		for (size_t i = 0; i < b->n; i++) {
			struct hand_output out;

			hand_decide(&inputs[i], &out);
			sum = sum + out.target + out.allow + out.breaker[0];
		}
		ns = (double)(clock_mono_ns() - begin) / (double)b->n;
		if (round == 0 || ns < best)
			best = ns;
	}
	printf("hand %.1f\n", best);
}

/* Setup */

static bool
read_inputs(struct bench *b, struct str text)
{
	b->lines = arena_array(b->setup_arena, INPUTS_MAX, sizeof(*b->lines));
	b->inputs = arena_array(b->setup_arena, INPUTS_MAX, sizeof(*b->inputs));
	for (size_t at = 0; at < text.len && b->n < INPUTS_MAX;) {
		ptrdiff_t end = str_find(text, STR("\n"), at);
		size_t len = (end < 0 ? text.len : (size_t)end) - at;

		b->lines[b->n] = str_from(text.p + at, len);
		if (len > 0) {
			if (value_from_json(b->setup_arena, b->lines[b->n], &json_limits_default,
				&b->inputs[b->n], NULL) != OK)
				return false;
			b->n++;
		}
		at += len + 1;
	}
	return b->n > 0;
}

static bool
prepare(struct bench *b, const char *file, struct str module, const char *query, bool batch)
{
	struct rego_source source = { file, module, REGO_V1 };
	struct rego_errors errors = { .arena = b->setup_arena };
	struct rego_policy *policy = NULL;
	struct buf text = { 0 };
	enum err e;

	e = rego_compile(&source, 1, NULL, &policy, &errors);
	if (e == OK)
		e = rego_prepare(policy, str_from_c(query), NULL, &b->query, &errors);
	if (e == OK && batch)
		b->eval.batch = rego_batch_new(policy);
	rego_policy_unref(policy);
	if (e != OK) {
		rego_errors_format(&errors, &text);
		fprintf(stderr, "%s\n", buf_cstr(&text));
		buf_fini(&text);
	}
	return e == OK;
}

static bool
read_data(struct bench *b, const char *file)
{
	struct buf text = { 0 };
	bool ok;

	if (file == NULL)
		return true;
	ok = file_read(file, FILE_MAX, &text, NULL) == OK &&
	    value_from_json(b->setup_arena,
		str_from(arena_strndup(b->setup_arena, text.data, text.len), text.len),
		&json_limits_default, &b->eval.data, NULL) == OK;
	buf_fini(&text);
	return ok;
}

/* `mode` is NULL or the leading option. */
static bool
run(struct bench *b, char **args, const char *mode)
{
	bool batch = mode != NULL && strcmp(mode, "--batch") == 0;
	struct buf module = { 0 }, inputs = { 0 };
	bool ok;

	ok = file_read(args[0], FILE_MAX, &module, NULL) == OK &&
	    file_read(args[2], FILE_MAX, &inputs, NULL) == OK && read_inputs(b, buf_str(&inputs)) &&
	    read_data(b, args[3]) && prepare(b, args[0], buf_str(&module), args[1], batch);
	if (ok && (mode == NULL || batch))
		ok = measure(b, "decoded", DECODED) && measure(b, "json", JSON);
	else if (ok && strcmp(mode, "--results") == 0)
		ok = write_results(b);
	else
		ok = ok && strcmp(mode, "--threads") == 0 && measure_threads(b);
	if (!ok)
		fprintf(stderr, "bench_eval: cannot load or evaluate the policy\n");
	rego_batch_free(b->eval.batch);
	rego_query_free(b->query);
	buf_fini(&module);
	buf_fini(&inputs);
	buf_fini(&b->out);
	return ok;
}

int
main(int argc, char **argv)
{
	struct bench b = { .setup_arena = arena_new(), .arena = arena_new() };
	const char *mode = argc > 1 && argv[1][0] == '-' ? argv[1] : NULL;
	char **args = argv + (mode != NULL ? 2 : 1); /* NULL-terminated */
	struct buf inputs = { 0 };
	bool ok = false;

	argc -= (int)(args - argv);
	if (mode != NULL && strcmp(mode, "--inputs") == 0) {
		write_inputs();
		ok = true;
	} else if (mode != NULL && strcmp(mode, "--hand") == 0 && argc == 1) {
		ok = file_read(args[0], FILE_MAX, &inputs, NULL) == OK &&
		    read_inputs(&b, buf_str(&inputs));
		if (ok)
			measure_hand(&b);
	} else if (argc == 3 || argc == 4) {
		ok = run(&b, args, mode);
	} else {
		fprintf(stderr,
		    "usage: bench_eval --inputs | --hand INPUTS | [--batch | --results | "
		    "--threads] POLICY.rego QUERY INPUTS [DATA]\n");
	}
	buf_fini(&inputs);
	arena_free(b.setup_arena);
	arena_free(b.arena);
	return ok ? 0 : 1;
}
