/* Results and errors as people and programs read them, in OPA's forms. */
#pragma once

#include "rego/rego.h"

enum report_format {
	REPORT_JSON, /* {"result": [...]} with places and texts */
	REPORT_PRETTY, /* one value as JSON, several as a table */
	REPORT_RAW, /* values, strings without quotes */
	REPORT_VALUES, /* a JSON array a result */
	REPORT_BINDINGS, /* a JSON object a result */
	REPORT_DISCARD, /* JSON without the results themselves */
};

/* What is reported beside errors and results. */
struct report_part {
	const char *name; /* "metrics" */
	struct str json;
	struct str pretty;
	bool first; /* stands before the results for people */
};

enum { REPORT_PARTS_MAX = 4 };

struct report {
	const struct rego_errors *errors;
	const struct rego_query *query; /* NULL where there are no results */
	struct rego_results results;
	struct report_part instead; /* of results, if it has a name */
	struct report_part parts[REPORT_PARTS_MAX]; /* in order of the JSON */
	size_t n_parts;
	size_t limit; /* bytes of a value in a table; 0 = all of it */
	struct arena *arena;
};

/* A part with copies of both texts, which are emptied. */
struct report_part report_part_new(struct arena *arena, const char *name,
    struct buf *json, struct buf *pretty);

/* Each appends. Errors go to `err` where the format has no place for them. */
void report_write(const struct report *report, enum report_format format,
    struct buf *out, struct buf *err);
/* {"errors": [...]} with a newline behind it. */
void report_errors_json(const struct rego_errors *errors, struct buf *out);
/* "1 error occurred: ..." or "N errors occurred:" and a line each; with
 * "during loading" where they come from reading files. */
void report_errors(const struct rego_errors *errors, bool loading,
    struct buf *out);
/* One error: as it stands in a list of them, or by itself, where OPA has its
 * members in another order. */
void report_error_json(const struct rego_error *error, bool alone,
    struct buf *out);
/* Were these found while files were read and parsed? */
bool report_is_loading(const struct rego_errors *errors);

/* Compact JSON text spread over lines, two blanks a level, as Go does it. */
void report_indent(struct str json, struct buf *out);
/* The same, if it takes no more than `max` bytes, else the text as it is: a line that
 * is 10,000 levels deep begins with 20,000 blanks. */
void report_indent_within(struct str json, size_t max, struct buf *out);
/* "1.5ms": a duration as Go prints it. */
void report_duration(uint64_t ns, struct buf *out);
