/* The policies and data that an OPA server answers from: one bundle, or two in layers.
 *
 * Two bundles are compiled separately, and never read each other's rules. Each document comes from
 * one of them:
 *
 *   inner             outer            path           comes from
 *   package app.ui    package app.ui   app/ui/theme   the inner one
 *                     package app.db   app/db/allow   the outer one
 *                                      app            both: `ui` from one and `db` from the other
 *   data "roles"      data "roles"     roles/admin    the inner one
 *                     data "sites"     sites/eu       the outer one */
#pragma once

#include "rego/rego.h"

struct opa_bundle {
	const char *name, *revision;
	const char *const *roots; /* Such as "a/b"; "" is all of data. */
	size_t n_roots;
};

enum opa_origin { OPA_INNER = 1, OPA_OUTER = 2, OPA_BOTH = OPA_INNER | OPA_OUTER }; /* A mask. */

struct opa_package {
	struct value path; /* An array, such as ["app", "db"]. */
	enum opa_origin origin; /* Never OPA_BOTH. */
};

/* The policies and data to serve. They are borrowed until `release` is called,
 * which may happen on any thread. */
struct opa_parts {
	const struct rego_source *sources; /* A file name is the policy ID. */
	size_t n_sources;
	struct value data; /* An object, or undefined. */
	const struct opa_bundle *bundles;
	size_t n_bundles;
	struct rego_policy *policy; /* The compiled sources; NULL compiles them. */
	const struct rego_precomputed *precomputed; /* Precomputed rules, if `policy` is given. */
	bool awaiting_bundle; /* No bundle yet; visible to data.system.health. */
	const struct opa_layers *layers; /* NULL for a single bundle. */
	void (*release)(void *owner);
	void *owner;
};

struct opa_layers {
	struct opa_parts inner, outer;
	VEC(struct opa_package) packages; /* Of both, without those that the inner one replaces. */
};

/* Returns the parts that serve `inner` over `outer`, each of which is one compiled bundle. The
 * policy IDs of `outer` begin with its name and a slash. The result borrows from all arguments. */
struct opa_parts opa_parts_stack(struct arena *arena, const struct opa_parts *inner,
    const struct opa_parts *outer);

/* Returns the mask of the bundles whose rules contribute to the document at `path`, which is an
 * array of keys below `data`. Returns 0 for plain data. */
unsigned opa_layers_rule_origin(const struct opa_layers *layers, struct value path);

/* Returns where the document at `path` comes from. Plain data comes from the inner bundle, unless
 * only the outer one has its top-level key. */
enum opa_origin opa_layers_origin(const struct opa_layers *layers, struct value path);

/* Returns the document at `path`, given its value in each bundle. Either may be undefined. The
 * result is in `arena`, and borrows from both values. */
struct value opa_layers_merge(const struct opa_layers *layers, struct arena *arena,
    struct value path, struct value inner, struct value outer);
