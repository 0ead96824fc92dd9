/* Parses and validates a bundle's .manifest: revision, roots, Rego versions,
 * and Regent's entry points:
 *
 *   "metadata": {"regent": {"scaling": "scaling",
 *                           "circuit": "circuit_breaker",
 *                           "request": "circuit_breaker"}}
 *
 * Unknown top-level keys are preserved and ignored. */
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/typo_suggest.h"
#include "opa/bundle/files.h"
#include "opa/bundle/roots.h"

#define MANIFEST ".manifest"

static enum err
refuse(struct diag *diag, const char *message, const char *detail)
{
	return err_at(diag, ERR_REFUSED, MANIFEST, 0, 0, "%s%s%s", message,
	    detail[0] == '\0' ? "" : ": ", detail);
}

static const char *
copy_string(struct arena *arena, struct value v)
{
	return arena_strndup(arena, v.text, v.len);
}

/* -- Roots -- */

bool
bundle_covers(const struct bundle *bundle, const char *path)
{
	for (size_t i = 0; i < bundle->n_roots; i++)
		if (roots_is_below(path, bundle->roots[i]))
			return true;
	return false;
}

bool
bundle_covers_package(const struct bundle *bundle, const char *package)
{
	struct buf path = { 0 };
	struct arena *arena;
	bool covers;

	if (bundle_covers(bundle, ""))
		return true; /* The root is all of data. */
	arena = arena_new();
	package += strlen("data");
	while (*package != '\0') {
		size_t len;
		struct value name;

		if (path.len > 0)
			buf_add_byte(&path, '/');
		if (*package == '.') {
			len = 1 + strcspn(package + 1, ".[");
			buf_add(&path, package + 1, len - 1);
		} else { /* A component of the form ["a string"]. */
			len = 2;
			while (package[len] != '"')
				len += 1 + (package[len] == '\\');
			len += 2;
			if (value_from_json(arena, str_from(package + 1, len - 2),
				&json_limits_default, &name, NULL) == OK)
				buf_add_str(&path, value_str(name));
		}
		package += len;
	}
	covers = bundle_covers(bundle, buf_cstr(&path));
	buf_fini(&path);
	arena_free(arena);
	return covers;
}

bool
bundle_find_unowned_rule(const struct bundle *bundle, const struct rego_policy *policy,
    struct rego_rule_info *ret)
{
	size_t n = rego_policy_n_rules(policy);

	for (size_t i = 0; i < n; i++) {
		struct rego_rule_info rule = rego_policy_rule(policy, i);

		if (bundle_covers_package(bundle, rule.package) ||
		    (strcmp(rule.file, REGO_DEFAULT_POLICY_FILE) == 0 &&
			strcmp(rule.package, "data." REGO_DEFAULT_POLICY_PACKAGE) == 0))
			continue;
		*ret = rule;
		return true;
	}
	return false;
}

const char *
bundle_overlaps(const struct bundle *bundle, const char *path)
{
	for (size_t i = 0; i < bundle->n_roots; i++)
		if (roots_is_below(bundle->roots[i], path) ||
		    roots_is_below(path, bundle->roots[i]))
			return bundle->roots[i];
	return NULL;
}

static const char *
trim_slashes(struct arena *arena, struct value v)
{
	struct str s = value_str(v);

	while (s.len > 0 && s.p[0] == '/') {
		s.p++;
		s.len--;
	}
	while (s.len > 0 && s.p[s.len - 1] == '/')
		s.len--;
	return arena_strndup(arena, s.p, s.len);
}

[[nodiscard]] static enum err
read_roots(struct arena *arena, struct bundle *bundle, struct diag *diag)
{
	static const char *const all[] = { "" };
	const struct value *roots = value_object_get_c(bundle->manifest, "roots");
	const char **list;

	bundle->roots = all;
	bundle->n_roots = ARRAY_LEN(all);
	if (roots == NULL || roots->tag == VALUE_NULL)
		return OK;
	if (roots->tag != VALUE_ARRAY)
		return refuse(diag, "roots must be an array of strings", "");
	if (roots->len > BUNDLE_ROOTS_MAX)
		return refuse(diag, "the manifest has too many roots", "");
	list = arena_array(arena, roots->len + 1, sizeof(*list));
	for (uint32_t i = 0; i < roots->len; i++) {
		if (roots->items[i].tag != VALUE_STRING ||
		    memchr(roots->items[i].text, '\0', roots->items[i].len))
			return refuse(diag, "roots must be an array of strings", "");
		list[i] = trim_slashes(arena, roots->items[i]);
		for (uint32_t k = 0; k < i; k++)
			if (roots_is_below(list[i], list[k]) || roots_is_below(list[k], list[i]))
				return refuse(diag, "roots overlap",
				    arena_printf(arena, "\"%s\" and \"%s\"", list[k], list[i]));
	}
	bundle->roots = list;
	bundle->n_roots = roots->len;
	return OK;
}

/* -- Rego versions -- */

static bool
is_version(struct value v)
{
	int64_t i;

	return value_to_int64(v, &i) && i >= 0 && i <= 2;
}

[[nodiscard]] static enum err
check_versions(const struct bundle *bundle, struct diag *diag)
{
	const struct value *version = value_object_get_c(bundle->manifest, "rego_version");
	const struct value *files = value_object_get_c(bundle->manifest, "file_rego_versions");

	if (version != NULL && !is_version(*version))
		return refuse(diag, "rego_version must be 0, 1 or 2", "");
	if (files == NULL)
		return OK;
	if (files->tag != VALUE_OBJECT || files->len > BUNDLE_GLOBS_MAX)
		return refuse(diag, "file_rego_versions must be an object of patterns", "");
	for (uint32_t i = 0; i < files->len; i++)
		if (!is_version(files->pairs[i].val))
			return refuse(diag, "file_rego_versions: a version must be 0, 1 or 2", "");
	return OK;
}

enum err
bundle_rego_version(const struct bundle *bundle, struct rego_globs *globs, const char *path,
    enum rego_version *ret, bool *ret_stated, struct diag *diag)
{
	const struct value *version = value_object_get_c(bundle->manifest, "rego_version");
	const struct value *files = value_object_get_c(bundle->manifest, "file_rego_versions");
	char full[BUNDLE_PATH_MAX + 2];
	int64_t number = REGO_V1;
	bool found = false;

	(void)snprintf(full, sizeof(full), "/%s", path);
	/* The first matching pattern in key order wins. */
	for (uint32_t i = 0; files != NULL && i < files->len && !found; i++) {
		struct diag inner = { 0 };

		if (rego_globs_match(globs, value_str(files->pairs[i].key), str_from_c(full),
			&found, &inner) != OK)
			return refuse(diag, "file_rego_versions", inner.text);
		if (found)
			version = &files->pairs[i].val;
	}
	if (version != NULL)
		/* Validated to be 0, 1 or 2. */
		(void)value_to_int64(*version, &number);
	*ret = (enum rego_version)number;
	*ret_stated = version != NULL;
	return OK;
}

/* -- Entry points -- */

/* Normalizes "a.b" or "a/b", with an optional "data." prefix, to "data.a.b".
 * Returns NULL if it is invalid. */
static const char *
parse_entry(struct arena *arena, struct value v)
{
	struct str s = value_str(v);
	char *text;
	bool start = true;

	if (str_starts_with(s, STR("data.")) || str_starts_with(s, STR("data/"))) {
		s.p += 5;
		s.len -= 5;
	}
	if (s.len == 0 || s.len > BUNDLE_PATH_MAX)
		return NULL;
	text = arena_printf(arena, "data." STR_FMT, STR_ARG(s));
	for (char *p = text + 5; *p != '\0'; p++) {
		if (*p == '/')
			*p = '.';
		if (*p == '.' ? start :
				!(*p == '_' || ((*p | 0x20) >= 'a' && (*p | 0x20) <= 'z') ||
				    (!start && *p >= '0' && *p <= '9')))
			return NULL;
		start = *p == '.';
	}
	return start || strlen(text) != s.len + 5 ? NULL : text;
}

static const char *const regent_path[] = { "metadata", "regent", NULL };
static const struct {
	const char *key;
	size_t at; /* Offset in struct bundle. */
} entries[] = {
#define ENTRY(name, message) { #name, offsetof(struct bundle, name) },
#include "opa/bundle/manifest.def"
};

/* The decision rules of each entry point. A package needs at least one of them. */
static const struct {
	size_t at; /* The entry point's offset, as in `entries`. */
	const char *name;
} rules[] = {
#define X(ident, entry, rule) { offsetof(struct bundle, entry), rule },
	BUNDLE_DECIDING_RULES(X)
#undef X
	    { offsetof(struct bundle, request), "allow" },
	{ offsetof(struct bundle, request), "deny" },
	{ offsetof(struct bundle, request), "reason" },
};

static const char **
entry_at(struct bundle *bundle, size_t i)
{
	return (const char **)(void *)((char *)bundle + entries[i].at);
}

[[nodiscard]] static enum err
read_entries(struct arena *arena, struct bundle *bundle, struct diag *diag)
{
	struct value regent = value_path_c(bundle->manifest, regent_path);

	bundle->scaling = "data.scaling";
	bundle->circuit = "data.circuit_breaker";
	bundle->request = NULL;
	if (!value_defined(regent)) {
		bundle->request = bundle->circuit;
		return OK;
	}
	if (regent.tag != VALUE_OBJECT)
		return refuse(diag, "metadata.regent must be an object", "");
	for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
		const struct value *v = value_object_get_c(regent, entries[i].key);

		if (v == NULL)
			continue;
		*entry_at(bundle, i) = v->tag != VALUE_STRING ? NULL : parse_entry(arena, *v);
		if (*entry_at(bundle, i) == NULL)
			return refuse(diag,
			    "metadata.regent: expected the path of a package or rule",
			    entries[i].key);
	}
	if (bundle->request == NULL) /* Defaults to the circuit entry point. */
		bundle->request = bundle->circuit;
	return OK;
}

/* Returns the package or rule with the smallest edit distance, or NULL if there
 * are none. */
static const char *
nearest_path(const struct rego_policy *policy, const char *path)
{
	size_t n = rego_policy_n_rules(policy);
	struct str wanted = str_from_c(path);
	const char *nearest = NULL;
	unsigned best = UINT_MAX;

	for (size_t i = 0; i < 2 * n; i++) {
		struct rego_rule_info rule = rego_policy_rule(policy, i % n);
		const char *known = i < n ? rule.package : rule.path;
		unsigned distance = str_distance(wanted, str_from_c(known));

		if (distance < best) {
			best = distance;
			nearest = known;
		}
	}
	return nearest;
}

static enum err
check_key(struct value key, struct diag *diag)
{
	struct nearest nearest;

	nearest_init(&nearest, value_str(key));
	for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
		if (str_eq_c(value_str(key), entries[i].key))
			return OK;
		nearest_try(&nearest, str_from_c(entries[i].key));
	}
	return err_at(diag, ERR_REFUSED, MANIFEST, 0, 0,
	    "metadata.regent has an unknown key \"" STR_FMT "\": did you mean \"" STR_FMT "\"?",
	    STR_ARG(nearest.name), STR_ARG(nearest.best));
}

static bool
is_rule(const struct rego_policy *policy, const char *path)
{
	size_t n = rego_policy_n_rules(policy);

	for (size_t i = 0; i < n; i++)
		if (strcmp(rego_policy_rule(policy, i).path, path) == 0)
			return true;
	return false;
}

static bool
has_rule(const struct rego_policy *policy, const char *package, const char *name)
{
	struct buf path = { 0 };
	bool has;

	buf_printf(&path, "%s.%s", package, name);
	has = rego_policy_has_path(policy, buf_cstr(&path));
	buf_fini(&path);
	return has;
}

/* Returns true if the package defines a decision rule of the entry point.
 * Otherwise `ret` lists the expected names. */
static bool
has_decision_rule(const struct rego_policy *policy, size_t entry, const char *package,
    struct buf *ret)
{
	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		if (rules[i].at != entries[entry].at)
			continue;
		if (has_rule(policy, package, rules[i].name))
			return true;
		buf_printf(ret, "%s%s", ret->len > 0 ? ", " : "", rules[i].name);
	}
	return false;
}

/* Checks an entry point that names a rule, which is valid if the rule yields an
 * object of decisions. If its package has decision rules, the author most
 * likely meant the package, since OPA is usually queried by rule. */
[[nodiscard]] static enum err
check_rule(const struct rego_policy *policy, size_t entry, const char *path, struct diag *diag)
{
	struct buf package = { 0 }, names = { 0 };
	enum err e = OK;

	buf_add(&package, path, (size_t)(strrchr(path, '.') - path));
	if (has_decision_rule(policy, entry, buf_cstr(&package), &names))
		e = err_at(diag, ERR_REFUSED, MANIFEST, 0, 0,
		    "metadata.regent.%s refers to the rule %s: specify its package, %s",
		    entries[entry].key, path, buf_cstr(&package));
	buf_fini(&package);
	buf_fini(&names);
	return e;
}

[[nodiscard]] static enum err
check_entry(const struct rego_policy *policy, size_t entry, const char *path, struct diag *diag)
{
	const char *nearest;
	struct buf names = { 0 };
	enum err e;

	if (!rego_policy_has_path(policy, path)) {
		nearest = nearest_path(policy, path);
		return err_at(diag, ERR_REFUSED, MANIFEST, 0, 0,
		    "metadata.regent.%s refers to %s, but there is no such package or rule%s%s%s",
		    entries[entry].key, path, nearest == NULL ? "" : ": did you mean ",
		    nearest == NULL ? "" : nearest, nearest == NULL ? "" : "?");
	}
	if (has_decision_rule(policy, entry, path, &names))
		e = OK;
	else if (is_rule(policy, path))
		e = check_rule(policy, entry, path, diag);
	else
		e = err_at(diag, ERR_REFUSED, MANIFEST, 0, 0,
		    "metadata.regent.%s refers to %s, which has none of the rules %s",
		    entries[entry].key, path, buf_cstr(&names));
	buf_fini(&names);
	return e;
}

enum err
bundle_check_entries(const struct bundle *bundle, const struct rego_policy *policy,
    struct diag *diag)
{
	struct value regent = value_path_c(bundle->manifest, regent_path);
	struct bundle copy = *bundle;
	enum err e = OK;

	if (!value_defined(regent))
		return OK;
	for (uint32_t i = 0; i < regent.len && e == OK; i++)
		e = check_key(regent.pairs[i].key, diag);
	for (size_t i = 0; i < ARRAY_LEN(entries) && e == OK; i++)
		if (value_object_get_c(regent, entries[i].key) != NULL)
			e = check_entry(policy, i, *entry_at(&copy, i), diag);
	return e;
}

/* -- Parsing -- */

[[nodiscard]] static enum err
parse(const struct bundle_files *files, struct value *ret, struct diag *diag)
{
	enum err e = OK;

	*ret = value_object_from(NULL, 0);
	for (size_t i = 0; i < files->list.n; i++)
		if (files->list.items[i].kind == BUNDLE_MANIFEST)
			e = value_from_json(files->arena, files->list.items[i].content, NULL, ret,
			    diag);
	if (e != OK && diag != NULL)
		memcpy(diag->file, MANIFEST, sizeof(MANIFEST));
	if (e == OK && ret->tag != VALUE_OBJECT)
		e = refuse(diag, "the manifest must be an object", "");
	return e;
}

enum err
bundle_manifest_read(const struct bundle_files *files, struct bundle *ret, struct diag *diag)
{
	const struct value *revision, *metadata;
	enum err e;

	e = parse(files, &ret->manifest, diag);
	if (e != OK)
		return e;
	revision = value_object_get_c(ret->manifest, "revision");
	metadata = value_object_get_c(ret->manifest, "metadata");
	if (revision != NULL && revision->tag != VALUE_STRING)
		return refuse(diag, "revision must be a string", "");
	if (metadata != NULL && metadata->tag != VALUE_OBJECT)
		return refuse(diag, "metadata must be an object", "");
	ret->revision = revision == NULL ? "" : copy_string(files->arena, *revision);
	e = read_roots(files->arena, ret, diag);
	if (e == OK)
		e = check_versions(ret, diag);
	if (e == OK)
		e = read_entries(files->arena, ret, diag);
	return e;
}
