/* Compiles a region's bundle into a policy, validates its settings,
 * and computes the layered settings of each object. */
#include "decision/policy/internal.h"

#include <stdio.h>

#include "api/wire/wire.h"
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
is_layer_key(enum row_object object, struct str key)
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

/* Fills `map` with the layers of one section of data.regent. */
static enum err
layers_read(enum row_object object, const char *name, struct value layers, struct map *map,
    struct diag *diag)
{
	const char *kind = object == ROW_CIRCUIT ? "circuit" : "KIND";
	struct diag cause = { 0 };
	uint32_t i;
	enum err e;

	if (value_defined(layers) && layers.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL,
		    "data.regent.%s: expected an object that maps keys to settings", name);
	for (i = 0; value_defined(layers) && i < layers.len; i++) {
		struct str key = key_text(layers.pairs[i].key);
		struct setting_layer *layer;

		if (!is_layer_key(object, key))
			return err_set(diag, ERR_INVAL,
			    "data.regent.%s[\"" STR_FMT
			    "\"]: the key must be *, NAMESPACE/%s/NAME or REGION/NAMESPACE/%s/NAME",
			    name, STR_ARG(key), kind, kind);
		e = setting_layer_new(object, layers.pairs[i].val, &layer, &cause);
		if (e != OK)
			return err_set(diag, e, "data.regent.%s[\"" STR_FMT "\"]: %s", name,
			    STR_ARG(key), cause.text);
		setting_layer_free(map_put(map, key, layer));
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
policy_read_settings(struct policy *policy, struct diag *diag)
{
	struct value regent;
	struct row_bundle_settings parts;
	struct row_data data;
	struct diag cause = { 0 };
	uint32_t i;
	enum err e;

	row_data_read(policy->data, &data);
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
	e = layers_read(ROW_TARGET, "targets", parts.targets, &policy->targets, diag);
	return e != OK ?
	    e :
	    layers_read(ROW_CIRCUIT, "circuits", parts.circuits, &policy->circuits, diag);
}

/* Queries */

/* Returns true if the package `circuit` defines `rule`. */
static bool
has_rule(const struct policy *policy, const char *circuit, const char *rule)
{
	struct buf path = { 0 };
	bool has;

	buf_printf(&path, "%s.%s", circuit, rule);
	has = rego_policy_has_path(policy->rego, buf_cstr(&path));
	buf_fini(&path);
	return has;
}

static void
find_size_rules(struct policy *policy, const char *scaling)
{
	struct arena *arena = policy->rule_set.arena;
	const char *path = arena_printf(arena, "%s.desired_replicas", scaling);

	memset(&policy->size_rules, 0, sizeof(policy->size_rules));
	for (size_t i = 0; i < rego_policy_n_rules(policy->rego); i++) {
		struct rego_rule_info info = rego_policy_rule(policy->rego, i);
		struct rule rule = { .origin = { .file = info.file, .line = info.row } };

		if (strcmp(info.path, path) != 0)
			continue;
		rule.metrics = rule_metrics_find(arena, policy->rego, i);
		avec_push(arena, &policy->size_rules, rule);
	}
}

enum err
policy_prepare(struct policy *policy, const char *scaling, const char *circuit,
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
	enum err e = rule_set_init(&policy->rule_set, policy->rego, errors);

	for (i = 0; e == OK && i < ARRAY_LEN(queries); i++) {
		struct buf text = { 0 };

		buf_printf(&text, "%s.%s", queries[i].entry, queries[i].rule);
		e = rego_prepare(policy->rego, buf_str(&text), &options, &policy->queries[i],
		    errors);
		buf_fini(&text);
	}
	policy->has_scaling = rego_policy_has_path(policy->rego, scaling);
	find_size_rules(policy, scaling);
	policy->rules = circuit_rules_analyze(policy->rego, circuit);
	policy->has_settings = has_rule(policy, circuit, "settings") ||
	    (policy->rule_set.kinds & RULE_BIT(RULE_SETTINGS)) != 0;
	policy->has_rollout_rules = has_rule(policy, POLICY_ROLLOUT, "deny");
	return e;
}

void
policy_queries_free(struct policy *policy)
{
	for (size_t i = 0; i < QUERY__COUNT; i++) {
		rego_query_free(policy->queries[i]);
		policy->queries[i] = NULL;
	}
	rule_set_fini(&policy->rule_set);
}

static enum err
compile(struct policy *policy, const struct bundle *bundle, struct rego_errors *errors)
{
	const struct rego_options options = { .data = bundle->data };
	enum err e = rego_compile(bundle->sources, bundle->n_policies, &options, &policy->rego,
	    errors);

	if (e == OK)
		e = policy_prepare(policy, bundle->scaling, bundle->circuit, errors);
	if (e != OK)
		return ERR_SYNTAX;
	policy->precomputed = rego_precomputed_new(policy->rego, policy->data);
	return OK;
}

enum err
policy_new(const struct bundle *bundle, struct policy **ret, struct rego_errors *errors,
    struct diag *diag)
{
	struct policy *policy = mem_zalloc(sizeof(*policy));
	enum err e;

	policy->arena = arena_new();
	policy->data = value_copy(policy->arena, bundle->data);
	policy->scaling = arena_strdup(policy->arena, bundle->scaling);
	policy->circuit = arena_strdup(policy->arena, bundle->circuit);
	policy->request = bundle->request == NULL ? policy->circuit :
						    arena_strdup(policy->arena, bundle->request);
	e = policy_read_settings(policy, diag);
	if (e == OK)
		e = compile(policy, bundle, errors);
	if (e == OK)
		*ret = policy;
	else
		policy_free(policy);
	return e;
}

struct rego_policy *
policy_rego(const struct policy *policy)
{
	return policy->rego;
}

const struct rule_set *
policy_rule_set(const struct policy *policy)
{
	static const struct rule_set empty;

	return policy == NULL ? &empty : &policy->rule_set;
}

struct value
policy_data(const struct policy *policy)
{
	return policy->data;
}

const struct rego_precomputed *
policy_precomputed(const struct policy *policy)
{
	return policy->precomputed;
}

const char *
policy_scaling(const struct policy *policy)
{
	return policy->scaling;
}

const char *
policy_circuit(const struct policy *policy)
{
	return policy->circuit;
}

bool
policy_has_circuits(const struct policy *policy)
{
	return policy_has_verdict(policy) || policy->rules.has_exceptions ||
	    (policy->rule_set.kinds & (RULE_BIT(RULE_TRIP) | RULE_BIT(RULE_EXEMPT))) != 0;
}

bool
policy_has_verdict(const struct policy *policy)
{
	return policy->rules.has_open || policy->rules.has_admit || policy->rules.allow_decides;
}

static void
layers_free(struct map *map)
{
	struct map_entry *entry;
	size_t i = 0;

	while ((entry = map_next(map, &i)) != NULL)
		setting_layer_free(entry->data);
	map_fini(map);
}

void
policy_free_settings(struct policy *policy)
{
	layers_free(&policy->targets);
	layers_free(&policy->circuits);
}

void
policy_free(struct policy *policy)
{
	if (policy == NULL)
		return;
	policy_queries_free(policy);
	rego_precomputed_free(policy->precomputed);
	rego_policy_unref(policy->rego);
	policy_free_settings(policy);
	arena_free(policy->arena);
	mem_free(policy);
}

/* Validating a spec */

enum err
policy_check_spec(enum row_object kind, struct value spec, struct diag *diag)
{
	struct setting_layer *layer;
	enum err e = setting_check_misplaced(kind, spec, diag);

	if (e == OK)
		e = spec_check(kind, spec, diag);
	if (e == OK)
		e = setting_layer_new(kind, wire_get(spec, "settings"), &layer, diag);
	if (e == OK)
		setting_layer_free(layer);
	return e;
}

enum err
policy_check_test_spec(struct arena *arena, enum row_object kind, struct value spec,
    struct diag *diag)
{
	struct value required = kind == ROW_CIRCUIT ?
	    OBJECT(arena, { "service", value_string_c("test") }) :
	    OBJECT(arena, { "min", value_int(0) }, { "max", value_int(SCALE_REPLICAS_MAX) });

	if (spec.tag == VALUE_OBJECT)
		spec = ROW_REWRITE(arena, value_merge(arena, spec, required), test_scenario,
		    .key = VALUE_NIL, .kind = VALUE_NIL, .entry = VALUE_NIL, .desired = VALUE_NIL);
	return policy_check_spec(kind, spec, diag);
}

/* An object's settings */

/* Looks up the bundle's layers for an object; missing ones are NULL. */
static void
layers_get(const struct object *object, enum row_object kind,
    const struct setting_layer *layers[SETTING_LAYERS])
{
	const struct policy *policy = object->tick->active.policy;
	const struct map *map = policy == NULL ? NULL :
	    kind == ROW_CIRCUIT		       ? &policy->circuits :
						 &policy->targets;
	struct str keys[SETTING_LAYERS];
	size_t i;

	setting_keys(object->key, keys);
	for (i = 0; i < SETTING_LAYERS; i++)
		layers[i] = map == NULL || map->n == 0 ? NULL : map_get(map, keys[i]);
}

/* Parses the spec's layer. Returns NULL without one, and records a failure if it is invalid. */
static const struct setting_layer *
read_spec_layer(struct object *object, enum row_object kind)
{
	struct diag diag = { 0 };

	if (object->spec_layer == NULL && value_defined(object->settings) &&
	    setting_layer_new(kind, object->settings, &object->spec_layer, &diag) != OK)
		object_fail(object, TICK_BAD_SPEC, "%s", diag.text);
	return object->spec_layer;
}

bool
object_is_self_tuning(const struct object *object)
{
	struct value metrics = value_get(object->spec, value_string_c("metrics"));
	bool has_goal = false, has_forecast = false;
	struct metric_entry entry;

	if (value_defined(value_get(object->spec, value_string_c("concurrency"))))
		return true;
	if (object->has_own_need)
		return false;
	for (uint32_t i = 0; metric_entry_at(metrics, i, &entry); i++) {
		has_goal |= metric_entry_has_target(&entry);
		has_forecast |= entry.forecast || value_defined(entry.drain);
	}
	return !has_goal || has_forecast ||
	    value_defined(value_get(object->spec, value_string_c("slo")));
}

/* Sets the HPA's defaults where they are not Regent's own. `regent import` leaves them out, so that
 * deleting `emulate` is all that a target needs to answer a surge. */
static void
set_hpa_defaults(struct scale_settings *s, int64_t emulate)
{
	/* Without a `behavior`, the size may double at every evaluation. */
	s->up_replicas = emulate == SCALE_EMULATE_HPA ? 4 : 0;
	s->up_percent = 100;
	s->up_period_s = emulate == SCALE_EMULATE_HPA ? 15 : 1;
	s->scale_down_stabilization_s = 300;
}

/* Applies `n` layers in their order. The one whose `emulate` is in effect also counts as stating
 * the HPA's defaults, so that a bundle's settings for all targets cannot change an imported one. */
static void
apply_scale_layers(struct scale_settings *s, const struct setting_layer *const *layers, size_t n)
{
	struct scale_settings stated = { .emulate = -1 };
	size_t emulating = n;

	while (emulating > 0 && stated.emulate < 0)
		scale_settings_apply(&stated, layers[--emulating]);
	for (size_t i = 0; i < n; i++) {
		if (i == emulating && stated.emulate > SCALE_EMULATE_OFF)
			set_hpa_defaults(s, stated.emulate);
		scale_settings_apply(s, layers[i]);
	}
}

void
object_scale_settings(struct object *object, struct scale_settings *ret)
{
	const struct setting_layer *layers[SETTING_LAYERS + 1];
	int64_t default_s;

	scale_settings_init(ret);
	/* The forecast has its own headroom, and each scale-in is checked. */
	default_s = object_is_self_tuning(object) ? FORECAST_STABILIZATION_S :
						    ret->scale_down_stabilization_s;
	ret->scale_down_stabilization_s = -1;
	layers_get(object, ROW_TARGET, layers);
	layers[SETTING_LAYERS] = read_spec_layer(object, ROW_TARGET);
	apply_scale_layers(ret, layers, ARRAY_LEN(layers));
	ret->has_stated_stabilization = ret->scale_down_stabilization_s >= 0;
	if (!ret->has_stated_stabilization)
		ret->scale_down_stabilization_s = default_s;
}

/* Returns the circuit's strategy, and records the reason for it. */
static enum row_strategy
choose_strategy(struct object *object, const struct row_circuit_spec *spec)
{
	const struct policy *policy = object->tick->active.policy;

	if (wire_get(object->spec, "strategy").tag == VALUE_STRING) {
		object->strategy_origin = "the spec asks for it";
		return spec->strategy;
	}
	if (spec->error_percent != 0) {
		object->strategy_origin = "the spec has error_percent";
		return ROW_AS_WRITTEN;
	}
	if (policy == NULL || !policy_has_verdict(policy)) {
		object->strategy_origin = "the built-in policy gives the verdict";
		return ROW_ADAPTIVE;
	}
	if (policy->rules.is_adaptive) {
		object->strategy_origin = "the policy has `strategy := \"adaptive\"`";
		return ROW_ADAPTIVE;
	}
	object->strategy_origin = "the policy has its own verdict";
	return ROW_AS_WRITTEN;
}

void
object_breaker_settings(struct object *object, struct breaker_settings *ret)
{
	enum { DEFAULT_ERROR_PERCENT = 10 };
	const struct policy_active *active = &object->tick->active;
	const struct setting_layer *layers[SETTING_LAYERS];
	struct row_circuit_spec spec;
	size_t i;

	row_circuit_spec_read(object->spec, &spec);
	breaker_settings_init(ret);
	ret->strategy = choose_strategy(object, &spec);
	ret->is_default_adaptive = wire_get(object->spec, "strategy").tag != VALUE_STRING &&
	    spec.error_percent == 0;
	ret->error_percent = spec.error_percent;
	layers_get(object, ROW_CIRCUIT, layers);
	for (i = 0; i < SETTING_LAYERS; i++)
		breaker_settings_apply(ret, layers[i]);
	breaker_settings_apply(ret, read_spec_layer(object, ROW_CIRCUIT));
	object->error_percent = ret->error_percent;
	object->errors_only = ret->error_percent != 0;
	object->all_or_none = ret->strategy == ROW_THRESHOLD;
	if (ret->strategy != ROW_THRESHOLD)
		return;
	ret->ramp_s = MAX(ret->ramp_s, 0);
	if (ret->error_percent == 0 &&
	    (active->policy == NULL ? active->version == 0 : !policy_has_verdict(active->policy)))
		object->error_percent = ret->error_percent = DEFAULT_ERROR_PERCENT;
}

/* Prepares an object for computing its settings outside a tick. The caller must finish it. */
static void
settings_object_init(struct object *object, const struct tick *tick, struct str key,
    struct value spec)
{
	struct row_circuit_spec parsed_spec; /* A target's spec has the same `settings` member. */

	row_circuit_spec_read(spec, &parsed_spec);
	*object = (struct object){
		.tick = tick, .key = key, .spec = spec, .text = "", .settings = parsed_spec.settings
	};
	object->scratch = object->arena = arena_new(); /* For the text of a failure. */
}

void
policy_breaker_settings(const struct policy *policy, struct str key, struct value spec,
    struct breaker_settings *ret)
{
	const struct tick tick = tick_init(NULL, 0, 0, &(struct policy_active){ .policy = policy });
	struct object object;

	settings_object_init(&object, &tick, key, spec);
	object_breaker_settings(&object, ret);
	object_fini(&object);
}

void
policy_scale_settings(const struct policy *policy, struct str key, struct value spec,
    struct scale_settings *ret)
{
	const struct tick tick = tick_init(NULL, 0, 0, &(struct policy_active){ .policy = policy });
	struct object object;

	settings_object_init(&object, &tick, key, spec);
	object_scale_settings(&object, ret);
	object_fini(&object);
}

uint32_t
policy_scale_max(const struct policy *policy, struct str key, const struct row_target_spec *spec,
    int64_t at_s)
{
	const struct tick tick = tick_init(NULL, 0, 0, &(struct policy_active){ .policy = policy });
	struct scale_settings settings;
	struct schedule_bounds bounds;
	struct object object;

	settings_object_init(&object, &tick, key, spec->raw);
	object_scale_settings(&object, &settings);
	bounds = schedule_bounds_at(&settings.schedule, at_s, clamp_replicas(spec->min),
	    clamp_replicas(spec->max));
	object_fini(&object);
	return bounds.max;
}
