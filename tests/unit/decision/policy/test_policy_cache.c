/* Tests which bundles and documents make up the policy of an object, and what policies share. */
#include "api/wire/wire.h"
#include "policy_fixture.h"

#define SCOPE(text) scope_parse(str_from_c(text))
/* A rule whose reason is all that its bundle reads below data.external. */
#define SHOW_DOCUMENTS "package rules.a\nwarn contains json.marshal(data.external)"

struct cluster {
	struct test_store store;
	struct policy_cache *cache;
};

static struct cluster
cluster_new(void)
{
	struct cluster c = { .cache = policy_cache_new() };

	test_store_init(&c.store, arena_new());
	return c;
}

static void
cluster_fini(struct cluster *c)
{
	policy_cache_free(c->cache);
	blob_set_fini(&c->store.blobs);
	arena_free(c->store.arena);
}

static void
push(struct cluster *c, const char *scope, const char *text)
{
	test_store_push(&c->store, SCOPE(scope),
	    &(struct rego_source){ "a.rego", str_from_c(text), REGO_V1 }, 1);
}

static void
put(struct cluster *c, const char *scope, const char *path, const char *json)
{
	catalog_set_document(c->store.arena, &c->store.catalog,
	    (struct catalog_document){
		SCOPE(scope), str_from_c(path), test_store_add_blob(&c->store, str_from_c(json)) });
}

static struct policy *
get(struct cluster *c, const char *scope)
{
	return policy_cache_get(c->cache, &c->store.catalog, SCOPE(scope),
	    blob_set_reader(&c->store.blobs));
}

/* Returns one line for each match and each failure, and frees the policy. */
static const char *
evaluate(struct cluster *c, struct policy *policy)
{
	struct arena *arena = c->store.arena;
	const struct rule_request request = { .object = RULE_FOR_TARGETS,
		.kinds = ~0u,
		.eval.input = value_object_from(NULL, 0),
		.scratch = arena_new() };
	struct rule_results results = { 0 };
	struct buf text = { 0 };

	rules_evaluate(policy_rule_set(policy), &request, arena, &results);
	for (size_t i = 0; i < results.matches.n; i++)
		buf_printf(&text, "%s\n", rule_match_text(arena, &results.matches.items[i]));
	for (size_t i = 0; i < results.failures.n; i++)
		buf_printf(&text, ORIGIN_FMT " fails\n",
		    ORIGIN_ARG(results.failures.items[i].origin));
	arena_free(request.scratch);
	policy_free(policy);
	return buf_move(arena, &text).p;
}

TEST(object_gets_the_bundles_of_its_three_scopes)
{
	static const char *const scopes[] = { "eu/shop", "eu/blog", "us/shop", "eu", "us", "*" };
	struct cluster c = cluster_new();

	assert_null(get(&c, "eu/shop"));
	for (size_t i = 0; i < ARRAY_LEN(scopes); i++)
		push(&c, scopes[i],
		    arena_printf(c.store.arena, "package rules.a\nn := %zu\nat_least.x := n", i));
	assert_string_equal(evaluate(&c, get(&c, "eu/shop/deployment/web")),
	    "x (*: a.rego:3)\nx (eu: a.rego:3)\nx (eu/shop: a.rego:3)\n");
	assert_string_equal(evaluate(&c, get(&c, "us/blog")),
	    "x (*: a.rego:3)\nx (us: a.rego:3)\n");
	assert_string_equal(evaluate(&c, get(&c, "asia/shop")), "x (*: a.rego:3)\n");
	cluster_fini(&c);
}

TEST(failed_package_leaves_its_namesake_in_another_layer)
{
	struct cluster c = cluster_new();

	push(&c, "*", "package rules.a\nat_most.x := 10");
	push(&c, "eu/shop", "package rules.a\nat_most.x := \"ten\"");
	assert_string_equal(evaluate(&c, get(&c, "eu/shop")),
	    "x (*: a.rego:2)\neu/shop: a.rego:2 fails\n");
	cluster_fini(&c);
}

TEST(bundle_never_reads_inward_and_a_team_only_what_is_shared)
{
	struct cluster c = cluster_new();

	push(&c, "*", SHOW_DOCUMENTS);
	push(&c, "eu", SHOW_DOCUMENTS);
	push(&c, "eu/shop", SHOW_DOCUMENTS);
	put(&c, "*", "max", "10");
	put(&c, "*", "shared/a", "{\"x\": 1, \"y\": 1}");
	put(&c, "*", "sharedb", "1");
	put(&c, "eu", "max", "99");
	put(&c, "eu/shop", "shared/a/x", "3");
	put(&c, "eu/blog", "shared/a", "4");
	put(&c, "us", "shared/a", "5");
	assert_string_equal(evaluate(&c, get(&c, "eu/shop")),
	    "{\"max\":10,\"shared\":{\"a\":{\"x\":1,\"y\":1}},\"sharedb\":1} (*: a.rego:2)\n"
	    "{\"max\":99,\"shared\":{\"a\":{\"x\":1,\"y\":1}},\"sharedb\":1} (eu: a.rego:2)\n"
	    "{\"shared\":{\"a\":{\"x\":3,\"y\":1}}} (eu/shop: a.rego:2)\n");
	cluster_fini(&c);
}

TEST(entry_point_comes_from_the_region_or_else_from_the_company)
{
	struct cluster c = cluster_new();
	struct policy *policy;

	push(&c, "*", "package scaling\ndesired_replicas := 1");
	push(&c, "eu", "package circuit_breaker\nopen := true");
	push(&c, "us", "package scaling\ndesired_replicas := 2");
	push(&c, "eu/shop", "package scaling\ndesired_replicas := 3");
	policy = get(&c, "eu/shop");
	assert_string_equal(policy_scaling_layer(policy)->name, "*");
	assert_string_equal(policy_circuit_layer(policy)->name, "eu");
	policy_free(policy);
	policy = get(&c, "us/shop");
	assert_string_equal(policy_scaling_layer(policy)->name, "us");
	assert_null(policy_circuit_layer(policy));
	policy_free(policy);
	push(&c, "us", "package scaling.helpers\ndesired_replicas := 2");
	policy = get(&c, "us/shop");
	assert_string_equal(policy_scaling_layer(policy)->name, "*");
	policy_free(policy);
	cluster_fini(&c);
}

TEST(bundle_that_cannot_be_loaded_leaves_the_other_layers)
{
	struct cluster c = cluster_new();
	struct policy *policy;

	push(&c, "*", "package rules.a\nat_most.x := 10");
	push(&c, "eu", "package rules.a\nat_most.x := unknown(1)");
	push(&c, "eu/shop", "package rules.a\nat_least.y := 3");
	policy = get(&c, "eu/shop");
	assert_non_null(strstr(policy_scaling_layer(policy)->error, "unknown"));
	assert_string_equal(evaluate(&c, policy),
	    "x (*: a.rego:2)\ny (eu/shop: a.rego:2)\neu: version 1 fails\n");
	cluster_fini(&c);
}

static struct value
shared_table(const struct policy *policy, enum scope_level level)
{
	return wire_get(wire_get(wire_get(policy_layer(policy, level)->data, "external"), "shared"),
	    "table");
}

TEST(policies_share_their_layers_and_documents)
{
	struct cluster c = cluster_new();
	struct policy *shop, *blog, *later;

	push(&c, "eu", SHOW_DOCUMENTS);
	push(&c, "eu/shop", SHOW_DOCUMENTS);
	push(&c, "eu/blog", SHOW_DOCUMENTS);
	put(&c, "*", "shared/table", "[1, 2]");
	put(&c, "eu/blog", "own", "1");
	shop = get(&c, "eu/shop");
	blog = get(&c, "eu/blog");
	assert_ptr_equal(policy_layer(shop, LEVEL_REGION), policy_layer(blog, LEVEL_REGION));
	assert_ptr_equal(shared_table(shop, LEVEL_NAMESPACE).items,
	    shared_table(blog, LEVEL_NAMESPACE).items);
	assert_ptr_equal(shared_table(shop, LEVEL_NAMESPACE).items,
	    shared_table(shop, LEVEL_REGION).items);

	/* Only the layers that can read a new document are compiled again. */
	put(&c, "eu", "freeze", "true");
	policy_cache_sweep(c.cache);
	later = get(&c, "eu/shop");
	assert_ptr_equal(policy_layer(later, LEVEL_NAMESPACE), policy_layer(shop, LEVEL_NAMESPACE));
	assert_ptr_not_equal(policy_layer(later, LEVEL_REGION), policy_layer(shop, LEVEL_REGION));
	assert_ptr_equal(shared_table(later, LEVEL_REGION).items,
	    shared_table(shop, LEVEL_REGION).items);
	policy_free(shop);
	policy_free(blog);
	policy_free(later);
	cluster_fini(&c);
}

TEST(recorded_layers_give_the_same_policy_after_all_has_changed)
{
	struct cluster c = cluster_new();
	struct arena *arena = c.store.arena;
	struct policy *policy;
	struct value recorded;
	const char *results;

	push(&c, "*", SHOW_DOCUMENTS);
	push(&c, "eu/shop", SHOW_DOCUMENTS);
	put(&c, "*", "shared/a", "1");
	put(&c, "eu/shop", "b", "2");
	policy = get(&c, "eu/shop");
	recorded = value_copy(arena, policy_recorded_layers(policy));
	assert_string_equal(layers_summary(arena, recorded), "* v1, eu/shop v1");
	results = evaluate(&c, policy);
	policy_cache_sweep(c.cache);

	/* A reader that has failed is asked again. */
	assert_string_equal(evaluate(&c,
				policy_cache_get_recorded(c.cache, recorded,
				    blob_set_reader(&c.store.blobs))),
	    "*: version 1 fails\neu/shop: version 1 fails\n");
	test_store_add_blob(&c.store, catalog_document_list(arena, &c.store.catalog, SCOPE("*")));
	test_store_add_blob(&c.store,
	    catalog_document_list(arena, &c.store.catalog, SCOPE("eu/shop")));
	put(&c, "*", "shared/a", "3");
	push(&c, "eu/shop", "package rules.b\nat_least.x := 1");
	assert_string_equal(evaluate(&c,
				policy_cache_get_recorded(c.cache, recorded,
				    blob_set_reader(&c.store.blobs))),
	    results);
	cluster_fini(&c);
}
