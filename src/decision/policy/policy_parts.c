/* Selects the layers of a policy that authorization and the OPA REST API answer from. */
#include "decision/policy/policy_parts.h"

static const struct opa_bundle *
describe_bundle(struct arena *arena, const char *name, const char *revision)
{
	static const char *const all[] = { "" };
	const struct opa_bundle bundle = { name, revision, all, ARRAY_LEN(all) };

	return arena_memdup(arena, &bundle, sizeof(bundle));
}

static struct opa_parts
layer_parts(struct arena *arena, const struct policy_layer *layer)
{
	return (struct opa_parts){ .sources = layer->sources,
		.n_sources = layer->n_sources,
		.data = layer->data,
		.bundles = describe_bundle(arena, layer->name, layer->revision),
		.n_bundles = 1,
		.policy = layer->rego,
		.precomputed = layer->precomputed };
}

struct opa_parts
policy_opa_parts(struct arena *arena, const struct policy *policy, const char *region)
{
	const struct policy_layer *regional = policy_layer(policy, LEVEL_REGION);
	const struct policy_layer *global = policy_layer(policy, LEVEL_GLOBAL);
	const struct policy_layer *innermost = regional != NULL ? regional : global;
	struct opa_parts inner, outer;

	/* A region's bundle that cannot be loaded might replace any package of "*". */
	if (innermost == NULL || innermost->error != NULL)
		return (struct opa_parts){ .data = VALUE_UNDEF,
			.bundles = describe_bundle(arena, region, ""),
			.n_bundles = 1,
			.awaiting_bundle = true };
	inner = layer_parts(arena, innermost);
	if (global == NULL || global == innermost)
		return inner;
	if (global->error != NULL) {
		inner.awaiting_bundle = true;
		return inner;
	}
	outer = layer_parts(arena, global);
	return opa_parts_stack(arena, &inner, &outer);
}

const struct opa_parts *
policy_parts_for_rule(const struct opa_parts *parts, struct value path)
{
	if (parts->awaiting_bundle)
		return NULL;
	if (parts->layers == NULL)
		return parts;
	return opa_layers_origin(parts->layers, path) == OPA_OUTER ? &parts->layers->outer :
								     &parts->layers->inner;
}
