/* Checks the size and the packages of a namespace's bundle. */
#include "controller/admission/namespace_bundle.h"

#include "opa/bundle/folder.h"
#include "rego/syntax/visit.h"
#include "storage/state/state.h"

enum err
namespace_bundle_check_archive(struct str archive, struct diag *diag)
{
	struct diag cause = { 0 };
	enum err e;

	if (archive.len > STATE_NAMESPACE_BUNDLE_MAX)
		return err_set(diag, ERR_LIMIT,
		    "the archive has %zu bytes, but that of a namespace may have at most %d: store "
		    "large data with `regent data put`",
		    archive.len, STATE_NAMESPACE_BUNDLE_MAX);
	e = bundle_check_size(archive, NAMESPACE_FILES_MAX, NAMESPACE_UNPACKED_MAX, &cause);
	if (e == ERR_LIMIT)
		return err_set(diag, e,
		    "%s, which is the limit for a namespace: remove files, or store large data "
		    "with `regent data put`",
		    cause.text);
	if (e != OK && diag != NULL)
		*diag = cause;
	return e;
}

enum err
namespace_bundle_check_sources(const struct bundle *bundle, struct diag *diag)
{
	static const char *const entry_points[] = { "metadata", "regent", NULL };
	struct value entries = value_path_c(bundle->manifest, entry_points);
	size_t bytes = 0;

	if (entries.tag == VALUE_OBJECT && entries.len != 0)
		return err_set(diag, ERR_REFUSED,
		    ".manifest: the bundle of a namespace cannot have entry points: remove "
		    "metadata.regent, and write rules in a package rules.NAME");
	for (size_t i = 0; i < bundle->n_policies; i++)
		bytes += bundle->sources[i].text.len;
	if (bytes > NAMESPACE_POLICY_BYTES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "the bundle has %zu bytes of Rego besides its tests, but that of a namespace "
		    "may have at most %d: move tables to a data.json",
		    bytes, NAMESPACE_POLICY_BYTES_MAX);
	return OK;
}

/* Packages */

/* Returns true if `package` is `prefix`, or lies below it. */
static bool
is_within(const char *package, const char *prefix)
{
	size_t len = strlen(prefix);

	return strncmp(package, prefix, len) == 0 &&
	    (package[len] == '\0' || package[len] == '.' || package[len] == '[');
}

/* Returns true for a package that Regent itself evaluates. The static check refuses `teams` with
 * a better message than that for an unused package. */
static bool
is_root(const struct bundle *bundle, const char *package)
{
	return is_within(package, "data.rules") || is_within(package, "data.regent.rollout") ||
	    is_within(package, "data.teams") || is_within(package, bundle->scaling) ||
	    is_within(package, bundle->circuit) || is_within(package, bundle->request);
}

struct package_search {
	struct map owners; /* From the address of a definition's body to its package. */
	struct map used; /* The names of the packages that are in use. */
};

static void
mark_used(struct package_search *search, const char *package)
{
	(void)map_put(&search->used, str_from_c(package), search);
}

static bool
visit_body(struct ast_visitor *visitor, struct ast_body *body)
{
	struct package_search *search = visitor->ctx;
	const char *package = map_get(&search->owners, str_from((const char *)&body, sizeof(body)));

	if (package != NULL)
		mark_used(search, package);
	return false;
}

struct map
bundle_used_packages(const struct bundle *bundle, const struct rego_policy *rego,
    struct arena *arena)
{
	struct package_search search = { 0 };
	struct ast_visitor visitor = { .body = visit_body, .ctx = &search, .no_constants = true };
	size_t n = rego_policy_n_rules(rego), n_before;
	bool *walked = arena_zalloc(arena, n * sizeof(*walked));

	for (size_t i = 0; i < n; i++) {
		const struct ast_body *body = &rego_policy_rule_ast(rego, i)->body;
		char *package = arena_strdup(arena, rego_policy_rule(rego, i).package);

		(void)map_put(&search.owners,
		    str_from(arena_memdup(arena, &body, sizeof(body)), sizeof(body)), package);
		if (is_root(bundle, package))
			mark_used(&search, package);
	}
	do {
		n_before = search.used.n;
		for (size_t i = 0; i < n; i++) {
			if (walked[i] ||
			    !map_has(&search.used, str_from_c(rego_policy_rule(rego, i).package)))
				continue;
			walked[i] = true;
			rego_policy_walk_dependencies(rego, i, &visitor);
		}
	} while (search.used.n != n_before);
	map_fini(&search.owners);
	return search.used;
}

/* No query can ask for a function, so the unused functions of a library mislead nobody. */
static enum err
check_unused_packages(const struct bundle *bundle, const struct rego_policy *rego,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	struct map used = bundle_used_packages(bundle, rego, arena);
	enum err e = OK;

	for (size_t i = 0; e == OK && i < rego_policy_n_rules(rego); i++) {
		struct rego_rule_info rule = rego_policy_rule(rego, i);

		if (map_has(&used, str_from_c(rule.package)) ||
		    rego_policy_rule_ast(rego, i)->head.has_args ||
		    strcmp(rule.file, REGO_DEFAULT_POLICY_FILE) == 0)
			continue;
		e = err_set(diag, ERR_REFUSED,
		    "%s:%u: no rule uses the package %s, and authorization and the OPA API never "
		    "use the bundle of a namespace: rename it to rules.NAME, or move it to the "
		    "region's bundle; a file that only tests need must end in _test.rego",
		    rule.file, rule.row, rule.package + strlen("data."));
	}
	map_fini(&used);
	arena_free(arena);
	return e;
}

enum err
namespace_bundle_check_packages(const struct bundle *bundle, const struct rego_policy *rego,
    struct diag *diag)
{
	size_t n_own = 0;

	for (size_t i = 0; i < rego_policy_n_rules(rego); i++) {
		struct rego_rule_info rule = rego_policy_rule(rego, i);

		n_own += strcmp(rule.file, REGO_DEFAULT_POLICY_FILE) != 0;
		if (is_within(rule.path, bundle->scaling) || is_within(rule.path, bundle->circuit))
			return err_set(diag, ERR_REFUSED,
			    "%s:%u: the bundle of a namespace cannot define %s, which comes from "
			    "the region or from *: write rules in a package rules.NAME",
			    rule.file, rule.row, rule.package + strlen("data."));
	}
	if (n_own > NAMESPACE_DEFINITIONS_MAX)
		return err_set(diag, ERR_LIMIT,
		    "the bundle has %zu rules and functions besides its tests, but that of a "
		    "namespace may have at most %d: let one rule read a table in a data.json",
		    n_own, NAMESPACE_DEFINITIONS_MAX);
	return check_unused_packages(bundle, rego, diag);
}

/* Documents */

struct document_search {
	struct value external;
	struct arena *arena;
	const char *path; /* The first missing document, or NULL. */
};

/* Returns the part `i` of a reference if it is a constant name, or else an empty string. */
static struct str
reference_part(const struct ast_list *ref, size_t i)
{
	const struct ast_term *part = i < ref->n ? ref->items[i] : NULL;

	if (part != NULL && i == 0 && part->kind == TERM_VAR)
		return part->var;
	if (part != NULL && part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING)
		return value_str(part->scalar);
	return STR("");
}

/* Only the first name counts, or the first two below SHARED_DOCUMENTS. Later ones may be optional
 * fields of a document. */
static bool
visit_reference(struct ast_visitor *visitor, struct ast_term *term)
{
	struct document_search *search = visitor->ctx;
	struct str first, second;
	struct value document;

	if (search->path != NULL || term->kind != TERM_REF ||
	    !str_eq_c(reference_part(&term->list, 0), "data") ||
	    !str_eq_c(reference_part(&term->list, 1), "external"))
		return false;
	first = reference_part(&term->list, 2);
	second = str_eq_c(first, SHARED_DOCUMENTS) ? reference_part(&term->list, 3) : STR("");
	document = value_get(search->external, value_string(first));
	if (second.len != 0)
		document = value_get(document, value_string(second));
	if (first.len != 0 && !value_defined(document))
		search->path = arena_printf(search->arena, STR_FMT "%s" STR_FMT, STR_ARG(first),
		    second.len == 0 ? "" : ".", STR_ARG(second));
	return false;
}

const char *
namespace_bundle_missing_document(const struct rego_policy *rego, struct value external,
    struct arena *arena)
{
	struct document_search search = { .external = external, .arena = arena };
	struct ast_visitor visitor = { .term = visit_reference, .ctx = &search };

	for (size_t i = 0; i < rego_policy_n_rules(rego); i++) {
		struct rego_rule_info rule = rego_policy_rule(rego, i);

		for (const struct ast_rule *branch = rego_policy_rule_ast(rego, i); branch != NULL;
		    branch = branch->else_rule)
			ast_walk_rule(&visitor, (struct ast_rule *)(uintptr_t)branch);
		if (search.path != NULL)
			return arena_printf(arena,
			    "%s:%u reads data.external.%s, which is undefined so far: a namespace "
			    "reads its own documents, and those of its region and of * only under "
			    "%s/",
			    rule.file, rule.row, search.path, SHARED_DOCUMENTS);
	}
	return NULL;
}
