/* Cached regular expressions for builtins, charged to the evaluation's budget.
 * Internal to this folder. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/regex/regex.h"

/* Returns the evaluation's fuel and memory limits as a budget for the regex engine. */
struct regex_budget pattern_budget(struct builtin_ctx *ctx);
/* Returns the compiled pattern, from the cache if possible. The next call may
 * free it. */
enum builtin_status pattern_regex(struct builtin_ctx *ctx, struct str text, struct regex **ret);
/* Sets `*ret` to true if the pattern matches anywhere in the text, otherwise to
 * false. */
enum builtin_status pattern_match(struct builtin_ctx *ctx, struct regex *regex, struct str text,
    struct value *ret);
