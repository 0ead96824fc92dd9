/* Sums the documents of each bundle before and after a change. A bundle is unpacked only if all the
 * documents that its scope sees exceed the limit. */
#include "controller/admission/document_limit.h"

#include "controller/admission/dry_run.h"

static const struct document_refs all_documents = { .may_read_all = true };

struct check {
	const struct replica *replica;
	struct arena *arena;
	struct catalog catalog;
	struct rollout_bundles rollouts;
	struct map sizes; /* From a digest to its struct catalog_document. */
};

static enum err
check_init(struct check *check, const struct replica *replica, struct scope scope,
    struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	*check = (struct check){ .replica = replica, .arena = arena_new() };
	if (e != OK)
		return e;
	e = state_catalog(view, scope, check->arena, &check->catalog, diag);
	if (e == OK)
		e = rollout_bundles_read(view, scope, check->arena, &check->rollouts, diag);
	state_view_close(view);
	for (size_t i = 0; i < check->catalog.documents.n; i++) {
		struct catalog_document *document = &check->catalog.documents.items[i];

		(void)map_put(&check->sizes, document->sha256, document);
	}
	return e;
}

static void
check_fini(struct check *check)
{
	map_fini(&check->sizes);
	arena_free(check->arena);
}

static uint64_t
sum_bytes(const struct check *check, const struct catalog *catalog, struct scope reader,
    const struct document_refs *refs)
{
	struct arena *arena = arena_new();
	struct str list = catalog_document_list(arena, catalog, reader);
	struct catalog_document entry;
	uint64_t sum = 0;

	while (document_list_next(&list, &entry)) {
		const struct catalog_document *document = map_get(&check->sizes, entry.sha256);

		if (document != NULL && document_refs_use(refs, entry.path) != DOCUMENT_UNREAD)
			sum += document->size;
	}
	arena_free(arena);
	return sum;
}

static enum err
read_refs(const struct check *check, struct str sha256, struct document_refs *ret,
    struct diag *diag)
{
	struct buf archive = { 0 };
	struct state_view *view;
	uint64_t size;
	enum err e = replica_open_view(check->replica, &view, diag);

	if (e != OK)
		return e;
	e = state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, &archive, &size, diag);
	state_view_close(view);
	if (e == OK)
		*ret = document_refs_of_archive(check->arena, buf_str(&archive), false);
	buf_fini(&archive);
	return e;
}

static enum err
refuse(const struct check *check, struct scope reader, const struct document_refs *refs,
    uint64_t bytes, struct diag *diag)
{
	return err_set(diag, ERR_LIMIT,
	    "the bundle of %s would refer to %llu KiB of documents, but agents load at most %d MiB "
	    "for one bundle: delete or shrink documents%s",
	    scope_describe(check->arena, reader), (unsigned long long)(bytes + 1023) >> 10,
	    DOCUMENT_BYTES_PER_LAYER_MAX >> 20,
	    refs->may_read_all ? ", or let its rules name the ones that they read, as in "
				 "data.external.NAME" :
				 "");
}

static enum err
check_reader(const struct check *check, const struct catalog *after,
    const struct catalog_bundle *bundle, struct diag *diag)
{
	struct document_refs refs;
	uint64_t bytes;
	enum err e;

	if (bundle->sha256.len == 0 ||
	    sum_bytes(check, after, bundle->scope, &all_documents) <= DOCUMENT_BYTES_PER_LAYER_MAX)
		return OK;
	e = read_refs(check, bundle->sha256, &refs, diag);
	if (e != OK)
		return e;
	bytes = sum_bytes(check, after, bundle->scope, &refs);
	if (bytes <= DOCUMENT_BYTES_PER_LAYER_MAX ||
	    bytes <= sum_bytes(check, &check->catalog, bundle->scope, &refs))
		return OK;
	return refuse(check, bundle->scope, &refs, bytes, diag);
}

enum err
document_limit_check_document(const struct replica *replica, const struct catalog_document *change,
    struct diag *diag)
{
	struct catalog_document changed = *change;
	struct check check;
	enum err e = check_init(&check, replica, change->scope, diag);
	struct catalog after = catalog_copy(check.arena, &check.catalog);

	catalog_set_document(check.arena, &after, changed);
	if (changed.sha256.len != 0)
		(void)map_put(&check.sizes, changed.sha256, &changed);
	for (size_t i = 0; i < check.rollouts.list.n; i++)
		avec_push(check.arena, &after.bundles, check.rollouts.list.items[i]);
	for (size_t i = 0; e == OK && i < after.bundles.n; i++)
		if (document_is_readable(after.bundles.items[i].scope, changed.scope, changed.path))
			e = check_reader(&check, &after, &after.bundles.items[i], diag);
	check_fini(&check);
	return e;
}

static enum err
check_bundle(const struct check *check, struct scope scope, struct str archive, struct diag *diag)
{
	const struct catalog_bundle *active = catalog_find_bundle(&check->catalog, scope);
	const struct document_refs refs = document_refs_of_archive(check->arena, archive, false);
	const uint64_t bytes = sum_bytes(check, &check->catalog, scope, &refs);
	struct document_refs earlier = { 0 };
	enum err e = OK;

	if (bytes <= DOCUMENT_BYTES_PER_LAYER_MAX)
		return OK;
	if (active != NULL)
		e = read_refs(check, active->sha256, &earlier, diag);
	if (e != OK || bytes <= sum_bytes(check, &check->catalog, scope, &earlier))
		return e;
	return refuse(check, scope, &refs, bytes, diag);
}

enum err
document_limit_check_bundle(const struct replica *replica, struct scope scope, struct str archive,
    struct diag *diag)
{
	struct check check;
	enum err e = check_init(&check, replica, scope, diag);

	if (e == OK &&
	    sum_bytes(&check, &check.catalog, scope, &all_documents) > DOCUMENT_BYTES_PER_LAYER_MAX)
		e = check_bundle(&check, scope, archive, diag);
	check_fini(&check);
	return e;
}
