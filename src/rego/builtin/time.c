/* The time.* builtins for calendar fields, date arithmetic and durations, with
 * IANA time zones. */
#include "rego/builtin/time.h"

#include <assert.h>

#include "base/ascii.h"
#include "rego/builtin/eval_cache.h"

enum { DAY_S = 86400 };

const char *const month_names[12] = { "January", "February", "March", "April", "May", "June",
	"July", "August", "September", "October", "November", "December" };
const char *const weekday_names[7] = { "Sunday", "Monday", "Tuesday", "Wednesday", "Thursday",
	"Friday", "Saturday" };

/* -- zones ----------------------------------------------------------------- */

enum builtin_status
time_zone(struct builtin_ctx *ctx, struct str name, const struct tz **ret)
{
	struct builtin_cache *cache;
	struct tz *tz;

	/* Results must not depend on the host's time zone, so "Local" is UTC. */
	if (str_eq(name, STR("Local")))
		name = STR("UTC");
	*ret = tz_get_cached(name);
	if (*ret != NULL)
		return BUILTIN_OK;
	cache = builtin_get_cache(ctx);
	tz = map_get(&cache->zones, name);
	if (tz == NULL) {
		if (cache->zones.n >= CACHE_ZONES_MAX)
			return builtin_fail(ctx, "more than %d time zones", CACHE_ZONES_MAX);
		if (tz_load(name, &tz, &ctx->diag) != OK)
			return BUILTIN_ERROR;
		(void)map_put(&cache->zones, str_from(mem_memdup0(name.p, name.len), name.len), tz);
	}
	*ret = tz;
	return BUILTIN_OK;
}

/* -- civil time conversion -- */

/* Divides and rounds toward negative infinity. */
static int64_t
floor_div(int64_t a, int64_t b)
{
	return a / b - (a % b < 0);
}

struct civil
civil_from_ns(int64_t ns, struct tz_offset offset)
{
	int64_t seconds = floor_div(ns, NS_PER_S) + offset.seconds;
	int64_t days = floor_div(seconds, DAY_S);
	int64_t rest = seconds - days * DAY_S;
	struct tz_date date = date_from_days(days);

	return (struct civil){
		.year = date.year,
		.month = (int)date.month,
		.day = (int)date.day,
		.hour = (int)(rest / 3600),
		.minute = (int)(rest / 60 % 60),
		.second = (int)(rest % 60),
		.nanosecond = (int)((ns % NS_PER_S + NS_PER_S) % NS_PER_S),
		.weekday = (int)(((days + 4) % 7 + 7) % 7),
		.year_day = (int)(days - days_from_date(date.year, 1, 1)) + 1,
		.offset = offset,
	};
}

bool
civil_to_ns(const struct civil *c, int64_t *ret)
{
	int64_t seconds, months = c->month - 1, year;
	__int128 ns;

	year = c->year + floor_div(months, 12);
	if (year < -1000000 || year > 1000000)
		return false;
	seconds = days_from_date(year, (unsigned)(months - floor_div(months, 12) * 12) + 1, c->day);
	seconds = seconds * DAY_S + c->hour * 3600 + c->minute * 60 + c->second - c->offset.seconds;
	ns = (__int128)seconds * NS_PER_S + c->nanosecond;
	if (ns < INT64_MIN || ns > INT64_MAX)
		return false;
	*ret = (int64_t)ns;
	return true;
}

/* -- time operands -- */

static const char bad_time[] = "either number (ns) or [number (ns), string (tz)]";

static enum builtin_status
read_ns(struct builtin_ctx *ctx, struct value v, int64_t *ret)
{
	if (!value_is_number(v))
		return builtin_operand_fail(ctx, 1, "number", v);
	if (!value_to_int64(v, ret))
		return builtin_fail(ctx, "timestamp too big");
	return BUILTIN_OK;
}

enum builtin_status
time_read(struct builtin_ctx *ctx, struct value v, struct time_operand *ret)
{
	struct value ns = v, zone = value_string_c(""), layout = zone;
	enum builtin_status status;

	if (v.tag == VALUE_ARRAY && v.len > 0) {
		ns = v.items[0];
		zone = v.len > 1 ? v.items[1] : zone;
		layout = v.len > 2 ? v.items[2] : layout;
	} else if (!value_is_number(v)) {
		return builtin_operand_fail(ctx, 1, bad_time, v);
	}
	if (!value_is_number(ns))
		return builtin_operand_fail(ctx, 1, "number", ns);
	if (zone.tag != VALUE_STRING)
		return builtin_operand_fail(ctx, 1, "string", zone);
	status = time_zone(ctx, value_str(zone), &ret->tz);
	if (status != BUILTIN_OK)
		return status;
	if (layout.tag != VALUE_STRING)
		return builtin_operand_fail(ctx, 1, "string", layout);
	ret->layout = value_str(layout);
	return read_ns(ctx, ns, &ret->ns);
}

struct civil
time_break_down(const struct time_operand *t)
{
	return civil_from_ns(t->ns, tz_at(t->tz, floor_div(t->ns, NS_PER_S)));
}

static enum builtin_status
int_triple(struct builtin_ctx *ctx, int64_t a, int64_t b, int64_t c, struct value *ret)
{
	struct value *items = builtin_items(ctx, 3);

	if (items == NULL)
		return BUILTIN_HALT;
	items[0] = value_int(a);
	items[1] = value_int(b);
	items[2] = value_int(c);
	*ret = value_array(items, 3);
	return BUILTIN_OK;
}

enum builtin_status
time_out_of_range(struct builtin_ctx *ctx)
{
	return builtin_fail(ctx, "time outside of valid range");
}

enum builtin_status
builtin_time_now_ns(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	UNUSED(args);
	*ret = value_int(ctx->now_ns);
	return BUILTIN_OK;
}

enum builtin_status
builtin_time_clock(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct time_operand t;
	enum builtin_status status = time_read(ctx, args[0], &t);
	struct civil c;

	if (status != BUILTIN_OK)
		return status;
	c = time_break_down(&t);
	return int_triple(ctx, c.hour, c.minute, c.second, ret);
}

enum builtin_status
builtin_time_date(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct time_operand t;
	enum builtin_status status = time_read(ctx, args[0], &t);
	struct civil c;

	if (status != BUILTIN_OK)
		return status;
	c = time_break_down(&t);
	return int_triple(ctx, c.year, c.month, c.day, ret);
}

enum builtin_status
builtin_time_weekday(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct time_operand t;
	enum builtin_status status = time_read(ctx, args[0], &t);

	if (status != BUILTIN_OK)
		return status;
	*ret = value_string_c(weekday_names[time_break_down(&t).weekday]);
	return BUILTIN_OK;
}

/* -- arithmetic ------------------------------------------------------------ */

/* Reads a date offset. The allowed range covers every representable time. */
static bool
read_date_offset(struct builtin_ctx *ctx, unsigned pos, struct value v, int *ret,
    enum builtin_status *ret_status)
{
	int64_t n;

	*ret_status = BUILTIN_TYPE_ERROR;
	if (!builtin_int(ctx, pos, v, &n))
		return false;
	if (n < -1000000000 || n > 1000000000) {
		*ret_status = time_out_of_range(ctx);
		return false;
	}
	*ret = (int)n;
	return true;
}

/* Converts local time `c` in a zone to an instant. An ambiguous or skipped
 * local time is resolved as in Go. */
static bool
civil_in_zone(struct civil *c, const struct tz *tz, int64_t *ret)
{
	int64_t ns, seconds;

	c->offset.seconds = 0;
	if (!civil_to_ns(c, &ns))
		return false;
	seconds = floor_div(ns, NS_PER_S);
	c->offset = tz_at(tz, seconds);
	c->offset = tz_at(tz, seconds - c->offset.seconds);
	return civil_to_ns(c, ret);
}

enum builtin_status
builtin_time_add_date(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status;
	struct time_operand t;
	struct civil c;
	int years, months, days;
	int64_t ns;

	status = time_read(ctx, args[0], &t);
	if (status != BUILTIN_OK || !read_date_offset(ctx, 2, args[1], &years, &status) ||
	    !read_date_offset(ctx, 3, args[2], &months, &status) ||
	    !read_date_offset(ctx, 4, args[3], &days, &status))
		return status;
	c = time_break_down(&t);
	c.year += years;
	c.month += months;
	c.day += days;
	if (!civil_in_zone(&c, t.tz, &ns))
		return time_out_of_range(ctx);
	*ret = value_int(ns);
	return BUILTIN_OK;
}

static int
days_in_month(int64_t year, int month)
{
	int64_t next = month == 12 ? days_from_date(year + 1, 1, 1) :
				     days_from_date(year, (unsigned)month + 1, 1);

	return (int)(next - days_from_date(year, (unsigned)month, 1));
}

/* Computes b - a as years, months, days, hours, minutes and seconds. A negative
 * field borrows from the next larger unit. */
static void
difference(const struct civil *a, const struct civil *b, int64_t out[6])
{
	out[0] = b->year - a->year;
	out[1] = b->month - a->month;
	out[2] = b->day - a->day;
	out[3] = b->hour - a->hour;
	out[4] = b->minute - a->minute;
	out[5] = b->second - a->second;
	if (out[5] < 0) {
		out[5] += 60;
		out[4]--;
	}
	if (out[4] < 0) {
		out[4] += 60;
		out[3]--;
	}
	if (out[3] < 0) {
		out[3] += 24;
		out[2]--;
	}
	if (out[2] < 0) {
		out[2] += days_in_month(a->year, a->month);
		out[1]--;
	}
	if (out[1] < 0) {
		out[1] += 12;
		out[0]--;
	}
}

enum builtin_status
builtin_time_diff(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct time_operand t1, t2, earlier, later;
	enum builtin_status status;
	struct value *items;
	struct civil a, b;
	int64_t parts[6];
	size_t i;

	status = time_read(ctx, args[0], &t1);
	if (status == BUILTIN_OK)
		status = time_read(ctx, args[1], &t2);
	if (status != BUILTIN_OK)
		return status;
	t2.tz = t1.tz;
	earlier = t1.ns > t2.ns ? t2 : t1;
	later = t1.ns > t2.ns ? t1 : t2;
	a = time_break_down(&earlier);
	b = time_break_down(&later);
	difference(&a, &b, parts);
	items = builtin_items(ctx, 6);
	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < 6; i++)
		items[i] = value_int(parts[i]);
	*ret = value_array(items, 6);
	return BUILTIN_OK;
}

/* -- durations ------------------------------------------------------------- */

static const struct {
	const char *name;
	int64_t ns;
} units[] = {
	{ "ns", 1 },
	{ "us", NS_PER_US },
	{ "\xc2\xb5s", NS_PER_US },
	{ "\xce\xbcs", NS_PER_US },
	{ "ms", NS_PER_MS },
	{ "s", NS_PER_S },
	{ "m", 60 * NS_PER_S },
	{ "h", 3600 * NS_PER_S },
	{ "d", 24 * 3600 * NS_PER_S },
	{ "w", 7 * 24 * 3600 * NS_PER_S },
	{ "y", 365 * 24 * 3600 * NS_PER_S },
};

static int64_t
unit_ns(struct str name)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(units); i++)
		if (str_eq_c(name, units[i].name))
			return units[i].ns;
	return 0;
}

/* Parses one component such as "1.5h" at `*i` and adds it to `*total`. Returns
 * an error message or NULL. */
static const char *
duration_part(struct str s, size_t *i, __int128 *total, struct str *ret_unit)
{
	const __int128 max = (__int128)1 << 63;
	__int128 whole = 0;
	double part = 0, scale = 1;
	size_t from = *i, digits;
	int64_t ns;

	for (; *i < s.len && ascii_is_digit(s.p[*i]); (*i)++) {
		whole = whole * 10 + (s.p[*i] - '0');
		if (whole > max)
			return "invalid duration";
	}
	digits = *i - from;
	if (*i < s.len && s.p[*i] == '.') {
		for ((*i)++; *i < s.len && ascii_is_digit(s.p[*i]); (*i)++) {
			if (scale < 1e18) {
				part = part * 10 + (s.p[*i] - '0');
				scale *= 10;
			}
			digits++;
		}
	}
	if (digits == 0)
		return "invalid duration";
	from = *i;
	while (*i < s.len && s.p[*i] != '.' && !ascii_is_digit(s.p[*i]))
		(*i)++;
	if (*i == from)
		return "missing unit in duration";
	*ret_unit = str_from(s.p + from, *i - from);
	ns = unit_ns(*ret_unit);
	if (ns == 0)
		return "unknown unit";
	*total += whole * ns + (int64_t)(part * ((double)ns / scale));
	return whole > max / ns || *total > max ? "invalid duration" : NULL;
}

static enum builtin_status
bad_duration(struct builtin_ctx *ctx, struct str s, const char *error, struct str unit)
{
	struct buf text = { 0 };

	buf_printf(&text, "time: %s ", error);
	if (strcmp(error, "unknown unit") == 0) {
		value_to_rego(value_string(unit), &text);
		buf_add_c(&text, " in duration ");
	}
	value_to_rego(value_string(s), &text);
	(void)builtin_fail(ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

enum builtin_status
builtin_time_parse_duration_ns(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str s = value_str(args[0]), unit = { NULL, 0 };
	bool negative = s.len > 0 && s.p[0] == '-';
	size_t i = s.len > 0 && (s.p[0] == '-' || s.p[0] == '+') ? 1 : 0;
	const char *error = NULL;
	__int128 total = 0;

	if (s.len == i)
		return bad_duration(ctx, s, "invalid duration", unit);
	if (s.len == i + 1 && s.p[i] == '0') {
		*ret = value_int(0);
		return BUILTIN_OK;
	}
	while (i < s.len && error == NULL)
		error = duration_part(s, &i, &total, &unit);
	total = negative ? -total : total;
	if (error == NULL && total > INT64_MAX)
		error = "invalid duration";
	if (error != NULL)
		return bad_duration(ctx, s, error, unit);
	*ret = value_int((int64_t)total);
	return BUILTIN_OK;
}
