/* "Did you mean" suggestions by edit distance. */
#pragma once

#include "base/base.h"

/* Which of the known names is nearest to one that is not known? */
struct nearest {
	struct str name, best;
	unsigned distance;
};
void nearest_init(struct nearest *nearest, struct str name);
void nearest_try(struct nearest *nearest, struct str known);
/* ERR_INVAL: there is no WHAT "name"; the nearest is ... */
enum err nearest_fail(const struct nearest *nearest, const char *what,
    struct diag *diag);
