/* Tests the selection of buckets in the query for slow calls. */
#include <regex.h>
#include <stdlib.h>

#include "api/row/request_histogram.h"
#include "unit/harness.h"

static void
check_buckets(const char *name, double per_ms, double limit_ms, const char *const *bounds)
{
	struct arena *arena = arena_new();
	struct request_histogram h;
	const char *le;
	regex_t regex;

	assert_int_equal(request_histogram_parse(str_from_c(name), &h, NULL), OK);
	le = strstr(request_histogram_slow(arena, &h, limit_ms), "le=~\"") + strlen("le=~\"");
	le = arena_printf(arena, "^(%.*s)$", (int)strcspn(le, "\""), le);
	assert_int_equal(regcomp(&regex, le, REG_EXTENDED | REG_NOSUB), 0);
	for (; *bounds != NULL; bounds++) {
		bool is_at_least = strtod(*bounds, NULL) / per_ms >= limit_ms - 1e-9;

		if ((regexec(&regex, *bounds, 0, NULL, 0) == 0) != is_at_least)
			fail_msg("bound %s, limit %g ms: %s", *bounds, limit_ms, le);
	}
	regfree(&regex);
	arena_free(arena);
}

TEST(slow_calls_are_counted_from_the_first_bound_that_is_not_below_the_slo)
{
	static const double limits_ms[] = { 0.5, 5, 99, 100, 250, 500, 999, 1000, 1050, 1200, 10000,
		35000 };
	static const char *const bounds[] = { "0", "0.0005", "0.005", "0.099", "0.1", "0.25", "0.3",
		"0.499", "0.5", "0.536870911", "1", "1.0", "1.05", "1.2", "5", "9.9", "10", "10.0",
		"35", "100", "250.0", "1000", "60000", "+Inf", NULL };
	static const char *const large[] = { "500000", "1e+06", "1e+08", "2.5e+08", "5e+08",
		"1e+09", "+Inf", NULL };

	for (size_t i = 0; i < ARRAY_LEN(limits_ms); i++) {
		check_buckets("calls_seconds", 1e-3, limits_ms[i], bounds);
		check_buckets("calls_milliseconds", 1, limits_ms[i], bounds);
	}
	check_buckets("calls_nanoseconds", 1e6, 250, large);
}
