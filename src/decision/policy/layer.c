/* Compiles one bundle into a layer, and validates its settings. */
#include "decision/policy/internal.h"

#include "base/typo_suggest.h"

/* Parsing data.regent */

static struct str
key_text(struct value key)
{
	return key.tag == VALUE_STRING ? value_str(key) : STR("?");
}

/* Returns true if `key` can match an object, or is "*". Settings under any
 * other key would be ignored silently. */
static bool
is_settings_key(enum row_object object, struct str key)
{
	struct str rest = key, kind = STR("");
	unsigned n = 0;
	ptrdiff_t slash;

	if (str_eq_c(key, "*"))
		return true;
	while ((slash = str_find(rest, STR("/"), 0)) > 0) {
		kind = str_from(rest.p, (size_t)slash);
		rest = str_from(rest.p + slash + 1, rest.len - (size_t)slash - 1);
		n++;
	}
	return slash != 0 && rest.len != 0 && (n == 2 || n == 3) &&
	    str_find(key, STR("*"), 0) < 0 && str_eq_c(kind, "circuit") == (object == ROW_CIRCUIT);
}

/* Fills `map` with the setting layers of one section of data.regent. */
static enum err
settings_read(enum row_object object, const char *name, struct value section, struct map *map,
    struct diag *diag)
{
	const char *kind = object == ROW_CIRCUIT ? "circuit" : "KIND";
	struct diag cause = { 0 };
	uint32_t i;
	enum err e;

	if (value_defined(section) && section.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "data.regent.%s: expected an object that maps keys to settings", name);
	for (i = 0; value_defined(section) && i < section.len; i++) {
		struct str key = key_text(section.pairs[i].key);
		struct setting_layer *settings;

		if (!is_settings_key(object, key))
			return err_set(diag, ERR_INVAL,
			    "data.regent.%s[\"" STR_FMT
			    "\"]: the key must be *, NAMESPACE/%s/NAME or REGION/NAMESPACE/%s/NAME",
			    name, STR_ARG(key), kind, kind);
		e = setting_layer_new(object, section.pairs[i].val, &settings, &cause);
		if (e != OK)
			return err_set(diag, e, "data.regent.%s[\"" STR_FMT "\"]: %s", name,
			    STR_ARG(key), cause.text);
		setting_layer_free(map_put(map, key, settings));
	}
	return OK;
}

static const char *
key_nearest(const struct row_table *table, struct str key)
{
	struct nearest nearest;

	nearest_init(&nearest, key);
	for (size_t i = 0; i < table->n_fields; i++)
		nearest_try(&nearest, str_from_c(table->fields[i].name));
	return nearest.best.p;
}

enum err
layer_read_settings(struct layer *layer, struct diag *diag)
{
	struct value regent;
	struct row_bundle_settings parts;
	struct row_data data;
	struct diag cause = { 0 };
	uint32_t i;
	enum err e;

	row_data_read(layer->info.data, &data);
	regent = data.regent;
	if (!value_defined(regent))
		return OK;
	if (regent.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "data.regent: expected an object, got %s",
		    value_type_name(regent));
	for (i = 0; i < regent.len; i++) {
		struct str key = key_text(regent.pairs[i].key);
		const char *nearest = key_nearest(&row_bundle_settings_table, key);

		if (!str_eq_c(key, nearest))
			return err_set(diag, ERR_INVAL,
			    "data.regent: unknown key \"" STR_FMT "\"; did you mean \"%s\"?",
			    STR_ARG(key), nearest);
	}
	row_bundle_settings_read(regent, &parts);
	e = rollout_rules_validate(parts.rollout, &cause);
	if (e != OK)
		return err_set(diag, e, POLICY_ROLLOUT ": %s", cause.text);
	e = settings_read(ROW_TARGET, "targets", parts.targets, &layer->targets, diag);
	return e != OK ?
	    e :
	    settings_read(ROW_CIRCUIT, "circuits", parts.circuits, &layer->circuits, diag);
}

/* Queries */

/* Returns true if the package `circuit` defines `rule`. */
static bool
has_rule(const struct layer *layer, const char *circuit, const char *rule)
{
	struct buf path = { 0 };
	bool has;

	buf_printf(&path, "%s.%s", circuit, rule);
	has = rego_policy_has_path(layer->info.rego, buf_cstr(&path));
	buf_fini(&path);
	return has;
}

bool
policy_defines_entry(const struct rego_policy *rego, const char *entry)
{
	const size_t len = strlen(entry);

	for (size_t i = 0; i < rego_policy_n_rules(rego); i++) {
		struct rego_rule_info rule = rego_policy_rule(rego, i);
		bool is_below = strncmp(rule.path, entry, len) == 0 &&
		    (rule.path[len] == '.' || rule.path[len] == '[');

		if (is_below && strlen(rule.package) <= len)
			return true;
	}
	return false;
}

static void
find_size_rules(struct layer *layer, const char *scaling)
{
	struct arena *arena = layer->rule_set.arena;
	const char *path = arena_printf(arena, "%s.desired_replicas", scaling);

	memset(&layer->size_rules, 0, sizeof(layer->size_rules));
	for (size_t i = 0; i < rego_policy_n_rules(layer->info.rego); i++) {
		struct rego_rule_info info = rego_policy_rule(layer->info.rego, i);
		struct rule rule = { .origin = { .package = info.package + strlen("data."),
					 .file = info.file,
					 .line = info.row,
					 .level = scope_level(layer->info.scope),
					 .scope = layer->info.name } };

		if (strcmp(info.path, path) != 0)
			continue;
		rule.metrics = rule_metrics_find(arena, layer->info.rego, i);
		avec_push(arena, &layer->size_rules, rule);
	}
}

enum err
layer_prepare(struct layer *layer, const char *scaling, const char *circuit,
    struct rego_errors *errors)
{
	const struct {
		const char *entry, *rule;
	} queries[] = {
#define X(ident, entry, rule) { entry, rule },
		POLICY_QUERIES(X)
#undef X
	};
	struct rego_options options = { 0 };
	size_t i;
	enum err e = rule_set_init(&layer->rule_set, layer->info.rego, errors);

	for (i = 0; e == OK && i < ARRAY_LEN(queries); i++) {
		struct buf text = { 0 };

		buf_printf(&text, "%s.%s", queries[i].entry, queries[i].rule);
		e = rego_prepare(layer->info.rego, buf_str(&text), &options, &layer->queries[i],
		    errors);
		buf_fini(&text);
	}
	layer->has_scaling = policy_defines_entry(layer->info.rego, scaling);
	layer->has_circuit = policy_defines_entry(layer->info.rego, circuit);
	find_size_rules(layer, scaling);
	layer->rules = circuit_rules_analyze(layer->info.rego, circuit);
	layer->has_settings = has_rule(layer, circuit, "settings");
	layer->has_rollout_rules = has_rule(layer, POLICY_ROLLOUT, "deny");
	return e;
}

void
layer_free_queries(struct layer *layer)
{
	for (size_t i = 0; i < QUERY__COUNT; i++) {
		rego_query_free(layer->queries[i]);
		layer->queries[i] = NULL;
	}
	rule_set_fini(&layer->rule_set);
}

/* The life of a layer */

struct layer *
layer_new(const struct catalog_bundle *source)
{
	struct arena *arena = arena_new();
	struct layer *layer = arena_zalloc(arena, sizeof(*layer));

	atomic_init(&layer->refs, 1);
	layer->arena = arena;
	layer->info = (struct policy_layer){ .scope = REGION_SCOPE(STR("")),
		.name = "",
		.sha256 = "",
		.document_list = STR(""),
		.documents = "",
		.revision = "",
		.data = VALUE_UNDEF };
	if (source == NULL)
		return layer;
	layer->info.scope = scope_copy(arena, source->scope);
	layer->info.name = scope_text(arena, source->scope);
	layer->info.version = source->version;
	layer->info.activation = source->activation;
	layer->info.sha256 = arena_strndup(arena, source->sha256.p, source->sha256.len);
	return layer;
}

/* Returns true if a data file supplies the entry point, as it may for constant call settings. */
static bool
is_in_data(struct value data, const char *entry)
{
	const char *rest = entry + strlen("data");

	while (*rest == '.') {
		struct str name = str_from(rest + 1, strcspn(rest + 1, "."));

		data = value_get(data, value_string(name));
		rest = name.p + name.len;
	}
	return value_defined(data);
}

static enum err
compile_modules(struct layer *layer, const struct bundle *bundle, struct rego_errors *errors)
{
	struct policy_layer *info = &layer->info;
	const struct rego_options options = { .data = info->data };
	enum err e = rego_compile(bundle->sources, bundle->n_policies, &options, &info->rego,
	    errors);

	if (e == OK)
		e = layer_prepare(layer, info->scaling, info->circuit, errors);
	if (e != OK)
		return ERR_SYNTAX;
	layer->has_circuit |= is_in_data(info->data, info->circuit);
	layer->has_request = policy_defines_entry(info->rego, info->request);
	/* Precomputing can take a second, and may copy or index a shared document. Each of hundreds
	 * of namespaces could otherwise spend that much of the others' time and memory. */
	if (scope_level(info->scope) != LEVEL_NAMESPACE)
		info->precomputed = rego_precomputed_new(info->rego, info->data);
	return OK;
}

enum err
layer_compile(struct layer *layer, const struct bundle *bundle, struct value external,
    struct rego_errors *errors, struct diag *diag)
{
	struct policy_layer *info = &layer->info;
	struct bundle own = { .data = value_copy(layer->arena, bundle->data) };
	enum err e;

	info->data = bundle_with_external(layer->arena, &own, external).data;
	info->scaling = arena_strdup(layer->arena, bundle->scaling);
	info->circuit = arena_strdup(layer->arena, bundle->circuit);
	info->request = bundle->request == NULL ? info->circuit :
						  arena_strdup(layer->arena, bundle->request);
	e = layer_read_settings(layer, diag);
	return e == OK ? compile_modules(layer, bundle, errors) : e;
}

static void
settings_free(struct map *map)
{
	struct map_entry *entry;
	size_t i = 0;

	while ((entry = map_next(map, &i)) != NULL)
		setting_layer_free(entry->data);
	map_fini(map);
}

void
layer_free_settings(struct layer *layer)
{
	settings_free(&layer->targets);
	settings_free(&layer->circuits);
}

void
document_unref(struct document *document)
{
	if (atomic_fetch_sub(&document->refs, 1) == 1)
		arena_free(document->arena);
}

void
layer_unref(struct layer *layer)
{
	if (layer == NULL || atomic_fetch_sub(&layer->refs, 1) != 1)
		return;
	layer_free_queries(layer);
	rego_precomputed_free(layer->info.precomputed);
	rego_policy_unref(layer->info.rego);
	layer_free_settings(layer);
	for (size_t i = 0; i < layer->documents.n; i++)
		document_unref(layer->documents.items[i]);
	arena_free(layer->arena);
}
