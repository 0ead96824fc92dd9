/* The policies that a dry run compares. They are listed while a view is open, and compiled later,
 * in the sandbox. Each side of the change has a catalog:
 *
 *   before   * v3   eu v5   eu/shop v2
 *   after    * v3   eu new  eu/shop v2
 *
 * A rollout may put another version in control of its scope at any moment, so each rollout adds one
 * more pair, in which that version replaces a layer on both sides. */
#pragma once

#include "controller/admission/dry_run.h"

/* Sets the job's catalogs, and its rollouts of the scopes that overlap `scope`, in `arena`. */
[[nodiscard]] enum err dry_run_policies_read(struct dry_run_job *job,
    const struct dry_run_options *options, struct state_view *view, struct scope scope,
    struct arena *arena, struct diag *diag);
