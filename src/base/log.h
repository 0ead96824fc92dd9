/* Structured logging to standard error, as logfmt (key=value) or JSON lines.
 *
 * A format string is a constant message, a colon, and fields:
 *
 *   log_warn("cannot load bundle: region=%s error=%s", region, diag.text);
 *
 * The logger finds the fields in the format string, not in the formatted text,
 * so a value cannot forge a field or a line. It quotes and escapes the values.
 *
 * Libraries do not log. They fill in a diag, or pass the result of
 * log_vformat() to a callback. Every function except log_init() is
 * thread-safe. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#include "base/macros.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };
enum log_format { LOG_TEXT, LOG_JSON };

/* Sets the output format and the lowest level that is logged. Call it before
 * starting threads. `program` must stay valid until the process exits. */
void log_init(const char *program, enum log_format format, enum log_level level);
/* Parses "text" or "json". Returns false for any other name. */
bool log_format_parse(const char *name, enum log_format *ret_format);

/* Writes one line, truncated to 4 KiB. Lines below LOG_ERROR are dropped beyond
 * 200 per second, unless the level is LOG_DEBUG. */
void log_line(enum log_level level, const char *fmt, ...) PRINTF_LIKE(2, 3);
#define log_debug(...) log_line(LOG_DEBUG, __VA_ARGS__)
#define log_info(...) log_line(LOG_INFO, __VA_ARGS__)
#define log_warn(...) log_line(LOG_WARN, __VA_ARGS__)
#define log_error(...) log_line(LOG_ERROR, __VA_ARGS__)

/* Formats a record for log_record(), such as `cannot bind: port=80 error="in
 * use"`. The record is truncated to `size` bytes, which must be at least 16,
 * and stays well-formed. */
void log_vformat(char *record, size_t size, const char *fmt, va_list ap) PRINTF_LIKE(3, 0);
/* Logs a record from log_vformat(). Text that is not a well-formed record is
 * logged as a message without fields. */
void log_record(enum log_level level, const char *record);
