/* Exports policies as plans in OPA's intermediate representation (IR), which
 * evaluators in other languages can run. The schema is
 * openpolicyagent.org/schemas/ir/v1/plan.schema.json. */
#pragma once

#include "rego/rego.h"

/* Appends the JSON plan for the entrypoints, such as "authz/allow", and for all
 * rules that they need. Returns ERR_SYNTAX and fills `errors` if the modules do
 * not compile, an entrypoint is invalid, or the plan exceeds a limit on size,
 * nesting or `with` modifiers. */
MUST_CHECK enum err tool_export_plan(const struct rego_source *sources, size_t n,
    const struct rego_options *options, const char *const *entries,
    size_t n_entries, struct buf *out, struct rego_errors *errors);
