/* Limits the bytes of documents to which one bundle refers, because every agent loads them. */
#pragma once

#include "api/catalog.h"
#include "controller/replica/replica.h"

/* Returns ERR_LIMIT if the put or the deletion of `change` takes a bundle beyond
 * DOCUMENT_BYTES_PER_LAYER_MAX, or further beyond it. The active bundles count, and those that a
 * rollout may activate. Blocks; call on a worker without an open view. */
[[nodiscard]] enum err document_limit_check_document(const struct replica *replica,
    const struct catalog_document *change, struct diag *diag);

/* Works like document_limit_check_document(), for `archive` as the new bundle of `scope`. */
[[nodiscard]] enum err document_limit_check_bundle(const struct replica *replica,
    struct scope scope, struct str archive, struct diag *diag);
