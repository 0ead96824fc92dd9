/* Marks of a target that is far from what it had at this hour of the last days, or from
 * what another version would do with it. People look at these; the decision stays. */
#include "decision/pipeline/internal.h"

enum { HOUR_S = 3600 };

/* Hours of each target begin at another time, so that not all are written at once. */
static int64_t
hour_of(const struct object *object)
{
	return (object_tick_s(object) +
		   (int64_t)(pipeline_seed(object->key, 0) % HOUR_S)) /
	    HOUR_S;
}

static const char *
had(const struct targeting *d, const struct usual_band *band)
{
	struct arena *arena = d->object.arena;

	return band->low == band->high ?
	    arena_printf(arena, "about %u at this hour of the last %u days",
		band->low, band->days) :
	    arena_printf(arena,
		"about %u to %u at this hour of the last %u days", band->low,
		band->high, band->days);
}

/* What the other version would have, if that is quite another number. */
static const char *
contested(const struct targeting *d, uint32_t desired, bool was)
{
	const struct pipeline_beside *beside = d->object.tick->beside;
	struct usual_band said;

	if (beside == NULL || !beside->asked ||
	    beside->aside.failure != PIPELINE_GOOD)
		return NULL;
	said.low = said.high = beside->aside.desired;
	return !usual_is_far(&said, desired, d->settings.unusual_percent, was) ?
	    NULL :
	    arena_printf(d->object.arena, "version %llu would have %u",
		(unsigned long long)beside->active.version,
		beside->aside.desired);
}

void
target_mark(struct targeting *d, uint32_t desired)
{
	const struct object *object = &d->object;
	struct str usual = object->target->usual, now;
	int64_t hour = hour_of(object);
	struct usual_band band = usual_at(usual, hour);

	row_status_read(object->status, &d->before);
	/* What an operator holds is meant so, and says nothing of other days. */
	if (object->hold != NULL)
		return;
	if (band.days >= d->settings.unusual_days &&
	    usual_is_far(&band, desired, d->settings.unusual_percent,
		d->before.unusual.len != 0))
		d->unusual = had(d, &band);
	d->contested = contested(d, desired, d->before.contested.len != 0);
	if (!object->tick->keeps_usual)
		return;
	now = usual_add(object->arena, usual, hour, desired);
	if (now.p != usual.p)
		d->usual = value_string(now);
}
