/* Tests of the Prometheus and OpenMetrics text parser. */
#include "fixture.h"

#include <math.h>

#include "metrics/collect/exposition_parser.h"

/* Formats each sample as "TYPE FAMILY NAME{LABEL=VALUE,...} VALUE", or "bad"
 * for a malformed line. */
static const char *
read_all(struct arena *arena, struct str text)
{
	static const char *const types[] = { "untyped", "counter", "gauge", "histogram", "other" };
	struct exposition_parser *parser = exposition_new(text);
	struct exposition_sample s;
	enum exposition_step step;
	struct buf out = { 0 };
	const char *result;
	size_t i;

	while ((step = exposition_next(parser, &s)) != EXPOSE_END) {
		if (step == EXPOSE_BAD) {
			buf_add_c(&out, "bad\n");
			continue;
		}
		buf_printf(&out, "%s " STR_FMT " " STR_FMT "{", types[s.type], STR_ARG(s.family),
		    STR_ARG(s.sample.name));
		for (i = 0; i < s.sample.n_labels; i++)
			buf_printf(&out, "%s" STR_FMT "=" STR_FMT, i == 0 ? "" : ",",
			    STR_ARG(s.sample.labels[i].name), STR_ARG(s.sample.labels[i].value));
		buf_printf(&out, "} %g\n", s.value);
	}
	exposition_free(parser);
	result = arena_strdup(arena, buf_cstr(&out));
	buf_fini(&out);
	return result;
}

static void
check(const char *text, const char *expected)
{
	struct arena *arena = arena_new();

	assert_string_equal(read_all(arena, str_from_c(text)), expected);
	arena_free(arena);
}

TEST(the_text_format_is_read)
{
	check("# HELP http_requests_total The total number.\n"
	      "# TYPE http_requests_total counter\n"
	      "http_requests_total{method=\"post\",code=\"200\"} 1027 1395066363000\n"
	      "http_requests_total{method=\"post\",code=\"400\",}    3\n"
	      "\n# a comment\n"
	      "metric_without_timestamp_and_labels 12.47\n"
	      "something_weird{problem=\"division by zero\"} +Inf -3982045\n"
	      "# TYPE t gauge\nt 1e3\nt{} -0.5\n\tt { a = \"b\" }\t7\r\n",
	    "counter http_requests_total http_requests_total"
	    "{method=post,code=200} 1027\n"
	    "counter http_requests_total http_requests_total"
	    "{method=post,code=400} 3\n"
	    "untyped metric_without_timestamp_and_labels metric_without_timestamp_and_labels{} "
	    "12.47\n"
	    "untyped something_weird something_weird"
	    "{problem=division by zero} inf\n"
	    "gauge t t{} 1000\ngauge t t{} -0.5\ngauge t t{a=b} 7\n");
}

TEST(suffixed_samples_belong_to_their_family)
{
	check("# TYPE d histogram\nd_bucket{le=\"0.5\"} 1\nd_bucket{le=\"+Inf\"}"
	      " 2\nd_sum 1.5\nd_count 2\n# TYPE r counter\nr_total 5 # {t=\"x\"} "
	      "0.7 1\nr_created 1.5\nrx 1\n# TYPE s summary\n"
	      "s{quantile=\"0.5\"} NaN\n# EOF\n",
	    "histogram d d_bucket{le=0.5} 1\nhistogram d d_bucket{le=+Inf} 2\n"
	    "histogram d d_sum{} 1.5\nhistogram d d_count{} 2\n"
	    "counter r r_total{} 5\ncounter r r_created{} 1.5\n"
	    "untyped rx rx{} 1\nother s s{quantile=0.5} nan\n");
}

TEST(label_values_are_unescaped)
{
	check("m{path=\"C:\\\\DIR\\\\FILE.TXT\",e=\"a \\\"b\\\"\\n,}\"} 1\n",
	    "untyped m m{path=C:\\DIR\\FILE.TXT,e=a \"b\"\n,}} 1\n");
}

TEST(malformed_line_is_skipped)
{
	static const char *const bad[] = { "m", "m{", "m{a", "m{a=", "m{a=b} 1", "m{a=\"b} 1",
		"m{a=\"b\" c=\"d\"} 1", "m{=\"b\"} 1", "m x", "{a=\"b\"} 1", "m{a=\"b\"}",
		"m 0x1p3", "m 1_000", "m 1,5", "m{a=\"b\\", "m{,a=\"b\"} 1", "\xff 1" };
	struct arena *arena = arena_new();
	char text[64];
	size_t i;

	for (i = 0; i < ARRAY_LEN(bad); i++) {
		(void)snprintf(text, sizeof(text), "%s\nok 1\n", bad[i]);
		check(text, "bad\nuntyped ok ok{} 1\n");
	}
	assert_string_equal(read_all(arena, STR("m{a=\"b\0c\"} 1\n")), "bad\n");
	arena_free(arena);
}

TEST(the_series_is_the_name_and_labels_as_written)
{
	struct exposition_parser *parser = exposition_new(STR("m{a=\"b\"} 1\nn 2 3\n"));
	struct exposition_sample s;

	assert_int_equal(exposition_next(parser, &s), EXPOSE_SAMPLE);
	assert_true(str_eq_c(s.series, "m{a=\"b\"}"));
	assert_int_equal(exposition_next(parser, &s), EXPOSE_SAMPLE);
	assert_true(str_starts_with(s.series, STR("n")));
	assert_int_equal(exposition_next(parser, &s), EXPOSE_END);
	exposition_free(parser);
}

TEST(labels_and_lines_have_limits)
{
	struct buf text = { 0 };
	struct arena *arena = arena_new();
	size_t i;

	buf_add_c(&text, "m{");
	for (i = 0; i <= EXPOSE_LABELS_MAX; i++)
		buf_printf(&text, "l%zu=\"\",", i);
	buf_add_c(&text, "} 1\nm{a=\"");
	for (i = 0; i < EXPOSE_LINE_MAX; i++)
		buf_add_byte(&text, 'x');
	buf_add_c(&text, "\"} 1\nm 2");
	assert_string_equal(read_all(arena, buf_str(&text)), "bad\nbad\nuntyped m m{} 2\n");
	arena_free(arena);
	buf_fini(&text);
}

TEST(text_without_eof_is_incomplete)
{
	assert_true(exposition_is_complete(STR("a 1\n# EOF\n")));
	assert_true(exposition_is_complete(STR("a 1\n# EOF")));
	assert_true(exposition_is_complete(STR("# EOF\n")));
	assert_false(exposition_is_complete(STR("a 1\n")));
	assert_false(exposition_is_complete(STR("a 1\n# EO")));
	assert_false(exposition_is_complete(STR("a 1 # EOF\n")));
	assert_false(exposition_is_complete(STR("")));
}
