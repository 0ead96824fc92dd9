/* Builds the custom resources that `regent import` and `regent init` write. */
#pragma once

#include "kubernetes/resources/convert.h"

struct manifest {
	enum custom_resource_kind kind;
	const char *name, *namespace; /* `namespace` may be "". */
	struct value labels; /* May be undefined. */
	struct value workload; /* The scaleTargetRef; undefined for a Circuit. */
	struct value spec; /* As for `regent apply`. */
};

/* Returns the whole resource, which is in `arena` and borrows from the manifest's members. */
struct value manifest_build(struct arena *arena, const struct manifest *manifest);
