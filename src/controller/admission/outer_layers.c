/* The packed form is a sequence of entries, each followed by its four strings. Only this program
 * writes and reads it, so it uses the layout of the host. */
#include "controller/admission/outer_layers.h"

enum { PART_SCOPE, PART_PATH, PART_SHA256, PART_BYTES, PART__COUNT };

struct entry { /* A bundle, or a document if it has a path. */
	uint64_t version, activation;
	size_t lengths[PART__COUNT];
};

/* A document that no rule refers to is packed without its bytes. */
static void
pack_entry(struct entry entry, struct scope scope, struct str path, struct str sha256,
    const struct blob_set *blobs, struct buf *out)
{
	const struct str *bytes = map_get(&blobs->blobs, sha256);
	const struct str parts[PART__COUNT] = { str_from_c(scope_text(blobs->arena, scope)), path,
		sha256, bytes == NULL ? STR("") : *bytes };

	for (size_t i = 0; i < PART__COUNT; i++)
		entry.lengths[i] = parts[i].len;
	buf_add(out, &entry, sizeof(entry));
	for (size_t i = 0; i < PART__COUNT; i++)
		buf_add_str(out, parts[i]);
}

enum err
outer_layers_pack(const struct catalog *catalog, struct scope scope, struct blob_reader reader,
    struct buf *out, struct diag *diag)
{
	struct blob_set blobs = { .arena = arena_new() };
	struct catalog outer = catalog_copy(blobs.arena, catalog);
	enum err e;

	outer.bundles.n = 0;
	for (int level = LEVEL_GLOBAL; level > (int)scope_level(scope); level--) {
		const struct catalog_bundle *bundle = catalog_find_bundle(catalog,
		    scope_outer(scope, (enum scope_level)level));

		if (bundle != NULL)
			catalog_set_bundle(blobs.arena, &outer, *bundle);
	}
	e = blob_set_fill(&blobs, &outer, scope, reader, diag);
	for (size_t i = 0; e == OK && i < outer.bundles.n; i++) {
		const struct catalog_bundle *bundle = &outer.bundles.items[i];

		pack_entry((struct entry){ .version = bundle->version,
			       .activation = bundle->activation },
		    bundle->scope, STR(""), bundle->sha256, &blobs, out);
	}
	for (size_t i = 0; e == OK && outer.bundles.n != 0 && i < outer.documents.n; i++) {
		const struct catalog_document *document = &outer.documents.items[i];

		/* The innermost bundle sees every document that one further out sees. */
		if (document_is_readable(vec_last(&outer.bundles).scope, document->scope,
			document->path))
			pack_entry((struct entry){ 0 }, document->scope, document->path,
			    document->sha256, &blobs, out);
	}
	blob_set_fini(&blobs);
	arena_free(blobs.arena);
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
