/* Uploads a blob into the replicated state in chunks, with one chunk in flight
 * (stop-and-wait).
 *
 * A large bundle must not fill the proposal queue, which tick decisions share.
 * The state machine garbage-collects the chunks of an interrupted upload. */
#include "controller/replica/blob_upload.h"

struct upload {
	struct replica *replica;
	struct arena *arena;
	struct str principal;
	struct blob_range range;
	replica_done_fn *done;
	void *data;
	size_t next; /* offset of the first byte not yet proposed */
};

static void upload_next(struct upload *upload);

static void
on_chunk_applied(enum err e, const struct state_result *result, void *data)
{
	struct upload *upload = data;

	if (e != OK || result->code != OK || upload->next == upload->range.bytes.len)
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

	command.body = str_from(upload->range.bytes.p + upload->next,
	    MIN(upload->range.bytes.len - upload->next, (size_t)STATE_CHUNK_SIZE));
	command.args = wire_object(upload->arena,
	    ARGS_FIELDS(put_chunk, .sha256 = value_string_c(upload->range.sha256),
		.chunk = wire_u64(upload->arena,
		    upload->range.first + upload->next / STATE_CHUNK_SIZE)));
	if (upload->next == 0) {
		command.upload_region = upload->range.region;
		command.upload_namespace = upload->range.namespace;
		command.upload_size = upload->range.bytes.len;
	}
	upload->next += command.body.len;
	e = replica_submit(upload->replica, &command, on_chunk_applied, upload, &diag);
	if (e == ERR_LIMIT) /* A result carries the message to the user. */
		upload->done(OK,
		    &(struct state_result){ .code = e, .text = diag.text, .value = VALUE_UNDEF },
		    upload->data);
	else if (e != OK)
		upload->done(e, NULL, upload->data);
}

void
blob_upload_start(struct replica *replica, struct arena *arena, struct str principal,
    const struct blob_range *bytes, replica_done_fn *done, void *data)
{
	struct upload *upload = arena_zalloc(arena, sizeof(*upload));

	*upload = (struct upload){ .replica = replica,
		.arena = arena,
		.principal = principal,
		.range = *bytes,
		.done = done,
		.data = data };
	upload_next(upload);
}
