/* Tests when the periods of a schedule apply, and how they combine. */
#include <stdio.h>

#include "decision/settings/settings.h"
#include "unit/harness.h"

enum { DAY_S = 86400 };

#define PERIOD(zone, from, to, more) \
	"{\"time_zone\": \"" zone "\", \"from\": \"" from "\", \"to\": \"" to "\", " more "}"
#define MIN_7 "\"min\": 7"
#define ON(day) MIN_7 ", \"days\": [\"" day "\"]"
#define BERLIN "Europe/Berlin"

/* Returns the layer that owns the schedule. */
static struct setting_layer *
schedule_parse(const char *periods, struct setting_schedule *ret)
{
	struct arena *arena = arena_new();
	struct scale_settings settings;
	struct setting_layer *layer = NULL;
	struct diag diag = { 0 };
	struct value v;

	if (value_from_json(arena, str_from_c(arena_printf(arena, "{\"schedule\": [%s]}", periods)),
		NULL, &v, &diag) != OK ||
	    setting_layer_new(ROW_TARGET, v, &layer, &diag) != OK)
		fail_msg("%s: %s", periods, diag.text);
	scale_settings_init(&settings);
	scale_settings_apply(&settings, layer);
	*ret = settings.schedule;
	arena_free(arena);
	return layer;
}

/* Parses "YYYY-MM-DDTHH:MM" in UTC. */
static int64_t
utc_s(const char *time)
{
	char text[RFC3339_MAX];
	int64_t ns = 0;

	snprintf(text, sizeof(text), "%s:00Z", time);
	assert_true(clock_parse_rfc3339(str_from_c(text), &ns));
	return ns / NS_PER_S;
}

static const struct {
	const char *period, *start, *end; /* One occurrence, in UTC. */
} occurrences[] = {
	/* 2025-03-14 is a Friday. Berlin is UTC+1, or UTC+2 in summer. */
	{ PERIOD("UTC", "08:00", "18:00", ON("fri")), "2025-03-14T08:00", "2025-03-14T18:00" },
	{ PERIOD(BERLIN, "08:00", "18:00", ON("fri")), "2025-03-14T07:00", "2025-03-14T17:00" },
	{ PERIOD(BERLIN, "08:00", "18:00", ON("mon")), "2025-07-14T06:00", "2025-07-14T16:00" },
	{ PERIOD("UTC", "22:00", "06:00", ON("fri")), "2025-03-14T22:00", "2025-03-15T06:00" },
	{ PERIOD("UTC", "00:00", "24:00", ON("fri")), "2025-03-14T00:00", "2025-03-15T00:00" },
	/* On 2025-10-26 at 01:00 UTC, Berlin's clocks go from 03:00 back to 02:00. */
	{ PERIOD(BERLIN, "02:30", "06:00", MIN_7), "2025-10-26T00:30", "2025-10-26T05:00" },
	{ PERIOD(BERLIN, "22:00", "02:30", MIN_7), "2025-10-25T20:00", "2025-10-26T00:30" },
	{ PERIOD(BERLIN, "02:15", "02:45", MIN_7), "2025-10-26T00:15", "2025-10-26T00:45" },
	{ PERIOD(BERLIN, "02:00", "03:00", MIN_7), "2025-10-26T00:00", "2025-10-26T02:00" },
	{ PERIOD(BERLIN, "2025-10-26 02:30", "2025-10-26", MIN_7), "2025-10-26T00:30",
	    "2025-10-26T23:00" },
	/* On 2025-03-30 at 01:00 UTC, they go from 02:00 to 03:00. */
	{ PERIOD(BERLIN, "02:30", "06:00", MIN_7), "2025-03-30T01:00", "2025-03-30T04:00" },
	{ PERIOD(BERLIN, "22:00", "02:30", MIN_7), "2025-03-29T21:00", "2025-03-30T01:00" },
	{ PERIOD(BERLIN, "02:15", "02:45", MIN_7), "2025-03-30T01:00", "2025-03-30T01:30" },
	{ PERIOD(BERLIN, "02:00", "03:00", MIN_7), "2025-03-30T01:00", "2025-03-30T02:00" },
	/* Lord Howe Island shifts by half an hour, and Santiago at midnight. */
	{ PERIOD("Australia/Lord_Howe", "01:45", "03:00", MIN_7), "2025-04-05T14:45",
	    "2025-04-05T16:30" },
	{ PERIOD("Australia/Lord_Howe", "02:10", "03:00", MIN_7), "2025-10-04T15:30",
	    "2025-10-04T16:00" },
	{ PERIOD("America/Santiago", "23:30", "01:00", ON("sat")), "2025-04-06T02:30",
	    "2025-04-06T05:00" },
	{ PERIOD("America/Santiago", "00:00", "24:00", ON("sun")), "2025-09-07T04:00",
	    "2025-09-08T03:00" },
	/* Dates. One without a time of day is a whole day. */
	{ PERIOD(BERLIN, "2025-11-28T06:00", "2025-12-01", MIN_7), "2025-11-28T05:00",
	    "2025-12-01T23:00" },
	{ PERIOD("UTC", "2028-02-29", "2028-02-29", MIN_7), "2028-02-29T00:00",
	    "2028-03-01T00:00" },
	{ PERIOD("UTC", "2025-06-01", "2028-06-01 12:00", MIN_7), "2025-06-01T00:00",
	    "2028-06-01T12:00" },
	{ PERIOD("Asia/Tokyo", "12-24 18:00", "01-02", MIN_7), "2040-12-24T09:00",
	    "2041-01-02T15:00" },
	{ PERIOD("Asia/Tokyo", "01-01", "01-01", MIN_7), "2029-12-31T15:00", "2030-01-01T15:00" },
};

TEST(period_applies_once_and_without_a_gap)
{
	for (size_t i = 0; i < ARRAY_LEN(occurrences); i++) {
		int64_t start_s = utc_s(occurrences[i].start), end_s = utc_s(occurrences[i].end);
		struct setting_schedule schedule;
		struct setting_layer *layer = schedule_parse(occurrences[i].period, &schedule);

		/* The last second before each quarter of an hour, and the first one of it. */
		for (int64_t quarter_s = start_s - DAY_S / 2; quarter_s < end_s + DAY_S / 2;
		    quarter_s += 900)
			for (int64_t at_s = quarter_s - 1; at_s <= quarter_s; at_s++)
				if (schedule_bounds_at(&schedule, at_s, 0, 20).min !=
				    (at_s >= start_s && at_s < end_s ? 7 : 0))
					fail_msg("%s: wrong %lld s after the start",
					    occurrences[i].period, (long long)(at_s - start_s));
		setting_layer_free(layer);
	}
}

TEST(period_with_a_year_does_not_repeat)
{
	struct setting_schedule schedule;
	struct setting_layer *layer = schedule_parse(PERIOD("UTC", "2025-11-28", "2025-11-28",
							 MIN_7),
	    &schedule);

	assert_int_equal(schedule_next_span(schedule.rows, utc_s("2020-11-28T12:00")).start_s,
	    utc_s("2025-11-28T00:00"));
	assert_int_equal(schedule_next_span(schedule.rows, utc_s("2025-11-29T00:00")).start_s,
	    INT64_MAX);
	setting_layer_free(layer);
}

#define TODAY(bounds) PERIOD("UTC", "03-14", "03-14", bounds)

TEST(periods_combine_with_each_other_and_the_target)
{
	static const struct {
		const char *periods;
		uint32_t min, max; /* For a target with min 2 and max 20. */
	} cases[] = {
		{ "", 0, 20 },
		{ "{\"min\": 5}, {\"min\": 9}", 9, 20 },
		{ "{\"min\": 30}", 20, 20 },
		{ "{\"min\": 30, \"max\": 60}", 30, 60 },
		{ "{\"max\": 4}, {\"max\": 6}", 0, 6 },
		{ "{\"max\": 0}", 0, 2 },
		{ "{\"max\": 4}, {\"min\": 8}", 8, 8 },
		{ "{\"max\": 4}, {\"min\": 30}", 20, 20 },
		{ "{\"min\": 8}, " TODAY("\"max\": 4"), 0, 4 },
		{ "{\"min\": 8}, " TODAY("\"min\": 0"), 0, 20 },
		{ "{\"max\": 4}, " TODAY("\"min\": 10"), 10, 20 },
		{ TODAY("\"max\": 60") ", " TODAY("\"min\": 30"), 30, 60 },
		{ "{\"min\": 8}, " PERIOD("UTC", "03-15", "03-15", "\"max\": 4"), 8, 20 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct setting_schedule schedule;
		struct setting_layer *layer = schedule_parse(cases[i].periods, &schedule);
		struct schedule_bounds b = schedule_bounds_at(&schedule, utc_s("2025-03-14T12:00"),
		    2, 20);

		if (b.min != cases[i].min || b.max != cases[i].max)
			fail_msg("%s: %u to %u", cases[i].periods, b.min, b.max);
		setting_layer_free(layer);
	}
}
