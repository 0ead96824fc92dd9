/* Finds out which of two layered bundles a document comes from. */
#include "opa/bundle/parts.h"

static bool
starts_with(struct value path, struct value prefix)
{
	if (prefix.len > path.len)
		return false;
	for (uint32_t i = 0; i < prefix.len; i++)
		if (!value_eq(path.items[i], prefix.items[i]))
			return false;
	return true;
}

/* Returns the keys of a module's package, which follow `data`. */
static struct value
package_path(struct arena *arena, const struct ast_module *module)
{
	const struct ast_list *ref = &module->package->list;
	struct value *keys = arena_array(arena, ref->n, sizeof(*keys));

	for (size_t i = 1; i < ref->n; i++)
		keys[i - 1] = ref->items[i]->scalar;
	return value_array(keys, ref->n - 1);
}

/* Adds the packages in which `policy` has a rule, unless `seen` has their names. */
static void
add_packages(struct opa_layers *layers, struct arena *arena, const struct rego_policy *policy,
    enum opa_origin origin, struct map *seen)
{
	for (size_t i = 0; i < rego_policy_n_rules(policy); i++) {
		struct str name = str_from_c(rego_policy_rule(policy, i).package);
		struct opa_package package = { .origin = origin };

		if (map_has(seen, name))
			continue;
		(void)map_put(seen, name, NULL);
		package.path = package_path(arena, rego_policy_rule_ast(policy, i)->module);
		avec_push(arena, &layers->packages, package);
	}
}

static struct rego_source *
list_sources(struct arena *arena, const struct opa_parts *inner, const struct opa_parts *outer)
{
	struct rego_source *sources = arena_array(arena, inner->n_sources + outer->n_sources,
	    sizeof(*sources));

	for (size_t i = 0; i < inner->n_sources; i++)
		sources[i] = inner->sources[i];
	for (size_t i = 0; i < outer->n_sources; i++) {
		struct rego_source source = outer->sources[i];

		source.file = arena_printf(arena, "%s/%s", outer->bundles[0].name,
		    source.file + (source.file[0] == '/'));
		sources[inner->n_sources + i] = source;
	}
	return sources;
}

struct opa_parts
opa_parts_stack(struct arena *arena, const struct opa_parts *inner, const struct opa_parts *outer)
{
	const struct opa_bundle bundles[] = { inner->bundles[0], outer->bundles[0] };
	struct opa_layers *layers = arena_alloc(arena, sizeof(*layers));
	struct opa_parts parts = *inner;
	struct map seen = { 0 };

	*layers = (struct opa_layers){ .inner = *inner, .outer = *outer };
	add_packages(layers, arena, inner->policy, OPA_INNER, &seen);
	add_packages(layers, arena, outer->policy, OPA_OUTER, &seen);
	map_fini(&seen);
	parts.sources = list_sources(arena, inner, outer);
	parts.n_sources = inner->n_sources + outer->n_sources;
	parts.bundles = arena_memdup(arena, bundles, sizeof(bundles));
	parts.n_bundles = ARRAY_LEN(bundles);
	parts.layers = layers;
	return parts;
}

/* Returns the innermost package that `path` lies in, or NULL. */
static const struct opa_package *
enclosing_package(const struct opa_layers *layers, struct value path)
{
	const struct opa_package *found = NULL;

	for (size_t i = 0; i < layers->packages.n; i++) {
		const struct opa_package *package = &layers->packages.items[i];

		if (starts_with(path, package->path) &&
		    (found == NULL || package->path.len > found->path.len))
			found = package;
	}
	return found;
}

unsigned
opa_layers_rule_origin(const struct opa_layers *layers, struct value path)
{
	const struct opa_package *enclosing = enclosing_package(layers, path);
	unsigned mask = enclosing == NULL ? 0 : enclosing->origin;

	for (size_t i = 0; i < layers->packages.n; i++)
		if (starts_with(layers->packages.items[i].path, path))
			mask |= layers->packages.items[i].origin;
	return mask;
}

/* Returns the mask of the bundles that may supply plain data at or below `path`. */
static unsigned
data_origin(const struct opa_layers *layers, struct value path)
{
	if (path.len == 0)
		return OPA_BOTH;
	if (value_object_get(layers->inner.data, path.items[0]) != NULL)
		return OPA_INNER;
	return value_object_get(layers->outer.data, path.items[0]) != NULL ? OPA_OUTER : 0;
}

enum opa_origin
opa_layers_origin(const struct opa_layers *layers, struct value path)
{
	unsigned mask = opa_layers_rule_origin(layers, path);

	/* The data of one bundle must not replace a rule of the other. */
	if (enclosing_package(layers, path) == NULL)
		mask |= data_origin(layers, path);
	return mask == 0 ? OPA_INNER : (enum opa_origin)mask;
}

static struct value
path_append(struct arena *arena, struct value path, struct value key)
{
	struct value *keys = arena_array(arena, path.len + 1, sizeof(*keys));

	for (uint32_t i = 0; i < path.len; i++)
		keys[i] = path.items[i];
	keys[path.len] = key;
	return value_array(keys, path.len + 1);
}

/* Only a path above a package has both origins, which limits the recursion. */
struct value
opa_layers_merge(const struct opa_layers *layers, struct arena *arena, struct value path,
    struct value inner, struct value outer)
{
	enum opa_origin origin = opa_layers_origin(layers, path);
	const struct value sides[] = { inner, outer };
	VEC(struct value_pair) pairs = { 0 };

	if (origin != OPA_BOTH)
		return origin == OPA_INNER ? inner : outer;
	for (size_t side = 0; side < ARRAY_LEN(sides); side++)
		for (uint32_t i = 0; sides[side].tag == VALUE_OBJECT && i < sides[side].len; i++) {
			struct value_pair pair = { .key = sides[side].pairs[i].key };

			if (side == 1 && value_object_get(inner, pair.key) != NULL)
				continue;
			pair.val = opa_layers_merge(layers, arena,
			    path_append(arena, path, pair.key), value_get(inner, pair.key),
			    value_get(outer, pair.key));
			if (value_defined(pair.val))
				avec_push(arena, &pairs, pair);
		}
	return value_object_from(pairs.items, pairs.n);
}
