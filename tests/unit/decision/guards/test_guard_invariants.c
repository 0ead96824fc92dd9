/* Property test: the guards return a count between the proposal and the current
 * count, and take a relative step up only if it exceeds the observed count. */
#include "fixture.h"

enum { ROUNDS = 2000, TICKS = 60 };

/* Random policies */

enum kind { OUTRIGHT, STEP, RATIO, TRACKING, KINDS };

struct policy { /* The policy's behavior in one window. */
	bool silent; /* The result is undefined. */
	bool failed;
	int64_t number; /* An absolute count, or an increment for STEP. */
	double load; /* Load per replica, where 1 is the target. */
};

struct fixture {
	struct bench b;
	enum kind kind;
	struct policy wide, narrow;
	/* Variants: with missing agents imputed, and without the worst calls. */
	struct policy otherwise;
	double values[2]; /* Negative means that the metric is missing. */
};

static struct scale_proposal
answer(enum kind kind, const struct policy *policy, uint32_t observed, double load)
{
	struct scale_proposal p = { .outcome = POLICY_DEFINED };
	double ratio = policy->load * load;

	if (policy->silent || policy->failed)
		return (struct scale_proposal){ .outcome = policy->failed ? POLICY_FAILED :
									    POLICY_UNDEFINED };
	if (kind == OUTRIGHT) {
		p.replicas = (uint32_t)policy->number;
	} else if (kind == STEP) {
		p.replicas = (uint32_t)MAX(policy->number + observed, 0);
	} else if (kind == RATIO || ratio > 1.2) {
		p.replicas = (uint32_t)ceil(MAX(observed, 1) * ratio - 1e-9);
	} else { /* Target tracking. */
		p.replicas = (uint32_t)MIN(ceil(observed * ratio / 0.9 - 1e-9), observed);
	}
	return p;
}

static struct scale_proposal
evaluate_policy(void *ctx, const struct scale_variant *variant)
{
	const struct fixture *f = ctx;
	const struct policy *policy = variant->impute || variant->ignored_bad_calls != 0 ?
	    &f->otherwise :
	    variant->short_window ? &f->narrow :
				    &f->wide;

	return answer(f->kind, policy, variant->observed, variant->load);
}

static bool
metric_of(void *ctx, struct str name, double *ret)
{
	const struct fixture *f = ctx;
	static const char *const names[] = { "cpu_avg", "queue" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (str_eq_c(name, names[i]) && f->values[i] >= 0) {
			*ret = f->values[i];
			return true;
		}
	return false;
}

static void
fixture_init(struct fixture *f, enum kind kind, uint32_t desired)
{
	*f = (struct fixture){ .kind = kind };
	bench_init(&f->b, desired);
	scale_settings_init(&f->b.settings);
	f->b.input.settings = &f->b.settings;
	f->b.input.propose = evaluate_policy;
	f->b.input.ctx = f;
	f->b.input.metric = metric_of;
}

static uint32_t
tick(struct fixture *f)
{
	const struct scale_input *in = &f->b.input;
	struct scale_proposal proposal = answer(f->kind, &f->wide,
	    in->observed_known ? in->observed : in->desired, 1);

	return decide(&f->b, proposal);
}

/* Random guard chains */

/* Each guard gets its default, is disabled, or gets random settings. Bounds and
 * floors are excluded. */
static void
settings_any(struct scale_settings *s, struct rng *rng)
{
#define ANY(name, neutral, below) \
	switch (rng_below(rng, 3)) { \
	case 0: \
		s->name = neutral; \
		break; \
	case 1: \
		s->name = (int64_t)rng_below(rng, below); \
	}
	ANY(windows, SCALE_WINDOWS_OFF, 4)
	ANY(scale_in_check, 0, 2)
	ANY(scale_up_stabilization_s, 0, 300)
	ANY(scale_down_stabilization_s, 0, 300)
	ANY(up_replicas, 100000, 5)
	ANY(up_percent, 10000, 100)
	ANY(up_select, SCALE_SELECT_MAX, 3)
	ANY(down_replicas, 100000, 5)
	ANY(down_percent, 100, 100)
	ANY(down_select, SCALE_SELECT_MAX, 3)
	ANY(cooldown_s, 0, 100)
	ANY(drop_s, 0, 300)
	ANY(progress_s, 1, 100)
	ANY(ready_s, 0, 300)
	ANY(scale_to_zero, 1, 2)
#undef ANY
	s->progress_s = MAX(s->progress_s, 1);
}

static struct policy
policy_any(enum kind kind, struct rng *rng)
{
	return (struct policy){ .silent = rng_below(rng, 8) == 0,
		.failed = rng_below(rng, 20) == 0,
		.number = kind == STEP ? (int64_t)rng_below(rng, 5) - 2 :
					 (int64_t)rng_below(rng, 40),
		.load = rng_double(rng) * 2 };
}

/* Some agents and metrics are missing. */
static void
evidence_any(struct fixture *f, struct rng *rng)
{
	struct decision_evidence *evidence = &f->b.input.evidence;

	bool good = rng_below(rng, 2) == 0;

	*evidence = (struct decision_evidence){ .warm = good || rng_below(rng, 9) != 0,
		.samples = rng_below(rng, 400),
		.coverage = good ? 1 : rng_double(rng),
		.agents_now = good ? 3 : (unsigned)rng_below(rng, 4),
		.failed_queries = !good && rng_below(rng, 9) == 0,
		.delay_s = (int64_t)rng_below(rng, 3) * 100,
		.missing_agents = good ? NULL : "silent",
		.rate = (double)rng_below(rng, 100),
		.rate_before = (double)rng_below(rng, 100) };
	f->otherwise = policy_any(f->kind, rng);
	for (size_t i = 0; i < ARRAY_LEN(f->values); i++)
		f->values[i] = !good && rng_below(rng, 4) == 0 ? -1 : rng_double(rng);
	evidence->missing_metrics = f->values[0] < 0 ? "cpu_avg is missing" : NULL;
}

/* Some replicas drain, some are new, and some do not exist yet. */
static void
tick_any(struct fixture *f, struct rng *rng)
{
	struct scale_input *in = &f->b.input;

	f->wide = policy_any(f->kind, rng);
	f->narrow = rng_below(rng, 2) == 0 ? f->wide : policy_any(f->kind, rng);
	in->observed_known = rng_below(rng, 8) != 0;
	if (rng_below(rng, 3) == 0)
		in->observed = MAX(in->desired, 10) - 10 + (uint32_t)rng_below(rng, 20);
	else if (rng_below(rng, 2) == 0)
		in->observed = in->desired;
	in->observed_since_ns = in->tick_ns - S(rng_below(rng, 20));
	in->ready_known = in->observed_known && rng_below(rng, 2) == 0;
	in->ready = (uint32_t)rng_below(rng, (uint64_t)in->observed + 1);
	evidence_any(f, rng);
	in->freeze_in = rng_below(rng, 9) == 0 ? "frozen" : NULL;
}

/* A load near zero gives the same result for similar sizes. */
static bool
is_relative(const struct fixture *f, uint32_t was)
{
	return answer(f->kind, &f->wide, was, 1).replicas !=
	    answer(f->kind, &f->wide, f->b.input.observed, 1).replicas;
}

static void
check(const struct fixture *f, uint32_t was, unsigned round)
{
	const struct scale_input *in = &f->b.input;
	uint32_t current = in->observed_known ? in->observed : was;
	struct scale_proposal wide = answer(f->kind, &f->wide, current, 1);
	struct scale_proposal narrow = answer(f->kind, &f->narrow, current, 1);
	uint32_t is = f->b.decision.desired, low, high;

	low = high = wide.outcome == POLICY_DEFINED ? wide.replicas : was;
	if (wide.outcome == POLICY_DEFINED && narrow.outcome == POLICY_DEFINED) {
		low = MIN(low, narrow.replicas);
		high = MAX(high, narrow.replicas);
	}
	/* One replica is a floor, like the minimum. */
	if (is == 1 && was == 0)
		return;
	if (is < MIN(low, was) || is > MAX(high, was))
		fail_msg("round %u: proposed %u to %u, previous %u, decided %u", round, low, high,
		    was, is);
	if (is > was && in->observed_known && high <= in->observed && is_relative(f, was))
		fail_msg("round %u: proposed %u, observed %u, previous %u, decided %u", round, high,
		    in->observed, was, is);
}

/* Returns true if there is enough evidence for a scale-in. */
static bool
is_evident(const struct fixture *f)
{
	const struct decision_evidence *e = &f->b.input.evidence;

	return e->warm && e->failed_queries == 0 && e->missing_metrics == NULL &&
	    e->agents_now != 0 && e->coverage * 100 >= COVERAGE_MIN_PERCENT;
}

/* Missing metrics must not cause a scale-in, nor one below the proposal with
 * missing agents imputed. */
static void
check_evidence(const struct fixture *f, uint32_t was, unsigned round)
{
	const struct scale_input *in = &f->b.input;
	struct scale_proposal filled = answer(f->kind, &f->otherwise,
	    in->observed_known ? in->observed : was, 1);
	uint32_t is = f->b.decision.desired;

	if (is < was && !is_evident(f))
		fail_msg("round %u: scaled in from %u to %u without evidence", round, was, is);
	if (is < was && in->evidence.missing_agents != NULL &&
	    (filled.outcome != POLICY_DEFINED || is < filled.replicas))
		fail_msg("round %u: scaled in from %u to %u with missing agents", round, was, is);
}

TEST(result_is_between_proposal_and_current_count)
{
	struct rng rng;
	unsigned up = 0, down = 0;

	rng_seed(&rng, 20);
	for (unsigned round = 0; round < ROUNDS; round++) {
		struct fixture f;

		fixture_init(&f, (enum kind)rng_below(&rng, KINDS), (uint32_t)rng_below(&rng, 30));
		settings_any(&f.b.settings, &rng);
		f.b.input.lacks_inverse_metric = rng_below(&rng, 5) == 0;
		for (unsigned i = 0; i < TICKS; i++) {
			uint32_t was = f.b.input.desired, is;

			tick_any(&f, &rng);
			is = tick(&f);
			check(&f, was, round);
			check_evidence(&f, was, round);
			up += is > was;
			down += is < was;
			/* Compounded ratios would grow without bound. */
			f.b.input.desired = MIN(is, 60);
		}
		bench_fini(&f.b);
	}
	/* Guards that blocked every change would pass the checks above. */
	if (up < ROUNDS / 4 || down < ROUNDS / 4)
		fail_msg("%u up, %u down", up, down);
}

/* Surge and draining replicas */

/* 20 are desired, 23 are observed, and 22 are proposed: as "one fewer", or as
 * the absolute count that the load needs. */
TEST(step_below_observed_does_not_scale_out)
{
	for (int kind = 0; kind < 2; kind++) {
		struct fixture f;

		fixture_init(&f, kind == 0 ? OUTRIGHT : STEP, 20);
		f.wide = f.narrow = (struct policy){ .number = kind == 0 ? 22 : -1 };
		f.b.input.observed_known = true;
		f.b.input.observed = 23;
		for (int i = 0; i < 100; i++)
			assert_int_equal(tick(&f), kind == 0 ? 22 : 20);
		assert_string_equal(f.b.decision.cause, kind == 0 ? "" : "settle");
		bench_fini(&f.b);
	}
}

/* At constant load there are 25% more replicas for some minutes, then too few.
 * The windows lag by a minute. */
TEST(a_rolling_update_changes_nothing)
{
	static const uint32_t there[] = { 20, 25, 25, 23, 25, 20, 24, 20, 18 };

	for (int kind = STEP; kind < KINDS; kind++) {
		struct fixture f;

		fixture_init(&f, (enum kind)kind, 20);
		f.b.input.observed_known = true;
		for (size_t i = 0; i < ARRAY_LEN(there) * 15; i++) {
			uint32_t now = there[i / 15];
			uint32_t before = there[i < 6 ? 0 : (i - 6) / 15];

			f.wide.load = 20 * 0.96 / before;
			f.narrow.load = 20 * 0.96 / now;
			f.b.input.observed = now;
			if (i % 15 == 0)
				f.b.input.observed_since_ns = f.b.input.tick_ns + S(PERIOD_S - 1);
			if (tick(&f) != 20)
				fail_msg("policy %d, tick %zu: decided %u, expected 20", kind, i,
				    f.b.decision.desired);
		}
		bench_fini(&f.b);
	}
}
