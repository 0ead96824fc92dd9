/* Translates KEDA's cron trigger to rows of the `schedule` setting. Both cron expressions
 * are evaluated for every minute of a week, and the active runs become rows. */
#include <strings.h>

#include "base/ascii.h"
#include "cli/kubernetes/translation.h"

enum {
	DAY_MINUTES = 24 * 60,
	WEEK_DAYS = 7,
	WEEK_MINUTES = WEEK_DAYS * DAY_MINUTES,
	ROWS_MAX = 32, /* of the setting */
};

static const char *const day_names[] = { "sun", "mon", "tue", "wed", "thu", "fri", "sat" };

/* Cron expressions */

enum cron_field { MINUTE, HOUR, DAY, MONTH, WEEKDAY, CRON_FIELDS };

static const struct {
	unsigned first, last;
} ranges[CRON_FIELDS] = { { 0, 59 }, { 0, 23 }, { 1, 31 }, { 1, 12 }, { 0, 6 } };

struct cron {
	uint64_t allowed[CRON_FIELDS]; /* bit sets */
};

static bool
skip(const char **p, char c)
{
	if (**p != c)
		return false;
	(*p)++;
	return true;
}

static bool
number_parse(const char **p, enum cron_field field, unsigned *ret)
{
	unsigned n = 0, digits = 0;

	for (unsigned day = 0; field == WEEKDAY && day < WEEK_DAYS; day++)
		if (strncasecmp(*p, day_names[day], 3) == 0) {
			*p += 3;
			*ret = day;
			return true;
		}
	for (; digits < 2 && ascii_is_digit(**p); digits++)
		n = n * 10 + (unsigned)(*(*p)++ - '0');
	*ret = n;
	return digits != 0;
}

/* Parses one item of a list: a wildcard, N or N-M, with an optional /STEP. */
static bool
item_parse(const char **p, enum cron_field field, uint64_t *allowed)
{
	unsigned first = ranges[field].first, last = ranges[field].last, step = 1;

	if (!skip(p, '*') && !skip(p, '?')) {
		if (!number_parse(p, field, &first))
			return false;
		if (**p != '/')
			last = first;
		if (skip(p, '-') && !number_parse(p, field, &last))
			return false;
	}
	if (skip(p, '/') && !number_parse(p, MINUTE, &step))
		return false;
	/* Sunday is also 7. */
	if (step == 0 || first > last || last > ranges[field].last + (field == WEEKDAY))
		return false;
	for (unsigned i = first; i <= last; i += step)
		*allowed |= UINT64_C(1) << (field == WEEKDAY ? i % WEEK_DAYS : i);
	return true;
}

/* Returns false unless the expression is valid and repeats every week. */
static bool
cron_parse(const char *p, struct cron *cron)
{
	for (enum cron_field field = MINUTE; field < CRON_FIELDS; field++) {
		p += strspn(p, " \t");
		if (field == DAY || field == MONTH) {
			if (!skip(&p, '*') && !skip(&p, '?'))
				return false;
		} else {
			do {
				if (!item_parse(&p, field, &cron->allowed[field]))
					return false;
			} while (skip(&p, ','));
		}
		if (*p != '\0' && !ascii_is_space(*p))
			return false;
	}
	return p[strspn(p, " \t\n")] == '\0';
}

static struct cron
cron_read(struct source_field field)
{
	struct cron cron = { 0 };

	if (!cron_parse(source_text(field, ""), &cron))
		source_reject(field,
		    "expected a cron expression with * as day of month and month, because "
		    "schedules repeat weekly; express dates in a policy or query");
	return cron;
}

static bool
cron_fires(const struct cron *cron, unsigned minute)
{
	return (cron->allowed[MINUTE] >> minute % 60 & cron->allowed[HOUR] >> minute / 60 % 24 &
		   cron->allowed[WEEKDAY] >> minute / DAY_MINUTES % WEEK_DAYS & 1) != 0;
}

/* Schedule rows */

struct periods {
	struct period {
		unsigned from, to; /* minutes of the day */
		unsigned days; /* bit set */
	} rows[ROWS_MAX + 1];
	size_t n; /* ROWS_MAX + 1 means too many */
};

/* Adds the minutes of the week from `begin` up to `end`, which span at most a day. */
static void
period_add(struct periods *periods, unsigned begin, unsigned end)
{
	struct period period = { begin % DAY_MINUTES, (end - 1) % DAY_MINUTES + 1,
		1u << begin / DAY_MINUTES % WEEK_DAYS };

	for (size_t i = 0; i < periods->n; i++)
		if (periods->rows[i].from == period.from && periods->rows[i].to == period.to) {
			periods->rows[i].days |= period.days;
			return;
		}
	if (periods->n <= ROWS_MAX)
		periods->rows[periods->n++] = period;
}

/* As in KEDA, a trigger is active unless its next start is before its next end. */
static void
periods_find(const struct cron *start, const struct cron *end, struct periods *periods)
{
	bool active[WEEK_MINUTES], state = false;
	unsigned first = 0;

	/* The first of two passes backward through the week finds the state at its end. */
	for (unsigned m = 2 * WEEK_MINUTES; m-- > 0;) {
		active[m % WEEK_MINUTES] = state;
		state = cron_fires(end, m) || (state && !cron_fires(start, m));
	}
	/* Start at a boundary, so that a run across the end of the week stays whole. */
	while (first < WEEK_MINUTES && active[WEEK_MINUTES - 1] && active[first])
		first++;
	for (unsigned m = first; m < first + WEEK_MINUTES; m++) {
		unsigned begin = m;

		while (m < first + WEEK_MINUTES && active[m % WEEK_MINUTES])
			m++;
		while (m - begin >= DAY_MINUTES) {
			unsigned midnight = (begin / DAY_MINUTES + 1) * DAY_MINUTES;

			period_add(periods, begin, midnight);
			begin = midnight;
		}
		if (m != begin)
			period_add(periods, begin, m);
	}
}

static struct value
time_of_day(struct arena *arena, unsigned minute)
{
	return value_string_c(arena_printf(arena, "%02u:%02u", minute / 60, minute % 60));
}

static struct value
row_build(struct arena *arena, const struct period *period, const char *zone, int64_t min)
{
	struct value *days = arena_array(arena, WEEK_DAYS, sizeof(*days));
	size_t n = 0;

	for (unsigned day = 1; day <= WEEK_DAYS; day++)
		if ((period->days >> day % WEEK_DAYS & 1) != 0)
			days[n++] = value_string_c(day_names[day % WEEK_DAYS]);
	return OBJECT(arena, { "time_zone", value_string_c(zone) }, { "min", value_int(min) },
	    { "days", n == WEEK_DAYS ? VALUE_UNDEF : value_array(days, n) },
	    { "from", time_of_day(arena, period->from) }, { "to", time_of_day(arena, period->to) });
}

void
keda_cron_translate(struct translation *t, struct source_field metadata)
{
	size_t first_note = t->reader.notes.n;
	struct cron start = cron_read(source_get(metadata, "start"));
	struct cron end = cron_read(source_get(metadata, "end"));
	const char *zone = source_text(source_get(metadata, "timezone"), NULL);
	int64_t min = source_integer(source_get(metadata, "desiredReplicas"), SOURCE_REQUIRED,
	    SCALE_REPLICAS_MAX);
	struct periods periods = { 0 };

	if (translation_failed_since(t, first_note))
		return;
	periods_find(&start, &end, &periods);
	if (t->schedule.n + periods.n > ROWS_MAX) {
		source_reject(metadata,
		    "a schedule has at most %d periods; express this one in a policy or query",
		    ROWS_MAX);
		return;
	}
	for (size_t i = 0; i < periods.n; i++)
		avec_push(t->arena, &t->schedule, row_build(t->arena, &periods.rows[i], zone, min));
}
