/* clock_gettime() wrappers, RFC 3339 timestamp conversion and duration parsing. */
#include "base/clock.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/macros.h"
#include "base/timezone.h"

static int64_t
clock_read(clockid_t id)
{
	struct timespec ts;

	MUST(clock_gettime(id, &ts) == 0);
	return (int64_t)ts.tv_sec * NS_PER_S + ts.tv_nsec;
}

int64_t
clock_mono_ns(void)
{
	return clock_read(CLOCK_MONOTONIC);
}

int64_t
clock_boot_ns(void)
{
	return clock_read(CLOCK_BOOTTIME);
}

int64_t
clock_process_ns(void)
{
	return clock_read(CLOCK_PROCESS_CPUTIME_ID);
}

int64_t
clock_thread_ns(void)
{
	return clock_read(CLOCK_THREAD_CPUTIME_ID);
}

static _Atomic int64_t wall_shift_ns;

int64_t
clock_system_ns(void)
{
	return clock_read(CLOCK_REALTIME);
}

int64_t
clock_wall_ns(void)
{
	return clock_system_ns() + wall_shift_ns;
}

void
clock_wall_shift(int64_t by_ns)
{
	wall_shift_ns = by_ns;
}

enum { DAY_S = 86400 };

static char *
write_digits(char *at, uint64_t n, int width)
{
	for (int i = width - 1; i >= 0; i--, n /= 10)
		at[i] = (char)('0' + n % 10);
	return at + width;
}

/* This avoids strftime() for speed: every policy input has several timestamps. */
void
clock_format_rfc3339(int64_t wall_ns, char out[RFC3339_MAX])
{
	int64_t sec = wall_ns / NS_PER_S, ns = wall_ns % NS_PER_S;
	int64_t days;
	uint64_t rest;
	struct tz_date date;
	char *at = out;

	if (ns < 0) {
		ns += NS_PER_S;
		sec--;
	}
	days = sec / DAY_S - (sec % DAY_S < 0);
	rest = (uint64_t)(sec - days * DAY_S);
	date = date_from_days(days);
	at = write_digits(at, (uint64_t)date.year, 4);
	*at++ = '-';
	at = write_digits(at, date.month, 2);
	*at++ = '-';
	at = write_digits(at, date.day, 2);
	*at++ = 'T';
	at = write_digits(at, rest / 3600, 2);
	*at++ = ':';
	at = write_digits(at, rest / 60 % 60, 2);
	*at++ = ':';
	at = write_digits(at, rest % 60, 2);
	if (ns != 0) {
		*at++ = '.';
		at = write_digits(at, (uint64_t)ns, 9);
		while (at[-1] == '0')
			at--;
	}
	*at++ = 'Z';
	*at = '\0';
}

/* Parses `width` digits and then `separator`, unless that is NUL. Advances `*at`. */
static bool
parse_digits(struct str text, size_t *at, unsigned width, char separator, int64_t *ret)
{
	int64_t n = 0;

	for (unsigned i = 0; i < width; i++, ++*at) {
		if (*at >= text.len || text.p[*at] < '0' || text.p[*at] > '9')
			return false;
		n = n * 10 + (text.p[*at] - '0');
	}
	*ret = n;
	if (separator == '\0')
		return true;
	return *at < text.len && text.p[(*at)++] == separator;
}

/* Parses an optional fraction such as ".5", truncated to nanoseconds. */
static bool
parse_fraction(struct str text, size_t *at, int64_t *ret_ns)
{
	int64_t unit = NS_PER_S;
	size_t from;

	*ret_ns = 0;
	if (*at >= text.len || text.p[*at] != '.')
		return true;
	for (from = ++*at; *at < text.len && text.p[*at] >= '0' && text.p[*at] <= '9'; ++*at) {
		unit /= 10;
		*ret_ns += (text.p[*at] - '0') * unit;
	}
	return *at > from;
}

/* Parses "Z" or an offset such as "+02:00", which must end the text. */
static bool
parse_zone(struct str text, size_t *at, int64_t *ret_s)
{
	int64_t hours, minutes, sign;

	*ret_s = 0;
	if (*at + 1 == text.len && text.p[*at] == 'Z')
		return true;
	if (*at + 6 != text.len || (text.p[*at] != '+' && text.p[*at] != '-'))
		return false;
	sign = text.p[(*at)++] == '-' ? -1 : 1;
	if (!parse_digits(text, at, 2, ':', &hours) || !parse_digits(text, at, 2, '\0', &minutes) ||
	    hours > 23 || minutes > 59)
		return false;
	*ret_s = sign * (hours * 3600 + minutes * 60);
	return true;
}

bool
clock_parse_rfc3339(struct str text, int64_t *ret_ns)
{
	int64_t year, month, day, hour, minute, second, ns, zone, sec;
	size_t at = 0;

	if (!parse_digits(text, &at, 4, '-', &year) || !parse_digits(text, &at, 2, '-', &month) ||
	    !parse_digits(text, &at, 2, 'T', &day) || !parse_digits(text, &at, 2, ':', &hour) ||
	    !parse_digits(text, &at, 2, ':', &minute) ||
	    !parse_digits(text, &at, 2, '\0', &second) || !parse_fraction(text, &at, &ns) ||
	    !parse_zone(text, &at, &zone) || month < 1 || month > 12 || day < 1 || day > 31 ||
	    hour > 23 || minute > 59 || second > 59)
		return false;
	sec = days_from_date(year, (unsigned)month, day) * DAY_S + hour * 3600 + minute * 60 +
	    second - zone;
	if (sec > INT64_MAX / NS_PER_S - 1 || sec < INT64_MIN / NS_PER_S + 1)
		return false;
	*ret_ns = sec * NS_PER_S + ns;
	return true;
}

bool
clock_parse_duration(const char *text, int64_t *ret_ns)
{
	static const struct {
		const char *name;
		double ns;
	} units[] = { { "ns", 1 }, { "us", 1e3 }, { "ms", 1e6 }, { "s", 1e9 }, { "m", 60e9 },
		{ "h", 3600e9 }, { "d", 24 * 3600e9 } };
	const char *at = text;
	double total = 0;

	while ((*at >= '0' && *at <= '9') || *at == '.') {
		char *end;
		double number = strtod(at, &end);
		size_t len = strspn(end, "dhmnsu"), i = 0;

		while (i < ARRAY_LEN(units) &&
		    (strlen(units[i].name) != len || strncmp(units[i].name, end, len) != 0))
			i++;
		/* strtod() also accepts exponents and hexadecimal numbers. */
		if (i == ARRAY_LEN(units) || end == at || end != at + strspn(at, "0123456789."))
			break;
		total += number * units[i].ns;
		at = end + len;
	}
	if (at == text || *at != '\0' || !(total < 9e18))
		return false;
	/* A fraction such as 4.1s would otherwise come out one nanosecond short. */
	*ret_ns = (int64_t)(total + 0.5);
	return true;
}

bool
clock_parse_duration_in(struct str text, const char *unit, int64_t *ret)
{
	int64_t ns,
	    unit_ns = strcmp(unit, "us") == 0 ? NS_PER_US :
	    strcmp(unit, "ms") == 0	      ? NS_PER_MS :
						NS_PER_S;
	char copy[64] = "";

	if (text.len == 0 || text.len >= sizeof(copy))
		return false;
	memcpy(copy, text.p, text.len);
	if (strlen(copy) != text.len || !clock_parse_duration(copy, &ns) || ns % unit_ns != 0)
		return false;
	*ret = ns / unit_ns;
	return true;
}
