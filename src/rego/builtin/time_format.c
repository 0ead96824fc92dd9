/* time.format and time.parse_ns with Go's layouts. A layout shows how the
 * reference time, Mon Jan 2 15:04:05 MST 2006, would be written; each
 * recognized element stands for that field. */
#include "base/ascii.h"
#include "rego/builtin/time.h"

#include <assert.h>

enum element {
	EL_NONE, /* the rest of the layout is literal */
	EL_LONG_MONTH,
	EL_MONTH,
	EL_NUM_MONTH,
	EL_ZERO_MONTH,
	EL_LONG_WEEKDAY,
	EL_WEEKDAY,
	EL_DAY,
	EL_UNDER_DAY,
	EL_ZERO_DAY,
	EL_UNDER_YEAR_DAY,
	EL_ZERO_YEAR_DAY,
	EL_HOUR,
	EL_HOUR12,
	EL_ZERO_HOUR12,
	EL_MINUTE,
	EL_ZERO_MINUTE,
	EL_SECOND,
	EL_ZERO_SECOND,
	EL_LONG_YEAR,
	EL_YEAR,
	EL_UPPER_PM,
	EL_LOWER_PM,
	EL_ZONE_NAME,
	EL_ZONE_OFFSET,
	EL_FRACTION0,
	EL_FRACTION9, /* fixed width; trailing zeros trimmed */
};

/* Layout elements in matching order: each precedes its own prefixes. */
static const struct {
	const char *text;
	enum element element;
	bool ends_word; /* no lower-case letter may follow */
} elements[] = {
	{ "January", EL_LONG_MONTH, false },
	{ "Jan", EL_MONTH, true },
	{ "Monday", EL_LONG_WEEKDAY, false },
	{ "Mon", EL_WEEKDAY, true },
	{ "MST", EL_ZONE_NAME, false },
	{ "01", EL_ZERO_MONTH, false },
	{ "02", EL_ZERO_DAY, false },
	{ "03", EL_ZERO_HOUR12, false },
	{ "04", EL_ZERO_MINUTE, false },
	{ "05", EL_ZERO_SECOND, false },
	{ "06", EL_YEAR, false },
	{ "002", EL_ZERO_YEAR_DAY, false },
	{ "15", EL_HOUR, false },
	{ "1", EL_NUM_MONTH, false },
	{ "2006", EL_LONG_YEAR, false },
	{ "2", EL_DAY, false },
	{ "_2", EL_UNDER_DAY, false },
	{ "__2", EL_UNDER_YEAR_DAY, false },
	{ "3", EL_HOUR12, false },
	{ "4", EL_MINUTE, false },
	{ "5", EL_SECOND, false },
	{ "PM", EL_UPPER_PM, false },
	{ "pm", EL_LOWER_PM, false },
	{ "-070000", EL_ZONE_OFFSET, false },
	{ "-07:00:00", EL_ZONE_OFFSET, false },
	{ "-0700", EL_ZONE_OFFSET, false },
	{ "-07:00", EL_ZONE_OFFSET, false },
	{ "-07", EL_ZONE_OFFSET, false },
	{ "Z070000", EL_ZONE_OFFSET, false },
	{ "Z07:00:00", EL_ZONE_OFFSET, false },
	{ "Z0700", EL_ZONE_OFFSET, false },
	{ "Z07:00", EL_ZONE_OFFSET, false },
	{ "Z07", EL_ZONE_OFFSET, false },
};

/* The predefined layouts. */
static const struct {
	const char *name, *layout;
} named_layouts[] = {
	{ "ANSIC", "Mon Jan _2 15:04:05 2006" },
	{ "UnixDate", "Mon Jan _2 15:04:05 MST 2006" },
	{ "RubyDate", "Mon Jan 02 15:04:05 -0700 2006" },
	{ "RFC822", "02 Jan 06 15:04 MST" },
	{ "RFC822Z", "02 Jan 06 15:04 -0700" },
	{ "RFC850", "Monday, 02-Jan-06 15:04:05 MST" },
	{ "RFC1123", "Mon, 02 Jan 2006 15:04:05 MST" },
	{ "RFC1123Z", "Mon, 02 Jan 2006 15:04:05 -0700" },
	{ "RFC3339", "2006-01-02T15:04:05Z07:00" },
	{ "RFC3339Nano", "2006-01-02T15:04:05.999999999Z07:00" },
};

static struct str
layout_by_name(struct str name)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(named_layouts); i++)
		if (str_eq_c(name, named_layouts[i].name))
			return str_from_c(named_layouts[i].layout);
	return name;
}

/* -- layout scanning -- */

/* A layout split into a literal prefix, one element and the rest. */
struct chunk {
	struct str prefix, text, rest;
	enum element element;
};

/* Matches a fraction element such as ".000" or ",999" that no other digit follows. */
static enum element
fraction_at(struct str s, size_t *ret_len)
{
	size_t n = 1;

	if (s.len < 2 || (s.p[0] != '.' && s.p[0] != ',') || (s.p[1] != '0' && s.p[1] != '9'))
		return EL_NONE;
	while (n < s.len && s.p[n] == s.p[1])
		n++;
	if (n < s.len && ascii_is_digit(s.p[n]))
		return EL_NONE;
	*ret_len = n;
	return s.p[1] == '0' ? EL_FRACTION0 : EL_FRACTION9;
}

/* `s` must not be empty. */
static enum element
element_at(struct str s, size_t *ret_len)
{
	size_t i, len;

	/* "_2006" is an underscore and a year. */
	if (str_starts_with(s, STR("_2006")))
		return EL_NONE;
	for (i = 0; i < ARRAY_LEN(elements); i++) {
		/* The first byte rules out most elements cheaply. */
		if (s.p[0] != elements[i].text[0] ||
		    !str_starts_with(s, str_from_c(elements[i].text)))
			continue;
		len = strlen(elements[i].text);
		if (elements[i].ends_word && len < s.len && s.p[len] >= 'a' && s.p[len] <= 'z')
			continue;
		*ret_len = len;
		return elements[i].element;
	}
	return fraction_at(s, ret_len);
}

static struct chunk
next_chunk(struct str layout)
{
	struct chunk c = { .prefix = layout };
	size_t i, len = 0;

	for (i = 0; i < layout.len; i++) {
		c.element = element_at(str_tail(layout, i), &len);
		if (c.element == EL_NONE)
			continue;
		c.prefix = str_from(layout.p, i);
		c.text = str_from(layout.p + i, len);
		c.rest = str_tail(layout, i + len);
		return c;
	}
	c.text = c.rest = str_tail(layout, layout.len);
	return c;
}

/* -- formatting -- */

/* Writes a UTC offset in the style of the layout element `text`. */
static void
write_offset(struct buf *out, struct str text, int32_t offset)
{
	int32_t abs = offset < 0 ? -offset : offset;
	const char *colon = memchr(text.p, ':', text.len) != NULL ? ":" : "";

	if (text.p[0] == 'Z' && offset == 0) {
		buf_add_byte(out, 'Z');
		return;
	}
	buf_printf(out, "%c%02d", offset < 0 ? '-' : '+', abs / 3600);
	if (text.len > 3)
		buf_printf(out, "%s%02d", colon, abs / 60 % 60);
	if (text.len > 6)
		buf_printf(out, "%s%02d", colon, abs % 60);
}

static void
write_fraction(struct buf *out, const struct chunk *chunk, int nanosecond)
{
	char digits[16];
	size_t n = MIN(chunk->text.len - 1, 9);
	bool trim = chunk->element == EL_FRACTION9;

	snprintf(digits, sizeof(digits), "%09d", nanosecond);
	while (trim && n > 0 && digits[n - 1] == '0')
		n--;
	if (n == 0)
		return;
	buf_add_byte(out, chunk->text.p[0]);
	buf_add(out, digits, n);
}

static void
write_date(struct buf *out, enum element element, const struct civil *c)
{
	switch (element) {
	case EL_LONG_MONTH:
		buf_add_c(out, month_names[c->month - 1]);
		break;
	case EL_MONTH:
		buf_printf(out, "%.3s", month_names[c->month - 1]);
		break;
	case EL_NUM_MONTH:
		buf_printf(out, "%d", c->month);
		break;
	case EL_ZERO_MONTH:
		buf_printf(out, "%02d", c->month);
		break;
	case EL_LONG_WEEKDAY:
		buf_add_c(out, weekday_names[c->weekday]);
		break;
	case EL_WEEKDAY:
		buf_printf(out, "%.3s", weekday_names[c->weekday]);
		break;
	case EL_DAY:
		buf_printf(out, "%d", c->day);
		break;
	case EL_UNDER_DAY:
		buf_printf(out, "%2d", c->day);
		break;
	case EL_ZERO_DAY:
		buf_printf(out, "%02d", c->day);
		break;
	case EL_UNDER_YEAR_DAY:
		buf_printf(out, "%3d", c->year_day);
		break;
	case EL_ZERO_YEAR_DAY:
		buf_printf(out, "%03d", c->year_day);
		break;
	case EL_LONG_YEAR:
		buf_printf(out, "%04lld", (long long)c->year);
		break;
	default:
		assert(element == EL_YEAR);
		buf_printf(out, "%02d", (int)(c->year % 100));
		break;
	}
}

static void
write_element(struct buf *out, const struct chunk *chunk, const struct civil *c)
{
	int hour12 = c->hour % 12 == 0 ? 12 : c->hour % 12;

	switch (chunk->element) {
	case EL_HOUR:
		buf_printf(out, "%02d", c->hour);
		break;
	case EL_HOUR12:
		buf_printf(out, "%d", hour12);
		break;
	case EL_ZERO_HOUR12:
		buf_printf(out, "%02d", hour12);
		break;
	case EL_MINUTE:
		buf_printf(out, "%d", c->minute);
		break;
	case EL_ZERO_MINUTE:
		buf_printf(out, "%02d", c->minute);
		break;
	case EL_SECOND:
		buf_printf(out, "%d", c->second);
		break;
	case EL_ZERO_SECOND:
		buf_printf(out, "%02d", c->second);
		break;
	case EL_UPPER_PM:
		buf_add_c(out, c->hour >= 12 ? "PM" : "AM");
		break;
	case EL_LOWER_PM:
		buf_add_c(out, c->hour >= 12 ? "pm" : "am");
		break;
	case EL_ZONE_NAME:
		if (c->offset.abbrev[0] != '\0')
			buf_add_c(out, c->offset.abbrev);
		else
			write_offset(out, STR("-0700"), c->offset.seconds);
		break;
	case EL_ZONE_OFFSET:
		write_offset(out, chunk->text, c->offset.seconds);
		break;
	case EL_FRACTION0:
	case EL_FRACTION9:
		write_fraction(out, chunk, c->nanosecond);
		break;
	default:
		write_date(out, chunk->element, c);
		break;
	}
}

enum { LAYOUT_BYTE_STEPS = 12 };

enum builtin_status
builtin_time_format(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	struct time_operand t;
	struct chunk chunk;
	struct civil civil;
	struct sink sink;
	struct str layout;

	status = time_read(ctx, args[0], &t);
	if (status != BUILTIN_OK)
		return status;
	civil = time_break_down(&t);
	layout = layout_by_name(t.layout.len == 0 ? STR("RFC3339Nano") : t.layout);
	if (!builtin_charge_steps(ctx, LAYOUT_BYTE_STEPS * layout.len))
		return BUILTIN_HALT;
	sink_init(&sink, ctx);
	do {
		chunk = next_chunk(layout);
		sink_str(&sink, chunk.prefix);
		if (chunk.element != EL_NONE)
			write_element(&sink.buf, &chunk, &civil);
		layout = chunk.rest;
	} while (chunk.element != EL_NONE && layout.len > 0 && !sink.full);
	return sink_end(&sink, ret);
}

/* -- parsing -- */

/* Parser state. A month, day or day of the year is -1 until it is parsed. */
struct time_parser {
	struct str value; /* the remaining input */
	const char *range; /* name of an out-of-range field, or NULL */
	struct civil c;
	int year_day;
	bool am, pm;
};

static bool
read_digits(struct str *s, size_t min, size_t max, int *ret)
{
	size_t n = 0;

	for (*ret = 0; n < max && n < s->len && ascii_is_digit(s->p[n]); n++)
		*ret = *ret * 10 + (s->p[n] - '0');
	if (n < min)
		return false;
	*s = str_tail(*s, n);
	return true;
}

/* Matches one of `names`, in full or by its first three letters, ignoring case. */
static bool
read_name(struct str *s, const char *const *names, int n, bool whole, int *ret)
{
	size_t len;
	int i;

	for (i = 0; i < n; i++) {
		len = whole ? strlen(names[i]) : 3;
		if (s->len >= len && strncasecmp(s->p, names[i], len) == 0) {
			*ret = i;
			*s = str_tail(*s, len);
			return true;
		}
	}
	return false;
}

static void
check_range(struct time_parser *r, int v, int min, int max, const char *field)
{
	if (v < min || v > max)
		r->range = field;
}

/* Parses a decimal point and `digits` digits, of which nine are significant. */
static bool
read_fraction(struct time_parser *r, size_t digits)
{
	struct str s = r->value;
	size_t i;
	int ns = 0;

	if (s.len < digits + 1 || (s.p[0] != '.' && s.p[0] != ','))
		return false;
	for (i = 1; i <= digits; i++)
		if (!ascii_is_digit(s.p[i]))
			return false;
	for (i = 1; i <= 9; i++)
		ns = ns * 10 + (i <= digits ? s.p[i] - '0' : 0);
	r->c.nanosecond = ns;
	r->value = str_tail(s, digits + 1);
	return true;
}

/* Counts the digits after a leading decimal point. */
static size_t
fraction_digits(struct str s)
{
	size_t n = 1;

	if (s.len < 2 || (s.p[0] != '.' && s.p[0] != ',') || !ascii_is_digit(s.p[1]))
		return 0;
	while (n < s.len && ascii_is_digit(s.p[n]))
		n++;
	return n - 1;
}

static bool
read_second(struct time_parser *r, bool two, struct str layout_rest)
{
	enum element next;
	size_t digits;

	if (!read_digits(&r->value, two ? 2 : 1, 2, &r->c.second))
		return false;
	check_range(r, r->c.second, 0, 59, "second");
	/* The input may have a fraction even if the layout has none. */
	digits = fraction_digits(r->value);
	next = next_chunk(layout_rest).element;
	if (r->range != NULL || digits == 0 || next == EL_FRACTION0 || next == EL_FRACTION9)
		return true;
	return read_fraction(r, digits);
}

/* Parses a UTC offset in the style of the layout element `text`. */
static bool
read_offset(struct time_parser *r, struct str text)
{
	bool colon = memchr(text.p, ':', text.len) != NULL;
	int h = 0, m = 0, s = 0, sign;
	struct str v = r->value;

	r->c.offset.seconds = 0;
	if (text.p[0] == 'Z' && v.len > 0 && v.p[0] == 'Z') {
		r->value = str_tail(v, 1);
		return true;
	}
	if (v.len < text.len || (v.p[0] != '+' && v.p[0] != '-') ||
	    (colon && text.len > 3 && v.p[3] != ':') || (colon && text.len > 6 && v.p[6] != ':'))
		return false;
	sign = v.p[0] == '-' ? -1 : 1;
	v = str_tail(v, 1);
	if (!read_digits(&v, 2, 2, &h))
		return false;
	v = str_tail(v, colon && text.len > 3);
	if (text.len > 3 && !read_digits(&v, 2, 2, &m))
		return false;
	v = str_tail(v, colon && text.len > 6);
	if (text.len > 6 && !read_digits(&v, 2, 2, &s))
		return false;
	check_range(r, h, 0, 24, "time zone offset hour");
	check_range(r, m, 0, 60, "time zone offset minute");
	check_range(r, s, 0, 60, "time zone offset second");
	r->c.offset.seconds = sign * (h * 3600 + m * 60 + s);
	r->value = v;
	return true;
}

/* Returns the length of a leading offset such as "+03", or 0. */
static size_t
signed_hours(struct str s)
{
	struct str v = s;
	int hours;

	if (s.len < 2 || (s.p[0] != '+' && s.p[0] != '-'))
		return 0;
	v = str_tail(s, 1);
	if (!read_digits(&v, 1, 9, &hours) || hours > 23)
		return 0;
	return s.len - v.len;
}

/* Returns the length of a leading zone abbreviation, or 0: three capitals, four
 * or five ending in T, or one of Go's special cases. */
static size_t
zone_name_length(struct str s)
{
	size_t n = 0;

	if (s.len < 3)
		return 0;
	if (str_starts_with(s, STR("ChST")) || str_starts_with(s, STR("MeST")))
		return 4;
	if (str_starts_with(s, STR("GMT")))
		return 3 + signed_hours(str_tail(s, 3));
	if (s.p[0] == '+' || s.p[0] == '-')
		return signed_hours(s);
	while (n < 6 && n < s.len && s.p[n] >= 'A' && s.p[n] <= 'Z')
		n++;
	if (n == 3 || (n == 5 && s.p[4] == 'T') ||
	    (n == 4 && (s.p[3] == 'T' || str_starts_with(s, STR("WITA")))))
		return n;
	return 0;
}

/* Skips a zone abbreviation. As in Go, it does not set the offset, not even for
 * GMT+3. */
static bool
read_zone_name(struct time_parser *r)
{
	size_t n = zone_name_length(r->value);

	if (n == 0)
		return false;
	r->value = str_tail(r->value, n);
	return true;
}

static bool
read_am_pm(struct time_parser *r, const char *am, const char *pm)
{
	r->pm = str_starts_with(r->value, str_from_c(pm));
	r->am = str_starts_with(r->value, str_from_c(am));
	if (!r->pm && !r->am)
		return false;
	r->value = str_tail(r->value, 2);
	return true;
}

static bool
read_year(struct time_parser *r, bool whole)
{
	int year;

	if (!read_digits(&r->value, whole ? 4 : 2, whole ? 4 : 2, &year))
		return false;
	r->c.year = whole ? year : year + (year >= 69 ? 1900 : 2000);
	return true;
}

static void
skip_blanks(struct str *s, size_t max)
{
	while (max-- > 0 && s->len > 0 && s->p[0] == ' ')
		*s = str_tail(*s, 1);
}

static bool
read_date(struct time_parser *r, const struct chunk *chunk)
{
	struct str *v = &r->value;
	int n;

	switch (chunk->element) {
	case EL_LONG_MONTH:
	case EL_MONTH:
		if (!read_name(v, month_names, 12, chunk->element == EL_LONG_MONTH, &n))
			return false;
		r->c.month = n + 1;
		return true;
	case EL_NUM_MONTH:
	case EL_ZERO_MONTH:
		if (!read_digits(v, chunk->element == EL_ZERO_MONTH ? 2 : 1, 2, &r->c.month))
			return false;
		check_range(r, r->c.month, 1, 12, "month");
		return true;
	case EL_LONG_WEEKDAY:
	case EL_WEEKDAY: /* validated but ignored */
		return read_name(v, weekday_names, 7, chunk->element == EL_LONG_WEEKDAY, &n);
	case EL_UNDER_DAY:
		skip_blanks(v, 1);
		return read_digits(v, 1, 2, &r->c.day);
	case EL_DAY:
		return read_digits(v, 1, 2, &r->c.day);
	case EL_ZERO_DAY:
		return read_digits(v, 2, 2, &r->c.day);
	case EL_UNDER_YEAR_DAY:
		skip_blanks(v, 2);
		return read_digits(v, 1, 3, &r->year_day);
	case EL_ZERO_YEAR_DAY:
		return read_digits(v, 3, 3, &r->year_day);
	default:
		return read_year(r, chunk->element == EL_LONG_YEAR);
	}
}

static bool
read_element(struct time_parser *r, const struct chunk *chunk)
{
	enum element e = chunk->element;
	bool ok;

	switch (e) {
	case EL_HOUR:
	case EL_HOUR12:
	case EL_ZERO_HOUR12:
		ok = read_digits(&r->value, e == EL_ZERO_HOUR12 ? 2 : 1, 2, &r->c.hour);
		check_range(r, r->c.hour, 0, e == EL_HOUR ? 23 : 12, "hour");
		return ok;
	case EL_MINUTE:
	case EL_ZERO_MINUTE:
		ok = read_digits(&r->value, e == EL_ZERO_MINUTE ? 2 : 1, 2, &r->c.minute);
		check_range(r, r->c.minute, 0, 59, "minute");
		return ok;
	case EL_SECOND:
	case EL_ZERO_SECOND:
		return read_second(r, e == EL_ZERO_SECOND, chunk->rest);
	case EL_UPPER_PM:
		return read_am_pm(r, "AM", "PM");
	case EL_LOWER_PM:
		return read_am_pm(r, "am", "pm");
	case EL_ZONE_NAME:
		return read_zone_name(r);
	case EL_ZONE_OFFSET:
		return read_offset(r, chunk->text);
	case EL_FRACTION0:
		return read_fraction(r, chunk->text.len - 1);
	case EL_FRACTION9: /* optional */
		return fraction_digits(r->value) == 0 ||
		    read_fraction(r, fraction_digits(r->value));
	default:
		return read_date(r, chunk);
	}
}

/* Matches literal layout text. A run of spaces matches any run of spaces. */
static bool
skip_text(struct str *value, struct str text)
{
	while (text.len > 0) {
		if (text.p[0] == ' ') {
			if (value->len > 0 && value->p[0] != ' ')
				return false;
			skip_blanks(&text, text.len);
			skip_blanks(value, value->len);
			continue;
		}
		if (value->len == 0 || value->p[0] != text.p[0])
			return false;
		*value = str_tail(*value, 1);
		text = str_tail(text, 1);
	}
	return true;
}

/* Quotes as Go's time package does, with non-ASCII bytes in hexadecimal. */
static void
quote(struct buf *out, struct str s)
{
	size_t i;

	buf_add_byte(out, '"');
	for (i = 0; i < s.len; i++) {
		unsigned char c = (unsigned char)s.p[i];

		if (c >= 0x80 || c < ' ') {
			buf_printf(out, "\\x%02x", c);
			continue;
		}
		if (c == '"' || c == '\\')
			buf_add_byte(out, '\\');
		buf_add_byte(out, (char)c);
	}
	buf_add_byte(out, '"');
}

/* Fails with: parsing time "x" as "layout": cannot parse "rest" as "element". */
static enum builtin_status
cannot_parse(struct builtin_ctx *ctx, struct str text, struct str layout, struct str rest,
    struct str element)
{
	struct buf out = { 0 };

	buf_add_c(&out, "parsing time ");
	quote(&out, text);
	buf_add_c(&out, " as ");
	quote(&out, layout);
	buf_add_c(&out, ": cannot parse ");
	quote(&out, rest);
	buf_add_c(&out, " as ");
	quote(&out, element);
	(void)builtin_fail(ctx, "%s", buf_cstr(&out));
	buf_fini(&out);
	return BUILTIN_ERROR;
}

/* Fails with: parsing time "x": <reason>, followed by the quoted `extra`. */
static enum builtin_status
bad_text(struct builtin_ctx *ctx, struct str text, const char *reason, const struct str *extra)
{
	struct buf out = { 0 };

	buf_add_c(&out, "parsing time ");
	quote(&out, text);
	buf_printf(&out, ": %s", reason);
	if (extra != NULL)
		quote(&out, *extra);
	(void)builtin_fail(ctx, "%s", buf_cstr(&out));
	buf_fini(&out);
	return BUILTIN_ERROR;
}

/* Derives month and day from the day of the year. Returns an error message on a
 * conflict, otherwise NULL. */
static const char *
use_year_day(struct time_parser *r)
{
	struct tz_date date;

	if (r->year_day < 1 || r->year_day > 365 + is_leap_year(r->c.year))
		return "day-of-year out of range";
	date = date_from_days(days_from_date(r->c.year, 1, r->year_day));
	if (r->c.month >= 0 && r->c.month != (int)date.month)
		return "day-of-year does not match month";
	if (r->c.day >= 0 && r->c.day != (int)date.day)
		return "day-of-year does not match day";
	r->c.month = (int)date.month;
	r->c.day = (int)date.day;
	return NULL;
}

/* Applies defaults, validates the date and converts it to nanoseconds. */
static enum builtin_status
finish(struct builtin_ctx *ctx, struct time_parser *r, struct str text, struct value *ret)
{
	const char *error = NULL;
	struct tz_date date;
	int64_t ns;

	if (r->pm && r->c.hour < 12)
		r->c.hour += 12;
	else if (r->am && r->c.hour == 12)
		r->c.hour = 0;
	if (r->year_day >= 0)
		error = use_year_day(r);
	if (error != NULL)
		return bad_text(ctx, text, error, NULL);
	r->c.month = r->c.month < 0 ? 1 : r->c.month;
	r->c.day = r->c.day < 0 ? 1 : r->c.day;
	date = date_from_days(days_from_date(r->c.year, (unsigned)r->c.month, r->c.day));
	if ((int)date.day != r->c.day || (int)date.month != r->c.month)
		return bad_text(ctx, text, "day out of range", NULL);
	if (!civil_to_ns(&r->c, &ns))
		return time_out_of_range(ctx);
	*ret = value_int(ns);
	return BUILTIN_OK;
}

static enum builtin_status
parse(struct builtin_ctx *ctx, struct str layout, struct str text, struct value *ret)
{
	struct time_parser r = { .value = text, .year_day = -1, .c = { .month = -1, .day = -1 } };
	struct str rest = layout, before;
	struct buf range = { 0 };
	struct chunk chunk;

	if (!builtin_charge_steps(ctx, layout.len + text.len))
		return BUILTIN_HALT;
	for (;; rest = chunk.rest) {
		chunk = next_chunk(rest);
		if (!skip_text(&r.value, chunk.prefix))
			return cannot_parse(ctx, text, layout, r.value, chunk.prefix);
		if (chunk.element == EL_NONE)
			break;
		before = r.value;
		if (!read_element(&r, &chunk) && r.range == NULL)
			return cannot_parse(ctx, text, layout, before, chunk.text);
		if (r.range != NULL) {
			buf_printf(&range, "%s out of range", r.range);
			(void)bad_text(ctx, text, buf_cstr(&range), NULL);
			buf_fini(&range);
			return BUILTIN_ERROR;
		}
	}
	if (r.value.len > 0)
		return bad_text(ctx, text, "extra text: ", &r.value);
	return finish(ctx, &r, text, ret);
}

enum builtin_status
builtin_time_parse_ns(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return parse(ctx, layout_by_name(value_str(args[0])), value_str(args[1]), ret);
}

enum builtin_status
builtin_time_parse_rfc3339_ns(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return parse(ctx, layout_by_name(STR("RFC3339")), value_str(args[0]), ret);
}
