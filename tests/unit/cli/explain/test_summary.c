/* Tests of the lines with which `regent explain` describes the calls of a target. */
#include "cli/explain/explain.h"
#include "unit/harness.h"

/* cli/client/output.c refers to these two, which would link the whole program. A summary only
 * appends to its buffer, so a call of either fails the test. */
enum exit_code
client_error(enum exit_code code, const char *fmt, ...)
{
	fail_msg("%s", fmt);
	return code;
}

void
command_print(struct buf *text)
{
	fail_msg("%s", buf_cstr(text));
}

/* Returns the summary of a target whose input has these members, in `arena`. */
static const char *
summarize(struct arena *arena, const char *input)
{
	const char *json = arena_printf(arena,
	    "{\"object\": {\"key\": \"eu/shop/deployment/web\", \"spec\": {\"max\": 9}}, "
	    "\"now\": {\"input\": {%s}}}",
	    input);
	struct buf out = { 0 };
	struct value response;
	const char *ret;

	assert_int_equal(value_from_json(arena, str_from_c(json), &json_limits_default, &response,
			     NULL),
	    OK);
	explain_summary(response, &out);
	ret = arena_printf(arena, "%s", buf_cstr(&out));
	buf_fini(&out);
	return ret;
}

#define SLOW_RATE(source) \
	"\"metrics\": {\"slow_rate\": 0}, " \
	"\"metric_status\": {\"slow_rate\": {\"state\": \"fresh\", \"source\": \"" source "\"}}"

TEST(slow_rate_names_its_threshold)
{
	struct arena *arena = arena_new();

	assert_non_null(strstr(summarize(arena, SLOW_RATE("agents")),
	    "0% over slow_call_duration"));
	assert_non_null(strstr(summarize(arena, SLOW_RATE("promql")), "slow 0%"));
	arena_free(arena);
}

TEST(call_time_of_an_overload_is_said_to_omit_the_wait)
{
	struct arena *arena = arena_new();

	assert_non_null(strstr(
	    summarize(arena, "\"capacity\": {\"call_time_s\": 0.2, \"symptom\": \"missed_slo\"}"),
	    "0.2 s, without the wait"));
	assert_null(strstr(summarize(arena, "\"capacity\": {\"call_time_s\": 0.2}"), "Call time:"));
	arena_free(arena);
}
