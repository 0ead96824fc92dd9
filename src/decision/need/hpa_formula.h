/* The replica calculation of the Kubernetes HorizontalPodAutoscaler:
 * https://kubernetes.io/docs/tasks/run-application/horizontal-pod-autoscale/#algorithm-details
 *
 * It is not part of the default policy because Rego rounds differently. In binary64,
 * 25 pods at 56% with a target of 50% need 29 replicas, and that is the HPA's result. */
#pragma once

#include "api/row/metric_entry.h"
#include "api/wire/sample.h"
#include "decision/scaling.h"

/* Computes the replicas for one entry of `metrics` from its sample, before bounds and
 * stabilization. It reads the tolerances and the replica counts of `in`. Returns false
 * if the sample or those counts do not suffice. */
bool hpa_replicas(const struct scale_input *in, const struct metric_entry *entry,
    const struct wire_sample *sample, uint32_t *ret);
