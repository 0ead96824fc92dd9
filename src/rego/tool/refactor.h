/* Moves packages and rewrites the refs to them (`opa refactor move`). */
#pragma once

#include "rego/rego.h"

/* One renaming: the ref prefix `from` becomes `to`. */
struct tool_mapping {
	const struct ast_term *from, *to; /* TERM_REFs */
};

/* Parses "from:to". Returns ERR_INVAL and sets `*ret_error` to a message on failure. */
MUST_CHECK enum err tool_mapping_read(struct arena *arena, const char *text,
    struct tool_mapping *ret, const char **ret_error);

/* Applies the mappings to all sources, checks that the result compiles, and
 * stores each formatted module in `ret_texts`, allocated in the arena of
 * `errors`. Returns ERR_SYNTAX and fills `errors` on failure. Errors about the
 * mappings have the code REGO_OK. `*ret_loading` is set if a source failed to
 * parse. */
MUST_CHECK enum err tool_move(const struct rego_source *sources, size_t n,
    const struct tool_mapping *mappings, size_t n_mappings,
    struct str *ret_texts, bool *ret_loading, struct rego_errors *errors);
