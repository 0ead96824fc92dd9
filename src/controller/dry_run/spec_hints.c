/* Compares each new name with the strings in the rules. A string counts if the rule uses it as a
 * key of the labels or parameters, or if the correction makes the rule match. The hints thus reveal
 * nothing else about the source of an outer scope. */
#include "controller/dry_run/spec_hints.h"

#include <ctype.h>

#include "api/wire/wire.h"
#include "base/typo_suggest.h"

enum {
	HINTS_MAX = 3,
	CORRECTIONS_MAX = 64, /* that are evaluated */
};

static const struct section {
	const char *name, *noun;
	bool is_in_spec; /* of the input */
} sections[] = { { "labels", "label", false }, { "parameters", "parameter", true } };

struct hint_search {
	struct rule_probe *probe;
	const struct probed_object *target;
	const struct section *section;
	struct value members; /* of the section */
	unsigned n_corrections;
	struct arena *arena;
};

/* Another digit is no typo: eu-1 and eu-2 are two zones. */
static bool
is_near_miss(struct str word, struct str known)
{
	size_t i = 0;

	if (name_match(word, known, NULL) != MATCH_TYPO)
		return false;
	while (i < MIN(word.len, known.len) && word.p[i] == known.p[i])
		i++;
	return !(i < word.len && isdigit((unsigned char)word.p[i])) &&
	    !(i < known.len && isdigit((unsigned char)known.p[i]));
}

/* Returns true if `rule` can match the target only with `corrected` in place of the section. */
static bool
needs_correction(struct hint_search *search, const struct rule *rule, struct value corrected)
{
	struct value key = value_string_c(search->section->name);
	struct probed_object target = *search->target;

	if (search->n_corrections++ >= CORRECTIONS_MAX)
		return false;
	if (search->section->is_in_spec) {
		corrected = value_object_with(search->arena, wire_get(target.input, "spec"), key,
		    corrected);
		key = value_string_c("spec");
	}
	target.input = value_object_with(search->arena, target.input, key, corrected);
	return rule_probe_may_match(search->probe, &target, rule) &&
	    !rule_probe_may_match(search->probe, search->target, rule);
}

/* Returns the hint that one rule gives for a member of the section, or NULL. */
static const char *
find_hint(struct hint_search *search, const struct rule *rule, struct value_pair member)
{
	const struct probed_rule *probed = rule_probe_get(search->probe, search->target->policy,
	    rule);
	const struct str name = value_str(member.key), *strings = probed->strings.items;
	const bool is_read = probed_rule_names(probed, name);
	struct arena *arena = search->arena;

	for (size_t i = 0; i < probed->strings.n; i++) {
		const struct value known = value_string(strings[i]);
		const bool is_key = i != 0 && str_eq_c(strings[i - 1], search->section->name);

		if (!is_read && is_near_miss(name, strings[i]) &&
		    !value_defined(value_get(search->members, known)) &&
		    (is_key ||
			needs_correction(search, rule,
			    value_object_with(arena, search->members, known, member.val))))
			return arena_printf(arena,
			    "the %s `" STR_FMT "`: did you mean `" STR_FMT "`, which %s reads?",
			    search->section->noun, STR_ARG(name), STR_ARG(strings[i]),
			    rule_describe(arena, rule, NULL));
		if (is_read && member.val.tag == VALUE_STRING &&
		    is_near_miss(value_str(member.val), strings[i]) &&
		    needs_correction(search, rule,
			value_object_with(arena, search->members, member.key, known)))
			return arena_printf(arena,
			    "the %s `" STR_FMT ": " STR_FMT "`: did you mean `" STR_FMT
			    "`, which %s selects?",
			    search->section->noun, STR_ARG(name), STR_ARG(value_str(member.val)),
			    STR_ARG(strings[i]), rule_describe(arena, rule, NULL));
	}
	return NULL;
}

static const char *
find_hint_of_any_rule(struct hint_search *search, struct value_pair member)
{
	const struct rule_set *set = policy_rule_set(search->target->policy);
	const char *hint = NULL;

	for (size_t i = 0; hint == NULL && i < set->rules.n; i++)
		if ((set->rules.items[i].objects & RULE_FOR_TARGETS) != 0)
			hint = find_hint(search, &set->rules.items[i], member);
	return hint;
}

const char *
spec_hints_find(struct rule_probe *probe, const struct probed_object *target,
    struct value stored_spec, struct arena *arena)
{
	struct hint_search search = { probe, target, .arena = arena };
	struct buf text = { 0 };
	unsigned n = 0;

	for (size_t s = 0; s < ARRAY_LEN(sections); s++) {
		const struct value stored = wire_get(stored_spec, sections[s].name);
		const struct value members = wire_get(sections[s].is_in_spec ?
			wire_get(target->input, "spec") :
			target->input,
		    sections[s].name);

		search.section = &sections[s];
		search.members = members;
		for (uint32_t i = 0; members.tag == VALUE_OBJECT && i < members.len; i++) {
			const struct value_pair member = members.pairs[i];
			const char *hint = NULL;

			if (n < HINTS_MAX && !value_eq(member.val, value_get(stored, member.key)))
				hint = find_hint_of_any_rule(&search, member);
			if (hint != NULL)
				buf_printf(&text, "%scheck %s", n++ == 0 ? "" : " Also ", hint);
		}
	}
	return n == 0 ? NULL : buf_move(arena, &text).p;
}
