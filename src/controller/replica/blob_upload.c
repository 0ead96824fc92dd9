/* The bytes of a bundle, a document or a backup on their way into the state: piece after
 * piece through the log.
 *
 * The next piece is proposed when the one before is applied: a large bundle
 * must not fill the log's queue, in which the decisions of ticks stand as
 * well. Where it breaks off, what came so far is of no use to anybody, and the
 * state drops it (storage/state/blob.c). */
#include "controller/replica/blob_upload.h"

struct upload {
	struct replica *replica;
	struct arena *arena;
	struct str principal;
	struct blob_range all;
	replica_done_fn *done;
	void *data;
	size_t next; /* the first byte that was not proposed yet */
};

static void upload_next(struct upload *upload);

static void
piece_done(enum err e, const struct state_result *result, void *data)
{
	struct upload *upload = data;

	if (e != OK || result->code != OK ||
	    upload->next == upload->all.bytes.len)
		upload->done(e, result, upload->data);
	else
		upload_next(upload);
}

static void
upload_next(struct upload *upload)
{
	struct state_command command = {
		.kind = STATE_PUT_CHUNK,
		.principal = upload->principal,
	};
	struct diag diag = { 0 };
	enum err e;

	command.body = str_from(upload->all.bytes.p + upload->next,
	    MIN(upload->all.bytes.len - upload->next,
	    (size_t)STATE_CHUNK_SIZE));
	command.args = wire_object(upload->arena, ARGS_FIELDS(put_chunk,
	    .sha256 = value_string_c(upload->all.sha256),
	    .chunk = wire_u64(upload->arena, upload->all.first +
		upload->next / STATE_CHUNK_SIZE)));
	upload->next += command.body.len;
	e = replica_submit(upload->replica, &command, piece_done, upload,
	    &diag);
	if (e != OK)
		upload->done(e, NULL, upload->data);
}

void
blob_upload_start(struct replica *replica, struct arena *arena,
    struct str principal, const struct blob_range *bytes, replica_done_fn *done,
    void *data)
{
	struct upload *upload = arena_zalloc(arena, sizeof(*upload));

	*upload = (struct upload){ .replica = replica, .arena = arena,
		.principal = principal, .all = *bytes, .done = done,
		.data = data };
	upload_next(upload);
}
