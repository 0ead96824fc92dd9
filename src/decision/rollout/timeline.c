/* A time series that is downsampled as it grows. */
#include "decision/rollout/timeline.h"

#include "api/wire/wire.h"

/* The period lengths. Each is a multiple of the previous one. */
static const uint64_t lengths_s[] = { 60, 300, 1800, 3600 };

/* A period is stored as an array of these fields. */
#define AT(field) offsetof(struct timeline_period, field)
static const size_t columns[] = { AT(from_s), AT(to_s), AT(ticks), AT(targets), AT(differ),
	AT(current), AT(candidate) };
#undef AT

static uint64_t *
column(struct timeline_period *period, size_t i)
{
	return (uint64_t *)(void *)((char *)period + columns[i]);
}

/* Adds sums to the last period, or starts a new one of `length_s`. After a
 * backward clock step they go to the last period. */
static void
period_add(struct rollout_timeline *log, struct timeline_period sums, uint64_t length_s)
{
	struct timeline_period *last = &log->periods[MAX(log->n, (size_t)1) - 1];

	if (log->n == 0 || sums.from_s >= last->to_s) {
		sums.from_s -= sums.from_s % length_s;
		sums.to_s = sums.from_s + length_s;
		log->periods[log->n++] = sums;
		return;
	}
	last->ticks += sums.ticks;
	last->targets += sums.targets;
	last->differ += sums.differ;
	last->current += sums.current;
	last->candidate += sums.candidate;
}

/* Merges or drops periods until the tick fits. Returns the resulting period length. */
static uint64_t
downsample(struct rollout_timeline *log, uint64_t tick_s)
{
	size_t i = 0;

	while (log->n != 0 && i + 1 < ARRAY_LEN(lengths_s) &&
	    lengths_s[i] < log->periods[0].to_s - log->periods[0].from_s)
		i++;
	while (log->n == TIMELINE_PERIODS_MAX && tick_s >= log->periods[log->n - 1].to_s) {
		size_t from = i + 1 == ARRAY_LEN(lengths_s);

		i += from == 0;
		log->n = 0;
		for (size_t k = from; k < TIMELINE_PERIODS_MAX; k++)
			period_add(log, log->periods[k], lengths_s[i]);
	}
	return lengths_s[i];
}

struct value
rollout_timeline_value(struct rollout_timeline *log, struct arena *arena)
{
	struct value *rows = arena_array(arena, log->n, sizeof(*rows));

	for (size_t i = 0; i < log->n; i++) {
		struct value *row = arena_array(arena, ARRAY_LEN(columns), sizeof(*row));

		for (size_t k = 0; k < ARRAY_LEN(columns); k++)
			row[k] = wire_u64(arena, *column(&log->periods[i], k));
		rows[i] = value_array(row, ARRAY_LEN(columns));
	}
	return value_array(rows, log->n);
}

static bool
period_read(struct value row, struct timeline_period *ret)
{
	bool valid = row.tag == VALUE_ARRAY && row.len >= ARRAY_LEN(columns);

	for (size_t k = 0; valid && k < ARRAY_LEN(columns); k++) {
		int64_t n = -1;

		valid = value_is_number(row.items[k]) && value_to_int64(row.items[k], &n) && n >= 0;
		*column(ret, k) = (uint64_t)n;
	}
	return valid;
}

void
rollout_timeline_add(struct rollout_timeline *log, struct timeline_period tick)
{
	period_add(log, tick, downsample(log, tick.from_s));
}

void
rollout_timeline_load(struct rollout_timeline *log, struct value periods)
{
	log->n = 0;
	for (uint32_t i = 0;
	    periods.tag == VALUE_ARRAY && i < periods.len && log->n < TIMELINE_PERIODS_MAX; i++)
		if (period_read(periods.items[i], &log->periods[log->n]))
			log->n++;
}
