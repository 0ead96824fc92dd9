/* Structured, rate-limited logger with logfmt and JSON output.
 *
 * A call is first encoded as a record, `message: key=value ...`, in which quoted
 * tokens use JSON's string syntax. Both output formats copy those tokens. Each
 * line is output as a whole, so lines of different threads do not interleave. */
#include "base/log.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/control_chars.h"
#include "base/log_fields.h"
#include "base/log_output.h"
#include "base/redact.h"
#include "base/utf8.h"

enum {
	LINE_SIZE = 4096,
	RECORD_SIZE = 3584, /* Leaves room for the time, level and JSON syntax. */
	TEXT_SIZE = 2048, /* The formatted text, before escaping. */
	FIELDS_MAX = 32,
	LINES_PER_SECOND_MAX = 200,
};

static struct {
	const char *program;
	_Atomic enum log_format format;
	_Atomic enum log_level level;
} log_state = { "regent", LOG_TEXT, LOG_INFO };

static const char *const level_names[] = {
	[LOG_DEBUG] = "debug",
	[LOG_INFO] = "info",
	[LOG_WARN] = "warn",
	[LOG_ERROR] = "error",
};

void
log_init(const char *program, enum log_format format, enum log_level level)
{
	log_state.program = program;
	log_reconfigure(format, level);
}

void
log_reconfigure(enum log_format format, enum log_level level)
{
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

/* A fixed-size buffer. The logger does not allocate memory. */
struct writer {
	char *data;
	size_t len, size;
	bool json; /* Fixed for a line, because the format can change at any time. */
};

/* Appends `text` unless that would leave fewer than `reserve` bytes free. */
static bool
append(struct writer *out, struct str text, size_t reserve)
{
	if (out->len + text.len + reserve > out->size)
		return false;
	memcpy(out->data + out->len, text.p, text.len);
	out->len += text.len;
	return true;
}

/* Returns the length of the control character that starts at text.p[i], or 0 if
 * there is none. */
static size_t
control_len(struct str text, size_t i, uint32_t *ret_rune)
{
	unsigned len = utf8_decode(text.p + i, text.len - i, ret_rune);

	return rune_is_control(*ret_rune) ? len : 0;
}

/* Returns the number of leading bytes that are printable ASCII and need no escape.
 * Copying such runs matters, because every audited change is logged. */
static size_t
plain_len(const char *text, size_t len)
{
	size_t n = 0;

	while (n < len && text[n] > ' ' && text[n] <= '~' && text[n] != '"' && text[n] != '\\' &&
	    text[n] != '=')
		n++;
	return n;
}

/* Returns true if `text` can be written without quotes. */
static bool
is_bare(struct str text, bool allow_spaces)
{
	uint32_t rune;

	for (size_t i = plain_len(text.p, text.len); i < text.len; i++)
		if (control_len(text, i, &rune) != 0 || strchr("\"\\=", text.p[i]) != NULL ||
		    (text.p[i] == ' ' && !allow_spaces))
			return false;
	return text.len != 0;
}

/* Appends a message or value, quoted if necessary and truncated to fit. The
 * writer must have at least three free bytes: two quotes and a NUL. */
static void
append_token(struct writer *out, struct str text, bool allow_spaces)
{
	if (is_bare(text, allow_spaces) && append(out, text, 1))
		return;
	out->data[out->len++] = '"';
	for (size_t i = 0; i < text.len; i++) {
		uint32_t rune;
		size_t n_control = control_len(text, i, &rune);
		size_t n_plain = plain_len(text.p + i, MIN(text.len - i, out->size - out->len - 2));
		char escape[8] = { text.p[i] };

		if (n_plain != 0 && append(out, str_from(text.p + i, n_plain), 2)) {
			i += n_plain - 1;
			continue;
		}
		if (text.p[i] == '"' || text.p[i] == '\\' || text.p[i] == '\n') {
			escape[0] = '\\';
			escape[1] = text.p[i] == '\n' ? 'n' : text.p[i];
		} else if (n_control != 0) {
			i += n_control - 1;
			(void)snprintf(escape, sizeof(escape), "\\u%04x", (uint16_t)rune);
		}
		if (!append(out, str_from_c(escape), 2))
			break;
	}
	out->data[out->len++] = '"';
}

/* Returns the length of the " key=" that `text` starts with, or 0. */
static size_t
key_prefix_len(const char *text)
{
	size_t len;

	if (text[0] != ' ' || text[1] < 'a' || text[1] > 'z')
		return 0;
	len = 1 + strspn(text + 1, "abcdefghijklmnopqrstuvwxyz0123456789_");
	return text[len] == '=' ? len + 1 : 0;
}

/* Returns the colon that precedes the first field, or the end of `text`. */
static const char *
find_message_end(const char *text)
{
	while (*text != '\0' && (*text != ':' || key_prefix_len(text + 1) == 0))
		text++;
	return text;
}

/* Returns the offset in the formatted text that corresponds to the position
 * `end` in the format string, at most `max`. */
static size_t
formatted_offset(const char *fmt, const char *end, size_t max, va_list ap)
{
	char prefix[TEXT_SIZE], unused[TEXT_SIZE]; /* glibc is slow without a buffer. */
	va_list copy;
	int len;

	if (*end == '\0' || (size_t)(end - fmt) >= sizeof(prefix))
		return max;
	memcpy(prefix, fmt, (size_t)(end - fmt));
	prefix[end - fmt] = '\0';
	va_copy(copy, ap);
	/* The compiler has checked the whole format at the call site. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	len = vsnprintf(unused, sizeof(unused), prefix, copy);
#pragma GCC diagnostic pop
	va_end(copy);
	return len < 0 ? max : MIN((size_t)len, max);
}

void
log_vformat(char *record, size_t size, const char *fmt, va_list ap)
{
	struct writer out = { record, 0, MIN(size, (size_t)RECORD_SIZE) };
	const char *next = find_message_end(fmt);
	char text[TEXT_SIZE] = "";
	size_t len, start, end;
	va_list copy;

	assert(size >= 16);
	va_copy(copy, ap);
	(void)vsnprintf(text, sizeof(text), fmt, copy);
	va_end(copy);
	redact_urls(text);
	len = strlen(text);
	end = formatted_offset(fmt, next, len, ap);
	append_token(&out, str_from(text, end), true);
	next += *next == ':';
	for (unsigned n = 0; *next != '\0' && n < FIELDS_MAX; n++) {
		struct str key = str_from(next, key_prefix_len(next));

		if ((n == 0 && !append(&out, STR(":"), key.len + 3)) || !append(&out, key, 3))
			break;
		next += key.len;
		start = MIN(end + (n == 0) + key.len, len); /* The first follows a colon. */
		while (*next != '\0' && key_prefix_len(next) == 0)
			next++;
		end = formatted_offset(fmt, next, len, ap);
		append_token(&out, str_from(text + start, end - start), false);
	}
	record[out.len] = '\0';
	utf8_sanitize(record);
}

/* Returns the length of the quoted or bare token at the start of `text`, or 0 if
 * it is malformed. */
static size_t
scan_token(const char *text, bool is_message)
{
	struct str all = str_from(text, strlen(text) + 1); /* NUL is a control. */
	size_t i = 1;

	if (text[0] != '"') {
		i = is_message ? (size_t)(find_message_end(text) - text) : strcspn(text, " ");
		return is_bare(str_from(text, i), is_message) ? i : 0;
	}
	for (; text[i += plain_len(text + i, all.len - i)] != '"'; i++) {
		uint32_t rune;

		if (control_len(all, i, &rune) != 0)
			return 0;
		if (text[i] != '\\')
			continue;
		i++;
		if (text[i] != '"' && text[i] != '\\' && text[i] != 'n' &&
		    (text[i] != 'u' || strspn(text + i + 1, "0123456789abcdef") < 4))
			return 0;
	}
	return i + 1;
}

/* Appends one field to a line. `token` is already escaped. */
static bool
append_field(struct writer *line, struct str key, struct str token)
{
	bool json = line->json;
	bool needs_quotes = token.p[0] != '"' && (json || memchr(token.p, ' ', token.len) != NULL);
	struct str quote = needs_quotes ? STR("\"") : STR("");
	const char *separator = line->len == 0 ? (json ? "{\"" : "") : (json ? ",\"" : " ");
	const struct str parts[] = { str_from_c(separator), key, json ? STR("\":") : STR("="),
		quote, token, quote };

	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		if (!append(line, parts[i], sizeof("}\n")))
			return false;
	return true;
}

/* Appends the time, the level and, in JSON, the program. The time always has
 * three decimals, so that lines align. */
static bool
append_header(struct writer *line, enum log_level level)
{
	int64_t ms = clock_wall_ns() / NS_PER_MS;
	char time[RFC3339_MAX];
	size_t len;

	clock_format_rfc3339(ms / 1000 * NS_PER_S, time);
	len = strlen(time) - 1; /* Overwrite the Z. */
	(void)snprintf(time + len, sizeof(time) - len, ".%03uZ", (unsigned)(ms % 1000));
	return append_field(line, STR("time"), str_from_c(time)) &&
	    append_field(line, STR("level"), str_from_c(level_names[level])) &&
	    (!line->json || append_field(line, STR("program"), str_from_c(log_state.program)));
}

static void
write_line(struct writer *line, enum log_level level)
{
	if (line->json)
		line->data[line->len++] = '}';
	line->data[line->len++] = '\n';
	log_output_write(level, line->data, line->len);
}

/* Writes a record as one line. Returns false, without writing anything, if the
 * record is malformed or too long. */
static bool
write_record(enum log_level level, const char *record)
{
	char data[LINE_SIZE];
	struct writer line = { data, 0, sizeof(data), log_state.format == LOG_JSON };
	size_t len = scan_token(record, true);

	if (len == 0 || !utf8_valid(str_from_c(record)) || !append_header(&line, level) ||
	    !append_field(&line, STR("msg"), str_from(record, len)))
		return false;
	record += len + (record[len] == ':');
	while (*record != '\0') {
		size_t prefix_len = key_prefix_len(record);

		len = prefix_len == 0 ? 0 : scan_token(record + prefix_len, false);
		if (len == 0 ||
		    !append_field(&line, str_from(record + 1, prefix_len - 2),
			str_from(record + prefix_len, len)))
			return false;
		record += prefix_len + len;
	}
	write_line(&line, level);
	return true;
}

/* Applies the level and the rate limit. Unauthenticated clients can trigger
 * warnings, and must not be able to fill the disk with them. */
static bool
should_log(enum log_level level)
{
	static atomic_llong current_second;
	static atomic_uint n_lines;
	long long now, previous = current_second;

	if (level < log_state.level)
		return false;
	if (level >= LOG_ERROR || log_state.level == LOG_DEBUG)
		return true;
	now = clock_mono_ns() / NS_PER_S;
	if (now != previous && atomic_compare_exchange_strong(&current_second, &previous, now)) {
		unsigned n = atomic_exchange(&n_lines, 0);

		if (n > LINES_PER_SECOND_MAX)
			log_error("log rate limit exceeded: dropped_lines=%u",
			    n - LINES_PER_SECOND_MAX);
	}
	return atomic_fetch_add(&n_lines, 1) < LINES_PER_SECOND_MAX;
}

void
log_line(enum log_level level, const char *fmt, ...)
{
	char record[RECORD_SIZE];
	va_list ap;

	if (!should_log(level))
		return;
	va_start(ap, fmt);
	log_vformat(record, sizeof(record), fmt, ap);
	va_end(ap);
	(void)write_record(level, record);
}

void
log_fields(const char *message, const struct log_field fields[], size_t n)
{
	char data[LINE_SIZE], text[TEXT_SIZE], escaped[RECORD_SIZE];
	struct writer line = { data, 0, sizeof(data), log_state.format == LOG_JSON };

	MUST(append_header(&line, LOG_INFO) &&
	    append_field(&line, STR("msg"), str_from_c(message)));
	/* LINE_SIZE has room for a last key and its syntax beyond RECORD_SIZE. */
	for (size_t i = 0; i < n && line.len + sizeof("\"\"") <= RECORD_SIZE; i++) {
		struct writer token = { escaped, 0, RECORD_SIZE - line.len };
		size_t len = MIN(fields[i].value.len, sizeof(text) - 1);

		if (len != 0)
			memcpy(text, fields[i].value.p, len);
		text[len] = '\0';
		redact_urls(text);
		append_token(&token, str_from_c(text), false);
		escaped[token.len] = '\0';
		utf8_sanitize(escaped);
		MUST(append_field(&line, str_from_c(fields[i].key), str_from(escaped, token.len)));
	}
	write_line(&line, LOG_INFO);
}

void
log_record(enum log_level level, const char *record)
{
	if (should_log(level) && !write_record(level, record))
		log_line(level, "%s", record);
}
