/* Compiles Rego files into a policy for a test. A comment puts a file into another layer:
 *
 *   package rules.sale # scope eu/shop
 */
#pragma once

#include "decision/policy/policy_cache.h"
#include "unit/harness.h"

#define SCOPE_COMMENT "# scope "

/* A catalog with its blobs, as a cluster has them. Initialize it with test_store_init(). */
struct test_store {
	struct arena *arena;
	struct catalog catalog;
	struct blob_set blobs;
	uint64_t revision;
};

static inline void
test_store_init(struct test_store *store, struct arena *arena)
{
	*store = (struct test_store){ .arena = arena, .blobs.arena = arena };
}

/* Returns the digest of the blob. */
static inline struct str
test_store_add_blob(struct test_store *store, struct str bytes)
{
	char *digest = arena_alloc(store->arena, SHA256_HEX_SIZE);

	sha256_hex(bytes.p, bytes.len, digest);
	blob_set_add(&store->blobs, str_from_c(digest), bytes);
	return str_from_c(digest);
}

static inline void
test_store_push(struct test_store *store, struct scope scope, const struct rego_source *files,
    size_t n)
{
	struct buf archive = { 0 };

	assert_int_equal(bundle_pack_files(files, n, &archive, NULL), OK);
	store->revision++;
	catalog_set_bundle(store->arena, &store->catalog,
	    (struct catalog_bundle){ scope, 1, store->revision,
		test_store_add_blob(store, buf_move(store->arena, &archive)) });
}

/* Returns the policy of the region eu, whose bundle does not compile. The caller frees it. */
static inline struct policy *
policy_that_fails_to_load(struct arena *arena)
{
	const struct rego_source file = { "a.rego", STR("package a\nx := unknown(1)"), REGO_V1 };
	struct policy_cache *cache = policy_cache_new();
	struct test_store store;
	struct policy *policy;

	test_store_init(&store, arena);
	test_store_push(&store, REGION_SCOPE(STR("eu")), &file, 1);
	policy = policy_cache_get(cache, &store.catalog, REGION_SCOPE(STR("eu")),
	    blob_set_reader(&store.blobs));
	blob_set_fini(&store.blobs);
	policy_cache_free(cache);
	return policy;
}

/* Returns the scope that a file's comment names, or `fallback`. */
static inline struct scope
scope_of_file(struct str text, struct scope fallback)
{
	ptrdiff_t at = str_find(text, STR(SCOPE_COMMENT), 0);
	const char *name = text.p + at + strlen(SCOPE_COMMENT);

	return at < 0 ? fallback : scope_parse(str_from(name, strcspn(name, "\n")));
}

static inline bool
files_have_scopes(const struct rego_source *files, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (str_find(files[i].text, STR(SCOPE_COMMENT), 0) >= 0)
			return true;
	return false;
}

/* Returns the policy for the objects of a namespace, or NULL if no file applies to them. A file
 * without the comment belongs to their region. The caller frees the policy. */
static inline struct policy *
policy_of_layers(struct arena *arena, const char *namespace, const struct rego_source *files,
    size_t n)
{
	struct scope scope = scope_parse(str_from_c(namespace));
	struct scope region = scope_outer(scope, LEVEL_REGION);
	struct policy_cache *cache = policy_cache_new();
	struct test_store store;
	struct policy *policy;

	test_store_init(&store, arena);
	for (size_t i = 0; i < n; i++) {
		struct scope own = scope_of_file(files[i].text, region);
		VEC(struct rego_source) bundle = { 0 };

		if (catalog_find_bundle(&store.catalog, own) != NULL)
			continue;
		for (size_t k = i; k < n; k++)
			if (scope_eq(scope_of_file(files[k].text, region), own))
				avec_push(arena, &bundle, files[k]);
		test_store_push(&store, own, bundle.items, bundle.n);
	}
	policy = policy_cache_get(cache, &store.catalog, scope, blob_set_reader(&store.blobs));
	blob_set_fini(&store.blobs);
	policy_cache_free(cache);
	for (int level = 0; level < SCOPE_LEVELS; level++) {
		const struct policy_layer *layer = policy_layer(policy, (enum scope_level)level);

		if (layer != NULL && layer->error != NULL)
			fail_msg("%s", layer->error);
	}
	return policy;
}

/* Works like policy_of_layers(), for files that are named 0.rego, 1.rego and so on. If none has the
 * comment, they are one bundle outside a cluster. */
static inline struct policy *
policy_of_files(struct arena *arena, const char *namespace, const char *const *texts, size_t n)
{
	struct rego_source *sources = arena_array(arena, n, sizeof(*sources));
	const struct bundle bundle = { .sources = sources,
		.n_sources = n,
		.n_policies = n,
		.data = value_object_from(NULL, 0),
		.scaling = "data.scaling",
		.circuit = "data.circuit_breaker" };
	struct rego_errors errors = { .arena = arena };
	struct policy *policy = NULL;
	struct buf text = { 0 };

	for (size_t i = 0; i < n; i++)
		sources[i] = (struct rego_source){ .file = arena_printf(arena, "%zu.rego", i),
			.text = str_from_c(texts[i]),
			.version = REGO_V1 };
	if (files_have_scopes(sources, n))
		return policy_of_layers(arena, namespace, sources, n);
	if (policy_new(&bundle, &policy, &errors, NULL) != OK) {
		rego_errors_format(&errors, &text);
		fail_msg("%s", buf_cstr(&text));
	}
	return policy;
}
