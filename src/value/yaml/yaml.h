/* YAML parsing into values, for bundles, test cases and manifests. */
#pragma once

#include "value/value.h"

enum {
	YAML_DEPTH_MAX = 200, /* nesting */
	YAML_BYTES_MAX = 64 << 20, /* input size */
	YAML_ALIASED_MAX = 1 << 20, /* total nodes after alias expansion */
	YAML_MERGED_MAX = 64, /* mappings merged into one */
};

/* Parses a single strict document into `arena`; empty input is null. Uses the
 * YAML 1.2 core schema: yes and no are strings, numbers are converted to JSON
 * syntax (+1 is 1, .5 is 0.5, 0x10 is 16), and scalar keys become strings.
 * Rejects aliases, non-core tags, infinity, NaN, conflicting duplicate keys and
 * further documents. `file` is only for `diag` and may be NULL. Returns
 * ERR_SYNTAX or ERR_LIMIT. */
[[nodiscard]] enum err yaml_to_value(struct arena *arena, struct str text, const char *file,
    struct value *ret, struct diag *diag);
/* Parses YAML as OPA does. Returns the first document and only validates later
 * ones. The last duplicate key wins, merge keys and aliases are expanded,
 * unknown tags are ignored, and numbers beyond 64-bit integers become doubles.
 * Errors use Go's messages, which include the line. */
[[nodiscard]] enum err yaml_to_data(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);
/* Works like yaml_to_data(), but returns an array of all documents. */
[[nodiscard]] enum err yaml_to_documents(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);
/* Returns the line of the mapping key at `path`, or of its longest existing
 * prefix, for error messages. Returns 0 if unknown. */
unsigned yaml_row(struct str text, const struct str path[], size_t n);
