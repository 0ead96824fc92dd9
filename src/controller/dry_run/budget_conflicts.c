/* Divides the budgets of a target before and after an edit, and compares the results. */
#include "controller/dry_run/budget_conflicts.h"

#include "controller/dry_run/budget_room.h"
#include "controller/replica/eval_inputs.h"

/* The other members */

struct peer_scan {
	struct str key; /* of the edited target */
	struct arena *arena;
	struct budget_peers *peers;
};

static void
add_peer(void *data, struct value row, struct arena *scratch)
{
	const struct peer_scan *scan = data;
	struct budget_peer peer = { .row = VALUE_UNDEF };
	struct row_target target;

	row_target_read(row, &target);
	if (str_eq(target.key, scan->key))
		return;
	peer.claim = budget_claim_read(scratch, &target);
	/* Several edits within one tick must not all count on the same free room. */
	if (target.changed.time >= target.tick || target.override.known)
		peer.row = value_copy(scan->arena, row);
	else if (peer.claim.n_memberships == 0)
		return;
	peer.key = str_from(arena_strndup(scan->arena, target.key.p, target.key.len),
	    target.key.len);
	peer.claim = budget_claim_copy(scan->arena, &peer.claim);
	avec_push(scan->arena, &scan->peers->list, peer);
}

enum err
budget_peers_read(struct state_view *view, struct scope scope, struct str key, struct arena *arena,
    struct budget_peers *ret, struct diag *diag)
{
	const struct state_list_query query = { .region = scope.region, .space = scope.namespace };

	ret->is_read = true;
	return table_scan_part(view, STATE_TABLE_TARGET, query, NULL, add_peer,
	    &(struct peer_scan){ key, arena, ret }, diag);
}

struct budget_claim
budget_claim_overridden(struct arena *arena, const struct budget_claim *claim, uint32_t replicas)
{
	struct budget_claim fixed = budget_claim_copy(arena, claim);

	if (fixed.is_observed)
		return fixed;
	fixed.size = fixed.held = fixed.wanted = replicas;
	fixed.demand = 0;
	for (size_t i = 0; i < fixed.n_memberships; i++)
		fixed.memberships[i].floor = fixed.memberships[i].approved = replicas;
	return fixed;
}

/* Returns a division in which the peers come first, and the edited target has `claim`. */
static struct budget_division
divide(const struct budget_edit *edit, const struct budget_claim *claim,
    const struct budget_peers *peers, struct arena *arena)
{
	struct budget_division division = { .arena = arena };

	for (size_t i = 0; i < peers->list.n; i++)
		(void)budget_division_add(&division, peers->list.items[i].key,
		    &peers->list.items[i].claim);
	(void)budget_division_add(&division, edit->key, claim);
	budget_division_run(&division);
	return division;
}

/* Conflicts */

/* Returns the amount that a member has, or gets at once. `membership` may be NULL. */
static double
amount_taken(const struct budget_claim *claim, const struct budget_membership *membership)
{
	if (membership == NULL)
		return 0;
	return MAX(MIN(claim->size, claim->wanted), membership->floor) *
	    (double)membership->terms.weight;
}

static bool
takes_room_in(const struct budget_edit *edit, const struct budget_membership *after)
{
	return amount_taken(&edit->after, after) >
	    amount_taken(&edit->before, budget_claim_find(&edit->before, after));
}

/* Returns the conflict of an edit by someone without the role for the budget of `share`. */
static const char *
find_overdraft(const struct budget_edit *edit, const struct budget_share *share,
    struct arena *arena)
{
	const struct budget_membership *after = share->membership;
	const struct budget_membership *before = budget_claim_find(&edit->before, after);
	const struct budget *budget = share->budget;
	const char *name = budget_text(arena, edit->rules, after);
	double own = amount_taken(&edit->after, after), others = 0;

	if (before != NULL && after->terms.priority > before->terms.priority)
		return arena_printf(arena, "the spec raises the priority in the budget %s", name);
	if (before != NULL ? after->terms.max != before->terms.max :
			     budget->max != budget->highest_max)
		return arena_printf(arena, "the spec changes the maximum of the budget %s", name);
	for (size_t i = 0; i < budget->shares.n; i++) {
		const struct budget_share *other = budget->shares.items[i];

		if (other != share)
			others += amount_taken(&other->member->claim, other->membership);
	}
	if (!takes_room_in(edit, after) || own + others <= budget->highest_max)
		return NULL;
	return arena_printf(arena,
	    "the target would use %.15g of the budget %s, whose other members leave %.15g of %.15g",
	    budget_amount(own), name, budget_amount(MAX(budget->highest_max - others, 0.0)),
	    budget_amount(budget->highest_max));
}

/* Returns the size that a member can count on in `division`. */
static uint32_t
secure_size(const struct budget_edit *edit, const struct map *members, struct str key)
{
	const struct budget_member *member = map_get(members, key);

	return member == NULL ? edit->before.size : MIN(member->entitled, member->claim.size);
}

/* Returns the harm that needs an approval even from someone with the role. `members` has those of
 * the division before the edit, by key. */
static const char *
find_harm(const struct budget_edit *edit, const struct budget_share *share,
    const struct map *members, struct arena *arena)
{
	const struct budget *budget = share->budget;
	const char *name = budget_text(arena, edit->rules, share->membership);

	if (budget->entitled > budget->highest_max && takes_room_in(edit, share->membership))
		return arena_printf(arena,
		    "the members of the budget %s would keep %.15g, above its maximum of %.15g",
		    name, budget_amount(budget->entitled), budget_amount(budget->highest_max));
	for (size_t i = 0; i < budget->shares.n; i++) {
		const struct budget_member *member = budget->shares.items[i]->member;
		uint32_t before = secure_size(edit, members, member->key);
		/* The other checks of the edit judge the size that the target itself asks for. */
		bool is_limited = member->entitled < member->claim.wanted ||
		    member->entitled ==
			budget->shares.items[i]->membership->terms.max /
			    budget->shares.items[i]->membership->terms.weight;

		if (is_limited && member->entitled < before &&
		    (edit->counts_any_loss || row_size_is_collapse(NULL, before, member->entitled)))
			return arena_printf(arena,
			    "the budget %s would take " STR_FMT " from %u to %u replicas at once",
			    name, STR_ARG(member->key), before, member->entitled);
	}
	return NULL;
}

const char *
budget_conflict_find(const struct budget_edit *edit, const struct budget_peers *peers,
    struct arena *arena)
{
	struct budget_division before, after;
	const struct budget_member *edited;
	const char *conflict = NULL;
	struct map members = { 0 };

	if (edit->after.n_memberships == 0)
		return NULL;
	before = divide(edit, &edit->before, peers, arena);
	after = divide(edit, &edit->after, peers, arena);
	edited = vec_last(&after.members);
	for (size_t i = 0; i < before.members.n; i++)
		map_put(&members, before.members.items[i]->key, before.members.items[i]);
	for (size_t i = 0; conflict == NULL && i < edit->after.n_memberships; i++)
		if (edit->after.memberships[i].level == edit->level)
			conflict = edit->has_role ?
			    find_harm(edit, &edited->shares[i], &members, arena) :
			    find_overdraft(edit, &edited->shares[i], arena);
	map_fini(&members);
	return conflict;
}

const char *
budget_max_conflict_find(struct arena *arena, const struct budget_member *before,
    const struct budget_member *after)
{
	for (size_t i = 0; before != NULL && i < before->claim.n_memberships; i++)
		if (before->shares[i].budget->max != before->shares[i].budget->highest_max)
			return NULL;
	for (size_t i = 0; i < after->claim.n_memberships; i++) {
		const struct budget_share *share = &after->shares[i];

		if ((double)share->membership->terms.max < share->budget->highest_max &&
		    share->membership->source == ROW_TERMS_CURRENT)
			return arena_printf(arena,
			    "the max of the budget %s must not depend on the target, but is "
			    "%.15g for this one and %.15g for another",
			    budget_text(arena, NULL, share->membership),
			    budget_amount((double)share->membership->terms.max),
			    budget_amount(share->budget->highest_max));
	}
	return NULL;
}

/* Free room */

/* Returns the most that a member may use without a new decision. */
static double
amount_at_most(const struct budget_claim *claim, const struct budget_membership *membership)
{
	return MAX(MAX(claim->held, claim->size), MAX(claim->wanted, membership->floor)) *
	    (double)membership->terms.weight;
}

/* A budget whose members disagree on its maximum counts as full. */
static struct value
use_value(const struct budget_edit *edit, const struct budget_membership *own,
    const struct budget_peers *peers, const struct policy_layer *layer, struct arena *arena)
{
	const double max = (double)own->terms.max;
	const struct budget_membership *before = budget_claim_find(&edit->before, own);
	double amount = amount_at_most(&edit->after, own);

	/* The edit may still fail, and a smaller size takes effect only later. */
	if (before != NULL)
		amount = MAX(amount, amount_at_most(&edit->before, before));
	for (size_t i = 0; i < peers->list.n; i++) {
		const struct budget_peer *peer = &peers->list.items[i];
		const struct budget_membership *other = budget_claim_find(&peer->claim, own);

		if (other != NULL && scope_contains(layer->scope, scope_parse(peer->key)))
			amount += other->terms.max == own->terms.max ?
			    amount_at_most(&peer->claim, other) :
			    max;
	}
	return OBJECT(arena,
	    { "id",
		value_string_c(arena_printf(arena, "%s %s %s " STR_FMT " " STR_FMT, layer->name,
		    layer->sha256, layer->documents, STR_ARG(own->package),
		    STR_ARG(own->reason))) },
	    { "max", wire_u64(arena, (uint64_t)own->terms.max) },
	    { "amount", wire_u64(arena, (uint64_t)MIN(amount, 2 * max + 1)) },
	    { "members", wire_u64(arena, peers->list.n) });
}

struct value
budget_edit_uses(const struct budget_edit *edit, const struct budget_peers *peers,
    const struct policy *policy, struct arena *arena)
{
	struct value *uses = arena_array(arena, edit->after.n_memberships + 1, sizeof(*uses));

	for (size_t i = 0; i < edit->after.n_memberships; i++) {
		const struct budget_membership *after = &edit->after.memberships[i];
		const struct budget_membership *before = budget_claim_find(&edit->before, after);
		const struct policy_layer *layer = policy_layer(policy, after->level);

		if (layer == NULL ||
		    (before != NULL &&
			(before->terms.priority != after->terms.priority ||
			    before->terms.max != after->terms.max)))
			return VALUE_UNDEF;
		uses[i] = use_value(edit, after, peers, layer, arena);
	}
	return value_array(uses, edit->after.n_memberships);
}
