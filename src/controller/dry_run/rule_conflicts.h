/* Finds where a target's spec or override contradicts or leaves a rule of its region or of "*".
 * Both overrule every rule at a tick, so only admission can make a scope's limits binding for the
 * inner ones. */
#pragma once

#include "controller/dry_run/budget_conflicts.h"
#include "decision/pipeline/pipeline.h"

/* A new spec for a target, or an override of it. */
struct size_change {
	struct str key;
	struct value row; /* as it is stored; undefined for a new target */
	struct value spec; /* the new one; undefined for an override */
	uint64_t override; /* its replicas */
	uint64_t size; /* that a hold keeps; UINT64_MAX if it is unknown */
	enum scope_level author_level; /* the outermost that the role of its author covers */
	bool reads_peers; /* Otherwise the check only finds whether it needs them. */
	bool is_rollback; /* The spec undoes the latest edit. */
	bool has_dry_run; /* Otherwise, as for a new target, the hints name errors in rules. */
};

/* Returns false if rule_conflict_hints() has nothing to examine. */
bool size_change_may_get_hints(const struct size_change *change);

/* Returns one line about a conflict with the rules of `level` that the change creates or worsens,
 * in `arena`, or NULL. It evaluates the policy of `tick`, so call it in the sandbox. It
 * updates the claims of `peers` that may be outdated, and sets the results there. Unless the peers
 * are read, it finds no conflict with a budget. */
const char *rule_conflict_find(const struct size_change *change, enum scope_level level,
    const struct tick *tick, struct budget_peers *peers, struct arena *arena);

/* Works like rule_conflict_find(), but finds only a ceiling or budget that a spec leaves. */
const char *rule_conflict_find_left(const struct size_change *change, enum scope_level level,
    const struct tick *tick, struct arena *arena);

/* Returns the results of spec_hints_find() and rule_error_find() for the new spec, under the policy
 * of `tick`, or NULL. */
const char *rule_conflict_hints(const struct size_change *change, const struct tick *tick,
    struct arena *arena);
