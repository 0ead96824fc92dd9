/* The verdict of a backtest, and the totals that it reports. */
#include "decision/backtest/internal.h"

#include "api/wire/wire.h"

static struct value
pair_value(struct arena *arena, double baseline, double candidate)
{
	return OBJECT(arena, { "current", metric_round(arena, baseline) },
	    { "candidate", metric_round(arena, candidate) });
}

static const char *
summary_text(const struct backtest *c, double baseline_hours, double candidate_hours,
    struct arena *arena)
{
	const char *text = baseline_hours == candidate_hours ? "replica-hours unchanged" :
	    baseline_hours == 0 ? arena_printf(arena, "replica-hours 0 -> %.1f", candidate_hours) :
				  arena_printf(arena, "replica-hours %+.0f%%",
				      100 * (candidate_hours / baseline_hours - 1));

	if (c->coverage.baseline_opens != c->coverage.would_open)
		text = arena_printf(arena, "%s, circuit openings %llu -> %llu", text,
		    (unsigned long long)c->coverage.baseline_opens,
		    (unsigned long long)c->coverage.would_open);
	if (c->options.sampled)
		text = arena_printf(arena, "%s, in a sample of %zu objects", text,
		    c->n_targets + c->circuits.n);
	return !c->timed_out ?
	    text :
	    arena_printf(arena, "%s; the time limit allowed only %llu min of history", text,
		(unsigned long long)c->seconds / 60);
}

static void
add_totals(const struct backtest *c, struct arena *arena, struct row_rollout_comparison *compared)
{
	struct backtest_stats baseline = { 0 }, candidate = { 0 };

	for (size_t i = 0; i < c->n_targets; i++) {
#define X(name, description) \
	baseline.name += c->targets[i].baseline.stats.name; \
	candidate.name += c->targets[i].candidate.stats.name;
		BACKTEST_STATS(X)
#undef X
	}
	compared->replay = wire_object(arena,
	    (struct wire_field[]){
#define X(name, description) { #name, pair_value(arena, baseline.name, candidate.name) },
		BACKTEST_STATS(X)
#undef X
		    { "circuits_opened",
			pair_value(arena, (double)c->coverage.baseline_opens,
			    (double)c->coverage.would_open) },
		{ 0 } });
	compared->summary = value_string_c(summary_text(c, baseline.replica_hours,
	    candidate.replica_hours, arena));
}

/* With too few ticks for the rules, any failure of the candidate counts. Without
 * failures, it may have been the baseline that used up the time. */
static const char *
find_failure(const struct backtest *c, struct row_rollout *rollout, struct arena *arena)
{
	struct row_rollout_comparison *sums = &rollout->comparison;
	const char *reason, *finding;
	enum row_verdict verdict = comparison_report(c->comparison, &c->options.rules, arena, sums,
	    &finding);

	if (sums->ticks != 0)
		add_totals(c, arena, sums);
	reason = policy_check_rollout(c->baseline, rollout, c->options.to_s * NS_PER_S, arena);
	if (reason != NULL || rollout->approved_by.len != 0)
		return reason;
	if (sums->ticks >= ROLLOUT_TICKS_MIN)
		return verdict == ROW_VERDICT_FAILED ? finding : NULL;
	return sums->failed == 0 ?
	    NULL :
	    arena_printf(arena,
		"it fails for %llu of %llu evaluations in which the active version succeeds",
		(unsigned long long)sums->failed,
		(unsigned long long)(sums->targets + sums->circuits));
}

void
backtest_judge(const struct backtest *c, const struct row_rollout *rollout, struct arena *arena,
    struct backtest_verdict *ret)
{
	struct row_rollout judged = *rollout;

	judged.comparison = (struct row_rollout_comparison){ .seconds = c->seconds };
	ret->verdict = ROW_VERDICT_FAILED;
	ret->reason = find_failure(c, &judged, arena);
	ret->comparison = judged.comparison;
	if (ret->reason != NULL)
		return;
	if (ret->comparison.ticks >= ROLLOUT_TICKS_MIN && c->has_metrics) {
		ret->verdict = ROW_VERDICT_PASSED;
		return;
	}
	ret->verdict = ROW_VERDICT_INCONCLUSIVE;
	ret->reason = c->timed_out ? "the replay reached its time limit" :
				     "too few metrics are recorded";
	ret->comparison.summary = value_string_c(ret->reason);
}
