/* The limits of a decision: one list of floors and ceilings, from the spec and from the rules.
 *
 * The guards judge the need. The limits then clamp the result one after another, so a later one
 * overrules an earlier one, and nothing delays any of them:
 *
 *   after the guards                    2
 *   schedule   at least 25             25
 *   at_most    the platform's limit    10
 *   bounds     2 to 40                 10
 *
 * Only this file applies a limit. The other files of the folder find their values, and store them
 * in the guards' input: bounds.c, rule_limits.c, scale_in_freeze.c and budget/limit.c. That of
 * a replacement comes from replacement/replacement.c.
 *
 * A ceiling removes only Regent's own replicas. Regent never exceeds a ceiling by its own choice,
 * so a count that has risen above one between two ticks is a person's. The ceiling then only
 * keeps that count from growing, and the need decides when it falls. */
#include <assert.h>

#include "base/invariant.h"
#include "decision/limits/limits.h"

struct scale_limit {
	enum scale_limit_source source;
	struct size_range range; /* The counts that it allows. */
	const char *reason;
	const struct scale_rule *rule; /* NULL unless it comes from the input's `rules`. */
};
struct scale_limits {
	struct scale_limit items[SCALE_LIMITS_MAX];
	size_t n;
};

const char *
scale_limit_name(enum scale_limit_source source)
{
	static const char *const names[] = {
#define LIMIT(id, name, description) name,
#include "decision/limits/limit.def"
	};

	return names[source];
}

static void
add(struct scale_limits *limits, struct scale_limit limit)
{
	assert(limits->n < ARRAY_LEN(limits->items));
	limits->items[limits->n++] = limit;
}

static void
add_floor(struct scale_limits *limits, enum scale_limit_source source, uint32_t replicas,
    const char *reason)
{
	add(limits, (struct scale_limit){ source, { replicas, SCALE_REPLICAS_MAX }, reason });
}

static void
add_ceiling(struct scale_limits *limits, enum scale_limit_source source, uint32_t replicas,
    const char *reason)
{
	add(limits, (struct scale_limit){ source, { 0, replicas }, reason });
}

/* Regent's own replicas */

static uint32_t
own_max(const struct scale_input *in, const struct scale_memory *m)
{
	/* An edit that raises `min` also raises the stored count. */
	uint32_t min = MIN(in->min, in->scheduled.usual_max);

	return m->has_own_max ? MAX(m->own_max, min) : in->scheduled.usual_max;
}

/* Returns false if someone else has raised the current count above a ceiling. */
static bool
limits_is_own_count(const struct scale_input *in, const struct scale_memory *m)
{
	return in->desired <= own_max(in, m);
}

/* Records up to which count the replicas are Regent's own, after it has `decided` a count. */
static void
limits_record_own_count(const struct scale_input *in, struct scale_memory *m, uint32_t decided)
{
	uint32_t most = in->scheduled.max, live = wanted_replicas(in);
	bool may_lack_ceiling = in->evidence.missing_metrics != NULL;

	for (size_t i = 0; i < in->n_rules; i++) {
		if (in->rules[i].source == SCALE_LIMIT_AT_MOST)
			most = MIN(most, in->rules[i].replicas);
		may_lack_ceiling |= in->rules[i].source == SCALE_LIMIT_FAILED_RULE;
	}
	/* A ceiling that returns with its data must spare what a person has added meanwhile. */
	if (may_lack_ceiling)
		most = MIN(most, own_max(in, m));
	if (limits_is_own_count(in, m)) {
		/* Only an override or the platform can take the count beyond the spec. */
		decided = MIN(decided, MAX(in->scheduled.max, in->scheduled.usual_max));
		most = MAX(most, MAX(in->desired, decided));
		/* Until the platform has removed them, a takeover could find the replicas again. */
		if (!in->observe && live <= own_max(in, m))
			most = MAX(most, live);
	}
	m->has_own_max = most != in->scheduled.usual_max;
	m->own_max = m->has_own_max ? most : 0;
}

/* Limits from the spec */

static void
add_fallback(const struct guard_ctx *g, struct scale_limits *limits)
{
	const struct scale_settings *s = g->input->settings;
	int64_t since_ns = g->memory->no_evidence_ns, age_ns = g->input->tick_ns - since_ns;

	if (s->fallback_replicas != 0 && since_ns != 0 && age_ns >= S_TO_NS(s->fallback_s))
		add_floor(limits, SCALE_LIMIT_FALLBACK, (uint32_t)s->fallback_replicas,
		    arena_printf(g->arena, "no metrics for %lld s",
			(long long)(age_ns / NS_PER_S)));
}

static const char *
period_text(struct arena *arena, const char *limit, uint32_t n,
    const struct schedule_period *period)
{
	return arena_printf(arena, "%s %u %s%s%s", limit, n, period->when,
	    period->version == NULL ? "" : ", tz ", period->version == NULL ? "" : period->version);
}

static void
add_schedule(const struct guard_ctx *g, struct scale_limits *limits)
{
	const struct schedule_bounds *now = &g->input->scheduled;
	bool is_own = limits_is_own_count(g->input, g->memory);

	if (is_own && now->ceiling != NULL)
		add_ceiling(limits, SCALE_LIMIT_SCHEDULE, now->max,
		    period_text(g->arena, "at most", now->ceiling->max, now->ceiling));
	else if (is_own && g->input->desired > now->max)
		add_ceiling(limits, SCALE_LIMIT_SCHEDULE, now->max,
		    "the scheduled period has ended");
	if (now->min != 0)
		add_floor(limits, SCALE_LIMIT_SCHEDULE, now->min,
		    period_text(g->arena, "at least", now->floor->min, now->floor));
}

/* Returns the size that a rollback restores, or 0. */
static uint32_t
restored_replicas(const struct scale_input *in)
{
	return in->activation > in->restore.revision ? 0 : in->restore.replicas;
}

/* An override usually stays within the bounds. */
static void
add_override(const struct scale_input *in, struct scale_limits *limits)
{
	uint32_t n = in->override_replicas;

	if (!in->override_unbounded)
		n = MAX(MIN(n, in->max), in->min);
	add(limits, (struct scale_limit){ SCALE_LIMIT_OVERRIDE, { n, n }, in->override });
}

/* A scale-out comes before the removal of a broken replica, which then waits for its replicas.
 * Afterward, a policy that merely keeps the observed count must not bring the replica back. */
static void
add_replacement(const struct guard_ctx *g, struct scale_limits *limits)
{
	const struct scale_input *in = g->input;
	const struct scale_replacement *r = &in->replacement;
	uint32_t highest = MIN(limits_highest_count(in),
	    in->budget.reason != NULL ? in->budget.replicas : SCALE_REPLICAS_MAX);

	if (r->removal_reason != NULL && MIN(g->n, highest) <= in->desired)
		add(limits,
		    (struct scale_limit){ SCALE_LIMIT_REPLACEMENT,
			{ in->desired - 1, in->desired - 1 }, r->removal_reason });
	else if (r->floor != 0)
		add_floor(limits, SCALE_LIMIT_REPLACEMENT, r->floor, r->reason);
	else if (g->n <= current_replicas(in))
		add_ceiling(limits, SCALE_LIMIT_REPLACEMENT, in->desired, r->reason);
}

/* Limits from rules */

struct size_range
limits_rule_range(const struct scale_input *in, const struct scale_rule *rule)
{
	uint32_t last_replica = in->settings->scale_to_zero ? 0 : 1;

	switch (rule->source) {
	case SCALE_LIMIT_AT_LEAST:
		return (struct size_range){ rule->replicas, SCALE_REPLICAS_MAX };
	case SCALE_LIMIT_AT_MOST:
		return (struct size_range){ 0,
			MAX(MAX(rule->replicas, last_replica),
			    rule->lacks_metric ? in->desired : 0) };
	case SCALE_LIMIT_NO_SCALE_OUT:
		return (struct size_range){ 0, in->desired };
	default:
		return (struct size_range){ in->desired, SCALE_REPLICAS_MAX };
	}
}

static void
add_rules(const struct guard_ctx *g, struct scale_limits *limits)
{
	const struct scale_input *in = g->input;

	for (const struct scale_rule *rule = in->rules; rule < in->rules + in->n_rules; rule++) {
		struct scale_limit limit = { rule->source, limits_rule_range(in, rule),
			rule->reason, rule };

		if (!limits_is_own_count(in, g->memory))
			limit.range.high = MAX(limit.range.high, in->desired);
		if (rule->source == SCALE_LIMIT_AT_MOST && limit.range.high > rule->replicas)
			limit.reason = arena_printf(g->arena,
			    "%s allows %u, so no replica is added", rule->reason, rule->replicas);
		add(limits, limit);
	}
}

uint32_t
scale_within_rules(const struct scale_input *in, uint32_t n)
{
	for (size_t i = 0; i < in->n_rules; i++)
		n = size_range_clamp(limits_rule_range(in, &in->rules[i]), n);
	return n;
}

uint32_t
limits_highest_count(const struct scale_input *in)
{
	return MIN(MAX(scale_within_rules(in, in->max), in->min), in->max);
}

uint32_t
limits_stated_floor(const struct scale_input *in)
{
	uint32_t floor = restored_replicas(in);

	for (size_t i = 0; i < in->n_rules; i++)
		if (in->rules[i].source == SCALE_LIMIT_AT_LEAST)
			floor = MAX(floor, in->rules[i].replicas);
	return MIN(floor, limits_highest_count(in));
}

/* The list */

/* Lists the limits in the order of limit.def. */
static void
limits_collect(const struct guard_ctx *g, struct scale_limits *limits)
{
	const struct scale_input *in = g->input;

	limits->n = 0;
	add_fallback(g, limits);
	add_schedule(g, limits);
	if (restored_replicas(in) != 0)
		add_floor(limits, SCALE_LIMIT_RESTORE, restored_replicas(in),
		    arena_printf(g->arena, STR_FMT, STR_ARG(in->restore.reason)));
	/* A target that cannot grow could not undo a scale-in. */
	if (in->freeze_in != NULL || in->retired_limit != NULL)
		add_floor(limits, SCALE_LIMIT_FREEZE, MIN(in->desired, in->max),
		    in->freeze_in != NULL ? in->freeze_in : in->retired_limit);
	if (in->replacement.reason != NULL)
		add_replacement(g, limits);
	add_rules(g, limits);
	add_floor(limits, SCALE_LIMIT_BOUNDS, in->min,
	    in->min_reason != NULL ? in->min_reason : "the minimum");
	add_ceiling(limits, SCALE_LIMIT_BOUNDS, in->max,
	    in->max_reason != NULL ? in->max_reason : "the maximum");
	/* This limit already considers the floors that its budget respects. */
	if (in->budget.reason != NULL)
		add(limits,
		    (struct scale_limit){ SCALE_LIMIT_BUDGET, { 0, in->budget.replicas },
			in->budget.reason, &in->budget });
	/* A target at zero may still wake. */
	if (in->retired_limit != NULL)
		add_ceiling(limits, SCALE_LIMIT_RETIRED, MAX(MAX(in->desired, in->min), 1u),
		    in->retired_limit);
	if (in->override != NULL)
		add_override(in, limits);
}

/* Applying the list */

/* Returns true if a limit is the cause of the count `n`, although it need not change it. A guard
 * may keep 6 replicas for a few more minutes, but a floor of 6 is why they will stay. */
static bool
explains_count(const struct scale_input *in, const struct scale_limit *limit, uint32_t n)
{
	const struct scale_rule *rule = limit->rule;

	if (limit->source == SCALE_LIMIT_OVERRIDE)
		return true;
	if (limit->source == SCALE_LIMIT_REPLACEMENT)
		return n == limit->range.low && n != 0;
	if (rule == NULL || rule->match == NULL)
		return false;
	if (in->proposal.outcome != POLICY_DEFINED)
		return n != 0 && rule->replicas == n;
	return in->proposal.replicas != n &&
	    size_range_clamp(limit->range, in->proposal.replicas) == n;
}

/* Compares the count `n` with the rules and the bounds themselves, and not with their list. */
static void
assert_within_limits(const struct scale_input *in, uint32_t n, bool is_own_count)
{
	bool may_cut_floor = in->budget.reason != NULL || in->retired_limit != NULL;

	if (in->override != NULL && in->override_unbounded)
		return;
	INVARIANT(n <= MAX(in->max, in->min));
	INVARIANT(n >= MIN(in->min, in->max) || in->budget.reason != NULL);
	if (in->override != NULL)
		return;
	INVARIANT(n <= limits_highest_count(in) || !is_own_count);
	INVARIANT(n >= limits_stated_floor(in) || may_cut_floor || in->replacement.reason != NULL);
	INVARIANT(in->budget.reason == NULL || n <= in->budget.replicas);
}

void
limits_apply(struct guard_ctx *g, struct scale_decision *d, const char **trace)
{
	uint32_t highest = SCALE_REPLICAS_MAX;
	struct scale_limits limits;

	limits_collect(g, &limits);
	for (size_t i = 0; i < limits.n; i++) {
		const struct scale_limit *limit = &limits.items[i];
		uint32_t before = g->n;

		if (limit->source != SCALE_LIMIT_BUDGET)
			d->without_budgets = size_range_clamp(limit->range, before);
		else if (before <= limit->range.high)
			continue; /* The other members may change this limit at any time. */
		/* A replacement forces no smaller size than the one before it. */
		if (limit->source != SCALE_LIMIT_REPLACEMENT)
			highest = size_range_clamp(limit->range, highest);
		g->n = size_range_clamp(limit->range, g->n);
		if (g->n == before && !explains_count(g->input, limit, g->n))
			continue;
		d->cause = scale_limit_name(limit->source);
		d->until_ns = 0;
		d->rule = limit->rule;
		d->limit_reason = limit->reason;
		scale_record_step(d,
		    (struct scale_step){ d->cause, limit->reason, limit->rule, g->n }, before);
		trace[d->n_trace++] = arena_printf(g->arena, "%s %u (%s)", d->cause, g->n,
		    limit->reason);
	}
	g->memory->is_capped = g->n == highest && highest < g->input->max;
	d->is_own_count = limits_is_own_count(g->input, g->memory);
	limits_record_own_count(g->input, g->memory, g->n);
	assert_within_limits(g->input, g->n, d->is_own_count);
}

/* Returns true for a limit that comes from the circumstances, and not from a policy or a spec. */
static bool
is_temporary(enum scale_limit_source source)
{
	switch (source) {
	case SCALE_LIMIT_RESTORE:
	case SCALE_LIMIT_FREEZE:
	case SCALE_LIMIT_REPLACEMENT:
	case SCALE_LIMIT_MISSING_METRIC:
	case SCALE_LIMIT_ENDED_FLOOR:
	case SCALE_LIMIT_BUDGET:
	case SCALE_LIMIT_RETIRED:
	case SCALE_LIMIT_OVERRIDE:
		return true;
	default:
		return false;
	}
}

uint32_t
limits_apply_lasting(const struct guard_ctx *g)
{
	struct scale_limits limits;
	uint32_t n = g->n;

	limits_collect(g, &limits);
	for (size_t i = 0; i < limits.n; i++)
		if (!is_temporary(limits.items[i].source))
			n = size_range_clamp(limits.items[i].range, n);
	return n;
}
