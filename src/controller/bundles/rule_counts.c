/* Keeps counters for each definition of a rule, on each side of the change. */
#include "controller/bundles/rule_counts.h"

#include "api/wire/wire.h"

struct rule_count {
	int64_t evaluated, matches; /* objects */
	int64_t last_match; /* the object's number, because it can give several reasons */
	bool is_covered; /* The rule's namespace has an object, of whatever kind. */
	bool changes; /* A document makes it start or stop matching an object. */
};

struct rule_counts {
	const struct rule_set *sets[SIDES];
	struct rule_count *by_rule[SIDES];
	int64_t n_objects;
	bool is_document;
};

bool
rule_runs_for(const struct rule *rule, const struct rule_comparison *object)
{
	return rule->kind != RULE_EXEMPT && (rule->objects & object->kind) != 0;
}

bool
rule_is_same(const struct rule *a, const struct rule *b)
{
	return a->kind == b->kind && str_eq(a->reason, b->reason) &&
	    strcmp(a->origin.package, b->origin.package) == 0;
}

/* Counting */

struct rule_counts *
rule_counts_new(struct arena *arena, const struct policy_active versions[SIDES], bool is_document)
{
	struct rule_counts *counts = arena_zalloc(arena, sizeof(*counts));

	counts->is_document = is_document;
	for (int side = 0; side < SIDES; side++) {
		/* A bundle that does not compile before a document still has the same rules. */
		counts->sets[side] = policy_rule_set(versions[is_document ? AFTER : side].policy);
		counts->by_rule[side] = arena_zalloc(arena,
		    counts->sets[side]->rules.n * sizeof(struct rule_count));
	}
	return counts;
}

static void
count_side(struct rule_counts *counts, int side, const struct rule_comparison *object)
{
	const struct rule_results *results = &object->sides[side].results;
	const struct rule_set *set = counts->sets[side];

	if (set->rules.n == 0)
		return;
	for (size_t i = 0; i < set->rules.n; i++) {
		struct rule_count *count = &counts->by_rule[side][i];

		count->evaluated += rule_runs_for(&set->rules.items[i], object);
		count->is_covered = true;
	}
	for (size_t i = 0; i < results->matches.n; i++) {
		struct rule_count *count = &counts->by_rule[side][results->matches.items[i].rule];

		if (count->last_match != counts->n_objects)
			count->matches++;
		count->last_match = counts->n_objects;
	}
}

void
rule_counts_add(struct rule_counts *counts, const struct rule_comparison *object)
{
	struct rule_count *before = counts->by_rule[BEFORE], *after = counts->by_rule[AFTER];

	counts->n_objects++;
	count_side(counts, BEFORE, object);
	count_side(counts, AFTER, object);
	for (size_t i = 0; counts->is_document && i < counts->sets[AFTER]->rules.n; i++)
		after[i].changes |= before[i].last_match != after[i].last_match;
}

/* Listing */

static struct value
row_value(const struct rule_counts *counts, int side, size_t i, struct arena *arena)
{
	const struct rule *rule = &counts->sets[side]->rules.items[i];
	const struct rule_count *count = &counts->by_rule[side][i];
	bool is_counted = rule->kind != RULE_EXEMPT;

	return OBJECT(arena, { "rule", value_string_c(rule_kinds[rule->kind].name) },
	    { "reason", row_text(rule->reason) }, { "file", value_string_c(rule->origin.file) },
	    { "line", value_int(rule->origin.line) },
	    { "matches", is_counted ? value_int(count->matches) : VALUE_UNDEF },
	    { "evaluated", is_counted ? value_int(count->evaluated) : VALUE_UNDEF },
	    { "matches_before",
		counts->is_document ? value_int(counts->by_rule[BEFORE][i].matches) : VALUE_UNDEF },
	    { "removed", side == BEFORE ? value_bool(true) : VALUE_UNDEF });
}

static bool
has_rule(const struct rule_set *set, const struct rule *rule)
{
	for (size_t i = 0; i < set->rules.n; i++)
		if (rule_is_same(&set->rules.items[i], rule))
			return true;
	return false;
}

void
rule_counts_list(const struct rule_counts *counts, struct arena *arena, struct rule_rows *rows)
{
	const struct rule_set *before = counts->sets[BEFORE], *after = counts->sets[AFTER];

	for (size_t i = 0; !counts->is_document && i < before->rules.n; i++) {
		const struct rule *rule = &before->rules.items[i];
		bool may_match = rule->kind == RULE_EXEMPT ||
		    counts->by_rule[BEFORE][i].matches != 0;

		if (may_match && !has_rule(after, rule))
			avec_push(arena, &rows->list, row_value(counts, BEFORE, i, arena));
	}
	for (size_t i = 0; i < after->rules.n; i++)
		if (!counts->is_document || counts->by_rule[AFTER][i].changes)
			avec_push(arena, &rows->list, row_value(counts, AFTER, i, arena));
}
