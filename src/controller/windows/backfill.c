/* Backfill of metric blocks from peers (anti-entropy). A new or restarted
 * member fetches the closed blocks that it missed. If no peer answers, its
 * windows stay cold and it only scales out until they fill.
 *
 * A position combines a file's start time in seconds with an offset in that
 * file. */
#include <fcntl.h>
#include <unistd.h>

#include "controller/windows/block_store.h"

enum {
	FETCH_AFTER_S = 15, /* by then the peers have closed the missed blocks */
	FETCH_RETRY_S = 3,
	FETCH_GIVE_UP_S = 120,
	FETCH_TIMEOUT_MS = 10000,
};
#define FETCH_BYTES_MAX (UINT64_C(512) << 20)

/* Serving */

struct serve_job {
	const struct block_store *slots;
	struct cluster_reply *reply;
	int64_t since_s;
	uint64_t position;
	struct buf records;
};

static void
serve_read(void *data)
{
	struct serve_job *job = data;

	job->position = block_store_read(job->slots, WINDOW_INTERVAL_S, job->since_s, job->position,
	    &job->records);
}

static void
serve_respond(struct serve_job *job, enum err code)
{
	struct arena *arena = arena_new();
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(WIRE_BLOCKS,
		WIRE_FIELDS(blocks, .code = value_string_c(err_name(code)),
		    .position = wire_u64(arena, job->position)),
		buf_str(&job->records), &bytes, &diag) != OK)
		log_error("cannot encode backfill response: error=%s", diag.text);
	cluster_reply(job->reply, bytes.data, bytes.len);
	buf_fini(&bytes);
	buf_fini(&job->records);
	arena_free(arena);
	mem_free(job);
}

static void
serve_done(void *data)
{
	serve_respond(data, OK);
}

void
windows_serve_backfill(void *data, const struct wire_message *message, struct cluster_reply *reply)
{
	struct serve_job *job = mem_zalloc(sizeof(*job));
	struct wire_get_blocks msg;

	wire_get_blocks_read(message->fields, &msg);
	job->slots = windows_blocks(data);
	job->reply = reply;
	job->since_s = msg.since;
	job->position = msg.position;
	if (job->slots == NULL)
		serve_respond(job, ERR_NOTFOUND);
	else if (net_pool_submit(job->slots->rt->pool, serve_read, serve_done, job) != OK)
		serve_respond(job, ERR_BUSY);
}

/* Fetching */

struct load_job {
	struct block_store *slots;
	struct buf records;
	bool last;
	size_t n; /* records that were missing here */
};

/* Returns the start of the oldest 10-second block to backfill. */
static int64_t
oldest_block_s(const struct block_store *blocks)
{
	return blocks->fetch_s - blocks->fetch_s % WINDOW_INTERVAL_S -
	    BACKFILL_BLOCKS * WINDOW_INTERVAL_S;
}

/* Marks the blocks that this member received completely. Backfill skips them. */
static void
mark_complete_blocks(struct block_store *blocks)
{
	int64_t s = oldest_block_s(blocks);
	size_t i;

	for (i = 0; i < BACKFILL_BLOCKS; i++, s += WINDOW_INTERVAL_S)
		blocks->own[i] = window_store_interval_coverage(windows_store(blocks->windows),
				     s) == WINDOW_INTERVAL_S;
	blocks->own_marked = true;
}

static size_t
load_record(struct block_store *blocks, struct str rest, size_t *ret_n)
{
	struct window_store *store = windows_store(blocks->windows);
	struct block_span span;
	struct diag diag = { 0 };
	size_t size;
	int64_t i;

	if (rest.len < BLOCK_HEADER_SIZE || metric_block_peek(rest, &size, &span, &diag) != OK ||
	    size > rest.len)
		return 0;
	i = (span.start_s - oldest_block_s(blocks)) / WINDOW_INTERVAL_S;
	if (span.width_s != WINDOW_INTERVAL_S || span.start_s < oldest_block_s(blocks) ||
	    i >= BACKFILL_BLOCKS || blocks->own[i])
		return size;
	if (window_store_restore_block(store, str_from(rest.p, size), &diag) != OK) {
		log_warn("invalid backfill record: error=%s", diag.text);
		return 0;
	}
	++*ret_n;
	return size;
}

static void
load_records(void *data)
{
	struct load_job *job = data;
	struct block_store *blocks = job->slots;
	struct str rest = buf_str(&job->records);

	while (rest.len != 0) {
		size_t size;

		windows_lock(blocks->windows);
		size = load_record(blocks, rest, &job->n);
		windows_unlock(blocks->windows);
		if (size == 0)
			break;
		rest = str_from(rest.p + size, rest.len - size);
	}
	if (!job->last)
		return;
	windows_lock(blocks->windows);
	window_store_restore_end(windows_store(blocks->windows));
	windows_unlock(blocks->windows);
}

static void
load_done(void *data)
{
	struct load_job *job = data;
	struct block_store *blocks = job->slots;

	blocks->fetched += job->n;
	blocks->fetching = false;
	blocks->fetch_due_s = 0; /* request the next chunk at once */
	if (job->last) {
		blocks->fetch_s = 0;
		if (blocks->fetched != 0)
			log_info("backfilled metric windows from a peer: records=%zu",
			    blocks->fetched);
	}
	buf_fini(&job->records);
	mem_free(job);
}

/* Starts over with the next peer. */
static void
try_next_peer(struct block_store *blocks)
{
	blocks->fetching = false;
	blocks->fetch_member++;
	blocks->fetch_position = 0;
}

static void
on_fetch_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	struct block_store *blocks = data;
	struct load_job *job;
	struct arena *arena;
	struct wire_message message;
	struct wire_blocks msg = { .position = 0 };
	struct diag diag = { 0 };

	arena = arena_new();
	if (e == OK)
		e = wire_decode(arena, str_from((const char *)bytes, len), WIRE_CHANNEL_PEER,
		    &message, &diag);
	if (e == OK && message.type == WIRE_BLOCKS)
		wire_blocks_read(message.fields, &msg);
	if (e != OK || !str_eq_c(msg.code, "OK")) {
		try_next_peer(blocks);
		arena_free(arena);
		return;
	}
	job = mem_zalloc(sizeof(*job));
	job->slots = blocks;
	buf_add_str(&job->records, message.body);
	blocks->fetch_position = msg.position;
	blocks->fetch_bytes += message.body.len;
	job->last = blocks->fetch_position == 0 || blocks->fetch_bytes > FETCH_BYTES_MAX;
	arena_free(arena);
	if (net_pool_submit(blocks->rt->pool, load_records, load_done, job) == OK)
		return;
	buf_fini(&job->records);
	mem_free(job);
	try_next_peer(blocks);
}

static void
fetch_from(struct block_store *blocks, uint64_t member)
{
	struct arena *arena = arena_new();
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	e = wire_encode_fields(WIRE_GET_BLOCKS,
	    WIRE_FIELDS(get_blocks, .since = value_int(oldest_block_s(blocks)),
		.position = wire_u64(arena, blocks->fetch_position)),
	    str_from("", 0), &bytes, &diag);
	if (e == OK)
		e = cluster_request(replica_cluster(blocks->replica), member, bytes.data, bytes.len,
		    FETCH_TIMEOUT_MS, on_fetch_response, blocks);
	blocks->fetching = e == OK;
	if (e != OK)
		try_next_peer(blocks);
	buf_fini(&bytes);
	arena_free(arena);
}

void
backfill_poll(struct block_store *blocks, int64_t now_s)
{
	struct cluster_status status;
	size_t others;

	if (blocks->fetch_s == 0 || blocks->fetching ||
	    now_s < MAX(blocks->fetch_s + FETCH_AFTER_S, blocks->fetch_due_s))
		return;
	if (!blocks->own_marked) {
		if (!windows_trylock(blocks->windows))
			return;
		mark_complete_blocks(blocks);
		windows_unlock(blocks->windows);
	}
	cluster_status(replica_cluster(blocks->replica), &status);
	others = status.n_members - 1; /* this member is first in the list */
	if (others == 0 || now_s > blocks->fetch_s + FETCH_GIVE_UP_S) {
		blocks->fetch_s = 0;
		return;
	}
	blocks->fetch_due_s = now_s + FETCH_RETRY_S;
	fetch_from(blocks, status.members[1 + blocks->fetch_member % others].id);
}
