/* Carries the bundles and documents that are outer to a scope into the validation sandbox, which
 * cannot read the state. */
#pragma once

#include "decision/policy/policy_cache.h"

/* Appends the catalog's bundles of the scopes outer to `scope`, and the documents that they read.
 * Appends nothing if there is no such bundle. Returns the error of `reader`. */
[[nodiscard]] enum err outer_layers_pack(const struct catalog *catalog, struct scope scope,
    struct blob_reader reader, struct buf *out, struct diag *diag);

/* Compiles the result of outer_layers_pack(). Returns NULL if it is empty. The caller frees the
 * policy. */
struct policy *outer_layers_compile(struct str packed, struct scope scope);
