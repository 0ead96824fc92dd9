/* Stores the last good layers as one record of the state file's format (state_file.h). */
#include "agent/state/last_good.h"

#include "agent/state/state_file.h"

enum { FILE_BYTES_MAX = 64 << 20 };

#define STORED_LAYER(FIELD) \
	FIELD(scope, STR, REQUIRED, "*, REGION or REGION/NAMESPACE") \
	FIELD(version, U64, REQUIRED, "of the bundle") \
	FIELD(activation, U64, REQUIRED, "revision at which it was activated") \
	FIELD(sha256, STR, REQUIRED, "of the archive; empty without a bundle") \
	FIELD(documents, LIST, REQUIRED, "those that the layer read")
WIRE_STRUCT(stored_layer, STORED_LAYER)

#define STORED_DOCUMENT(FIELD) \
	FIELD(scope, STR, REQUIRED, "that owns it") \
	FIELD(path, STR, REQUIRED, "below data.external") \
	FIELD(sha256, STR, REQUIRED, "of the JSON text") \
	FIELD(size, U64, REQUIRED, "of the JSON text") \
	FIELD(stale, BOOL, REQUIRED, "the latest poll of its source had failed")
WIRE_STRUCT(stored_document, STORED_DOCUMENT)

/* Returns false if a digest is not safe in a file name. */
static bool
decode_layer(struct value value, struct arena *arena, struct last_good_layer *ret)
{
	struct stored_layer layer;

	stored_layer_read(value, &layer);
	*ret = (struct last_good_layer){ { scope_parse(layer.scope), layer.version,
	    layer.activation, layer.sha256 } };
	for (uint32_t i = 0; layer.documents.tag == VALUE_ARRAY && i < layer.documents.len; i++) {
		struct stored_document document;

		stored_document_read(layer.documents.items[i], &document);
		if (!policy_file_digest_is_valid(document.sha256))
			return false;
		avec_push(arena, &ret->listing.documents,
		    ((struct listed_document){ { scope_parse(document.scope), document.path,
			document.sha256, document.stale, document.size } }));
	}
	return layer.sha256.len == 0 || policy_file_digest_is_valid(layer.sha256);
}

struct last_good_layers
last_good_open(struct last_good_file *file, const char *directory, const char *region,
    struct file_writer *writer, struct arena *arena)
{
	struct last_good_layers layers = { 0 };
	struct buf text = { 0 };
	struct state_record record;
	struct str content;

	*file = (struct last_good_file){ .writer = writer };
	if (writer == NULL)
		return layers;
	file->path = mem_strdup(arena_printf(arena, "%s/last-good-%s", directory, region));
	if (file_read(file->path, FILE_BYTES_MAX, &text, NULL) != OK) {
		buf_fini(&text);
		return layers;
	}
	content = buf_move(arena, &text);
	file->hash = hash_bytes(content.p, content.len);
	if (!state_file_decode(&content, arena, &record)) {
		log_warn("ignoring a damaged list of the last good policies: path=%s", file->path);
		return layers;
	}
	for (uint32_t i = 0; i < record.rows.len; i++) {
		struct last_good_layer layer;

		if (decode_layer(record.rows.items[i], arena, &layer))
			avec_push(arena, &layers.list, layer);
	}
	return layers;
}

static struct value
encode_layer(const struct last_good_layer *layer, struct arena *arena)
{
	const size_t n = layer->listing.documents.n;
	struct value *documents = arena_array(arena, n, sizeof(*documents));

	for (size_t i = 0; i < n; i++) {
		const struct catalog_document *document = &layer->listing.documents.items[i].entry;

		documents[i] = OBJECT(arena,
		    { "scope", value_string_c(scope_text(arena, document->scope)) },
		    { "path", value_string(document->path) },
		    { "sha256", value_string(document->sha256) },
		    { "size", wire_u64(arena, document->size) },
		    { "stale", value_bool(document->is_stale) });
	}
	return OBJECT(arena, { "scope", value_string_c(scope_text(arena, layer->bundle.scope)) },
	    { "version", wire_u64(arena, layer->bundle.version) },
	    { "activation", wire_u64(arena, layer->bundle.activation) },
	    { "sha256", value_string(layer->bundle.sha256) },
	    { "documents", value_array(documents, n) });
}

static void
on_written(void *owner, const struct diag *error)
{
	UNUSED(owner);
	if (error != NULL)
		log_warn("cannot store the list of the last good policies: path=%s error=%s",
		    error->file, error->text);
}

void
last_good_save(struct last_good_file *file, const struct last_good_layers *layers,
    struct arena *arena)
{
	struct file_write request = { file->path, FILE_WRITE_REMOVE, .done = on_written };
	const size_t n = layers->list.n;
	uint64_t hash = 0;

	if (file->writer == NULL)
		return;
	if (n != 0) {
		struct value *rows = arena_array(arena, n, sizeof(*rows));

		for (size_t i = 0; i < n; i++)
			rows[i] = encode_layer(&layers->list.items[i], arena);
		state_file_encode(&(struct state_record){ STR(""), .rows = value_array(rows, n) },
		    &request.content);
		request.mode = FILE_WRITE_ATOMIC;
		hash = hash_bytes(request.content.data, request.content.len);
	}
	if (hash != file->hash)
		file_writer_submit(file->writer, request);
	else
		buf_fini(&request.content);
	file->hash = hash;
}

void
last_good_close(struct last_good_file *file)
{
	mem_free(file->path);
}
