/* Measures the circuit breaker's accuracy over seeded random scenarios:
 * detection rate, false positives and time to open. Load shedding counts as
 * open, because it rejects calls.
 *
 *   bench_breaker_accuracy POLICIES [SCENARIOS]
 *
 * In each scenario ten agents report every second to the full decision
 * pipeline, with a 10% error threshold and a 30 s window. Calls fail
 * independently at random. Volume, background error rate and incident are drawn
 * from the ranges printed first. In every third scenario one agent is an
 * outlier with a permanently high error rate.
 *
 * There are three kinds, with 500 scenarios each by default: with an incident,
 * without one, and a timed jump from healthy to 50% errors. The output consists
 * of `NAME VALUE` lines. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"
#include "opa/bundle/bundle.h"

enum {
	AGENTS = 10,
	SCENARIOS = 500, /* per kind */
	BEGIN_S = 1700000040,
	WINDOW_S = 30,
	MIN_VOLUME = 100,
	LEAD_MIN_S = 60, /* time before an incident */
	LEAD_MAX_S = 300,
	INCIDENT_MIN_S = 60,
	INCIDENT_MAX_S = 600,
	QUIET_S = 900, /* length of a scenario without an incident */
	OUTLIER_EVERY = 3, /* one scenario in this many has an outlier */
	TIMED_S = 120, /* incident length in timed scenarios */
};
#define VOLUME_MIN 0.5
#define VOLUME_MAX 5000.0
#define TIMED_VOLUME_MIN 50.0
#define BACKGROUND_MAX 0.02
#define FAILURES_MIN 0.25
#define FAILURES_MAX 1.0
#define TIMED_FAILURES 0.5
#define KEY "eu/shop/circuit/payments"

enum kind { INCIDENT, QUIET, TIMED };

struct scenario {
	enum kind kind;
	double volume, background, failures; /* calls/s; error rates */
	double outlier; /* error rate of agent 0; 0 if it is healthy */
	int64_t from_s, to_s; /* the incident */
	int64_t length_s;
};

struct outcome {
	int64_t opened_s; /* when the agents learn of it; -1 if never */
	bool low_volume; /* the evidence guard applied at every tick */
};

struct counts {
	unsigned n, detectable, opened, early, false_opens, outlier_opens, outlier, low_volume,
	    low_volume_unreported, low_volume_opened;
	int64_t slowest_s;
};

static double
random_between(struct rng *rng, double low, double high)
{
	return low + (high - low) * rng_double(rng);
}

static struct scenario
random_scenario(struct rng *rng, enum kind kind, unsigned i)
{
	double low = kind == TIMED ? TIMED_VOLUME_MIN : VOLUME_MIN;
	struct scenario s = { .kind = kind,
		.volume = low * pow(VOLUME_MAX / low, rng_double(rng)),
		.background = random_between(rng, 0, BACKGROUND_MAX),
		.failures = random_between(rng, FAILURES_MIN, FAILURES_MAX),
		.from_s = (int64_t)random_between(rng, LEAD_MIN_S, LEAD_MAX_S) };
	double outlier = random_between(rng, FAILURES_MIN, FAILURES_MAX);

	s.to_s = s.from_s + (int64_t)random_between(rng, INCIDENT_MIN_S, INCIDENT_MAX_S);
	if (kind == TIMED) {
		s.failures = TIMED_FAILURES;
		s.to_s = s.from_s + TIMED_S;
	}
	if (kind != TIMED && i % OUTLIER_EVERY == 0)
		s.outlier = outlier;
	if (kind == QUIET)
		s.from_s = s.to_s = INT64_MAX;
	s.length_s = kind == QUIET ? QUIET_S : s.to_s;
	return s;
}

struct simulation {
	const struct scenario *s;
	struct rng rng;
	struct window_store *fleet;
	struct arena *arena;
	double pending[AGENTS];
	uint64_t seq;
};

/* Returns how many of `n` calls fail, each with probability `share`. */
static uint64_t
count_failures(struct rng *rng, uint64_t n, double share)
{
	uint64_t failed = 0;

	while (n-- > 0)
		failed += rng_double(rng) < share;
	return failed;
}

static void
report_second(struct simulation *p, int64_t second)
{
	const struct scenario *s = p->s;
	bool bad = second >= s->from_s && second < s->to_s;
	unsigned a;

	p->seq++;
	for (a = 0; a < AGENTS; a++) {
		double share = bad ? s->failures : s->background;
		char name[16];
		struct metric_bucket bucket = { .key = STR(KEY), .start_s = BEGIN_S + second };
		struct metric_report report = {
			.epoch = 1, .seq = p->seq, .buckets = &bucket, .n_buckets = 1
		};

		if (a == 0)
			share = MAX(share, s->outlier);
		p->pending[a] += s->volume / AGENTS;
		bucket.sums.requests = (uint64_t)p->pending[a];
		p->pending[a] -= (double)bucket.sums.requests;
		bucket.sums.errors = count_failures(&p->rng, bucket.sums.requests, share);
		(void)snprintf(name, sizeof(name), "agent%u", a);
		report.agent = str_from_c(name);
		(void)window_store_add(p->fleet, &report, BEGIN_S + second + 1);
	}
}

/* Runs the scenario until the breaker first rejects calls, or to its end. */
static struct outcome
simulate(const struct scenario *s, uint64_t seed, const struct policy *policy, struct value row)
{
	struct simulation p = { .s = s, .fleet = window_store_new(), .arena = arena_new() };
	struct tick tick = tick_init(p.fleet, 0, NS_PER_S,
	    &(struct policy_active){ .policy = policy });
	struct outcome outcome = { .opened_s = -1, .low_volume = true };
	unsigned a;
	int64_t now;

	rng_seed(&p.rng, seed);
	for (a = 0; a < AGENTS; a++)
		p.pending[a] = rng_double(&p.rng);
	for (now = 0; now < s->length_s && outcome.opened_s < 0; now++) {
		struct tick_result result;

		report_second(&p, now);
		arena_reset(p.arena);
		tick.tick_ns = (BEGIN_S + now + 1) * NS_PER_S;
		pipeline_circuit(&tick, row, p.arena, &result);
		/* The circuit is open or is shedding load. */
		if (result.state != ROW_CLOSED)
			outcome.opened_s = now + 1 + TICK_LATE_S;
		if (now >= WINDOW_S && strcmp(result.limited_by, "evidence") != 0)
			outcome.low_volume = false;
	}
	window_store_free(p.fleet);
	arena_free(p.arena);
	return outcome;
}

static void
count(struct counts *c, const struct scenario *s, struct outcome outcome)
{
	bool opened = outcome.opened_s >= 0;
	double window_calls = s->volume * (double)MIN(WINDOW_S, s->to_s - s->from_s);
	bool early = opened && outcome.opened_s < s->from_s;

	c->n++;
	c->outlier += s->outlier > 0;
	c->false_opens += early && s->outlier <= 0;
	c->outlier_opens += early && s->outlier > 0;
	if (s->kind == QUIET)
		return;
	/* Volumes within one call per agent of the minimum depend on rounding
	 * and are not counted. */
	if (window_calls >= MIN_VOLUME + AGENTS) {
		c->detectable++;
		c->opened += opened && !early;
	} else if (window_calls < MIN_VOLUME - AGENTS) {
		c->low_volume++;
		c->low_volume_opened += opened;
		c->low_volume_unreported += !outcome.low_volume;
	}
	if (opened && !early)
		c->slowest_s = MAX(c->slowest_s, outcome.opened_s - s->from_s);
}

static void
print_settings(unsigned n)
{
	printf(
	    "settings scenarios %u of each kind, agents %d, window %d s, min_volume %d, volume %g "
	    "to %g/s log-uniform, background 0 to %g, incidents %g to %g for %d to %d s after %d "
	    "to %d s, no incident for %d s, outlier in one of %d\n",
	    n, AGENTS, WINDOW_S, MIN_VOLUME, VOLUME_MIN, VOLUME_MAX, BACKGROUND_MAX, FAILURES_MIN,
	    FAILURES_MAX, INCIDENT_MIN_S, INCIDENT_MAX_S, LEAD_MIN_S, LEAD_MAX_S, QUIET_S,
	    OUTLIER_EVERY);
}

static void
run(const struct policy *policy, struct value row, unsigned n)
{
	struct counts counts[3] = { { 0 } };
	struct rng rng;
	unsigned i, kind;

	print_settings(n);
	rng_seed(&rng, 1);
	for (i = 0; i < n; i++) {
		for (kind = INCIDENT; kind <= TIMED; kind++) {
			struct scenario s = random_scenario(&rng, (enum kind)kind, i);

			count(&counts[kind], &s, simulate(&s, rng_u64(&rng), policy, row));
		}
	}
	printf("could_open %u\nopened %u\nopened_percent %.2f\n", counts[INCIDENT].detectable,
	    counts[INCIDENT].opened,
	    100.0 * counts[INCIDENT].opened / MAX(counts[INCIDENT].detectable, 1U));
	printf("low_volume %u\nlow_volume_opened %u\nlow_volume_unreported %u\n",
	    counts[INCIDENT].low_volume, counts[INCIDENT].low_volume_opened,
	    counts[INCIDENT].low_volume_unreported);
	printf("false_opens %u\noutlier_scenarios %u\noutlier_opens %u\n",
	    counts[INCIDENT].false_opens + counts[QUIET].false_opens + counts[TIMED].false_opens,
	    counts[INCIDENT].outlier + counts[QUIET].outlier,
	    counts[INCIDENT].outlier_opens + counts[QUIET].outlier_opens);
	printf("timed_opened_percent %.2f\nslowest_s %lld\n",
	    100.0 * counts[TIMED].opened / MAX(counts[TIMED].detectable, 1U),
	    (long long)counts[TIMED].slowest_s);
}

int
main(int argc, char **argv)
{
	struct arena *arena = arena_new();
	struct policy *policy = NULL;
	struct rego_errors errors = { .arena = arena };
	struct diag diag = { 0 };
	struct bundle bundle;
	struct value row;
	enum err e = argc < 2 ?
	    err_set(&diag, ERR_INVAL, "usage: bench_breaker_accuracy POLICIES [SCENARIOS]") :
	    bundle_read_path(arena, argv[1], &bundle, &diag);

	if (e == OK)
		e = policy_new(&bundle, &policy, &errors, &diag);
	if (e == OK)
		e = value_from_json(arena,
		    STR("{\"key\": \"" KEY
			"\", \"state\": \"closed\", \"mode\": \"auto\", \"spec\": {}, \"version\": "
			"0}"),
		    &json_limits_default, &row, &diag);
	if (e == OK)
		run(policy, row, argc > 2 ? (unsigned)atoi(argv[2]) : SCENARIOS);
	else
		fprintf(stderr, "bench_breaker_accuracy: %s\n", diag.text);
	policy_free(policy);
	arena_free(arena);
	return e == OK ? 0 : 1;
}
