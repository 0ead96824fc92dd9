/* Edits catalogs, and selects the documents that a bundle reads. */
#include "api/catalog.h"

#include <stdlib.h>

#include "api/row/row.h"

enum { STALE_MARK = '?' };

struct catalog
catalog_copy(struct arena *arena, const struct catalog *catalog)
{
	struct catalog copy = { 0 };

	for (size_t i = 0; i < catalog->bundles.n; i++)
		avec_push(arena, &copy.bundles, catalog->bundles.items[i]);
	for (size_t i = 0; i < catalog->documents.n; i++)
		avec_push(arena, &copy.documents, catalog->documents.items[i]);
	return copy;
}

void
catalog_set_bundle(struct arena *arena, struct catalog *catalog, struct catalog_bundle bundle)
{
	size_t n = 0;

	for (size_t i = 0; i < catalog->bundles.n; i++)
		if (!scope_eq(catalog->bundles.items[i].scope, bundle.scope))
			catalog->bundles.items[n++] = catalog->bundles.items[i];
	catalog->bundles.n = n;
	if (bundle.sha256.len != 0)
		avec_push(arena, &catalog->bundles, bundle);
}

void
catalog_set_document(struct arena *arena, struct catalog *catalog, struct catalog_document document)
{
	size_t n = 0;

	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *other = &catalog->documents.items[i];

		if (!scope_eq(other->scope, document.scope) || !str_eq(other->path, document.path))
			catalog->documents.items[n++] = *other;
	}
	catalog->documents.n = n;
	if (document.sha256.len != 0)
		avec_push(arena, &catalog->documents, document);
}

const struct catalog_bundle *
catalog_find_bundle(const struct catalog *catalog, struct scope scope)
{
	for (size_t i = 0; i < catalog->bundles.n; i++)
		if (scope_eq(catalog->bundles.items[i].scope, scope))
			return &catalog->bundles.items[i];
	return NULL;
}

static char
separator(const struct catalog_document *document)
{
	return document->is_stale ? STALE_MARK : ' ';
}

void
catalog_digest(const struct catalog *catalog, char ret[SHA256_HEX_SIZE])
{
	struct buf text = { 0 };

	for (size_t i = 0; i < catalog->bundles.n; i++) {
		const struct catalog_bundle *bundle = &catalog->bundles.items[i];

		buf_printf(&text, SCOPE_FMT " %llu " STR_FMT "\n", SCOPE_ARG(bundle->scope),
		    (unsigned long long)bundle->activation, STR_ARG(bundle->sha256));
	}
	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *document = &catalog->documents.items[i];

		buf_printf(&text, SCOPE_FMT ":" STR_FMT "%c" STR_FMT "\n",
		    SCOPE_ARG(document->scope), STR_ARG(document->path), separator(document),
		    STR_ARG(document->sha256));
	}
	sha256_hex(buf_cstr(&text), text.len, ret);
	buf_fini(&text);
}

/* Documents */

static bool
is_at_or_below(struct str path, struct str top)
{
	return str_eq(path, top) || str_is_below(path, top);
}

bool
document_is_readable(struct scope reader, struct scope owner, struct str path)
{
	if (!scope_contains(owner, reader))
		return false;
	return scope_level(reader) != LEVEL_NAMESPACE || scope_eq(owner, reader) ||
	    is_at_or_below(path, STR(SHARED_DOCUMENTS));
}

static int
outermost_first(const void *a, const void *b)
{
	const struct catalog_document *x = a, *y = b;
	int order = (int)scope_level(y->scope) - (int)scope_level(x->scope);

	return order != 0 ? order : str_cmp(x->path, y->path);
}

/* Returns true if one of the `n` documents replaces all of `document`. */
static bool
is_replaced(const struct catalog_document *document, const struct catalog_document *later, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (is_at_or_below(document->path, later[i].path))
			return true;
	return false;
}

struct str
catalog_document_list(struct arena *arena, const struct catalog *catalog, struct scope reader)
{
	VEC(struct catalog_document) readable = { 0 };
	struct buf list = { 0 };

	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *document = &catalog->documents.items[i];

		if (document_is_readable(reader, document->scope, document->path))
			avec_push(arena, &readable, *document);
	}
	if (readable.n == 0)
		return STR("");
	qsort(readable.items, readable.n, sizeof(*readable.items), outermost_first);
	for (size_t i = 0; i < readable.n; i++) {
		const struct catalog_document *document = &readable.items[i];

		if (!is_replaced(document, document + 1, readable.n - i - 1))
			buf_printf(&list, STR_FMT "%c" STR_FMT "\n", STR_ARG(document->sha256),
			    separator(document), STR_ARG(document->path));
	}
	return buf_move(arena, &list);
}

bool
document_list_next(struct str *list, struct catalog_document *ret)
{
	const size_t path_at = SHA256_HEX_SIZE; /* The digest, and the separator. */
	ptrdiff_t end = str_find(*list, STR("\n"), 0);
	unsigned char digest[SHA256_SIZE];

	if (end <= (ptrdiff_t)path_at ||
	    (list->p[path_at - 1] != ' ' && list->p[path_at - 1] != STALE_MARK) ||
	    hex_decode(str_from(list->p, path_at - 1), digest, sizeof(digest)) != OK)
		return false;
	*ret = (struct catalog_document){ .sha256 = str_from(list->p, path_at - 1),
		.path = str_from(list->p + path_at, (size_t)end - path_at),
		.is_stale = list->p[path_at - 1] == STALE_MARK };
	*list = str_from(list->p + end + 1, list->len - (size_t)end - 1);
	return true;
}

/* Recorded layers */

const char *
layers_summary(struct arena *arena, struct value layers)
{
	struct buf text = { 0 };

	if (layers.tag != VALUE_ARRAY || layers.len == 0)
		return "";
	for (uint32_t i = 0; i < layers.len; i++) {
		struct row_layer layer;

		row_layer_read(layers.items[i], &layer);
		buf_printf(&text, "%s" STR_FMT " v%llu", i == 0 ? "" : ", ", STR_ARG(layer.scope),
		    (unsigned long long)layer.version);
	}
	return buf_move(arena, &text).p;
}
