/* Stress tests of a target: a closed loop in which each version's replica count determines
 * the metrics that it sees next. New replicas serve from the next tick.
 *
 * The model scales the live metrics. Totals and the forecast follow the load, and averages
 * follow the load per replica. Latency grows as in an M/M/1 queue, and the calls beyond
 * full utilization fail. The model need not be accurate, because a version is compared
 * only with the other one.
 *
 * Each metric reaches the pipeline as it does in production: in an agent's report, as a query
 * result, or as a sample from Kubernetes. The forecast is scaled rather than learned, because
 * a new forecaster would not behave like the target's own. */
#include <math.h>

#include "api/wire/sample.h"
#include "base/region_key.h"
#include "decision/rollout/stress_model.h"

enum {
	PEAK_MAX = 64, /* For a target with so much headroom that PEAK changes nothing. */
	QUEUE_WAIT_MS = 5000, /* The latency that a full queue adds. */
	/* To save evaluations, the interval between ticks grows to a third of the time without a
	 * change, which bounds the relative error of a reaction time. */
	STEADY_DIVISOR = 3,
	INTERVAL_SLOTS_MAX = 3 * MINUTE,
	MILLI = 1000, /* Samples count in thousandths, as Kubernetes does. */
};
#define SAMPLE_SUM_MAX 1e18 /* It fits into an int64_t. */

/* The model's service. Utilizations are fractions of the capacity. */
#define TROUGH 0.25 /* As far below the live load as PEAK is above it. */
#define NOMINAL_UTILIZATION 0.6 /* Without a measurement: a usual goal for CPU. */
#define NOMINAL_MEMORY 0.3 /* Without a measurement: too low to cause a scale-out. */
/* M/M/1 latency has no bound at 1, so from here on a backlog builds up instead. A measured CPU
 * utilization this high no longer shows the load. */
#define KNEE 0.9
#define QUEUE_FULL_RANGE 0.5 /* The queue is full this far above KNEE. */
#define BACKLOG_GAIN 10 /* 1 / (1 - KNEE), so that a backlog is nominal at full utilization. */
/* Calls begin to be slow before KNEE, and all are slow slightly above full utilization. */
#define SLOW_FROM 0.8
#define SLOW_RANGE 0.3
#define DEPENDENCY_SLOW_SHARE 0.5 /* Of all calls, while a dependency is slow. */
#define HEALTHY_ERRORS_MAX 0.002 /* Low enough that a policy does not react to it. */
#define INCIDENT_ERRORS 0.05 /* Above this rate, the live latency is not the normal one. */

/* What counts as harm, as multiples of the reference in README.md. The
 * margins let a small change of a threshold pass; `contrib/bench rollouts` measures that. */
#define TOO_FEW_SHARE 0.75
#define TOO_FEW_SHARE_IF_SMALLER 0.6 /* The live comparison already judges a smaller size. */
#define TOO_MANY_FACTOR 1.6 /* Adding replicas only costs money, so the margin is wider. */
#define TOO_MANY_FACTOR_IN_OUTAGE 3 /* A policy may scale out on a dependency's latency. */
#define NO_SCALE_IN_FACTOR 1.5
/* The gap between these keeps two versions that are almost saturated from differing. */
#define SATURATED_ABOVE 0.98
#define UNSATURATED_BELOW 0.95
enum {
	HARM_MINUTES = 3, /* Time for a slower version to catch up. */
	NO_SCALE_IN_MINUTES = 20, /* Half of the trough, because scale-in is meant to be slow. */
	COLLAPSE_FACTOR = 2, /* A size that shrinks by more than this in one slot collapses. */
};

enum harm { TOO_FEW, SATURATED, TOO_MANY, NO_SCALE_IN, HARMS };

static const struct scenario scenarios[] = {
	{ "peak and trough", NULL, 10, 40, .has_peak = true },
	{ "slow dependency", "while a dependency is slow and fails", 12, .errors = 0.2,
	    .latency_ms = 3000 },
	{ "open circuit", "while a dependency's circuit is open", 5, .opens_circuit = true },
};
static const struct scenario other_hours = { "other hours", NULL, 30, .has_peak = true };

/* Deriving the model from the live input */

/* Agents may report CPU and memory even if the spec names them as resources. */
static void
find_source(const struct model *m, struct metric_model *metric)
{
	struct arena *arena = m->stress->arena;
	struct value name = value_string(metric->name), list = m->spec.metrics;
	bool is_sampled =
	    value_defined(value_get(wire_get(m->stress->subject->input, "hpa_replicas"), name)) ||
	    !metric_name_is_builtin(metric->name);
	struct metric_entry entry;

	for (uint32_t i = 0; metric_entry_at(list, i, &entry); i++)
		if (str_eq(metric_entry_name(arena, &entry), metric->name) &&
		    (is_sampled ||
			(entry.from != METRIC_FROM_RESOURCE &&
			    !metric_entry_only_counts_calls(&entry)))) {
			metric->from = entry.from;
			metric->is_mean = metric_entry_is_mean(&entry);
		}
	if (value_defined(value_get(scaling_spec_queries(arena, &m->spec), name)))
		metric->from = METRIC_FROM_QUERY;
}

static void
set_metric(struct model *m, struct str name, enum signal signal, double factor)
{
	struct metric_model metric = { name, signal, factor };

	find_source(m, &metric);
	for (size_t i = 0; i < m->metrics.n; i++)
		if (str_eq(m->metrics.items[i].name, name)) {
			m->metrics.items[i] = metric;
			return;
		}
	avec_push(m->stress->arena, &m->metrics, metric);
}

static bool
is_idle(struct value live)
{
	for (uint32_t i = 0; live.tag == VALUE_OBJECT && i < live.len; i++)
		if (!metric_name_is_builtin(value_str(live.pairs[i].key)) &&
		    value_is_number(live.pairs[i].val) && value_to_double(live.pairs[i].val) > 0)
			return false;
	return stress_number(live, TICK_QUERY_RATE, stress_number(live, "cpu_avg", 0)) == 0;
}

/* A gauge that the spec does not describe counts as a total, or as a backlog if it is zero
 * although there is load. */
static void
add_gauge(struct model *m, struct str name, struct value live, bool idle)
{
	double now = stress_number(live, arena_strndup(m->stress->arena, name.p, name.len), 0);

	if (!metric_name_is_builtin(name))
		set_metric(m, name, now > 0 || idle ? LOAD : BACKLOG,
		    now > 0 ? now : (double)STRESS_NOMINAL_RATE * m->replicas);
}

static void
add_gauges(struct model *m, struct value live, bool idle)
{
	struct metric_entry entry;

	for (uint32_t i = 0; live.tag == VALUE_OBJECT && i < live.len; i++)
		add_gauge(m, value_str(live.pairs[i].key), live, idle);
	for (uint32_t i = 0; metric_entry_at(m->spec.metrics, i, &entry); i++)
		if (metric_entry_is_input_only(&entry))
			add_gauge(m, metric_entry_name(m->stress->arena, &entry), live, idle);
}

/* A metric of the spec starts from its target value if it has no live one. */
static void
add_spec_metrics(struct model *m, struct value live, bool idle)
{
	struct arena *arena = m->stress->arena;
	struct value list = m->spec.metrics;

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct value raw = list.items[i];
		struct metric_entry entry;
		struct str name;
		double now,
		    goal = stress_number(raw, "per_replica", 0) * m->replicas +
		    stress_number(raw, "average", 0) + stress_number(raw, "value", 0) +
		    stress_number(raw, "utilization", 0) / 100;

		metric_entry_read(raw, &entry);
		name = metric_entry_name(arena, &entry);
		now = idle ? 0 : stress_number(live, arena_strndup(arena, name.p, name.len), 0);
		/* CPU saturates, unless the spec expects more than the pods request. */
		if (goal == 0 || (str_eq_c(name, "cpu_avg") && now > 0 && goal < KNEE) ||
		    (str_eq_c(name, "p99_latency_ms") && now > 0))
			continue;
		set_metric(m, name, value_defined(entry.per_replica) ? LOAD : PER_REPLICA,
		    now > 0 ? now : goal);
	}
}

static void
add_builtin_metrics(struct model *m, struct value live, bool idle)
{
	double cpu = idle ? NOMINAL_UTILIZATION : stress_number(live, "cpu_avg", 0);
	double errors = stress_number(live, "error_rate", 0);

	m->rate = idle ? (double)STRESS_NOMINAL_RATE * m->replicas :
			 stress_number(live, TICK_QUERY_RATE, 0);
	m->has_cpu = !idle && cpu > 0 && cpu < KNEE;
	m->utilization = cpu > 0 ? MIN(cpu, KNEE) : NOMINAL_UTILIZATION;
	/* The scenarios start from a healthy service, also during an incident. */
	m->errors = MIN(errors, HEALTHY_ERRORS_MAX);
	m->latency_ms = stress_number(errors > INCIDENT_ERRORS ? VALUE_UNDEF : live,
	    "p99_latency_ms", STRESS_NOMINAL_LATENCY_MS);

	const struct {
		const char *name;
		enum signal signal;
		double factor;
	} builtins[] = {
		{ "cpu_avg", CPU, cpu / m->utilization },
		{ "error_rate", ERRORS, 1 },
		{ "memory_avg", CONSTANT, stress_number(live, "memory_avg", NOMINAL_MEMORY) },
		{ "p99_latency_ms", LATENCY, 1 },
		{ "rejected_rate", CONSTANT, 0 },
		{ TICK_QUERY_RATE, LOAD, m->rate },
		{ "slow_rate", SLOW, 1 },
	};

	for (size_t i = 0; i < ARRAY_LEN(builtins); i++)
		if (idle || value_defined(wire_get(live, builtins[i].name)))
			set_metric(m, str_from_c(builtins[i].name), builtins[i].signal,
			    builtins[i].factor);
}

static bool
is_gauge(const struct metric_model *metric)
{
	return metric->from == METRIC_FROM_AGENTS && !metric_name_is_builtin(metric->name);
}

static void
watch_gauges(const struct model *m, struct window_watch *watch)
{
	watch->n_gauges = 0;
	for (size_t i = 0; i < m->metrics.n && watch->n_gauges < METRIC_GAUGES_MAX; i++)
		if (is_gauge(&m->metrics.items[i]))
			watch->gauges[watch->n_gauges++].name = m->metrics.items[i].name;
}

static bool
has_rule_on_metrics(const struct stress *s, const struct policy *policy)
{
	const struct rule_set *set = policy_rule_set(policy);

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if ((rule->objects & RULE_FOR_TARGETS) != 0 && rule->metrics.names.n != 0 &&
		    (RULE_BIT(rule->kind) & s->tick.ignored_rules) == 0)
			return true;
	}
	return false;
}

static void
model_init(struct model *m, struct stress *s)
{
	struct value input = s->subject->input, live = wire_get(input, "metrics");
	uint64_t replicas = (uint64_t)stress_number(input, "current_replicas",
	    stress_number(s->subject->row, "desired", 0));
	bool idle = is_idle(live);

	*m = (struct model){ .stress = s,
		.peak = PEAK,
		.reports_each_second = has_rule_on_metrics(s, s->subject->active.policy) ||
		    has_rule_on_metrics(s, s->subject->candidate.policy),
		.replicas = (uint32_t)MIN(MAX(replicas, 1), SCALE_REPLICAS_MAX - 1),
		.forecast = wire_get(input, "forecast"),
		.capacity = wire_get(input, "capacity") };
	row_target_spec_read(s->specs[STRESS_ACTIVE], &m->spec);
	policy_scale_settings(s->subject->active.policy, s->result->key, s->specs[STRESS_ACTIVE],
	    &m->settings[STRESS_ACTIVE]);
	policy_scale_settings(s->subject->candidate.policy, s->result->key,
	    s->specs[STRESS_CANDIDATE], &m->settings[STRESS_CANDIDATE]);
	add_builtin_metrics(m, live, idle);
	add_gauges(m, live, idle);
	add_spec_metrics(m, live, idle);
	watch_gauges(m, &s->watches[STRESS_ACTIVE]);
	watch_gauges(m, &s->watches[STRESS_CANDIDATE]);
	if (idle) {
		struct value rate = metric_round(s->arena, m->rate);
		/* With calls of this length, the nominal rate needs the current size. */
		double call_s = FORECAST_UTILIZATION * (double)m->spec.concurrency /
		    STRESS_NOMINAL_RATE;

		m->forecast = OBJECT(s->arena, { "expected", rate }, { "load", rate },
		    { "provisioned", rate }, { "signal", value_string_c(TICK_QUERY_RATE) });
		m->capacity = OBJECT(s->arena, { "call_time_s", metric_round(s->arena, call_s) },
		    { "rate", rate });
	}
}

/* The model */

static int
count_slots(const struct scenario *scenario)
{
	return (scenario->minutes + scenario->trough_minutes) * MINUTE;
}

/* Returns the load as a multiple of the live one. A peak builds up within a minute. */
static double
load_at(const struct model *m, const struct scenario *scenario, int slot)
{
	if (slot >= scenario->minutes * MINUTE)
		return TROUGH;
	return scenario->has_peak ? 1 + (m->peak - 1) * MIN(slot, MINUTE) / MINUTE : 1;
}

void
model_compute_signals(const struct model *m, double load, double severity, uint32_t replicas,
    double ret[SIGNALS])
{
	double per_replica = load * severity * m->replicas / MAX(replicas, 1);
	double busy = m->utilization * per_replica;
	double queued = MIN(MAX(busy - SLOW_FROM, 0) / SLOW_RANGE, 1);

	ret[CONSTANT] = 1;
	ret[LOAD] = load * severity;
	ret[PER_REPLICA] = per_replica;
	ret[CPU] = MIN(busy, 1);
	ret[LATENCY] = severity *
	    (m->latency_ms * (1 - m->utilization) / (1 - MIN(busy, KNEE)) +
		MIN(MAX(busy - KNEE, 0) / QUEUE_FULL_RANGE, 1) * QUEUE_WAIT_MS);
	ret[ERRORS] = MAX(m->errors * severity, 1 - 1 / MAX(busy, 1));
	ret[SLOW] = queued * queued;
	ret[BACKLOG] = MAX(busy - KNEE, 0) * BACKLOG_GAIN;
}

/* Passing the metrics to the pipeline */

/* Returns the value of a built-in metric, or -1 unless agents report it. */
static double
get_reported(const struct model *m, const char *name, const double signals[SIGNALS])
{
	for (size_t i = 0; i < m->metrics.n; i++) {
		const struct metric_model *k = &m->metrics.items[i];

		if (k->from == METRIC_FROM_AGENTS && str_eq_c(k->name, name))
			return k->factor * signals[k->signal];
	}
	return -1;
}

void
model_report_slot(const struct model *m, struct run *run, int64_t end_s,
    const double signals[SIGNALS])
{
	const struct scale_settings *settings = &m->settings[run->version];
	double errors = get_reported(m, "error_rate", signals);
	double cpu = MIN(get_reported(m, "cpu_avg", signals), METRIC_GAUGE_MAX);
	double memory = MIN(get_reported(m, "memory_avg", signals), METRIC_GAUGE_MAX);
	double latency_ms = get_reported(m, "p99_latency_ms", signals);
	double rate = get_reported(m, TICK_QUERY_RATE, signals);
	struct metric_gauge gauges[METRIC_GAUGES_MAX];
	struct metric_bucket bucket = { .gauges = gauges };
	struct metric_sums *sums = &bucket.sums;
	int64_t length_s = !m->reports_each_second && settings->window_s % SLOT_S == 0 &&
		settings->short_window_s % SLOT_S == 0 ?
	    SLOT_S :
	    1;

	for (size_t i = 0; i < m->metrics.n && bucket.n_gauges < METRIC_GAUGES_MAX; i++) {
		const struct metric_model *k = &m->metrics.items[i];

		if (is_gauge(k))
			gauges[bucket.n_gauges++] = (struct metric_gauge){ k->name,
				k->factor * signals[k->signal] };
	}
	if (rate < 0 && errors >= 0)
		rate = m->rate * signals[LOAD];
	if (rate < 0 && cpu < 0 && memory < 0 && latency_ms < 0 && bucket.n_gauges == 0)
		return;
	bucket.calls = rate < 0 ? METRIC_CALLS_UNKNOWN : METRIC_CALLS_EVENTS;
	sums->cpu_n = cpu < 0 ? 0 : (uint64_t)length_s;
	sums->cpu_sum = cpu * (double)sums->cpu_n;
	sums->memory_n = memory < 0 ? 0 : (uint64_t)length_s;
	sums->memory_sum = memory * (double)sums->memory_n;
	for (bucket.start_s = end_s - SLOT_S + length_s - 1; bucket.start_s < end_s;
	    bucket.start_s += length_s) {
		sums->requests = driver_count(&run->calls, rate * (double)length_s);
		sums->errors = driver_count(&run->errors, (double)sums->requests * MIN(errors, 1));
		sums->slow = driver_count(&run->slow, (double)sums->requests * signals[SLOW]);
		stress_report(m->stress, 0, bucket, latency_ms,
		    latency_ms < 0 ? 0 :
			rate < 0   ? 1 :
				     sums->requests);
	}
}

static struct value
forecast_value(const struct model *m, double load)
{
	struct arena *arena = m->stress->step_arena;
	struct value live = m->forecast;

	if (live.tag != VALUE_OBJECT)
		return VALUE_UNDEF;
	return input_with_defaults(arena,
	    OBJECT(arena,
		{ "expected", metric_round(arena, stress_number(live, "expected", 0) * load) },
		{ "load", metric_round(arena, stress_number(live, "load", 0) * load) },
		{ "provisioned",
		    metric_round(arena, stress_number(live, "provisioned", 0) * load) }),
	    live);
}

/* The scenarios start from a healthy service, so the live symptom and its steps are left out. */
static struct value
capacity_value(const struct model *m, double load)
{
	struct arena *arena = m->stress->step_arena;
	struct value live = m->capacity;

	if (live.tag != VALUE_OBJECT)
		return VALUE_UNDEF;
	return OBJECT(arena, { "call_time_s", wire_get(live, "call_time_s") },
	    { "measured_limit", wire_get(live, "measured_limit") },
	    { "proven", wire_get(live, "proven") },
	    { "rate", metric_round(arena, stress_number(live, "rate", 0) * load) });
}

/* Returns the number of circuits in the target's `depends_on`. */
static uint32_t
count_circuits(const struct model *m)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < m->spec.depends_on.len; i++)
		n += region_key_is_circuit(value_str(m->spec.depends_on.items[i]));
	return n;
}

/* Makes the circuits in the target's `depends_on` known, with the first one open or all closed. */
static void
set_circuits(const struct model *m, bool first_is_open)
{
	struct arena *arena = m->stress->step_arena;
	struct value keys = m->spec.depends_on;
	struct value *rows = arena_array(arena, keys.len, sizeof(*rows));
	uint32_t n = 0;

	for (uint32_t i = 0; i < keys.len; i++) {
		enum row_state state = first_is_open && n == 0 ? ROW_OPEN : ROW_CLOSED;

		if (region_key_is_circuit(value_str(keys.items[i])))
			rows[n++] = ROW_WRITE(arena, circuit, .key = keys.items[i],
			    .state = row_enum_value(ROW_ENUM_state, (int)state));
	}
	pipeline_tick_circuits(&m->stress->tick, arena, value_array(rows, n));
}

static struct value
sample_value(struct arena *arena, const struct metric_model *metric, double value, uint32_t pods)
{
	double sum = MIN(value * MILLI * (metric->is_mean ? pods : 1), SAMPLE_SUM_MAX);

	return OBJECT(arena, { "pods", value_int(pods) },
	    { "requests", value_int((int64_t)pods * MILLI) }, { "source", value_int(metric->from) },
	    { "sum", value_int(llround(sum)) });
}

bool
model_run_tick(const struct model *m, struct run *run, int slot, const double signals[SIGNALS],
    double earlier_load)
{
	struct stress *s = m->stress;
	struct arena *arena = s->step_arena;
	int64_t at_s = run->start_s + slot * SLOT_S;
	uint32_t replicas = s->driver.desired;
	struct value samples = VALUE_UNDEF, queried = VALUE_UNDEF;
	struct buf encoded = { 0 };
	bool is_running;

	for (size_t i = 0; i < m->metrics.n; i++) {
		const struct metric_model *k = &m->metrics.items[i];
		double value = k->factor * signals[k->signal];

		if (k->from == METRIC_FROM_QUERY)
			queried = value_object_with(arena, queried, value_string(k->name),
			    metric_round(arena, value));
		else if (metric_is_sampled(k->from))
			samples = value_object_with(arena, samples, value_string(k->name),
			    sample_value(arena, k, value, replicas));
	}
	if (value_defined(samples))
		value_to_msgpack(samples, &encoded);
	if (value_defined(wire_get(queried, TICK_QUERY_RATE)))
		queried = value_object_with(arena, queried, value_string_c(TICK_QUERY_RATE_BEFORE),
		    metric_round(arena,
			signals[LOAD] == 0 ? 0 :
					     stress_number(queried, TICK_QUERY_RATE, 0) *
				earlier_load / signals[LOAD]));
	s->tick.queried = OBJECT(arena, { s->result->key.p, queried });
	s->tick.recorded_forecast = forecast_value(m, signals[LOAD]);
	s->tick.recorded_capacity = capacity_value(m, signals[LOAD]);
	set_circuits(m, slot > 0 && run->scenario->opens_circuit);
	is_running = stress_tick(s, at_s,
	    &(struct pipeline_observed){ .known = true,
		.replicas = replicas,
		.ready = replicas,
		.requested = replicas,
		.requested_known = true,
		.ready_known = value_defined(wire_get(s->subject->input, "ready_replicas")),
		.at_ns = at_s * NS_PER_S,
		.since_ns = run->resized_s * NS_PER_S,
		.samples = buf_str(&encoded),
		.samples_ns = at_s * NS_PER_S });
	if (s->driver.desired != replicas)
		run->resized_s = at_s;
	buf_fini(&encoded);
	return is_running;
}

void
model_begin_run(const struct model *m, struct run *run, const double signals[SIGNALS])
{
	int64_t window_s = MAX(m->settings[run->version].window_s, (int64_t)WINDOW_EXACT_S);

	stress_restart(m->stress, run->version, m->replicas);
	run->resized_s = 0;
	run->calls = run->errors = run->slow = 0;
	for (int64_t slot = (window_s - 1) / SLOT_S; slot >= 0; slot--)
		model_report_slot(m, run, run->start_s - slot * SLOT_S, signals);
}

/* Running a scenario */

/* Returns the slots until the next tick. Ticks become rare while nothing changes, unless
 * a rate limit releases replicas bit by bit. */
static int
next_interval(const char *guard, int steady_slots)
{
	if (strcmp(guard, "rates") == 0)
		return 1;
	return MIN(1 + steady_slots / STEADY_DIVISOR, INTERVAL_SLOTS_MAX);
}

static void
run_scenario(struct model *m, struct run *run)
{
	const struct scenario *scenario = run->scenario;
	struct stress *s = m->stress;
	int next = 0, changed = 0;

	for (int slot = 0; slot < count_slots(scenario); slot++) {
		uint32_t before = slot == 0 ? m->replicas : s->driver.desired;
		double now[SIGNALS];

		model_compute_signals(m, load_at(m, scenario, slot), run->severity, before, now);
		if (slot > 0 && scenario->errors > 0) {
			now[ERRORS] = MAX(now[ERRORS], scenario->errors * run->severity);
			now[SLOW] = MAX(now[SLOW], DEPENDENCY_SLOW_SHARE * run->severity);
			now[LATENCY] += scenario->latency_ms * run->severity;
		}
		if (slot == 0)
			model_begin_run(m, run, now);
		else
			model_report_slot(m, run, run->start_s + slot * SLOT_S, now);
		if (slot > 0 && load_at(m, scenario, slot) != load_at(m, scenario, slot - 1))
			next = changed = slot;
		if (slot == next) {
			if (!model_run_tick(m, run, slot, now,
				load_at(m, scenario, MAX(slot - MINUTE, 0)) * run->severity))
				return;
			if (slot == 0)
				run->first_proposal = s->proposed;
			run->responds |= s->proposed != run->first_proposal;
			changed = s->driver.desired != before ? slot : changed;
			next = slot + next_interval(s->guard, slot - changed);
		}
		run->replicas[slot] = s->driver.desired;
		run->winners[slot] = s->winner;
		run->headroom = MAX(run->headroom, s->headroom);
	}
}

/* Comparing the versions */

static double
utilization_at(const struct model *m, const struct run *run, int slot)
{
	return m->utilization * m->replicas * load_at(m, run->scenario, slot) * run->severity /
	    MAX(run->replicas[slot], 1);
}

/* A count between the active version's and one in proportion to the load is never worse.
 * `least` is the share of the lower of those that the candidate must have. */
static bool
is_worse_at(const struct model *m, enum harm harm, const struct run *active,
    const struct run *candidate, int slot, double least)
{
	const struct scenario *scenario = active->scenario;
	double load = load_at(m, scenario, slot), n = candidate->replicas[slot];
	double reference = active->replicas[slot];
	double low = scenario->opens_circuit ? reference : MIN(reference, m->replicas * load);
	double high = MAX(reference, m->replicas * load) *
	    MAX(candidate->headroom / active->headroom, 1);
	int peak_end = scenario->minutes * MINUTE - 1;

	if (harm == SATURATED)
		return m->has_cpu && load > 1 &&
		    candidate->first_proposal >= active->first_proposal &&
		    utilization_at(m, candidate, slot) > SATURATED_ABOVE &&
		    utilization_at(m, active, slot) < UNSATURATED_BELOW;
	/* Not growing at all is worse even if the bounds leave little room. */
	if (harm == TOO_FEW && load > 1)
		return n < least * low ||
		    (n <= MIN(m->replicas, candidate->first_proposal) &&
			low >= MAX(m->replicas, active->first_proposal) + GAP_REPLICAS);
	if (harm == TOO_FEW)
		return n < least * low && low - n >= GAP_REPLICAS;
	if (harm == TOO_MANY)
		return load >= 1 && n - high > GAP_REPLICAS &&
		    n > (scenario->has_peak ? TOO_MANY_FACTOR : TOO_MANY_FACTOR_IN_OUTAGE) * high;
	if (load >= 1)
		return false;
	/* An active version that scales in slowly is still better than one that never does. */
	if (n >= candidate->replicas[peak_end] &&
	    reference + GAP_REPLICAS <= active->replicas[peak_end])
		return n >= m->replicas && n >= (reference + GAP_REPLICAS) * candidate->severity;
	return n > NO_SCALE_IN_FACTOR * high && n - high > MAX(m->replicas / 2.0, GAP_REPLICAS);
}

/* Returns true if the candidate is at a scheduled maximum that leaves today's size. Like the
 * target's `max`, that is meant to limit a peak. */
static bool
is_at_scheduled_max(const struct model *m, const struct run *candidate, int slot)
{
	const struct setting_schedule *schedule = &m->settings[STRESS_CANDIDATE].schedule;
	struct schedule_bounds b = schedule_bounds_at(schedule, candidate->start_s + slot * SLOT_S,
	    (uint32_t)m->spec.min, (uint32_t)m->spec.max);

	return b.ceiling != NULL && b.max >= m->replicas && candidate->replicas[slot] == b.max;
}

/* Returns true if a stated limit explains why the candidate has fewer replicas. Like a new `min`
 * or `max`, the end of a floor is intended, and so is a ceiling that keeps most of today's size. */
static bool
has_fewer_by_limit(const struct model *m, const struct run *active, const struct run *candidate,
    int slot)
{
	if (candidate->winners[slot] == RULE_BIT(RULE_AT_MOST))
		return !row_size_is_collapse(NULL, m->replicas, candidate->replicas[slot]);
	return active->winners[slot] == RULE_BIT(RULE_AT_LEAST) ||
	    is_at_scheduled_max(m, candidate, slot);
}

/* Likewise for more replicas. After a ceiling, a version also enters the trough smaller. */
static bool
has_more_by_limit(const struct run *active, const struct run *candidate, int slot)
{
	int peak_slot = MIN(slot, active->scenario->minutes * MINUTE - 1);

	return candidate->winners[slot] == RULE_BIT(RULE_AT_LEAST) ||
	    active->winners[peak_slot] == RULE_BIT(RULE_AT_MOST);
}

/* Returns the slot by which the candidate has been worse for too long, or -1. A collapse
 * under load counts at once, because the model's replicas return faster than real ones. */
static int
find_harm(const struct model *m, enum harm harm, const struct run *active,
    const struct run *candidate, double least)
{
	int left = (harm == NO_SCALE_IN ? NO_SCALE_IN_MINUTES : HARM_MINUTES) * MINUTE;

	for (int slot = 1; slot < count_slots(active->scenario); slot++) {
		bool collapses = harm == TOO_FEW && load_at(m, active->scenario, slot) > 1 &&
		    COLLAPSE_FACTOR * candidate->replicas[slot] < candidate->replicas[slot - 1];

		if (is_worse_at(m, harm, active, candidate, slot, least) &&
		    !(harm > SATURATED ? has_more_by_limit(active, candidate, slot) :
					 has_fewer_by_limit(m, active, candidate, slot)) &&
		    (collapses || left-- == 0))
			return slot;
	}
	return -1;
}

static void
report_harm(struct model *m, const struct run *active, const struct run *candidate, int slot)
{
	const struct scenario *scenario = active->scenario;
	struct stress *s = m->stress;
	bool in_trough = slot >= scenario->minutes * MINUTE;
	uint32_t n = candidate->replicas[slot];

	stress_end(s, ROW_VERDICT_FAILED,
	    "%s%s, the active version has %u replica%s after %d min and the candidate %s %u",
	    scenario == &other_hours ? stress_hour_text(s, active->start_s) : "",
	    scenario->condition != NULL ? scenario->condition :
		in_trough		? "when a peak falls to a quarter of the load" :
					  arena_printf(s->arena, "at %.0f times the load", m->peak),
	    active->replicas[slot], active->replicas[slot] == 1 ? "" : "s",
	    slot / MINUTE - (in_trough ? scenario->minutes : 0),
	    n == m->replicas ? "stays at" : "has", n);
}

/* Returns the slots that a run takes to double its size, or to finish a smaller scale-out. */
static int
count_rise_slots(const struct model *m, const struct run *run)
{
	uint32_t goal = MIN(2 * m->replicas, run->replicas[run->scenario->minutes * MINUTE - 1]);
	int slot = 0;

	while (run->replicas[slot] < goal)
		slot++;
	return slot;
}

/* Reacting later trades availability for stability, which a person must judge. */
static void
compare_reaction(struct model *m)
{
	int active = m->rise_slots[STRESS_ACTIVE], candidate = m->rise_slots[STRESS_CANDIDATE];

	m->stress->scenario = "reaction time";
	if (active > 0 && candidate > MAX(active + MINUTE, active * STRESS_MARGIN))
		stress_end(m->stress, ROW_VERDICT_INCONCLUSIVE,
		    "at %.0f times the load, the active version scales out within %d s and the "
		    "candidate within %d s",
		    m->peak, active * SLOT_S, candidate * SLOT_S);
}

/* Returns true if the candidate has fewer replicas at some time, and no stated limit is the first
 * cause. After a limit, the runs continue from different sizes. */
static bool
falls_behind(const struct model *m, const struct run *active, const struct run *candidate)
{
	for (int slot = 0; slot < count_slots(active->scenario); slot++)
		if (candidate->replicas[slot] < active->replicas[slot])
			return !has_fewer_by_limit(m, active, candidate, slot);
	return false;
}

/* Runs the candidate through the scenario that `active` has finished. */
static void
compare_with(struct model *m, const struct run *active)
{
	struct run candidate = { .scenario = active->scenario,
		.version = STRESS_CANDIDATE,
		.start_s = active->start_s,
		.severity = 1 };
	double least;

	run_scenario(m, &candidate);
	if (active->scenario == &scenarios[0] &&
	    ((active->winners[0] | active->winners[MINUTE]) & RULE_LIMITS) == 0 &&
	    candidate.first_proposal >= active->first_proposal) {
		m->rise_slots[STRESS_ACTIVE] = count_rise_slots(m, active);
		m->rise_slots[STRESS_CANDIDATE] = count_rise_slots(m, &candidate);
	}
	m->stress->result->differs |= memcmp(active->replicas, candidate.replicas,
					  sizeof(active->replicas)) != 0;
	m->stress->result->shrinks |= candidate.first_proposal < active->first_proposal;
	m->stress->result->shrinks |= falls_behind(m, active, &candidate);
	/* A difference that shows today is left to the live comparison and the canary. */
	if (!active->responds && !candidate.responds && active->scenario != &other_hours)
		return;
	least = candidate.first_proposal < active->first_proposal ? TOO_FEW_SHARE_IF_SMALLER :
								    TOO_FEW_SHARE;
	for (enum harm harm = 0; harm < HARMS && stress_is_running(m->stress); harm++) {
		int slot = find_harm(m, harm, active, &candidate, least);
		struct run favored = candidate, reference = *active;

		if (slot < 0 || (m->stress->subject->only_outages && harm > SATURATED))
			continue;
		favored.severity = harm <= SATURATED ? STRESS_MARGIN : 1 / STRESS_MARGIN;
		run_scenario(m, &favored);
		if (harm == SATURATED) { /* Utilization is comparable only at equal load. */
			reference.severity = favored.severity;
			run_scenario(m, &reference);
		}
		if (find_harm(m, harm, &reference, &favored, least) >= 0)
			report_harm(m, active, &candidate, slot);
	}
}

static void
test_scenario(struct model *m, const struct scenario *scenario, int64_t start_s)
{
	struct run active = { .scenario = scenario, .start_s = start_s, .severity = 1 };

	m->stress->scenario = scenario->name;
	run_scenario(m, &active);
	while (scenario == &scenarios[0] && m->peak < PEAK_MAX && m->replicas < m->spec.max &&
	    active.replicas[scenario->minutes * MINUTE - 1] <= m->replicas) {
		m->peak *= PEAK;
		run_scenario(m, &active);
	}
	if (active.replicas[scenario->minutes * MINUTE - 1] <= m->replicas &&
	    scenario == &scenarios[0] && m->peak != PEAK) {
		m->peak = PEAK; /* No load makes the active version grow. */
		run_scenario(m, &active);
	}
	compare_with(m, &active);
}

/* Other hours */

/* Returns a digest of a version's first response to the peak at `at_s`. */
static uint64_t
probe_time(struct model *m, enum stress_version version, int64_t at_s)
{
	struct run run = { .scenario = &other_hours, .version = version, .start_s = at_s };
	double signals[SIGNALS];

	model_compute_signals(m, m->peak, 1, m->replicas, signals);
	model_begin_run(m, &run, signals);
	model_run_tick(m, &run, 0, signals, m->peak);
	return (uint64_t)m->stress->proposed << 32 | m->stress->driver.desired;
}

static bool
active_responds_alike_nearby(struct model *m, int64_t at_s, uint64_t response)
{
	for (int near = -STRESS_HOUR_MARGIN; near <= STRESS_HOUR_MARGIN; near++)
		if (probe_time(m, STRESS_ACTIVE, at_s + near * 3600) == response)
			return true;
	return false;
}

enum { PROBES_MAX = STRESS_HOURS / STRESS_HOUR_STRIDE + 1 + SETTING_LIST_MAX };

/* Lists the present, hours of the next week, and the start of each of the candidate's periods that
 * can remove replicas, however short or distant it is. Returns their number. */
static size_t
list_probe_times(const struct model *m, int64_t now_s, int64_t times_s[PROBES_MAX])
{
	const struct setting_schedule *schedule = &m->settings[STRESS_CANDIDATE].schedule;
	size_t n = 0;

	times_s[n++] = now_s;
	for (int hour = STRESS_HOUR_STRIDE; hour <= STRESS_HOURS; hour += STRESS_HOUR_STRIDE)
		times_s[n++] = stress_hour_s(m->stress, hour);
	for (size_t i = 0; i < schedule->n; i++) {
		const struct schedule_period *period = &schedule->rows[i];
		int64_t start_s = schedule_next_span(period, now_s).start_s;

		if ((period->has_max || schedule_has_dates(period)) && start_s > now_s &&
		    start_s < INT64_MAX / NS_PER_S - STRESS_HOURS * 3600)
			times_s[n++] = start_s;
	}
	return n;
}

/* Single ticks find the times at which the versions respond in a new way. */
static void
test_other_hours(struct model *m, int64_t now_s)
{
	struct stress *s = m->stress;
	uint64_t seen[PROBES_MAX][STRESS_VERSIONS];
	int64_t times_s[PROBES_MAX];
	size_t n_times = list_probe_times(m, now_s, times_s), n = 0;

	s->scenario = other_hours.name;
	for (size_t k = 0; k < n_times && stress_is_running(s); k++) {
		uint64_t active = probe_time(m, STRESS_ACTIVE, times_s[k]);
		uint64_t candidate = probe_time(m, STRESS_CANDIDATE, times_s[k]);
		bool is_new = active != candidate;

		s->result->differs |= is_new;
		for (size_t i = 0; i < n; i++)
			is_new &= seen[i][STRESS_ACTIVE] != active ||
			    seen[i][STRESS_CANDIDATE] != candidate;
		if (!is_new || (k != 0 && active_responds_alike_nearby(m, times_s[k], candidate)))
			continue;
		seen[n][STRESS_ACTIVE] = active;
		seen[n++][STRESS_CANDIDATE] = candidate;
		if (k != 0)
			test_scenario(m, &other_hours, times_s[k]);
	}
}

void
stress_target(struct stress *s)
{
	int64_t now_s = stress_now_s(s);
	struct setting_layer *layer = NULL;
	struct model m;

	model_init(&m, s);
	/* A schedule in the spec needs a layer that outlives the tests. */
	(void)setting_layer_new(ROW_TARGET, wire_get(s->specs[STRESS_CANDIDATE], "settings"),
	    &layer, NULL);
	scale_settings_apply(&m.settings[STRESS_CANDIDATE], layer);
	stress_idle(&m, now_s);
	for (size_t i = 0; i < ARRAY_LEN(scenarios) && stress_is_running(s); i++)
		if (!scenarios[i].opens_circuit || count_circuits(&m) != 0)
			test_scenario(&m, &scenarios[i], now_s);
	test_other_hours(&m, now_s);
	if (!s->subject->only_outages)
		compare_reaction(&m);
	setting_layer_free(layer);
}
