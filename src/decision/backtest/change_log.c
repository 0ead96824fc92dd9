/* The backtest's change log, encoded as varints with delta-encoded timestamps. */
#include "decision/backtest/change_log.h"

#include <assert.h>

#include "base/protobuf.h"

enum { BLOCK_BYTES = 1 << 20, KINDS = 3 };

void
change_log_fini(struct change_log *log)
{
	for (size_t i = 0; i < log->blocks.n; i++)
		buf_fini(&log->blocks.items[i]);
	vec_fini(&log->blocks);
}

/* Writing */

static struct buf *
last_block(struct change_log *log)
{
	if (log->blocks.n == 0 || vec_last(&log->blocks).len >= BLOCK_BYTES)
		vec_push(&log->blocks, ((struct buf){ 0 }));
	return &vec_last(&log->blocks);
}

enum err
change_log_add(struct change_log *log, const struct change *change, struct diag *diag)
{
	int64_t tick_s = MAX(change->tick_s, log->added_s);
	struct buf *block = last_block(log);
	size_t before = block->len;

	if (log->bytes > CHANGE_LOG_BYTES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "cannot replay: the history needs more than %d MiB; use a shorter --since",
		    CHANGE_LOG_BYTES_MAX >> 20);
	proto_add_number(block, (uint64_t)change->target * KINDS + change->kind);
	proto_add_number(block, (uint64_t)(tick_s - log->added_s));
	if (change->kind == CHANGE_QUERIED) {
		proto_add_number(block, change->queried.len);
		buf_add_str(block, change->queried);
	} else {
		/* Adding 1 makes "unknown" a one-byte 0. */
		proto_add_number(block, (uint32_t)(change->number + 1));
	}
	log->added_s = tick_s;
	log->bytes += block->len - before;
	return OK;
}

/* Reading */

static uint64_t
read_varint(struct proto *in)
{
	uint64_t n = 0;
	bool ok = proto_next_number(in, &n);

	assert(ok);
	return n;
}

/* Returns the block that holds the next change, or NULL at the end. */
static const struct buf *
next_block(struct change_log *log)
{
	struct buf *block;

	while (log->block < log->blocks.n) {
		block = &log->blocks.items[log->block];
		if (log->at < block->len)
			return block;
		if (log->block + 1 == log->blocks.n)
			break; /* The last block may still grow. */
		buf_fini(block);
		log->block++;
		log->at = 0;
	}
	return NULL;
}

static bool
read_next(struct change_log *log)
{
	const struct buf *block = next_block(log);
	struct change *next = &log->next;
	struct proto in;
	uint64_t n;

	if (block == NULL)
		return false;
	in = proto_from(str_from(block->data + log->at, block->len - log->at));
	n = read_varint(&in);
	*next = (struct change){ .target = (uint32_t)(n / KINDS),
		.kind = (enum change_kind)(n % KINDS),
		.tick_s = next->tick_s + (int64_t)read_varint(&in),
		.queried = STR("") };
	if (next->kind == CHANGE_QUERIED) {
		n = read_varint(&in);
		next->queried = str_from((const char *)in.p, (size_t)n);
		in.p += n;
	} else {
		next->number = (uint32_t)read_varint(&in) - 1;
	}
	log->at = (size_t)((const char *)in.p - block->data);
	return true;
}

bool
change_log_next(struct change_log *log, int64_t until_s, struct change *ret)
{
	if (!log->has_next)
		log->has_next = read_next(log);
	if (!log->has_next || log->next.tick_s > until_s)
		return false;
	log->has_next = false;
	*ret = log->next;
	return true;
}
