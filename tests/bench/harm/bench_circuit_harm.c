/* Searches random dependencies for one whose callers Regent's default circuit harms.
 *
 * Usage: bench_circuit_harm [--without RULE[,RULE]] SEED FIRST COUNT BREAKER...
 *
 * Runs the dependencies FIRST to FIRST + COUNT - 1 of SEED under each breaker, and prints one
 * line of JSON for each. With a COUNT of 0, it also prints the seconds of dependency FIRST.
 * Calls count from the start of the fault until RECOVERY_S after its end.
 * --without switches off rules of src/decision/ablation.def.
 *
 * Each dependency has one of the kinds of `faults`. Independently of that, a third of them have a
 * second fault, 40% have calls whose durations vary widely, and 30% are called through proxies. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "unit/decision/sim/baselines.h"
#include "bench/harm/harm.h"
#include "bench/harm/switches.h"

enum {
	AGENTS_MAX = 20,
	PROCESSES_MAX = 6, /* Per agent. */
	RECOVERY_S = 30,
	FAULT_MIN_S = 20,
	FAULT_MAX_S = 1200,
	FAULT_CALLS_MAX = 20000, /* Shortens the faults of busy dependencies, to save CPU time. */
};

struct dependency {
	struct rng rng;
	struct buf event; /* The keys of the fault. */
	double load, utilization, latency_s, timeout_s;
	unsigned instances, agents;
	bool is_dead; /* It never recovers: any breaker needs a probe to notice that. */
	bool names_instances;
	bool needs_neighbor; /* Each agent has at least two processes. */
	double blip_s; /* The duration of a brief fault, or 0. */
	struct sim_traits traits;
};

static double
uniform(struct dependency *d, double low, double high)
{
	return low + (high - low) * rng_double(&d->rng);
}

static double
log_uniform(struct dependency *d, double low, double high)
{
	return exp(uniform(d, log(low), log(high)));
}

static bool
chance(struct dependency *d, double probability)
{
	return rng_double(&d->rng) < probability;
}

static void
add_key(struct dependency *d, const char *name, double value)
{
	buf_printf(&d->event, ", \"%s\": %.4g", name, value);
}

static void
add_duration(struct dependency *d, const char *name, double seconds)
{
	buf_printf(&d->event, ", \"%s\": \"%s\"", name, DURATION_TEXT(rounded_ns(seconds, 4)));
}

static void
draw_surge(struct dependency *d)
{
	add_key(d, "load", log_uniform(d, 0.9, 6) / d->utilization);
	add_duration(d, "ramp", chance(d, 0.3) ? floor(uniform(d, 1, FAULT_MIN_S)) : 0);
}

static void
draw_lost_capacity(struct dependency *d)
{
	add_key(d, "capacity", uniform(d, 0.1, 0.8));
}

static void
draw_errors(struct dependency *d)
{
	add_key(d, "fails", uniform(d, 0.02, 0.95));
	add_duration(d, "period", chance(d, 0.25) ? floor(uniform(d, 2, 30)) : 0);
}

static void
draw_slowness(struct dependency *d)
{
	add_duration(d, "added_latency", uniform(d, 0.1, 0.95) * (d->timeout_s - d->latency_s));
}

static void
draw_brownout(struct dependency *d)
{
	draw_slowness(d);
	add_key(d, "fails", uniform(d, 0.02, 0.6));
	add_key(d, "capacity", uniform(d, 0.4, 1));
}

static void
draw_bad_instance(struct dependency *d)
{
	bool is_total = chance(d, 0.5);

	add_key(d, "fails", is_total ? 1 : uniform(d, 0.2, 1));
	add_key(d, "instance", 1);
	d->names_instances = chance(d, 0.5);
	d->is_dead = d->instances == 1 && is_total;
}

static void
draw_bad_tenants(struct dependency *d)
{
	add_key(d, "tenants", uniform(d, 0.02, 0.6));
}

static void
draw_outage(struct dependency *d)
{
	add_key(d, chance(d, 0.5) ? "hangs" : "refuses", 1);
	d->is_dead = true;
}

/* A job whose workers queue up for 5% to 90% of the timeout, beside the usual load. */
static void
draw_job(struct dependency *d)
{
	double spare = d->load / d->utilization - d->load, workers;

	d->timeout_s = fmin(d->timeout_s * log_uniform(d, 1, 10), 60);
	workers = fmin(ceil(spare * d->timeout_s * uniform(d, 0.05, 0.9)), 2000);
	add_key(d, "job_workers", workers);
	add_key(d, "job_calls", fmin(ceil(workers * log_uniform(d, 3, 100)), 9999));
}

/* One endpoint hangs or is slow, and the others are as fast as ever. */
static void
draw_bad_endpoint(struct dependency *d)
{
	add_key(d, "endpoint", uniform(d, 0.05, 0.9));
	if (chance(d, 0.6))
		add_key(d, "hangs", 1);
	else
		add_duration(d, "added_latency", uniform(d, 0.2, 1) * d->timeout_s);
}

/* A fault of the first process, which is the busiest one if the load is skewed. */
static void
draw_bad_process(struct dependency *d)
{
	add_key(d, chance(d, 0.5) ? "hangs" : "fails", 1);
	add_key(d, "process", 1);
	d->needs_neighbor = true;
}

/* A reload or a failover. */
static void
draw_blip(struct dependency *d)
{
	add_key(d, "refuses", 1);
	d->blip_s = uniform(d, 0.1, 1);
}

/* A burst whose queue reaches 30% to 200% of the timeout. Half of them recur, like a cron job. */
static void
draw_burst(struct dependency *d)
{
	double overload = log_uniform(d, 1.5, 8);
	double burst_s = fmin(uniform(d, 0.3, 2) * d->timeout_s / (overload - 1), FAULT_MIN_S);

	add_key(d, "load", overload / d->utilization);
	add_duration(d, "pulse", burst_s);
	add_duration(d, "period", chance(d, 0.5) ? burst_s + uniform(d, 5, 60) : FAULT_MAX_S);
}

/* Many more calls begin, which are slow but meet no queue, as in an export. */
static void
draw_slow_batch(struct dependency *d)
{
	double factor = log_uniform(d, 2, 10);

	add_key(d, "load", factor);
	add_key(d, "capacity", factor);
	add_duration(d, "added_latency", uniform(d, 0.2, 0.8) * (d->timeout_s - d->latency_s));
}

static const struct {
	const char *name;
	void (*draw)(struct dependency *d);
} faults[] = {
	{ "surge", draw_surge },
	{ "capacity", draw_lost_capacity },
	{ "errors", draw_errors },
	{ "slow", draw_slowness },
	{ "brownout", draw_brownout },
	{ "instance", draw_bad_instance },
	{ "tenants", draw_bad_tenants },
	{ "outage", draw_outage },
	{ "job", draw_job },
	{ "endpoint", draw_bad_endpoint },
	{ "process", draw_bad_process },
	{ "blip", draw_blip },
	{ "burst", draw_burst },
	{ "batch", draw_slow_batch },
};

static void (*const second_faults[])(struct dependency *d) = { draw_surge, draw_lost_capacity,
	draw_errors, draw_slowness, draw_burst };

/* Adds an event that begins before the fault, or during it, and may end before it or outlast it. */
static void
draw_second_fault(struct dependency *d, double from_s, double to_s)
{
	double begin_s = floor(chance(d, 0.5) ? uniform(d, 0, from_s) : uniform(d, from_s, to_s));
	double end_s = ceil(uniform(d, fmax(begin_s + 1, 0.8 * from_s), to_s + RECOVERY_S));

	buf_printf(&d->event, "}, {\"from\": \"%.0fs\", \"to\": \"%.0fs\"", begin_s, end_s);
	second_faults[rng_below(&d->rng, ARRAY_LEN(second_faults))](d);
}

/* Half of the proxies drop calls that have waited for a part of the timeout. The configuration of
 * `regent integrate haproxy` takes two fifths. */
static void
draw_proxies(struct dependency *d)
{
	d->traits.has_proxies = true;
	d->traits.hides_timeout = chance(d, 0.5);
	d->traits.drop_s = chance(d, 0.5) ? uniform(d, 0.1, 0.6) * d->timeout_s : 0;
}

/* Draws the healthy dependency, and returns the capacity of an instance. */
static double
draw_service(struct dependency *d)
{
	double capacity;

	d->load = chance(d, 0.15) ? log_uniform(d, 1.0 / 60, 3) : log_uniform(d, 3, 2000);
	d->instances = (unsigned)log_uniform(d, 1, MIN(MAX(d->load, 2), 30));
	d->agents = (unsigned)log_uniform(d, 1, AGENTS_MAX + 1);
	d->utilization = uniform(d, 0.2, 0.85);
	capacity = MAX(d->load / d->utilization / d->instances, 0.5);
	/* The network, and the mean response time of an M/M/1 queue. */
	d->latency_s = 0.05 + 1 / capacity / (1 - d->utilization);
	if (chance(d, 0.4)) {
		d->traits.remote_s = log_uniform(d, 0.02, 0.5);
		d->traits.variation = uniform(d, 0.3, 1.2);
		/* The timeout lies above the 99th percentile. */
		d->latency_s += d->traits.remote_s * (1 + d->traits.variation);
	}
	d->timeout_s = fmin(fmax(log_uniform(d, 0.3, 30), 4 * d->latency_s), 60);
	return capacity;
}

/* Returns the JSON of one scenario, in `arena`, and the traits that no key of it describes. */
static const char *
generate(struct arena *arena, uint64_t seed, uint64_t index, struct sim_traits *ret_traits)
{
	struct dependency d = { 0 };
	struct buf json = { 0 };
	double capacity, from_s, to_s;
	const char *ret;

	rng_seed(&d.rng, rng_mix(rng_mix(seed) + index));
	capacity = draw_service(&d);
	faults[index % ARRAY_LEN(faults)].draw(&d);
	from_s = d.load < 3 ? 300 : 30;
	to_s = log_uniform(&d, FAULT_MIN_S, 300);
	to_s = from_s +
	    floor(d.load < 3 ? FAULT_MAX_S : MAX(MIN(to_s, FAULT_CALLS_MAX / d.load), FAULT_MIN_S));
	if (d.blip_s != 0)
		to_s = from_s + d.blip_s;
	/* Beside a faulty process, the others are healthy, and have a client library. */
	if (!d.needs_neighbor && !d.is_dead && chance(&d, 0.4))
		draw_second_fault(&d, from_s, to_s);
	if (!d.needs_neighbor && chance(&d, 0.3))
		draw_proxies(&d);
	buf_printf(&json,
	    "{\"about\": \"%s\", \"load\": %.4g, \"instances\": %u, \"agents\": %u, \"capacity\": "
	    "%.4g, \"timeout\": \"%s\", \"slow_call_duration\": \"5s\", \"anonymous\": 1, ",
	    faults[index % ARRAY_LEN(faults)].name, d.load, d.instances, d.agents, capacity,
	    DURATION_TEXT(rounded_ns(d.timeout_s, 3)));
	buf_printf(&json, "\"max_queue_time\": \"%s\", ",
	    DURATION_TEXT(rounded_ns(d.timeout_s * log_uniform(&d, 0.3, 100), 3)));
	buf_printf(&json, "\"refusal\": %.2g, ", chance(&d, 0.3) ? uniform(&d, 0, 0.3) : 0);
	buf_printf(&json, "\"tries\": %d, ", chance(&d, 0.4) ? 3 : 1);
	buf_printf(&json, "\"retry_rejected\": %d, ", chance(&d, 0.5));
	buf_printf(&json, "\"skew\": %d, ", chance(&d, 0.3));
	buf_printf(&json, "\"processes\": %d, ",
	    d.traits.has_proxies ? 1 :
				   (int)log_uniform(&d, 1 + d.needs_neighbor, PROCESSES_MAX + 1));
	buf_printf(&json,
	    "\"circuit\": {%s}, \"from\": \"%.0fs\", \"to\": \"%.0fs\", \"duration\": \"%.0fs\", "
	    "\"events\": [{\"from\": \"%.0fs\", \"to\": \"%.0fms\"%s}]}",
	    d.names_instances ? "\"each\": \"instance\"" : "", from_s,
	    to_s + (d.is_dead ? 0 : RECOVERY_S), to_s + RECOVERY_S + ceil(d.timeout_s), from_s,
	    1000 * (to_s + (d.is_dead ? 2 * RECOVERY_S + d.timeout_s : 0)), buf_cstr(&d.event));
	ret = arena_printf(arena, "%s", buf_cstr(&json));
	buf_fini(&json);
	buf_fini(&d.event);
	*ret_traits = d.traits;
	return ret;
}

struct run {
	const struct sim_scenario *scenario;
	uint64_t calls; /* In the measured period. */
	uint64_t steps[AGENTS_MAX * PROCESSES_MAX][SIM_FAILED + 1]; /* By process and kind. */
	bool is_verbose;
};

static void
on_step(void *ctx, const struct sim_step *step)
{
	struct run *run = ctx;
	double at_s = (double)step->at_ms / 1000;

	if (at_s >= run->scenario->from_s && at_s < run->scenario->to_s)
		run->steps[step->process][step->kind]++;
}

/* Prints the attempts of each process, because a sum hides the harm to a small one. */
static void
print_processes(const struct run *run)
{
	for (size_t i = 0; i < (size_t)(run->scenario->agents * run->scenario->processes); i++)
		printf("%s{\"ok\": %llu, \"failed\": %llu, \"rejected\": %llu}", i == 0 ? "" : ", ",
		    (unsigned long long)run->steps[i][SIM_SUCCEEDED],
		    (unsigned long long)run->steps[i][SIM_FAILED],
		    (unsigned long long)run->steps[i][SIM_REJECTED]);
}

static void
on_second(void *ctx, int64_t at_s, const struct sim_second *s, const char *note)
{
	struct run *run = ctx;

	if (at_s < (int64_t)run->scenario->from_s || at_s >= (int64_t)run->scenario->to_s)
		return;
	run->calls += s->calls;
	if (run->is_verbose)
		fprintf(stderr, "%4lld s: calls %u sent %u good %u failed %u slowest %u ms %.60s\n",
		    (long long)at_s, s->calls, s->sent, s->good, s->failed, s->slowest_ms, note);
}

static void
print_traits(const struct sim_traits *t)
{
	printf("\"traits\": {\"remote_s\": %.3g, \"variation\": %.2g, \"drop_s\": %.3g, "
	       "\"has_proxies\": %d, \"hides_timeout\": %d}, ",
	    t->remote_s, t->variation, t->drop_s, t->has_proxies, t->hides_timeout);
}

static enum err
try_dependency(struct arena *arena, uint64_t seed, uint64_t index, char **breakers, bool is_verbose,
    struct diag *diag)
{
	struct sim_traits traits;
	const char *json = generate(arena, seed, index, &traits);
	struct sim_scenario scenario;
	struct value value;
	enum err e = value_from_json(arena, str_from_c(json), &json_limits_default, &value, diag);

	if (e == OK)
		e = sim_scenario_read(arena, value, &scenario, diag);
	scenario.traits = traits;
	for (printf("{"); e == OK && *breakers != NULL; breakers++) {
		struct run run = { .scenario = &scenario, .is_verbose = is_verbose };
		const struct sim_run_options options = { .seed = 1,
			.policy = policy_default(),
			.breaker = sim_breaker_find(*breakers),
			.circuit = VALUE_UNDEF,
			.target = VALUE_UNDEF,
			.second = on_second,
			.step = on_step,
			.ctx = &run };
		struct sim_run_result r = { 0 };

		if (options.breaker == NULL && strcmp(*breakers, "none") != 0)
			return err_set(diag, ERR_NOTFOUND, "unknown breaker %s", *breakers);
		e = sim_run_scenario(&scenario, &options, &r, diag);
		printf(
		    "\"%s\": {\"calls\": %llu, \"good\": %.3f, \"p50_ms\": %.0f, \"processes\": [",
		    *breakers, (unsigned long long)run.calls, 100 * r.good, r.p50_latency_ms);
		print_processes(&run);
		printf("]}, ");
	}
	switches_print_acted();
	print_traits(&traits);
	printf("\"scenario\": %s}\n", json);
	return e;
}

int
main(int argc, char **argv)
{
	uint64_t seed, first, count;
	struct diag diag = { 0 };
	enum err e = OK;

	switches_init(&argc, &argv);
	if (argc < 5 || !str_to_u64(str_from_c(argv[1]), &seed) ||
	    !str_to_u64(str_from_c(argv[2]), &first) || !str_to_u64(str_from_c(argv[3]), &count)) {
		fprintf(stderr,
		    "Usage: bench_circuit_harm [--without RULE[,RULE]] SEED FIRST COUNT BREAKER...\n");
		return 2;
	}
	for (uint64_t i = 0; e == OK && i < MAX(count, (uint64_t)1); i++) {
		struct arena *arena = arena_new();

		e = try_dependency(arena, seed, first + i, argv + 4, count == 0, &diag);
		arena_free(arena);
	}
	if (e != OK)
		fprintf(stderr, "bench_circuit_harm: %s\n", diag.text);
	return e == OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
