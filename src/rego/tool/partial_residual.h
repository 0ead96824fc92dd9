/* Runs partial evaluation and formats its residual queries and support modules
 * (`eval --partial`, the Compile API). */
#pragma once

#include "rego/rego.h"

/* A residual query or support module, as source text and as OPA's JSON AST. An
 * empty query is always true. */
struct residual_part {
	struct str text, json;
};
struct residual_parts {
	VEC(struct residual_part) list;
};
struct tool_residual {
	struct residual_parts queries, modules;
};

struct tool_unknowns {
	const char *const *refs; /* such as "input.user"; NULL for the whole input */
	size_t n_refs;
	const char *const *no_inline; /* documents that are not inlined, such as "data.a.b" */
	size_t n_no_inline;
	bool shallow; /* do not inline any rule that depends on an unknown */
	bool nondeterministic; /* also evaluate nondeterministic builtins (time, random, network) */
};

/* Partially evaluates a query that was prepared with `partial_query`. `eval`
 * provides the known input and data. The result is allocated in `arena`.
 *
 * Returns ERR_INVAL or ERR_SYNTAX if an unknown is not a ref into input or
 * data, ERR_UNSUPPORTED if the residual cannot be written as Rego, or an error
 * of rego_eval(). Fills `errors` in each case. */
[[nodiscard]] enum err tool_partial_eval(const struct rego_query *query,
    const struct tool_unknowns *options, const struct rego_eval *eval, struct arena *arena,
    struct tool_residual *ret, struct rego_errors *errors);

/* Appends {"queries": [...], "modules": [...]} as compact JSON, omitting empty
 * lists. `modules` is the key for the second list. */
void tool_residual_json(const struct tool_residual *residual, const char *modules, struct buf *out);
/* Appends the residual as Rego source, under headings such as "# Query 1". */
void tool_residual_source(const struct tool_residual *residual, struct buf *out);

/* Appends the residual as a table, or "undefined" if there are no queries. */
void tool_residual_table(const struct tool_residual *residual, struct arena *arena,
    struct buf *out);
