/* Compares the rules that a region's bundle and that of "*" offer to the OPA API. */
#include "controller/admission/package_clashes.h"

#include "controller/admission/namespace_bundle.h"
#include "controller/replica/eval_inputs.h"
#include "decision/policy/policy_parts.h"

enum { LISTED_MAX = 5 }; /* Packages, or regions, that a message names. */

struct exported_rule {
	struct value path; /* Its package, followed by its name. */
	const char *package; /* As "envoy.authz". */
	const char *file;
	unsigned row;
	bool is_helper; /* The bundle's rules or entry points use the package. */
};

struct exports { /* All zeros is a bundle without rules. */
	VEC(struct exported_rule) rules;
	struct value data;
	struct value replaceable; /* If this is the bundle of "*". */
};

/* One bundle */

/* A bundle that does not compile answers no request, so it has no exports. */
static struct exports
list_exports(const struct bundle *bundle, struct arena *arena)
{
	struct rego_errors errors = { .arena = arena };
	struct exports exports = { 0 };
	struct rego_policy *rego;
	struct map used;

	if (rego_compile(bundle->sources, bundle->n_policies, &(struct rego_options){ 0 }, &rego,
		&errors) != OK)
		return exports;
	exports.replaceable = value_copy(arena,
	    policy_replaceable_paths(arena, bundle->scaling, bundle->circuit, bundle->request));
	exports.data = value_copy(arena, bundle->data);
	used = bundle_used_packages(bundle, rego, arena);
	for (size_t i = 0; i < rego_policy_n_rules(rego); i++) {
		struct rego_rule_info rule = rego_policy_rule(rego, i);
		const char *name = rule.package + strlen("data");

		if (rego_policy_rule_ast(rego, i)->head.has_args)
			continue;
		avec_push(arena, &exports.rules,
		    ((struct exported_rule){ value_copy(arena, opa_rule_path(arena, rego, i)),
			arena_strdup(arena, name + (name[0] == '.')),
			arena_strdup(arena, rule.file), rule.row,
			map_has(&used, str_from_c(rule.package)) }));
	}
	map_fini(&used);
	rego_policy_unref(rego);
	return exports;
}

static enum err
read_exports(const struct replica *replica, struct str sha256, struct arena *arena,
    struct exports *ret, struct diag *diag)
{
	struct arena *scratch = arena_new();
	struct state_view *view;
	struct bundle bundle;
	enum err e = replica_open_view(replica, &view, diag);

	if (e == OK)
		e = stored_bundle_read(view, VIEW_CLOSE, sha256, scratch, &bundle, diag);
	if (e == OK)
		*ret = list_exports(&bundle, arena);
	arena_free(scratch);
	return e;
}

/* Two bundles */

static bool
is_replaceable(const struct exports *global, struct value path)
{
	for (uint32_t i = 0; i < global->replaceable.len; i++)
		if (opa_path_starts_with(path, global->replaceable.items[i]))
			return true;
	return false;
}

/* Returns the paths that a region must leave to "*". */
static struct opa_rule_index
list_claims(const struct exports *global, bool with_helpers, struct arena *arena)
{
	VEC(struct value) paths = { 0 };

	for (size_t i = 0; i < global->rules.n; i++) {
		const struct exported_rule *rule = &global->rules.items[i];

		if ((with_helpers || !rule->is_helper) && !is_replaceable(global, rule->path))
			avec_push(arena, &paths, rule->path);
	}
	return opa_rule_index_of_paths(arena, paths.items, paths.n);
}

/* A rule can also reach into a package from above, as `authz.allow` in the package `envoy`, and a
 * package can lie within a rule. */
static bool
is_claimed(const struct opa_rule_index *claims, struct value path)
{
	for (size_t len = 1; len <= path.len; len++)
		if (value_set_has(claims->rules, opa_path_prefix(path, len)))
			return true;
	return value_set_has(claims->packages, opa_path_prefix(path, path.len - 1)) ||
	    value_set_has(claims->parents, path);
}

typedef VEC(struct value_pair) clash_list;

/* Data within a package under `system` would pose as a rule that the daemons evaluate, such as
 * system.log.drop. */
static void
add_data_clashes(struct value data, struct value packages, struct arena *arena, clash_list *clashes)
{
	for (uint32_t i = 0; i < packages.len; i++) {
		const struct value path = packages.items[i];
		struct value below = data;
		struct buf name = { 0 };

		for (uint32_t k = 0; k < path.len; k++) {
			below = value_get(below, path.items[k]);
			buf_printf(&name, "%s" STR_FMT, k == 0 ? "" : ".",
			    STR_ARG(value_str(path.items[k])));
		}
		if (value_defined(below) && path.len != 0 &&
		    str_eq_c(value_str(path.items[0]), "system"))
			avec_push(arena, clashes,
			    ((struct value_pair){ value_string(str_copy(arena, buf_str(&name))),
				value_string_c("in a data file") }));
		buf_fini(&name);
	}
}

/* Returns the region's clashing packages, as an object from each name to "FILE:ROW". */
static struct value
find_clashes(const struct exports *regional, const struct exports *global, struct arena *arena)
{
	const struct opa_rule_index all = list_claims(global, true, arena);
	const struct opa_rule_index without_helpers = list_claims(global, false, arena);
	clash_list clashes = { 0 };
	const char *last = "";

	/* For a package with both, the place of a rule replaces this entry. */
	add_data_clashes(regional->data, without_helpers.packages, arena, &clashes);
	for (size_t i = 0; i < regional->rules.n; i++) {
		const struct exported_rule *rule = &regional->rules.items[i];

		if (strcmp(rule->package, last) == 0 ||
		    !is_claimed(rule->is_helper ? &without_helpers : &all, rule->path))
			continue;
		last = rule->package;
		avec_push(arena, &clashes,
		    ((struct value_pair){ value_string_c(rule->package),
			value_string_c(arena_printf(arena, "%s:%u", rule->file, rule->row)) }));
	}
	return value_object_from(clashes.items, clashes.n);
}

/* Returns "a.b (a.rego:3), c (c.rego:5)" without the packages in `known`, or NULL. */
static const char *
describe_clashes(struct value clashes, struct value known, struct arena *arena)
{
	struct buf text = { 0 };
	size_t n = 0;

	for (uint32_t i = 0; i < clashes.len; i++)
		if (!value_defined(value_get(known, clashes.pairs[i].key)) && n++ < LISTED_MAX)
			buf_printf(&text, "%s" STR_FMT " (" STR_FMT ")", n == 1 ? "" : ", ",
			    STR_ARG(value_str(clashes.pairs[i].key)),
			    STR_ARG(value_str(clashes.pairs[i].val)));
	if (n > LISTED_MAX)
		buf_printf(&text, " and %zu more", n - LISTED_MAX);
	return n == 0 ? NULL : buf_move(arena, &text).p;
}

enum err
package_clashes_list(const struct replica *replica, struct str regional, struct str global,
    struct arena *arena, const char **ret, struct diag *diag)
{
	struct arena *scratch = arena_new();
	struct exports inner, outer;
	enum err e = read_exports(replica, regional, scratch, &inner, diag);

	if (e == OK)
		e = read_exports(replica, global, scratch, &outer, diag);
	if (e == OK)
		*ret = describe_clashes(find_clashes(&inner, &outer, scratch), VALUE_UNDEF, arena);
	arena_free(scratch);
	return e;
}

/* Admission */

static enum err
check_region(const struct bundle *bundle, const struct exports *global, struct arena *arena,
    struct diag *diag)
{
	const struct exports regional = list_exports(bundle, arena);
	const char *clashes = describe_clashes(find_clashes(&regional, global, arena), VALUE_UNDEF,
	    arena);

	if (clashes == NULL)
		return OK;
	return err_set(diag, ERR_REFUSED,
	    "the bundle of a region cannot define a package that the bundle of * has: %s; move its "
	    "rules to the bundle of *, or rename it if nothing depends on its name",
	    clashes);
}

/* Appends the clashes that `bundle` has with the regions, and the active bundle of "*" has not. */
static enum err
find_new_clashes(const struct replica *replica, const struct catalog *catalog,
    const struct bundle *bundle, const struct exports *active, struct buf *out, struct diag *diag)
{
	struct arena *arena = arena_new();
	const struct exports next = list_exports(bundle, arena);
	bool can_clash = list_claims(&next, true, arena).rules.len != 0;
	size_t n_regions = 0;
	enum err e = OK;

	for (size_t i = 0; can_clash && e == OK && i < catalog->bundles.n; i++) {
		const struct catalog_bundle *stored = &catalog->bundles.items[i];
		const char *clashes = NULL;
		struct exports regional;
		struct arena *scratch;

		if (scope_level(stored->scope) != LEVEL_REGION || n_regions == LISTED_MAX)
			continue;
		scratch = arena_new();
		e = read_exports(replica, stored->sha256, scratch, &regional, diag);
		if (e == OK)
			clashes = describe_clashes(find_clashes(&regional, &next, scratch),
			    find_clashes(&regional, active, scratch), scratch);
		if (clashes != NULL)
			buf_printf(out, "%sregion " STR_FMT " has %s", n_regions++ == 0 ? "" : "; ",
			    STR_ARG(stored->scope.region), clashes);
		arena_free(scratch);
	}
	arena_free(arena);
	return e;
}

static enum err
read_catalog(const struct replica *replica, struct scope scope, struct arena *arena,
    struct catalog *ret, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = state_catalog(view, scope, arena, ret, diag);
	state_view_close(view);
	return e;
}

enum err
package_clashes_admit(const struct replica *replica, struct scope scope,
    const struct bundle *bundle, struct arena *arena, const char **ret_hold, struct diag *diag)
{
	const struct catalog_bundle *stored = NULL;
	struct exports global = { 0 };
	struct buf clashes = { 0 };
	struct catalog catalog;
	struct arena *scratch;
	enum err e;

	*ret_hold = NULL;
	if (scope_level(scope) == LEVEL_NAMESPACE)
		return OK;
	scratch = arena_new();
	e = read_catalog(replica, scope, scratch, &catalog, diag);
	if (e == OK)
		stored = catalog_find_bundle(&catalog, GLOBAL_SCOPE);
	if (stored != NULL)
		e = read_exports(replica, stored->sha256, scratch, &global, diag);
	if (e == OK && scope_level(scope) == LEVEL_GLOBAL)
		e = find_new_clashes(replica, &catalog, bundle, &global, &clashes, diag);
	else if (e == OK && stored != NULL)
		e = check_region(bundle, &global, scratch, diag);
	if (e == OK && clashes.len != 0)
		*ret_hold = arena_printf(arena,
		    "the bundle would overrule packages that regions define too: %s. Have the "
		    "regions rename them first.",
		    buf_cstr(&clashes));
	buf_fini(&clashes);
	arena_free(scratch);
	return e;
}
