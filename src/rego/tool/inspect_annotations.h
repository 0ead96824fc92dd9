/* Lists the packages and METADATA annotations of modules, for `regent inspect`. */
#pragma once

#include "rego/rego.h"

/* A set of modules parsed with their annotations. Allocated in an arena. */
struct tool_modules;

/* Parses the sources. The result is allocated in the arena of `errors` and
 * borrows the source texts. Returns ERR_SYNTAX and fills `errors` on failure. */
MUST_CHECK enum err tool_modules_read(const struct rego_source *sources, size_t n,
    struct tool_modules **ret, struct rego_errors *errors);
/* Returns the package path of source `i`, such as "data.a.b". */
const char *tool_modules_package(const struct tool_modules *modules, size_t i);

/* Appends the annotations as a compact JSON array, sorted by the path that they
 * apply to. Appends nothing if there are none. */
void tool_annotations_json(const struct tool_modules *modules, struct buf *out);
/* Appends the annotations as human-readable text. */
void tool_annotations_text(const struct tool_modules *modules, struct buf *out);
