/* Audit log export with at-least-once delivery. The exporter follows the audit
 * table with a cursor, so it also finds records that arrived in a snapshot or
 * were committed just before a crash. Every member exports every record. */
#include "controller/replica/audit_export.h"

#include <limits.h>
#include <stdio.h>

#include "base/log_fields.h"
#include "base/log_output.h"

enum {
	EXPORT_POLL_MS = 500,
	/* Records of this period share a read of the state and a write of the log, which
	 * would otherwise compete with each response. */
	EXPORT_BATCH_MS = 10,
	EXPORT_PAGE_BYTES = 512 << 10, /* fits into the sink's queue as JSON */
	EXPORT_SPOOL_MIB = 256,
	EXPORT_UPLOAD_BYTES = 32 << 10,
	EXPORT_DELAY_MS = 1000,
	CURSOR_POLLS = 10, /* between updates of the cursor file */
	NUMBER_BYTES = 24,
};

struct audit_export {
	struct replica *replica;
	struct net_pool *pool; /* writes the cursor file, because the disk may be stalled */
	struct decision_logger *sink; /* NULL if there is none */
	struct net_timer *timer, *batch_timer;
	char path[PATH_MAX]; /* of the cursor file */
	uint64_t next; /* number of the next record */
	uint64_t flushed; /* an earlier `next`, which the sink had time to write */
	uint64_t flushed_position; /* of the log, when `flushed` was set */
	uint64_t stored; /* value in the cursor file; constant while `storing` */
	uint64_t revision; /* up to which all records were written */
	unsigned n_polls;
	bool behind; /* the timer is working through a backlog */
	bool storing; /* the pool is writing the cursor file */
	bool batching; /* `batch_timer` is running */
};

static void
log_audit_record(const struct row_audit *row, struct str args)
{
	char number[NUMBER_BYTES];
	int len = snprintf(number, sizeof(number), "%llu", (unsigned long long)row->number);
	/* Free text comes last, because a long line is truncated. */
	const struct log_field fields[] = { { "number", str_from(number, (size_t)len) },
		{ "hash", row->hash }, { "user", row->user },
		{ "command", row->event.len != 0 ? row->event : row->command },
		{ "region", row->region }, { "key", row->key }, { "args", args },
		{ "text", row->text }, { "note", row->note } };

	log_fields("audit", fields, ARRAY_LEN(fields));
}

/* `json` is scratch space. */
static void
write_record(struct audit_export *exporter, struct value record, struct buf *json)
{
	struct row_audit row;

	row_audit_read(record, &row);
	if (row.number != exporter->next && exporter->next != 0)
		log_warn("audit records expired before this member exported them: count=%llu",
		    (unsigned long long)(row.number - exporter->next));
	exporter->next = row.number + 1;
	buf_clear(json);
	if (value_defined(row.args))
		value_to_json(row.args, 0, json);
	log_audit_record(&row, buf_str(json));
	if (exporter->sink != NULL) {
		buf_clear(json);
		value_to_json(record, 0, json);
		decision_log_add(exporter->sink, buf_str(json));
	}
}

static void
write_page(struct audit_export *exporter, struct state_view *view)
{
	struct state_list_query query = { .bytes = EXPORT_PAGE_BYTES };
	struct arena *arena = arena_new();
	struct value rows = value_array(NULL, 0);
	struct diag diag = { 0 };
	struct buf json = { 0 };

	if (exporter->next != 0)
		query.after = str_from_c(arena_printf(arena, "%llu",
		    (unsigned long long)exporter->next - 1));
	if (state_list(view, STATE_TABLE_AUDIT, &query, arena, &rows, &diag) != OK)
		log_warn("cannot read the audit log, will retry: error=%s", diag.text);
	for (uint32_t i = 0; i < rows.len; i++)
		write_record(exporter, rows.items[i], &json);
	buf_fini(&json);
	arena_free(arena);
}

static void
catch_up(struct audit_export *exporter)
{
	uint64_t revision = replica_revision(exporter->replica);
	struct state_view *view;

	/* If the log is the only copy, the records wait in the state instead of being dropped. */
	if (exporter->sink == NULL && log_output_is_congested())
		return;
	if (revision == exporter->revision ||
	    replica_open_view(exporter->replica, &view, NULL) != OK)
		return;
	/* A member that resynchronizes starts from an older state. */
	exporter->next = MIN(exporter->next, state_audit_next(view));
	if (exporter->next < state_audit_next(view))
		write_page(exporter, view);
	exporter->behind = exporter->next < state_audit_next(view);
	if (!exporter->behind)
		exporter->revision = revision;
	state_view_close(view);
}

/* Runs on any thread. The file is not synced, because its loss only repeats records. */
static void
write_cursor(void *data)
{
	const struct audit_export *exporter = data;
	char text[NUMBER_BYTES];
	struct diag diag = { 0 };

	(void)snprintf(text, sizeof(text), "%llu", (unsigned long long)exporter->stored);
	if (file_write(exporter->path, text, strlen(text), &diag) != OK)
		log_warn("cannot store the audit cursor: error=%s", diag.text);
}

static void
on_cursor_written(void *data)
{
	struct audit_export *exporter = data;

	exporter->storing = false;
}

/* Sets the value for the cursor file. Returns false if it must not be written now. */
static bool
advance_cursor(struct audit_export *exporter, uint64_t next)
{
	if (exporter->storing || next == exporter->stored)
		return false;
	exporter->stored = next;
	return true;
}

/* Returns true if the only copy of a record before `position` may still be in memory. */
static bool
awaits_log(const struct audit_export *exporter, uint64_t position)
{
	return exporter->sink == NULL && !log_output_has_reached(position);
}

static void
on_timer(void *data)
{
	struct audit_export *exporter = data;

	catch_up(exporter);
	if (++exporter->n_polls % CURSOR_POLLS != 0 ||
	    awaits_log(exporter, exporter->flushed_position))
		return;
	if (advance_cursor(exporter, MIN(exporter->flushed, exporter->next)))
		exporter->storing = net_pool_submit(exporter->pool, write_cursor, on_cursor_written,
					exporter) == OK;
	exporter->flushed = exporter->next;
	exporter->flushed_position = log_output_position();
}

static void
on_batch_timer(void *data)
{
	struct audit_export *exporter = data;

	exporter->batching = false;
	catch_up(exporter);
}

static void
on_applied(void *data, const struct state_results *results)
{
	struct audit_export *exporter = data;

	UNUSED(results);
	if (exporter->batching || (exporter->behind && exporter->sink != NULL))
		return;
	exporter->batching = true;
	net_timer_start(exporter->batch_timer, EXPORT_BATCH_MS, 0);
}

enum err
audit_export_start(const struct runtime *rt, struct replica *replica, struct audit_export **ret,
    struct diag *diag)
{
	struct decision_log_config config = rt->config->audit_log;
	struct audit_export *exporter;
	struct decision_logger *sink;
	struct buf text = { 0 };
	enum err e;

	config.audit = true;
	config.directory = rt->config->data_dir;
	config.metrics = rt->metrics;
	config.spool_mib = EXPORT_SPOOL_MIB;
	config.upload_max = EXPORT_UPLOAD_BYTES;
	config.delay_min_ms = config.delay_max_ms = EXPORT_DELAY_MS;
	e = decision_log_new(rt->loop, &config, &sink, diag);
	if (e != OK)
		return e;
	exporter = mem_zalloc(sizeof(*exporter));
	exporter->replica = replica;
	exporter->pool = rt->background_pool;
	exporter->sink = sink;
	/* With its own cursor, a sink that is added later gets all stored records. */
	(void)snprintf(exporter->path, sizeof(exporter->path), "%s/audit.%s", config.directory,
	    sink == NULL ? "logged" : "exported");
	if (file_read_regular(exporter->path, NUMBER_BYTES, &text, NULL) == OK &&
	    str_to_u64(buf_str(&text), &exporter->stored))
		exporter->next = exporter->flushed = exporter->stored;
	buf_fini(&text);
	replica_subscribe(replica,
	    &(struct replica_subscriber){ .on_applied = on_applied, .data = exporter });
	exporter->timer = net_timer_new(rt->loop, on_timer, exporter);
	exporter->batch_timer = net_timer_new(rt->loop, on_batch_timer, exporter);
	net_timer_start(exporter->timer, EXPORT_POLL_MS, EXPORT_POLL_MS);
	*ret = exporter;
	return OK;
}

void
audit_export_stop(struct audit_export *exporter)
{
	uint64_t position;

	if (exporter->batching)
		catch_up(exporter);
	exporter->batching = true; /* Nothing starts the timer again. */
	position = log_output_position();
	net_timer_stop(exporter->batch_timer);
	net_timer_stop(exporter->timer);
	decision_log_stop(exporter->sink);
	log_output_flush();
	if (!awaits_log(exporter, position) && advance_cursor(exporter, exporter->next))
		write_cursor(exporter);
}
