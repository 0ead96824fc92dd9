/* Judges a backtest by the worst interval of each object, so that neither the other
 * objects nor the rest of the day can average harm away. */
#include "decision/backtest/internal.h"

#include "api/wire/wire.h"

enum {
	/* A shortage counts if it lasts for a quarter of the history, within these bounds. */
	SHORTAGE_MIN_S = 30,
	SHORTAGE_MAX_S = 180,
	EPISODE_MIN_S = 20,
	HEALTH_WINDOW_S = 30,
	HEALTHY_PERCENT = 2,
	FAILING_PERCENT = 40,
};

/* Comparing one tick */

void
backtest_compare_target(struct backtest *c, struct backtest_target *target,
    const struct pipeline_version_result *baseline,
    const struct pipeline_version_result *candidate)
{
	struct backtest_shortage *shortage = &target->shortage;
	/* Replicas that only wait for a scale-in are not needed. Nor are more than really
	 * ran: recorded latency does not fall when the model scales out. */
	uint64_t needed = MIN(MIN(baseline->desired, baseline->proposed), target->observed);
	uint64_t replicas = candidate->desired;

	pipeline_compare(&c->compared, baseline, candidate);
	target->baseline.proposed_sum += baseline->proposed;
	target->candidate.proposed_sum += candidate->proposed;
	if (baseline->failure != PIPELINE_OK || replicas + 1 >= needed ||
	    replicas * 100 >= needed * c->options.least_percent) {
		*shortage = (struct backtest_shortage){ .seconds = 0 };
		return;
	}
	if (shortage->seconds == 0)
		shortage->from_s = c->tick.tick_ns / NS_PER_S;
	shortage->seconds += c->options.period_s;
	if (baseline->desired - candidate->desired > shortage->baseline - shortage->candidate) {
		shortage->baseline = baseline->desired;
		shortage->candidate = candidate->desired;
	}
	if (shortage->seconds > target->longest_shortage.seconds)
		target->longest_shortage = *shortage;
}

/* Returns the time for which the candidate was clearly wrong. Opening a little earlier or
 * later than the baseline is not. */
static int64_t
harmful_s(const struct backtest_episode *episode)
{
	if (episode->baseline)
		return episode->candidate ? 0 : episode->failing_s;
	return episode->unhealthy ? 0 : episode->seconds;
}

static const struct backtest_episode *
worst_episode(const struct backtest_circuit *circuit)
{
	return harmful_s(&circuit->episode) > harmful_s(&circuit->worst) ? &circuit->episode :
	    &circuit->worst;
}

static void
extend_episode(const struct backtest *c, struct backtest_circuit *circuit)
{
	struct backtest_episode *episode = &circuit->episode;
	int64_t tick_s = c->tick.tick_ns / NS_PER_S;
	struct metric_sums sums = { 0 };
	uint64_t bad;

	IGNORE_RESULT(window_store_sums(c->windows, circuit->key, HEALTH_WINDOW_S, tick_s, &sums));
	bad = MAX(sums.errors, sums.slow);
	/* Later failures do not justify an opening that came long before them. */
	if (!episode->baseline && episode->seconds >= SHORTAGE_MAX_S)
		circuit->worst = *worst_episode(circuit);
	if (episode->seconds == 0)
		episode->from_s = tick_s;
	episode->seconds += c->options.period_s;
	episode->baseline |= circuit->baseline_open;
	episode->candidate |= circuit->candidate_open;
	episode->unhealthy |= (bad + sums.rejected) * 100 > sums.requests * HEALTHY_PERCENT;
	if (bad * 100 > sums.requests * FAILING_PERCENT)
		episode->failing_s += c->options.period_s;
}

void
backtest_compare_circuit(struct backtest *c, struct backtest_circuit *circuit,
    const struct pipeline_result *baseline, const struct pipeline_result *candidate)
{
	bool baseline_open = baseline->state != ROW_CLOSED;
	bool candidate_open = candidate->state != ROW_CLOSED;

	pipeline_compare_circuit(&c->compared, baseline, candidate);
	c->compared.kept_closed += baseline_open && !candidate_open;
	c->coverage.baseline_opens += baseline_open && !circuit->baseline_open;
	c->coverage.would_open += candidate_open && !circuit->candidate_open;
	circuit->baseline_open = baseline_open;
	circuit->candidate_open = candidate_open;
	circuit->differed |= baseline_open != candidate_open;
	if (baseline_open || candidate_open) {
		extend_episode(c, circuit);
	} else {
		circuit->worst = *worst_episode(circuit);
		circuit->episode = (struct backtest_episode){ .seconds = 0 };
	}
}

/* The comparison */

static uint64_t
distance(const struct backtest_target *target)
{
	return MAX(target->baseline.proposed_sum, target->candidate.proposed_sum) -
	    MIN(target->baseline.proposed_sum, target->candidate.proposed_sum);
}

static struct value
examples_value(const struct backtest *c, struct arena *arena)
{
	const struct backtest_target *worst[ROLLOUT_EXAMPLES_MAX];
	struct value *rows = arena_array(arena, ROLLOUT_EXAMPLES_MAX,
	    sizeof(*rows));
	uint64_t ticks = c->compared.ticks;
	size_t n = 0;

	for (size_t i = 0; i < c->n_targets; i++) {
		const struct backtest_target *target = &c->targets[i];
		size_t at = n;

		while (at > 0 && distance(worst[at - 1]) < distance(target))
			at--;
		if (at == ROLLOUT_EXAMPLES_MAX || distance(target) < ticks)
			continue; /* The average difference is below one replica. */
		n = MIN(n + 1, (size_t)ROLLOUT_EXAMPLES_MAX);
		memmove(&worst[at + 1], &worst[at],
		    (n - at - 1) * sizeof(worst[0]));
		worst[at] = target;
	}
	for (size_t i = 0; i < n; i++)
		rows[i] = pipeline_example(arena, worst[i]->key,
		    value_int((int64_t)(worst[i]->baseline.proposed_sum / ticks)),
		    value_int((int64_t)(worst[i]->candidate.proposed_sum / ticks)));
	return n == 0 ? VALUE_UNDEF : value_array(rows, n);
}

static struct value
pair_value(struct arena *arena, double baseline, double candidate)
{
	return wire_object(arena, (struct wire_field[]){ { "now", metric_round(arena, baseline) },
	    { "then", metric_round(arena, candidate) }, { NULL, VALUE_UNDEF } });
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
	return !c->timed_out ? text : arena_printf(arena,
	    "%s; the time limit allowed only %llu min of history", text,
	    (unsigned long long)c->compared.seconds / 60);
}

struct row_rollout_comparison
backtest_comparison(const struct backtest *c, struct arena *arena)
{
	struct row_rollout_comparison compared = c->compared;
	struct backtest_stats baseline = { 0 }, candidate = { 0 };

	if (compared.ticks == 0)
		return compared;
	for (size_t i = 0; i < c->n_targets; i++) {
#define X(name, description) \
		baseline.name += c->targets[i].baseline.stats.name; \
		candidate.name += c->targets[i].candidate.stats.name;
		BACKTEST_STATS(X)
#undef X
		compared.changed += c->targets[i].n_divergences != 0;
	}
	for (size_t i = 0; i < c->circuits.n; i++)
		compared.changed += c->circuits.items[i].differed;
	compared.objects = c->n_targets + c->circuits.n;
	compared.examples = examples_value(c, arena);
	compared.replay = wire_object(arena, (struct wire_field[]){
#define X(name, description) { #name, pair_value(arena, baseline.name, candidate.name) },
	    BACKTEST_STATS(X)
#undef X
	    { "circuits_opened", pair_value(arena, (double)c->coverage.baseline_opens,
		(double)c->coverage.would_open) }, { NULL, VALUE_UNDEF } });
	compared.summary = value_string_c(summary_text(c, baseline.replica_hours,
	    candidate.replica_hours, arena));
	return compared;
}

/* The verdict */

static const char *
finding_text(struct arena *arena, struct str key, const char *what, int64_t from_s,
    int64_t seconds)
{
	return arena_printf(arena, "%s: %s for %lld %s from %02d:%02d UTC",
	    strrchr(arena_printf(arena, "/" STR_FMT, STR_ARG(key)), '/') + 1, what,
	    (long long)(seconds < 120 ? seconds : seconds / 60), seconds < 120 ? "s" : "min",
	    (int)(from_s / 3600 % 24), (int)(from_s / 60 % 60));
}

/* Too many replicas cost money rather than availability, so only their average counts. */
static const char *
check_target(const struct backtest *c, const struct backtest_target *target,
    uint64_t most_percent, struct arena *arena)
{
	const struct backtest_shortage *shortage = &target->longest_shortage;
	int64_t seconds = (int64_t)c->compared.seconds;
	double baseline = target->baseline.stats.replica_hours * 3600 / (double)seconds;
	double candidate = target->candidate.stats.replica_hours * 3600 / (double)seconds;

	if (shortage->seconds >= SHORTAGE_MAX_S ||
	    (shortage->seconds >= SHORTAGE_MIN_S && shortage->seconds >= seconds / 4))
		return finding_text(arena, target->key, arena_printf(arena, "%u -> %u replicas",
		    shortage->baseline, shortage->candidate), shortage->from_s, shortage->seconds);
	if (candidate > baseline + 1 && candidate * 100 > baseline * (double)most_percent)
		return finding_text(arena, target->key, arena_printf(arena,
		    "%.0f -> %.0f replicas on average", baseline, candidate),
		    c->coverage.from_s, seconds);
	return NULL;
}

static const char *
check_circuit(const struct backtest_circuit *circuit, struct arena *arena)
{
	const struct backtest_episode *episode = worst_episode(circuit);

	if (harmful_s(episode) < EPISODE_MIN_S)
		return NULL;
	return finding_text(arena, circuit->key, episode->baseline ?
	    "would stay closed while calls failed" : "would open while calls were healthy",
	    episode->from_s, episode->seconds);
}

/* Describes the first object that is beyond the limits, or returns NULL. */
static const char *
check_objects(const struct backtest *c, const struct row_rollout_rules *rules,
    struct arena *arena)
{
	const char *first = NULL;
	size_t n = 0;

	for (size_t i = 0; i < c->n_targets + c->circuits.n; i++) {
		const char *text = i < c->n_targets ?
		    check_target(c, &c->targets[i], rules->most_percent, arena) :
		    check_circuit(&c->circuits.items[i - c->n_targets], arena);

		if (text != NULL && n++ == 0)
			first = text;
	}
	return n < 2 ? first :
	    arena_printf(arena, "%s; %zu objects are beyond the limits", first, n);
}

/* With too few ticks for the rules, any failure of the candidate counts. Without
 * failures, it may have been the baseline that used up the time. */
static const char *
find_failure(const struct backtest *c, const struct row_rollout *rollout, struct arena *arena)
{
	const struct row_rollout_comparison *sums = &rollout->comparison;
	const char *reason = pipeline_check_rollout(c->baseline, rollout,
	    c->options.to_s * NS_PER_S, arena);

	if (reason != NULL || rollout->approved_by.len != 0)
		return reason;
	if (sums->ticks >= ROLLOUT_TICKS_MIN)
		return check_objects(c, &rollout->rules, arena);
	return sums->failed == 0 ? NULL : arena_printf(arena,
	    "it fails for %llu of %llu evaluations in which the active version succeeds",
	    (unsigned long long)sums->failed, (unsigned long long)(sums->targets + sums->circuits));
}

void
backtest_judge(const struct backtest *c, const struct row_rollout *rollout,
    struct arena *arena, struct backtest_verdict *ret)
{
	struct row_rollout judged = *rollout;

	judged.comparison = backtest_comparison(c, arena);
	judged.comparison.first = rollout->comparison.first;
	*ret = (struct backtest_verdict){ .verdict = ROW_VERDICT_FAILED,
		.reason = find_failure(c, &judged, arena), .comparison = judged.comparison };
	if (ret->reason != NULL)
		return;
	if (c->compared.ticks >= ROLLOUT_TICKS_MIN && c->has_metrics) {
		ret->verdict = ROW_VERDICT_PASSED;
		return;
	}
	ret->verdict = ROW_VERDICT_INCONCLUSIVE;
	ret->reason = c->timed_out ? "the replay reached its time limit" :
	    "too few metrics are recorded";
	ret->comparison.summary = value_string_c(ret->reason);
}
