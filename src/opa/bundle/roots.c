/* Detects overlapping bundle roots, with OPA's rules and messages. A bundle has
 * exclusive ownership of the data under its roots. */
#include "opa/bundle/roots.h"

#include <stdlib.h>

struct names {
	VEC(const char *) list;
};

void
roots_add(struct arena *arena, struct root_claims *claims, const char *path,
    const struct bundle *bundle)
{
	for (size_t i = 0; i < bundle->n_roots; i++)
		avec_push(arena, &claims->list, ((struct root_claim){ path, bundle->roots[i] }));
}

/* -- Conflicts -- */

bool
roots_is_below(const char *inner, const char *outer)
{
	size_t len = strlen(outer);

	return len == 0 ||
	    (strncmp(inner, outer, len) == 0 && (inner[len] == '\0' || inner[len] == '/'));
}

static bool
overlaps(const struct root_claim *a, const struct root_claim *b)
{
	return strcmp(a->bundle, b->bundle) != 0 &&
	    (roots_is_below(a->root, b->root) || roots_is_below(b->root, a->root));
}

static void
add_name(struct arena *arena, struct names *names, const char *name)
{
	for (size_t i = 0; i < names->list.n; i++)
		if (strcmp(names->list.items[i], name) == 0)
			return;
	avec_push(arena, &names->list, name);
}

/* Returns the sorted names, separated by commas. */
static const char *
join(struct arena *arena, struct names *names)
{
	struct buf text = { 0 };

	if (names->list.n > 0)
		qsort(names->list.items, names->list.n, sizeof(*names->list.items), str_sort_c);
	for (size_t i = 0; i < names->list.n; i++)
		buf_printf(&text, "%s%s", i > 0 ? ", " : "", names->list.items[i]);
	return buf_move(arena, &text).p;
}

static const char *
describe(struct arena *arena, const char *a, const char *b)
{
	if (strcmp(a, b) == 0)
		return arena_printf(arena, "root %s is in multiple bundles", a);
	return strcmp(a, b) < 0 ? arena_printf(arena, "%s overlaps %s", a, b) :
				  arena_printf(arena, "%s overlaps %s", b, a);
}

const char *
roots_conflict(struct arena *arena, const struct root_claims *claims)
{
	struct names bundles = { 0 }, unrooted = { 0 }, conflicts = { 0 };

	for (size_t i = 0; i < claims->list.n; i++) {
		const struct root_claim *a = &claims->list.items[i];

		if (a->root[0] == '\0')
			add_name(arena, &unrooted, a->bundle);
		for (size_t k = 0; k < i; k++) {
			const struct root_claim *b = &claims->list.items[k];

			if (!overlaps(a, b))
				continue;
			add_name(arena, &bundles, a->bundle);
			add_name(arena, &bundles, b->bundle);
			add_name(arena, &conflicts, describe(arena, a->root, b->root));
		}
	}
	if (bundles.list.n == 0)
		return NULL;
	if (unrooted.list.n > 0)
		return arena_printf(arena,
		    "bundles [%s] have overlapping roots and cannot be activated simultaneously "
		    "because bundle(s) [%s] specify empty root paths ('') which overlap with any "
		    "other bundle root",
		    join(arena, &bundles), join(arena, &unrooted));
	return arena_printf(arena,
	    "detected overlapping roots in manifests for these bundles: [%s] (%s)",
	    join(arena, &bundles), join(arena, &conflicts));
}

const char *
roots_overlap(struct arena *arena, const struct root_claims *claims)
{
	for (size_t i = 0; i < claims->list.n; i++)
		for (size_t k = i + 1; k < claims->list.n; k++)
			if (overlaps(&claims->list.items[i], &claims->list.items[k]))
				return arena_printf(arena,
				    "manifest has overlapped roots: '%s' and '%s'",
				    claims->list.items[i].root, claims->list.items[k].root);
	return NULL;
}

void
roots_warn_above(struct arena *arena, const char *const *paths, size_t n,
    const struct bundle_options *options, struct buf *out)
{
	for (size_t i = 0; i < n; i++) {
		const char *root, *const *files;
		size_t n_files = bundle_list_outside_root(arena, paths[i], options, &root, &files);

		if (n_files > 0)
			buf_printf(out,
			    "Warning: bundle \"%s\" is rooted at \"%s\", which contains its "
			    "manifest. These files are not included in the bundle:\n",
			    paths[i], root);
		for (size_t k = 0; k < n_files; k++)
			buf_printf(out, "  %s\n", files[k]);
	}
}

/* -- Data -- */

/* Returns the document without the value at `path`. The document's depth bounds
 * the recursion. */
static struct value
remove_path(struct arena *arena, struct value doc, const char *path)
{
	size_t len = strcspn(path, "/"), n = 0;
	struct value key = value_string(str_from(path, len));
	const struct value *old;
	struct value_pair *pairs;

	if (path[0] == '\0')
		return value_object_from(NULL, 0);
	old = doc.tag == VALUE_OBJECT ? value_object_get(doc, key) : NULL;
	if (old == NULL)
		return doc;
	if (path[len] == '/')
		return value_object_with(arena, doc, key, remove_path(arena, *old, path + len + 1));
	pairs = arena_array(arena, doc.len, sizeof(*pairs));
	for (uint32_t i = 0; i < doc.len; i++)
		if (!value_eq(doc.pairs[i].key, key))
			pairs[n++] = doc.pairs[i];
	return value_object_sorted(pairs, n);
}

struct value
roots_put(struct arena *arena, struct value data, const struct bundle *bundle)
{
	if (data.tag != VALUE_OBJECT)
		return bundle->data;
	for (size_t i = 0; i < bundle->n_roots; i++)
		data = remove_path(arena, data, bundle->roots[i]);
	return value_merge(arena, bundle->data, data);
}
