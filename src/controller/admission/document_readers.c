/* Finds the readers of a document among the stored bundles. */
#include "controller/admission/document_readers.h"

#include "controller/admission/dry_run.h"
#include "controller/replica/eval_inputs.h"

enum {
	/* CPU time for unpacking the bundles of inner scopes. The rest count as readers. */
	INNER_SCAN_MS = 500,
	NAMED_SCOPES_MAX = 3, /* in a warning */
};

struct search {
	const struct replica *replica;
	const struct catalog_document *document;
	struct arena *arena;
	int64_t deadline_ns; /* of this thread's CPU time */
	struct document_readers readers;
	bool has_reader; /* A bundle that can see the document names it. */
	/* The outermost scope that names it; the region is empty if none does. */
	struct scope outer;
	VEC(struct scope) excluded; /* The namespaces that name it, although it is not shared. */
};

static enum document_use
find_use(const struct search *search, const struct catalog_bundle *stored)
{
	const struct scope owner = search->document->scope;
	enum document_use use = DOCUMENT_MAY_BE_READ;
	struct state_view *view;
	struct bundle bundle;
	struct arena *arena;

	if (stored->sha256.len == 0)
		return DOCUMENT_UNREAD;
	if (!scope_contains(stored->scope, owner) && clock_thread_ns() > search->deadline_ns)
		return use;
	arena = arena_new();
	if (replica_open_view(search->replica, &view, NULL) == OK &&
	    stored_bundle_read(view, VIEW_CLOSE, stored->sha256, arena, &bundle, NULL) == OK)
		use = document_use_in(&bundle, search->document->path);
	arena_free(arena);
	return use;
}

static void
add_bundle(struct search *search, const struct catalog_bundle *bundle, bool is_active)
{
	const struct catalog_document *document = search->document;
	const enum document_use use = find_use(search, bundle);

	if (document_is_readable(bundle->scope, document->scope, document->path)) {
		search->has_reader |= use == DOCUMENT_NAMED;
		if (use != DOCUMENT_UNREAD && scope_level(bundle->scope) == LEVEL_NAMESPACE &&
		    !scope_eq(bundle->scope, document->scope))
			avec_push(search->arena, &search->readers.inner, bundle->scope);
	} else if (use != DOCUMENT_NAMED || !is_active) {
		return;
	} else if (scope_contains(document->scope, bundle->scope)) {
		avec_push(search->arena, &search->excluded, bundle->scope);
	} else if (search->outer.region.len == 0 || scope_contains(bundle->scope, search->outer)) {
		search->outer = bundle->scope;
	}
}

/* Returns true if `scope` has a document of its own at, above or below `path`. */
static bool
has_own_document(const struct catalog *catalog, struct scope scope, struct str path)
{
	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *own = &catalog->documents.items[i];

		if (scope_eq(own->scope, scope) &&
		    (str_eq(own->path, path) || str_is_below(own->path, path) ||
			str_is_below(path, own->path)))
			return true;
	}
	return false;
}

static void
warn_of_excluded(const struct search *search, const struct catalog *catalog, struct buf *out)
{
	const struct str path = search->document->path;
	size_t n = 0;

	for (size_t i = 0; i < search->excluded.n; i++) {
		const struct scope scope = search->excluded.items[i];

		if (has_own_document(catalog, scope, path) || n++ >= NAMED_SCOPES_MAX)
			continue;
		if (n == 1)
			buf_printf(out, "%sdocument " STR_FMT " is not visible to ",
			    out->len == 0 ? "" : "; ", STR_ARG(path));
		buf_printf(out, "%s" SCOPE_FMT, n == 1 ? "" : ", ", SCOPE_ARG(scope));
	}
	if (n > NAMED_SCOPES_MAX)
		buf_printf(out, " and %zu more", n - NAMED_SCOPES_MAX);
	if (n != 0)
		buf_printf(out,
		    ", whose rules read that path: a namespace reads outer documents only under "
		    "%s/, so put it at %s/" STR_FMT " and read it there",
		    SHARED_DOCUMENTS, SHARED_DOCUMENTS, STR_ARG(path));
}

static const char *
build_warning(const struct search *search, const struct catalog *catalog)
{
	struct buf text = { 0 };

	if (search->outer.region.len != 0 && !search->has_reader)
		buf_printf(&text,
		    "only the bundle of %s reads " STR_FMT
		    ", and a bundle cannot see the documents of an inner scope: to reach it, put "
		    "the document with %s",
		    scope_describe(search->arena, search->outer), STR_ARG(search->document->path),
		    scope_flags(search->arena, search->outer));
	warn_of_excluded(search, catalog, &text);
	return text.len == 0 ? NULL : buf_move(search->arena, &text).p;
}

enum err
document_readers_find(const struct replica *replica, const struct catalog_document *document,
    struct arena *arena, struct document_readers *ret, struct diag *diag)
{
	struct search search = { replica, document, arena };
	struct rollout_bundles rollouts = { 0 };
	struct state_view *view;
	struct catalog catalog;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = state_catalog(view, document->scope, arena, &catalog, diag);
	if (e == OK)
		e = rollout_bundles_read(view, document->scope, arena, &rollouts, diag);
	state_view_close(view);
	if (e != OK)
		return e;
	search.deadline_ns = clock_thread_ns() + INNER_SCAN_MS * NS_PER_MS;
	for (size_t i = 0; i < catalog.bundles.n; i++)
		add_bundle(&search, &catalog.bundles.items[i], true);
	for (size_t i = 0; i < rollouts.list.n; i++)
		add_bundle(&search, &rollouts.list.items[i], false);
	search.readers.warning = build_warning(&search, &catalog);
	*ret = search.readers;
	return OK;
}
