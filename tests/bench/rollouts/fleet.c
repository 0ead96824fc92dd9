/* The services of the simulated fleet. A target is the service of a trace run. A
 * circuit's agents admit calls as in decision/sim/breaker.c, and apply its timeout. Every
 * call is reported in the second in which it began. */
#include "fleet.h"

#include <math.h>

#include "api/row/call_settings.h"
#include "api/wire/wire.h"

enum {
	OBJECTIVE_MS = 1000,
	DEFAULT_SLOW_MS = 5000,
	DEFAULT_TIMEOUT_MS = 30000,
	NOISE_CORRELATION_S = 30,
	LATENCY_STRIDE = 12, /* Histogram buckets that are drawn together, at a random offset. */
	EXACT_MEAN_MAX = 10, /* Larger counts use the normal approximation. */
};

static const char *const agent_names[FLEET_AGENTS] = { "a0", "a1", "a2" };
static const struct sim_trace_options service_options = { .startup_s = 30,
	.latency_ms = OBJECTIVE_MS };
static double bounds_ms[HIST_BUCKETS];

struct response { /* The latency is a constant plus an exponentially distributed time. */
	double fixed_ms, mean_ms;
	double timeout_ms, slow_ms;
	double errors;
};

/* Random numbers */

static double
draw_normal(struct rng *rng)
{
	double sum = 0;

	for (int i = 0; i < 4; i++)
		sum += rng_double(rng);
	return (sum - 2) * sqrt(3);
}

static uint64_t
draw_count(struct rng *rng, double mean, double variance)
{
	double count = round(mean + sqrt(variance) * draw_normal(rng));

	return count > 0 ? (uint64_t)count : 0;
}

static uint64_t
draw_binomial(struct rng *rng, uint64_t n, double p)
{
	double mean = (double)n * p, mass, u;
	uint64_t k = 0;

	if (mean < 1e-9)
		return 0;
	if (p > 0.5)
		return n - draw_binomial(rng, n, 1 - p);
	if (mean > EXACT_MEAN_MAX) {
		k = draw_count(rng, mean, mean * (1 - p));
		return MIN(k, n);
	}
	mass = pow(1 - p, (double)n);
	for (u = rng_double(rng); u > mass && k < n; k++) {
		u -= mass;
		mass *= (double)(n - k) / (double)(k + 1) * p / (1 - p);
	}
	return k;
}

static double
next_noise(struct rng *rng, double previous)
{
	const double kept = 1 - 1.0 / NOISE_CORRELATION_S;

	return kept * previous + sqrt(1 - kept * kept) * draw_normal(rng);
}

/* Calls */

static double
share_slower(const struct response *r, double ms)
{
	return ms <= r->fixed_ms ? 1 : exp((r->fixed_ms - ms) / r->mean_ms);
}

/* Draws the outcomes of `n` calls into `bucket`. */
static void
complete_calls(struct fleet_object *o, const struct response *r, uint64_t n,
    struct metric_bucket *bucket)
{
	static struct hist_pair pairs[HIST_BUCKETS];
	unsigned last = hist_index(r->timeout_ms * 1000);
	unsigned end = hist_index(r->fixed_ms * 1000) +
	    (unsigned)rng_below(&o->rng, LATENCY_STRIDE);
	uint64_t left = n, timeouts = 0;
	double above = 1;

	bucket->latency = pairs;
	for (; left != 0; end += LATENCY_STRIDE) {
		unsigned i = MIN(end, last), middle = i == last ? i : i - LATENCY_STRIDE / 2;
		double share = share_slower(r, MIN(bounds_ms[i], r->timeout_ms));
		uint64_t slower = draw_binomial(&o->rng, left, share / above);
		uint64_t count = i == last ? left : left - slower;

		timeouts = slower;
		if (count != 0)
			pairs[bucket->n_latency++] = (struct hist_pair){ (uint16_t)middle,
				(uint32_t)count };
		if (MIN(bounds_ms[middle], r->timeout_ms) > r->slow_ms)
			bucket->sums.slow += count;
		left -= count;
		above = share;
	}
	bucket->sums.requests = n;
	bucket->sums.errors = timeouts + draw_binomial(&o->rng, n - timeouts, r->errors);
	/* The expected value keeps sampling noise out of the ground truth. */
	o->totals.bad += (double)n *
	    (1 - (1 - r->errors) * (1 - share_slower(r, MIN(r->timeout_ms, OBJECTIVE_MS))));
}

static void
report(struct fleet *f, const struct fleet_object *o, size_t agent, struct metric_bucket *bucket)
{
	bucket->key = str_from_c(o->key);
	bucket->instance = bucket->endpoint = STR("");
	bucket->start_s = f->now_s;
	MUST(window_store_add(f->windows,
		 &(struct metric_report){ .agent = str_from_c(agent_names[agent]),
		     .region = STR(""),
		     .zone = STR(""),
		     .epoch = 1,
		     .seq = ++f->reports,
		     .buckets = bucket,
		     .n_buckets = 1 },
		 f->now_s + 1) == WINDOW_ACCEPTED);
}

static void
serve_target(struct fleet *f, struct fleet_object *o, double rate, struct response r)
{
	struct metric_bucket bucket = { .n_latency = 0 };
	uint64_t n = draw_count(&o->rng, rate, rate);

	if (f->now_s % SIM_TRACE_STEP_S == 0) {
		if (o->service.replicas.size != o->observed.requested)
			o->observed.since_ns = f->now_s * NS_PER_S;
		fluid_service_resize(&o->service, o->observed.requested);
		o->step = fluid_service_step(&o->service, rate, 1 + 0.02 * draw_normal(&o->rng));
	}
	r.fixed_ms += o->step.backlog_s * 1000;
	r.mean_ms = o->step.response_s * 1000;
	r.errors += (1 - r.errors) * MIN(o->step.dropped / o->step.offered, 1);
	complete_calls(o, &r, n, &bucket);
	bucket.sums.cpu_sum = o->has_cpu ? o->step.cpu : 0;
	bucket.sums.cpu_n = o->has_cpu;
	o->totals.calls += (double)n;
	o->totals.replica_s += o->step.replicas;
	report(f, o, 0, &bucket);
}

static bool
may_trip(const struct row_circuit *row)
{
	return row->state == ROW_CLOSED || (row->state == ROW_OPEN && row->permits.agents.len != 0);
}

/* Returns how many of `n` calls agent `i` admits. */
static uint64_t
admit(struct fleet_object *o, const struct row_circuit *row, size_t i, uint64_t n, int64_t now_ns)
{
	struct fleet_agent *agent = &o->agents[i];
	struct trip_schedule schedule = trip_schedule_read(row->state, row->since, row->open_until,
	    &row->permits, str_from_c(agent_names[i]));
	uint64_t permits = (uint64_t)fleet_number(row->permits.agents, agent_names[i]);
	double share = value_to_double(row->permits.share) / 100;

	if (agent->generation != row->generation)
		agent->probes = 0;
	agent->generation = row->generation;
	if (!may_trip(row))
		trip_close(&agent->trip, now_ns);
	trip_advance(&agent->trip, &o->settings, &schedule, now_ns);
	if (may_trip(row)) {
		if (n == 0 || agent->trip.breaker.state != ROW_HALF_OPEN ||
		    agent->probed_ns == agent->trip.breaker.since_ns)
			return agent->trip.breaker.state == ROW_CLOSED ? n : 0;
		agent->probed_ns = agent->trip.breaker.since_ns;
		return 1;
	}
	if (row->state == ROW_HALF_OPEN && share > 0)
		return draw_binomial(&o->rng, n, share);
	n = MIN(n, permits - MIN(agent->probes, permits));
	agent->probes += n;
	return n;
}

/* Passes an agent's outcomes to its fast trip, and adds the probe results to `bucket`. */
static void
record_probes(struct fleet *f, struct fleet_object *o, const struct row_circuit *row,
    struct trip *trip, struct metric_bucket *bucket)
{
	uint64_t failed = bucket->sums.errors, ok = bucket->sums.requests - failed;
	struct pipeline_local query = { .key = row->key, .spec = row->spec.raw };
	int64_t now_ns = f->now_s * NS_PER_S;

	query.errors = trip->backoff.run + failed;
	if (ok == 0)
		trip->settings = pipeline_local_trip_settings(o->policy, query, &o->settings,
		    now_ns);
	trip->may_trip = ok == 0 && may_trip(row) &&
	    pipeline_local_allows_trip(o->policy, &query, &o->settings, now_ns, f->scratch);
	trip_record(trip, TRIP_NO_PROCESS,
	    &(struct trip_calls){ .ok = ok, .failed = failed, .rejected = bucket->sums.rejected },
	    now_ns);
	bucket->processes = trip_count_processes(trip, now_ns);
	if (row->state != ROW_CLOSED && ok + failed != 0) {
		bucket->probe_generation = row->generation;
		bucket->probes_ok = ok;
		bucket->probes_failed = failed;
	}
}

static struct metric_flow
flow_from_sums(const struct metric_sums *sums)
{
	uint64_t failed = sums->errors - MIN(sums->errors, sums->slow);

	return (struct metric_flow){ .admitted = sums->requests,
		.rejected = sums->rejected,
		.good = sums->requests - failed - sums->slow,
		.failed = failed,
		.late = sums->slow,
		.succeeded = sums->requests - sums->errors,
		.ended = sums->requests };
}

static void
serve_circuit(struct fleet *f, struct fleet_object *o, double rate, struct response r)
{
	uint64_t calls[FLEET_AGENTS], admitted[FLEET_AGENTS];
	double capacity = o->conditions.capacity * o->rate, all = 0, sent = 0;
	struct call_settings limits;
	struct row_circuit row;

	row_circuit_read(o->driver.row, &row);
	for (size_t i = 0; i < FLEET_AGENTS; i++) {
		calls[i] = draw_count(&o->rng, rate / FLEET_AGENTS, rate / FLEET_AGENTS);
		all += (double)calls[i];
	}
	for (size_t i = 0; i < FLEET_AGENTS; i++) {
		admitted[i] = admit(o, &row, i, calls[i], f->now_s * NS_PER_S);
		sent += (double)admitted[i];
	}
	if (call_settings_parse(row.settings, &limits, NULL) == OK && limits.timeout_ms != 0)
		r.timeout_ms = limits.timeout_ms;
	if (o->settings.slow_ms != 0)
		r.slow_ms = (double)o->settings.slow_ms;
	/* Congestion collapse: beyond its capacity, a dependency completes ever fewer calls. */
	if (capacity > 0 && sent > capacity)
		r.errors = 1 - (1 - r.errors) * pow(capacity / sent, 2);
	o->totals.calls += all;
	o->totals.bad += all - sent;
	if (o->conditions.errors == 1 || o->conditions.delay_ms > DEFAULT_SLOW_MS) {
		o->totals.dead_calls += all;
		o->totals.dead_sent += sent;
	}
	for (size_t i = 0; i < FLEET_AGENTS; i++) {
		struct generation_flow flow = { .generation = row.generation };
		struct metric_bucket bucket = {
			.sums.rejected = calls[i] - admitted[i], .flows = &flow, .n_flows = 1
		};

		complete_calls(o, &r, admitted[i], &bucket);
		flow.flow = flow_from_sums(&bucket.sums);
		record_probes(f, o, &row, &o->agents[i].trip, &bucket);
		report(f, o, i, &bucket);
	}
}

void
fleet_serve(struct fleet *f)
{
	arena_reset(f->scratch);
	for (struct fleet_object *o = f->objects; o < f->objects + f->n; o++) {
		struct response r = { .timeout_ms = DEFAULT_TIMEOUT_MS,
			.slow_ms = DEFAULT_SLOW_MS };
		double rate;

		if (o->skipped)
			continue;
		/* Reseeding keeps the load independent of earlier decisions. */
		rng_seed(&o->rng, o->seed ^ rng_mix((uint64_t)f->now_s));
		o->load_noise = next_noise(&o->rng, o->load_noise);
		o->health_noise = next_noise(&o->rng, o->health_noise);
		rate = o->rate * o->conditions.load * exp(f->noise * o->load_noise);
		r.mean_ms = o->latency_ms / 2 * exp(f->noise * o->health_noise);
		r.fixed_ms = r.mean_ms + o->conditions.delay_ms;
		r.errors = MAX(o->errors * exp(5 * f->noise * o->health_noise),
		    o->conditions.errors);
		(o->driver.kind == ROW_TARGET ? serve_target : serve_circuit)(f, o, rate, r);
	}
	f->now_s++;
}

/* Decisions */

void
fleet_decide(struct fleet_object *o, const struct tick *tick, struct arena *arena,
    struct tick_result *ret)
{
	o->observed.replicas = o->service.replicas.size;
	o->observed.ready = o->service.replicas.ready;
	o->observed.at_ns = tick->tick_ns;
	driver_tick(&o->driver, tick, &o->observed, arena, ret);
	o->observed.requested = o->driver.desired;
}

/* Setup */

double
fleet_number(struct value object, const char *name)
{
	return value_to_double(wire_get(object, name));
}

void
fleet_subscribe(struct fleet *f, const struct policy *baseline, const struct policy *candidate)
{
	struct window_watch watch;

	window_store_watch_begin(f->windows);
	for (size_t i = 0; i < 2 * f->n; i++) {
		const struct driver *driver = &f->objects[i / 2].driver;

		MUST(pipeline_subscription(i % 2 == 0 ? baseline : candidate, driver->kind,
		    driver->row, f->scratch, &watch));
		window_store_watch(f->windows, &watch);
	}
	window_store_watch_end(f->windows);
}

void
fleet_distribute(struct fleet *f, const struct policy *policy)
{
	for (struct fleet_object *o = f->objects; o < f->objects + f->n; o++) {
		o->policy = policy;
		if (o->driver.kind == ROW_CIRCUIT)
			policy_breaker_settings(policy, str_from_c(o->key),
			    wire_get(o->driver.row, "spec"), &o->settings);
	}
}

void
fleet_init(struct fleet *f, struct value config, struct arena *arena)
{
	struct value objects = wire_get(config, "objects");

	MUST(objects.len <= FLEET_OBJECTS_MAX);
	for (unsigned i = 0; i < HIST_BUCKETS; i++)
		bounds_ms[i] = exp2((double)(i + 1) / (1 << HIST_SCALE)) / 1000;
	*f = (struct fleet){ .scratch = arena_new(),
		.windows = window_store_new(),
		.now_s = SIM_BEGIN_S,
		.noise = fleet_number(config, "noise"),
		.n = objects.len };
	for (size_t i = 0; i < f->n; i++) {
		struct value v = objects.items[i], row = wire_get(v, "row");
		struct str key = value_str(wire_get(row, "key"));
		unsigned replicas = (unsigned)fleet_number(row, "desired");

		f->objects[i] = (struct fleet_object){ .key = arena_strndup(arena, key.p, key.len),
			.rate = fleet_number(v, "rate"),
			.errors = fleet_number(v, "errors"),
			.latency_ms = fleet_number(v, "latency_ms"),
			.has_cpu = wire_get(v, "cpu").tag == VALUE_TRUE,
			.seed = rng_mix((uint64_t)fleet_number(config, "seed") * FLEET_OBJECTS_MAX +
			    i),
			.service = trace_service_init(&service_options, 0),
			.observed = { .known = true,
			    .ready_known = true,
			    .requested_known = true,
			    .requested = replicas,
			    .forecaster = forecaster_new() } };
		f->objects[i].service.replicas = (struct replica_set){ replicas, replicas };
		driver_init(&f->objects[i].driver, replicas != 0 ? ROW_TARGET : ROW_CIRCUIT, key,
		    wire_get(row, "spec"), replicas);
	}
}
