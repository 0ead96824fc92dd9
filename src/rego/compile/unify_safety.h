/* Computes the variables that a unification `a = b` binds, for the safety check. */
#pragma once

#include "rego/compile/var_set.h"

/* Returns true if all variables in the ref's head are in `safe`. */
bool ref_is_safe(struct arena *arena, struct ast_term *ref, const struct var_set *safe);
/* Adds to `ret` the variables that `a = b` binds, given that `safe` is bound. */
void unify_outputs(struct arena *arena, const struct var_set *safe, struct ast_term *a,
    struct ast_term *b, struct var_set *ret);
