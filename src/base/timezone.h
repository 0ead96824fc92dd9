/* IANA time zones read from TZif files, and Gregorian calendar arithmetic.
 * Thread-safe, because the C library's global time zone state is not used. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

enum {
	TZ_NAME_MAX = 128, /* bytes in a zone name */
	TZ_FILE_MAX = 256 * 1024, /* bytes in a zone file */
	TZ_DATABASE_MAX = 4 << 20, /* bytes in tzdata.zi */
	TZ_ABBREV_MAX = 16, /* bytes in an abbreviation, including the NUL */
};

/* A time zone, immutable once loaded. */
struct tz;

/* A zone's UTC offset at one instant. */
struct tz_offset {
	int32_t seconds; /* east of UTC */
	char abbrev[TZ_ABBREV_MAX]; /* "CEST"; may be empty */
};

/* Loads a zone such as "Europe/Berlin" from $TZDIR or /usr/share/zoneinfo. ""
 * and "UTC" need no file. Returns ERR_INVAL for a name that could escape the
 * directory, ERR_NOTFOUND or ERR_CORRUPT, with Go's messages. The caller frees
 * the zone. */
[[nodiscard]] enum err tz_load(struct str name, struct tz **ret, struct diag *diag);
/* Parses the contents of a TZif file, or returns ERR_CORRUPT. The caller frees
 * the zone. */
[[nodiscard]] enum err tz_parse(struct str bytes, struct tz **ret, struct diag *diag);
void tz_free(struct tz *tz); /* Accepts NULL. */

enum { TZ_CACHE_MAX = 64 };
/* Returns a zone from a process-wide cache, because reading a file takes longer
 * than most evaluations. Entries never expire, so database updates require a
 * restart. Returns NULL if loading fails or the cache is full. */
const struct tz *tz_get_cached(struct str name);

/* Returns the directory from which zones are loaded. */
const char *tz_database_dir(void);

enum { TZ_VERSION_MAX = 16 };
/* Stores the version of the installed database, such as "2025b", or "" if unknown. */
void tz_version(char out[TZ_VERSION_MAX]);

/* Returns the offset in effect at `unix_seconds`. */
struct tz_offset tz_at(const struct tz *tz, int64_t unix_seconds);

/* -- Proleptic Gregorian calendar ------------------------------------------ */

/* Returns the days since 1970-01-01. `month` is 1 to 12; `day` may be out of range. */
int64_t days_from_date(int64_t year, unsigned month, int64_t day);
struct tz_date {
	int64_t year;
	unsigned month, day; /* 1-based */
};

/* Returns the date that is `days` after 1970-01-01. */
struct tz_date date_from_days(int64_t days);

/* Returns true if `year` has 366 days. */
bool is_leap_year(int64_t year);
