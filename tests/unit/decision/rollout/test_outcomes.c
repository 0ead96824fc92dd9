/* Seeded Monte Carlo tests of the outcome analysis, on real metric windows. */
#include "../pipeline/fixture.h"

#include <math.h>

#include "api/wire/wire.h"
#include "base/rng.h"
#include "decision/rollout/outcomes.h"

enum { CART = 1, SECOND = 2, ALL = 15, N_OBJECTS = 4 };

struct fault {
	unsigned objects; /* A bit mask. */
	int from_s, for_s; /* From the start of the canary; 0 = for good. */
	double errors, rejected, slower;
	bool silent, hanging, flapping;
};

struct scenario {
	const char *name;
	struct fault faults[2];
	enum row_verdict want;
	int within_s; /* Of the first fault; 0 = 40. */
	int rate, tick_s, past_s, length_s, runs; /* 0 = the default. */
	int differs_s, election_s;
	double errors; /* In normal times. */
	bool noisy, promoted, queried, circuits, no_shadow;
	bool caller; /* The second object is a circuit to the first. */
	const char *spec, *reason;
};

struct run {
	struct fixture w;
	struct scenario s;
	struct rng rng;
	struct outcomes *outcomes;
	struct outcomes_result result;
};

static struct fault
faults_at(struct run *r, unsigned object, int t)
{
	struct fault sum = { .errors = r->s.errors, .slower = 1 };

	if (r->s.noisy) {
		sum.errors *= -log(1 - rng_double(&r->rng));
		sum.slower = exp(rng_double(&r->rng) - 0.5);
		if (rng_below(&r->rng, 50) == 0)
			sum = (struct fault){ .errors = 0.4, .slower = 10 };
	}
	for (const struct fault *f = r->s.faults; f < r->s.faults + 2; f++) {
		if ((f->objects & 1u << object) == 0 || t < f->from_s ||
		    (f->for_s != 0 && t >= f->from_s + f->for_s) || (f->flapping && t / 20 % 2))
			continue;
		sum.errors += f->errors;
		sum.rejected += f->rejected;
		sum.slower *= fmax(f->slower, 1);
		sum.silent |= f->silent;
		sum.hanging |= f->hanging;
	}
	return sum;
}

/* Reports a tick's calls. Their p99 is normally 250 ms. */
static void
report(struct run *r, const char *key, struct fault f, int t)
{
	struct hist_pair latency[2] = { { (uint16_t)hist_index(50e3 * f.slower), 0 },
		{ (uint16_t)hist_index(250e3 * f.slower), 0 } };
	struct metric_bucket bucket = { .key = str_from_c(key), .start_s = T0 + t - 1 };
	struct generation_flow flow = { 1, { .admitted = (uint64_t)(r->s.rate * r->s.tick_s) } };

	for (uint64_t i = 0; !f.silent && !f.hanging && i < flow.flow.admitted; i++) {
		if (f.rejected > 0 && rng_double(&r->rng) < f.rejected) {
			bucket.sums.rejected++;
			continue;
		}
		bucket.sums.requests++;
		bucket.sums.errors += rng_double(&r->rng) < f.errors;
		latency[rng_double(&r->rng) < 0.1].count++;
	}
	bucket.latency = latency + (latency[0].count == 0);
	bucket.n_latency = (size_t)(latency[0].count != 0) + (latency[1].count != 0);
	bucket.flows = &flow;
	bucket.n_flows = f.hanging;
	(void)window_store_add(r->w.fleet,
	    &(struct metric_report){ .agent = STR("a"),
		.epoch = 1,
		.seq = ++r->w.seq,
		.buckets = &bucket,
		.n_buckets = 1 },
	    T0 + t);
}

static void
tick(struct run *r, int t)
{
	static const char *const names[N_OBJECTS] = { "cart", "pay", "web", "mail" };
	struct fixture *w = &r->w;

	if (t != 0 && t == r->s.election_s) {
		outcomes_free(r->outcomes);
		r->outcomes = outcomes_new(r->result.checkpoint);
	}
	arena_reset(w->arena);
	w->tick.tick_ns = (T0 + t) * NS_PER_S;
	for (unsigned i = 0; i < N_OBJECTS; i++) {
		bool caller = r->s.caller && i == 1, circuit = r->s.circuits || caller;
		const char *key = arena_printf(w->arena, "eu/shop/%s/%s",
		    circuit ? "circuit" : "deployment", names[caller ? 0 : i]);
		struct fault f = faults_at(r, i, t - r->s.tick_s);

		if (r->s.queried)
			w->tick.queried = fixture_json(w,
			    arena_printf(w->arena,
				"{\"%s\": {\"error_rate\": %g, \"p99_latency_ms\": %g}}", key,
				f.errors, 250 * f.slower));
		else
			report(r, key, f, t);
		if (t >= 0 || !r->s.no_shadow)
			outcomes_observe(r->outcomes, &w->tick,
			    &(struct outcomes_subject){ .kind = circuit ? ROW_CIRCUIT : ROW_TARGET,
				.row = fixture_json(w,
				    arena_printf(w->arena, "{\"key\": \"%s\", \"spec\": {%s}}", key,
					r->s.spec ? r->s.spec : "")),
				.treated = t >= 0 && (i == 0 || r->s.promoted),
				.differs = t >= r->s.differs_s },
			    w->arena);
	}
	outcomes_judge(r->outcomes, 100, w->arena, &r->result);
}

/* Returns true if the scenario ends as it should. A pending step is extended. */
static bool
play(const struct scenario *s, int seed)
{
	struct run r = { .s = *s, .outcomes = outcomes_new(VALUE_UNDEF) };
	int end_s = s->length_s ? s->length_s : 200;
	bool ok;

	r.s.rate = s->rate ? s->rate : 50;
	r.s.tick_s = s->tick_s ? s->tick_s : 10;
	if (s->want == ROW_VERDICT_FAILED)
		end_s = s->faults[0].from_s + (s->within_s ? s->within_s : 40);
	rng_seed(&r.rng, (uint64_t)seed);
	fixture_init(&r.w, NULL, NULL, "{}");
	for (int t = s->past_s ? -s->past_s : -300; r.result.verdict != ROW_VERDICT_FAILED &&
	    t <= end_s + (s->want == ROW_VERDICT_PASSED && r.result.suspect ? 300 : 0);
	    t += r.s.tick_s)
		tick(&r, t);
	ok = r.result.verdict == s->want &&
	    (s->reason == NULL || strcmp(s->reason, r.result.reason) == 0);
	if (!ok)
		print_message("%s, seed %d: %s: %s\n", s->name, seed,
		    row_enum_name(ROW_ENUM_verdict, (int)r.result.verdict), r.result.reason);
	outcomes_free(r.outcomes);
	fixture_fini(&r.w);
	return ok;
}

/* Each scenario must end as it should in 98% of its runs. */
static void
check(const struct scenario *scenarios, size_t n, enum row_verdict want)
{
	bool ok = true;

	for (size_t i = 0; i < n; i++) {
		struct scenario s = scenarios[i];
		int runs = s.runs ? s.runs : 3, wrong = 0;

		s.want = want;
		for (int seed = 0; seed < runs; seed++)
			wrong += !play(&s, seed);
		ok &= wrong <= runs / 50;
	}
	assert_true(ok);
}

/* clang-format off */
#define CASE(text, ...) { .name = text, __VA_ARGS__ }
/* clang-format on */
#define FAULT(mask, ...) .faults[0] = { .objects = mask, __VA_ARGS__ }
#define ALSO(mask, ...) .faults[1] = { .objects = mask, __VA_ARGS__ }

TEST(harm_fails_in_time)
{
	static const struct scenario scenarios[] = {
		CASE("errors", FAULT(CART, .errors = 0.06), .runs = 50),
		CASE("noise", FAULT(CART, .errors = 0.1), .errors = 0.005, .noisy = true,
		    .within_s = 60, .runs = 50),
		CASE("latency", FAULT(CART, .slower = 9.6),
		    .reason = "cart: p99 250 ms -> 2.4 s; other objects unchanged"),
		CASE("SLO", FAULT(CART, .slower = 2),
		    .spec = "\"slo\": {\"p99_latency\": \"300ms\"}"),
		CASE("rejections", FAULT(CART, .rejected = 0.2), .circuits = true),
		CASE("callers", FAULT(SECOND, .errors = 0.15), .caller = true, .election_s = 30,
		    .within_s = 60),
		CASE("hanging", FAULT(CART, .hanging = true), .circuits = true),
		CASE("late", FAULT(CART, .from_s = 1500, .errors = 0.06)),
		CASE("flapping", FAULT(CART, .errors = 0.5, .flapping = true), .within_s = 100),
		CASE("few calls", FAULT(CART, .errors = 0.5), .rate = 2, .within_s = 60),
		CASE("short past", FAULT(CART, .errors = 0.5), .tick_s = 1, .past_s = 15,
		    .no_shadow = true),
		CASE("sick control", FAULT(CART, .errors = 0.06), ALSO(SECOND, .errors = 0.9)),
		CASE("mild incident", FAULT(CART, .errors = 0.6), ALSO(ALL, .errors = 0.04)),
		CASE("past outage", FAULT(CART, .errors = 0.06),
		    ALSO(CART, .from_s = -100, .for_s = 40, .errors = 1)),
		CASE("election", FAULT(CART, .errors = 0.06), .election_s = 30, .within_s = 50),
		CASE("promoted", FAULT(ALL, .errors = 0.06), .promoted = true, .within_s = 50),
		CASE("queries", FAULT(CART, .errors = 0.06, .slower = 9.6), .queried = true,
		    .no_shadow = true,
		    .reason =
			"cart: error rate 0% -> 6%, p99 250 ms -> 2.4 s; other objects unchanged"),
	};

	check(scenarios, ARRAY_LEN(scenarios), ROW_VERDICT_FAILED);
}

TEST(noise_and_unrelated_incidents_pass)
{
	static const struct scenario scenarios[] = {
		CASE("noise", .errors = 0.02, .noisy = true, .rate = 20, .length_s = 1800,
		    .runs = 50),
		CASE("few calls", .errors = 0.05, .noisy = true, .rate = 1, .length_s = 600,
		    .no_shadow = true, .runs = 50),
		CASE("promoted", .errors = 0.02, .noisy = true, .promoted = true, .length_s = 1800),
		CASE("blip", FAULT(CART, .from_s = 55, .for_s = 20, .errors = 1), .tick_s = 1,
		    .past_s = 20, .length_s = 100),
		CASE("small effect", FAULT(CART, .errors = 0.005, .slower = 2), .rate = 500),
		CASE("SLO", FAULT(CART, .slower = 5), .spec = "\"slo\": {\"p99_latency\": \"2s\"}"),
		CASE("incident", FAULT(ALL, .from_s = 20, .for_s = 600, .errors = 0.2, .slower = 9),
		    ALSO(CART, .from_s = 30, .for_s = 650, .errors = 0.2, .rejected = 0.8),
		    .length_s = 800, .election_s = 300),
		CASE("same decisions", FAULT(CART, .from_s = 50, .errors = 0.5), .differs_s = 9999),
	};

	check(scenarios, ARRAY_LEN(scenarios), ROW_VERDICT_PASSED);
}

TEST(missing_evidence_is_pending)
{
	static const struct scenario scenarios[] = {
		CASE("incident", FAULT(ALL, .from_s = 20, .errors = 0.3)),
		CASE("earlier outage", FAULT(ALL, .from_s = -999, .errors = 0.8)),
		CASE("sick before it differs", FAULT(CART, .from_s = 50, .errors = 0.3),
		    .differs_s = 80),
		CASE("vanished", FAULT(CART, .from_s = 50, .silent = true)),
		CASE("idle", FAULT(CART, .from_s = -999, .silent = true)),
	};

	check(scenarios, ARRAY_LEN(scenarios), ROW_VERDICT_PENDING);
}

TEST(result_is_bounded_and_a_malformed_checkpoint_is_safe)
{
	struct outcomes_result result;
	struct outcomes *outcomes;
	struct fixture w;

	fixture_init(&w, NULL, NULL, "{}");
	outcomes = outcomes_new(fixture_json(&w,
	    "{\"tested\": {\"\": [-1, 1e300, \"x\"], \"a\": 1}, \"controls\": []}"));
	for (int i = 0; i < 200; i++)
		outcomes_observe(outcomes, &w.tick,
		    &(struct outcomes_subject){ .kind = ROW_TARGET,
			.row = fixture_json(&w,
			    arena_printf(w.arena, "{\"key\": \"eu/a/b/%d\"}", i)),
			.treated = i % 2,
			.differs = true },
		    w.arena);
	outcomes_judge(outcomes, 1, w.arena, &result);
	assert_int_equal(result.outcomes.len, OUTCOMES_LISTED_MAX);
	assert_int_equal(wire_get(result.checkpoint, "tested").len, OUTCOMES_SAVED_MAX);
	assert_false(result.has_calls);
	outcomes_free(outcomes);
	fixture_fini(&w);
}
