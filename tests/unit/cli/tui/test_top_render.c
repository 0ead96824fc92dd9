/* Tests the row and status line formatting of `regent cluster top`. */
#include "cli/tui/top_render.h"
#include "unit/harness.h"

static struct arena *arena;
static struct buf out;

static struct value
json(const char *text)
{
	static const struct json_limits limits = { .bytes = 10000, .depth = 10 };
	struct value value;

	assert_int_equal(value_from_json(arena, str_from_c(text), &limits, &value, NULL), OK);
	return value;
}

static void
assert_row(const char *object, size_t width, enum screen_severity tone, const char *line)
{
	struct screen_object read;

	screen_object_read(json(object), &read);
	buf_clear(&out);
	assert_int_equal(screen_write_object(&read, width, &out), tone);
	assert_string_equal(buf_cstr(&out), line);
}

TEST(target_row_shows_observed_desired_and_max)
{
	static const char *const web =
	    "{\"key\":\"eu/shop/deployment/web\","
	    "\"circuit\":false,\"alert\":\"stuck\",\"desired\":6,\"observed\":4,"
	    "\"max\":9,\"decided\":[1797916647,4,6],\"reason\":\"p99 is high\"}";

	assert_row(web, 80, SCREEN_CRITICAL,
	    "!eu/shop/deployment/web           4/6/9         +2 05:17  p99 is high");
	assert_row(web, 30, SCREEN_CRITICAL, "!..deployment/web 4/6/9");
}

TEST(circuit_row_shows_error_rate_and_override)
{
	assert_row("{\"key\":\"eu/shop/circuit/pay\",\"circuit\":true,\"alert\":"
		   "\"override\",\"state\":\"open\",\"current\":{\"error_rate\":"
		   "0.12},\"reason\":\"none\",\"override\":{\"user\":\"ann\","
		   "\"note\":\"a bank holiday\",\"until\":1797916647}}",
	    90, SCREEN_OVERRIDE,
	    "=eu/shop/circuit/pay                  open 12%                override until 05:17 by "
	    "ann:");
}

TEST(status_line_counts_members_agents_and_alerts)
{
	buf_clear(&out);
	screen_write_status(json("{\"leader\":2,\"members\":3,\"members_down\":1,"
				 "\"agents\":12,\"reporting\":11,\"alerts\":[{\"severity\":1},"
				 "{\"severity\":2}],\"problems_omitted\":4}"),
	    &out);
	assert_string_equal(buf_cstr(&out),
	    "leader 2, 2/3 members up, 11/12 agents reporting, alerts: 5");
}

int
main(void)
{
	int failed;

	arena = arena_new();
	failed = harness_run();
	buf_fini(&out);
	arena_free(arena);
	return failed;
}
