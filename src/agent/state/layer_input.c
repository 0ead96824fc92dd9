/* Reads the rows of bundles and documents, and selects those of one layer. */
#include "agent/state/layer_input.h"

const struct document_refs layer_input_all_documents = { .may_read_all = true };

static uint64_t
hash_and_free(struct buf *text)
{
	uint64_t hash = hash_bytes(text->data, text->len);

	buf_fini(text);
	return hash;
}

/* The key of a document's row is "SCOPE:PATH". */
static void
list_document(struct policy_listing *listing, struct arena *arena, struct str key, struct value row)
{
	ptrdiff_t colon = str_find(key, STR(":"), 0);
	struct listed_document listed;
	struct row_document document;
	struct buf text = { 0 };

	row_document_read(row, &document);
	if (colon < 0 || !policy_file_digest_is_valid(document.sha256))
		return;
	buf_printf(&text, STR_FMT " " STR_FMT " %d", STR_ARG(key), STR_ARG(document.sha256),
	    document.error.known);
	listed = (struct listed_document){ .hash = hash_and_free(&text),
		.key_hash = hash_bytes(key.p, key.len) };
	key = str_copy(arena, key);
	listed.entry = (struct catalog_document){ scope_parse(str_from(key.p, (size_t)colon)),
		str_from(key.p + colon + 1, key.len - (size_t)colon - 1),
		str_copy(arena, document.sha256), document.error.known, document.size };
	avec_push(arena, &listing->documents, listed);
}

struct policy_listing
policy_listing_read(const struct state_cache *cache, struct arena *arena)
{
	struct policy_listing listing = { 0 };
	struct value row;
	struct str key;

	for (size_t i = 0; state_cache_next(cache, "bundle", &i, &key, &row);) {
		struct row_active active;
		struct catalog_bundle bundle;

		row_active_read(row, &active);
		bundle = (struct catalog_bundle){ scope_parse(str_copy(arena, key)), active.version,
			active.activation, str_copy(arena, active.sha256) };
		if (policy_file_digest_is_valid(bundle.sha256))
			avec_push(arena, &listing.bundles, bundle);
	}
	for (size_t i = 0; state_cache_next(cache, "data", &i, &key, &row);)
		list_document(&listing, arena, key, row);
	return listing;
}

static bool
may_read(const struct catalog_bundle *bundle, const struct listed_document *document)
{
	return document_is_readable(bundle->scope, document->entry.scope, document->entry.path);
}

uint64_t
layer_input_visible_bytes(const struct policy_listing *listing, const struct catalog_bundle *bundle)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < listing->documents.n; i++)
		if (may_read(bundle, &listing->documents.items[i]))
			sum += MIN(listing->documents.items[i].entry.size, UINT64_MAX - sum);
	return sum;
}

static bool
refers_to(const struct document_refs *refs, struct str path)
{
	return refs != NULL && document_refs_use(refs, path) != DOCUMENT_UNREAD;
}

uint64_t
layer_input_id(const struct policy_listing *listing, const struct catalog_bundle *bundle,
    const struct document_refs *refs)
{
	struct buf text = { 0 };
	uint64_t id;

	buf_printf(&text, "%llu " STR_FMT " %d", (unsigned long long)bundle->version,
	    STR_ARG(bundle->sha256), refs != NULL);
	id = hash_and_free(&text);
	for (size_t i = 0; i < listing->documents.n; i++) {
		const struct listed_document *document = &listing->documents.items[i];

		if (may_read(bundle, document))
			id ^= refers_to(refs, document->entry.path) ? document->hash :
								      document->key_hash;
	}
	return id;
}

const struct document_refs *
layer_input_refs(const struct layer_input *input, const struct catalog_bundle *bundle)
{
	return input != NULL && input->has_refs && str_eq(input->bundle.sha256, bundle->sha256) ?
	    &input->refs :
	    NULL;
}

static struct policy_file *
add_file(struct layer_input *input, struct policy_files *files, enum policy_file_kind kind,
    struct str sha256)
{
	struct policy_file *file = policy_files_get(files, kind, sha256);

	file->n_users++;
	avec_push(input->arena, &input->files, file);
	return file;
}

struct catalog
layer_input_catalog(const struct layer_input *input, const struct policy_listing *listing,
    struct arena *arena)
{
	struct catalog catalog = { 0 };

	if (input->is_restored)
		listing = &input->read;
	catalog_set_bundle(arena, &catalog, input->bundle);
	for (size_t i = 0; i < listing->documents.n; i++)
		if (may_read(&input->bundle, &listing->documents.items[i]))
			avec_push(arena, &catalog.documents, listing->documents.items[i].entry);
	return catalog;
}

/* The listing changes with the state, and last_good.h needs the documents of an earlier one. */
static void
note_read_documents(struct layer_input *input, const struct catalog *catalog)
{
	struct arena *arena = input->arena;

	for (size_t i = 0; i < catalog->documents.n; i++) {
		struct catalog_document document = catalog->documents.items[i];

		if (!refers_to(&input->refs, document.path))
			continue;
		document.scope = scope_copy(arena, document.scope);
		document.path = str_copy(arena, document.path);
		document.sha256 = str_copy(arena, document.sha256);
		avec_push(arena, &input->read.documents, ((struct listed_document){ document }));
	}
}

/* Adds the files of the documents that the rules refer to, and that no other one replaces. Returns
 * true if the layer's scope sees any document. */
static bool
add_documents(struct layer_input *input, const struct policy_listing *listing,
    struct policy_files *files)
{
	struct arena *scratch = arena_new();
	const struct catalog catalog = layer_input_catalog(input, listing, scratch);
	struct str list = catalog_document_list(scratch, &catalog, input->bundle.scope);
	struct map by_digest = { 0 };
	struct catalog_document entry;

	for (size_t i = 0; i < catalog.documents.n; i++)
		(void)map_put(&by_digest, catalog.documents.items[i].sha256,
		    &catalog.documents.items[i]);
	while (document_list_next(&list, &entry)) {
		const struct catalog_document *document = map_get(&by_digest, entry.sha256);

		if (document == NULL)
			continue; /* A path with a line break has garbled the list. */
		if (!refers_to(&input->refs, entry.path))
			continue;
		add_file(input, files, POLICY_FILE_DOCUMENT, entry.sha256)->size = document->size;
		input->external_bytes += MIN(document->size, UINT64_MAX - input->external_bytes);
	}
	note_read_documents(input, &catalog);
	map_fini(&by_digest);
	arena_free(scratch);
	return catalog.documents.n != 0;
}

struct layer_input *
layer_input_new(const struct policy_listing *listing, const struct catalog_bundle *bundle,
    const struct document_refs *refs, struct policy_files *files)
{
	struct arena *arena = arena_new();
	struct layer_input *input;

	arena_start_tiny(arena);
	input = arena_zalloc(arena, sizeof(*input));
	input->arena = arena;
	input->id = layer_input_id(listing, bundle, refs);
	input->has_all_documents = refs == &layer_input_all_documents;
	input->has_refs = refs != NULL && !input->has_all_documents;
	if (refs != NULL)
		input->refs = document_refs_copy(arena, refs);
	input->bundle = (struct catalog_bundle){ scope_copy(arena, bundle->scope), bundle->version,
		bundle->activation, str_copy(arena, bundle->sha256) };
	add_file(input, files, POLICY_FILE_BUNDLE, bundle->sha256);
	input->needs_refs = add_documents(input, listing, files) && refs == NULL;
	return input;
}

void
layer_input_set_compiled(struct layer_input *input, struct policy_files *files)
{
	input->is_compiled = true;
	for (size_t i = 0; i < input->files.n; i++) {
		input->files.items[i]->n_compiled++;
		policy_files_store(files, input->files.items[i]);
	}
}

void
layer_input_free(struct layer_input *input)
{
	if (input == NULL)
		return;
	for (size_t i = 0; i < input->files.n; i++) {
		input->files.items[i]->n_users--;
		if (input->is_compiled)
			input->files.items[i]->n_compiled--;
	}
	arena_free(input->arena);
}
