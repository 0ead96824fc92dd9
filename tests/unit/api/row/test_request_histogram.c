/* Tests the forms of a histogram's selector, and the dialect that follows from it. */
#include "api/row/request_histogram.h"
#include "unit/harness.h"

static struct arena *arena;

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
	arena_free(arena);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static struct request_histogram
parse(const char *selector)
{
	struct request_histogram h;

	assert_int_equal(request_histogram_parse(str_from_c(selector), &h, NULL), OK);
	return h;
}

static struct value
json(const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(arena, str_from_c(text), &json_limits_default, &v, NULL),
	    OK);
	return v;
}

static enum series_class
classify(const char *selector, const char *stated, const char *labels)
{
	struct request_histogram h = parse(selector);
	struct dialect dialect = request_histogram_dialect(arena, &h, json(stated));

	return dialect_classify(&dialect, json(labels));
}

TEST(each_form_of_a_dotted_name_gives_the_same_selector)
{
	static const char *const forms[] = { "a.b{job='x'}[2m]", "{\"a.b\",job='x'}[2m]",
		"{__name__=\"a.b_bucket\",job='x'}[2m]" };

	for (size_t i = 0; i < ARRAY_LEN(forms); i++) {
		struct request_histogram h = parse(forms[i]);

		assert_string_equal(request_histogram_format(arena, &h, ""),
		    "{\"a.b\",job='x'}[2m]");
	}
}

TEST(only_a_positive_matcher_overrides_an_exclusion)
{
	const char *labels = "{\"reporter\": \"source\"}";

	assert_int_equal(classify("istio_x", "{}", labels), SERIES_OUTGOING);
	assert_int_equal(classify("istio_x{a=',', reporter='source'}", "{}", labels),
	    SERIES_SUCCESS);
	assert_int_equal(classify("istio_x{reporter=~'source|x'}", "{}", labels), SERIES_SUCCESS);
	assert_int_equal(classify("istio_x{reporter!='x'}", "{}", labels), SERIES_OUTGOING);
	assert_int_equal(classify("istio_x{a='\\',reporter=b'}", "{}", labels), SERIES_OUTGOING);
}

TEST(stated_fact_replaces_only_the_same_fact)
{
	const char *stated = "{\"failures\": {\"code\": \"429\"}}";

	assert_int_equal(classify("x", stated, "{\"code\": \"429\"}"), SERIES_FAILURE);
	assert_int_equal(classify("x", stated, "{\"code\": \"500\"}"), SERIES_SUCCESS);
	assert_int_equal(classify("x", stated, "{\"code\": \"101\"}"), SERIES_STREAM);
}

TEST(short_codes_are_not_http_failures)
{
	assert_int_equal(classify("x", "{}", "{\"code\": \"5\"}"), SERIES_SUCCESS);
	assert_int_equal(classify("x", "{}", "{\"response_code\": \"0\"}"), SERIES_SUCCESS);
}

TEST(condition_that_would_never_match_is_refused)
{
	static const char *const invalid[] = { "{\"code\": \"5..\"}", "{\"path\": \"/a/.*\"}",
		"{\"code\": \"\"}", "{\"code\": \"500|\"}", "{\"a b\": \"1\"}", "{\"a)\": \"1\"}" };

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(dialect_check_conditions(json(invalid[i]), NULL), ERR_INVAL);
	assert_int_equal(dialect_check_conditions(json("{\"a.b\": \"5*|/a.php\"}"), NULL), OK);
}
