/* Decides when the built-in scaling policy is compiled with other modules. */
#pragma once

#include "rego/rego.h"

/* Returns true if a source refers to REGO_DEFAULT_POLICY_PACKAGE, and no source
 * declares that package itself. */
bool default_policy_is_needed(const struct rego_source *sources, size_t n);
