/* The Rego source formatter, compatible with `opa fmt`.
 *
 * Line breaks follow the source locations in the AST, and comments stay next to
 * their code. Spacing, indentation, import order and parentheses are
 * normalized. The output is reparsed and compared with the input, so that
 * formatting cannot change a policy's meaning. */
#pragma once

#include "rego/syntax/error.h"
#include "rego/syntax/ast.h"
#include "rego/syntax/features.h"

/* Formatter options. The output must have the same meaning in every Rego
 * version from `oldest` to `newest`. */
struct format_options {
	enum rego_version oldest, newest;
	bool drop_imports; /* remove redundant imports such as `rego.v1` */
	bool quote_keywords; /* write a["if"] instead of a.if, for older engines */
	const struct features *features; /* features enabled for parsing; NULL = all */
};

/* Parses `text` as `version` and appends the formatted source to `out`. Returns
 * ERR_SYNTAX if it does not parse or is invalid in the newest version, and
 * ERR_INVAL if it cannot be formatted without changing its meaning. On failure,
 * adds to `errors` and leaves `out` unchanged. */
[[nodiscard]] enum err format_source(struct arena *arena, const char *file, struct str text,
    enum rego_version version, const struct format_options *options, struct buf *out,
    struct rego_errors *errors);

/* Formats a freshly parsed module like format_source(). May modify the module. */
[[nodiscard]] enum err format_module(struct arena *arena, struct ast_module *module,
    const struct format_options *options, struct buf *out, struct rego_errors *errors);
