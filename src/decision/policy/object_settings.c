/* Validates the settings of a spec, and computes those of an object from all their sources. */
#include "decision/policy/internal.h"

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

/* Each bundle has a setting layer for each of an object's keys. */
enum { BUNDLE_SETTING_LAYERS = SCOPE_LEVELS * SETTING_LAYERS };

/* Looks up the setting layers of an object's bundles, outermost first. Missing ones are NULL. */
static void
layers_get(const struct object *object, enum row_object kind,
    const struct setting_layer *layers[BUNDLE_SETTING_LAYERS])
{
	const struct policy *policy = object->tick->active.policy;
	struct str keys[SETTING_LAYERS];
	size_t n = 0;

	setting_keys(object->key, keys);
	for (int level = LEVEL_GLOBAL; level >= 0; level--) {
		const struct layer *layer = policy == NULL ? NULL : policy->layers[level];
		const struct map *map = NULL;

		if (layer != NULL)
			map = kind == ROW_CIRCUIT ? &layer->circuits : &layer->targets;
		for (size_t i = 0; i < SETTING_LAYERS; i++)
			layers[n++] = map == NULL || map->n == 0 ? NULL : map_get(map, keys[i]);
	}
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
	const struct setting_layer *layers[BUNDLE_SETTING_LAYERS + 1];
	int64_t default_s;

	scale_settings_init(ret);
	/* The forecast has its own headroom, and each scale-in is checked. */
	default_s = object_is_self_tuning(object) ? FORECAST_STABILIZATION_S :
						    ret->scale_down_stabilization_s;
	ret->scale_down_stabilization_s = -1;
	layers_get(object, ROW_TARGET, layers);
	layers[BUNDLE_SETTING_LAYERS] = read_spec_layer(object, ROW_TARGET);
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
	if (!policy_has_verdict(policy)) {
		object->strategy_origin = "the built-in policy gives the verdict";
		return ROW_ADAPTIVE;
	}
	if (policy->circuit->rules.is_adaptive) {
		object->strategy_origin = "the policy has `strategy := \"adaptive\"`";
		return ROW_ADAPTIVE;
	}
	object->strategy_origin = "the policy has its own verdict";
	return ROW_AS_WRITTEN;
}

static struct trip_evidence
get_evidence(const struct breaker_settings *s)
{
	return (struct trip_evidence){ s->min_volume, s->quorum_percent, s->consecutive_failures };
}

/* Applies the bundles' settings and then the spec's, which belongs to the namespace. */
static void
apply_breaker_layers(struct object *object, struct breaker_settings *s)
{
	const struct policy_layer *region = policy_layer(object->tick->active.policy, LEVEL_REGION);
	const struct setting_layer *layers[BUNDLE_SETTING_LAYERS];
	size_t n = 0;

	layers_get(object, ROW_CIRCUIT, layers);
	for (int level = LEVEL_GLOBAL; level >= 0; level--) {
		for (size_t i = 0; i < SETTING_LAYERS; i++)
			breaker_settings_apply(s, layers[n++]);
		if (level == LEVEL_NAMESPACE)
			breaker_settings_apply(s, read_spec_layer(object, ROW_CIRCUIT));
		s->trip_evidence[level] = get_evidence(s);
	}
	/* A bundle outside a cluster has no scope, and counts as the circuit's own. */
	if (region != NULL && region->scope.region.len == 0)
		s->trip_evidence[LEVEL_REGION] = get_evidence(s);
}

void
object_breaker_settings(struct object *object, struct breaker_settings *ret)
{
	enum { DEFAULT_ERROR_PERCENT = 10 };
	const struct policy *policy = object->tick->active.policy;
	struct row_circuit_spec spec;

	row_circuit_spec_read(object->spec, &spec);
	breaker_settings_init(ret);
	ret->strategy = choose_strategy(object, &spec);
	ret->is_default_adaptive = wire_get(object->spec, "strategy").tag != VALUE_STRING &&
	    spec.error_percent == 0;
	ret->error_percent = spec.error_percent;
	apply_breaker_layers(object, ret);
	object->error_percent = ret->error_percent;
	object->errors_only = ret->error_percent != 0;
	object->all_or_none = ret->strategy == ROW_THRESHOLD;
	if (ret->strategy != ROW_THRESHOLD)
		return;
	ret->ramp_s = MAX(ret->ramp_s, 0);
	if (ret->error_percent == 0 && !policy_has_verdict(policy) &&
	    !policy_lacks_circuit_entry(policy))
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
