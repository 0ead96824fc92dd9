/* Reconciles the rows of targets and circuits with the resources that claim them. */
#pragma once

#include "agent/operator/internal.h"

/* Returns the claim on `key`, which is created without an owner if there is none. */
struct claim *claim_get(struct resource_type *type, struct str key);

/* Returns the owner in the cached row of a target or circuit, or NULL unless this agent
 * manages it. */
const struct row_manager *claim_manager(const struct resource_type *type, struct str key);

/* Returns true if the cached row came from any generation of the resource. */
bool resource_owns_row(const struct resource *r);

/* Returns true if the cached row came from the resource's current generation and labels. */
bool resource_is_synced(const struct resource *r);

/* Sends the commands that make the rows match the resources. */
void claims_reconcile(struct kube_operator *op);

/* Returns false if the resource of a target is gone, or now forbids scaling. */
bool claims_allow_scaling(struct kube_operator *op, struct str key);

/* Frees all claims. */
void claims_close(struct kube_operator *op);

/* Returns a hash of a map of labels. An empty map and an undefined one have the same. */
uint64_t labels_hash(struct value labels);
