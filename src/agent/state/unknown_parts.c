/* Compares values with the tables of rows, specs, settings and call settings, so a new field or
 * choice in those tables needs no code here. The tables bound the recursion. */
#include "agent/state/unknown_parts.h"

#include "api/row/call_settings.h"
#include "api/row/spec.h"
#include "api/wire/wire.h"
#include "decision/pipeline/pipeline.h"

enum { SHOWN_BYTES_MAX = 40 }; /* Of an unknown value, or of a name in its path. */

static struct str
text_of(struct value v)
{
	return v.tag == VALUE_STRING ? value_str(v) : STR("");
}

static bool
is_set(struct value v)
{
	return value_defined(v) && v.tag != VALUE_NULL;
}

/* Returns the member of `map` that a setting such as scale_up.select names. */
static struct value
setting_get(struct value map, const struct setting_info *s)
{
	struct str group = setting_group(s);

	return group.len == 0 || map.tag != VALUE_OBJECT ?
	    wire_get(map, s->name) :
	    wire_get(value_get(map, value_string(group)), s->name + group.len + 1);
}

static bool
is_unknown_choice(const struct setting_info *s, struct value v)
{
	if (s->type != SETTING_CHOICE || !is_set(v))
		return false;
	for (int64_t i = 0; setting_choice(s, i).len != 0; i++)
		if (str_eq(text_of(v), setting_choice(s, i)))
			return false;
	return true;
}

/* -- Unknown values --------------------------------------------------------- */

/* Each function of this section returns NULL, or the description that follows the name of its
 * field. The callers prepend the path. */

static const char *
describe(struct value v, struct arena *arena)
{
	struct buf json = { 0 };
	char *text;

	value_to_json(v, JSON_COMPACT, &json);
	text = arena_printf(arena, " has the unknown value %.*s", SHOWN_BYTES_MAX, buf_cstr(&json));
	utf8_sanitize(text); /* The cut may have split a character. */
	buf_fini(&json);
	return text;
}

static const char *
prepend(struct str name, const char *found, struct arena *arena)
{
	return found == NULL ? NULL :
			       arena_printf(arena, ".%.*s%s",
				   (int)MIN(name.len, (size_t)SHOWN_BYTES_MAX), name.p, found);
}

static const char *
find_in_choice(const char *const *choices, struct value v, struct arena *arena)
{
	for (; *choices != NULL; choices++)
		if (str_eq_c(text_of(v), *choices))
			return NULL;
	return describe(v, arena);
}

static const char *
find_in_settings(enum row_object kind, struct value map, struct arena *arena)
{
	const struct setting_table *table = setting_table(kind);

	for (const struct setting_info *s = table->rows; s < table->rows + table->n; s++)
		if (s->type == SETTING_CHOICE && is_unknown_choice(s, setting_get(map, s)))
			return prepend(str_from_c(s->name), describe(setting_get(map, s), arena),
			    arena);
	return NULL;
}

/* `map` is a circuit's spec, or the call settings from its policy. */
static const char *
find_in_call_settings(struct value map, struct arena *arena)
{
	const char *found = NULL;

	for (const struct call_field *f = call_fields; found == NULL && f->name != NULL; f++) {
		struct value list;

		if (f->type != CALL_FIELD_CONDITIONS)
			continue;
		list = wire_get(f->group[0] == '\0' ? map : wire_get(map, f->group), f->name);
		if (list.tag != VALUE_ARRAY && list.tag != VALUE_SET)
			continue;
		for (uint32_t i = 0; found == NULL && i < list.len; i++)
			found = prepend(str_from_c(f->path),
			    find_in_choice(retry_condition_names, list.items[i], arena), arena);
	}
	return found;
}

static const char *
find_in_spec(const struct spec_field *f, enum row_object kind, struct value v, struct arena *arena)
{
	const char *found = NULL;

	if (!is_set(v))
		return NULL;
	if (f->max_items != 0 && v.tag == VALUE_ARRAY) {
		struct spec_field item = *f;

		item.max_items = 0;
		for (uint32_t i = 0; found == NULL && i < v.len; i++)
			found = find_in_spec(&item, kind, v.items[i], arena);
		return found;
	}
	if (f->type == SPEC_CHOICE)
		return find_in_choice(f->choices, v, arena);
	if (f->type == SPEC_SETTINGS)
		return find_in_settings(kind, v, arena);
	if ((f->type == SPEC_BOOL || f->type == SPEC_BOOL_OR_MAP) && v.tag == VALUE_STRING)
		return describe(v, arena);
	for (uint32_t i = 0;
	    found == NULL && f->fields != NULL && v.tag == VALUE_OBJECT && i < v.len; i++) {
		struct str name = text_of(v.pairs[i].key);
		const struct spec_field *member = spec_field_find(f, name);

		if (member != NULL)
			found = prepend(name, find_in_spec(member, kind, v.pairs[i].val, arena),
			    arena);
	}
	return found;
}

static const char *
find_in_row(const struct row_table *table, struct value row, struct arena *arena)
{
	const char *found = NULL;

	for (size_t i = 0; found == NULL && i < table->n_fields; i++) {
		const struct row_field *f = &table->fields[i];
		struct value v = f->type == ROW_ENUM || f->type == ROW_PART ?
		    wire_get(row, f->name) :
		    VALUE_UNDEF;
		int index;

		if (!is_set(v))
			continue;
		if (f->type == ROW_PART)
			found = find_in_row(f->part, v, arena);
		else if (!row_enum_parse((enum row_enum_id)f->enum_id, text_of(v), &index))
			found = describe(v, arena);
		found = prepend(str_from_c(f->name), found, arena);
	}
	return found;
}

/* `breakers` has the states of a circuit's zones or instances. */
static const char *
find_in_breakers(struct value breakers, struct arena *arena)
{
	const char *found = NULL;

	for (uint32_t i = 0; found == NULL && breakers.tag == VALUE_OBJECT && i < breakers.len; i++)
		found = prepend(text_of(breakers.pairs[i].key),
		    find_in_row(&row_breaker_state_table, breakers.pairs[i].val, arena), arena);
	return found;
}

static const char *
find_in_circuit(struct value row, struct arena *arena)
{
	static const struct {
		const char *name;
		const char *(*find)(struct value v, struct arena *arena);
	} parts[] = {
		{ "zones", find_in_breakers },
		{ "instances", find_in_breakers },
		{ "spec", find_in_call_settings },
		{ "settings", find_in_call_settings },
	};
	const char *found = find_in_row(&row_circuit_table, row, arena);

	for (size_t i = 0; found == NULL && i < ARRAY_LEN(parts); i++)
		found = prepend(str_from_c(parts[i].name),
		    parts[i].find(wire_get(row, parts[i].name), arena), arena);
	return found;
}

const char *
unknown_value_find(struct value row, enum row_object kind, struct arena *arena)
{
	const char *found = prepend(STR("spec"),
	    find_in_spec(spec_root(kind), kind, wire_get(row, "spec"), arena), arena);

	if (found == NULL)
		found = kind == ROW_CIRCUIT ? find_in_circuit(row, arena) :
					      find_in_row(&row_target_table, row, arena);
	return found == NULL ? NULL : found + strlen(".");
}

/* -- Unknown settings ------------------------------------------------------- */

/* Returns `map` with `v` as its member `name`, or without that member if `v` is undefined. */
static struct value
replace(struct value map, struct value name, struct value v, struct arena *arena)
{
	if (map.tag != VALUE_OBJECT || !value_defined(value_get(map, name)))
		return map;
	if (!value_defined(v))
		return value_object_without(arena, map, name);
	return value_eq(value_get(map, name), v) ? map : value_object_with(arena, map, name, v);
}

/* Returns the members of `map` that `names` has too. Either may be no map. */
static struct value
select_members(struct value map, struct value names, struct arena *arena)
{
	struct value result = map;

	for (uint32_t i = 0; map.tag == VALUE_OBJECT && names.tag == VALUE_OBJECT && i < map.len;
	    i++)
		if (!value_defined(value_get(names, map.pairs[i].key)))
			result = value_object_without(arena, result, map.pairs[i].key);
	return result;
}

/* Returns the known part of a setting's value. The schema of a list names its entries' keys. */
static struct value
known_value(const struct setting_info *s, struct value v, struct arena *arena)
{
	struct value schema, *entries;

	if (s->type != SETTING_LIST || v.tag != VALUE_ARRAY)
		return is_unknown_choice(s, v) ? VALUE_UNDEF : v;
	schema = setting_schema(arena, s);
	entries = arena_array(arena, v.len, sizeof(*entries));
	for (uint32_t i = 0; i < v.len; i++)
		entries[i] = select_members(v.items[i],
		    wire_get(wire_get(schema, "items"), "properties"), arena);
	return value_array(entries, v.len);
}

/* `group` is empty at the top level. */
static struct value
known_settings(const struct setting_table *table, struct str group, struct value map,
    struct arena *arena)
{
	struct value result = map;

	for (uint32_t i = 0; map.tag == VALUE_OBJECT && i < map.len; i++) {
		struct str name = text_of(map.pairs[i].key);
		struct value known = VALUE_UNDEF;

		for (const struct setting_info *s = table->rows; s < table->rows + table->n; s++) {
			struct str parent = setting_group(s);

			if (str_eq(parent, group) &&
			    str_eq_c(name, s->name + parent.len + (parent.len != 0)))
				known = known_value(s, map.pairs[i].val, arena);
			else if (group.len == 0 && parent.len != 0 && str_eq(parent, name))
				known = known_settings(table, parent, map.pairs[i].val, arena);
			else
				continue;
			break;
		}
		result = replace(result, map.pairs[i].key, known, arena);
	}
	return result;
}

/* `group` is "" at the top level, where a spec has its other fields too. */
static struct value
known_call_settings(const char *group, struct value map, bool is_spec, struct arena *arena)
{
	struct value result = map;

	for (uint32_t i = 0; map.tag == VALUE_OBJECT && i < map.len; i++) {
		const struct call_field *f = call_fields;
		struct value name = map.pairs[i].key;

		while (f->name != NULL &&
		    (strcmp(f->group, group) != 0 || !str_eq_c(text_of(name), f->name)))
			f++;
		if (f->name == NULL && !is_spec)
			result = replace(result, name, VALUE_UNDEF, arena);
		else if (f->name != NULL && f->type == CALL_FIELD_GROUP)
			result = replace(result, name,
			    known_call_settings(f->name, map.pairs[i].val, false, arena), arena);
	}
	return result;
}

struct value
unknown_settings_drop(struct value row, enum row_object kind, struct arena *arena)
{
	const struct value settings = value_string_c("settings");
	struct value spec = wire_get(row, "spec");

	spec = replace(spec, settings,
	    known_settings(setting_table(kind), STR(""), wire_get(spec, "settings"), arena), arena);
	if (kind == ROW_CIRCUIT) {
		spec = known_call_settings("", spec, true, arena);
		row = replace(row, settings,
		    known_call_settings("", wire_get(row, "settings"), false, arena), arena);
	}
	return replace(row, value_string_c("spec"), spec, arena);
}

/* `layers` maps the keys of objects to their settings. */
static struct value
known_layers(enum row_object kind, struct value layers, struct arena *arena)
{
	struct value_pair *pairs;

	if (layers.tag != VALUE_OBJECT)
		return layers;
	pairs = arena_array(arena, layers.len, sizeof(*pairs));
	for (uint32_t i = 0; i < layers.len; i++)
		pairs[i] = (struct value_pair){ layers.pairs[i].key,
			known_settings(setting_table(kind), STR(""), layers.pairs[i].val, arena) };
	return value_object_from(pairs, layers.len);
}

struct value
unknown_bundle_settings_drop(struct value data, struct arena *arena)
{
	struct row_bundle_settings parts;

	row_bundle_settings_read(wire_get(data, "regent"), &parts);
	if (!parts.known)
		return data;
	return replace(data, value_string_c("regent"),
	    ROW_WRITE(arena, bundle_settings,
		.targets = known_layers(ROW_TARGET, parts.targets, arena),
		.circuits = known_layers(ROW_CIRCUIT, parts.circuits, arena),
		.rollout = known_settings(&rollout_rule_table, STR(""), parts.rollout, arena)),
	    arena);
}
