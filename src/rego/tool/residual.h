/* What partial evaluation leaves of a query, as programs and people read it. */
#pragma once

#include "rego/rego.h"

/* A query, or a module that queries name: its source, and its syntax tree as OPA's
 * JSON. An empty query always holds. */
struct rest_part {
	struct str text, json;
	struct ast_body body; /* of a query; expressions have their places in policies */
};
struct rest_parts {
	VEC(struct rest_part) list;
};
struct tool_rest {
	struct rest_parts queries, modules;
	const struct ast_list *unknowns; /* as refs */
	size_t n_unknowns;
	bool crowded; /* as a partial_answer */
};

struct tool_unknowns {
	const char *const *refs; /* "input.user"; NULL = the whole input */
	size_t n_refs;
	const char *const *whole; /* documents that stay named: "data.a.b" */
	size_t n_whole;
	bool shallow; /* so do all rules that read something unknown */
	bool bare; /* as a partial_how */
	bool for_now; /* the time, chance and other machines are known, too */
};

/* Asks for what is left of a query, which was prepared with `partial_query`. `eval` has
 * what is known. ERR_INVAL or ERR_SYNTAX with `errors` for a ref that is no path of input
 * or data; ERR_UNSUPPORTED where what is left cannot be written; else it fails as
 * rego_eval(). */
MUST_CHECK enum err tool_rest(const struct rego_query *query,
    const struct tool_unknowns *how, const struct rego_eval *eval,
    struct arena *arena, struct tool_rest *ret, struct rego_errors *errors);

/* {"queries": [...], "modules": [...]}, compact, without what is not there;
 * `modules` is their name. */
void tool_rest_json(const struct tool_rest *rest, const char *modules,
    struct buf *out);
/* "# Query 1", its source, and so on; and the same as a table. */
void tool_rest_source(const struct tool_rest *rest, struct buf *out);
void tool_rest_table(const struct tool_rest *rest, struct arena *arena,
    struct buf *out);
