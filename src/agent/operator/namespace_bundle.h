/* Reconciles the bundle of each namespace with its RuleSets. */
#pragma once

#include "agent/operator/internal.h"

/* Takes a RuleSet that is new, or whose spec or approval has changed. */
void namespace_bundle_update(struct resource *r);

/* Takes a RuleSet that is about to be freed. */
void namespace_bundle_remove(struct resource *r);

/* Takes the field `namespaces` of a poll, and notes the namespaces whose state has changed. */
void namespace_bundles_compare(struct kube_operator *op, struct value fingerprints);

/* Forgets all results, because another agent may have handled the namespaces since. */
void namespace_bundles_forget_results(struct kube_operator *op);

/* Starts the commands that are due. Call once per second. */
void namespace_bundles_reconcile(struct kube_operator *op);

/* Frees all state. Cancel the commands and free the resources first. */
void namespace_bundles_close(struct kube_operator *op);
