/* Tests calendar arithmetic, time zone transitions and POSIX TZ rules. */
#include "base/base.h"
#include "unit/harness.h"

static struct tz *
load(const char *name)
{
	struct diag diag = { 0 };
	struct tz *tz;

	if (tz_load(str_from_c(name), &tz, &diag) != OK)
		fail_msg("%s", diag.text);
	return tz;
}

/* Returns the Unix time of midnight UTC on the date. */
static int64_t
at(int64_t year, unsigned month, int64_t day)
{
	return days_from_date(year, month, day) * 86400;
}

TEST(dates_round_trip_over_800_years)
{
	int64_t first = days_from_date(1600, 1, 1), last, day;
	struct tz_date date, before = { 1599, 12, 31 };

	last = days_from_date(2400, 1, 1);
	assert_int_equal(last - first, 2 * 146097);
	for (day = first; day < last; day++) {
		date = date_from_days(day);
		assert_int_equal(days_from_date(date.year, date.month, date.day), day);
		assert_true(date.day == before.day + 1 || date.day == 1);
		before = date;
	}
	assert_true(is_leap_year(2000) && !is_leap_year(1900));
}

TEST(historical_transitions_apply)
{
	struct tz *tz = load("America/New_York");

	assert_int_equal(tz_at(tz, at(2009, 11, 10)).seconds, -5 * 3600);
	assert_int_equal(tz_at(tz, at(2009, 7, 10)).seconds, -4 * 3600);
	assert_string_equal(tz_at(tz, at(2009, 7, 10)).abbrev, "EDT");
	/* Before the transition of 1883 it was local mean time. */
	assert_int_equal(tz_at(tz, at(1800, 1, 1)).seconds, -17762);
	/* One second before and at the change of 2009-03-08 07:00 UTC. */
	assert_string_equal(tz_at(tz, at(2009, 3, 8) + 25199).abbrev, "EST");
	assert_string_equal(tz_at(tz, at(2009, 3, 8) + 25200).abbrev, "EDT");
	tz_free(tz);
}

TEST(posix_rule_applies_to_future_dates)
{
	struct tz *berlin = load("Europe/Berlin");
	struct tz *sydney = load("Australia/Sydney");

	assert_string_equal(tz_at(berlin, at(2200, 7, 1)).abbrev, "CEST");
	assert_string_equal(tz_at(berlin, at(2200, 1, 1)).abbrev, "CET");
	/* The last Sunday of March 2100 is the 28th, at 01:00 UTC. */
	assert_string_equal(tz_at(berlin, at(2100, 3, 28) + 3599).abbrev, "CET");
	assert_string_equal(tz_at(berlin, at(2100, 3, 28) + 3600).abbrev, "CEST");
	/* In the southern hemisphere, DST spans the new year. */
	assert_int_equal(tz_at(sydney, at(2200, 1, 1)).seconds, 11 * 3600);
	assert_int_equal(tz_at(sydney, at(2200, 7, 1)).seconds, 10 * 3600);
	tz_free(berlin);
	tz_free(sydney);
}

TEST(path_traversal_is_rejected)
{
	static const char *const bad[] = { "../passwd", "/etc/localtime", "a/../../b", "\\x" };
	struct diag diag = { 0 };
	struct tz *tz;
	size_t i;

	for (i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(tz_load(str_from_c(bad[i]), &tz, &diag), ERR_INVAL);
	assert_int_equal(tz_load(STR("Europe/Atlantis"), &tz, &diag), ERR_NOTFOUND);
	assert_string_equal(diag.text, "unknown time zone Europe/Atlantis");
	assert_int_equal(tz_load(STR("Europe"), &tz, &diag), ERR_NOTFOUND);
}

TEST(zone_cache_is_bounded)
{
	const struct tz *berlin = tz_get_cached(STR("Europe/Berlin"));
	char name[TZ_NAME_MAX] = "Europe";
	size_t cached = 1;

	assert_non_null(berlin);
	assert_int_equal(tz_at(berlin, at(2024, 7, 1)).seconds, 7200);
	assert_null(tz_get_cached(STR("Europe/Atlantis")));
	for (size_t i = 6; i < 6 + TZ_CACHE_MAX; i++) { /* aliases with extra slashes */
		memcpy(name + i, "//Berlin", 9);
		cached += tz_get_cached(str_from_c(name)) != NULL;
	}
	assert_int_equal(cached, TZ_CACHE_MAX);
	assert_ptr_equal(tz_get_cached(STR("Europe/Berlin")), berlin);
}

/* Truncated and corrupted files must parse or fail without crashing. */
TEST(corrupt_files_are_rejected)
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	struct tz *tz;
	size_t i;

	assert_int_equal(file_read("/usr/share/zoneinfo/Europe/Berlin", TZ_FILE_MAX, &bytes, &diag),
	    OK);
	for (i = 0; i < bytes.len; i++)
		assert_int_equal(tz_parse(str_from(bytes.data, i), &tz, &diag), ERR_CORRUPT);
	for (i = 0; i < bytes.len; i++) {
		bytes.data[i] = (char)~bytes.data[i];
		if (tz_parse(buf_str(&bytes), &tz, &diag) == OK) {
			(void)tz_at(tz, at(2100, 1, 1));
			(void)tz_at(tz, at(1900, 1, 1));
			tz_free(tz);
		}
		bytes.data[i] = (char)~bytes.data[i];
	}
	buf_fini(&bytes);
}
