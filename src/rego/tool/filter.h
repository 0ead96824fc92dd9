/* Filters: what partial evaluation leaves of a query as a condition for rows, so that a
 * data base finds those that a policy allows. `input.TABLE.COLUMN` is a column.
 *
 * First it is UCAST, a tree of conditions as JSON, which libraries for data bases take;
 * SQL is written from that. */
#pragma once

#include "rego/tool/residual.h"

enum filter_ability {
	FILTER_IN = 1, /* x in [...] */
	FILTER_LIKE = 2, /* startswith, endswith, contains */
	FILTER_NOT = 4,
	FILTER_FIELDS = 8, /* two columns may be compared, */
	FILTER_EXISTS = 16, /* and one be there at all */
};

enum filter_target {
#define X(name, target, dialect, shown, abilities) FILTER_##name,
#include "rego/tool/filter.def"
#undef X
};
enum {
	FILTER__COUNT = 0
#define X(name, target, dialect, shown, abilities) +1
#include "rego/tool/filter.def"
#undef X
};

struct filter_kind {
	const char *target, *dialect; /* "sql", "postgresql" */
	const char *shown;
	const char *accept; /* by which requests ask for it */
	unsigned abilities;
};
extern const struct filter_kind filter_kinds[FILTER__COUNT];

/* Can each of the `n` targets say all that is left? ERR_INVAL with `errors`, each with the
 * code pe_fragment_error. `mappings` as below. Comes before filter_write, for which it
 * puts columns in the place of variables. */
MUST_CHECK enum err filter_check(struct tool_rest *rest,
    const enum filter_target *targets, size_t n, struct value mappings,
    struct rego_errors *errors);

/* The condition, in the arena: "WHERE ..." or "" for SQL, an object for UCAST; UNDEF where
 * it never holds. `mappings` (an object, or UNDEF) say how tables and columns are named:
 * {"TABLE": {"$self": "its name", "COLUMN": "its name"}}, or {"TABLE": {"$table": T}} for
 * an `input.COLUMN` of T; or each target or dialect has its own of these. ERR_INVAL for
 * such that are none, ERR_UNSUPPORTED for a value that cannot be said. */
MUST_CHECK enum err filter_write(const struct tool_rest *rest,
    enum filter_target target, struct value mappings, struct arena *arena,
    struct value *ret, struct diag *diag);

/* filter_sql.c: a tree of UCAST as SQL. ERR_UNSUPPORTED as above. */
MUST_CHECK enum err filter_sql(struct value node, enum filter_target target,
    struct buf *out, struct diag *diag);
