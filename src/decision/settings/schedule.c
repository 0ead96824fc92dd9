/* Finds the periods of a schedule that apply at a time.
 *
 * The start and the end of a period are converted to instants. Comparing the time of day instead
 * would interrupt or repeat a period when the clocks go back, and could skip it when they go
 * forward. */
#include "decision/settings/settings.h"

enum { DAY_S = 86400, WEEK_DAYS = 7, THURSDAY = 4 /* 1970-01-01 */ };

/* Returns the first instant at which the clocks of `tz` show `local_s` or later. */
static int64_t
first_instant(const struct tz *tz, int64_t local_s)
{
	int64_t old_s = local_s - tz_at(tz, local_s - DAY_S).seconds;
	int64_t new_s = local_s - tz_at(tz, local_s + DAY_S).seconds;

	if (old_s == new_s || old_s + tz_at(tz, old_s).seconds == local_s)
		return old_s;
	/* The offset has changed by then. If that skipped the time, bisection finds the change. */
	while (new_s < old_s) {
		int64_t middle_s = new_s + (old_s - new_s) / 2;

		if (middle_s + tz_at(tz, middle_s).seconds >= local_s)
			old_s = middle_s;
		else
			new_s = middle_s + 1;
	}
	return new_s;
}

/* Returns the occurrence of a period between two local times. */
static struct schedule_span
span_between(const struct tz *tz, int64_t from_s, int64_t to_s)
{
	struct schedule_span span = { first_instant(tz, from_s), first_instant(tz, to_s) };

	if (span.start_s == span.end_s) /* The clocks have skipped all of it. */
		span.end_s += to_s - from_s;
	return span;
}

bool
schedule_date_exists(unsigned year, unsigned month, unsigned day)
{
	enum { COMMON_YEAR = 2001 };

	return month >= 1 && month <= 12 &&
	    date_from_days(days_from_date(year != 0 ? year : COMMON_YEAR, month, day)).month ==
	    month;
}

int64_t
schedule_local_s(const struct schedule_time *time, int64_t year)
{
	return days_from_date(time->year != 0 ? time->year : year, time->month, time->day) * DAY_S +
	    time->minute * 60;
}

static struct schedule_span
span_of_year(const struct schedule_period *period, int64_t year)
{
	int64_t from_s = schedule_local_s(&period->from, year);
	int64_t to_s = schedule_local_s(&period->to, year);

	return span_between(period->tz, from_s,
	    to_s > from_s ? to_s : schedule_local_s(&period->to, year + 1));
}

static struct schedule_span
span_of_day(const struct schedule_period *period, int64_t day)
{
	int64_t from_s = day * DAY_S + period->from.minute * 60;
	int64_t to_s = day * DAY_S + period->to.minute * 60;

	if ((period->days >> ((day + THURSDAY) % WEEK_DAYS + WEEK_DAYS) % WEEK_DAYS & 1) == 0)
		return (struct schedule_span){ 0 };
	return span_between(period->tz, from_s, to_s > from_s ? to_s : to_s + DAY_S);
}

struct schedule_span
schedule_next_span(const struct schedule_period *period, int64_t at_s)
{
	int64_t today = (at_s + tz_at(period->tz, at_s).seconds) / DAY_S;

	/* An occurrence that began yesterday, or last year, may still last. */
	for (int i = -1; i <= (schedule_has_dates(period) ? 1 : WEEK_DAYS); i++) {
		struct schedule_span span = schedule_has_dates(period) ?
		    span_of_year(period, date_from_days(today).year + i) :
		    span_of_day(period, today + i);

		if (span.end_s > at_s)
			return span;
	}
	return (struct schedule_span){ INT64_MAX, INT64_MAX };
}

/* Finds the floor and the ceiling among the periods with dates, or among the weekly ones. */
static struct schedule_bounds
select_periods(const struct setting_schedule *schedule, int64_t at_s, bool with_dates)
{
	struct schedule_bounds b = { 0 };

	for (size_t i = 0; i < schedule->n; i++) {
		const struct schedule_period *period = &schedule->rows[i];

		if (schedule_has_dates(period) != with_dates ||
		    schedule_next_span(period, at_s).start_s > at_s)
			continue;
		if (b.floor == NULL || period->min > b.floor->min)
			b.floor = period;
		if (period->has_max && (b.ceiling == NULL || period->max > b.ceiling->max))
			b.ceiling = period;
	}
	return b;
}

struct schedule_bounds
schedule_bounds_at(const struct setting_schedule *schedule, int64_t at_s, uint32_t min,
    uint32_t max)
{
	struct schedule_bounds b = select_periods(schedule, at_s, true);

	if (b.floor == NULL)
		b = select_periods(schedule, at_s, false);
	b.max = b.usual_max = max;
	if (b.floor == NULL)
		return b;
	if (b.ceiling != NULL)
		b.max = MAX(b.ceiling->max, MAX(min, MIN(b.floor->min, max)));
	b.min = MIN(b.floor->min, b.max);
	return b;
}
