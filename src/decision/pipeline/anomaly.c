/* Anomaly detection: flags a target whose size is far from its baseline for
 * this hour, or from a candidate version's decision. The flags are
 * informational and never change a decision. */
#include "decision/pipeline/internal.h"

enum { HOUR_S = 3600 };

/* Returns the current hour with a per-target offset, so that baselines are not
 * all written at once. */
static int64_t
baseline_hour(const struct object *object)
{
	return (object_tick_s(object) +
		   (int64_t)(pipeline_seed(object->key, 0) % HOUR_S)) /
	    HOUR_S;
}

static const char *
describe_baseline(const struct targeting *d, const struct usual_band *band)
{
	struct arena *arena = d->object.arena;

	return band->low == band->high ?
	    arena_printf(arena, "about %u at this hour of the last %u days",
		band->low, band->days) :
	    arena_printf(arena,
		"about %u to %u at this hour of the last %u days", band->low,
		band->high, band->days);
}

/* Describes the candidate version's decision if it is far from `desired`;
 * otherwise returns NULL. */
static const char *
describe_divergence(const struct targeting *d, uint32_t desired, bool was_divergent)
{
	const struct pipeline_beside *shadow = d->object.tick->beside;
	struct usual_band candidate;

	if (shadow == NULL || !shadow->asked ||
	    shadow->aside.failure != PIPELINE_GOOD)
		return NULL;
	candidate.low = candidate.high = shadow->aside.desired;
	return !usual_is_far(&candidate, desired, d->settings.anomaly_threshold_percent,
		   was_divergent) ?
	    NULL :
	    arena_printf(d->object.arena, "version %llu would decide %u",
		(unsigned long long)shadow->active.version,
		shadow->aside.desired);
}

void
target_mark(struct targeting *d, uint32_t desired)
{
	const struct object *object = &d->object;
	struct str baseline = object->target->usual, updated;
	int64_t hour = baseline_hour(object);
	struct usual_band band = usual_at(baseline, hour);

	row_status_read(object->status, &d->before);
	/* An override is intentional, so it is not anomalous and does not enter
	 * the baseline. */
	if (object->hold != NULL)
		return;
	if (band.days >= d->settings.anomaly_min_days &&
	    usual_is_far(&band, desired, d->settings.anomaly_threshold_percent,
		d->before.unusual.len != 0))
		d->unusual = describe_baseline(d, &band);
	d->contested = describe_divergence(d, desired,
	    d->before.contested.len != 0);
	if (!object->tick->keeps_usual)
		return;
	updated = usual_add(object->arena, baseline, hour, desired);
	if (updated.p != baseline.p)
		d->usual = value_string(updated);
}
