/* Formats evaluation results and errors in OPA's output formats. Functions with
 * an `out` parameter append to it. */
#pragma once

#include "rego/rego.h"

enum report_format {
	REPORT_JSON, /* {"result": [...]} with expression texts and locations */
	REPORT_PRETTY, /* a single value as JSON, several as a table */
	REPORT_RAW, /* bare values; strings without quotes */
	REPORT_VALUES, /* one JSON array per result */
	REPORT_BINDINGS, /* one JSON object per result */
	REPORT_DISCARD, /* JSON without the results themselves */
};

/* An additional section of the output, such as metrics or a profile. */
struct report_part {
	const char *name; /* "metrics" */
	struct str json;
	struct str pretty;
	bool first; /* precedes the results in pretty output */
};

enum { REPORT_PARTS_MAX = 4 };

struct report {
	const struct rego_errors *errors;
	const struct rego_query *query; /* NULL if there are no results */
	struct rego_results results;
	struct report_part replacement; /* replaces the results if it has a name */
	struct report_part parts[REPORT_PARTS_MAX]; /* in JSON output order */
	size_t n_parts;
	size_t limit; /* bytes per value in a table; 0 for no limit */
	struct arena *arena;
};

/* Creates a part from copies of both buffers in `arena`, and frees the buffers. */
struct report_part report_part_new(struct arena *arena, const char *name, struct buf *json,
    struct buf *pretty);

/* Writes the report in the given format. Errors go to `err` unless the format
 * is a JSON document that includes them. */
void report_write(const struct report *report, enum report_format format, struct buf *out,
    struct buf *err);
/* Writes {"errors": [...]} and a newline. */
void report_errors_json(const struct rego_errors *errors, struct buf *out);
/* Writes "1 error occurred: ..." or "N errors occurred:" followed by one line
 * per error. `loading` adds "during loading". */
void report_errors(const struct rego_errors *errors, bool loading, struct buf *out);
/* Writes one error as JSON. OPA orders the members differently for a standalone
 * error (`standalone`) than for an element of a list. */
void report_error_json(const struct rego_error *error, bool standalone, struct buf *out);
/* Returns true if the errors arose while reading or parsing files. */
bool report_is_loading(const struct rego_errors *errors);

/* Indents compact JSON by two spaces per level, like Go's json.Indent. */
void report_indent(struct str json, struct buf *out);
/* Indents like report_indent(), but writes the compact text if the result would
 * exceed `max` bytes. Indentation grows quadratically: a line at depth 10,000
 * starts with 20,000 spaces. */
void report_indent_within(struct str json, size_t max, struct buf *out);
/* Writes a duration like Go's time.Duration, for example "1.5ms". */
void report_duration(uint64_t ns, struct buf *out);
