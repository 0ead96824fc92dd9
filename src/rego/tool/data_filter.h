/* Data filtering: translates the residual of partial evaluation into a row
 * filter, so that a database returns only the rows that a policy allows.
 * `input.TABLE.COLUMN` denotes a column.
 *
 * The filter is first built as UCAST, a JSON condition tree that ORM libraries
 * accept. SQL WHERE clauses are generated from that tree. */
#pragma once

#include "rego/tool/partial_residual.h"

enum filter_feature {
	FILTER_IN = 1, /* x in [...] */
	FILTER_LIKE = 2, /* startswith, endswith, contains */
	FILTER_NOT = 4,
	FILTER_FIELDS = 8, /* comparison of two columns */
	FILTER_EXISTS = 16, /* test that a column is not null */
};

enum filter_target {
#define X(name, target, dialect, display_name, features) FILTER_##name,
#include "rego/tool/data_filter_targets.def"
#undef X
};
enum {
	FILTER__COUNT = 0
#define X(name, target, dialect, display_name, features) +1
#include "rego/tool/data_filter_targets.def"
#undef X
};

struct filter_kind {
	const char *target, *dialect; /* "sql", "postgresql" */
	const char *display_name;
	const char *accept; /* media type for the Accept header */
	unsigned features;
};
extern const struct filter_kind filter_kinds[FILTER__COUNT];

/* Checks that each of the `n` targets can express the residual. Returns
 * ERR_INVAL and adds errors with the code pe_fragment_error otherwise.
 * `mappings` has the format that filter_write() describes. Must be called
 * before filter_write(), because it replaces variables in the residual with the
 * columns that they are bound to. */
MUST_CHECK enum err filter_check(struct tool_residual *rest,
    const enum filter_target *targets, size_t n, struct value mappings,
    struct rego_errors *errors);

/* Builds the filter in `arena`: "WHERE ..." or "" for SQL, an object for UCAST,
 * and UNDEF if the query can never be true.
 *
 * `mappings` is UNDEF or an object that renames tables and columns: {"TABLE":
 * {"$self": "name", "COLUMN": "name"}}. {"COLUMN": {"$table": T}} assigns
 * `input.COLUMN` to table T. Mappings may also be nested under a target or
 * dialect name.
 *
 * Returns ERR_INVAL for malformed mappings and ERR_UNSUPPORTED for a value that
 * the target cannot express. */
MUST_CHECK enum err filter_write(const struct tool_residual *rest,
    enum filter_target target, struct value mappings, struct arena *arena,
    struct value *ret, struct diag *diag);

/* Appends a UCAST tree as an SQL condition. Returns ERR_UNSUPPORTED for a value
 * that SQL cannot express. */
MUST_CHECK enum err filter_sql(struct value node, enum filter_target target,
    struct buf *out, struct diag *diag);
