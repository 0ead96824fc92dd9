/* Stress tests of a circuit: how soon each version rejects calls to a failing dependency,
 * whether it rejects calls to a healthy one, and how soon it recovers.
 *
 * The live calls are spread evenly over the agents. Their latency is exponentially
 * distributed, and each version counts the slow ones by its own `slow_ms`. */
#include <math.h>

#include "decision/rollout/stress_internal.h"

enum {
	AGENTS_MAX = 10, /* Larger fleets vote in the same proportions. */
	NOMINAL_AGENTS = 5,
	DEFAULT_SLOW_MS = 5000, /* What agents use at least if `slow_ms` is 0. */
	HEALTHY_LATENCY_MAX_MS = 1000, /* A higher live p99 may be an incident. */
	OUTAGE_OPENINGS = 3, /* The outage ends just after this opening: the worst moment. */
	OUTAGE_TICKS_MAX = 40,
	RECOVERY_TICKS_MAX = 300,
	/* The candidate may take twice as long as the active version, plus this. */
	DETECTION_SLACK_S = 30,
	RECOVERY_SLACK_S = 20,
	PROBE_DELAY_S = PIPELINE_LATE_S + 1, /* Until a tick sees the result of a new permit. */
	OVERLOAD_S = 90,
	PROBES_FACTOR = 5, /* By which the rate of probes may grow, even beyond PROBES_SHARE. */
	TIMEOUT_FACTOR = 4, /* By which a timeout may grow, even beyond the slow-call limit. */
};
#define PROBES_SHARE 0.1 /* Of the live calls. */
#define OVERLOAD_CAPACITY 0.5 /* The share of the calls that the dependency can serve. */

struct scenario {
	const char *name, *condition;
	bool is_healthy;
	double load; /* Multiple of the live rate. */
	double errors, slow; /* Shares of the affected agents' calls. */
	double unaffected, missing; /* Shares of the agents. */
	bool at_other_hours;
};

static const struct scenario scenarios[] = {
	{ "background errors", "when 2% of the calls fail", true, 1, .errors = 0.02 },
	{ "healthy peak", "at 8 times the load without failures", true, 8,
	    .at_other_hours = true },
	{ "healthy trough", "at a quarter of the load without failures", true, .load = 0.25 },
	{ "major failure", "when 60% of the calls fail", false, 1, .errors = 0.6,
	    .at_other_hours = true },
	{ "partial failure", "when 30% of the calls fail", false, 1, .errors = 0.3 },
	{ "outage", "when all calls fail", false, 1, .errors = 1 },
	{ "failure at peak", "when 60% of the calls fail at 4 times the load", false, 4,
	    .errors = 0.6 },
	{ "failure at trough", "when 60% of the calls fail at a quarter of the load", false,
	    0.25, .errors = 0.6 },
	{ "partition", "when all calls of 60% of the agents fail", false, 1, .errors = 1,
	    .unaffected = 0.4 },
	{ "missing agents", "when 60% of the calls fail and 30% of the agents do not report",
	    false, 1, .errors = 0.6, .missing = 0.3 },
	{ "slow dependency", "when 75% of the calls are slow", false, 1, .slow = 0.75 },
	{ "stalled dependency", "when all calls are slow", false, 1, .slow = 1 },
};

struct model {
	struct stress *stress;
	struct breaker_settings settings[STRESS_VERSIONS];
	unsigned agents;
	double rate, latency_ms;
};

struct run {
	const struct scenario *scenario;
	enum stress_version version;
	int64_t start_s;
	double severity; /* Multiplies the load, the latency and the shares. */
};

/* The model */

static void
model_init(struct model *m, struct stress *s)
{
	const struct row_circuit *circuit = &s->series.circuit;
	const struct pipeline_tick *tick = s->subject->tick;
	struct window_stats live = { .known = false };

	*m = (struct model){ .stress = s, .agents = NOMINAL_AGENTS,
		.rate = STRESS_NOMINAL_RATE, .latency_ms = STRESS_NOMINAL_LATENCY_MS };
	pipeline_breaker_settings(s->subject->active.policy, circuit->key, circuit->spec.raw,
	    &m->settings[STRESS_ACTIVE]);
	pipeline_breaker_settings(s->subject->candidate.policy, circuit->key, circuit->spec.raw,
	    &m->settings[STRESS_CANDIDATE]);
	if (tick->windows != NULL)
		window_store_read(tick->windows, circuit->key,
		    (unsigned)m->settings[STRESS_ACTIVE].window_s, tick->tick_ns / NS_PER_S, &live);
	if (live.sums.requests != 0) {
		m->rate = (double)(live.sums.requests + live.sums.rejected) /
		    window_rate_seconds(&live);
		m->agents = MAX(live.agents_active, 1);
	}
	if (live.latency.total != 0)
		m->latency_ms = MIN(MAX(hist_quantile(&live.latency, 0.99) / 1000, 1),
		    HEALTHY_LATENCY_MAX_MS);
	if (circuit->spec.scope == ROW_AGENT) {
		m->rate /= m->agents;
		m->agents = 1;
	}
	m->agents = MIN(m->agents, AGENTS_MAX);
	/* With fewer calls than `min_volume`, the policies would never be evaluated. */
	m->rate = MAX(m->rate, 0.5 * (double)m->settings[STRESS_ACTIVE].min_volume /
	    (double)m->settings[STRESS_ACTIVE].window_s);
}

static double
slow_limit_ms(const struct model *m, enum stress_version version)
{
	int64_t setting = m->settings[version].slow_ms;

	return setting != 0 ? (double)setting : DEFAULT_SLOW_MS;
}

/* Returns the calls of each agent, and adds them to `sums`. Rounding the running totals
 * keeps the ratios of the fleet exact. */
static struct value
agents_value(const struct model *m, const struct run *run, double errors, double slow,
    struct metric_sums *sums)
{
	static const char names[AGENTS_MAX + 1] = "0123456789";
	const struct scenario *scenario = run->scenario;
	struct arena *arena = m->stress->step_arena;
	struct value_pair *pairs = arena_array(arena, m->agents, sizeof(*pairs));
	double affected = scenario->unaffected == 0 ? m->agents :
	    round(m->agents * (1 - scenario->unaffected) * run->severity);
	double calls = ceil(MIN(m->rate * scenario->load * run->severity *
	    (double)m->settings[run->version].window_s, (double)METRIC_COUNT_MAX) / m->agents);

	for (unsigned i = 0; i < m->agents; i++) {
		double exposed = calls * MIN(i + 1, affected);
		uint64_t n_errors = (uint64_t)(exposed * errors) - sums->errors;
		uint64_t n_slow = (uint64_t)(exposed * slow) - sums->slow;

		pairs[i] = (struct value_pair){ value_string(str_from(&names[i], 1)),
			OBJECT(arena, { "errors", value_int((int64_t)n_errors) },
			    { "requests", value_int((int64_t)calls) },
			    { "slow", value_int((int64_t)n_slow) }) };
		sums->requests += (uint64_t)calls;
		sums->errors += n_errors;
		sums->slow += n_slow;
	}
	return value_object_from(pairs, m->agents);
}

/* Runs a tick at which the scenario's fault fills the share `filled` of the window. A slow
 * call takes twice the active version's limit. */
static bool
run_tick(struct model *m, const struct run *run, int64_t at_s, double filled)
{
	const struct scenario *scenario = run->scenario;
	struct arena *arena = m->stress->step_arena;
	unsigned window_s = (unsigned)m->settings[run->version].window_s;
	struct window_stats stats = { .known = true, .agents_active = m->agents,
		.window_s = window_s, .known_s = window_s };
	double errors = MIN(scenario->errors * run->severity, 1) * filled;
	double delayed = MIN(scenario->slow * run->severity, 1) * filled;
	double limit_ms = slow_limit_ms(m, run->version);
	double p99_ms = run->severity * (delayed > 0.01 ? 2 * slow_limit_ms(m, STRESS_ACTIVE) :
	    m->latency_ms * (scenario->load > 1 ? 2 : 1));
	double slow = delayed <= 0.01 ? pow(0.01, limit_ms / p99_ms) :
	    p99_ms > limit_ms ? delayed : 0;
	struct value agents = agents_value(m, run, errors, slow, &stats.sums);
	uint64_t successes = stats.sums.requests - stats.sums.errors;
	struct value metrics = metrics_with(arena, input_circuit_metrics(arena, &stats),
	    OBJECT(arena, { "consecutive_failures",
		value_int((int64_t)(stats.sums.errors / (successes + 1))) },
		{ "p99_latency_ms", metric_round(arena, p99_ms) }));
	struct value window = scenario->missing == 0 ? VALUE_UNDEF : OBJECT(arena,
	    { "coverage", metric_round(arena, (1 - scenario->missing) * run->severity) },
	    { "samples", value_int((int64_t)stats.sums.requests) },
	    { "seconds", value_int(window_s) });
	const struct breaker *breaker = &m->stress->series.breaker;
	double reported = at_s - breaker->since_ns / NS_PER_S < PROBE_DELAY_S ? 0 : m->rate;
	struct value probes = breaker->stage != BREAKER_PROBES ? VALUE_UNDEF :
	    OBJECT(arena, { successes == 0 ? "failed" : "ok", value_int((int64_t)ceil(
		MIN(reported, (double)m->stress->series.permits))) });

	return stress_tick(m->stress, at_s, OBJECT(arena, { "agents", agents },
	    { "input", OBJECT(arena, { "metrics", metrics }, { "window", window }) },
	    { "probes", probes }));
}

static double
rejected_share(const struct series *series)
{
	return series->breaker.state == ROW_CLOSED ? 0 : 1 - series->share / 100;
}

/* Opening */

/* Returns true if a closed circuit starts to reject calls, as in run_tick(). */
static bool
rejects(struct model *m, const struct run *run, double filled)
{
	stress_restart(m->stress, run->version);
	return run_tick(m, run, run->start_s, filled) && rejected_share(&m->stress->series) > 0;
}

/* Returns the seconds until the fault fills enough of the window, by bisection. The
 * circuit must reject calls with a full window. */
static int64_t
detection_s(struct model *m, const struct run *run)
{
	int64_t window_s = m->settings[run->version].window_s, low = 0, high = window_s;

	while (high - low > 1) {
		int64_t middle = (low + high) / 2;

		*(rejects(m, run, (double)middle / (double)window_s) ? &high : &low) = middle;
	}
	return high;
}

static void
compare_detection(struct model *m, const struct run *active, const struct run *candidate)
{
	int64_t active_s = detection_s(m, active), candidate_s = detection_s(m, candidate);

	m->stress->result->differs |= active_s != candidate_s;
	if (candidate_s > 2 * active_s + DETECTION_SLACK_S)
		stress_end(m->stress, ROW_VERDICT_FAILED, "%s, the active version opens the "
		    "circuit after %lld s and the candidate after %lld s",
		    active->scenario->condition, (long long)active_s, (long long)candidate_s);
}

static bool
decides_wrongly(struct model *m, const struct run *run)
{
	return rejects(m, run, 1) == run->scenario->is_healthy;
}

/* Tests a scenario `hour` hours ahead, or now with 0. */
static void
test_scenario(struct model *m, const struct scenario *scenario, int hour)
{
	struct stress *s = m->stress;
	int64_t at_s = hour == 0 ? s->subject->tick->tick_ns / NS_PER_S : stress_hour_s(s, hour);
	struct run active = { scenario, STRESS_ACTIVE, at_s, 1 };
	struct run candidate = { scenario, STRESS_CANDIDATE, at_s, 1 };
	bool active_wrong, candidate_wrong;

	s->scenario = hour == 0 ? scenario->name : "other hours";
	active_wrong = decides_wrongly(m, &active);
	candidate_wrong = decides_wrongly(m, &candidate);
	s->result->differs |= active_wrong != candidate_wrong;
	if (hour == 0 && !scenario->is_healthy && !active_wrong && !candidate_wrong)
		compare_detection(m, &active, &candidate);
	if (active_wrong || !candidate_wrong)
		return;
	/* Either direction can be in the candidate's favor, as with a minimum rate. */
	for (int i = 0; i < 2; i++) {
		candidate.severity = i == 0 ? STRESS_MARGIN : 1 / STRESS_MARGIN;
		if (!decides_wrongly(m, &candidate))
			return;
	}
	for (int near = -STRESS_HOUR_MARGIN; hour != 0 && near <= STRESS_HOUR_MARGIN; near++) {
		active.start_s = stress_hour_s(s, hour + near);
		if (decides_wrongly(m, &active))
			return;
	}
	stress_end(s, ROW_VERDICT_FAILED, "%s%s, the %s opens the circuit and the %s does not",
	    hour == 0 ? "" : stress_hour_text(s, at_s), scenario->condition,
	    scenario->is_healthy ? "candidate" : "active version",
	    scenario->is_healthy ? "active version" : "candidate");
}

/* Recovery */

/* Returns the seconds until the next tick that can change the state. */
static int64_t
next_interval_s(const struct series *series)
{
	const struct breaker *b = &series->breaker;

	if (b->state != ROW_OPEN && b->step == 0)
		return 1;
	return MAX((b->open_until_ns - series->tick.tick_ns) / NS_PER_S + 1, (int64_t)1);
}

/* Returns the calls that are rejected after an outage has ended, in seconds of traffic. */
static double
recovery_s(struct model *m, enum stress_version version)
{
	static const struct scenario outage = { .load = 2, .errors = 1 };
	const struct series *series = &m->stress->series;
	int64_t at_s = m->stress->subject->tick->tick_ns / NS_PER_S;
	struct run run = { &outage, version, at_s, STRESS_MARGIN };
	double lost_s = 0;

	stress_restart(m->stress, version);
	for (int i = 0; i < OUTAGE_TICKS_MAX && series->breaker.opens < OUTAGE_OPENINGS; i++) {
		at_s += next_interval_s(series);
		run_tick(m, &run, at_s, 1);
	}
	for (int i = 0; i < RECOVERY_TICKS_MAX && series->breaker.state != ROW_CLOSED; i++) {
		int64_t interval_s = next_interval_s(series);

		lost_s += (double)interval_s * rejected_share(series);
		at_s += interval_s;
		if (!run_tick(m, &run, at_s, 0))
			break;
	}
	return lost_s;
}

static void
test_recovery(struct model *m)
{
	struct stress *s = m->stress;
	double active_s, candidate_s;

	s->scenario = "recovery";
	active_s = recovery_s(m, STRESS_ACTIVE);
	candidate_s = recovery_s(m, STRESS_CANDIDATE);
	s->result->differs |= active_s != candidate_s;
	if (active_s > 0 && candidate_s > 2 * active_s + RECOVERY_SLACK_S)
		stress_end(s, ROW_VERDICT_FAILED, "after an outage, the active version rejects "
		    "calls for %.0f s and the candidate for %s%.0f s", active_s,
		    s->series.breaker.state == ROW_CLOSED ? "" : "more than ", candidate_s);
}

/* Trade-offs that require approval */

/* Returns the share of the calls that succeed while the dependency is in congestion
 * collapse: the more calls it gets beyond its capacity, the fewer it completes. */
static double
overload_goodput(struct model *m, enum stress_version version)
{
	struct scenario overload = { .load = 4 };
	struct run run = { &overload, version, m->stress->subject->tick->tick_ns / NS_PER_S, 1 };
	double good = 0;

	stress_restart(m->stress, version);
	for (int i = 0; i < OVERLOAD_S; i++) {
		double admitted = 1 - rejected_share(&m->stress->series);

		overload.errors = 1 - pow(OVERLOAD_CAPACITY / MAX(admitted, OVERLOAD_CAPACITY), 2);
		good += admitted * (1 - overload.errors);
		if (!run_tick(m, &run, run.start_s + i, 1))
			break;
	}
	return good / OVERLOAD_S;
}

static void
test_overload(struct model *m)
{
	double active, candidate;

	m->stress->scenario = "overload";
	active = overload_goodput(m, STRESS_ACTIVE);
	candidate = overload_goodput(m, STRESS_CANDIDATE);
	if (active > OVERLOAD_CAPACITY / 3 && candidate < active / 2)
		stress_end(m->stress, ROW_VERDICT_INCONCLUSIVE, "at twice the dependency's "
		    "capacity, %.0f%% of the calls succeed with the active version and %.0f%% with "
		    "the candidate", 100 * active, 100 * candidate);
}

/* Returns the most probes per second that an open circuit may send. */
static double
probe_rate(const struct model *m, enum stress_version version)
{
	const struct breaker_settings *settings = &m->settings[version];

	return 1000.0 * (double)settings->permits / (double)settings->open_ms;
}

static void
test_probes(struct model *m)
{
	double active = probe_rate(m, STRESS_ACTIVE), candidate = probe_rate(m, STRESS_CANDIDATE);

	m->stress->scenario = "probes";
	if (candidate > PROBES_FACTOR * active && candidate > PROBES_SHARE * m->rate)
		stress_end(m->stress, ROW_VERDICT_INCONCLUSIVE, "during an outage, the active "
		    "version allows up to %.1f probes per second and the candidate %.1f", active,
		    candidate);
}

/* Returns the timeout that a version sets now, or infinity. */
static double
timeout_ms(const struct stress *s, struct pipeline_active version)
{
	struct pipeline_tick tick = *s->subject->tick;
	struct pipeline_circuit_preview preview;

	tick.active = version;
	pipeline_preview_circuit(&tick, s->subject->row, s->step_arena, &preview);
	return stress_number(preview.call_settings, "timeout_ms", HUGE_VAL);
}

/* A timeout turns a stall into the failures that trip a breaker. No healthy canary shows
 * that this protection is gone. */
static void
test_timeout(struct model *m)
{
	struct stress *s = m->stress;
	double active = timeout_ms(s, s->subject->active);
	double candidate = timeout_ms(s, s->subject->candidate);

	s->scenario = "hanging calls";
	if (candidate > TIMEOUT_FACTOR * active && candidate > slow_limit_ms(m, STRESS_ACTIVE))
		stress_end(s, ROW_VERDICT_INCONCLUSIVE, "when calls hang, the active version ends "
		    "them after %g s and the candidate %s", active / 1000, isinf(candidate) ?
		    "does not" : arena_printf(s->arena, "after %g s", candidate / 1000));
}

void
stress_circuit(struct stress *s)
{
	struct model m;

	model_init(&m, s);
	for (int hour = 0; hour <= STRESS_HOURS; hour += STRESS_HOUR_STRIDE)
		for (size_t i = 0; i < ARRAY_LEN(scenarios) && stress_is_running(s); i++)
			if ((hour == 0 || scenarios[i].at_other_hours) &&
			    (scenarios[i].is_healthy || !s->subject->only_outages))
				test_scenario(&m, &scenarios[i], hour);
	if (!stress_is_running(s) || s->subject->only_outages)
		return;
	test_recovery(&m);
	test_overload(&m);
	test_probes(&m);
	if (s->subject->tick->windows != NULL)
		test_timeout(&m);
}
