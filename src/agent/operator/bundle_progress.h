/* Describes what became of a delivered bundle, for the status of a PolicyBundle or a RuleSet. */
#pragma once

#include "agent/operator/internal.h"

/* Records the active version, and leaves the resource's result pending. */
void bundle_progress_reset(struct resource *r, const struct row_active *active);

/* Sets the result from the last delivery in `source`. Call bundle_progress_reset() first. */
void bundle_progress_describe(struct resource *r, const struct row_active *active,
    const struct row_document *source, struct arena *arena);

/* Returns the digest that approves the rollout of the last delivery, in `arena`, or NULL unless an
 * approval lets it continue. A rollout that stops again needs another approval. */
const char *bundle_progress_approval(const struct row_active *active,
    const struct row_document *source, struct arena *arena);
