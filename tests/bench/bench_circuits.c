/* Circuits over seeded scenarios: what opens, what must not, and how soon. One that
 * tries whether fewer calls help counts as opened: it turns calls away.
 *
 *	bench_circuits POLICIES [SCENARIOS]	500 of each kind
 *
 * A scenario is ten agents that report calls by the second, each call failing
 * by a draw of its own, to the whole pipeline with the article's policy (10 %)
 * and a window of 30 s. Volume, background and incident are drawn from the
 * settings that are printed first; in every third scenario one agent is sick
 * all the time: a share of its calls fails that is drawn as an incident's is.
 * Three kinds: with an incident, without, and one of 50 % from healthy traffic
 * whose time to open counts. Prints `NAME VALUE` lines. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "decision/pipeline/pipeline.h"
#include "policies.h"

enum {
	AGENTS = 10,
	SCENARIOS = 500, /* of each kind */
	BEGIN_S = 1700000040,
	WINDOW_S = 30,
	MIN_VOLUME = 100,
	LEAD_MIN_S = 60, /* before an incident */
	LEAD_MAX_S = 300,
	INCIDENT_MIN_S = 60,
	INCIDENT_MAX_S = 600,
	QUIET_S = 900, /* of scenarios without one */
	SICK_EACH = 3, /* one scenario in so many has a sick agent */
	TIMED_S = 120, /* of scenarios whose time to open counts */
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
	double volume, background, failures; /* calls/s, shares */
	double sick; /* the share that agent 0 fails of its own; 0 = healthy */
	int64_t from_s, to_s; /* the incident */
	int64_t length_s;
};

struct outcome {
	int64_t opened_s; /* when agents may know; -1 = never */
	bool thin; /* there was too little evidence all the time */
};

struct counts {
	unsigned n, could, opened, early, false_opens, sick_opens, sick, thin,
	    thin_silent, thin_opened;
	int64_t slowest_s;
};

static double
between(struct rng *rng, double low, double high)
{
	return low + (high - low) * rng_double(rng);
}

static struct scenario
draw(struct rng *rng, enum kind kind, unsigned i)
{
	double low = kind == TIMED ? TIMED_VOLUME_MIN : VOLUME_MIN;
	struct scenario s = { .kind = kind,
		.volume = low * pow(VOLUME_MAX / low, rng_double(rng)),
		.background = between(rng, 0, BACKGROUND_MAX),
		.failures = between(rng, FAILURES_MIN, FAILURES_MAX),
		.from_s = (int64_t)between(rng, LEAD_MIN_S, LEAD_MAX_S) };
	double sick = between(rng, FAILURES_MIN, FAILURES_MAX);

	s.to_s = s.from_s +
	    (int64_t)between(rng, INCIDENT_MIN_S, INCIDENT_MAX_S);
	if (kind == TIMED) {
		s.failures = TIMED_FAILURES;
		s.to_s = s.from_s + TIMED_S;
	}
	if (kind != TIMED && i % SICK_EACH == 0)
		s.sick = sick;
	if (kind == QUIET)
		s.from_s = s.to_s = INT64_MAX;
	s.length_s = kind == QUIET ? QUIET_S : s.to_s;
	return s;
}

struct play {
	const struct scenario *s;
	struct rng rng;
	struct fleet *fleet;
	struct arena *arena;
	double owed[AGENTS];
	uint64_t seq;
};

/* How many of `n` calls fail, each by a draw. */
static uint64_t
failing(struct rng *rng, uint64_t n, double share)
{
	uint64_t failed = 0;

	while (n-- > 0)
		failed += rng_double(rng) < share;
	return failed;
}

static void
report_second(struct play *p, int64_t second)
{
	const struct scenario *s = p->s;
	bool bad = second >= s->from_s && second < s->to_s;
	unsigned a;

	p->seq++;
	for (a = 0; a < AGENTS; a++) {
		double share = bad ? s->failures : s->background;
		char name[16];
		struct signal_bucket bucket = { .key = STR(KEY),
			.start_s = BEGIN_S + second };
		struct signal_report report = { .epoch = 1, .seq = p->seq,
			.buckets = &bucket, .n_buckets = 1 };

		if (a == 0)
			share = MAX(share, s->sick);
		p->owed[a] += s->volume / AGENTS;
		bucket.sums.requests = (uint64_t)p->owed[a];
		p->owed[a] -= (double)bucket.sums.requests;
		bucket.sums.errors = failing(&p->rng, bucket.sums.requests,
		    share);
		IGNORE_RESULT(snprintf(name, sizeof(name), "agent%u", a));
		report.agent = str_from_c(name);
		IGNORE_RESULT(fleet_add(p->fleet, &report, BEGIN_S + second + 1));
	}
}

/* Until it turns calls away for the first time, or the scenario ends. */
static struct outcome
play(const struct scenario *s, uint64_t seed,
    const struct pipeline_policy *policy, struct value row)
{
	struct play p = { .s = s, .fleet = fleet_new(), .arena = arena_new() };
	struct pipeline_tick tick = pipeline_tick_of(p.fleet, 0, NS_PER_S,
	    &(struct pipeline_active){ .policy = policy });
	struct outcome outcome = { .opened_s = -1, .thin = true };
	unsigned a;
	int64_t now;

	rng_seed(&p.rng, seed);
	for (a = 0; a < AGENTS; a++)
		p.owed[a] = rng_double(&p.rng);
	for (now = 0; now < s->length_s && outcome.opened_s < 0; now++) {
		struct pipeline_result result;

		report_second(&p, now);
		arena_reset(p.arena);
		tick.tick_ns = (BEGIN_S + now + 1) * NS_PER_S;
		pipeline_circuit(&tick, row, p.arena, &result);
		/* Open, or for a trial only a share of the calls pass. */
		if (result.state != ROW_CLOSED)
			outcome.opened_s = now + 1 + PIPELINE_LATE_S;
		if (now >= WINDOW_S && strcmp(result.kept, "evidence") != 0)
			outcome.thin = false;
	}
	fleet_free(p.fleet);
	arena_free(p.arena);
	return outcome;
}

static void
count(struct counts *c, const struct scenario *s, struct outcome outcome)
{
	bool opened = outcome.opened_s >= 0;
	double held = s->volume * (double)MIN(WINDOW_S, s->to_s - s->from_s);
	bool early = opened && outcome.opened_s < s->from_s;

	c->n++;
	c->sick += s->sick > 0;
	c->false_opens += early && s->sick <= 0;
	c->sick_opens += early && s->sick > 0;
	if (s->kind == QUIET)
		return;
	/* One call more or less is a matter of where a second begins. */
	if (held >= MIN_VOLUME + AGENTS) {
		c->could++;
		c->opened += opened && !early;
	} else if (held < MIN_VOLUME - AGENTS) {
		c->thin++;
		c->thin_opened += opened;
		c->thin_silent += !outcome.thin;
	}
	if (opened && !early)
		c->slowest_s = MAX(c->slowest_s, outcome.opened_s - s->from_s);
}

static void
print_settings(unsigned n)
{
	printf("settings scenarios %u of each kind, agents %d, window %d s, "
	    "min_volume %d, volume %g to %g/s log-uniform, background 0 to "
	    "%g, incidents %g to %g for %d to %d s after %d to %d s, without "
	    "for %d s, sick one in %d\n",
	    n, AGENTS, WINDOW_S, MIN_VOLUME, VOLUME_MIN, VOLUME_MAX,
	    BACKGROUND_MAX, FAILURES_MIN, FAILURES_MAX, INCIDENT_MIN_S,
	    INCIDENT_MAX_S, LEAD_MIN_S, LEAD_MAX_S, QUIET_S, SICK_EACH);
}

static void
run(const struct pipeline_policy *policy, struct value row, unsigned n)
{
	struct counts counts[3] = { { 0 } };
	struct rng rng;
	unsigned i, kind;

	print_settings(n);
	rng_seed(&rng, 1);
	for (i = 0; i < n; i++) {
		for (kind = INCIDENT; kind <= TIMED; kind++) {
			struct scenario s = draw(&rng, (enum kind)kind, i);

			count(&counts[kind], &s,
			    play(&s, rng_u64(&rng), policy, row));
		}
	}
	printf("could_open %u\nopened %u\nopened_percent %.2f\n",
	    counts[INCIDENT].could, counts[INCIDENT].opened,
	    100.0 * counts[INCIDENT].opened / MAX(counts[INCIDENT].could, 1U));
	printf("thin %u\nthin_opened %u\nthin_without_saying_so %u\n",
	    counts[INCIDENT].thin, counts[INCIDENT].thin_opened,
	    counts[INCIDENT].thin_silent);
	printf("false_opens %u\nsick_scenarios %u\nsick_opens %u\n",
	    counts[INCIDENT].false_opens + counts[QUIET].false_opens +
	    counts[TIMED].false_opens, counts[INCIDENT].sick +
	    counts[QUIET].sick, counts[INCIDENT].sick_opens +
	    counts[QUIET].sick_opens);
	printf("timed_opened_percent %.2f\nslowest_s %lld\n", 100.0 *
	    counts[TIMED].opened / MAX(counts[TIMED].could, 1U),
	    (long long)counts[TIMED].slowest_s);
}

int
main(int argc, char **argv)
{
	struct arena *arena = arena_new();
	struct pipeline_policy *policy = NULL;
	struct rego_errors errors = { .arena = arena };
	struct diag diag = { 0 };
	struct bundle bundle;
	struct value row;
	enum err e = argc < 2 ? err_set(&diag, ERR_INVAL, "needs POLICIES") :
	    policies_read(arena, argv[1], &bundle, &diag);

	if (e == OK)
		e = pipeline_policy_new(&bundle, &policy, &errors, &diag);
	if (e == OK)
		e = value_from_json(arena, STR("{\"key\": \"" KEY "\", "
		    "\"state\": \"closed\", \"mode\": \"auto\", \"spec\": {}, "
		    "\"version\": 0}"), &json_limits_default, &row, &diag);
	if (e == OK)
		run(policy, row,
		    argc > 2 ? (unsigned)atoi(argv[2]) : SCENARIOS);
	else
		fprintf(stderr, "bench_circuits: %s\n", diag.text);
	pipeline_policy_free(policy);
	arena_free(arena);
	return e == OK ? 0 : 1;
}
