/* What authorization and the OPA REST API see of a policy. They do not combine its layers: a
 * package comes from the region's bundle if that defines it, otherwise from "*", and never from a
 * namespace. */
#pragma once

#include "decision/policy/policy.h"
#include "opa/bundle/parts.h"

/* Returns what to serve for `region`, whose `policy` may be NULL. The bundles own all of data, so
 * writes are rejected. `awaiting_bundle` is set if there is none, or if one has an error. The
 * result borrows from all arguments. */
struct opa_parts policy_opa_parts(struct arena *arena, const struct policy *policy,
    const char *region);

/* Returns the one bundle of `parts` that answers for the rule at `path`, which is an array of keys
 * below `data`. Returns NULL while a bundle is awaited. */
const struct opa_parts *policy_parts_for_rule(const struct opa_parts *parts, struct value path);
