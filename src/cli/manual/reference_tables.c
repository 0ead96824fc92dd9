/* Generates the manual's reference tables, as Markdown lists, from the X-macro tables
 * (.def files), JSON Schemas and CustomResourceDefinitions that the programs themselves use. */
#include "cli/manual/topics.h"
#include "api/row/dialect.h"
#include "api/row/row.h"
#include "base/limit_events.h"
#include "decision/pipeline/pipeline.h"
#include "metrics/collect/config_keys.h"
#include "value/duration.h"
#include "value/yaml/yaml.h"
#include "api/wire/wire.h"

/* -- Schemas -------------------------------------------------------------- */

/* clang-format off */
#define KEYWORDS(FIELD) \
	FIELD(type, ANY, OPTIONAL, "JSON type") \
	FIELD(description, STR, OPTIONAL, "documentation") \
	FIELD##_AS(choices, "enum", LIST, OPTIONAL, "allowed values") \
	FIELD##_AS(fallback, "default", ANY, OPTIONAL, "default value") \
	FIELD(pattern, STR, OPTIONAL, "regular expression") \
	FIELD(minimum, ANY, OPTIONAL, "lower bound") \
	FIELD(maximum, ANY, OPTIONAL, "upper bound") \
	FIELD(required, LIST, OPTIONAL, "required properties") \
	FIELD(properties, MAP, OPTIONAL, "schemas by name") \
	FIELD(additionalProperties, ANY, OPTIONAL, "schema of other keys") \
	FIELD(items, ANY, OPTIONAL, "schema of array items") \
	FIELD(anyOf, LIST, OPTIONAL, "alternative schemas")
/* clang-format on */
WIRE_STRUCT(keywords, KEYWORDS)

static void add_members(const char *path, const char *note, struct value schema, struct buf *out);

/* Appends a description and ends the line. Descriptions are plain text with `code`
 * spans, so other Markdown syntax is escaped. */
static void
add_description(struct str text, struct buf *out)
{
	bool in_code = false;

	for (size_t i = 0; i < text.len; i++) {
		in_code ^= text.p[i] == '`';
		if (!in_code && strchr("*<[\\", text.p[i]) != NULL)
			buf_add_byte(out, '\\');
		buf_add_byte(out, text.p[i]);
	}
	buf_add_byte(out, '\n');
}

static void
add_json(struct value v, struct buf *out)
{
	if (v.tag == VALUE_STRING)
		buf_add_str(out, value_str(v));
	else
		value_to_json(v, JSON_COMPACT, out);
}

/* Appends a type description such as "integer, 0 to 100". */
static void
add_type(const struct keywords *keywords, struct buf *out)
{
	static const struct {
		const char *type, *text;
	} types[] = { { "string", "string" }, { "integer", "integer" }, { "number", "number" },
		{ "boolean", "boolean" }, { "array", "list" }, { "object", "map" } };
	struct value names = keywords->type.tag == VALUE_STRING ? value_array(&keywords->type, 1) :
								  keywords->type;

	for (uint32_t k = 0; k < names.len && !value_defined(keywords->choices); k++)
		for (size_t i = 0; i < ARRAY_LEN(types); i++)
			if (str_eq_c(value_str(names.items[k]), types[i].type))
				buf_printf(out, "%s%s", k == 0 ? "" : " or ", types[i].text);
	for (uint32_t i = 0; value_defined(keywords->choices) && i < keywords->choices.len; i++) {
		buf_add_c(out, i == 0 ? "" : i + 1 == keywords->choices.len ? " or " : ", ");
		add_json(keywords->choices.items[i], out);
	}
	if (value_defined(keywords->minimum)) {
		buf_add_c(out, value_defined(keywords->maximum) ? ", " : ", at least ");
		add_json(keywords->minimum, out);
	}
	if (value_defined(keywords->maximum)) {
		buf_add_c(out, " to ");
		add_json(keywords->maximum, out);
	}
}

/* Appends one property, if it has a description, and then its children. `note` marks
 * this property as required (NULL: optional); `child_note` marks required children. */
static void
add_member(const char *path, const char *note, const char *child_note, struct value schema,
    struct buf *out)
{
	struct keywords keywords;

	keywords_read(schema, &keywords);
	if (keywords.description.len > 0) {
		buf_printf(out, "* `%s` (", path);
		if (str_ends_with(keywords.pattern, STR(DURATION_PATTERN)))
			buf_add_c(out, "duration");
		else
			add_type(&keywords, out);
		if (value_defined(keywords.fallback)) {
			buf_add_c(out, "; default ");
			add_json(keywords.fallback, out);
		}
		buf_printf(out, "%s%s): ", note != NULL ? "; " : "", note != NULL ? note : "");
		add_description(keywords.description, out);
	}
	add_members(path, child_note, schema, out);
}

static bool
is_required(const struct keywords *keywords, struct value name)
{
	for (uint32_t i = 0; value_defined(keywords->required) && i < keywords->required.len; i++)
		if (value_eq(keywords->required.items[i], name))
			return true;
	return false;
}

static void
add_members(const char *path, const char *note, struct value schema, struct buf *out)
{
	struct buf name = { 0 };
	struct keywords keywords;

	keywords_read(schema, &keywords);
	for (uint32_t i = 0; value_defined(keywords.properties) && i < keywords.properties.len;
	    i++) {
		struct value key = keywords.properties.pairs[i].key;

		buf_clear(&name);
		buf_printf(&name, "%s%s" STR_FMT, path, path[0] == '\0' ? "" : ".",
		    STR_ARG(value_str(key)));
		add_member(buf_cstr(&name), is_required(&keywords, key) ? note : NULL, note,
		    keywords.properties.pairs[i].val, out);
	}
	buf_clear(&name);
	if (keywords.additionalProperties.tag == VALUE_OBJECT) {
		buf_printf(&name, "%s.NAME", path);
		add_member(buf_cstr(&name), NULL, note, keywords.additionalProperties, out);
	}
	if (value_defined(keywords.items)) {
		buf_printf(&name, "%s[]", path);
		add_member(buf_cstr(&name), NULL, note, keywords.items, out);
	}
	for (uint32_t i = 0; value_defined(keywords.anyOf) && i < keywords.anyOf.len; i++)
		add_members(path, note, keywords.anyOf.items[i], out);
	buf_fini(&name);
}

static const struct {
	const char *table, *file, *path;
	const char *note; /* shown for required properties */
} schemas[] = {
	{ "scaling-input", "scaling-input.json", "input", "always present" },
	{ "circuit-input", "circuit-input.json", "input", "always present" },
	{ "scaling-answer", "scaling-answer.json", "", NULL },
	{ "circuit-answer", "circuit-answer.json", "", NULL },
	{ "outcomes", "outcomes.json", "", "required" },
	{ "signals", "signals.json", "", "required" },
};

static bool
add_schema(struct str name, struct buf *out)
{
	struct arena *arena = arena_new();
	struct value schema = spec_schema(arena, name, false);
	const char *path = "", *note = "required";

	for (size_t i = 0; i < ARRAY_LEN(schemas); i++) {
		if (!str_eq_c(name, schemas[i].table))
			continue;
		MUST(value_from_json(arena, topic_file_text(schemas[i].file), NULL, &schema,
			 NULL) == OK);
		path = schemas[i].path;
		note = schemas[i].note;
	}
	if (value_defined(schema))
		add_members(path, note, schema, out);
	arena_free(arena);
	return value_defined(schema);
}

static bool
add_settings(struct str name, struct buf *out)
{
	const struct {
		const char *name;
		const struct setting_table *table;
		bool is_common;
	} parts[] = {
		{ "target_settings", setting_table(ROW_TARGET), true },
		{ "circuit_settings", setting_table(ROW_CIRCUIT), true },
		{ "advanced_target_settings", setting_table(ROW_TARGET), false },
		{ "advanced_circuit_settings", setting_table(ROW_CIRCUIT), false },
		{ "rollout_rules", &rollout_rule_table, false },
	}, *part = parts;
	struct arena *arena;

	while (!str_eq_c(name, part->name))
		if (++part == parts + ARRAY_LEN(parts))
			return false;
	arena = arena_new();
	for (size_t i = 0; i < part->table->n; i++) {
		const struct setting_info *s = &part->table->rows[i];

		if (s->is_common == part->is_common)
			add_member(s->name, NULL, "required", setting_schema(arena, s), out);
	}
	arena_free(arena);
	return true;
}

/* -- Custom resources ----------------------------------------------------- */

/* Appends the status fields of `kind` that all kinds have, or without `common` the others. */
static void
add_resource_status(struct arena *arena, struct value kinds, struct value kind, bool common,
    struct buf *out)
{
	struct value fields = wire_get(kind, "status");

	for (uint32_t i = 0; i < fields.len; i++) {
		struct value name = fields.pairs[i].key;
		bool is_common = true;

		for (uint32_t k = 0; k < kinds.len; k++)
			if (value_object_get(wire_get(kinds.items[k], "status"), name) == NULL)
				is_common = false;
		if (is_common == common)
			add_member(arena_printf(arena, "status." STR_FMT, STR_ARG(value_str(name))),
			    NULL, NULL, fields.pairs[i].val, out);
	}
}

/* Appends the spec fields that exist only in Kubernetes. An entry without a type only amends a
 * field of the target or circuit spec, which has a table of its own. */
static void
add_resource_spec(struct arena *arena, struct value kind, struct buf *out)
{
	struct value spec = wire_get(kind, "spec"), all = wire_get(spec, "properties"), own = all;

	for (uint32_t i = 0; i < all.len; i++)
		if (!value_defined(wire_get(all.pairs[i].val, "type")))
			own = value_object_without(arena, own, all.pairs[i].key);
	add_members("spec", "required",
	    value_object_with(arena, spec, value_string_c("properties"), own), out);
}

/* Appends the table that is named after a kind, such as "RuleSet", or "resource_status" with
 * the fields that all kinds share. */
static bool
add_resource(struct str name, struct buf *out)
{
	struct arena *arena = arena_new();
	bool found = str_eq_c(name, "resource_status");
	struct value kinds;

	MUST(yaml_to_data(arena, topic_file_text("crd_parts.yaml"), &kinds, NULL) == OK);
	if (found)
		add_resource_status(arena, kinds, kinds.items[0], true, out);
	for (uint32_t i = 0; i < kinds.len && !found; i++) {
		struct value kind = kinds.items[i];

		found = str_eq(name, wire_str_or(wire_get(kind, "names"), "kind", STR("")));
		if (found) {
			add_resource_spec(arena, kind, out);
			add_resource_status(arena, kinds, kind, false, out);
		}
	}
	arena_free(arena);
	return found;
}

/* -- Lists ---------------------------------------------------------------- */

struct entry {
	const char *name, *kind, *detail, *description;
};

#define SUFFIX_INFO "_info"
#define SUFFIX_GAUGE ""
#define SUFFIX_STATESET ""
#define SUFFIX_COUNTER "_total"
#define SUFFIX_HISTOGRAM "_bucket"
static const struct entry metrics[] = {
#define X(id, name, type, labels, help) { name SUFFIX_##type, #type, labels, help },
#include "base/telemetry.def"
#undef X
};

static const struct entry opa_keys[] = {
#define KEY(path, type, description) { path, #type, "", description },
#include "opa/server/config_keys.def"
};

static const struct entry opa_unsupported[] = {
#define NO_KEY(path, advice) { path, "", "", advice "." },
#define NO_FLAG(name, advice) { "--" name, "", "", advice "." },
#include "opa/server/config_keys.def"
};

static const struct entry errors[] = {
#define X(name, text, remedy) { #name, text, "", remedy },
#include "base/err.def"
#undef X
};

static const struct entry guards[] = {
#define GUARD(name, description) { #name, "", "", description },
#include "decision/guards/guard.def"
};

static const struct entry size_limits[] = {
#define LIMIT(id, name, description) { name, "", "", description },
#include "decision/limits/limit.def"
};

static const struct entry exits[] = {
#define X(name, status, text) { #status, "", "", text },
#include "cli/core/exit.def"
#undef X
};

static const struct entry manifest[] = {
#define KEY(name, type, description) { #name, type, "", description },
#define ENTRY(name, description) { "metadata.regent." #name, "a package", "", description },
#include "opa/bundle/manifest.def"
};

#define SCENARIO_KEY(field, name, unit, initial, text, min, max, help) \
	{ name, unit, "default " text, help },
static const struct entry scenario[] = {
#include "decision/sim/scenario.def"
};
#define EVENT_KEY(field, name, unit, initial, text, min, max, help) \
	{ name, unit, "default " text, help },
static const struct entry scenario_event[] = {
#include "decision/sim/scenario.def"
};

static const struct entry source_signals[] = {
#define X(ident, name, kind, description) { name, #kind, "", description },
#include "metrics/collect/signal_types.def"
#undef X
};

#define TYPE_STR "string"
#define TYPE_U64 "integer"
#define TYPE_I64 "integer"
#define TYPE_NAME "string"
#define TYPE_BOOL "boolean"
#define TYPE_LIST "list"
#define TYPE_MAP "map"
#define TYPE_ANY "number"
#define TYPE_DURATION "duration"
#define NEED_REQUIRED "required"
#define NEED_OPTIONAL ""
#define NEED_NO_DEFAULT ""
#define FIELD(name, type, need, description) { #name, TYPE_##type, NEED_##need, description },
static const struct entry hook[] = { WIRE_SCALE(FIELD) };
static const struct entry observer[] = { WIRE_COUNTED(FIELD) };
static const struct entry sources[] = { COLLECTOR_KEYS_TOP(FIELD) };
static const struct entry source_statsd[] = { COLLECTOR_KEYS_STATSD(FIELD) };
static const struct entry source_scrape[] = { COLLECTOR_KEYS_SCRAPE(FIELD) };
static const struct entry source_push[] = { COLLECTOR_KEYS_PUSH(FIELD) };
static const struct entry source_group[] = { COLLECTOR_KEYS_GROUP(FIELD) };
static const struct entry source_rule[] = { COLLECTOR_KEYS_RULE(FIELD) };

/* The fields of each message, ended by an entry without a name. */
static const struct entry messages[WIRE__COUNT][WIRE_FIELDS_MAX + 1] = {
#define MESSAGE(ident, name, channel, description) [WIRE_##ident] = {
#define END \
	} \
	,
#include "api/wire/message.def"
#undef MESSAGE
#undef END
};
#undef FIELD

/* clang-format off */
static const struct {
	const char *name;
	const struct entry *entries;
	size_t n;
} lists[] = {
#define LIST(name) { #name, name, ARRAY_LEN(name) }
	LIST(metrics), LIST(errors), LIST(exits), LIST(manifest),
	LIST(hook), LIST(observer), LIST(sources), LIST(source_statsd),
	LIST(source_scrape), LIST(source_push), LIST(source_group),
	LIST(source_rule), LIST(source_signals), LIST(scenario),
	LIST(scenario_event), LIST(guards), LIST(size_limits),
	LIST(opa_keys), LIST(opa_unsupported),
#undef LIST
};
/* clang-format on */

/* Appends one list item: "* `NAME` (KIND; DETAIL): DESCRIPTION". */
static void
add_entry(const struct entry *entry, struct buf *out)
{
	const char *separator = entry->kind[0] != '\0' && entry->detail[0] != '\0' ? "; " : "";

	buf_printf(out, "* `%s`", entry->name);
	if (entry->kind[0] != '\0' || entry->detail[0] != '\0')
		buf_printf(out, " (%s%s%s)", entry->kind, separator, entry->detail);
	buf_add_c(out, ": ");
	add_description(str_from_c(entry->description), out);
}

/* Appends the fields of input.compared, the input of rollout rules. */
static void
add_compared(struct buf *out)
{
	const struct row_table *table = &row_rollout_comparison_table;

	for (size_t i = 0; i < table->n_fields; i++)
		add_entry(&(struct entry){ table->fields[i].name,
			      table->fields[i].type == ROW_ANY ? "JSON" : "integer", "",
			      table->fields[i].description },
		    out);
}

static void
add_rule_kinds(struct buf *out)
{
	static const char *const objects[] = { [RULE_FOR_TARGETS] = "targets",
		[RULE_FOR_CIRCUITS] = "circuits",
		[RULE_FOR_BOTH] = "targets and circuits" };

	for (const struct rule_kind_info *k = rule_kinds; k < rule_kinds + RULE__COUNT; k++) {
		if (k->type == RULE_TYPE_NUMBERS)
			buf_printf(out, "* `%s[REASON] := N` (%s; %g to %g): ", k->name,
			    objects[k->objects], k->least, k->most);
		else if (k->type == RULE_TYPE_BUDGETS)
			buf_printf(out,
			    "* `%s[REASON] := {\"max\": N, \"weight\": N, \"priority\": N}` (%s): ",
			    k->name, objects[k->objects]);
		else if (k->type == RULE_TYPE_SETTINGS)
			buf_printf(out, "* `%s := {...}` (%s): ", k->name, objects[k->objects]);
		else
			buf_printf(out, "* `%s contains REASON` (%s): ", k->name,
			    objects[k->objects]);
		add_description(str_from_c(k->meaning), out);
	}
}

static void
add_limits(struct buf *out)
{
	struct buf text = { 0 };

	for (const struct limit_info *l = limit_infos; l < limit_infos + LIMIT_ID__COUNT; l++) {
		buf_clear(&text);
		buf_printf(&text, "%s. %s", l->what, l->effect);
		add_entry(&(struct entry){ l->name, limit_report_text(l->report), "",
			      buf_cstr(&text) },
		    out);
	}
	buf_fini(&text);
}

/* Appends the alternatives of a pattern, so that a line can break between them. */
static void
add_pattern(const char *pattern, struct buf *out)
{
	buf_add_byte(out, '`');
	for (const char *c = pattern; *c != '\0'; c++)
		if (*c != '|')
			buf_add_byte(out, *c);
		else
			buf_add_c(out, strchr(c + 1, '|') != NULL ? "`, `" : "` or `");
	buf_add_byte(out, '`');
}

/* Appends a sentence, in which neighboring labels with the same pattern share it. */
static void
add_conditions(const char *title, const struct label_condition *conditions, struct buf *out)
{
	if (conditions == NULL)
		return;
	buf_printf(out, " %s:", title);
	for (const struct label_condition *c = conditions; c->label != NULL; c++) {
		bool is_last = c[1].label == NULL;

		buf_printf(out, " `%s`", c->label);
		if (!is_last && strcmp(c->pattern, c[1].pattern) == 0) {
			buf_add_c(out, " or");
			continue;
		}
		buf_add_c(out, " is ");
		add_pattern(c->pattern, out);
		buf_add_c(out, is_last ? "." : "; or");
	}
}

static void
add_exporter(const struct exporter *x, struct buf *out)
{
	buf_printf(out, "* **%s.**", x->title);
	if (x->metrics != NULL) {
		buf_printf(out, " Measures %s the service, in ",
		    x->is_proxy ? "in front of" : "inside");
		add_pattern(x->histogram != NULL ? x->histogram : x->metrics, out);
		buf_add_byte(out, '.');
	}
	if (x->unit != NULL)
		buf_printf(out, " Unit: `%s`.", x->unit);
	if (x->counter != NULL)
		buf_printf(out, " Counter: `%s`.", x->counter);
	add_conditions("Failures", x->conditions[SERIES_FAILURE], out);
	add_conditions("Streams", x->conditions[SERIES_STREAM], out);
	add_conditions("Health checks", x->conditions[SERIES_HEALTH_CHECK], out);
	add_conditions("Outgoing calls", x->conditions[SERIES_OUTGOING], out);
	buf_add_byte(out, '\n');
}

static void
add_ingress_dialects(struct buf *out)
{
	buf_add_c(out, "| Kind | Proxy | Port | Name of a back end | Tested with |\n");
	buf_add_c(out, "| -- | -- | -- | -- | -- |\n");
	for (const struct ingress_dialect *row = ingress_dialects; row->kind != NULL; row++) {
		buf_printf(out, "| `%s` | %s | %u | ", row->kind, row->title, row->port);
		for (size_t i = 0; row->backend_names[i] != NULL; i++) {
			buf_add_c(out, i == 0 ? "`" : " or `");
			for (const char *c = row->backend_names[i]; *c != '\0'; c++)
				buf_printf(out, "%s%c", *c == '|' ? "\\" : "", *c);
			buf_add_byte(out, '`');
		}
		buf_printf(out, " | %s |\n",
		    row->is_modeled ? "A model of its names" : "The proxy");
	}
}

bool
reference_table_add(struct str name, struct buf *out)
{
	if (str_eq_c(name, "ingress-proxies")) {
		add_ingress_dialects(out);
		return true;
	}
	if (str_eq_c(name, "exporters")) {
		add_exporter(&exporter_conventions, out);
		for (const struct exporter *x = exporters; x->title != NULL; x++)
			add_exporter(x, out);
		return true;
	}
	if (str_eq_c(name, "limits")) {
		add_limits(out);
		return true;
	}
	if (str_eq_c(name, "rule_kinds")) {
		add_rule_kinds(out);
		return true;
	}
	if (str_eq_c(name, "comparison")) {
		add_compared(out);
		return true;
	}
	if (str_eq_c(name, "feed_publish") || str_eq_c(name, "feed_tick")) {
		enum wire_type type = str_eq_c(name, "feed_tick") ? WIRE_TICK : WIRE_PUBLISH;

		for (size_t i = 0; messages[type][i].name != NULL; i++)
			add_entry(&messages[type][i], out);
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		if (!str_eq_c(name, lists[i].name))
			continue;
		for (size_t k = 0; k < lists[i].n; k++)
			add_entry(&lists[i].entries[k], out);
		return true;
	}
	return add_settings(name, out) || add_schema(name, out) || add_resource(name, out);
}
