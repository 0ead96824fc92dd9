/* The packed form is a sequence of entries, each followed by its four strings. Only this program
 * writes and reads it, so it uses the layout of the host. */
#include "controller/bundles/outer_layers.h"

enum { PART_SCOPE, PART_PATH, PART_SHA256, PART_BYTES, PART__COUNT };

struct entry { /* A bundle, or a document if it has a path. */
	uint64_t version, activation;
	size_t lengths[PART__COUNT];
};

static enum err
pack_entry(struct entry entry, struct scope scope, struct str path, struct str sha256,
    struct blob_reader reader, struct buf *out, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct buf bytes = { 0 };
	enum err e = reader.read(reader.data, sha256, &bytes, diag);
	const struct str parts[PART__COUNT] = { str_from_c(scope_text(arena, scope)), path, sha256,
		buf_str(&bytes) };

	for (size_t i = 0; i < PART__COUNT; i++)
		entry.lengths[i] = parts[i].len;
	buf_add(out, &entry, sizeof(entry));
	for (size_t i = 0; i < PART__COUNT; i++)
		buf_add_str(out, parts[i]);
	buf_fini(&bytes);
	arena_free(arena);
	return e;
}

enum err
outer_layers_pack(const struct catalog *catalog, struct scope scope, struct blob_reader reader,
    struct buf *out, struct diag *diag)
{
	/* It reads every document that a bundle further out reads. */
	const struct catalog_bundle *innermost = NULL;
	enum err e = OK;

	for (int level = LEVEL_GLOBAL; e == OK && level > (int)scope_level(scope); level--) {
		const struct catalog_bundle *bundle = catalog_find_bundle(catalog,
		    scope_outer(scope, (enum scope_level)level));

		if (bundle == NULL)
			continue;
		innermost = bundle;
		e = pack_entry((struct entry){ .version = bundle->version,
				   .activation = bundle->activation },
		    bundle->scope, STR(""), bundle->sha256, reader, out, diag);
	}
	for (size_t i = 0; e == OK && innermost != NULL && i < catalog->documents.n; i++) {
		const struct catalog_document *document = &catalog->documents.items[i];

		if (document_is_readable(innermost->scope, document->scope, document->path))
			e = pack_entry((struct entry){ 0 }, document->scope, document->path,
			    document->sha256, reader, out, diag);
	}
	return e;
}

static struct str
take_bytes(struct str *rest, size_t len)
{
	struct str first = str_from(rest->p, len);

	MUST(len <= rest->len);
	*rest = str_from(rest->p + len, rest->len - len);
	return first;
}

/* Moves the first entry of *packed to the catalog and the blobs, which borrow its bytes. */
static void
unpack_entry(struct str *packed, struct catalog *catalog, struct blob_set *blobs)
{
	struct str parts[PART__COUNT];
	struct entry entry;
	struct scope scope;

	memcpy(&entry, take_bytes(packed, sizeof(entry)).p, sizeof(entry));
	for (size_t i = 0; i < PART__COUNT; i++)
		parts[i] = take_bytes(packed, entry.lengths[i]);
	scope = scope_parse(parts[PART_SCOPE]);
	blob_set_add(blobs, parts[PART_SHA256], parts[PART_BYTES]);
	if (parts[PART_PATH].len == 0)
		catalog_set_bundle(blobs->arena, catalog,
		    (struct catalog_bundle){
			scope, entry.version, entry.activation, parts[PART_SHA256] });
	else
		catalog_set_document(blobs->arena, catalog,
		    (struct catalog_document){ scope, parts[PART_PATH], parts[PART_SHA256] });
}

struct policy *
outer_layers_compile(struct str packed, struct scope scope)
{
	struct policy_cache *cache = policy_cache_new();
	struct blob_set blobs = { .arena = arena_new() };
	struct catalog catalog = { 0 };
	struct policy *policy;

	while (packed.len != 0)
		unpack_entry(&packed, &catalog, &blobs);
	policy = policy_cache_get(cache, &catalog, scope, blob_set_reader(&blobs));
	policy_cache_free(cache);
	blob_set_fini(&blobs);
	arena_free(blobs.arena);
	return policy;
}
