/* Compares the limits after a change with those under a counterfactual: the same change without its
 * losses. A difference between the two comes from an absence, and not from a new value. */
#include "controller/dry_run/vanished_limits.h"

#include <math.h>

#include "api/wire/wire.h"
#include "base/str_split.h"
#include "controller/dry_run/mistyped_names.h"
#include "decision/rollout/setting_changes.h"

#define SCHEDULE_END_S (INT64_MAX / NS_PER_S) /* A later time overflows in nanoseconds. */

enum {
	CAPS = RULE_BIT(RULE_AT_MOST) | RULE_BIT(RULE_BUDGET),
	LEFT_RULES_LISTED_MAX = 5,
};

/* The fields of the input that come from the spec. */
static const char *const spec_fields[] = { "labels", "service", "spec" };

/* Matches */

/* Returns true if `match`, which may be NULL, allows a size that `than` does not. */
static bool
is_looser(const struct rule_match *match, const struct rule_match *than)
{
	if (match == NULL)
		return true;
	if (match->kind == RULE_BUDGET)
		return match->budget.max > than->budget.max ||
		    match->budget.weight < than->budget.weight;
	return match->kind == RULE_AT_MOST ? match->value > than->value :
					     match->value < than->value;
}

static const struct rule *
get_rule(const struct policy *policy, const struct rule_match *match)
{
	return &policy_rule_set(policy)->rules.items[match->rule];
}

static bool
is_volatile(struct limit_search *search, const struct policy *policy, const struct rule *rule)
{
	return rule_probe_get(&search->probe, policy, rule)->is_volatile;
}

static bool
has_fuel(struct limit_search *search)
{
	search->is_incomplete |= *search->probe.fuel_used > search->fuel;
	return !search->is_incomplete;
}

/* Returns true if `rule` may come to match the object without an edit, and steps remain. */
static bool
may_wait(struct limit_search *search, const struct rule *rule, const struct probed_object *object)
{
	const struct probed_rule *probed = rule_probe_get(&search->probe, object->policy, rule);

	return (rule->objects & object->kind) != 0 &&
	    (probed->is_volatile ||
		(object->documents_may_change && probed_rule_names(probed, STR("external")))) &&
	    has_fuel(search);
}

/* Returns true if only `than` can match, or if it has a lower ceiling. */
static bool
is_looser_later(struct rule_outlook outlook, struct rule_outlook than)
{
	return than.may_match && (!outlook.may_match || outlook.ceiling > than.ceiling);
}

/* Specs */

struct spec_edit {
	struct limit_search *search;
	enum scope_level level;
	/* `edited` has the state and the metrics of `before`, and the fields of the new spec. */
	struct probed_object before, edited;
	struct arena *arena;
};

static struct spec_edit
spec_edit_new(struct limit_search *search, const struct rule_comparison *object,
    enum scope_level level, struct arena *arena)
{
	struct spec_edit edit = { search, level, probed_side(object, BEFORE),
		probed_side(object, BEFORE), arena };

	for (size_t i = 0; i < ARRAY_LEN(spec_fields); i++) {
		const struct value key = value_string_c(spec_fields[i]);
		const struct value field = value_get(object->sides[AFTER].input, key);

		edit.edited.input = value_defined(field) ?
		    value_object_with(arena, edit.edited.input, key, field) :
		    value_object_without(arena, edit.edited.input, key);
	}
	return edit;
}

static struct rule_results
evaluate_caps(const struct spec_edit *edit, struct value input)
{
	struct probed_object object = edit->before;

	object.input = input;
	return rule_probe_evaluate(&edit->search->probe, &object, edit->level, CAPS, edit->arena);
}

/* Returns `before` with the numbers of `after`, at any depth. */
static struct value
with_numbers_of(struct arena *arena, struct value before, struct value after)
{
	if (value_is_number(after) && (!value_defined(before) || value_is_number(before)))
		return after;
	if (after.tag != VALUE_OBJECT || (value_defined(before) && before.tag != VALUE_OBJECT))
		return before;
	for (uint32_t i = 0; i < after.len; i++) {
		const struct value_pair *pair = &after.pairs[i];
		const struct value old = value_get(before, pair->key);
		const struct value member = value_eq(old, pair->val) ?
		    VALUE_UNDEF :
		    with_numbers_of(arena, old, pair->val);

		if (value_defined(member))
			before = value_object_with(arena, before, pair->key, member);
	}
	return before;
}

/* A rule may compute its limit from a number that the team states, such as `200 / pool`. A label
 * may also give a weight, such as the price of a size, but it must not select a higher ceiling, or
 * reach a fallback through a typo or an empty string. */
static bool
is_stated(const struct spec_edit *edit, const struct rule_match *looser)
{
	const struct value before = edit->before.input, edited = edit->edited.input;
	struct layer_names names = { &edit->search->probe, edit->before.policy, edit->level };
	const struct rule_results stated = evaluate_caps(edit,
	    looser->kind == RULE_AT_MOST ?
		with_numbers_of(edit->arena, before, edited) :
		lost_paths_find(edit->arena, before, edited, mistyped_in_spec(&names)).restored);
	const struct rule_match *same = rule_results_find_same(&stated, looser);

	map_fini(&names.counts);
	return same != NULL && !is_looser(looser, same);
}

/* Returns true if the target exchanges a ceiling for one that is always at least as strict. */
static bool
joins_stricter_ceiling(const struct spec_edit *edit, const struct rule_match *left,
    const struct rule_results *before, const struct rule_results *edited)
{
	const struct policy *policy = edit->before.policy;

	for (size_t i = 0; left->kind == RULE_AT_MOST && i < edited->matches.n; i++) {
		const struct rule_match *match = &edited->matches.items[i];
		const bool is_new = match->kind == RULE_AT_MOST &&
		    rule_results_find_same(before, match) == NULL;

		if (is_new && !is_looser(match, left) &&
		    !is_volatile(edit->search, policy, get_rule(policy, match)))
			return true;
	}
	return false;
}

/* Returns true if the new spec stops the collection of a metric that `rule` reads. */
static bool
removes_metric(const struct rule_comparison *target, const struct rule *rule)
{
	for (size_t i = 0; i < rule->metrics.names.n; i++) {
		const struct value name = value_string(rule->metrics.names.items[i]);
		bool has[SIDES];

		for (int side = 0; side < SIDES; side++) {
			const struct value input = target->sides[side].input;

			has[side] = value_defined(value_get(wire_get(input, "metrics"), name)) ||
			    value_defined(value_get(wire_get(input, "metric_status"), name));
		}
		if (has[BEFORE] && !has[AFTER])
			return true;
	}
	return false;
}

static bool
may_read_spec(const struct spec_edit *edit, const struct rule *rule)
{
	const struct probed_rule *probed = rule_probe_get(&edit->search->probe, edit->before.policy,
	    rule);

	for (size_t i = 0; i < ARRAY_LEN(spec_fields); i++)
		if ((probed->reads_whole_input ||
			probed_rule_names(probed, str_from_c(spec_fields[i]))) &&
		    !value_eq(wire_get(edit->before.input, spec_fields[i]),
			wire_get(edit->edited.input, spec_fields[i])))
			return true;
	return false;
}

/* Returns true if the edit ends `rule` for all times and loads, or gives it a higher ceiling other
 * than through a number. */
static bool
leaves_volatile_rule(const struct spec_edit *edit, const struct rule *rule)
{
	struct rule_probe *probe = &edit->search->probe;
	struct probed_object stated = edit->before;
	struct rule_outlook before, edited;

	if (!may_read_spec(edit, rule) || !may_wait(edit->search, rule, &edit->before))
		return false;
	before = rule_probe_outlook(probe, &edit->before, rule);
	if (!before.may_match)
		return false;
	edited = rule_probe_outlook(probe, &edit->edited, rule);
	if (!edited.may_match || !is_looser_later(edited, before))
		return !edited.may_match;
	stated.input = with_numbers_of(edit->arena, edit->before.input, edit->edited.input);
	return is_looser_later(edited, rule_probe_outlook(probe, &stated, rule));
}

/* Returns true if another definition of the same rule takes the place of `left`, without a higher
 * ceiling: one that always matches, or one that only the new spec selects. */
static bool
joins_other_definition(const struct spec_edit *edit, const struct rule *left)
{
	const struct policy *policy = edit->before.policy;
	const struct rule_set *set = policy_rule_set(policy);
	struct rule_probe *probe = &edit->search->probe;

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule == left || !rule_is_same(rule, left) ||
		    (may_wait(edit->search, rule, &edit->before) &&
			rule_probe_may_match(probe, &edit->before, rule)))
			continue;
		if (!is_looser_later(rule_probe_outlook(probe, &edit->edited, rule),
			rule_probe_outlook(probe, &edit->before, left)))
			return true;
	}
	return false;
}

/* Returns true if the edit leaves one definition in a way that the present results do not show. */
static bool
leaves_definition(const struct spec_edit *edit, const struct rule *rule, bool matches_only_before)
{
	struct spec_edit armed = *edit;

	/* Another definition has the same reason, and may match only for the moment. */
	if (matches_only_before && !is_volatile(edit->search, edit->before.policy, rule) &&
	    !rule_probe_may_match(&edit->search->probe, &edit->edited, rule))
		return !joins_other_definition(edit, rule);
	if (leaves_volatile_rule(edit, rule))
		return !joins_other_definition(edit, rule);
	/* A ceiling may wait for a document, such as one that declares an incident. */
	armed.before.documents_may_change = armed.edited.documents_may_change = true;
	return leaves_volatile_rule(&armed, rule) && !joins_other_definition(&armed, rule);
}

/* Describes a limit that only `before` has, or that is stricter there, or returns NULL. */
static const char *
find_left_limit(const struct spec_edit *edit, const struct rule_results *before,
    const struct rule_results *edited)
{
	for (size_t i = 0; i < before->matches.n; i++) {
		const struct rule_match *match = &before->matches.items[i];
		const struct rule_match *same = rule_results_find_same(edited, match);
		const bool is_kept = same == NULL ?
		    joins_stricter_ceiling(edit, match, before, edited) :
		    !is_looser(same, match) || is_stated(edit, same);

		if (!is_kept)
			return rule_describe(edit->arena, get_rule(edit->before.policy, match),
			    match->reason);
	}
	return NULL;
}

static const char *
find_limit_left_under(struct spec_edit edit, enum probed_load load)
{
	struct rule_results before, edited;

	if (!rule_probe_set_load(&edit.before, edit.level, load, edit.arena) ||
	    !rule_probe_set_load(&edit.edited, edit.level, load, edit.arena))
		return NULL;
	before = evaluate_caps(&edit, edit.before.input);
	edited = evaluate_caps(&edit, edit.edited.input);
	return find_left_limit(&edit, &before, &edited);
}

const char *
limit_left_by_spec(struct limit_search *search, const struct rule_comparison *target,
    enum scope_level level, struct arena *arena)
{
	const struct spec_edit edit = spec_edit_new(search, target, level, arena);
	const struct rule_set *set = policy_rule_set(edit.before.policy);
	const struct rule_results before = evaluate_caps(&edit, edit.before.input);
	const struct rule_results edited = evaluate_caps(&edit, edit.edited.input);
	const char *text = find_left_limit(&edit, &before, &edited);

	for (int load = LOAD_PRESENT + 1; text == NULL && load < LOAD__COUNT; load++)
		text = find_limit_left_under(edit, (enum probed_load)load);
	if (text != NULL)
		return text;
	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];
		const struct rule_match *match = rule_results_of_definition(&before, i);

		if (rule->origin.level != level || (RULE_BIT(rule->kind) & CAPS) == 0)
			continue;
		if (removes_metric(target, rule) &&
		    rule_probe_may_match(&search->probe, &edit.before, rule))
			return rule_describe(arena, rule, NULL);
		/* The comparison above has judged a match that stays, or whose reason ends. */
		if (match != NULL &&
		    (rule_results_of_definition(&edited, i) != NULL ||
			rule_results_find_same(&edited, match) == NULL))
			continue;
		if (leaves_definition(&edit, rule, match != NULL))
			return rule_describe(arena, rule, NULL);
	}
	return NULL;
}

const char *
rules_left_by_spec(struct limit_search *search, const struct rule_comparison *object,
    struct arena *arena)
{
	const struct spec_edit edit = spec_edit_new(search, object, LEVEL_NAMESPACE, arena);
	const struct rule_set *set = policy_rule_set(edit.before.policy);
	struct buf text = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];
		const bool ends = rule_results_of_definition(&object->sides[BEFORE].results, i) !=
			NULL &&
		    rule_results_of_definition(&object->sides[AFTER].results, i) == NULL;
		const bool is_left = is_volatile(search, edit.before.policy, rule) ?
		    leaves_volatile_rule(&edit, rule) :
		    ends;

		/* The end of a warning is its remedy. */
		if (is_left && rule->kind != RULE_WARN && n++ < LEFT_RULES_LISTED_MAX)
			buf_printf(&text, "%s%s", n == 1 ? "" : ", ",
			    rule_describe(arena, rule, NULL));
	}
	if (n > LEFT_RULES_LISTED_MAX)
		buf_printf(&text, " and %zu more", n - LEFT_RULES_LISTED_MAX);
	return n == 0 ? NULL : buf_move(arena, &text).p;
}

/* Documents, and the data of a bundle */

/* A floor or a hold may end through a push, or through a name that no table has, such as "none". */
static const unsigned limit_groups[] = { CAPS, RULE_LIMITS & ~(unsigned)CAPS };

struct layer_losses { /* What the data of one layer loses, for one of the limit_groups. */
	unsigned kinds;
	struct lost_paths paths;
	bool is_of_bundle; /* The rules may have changed too. */
	struct map
	    lost_numbers; /* the address of a rule -> the address of its lost_path, or NULL */
};

struct data_edit { /* For one target and one layer. */
	struct limit_search *search;
	enum scope_level level;
	struct layer_losses *losses;
	const struct rule_comparison *target;
	struct arena *arena;
};

/* Returns a copy of `address` in `arena`, as the key of a map. */
static struct str
address_key(struct arena *arena, const void *address)
{
	return str_from(arena_memdup(arena, &address, sizeof(address)), sizeof(address));
}

/* Returns one entry for each of the limit_groups. */
static struct layer_losses *
find_losses(struct limit_search *search, const struct policy *policy,
    const struct policy_layer *before, enum scope_level level)
{
	const struct policy_layer *after = policy_layer(policy, level);
	struct layer_names names = { &search->probe, policy, level };
	struct arena *arena = search->probe.arena;
	struct layer_losses *losses = arena_zalloc(arena,
	    ARRAY_LEN(limit_groups) * sizeof(*losses));
	struct value data = after->data, earlier = before->data;

	/* A path then names the last document that is deleted, and not their root. */
	if (!value_defined(wire_get(data, "external")))
		data = value_object_with(arena, data, value_string_c("external"),
		    value_object_from(NULL, 0));
	/* Another bundle gets other documents, although none is lost. */
	if (strcmp(before->sha256, after->sha256) != 0)
		earlier = value_object_with(arena, earlier, value_string_c("external"),
		    wire_get(data, "external"));
	for (size_t i = 0; i < ARRAY_LEN(limit_groups); i++) {
		losses[i].kinds = limit_groups[i];
		losses[i].is_of_bundle = strcmp(before->sha256, after->sha256) != 0;
		if ((policy_rule_set(policy)->kinds & limit_groups[i]) != 0 &&
		    (limit_groups[i] == CAPS || !losses[i].is_of_bundle))
			losses[i].paths = lost_paths_find(arena, earlier, data,
			    mistyped_in_data(&names, limit_groups[i] == CAPS));
	}
	map_fini(&names.counts);
	return losses;
}

/* Returns the result of find_losses(), or NULL if the layer has no two versions. */
static struct layer_losses *
get_losses(struct limit_search *search, const struct rule_comparison *target,
    enum scope_level level)
{
	const struct policy_layer *before = policy_layer(target->sides[BEFORE].policy, level);
	const struct policy_layer *after = policy_layer(target->sides[AFTER].policy, level);
	struct layer_losses *losses;

	if (before == NULL || after == NULL || before == after || before->error != NULL ||
	    after->error != NULL)
		return NULL;
	losses = map_get(&search->losses, str_from((const char *)&after, sizeof(after)));
	if (losses == NULL) {
		losses = find_losses(search, target->sides[AFTER].policy, before, level);
		map_put(&search->losses, address_key(search->probe.arena, after), losses);
	}
	return losses;
}

/* Returns the target after the change, but with `data` unless that is undefined. */
static struct probed_object
with_data(const struct data_edit *edit, struct value data)
{
	struct probed_object object = probed_side(edit->target, AFTER);

	object.data = data;
	return object;
}

static bool
is_part_of_key(struct str name, struct str key)
{
	while (key.len != 0)
		if (str_eq(str_take_until(&key, "/"), name))
			return true;
	return false;
}

/* Returns the lost path that the rule most probably reads for the target, or NULL if it names none
 * of their documents. An entry of a table counts only `with_entries`. */
static const struct lost_path *
find_named_path(const struct data_edit *edit, const struct rule *rule, bool with_entries)
{
	const struct probed_rule *probed = rule_probe_get(&edit->search->probe,
	    edit->target->sides[AFTER].policy, rule);
	const struct lost_paths *paths = &edit->losses->paths;
	const struct lost_path *entry = NULL;

	for (size_t i = 0; i < paths->list.n; i++) {
		const struct lost_path *path = &paths->list.items[i];

		if (!probed_rule_names(probed, path->first))
			continue;
		if (!path->is_item && probed_rule_names(probed, path->last))
			return path;
		if ((with_entries || value_defined(path->after)) &&
		    (entry == NULL || is_part_of_key(path->last, edit->target->key)))
			entry = path;
	}
	return entry;
}

static const char *
describe_loss(struct arena *arena, const struct rule *rule, const char *reason,
    const struct lost_path *path)
{
	return arena_printf(arena, "%s would end or loosen, because data.%s",
	    rule_describe(arena, rule, reason), lost_path_text(arena, path));
}

/* Limits that match under some load */

static struct rule_results
evaluate_under(const struct data_edit *edit, struct probed_object object, enum probed_load load)
{
	(void)rule_probe_set_load(&object, edit->level, load, edit->arena);
	return rule_probe_evaluate(&edit->search->probe, &object, edit->level, edit->losses->kinds,
	    edit->arena);
}

/* Returns true if `object` also has the limit `lost`, and a stricter one than `left`, which may be
 * NULL. A new bundle may have moved the rule to another package. */
static bool
is_stricter_for(const struct data_edit *edit, struct probed_object object, enum probed_load load,
    const struct rule_match *lost, const struct rule_match *left)
{
	const struct rule_results results = evaluate_under(edit, object, load);

	for (size_t i = 0; i < results.matches.n; i++) {
		const struct rule_match *match = &results.matches.items[i];

		if (match->kind == lost->kind && strcmp(match->reason, lost->reason) == 0 &&
		    is_looser(left, match))
			return true;
	}
	return false;
}

/* Describes a limit that the losses end or loosen under one load, or returns NULL. */
static const char *
find_loosened_limit(const struct data_edit *edit, enum probed_load load)
{
	const struct lost_paths *paths = &edit->losses->paths;
	struct rule_results results = edit->target->sides[AFTER].results, limits;
	struct probed_object after = with_data(edit, VALUE_UNDEF);

	if (load != LOAD_PRESENT) {
		if (edit->losses->kinds != CAPS ||
		    !rule_probe_set_load(&after, edit->level, load, edit->arena) ||
		    !has_fuel(edit->search))
			return NULL;
		results = evaluate_under(edit, after, load);
	}
	limits = evaluate_under(edit, with_data(edit, paths->restored), load);
	for (size_t i = 0; i < limits.matches.n; i++) {
		const struct rule_match *match = &limits.matches.items[i];
		const struct rule_match *left = rule_results_find_same(&results, match);
		const struct rule *rule = get_rule(after.policy, match);
		const struct lost_path *path;

		if (!is_looser(left, match) ||
		    (value_defined(paths->extended) &&
			!is_stricter_for(edit, with_data(edit, paths->extended), load, match,
			    left)) ||
		    (edit->losses->is_of_bundle &&
			!is_stricter_for(edit, probed_side(edit->target, BEFORE), load, match,
			    left)))
			continue;
		path = find_named_path(edit, rule, true);
		return describe_loss(edit->arena, rule, match->reason,
		    path != NULL ? path : &paths->list.items[0]);
	}
	return NULL;
}

/* Limits that wait, or that select other targets */

static bool
has_named_number(const struct probed_rule *rule, struct value v)
{
	for (uint32_t i = 0; v.tag == VALUE_OBJECT && i < v.len; i++)
		if (probed_rule_names(rule, value_str(v.pairs[i].key)) &&
		    has_named_number(rule, v.pairs[i].val))
			return true;
	return value_is_number(v);
}

static bool
names_number_at(const struct probed_rule *rule, const struct lost_path *path)
{
	struct str rest = str_from_c(path->text);
	bool is_named = has_named_number(rule, path->before);

	while (is_named && rest.len != 0)
		is_named = probed_rule_names(rule, str_take_until(&rest, "."));
	return is_named;
}

/* Returns false if the rule does without `path` for every input, as through to_number(). */
static bool
needs_path(const struct data_edit *edit, const struct rule *rule, const struct lost_path *path)
{
	const struct str document = edit->losses->is_of_bundle ? STR("") : path->first;
	const struct probed_object sides[] = { with_data(edit, edit->losses->paths.restored),
		with_data(edit, VALUE_UNDEF) };
	const char *with = rule_probe_specialize(&edit->search->probe, &sides[0], rule, document,
	    edit->arena);
	const char *without = rule_probe_specialize(&edit->search->probe, &sides[1], rule, document,
	    edit->arena);

	if (with == NULL || without == NULL)
		return true;
	/* A switch in the same document may have turned the rule off. */
	if (with[0] == '\0')
		return without[0] == '\0' && !edit->losses->is_of_bundle;
	return strcmp(with, without) != 0;
}

/* Returns a lost path to a number of which the rule names every key, or NULL. That breaks the rule
 * for the targets that it selects later, even if it selects none now. */
static const struct lost_path *
find_lost_number(const struct data_edit *edit, const struct rule *rule)
{
	struct layer_losses *losses = edit->losses;
	struct rule_probe *probe = &edit->search->probe;
	const struct probed_rule *probed = rule_probe_get(probe, edit->target->sides[AFTER].policy,
	    rule);
	const struct lost_path **found = map_get(&losses->lost_numbers,
	    str_from((const char *)&rule, sizeof(rule)));

	if (found != NULL)
		return *found;
	found = arena_zalloc(probe->arena, sizeof(*found));
	map_put(&losses->lost_numbers, address_key(probe->arena, rule), found);
	for (size_t i = 0; *found == NULL && i < losses->paths.list.n; i++) {
		const struct lost_path *path = &losses->paths.list.items[i];

		if (names_number_at(probed, path) && needs_path(edit, rule, path))
			*found = path;
	}
	return *found;
}

/* Returns the definition that `rule` had before the change, or NULL if it is new. */
static const struct rule *
find_earlier_rule(const struct data_edit *edit, const struct rule *rule)
{
	const struct rule_set *set = policy_rule_set(edit->target->sides[BEFORE].policy);

	for (size_t i = 0; i < set->rules.n; i++)
		if (rule_is_same(&set->rules.items[i], rule) &&
		    set->rules.items[i].ordinal == rule->ordinal)
			return &set->rules.items[i];
	return NULL;
}

/* Returns true if the losses end or loosen a rule that waits for a time or a load. */
static bool
loosens_waiting_rule(const struct data_edit *edit, const struct rule *rule)
{
	const struct lost_paths *paths = &edit->losses->paths;
	const struct probed_object after = with_data(edit, VALUE_UNDEF);
	const struct probed_object restored = with_data(edit, paths->restored);
	const struct probed_object extended = with_data(edit, paths->extended);
	const struct probed_object before = probed_side(edit->target, BEFORE);
	struct rule_probe *probe = &edit->search->probe;
	struct rule_outlook left;

	if (!may_wait(edit->search, rule, &after))
		return false;
	left = rule_probe_outlook(probe, &after, rule);
	if (left.may_match && isnan(left.ceiling))
		return false;
	return is_looser_later(left, rule_probe_outlook(probe, &restored, rule)) &&
	    (!value_defined(paths->extended) ||
		is_looser_later(left, rule_probe_outlook(probe, &extended, rule))) &&
	    (!edit->losses->is_of_bundle ||
		is_looser_later(left,
		    rule_probe_outlook(probe, &before, find_earlier_rule(edit, rule))));
}

/* Returns the lost path that breaks a rule which does not match the target now, or NULL. */
static const struct lost_path *
find_breaking_path(const struct data_edit *edit, const struct rule *rule)
{
	struct probed_object restored = with_data(edit, edit->losses->paths.restored);
	struct limit_search *search = edit->search;
	const struct lost_path *path;

	if (edit->losses->is_of_bundle && find_earlier_rule(edit, rule) == NULL)
		return NULL;
	path = find_lost_number(edit, rule);
	if (path != NULL) {
		restored.documents_may_change = true;
		if (*search->probe.fuel_used <= search->fuel &&
		    rule_probe_may_match(&search->probe, &restored, rule))
			return path;
		if (search->unattached == NULL)
			search->unattached = describe_loss(search->probe.arena, rule, NULL, path);
		return NULL;
	}
	/* A calendar of floors or freezes drops its past events, which no longer match. */
	path = find_named_path(edit, rule, (RULE_BIT(rule->kind) & CAPS) != 0);
	return path != NULL && loosens_waiting_rule(edit, rule) ? path : NULL;
}

static const char *
find_lost_limit(const struct data_edit *edit)
{
	const struct rule_side *after = &edit->target->sides[AFTER];
	const struct rule_set *set = policy_rule_set(after->policy);
	const struct lost_path *path;
	const char *text = NULL;

	for (int load = 0; text == NULL && load < LOAD__COUNT; load++)
		text = find_loosened_limit(edit, (enum probed_load)load);
	if (text != NULL)
		return text;
	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->origin.level != edit->level ||
		    (RULE_BIT(rule->kind) & edit->losses->kinds) == 0 ||
		    rule_results_of_definition(&after->results, i) != NULL)
			continue;
		path = find_breaking_path(edit, rule);
		if (path != NULL)
			return describe_loss(edit->arena, rule, NULL, path);
	}
	return NULL;
}

const char *
limit_lost_by_data(struct limit_search *search, const struct rule_comparison *target,
    struct arena *arena)
{
	const char *text = NULL;

	for (int level = LEVEL_GLOBAL; text == NULL && level >= LEVEL_NAMESPACE; level--) {
		struct layer_losses *losses = get_losses(search, target, (enum scope_level)level);

		for (size_t i = 0; losses != NULL && text == NULL && i < ARRAY_LEN(limit_groups);
		    i++)
			if (losses[i].paths.list.n != 0)
				text = find_lost_limit(&(struct data_edit){
				    search, (enum scope_level)level, &losses[i], target, arena });
	}
	return text;
}

/* Bundles */

/* Returns true if `next` is `old` in another package, or makes it redundant. A looser limit with
 * another reason may be an unrelated rule. */
static bool
replaces(const struct rule_match *next, const struct rule_match *old,
    const struct rule_results *before)
{
	const bool is_new = rule_results_find_same(before, next) == NULL;
	const bool has_same_reason = strcmp(next->reason, old->reason) == 0;

	if (next->kind != old->kind || next->origin.level < old->origin.level)
		return false;
	if (is_new && has_same_reason)
		return true;
	/* Another budget may have other members, unless it is new or has the same reason. */
	return !is_looser(next, old) && (old->kind == RULE_AT_MOST || is_new || has_same_reason);
}

static bool
is_dropped(const struct rule_comparison *target, const struct rule_match *match)
{
	const struct rule_side *after = &target->sides[AFTER];

	if (rule_results_find_same(&after->results, match) != NULL)
		return false;
	if (match->kind == RULE_AT_MOST &&
	    match->value >= (double)wire_u64_or(wire_get(after->input, "spec"), "max", UINT64_MAX))
		return false;
	for (size_t i = 0; i < after->results.matches.n; i++)
		if (replaces(&after->results.matches.items[i], match,
			&target->sides[BEFORE].results))
			return false;
	return true;
}

const struct rule_match *
limit_dropped_by_bundle(struct limit_search *search, const struct rule_comparison *target,
    enum scope_level own)
{
	const struct rule_side *before = &target->sides[BEFORE];

	for (size_t i = 0; i < before->results.matches.n; i++) {
		const struct rule_match *match = &before->results.matches.items[i];

		if ((RULE_BIT(match->kind) & CAPS) == 0 || match->origin.level < own ||
		    !is_dropped(target, match))
			continue;
		/* An outer rule that reads the need follows the inner rules by design. */
		if (match->origin.level == own ||
		    !is_volatile(search, before->policy, get_rule(before->policy, match)))
			return match;
	}
	return NULL;
}

const struct kept_ceiling *
kept_ceiling_dropped_by_bundle(const struct rule_comparison *target, enum scope_level own)
{
	const struct rule_results *before = &target->sides[BEFORE].results;
	const struct rule_results *after = &target->sides[AFTER].results;

	for (size_t i = 0; i < before->kept.n; i++) {
		const struct kept_ceiling *kept = &before->kept.items[i];
		bool still_binds = kept->origin.level != own;

		for (size_t k = 0; k < after->kept.n; k++)
			still_binds |= after->kept.items[k].origin.level >= own &&
			    after->kept.items[k].replicas <= kept->replicas;
		/* A corrected rule may give any number. */
		for (size_t k = 0; k < after->matches.n; k++) {
			const struct rule_match *match = &after->matches.items[k];

			still_binds |= match->kind == RULE_AT_MOST && match->origin.level >= own &&
			    (match->origin.id == kept->origin.id || match->value <= kept->replicas);
		}
		if (!still_binds)
			return kept;
	}
	return NULL;
}

/* Schedules */

struct scheduled_max { /* The values of input.spec.max from one time on. */
	uint32_t sides[SIDES];
	uint32_t usual; /* That of the new spec outside all periods. */
	int64_t at_s;
};

struct scheduled_maxes {
	VEC(struct scheduled_max) list; /* The sides differ, and no pair appears twice. */
};

static void
add_scheduled_max(struct scheduled_maxes *maxes, const struct scale_settings settings[SIDES],
    const struct value specs[SIDES], int64_t at_s, struct arena *arena)
{
	struct scheduled_max max = { .at_s = at_s };

	for (int side = 0; side < SIDES; side++) {
		struct row_target_spec spec;

		row_target_spec_read(specs[side], &spec);
		max.usual = (uint32_t)MIN(MAX(spec.max, spec.min), SCALE_REPLICAS_MAX);
		max.sides[side] = schedule_bounds_at(&settings[side].schedule, at_s,
		    (uint32_t)MIN(spec.min, SCALE_REPLICAS_MAX), max.usual)
				      .max;
	}
	for (size_t i = 0; i < maxes->list.n; i++)
		if (memcmp(maxes->list.items[i].sides, max.sides, sizeof(max.sides)) == 0)
			return;
	if (max.sides[BEFORE] != max.sides[AFTER])
		avec_push(arena, &maxes->list, max);
}

/* Reads both maximums at the next start and end of each period of either side. */
static struct scheduled_maxes
find_scheduled_maxes(const struct rule_comparison *target, const struct value specs[SIDES],
    int64_t now_s, struct arena *arena)
{
	struct scheduled_maxes maxes = { 0 };
	struct scale_settings settings[SIDES];
	struct setting_layer *layers[SIDES];

	for (int side = 0; side < SIDES; side++)
		layers[side] = object_version_scale_settings(target->key,
		    &(struct object_version){ target->sides[side].policy, specs[side] },
		    &settings[side]);
	for (int side = 0; side < SIDES; side++) {
		for (size_t i = 0; i < settings[side].schedule.n; i++) {
			const struct schedule_span span =
			    schedule_next_span(&settings[side].schedule.rows[i], now_s);

			if (span.start_s > now_s && span.start_s < SCHEDULE_END_S)
				add_scheduled_max(&maxes, settings, specs, span.start_s, arena);
			if (span.end_s > now_s && span.end_s < SCHEDULE_END_S)
				add_scheduled_max(&maxes, settings, specs, span.end_s, arena);
		}
	}
	for (int side = 0; side < SIDES; side++)
		setting_layer_free(layers[side]);
	return maxes;
}

static struct probed_object
with_max(struct probed_object object, uint32_t max, struct arena *arena)
{
	object.input = value_object_with(arena, object.input, value_string_c("spec"),
	    value_object_with(arena, wire_get(object.input, "spec"), value_string_c("max"),
		value_int(max)));
	return object;
}

/* Returns a limit that only the maximum of `edit->before` has, unless `max` is as strict. */
static const char *
find_limit_ended_by_max(const struct spec_edit *edit, uint32_t max)
{
	const struct rule_set *set = policy_rule_set(edit->before.policy);
	const struct rule_comparison target = {
		.sides = { { edit->before.policy, edit->before.input,
			       evaluate_caps(edit, edit->before.input) },
		    { edit->edited.policy, edit->edited.input,
			evaluate_caps(edit, edit->edited.input) } }
	};
	const struct rule_results *before = &target.sides[BEFORE].results;

	for (size_t i = 0; i < before->matches.n; i++)
		if (is_dropped(&target, &before->matches.items[i]))
			return rule_describe(edit->arena,
			    get_rule(edit->before.policy, &before->matches.items[i]),
			    before->matches.items[i].reason);
	for (size_t i = 0; i < set->rules.n; i++) {
		const struct rule *rule = &set->rules.items[i];

		if (rule->origin.level != edit->level || (RULE_BIT(rule->kind) & CAPS) == 0 ||
		    rule_results_of_definition(before, i) != NULL ||
		    !leaves_volatile_rule(edit, rule) || joins_other_definition(edit, rule))
			continue;
		/* The ceiling is NAN unless it is a constant. */
		if (!(rule_probe_outlook(&edit->search->probe, &edit->before, rule).ceiling >= max))
			return rule_describe(edit->arena, rule, NULL);
	}
	return NULL;
}

const char *
limit_ended_by_schedule(struct limit_search *search, const struct rule_comparison *target,
    const struct value specs[SIDES], enum scope_level level, struct arena *arena)
{
	const struct probed_object object = probed_side(target, AFTER);
	struct scheduled_maxes maxes;
	char time[RFC3339_MAX];

	if (policy_layer(object.policy, level) == NULL ||
	    (policy_rule_set(object.policy)->kinds & CAPS) == 0 ||
	    wire_get(object.input, "spec").tag != VALUE_OBJECT)
		return NULL;
	maxes = find_scheduled_maxes(target, specs, search->probe.tick->tick_ns / NS_PER_S, arena);
	for (size_t i = 0; i < maxes.list.n && has_fuel(search); i++) {
		const struct scheduled_max *max = &maxes.list.items[i];
		struct spec_edit edit = { search, level,
			with_max(object, max->sides[BEFORE], arena),
			with_max(object, max->sides[AFTER], arena), arena };
		const char *rule = find_limit_ended_by_max(&edit, max->sides[AFTER]);

		/* A limit that only a period has brought in may end with that period. */
		edit.before = with_max(object, max->usual, arena);
		if (rule == NULL || find_limit_ended_by_max(&edit, max->sides[AFTER]) == NULL)
			continue;
		clock_format_rfc3339(max->at_s * NS_PER_S, time);
		return arena_printf(arena, "%s at %s, when the schedule makes input.spec.max %u",
		    rule, time, max->sides[AFTER]);
	}
	return NULL;
}
