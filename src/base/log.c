/* Log lines: formatted into one buffer, written with one write(2), so that
 * lines of several threads never mix. */
#include "base/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/utf8.h"

enum { LOG_LINE_MAX = 4096 };

static struct {
	const char *program;
	enum log_format format;
	enum log_level level;
} log_state = { "regent", LOG_TEXT, LOG_INFO };

static const char *const log_level_names[] = {
	[LOG_DEBUG] = "debug",
	[LOG_INFO] = "info",
	[LOG_WARN] = "warn",
	[LOG_ERROR] = "error",
};

void
log_init(const char *program, enum log_format format, enum log_level level)
{
	log_state.program = program;
	log_state.format = format;
	log_state.level = level;
}

bool
log_format_parse(const char *name, enum log_format *ret_format)
{
	if (strcmp(name, "text") == 0)
		*ret_format = LOG_TEXT;
	else if (strcmp(name, "json") == 0)
		*ret_format = LOG_JSON;
	else
		return false;
	return true;
}

/* Appends `text` as the inside of a JSON string; drops what does not fit. */
static size_t
log_add_escaped(char *line, size_t len, size_t room, const char *text)
{
	for (; *text != '\0' && len + 8 < room; text++) {
		unsigned char c = (unsigned char)*text;

		if (c == '"' || c == '\\') {
			line[len++] = '\\';
			line[len++] = (char)c;
		} else if (c < 0x20) {
			len += (size_t)snprintf(line + len, room - len,
			    "\\u%04x", c);
		} else {
			line[len++] = (char)c;
		}
	}
	return len;
}

static size_t
log_format_json(char *line, size_t room, const char *time, enum log_level level,
    const char *text)
{
	size_t len = (size_t)snprintf(line, room,
	    "{\"time\":\"%s\",\"level\":\"%s\",\"program\":\"%s\",\"msg\":\"",
	    time, log_level_names[level], log_state.program);

	len = log_add_escaped(line, len, room - 4, text);
	line[len++] = '"';
	line[len++] = '}';
	return len;
}

/* Control characters would let a logged name forge a line: they become '?'. */
static size_t
log_format_text(char *line, size_t room, const char *time, enum log_level level,
    const char *text)
{
	size_t i, len = (size_t)snprintf(line, room, "%s %-5s %s: %s", time,
	    log_level_names[level], log_state.program, text);

	len = MIN(len, room - 1);
	for (i = 0; i < len; i++)
		if ((unsigned char)line[i] < 0x20 && line[i] != '\t')
			line[i] = '?';
	return len;
}

/* Milliseconds have three digits, so that lines stand below each other. */
static void
log_time(char out[RFC3339_MAX])
{
	int64_t ms = clock_wall_ns() / NS_PER_MS;
	size_t len;

	clock_format_rfc3339(ms / 1000 * NS_PER_S, out);
	len = strlen(out) - 1; /* the Z */
	IGNORE_RESULT(snprintf(out + len, RFC3339_MAX - len, ".%03uZ",
	    (unsigned)(ms % 1000)));
}

/* Strangers can cause lines, and a disk has an end: of warnings and what is less so
 * many are written in a second, unless a developer wants all. `*ret_lost` had no
 * room in the one before. */
enum { LOG_LINES_MAX = 200 };

static bool
log_may(enum log_level level, unsigned *ret_lost)
{
	static atomic_llong second;
	static atomic_uint n;
	long long now = clock_mono_ns() / NS_PER_S, then = second;

	*ret_lost = 0;
	if (level >= LOG_ERROR || log_state.level == LOG_DEBUG)
		return true;
	if (now != then &&
	    atomic_compare_exchange_strong(&second, &then, now)) {
		unsigned had = atomic_exchange(&n, 0);

		*ret_lost = had - MIN(had, (unsigned)LOG_LINES_MAX);
	}
	return atomic_fetch_add(&n, 1) < LOG_LINES_MAX;
}

void
log_line(enum log_level level, const char *fmt, ...)
{
	char text[LOG_LINE_MAX / 2], line[LOG_LINE_MAX], time[RFC3339_MAX];
	unsigned lost;
	va_list ap;
	size_t len;

	if (level < log_state.level || !log_may(level, &lost))
		return;
	if (lost != 0)
		log_line(LOG_ERROR, "%u lines of the log were too many in a "
		    "second, and are not here", lost);
	va_start(ap, fmt);
	IGNORE_RESULT(vsnprintf(text, sizeof(text), fmt, ap));
	va_end(ap);
	utf8_mend(text);
	log_time(time);
	if (log_state.format == LOG_JSON)
		len = log_format_json(line, sizeof(line) - 1, time, level,
		    text);
	else
		len = log_format_text(line, sizeof(line) - 1, time, level,
		    text);
	line[len++] = '\n';
	IGNORE_RESULT(write(STDERR_FILENO, line, len));
}
