/* Packages and what refers to them under other names. */
#pragma once

#include "rego/rego.h"

/* One renaming: refs that begin with `from` begin with `to` instead. */
struct tool_mapping {
	const struct ast_term *from, *to; /* TERM_REFs */
};

/* Reads "from:to". ERR_INVAL with what is wrong. */
MUST_CHECK enum err tool_mapping_read(struct arena *arena, const char *text,
    struct tool_mapping *ret, const char **ret_error);

/* Renames in all the sources, checks that they compile together, and gives
 * each formatted, in `errors`' arena. ERR_SYNTAX with `errors` filled: of
 * REGO_OK is one about the renaming, `*ret_loading` says where files could
 * not be read. */
MUST_CHECK enum err tool_move(const struct rego_source *sources, size_t n,
    const struct tool_mapping *mappings, size_t n_mappings,
    struct str *ret_texts, bool *ret_loading, struct rego_errors *errors);
