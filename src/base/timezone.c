/* Parser for time zone files (TZif, RFC 8536), with daylight saving time rules.
 *
 * A file lists the instants at which the offset changes and ends with a POSIX
 * TZ rule ("CET-1CEST,M3.5.0,M10.5.0/3") for all later times. Every count is
 * checked against the file size before use, so a corrupt file only causes an
 * error. */
#include "base/timezone.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/mem.h"

enum { DAY_S = 86400, TYPES_MAX = 256, RULE_HOURS_MAX = 167 };

struct tz_type {
	int32_t seconds;
	bool dst;
	char abbrev[TZ_ABBREV_MAX];
};

/* The day and time of a recurring DST transition. */
struct tz_change {
	enum { CHANGE_JULIAN, CHANGE_DAY, CHANGE_MONTH } kind;
	int month, week, day;
	int32_t time_s;
};

struct tz {
	size_t n; /* number of transitions */
	int64_t *at; /* transition times, sorted */
	unsigned char *type; /* type in effect from each transition */
	size_t n_types;
	struct tz_type *types;
	/* The rule for times after the last transition. */
	bool has_rule, has_dst;
	struct tz_type std, dst;
	struct tz_change dst_start, dst_end;
};

/* -- Calendar -------------------------------------------------------------- */

bool
is_leap_year(int64_t year)
{
	return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

/* This counts in 400-year eras that start in March, so that the leap day ends
 * the year. */
int64_t
days_from_date(int64_t year, unsigned month, int64_t day)
{
	int64_t y = year - (month <= 2), era, year_of_era, day_of_year;

	era = (y >= 0 ? y : y - 399) / 400;
	year_of_era = y - era * 400;
	day_of_year = (153 * ((int64_t)month + (month > 2 ? -3 : 9)) + 2) / 5;
	return era * 146097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 +
	    day_of_year + day - 1 - 719468;
}

struct tz_date
date_from_days(int64_t days)
{
	int64_t z = days + 719468, era, doe, yoe, doy, mp;
	struct tz_date date;

	era = (z >= 0 ? z : z - 146096) / 146097;
	doe = z - era * 146097;
	yoe = (doe - doe / 1460 + doe / 36524 - doe / 146096) / 365;
	doy = doe - (365 * yoe + yoe / 4 - yoe / 100);
	mp = (5 * doy + 2) / 153;
	date.day = (unsigned)(doy - (153 * mp + 2) / 5 + 1);
	date.month = (unsigned)(mp < 10 ? mp + 3 : mp - 9);
	date.year = yoe + era * 400 + (date.month <= 2);
	return date;
}

/* -- POSIX TZ rule --------------------------------------------------------- */

struct scan {
	const char *p, *end;
};

static bool
scan_char(struct scan *s, char c)
{
	if (s->p == s->end || *s->p != c)
		return false;
	s->p++;
	return true;
}

static bool
scan_int(struct scan *s, int max, int *ret)
{
	int n = 0;
	const char *from = s->p;

	for (; s->p < s->end && *s->p >= '0' && *s->p <= '9'; s->p++) {
		n = n * 10 + (*s->p - '0');
		if (n > max)
			return false;
	}
	*ret = n;
	return s->p > from;
}

/* Parses an abbreviation: "CET" or "<+03>". */
static bool
scan_name(struct scan *s, char out[TZ_ABBREV_MAX])
{
	bool quoted = scan_char(s, '<');
	size_t n = 0;

	while (s->p < s->end && n < TZ_ABBREV_MAX - 1) {
		char c = *s->p;

		if (quoted ? c == '>' : !((c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z')))
			break;
		out[n++] = c;
		s->p++;
	}
	out[n] = '\0';
	return n >= 3 && (!quoted || scan_char(s, '>'));
}

/* Parses [+-]hh[:mm[:ss]] into seconds. */
static bool
scan_time(struct scan *s, int32_t *ret)
{
	int sign = 1, h, m = 0, sec = 0;

	if (scan_char(s, '-'))
		sign = -1;
	else
		(void)scan_char(s, '+');
	if (!scan_int(s, RULE_HOURS_MAX, &h))
		return false;
	if (scan_char(s, ':') && !scan_int(s, 59, &m))
		return false;
	if (m > 0 && scan_char(s, ':') && !scan_int(s, 59, &sec))
		return false;
	*ret = sign * (h * 3600 + m * 60 + sec);
	return true;
}

/* Parses a transition: ",M3.5.0/2", ",J60" or ",59". */
static bool
scan_change(struct scan *s, struct tz_change *ret)
{
	struct tz_change c = { .time_s = 2 * 3600 };

	if (!scan_char(s, ','))
		return false;
	if (scan_char(s, 'M')) {
		c.kind = CHANGE_MONTH;
		if (!scan_int(s, 12, &c.month) || !scan_char(s, '.') || !scan_int(s, 5, &c.week) ||
		    !scan_char(s, '.') || !scan_int(s, 6, &c.day) || c.month == 0 || c.week == 0)
			return false;
	} else {
		c.kind = scan_char(s, 'J') ? CHANGE_JULIAN : CHANGE_DAY;
		if (!scan_int(s, 365, &c.day))
			return false;
	}
	if (scan_char(s, '/') && !scan_time(s, &c.time_s))
		return false;
	*ret = c;
	return true;
}

static bool
parse_rule(struct tz *tz, struct str text)
{
	struct scan s = { text.p, text.p + text.len };

	if (!scan_name(&s, tz->std.abbrev) || !scan_time(&s, &tz->std.seconds))
		return false;
	tz->std.seconds = -tz->std.seconds; /* POSIX offsets are west of UTC. */
	if (s.p == s.end)
		return true;
	tz->has_dst = true;
	tz->dst.dst = true;
	tz->dst.seconds = tz->std.seconds + 3600;
	if (!scan_name(&s, tz->dst.abbrev))
		return false;
	if (s.p < s.end && *s.p != ',') {
		if (!scan_time(&s, &tz->dst.seconds))
			return false;
		tz->dst.seconds = -tz->dst.seconds;
	}
	return scan_change(&s, &tz->dst_start) && scan_change(&s, &tz->dst_end) && s.p == s.end;
}

/* Returns the day of the transition in `year`, as days since 1970. */
static int64_t
change_day(const struct tz_change *c, int64_t year)
{
	int64_t first, day, next;
	int weekday;

	switch (c->kind) {
	case CHANGE_JULIAN: /* 1-based, never counting the leap day */
		day = days_from_date(year, 1, 1) + c->day - 1;
		return day + (is_leap_year(year) && c->day >= 60);
	case CHANGE_DAY:
		return days_from_date(year, 1, 1) + c->day;
	case CHANGE_MONTH:
		break;
	}
	first = days_from_date(year, (unsigned)c->month, 1);
	next = c->month == 12 ? days_from_date(year + 1, 1, 1) :
				days_from_date(year, (unsigned)c->month + 1, 1);
	weekday = (int)(((first + 4) % 7 + 7) % 7); /* Day 0 was a Thursday. */
	day = first + (c->day - weekday + 7) % 7 + 7 * (c->week - 1);
	return day < next ? day : day - 7;
}

static const struct tz_type *
rule_at(const struct tz *tz, int64_t t)
{
	int64_t local = t + tz->std.seconds, days, start, end;
	struct tz_date date;

	if (!tz->has_dst)
		return &tz->std;
	days = local / DAY_S - (local % DAY_S < 0);
	date = date_from_days(days);
	start = change_day(&tz->dst_start, date.year) * DAY_S + tz->dst_start.time_s -
	    tz->std.seconds;
	end = change_day(&tz->dst_end, date.year) * DAY_S + tz->dst_end.time_s - tz->dst.seconds;
	if (start < end)
		return t >= start && t < end ? &tz->dst : &tz->std;
	return t >= end && t < start ? &tz->std : &tz->dst;
}

/* -- TZif file ------------------------------------------------------------- */

/* A read cursor. Reading past the end sets `short_read`. */
struct bytes {
	const unsigned char *p;
	size_t left;
	bool short_read;
};

static const unsigned char *
consume(struct bytes *b, size_t n)
{
	const unsigned char *p = b->p;

	if (n > b->left) {
		b->short_read = true;
		return NULL;
	}
	b->p += n;
	b->left -= n;
	return p;
}

static int64_t
big_endian(const unsigned char *p, size_t n)
{
	uint64_t u = (p[0] & 0x80) != 0 ? UINT64_MAX : 0;
	size_t i;

	for (i = 0; i < n; i++)
		u = u << 8 | p[i];
	return (int64_t)u;
}

struct header {
	char version;
	size_t isut, isstd, leap, time, type, chars; /* counts */
};

static bool
read_header(struct bytes *b, struct header *ret)
{
	const unsigned char *p = consume(b, 44);

	if (p == NULL || memcmp(p, "TZif", 4) != 0)
		return false;
	ret->version = (char)p[4];
	ret->isut = (uint32_t)big_endian(p + 20, 4);
	ret->isstd = (uint32_t)big_endian(p + 24, 4);
	ret->leap = (uint32_t)big_endian(p + 28, 4);
	ret->time = (uint32_t)big_endian(p + 32, 4);
	ret->type = (uint32_t)big_endian(p + 36, 4);
	ret->chars = (uint32_t)big_endian(p + 40, 4);
	return ret->type > 0 && ret->type <= TYPES_MAX && ret->time <= TZ_FILE_MAX &&
	    ret->leap <= TZ_FILE_MAX && ret->chars <= TZ_FILE_MAX && ret->isut <= TZ_FILE_MAX &&
	    ret->isstd <= TZ_FILE_MAX;
}

/* Returns the size of a data block whose times are `width` bytes wide. */
static size_t
block_size(const struct header *h, size_t width)
{
	return h->time * (width + 1) + h->type * 6 + h->chars + h->leap * (width + 4) + h->isstd +
	    h->isut;
}

static bool
read_types(struct tz *tz, const unsigned char *p, const char *chars, size_t n_chars)
{
	size_t i, at, len;

	for (i = 0; i < tz->n_types; i++, p += 6) {
		tz->types[i].seconds = (int32_t)big_endian(p, 4);
		tz->types[i].dst = p[4] != 0;
		at = p[5];
		if (at >= n_chars || tz->types[i].seconds < -DAY_S || tz->types[i].seconds > DAY_S)
			return false;
		len = strnlen(chars + at, n_chars - at);
		len = MIN(len, TZ_ABBREV_MAX - 1);
		memcpy(tz->types[i].abbrev, chars + at, len);
	}
	return true;
}

static bool
read_block(struct tz *tz, struct bytes *b, const struct header *h, size_t width)
{
	const unsigned char *times, *indexes, *types, *chars;
	size_t i;

	times = consume(b, h->time * width);
	indexes = consume(b, h->time);
	types = consume(b, h->type * 6);
	chars = consume(b, h->chars);
	(void)consume(b, h->leap * (width + 4) + h->isstd + h->isut);
	if (b->short_read)
		return false;
	tz->n = h->time;
	tz->at = mem_calloc(h->time, sizeof(*tz->at));
	tz->type = mem_calloc(h->time, 1);
	tz->n_types = h->type;
	tz->types = mem_calloc(h->type, sizeof(*tz->types));
	for (i = 0; i < h->time; i++) {
		tz->at[i] = big_endian(times + i * width, width);
		tz->type[i] = indexes[i];
		if (indexes[i] >= h->type || (i > 0 && tz->at[i] <= tz->at[i - 1]))
			return false;
	}
	return read_types(tz, types, (const char *)chars, h->chars);
}

/* Parses the footer: a rule between two newlines. */
static bool
read_footer(struct tz *tz, struct bytes *b)
{
	const char *p = (const char *)b->p, *end;

	if (b->left < 2 || p[0] != '\n')
		return false;
	end = memchr(p + 1, '\n', b->left - 1);
	if (end == NULL)
		return false;
	if (end == p + 1)
		return true; /* Without a rule, the last offset applies. */
	tz->has_rule = parse_rule(tz, str_from(p + 1, (size_t)(end - p - 1)));
	return tz->has_rule;
}

static bool
read_file(struct tz *tz, struct bytes *b)
{
	struct header h;

	if (!read_header(b, &h))
		return false;
	if (h.version == '\0')
		return read_block(tz, b, &h, 4);
	return consume(b, block_size(&h, 4)) != NULL && read_header(b, &h) &&
	    read_block(tz, b, &h, 8) && read_footer(tz, b);
}

enum err
tz_parse(struct str bytes, struct tz **ret, struct diag *diag)
{
	struct bytes b = { (const unsigned char *)bytes.p, bytes.len, false };
	struct tz *tz = mem_zalloc(sizeof(*tz));

	if (!read_file(tz, &b)) {
		tz_free(tz);
		return err_set(diag, ERR_CORRUPT, "malformed time zone information");
	}
	*ret = tz;
	return OK;
}

void
tz_free(struct tz *tz)
{
	if (tz == NULL)
		return;
	mem_free(tz->at);
	mem_free(tz->type);
	mem_free(tz->types);
	mem_free(tz);
}

/* Creates the UTC zone, which has no transitions. */
static struct tz *
utc(void)
{
	struct tz *tz = mem_zalloc(sizeof(*tz));

	tz->has_rule = true;
	memcpy(tz->std.abbrev, "UTC", 4);
	return tz;
}

static bool
name_is_safe(struct str name)
{
	size_t i;

	if (name.len > TZ_NAME_MAX || name.p[0] == '/' || str_find(name, STR(".."), 0) >= 0)
		return false;
	for (i = 0; i < name.len; i++)
		if (name.p[i] == '\0' || name.p[i] == '\\')
			return false;
	return true;
}

const char *
tz_database_dir(void)
{
	const char *dir = getenv("TZDIR");

	return dir != NULL && dir[0] == '/' ? dir : "/usr/share/zoneinfo";
}

/* tzdata.zi begins with "# version 2025b". */
void
tz_version(char out[TZ_VERSION_MAX])
{
	struct str begin = STR("# version ");
	struct buf path = { 0 }, bytes = { 0 };
	size_t n = 0;

	buf_printf(&path, "%s/tzdata.zi", tz_database_dir());
	if (file_read(buf_cstr(&path), TZ_DATABASE_MAX, &bytes, NULL) == OK &&
	    str_starts_with(buf_str(&bytes), begin))
		for (; n + 1 < TZ_VERSION_MAX && begin.len + n < bytes.len &&
		    bytes.data[begin.len + n] > ' ';
		    n++)
			out[n] = (char)bytes.data[begin.len + n];
	out[n] = '\0';
	buf_fini(&path);
	buf_fini(&bytes);
}

enum err
tz_load(struct str name, struct tz **ret, struct diag *diag)
{
	struct buf path = { 0 }, bytes = { 0 };
	enum err e;

	if (name.len == 0 || str_eq(name, STR("UTC"))) {
		*ret = utc();
		return OK;
	}
	if (!name_is_safe(name))
		return err_set(diag, ERR_INVAL, "time: invalid location name");
	buf_printf(&path, "%s/" STR_FMT, tz_database_dir(), STR_ARG(name));
	e = file_read(buf_cstr(&path), TZ_FILE_MAX, &bytes, NULL);
	if (e != OK)
		e = err_set(diag, ERR_NOTFOUND, "unknown time zone " STR_FMT, STR_ARG(name));
	else
		e = tz_parse(buf_str(&bytes), ret, diag);
	buf_fini(&path);
	buf_fini(&bytes);
	return e;
}

/* Returns the type in effect before the first transition: the first non-DST type. */
static const struct tz_type *
first_type(const struct tz *tz)
{
	size_t i;

	for (i = 0; i < tz->n_types; i++)
		if (!tz->types[i].dst)
			return &tz->types[i];
	return &tz->types[0];
}

static const struct tz_type *
type_at(const struct tz *tz, int64_t t)
{
	size_t lo = 0, hi = tz->n, mid;

	if (tz->has_rule && (tz->n == 0 || t >= tz->at[tz->n - 1]))
		return rule_at(tz, t);
	while (lo < hi) { /* Count the transitions at or before t. */
		mid = lo + (hi - lo) / 2;
		if (tz->at[mid] <= t)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo == 0 ? first_type(tz) : &tz->types[tz->type[lo - 1]];
}

struct tz_offset
tz_at(const struct tz *tz, int64_t unix_seconds)
{
	const struct tz_type *type = type_at(tz, unix_seconds);
	struct tz_offset offset = { .seconds = type->seconds };

	memcpy(offset.abbrev, type->abbrev, sizeof(offset.abbrev));
	return offset;
}

/* -- Zone cache ------------------------------------------------------------ */

struct cached_zone {
	const struct cached_zone *next;
	size_t n; /* length of the list from this node */
	struct str name;
	struct tz *tz;
};

/* A prepend-only list, so readers need no lock. */
static const struct cached_zone *_Atomic zone_cache;

const struct tz *
tz_get_cached(struct str name)
{
	const struct cached_zone *first = atomic_load(&zone_cache);
	struct cached_zone *zone;
	struct tz *tz;

	for (const struct cached_zone *k = first; k != NULL; k = k->next)
		if (str_eq(k->name, name))
			return k->tz;
	if ((first != NULL && first->n >= TZ_CACHE_MAX) || tz_load(name, &tz, NULL) != OK)
		return NULL;
	zone = mem_zalloc(sizeof(*zone));
	zone->name = str_from(mem_memdup0(name.p, name.len), name.len);
	zone->tz = tz;
	/* Concurrent loads can add a zone twice, which is harmless. */
	do {
		zone->next = first;
		zone->n = first == NULL ? 1 : first->n + 1;
	} while (!atomic_compare_exchange_weak(&zone_cache, &first, zone));
	return tz;
}
