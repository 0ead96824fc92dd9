/* What people ask of this member's history. Much of it may have to be read for a few rows:
 * a worker does that, for which no tick waits. */
#include <inttypes.h>
#include <stdio.h>

#include "controller/handlers/internal.h"
#include "controller/replica/history_writer.h"
#include "controller/windows/persist.h"

enum {
	NAMED_PIECE = 4 << 20,
	NO_TAPE_S = 3600, /* what such a decision counts for: it is worth asking others */
};

#define HISTORY_ARGS(FIELD) \
	FIELD(begin, I64, OPTIONAL, "start, in Unix seconds") \
	FIELD(end, I64, OPTIONAL, "end, in Unix seconds") \
	FIELD(newest, BOOL, OPTIONAL, "newest first") \
	FIELD(whole, BOOL, OPTIONAL, "include the recorded inputs") \
	FIELD(taped, BOOL, OPTIONAL, "prefer a member with recordings") \
	FIELD(minutes, BOOL, OPTIONAL, "include checkpoints") \
	FIELD(digest, STR, OPTIONAL, "SHA-256 of the blob") \
	FIELD(version, U64, OPTIONAL, "bundle version") \
	FIELD(offset, U64, OPTIONAL, "in bytes") \
	FIELD(width, U64, OPTIONAL, "block width: 10 or 60 seconds") \
	FIELD(lacks, BOOL, OPTIONAL, "only report the missing seconds")
RPC_ARGS(history_args, HISTORY_ARGS)

struct reading {
	struct request *request;
	struct history_args asked;
	struct value rows;
	uint64_t size;
	struct buf bytes;
	int64_t lacks_s; /* so much of what is asked is missing here */
	enum err e;
	struct diag diag;
};

/* Where the last page ended; the first one has no cursor. */
static MUST_CHECK enum err
read_cursor(struct reading *reading, uint64_t *ret)
{
	struct str cursor = reading->request->routing.cursor;

	*ret = 0;
	return cursor.len == 0 || str_to_u64(cursor, ret) ?
	    OK :
	    err_set(&reading->diag, ERR_INVAL, "cursor: it is none");
}

/* -- decisions ------------------------------------------------------------------------ */

/* Times of people are whole seconds. */
static int64_t
ns_of(int64_t seconds)
{
	return MIN(MAX(seconds, (int64_t)0), INT64_MAX / NS_PER_S - 1) *
	    NS_PER_S;
}

static const char *
time_text(struct arena *arena, int64_t ns)
{
	char text[RFC3339_MAX];

	clock_format_rfc3339(ns / NS_PER_S * NS_PER_S, text);
	return arena_strdup(arena, text);
}

/* When the record was made that stands before that one. */
static int64_t
time_before(struct history *history, uint64_t number)
{
	const struct history_query query = { .after = number,
		.newest_first = true };
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	int64_t time_ns = history_next(reader, &record) ? record.time_ns : 0;

	history_reader_free(reader);
	return time_ns;
}

/* Where something may be missing, says so, and how much. */
static void
note_gaps(struct reading *reading, struct history *history,
    const struct history_query *asked)
{
	const struct history_query query = { .kinds = 1u << HISTORY_GAP,
		.from_ns = asked->from_ns,
		.to_ns = asked->to_ns };
	struct arena *arena = reading->request->arena;
	int64_t from_ns = history_counts(history).from_ns;
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	int64_t lacks_ns = MAX((from_ns == 0 ? clock_wall_ns() : from_ns) -
		asked->from_ns,
	    (int64_t)0);
	const char *note = NULL;

	if (from_ns > asked->from_ns)
		note = arena_printf(arena, "this member's history begins at %s",
		    time_text(arena, from_ns));
	while (history_next(reader, &record)) {
		int64_t before_ns = time_before(history, record.number);

		lacks_ns += record.time_ns - MAX(before_ns, asked->from_ns);
		note = arena_printf(arena,
		    "%s%sthis member was away before %s: there others may know more",
		    note == NULL ? "" : note, note == NULL ? "" : "; ",
		    time_text(arena, record.time_ns));
	}
	history_reader_free(reader);
	reading->lacks_s = lacks_ns / NS_PER_S;
	/* Who asks for tapes was told before. */
	reading->request->note = reading->asked.taped ? NULL : note;
}

/* What people get of a record; undefined where that is not asked for. */
static struct value
told(struct reading *reading, const struct history_record *record)
{
	struct arena *arena = reading->request->arena;
	struct value body = VALUE_UNDEF;
	struct row_history_entry past;

	if (record->kind != HISTORY_DECISION &&
	    (record->kind != HISTORY_MINUTE || !reading->asked.minutes))
		return VALUE_UNDEF;
	reading->e = value_from_msgpack(arena, record->body,
	    &msgpack_limits_default, &body, &reading->diag);
	if (reading->e != OK)
		return VALUE_UNDEF;
	if (record->kind == HISTORY_MINUTE)
		return ROW_WRITE(arena, history_entry, .minute = body);
	row_history_entry_read(body, &past);
	if (reading->asked.taped && !value_defined(past.tape) &&
	    reading->request->routing.cursor.len == 0)
		reading->lacks_s += NO_TAPE_S;
	return reading->asked.whole ? body : past.decision;
}

static void
list_read(void *data)
{
	struct reading *reading = data;
	struct request *request = reading->request;
	struct history *history =
	    history_writer_store(replica_history(request->replica));
	struct history_query query = { .key = request->routing.target,
		.region = request->routing.region,
		.from_ns = ns_of(reading->asked.begin),
		.to_ns = ns_of(reading->asked.end),
		.newest_first = reading->asked.newest };
	size_t limit = request_limit(request, PAGE_ROWS), bytes = 0;
	VEC(struct value) rows = { 0 };
	struct history_reader *reader;
	struct history_record record;

	reading->e = read_cursor(reading, &query.after);
	if (reading->e != OK)
		return;
	if (request->routing.cursor.len == 0)
		note_gaps(reading, history, &query);
	if (reading->asked.lacks && !reading->asked.taped)
		return;
	reader = history_read(history, &query);
	while (reading->e == OK && rows.n < limit && bytes < PAGE_BYTES &&
	    history_next(reader, &record)) {
		struct value row = told(reading, &record);

		query.after = record.number;
		if (!value_defined(row))
			continue;
		avec_push(request->arena, &rows, row);
		bytes += record.body.len;
	}
	if (rows.n == limit || bytes >= PAGE_BYTES)
		request->cursor = str_from_c(arena_printf(request->arena,
		    "%" PRIu64, query.after));
	history_reader_free(reader);
	reading->rows = value_array(rows.items, rows.n);
}

static void
list_answer(void *data)
{
	const struct reading *reading = data;

	if (reading->e == OK)
		request_done(reading->request, reading->rows, 0);
	else
		request_fail_diag(reading->request, &reading->diag);
}

/* What was read is the answer, which `answer` gives, unless another member knows more. */
static void
end(struct reading *reading, net_fn *answer)
{
	struct request *request = reading->request;

	if (reading->e != OK && reading->lacks_s == 0)
		request_fail_diag(request, &reading->diag);
	else if (reading->asked.lacks)
		request_done(request, value_int(reading->lacks_s), 0);
	else
		history_proxy_search(request, reading->lacks_s, answer,
		    reading);
}

static void
list_done(void *data)
{
	end(data, list_answer);
}

static void
start(struct request *request, net_fn *read, net_fn *done)
{
	struct reading *reading = arena_zalloc(request->arena,
	    sizeof(*reading));

	reading->request = request;
	reading->asked = get_history_args(request);
	if (history_proxy_continue(request))
		return;
	if (replica_history(request->replica) == NULL) {
		reading->e = err_set(&reading->diag, ERR_NOTFOUND,
		    "this member keeps no history: --history-retention-size is 0");
		reading->lacks_s = INT32_MAX;
		end(reading, list_answer);
	} else if (net_pool_submit(get_handlers(request)->rt->background_pool,
		       read, done, reading) != OK)
		request_fail(request, ERR_BUSY, "%s", err_text(ERR_BUSY));
}

static void
past_list(struct request *request)
{
	start(request, list_read, list_done);
}

/* -- what they name --------------------------------------------------------------------- */

/* Whoever may read the region's decisions may read what they name, and nothing else. */
static bool
is_named(struct history *history, struct str region, struct str digest)
{
	const struct history_query query = {
		.region = str_eq_c(region, "*") ? STR("") : region,
		.named = digest,
		.newest_first = true
	};
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	bool found = digest.len != 0 && history_next(reader, &record);

	history_reader_free(reader);
	return found;
}

/* A version of the region's bundle, though it may never have decided. */
static enum err
read_version(struct reading *reading)
{
	struct request *request = reading->request;
	struct state_view *view;
	struct row_version version;
	struct value row;
	enum err e = replica_open_view(request->replica, &view, &reading->diag);

	if (e != OK)
		return e;
	e = state_get(view, STATE_TABLE_VERSION,
	    str_from_c(arena_printf(request->arena, STR_FMT "/%" PRIu64,
		STR_ARG(request->routing.region), reading->asked.version)),
	    request->arena, &row, &reading->diag);
	row_version_read(e == OK ? row : VALUE_UNDEF, &version);
	if (e == OK)
		e = state_bundle_read(view, version.sha256, 0, STATE_BUNDLE_MAX,
		    &reading->bytes, &reading->size, &reading->diag);
	state_view_close(view);
	return e;
}

/* From the history, or as long as that has it not yet, from the state. */
static enum err
read_named(struct reading *reading, struct str digest)
{
	char name[SHA256_HEX_SIZE];
	enum err e;

	if (!is_named(history_writer_store(replica_history(reading->request
							       ->replica)),
		reading->request->routing.region, digest))
		return err_set(&reading->diag, ERR_NOTFOUND,
		    "no decision that is kept here names it");
	e = history_named(history_writer_store(replica_history(reading->request
								   ->replica)),
	    digest, &reading->bytes, &reading->diag);
	IGNORE_RESULT(snprintf(name, sizeof(name), STR_FMT, STR_ARG(digest)));
	if (e == ERR_NOTFOUND)
		e = history_writer_find_blob(replica_history(reading->request
								 ->replica),
		    name, &reading->bytes, &reading->diag);
	return e != OK || reading->bytes.len != 0 ?
	    e :
	    err_set(&reading->diag, ERR_NOTFOUND,
		"it was not kept, and is gone");
}

static void
named_read(void *data)
{
	struct reading *reading = data;
	struct request *request = reading->request;
	struct str all;
	uint64_t offset;

	reading->e = reading->asked.version != 0 ?
	    read_version(reading) :
	    read_named(reading, reading->asked.digest);
	reading->lacks_s = reading->e == ERR_NOTFOUND ? INT32_MAX : 0;
	if (reading->e != OK)
		return;
	all = buf_str(&reading->bytes);
	offset = MIN(reading->asked.offset, (uint64_t)all.len);
	request->reply.len = MIN(all.len - offset, (size_t)NAMED_PIECE);
	request->reply.p = arena_memdup(request->arena, all.p + offset,
	    request->reply.len);
	reading->size = all.len;
}

static void
named_answer(void *data)
{
	const struct reading *reading = data;

	if (reading->e == OK)
		request_done(reading->request,
		    value_int((int64_t)reading->size), 0);
	else
		request_fail_diag(reading->request, &reading->diag);
}

static void
named_done(void *data)
{
	struct reading *reading = data;

	buf_fini(&reading->bytes);
	end(reading, named_answer);
}

static void
past_named(struct request *request)
{
	start(request, named_read, named_done);
}

/* -- signals ---------------------------------------------------------------------- */

/* The records, each with what is of the region. */
static enum err
only_region(struct str records, struct str region, struct buf *ret,
    struct diag *diag)
{
	struct slot_span span;
	size_t size;
	enum err e = OK;

	while (e == OK && records.len >= SLOT_HEADER) {
		e = slot_peek(records, &size, &span, diag);
		size = e == OK ? MIN(size, records.len) : 0;
		if (e == OK)
			e = slot_of_region(str_from(records.p, size), region,
			    ret, diag);
		records = str_from(records.p + size, records.len - size);
	}
	return e;
}

static void
signals_read(void *data)
{
	struct reading *reading = data;
	struct request *request = reading->request;
	struct str region = request->routing.region;
	unsigned width_s = reading->asked.width == SLOT_MINUTE_S ? SLOT_MINUTE_S :
	    SIGNAL_TEN_S;
	uint64_t position;

	reading->e = read_cursor(reading, &position);
	if (reading->e != OK)
		return;
	if (position == 0)
		reading->lacks_s =
		    slots_lack_s(windows_blocks(get_handlers(request)->windows),
			width_s, reading->asked.begin,
			clock_wall_ns() / NS_PER_S);
	if (reading->asked.lacks)
		return;
	position = slots_give(windows_blocks(get_handlers(request)->windows),
	    width_s, reading->asked.begin, position, &reading->bytes);
	if (region.len != 0 && !str_eq_c(region, "*")) {
		struct buf all = reading->bytes;

		reading->bytes = (struct buf){ 0 };
		reading->e = only_region(buf_str(&all), region, &reading->bytes,
		    &reading->diag);
		buf_fini(&all);
	}
	request->reply = str_from(arena_memdup(request->arena,
	    buf_str(&reading->bytes).p, reading->bytes.len), reading->bytes.len);
	if (position != 0)
		request->cursor = str_from_c(arena_printf(request->arena, "%" PRIu64,
		    position));
	reading->size = reading->bytes.len;
}

static void
past_signals(struct request *request)
{
	start(request, signals_read, named_done);
}

const struct rpc_command history_commands[] = {
	{ "history", ROW_VIEWER, SCOPE_REGION_OR_TARGET, ROUTE_READ_OR_PEER,
	    past_list, history_args_specs },
	{ "history named", ROW_VIEWER, SCOPE_REGION, ROUTE_READ_OR_PEER,
	    past_named, history_args_specs },
	{ "history signals", ROW_VIEWER, SCOPE_REGION, ROUTE_READ_OR_PEER,
	    past_signals, history_args_specs },
	{ NULL },
};
