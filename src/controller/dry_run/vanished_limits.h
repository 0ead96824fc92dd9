/* Finds the limits that a change ends or loosens without saying so.
 *
 *   budget["connections"] := {"max": data.external.db.max, "weight": input.spec.parameters.pool}
 *
 * In Rego, a rule that reads an absent value is undefined. A spec without `pool`, a document
 * without `max` and a bundle without the file all end this budget, and no tick can tell that from a
 * condition that has become false. Admission can, because it has both versions.
 *
 * All texts are allocated in the `arena` of the call. */
#pragma once

#include "controller/dry_run/rule_probe.h"

struct limit_search { /* It serves all objects of a dry run. */
	struct rule_probe probe;
	/* Once the probe has used these steps, only the rules that match now are examined. */
	uint64_t fuel;
	bool is_incomplete;
	/* Describes a limit that loses its number, and does not select some target. It may select
	 * none, and then limit_lost_by_data() never returns it. */
	const char *unattached;
	struct map losses; /* the address of a layer -> struct layer_losses */
};

/* Describes a ceiling or budget of `level` that the spec of a target leaves, or returns NULL. Both
 * sides have the same policy. Only a new number in the spec may raise a ceiling. */
const char *limit_left_by_spec(struct limit_search *search, const struct rule_comparison *target,
    enum scope_level level, struct arena *arena);

/* Describes a ceiling or budget of `level` that ends because the new schedule changes
 * input.spec.max at a later time, or returns NULL. A spec or a bundle may set that schedule. */
const char *limit_ended_by_schedule(struct limit_search *search,
    const struct rule_comparison *target, const struct value specs[SIDES], enum scope_level level,
    struct arena *arena);

/* Names the rules of any kind that new labels or parameters leave, or returns NULL. */
const char *rules_left_by_spec(struct limit_search *search, const struct rule_comparison *object,
    struct arena *arena);

/* Describes a limit that ends or loosens because the documents or a bundle's own data lose a path
 * (lost_paths.h), or returns NULL. For a bundle, only its earlier ceilings and budgets count. */
const char *limit_lost_by_data(struct limit_search *search, const struct rule_comparison *target,
    struct arena *arena);

/* Returns a ceiling or budget that binds a target only before a new bundle of the level `own`, or
 * NULL. A rule that is only renamed, or gets a new number still binds. One of an outer level is
 * returned if the bundle's settings end it. */
const struct rule_match *limit_dropped_by_bundle(struct limit_search *search,
    const struct rule_comparison *target, enum scope_level own);

/* Returns a ceiling of the level `own` that keeps its last number only before a new bundle, or
 * NULL. */
const struct kept_ceiling *kept_ceiling_dropped_by_bundle(const struct rule_comparison *target,
    enum scope_level own);
