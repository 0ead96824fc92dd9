/* Runs closed-loop simulations (decision/sim/sim.h) to compare circuit breakers
 * and autoscalers.
 *
 *   bench_closed_loop [OPTION...] POLICIES SCENARIOS.yaml
 *
 *   --rule NAME     breaker: none (default), regent, gobreaker, resilience4j,
 *                   envoy or google; repeatable
 *   --scaler NAME   autoscaler: none (default), regent or hpa; repeatable
 *   --only NAME     runs only this scenario; repeatable
 *   --seeds N       number of seeds (20), starting at --first N (1)
 *   --data FILE     JSON to merge into the policies' data
 *   --scaling PATH  the scaling package, such as data.latency_slo
 *   --circuit JSON  the circuit's spec
 *   --target JSON   the target's spec
 *   --seconds       prints every second of the first seed
 *   --steps         prints every call of the first seed, as
 *                   MS AGENT CALL admitted|rejected|succeeded|failed DURATION_MS
 *
 * Each output line has a scenario, breaker and autoscaler, followed by NAME
 * VALUE pairs with the median over the seeds and, as NAME.worst, the worst
 * value. */
#include <getopt.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "unit/decision/sim/baselines.h"
#include "opa/bundle/bundle.h"

enum { NAMES_MAX = 16, SEEDS_MAX = 1000, THREADS_MAX = 64 };

struct names {
	const char *items[NAMES_MAX];
	size_t n;
};

struct options {
	struct names rules, scalers, only;
	const char *data, *scaling, *circuit, *target;
	size_t seeds, first;
	int seconds, steps;
};

/* The result fields to print. */
static const struct statistic {
	const char *name;
	size_t offset;
	bool integer, higher_is_better;
} statistics[] = {
	{ "good", offsetof(struct sim_run_result, good), false, true },
	{ "sent", offsetof(struct sim_run_result, sent), false, false },
	{ "settled", offsetof(struct sim_run_result, settled), false, false },
	{ "recovery_s", offsetof(struct sim_run_result, recovery_s), false, false },
	{ "overloaded_s", offsetof(struct sim_run_result, overloaded_s), false, false },
	{ "replica_hours", offsetof(struct sim_run_result, replica_hours), false, false },
	{ "changes", offsetof(struct sim_run_result, changes), true, false },
	{ "opened", offsetof(struct sim_run_result, opened), true, false },
};

/* All seeds of one scenario, breaker and autoscaler. */
struct job {
	const struct sim_scenario *scenario;
	const char *rule, *scaler;
	struct sim_run_options options;
	struct sim_run_result *results;
};

struct work_queue {
	const struct options *options;
	struct job *jobs;
	size_t n_jobs;
	atomic_size_t next; /* next run, counted over all jobs and seeds */
	pthread_mutex_t lock; /* protects `error` and `diag` */
	enum err error;
	struct diag diag;
};

/* Tracing one run */

static void
print_second(void *ctx, int64_t at_s, const struct sim_second *s, const char *note)
{
	UNUSED(ctx);
	printf(
	    "%5lld calls %5u retries %5u rejected %5u sent %5u good %5u failed %5u | %3u/%u of %u "
	    "| %s\n",
	    (long long)at_s, s->calls, s->retries, s->denied, s->sent, s->good, s->failed, s->ready,
	    s->replicas, s->desired, note);
}

static void
print_step(void *ctx, const struct sim_step *step)
{
	static const char *const kinds[] = { "admitted", "rejected", "succeeded", "failed" };

	UNUSED(ctx);
	printf("%lld %u %u %s %lld\n", (long long)step->at_ms, step->process, step->id,
	    kinds[step->kind], (long long)step->duration_ms);
}

/* Running */

static void
run_one(struct work_queue *w, size_t i)
{
	size_t seeds = w->options->seeds, seed = i % seeds;
	struct job *job = &w->jobs[i / seeds];
	struct sim_run_options options = job->options;
	struct diag diag = { 0 };
	enum err e;

	options.seed = w->options->first + seed;
	if (seed == 0 && w->options->seconds)
		options.second = print_second;
	if (seed == 0 && w->options->steps)
		options.step = print_step;
	e = sim_run_scenario(job->scenario, &options, &job->results[seed], &diag);
	if (e == OK)
		return;
	pthread_mutex_lock(&w->lock);
	w->error = e;
	w->diag = diag;
	pthread_mutex_unlock(&w->lock);
}

static void *
worker(void *arg)
{
	struct work_queue *w = arg;
	size_t i;

	while ((i = atomic_fetch_add(&w->next, 1)) < w->n_jobs * w->options->seeds)
		run_one(w, i);
	return NULL;
}

static int
compare_doubles(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static void
print_job(const struct job *job, size_t n)
{
	double values[SEEDS_MAX];

	printf(STR_FMT " %s %s", STR_ARG(job->scenario->name), job->rule, job->scaler);
	for (size_t f = 0; f < ARRAY_LEN(statistics); f++) {
		for (size_t i = 0; i < n; i++) {
			const char *at = (const char *)&job->results[i] + statistics[f].offset;

			values[i] = statistics[f].integer ? *(const unsigned *)(const void *)at :
							    *(const double *)(const void *)at;
		}
		qsort(values, n, sizeof(*values), compare_doubles);
		printf(" %s %.4g %s.worst %.4g", statistics[f].name,
		    (values[(n - 1) / 2] + values[n / 2]) / 2, statistics[f].name,
		    values[statistics[f].higher_is_better ? 0 : n - 1]);
	}
	printf("\n");
}

static enum err
run(struct work_queue *w, struct diag *diag)
{
	pthread_t threads[THREADS_MAX];
	long cores = sysconf(_SC_NPROCESSORS_ONLN);
	size_t n = w->options->seconds || w->options->steps ?
	    1 :
	    (size_t)MIN(MAX(cores, 1), THREADS_MAX),
	       started = 0;

	while (started < n && pthread_create(&threads[started], NULL, worker, w) == 0)
		started++;
	if (started == 0)
		return err_set(diag, ERR_IO, "cannot start a thread");
	for (size_t i = 0; i < started; i++)
		pthread_join(threads[i], NULL);
	if (w->error != OK) {
		*diag = w->diag;
		return w->error;
	}
	for (size_t i = 0; i < w->n_jobs && !w->options->steps; i++)
		print_job(&w->jobs[i], w->options->seeds);
	return OK;
}

/* Job setup */

static enum err
job_init(const struct options *o, struct job *job, struct arena *arena, struct diag *diag)
{
	job->results = arena_array(arena, o->seeds, sizeof(*job->results));
	job->options.breaker = sim_breaker_find(job->rule);
	job->options.scaler = sim_scaler_find(job->scaler);
	if (job->options.breaker == NULL && strcmp(job->rule, "none") != 0)
		return err_set(diag, ERR_INVAL, "unknown breaker %s", job->rule);
	if (job->options.scaler == NULL && strcmp(job->scaler, "none") != 0)
		return err_set(diag, ERR_INVAL, "unknown autoscaler %s", job->scaler);
	return OK;
}

static bool
is_selected(const struct options *o, struct str name)
{
	for (size_t i = 0; i < o->only.n; i++)
		if (str_eq_c(name, o->only.items[i]))
			return true;
	return o->only.n == 0;
}

static enum err
create_jobs(const struct options *o, const struct sim_scenarios *scenarios,
    const struct sim_run_options *options, struct arena *arena, struct work_queue *w,
    struct diag *diag)
{
	enum err e = OK;

	w->jobs = arena_array(arena, scenarios->n * NAMES_MAX * NAMES_MAX, sizeof(*w->jobs));
	for (size_t i = 0; i < scenarios->n; i++) {
		if (!is_selected(o, scenarios->items[i].name))
			continue;
		for (size_t k = 0; e == OK && k < o->rules.n * o->scalers.n; k++) {
			struct job *job = &w->jobs[w->n_jobs++];

			*job = (struct job){ &scenarios->items[i], o->rules.items[k % o->rules.n],
				o->scalers.items[k / o->rules.n], *options, NULL };
			e = job_init(o, job, arena, diag);
		}
	}
	if (e == OK && w->n_jobs == 0)
		e = err_set(diag, ERR_INVAL, "no scenario matches --only");
	return e;
}

static enum err
json_read(struct arena *arena, const char *source, const char *text, struct value *ret,
    struct diag *diag)
{
	if (text == NULL)
		return OK;
	if (value_from_json(arena, str_from_c(text), &json_limits_default, ret, diag) == OK &&
	    ret->tag == VALUE_OBJECT)
		return OK;
	return err_set(diag, ERR_INVAL, "%s is not a JSON object", source);
}

static enum err
policy_read(const struct options *o, const char *path, struct arena *arena, struct policy **ret,
    struct diag *diag)
{
	struct rego_errors errors = { .arena = arena };
	struct value data = VALUE_UNDEF;
	struct buf text = { 0 };
	struct bundle bundle;
	enum err e = bundle_read_path(arena, path, &bundle, diag);

	if (e == OK && o->data != NULL)
		e = file_read(o->data, 1 << 20, &text, diag);
	if (e == OK && o->data != NULL)
		e = json_read(arena, o->data, arena_strdup(arena, buf_cstr(&text)), &data, diag);
	if (e == OK && data.tag == VALUE_OBJECT)
		bundle.data = value_merge(arena, data, bundle.data);
	if (e == OK && o->scaling != NULL)
		bundle.scaling = o->scaling;
	if (e == OK)
		e = policy_new(&bundle, ret, &errors, diag);
	if (e == ERR_SYNTAX) {
		buf_clear(&text);
		rego_errors_format(&errors, &text);
		fprintf(stderr, "%s\n", buf_cstr(&text));
	}
	buf_fini(&text);
	return e;
}

static enum err
load_and_run(const struct options *o, char **args, struct arena *arena, struct diag *diag)
{
	struct work_queue w = { .options = o, .lock = PTHREAD_MUTEX_INITIALIZER };
	struct sim_run_options options = { .circuit = VALUE_UNDEF, .target = VALUE_UNDEF };
	struct policy *policy = NULL;
	struct sim_scenarios scenarios;
	struct buf text = { 0 };
	enum err e = policy_read(o, args[0], arena, &policy, diag);

	options.policy = policy;
	if (e == OK)
		e = json_read(arena, "--circuit", o->circuit, &options.circuit, diag);
	if (e == OK)
		e = json_read(arena, "--target", o->target, &options.target, diag);
	if (e == OK)
		e = file_read(args[1], SIM_FILE_MAX, &text, diag);
	if (e == OK)
		e = sim_scenarios_read(arena, buf_str(&text), args[1], &scenarios, diag);
	if (e == OK)
		e = create_jobs(o, &scenarios, &options, arena, &w, diag);
	if (e == OK)
		e = run(&w, diag);
	buf_fini(&text);
	policy_free(policy);
	return e;
}

/* Options */

static bool
name_add(struct names *names, const char *name)
{
	if (names->n == NAMES_MAX)
		return false;
	names->items[names->n++] = name;
	return true;
}

static bool
options_read(int argc, char **argv, struct options *o)
{
	const struct option table[] = { { "rule", 1, NULL, 'r' }, { "scaler", 1, NULL, 's' },
		{ "only", 1, NULL, 'o' }, { "seeds", 1, NULL, 'n' }, { "first", 1, NULL, 'f' },
		{ "data", 1, NULL, 'd' }, { "scaling", 1, NULL, 'p' }, { "circuit", 1, NULL, 'c' },
		{ "target", 1, NULL, 't' }, { "seconds", 0, &o->seconds, 1 },
		{ "steps", 0, &o->steps, 1 }, { 0 } };
	bool ok = true;
	int c;

	while (ok && (c = getopt_long(argc, argv, "", table, NULL)) != -1)
		switch (c) {
		case 0:
			break;
		case 'r':
			ok = name_add(&o->rules, optarg);
			break;
		case 's':
			ok = name_add(&o->scalers, optarg);
			break;
		case 'o':
			ok = name_add(&o->only, optarg);
			break;
		case 'n':
			o->seeds = strtoul(optarg, NULL, 10);
			break;
		case 'f':
			o->first = strtoul(optarg, NULL, 10);
			break;
		case 'd':
			o->data = optarg;
			break;
		case 'p':
			o->scaling = optarg;
			break;
		case 'c':
			o->circuit = optarg;
			break;
		case 't':
			o->target = optarg;
			break;
		default:
			ok = false;
		}
	if (o->rules.n == 0)
		ok &= name_add(&o->rules, "none");
	if (o->scalers.n == 0)
		ok &= name_add(&o->scalers, "none");
	return ok && argc - optind == 2 && o->seeds >= 1 && o->seeds <= SEEDS_MAX;
}

int
main(int argc, char **argv)
{
	struct options o = { .seeds = 20, .first = 1 };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX + 32];
	enum err e;

	if (!options_read(argc, argv, &o))
		e = err_set(&diag, ERR_INVAL,
		    "usage: bench_closed_loop [OPTION...] POLICIES SCENARIOS.yaml");
	else
		e = load_and_run(&o, argv + optind, arena, &diag);
	if (e != OK) {
		diag_format(&diag, text, sizeof(text));
		fprintf(stderr, "bench_closed_loop: %s\n", text);
	}
	arena_free(arena);
	return e == OK ? 0 : 1;
}
