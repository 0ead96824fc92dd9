/* Evaluates each rule once more. The evaluation that decides cannot collect the errors, because it
 * would then lose its precomputed results, and might run out of fuel where a tick does not. */
#include "controller/dry_run/rule_errors.h"

struct examination { /* of one object */
	struct rule_error_search *search;
	const struct rule_comparison *object;
	struct rule_probe *probe;
	struct arena *arena;
};

static struct rego_errors
collect_errors(const struct examination *x, int side, const struct rule *rule)
{
	const struct probed_object object = probed_side(x->object, side);

	return rule_probe_errors(x->probe, &object, rule, x->arena);
}

/* Removes the first error with this message. Lines do not count, because an edit moves them. */
static void
remove_error(struct rego_errors *errors, const char *text)
{
	for (size_t i = 0; i < errors->list.n; i++)
		if (strcmp(errors->list.items[i].text, text) == 0) {
			errors->list.n--;
			memmove(&errors->list.items[i], &errors->list.items[i + 1],
			    (errors->list.n - i) * sizeof(*errors->list.items));
			return;
		}
}

/* Describes an error that `rule` did not have before the change, or returns NULL. */
static const char *
find_new_error(const struct examination *x, const struct rule *rule)
{
	const struct rule_set *before = policy_rule_set(x->object->sides[BEFORE].policy);
	struct rego_errors errors = collect_errors(x, AFTER, rule);
	const struct rego_error *error = errors.list.items;
	struct rule_origin origin = rule->origin;

	for (size_t i = 0; errors.list.n != 0 && i < before->rules.n; i++) {
		struct rego_errors known;

		if (!rule_is_same(&before->rules.items[i], rule))
			continue;
		known = collect_errors(x, BEFORE, &before->rules.items[i]);
		for (size_t k = 0; k < known.list.n; k++)
			remove_error(&errors, known.list.items[k].text);
	}
	if (errors.list.n == 0 || error->loc.file == NULL)
		return NULL;
	if ((int)origin.level >= x->search->first_hidden_level)
		return arena_printf(x->arena, "%s: a built-in function fails",
		    rule_origin_text(x->arena, &origin));
	origin.file = error->loc.file;
	origin.line = error->loc.row;
	return arena_printf(x->arena, "%s: %.*s", rule_origin_text(x->arena, &origin),
	    (int)strcspn(error->text, "\n"), error->text);
}

/* Returns a limit that ends with the change and that `rule` stands for, or NULL. The same change
 * may rename either the package or the reason. */
static const struct rule_match *
find_ended_limit(const struct rule_comparison *object, const struct rule *rule)
{
	const struct rule_results *before = &object->sides[BEFORE].results;

	if ((RULE_BIT(rule->kind) & RULE_LIMITS) == 0)
		return NULL;
	for (size_t i = 0; i < before->matches.n; i++) {
		const struct rule_match *match = &before->matches.items[i];

		if (match->kind == rule->kind && match->origin.level == rule->origin.level &&
		    (rule_origin_same_package(&match->origin, &rule->origin) ||
			str_eq_c(rule->reason, match->reason)) &&
		    rule_results_find_same(&object->sides[AFTER].results, match) == NULL)
			return match;
	}
	return NULL;
}

struct rule_error
rule_error_find(struct rule_error_search *search, const struct rule_comparison *object,
    struct rule_probe *probe, struct arena *arena)
{
	const struct examination x = { search, object, probe, arena };
	const struct rule_side *after = &object->sides[AFTER];
	const struct rule_set *set = policy_rule_set(after->policy);
	struct rule_error found = { 0 };

	for (size_t i = 0; found.ended == NULL && i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];
		struct rule_error error;

		if (!rule_runs_for(rule, object) ||
		    rule_results_has_failed(&after->results, &rule->origin))
			continue;
		error.ended = find_ended_limit(object, rule);
		search->is_incomplete |= search->fuel_used > search->fuel;
		if (error.ended == NULL && (found.text != NULL || search->is_incomplete))
			continue;
		error.text = find_new_error(&x, rule);
		if (error.text != NULL)
			found = error;
	}
	return found;
}
