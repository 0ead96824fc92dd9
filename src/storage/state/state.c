/* Lifecycle of the state machine: opening, read views, snapshots and status. */
#include <assert.h>
#include <stdio.h>

#include "storage/state/internal.h"

enum { COMMIT_RESERVE = 2 << 20 };

/* The quota is under half of the map, which leaves room for copy-on-write pages
 * and for the commands that still run above it (apply.c). */
static uint64_t
map_quota(uint64_t map)
{
	return MIN(map / 2 - MIN(map / 8, (uint64_t)COMMIT_RESERVE), (uint64_t)STATE_QUOTA_MAX);
}

/* The inverse of map_quota(). */
static uint64_t
map_for_quota(uint64_t quota)
{
	return MIN(2 * (quota + COMMIT_RESERVE), (quota + 2) / 3 * 8);
}

/* The own quota follows the map, so that this member can take over as leader without
 * refusing all writes. No row depends on the size of the map. */
void
state_grow(struct state *state, uint64_t bytes, uint64_t quota_max)
{
	bool grown = true;

	while (grown && state_quota(state) < quota_max && bytes > state_quota(state) / 4 * 3)
		grown = store_grow(state->store,
		    MIN(2 * store_map_bytes(state->store), map_for_quota(quota_max)));
}

static enum err
check_format(struct store_txn *view, struct diag *diag)
{
	unsigned format;
	enum err e = format_read(view, &format, diag);

	return e == OK ? format_check_supported(format, diag) : e;
}

enum err
state_open(const char *dir, const struct store_options *options, struct state **ret_state,
    struct diag *diag)
{
	struct store *store = NULL;
	struct store_txn *view = NULL;
	enum err e = store_open(dir, options, &store, diag);

	if (e == OK)
		e = store_view(store, &view, diag);
	if (e == OK)
		e = check_format(view, diag);
	if (e != OK) {
		store_abort(view);
		store_close(store);
		return e;
	}
	*ret_state = mem_zalloc(sizeof(**ret_state));
	(*ret_state)->store = store;
	/* The file has the size that an earlier run was configured with or grew to. */
	state_grow(*ret_state, quota_used_bytes(view), map_quota(store_file_bytes(store)));
	store_abort(view);
	return OK;
}

void
state_close(struct state *state)
{
	if (state == NULL)
		return;
	store_abort(state->txn);
	store_close(state->store);
	mem_free(state);
}

uint64_t
state_quota(struct state *state)
{
	return map_quota(store_map_bytes(state->store));
}

struct store_progress
state_progress(struct state *state)
{
	return store_progress(state->store);
}

uint64_t
state_map_bytes(struct state *state)
{
	return store_map_bytes(state->store);
}

enum err
state_restore(struct state *state, struct str dump, struct diag *diag)
{
	struct store_txn *view = NULL;
	uint64_t bytes = 0;
	enum err e;

	assert(state->txn == NULL);
	e = store_restore(state->store, dump, diag);
	/* Without a free view, the next entry makes the map grow. */
	if (e == OK && store_view(state->store, &view, NULL) == OK) {
		bytes = quota_used_bytes(view);
		e = check_format(view, diag);
	}
	store_abort(view);
	/* A snapshot does not record the leader's quota. Grow now if the local quota would
	 * stop decisions, and otherwise with the next entry. Add little room, because
	 * this quota applies to the cluster if this member becomes the leader. */
	if (bytes >= state_quota(state) / 2 * 3)
		state_grow(state, bytes, MIN(bytes / 3 * 4, (uint64_t)STATE_QUOTA_MAX));
	return e;
}

/* Views */

enum err
state_view_open(struct state *state, struct state_view **ret_view, struct diag *diag)
{
	struct state_view view = { 0 };
	enum err e = store_view(state->store, &view.txn, diag);

	if (e != OK)
		return e;
	e = counters_read(view.txn, &view.counters, diag);
	if (e != OK) {
		store_abort(view.txn);
		return e;
	}
	*ret_view = mem_alloc(sizeof(**ret_view));
	**ret_view = view;
	return OK;
}

void
state_view_close(struct state_view *view)
{
	if (view == NULL)
		return;
	store_abort(view->txn);
	mem_free(view);
}

enum err
state_verify(struct state_view *view, struct diag *diag)
{
	return store_verify(view->txn, diag);
}

enum err
state_dump(struct state_view *view, struct buf *out, struct diag *diag)
{
	return store_dump(view->txn, out, diag);
}

enum err
state_check_dump(struct str dump, struct diag *diag)
{
	return store_dump_check(dump, diag);
}

uint64_t
state_digest(const struct store_txn *txn)
{
	unsigned char hash[SHA256_SIZE];
	uint64_t digest = 0;

	store_state_hash(txn, hash);
	for (size_t i = 0; i < sizeof(digest); i++)
		digest = digest << 8 | hash[i];
	return digest == 0 ? 1 : digest; /* 0 is reserved for "no digest" */
}

enum err
state_status(struct state_view *view, struct state_status *ret, struct diag *diag)
{
	const struct store_stamp *stamp = store_stamp(view->txn);
	unsigned char hash[SHA256_SIZE];
	unsigned format;
	enum err e = format_read(view->txn, &format, diag);

	if (e != OK)
		return e;
	store_state_hash(view->txn, hash);
	*ret = (struct state_status){
		.index = stamp->index,
		.term = stamp->term,
		.revision = view->counters.n[COUNTER_REVISION],
		.timeline = view->counters.n[COUNTER_TIMELINE],
		.format = format,
		.time = (int64_t)view->counters.n[COUNTER_TIME],
		.rows = stamp->rows,
		.bytes = quota_used_bytes(view->txn),
		.restore_bytes = restore_blob_bytes(view->txn),
		.digest = state_digest(view->txn),
	};
	hex_encode(hash, SHA256_SIZE, ret->hash);
	return OK;
}
