/* Divides the budgets of one target again, from the stored claims, for the explain command. */
#include "controller/handlers/explain_budgets.h"

#include "api/wire/wire.h"
#include "controller/dry_run/budget_conflicts.h"

enum { WAITING_MAX = 5 }; /* members that are named for one budget; the rest are counted */

struct waiting_list {
	const struct budget_member *named[WAITING_MAX];
	size_t n_named, n_others;
};

static double
amount_of(const struct budget_share *share, uint32_t replicas)
{
	return budget_amount(replicas * (double)share->membership->terms.weight);
}

static const char *
plural(size_t n)
{
	return n == 1 ? "" : "s";
}

/* The waiting members */

/* Returns true if the member wants more replicas, and this budget is among those that refuse. */
static bool
is_waiting(const struct budget_share *share)
{
	const struct budget_member *member = share->member;
	const struct budget_claim *claim = &member->claim;
	double free_amount = budget_amount(share->budget->max - share->budget->held);

	if (claim->wanted <= claim->size)
		return false;
	return amount_of(share, claim->wanted - claim->size) > free_amount ||
	    (member->allowed < claim->wanted && share == &member->shares[member->allowance.budget]);
}

/* Lists the explained target first, and then the others by falling priority. */
static struct waiting_list
find_waiting(const struct budget_share *own, const struct state_access *access)
{
	struct waiting_list list = { 0 };

	if (is_waiting(own))
		list.named[list.n_named++] = own->member;
	for (size_t i = 0; i < own->budget->shares.n; i++) {
		const struct budget_share *share = own->budget->shares.items[i];

		if (share == own || !is_waiting(share))
			continue;
		if (list.n_named < WAITING_MAX && state_access_can_read(access, share->member->key))
			list.named[list.n_named++] = share->member;
		else
			list.n_others++;
	}
	return list;
}

static struct value
waiting_value(struct arena *arena, const struct waiting_list *list)
{
	struct value *items = arena_array(arena, list->n_named, sizeof(*items));

	for (size_t i = 0; i < list->n_named; i++) {
		const struct budget_member *member = list->named[i];

		items[i] = OBJECT(arena, { "key", value_string(member->key) },
		    { "replicas", value_int(member->claim.size) },
		    { "wanted", value_int(member->claim.wanted) });
	}
	return value_array(items, list->n_named);
}

/* The text, which the CLI and the dashboard share */

static void
write_totals(const struct budget *budget, struct buf *text)
{
	buf_printf(text, "%.15g of %.15g in use, by %zu target%s.", budget_amount(budget->held),
	    budget_amount(budget->max), budget->shares.n, plural(budget->shares.n));
	if (budget->highest_max != budget->max)
		buf_printf(text, " Some members have a maximum of %.15g.",
		    budget_amount(budget->highest_max));
}

static void
write_own_part(const struct budget_share *own, struct buf *text)
{
	const struct budget_claim *claim = &own->member->claim;

	buf_printf(text, "This target uses %.15g, with a weight of %.15g and a priority of %lld.",
	    amount_of(own, claim->held), amount_of(own, 1),
	    (long long)own->membership->terms.priority);
	if (claim->unready != 0)
		buf_printf(text, " Of that, %.15g is for replicas that did not become ready.",
		    amount_of(own, claim->unready));
	if (own->member->entitled != claim->held)
		buf_printf(text, " Once the replicas have moved, it will use %.15g.",
		    amount_of(own, own->member->entitled));
}

static void
write_waiting(const struct budget_share *own, const struct waiting_list *list, struct buf *text)
{
	buf_add_c(text, "Waiting: ");
	for (size_t i = 0; i < list->n_named; i++) {
		const struct budget_member *member = list->named[i];
		struct str name = member == own->member ? STR("this target") : member->key;

		buf_printf(text, "%s" STR_FMT " (%u of %u replica%s)", i == 0 ? "" : ", ",
		    STR_ARG(name), member->claim.size, member->claim.wanted,
		    plural(member->claim.wanted));
	}
	if (list->n_others != 0)
		buf_printf(text, "%s%zu other target%s", list->n_named == 0 ? "" : ", and ",
		    list->n_others, plural(list->n_others));
	buf_add_byte(text, '.');
}

static struct value
lines_value(struct arena *arena, const struct rule_results *rules, const struct budget_share *own,
    const struct waiting_list *waiting)
{
	struct value *lines = arena_array(arena, 3, sizeof(*lines));
	struct buf text = { 0 };
	size_t n = 0;

	buf_printf(&text, "%s: ", budget_text(arena, rules, own->membership));
	write_totals(own->budget, &text);
	lines[n++] = value_string(buf_move(arena, &text));
	write_own_part(own, &text);
	lines[n++] = value_string(buf_move(arena, &text));
	if (waiting->n_named + waiting->n_others != 0) {
		write_waiting(own, waiting, &text);
		lines[n++] = value_string(buf_move(arena, &text));
	}
	return value_array(lines, n);
}

/* The response */

static struct value
budget_value(struct arena *arena, struct explain_viewer viewer, const struct rule_results *rules,
    const struct budget_share *own)
{
	const struct budget_membership *membership = own->membership;
	const struct waiting_list waiting = find_waiting(own, viewer.access);
	struct scope scope = scope_outer(scope_parse(viewer.key), membership->level);

	return OBJECT(arena, { "reason", value_string(membership->reason) },
	    { "scope", value_string_c(scope_text(arena, scope)) },
	    { "package", value_string(membership->package) },
	    { "max", value_number_from_double(arena, budget_amount(own->budget->max)) },
	    { "used", value_number_from_double(arena, budget_amount(own->budget->held)) },
	    { "members", value_int((int64_t)own->budget->shares.n) },
	    { "weight", value_number_from_double(arena, amount_of(own, 1)) },
	    { "priority", value_int(membership->terms.priority) },
	    { "target_uses",
		value_number_from_double(arena, amount_of(own, own->member->claim.held)) },
	    { "target_share",
		value_number_from_double(arena, amount_of(own, own->member->entitled)) },
	    { "waiting", waiting_value(arena, &waiting) },
	    { "others_waiting", value_int((int64_t)waiting.n_others) },
	    { "lines", lines_value(arena, rules, own, &waiting) });
}

/* Adds the other targets of the region. The view is not restricted, because the totals also count
 * those that the caller may not read. */
static enum err
add_peers(struct budget_division *division, const struct replica *replica, struct str key,
    struct diag *diag)
{
	struct budget_peers peers = { 0 };
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = budget_peers_read(view, scope_outer(scope_parse(key), LEVEL_REGION), key,
	    division->arena, &peers, diag);
	state_view_close(view);
	for (size_t i = 0; i < peers.list.n; i++)
		(void)budget_division_add(division, peers.list.items[i].key,
		    &peers.list.items[i].claim);
	return e;
}

enum err
explain_budgets(struct arena *arena, const struct replica *replica, struct explain_viewer viewer,
    struct value row, const struct rule_results *rules, struct value *ret, struct diag *diag)
{
	struct budget_division division = { .arena = arena };
	const struct budget_member *member;
	struct budget_claim claim;
	struct row_target target;
	struct value *items;
	enum err e;

	row_target_read(row, &target);
	claim = budget_claim_read(arena, &target);
	member = budget_division_add(&division, target.key, &claim);
	if (member == NULL) {
		*ret = VALUE_UNDEF;
		return OK;
	}
	e = add_peers(&division, replica, target.key, diag);
	if (e != OK)
		return e;
	budget_division_run(&division);
	items = arena_array(arena, claim.n_memberships, sizeof(*items));
	for (size_t i = 0; i < claim.n_memberships; i++)
		items[i] = budget_value(arena, viewer, rules, &member->shares[i]);
	*ret = value_array(items, claim.n_memberships);
	return OK;
}
