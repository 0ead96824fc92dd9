/* Combines the valid `settings` of the packages under `rules` and `teams`.
 *
 *   rules.a     {"timeout": "2s", "retries": 3}
 *   rules.b     {"retries": 1}
 *   teams.shop  {"timeout": "1s", "max_concurrency": 50}
 *   together    {"timeout": "2s", "retries": {"max": 1}, "max_concurrency": 50}
 *
 * Results merge by field, and the region overrules a team. Within one of these layers, the value
 * that puts less load on the service applies. That choice is commutative, so the order of the
 * packages has no effect. */
#include <math.h>

#include "api/row/call_settings.h"
#include "decision/policy/internal.h"
#include "value/duration.h"

static int64_t
duration_ns(struct value duration)
{
	int64_t ns = 0;

	IGNORE_RESULT(duration_read_ns(duration, "", 0, INT64_MAX, &ns, NULL));
	return ns;
}

/* Returns a number that grows with the load that a duration permits. */
static double
duration_load(const struct call_field *field, struct value duration)
{
	double ns = (double)duration_ns(duration);

	if (field == call_field_find("retries.backoff") ||
	    field == call_field_find("retries.max_backoff"))
		return -ns;
	return ns == 0 ? INFINITY : ns; /* A timeout of 0 is none. */
}

static struct value
common_items(struct arena *arena, struct value a, struct value b)
{
	struct value *items = arena_array(arena, a.len, sizeof(*items));
	size_t n = 0;

	for (uint32_t i = 0; i < a.len; i++) {
		bool is_common = false;

		for (uint32_t k = 0; k < b.len; k++)
			is_common |= value_eq(a.items[i], b.items[k]);
		if (is_common)
			items[n++] = a.items[i];
	}
	return value_to_json_value(arena, value_set_from(items, n));
}

/* Returns the value that permits less load. `field` is NULL for a member of `custom`. */
static struct value
stricter(struct arena *arena, const struct call_field *field, struct value a, struct value b)
{
	if (field != NULL && field->type == CALL_FIELD_CONDITIONS)
		return common_items(arena, a, b);
	if (field != NULL && field->type == CALL_FIELD_DURATION &&
	    duration_load(field, a) != duration_load(field, b))
		return duration_load(field, a) < duration_load(field, b) ? a : b;
	return value_cmp(a, b) <= 0 ? a : b;
}

enum conflict_winner { STRICTER_WINS, ADDED_WINS };

/* Returns `base` with the members of `added`. They are the value of `parent`, or whole settings
 * if that is NULL. The recursion ends at the second level, which has no groups. */
static struct value
merge_members(struct arena *arena, const struct call_field *parent, struct value base,
    struct value added, enum conflict_winner winner)
{
	/* A number in place of a group is the group's first option. */
	if (parent != NULL && value_is_number(added))
		added = OBJECT(arena, { parent[1].name, added });
	if (!value_defined(base))
		base = value_object_from(NULL, 0);
	for (uint32_t i = 0; added.tag == VALUE_OBJECT && i < added.len; i++) {
		struct value name = added.pairs[i].key, v = added.pairs[i].val;
		struct value before = value_get(base, name);
		const struct call_field *field = NULL;

		if (parent == NULL || parent->type == CALL_FIELD_GROUP)
			IGNORE_RESULT(call_settings_check_field(parent == NULL ? "" : parent->name,
			    name, VALUE_UNDEF, &field, NULL));
		if (field != NULL &&
		    (field->type == CALL_FIELD_GROUP || field->type == CALL_FIELD_MAP))
			v = merge_members(arena, field, before, v, winner);
		else if (value_defined(before) && winner == STRICTER_WINS)
			v = stricter(arena, field, before, v);
		base = value_object_with(arena, base, name, v);
	}
	return base;
}

/* One package's `backoff` can exceed another's `max_backoff`. The longer wait then applies,
 * unless it is a team's and the shorter one is the region's. */
static struct value
reconcile_backoff(struct arena *arena, struct value settings, struct value region)
{
	struct value retries = wire_get(settings, "retries");
	struct value of_region = wire_get(region, "retries");
	struct value first = wire_get(retries, "backoff"), most = wire_get(retries, "max_backoff");

	if (!value_defined(first) || !value_defined(most) ||
	    duration_ns(first) <= duration_ns(most))
		return settings;
	if (value_defined(wire_get(of_region, "max_backoff")) &&
	    !value_defined(wire_get(of_region, "backoff")))
		retries = value_object_with(arena, retries, value_string_c("backoff"), most);
	else
		retries = value_object_with(arena, retries, value_string_c("max_backoff"), first);
	return value_object_with(arena, settings, value_string_c("retries"), retries);
}

struct value
settings_rules_combine(struct arena *arena, struct value of_entry_point,
    const struct rule_results *results)
{
	struct value region = VALUE_UNDEF, team = VALUE_UNDEF;

	for (size_t i = 0; i < results->matches.n; i++) {
		const struct rule_match *match = &results->matches.items[i];
		struct value *layer = match->origin.is_team ? &team : &region;

		if (match->kind == RULE_SETTINGS)
			*layer = merge_members(arena, NULL, *layer, match->settings, STRICTER_WINS);
	}
	if (!value_defined(region) && !value_defined(team))
		return of_entry_point;
	region = merge_members(arena, NULL, region, of_entry_point, STRICTER_WINS);
	return reconcile_backoff(arena, merge_members(arena, NULL, team, region, ADDED_WINS),
	    region);
}
