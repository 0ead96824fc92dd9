/* Encodes, decodes and copies the claims of targets on budgets. */
#include "decision/budget/claim.h"

#include "decision/policy/internal.h"

/* Every member stores its claim at most ticks, so a field with its usual value is omitted. */
static struct value
unless_equal(int64_t n, int64_t usual)
{
	return n == usual ? VALUE_UNDEF : value_int(n);
}

static uint32_t
replicas_or(uint64_t stored, uint32_t usual)
{
	return stored == UINT64_MAX ? usual : clamp_replicas(stored);
}

static struct value
membership_value(struct arena *arena, const struct budget_membership *m)
{
	return ROW_WRITE(arena, membership, .level = value_int(m->level),
	    .package = value_string(m->package), .reason = value_string(m->reason),
	    .max = value_int(m->terms.max), .weight = unless_equal(m->terms.weight, BUDGET_UNIT),
	    .priority = unless_equal(m->terms.priority, 0),
	    .terms = m->source == ROW_TERMS_CURRENT ? VALUE_UNDEF :
						      row_enum_value(ROW_ENUM_terms, m->source),
	    .floor = unless_equal(m->floor, 1), .approved = unless_equal(m->approved, m->floor));
}

static struct budget_membership
membership_parse(struct value stored)
{
	struct row_membership row;

	row_membership_read(stored, &row);
	return (struct budget_membership){
		.level = (enum scope_level)MIN(row.level, (uint64_t)LEVEL_GLOBAL),
		.package = row.package,
		.reason = row.reason,
		.terms = { row.max, row.weight > 0 ? row.weight : BUDGET_UNIT, row.priority },
		.source = row.terms,
		.floor = clamp_replicas(row.floor),
		.approved = replicas_or(row.approved, clamp_replicas(row.floor)),
	};
}

struct value
budget_claim_value(struct arena *arena, const struct budget_claim *claim)
{
	struct value *budgets;

	if (claim->n_memberships == 0)
		return VALUE_UNDEF;
	budgets = arena_array(arena, claim->n_memberships, sizeof(*budgets));
	for (size_t i = 0; i < claim->n_memberships; i++)
		budgets[i] = membership_value(arena, &claim->memberships[i]);
	return ROW_WRITE(arena, claim, .budgets = value_array(budgets, claim->n_memberships),
	    .size = value_int(claim->size), .held = unless_equal(claim->held, claim->size),
	    .wanted = unless_equal(claim->wanted, claim->size),
	    .demand = unless_equal(claim->demand, claim->wanted),
	    .work = unless_equal(claim->work, claim->demand),
	    .safe = unless_equal(claim->safe, claim->demand),
	    .reserved = unless_equal(claim->reserved, claim->wanted),
	    .waits_from = unless_equal(claim->waits_from, 0),
	    .granted = unless_equal(claim->granted, claim->size),
	    .initial = unless_equal(claim->initial, 0),
	    .unapplied = unless_equal(claim->unapplied, 0),
	    .failed = unless_equal(claim->failed_ns, 0), .unready = unless_equal(claim->unready, 0),
	    .withheld = unless_equal(claim->withheld, 0),
	    .awaited = unless_equal(claim->awaited, 0),
	    .awaited_since = unless_equal(claim->awaited_ns, 0),
	    .timed_out = unless_equal(claim->timed_out_ns, 0),
	    .observed = claim->is_observed ? value_bool(true) : VALUE_UNDEF);
}

struct value
budget_claim_comparable(struct arena *arena, struct value stored)
{
	if (stored.tag != VALUE_OBJECT)
		return stored;
	return ROW_REWRITE(arena, stored, claim, .work = VALUE_NIL, .safe = VALUE_NIL,
	    .reserved = VALUE_NIL, .waits_from = VALUE_NIL, .awaited = VALUE_NIL,
	    .awaited_since = VALUE_NIL);
}

struct budget_claim
budget_claim_parse(struct arena *arena, struct value stored)
{
	struct budget_claim claim = { .known = true };
	struct row_claim row;

	if (stored.tag != VALUE_OBJECT)
		return claim;
	row_claim_read(stored, &row);
	claim.n_memberships = row.budgets.tag == VALUE_ARRAY ? row.budgets.len : 0;
	claim.memberships = arena_array(arena, claim.n_memberships, sizeof(*claim.memberships));
	for (size_t i = 0; i < claim.n_memberships; i++)
		claim.memberships[i] = membership_parse(row.budgets.items[i]);
	claim.size = clamp_replicas(row.size);
	claim.held = MAX(replicas_or(row.held, 0), claim.size);
	claim.wanted = replicas_or(row.wanted, claim.size);
	claim.demand = replicas_or(row.demand, claim.wanted);
	claim.work = replicas_or(row.work, claim.demand);
	claim.safe = replicas_or(row.safe, claim.demand);
	claim.reserved = replicas_or(row.reserved, claim.wanted);
	claim.waits_from = clamp_replicas(row.waits_from);
	claim.granted = replicas_or(row.granted, claim.size);
	claim.initial = clamp_replicas(row.initial);
	claim.unapplied = clamp_replicas(row.unapplied);
	claim.failed_ns = row.failed;
	claim.unready = clamp_replicas(row.unready);
	claim.withheld = clamp_replicas(row.withheld);
	claim.awaited = clamp_replicas(row.awaited);
	claim.awaited_ns = MAX(row.awaited_since, 0);
	claim.timed_out_ns = MAX(row.timed_out, 0);
	claim.is_observed = row.observed;
	return claim;
}

struct budget_claim
budget_claim_read(struct arena *arena, const struct row_target *target)
{
	struct budget_claim claim = budget_claim_parse(arena, wire_get(target->status, "claim"));
	uint32_t desired = clamp_replicas(target->desired);

	if (claim.n_memberships == 0 || claim.is_observed || desired == claim.size)
		return claim;
	/* A command has set the count since then. It stands until the target is evaluated. */
	claim.held += desired - MIN(desired, claim.size);
	claim.size = claim.wanted = desired;
	claim.demand = 0;
	for (size_t i = 0; i < claim.n_memberships; i++)
		claim.memberships[i].floor = desired;
	return claim;
}

struct budget_claim
budget_claim_copy(struct arena *arena, const struct budget_claim *claim)
{
	struct budget_claim copy = *claim;

	if (claim->n_memberships == 0)
		return copy;
	copy.memberships = arena_memdup(arena, claim->memberships,
	    claim->n_memberships * sizeof(*claim->memberships));
	for (size_t i = 0; i < copy.n_memberships; i++) {
		struct budget_membership *m = &copy.memberships[i];

		m->package.p = arena_strndup(arena, m->package.p, m->package.len);
		m->reason.p = arena_strndup(arena, m->reason.p, m->reason.len);
	}
	return copy;
}

const struct budget_membership *
budget_claim_find(const struct budget_claim *claim, const struct budget_membership *other)
{
	for (size_t i = 0; i < claim->n_memberships; i++) {
		const struct budget_membership *m = &claim->memberships[i];

		if (m->level == other->level && str_eq(m->reason, other->reason) &&
		    str_eq(m->package, other->package))
			return m;
	}
	return NULL;
}

struct rule_match *
budget_find_match(const struct rule_results *rules, const struct budget_membership *membership)
{
	for (size_t i = 0; i < rules->matches.n; i++) {
		struct rule_match *match = &rules->matches.items[i];

		if (match->kind == RULE_BUDGET && match->origin.level == membership->level &&
		    str_eq_c(membership->reason, match->reason) &&
		    str_eq_c(membership->package, match->origin.package))
			return match;
	}
	return NULL;
}

const char *
budget_text(struct arena *arena, const struct rule_results *rules,
    const struct budget_membership *membership)
{
	const struct rule_match *match = rules == NULL ? NULL :
							 budget_find_match(rules, membership);

	return arena_printf(arena, "\"" STR_FMT "\" (%s)", STR_ARG(membership->reason),
	    match != NULL ? rule_origin_text(arena, &match->origin) :
			    arena_strndup(arena, membership->package.p, membership->package.len));
}

static struct value
optional_count(uint64_t n)
{
	return n == UINT64_MAX ? VALUE_UNDEF : value_int((int64_t)n);
}

struct value
allowance_value(struct arena *arena, const struct row_allowance *allowance)
{
	if (!allowance->known)
		return VALUE_UNDEF;
	return ROW_WRITE(arena, allowance, .replicas = optional_count(allowance->replicas),
	    .budget = unless_equal((int64_t)allowance->budget, 0),
	    .granted = optional_count(allowance->granted));
}

bool
allowance_eq(const struct row_allowance *a, const struct row_allowance *b)
{
	if (!a->known || !b->known)
		return a->known == b->known;
	return a->replicas == b->replicas && a->budget == b->budget && a->granted == b->granted;
}
