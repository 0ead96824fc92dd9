/* Anomaly detection: flags a target whose size is far from its baseline for
 * this hour, or from a candidate version's decision. The flags are
 * informational and never change a decision. */
#include "decision/target/internal.h"

enum { HOUR_S = 3600 };

/* Returns the current hour with a per-target offset, so that baselines are not
 * all written at once. */
static int64_t
baseline_hour(const struct object *object)
{
	return (object_tick_s(object) + (int64_t)(policy_seed(object->key, 0) % HOUR_S)) / HOUR_S;
}

static const char *
describe_baseline(const struct target_ctx *d, const struct baseline_band *band)
{
	struct arena *arena = d->object.arena;

	return band->low == band->high ?
	    arena_printf(arena, "about %u at this hour of the last %u days", band->low,
		band->days) :
	    arena_printf(arena, "about %u to %u at this hour of the last %u days", band->low,
		band->high, band->days);
}

/* Describes the candidate version's decision if it is far from `desired`;
 * otherwise returns NULL. */
static const char *
describe_divergence(const struct target_ctx *d, uint32_t desired, bool was_divergent)
{
	const struct pipeline_shadow *shadow = d->object.tick->shadow;
	struct baseline_band candidate;

	if (shadow == NULL || !shadow->evaluated || shadow->candidate_result.failure != TICK_OK)
		return NULL;
	candidate.low = candidate.high = shadow->candidate_result.desired;
	return !baseline_is_anomalous(&candidate, desired, d->settings.anomaly_threshold_percent,
		   was_divergent) ?
	    NULL :
	    arena_printf(d->object.arena, "version %llu would decide %u",
		(unsigned long long)shadow->active.version, shadow->candidate_result.desired);
}

/* Returns true if a rule has asked for this size, whatever the load. */
static bool
is_stated_size(const struct target_ctx *d)
{
	const struct rule_match *winner = rule_results_winner(&d->rules);

	return winner != NULL && winner != d->need.rule;
}

void
target_detect_anomaly(struct target_ctx *d, uint32_t desired)
{
	const struct object *object = &d->object;
	struct str baseline = object->target->baseline, updated;
	int64_t hour = baseline_hour(object);
	struct baseline_band band = baseline_at(baseline, hour);

	/* An override is intentional, so it is not anomalous and does not enter
	 * the baseline. */
	if (object->override != NULL)
		return;
	if (band.days >= BASELINE_MIN_DAYS && !is_stated_size(d) &&
	    baseline_is_anomalous(&band, desired, d->settings.anomaly_threshold_percent,
		d->before.anomaly.len != 0))
		d->anomaly = describe_baseline(d, &band);
	d->candidate_divergence = describe_divergence(d, desired,
	    d->before.candidate_divergence.len != 0);
	if (!object->tick->store_baselines)
		return;
	updated = baseline_add(object->arena, baseline, hour, desired);
	if (updated.p != baseline.p)
		d->baseline = value_string(updated);
}
