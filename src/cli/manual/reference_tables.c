/* What the reference says of each table, as markup. */
#include "cli/manual/topics.h"
#include "api/row/row.h"
#include "metrics/collect/keys.h"
#include "api/wire/wire.h"

/* -- schemas -------------------------------------------------------------- */

#define KEYWORDS(FIELD) \
	FIELD(type, STR, OPTIONAL, "of its values") \
	FIELD(description, STR, OPTIONAL, "for people") \
	FIELD##_AS(words, "enum", LIST, OPTIONAL, "all values") \
	FIELD##_AS(fallback, "default", ANY, OPTIONAL, "if nothing is said") \
	FIELD(minimum, ANY, OPTIONAL, "of a number") \
	FIELD(maximum, ANY, OPTIONAL, "of a number") \
	FIELD(required, LIST, OPTIONAL, "properties") \
	FIELD(properties, MAP, OPTIONAL, "schemas by name") \
	FIELD(additionalProperties, ANY, OPTIONAL, "the schema of others") \
	FIELD(items, ANY, OPTIONAL, "the schema of a list's items") \
	FIELD(anyOf, LIST, OPTIONAL, "schemas")
WIRE_STRUCT(keywords, KEYWORDS)

static void add_members(const char *path, const char *due, struct value schema,
    struct buf *out);

static void
add_json(struct value v, struct buf *out)
{
	if (v.tag == VALUE_STRING)
		buf_add_str(out, value_str(v));
	else
		value_to_json(v, JSON_COMPACT, out);
}

/* "whole number, 0 to 100, 50 if nothing is said". */
static void
add_type(const struct keywords *said, struct buf *out)
{
	static const struct {
		const char *type, *text;
	} types[] = { { "string", "text" }, { "integer", "whole number" },
		{ "number", "number" }, { "boolean", "true or false" },
		{ "array", "list" }, { "object", "map" } };

	for (size_t i = 0; i < ARRAY_LEN(types); i++)
		if (str_eq_c(said->type, types[i].type) &&
		    !value_defined(said->words))
			buf_add_c(out, types[i].text);
	for (uint32_t i = 0; value_defined(said->words) && i < said->words.len;
	     i++) {
		buf_add_c(out, i == 0 ? "" :
		    i + 1 == said->words.len ? " or " : ", ");
		add_json(said->words.items[i], out);
	}
	if (value_defined(said->minimum)) {
		buf_add_c(out, value_defined(said->maximum) ? ", " :
		    ", at least ");
		add_json(said->minimum, out);
	}
	if (value_defined(said->maximum)) {
		buf_add_c(out, " to ");
		add_json(said->maximum, out);
	}
	if (value_defined(said->fallback)) {
		buf_add_c(out, "; ");
		add_json(said->fallback, out);
		buf_add_c(out, " if nothing is said");
	}
}

/* One that says nothing of itself has only members. `due` is said of one that must
 * be there; NULL = it need not. */
static void
add_member(const char *path, const char *due, const char *dues,
    struct value schema, struct buf *out)
{
	struct keywords said;

	keywords_read(schema, &said);
	if (said.description.len > 0) {
		buf_printf(out, "* `%s` (", path);
		add_type(&said, out);
		buf_printf(out, "%s%s): " STR_FMT "\n", due != NULL ? "; " : "",
		    due != NULL ? due : "", STR_ARG(said.description));
	}
	add_members(path, dues, schema, out);
}

static bool
is_required(const struct keywords *said, struct value name)
{
	for (uint32_t i = 0; value_defined(said->required) &&
	     i < said->required.len; i++)
		if (value_eq(said->required.items[i], name))
			return true;
	return false;
}

static void
add_members(const char *path, const char *due, struct value schema,
    struct buf *out)
{
	struct buf name = { 0 };
	struct keywords said;

	keywords_read(schema, &said);
	for (uint32_t i = 0; value_defined(said.properties) &&
	     i < said.properties.len; i++) {
		struct value key = said.properties.pairs[i].key;

		buf_clear(&name);
		buf_printf(&name, "%s%s" STR_FMT, path,
		    path[0] == '\0' ? "" : ".", STR_ARG(value_str(key)));
		add_member(buf_cstr(&name), is_required(&said, key) ? due : NULL,
		    due, said.properties.pairs[i].val, out);
	}
	buf_clear(&name);
	if (said.additionalProperties.tag == VALUE_OBJECT) {
		buf_printf(&name, "%s.NAME", path);
		add_member(buf_cstr(&name), NULL, due, said.additionalProperties,
		    out);
	}
	if (value_defined(said.items)) {
		buf_printf(&name, "%s[]", path);
		add_member(buf_cstr(&name), NULL, due, said.items, out);
	}
	for (uint32_t i = 0; value_defined(said.anyOf) && i < said.anyOf.len;
	     i++)
		add_members(path, due, said.anyOf.items[i], out);
	buf_fini(&name);
}

static const struct {
	const char *table, *file, *path;
	const char *due; /* said of what must be there */
} schemas[] = {
	{ "scaling-input", "scaling-input.json", "input", "always there" },
	{ "circuit-input", "circuit-input.json", "input", "always there" },
	{ "scaling-answer", "scaling-answer.json", "", NULL },
	{ "circuit-answer", "circuit-answer.json", "", NULL },
	{ "settings", "settings.json", "", NULL },
	{ "outcomes", "outcomes.json", "", "due" },
	{ "signals", "signals.json", "", "due" },
};

static bool
add_schema(struct str name, struct buf *out)
{
	struct arena *arena = arena_new();
	struct value schema = spec_schema(arena, name, false);
	const char *path = "", *due = "due";

	for (size_t i = 0; i < ARRAY_LEN(schemas); i++) {
		if (!str_eq_c(name, schemas[i].table))
			continue;
		MUST(value_from_json(arena, topic_file_text(schemas[i].file),
		    NULL, &schema, NULL) == OK);
		path = schemas[i].path;
		due = schemas[i].due;
	}
	if (value_defined(schema))
		add_members(path, due, schema, out);
	arena_free(arena);
	return value_defined(schema);
}

/* -- lists ---------------------------------------------------------------- */

struct entry {
	const char *name, *kind, *more, *what;
};

#define SUFFIX_INFO "_info"
#define SUFFIX_GAUGE ""
#define SUFFIX_STATESET ""
#define SUFFIX_COUNTER "_total"
#define SUFFIX_HISTOGRAM "_bucket"
static const struct entry metrics[] = {
#define X(id, name, type, labels, help) \
	{ name SUFFIX_##type, #type, labels, help },
#include "base/telemetry.def"
#undef X
};

static const struct entry limits[] = {
#define LIMIT(ident, value, unit, what, why) \
	{ #value, unit, "", what ". " why "." },
#include "base/resource_limits.def"
#undef LIMIT
};

#define KIND_COMMAND "command"
#define KIND_FLAG "regent flag"
#define KIND_CONTROLLER_KEY "regentd key"
#define KIND_AGENT_KEY "regent-agent key"
#define KIND_SETTING "setting"
#define KIND_GUARD "guard"
#define KIND_JSON_KEY "JSON key"
#define KIND_URL "URL"
static const struct entry deprecated[] = {
#define DEPRECATED(kind, old_name, new_name) \
	{ old_name, KIND_##kind, "", "Use `" new_name "`." },
#include "base/deprecated.def"
#undef DEPRECATED
};

static const struct entry errors[] = {
#define X(name, text, todo) { #name, text, "", todo },
#include "base/err.def"
#undef X
};

static const struct entry exits[] = {
#define X(name, status, text) { #status, "", "", text },
#include "cli/core/exit.def"
#undef X
};

static const struct entry manifest[] = {
#define KEY(name, type, what) { #name, type, "", what },
#define ENTRY(name, what) { "metadata.regent." #name, "a package", "", what },
#include "opa/bundle/manifest.def"
};

#define SCENARIO(name, unit, initial, least, most, help) \
	{ #name, unit, #initial " if nothing is said", help },
static const struct entry scenario[] = {
#include "decision/sim/scenario.def"
};
#define EVENT(name, unit, initial, least, most, help) \
	{ #name, unit, #initial " if nothing is said", help },
static const struct entry scenario_event[] = {
#include "decision/sim/scenario.def"
};

static const struct entry source_signals[] = {
#define X(ident, name, kind, what) { name, #kind, "", what },
#include "metrics/collect/signal.def"
#undef X
};

#define TYPE_STR "text"
#define TYPE_U64 "whole number"
#define TYPE_BOOL "true or false"
#define TYPE_LIST "list"
#define TYPE_MAP "map"
#define TYPE_ANY "number"
#define NEED_REQUIRED "due"
#define NEED_OPTIONAL ""
#define NEED_UNSAID ""
#define FIELD(name, type, need, what) FIELD_AS(name, #name, type, need, what)
#define FIELD_AS(name, key, type, need, what) \
	{ key, TYPE_##type, NEED_##need, what },
static const struct entry hook[] = { WIRE_SCALE(FIELD) };
static const struct entry observer[] = { WIRE_COUNTED(FIELD) };
static const struct entry sources[] = { SOURCE_KEYS_SOURCES(FIELD) };
static const struct entry source_statsd[] = { SOURCE_KEYS_STATSD(FIELD) };
static const struct entry source_scrape[] = { SOURCE_KEYS_SCRAPE(FIELD) };
static const struct entry source_push[] = { SOURCE_KEYS_PUSH(FIELD) };
static const struct entry source_group[] = { SOURCE_KEYS_GROUP(FIELD) };
static const struct entry source_rule[] = { SOURCE_KEYS_RULE(FIELD) };
#undef FIELD
#undef FIELD_AS

static const struct {
	const char *name;
	const struct entry *entries;
	size_t n;
} lists[] = {
#define LIST(name) { #name, name, ARRAY_LEN(name) }
	LIST(metrics), LIST(limits), LIST(errors), LIST(exits), LIST(manifest),
	LIST(hook), LIST(observer), LIST(sources), LIST(source_statsd),
	LIST(source_scrape), LIST(source_push), LIST(source_group),
	LIST(source_rule), LIST(source_signals), LIST(scenario),
	LIST(scenario_event), LIST(deprecated),
#undef LIST
};

/* "* `regent_reports_total` (COUNTER; result): Reports of agents." */
static void
add_entry(const struct entry *entry, struct buf *out)
{
	const char *joint = entry->kind[0] != '\0' && entry->more[0] != '\0' ?
	    "; " : "";

	buf_printf(out, "* `%s`", entry->name);
	if (entry->kind[0] != '\0' || entry->more[0] != '\0')
		buf_printf(out, " (%s%s%s)", entry->kind, joint, entry->more);
	buf_printf(out, ": %s\n", entry->what);
}

/* What rules on versions that are on their way see of them. */
static void
add_compared(struct buf *out)
{
	const struct row_table *table = &row_rollout_comparison_table;

	for (size_t i = 0; i < table->n_fields; i++)
		add_entry(&(struct entry){ table->fields[i].name,
			      table->fields[i].type == ROW_ANY ? "list" :
								 "whole number",
			      "", table->fields[i].what },
		    out);
}

bool
table_add(struct str name, struct buf *out)
{
	if (str_eq_c(name, "compared")) {
		add_compared(out);
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		if (!str_eq_c(name, lists[i].name))
			continue;
		for (size_t k = 0; k < lists[i].n; k++)
			add_entry(&lists[i].entries[k], out);
		return true;
	}
	return add_schema(name, out);
}
