/* Loads the JSON Schema files given with `--schema`, for type checking. */
#pragma once

#include "rego/rego.h"

enum {
	SCHEMAS_FILES_MAX = 10000,
	SCHEMAS_DEPTH_MAX = 100, /* directory nesting */
	SCHEMAS_BYTES_MAX = 64 << 20, /* per file */
};

struct schemas {
	VEC(struct rego_schema) list;
};

/* Loads JSON or YAML schemas into `arena`. A single file is the schema of the
 * input. In a directory, the file a/b.json becomes schema.a.b. Returns
 * ERR_SYNTAX and adds an error without a code on failure. */
[[nodiscard]] enum err schemas_read(struct arena *arena, const char *path, struct schemas *ret,
    struct rego_errors *errors);
