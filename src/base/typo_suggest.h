/* "Did you mean" suggestions by edit distance. */
#pragma once

#include "base/base.h"

/* State of a search for the known name that is closest to an unknown one. */
struct nearest {
	struct str name, best;
	unsigned distance;
};

/* Starts a search for `name`, which is borrowed. */
void nearest_init(struct nearest *nearest, struct str name);

/* Considers the candidate `known`, which is borrowed. The first candidate wins
 * a tie. */
void nearest_try(struct nearest *nearest, struct str known);
/* Returns ERR_INVAL with a message that suggests the closest candidate. `kind`
 * describes the name, for example "setting". */
enum err nearest_fail(const struct nearest *nearest, const char *kind,
    struct diag *diag);
