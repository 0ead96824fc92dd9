/* Tests which share of false series makes a rate missing. tests/integration/peers/
 * test_mixed_counters.py runs the queries themselves. */
#include "metrics/promql/counter_check.h"
#include "unit/harness.h"

enum { RANGE_S = 60, SCRAPE_S = 15, SCRAPES = 64, RESTART_SCRAPES = RANGE_S / SCRAPE_S };

static struct arena *arena;
static VEC(struct value) response;

static int
setup(void **state)
{
	UNUSED(state);
	arena = arena_new();
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	vec_fini(&response);
	arena_free(arena);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
add_json(const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &v, NULL),
	    OK);
	vec_push(&response, v);
}

static void
add_part(enum call_part part, double number)
{
	add_json(arena_printf(arena,
	    "{\"metric\": {\"" CALL_PART_LABEL "\": \"%d\", \"" CALL_COUNTER_LABEL
	    "\": \"%d\", \"path\": \"/a\"}, \"value\": [1, \"%g\"]}",
	    (int)part, (int)CALL_COUNTER_CLASSIC, number));
}

/* Starts the check of a histogram whose series have all fallen. */
static struct counter_check *
start(double rate)
{
	struct request_histogram h;
	struct counter_check *check;

	assert_int_equal(request_histogram_parse(STR("calls[1m]"), &h, NULL), OK);
	add_part(CALL_PART_COUNT, rate);
	add_part(CALL_PART_FALLEN_RATE, rate);
	add_part(CALL_PART_BUSIEST, 1);
	check = counter_check_new(arena, call_source_new(arena, &h, VALUE_UNDEF),
	    value_array(response.items, response.n));
	response.n = 0;
	return check;
}

/* Adds `n` series, each with the first `scrapes` values of `count`. */
static void
add_series(int n, int (*count)(int), int scrapes)
{
	const char *values = "";

	for (int i = 0; i < scrapes; i++)
		values = arena_printf(arena, "%s%s[%d, \"%d\"]", values, i == 0 ? "" : ",",
		    i * SCRAPE_S, count(i));
	while (n-- > 0)
		add_json(arena_printf(arena,
		    "{\"metric\": {\"job\": \"web\", \"instance\": \"w1\"}, \"values\": [%s]}",
		    values));
}

static void
respond(struct counter_check *check)
{
	assert_non_null(counter_check_query(check));
	counter_check_read(check, value_array(response.items, response.n));
	response.n = 0;
}

static void
assert_result(const struct counter_check *check, bool is_mixed)
{
	assert_null(counter_check_query(check));
	assert_int_equal(check->is_mixed, is_mixed);
}

static int
busy_route(int scrape)
{
	return 20 * SCRAPE_S * (scrape % RESTART_SCRAPES + 1);
}

static int
quiet_route(int scrape)
{
	return busy_route(scrape) / 40;
}

/* These calls come only at a start, so the series falls without losing its height. */
static int
warm_up(int scrape)
{
	return 60 - scrape / RESTART_SCRAPES;
}

/* Its rate() is about 8000 calls in every other scrape interval, or 270 per second. */
static int
workers(int scrape)
{
	return (scrape % 2 == 0 ? 9000 : 8000) + scrape;
}

TEST(warm_up_of_restarting_replicas_keeps_the_rate)
{
	struct counter_check *check = start(42);

	add_series(2, busy_route, SCRAPES);
	add_series(2, warm_up, SCRAPES);
	respond(check);
	assert_result(check, false);
}

TEST(warm_up_that_is_busier_than_each_route_keeps_the_rate)
{
	struct counter_check *check = start(100);

	add_series(4, warm_up, SCRAPES);
	respond(check);
	assert_non_null(counter_check_query(check));
	assert_string_equal(counter_check_query(check),
	    "calls_count{job=\"web\",instance=\"w1\",}[960s]");
	add_series(1, warm_up, SCRAPES);
	add_series(50, quiet_route, SCRAPES);
	respond(check);
	assert_result(check, false);
}

TEST(series_that_has_ended_does_not_count)
{
	struct counter_check *check = start(20);

	add_series(1, busy_route, SCRAPES);
	add_series(1, workers, SCRAPES / 2);
	respond(check);
	assert_result(check, false);
}

TEST(workers_with_much_of_the_rate_need_no_further_query)
{
	struct counter_check *check = start(8 * 270);

	add_series(4, workers, SCRAPES);
	respond(check);
	assert_result(check, true);
}

TEST(workers_of_a_large_service_are_confirmed_by_one_replica)
{
	struct counter_check *check = start(1000 * 270);

	add_series(4, workers, SCRAPES);
	respond(check);
	add_series(10, workers, SCRAPES);
	respond(check);
	assert_result(check, true);
}

static int first_count;

static int
steady_route(int scrape)
{
	return first_count + 100 * SCRAPE_S * scrape;
}

/* The first step of an old counter is doubted if it adds over 2%. At an age of about 50 scrapes,
 * the second step adds less, so the confirmation does not follow a doubted step at once. */
TEST(steady_counter_of_any_age_keeps_the_rate)
{
	for (int age = 0; age < 100; age++) {
		struct counter_check *check = start(100);

		first_count = 100 * SCRAPE_S * age;
		add_series(1, steady_route, 4);
		respond(check);
		assert_result(check, false);
	}
}
