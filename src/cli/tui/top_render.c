/* Column layout and row formatting for `regent cluster top`. */
#include "cli/tui/top_render.h"

#include <inttypes.h>

#include "api/problem.h"
#include "cli/core/cluster_summary.h"

enum {
	KEY_MIN = 16, /* in columns */
	KEY_MAX = 40,
	STATE_WIDTH = 13, /* "half_open 12%" */
	TREND_WIDTH = 9, /* "+12 14:05" */
	CLOCK_AT = 11, /* offset of the time in 2026-01-31T12:34:56Z */
	CLOCK_LEN = 5,
};

#define OVERVIEW(FIELD) \
	FIELD(alerts, LIST, OPTIONAL, "active alerts") \
	FIELD(health, STR, OPTIONAL, "healthy, degraded, critical or unknown") \
	FIELD(problems_omitted, U64, OPTIONAL, "alerts that are not listed")
WIRE_STRUCT(overview, OVERVIEW)

#define ALERT(FIELD) \
	FIELD(summary, STR, OPTIONAL, "summary") \
	FIELD(severity, I64, REQUIRED, "0 = critical, 1 = warning, 2 = override")
WIRE_STRUCT(alert, ALERT)

#define OVERRIDE(FIELD) \
	FIELD(user, STR, REQUIRED, "user") \
	FIELD(note, STR, OPTIONAL, "reason") \
	FIELD(until, I64, OPTIONAL, "Unix seconds; 0 if there is no expiry")
WIRE_STRUCT(override, OVERRIDE)

#define CURRENT(FIELD) FIELD(error_rate, ANY, OPTIONAL, "absent without completed calls")
WIRE_STRUCT(current, CURRENT)

/* -- Columns -------------------------------------------------------------- */

/* Column widths. A row is a one-character marker followed by these columns,
 * separated by spaces. */
struct columns {
	size_t key, state, trend, reason;
};

static struct columns
layout_columns(size_t width)
{
	struct columns c = { .key = MIN(MAX(width * 2 / 5, (size_t)KEY_MIN), (size_t)KEY_MAX) };
	size_t left = width - MIN(width, c.key + 2);

	c.state = MIN(left, (size_t)STATE_WIDTH);
	left -= MIN(left, c.state + 1);
	c.trend = left >= 2 * TREND_WIDTH ? TREND_WIDTH : 0;
	c.reason = left - (c.trend == 0 ? 0 : c.trend + 1);
	return c;
}

struct str
screen_truncate(struct str text, size_t width)
{
	size_t i = 0, n = 0;

	for (; i < text.len; i++) /* count UTF-8 lead bytes */
		if (((unsigned char)text.p[i] & 0xc0) != 0x80 && n++ == width)
			break;
	return str_from(text.p, i);
}

/* Appends `text`, truncated or padded to `width`, and a separator. */
static void
add_column(struct str text, size_t width, struct buf *out)
{
	text = screen_truncate(text, width);
	buf_add_str(out, text);
	if (width != 0)
		buf_printf(out, "%*s ", (int)(width - utf8_count(text)), "");
}

/* Appends a key. A long key loses its beginning, because the end identifies it
 * better. */
static void
add_key(struct str key, size_t width, struct buf *out)
{
	if (key.len <= width) {
		add_column(key, width, out);
		return;
	}
	buf_add_c(out, "..");
	add_column(str_from(key.p + key.len - (width - 2), width - 2), width - 2, out);
}

void
screen_write_clock(int64_t time_s, struct buf *out)
{
	char text[RFC3339_MAX];

	clock_format_rfc3339(time_s * NS_PER_S, text);
	buf_add(out, text + CLOCK_AT, CLOCK_LEN);
}

/* -- Cell contents -------------------------------------------------------- */

static void
add_number(struct value v, struct buf *out)
{
	if (value_is_number(v))
		value_to_json(v, JSON_COMPACT, out);
	else
		buf_add_byte(out, '-');
}

/* Appends a target's observed/desired/max replicas, or a circuit's state and
 * error rate. */
static void
add_state(const struct screen_object *object, struct buf *out)
{
	struct current current;

	if (!object->circuit) {
		add_number(object->observed, out);
		buf_add_byte(out, '/');
		add_number(object->desired, out);
		buf_add_byte(out, '/');
		add_number(object->max, out);
		return;
	}
	buf_add_str(out, object->state);
	current_read(object->current, &current);
	if (value_is_number(current.error_rate))
		buf_printf(out, " %.0f%%", 100 * value_to_double(current.error_rate));
}

/* Appends the size and time of a target's last change. */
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
screen_write_reason(const struct screen_object *object, struct buf *out)
{
	struct override override;

	if (!value_defined(object->override)) {
		buf_add_str(out, object->reason);
		return;
	}
	override_read(object->override, &override);
	buf_add_c(out, "override ");
	if (override.until != 0) {
		buf_add_c(out, "until ");
		screen_write_clock(override.until, out);
		buf_add_byte(out, ' ');
	}
	buf_printf(out, "by " STR_FMT, STR_ARG(override.user));
	if (override.note.len != 0)
		buf_printf(out, ": " STR_FMT, STR_ARG(override.note));
}

static void
end_line(struct buf *out)
{
	while (out->len > 0 && out->data[out->len - 1] == ' ')
		out->len--;
}

/* -- Lines ---------------------------------------------------------------- */

static enum screen_severity
object_severity(const struct screen_object *object)
{
	for (size_t i = 0; i < PROBLEM_TYPE_COUNT; i++)
		if (problem_types[i].severity == SEVERITY_CRITICAL &&
		    str_eq_c(object->alert, problem_types[i].label))
			return SCREEN_CRITICAL;
	if (value_defined(object->override) &&
	    (object->alert.len == 0 ||
		str_eq_c(object->alert, problem_types[PROBLEM_OVERRIDE].label)))
		return SCREEN_OVERRIDE;
	return object->alert.len == 0 ? SCREEN_PLAIN : SCREEN_WARNING;
}

enum screen_severity
screen_write_object(const struct screen_object *object, size_t width, struct buf *out)
{
	static void (*const formatters[])(const struct screen_object *object,
	    struct buf *out) = { add_state, add_trend, screen_write_reason };
	const struct columns c = layout_columns(width);
	const size_t widths[] = { c.state, c.trend, c.reason };
	enum screen_severity severity = object_severity(object);
	struct buf text = { 0 };

	buf_add_byte(out, " =?!"[severity]);
	add_key(object->key, c.key, out);
	for (size_t i = 0; i < ARRAY_LEN(formatters); i++) {
		buf_clear(&text);
		formatters[i](object, &text);
		add_column(buf_str(&text), widths[i], out);
	}
	buf_fini(&text);
	end_line(out);
	return severity;
}

void
screen_write_header(size_t width, struct buf *out)
{
	const struct columns c = layout_columns(width);

	buf_add_byte(out, ' ');
	add_column(STR("OBJECT"), c.key, out);
	add_column(STR("CUR/DES/MAX"), c.state, out);
	add_column(STR("CHANGE"), c.trend, out);
	add_column(STR("REASON"), c.reason, out);
	end_line(out);
}

void
screen_write_status(struct value response, struct buf *out)
{
	struct overview now;
	struct alert worst;
	uint64_t n_alerts;

	overview_read(response, &now);
	n_alerts = now.problems_omitted;
	for (uint32_t i = 0; value_defined(now.alerts) && i < now.alerts.len; i++) {
		struct alert need;

		alert_read(now.alerts.items[i], &need);
		n_alerts += need.severity < SEVERITY_INFO;
	}
	if (now.health.len != 0)
		buf_printf(out, STR_FMT ": ", STR_ARG(now.health));
	cluster_summary_write(response, out);
	buf_printf(out, ", alerts: %" PRIu64, n_alerts);
	alert_read(value_get(now.alerts, value_int(0)), &worst);
	if (worst.summary.len != 0 && worst.severity < SEVERITY_INFO)
		buf_printf(out, " (" STR_FMT ")", STR_ARG(worst.summary));
}
