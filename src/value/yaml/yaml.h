/* YAML text to a value, as bundles, policies' cases and manifests use it. */
#pragma once

#include "value/value.h"

enum {
	YAML_DEPTH_MAX = 200, /* nesting */
	YAML_BYTES_MAX = 64 << 20, /* of a text */
	YAML_ALIASED_MAX = 1 << 20, /* nodes that stand there by aliases */
	YAML_MERGED_MAX = 64, /* mappings merged into one */
};

/* Reads the one document of `text` (none is null). YAML 1.2's core schema:
 * yes and no are strings, a number keeps its text as far as JSON has it
 * (+1 is 1, .5 is 0.5, 0x10 is 16), keys that are numbers, booleans or null
 * become strings. Refused: aliases, tags other than the core schema's,
 * infinity and NaN, one key with two values, a second document. `file` may be
 * NULL and is only for the diag. ERR_SYNTAX, ERR_LIMIT. */
MUST_CHECK enum err yaml_to_value(struct arena *arena, struct str text,
    const char *file, struct value *ret, struct diag *diag);
/* As OPA reads any YAML: the first document of a text, in which others may follow
 * as long as they are YAML; of a key's values the last one counts; `<<` merges,
 * aliases stand for what they name (YAML_ALIASED_MAX nodes in all), tags that
 * are not known say nothing; numbers that no 64-bit integer can hold are doubles.
 * Errors are in the words of Go's library, and name their places themselves. */
MUST_CHECK enum err yaml_to_data(struct arena *arena, struct str text,
    struct value *ret, struct diag *diag);
/* The row where the value below these names of mappings begins, or as much of that as
 * is there, for an error about a value that was read; 0 = not known. */
unsigned yaml_row(struct str text, const struct str path[], size_t n);
