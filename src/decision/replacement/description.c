/* Describes a broken replica and its replacement, for the reason of a decision and for an incident:
 *
 *   One replica, checkout-7f9c, fails all of its calls, and the other three none.
 *   Regent has started a replacement. */
#include <math.h>

#include "decision/limits/limits.h"
#include "decision/replacement/replacement.h"

const char *
replacement_fault_clause(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;

	return arena_printf(d->object.arena, "the replica %s %s", s->name,
	    s->is_slow ? "is far slower than its peers" : "fails most of its calls");
}

/* Returns the matching rule that gives a limit of the kind `source`, or NULL. A ceiling counts only
 * if it allows no further replica. */
static const struct rule_match *
find_rule(const struct scale_input *in, enum scale_limit_source source)
{
	for (const struct scale_rule *r = in->rules; r < in->rules + in->n_rules; r++)
		if (r->source == source && r->match != NULL &&
		    (source != SCALE_LIMIT_AT_MOST || r->replicas <= in->desired))
			return r->match;
	return NULL;
}

static const char *
describe_obstacle(const struct target_ctx *d)
{
	static const char *const clauses[] = {
#define OBSTACLE(id, clause) clause,
#include "decision/replacement/obstacle.def"
	};
	const struct scale_input *in = &d->in;
	enum replacement_obstacle obstacle = d->replacement.state.obstacle;
	const struct rule_match *rule = NULL;

	if (obstacle == OBSTACLE_CEILING && in->desired >= in->max)
		return arena_printf(d->object.arena, "the target is at %s max of %u",
		    in->max < d->max ? "its platform's" : "its", MIN(in->max, d->max));
	if (obstacle == OBSTACLE_HOLD)
		rule = find_rule(in, SCALE_LIMIT_NO_SCALE_IN);
	if (obstacle == OBSTACLE_CEILING)
		rule = find_rule(in, SCALE_LIMIT_NO_SCALE_OUT);
	if (obstacle == OBSTACLE_CEILING && rule == NULL)
		rule = find_rule(in, SCALE_LIMIT_AT_MOST);
	if (obstacle == OBSTACLE_CEILING && rule == NULL && in->budget.replicas <= in->desired)
		rule = in->budget.match;
	if (rule == NULL)
		return clauses[obstacle];
	return arena_printf(d->object.arena, "%s under the rule \"%s\" (" ORIGIN_FMT ")",
	    clauses[obstacle], rule->reason, ORIGIN_ARG(rule->origin));
}

const char *
replacement_remark(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;
	struct arena *arena = d->object.arena;

	if (s->phase == REPLACEMENT_IDLE)
		return NULL;
	if (s->phase == REPLACEMENT_SUSPECTED)
		return arena_printf(arena, "the replica %s may be broken", s->name);
	if (s->phase == REPLACEMENT_SETTLING)
		return arena_printf(arena, "the broken replica %s has been replaced", s->name);
	if (s->obstacle == OBSTACLE_NONE)
		return arena_printf(arena, "%s, and is being replaced",
		    replacement_fault_clause(d));
	return arena_printf(arena, "%s, and Regent cannot replace it, because %s",
	    replacement_fault_clause(d), describe_obstacle(d));
}

static const char *
describe_peers(struct arena *arena, uint32_t n)
{
	static const char *const words[] = { "", "one", "two", "three", "four", "five", "six",
		"seven", "eight", "nine" };

	return n < ARRAY_LEN(words) ? words[n] : arena_printf(arena, "%u", n);
}

static const char *
describe_share(struct arena *arena, const struct replica_counts *counts)
{
	double percent = round(100 * replica_counts_failure_share(counts));

	if (counts->failures == 0 || counts->failures >= counts->calls)
		return counts->failures == 0 ? "none" : "all";
	return percent == 0 ? "under 1%" : arena_printf(arena, "%.0f%%", MIN(percent, 99.0));
}

/* Describes the first `n` listed replicas. */
static const char *
describe_failing(const struct target_ctx *d, size_t n, const struct replica_counts *peers)
{
	const struct replica_summary *calls = &d->replica_calls;
	struct arena *arena = d->object.arena;
	const char *names = "";

	for (size_t i = 0; i < n; i++)
		names = arena_printf(arena, "%s%s" STR_FMT, names, i == 0 ? "" : ", ",
		    STR_ARG(calls->listed[i].name));
	return arena_printf(arena, "The replicas %s fail most of their calls, and the other %s %s.",
	    names, describe_peers(arena, calls->n_replicas - (uint32_t)n),
	    describe_share(arena, peers));
}

static const char *
describe_replica(const struct target_ctx *d)
{
	const struct replacement *s = &d->replacement.state;
	const struct outlier *o = &d->replacement.outlier;
	struct arena *arena = d->object.arena;

	if (s->phase != REPLACEMENT_SETTLING && o->is_one_of_two && o->kind == OUTLIER_FAILS)
		return describe_failing(d, 2, &o->peers);
	if (s->phase == REPLACEMENT_SETTLING || !str_eq_c(o->replica.name, s->name))
		return arena_printf(arena, "One replica, %s, %s.", s->name,
		    s->is_slow ? "was far slower than the others" : "failed most of its calls");
	if (o->kind == OUTLIER_IS_SLOW)
		return arena_printf(arena,
		    "One replica, %s, takes %.0f ms for a call, and the other %s %.0f ms.", s->name,
		    1000 * replica_counts_mean_s(&o->replica.counts),
		    describe_peers(arena, o->n_peers), 1000 * replica_counts_mean_s(&o->peers));
	return arena_printf(arena, "One replica, %s, fails %s of its calls, and the other %s %s.",
	    s->name, describe_share(arena, &o->replica.counts), describe_peers(arena, o->n_peers),
	    describe_share(arena, &o->peers));
}

/* In an overload, the old replicas fail because of their backlog, while new ones are well. */
static struct replacement_report
describe_several(const struct target_ctx *d)
{
	const struct replica_summary *calls = &d->replica_calls;
	struct replacement_report report = { .has_failing = outlier_any_fails(calls) };
	struct replica_counts peers;
	size_t n = outlier_count_failing(calls, &peers);

	if (d->replacement.state.failure == OBSTACLE_FAILS_TOO && report.has_failing)
		report = (struct replacement_report){ "Several replicas fail most of their calls.",
			"The last replacement was broken too, so every new replica may be." };
	else if (n >= 2 && !symptom_is_overload(d->in.capacity.symptom))
		report.action =
		    "Regent replaces at most two, and only if at least two others are well.";
	if (report.action != NULL && n >= 2)
		report.replica = describe_failing(d, n, &peers);
	return report;
}

struct replacement_report
replacement_describe(const struct target_ctx *d)
{
	static const char *const actions[] = {
		[REPLACEMENT_NAMED] = "Regent is about to replace it.",
		[REPLACEMENT_STARTING] = "Regent has started a replacement.",
		[REPLACEMENT_REMOVING] = "Its replacement is ready, and Regent is removing it.",
		[REPLACEMENT_SETTLING] = "Regent has replaced it.",
	};
	const struct replacement *s = &d->replacement.state;

	if (s->phase == REPLACEMENT_IDLE)
		return describe_several(d);
	if (s->phase == REPLACEMENT_SUSPECTED)
		return (struct replacement_report){ .has_suspect = true };
	if (s->obstacle != OBSTACLE_NONE)
		return (struct replacement_report){ describe_replica(d),
			arena_printf(d->object.arena, "Regent cannot replace %s, because %s.",
			    d->replacement.outlier.is_one_of_two ? "them" : "it",
			    describe_obstacle(d)),
			false };
	/* The other replicas fail too, so this one is no longer the cause. */
	if (!replacement_covers_failures(d))
		return (struct replacement_report){ 0 };
	if (d->replacement.outlier.is_one_of_two && s->phase != REPLACEMENT_SETTLING)
		return (struct replacement_report){ describe_replica(d),
			"Regent is replacing one after the other.", true };
	return (struct replacement_report){ describe_replica(d), actions[s->phase], true,
		s->phase == REPLACEMENT_SETTLING };
}
