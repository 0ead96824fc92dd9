/* Combines the layers of an object into its policy. */
#include "decision/policy/internal.h"
#include "decision/policy/policy_cache.h"

/* Returns the layer that supplies an entry point. A region's bundle that could not be loaded may
 * have replaced it, so that of "*" must not take over. */
static const struct layer *
choose_entry(const struct policy *policy, bool is_in_region, bool is_global)
{
	const struct layer *region = policy->layers[LEVEL_REGION];
	const struct layer *global = policy->layers[LEVEL_GLOBAL];

	if (region != NULL && (is_in_region || region->info.error != NULL))
		return region;
	return global != NULL && (is_global || global->info.error != NULL) ? global : NULL;
}

static void
choose_entries(struct policy *policy)
{
	static const struct layer none;
	const struct layer *region = policy->layers[LEVEL_REGION];
	const struct layer *global = policy->layers[LEVEL_GLOBAL];

	region = region != NULL ? region : &none;
	global = global != NULL ? global : &none;
	policy->scaling = choose_entry(policy, region->has_scaling, global->has_scaling);
	policy->circuit = choose_entry(policy, region->has_circuit, global->has_circuit);
	policy->request = choose_entry(policy, region->has_request, global->has_request);
}

/* Builds once what every decision under this policy records. */
static void
record_layers(struct policy *policy)
{
	struct arena *arena = policy->arena;
	struct value *layers = arena_array(arena, SCOPE_LEVELS, sizeof(*layers));
	struct value *activations = arena_array(arena, SCOPE_LEVELS, sizeof(*activations));
	size_t n = 0;

	for (int level = LEVEL_GLOBAL; level >= 0; level--) {
		const struct policy_layer *layer = policy_layer(policy, (enum scope_level)level);

		if (layer == NULL || layer->name[0] == '\0')
			continue;
		activations[n] = wire_u64(arena, layer->activation);
		layers[n] = ROW_WRITE(arena, layer, .scope = value_string_c(layer->name),
		    .version = wire_u64(arena, layer->version), .activation = activations[n],
		    .sha256 = value_string_c(layer->sha256),
		    .documents = row_text(str_from_c(layer->documents)));
		n++;
	}
	policy->recorded_layers = n == 0 ? VALUE_UNDEF : value_array(layers, n);
	policy->activations = n <= 1 ? VALUE_UNDEF : value_array(activations, n);
	policy->summary = str_from_c(layers_summary(arena, policy->recorded_layers));
}

struct policy *
policy_combine(struct arena *arena, struct layer *const layers[SCOPE_LEVELS])
{
	static const struct rule_set no_rules;
	struct policy *policy = arena_zalloc(arena, sizeof(*policy));

	policy->arena = policy->rule_set.arena = arena;
	for (int level = LEVEL_GLOBAL; level >= 0; level--) {
		struct layer *layer = policy->layers[level] = layers[level];

		if (layer != NULL)
			rule_set_add_layer(&policy->rule_set,
			    layer->info.error == NULL ? &layer->rule_set : &no_rules, &layer->info);
	}
	choose_entries(policy);
	policy->has_settings = (policy->circuit != NULL && policy->circuit->has_settings) ||
	    (policy->rule_set.kinds & RULE_BIT(RULE_SETTINGS)) != 0;
	record_layers(policy);
	return policy;
}

enum err
policy_new(const struct bundle *bundle, struct policy **ret, struct rego_errors *errors,
    struct diag *diag)
{
	struct layer *layers[SCOPE_LEVELS] = { [LEVEL_REGION] = layer_new(NULL) };
	enum err e = layer_compile(layers[LEVEL_REGION], bundle, VALUE_UNDEF, errors, diag);

	if (e == OK)
		*ret = policy_combine(arena_new(), layers);
	else
		layer_unref(layers[LEVEL_REGION]);
	return e;
}

struct policy *
policy_compose(const struct policy *const parts[SCOPE_LEVELS])
{
	struct layer *layers[SCOPE_LEVELS];

	for (int level = 0; level < SCOPE_LEVELS; level++) {
		layers[level] = parts[level] == NULL ? NULL : parts[level]->layers[level];
		if (layers[level] != NULL)
			atomic_fetch_add(&layers[level]->refs, 1);
	}
	return policy_combine(arena_new(), layers);
}

struct policy *
policy_ref(const struct policy *policy)
{
	struct policy *shared = (struct policy *)(uintptr_t)policy;

	if (shared != NULL)
		atomic_fetch_add(&shared->extra_refs, 1);
	return shared;
}

void
policy_free(struct policy *policy)
{
	if (policy == NULL || atomic_fetch_sub(&policy->extra_refs, 1) != 0)
		return;
	for (int level = 0; level < SCOPE_LEVELS; level++)
		layer_unref(policy->layers[level]);
	arena_free(policy->arena);
}

/* Queries */

static const struct policy_layer *
info_of(const struct layer *layer)
{
	return layer == NULL ? NULL : &layer->info;
}

const struct policy_layer *
policy_layer(const struct policy *policy, enum scope_level level)
{
	return policy == NULL ? NULL : info_of(policy->layers[level]);
}

const struct policy_layer *
policy_scaling_layer(const struct policy *policy)
{
	return policy == NULL ? NULL : info_of(policy->scaling);
}

const struct policy_layer *
policy_circuit_layer(const struct policy *policy)
{
	return policy == NULL ? NULL : info_of(policy->circuit);
}

const struct policy_layer *
policy_request_layer(const struct policy *policy)
{
	return policy == NULL ? NULL : info_of(policy->request);
}

bool
policy_has_same_layers(const struct policy *a, const struct policy *b)
{
	for (int level = 0; level < SCOPE_LEVELS; level++)
		if (policy_layer(a, (enum scope_level)level) !=
		    policy_layer(b, (enum scope_level)level))
			return false;
	return true;
}

struct value
policy_recorded_layers(const struct policy *policy)
{
	return policy == NULL ? VALUE_UNDEF : policy->recorded_layers;
}

struct policy_active
policy_as_active(const struct policy *policy)
{
	struct policy_active active = { .policy = policy };

	for (int level = LEVEL_GLOBAL; level >= 0; level--) {
		const struct policy_layer *layer = policy_layer(policy, (enum scope_level)level);

		if (layer == NULL)
			continue;
		active.version = layer->version;
		active.activation = MAX(active.activation, layer->activation);
	}
	return active;
}

const struct rule_set *
policy_rule_set(const struct policy *policy)
{
	static const struct rule_set empty;

	return policy == NULL ? &empty : &policy->rule_set;
}

bool
policy_lacks_circuit_entry(const struct policy *policy)
{
	const struct policy_layer *layer = policy_circuit_layer(policy);

	return layer != NULL && layer->error != NULL;
}

bool
policy_has_circuits(const struct policy *policy)
{
	return policy_has_verdict(policy) ||
	    (policy->circuit != NULL && policy->circuit->rules.has_exceptions) ||
	    (policy->rule_set.kinds & (RULE_BIT(RULE_TRIP) | RULE_BIT(RULE_EXEMPT))) != 0;
}

bool
policy_has_verdict(const struct policy *policy)
{
	const struct layer *layer = policy == NULL ? NULL : policy->circuit;

	return layer != NULL &&
	    (layer->rules.has_open || layer->rules.has_admit || layer->rules.allow_decides);
}
