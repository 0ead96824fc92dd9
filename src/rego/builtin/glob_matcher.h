/* Glob matching for C callers outside policy evaluation. */
#pragma once

#include "value/value.h"

/* The syntax is that of glob.match() without delimiters, so `*` and `?` match
 * any character. A matcher caches compiled patterns and is not thread-safe. */
enum { REGO_GLOB_STEPS_MAX = 1 << 22 }; /* per match */
struct rego_globs;

/* Creates a matcher. */
struct rego_globs *rego_globs_new(void);

/* Frees a matcher. Accepts NULL. */
void rego_globs_free(struct rego_globs *globs);
/* Sets `*ret` if the whole text matches. Returns ERR_SYNTAX for an invalid
 * pattern and ERR_LIMIT if the match exceeds REGO_GLOB_STEPS_MAX. */
[[nodiscard]] enum err rego_globs_match(struct rego_globs *globs, struct str pattern,
    struct str text, bool *ret, struct diag *diag);
