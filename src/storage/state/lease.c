/* Elected actuation leases. Of the agents that match a target's
 * label selector, only the lease holder may scale it. The target's row holds
 * `lease` (holder and token) and `last_actuation` (the last action carried out).
 *
 * The token is the revision that granted the lease, so it increases with every
 * grant, even if the target is recreated. A grant names the token that it
 * replaces (compare-and-swap), so only one of two concurrent grants succeeds.
 *
 * Invariants (tests/unit/storage/state/test_lease.c):
 * 1. A command with an outdated token changes nothing.
 * 2. `last_actuation` only advances, and is never newer than the target.
 * 3. A revision with an unknown outcome is never handed over: the grant
 *    reissues the decision under a new revision. A delayed holder and its
 *    successor therefore never both run one revision. An action that was undone
 *    externally also gets a new revision. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

struct leased_target { /* the target that a command operates on */
	struct str text;
	struct state_key parts;
	struct store_key key;
	struct value row;
	struct row_target target; /* `row`, decoded */
};

/* Loads a target. Returns ERR_CONFLICT unless its lease has `token`. */
static enum err
leased_get(struct apply *a, struct str key, uint64_t token, struct leased_target *ret)
{
	struct leased_target l = { .text = key };
	enum err e = state_object_key(l.text, ROW_TARGET, &l.parts, a->diag);

	if (e != OK)
		return e;
	l.key = key_from_object(&l.parts);
	e = row_get(a->txn, STORE_TARGET, &l.key, a->arena, &l.row, a->diag);
	if (e == ERR_NOTFOUND)
		return err_set(a->diag, ERR_NOTFOUND, "there is no target " STR_FMT,
		    STR_ARG(l.text));
	if (e != OK)
		return e;
	row_target_read(l.row, &l.target);
	if (l.target.lease.token != token)
		return err_set(a->diag, ERR_CONFLICT,
		    "the lease of " STR_FMT " has token %llu, not %llu", STR_ARG(l.text),
		    (unsigned long long)l.target.lease.token, (unsigned long long)token);
	*ret = l;
	return OK;
}

static enum err
leased_put(struct apply *a, const struct leased_target *l, struct value row, struct value *ret)
{
	enum err e = row_put(a->txn, STORE_TARGET, &l->key, row, a->diag);

	if (e != OK)
		return e;
	feed_record_target(a, l->parts.region, l->text, l->row, row);
	*ret = ROW_WRITE(a->arena, result, .key = value_string(l->text),
	    .revision = wire_u64(a->arena, a->revision));
	return OK;
}

enum err
apply_grant_lease(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_grant_lease args;
	struct value row = VALUE_UNDEF, revision, lease;
	struct row_agent agent;
	struct store_key agent_key;
	bool unknown;
	struct leased_target l;
	enum err e;

	args_grant_lease_read(c->args, &args);
	e = leased_get(a, args.key, args.token, &l);
	if (e != OK)
		return e;
	agent_key = key_from_pair(args.agent, l.parts.region);
	e = row_get(a->txn, STORE_AGENT, &agent_key, a->arena, &row, a->diag);
	if (e == ERR_NOTFOUND)
		return err_set(a->diag, e, "the agent is not registered");
	if (e != OK)
		return e;
	row_agent_read(row, &agent);
	if (!state_lease_eligible(&agent, l.text, &l.target.spec.actuator,
		l.target.namespace_assigned))
		return err_set(a->diag, ERR_REFUSED,
		    "the agent's region, labels or hook do not match the actuator of " STR_FMT
		    " asks for",
		    STR_ARG(l.text));
	/* The previous holder may have started the pending action. */
	unknown = l.target.lease.known && l.target.last_actuation.revision != l.target.revision;
	revision = wire_u64(a->arena, a->revision);
	lease = ROW_WRITE(a->arena, lease, .agent = value_string(args.agent), .token = revision,
	    .since = value_int(a->time), .hold_ms = wire_u64(a->arena, args.hold_ms));
	return leased_put(a, &l,
	    ROW_REWRITE(a->arena, l.row, target, .lease = lease,
		.revision = unknown ? revision : VALUE_UNDEF),
	    ret);
}

/* Reissues, under a new revision, a previous holder's action that was undone. */
static enum err
reissue_lost_action(struct apply *a, const struct leased_target *l, uint64_t revision,
    struct value *ret)
{
	const struct row_target *target = &l->target;

	if (revision != target->revision || revision != target->last_actuation.revision ||
	    target->last_actuation.token == target->lease.token)
		return err_set(a->diag, ERR_REFUSED,
		    "revision %llu of " STR_FMT " is not the last action of a previous holder",
		    (unsigned long long)revision, STR_ARG(l->text));
	return leased_put(a, l,
	    ROW_REWRITE(a->arena, l->row, target, .revision = wire_u64(a->arena, a->revision)),
	    ret);
}

enum err
apply_record_actuation(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_record_actuation args;
	const struct row_lease *lease;
	struct leased_target l;
	enum err e;

	args_record_actuation_read(c->args, &args);
	e = leased_get(a, args.key, args.token, &l);
	if (e != OK)
		return e;
	lease = &l.target.lease;
	if (!lease->known)
		return err_set(a->diag, ERR_REFUSED, "no agent holds the lease of " STR_FMT,
		    STR_ARG(l.text));
	if (args.lost)
		return reissue_lost_action(a, &l, args.revision, ret);
	if (args.revision <= l.target.last_actuation.revision || args.revision > l.target.revision)
		return err_set(a->diag, ERR_REFUSED, "revision %llu of " STR_FMT " is not pending",
		    (unsigned long long)args.revision, STR_ARG(l.text));
	return leased_put(a, &l,
	    ROW_REWRITE(a->arena, l.row, target,
		.last_actuation = ROW_WRITE(a->arena, last_actuation,
		    .revision = wire_u64(a->arena, args.revision),
		    .desired = wire_u64(a->arena, args.desired),
		    .agent = value_string(lease->agent), .token = wire_u64(a->arena, lease->token),
		    .time = value_int(a->time))),
	    ret);
}
