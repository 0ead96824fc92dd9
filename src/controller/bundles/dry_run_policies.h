/* The policies that a dry run compares. They are read while a view is open, and compiled later, in
 * the sandbox. Each side of the change has a catalog:
 *
 *   before   * v3   eu v5   eu/shop v2
 *   after    * v3   eu new  eu/shop v2
 *
 * A rollout may put another version in control of its scope at any moment, so each rollout adds one
 * more pair, in which that version replaces a layer on both sides. */
#pragma once

#include "controller/bundles/dry_run.h"
#include "controller/bundles/rule_counts.h"
#include "decision/policy/policy_cache.h"

struct dry_run_policies { /* Initialize only `arena`. */
	struct arena *arena;
	struct catalog catalogs[SIDES];
	struct rollout_bundles rollouts;
	struct blob_set blobs;
	struct policy_cache *cache; /* only in the sandbox */
};

/* Reads the catalogs and the rollouts of the scopes that overlap `scope`. */
[[nodiscard]] enum err dry_run_policies_read(struct dry_run_policies *policies,
    const struct dry_run_options *options, struct state_view *view, struct scope scope,
    struct diag *diag);

/* Reads the bundles and documents that the objects of `scope` need. */
[[nodiscard]] enum err dry_run_policies_read_blobs(struct dry_run_policies *policies,
    struct state_view *view, struct scope scope, struct diag *diag);

/* Compiles the layers of `scope` and of the scopes outer to it. `rollout` is one of the rollouts,
 * or NULL. The policies are never freed, so call it in the sandbox. */
void dry_run_policies_get(struct dry_run_policies *policies, struct scope scope,
    const struct catalog_bundle *rollout, struct policy_active ret[SIDES]);

/* Frees what the policies have outside their arena. */
void dry_run_policies_fini(struct dry_run_policies *policies);
