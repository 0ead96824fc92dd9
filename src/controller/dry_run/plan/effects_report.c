/* Lists the effects of a change in the form of api/plan.h. It runs in the dry-run process, as its
 * last job, and frees nothing. */
#include <assert.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>

#include "controller/dry_run/plan/effects_internal.h"

enum { TARGETS_LISTED_MAX = 2000, OTHERS_LISTED_MAX = 200, LIMIT_KEYS_MAX = 10 };

struct ranked { /* An item of a list. */
	double effect;
	size_t position;
	struct value item;
};

struct ranking {
	VEC(struct ranked) items;
};

static void
rank(struct arena *arena, struct ranking *ranking, double effect, struct value item)
{
	const struct ranked ranked = { effect, ranking->items.n, item };

	avec_push(arena, &ranking->items, ranked);
}

static int
compare_ranked(const void *left, const void *right)
{
	const struct ranked *a = left, *b = right;

	if (a->effect != b->effect)
		return a->effect > b->effect ? -1 : 1;
	return a->position < b->position ? -1 : 1;
}

/* Returns the `max` largest effects, and adds the number of the others to *omitted. */
static struct value
list_largest(struct arena *arena, struct ranking *ranking, size_t max, size_t *omitted)
{
	const size_t n = MIN(ranking->items.n, max);
	struct value *items = arena_array(arena, n + 1, sizeof(*items));

	if (n == 0)
		return VALUE_UNDEF;
	qsort(ranking->items.items, ranking->items.n, sizeof(struct ranked), compare_ranked);
	for (size_t i = 0; i < n; i++)
		items[i] = ranking->items.items[i].item;
	*omitted += ranking->items.n - n;
	return value_array(items, n);
}

static struct value
optional_number(struct arena *arena, bool is_known, double number)
{
	return is_known ? value_number_from_double(arena, number) : VALUE_UNDEF;
}

void
effects_add_unjudged(struct effects *effects, struct str key, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	avec_push(effects->arena, &effects->unjudged,
	    OBJECT(effects->arena, { "key", row_text(key) },
		{ "reason", value_string(buf_move(effects->arena, &text)) }));
}

/* Targets */

/* Returns the size without the change. Regent's own does not count while others set it. */
static struct size_outcome
size_before(const struct target_effect *target)
{
	struct size_outcome before = target->sides[BEFORE];

	if (before.exists &&
	    (!before.has_size || before.observes > target->sides[AFTER].observes)) {
		before.has_size = before.is_running_known;
		before.size = before.settled = before.running;
	}
	return before;
}

static void
rank_target(struct arena *arena, const struct target_effect *target, struct ranking *ranking)
{
	const struct size_outcome before = size_before(target), *after = &target->sides[AFTER];
	const double change = fmax(fabs((double)after->size - before.size),
	    fabs((double)after->settled - before.settled));
	const bool starves = after->later != NULL && after->needed > after->settled &&
	    after->needed > before.needed;
	const char *reason = after->reason;

	if (!after->has_size || (before.exists && (!before.has_size || (change == 0 && !starves))))
		return;
	if (change == 0 && starves)
		reason = arena_printf(arena, "it needs %u, but the budget %s is full",
		    after->needed,
		    budget_text(arena, NULL,
			&after->claim.memberships[after->later->allowance.budget]));
	rank(arena, ranking, change,
	    OBJECT(arena, { "key", value_string(target->key) },
		{ "before", before.exists ? value_int(before.size) : VALUE_UNDEF },
		{ "after", value_int(after->size) },
		{ "settled",
		    after->settled == after->size ? VALUE_UNDEF : value_int(after->settled) },
		{ "reason", wire_text_c(reason) }, { "rule", wire_text_c(after->rule) },
		{ "origin", wire_text_c(after->origin) },
		{ "observes", after->observes ? value_bool(true) : VALUE_UNDEF }));
}

/* Budgets */

struct budget_effect {
	const struct budget_membership *membership;
	const char *origin; /* NULL unless the change reaches a member itself. */
	bool exists[SIDES];
	double max[SIDES], used[SIDES];
};

static void
add_shares(struct arena *arena, const struct size_outcome *outcome, int side, struct map *budgets)
{
	const struct budget_member *member = outcome->later;

	for (size_t i = 0; member != NULL && i < member->claim.n_memberships; i++) {
		const struct budget_share *share = &member->shares[i];
		struct budget_effect *budget = map_get(budgets, share->budget->name);

		if (budget == NULL) {
			budget = arena_zalloc(arena, sizeof(*budget));
			budget->membership = share->membership;
			map_put(budgets, share->budget->name, budget);
		}
		if (outcome->budget_origins != NULL && outcome->budget_origins[i] != NULL)
			budget->origin = outcome->budget_origins[i];
		budget->exists[side] = true;
		budget->max[side] = budget_amount(share->budget->max);
		budget->used[side] += budget_amount((double)share->membership->terms.weight) *
		    member->entitled;
	}
}

/* As in an explanation, whoever may read a member sees the totals of its budgets. */
static void
rank_budgets(const struct effects *effects, struct ranking *ranking)
{
	struct arena *arena = effects->arena;
	const struct map_entry *entry;
	struct map budgets = { 0 };

	for (int side = 0; side < SIDES; side++)
		for (size_t i = 0; i < effects->targets.n; i++)
			add_shares(arena, &effects->targets.items[i].sides[side], side, &budgets);
	for (size_t i = 0; (entry = map_next(&budgets, &i)) != NULL;) {
		const struct budget_effect *b = entry->data;
		const double change = fabs(b->max[AFTER] - b->max[BEFORE]) +
		    fabs(b->used[AFTER] - b->used[BEFORE]);

		if (b->origin == NULL || (change == 0 && b->exists[BEFORE] == b->exists[AFTER]))
			continue;
		rank(arena, ranking, change / fmax(fmax(b->max[BEFORE], b->max[AFTER]), 1),
		    OBJECT(arena, { "name", value_string(b->membership->reason) },
			{ "origin", value_string_c(b->origin) },
			{ "max_before", optional_number(arena, b->exists[BEFORE], b->max[BEFORE]) },
			{ "max_after", optional_number(arena, b->exists[AFTER], b->max[AFTER]) },
			{ "used_before",
			    optional_number(arena, b->exists[BEFORE], b->used[BEFORE]) },
			{ "used_after",
			    optional_number(arena, b->exists[AFTER], b->used[AFTER]) }));
	}
}

/* Limits */

struct limit_effect {
	struct value fields; /* All but the targets. */
	bool ends;
	struct value keys[LIMIT_KEYS_MAX];
	size_t n;
};

static struct value
limit_number(struct arena *arena, const struct rule_match *match)
{
	const bool has_number = match != NULL && (RULE_BIT(match->kind) & RULE_HOLDS) == 0;

	return optional_number(arena, has_number, has_number ? match->value : 0);
}

/* One of the matches may be NULL. */
static void
add_limit(struct effects *effects, struct str key, const struct rule_match *before,
    const struct rule_match *after)
{
	const struct rule_match *match = after != NULL ? after : before;
	const char *change = before == NULL ? "begins" : after == NULL ? "ends" : "changes";
	struct arena *scratch = effects->scratch;
	struct limit_effect *limit;
	struct buf id = { 0 };
	struct value fields;

	assert(match != NULL);
	fields = OBJECT(scratch, { "change", value_string_c(change) },
	    { "kind", value_string_c(rule_kinds[match->kind].name) },
	    { "name", value_string_c(match->reason) },
	    { "origin", value_string_c(rule_origin_text(scratch, &match->origin)) },
	    { "before", limit_number(scratch, before) }, { "after", limit_number(scratch, after) });
	value_to_msgpack(fields, &id);
	limit = map_get(&effects->limits, buf_str(&id));
	if (limit == NULL) {
		limit = arena_alloc(effects->arena, sizeof(*limit));
		*limit = (struct limit_effect){ value_copy(effects->arena, fields), after == NULL };
		map_put(&effects->limits, str_copy(effects->arena, buf_str(&id)), limit);
	}
	if (limit->n < LIMIT_KEYS_MAX)
		limit->keys[limit->n] = value_string(key);
	limit->n++;
	buf_fini(&id);
}

/* Returns the strictest match of the limit that `match` names, or NULL. A limit that moves to
 * another package of its layer stays the same. */
static const struct rule_match *
find_limit(const struct rule_results *rules, const struct rule_match *match)
{
	const struct rule_match *found = NULL;

	for (size_t i = 0; i < rules->matches.n; i++) {
		const struct rule_match *other = &rules->matches.items[i];

		if (other->kind != match->kind || other->origin.level != match->origin.level ||
		    strcmp(other->reason, match->reason) != 0)
			continue;
		if (found == NULL ||
		    (match->kind == RULE_AT_LEAST ? other->value > found->value :
						    other->value < found->value))
			found = other;
	}
	return found;
}

bool
effects_compare_limits(struct effects *effects, struct str key,
    const struct rule_results rules[SIDES])
{
	bool differs = false;

	for (int side = 0; side < SIDES; side++) {
		for (size_t i = 0; i < rules[side].matches.n; i++) {
			const struct rule_match *match = &rules[side].matches.items[i];
			const struct rule_match *before = find_limit(&rules[BEFORE], match);
			const struct rule_match *after = find_limit(&rules[AFTER], match);

			if ((RULE_BIT(match->kind) & RULE_LIMITS) == 0 ||
			    match != (after != NULL ? after : before))
				continue;
			if (before != NULL && after != NULL && before->value == after->value)
				continue;
			/* A rule that fails has not said that its limit is over. */
			if (after == NULL && rule_results_has_failed(&rules[AFTER], &match->origin))
				continue;
			add_limit(effects, key, before, after);
			differs = true;
		}
	}
	return differs;
}

/* A limit that ends comes before any other. */
static void
rank_limits(const struct effects *effects, struct ranking *ranking)
{
	struct arena *arena = effects->arena;
	const struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&effects->limits, &i)) != NULL;) {
		const struct limit_effect *limit = entry->data;

		rank(arena, ranking, (double)(limit->n + (limit->ends ? effects->targets.n : 0)),
		    value_merge(arena, limit->fields,
			OBJECT(arena, { "count", wire_u64(arena, limit->n) },
			    { "keys",
				value_array(limit->keys,
				    MIN(limit->n, (size_t)LIMIT_KEYS_MAX)) })));
	}
}

struct value
effects_report(struct effects *effects)
{
	struct ranking targets = { 0 }, budgets = { 0 }, circuits = { 0 }, limits = { 0 },
		       unjudged = { 0 };
	struct arena *arena = effects->arena;
	struct value lists;
	size_t omitted = 0;

	for (size_t i = 0; i < effects->targets.n; i++)
		rank_target(arena, &effects->targets.items[i], &targets);
	rank_budgets(effects, &budgets);
	rank_limits(effects, &limits);
	for (size_t i = 0; i < effects->circuits.n; i++) {
		const struct value item = effects->circuits.items[i];

		rank(arena, &circuits, !value_eq(wire_get(item, "before"), wire_get(item, "after")),
		    item);
	}
	for (size_t i = 0; i < effects->unjudged.n; i++)
		rank(arena, &unjudged, !value_defined(wire_get(effects->unjudged.items[i], "key")),
		    effects->unjudged.items[i]);
	lists = OBJECT(arena,
	    { "targets", list_largest(arena, &targets, TARGETS_LISTED_MAX, &omitted) },
	    { "budgets", list_largest(arena, &budgets, OTHERS_LISTED_MAX, &omitted) },
	    { "circuits", list_largest(arena, &circuits, OTHERS_LISTED_MAX, &omitted) },
	    { "limits", list_largest(arena, &limits, OTHERS_LISTED_MAX, &omitted) },
	    { "unjudged", list_largest(arena, &unjudged, OTHERS_LISTED_MAX, &omitted) });
	return value_merge(arena, lists,
	    OBJECT(arena, { "evaluated", wire_u64(arena, effects->n_evaluated) },
		{ "omitted", omitted == 0 ? VALUE_UNDEF : wire_u64(arena, omitted) }));
}
