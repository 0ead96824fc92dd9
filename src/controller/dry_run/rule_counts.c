/* Keeps counters for each definition of a rule, on each side of the change. */
#include "controller/dry_run/rule_counts.h"

#include "api/wire/wire.h"

enum { OVERRULED_LISTED_MAX = 5 }; /* rules in the note */

struct rule_count {
	int64_t evaluated, matches; /* objects */
	int64_t last_match; /* the object's number, because it can give several reasons */
	/* Like `matches` and `last_match`, for the objects for which an outer rule overrules it. */
	int64_t overruled, last_overruled;
	const char *first_overruled; /* describes the first of those */
	bool changes; /* A document makes it start or stop matching an object. */
};

struct rule_counts {
	struct arena *arena;
	struct scope scope;
	const struct rule_set *sets[SIDES];
	/* The regions share the counters of the rules of "*". */
	struct rule_count **by_rule[SIDES];
	struct rule_counts *root; /* those of the change's scope, which may be these */
	VEC(struct rule_counts *) regions; /* only in the root */
	int64_t n_objects; /* only in the root */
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
	    rule_origin_same_package(&a->origin, &b->origin);
}

/* Counting */

struct rule_counts *
rule_counts_new(struct arena *arena, struct scope scope, const struct policy_active versions[SIDES],
    bool is_document)
{
	struct rule_counts *counts = arena_zalloc(arena, sizeof(*counts));

	counts->arena = arena;
	counts->scope = scope;
	counts->root = counts;
	counts->is_document = is_document;
	for (int side = 0; side < SIDES; side++) {
		const struct rule_set *set = policy_rule_set(versions[side].policy);

		counts->sets[side] = set;
		counts->by_rule[side] = arena_zalloc(arena,
		    set->rules.n * sizeof(struct rule_count *));
		for (size_t i = 0; i < set->rules.n; i++)
			counts->by_rule[side][i] = arena_zalloc(arena, sizeof(struct rule_count));
	}
	return counts;
}

struct rule_counts *
rule_counts_add_region(struct rule_counts *global, struct scope region,
    const struct policy_active versions[SIDES])
{
	struct rule_counts *counts = rule_counts_new(global->arena, region, versions,
	    global->is_document);

	counts->root = global;
	avec_push(global->arena, &global->regions, counts);
	/* The rules of "*" have the same order in every policy. */
	for (int side = 0; side < SIDES; side++) {
		const struct rule_set *set = counts->sets[side];
		size_t n_shared = 0;

		for (size_t i = 0; i < set->rules.n && n_shared < global->sets[side]->rules.n; i++)
			if (set->rules.items[i].origin.level == LEVEL_GLOBAL)
				counts->by_rule[side][i] = global->by_rule[side][n_shared++];
	}
	return counts;
}

static void
count_side(struct rule_counts *counts, int side, const struct rule_comparison *object)
{
	const struct rule_results *results = &object->sides[side].results;
	const struct rule_set *set = counts->sets[side];

	for (size_t i = 0; i < set->rules.n; i++)
		counts->by_rule[side][i]->evaluated += rule_runs_for(&set->rules.items[i], object);
	for (size_t i = 0; i < results->matches.n; i++) {
		struct rule_count *count = counts->by_rule[side][results->matches.items[i].rule];

		if (count->last_match != counts->root->n_objects)
			count->matches++;
		count->last_match = counts->root->n_objects;
	}
}

/* Returns the match of an outer scope that overrules the limit `own`, or NULL. */
static const struct rule_match *
find_overruler(const struct rule_results *results, const struct rule_match *own)
{
	const struct rule_match *winner = rule_results_winner(results);

	if (own->effect == RULE_OVERRULED && winner != NULL &&
	    winner->origin.level > own->origin.level)
		return winner;
	/* The spec may set the size now, but a floor and a ceiling still contradict each other. */
	for (size_t i = 0; i < results->matches.n; i++) {
		const struct rule_match *outer = &results->matches.items[i];
		bool caps_floor = own->kind == RULE_AT_LEAST && outer->kind == RULE_AT_MOST &&
		    outer->value < own->value;
		bool lifts_ceiling = own->kind == RULE_AT_MOST && outer->kind == RULE_AT_LEAST &&
		    outer->value > own->value;

		if (outer->origin.level > own->origin.level && (caps_floor || lifts_ceiling))
			return outer;
	}
	return NULL;
}

/* Returns a text such as "at_least 15: the sale (eu/shop: sale.rego:3)". */
static const char *
describe_match(struct arena *arena, const struct rule_match *match)
{
	const struct rule_kind_info *kind = &rule_kinds[match->kind];
	bool has_number = kind->type == RULE_TYPE_NUMBERS || kind->type == RULE_TYPE_BUDGETS;

	return arena_printf(arena, "%s%s: %s", kind->name,
	    has_number ? arena_printf(arena, " %.15g", match->value) : "",
	    rule_match_text(arena, match));
}

/* Describes what an outer scope has that overrules `own`, or returns NULL. */
static const char *
describe_overruler(struct arena *arena, const struct rule_results *results,
    const struct rule_match *own)
{
	const struct rule_match *outer;

	if (own->kind == RULE_SETTINGS)
		return own->overruled_by;
	outer = find_overruler(results, own);
	return outer == NULL ? NULL : describe_match(arena, outer);
}

static void
count_overruled(struct rule_counts *counts, const struct rule_comparison *object)
{
	const struct rule_results *results = &object->sides[AFTER].results;

	for (size_t i = 0; i < results->matches.n; i++) {
		const struct rule_match *own = &results->matches.items[i];
		struct rule_count *count = counts->by_rule[AFTER][own->rule];
		const char *overruler;

		if (own->origin.level != scope_level(counts->scope) ||
		    count->last_overruled == counts->root->n_objects)
			continue;
		overruler = describe_overruler(counts->arena, results, own);
		if (overruler == NULL)
			continue;
		count->last_overruled = counts->root->n_objects;
		if (count->overruled++ == 0)
			count->first_overruled = arena_printf(counts->arena,
			    "%s is overruled by %s for " STR_FMT,
			    describe_match(counts->arena, own), overruler, STR_ARG(object->key));
	}
}

/* Returns the count before a document of the rule `i` after it. Both sides have the same rules,
 * unless the bundle did not compile before. */
static struct rule_count
count_before(const struct rule_counts *counts, size_t i)
{
	return counts->sets[BEFORE]->rules.n == counts->sets[AFTER]->rules.n ?
	    *counts->by_rule[BEFORE][i] :
	    (struct rule_count){ 0 };
}

void
rule_counts_add(struct rule_counts *counts, const struct rule_comparison *object)
{
	struct rule_count **after = counts->by_rule[AFTER];

	counts->root->n_objects++;
	count_side(counts, BEFORE, object);
	count_side(counts, AFTER, object);
	count_overruled(counts, object);
	for (size_t i = 0; counts->is_document && i < counts->sets[AFTER]->rules.n; i++)
		after[i]->changes |= count_before(counts, i).last_match != after[i]->last_match;
}

/* Listing */

static struct value
row_value(const struct rule_counts *counts, int side, size_t i)
{
	struct arena *arena = counts->arena;
	const struct rule *rule = &counts->sets[side]->rules.items[i];
	const struct rule_count *count = counts->by_rule[side][i];
	bool is_counted = rule->kind != RULE_EXEMPT;

	return OBJECT(arena, { "rule", value_string_c(rule_kinds[rule->kind].name) },
	    { "reason", row_text(rule->reason) }, { "file", value_string_c(rule->origin.file) },
	    { "line", value_int(rule->origin.line) },
	    { "region", counts == counts->root ? VALUE_UNDEF : value_string(counts->scope.region) },
	    { "matches", is_counted ? value_int(count->matches) : VALUE_UNDEF },
	    { "evaluated", is_counted ? value_int(count->evaluated) : VALUE_UNDEF },
	    { "matches_before",
		counts->is_document ? value_int(count_before(counts, i).matches) : VALUE_UNDEF },
	    { "removed", side == BEFORE ? value_bool(true) : VALUE_UNDEF },
	    { "empty_namespace",
		counts->root->n_objects != 0 ? VALUE_UNDEF : row_text(counts->scope.namespace) });
}

static bool
has_rule(const struct rule_set *set, const struct rule *rule)
{
	for (size_t i = 0; i < set->rules.n; i++)
		if (rule_is_same(&set->rules.items[i], rule))
			return true;
	return false;
}

struct rule_rows {
	VEC(struct value) list;
};

/* Adds the rules of the scope of `counts`. For a document, it adds those whose matches change. */
static void
add_own_rules(const struct rule_counts *counts, struct rule_rows *rows)
{
	const struct rule_set *after = counts->sets[AFTER];

	for (size_t i = 0; i < after->rules.n; i++)
		if (after->rules.items[i].origin.level == scope_level(counts->scope) &&
		    (!counts->is_document || counts->by_rule[AFTER][i]->changes))
			avec_push(counts->arena, &rows->list, row_value(counts, AFTER, i));
}

struct value
rule_counts_list(const struct rule_counts *counts)
{
	const struct rule_set *before = counts->sets[BEFORE], *after = counts->sets[AFTER];
	const enum scope_level own = scope_level(counts->scope);
	struct rule_rows rows = { 0 };

	for (size_t i = 0; !counts->is_document && i < before->rules.n; i++) {
		const struct rule *rule = &before->rules.items[i];
		bool may_match = rule->kind == RULE_EXEMPT ||
		    counts->by_rule[BEFORE][i]->matches != 0;

		if (rule->origin.level == own && may_match && !has_rule(after, rule))
			avec_push(counts->arena, &rows.list, row_value(counts, BEFORE, i));
	}
	add_own_rules(counts, &rows);
	for (size_t i = 0; counts->is_document && i < counts->regions.n; i++)
		add_own_rules(counts->regions.items[i], &rows);
	return value_array(rows.list.items, rows.list.n);
}

const char *
rule_counts_overruled(const struct rule_counts *counts)
{
	struct buf text = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < counts->sets[AFTER]->rules.n; i++) {
		const struct rule_count *count = counts->by_rule[AFTER][i];

		if (count->overruled == 0 || n++ >= OVERRULED_LISTED_MAX)
			continue;
		buf_printf(&text, "%s%s", n == 1 ? "" : "; ", count->first_overruled);
		if (count->overruled > 1)
			buf_printf(&text, " and %lld more", (long long)count->overruled - 1);
	}
	if (n > OVERRULED_LISTED_MAX)
		buf_printf(&text, "; %zu more rules are overruled", n - OVERRULED_LISTED_MAX);
	return n == 0 ? "" : buf_move(counts->arena, &text).p;
}
