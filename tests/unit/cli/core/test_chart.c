/* Tests SVG chart rendering. */
#include <math.h>

#include "cli/core/chart.h"
#include "unit/harness.h"

static struct buf out;

static void
assert_svg_contains(const struct chart *chart, const char *text)
{
	buf_clear(&out);
	chart_svg("title", "10:00", "13:00", chart, 1, &out);
	assert_non_null(strstr(buf_cstr(&out), text));
}

TEST(lines_share_a_scale)
{
	const double low[] = { 1, 1 }, high[] = { 7, 7 };
	const struct chart chart = { { { "a", low }, { "b", high } }, 2, 2, NULL };

	assert_svg_contains(&chart, "d=\"M80.0 120.0h800.0\"");
	assert_svg_contains(&chart, "d=\"M80.0 60.0h800.0\"");
}

TEST(legend_shows_missing_points)
{
	static const char *const words[] = { "closed", "open", NULL };
	const double points[] = { 0, NAN, 1, 1 }, none[] = { NAN, NAN };

	assert_svg_contains(&(struct chart){ { { "a", points } }, 1, 4, words },
	    ">a: open (closed to open)<");
	assert_svg_contains(&(struct chart){ { { "b", points } }, 1, 2, NULL },
	    ">b: no current value (0 to 0)<");
	assert_svg_contains(&(struct chart){ { { "c", none } }, 1, 2, NULL }, ">c: no data<");
}

TEST(svg_has_all_points_and_escapes_labels)
{
	const double points[] = { 0, NAN, 2, 1 };
	const struct chart chart = { { { "<b>", points } }, 1, 4, NULL };

	buf_clear(&out);
	chart_svg("a & b", "10:00", "13:00", &chart, 1, &out);
	assert_non_null(strstr(buf_cstr(&out), ">a &#38; b</text>"));
	assert_non_null(strstr(buf_cstr(&out), "&#60;b&#62;: 1 (0 to 2)"));
	assert_non_null(strstr(buf_cstr(&out),
	    "d=\"M80.0 130.0h200.0M480.0 60.0h200.0L680.0 95.0h200.0\""));
	assert_non_null(strstr(buf_cstr(&out), "y=\"134\" fill=\"#666\" text-anchor=\"end\">0<"));
	assert_non_null(strstr(buf_cstr(&out), "y=\"64\" fill=\"#666\" text-anchor=\"end\">2<"));
	assert_null(strstr(buf_cstr(&out), "nan"));
}

int
main(void)
{
	int failed = harness_run();

	buf_fini(&out);
	return failed;
}
