/* Paged table scans, stored bundles and tick times for policy evaluation. */
#include "controller/replica/eval_inputs.h"

enum { SCAN_PAGE_BYTES = 128 << 10 }; /* of rows per page of a scan */

int64_t
latest_tick_ns(int64_t decided_ns)
{
	return MAX((clock_wall_ns() / NS_PER_S - TICK_LATE_S) * NS_PER_S, decided_ns + 1);
}

enum err
table_scan(struct state_view *view, enum state_table table, table_scan_fn *fn, void *data,
    struct diag *diag)
{
	return table_scan_part(view, table, (struct state_list_query){ 0 }, NULL, fn, data, diag);
}

/* The rows of 12,000 targets take about 50 MB, and a tick allocates as much
 * again. The scan therefore reads one page at a time and reuses its arena. */
enum err
table_scan_part(struct state_view *view, enum state_table table, struct state_list_query query,
    const bool *stop, table_scan_fn *fn, void *data, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct state_page page;
	struct buf next = { 0 };
	enum err e;

	query.bytes = SCAN_PAGE_BYTES;
	do {
		arena_reset(arena);
		e = state_list_page(view, table, &query, arena, &page, diag);
		if (e != OK)
			break;
		for (uint32_t i = 0; i < page.rows.len; i++)
			fn(data, page.rows.items[i], arena);
		buf_clear(&next);
		buf_add_str(&next, page.next);
		query.cursor = buf_str(&next);
	} while (next.len != 0 && (stop == NULL || !*stop));
	buf_fini(&next);
	arena_free(arena);
	return e;
}

enum err
table_read_all(struct state_view *view, enum state_table table, struct str region,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	struct state_list_query query = { .region = region };
	VEC(struct value) rows = { 0 };
	struct row_object_ref last;
	enum err e;

	for (;;) {
		struct value part;
		uint32_t i;

		e = state_list(view, table, &query, arena, &part, diag);
		if (e != OK)
			return e;
		for (i = 0; i < part.len; i++)
			avec_push(arena, &rows, part.items[i]);
		if (part.len < STATE_LIST_MAX)
			break;
		row_object_ref_read(part.items[part.len - 1], &last);
		query.after = last.key;
	}
	*ret = value_array(rows.items, rows.n);
	return OK;
}

enum err
stored_bundle_read(struct state_view *view, enum view_disposal disposal, struct str sha256,
    struct arena *arena, struct bundle *ret, struct diag *diag)
{
	struct buf archive = { 0 };
	uint64_t size;
	enum err e = state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, &archive, &size, diag);

	if (disposal == VIEW_CLOSE)
		state_view_close(view);
	if (e == OK)
		e = bundle_read_archive(arena, buf_str(&archive), ret, diag);
	buf_fini(&archive);
	return e;
}

static enum err
read_stored_blob(void *view, struct str sha256, struct buf *out, struct diag *diag)
{
	uint64_t size;

	return state_bundle_read(view, sha256, 0, STATE_BUNDLE_MAX, out, &size, diag);
}

struct blob_reader
stored_blob_reader(struct state_view *view)
{
	return (struct blob_reader){ read_stored_blob, view };
}
