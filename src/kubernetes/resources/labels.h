/* Merges a custom resource's `metadata.labels` and `spec.labels` into the labels that rules read.
 * The function is pure. */
#pragma once

#include "value/value.h"

enum { RESOURCE_LABEL_BYTES_MAX = 16 << 10 }; /* Of all names and values. */

struct label_names {
	struct str *items; /* In an arena. */
	size_t n;
};

struct resource_labels {
	struct value labels; /* Undefined if there are none. */
	struct label_names overridden; /* Of the spec, to which the metadata gives another value. */
	struct label_names omitted; /* Of the metadata, which exceed the limits. */
};

/* Returns the labels of a ScalingTarget or a Circuit, in `arena`. They borrow from `resource`.
 *
 * The metadata wins, because kubectl shows it and admission policies check it. Kubernetes does not
 * limit the number of labels, and tools add their own, so too many must not make the resource
 * invalid. The longest are omitted instead. */
struct resource_labels resource_labels_merge(struct arena *arena, struct value resource);
