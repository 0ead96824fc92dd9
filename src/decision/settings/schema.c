/* Generates the JSON Schema of settings and rollout rules from their tables. Constraints between
 * settings, and the range of a duration, cannot be expressed and are left out. */
#include "decision/settings/internal.h"
#include "value/duration.h"

#define CLOSED_MAP "\"type\": \"object\", \"additionalProperties\": false"

/* Parses JSON that this program has written. The result borrows from `text`. */
static struct value
parse(struct arena *arena, const char *text)
{
	struct value v;

	MUST(value_from_json(arena, str_from_c(text), NULL, &v, NULL) == OK);
	return v;
}

static struct value
with_member(struct arena *arena, struct value schema, const char *path, struct value member)
{
	return value_merge(arena, schema, value_nest(arena, str_from_c(path), member));
}

static struct value
type_schema(struct arena *arena, const struct setting_info *s)
{
	VEC(struct value) words = { 0 };

	switch (s->type) {
	case SETTING_INTEGER:
		return parse(arena,
		    arena_printf(arena,
			"{\"type\": \"integer\", \"minimum\": %lld, \"maximum\": %lld}",
			(long long)s->min, (long long)s->max));
	case SETTING_DURATION: /* The only valid integer is 0. */
		return parse(arena,
		    arena_printf(arena,
			"{\"type\": [\"string\", \"integer\"], \"minimum\": 0, \"maximum\": 0, "
			"\"pattern\": \"%s" DURATION_PATTERN "\"}",
			setting_allows_auto(s) ? "^auto$|" : ""));
	case SETTING_BOOLEAN:
		return parse(arena, "{\"type\": \"boolean\"}");
	case SETTING_CHOICE:
		for (int64_t i = 0; setting_choice(s, i).len != 0; i++)
			avec_push(arena, &words, value_string(setting_choice(s, i)));
		return value_nest(arena, STR("enum"), value_array(words.items, words.n));
	case SETTING_LIST:
		break;
	}
	return parse(arena, s->list->schema);
}

struct value
setting_schema(struct arena *arena, const struct setting_info *s)
{
	const char *help = s->type != SETTING_DURATION ?
	    s->help :
	    arena_printf(arena, "%s (%s to %s)", s->help, DURATION_TEXT(s->min * s->unit_ns),
		DURATION_TEXT(s->max * s->unit_ns));
	struct value schema = with_member(arena, type_schema(arena, s), "description",
	    value_string_c(help));

	return s->type == SETTING_LIST ?
	    schema :
	    with_member(arena, schema, "default", setting_value(arena, s, s->initial));
}

struct value
settings_schema(struct arena *arena, const struct setting_table *table)
{
	struct value schema = parse(arena, "{" CLOSED_MAP "}");

	for (const struct setting_info *s = table->rows; s < table->rows + table->n; s++) {
		struct str group = setting_group(s);
		const char *path = arena_printf(arena, "properties/%s", s->name);

		if (group.len != 0) {
			path = arena_printf(arena, "properties/" STR_FMT, STR_ARG(group));
			schema = with_member(arena, schema, path,
			    parse(arena,
				"{" CLOSED_MAP
				", \"description\": \"limits for this direction, as in an HPA\"}"));
			path = arena_printf(arena, "%s/properties/%s", path,
			    s->name + group.len + 1);
		}
		schema = with_member(arena, schema, path, setting_schema(arena, s));
	}
	return schema;
}

struct value
bundle_settings_schema(struct arena *arena)
{
	static const char outline[] =
	    "{\"$schema\": \"http://json-schema.org/draft-07/schema#\", \"title\": \"data.regent "
	    "of a bundle\", " CLOSED_MAP ", \"properties\": {"
	    "\"targets\": {\"type\": \"object\", \"description\": \"target settings, by * or "
	    "[REGION/]NAMESPACE/KIND/NAME\", \"propertyNames\": {\"pattern\": "
	    "\"^([*]|([^/*]+/){2,3}[^/*]+)$\", \"not\": {\"pattern\": \"/circuit/[^/]+$\"}}}, "
	    "\"circuits\": {\"type\": \"object\", \"description\": \"circuit settings, by * or "
	    "[REGION/]NAMESPACE/circuit/NAME\", \"propertyNames\": {\"pattern\": "
	    "\"^([*]|([^/*]+/){1,2}circuit/[^/*]+)$\"}}, \"rollout\": {"
	    "\"description\": \"rollout rules; without them, bundles are activated at once\"}}}";
	struct value schema = parse(arena, outline);

	schema = with_member(arena, schema, "properties/targets/additionalProperties",
	    settings_schema(arena, setting_table(ROW_TARGET)));
	schema = with_member(arena, schema, "properties/circuits/additionalProperties",
	    settings_schema(arena, setting_table(ROW_CIRCUIT)));
	return with_member(arena, schema, "properties/rollout",
	    settings_schema(arena, &rollout_rule_table));
}
