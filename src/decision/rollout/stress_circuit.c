/* Stress tests of a circuit: how soon each version rejects calls to a failing dependency,
 * whether it rejects calls to a healthy one, and how soon it recovers.
 *
 * The live calls are spread evenly over the agents. Their latency is exponentially
 * distributed, and each version counts the slow ones by its own threshold. The agents
 * follow a decision after the usual delay, and report their calls to the pipeline. */
#include <math.h>

#include "decision/rollout/outage_risk.h"
#include "decision/rollout/stress_internal.h"

enum {
	AGENTS_MAX = 10, /* Larger fleets vote in the same proportions. */
	NOMINAL_AGENTS = 5,
	DEFAULT_SLOW_MS = 5000, /* What agents use at least if `slow_ms` is 0. */
	HEALTHY_LATENCY_MAX_MS = 1000, /* A higher live p99 may be an incident. */
	OUTAGE_OPENINGS = 3, /* The outage ends just after this opening: the worst moment. */
	OUTAGE_TICKS_MAX = 120,
	RECOVERY_TICKS_MAX = 300,
	/* The candidate may take twice as long as the active version, plus this. */
	DETECTION_SLACK_S = 30,
	RECOVERY_SLACK_S = 20,
	RECENT_S = WINDOW_ACTIVE_S, /* Earlier calls are reported together, in periods this long. */
	OVERLOAD_S = 90,
	SETTINGS_TICKS = 10, /* Within these, a policy's `settings` see the new state. */
	PROBES_FACTOR = 5, /* By which the rate of probes may grow, even beyond PROBES_SHARE. */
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
	{ "healthy peak", "at 8 times the load without failures", true, 8, .at_other_hours = true },
	{ "healthy trough", "at a quarter of the load without failures", true, .load = 0.25 },
	{ "major failure", "when 60% of the calls fail", false, 1, .errors = 0.6,
	    .at_other_hours = true },
	{ "partial failure", "when 30% of the calls fail", false, 1, .errors = 0.3 },
	{ "outage", "when all calls fail", false, 1, .errors = 1 },
	{ "failure at peak", "when 60% of the calls fail at 4 times the load", false, 4,
	    .errors = 0.6 },
	{ "failure at trough", "when 60% of the calls fail at a quarter of the load", false, 0.25,
	    .errors = 0.6 },
	{ "partition", "when all calls of 60% of the agents fail", false, 1, .errors = 1,
	    .unaffected = 0.4 },
	{ "missing agents", "when 60% of the calls fail and 30% of the agents do not report", false,
	    1, .errors = 0.6, .missing = 0.3 },
	{ "slow dependency", "when 75% of the calls are slow", false, 1, .slow = 0.75 },
	{ "stalled dependency", "when all calls are slow", false, 1, .slow = 1 },
};

struct model {
	struct stress *stress;
	struct breaker_settings settings[STRESS_VERSIONS];
	unsigned agents;
	double rate, latency_ms;
};

struct admission { /* What a decision tells the agents. */
	uint64_t generation;
	bool is_closed;
	double share; /* Of the calls; 0 if only permits admit any. */
	double permits[AGENTS_MAX];
};

struct run {
	const struct scenario *scenario;
	enum stress_version version;
	int64_t start_s;
	double severity; /* Multiplies the load, the latency and the shares. */
	/* The remaining fields are set by run_begin(). */
	int64_t now_s;
	unsigned n_agents; /* That report. */
	struct row_circuit row; /* After the last tick. */
	struct admission decided[TICK_LATE_S + 1]; /* The agents have the first. */
	struct agent_state {
		double calls, admitted, errors, slow; /* Fractions that are not yet reported. */
		uint64_t generation, probes;
	} agents[AGENTS_MAX];
};

/* The model */

static void
model_init(struct model *m, struct stress *s)
{
	const struct tick *tick = s->subject->tick;
	struct window_stats live = { .known = false };
	struct row_circuit circuit;

	row_circuit_read(s->subject->row, &circuit);
	*m = (struct model){ .stress = s,
		.agents = NOMINAL_AGENTS,
		.rate = STRESS_NOMINAL_RATE,
		.latency_ms = STRESS_NOMINAL_LATENCY_MS };
	policy_breaker_settings(s->subject->active.policy, circuit.key, s->specs[STRESS_ACTIVE],
	    &m->settings[STRESS_ACTIVE]);
	policy_breaker_settings(s->subject->candidate.policy, circuit.key,
	    s->specs[STRESS_CANDIDATE], &m->settings[STRESS_CANDIDATE]);
	if (tick->windows != NULL)
		window_store_read(tick->windows, circuit.key,
		    (unsigned)m->settings[STRESS_ACTIVE].window_s, tick->tick_ns / NS_PER_S, &live);
	if (live.sums.requests != 0) {
		m->rate = (double)(live.sums.requests + live.sums.rejected) /
		    window_rate_seconds(&live);
		m->agents = MAX(live.agents_active, 1);
	}
	if (live.latency.total != 0)
		m->latency_ms = MIN(MAX(hist_quantile(&live.latency, 0.99) / 1000, 1),
		    HEALTHY_LATENCY_MAX_MS);
	if (circuit.spec.scope == ROW_AGENT) {
		m->rate /= m->agents;
		m->agents = 1;
	}
	m->agents = MIN(m->agents, AGENTS_MAX);
	/* With fewer calls than `min_volume`, the policies would never be evaluated. */
	m->rate = MAX(m->rate,
	    0.5 * (double)m->settings[STRESS_ACTIVE].min_volume /
		(double)m->settings[STRESS_ACTIVE].window_s);
}

static double
slow_limit_ms(const struct model *m, enum stress_version version)
{
	int64_t setting = m->settings[version].slow_ms;

	return setting != 0 ? (double)setting : DEFAULT_SLOW_MS;
}

/* Returns how many of `calls` agent `i` admits. */
static uint64_t
admit(struct run *run, unsigned i, uint64_t calls)
{
	const struct admission *admission = &run->decided[0];
	struct agent_state *agent = &run->agents[i];

	if (agent->generation != admission->generation)
		agent->probes = 0;
	agent->generation = admission->generation;
	if (admission->share > 0)
		return driver_count(&agent->admitted, (double)calls * admission->share);
	calls = MIN(calls, (uint64_t)MAX(admission->permits[i] - (double)agent->probes, 0));
	agent->probes += calls;
	return calls;
}

/* Reports the next `length_s` seconds, with the scenario's fault in the share `faulty` of
 * them. A slow call takes twice the active version's limit. */
static void
report_calls(struct model *m, struct run *run, int64_t length_s, double faulty)
{
	const struct scenario *scenario = run->scenario;
	double affected = scenario->unaffected == 0 ?
	    run->n_agents :
	    round(run->n_agents * (1 - scenario->unaffected) * run->severity);
	double errors = MIN(scenario->errors * run->severity, 1) * faulty;
	double delayed = MIN(scenario->slow * run->severity, 1) * faulty;
	double limit_ms = slow_limit_ms(m, run->version);
	double p99_ms = run->severity *
	    (delayed > 0.01 ? 2 * slow_limit_ms(m, STRESS_ACTIVE) :
			      m->latency_ms * (scenario->load > 1 ? 2 : 1));
	double slow = delayed <= 0.01 ? pow(0.01, limit_ms / p99_ms) :
	    p99_ms > limit_ms	      ? delayed :
					0;
	double each = m->rate * scenario->load * run->severity * (double)length_s / run->n_agents;

	for (unsigned i = 0; i < run->n_agents; i++) {
		struct agent_state *agent = &run->agents[i];
		uint64_t calls = driver_count(&agent->calls, each), n = admit(run, i, calls);
		uint64_t failed = driver_count(&agent->errors,
		    i < affected ? (double)n * errors : 0);
		uint64_t late = driver_count(&agent->slow, (double)(n - failed) * slow);
		const struct generation_flow flow = { agent->generation,
			{ .admitted = n,
			    .rejected = calls - n,
			    .good = n - failed - late,
			    .failed = failed,
			    .late = late,
			    .succeeded = n - failed,
			    .ended = n } };

		stress_report(m->stress, i,
		    (struct metric_bucket){ .start_s = run->now_s,
			.sums = { n, failed, late, calls - n },
			.flows = &flow,
			.n_flows = 1,
			.probe_generation = run->decided[0].is_closed ? 0 : agent->generation,
			.probes_ok = n - failed,
			.probes_failed = failed },
		    p99_ms, n);
	}
	run->now_s += length_s;
}

/* Runs a tick, and passes the decision on toward the agents. */
static bool
run_tick(struct model *m, struct run *run)
{
	struct admission *latest = &run->decided[TICK_LATE_S];
	bool is_running = stress_tick(m->stress, run->now_s, NULL);
	const struct row_circuit *row = &run->row;

	row_circuit_read(m->stress->driver.row, &run->row);
	memmove(run->decided, run->decided + 1, TICK_LATE_S * sizeof(*latest));
	*latest = (struct admission){ row->generation, row->state == ROW_CLOSED,
		row->state == ROW_CLOSED ? 1 : value_to_double(row->permits.share) / 100 };
	for (unsigned i = 0; row->state == ROW_HALF_OPEN && i < run->n_agents; i++)
		latest->permits[i] = stress_number(row->permits.agents,
		    (const char[]){ (char)('a' + i), '\0' }, 0);
	return is_running;
}

/* Returns the share of the calls that the latest decision rejects. */
static double
rejected_share(const struct run *run)
{
	return 1 - run->decided[TICK_LATE_S].share;
}

/* Runs the first tick of a closed circuit, `fault_s` after the fault began. Returns true if
 * the circuit leaves the closed state. */
static bool
run_begin(struct model *m, struct run *run, int64_t fault_s)
{
	double coverage = (1 - run->scenario->missing) * run->severity;
	unsigned known = run->scenario->missing == 0 ? 0 : (unsigned)lround(AGENTS_MAX / coverage);

	stress_restart(m->stress, run->version, 0);
	/* A small fleet could not lose the intended share of its agents. */
	run->n_agents = known != 0 ? AGENTS_MAX : m->agents;
	run->now_s = run->start_s - MAX(m->settings[run->version].window_s, 2 * RECENT_S);
	for (size_t i = 0; i < ARRAY_LEN(run->decided); i++)
		run->decided[i] = (struct admission){ .is_closed = true, .share = 1 };
	/* Staggered fractions keep the ratios of the fleet exact. */
	for (unsigned i = 0; i < run->n_agents; i++) {
		double part = (i + 0.5) / run->n_agents;

		run->agents[i] = (struct agent_state){ part, part, part, part };
	}
	while (run->now_s < run->start_s) {
		int64_t left_s = run->start_s - run->now_s;
		int64_t length_s = left_s <= RECENT_S ? 1 : (left_s - 1) % RECENT_S + 1;
		double faulty = 1 - (double)(left_s - fault_s) / (double)length_s;

		/* The missing agents stop reporting here. */
		for (unsigned i = run->n_agents; left_s == 2 * RECENT_S && i < known; i++)
			stress_report(m->stress, i, (struct metric_bucket){ .start_s = run->now_s },
			    0, 0);
		report_calls(m, run, length_s, MIN(MAX(faulty, 0), 1));
	}
	return run_tick(m, run) && run->row.state != ROW_CLOSED;
}

/* Opening */

/* Returns the seconds until the fault fills enough of the window, by bisection. The
 * circuit must reject calls with a full window. */
static int64_t
detection_s(struct model *m, struct run *run)
{
	int64_t window_s = m->settings[run->version].window_s, low = 0, high = window_s;

	while (high - low > 1) {
		int64_t middle = (low + high) / 2;

		*(run_begin(m, run, middle) ? &high : &low) = middle;
	}
	return high;
}

static void
compare_detection(struct model *m, struct run *active, struct run *candidate)
{
	int64_t active_s = detection_s(m, active), candidate_s = detection_s(m, candidate);

	m->stress->result->differs |= active_s != candidate_s;
	if (candidate_s > 2 * active_s + DETECTION_SLACK_S)
		stress_end(m->stress, ROW_VERDICT_FAILED,
		    "%s, the active version opens the circuit after %lld s and the candidate after "
		    "%lld s",
		    active->scenario->condition, (long long)active_s, (long long)candidate_s);
}

static bool
decides_wrongly(struct model *m, struct run *run)
{
	return run_begin(m, run, WINDOW_MAX_S) == run->scenario->is_healthy;
}

/* Tests a scenario `hour` hours ahead, or now with 0. */
static void
test_scenario(struct model *m, const struct scenario *scenario, int hour)
{
	struct stress *s = m->stress;
	int64_t at_s = hour == 0 ? stress_now_s(s) : stress_hour_s(s, hour);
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

/* Runs until the next tick, and returns the seconds until then. Most of a long open period
 * is skipped. */
static int64_t
advance(struct model *m, struct run *run, double faulty)
{
	int64_t from_s = run->now_s;

	if (run->row.state == ROW_OPEN && run->decided[0].share == 0)
		run->now_s = MAX(run->now_s, run->row.open_until / NS_PER_S - RECENT_S);
	report_calls(m, run, 1, faulty);
	run_tick(m, run);
	return run->now_s - from_s;
}

/* Returns the calls that are rejected after an outage has ended, in seconds of traffic. */
static double
recovery_s(struct model *m, enum stress_version version, bool *ret_closed)
{
	static const struct scenario outage = { .load = 2, .errors = 1 };
	struct run run = { &outage, version, stress_now_s(m->stress), STRESS_MARGIN };
	double lost_s = 0;

	run_begin(m, &run, WINDOW_MAX_S);
	for (int i = 0; i < OUTAGE_TICKS_MAX && run.row.opens < OUTAGE_OPENINGS; i++)
		advance(m, &run, 1);
	for (int i = 0; i < RECOVERY_TICKS_MAX && run.row.state != ROW_CLOSED; i++) {
		double rejected = rejected_share(&run);

		lost_s += rejected * (double)advance(m, &run, 0);
	}
	*ret_closed = run.row.state == ROW_CLOSED;
	return lost_s;
}

static void
test_recovery(struct model *m)
{
	struct stress *s = m->stress;
	double active_s, candidate_s;
	bool is_closed;

	s->scenario = "recovery";
	active_s = recovery_s(m, STRESS_ACTIVE, &is_closed);
	candidate_s = recovery_s(m, STRESS_CANDIDATE, &is_closed);
	s->result->differs |= active_s != candidate_s;
	if (active_s > 0 && candidate_s > 2 * active_s + RECOVERY_SLACK_S)
		stress_end(s, ROW_VERDICT_FAILED,
		    "after an outage, the active version rejects calls for %.0f s and the "
		    "candidate for %s%.0f s",
		    active_s, is_closed ? "" : "more than ", candidate_s);
}

/* Trade-offs that require approval */

/* Returns the share of the calls that succeed while the dependency is in congestion
 * collapse: the more calls it gets beyond its capacity, the fewer it completes. */
static double
overload_goodput(struct model *m, enum stress_version version)
{
	struct scenario overload = { .load = 4 };
	struct run run = { &overload, version, stress_now_s(m->stress), 1 };
	double good = 0;

	run_begin(m, &run, 0);
	for (int i = 0; i < OVERLOAD_S; i++) {
		double admitted = run.decided[0].share;

		/* The agents' concurrency limit keeps the calls at the capacity. */
		if (m->settings[version].strategy != ROW_THRESHOLD)
			admitted = MIN(admitted, OVERLOAD_CAPACITY);
		overload.errors = 1 - pow(OVERLOAD_CAPACITY / MAX(admitted, OVERLOAD_CAPACITY), 2);
		good += admitted * (1 - overload.errors);
		report_calls(m, &run, 1, 1);
		run_tick(m, &run);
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
		stress_end(m->stress, ROW_VERDICT_INCONCLUSIVE,
		    "at twice the dependency's capacity, %.0f%% of the calls succeed with the "
		    "active version and %.0f%% with the candidate",
		    100 * active, 100 * candidate);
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
		stress_end(m->stress, ROW_VERDICT_INCONCLUSIVE,
		    "during an outage, the active version allows up to %.1f probes per second and "
		    "the candidate %.1f",
		    active, candidate);
}

/* Returns the call settings that callers get once a scenario has filled the window. */
static struct value
call_settings_in(struct model *m, const struct scenario *scenario, enum stress_version version)
{
	struct stress *s = m->stress;
	struct run run = { scenario, version, stress_now_s(s), 1 };
	bool rejects = run_begin(m, &run, WINDOW_MAX_S);

	for (int i = 0; rejects && i < SETTINGS_TICKS; i++) {
		report_calls(m, &run, 1, 1);
		run_tick(m, &run);
	}
	return value_copy(s->arena,
	    call_settings_merge(s->arena, s->specs[version], run.row.settings, NULL));
}

static bool
has_settings_rule(const struct policy *policy)
{
	return policy != NULL && policy->has_settings;
}

/* A policy can compute the settings from the metrics, so each scenario may have its own. */
static void
test_call_settings(struct model *m)
{
	struct stress *s = m->stress;

	if (!has_settings_rule(s->subject->active.policy) &&
	    !has_settings_rule(s->subject->candidate.policy))
		return;
	s->scenario = "call settings";
	for (size_t i = 0; i < ARRAY_LEN(scenarios) && stress_is_running(s); i++) {
		struct value active = call_settings_in(m, &scenarios[i], STRESS_ACTIVE);
		const char *risk = outage_risk_of_call_settings(active,
		    call_settings_in(m, &scenarios[i], STRESS_CANDIDATE), s->arena);

		if (risk != NULL)
			stress_end(s, ROW_VERDICT_INCONCLUSIVE,
			    "%s, callers may retry more or lose a limit: %s",
			    scenarios[i].condition, risk);
	}
}

static void
test_request_rules(struct stress *s)
{
	const char *risk = outage_risk_of_request_rules(&s->tick, s->result->key,
	    &(struct object_version){ s->subject->active.policy, s->specs[STRESS_ACTIVE] },
	    &(struct object_version){ s->subject->candidate.policy, s->specs[STRESS_CANDIDATE] },
	    s->arena);

	s->scenario = "per-request rules";
	if (risk != NULL)
		stress_end(s, ROW_VERDICT_INCONCLUSIVE, "%s", risk);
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
	if (stress_is_running(s) && !s->subject->only_outages) {
		test_recovery(&m);
		test_overload(&m);
		test_probes(&m);
		test_request_rules(s);
	}
	test_call_settings(&m);
}
