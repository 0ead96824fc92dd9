/* Packed changes: numbers of base 128, the time as seconds since the one before. */
#include "decision/backtest/change_log.h"

#include <assert.h>

#include "base/proto.h"

enum { BLOCK_BYTES = 1 << 20, KINDS = 3 };

void
changes_fini(struct changes *changes)
{
	for (size_t i = 0; i < changes->blocks.n; i++)
		buf_fini(&changes->blocks.items[i]);
	vec_fini(&changes->blocks);
}

/* -- adding -------------------------------------------------------------------- */

static struct buf *
last_block(struct changes *changes)
{
	struct buf *last = changes->blocks.n == 0 ?
	    NULL :
	    &changes->blocks.items[changes->blocks.n - 1];

	if (last != NULL && last->len < BLOCK_BYTES)
		return last;
	vec_push(&changes->blocks, ((struct buf){ 0 }));
	return &changes->blocks.items[changes->blocks.n - 1];
}

enum err
changes_add(struct changes *changes, const struct change *change,
    struct diag *diag)
{
	int64_t tick_s = MAX(change->tick_s, changes->added_s);
	struct buf *block = last_block(changes);
	size_t before = block->len;

	if (changes->bytes > CHANGES_BYTES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "decisions and changes take more than %d MiB: a shorter "
		    "--since has fewer",
		    CHANGES_BYTES_MAX >> 20);
	proto_add_number(block,
	    (uint64_t)change->target * KINDS + change->kind);
	proto_add_number(block, (uint64_t)(tick_s - changes->added_s));
	if (change->kind == CHANGE_QUERIED) {
		proto_add_number(block, change->queried.len);
		buf_add_str(block, change->queried);
	} else {
		/* What is not known is 0 then. */
		proto_add_number(block, (uint32_t)(change->number + 1));
		proto_add_number(block, (uint32_t)(change->needed + 1));
	}
	changes->added_s = tick_s;
	changes->bytes += block->len - before;
	return OK;
}

/* -- reading ------------------------------------------------------------------- */

static uint64_t
take(struct proto *in)
{
	uint64_t n = 0;
	bool there = proto_next_number(in, &n);

	assert(there);
	return n;
}

/* The block with the next one; NULL where all are read. */
static const struct buf *
next_block(struct changes *changes)
{
	struct buf *block;

	while (changes->block < changes->blocks.n) {
		block = &changes->blocks.items[changes->block];
		if (changes->at < block->len)
			return block;
		if (changes->block + 1 == changes->blocks.n)
			break; /* more may be added to it */
		buf_fini(block);
		changes->block++;
		changes->at = 0;
	}
	return NULL;
}

static bool
read_next(struct changes *changes)
{
	const struct buf *block = next_block(changes);
	struct change *next = &changes->next;
	struct proto in;
	uint64_t n;

	if (block == NULL)
		return false;
	in = proto_from(str_from(block->data + changes->at,
	    block->len - changes->at));
	n = take(&in);
	*next = (struct change){ .target = (uint32_t)(n / KINDS),
		.kind = (enum change_kind)(n % KINDS),
		.tick_s = next->tick_s + (int64_t)take(&in),
		.queried = STR("") };
	if (next->kind == CHANGE_QUERIED) {
		n = take(&in);
		next->queried = str_from((const char *)in.p, (size_t)n);
		in.p += n;
	} else {
		next->number = (uint32_t)take(&in) - 1;
		next->needed = (uint32_t)take(&in) - 1;
	}
	changes->at = (size_t)((const char *)in.p - block->data);
	return true;
}

bool
changes_next(struct changes *changes, int64_t until_s, struct change *ret)
{
	if (!changes->has_next)
		changes->has_next = read_next(changes);
	if (!changes->has_next || changes->next.tick_s > until_s)
		return false;
	changes->has_next = false;
	*ret = changes->next;
	return true;
}
