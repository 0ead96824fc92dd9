/* The JSON Schema of targets and circuits, from the tables by which controllers check
 * them. What two fields say of each other, such as min <= max, no schema can. */
#include <assert.h>

#include "cli/manual/topics.h"
#include "api/row/row.h"

/* NAME_ID of base/name_kinds.def. */
#define IS_NAME "\"pattern\": \"^[-A-Za-z0-9_.]{1,63}$\""
#define MAP_OF "\"type\": \"object\", \"additionalProperties\": "

enum type { INT, TEXT, NAME, TEXTS, KEYS, LABELS, QUERIES, GAUGES, ACTUATOR, MAP };

/* What is said of each type, up to where its most stands, and what ends it then. */
static const struct {
	const char *text, *most, *end;
} types[] = {
	[INT] = { "\"type\": \"integer\"", "maximum", "" },
	[TEXT] = { "\"type\": \"string\"", NULL, "" },
	[NAME] = { "\"type\": \"string\", " IS_NAME, NULL, "" },
	[KEYS] = { "\"type\": \"array\", \"items\": {\"type\": \"string\", "
	    "\"pattern\": \"^([-A-Za-z0-9_.]{1,63}/){2}circuit/[-A-Za-z0-9_.]"
	    "{1,63}$\"}", "maxItems", "" },
	[TEXTS] = { "\"type\": \"array\", \"items\": {\"type\": \"string\"}",
	    "maxItems", "" },
	[LABELS] = { MAP_OF "{\"type\": \"string\"}", "maxProperties", "" },
	[QUERIES] = { MAP_OF "{\"type\": \"string\", \"minLength\": 1, "
	    "\"maxLength\": 1024}, \"propertyNames\": {" IS_NAME "}",
	    "maxProperties", "" },
	[GAUGES] = { MAP_OF "{\"enum\": [\"sum\", \"max\", \"last\"]}, "
	    "\"propertyNames\": {" IS_NAME ", \"not\": {\"enum\": ["
#define METRIC(name) "\"" name "\", "
#include "storage/state/spec.def"
	    "\"\"]}}", "maxProperties", "" },
	[ACTUATOR] = { MAP_OF "false, \"minProperties\": 1, "
	    "\"maxProperties\": 1, \"properties\": {\"agent\": {\"type\": "
	    "\"string\", " IS_NAME "}, \"labels\": {" MAP_OF "{\"type\": "
	    "\"string\"}, \"minProperties\": 1", "maxProperties", "}}" },
	[MAP] = { "\"type\": \"object\", \"additionalProperties\": false",
	    NULL, "" },
};

static const struct field {
	const char *kind, *name, *what;
	enum type type;
	int64_t min, max;
	const char *words; /* of a choice, with | between them */
} fields[] = {
#define SPEC(kind, name, type, min, max, what) \
	{ #kind, name, what, type, min, max, NULL },
#define CHOICE(kind, name, words, what) { #kind, name, what, TEXT, 0, 0, words },
#include "storage/state/spec.def"
};

/* Of the published schema of settings. */
static void
add_settings(struct arena *arena, const char *objects, struct buf *out)
{
	const char *const path[] = { "properties", objects,
		"additionalProperties", "properties", NULL };
	struct value settings;

	MUST(value_from_json(arena, topic_file_text("settings.json"), NULL,
	    &settings, NULL) == OK);
	buf_add_c(out, ", \"properties\": ");
	value_to_json(value_path_c(settings, path), JSON_COMPACT, out);
}

static void
add_words(const char *words, struct buf *out)
{
	buf_add_c(out, ", \"enum\": [\"");
	for (; *words != '\0'; words++)
		if (*words == '|')
			buf_add_c(out, "\", \"");
		else
			buf_add_byte(out, *words);
	buf_add_c(out, "\"]");
}

static void
add_field(struct arena *arena, const struct field *field, bool whole,
    struct buf *out)
{
	bool circuit = strcmp(field->kind, "CIRCUIT") == 0;

	buf_printf(out, "\"%s\": {\"description\": ", field->name);
	value_to_json(value_string_c(field->what), JSON_COMPACT, out);
	buf_printf(out, ", %s", types[field->type].text);
	if (field->type == INT)
		buf_printf(out, ", \"minimum\": %lld", (long long)field->min);
	if (types[field->type].most != NULL)
		buf_printf(out, ", \"%s\": %lld", types[field->type].most,
		    (long long)field->max);
	if (field->words != NULL)
		add_words(field->words, out);
	if (field->type == MAP && whole)
		add_settings(arena, circuit ? "circuits" : "targets", out);
	buf_printf(out, "%s}", types[field->type].end);
}

struct value
spec_schema(struct arena *arena, struct str kind, bool whole)
{
	bool circuit = str_eq_c(kind, "circuit");
	struct value schema;
	struct buf text = { 0 };
	size_t n = 0;

	if (!circuit && !str_eq_c(kind, "target"))
		return VALUE_UNDEF;
	buf_printf(&text, "{\"$schema\": \"http://json-schema.org/draft-07/"
	    "schema#\", \"title\": \"A " STR_FMT " of Regent\", "
	    "\"type\": \"object\", \"additionalProperties\": false, "
	    "\"required\": [%s], \"properties\": {", STR_ARG(kind),
	    circuit ? "\"service\"" : "\"min\", \"max\"");
	for (size_t i = 0; i < ARRAY_LEN(fields); i++)
		if (circuit == (strcmp(fields[i].kind, "CIRCUIT") == 0)) {
			buf_add_c(&text, n++ == 0 ? "" : ", ");
			add_field(arena, &fields[i], whole, &text);
		}
	buf_add_c(&text, "}}");
	MUST(value_from_json(arena, buf_str(&text), NULL, &schema, NULL) == OK);
	buf_fini(&text);
	return schema;
}
