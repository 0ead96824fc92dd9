/* Translates KEDA's cron trigger to rows of the `schedule` setting. Weekly cron expressions
 * are evaluated for every minute of a week, and the active runs become rows. Two that each fire
 * once a year become one row with dates. */
#include <stdlib.h>
#include <strings.h>

#include "base/ascii.h"
#include "cli/kubernetes/translation.h"
#include "decision/pipeline/pipeline.h"

enum {
	DAY_MINUTES = 24 * 60,
	WEEK_DAYS = 7,
	WEEK_MINUTES = WEEK_DAYS * DAY_MINUTES,
};

static const char *const day_names[] = { "sun", "mon", "tue", "wed", "thu", "fri", "sat" };
static const char *const month_names[] = { "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug",
	"sep", "oct", "nov", "dec" };

/* Cron expressions */

enum cron_field { MINUTE, HOUR, DAY, MONTH, WEEKDAY, CRON_FIELDS };

static const struct {
	unsigned first, last;
	const char *const *names; /* from `first` to `last`, or NULL */
} ranges[CRON_FIELDS] = { { 0, 59, NULL }, { 0, 23, NULL }, { 1, 31, NULL }, { 1, 12, month_names },
	{ 0, 6, day_names } };

struct cron {
	uint64_t allowed[CRON_FIELDS]; /* bit sets */
	bool is_any[CRON_FIELDS]; /* The field is a single wildcard. */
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

	for (unsigned i = ranges[field].first;
	    ranges[field].names != NULL && i <= ranges[field].last; i++)
		if (strncasecmp(*p, ranges[field].names[i - ranges[field].first], 3) == 0) {
			*p += 3;
			*ret = i;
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
	if (step == 0 || first < ranges[field].first || first > last ||
	    last > ranges[field].last + (field == WEEKDAY))
		return false;
	for (unsigned i = first; i <= last; i += step)
		*allowed |= UINT64_C(1) << (field == WEEKDAY ? i % WEEK_DAYS : i);
	return true;
}

/* Returns false unless the expression is valid. */
static bool
cron_parse(const char *p, struct cron *cron)
{
	for (enum cron_field field = MINUTE; field < CRON_FIELDS; field++) {
		p += strspn(p, " \t");
		cron->is_any[field] = (*p == '*' || *p == '?') && strcspn(p, " \t\n") == 1;
		do {
			if (!item_parse(&p, field, &cron->allowed[field]))
				return false;
		} while (skip(&p, ','));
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
		source_reject(field, "expected a cron expression with five fields");
	return cron;
}

static bool
cron_is_weekly(const struct cron *cron)
{
	return cron->is_any[DAY] && cron->is_any[MONTH];
}

/* Returns "MM-DD HH:MM" if the expression fires exactly once in every year, or NULL. */
static const char *
cron_yearly_time(struct arena *arena, const struct cron *cron)
{
	unsigned n[WEEKDAY] = { 0 };

	for (enum cron_field field = MINUTE; field < WEEKDAY; field++) {
		while ((cron->allowed[field] >> n[field] & 1) == 0)
			n[field]++;
		if (cron->allowed[field] != UINT64_C(1) << n[field])
			return NULL;
	}
	if (!cron->is_any[WEEKDAY] || !schedule_date_exists(0, n[MONTH], n[DAY]))
		return NULL;
	return arena_printf(arena, "%02u-%02u %02u:%02u", n[MONTH], n[DAY], n[HOUR], n[MINUTE]);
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
	} rows[SETTING_LIST_MAX + 1];
	size_t n; /* SETTING_LIST_MAX + 1 means too many */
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
	if (periods->n <= SETTING_LIST_MAX)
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

static bool
has_higher_weekly_trigger(struct source_field triggers, int64_t min)
{
	for (uint32_t i = 0; i < triggers.value.len; i++) {
		struct source_field metadata = source_get(source_at(triggers, i), "metadata");
		struct cron start = { 0 };

		if (cron_parse(source_peek(source_get(metadata, "start")), &start) &&
		    cron_is_weekly(&start) &&
		    strtoll(source_peek(source_get(metadata, "desiredReplicas")), NULL, 10) > min)
			return true;
	}
	return false;
}

void
keda_cron_translate(struct translation *t, struct source_field metadata,
    struct source_field triggers)
{
	size_t first_note = t->reader.notes.n;
	struct cron start = cron_read(source_get(metadata, "start"));
	struct cron end = cron_read(source_get(metadata, "end"));
	const char *zone = source_text(source_get(metadata, "timezone"), NULL), *from, *to;
	int64_t min = source_integer(source_get(metadata, "desiredReplicas"), SOURCE_REQUIRED,
	    SCALE_REPLICAS_MAX);
	struct periods periods = { 0 };

	if (translation_failed_since(t, first_note))
		return;
	from = cron_yearly_time(t->arena, &start);
	to = cron_yearly_time(t->arena, &end);
	if (cron_is_weekly(&start) && cron_is_weekly(&end))
		periods_find(&start, &end, &periods);
	else if (from == NULL || to == NULL || strcmp(from, to) == 0)
		source_reject(metadata,
		    "a period repeats every week, or once a year; list the dates in "
		    "settings.schedule");
	else if (has_higher_weekly_trigger(triggers, min))
		source_reject(metadata,
		    "a period with dates would suspend the higher weekly one, unlike in KEDA; "
		    "add it to settings.schedule if you want that");
	if (t->schedule.n + periods.n + (from != NULL) > SETTING_LIST_MAX)
		source_reject(metadata,
		    "a schedule has at most %d periods; express this one in a policy or query",
		    SETTING_LIST_MAX);
	if (translation_failed_since(t, first_note))
		return;
	for (size_t i = 0; i < periods.n; i++)
		avec_push(t->arena, &t->schedule, row_build(t->arena, &periods.rows[i], zone, min));
	if (from != NULL && to != NULL)
		avec_push(t->arena, &t->schedule,
		    OBJECT(t->arena, { "time_zone", value_string_c(zone) },
			{ "min", value_int(min) }, { "from", value_string_c(from) },
			{ "to", value_string_c(to) }));
}
