/* Value-set analysis (constant propagation) for the variables of a body. It
 * narrows dependencies: `some root in ["foo", "bar"]; data[root].p` does not
 * depend on all of `data`. */
#pragma once

#include "rego/compile/internal.h"

enum { NARROW_VALUES_MAX = 64 }; /* Larger sets count as unknown. */

struct known_var {
	struct str var;
	struct value *values;
	size_t n;
};

struct known_vars {
	VEC(struct known_var) list;
};

/* Records the possible values of a variable that `expr` binds, in the scratch
 * arena. Call it for the expressions of a body in order. */
void known_vars_add(struct compiler *c, struct known_vars *known, const struct ast_expr *expr);
/* Returns the possible values of a variable term, or NULL if they are unknown. */
const struct known_var *known_vars_get(const struct known_vars *known, const struct ast_term *term);
/* Returns false only if the term cannot have this value. */
bool known_vars_allow(const struct known_vars *known, const struct ast_term *term,
    struct value value);
