/* Reconciles the region's bundle with a PolicyBundle. */
#pragma once

#include "agent/operator/internal.h"

/* Follows the source of a PolicyBundle, or none if `owner` is NULL. */
void policy_bundle_set_owner(struct kube_operator *op, struct resource *owner);

/* Returns true if this process may write, and the poll that has just ended shows the effect of
 * all commands for the bundle. */
bool policy_bundle_may_reconcile(const struct kube_operator *op);

/* Compares the source with the controllers' state, and sends a command if they differ. Call it only
 * if policy_bundle_may_reconcile(), and if no election is due. */
void policy_bundle_reconcile(struct kube_operator *op, const struct wire_resource_status *state);
