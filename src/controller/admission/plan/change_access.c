/* Checks the roles for a change set, and the documents that its bundles could read.
 *
 * The bundle of a namespace sees only what a viewer of that namespace may read. That of a region
 * sees all documents of "*", of which its viewers may read only the shared ones. */
#include "controller/admission/plan/change_access.h"

#include "controller/replica/eval_inputs.h"

enum err
change_require_role(const struct request *request, const struct change *change, enum row_role role,
    struct diag *diag)
{
	if (state_access_role(request->access, change->scope.region, change->scope.namespace) >=
	    (int)role)
		return OK;
	return err_set(diag, ERR_DENIED,
	    "the change has a %s of %s, which requires the role %s there; " STR_FMT
	    " does not have it",
	    change_kind_name(change->kind), scope_describe(request->arena, change->scope),
	    row_enum_name(ROW_ENUM_role, (int)role), STR_ARG(request->principal));
}

static enum err
check_names(const struct change *change, struct diag *diag)
{
	struct state_key key;
	enum err e;

	if (change_is_spec(change))
		return state_object_key(change->name,
		    change->kind == CHANGE_TARGET ? ROW_TARGET : ROW_CIRCUIT, &key, diag);
	e = state_scope_check(change->scope, diag);
	return e == OK && change->kind == CHANGE_DOCUMENT ? state_path_check(change->name, diag) :
							    e;
}

enum err
change_set_authorize(const struct request *request, const struct change_set *set, struct diag *diag)
{
	enum err e = OK;

	for (size_t i = 0; e == OK && i < set->changes.n; i++) {
		e = check_names(&set->changes.items[i], diag);
		if (e == OK)
			e = change_require_role(request, &set->changes.items[i], ROW_VIEWER, diag);
	}
	return e;
}

/* Documents of "*" */

static bool
is_within(struct str path, struct str folder)
{
	return str_eq(path, folder) || str_is_below(path, folder);
}

static bool
has_private_document(const struct catalog *catalog)
{
	for (size_t i = 0; i < catalog->documents.n; i++)
		if (scope_level(catalog->documents.items[i].scope) == LEVEL_GLOBAL &&
		    !is_within(catalog->documents.items[i].path, STR(SHARED_DOCUMENTS)))
			return true;
	return false;
}

/* A region's document replaces whatever "*" has at its path. */
static bool
is_readable(const struct catalog *catalog, struct scope region, struct str path)
{
	for (size_t i = 0; i < catalog->documents.n; i++)
		if (scope_eq(catalog->documents.items[i].scope, region) &&
		    is_within(path, catalog->documents.items[i].path))
			return true;
	return is_within(path, STR(SHARED_DOCUMENTS));
}

static enum err
check_archive(const struct catalog *catalog, struct scope region, struct str archive,
    struct arena *arena, struct diag *diag)
{
	const struct document_refs refs = document_refs_of_archive(arena, archive, true);
	const char *read = refs.may_read_all ? "any document" : NULL;

	for (size_t i = 0; read == NULL && i < refs.paths.n; i++)
		if (!is_readable(catalog, region, refs.paths.items[i]))
			read = "a document that is neither the region's nor shared";
	if (read == NULL)
		return OK;
	return err_set(diag, ERR_DENIED,
	    "the bundle of %s may read %s, and so one of *: judging this change requires the role "
	    "viewer in all regions, or author in that region",
	    scope_describe(arena, region), read);
}

static enum err
check_region(const struct replica *replica, const struct change_set *set, struct scope region,
    struct diag *diag)
{
	const struct catalog_bundle *bundle = NULL;
	struct buf archive = { 0 };
	struct state_view *view;
	struct catalog catalog;
	struct arena *arena;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	arena = arena_new();
	e = state_catalog(view, region, arena, &catalog, diag);
	if (e == OK && has_private_document(&catalog)) {
		change_set_apply(set, arena, &catalog);
		bundle = catalog_find_bundle(&catalog, region);
	}
	for (size_t i = 0; bundle != NULL && archive.len == 0 && i < set->changes.n; i++)
		if (str_eq(set->changes.items[i].sha256, bundle->sha256))
			buf_add_str(&archive, set->changes.items[i].content);
	if (bundle != NULL && archive.len == 0)
		e = stored_blob_reader(view).read(view, bundle->sha256, &archive, diag);
	state_view_close(view);
	if (e == OK && bundle != NULL)
		e = check_archive(&catalog, region, buf_str(&archive), arena, diag);
	buf_fini(&archive);
	arena_free(arena);
	return e;
}

/* The deletion of a region's document uncovers that of "*". */
static bool
may_uncover(const struct change *change)
{
	return scope_level(change->scope) == LEVEL_REGION &&
	    change->kind == (change->deletes ? CHANGE_DOCUMENT : CHANGE_BUNDLE);
}

enum err
change_set_check_reads(const struct replica *replica, const struct state_access *access,
    const struct change_set *set, struct diag *diag)
{
	struct map checked = { 0 };
	enum err e = OK;

	if (state_access_role(access, STR("*"), STR("")) >= ROW_VIEWER)
		return OK;
	for (size_t i = 0; e == OK && i < set->changes.n; i++) {
		struct change *change = &set->changes.items[i];

		if (may_uncover(change) &&
		    state_access_role(access, change->scope.region, STR("")) < ROW_AUTHOR &&
		    map_put(&checked, change->scope.region, change) == NULL)
			e = check_region(replica, set, change->scope, diag);
	}
	map_fini(&checked);
	return e;
}
