/* "Did you mean" suggestions for unknown names. */
#pragma once

#include "base/base.h"

/* State of a search for the known name that is closest to an unknown one. */
struct nearest {
	struct str name, best;
	unsigned distance;
};

/* Starts a search for `name`, which is borrowed. */
void nearest_init(struct nearest *nearest, struct str name);

/* Considers the candidate `known`, which is borrowed. Candidates rank by name_match(), then by
 * spelling, and the first wins a tie. A name GROUP.MEMBER also matches without its group. */
void nearest_try(struct nearest *nearest, struct str known);
/* Works like nearest_try(), and also matches the candidate's `description`, which may be NULL. */
void nearest_try_described(struct nearest *nearest, struct str known, const char *description);
/* Returns true if the best candidate matches better than MATCH_NONE. */
bool nearest_is_related(const struct nearest *nearest);
/* Returns ERR_INVAL with a message that suggests the closest candidate. `kind`
 * describes the name, for example "setting". */
enum err nearest_fail(const struct nearest *nearest, const char *kind, struct diag *diag);

/* How a word relates to a known name, from the weakest to the strongest. */
enum name_match {
	MATCH_NONE,
	MATCH_DESCRIPTION, /* It starts a word of the description. */
	MATCH_PART, /* One of the two starts a word of the other, as in "pki" and "pki-dir". */
	MATCH_TYPO,
	MATCH_EXACT,
};

/* Returns how `word` relates to the name `known` and its `description`, which may be NULL. */
enum name_match name_match(struct str word, struct str known, const char *description);
