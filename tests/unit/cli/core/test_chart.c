/* Tests braille and SVG chart rendering. */
#include <math.h>

#include "cli/core/chart.h"
#include "unit/harness.h"

static struct buf out;

static void
assert_chart(const struct chart *chart, bool color, const char *text)
{
	buf_clear(&out);
	chart_write(chart, color, &out);
	assert_string_equal(buf_cstr(&out), text);
}

TEST(dots_rise_with_the_points)
{
	const double points[] = { 0, 1, 2, 3, 4, 5, 6, 7 };
	const struct chart chart = { { { "a", points } }, 1, 8, NULL };

	assert_chart(&chart, false, "a: 7 (0 to 7)\n⠀⠀⣠⣾\n⣠⣾⣿⣿\n");
}

TEST(lines_share_a_scale_and_have_colors)
{
	const double low[] = { 1, 1, 1, 1 }, high[] = { 7, 7, 7, 7 };
	const struct chart chart = { { { "a", low }, { "b", high } }, 2, 4, NULL };

	assert_chart(&chart, true,
	    "a: 1\n\x1b[34m⠀⠀\n⣤⣤\n\x1b[0m"
	    "b: 7\n\x1b[33m⣿⣿\n⣿⣿\n\x1b[0m");
}

TEST(missing_points_are_gaps)
{
	static const char *const words[] = { "closed", "open", NULL };
	const double points[] = { 0, NAN, 1, 1 }, none[] = { NAN, NAN };
	const struct chart chart = { { { "a", points } }, 1, 4, words };
	const struct chart empty = { { { "b", none } }, 1, 2, NULL };

	assert_chart(&chart, false, "a: open (closed to open)\n⠀⣿\n⡀⣿\n");
	assert_chart(&(struct chart){ { { "c", points } }, 1, 2, NULL }, false,
	    "c: no current value (0 to 0)\n⠀\n⡀\n");
	assert_chart(&empty, false, "b: no data\n");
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
