/* Dependency analysis (`opa deps`): finds the base and virtual documents that a
 * query depends on. */
#pragma once

#include "rego/rego.h"

struct tool_deps {
	struct ast_list *base; /* paths of documents that no rule defines */
	size_t n_base;
	struct ast_list *virtual; /* paths of rules */
	size_t n_virtual;
};

/* Compiles the sources and computes the query's dependencies as sorted refs,
 * each truncated to its constant prefix. The result is allocated in the arena
 * of `errors`. Returns ERR_SYNTAX and fills `errors` on failure; `*ret_loading`
 * is set if a source failed to parse. */
MUST_CHECK enum err tool_deps(const struct rego_source *sources, size_t n, struct str query,
    struct tool_deps *ret, bool *ret_loading, struct rego_errors *errors);
/* Appends the dependencies as indented JSON. */
void tool_deps_json(const struct tool_deps *deps, struct buf *out);

/* Appends the dependencies as a table. */
void tool_deps_table(const struct tool_deps *deps, struct buf *out);
