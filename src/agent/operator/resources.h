/* The cache of custom resources, and the election of one resource per key. */
#pragma once

#include "agent/operator/internal.h"

/* Starts the informers. `namespaces` is a comma-separated list, or "" for all. */
void resources_open(struct kube_operator *op, const char *namespaces);

/* Stops the informers and frees all resources. */
void resources_close(struct kube_operator *op);

/* Gives each key to its oldest resource, within the limit of each namespace. */
void resources_elect(struct kube_operator *op);

/* Forgets what this agent has concluded about the resources, because another one may have
 * handled them since. */
void resources_forget_results(struct kube_operator *op);
