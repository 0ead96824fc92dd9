/* Queries on this member's history: decisions and reports. A query can scan a lot
 * of data, so it runs on the background pool.
 *
 * With `missing_only`, a peer asks only how many of the requested seconds are
 * missing here. */
#include <inttypes.h>

#include "controller/handlers/internal.h"
#include "controller/replica/history_writer.h"
#include "decision/report/report.h"

#define HISTORY_ARGS(FIELD) \
	FIELD(begin, I64, OPTIONAL, "start, in Unix seconds") \
	FIELD(end, I64, OPTIONAL, "end, in Unix seconds") \
	FIELD(period_s, U64, OPTIONAL, "length of a report, which ends now") \
	FIELD(newest, BOOL, OPTIONAL, "newest first") \
	FIELD(with_inputs, BOOL, OPTIONAL, "include the recorded inputs") \
	FIELD(missing_only, BOOL, OPTIONAL, "only report the missing seconds")
RPC_ARGS(history_args, HISTORY_ARGS)

struct history_job {
	struct request *request;
	struct history_args args;
	struct value rows;
	int64_t missing_s; /* requested seconds that this member does not have */
	enum err e;
	struct diag diag;
};

/* Parses the cursor. The first page has none and starts at 0. */
[[nodiscard]] static enum err
read_cursor(struct history_job *job, uint64_t *ret)
{
	struct str cursor = job->request->routing.cursor;

	*ret = 0;
	return cursor.len == 0 || str_to_u64(cursor, ret) ?
	    OK :
	    err_set(&job->diag, ERR_INVAL, "invalid cursor");
}

/* Decisions */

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

int64_t
history_missing_seconds(struct history *history, const struct history_query *range,
    struct arena *arena, const char **ret_note)
{
	const struct history_query query = {
		.kinds = 1u << HISTORY_GAP, .from_ns = range->from_ns, .to_ns = range->to_ns
	};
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
	*ret_note = note;
	return missing_ns / NS_PER_S;
}

/* Returns the row for a record, or undefined if the caller may not read it. */
static struct value
record_value(struct history_job *job, const struct history_record *record)
{
	struct value body = VALUE_UNDEF;
	struct row_history_entry entry;

	if (!state_access_can_read(job->request->access, record->key))
		return VALUE_UNDEF;
	job->e = value_from_msgpack(job->request->arena, record->body, &msgpack_limits_default,
	    &body, &job->diag);
	row_history_entry_read(body, &entry);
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
		.kinds = 1u << HISTORY_DECISION,
		.from_ns = history_time_ns(job->args.begin),
		.to_ns = history_time_ns(job->args.end),
		.newest_first = job->args.newest };
	size_t limit = request_limit(request, PAGE_ROWS), bytes = 0;
	VEC(struct value) rows = { 0 };
	struct history_reader *reader;
	struct history_record record;

	job->e = read_cursor(job, &query.after);
	if (job->e != OK)
		return;
	if (request->routing.cursor.len == 0)
		job->missing_s = history_missing_seconds(history, &query, request->arena,
		    &request->note);
	if (job->args.missing_only)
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

/* Responds, unless another member has more of the data. */
static void
finish(void *data)
{
	struct history_job *job = data;
	struct request *request = job->request;

	if (job->e != OK && job->missing_s == 0)
		request_fail_diag(request, &job->diag);
	else if (job->args.missing_only)
		request_done(request, value_int(job->missing_s), 0);
	else
		history_proxy_search(request, job->missing_s, respond_list, job);
}

static void
start_job(struct request *request, net_fn *read)
{
	struct history_job *job = arena_zalloc(request->arena, sizeof(*job));

	job->request = request;
	job->args = get_history_args(request);
	if (history_proxy_continue(request))
		return;
	if (replica_history(request->replica) == NULL) {
		job->e = err_set(&job->diag, ERR_NOTFOUND, HISTORY_DISABLED_TEXT);
		job->missing_s = INT32_MAX;
		finish(job);
	} else
		request_submit_read(request, get_handlers(request)->rt->background_pool, read,
		    finish, job);
}

static void
run_history(struct request *request)
{
	start_job(request, list_read);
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
		.from_ns = history_time_ns(period.from_s) };
	struct history_reader *reader;
	struct history_record record;
	struct report *report;
	const char *note; /* unused, because a report states its own coverage */

	job->missing_s = history_missing_seconds(history, &query, request->arena, &note);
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
	start_job(request, report_read);
}

const struct rpc_command history_commands[] = {
	{ "history", ROW_VIEWER, SCOPE_LIST, ROUTE_READ_OR_PEER, run_history, history_args_specs },
	{ "report", ROW_VIEWER, SCOPE_LIST, ROUTE_READ_OR_PEER, run_report, history_args_specs },
	{ NULL },
};
