/* Marks the bundles that an agent has made from the RuleSets of a namespace. The mark is the field
 * `from` of each such version, and of the namespace's last delivery. It names the manager, which
 * is the agent's failover group, or else its ID. */
#pragma once

#include "base/str.h"

#define DELIVERY_FROM_PREFIX "RuleSets of agent "

/* Returns the manager that `from` names, or "" if the bundle has another origin. */
static inline struct str
delivery_manager(struct str from)
{
	const struct str prefix = STR(DELIVERY_FROM_PREFIX);

	return str_starts_with(from, prefix) ?
	    str_from(from.p + prefix.len, from.len - prefix.len) :
	    STR("");
}
