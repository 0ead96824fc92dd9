/* Finds the errors of built-in functions that a change brings into rules.
 *
 *   at_most["the database"] := data.external.connections / 10
 *
 * If the document becomes the string "100", the division is undefined, as in OPA. The ceiling then
 * ends without a failure, so only admission can tell the author. */
#pragma once

#include "controller/dry_run/rule_probe.h"

struct rule_error {
	const char *text; /* such as "db.rego:3: div: divide by zero"; NULL if there is no error */
	const struct rule_match *ended; /* a limit that the error ends, or NULL */
};

struct rule_error_search { /* It serves all objects of a dry run. */
	uint64_t fuel; /* After these steps, only the limits that end are examined. */
	uint64_t fuel_used; /* The probe must add its steps to these. */
	bool is_incomplete;
	/* From this enum scope_level outward, the message of an error is left out. It could quote a
	 * document or a value that the caller may not read. */
	int first_hidden_level;
};

/* Returns an error that a rule has for the object only after the change, and prefers one that ends
 * a limit. The text is allocated in `arena`. */
struct rule_error rule_error_find(struct rule_error_search *search,
    const struct rule_comparison *object, struct rule_probe *probe, struct arena *arena);
