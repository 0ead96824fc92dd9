/* Keeps two counters for each definition of a rule. */
#include "controller/bundles/rule_counts.h"

#include "api/wire/wire.h"
#include "storage/state/state.h"

struct rule_count {
	int64_t evaluated, matches; /* objects */
	int64_t
	    last_match; /* `evaluated` at that time, because an object can give several reasons */
};

struct rule_counts {
	const struct rule_set *set;
	struct rule_count by_rule[];
};

struct rule_counts *
rule_counts_new(struct arena *arena, const struct rule_set *set)
{
	struct rule_counts *counts = arena_zalloc(arena,
	    sizeof(*counts) + set->rules.n * sizeof(*counts->by_rule));

	counts->set = set;
	return counts;
}

void
rule_counts_add(struct rule_counts *counts, enum row_object kind, struct str key,
    const struct rule_results *results)
{
	enum rule_objects object = kind == ROW_TARGET ? RULE_FOR_TARGETS : RULE_FOR_CIRCUITS;
	struct str namespace = state_path_scope(key).space;

	for (size_t i = 0; i < counts->set->rules.n; i++) {
		const struct rule *rule = &counts->set->rules.items[i];

		if ((rule->objects & object) != 0 && rule_covers(rule, namespace))
			counts->by_rule[i].evaluated++;
	}
	for (size_t i = 0; i < results->matches.n; i++) {
		struct rule_count *count = &counts->by_rule[results->matches.items[i].rule];

		if (count->last_match != count->evaluated)
			count->matches++;
		count->last_match = count->evaluated;
	}
}

struct value
rule_counts_value(const struct rule_counts *counts, struct arena *arena)
{
	struct value *rows = arena_array(arena, counts->set->rules.n, sizeof(*rows));

	for (size_t i = 0; i < counts->set->rules.n; i++) {
		const struct rule *rule = &counts->set->rules.items[i];
		const struct rule_count *count = &counts->by_rule[i];
		bool is_counted = rule->kind != RULE_EXEMPT;

		rows[i] = OBJECT(arena, { "rule", value_string_c(rule_kinds[rule->kind].name) },
		    { "reason", row_text(rule->reason) },
		    { "file", value_string_c(rule->origin.file) },
		    { "line", value_int(rule->origin.line) },
		    { "matches", is_counted ? value_int(count->matches) : VALUE_UNDEF },
		    { "evaluated", is_counted ? value_int(count->evaluated) : VALUE_UNDEF });
	}
	return value_array(rows, counts->set->rules.n);
}
