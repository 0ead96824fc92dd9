/* The lines of `regent top`. */
#include "cli/tui/top_render.h"

#include <inttypes.h>

#include "cli/core/cluster_summary.h"

enum {
	KEY_MIN = 16, /* columns */
	KEY_MAX = 40,
	STATE_WIDTH = 13, /* "half_open 12%" */
	TREND_WIDTH = 9, /* "+12 14:05" */
	CLOCK_AT = 11, /* of 2026-01-31T12:34:56Z */
	CLOCK_LEN = 5,
};

#define NOW(FIELD) \
	FIELD(needs, LIST, OPTIONAL, "what somebody should look at") \
	FIELD(more, U64, OPTIONAL, "that are not in the list")
WIRE_STRUCT(now, NOW)

#define NEED(FIELD) \
	FIELD(level, I64, REQUIRED, "0 = now, 1 = later, 2 = it is on purpose")
WIRE_STRUCT(need, NEED)

#define HELD(FIELD) \
	FIELD(by, STR, REQUIRED, "who") \
	FIELD(note, STR, OPTIONAL, "why") \
	FIELD(until, I64, OPTIONAL, "in seconds since 1970; 0 = not said")
WIRE_STRUCT(held, HELD)

#define SIGNALS(FIELD) FIELD(error_rate, ANY, OPTIONAL, "its points")
WIRE_STRUCT(signals, SIGNALS)

/* -- columns ------------------------------------------------------------------- */

/* Of a line as wide as `width`: the mark, then these, each behind a blank. */
struct columns {
	size_t key, state, trend, why;
};

static struct columns
columns_of(size_t width)
{
	struct columns c = { .key = MIN(MAX(width * 2 / 5, (size_t)KEY_MIN),
				 (size_t)KEY_MAX) };
	size_t left = width - MIN(width, c.key + 2);

	c.state = MIN(left, (size_t)STATE_WIDTH);
	left -= MIN(left, c.state + 1);
	c.trend = left >= 2 * TREND_WIDTH ? TREND_WIDTH : 0;
	c.why = left - (c.trend == 0 ? 0 : c.trend + 1);
	return c;
}

struct str
screen_cut(struct str text, size_t width)
{
	size_t i = 0, n = 0;

	for (; i < text.len; i++) /* the bytes that begin a character */
		if (((unsigned char)text.p[i] & 0xc0) != 0x80 && n++ == width)
			break;
	return str_from(text.p, i);
}

/* As many characters of the text as there is room for, and blanks. */
static void
add_column(struct str text, size_t width, struct buf *out)
{
	text = screen_cut(text, width);
	buf_add_str(out, text);
	if (width != 0)
		buf_printf(out, "%*s ", (int)(width - utf8_count(text)), "");
}

/* The end of a key tells more than its beginning. */
static void
add_key(struct str key, size_t width, struct buf *out)
{
	if (key.len <= width) {
		add_column(key, width, out);
		return;
	}
	buf_add_c(out, "..");
	add_column(str_from(key.p + key.len - (width - 2), width - 2),
	    width - 2, out);
}

void
screen_write_clock(int64_t time_s, struct buf *out)
{
	char text[RFC3339_MAX];

	clock_format_rfc3339(time_s * NS_PER_S, text);
	buf_add(out, text + CLOCK_AT, CLOCK_LEN);
}

/* -- what stands in them --------------------------------------------------------- */

static void
add_number(struct value v, struct buf *out)
{
	if (value_is_number(v))
		value_to_json(v, JSON_COMPACT, out);
	else
		buf_add_byte(out, '-');
}

/* now/wanted/max of a target; a circuit's state, and how many of its calls fail. */
static void
add_state(const struct screen_object *object, struct buf *out)
{
	struct signals signals;
	uint32_t i;

	if (!object->circuit) {
		add_number(object->observed, out);
		buf_add_byte(out, '/');
		add_number(object->desired, out);
		buf_add_byte(out, '/');
		add_number(object->max, out);
		return;
	}
	buf_add_str(out, object->state);
	signals_read(object->signals, &signals);
	i = signals.error_rate.tag == VALUE_ARRAY ? signals.error_rate.len : 0;
	while (i > 0 && !value_is_number(signals.error_rate.items[i - 1]))
		i--;
	if (i > 0)
		buf_printf(out, " %.0f%%",
		    100 * value_to_double(signals.error_rate.items[i - 1]));
}

/* By how much a target's number changed last, and when. */
static void
add_trend(const struct screen_object *object, struct buf *out)
{
	int64_t time, before, after;

	if (object->decided.tag == VALUE_ARRAY && object->decided.len == 3 &&
	    value_to_int64(object->decided.items[0], &time) &&
	    value_to_int64(object->decided.items[1], &before) &&
	    value_to_int64(object->decided.items[2], &after)) {
		buf_printf(out, "%+" PRId64 " ", after - before);
		screen_write_clock(time, out);
	}
}

void
screen_write_why(const struct screen_object *object, struct buf *out)
{
	struct held held;

	if (!value_defined(object->held)) {
		buf_add_str(out, object->reason);
		return;
	}
	held_read(object->held, &held);
	buf_add_c(out, "held ");
	if (held.until != 0) {
		buf_add_c(out, "until ");
		screen_write_clock(held.until, out);
		buf_add_byte(out, ' ');
	}
	buf_printf(out, "by " STR_FMT, STR_ARG(held.by));
	if (held.note.len != 0)
		buf_printf(out, ": " STR_FMT, STR_ARG(held.note));
}

static void
end_line(struct buf *out)
{
	while (out->len > 0 && out->data[out->len - 1] == ' ')
		out->len--;
}

/* -- lines ----------------------------------------------------------------------- */

static enum screen_tone
tone_of(const struct screen_object *object)
{
	if (str_eq_c(object->needs, "open") || str_eq_c(object->needs, "stuck"))
		return SCREEN_NOW;
	if (value_defined(object->held))
		return SCREEN_HELD;
	return object->needs.len == 0 ? SCREEN_PLAIN : SCREEN_LATER;
}

enum screen_tone
screen_write_object(const struct screen_object *object, size_t width,
    struct buf *out)
{
	static void (*const adds[])(const struct screen_object *object,
	    struct buf *out) = { add_state, add_trend, screen_write_why };
	const struct columns c = columns_of(width);
	const size_t widths[] = { c.state, c.trend, c.why };
	enum screen_tone tone = tone_of(object);
	struct buf text = { 0 };

	buf_add_byte(out, " =?!"[tone]);
	add_key(object->key, c.key, out);
	for (size_t i = 0; i < ARRAY_LEN(adds); i++) {
		buf_clear(&text);
		adds[i](object, &text);
		add_column(buf_str(&text), widths[i], out);
	}
	buf_fini(&text);
	end_line(out);
	return tone;
}

void
screen_write_head(size_t width, struct buf *out)
{
	const struct columns c = columns_of(width);

	buf_add_byte(out, ' ');
	add_column(STR("TARGET, CIRCUIT"), c.key, out);
	add_column(STR("NOW/WANT/MAX"), c.state, out);
	add_column(STR("CHANGE"), c.trend, out);
	add_column(STR("WHY"), c.why, out);
	end_line(out);
}

void
screen_write_status(struct value answer, struct buf *out)
{
	struct now now;
	uint64_t needs;

	now_read(answer, &now);
	needs = now.more;
	for (uint32_t i = 0; value_defined(now.needs) && i < now.needs.len;
	     i++) {
		struct need need;

		need_read(now.needs.items[i], &need);
		needs += need.level < 2;
	}
	cluster_summary_write(answer, out);
	buf_printf(out, "; %" PRIu64 " to look at", needs);
}
