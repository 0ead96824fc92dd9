/* Queries on this member's history: decisions, the blobs that they refer to,
 * metric blocks and reports. A query can scan a lot of data, so it runs on the
 * background pool.
 *
 * With the `lacks` argument, a peer asks only how many of the requested seconds
 * are missing here. */
#include <inttypes.h>
#include <stdio.h>

#include "controller/handlers/internal.h"
#include "controller/replica/history_writer.h"
#include "controller/windows/block_store.h"
#include "decision/report/report.h"

enum {
	BLOB_CHUNK_BYTES = 4 << 20,
	NO_RECORDING_S = 3600, /* a decision without a recording counts as this much missing */
};

#define HISTORY_ARGS(FIELD) \
	FIELD(begin, I64, OPTIONAL, "start, in Unix seconds") \
	FIELD(end, I64, OPTIONAL, "end, in Unix seconds") \
	FIELD(period_s, U64, OPTIONAL, "length of a report, which ends now") \
	FIELD(newest, BOOL, OPTIONAL, "newest first") \
	FIELD(with_inputs, BOOL, OPTIONAL, "include the recorded inputs") \
	FIELD(prefer_recorded, BOOL, OPTIONAL, "prefer a member with recordings") \
	FIELD(checkpoints, BOOL, OPTIONAL, "include checkpoints") \
	FIELD(digest, STR, OPTIONAL, "SHA-256 of the blob") \
	FIELD(version, U64, OPTIONAL, "bundle version") \
	FIELD(offset, U64, OPTIONAL, "in bytes") \
	FIELD(width, U64, OPTIONAL, "block width: 10 or 60 seconds") \
	FIELD(missing_only, BOOL, OPTIONAL, "only report the missing seconds")
RPC_ARGS(history_args, HISTORY_ARGS)

struct history_job {
	struct request *request;
	struct history_args args;
	struct value rows;
	uint64_t size;
	struct buf bytes;
	int64_t missing_s; /* requested seconds that this member does not have */
	enum err e;
	struct diag diag;
};

/* Parses the cursor. The first page has none and starts at 0. */
static MUST_CHECK enum err
read_cursor(struct history_job *job, uint64_t *ret)
{
	struct str cursor = job->request->routing.cursor;

	*ret = 0;
	return cursor.len == 0 || str_to_u64(cursor, ret) ?
	    OK :
	    err_set(&job->diag, ERR_INVAL, "invalid cursor");
}

/* Decisions */

/* Converts a client's time in seconds to nanoseconds, saturating. */
static int64_t
seconds_to_ns(int64_t seconds)
{
	return MIN(MAX(seconds, (int64_t)0), INT64_MAX / NS_PER_S - 1) * NS_PER_S;
}

static const char *
time_text(struct arena *arena, int64_t ns)
{
	char text[RFC3339_MAX];

	clock_format_rfc3339(ns / NS_PER_S * NS_PER_S, text);
	return arena_strdup(arena, text);
}

/* Returns the time of the record before `number`, or 0. */
static int64_t
time_before(struct history *history, uint64_t number)
{
	const struct history_query query = { .after = number, .newest_first = true };
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	int64_t time_ns = history_next(reader, &record) ? record.time_ns : 0;

	history_reader_free(reader);
	return time_ns;
}

/* Computes how much of the range is missing, and describes the gaps in a note. */
static void
report_gaps(struct history_job *job, struct history *history, const struct history_query *range)
{
	const struct history_query query = {
		.kinds = 1u << HISTORY_GAP, .from_ns = range->from_ns, .to_ns = range->to_ns
	};
	struct arena *arena = job->request->arena;
	int64_t from_ns = history_counts(history).from_ns;
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	int64_t missing_ns = MAX((from_ns == 0 ? clock_wall_ns() : from_ns) - range->from_ns,
	    (int64_t)0);
	const char *note = NULL;

	if (from_ns > range->from_ns)
		note = arena_printf(arena, "this member's history begins at %s",
		    time_text(arena, from_ns));
	while (history_next(reader, &record)) {
		int64_t before_ns = time_before(history, record.number);

		missing_ns += record.time_ns - MAX(before_ns, range->from_ns);
		note = arena_printf(arena,
		    "%s%sthis member was down before %s, or could not write, so other members may "
		    "have more",
		    note == NULL ? "" : note, note == NULL ? "" : "; ",
		    time_text(arena, record.time_ns));
	}
	history_reader_free(reader);
	job->missing_s = missing_ns / NS_PER_S;
	/* A client that asks for recordings has already seen the note. */
	job->request->note = job->args.prefer_recorded ? NULL : note;
}

/* Returns the row for a record, or undefined if its kind was not requested. */
static struct value
record_value(struct history_job *job, const struct history_record *record)
{
	struct arena *arena = job->request->arena;
	struct value body = VALUE_UNDEF;
	struct row_history_entry entry;

	/* A checkpoint describes all namespaces of its region. */
	if (!state_access_can_read(job->request->access,
		record->kind == HISTORY_DECISION ? record->key :
						   state_path_scope(record->key).region))
		return VALUE_UNDEF;
	if (record->kind != HISTORY_DECISION &&
	    (record->kind != HISTORY_CHECKPOINT || !job->args.checkpoints))
		return VALUE_UNDEF;
	job->e = value_from_msgpack(arena, record->body, &msgpack_limits_default, &body,
	    &job->diag);
	if (job->e != OK)
		return VALUE_UNDEF;
	if (record->kind == HISTORY_CHECKPOINT)
		return ROW_WRITE(arena, history_entry, .checkpoint = body);
	row_history_entry_read(body, &entry);
	if (job->args.prefer_recorded && !value_defined(entry.recorded_inputs) &&
	    job->request->routing.cursor.len == 0)
		job->missing_s += NO_RECORDING_S;
	return job->args.with_inputs ? body : entry.decision;
}

static void
list_read(void *data)
{
	struct history_job *job = data;
	struct request *request = job->request;
	struct history *history = history_writer_store(replica_history(request->replica));
	struct history_query query = { .key = request->routing.target,
		.region = request->routing.region,
		.from_ns = seconds_to_ns(job->args.begin),
		.to_ns = seconds_to_ns(job->args.end),
		.newest_first = job->args.newest };
	size_t limit = request_limit(request, PAGE_ROWS), bytes = 0;
	VEC(struct value) rows = { 0 };
	struct history_reader *reader;
	struct history_record record;

	job->e = read_cursor(job, &query.after);
	if (job->e != OK)
		return;
	if (request->routing.cursor.len == 0)
		report_gaps(job, history, &query);
	if (job->args.missing_only && !job->args.prefer_recorded)
		return;
	reader = history_read(history, &query);
	while (job->e == OK && rows.n < limit && bytes < PAGE_BYTES &&
	    history_next(reader, &record)) {
		struct value row = record_value(job, &record);

		query.after = record.number;
		if (!value_defined(row))
			continue;
		avec_push(request->arena, &rows, row);
		bytes += record.body.len;
	}
	if (rows.n == limit || bytes >= PAGE_BYTES)
		request->cursor = str_from_c(arena_printf(request->arena, "%" PRIu64, query.after));
	history_reader_free(reader);
	job->rows = value_array(rows.items, rows.n);
}

static void
respond_list(void *data)
{
	const struct history_job *job = data;

	if (job->e == OK)
		request_done(job->request, job->rows, 0);
	else
		request_fail_diag(job->request, &job->diag);
}

/* Responds through `respond`, unless another member has more of the data. */
static void
finish(struct history_job *job, net_fn *respond)
{
	struct request *request = job->request;

	if (job->e != OK && job->missing_s == 0)
		request_fail_diag(request, &job->diag);
	else if (job->args.missing_only)
		request_done(request, value_int(job->missing_s), 0);
	else
		history_proxy_search(request, job->missing_s, respond, job);
}

static void
list_done(void *data)
{
	finish(data, respond_list);
}

static void
start_job(struct request *request, net_fn *read, net_fn *done)
{
	struct history_job *job = arena_zalloc(request->arena, sizeof(*job));

	job->request = request;
	job->args = get_history_args(request);
	if (history_proxy_continue(request))
		return;
	if (replica_history(request->replica) == NULL) {
		job->e = err_set(&job->diag, ERR_NOTFOUND,
		    "this member keeps no history: --history-retention-size is 0");
		job->missing_s = INT32_MAX;
		finish(job, respond_list);
	} else
		request_submit_read(request, get_handlers(request)->rt->background_pool, read, done,
		    job);
}

static void
run_history(struct request *request)
{
	start_job(request, list_read, list_done);
}

/* Referenced blobs */

/* Returns true if a decision of the region refers to the blob. A viewer of the
 * region may read only such blobs. */
static bool
is_referenced(struct history *history, struct str region, struct str digest)
{
	const struct history_query query = { .region = str_eq_c(region, "*") ? STR("") : region,
		.blob = digest,
		.newest_first = true };
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	bool found = digest.len != 0 && history_next(reader, &record);

	history_reader_free(reader);
	return found;
}

/* Reads a stored version of the region's bundle, even one that was never active. */
static enum err
read_version(struct history_job *job)
{
	struct request *request = job->request;
	struct state_view *view;
	struct row_version version;
	struct value row;
	enum err e = replica_open_view(request->replica, &view, &job->diag);

	if (e != OK)
		return e;
	e = state_get(view, STATE_TABLE_VERSION,
	    str_from_c(arena_printf(request->arena, STR_FMT "/%" PRIu64,
		STR_ARG(request->routing.region), job->args.version)),
	    request->arena, &row, &job->diag);
	row_version_read(e == OK ? row : VALUE_UNDEF, &version);
	if (e == OK)
		e = state_bundle_read(view, version.sha256, 0, STATE_BUNDLE_MAX, &job->bytes,
		    &job->size, &job->diag);
	state_view_close(view);
	return e;
}

/* Reads the region's active bundle if it has this digest. It may be that of `*`, and no
 * decision needs to refer to it. */
static bool
read_active(struct history_job *job, struct str digest)
{
	struct request *request = job->request;
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	struct row_active active;
	bool found;

	if (replica_open_view(request->replica, &view, NULL) != OK)
		return false;
	IGNORE_RESULT(state_active(view, request->routing.region, request->arena, &row, NULL));
	row_active_read(row, &active);
	found = digest.len != 0 && str_eq(active.sha256, digest) &&
	    state_bundle_read(view, digest, 0, STATE_BUNDLE_MAX, &job->bytes, &job->size, NULL) ==
		OK;
	state_view_close(view);
	if (!found)
		buf_clear(&job->bytes);
	return found;
}

/* Reads a blob from the history, or from the state if the history does not have
 * it yet. */
static enum err
read_blob(struct history_job *job, struct str digest)
{
	char name[SHA256_HEX_SIZE];
	enum err e;

	if (read_active(job, digest))
		return OK;
	if (!is_referenced(history_writer_store(replica_history(job->request->replica)),
		job->request->routing.region, digest))
		return err_set(&job->diag, ERR_NOTFOUND,
		    "no retained decision refers to this digest");
	e = history_get_blob(history_writer_store(replica_history(job->request->replica)), digest,
	    &job->bytes, &job->diag);
	IGNORE_RESULT(snprintf(name, sizeof(name), STR_FMT, STR_ARG(digest)));
	if (e == ERR_NOTFOUND)
		e = history_writer_find_blob(replica_history(job->request->replica), name,
		    &job->bytes, &job->diag);
	return e != OK || job->bytes.len != 0 ?
	    e :
	    err_set(&job->diag, ERR_NOTFOUND, "the blob is no longer retained");
}

static void
blob_read(void *data)
{
	struct history_job *job = data;
	struct request *request = job->request;
	struct str all;
	uint64_t offset;

	job->e = job->args.version != 0 ? read_version(job) : read_blob(job, job->args.digest);
	job->missing_s = job->e == ERR_NOTFOUND ? INT32_MAX : 0;
	if (job->e != OK)
		return;
	all = buf_str(&job->bytes);
	offset = MIN(job->args.offset, (uint64_t)all.len);
	request->reply.len = MIN(all.len - offset, (size_t)BLOB_CHUNK_BYTES);
	request->reply.p = arena_memdup(request->arena, all.p + offset, request->reply.len);
	job->size = all.len;
}

static void
respond_blob(void *data)
{
	const struct history_job *job = data;

	if (job->e == OK)
		request_done(job->request, value_int((int64_t)job->size), 0);
	else
		request_fail_diag(job->request, &job->diag);
}

static void
blob_done(void *data)
{
	struct history_job *job = data;

	buf_fini(&job->bytes);
	finish(job, respond_blob);
}

static void
run_history_blob(struct request *request)
{
	start_job(request, blob_read, blob_done);
}

/* Metric blocks */

/* Copies the records, keeping only the region's keys. */
static enum err
filter_region(struct str records, struct str region, struct buf *ret, struct diag *diag)
{
	struct block_span span;
	size_t size;
	enum err e = OK;

	while (e == OK && records.len >= BLOCK_HEADER_SIZE) {
		e = metric_block_peek(records, &size, &span, diag);
		size = e == OK ? MIN(size, records.len) : 0;
		if (e == OK)
			e = metric_block_filter_region(str_from(records.p, size), region, ret,
			    diag);
		records = str_from(records.p + size, records.len - size);
	}
	return e;
}

static void
blocks_read(void *data)
{
	struct history_job *job = data;
	struct request *request = job->request;
	struct str region = request->routing.region;
	unsigned width_s = job->args.width == BLOCK_MINUTE_S ? BLOCK_MINUTE_S : WINDOW_INTERVAL_S;
	uint64_t position;

	job->e = read_cursor(job, &position);
	if (job->e != OK)
		return;
	if (position == 0)
		job->missing_s =
		    block_store_missing_s(windows_blocks(get_handlers(request)->windows), width_s,
			job->args.begin, clock_wall_ns() / NS_PER_S);
	if (job->args.missing_only)
		return;
	position = block_store_read(windows_blocks(get_handlers(request)->windows), width_s,
	    job->args.begin, position, &job->bytes);
	if (region.len != 0 && !str_eq_c(region, "*")) {
		struct buf all = job->bytes;

		job->bytes = (struct buf){ 0 };
		job->e = filter_region(buf_str(&all), region, &job->bytes, &job->diag);
		buf_fini(&all);
	}
	request->reply = str_from(arena_memdup(request->arena, buf_str(&job->bytes).p,
				      job->bytes.len),
	    job->bytes.len);
	if (position != 0)
		request->cursor = str_from_c(arena_printf(request->arena, "%" PRIu64, position));
	job->size = job->bytes.len;
}

static void
run_history_blocks(struct request *request)
{
	start_job(request, blocks_read, blob_done);
}

/* Reports */

static bool
report_includes(void *data, struct str key)
{
	const struct request *request = data;
	const struct request_routing *filter = &request->routing;

	return (filter->target.len == 0 || str_eq(key, filter->target)) &&
	    (filter->namespace.len == 0 ||
		str_eq(state_path_scope(key).space, filter->namespace)) &&
	    state_access_can_read(request->access, key);
}

static void
report_read(void *data)
{
	struct history_job *job = data;
	struct request *request = job->request;
	struct history *history = history_writer_rollups(replica_history(request->replica));
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	const struct report_query period = { .from_s = now_s -
		    (int64_t)MIN(job->args.period_s, (uint64_t)now_s),
		.to_s = now_s,
		.includes = report_includes,
		.data = request };
	const struct history_query query = { .kinds = 1u << HISTORY_ROLLUP,
		.region = str_eq_c(request->routing.region, "*") ? STR("") :
								   request->routing.region,
		.from_ns = seconds_to_ns(period.from_s) };
	struct history_reader *reader;
	struct history_record record;
	struct report *report;

	report_gaps(job, history, &query);
	request->note = NULL; /* A report states its own coverage. */
	if (job->args.missing_only)
		return;
	report = report_new(&period);
	reader = history_read(history, &query);
	while (job->e == OK && history_next(reader, &record)) {
		report_add(report, record.body);
		if (request_remaining_ms(request) == 1)
			job->e = err_set(&job->diag, ERR_TIMEOUT,
			    "the report took too long: shorten --since or raise --timeout");
	}
	history_reader_free(reader);
	if (job->e == OK)
		job->e = report_finish(report, request->arena, &job->rows, &job->diag);
	report_free(report);
}

static void
run_report(struct request *request)
{
	start_job(request, report_read, list_done);
}

const struct rpc_command history_commands[] = {
	{ "history", ROW_VIEWER, SCOPE_LIST, ROUTE_READ_OR_PEER, run_history, history_args_specs },
	{ "history blob", ROW_VIEWER, SCOPE_REGION, ROUTE_READ_OR_PEER, run_history_blob,
	    history_args_specs },
	{ "history metrics", ROW_VIEWER, SCOPE_REGION, ROUTE_READ_OR_PEER, run_history_blocks,
	    history_args_specs },
	{ "report", ROW_VIEWER, SCOPE_LIST, ROUTE_READ_OR_PEER, run_report, history_args_specs },
	{ NULL },
};
