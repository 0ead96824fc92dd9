/* Policies as plans: OPA's intermediate representation, which programs in other languages
 * run. Its schema is openpolicyagent.org/schemas/ir/v1/plan.schema.json. */
#pragma once

#include "rego/rego.h"

/* Appends the plan of the documents at `entries`, such as "authz/allow", and of all rules
 * that they need. ERR_SYNTAX with `errors` where the modules do not compile, or have more
 * `with`s or blocks in blocks than a plan has room for. */
MUST_CHECK enum err tool_export(const struct rego_source *sources, size_t n,
    const struct rego_options *options, const char *const *entries,
    size_t n_entries, struct buf *out, struct rego_errors *errors);
