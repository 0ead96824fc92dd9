/* The lines of `regent top`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cli/tui/top_render.h"

static struct arena *arena;
static struct buf out;

static struct value
json(const char *text)
{
	static const struct json_limits limits = { .bytes = 10000,
		.depth = 10 };
	struct value value;

	assert_int_equal(value_from_json(arena, str_from_c(text), &limits,
			     &value, NULL),
	    OK);
	return value;
}

static void
shows(const char *object, size_t width, enum screen_tone tone, const char *line)
{
	struct screen_object read;

	screen_object_read(json(object), &read);
	buf_clear(&out);
	assert_int_equal(screen_write_object(&read, width, &out), tone);
	assert_string_equal(buf_cstr(&out), line);
}

static void
a_target_has_what_is_there_wanted_and_allowed(void **state)
{
	static const char *const web =
	    "{\"key\":\"eu/shop/deployment/web\","
	    "\"circuit\":false,\"needs\":\"stuck\",\"desired\":6,\"observed\":4,"
	    "\"max\":9,\"decided\":[1797916647,4,6],\"reason\":\"p99 is high\"}";

	UNUSED(state);
	shows(web, 80, SCREEN_NOW,
	    "!eu/shop/deployment/web           4/6/9         "
	    "+2 05:17  p99 is high");
	shows(web, 30, SCREEN_NOW, "!..deployment/web 4/6/9");
}

static void
a_circuit_has_its_errors_and_who_holds_it(void **state)
{
	UNUSED(state);
	shows("{\"key\":\"eu/shop/circuit/pay\",\"circuit\":true,\"needs\":"
	      "\"held\",\"state\":\"open\",\"signals\":{\"error_rate\":"
	      "[0.5,0.12,null]},\"reason\":\"none\",\"held\":{\"by\":\"ann\","
	      "\"note\":\"a bank holiday\",\"until\":1797916647}}",
	    90, SCREEN_HELD,
	    "=eu/shop/circuit/pay                  open 12%      "
	    "          held until 05:17 by ann: a b");
}

static void
the_status_says_who_is_there(void **state)
{
	UNUSED(state);
	buf_clear(&out);
	screen_write_status(
	    json("{\"leader\":2,\"members\":3,\"away\":1,"
		 "\"agents\":12,\"reporting\":11,\"needs\":[{\"level\":1},"
		 "{\"level\":2}],\"more\":4}"),
	    &out);
	assert_string_equal(buf_cstr(&out),
	    "controller 2 leads, 2 of 3 there; "
	    "11 of 12 agents report; 5 to look at");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_target_has_what_is_there_wanted_and_allowed),
		cmocka_unit_test(a_circuit_has_its_errors_and_who_holds_it),
		cmocka_unit_test(the_status_says_who_is_there),
	};
	int failed;

	arena = arena_new();
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	buf_fini(&out);
	arena_free(arena);
	return failed;
}
