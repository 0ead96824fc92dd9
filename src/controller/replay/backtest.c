/* The backtest of `regent policy replay`: feeds the objects, layers, history and metrics of one
 * scope to a sandbox. */
#include "controller/replay/process.h"
#include "controller/replay/replay.h"
#include "controller/replica/eval_inputs.h"
#include "controller/windows/block_store.h"
#include "decision/backtest/backtest.h"

enum {
	/* Above this many evaluations of each policy, objects are evaluated by the minute. */
	FINE_EVALUATIONS_MAX = 2000000,
	QUICK_TARGETS_MAX = 10, /* likewise above this many targets, with `quick` */
	PERIOD_S_MAX = 366 * 24 * 3600,
	WORK_PERCENT = 90, /* of the time limit; the rest is for the result */
};

struct input {
	struct arena *arena;
	struct catalog baseline;
	struct catalog_bundle candidate;
	struct blob_set blobs;
	struct value targets, circuits;
	int64_t from_s, to_s;
	unsigned width_s;
};

static int64_t
length_s(const struct replay_job *job)
{
	return (int64_t)MIN(job->args.period_s, (uint64_t)PERIOD_S_MAX);
}

/* The state */

static enum err
read_objects(struct replay_job *job, struct state_view *view, enum state_table table,
    struct arena *arena, struct value *ret)
{
	VEC(struct value) selected = { 0 };
	struct value all = VALUE_UNDEF;
	enum err e = table_read_all(view, table, replay_history_range(job).region, arena, &all,
	    &job->diag);

	for (uint32_t i = 0; e == OK && i < all.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(all.items[i], &row);
		if (replay_includes(job, row.key))
			avec_push(arena, &selected, all.items[i]);
	}
	*ret = value_array(selected.items, selected.n);
	return e;
}

static enum err
find_version(struct replay_job *job, struct state_view *view, uint64_t number, struct arena *arena,
    struct catalog_bundle *ret)
{
	struct row_version version;
	enum err e = state_get_version(view, job->scope, number, arena, &version, &job->diag);

	if (e == OK)
		*ret = (struct catalog_bundle){ job->scope, number, 1, version.sha256 };
	return e;
}

static enum err
find_candidate(struct replay_job *job, struct state_view *view, struct input *input)
{
	char *digest = arena_alloc(input->arena, SHA256_HEX_SIZE);

	if (job->args.version != 0)
		return find_version(job, view, job->args.version, input->arena, &input->candidate);
	if (job->candidate.len == 0)
		return err_set(&job->diag, ERR_INVAL, "a backtest needs a bundle or a version");
	sha256_hex(job->candidate.p, job->candidate.len, digest);
	input->candidate = (struct catalog_bundle){ job->scope, 1, 1, str_from_c(digest) };
	blob_set_add(&input->blobs, input->candidate.sha256, job->candidate);
	return OK;
}

static enum err
read_layers(struct replay_job *job, struct state_view *view, struct input *input)
{
	struct arena *arena = input->arena;
	struct catalog_bundle baseline;
	struct catalog candidate;
	enum err e = state_catalog(view, job->scope, arena, &input->baseline, &job->diag);

	if (e == OK && job->args.baseline != 0) {
		e = find_version(job, view, job->args.baseline, arena, &baseline);
		if (e == OK)
			catalog_set_bundle(arena, &input->baseline, baseline);
	}
	if (e == OK)
		e = find_candidate(job, view, input);
	if (e != OK)
		return e;
	candidate = catalog_copy(arena, &input->baseline);
	catalog_set_bundle(arena, &candidate, input->candidate);
	e = blob_set_fill(&input->blobs, &input->baseline, job->scope, stored_blob_reader(view),
	    &job->diag);
	if (e != OK)
		return e;
	return blob_set_fill(&input->blobs, &candidate, job->scope, stored_blob_reader(view),
	    &job->diag);
}

static enum err
read_state(struct replay_job *job, struct input *input)
{
	struct state_view *view;
	enum err e = replica_open_view(job->replica, &view, &job->diag);

	if (e != OK)
		return e;
	state_view_ignore_stops(view);
	e = read_objects(job, view, STATE_TABLE_TARGET, input->arena, &input->targets);
	if (e == OK)
		e = read_objects(job, view, STATE_TABLE_CIRCUIT, input->arena, &input->circuits);
	if (e == OK && input->targets.len == 0)
		e = err_set(&job->diag, ERR_NOTFOUND, "no matching target in %s",
		    scope_describe(input->arena, job->scope));
	if (e == OK)
		e = read_layers(job, view, input);
	state_view_close(view);
	return e;
}

static void
choose_resolution(const struct replay_job *job, struct input *input)
{
	int64_t n_objects = (int64_t)input->targets.len + input->circuits.len;
	bool is_fine = length_s(job) <= BLOCK_FINE_RETENTION_S &&
	    n_objects * (length_s(job) / WINDOW_INTERVAL_S) <= FINE_EVALUATIONS_MAX &&
	    (!job->args.quick || input->targets.len <= QUICK_TARGETS_MAX);

	input->to_s = clock_wall_ns() / NS_PER_S;
	input->from_s = input->to_s - length_s(job);
	input->width_s = is_fine ? WINDOW_INTERVAL_S : BLOCK_MINUTE_S;
	/* A minute is too coarse for a circuit breaker. */
	if (!is_fine || job->target.len != 0)
		input->circuits = VALUE_UNDEF;
}

/* Frames */

static struct value
bundle_value(struct arena *arena, const struct catalog_bundle *bundle)
{
	return ROW_WRITE(arena, layer, .scope = value_string_c(scope_text(arena, bundle->scope)),
	    .version = wire_u64(arena, bundle->version),
	    .activation = wire_u64(arena, bundle->activation),
	    .sha256 = value_string(bundle->sha256));
}

static struct value
setup_value(const struct input *input)
{
	const struct catalog *catalog = &input->baseline;
	struct arena *arena = input->arena;
	VEC(struct value) bundles = { 0 }, documents = { 0 };

	for (size_t i = 0; i < catalog->bundles.n; i++)
		avec_push(arena, &bundles, bundle_value(arena, &catalog->bundles.items[i]));
	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *document = &catalog->documents.items[i];

		avec_push(arena, &documents,
		    ROW_WRITE(arena, document, .region = value_string(document->scope.region),
			.namespace = row_text(document->scope.namespace),
			.path = value_string(document->path),
			.sha256 = value_string(document->sha256)));
	}
	return OBJECT(arena, { "scope", value_string_c(scope_text(arena, input->candidate.scope)) },
	    { "baseline", value_array(bundles.items, bundles.n) },
	    { "candidate", bundle_value(arena, &input->candidate) },
	    { "documents", value_array(documents.items, documents.n) },
	    { "targets", input->targets }, { "circuits", input->circuits },
	    { "from_s", value_int(input->from_s) }, { "to_s", value_int(input->to_s) },
	    { "period_s", value_int(input->width_s) });
}

static void
send_setup(struct replay_process *process, const struct input *input)
{
	struct buf setup = { 0 };
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&input->blobs.blobs, &i)) != NULL;)
		replay_process_send_blob(process, entry->key, *(const struct str *)entry->data);
	value_to_msgpack(setup_value(input), &setup);
	replay_process_send(process, REPLAY_BACKTEST, buf_str(&setup));
	buf_fini(&setup);
}

static void
send_history(const struct replay_job *job, struct replay_process *process)
{
	struct history_query query = replay_history_range(job);
	struct history_reader *reader;
	struct history_record record;

	query.kinds = 1u << HISTORY_DECISION | 1u << HISTORY_CHECKPOINT;
	reader = history_read(history_writer_store(job->history), &query);
	while (process->is_reading && history_next(reader, &record)) {
		if (record.kind == HISTORY_CHECKPOINT)
			replay_process_send(process, REPLAY_CHECKPOINT, record.body);
		else if (replay_includes(job, record.key))
			replay_process_send(process, REPLAY_DECISION, record.body);
	}
	history_reader_free(reader);
}

/* Copies the metric blocks, keeping only the keys below `prefix`. */
static enum err
filter_blocks(struct str records, struct str prefix, struct buf *out, struct diag *diag)
{
	struct block_span span;
	size_t size;
	enum err e = OK;

	while (e == OK && records.len >= BLOCK_HEADER_SIZE) {
		e = metric_block_peek(records, &size, &span, diag);
		size = e == OK ? MIN(size, records.len) : 0;
		if (e == OK)
			e = metric_block_filter_region(str_from(records.p, size), prefix, out,
			    diag);
		records = str_from(records.p + size, records.len - size);
	}
	return e;
}

static enum err
send_metrics(struct replay_job *job, struct replay_process *process, const struct input *input)
{
	struct str prefix = str_from_c(scope_text(input->arena, job->scope));
	bool wants_all = scope_level(job->scope) == LEVEL_GLOBAL;
	struct buf all = { 0 }, selected = { 0 };
	uint64_t position = 0;
	enum err e = OK;

	do {
		buf_clear(&all);
		buf_clear(&selected);
		position = block_store_read(windows_blocks(job->windows), input->width_s,
		    input->from_s - BACKTEST_WARMUP_S, position, &all);
		if (!wants_all)
			e = filter_blocks(buf_str(&all), prefix, &selected, &job->diag);
		replay_process_send(process, REPLAY_METRICS, buf_str(wants_all ? &all : &selected));
	} while (e == OK && position != 0 && process->is_reading);
	buf_fini(&all);
	buf_fini(&selected);
	return e;
}

static enum err
run_process(struct replay_job *job, const struct input *input)
{
	struct replay_process process;
	enum err sent,
	    e = replay_process_start(&process, job->time_ms / 100 * WORK_PERCENT, job->time_ms,
		&job->cancel, &job->diag);

	if (e != OK)
		return e;
	send_setup(&process, input);
	send_history(job, &process);
	sent = send_metrics(job, &process, input);
	e = replay_process_finish(&process, job->arena, &job->body, &job->diag);
	job->result = value_bool(true);
	return sent != OK ? sent : e;
}

enum err
replay_backtest(struct replay_job *job)
{
	struct input input = { .arena = arena_new() };
	enum err e;

	input.blobs.arena = input.arena;
	e = read_state(job, &input);
	if (e == OK) {
		choose_resolution(job, &input);
		e = run_process(job, &input);
	}
	blob_set_fini(&input.blobs);
	arena_free(input.arena);
	return e;
}

enum err
replay_measure_backtest(struct replay_job *job)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;

	job->missing_s += block_store_missing_s(windows_blocks(job->windows),
	    length_s(job) <= BLOCK_FINE_RETENTION_S ? WINDOW_INTERVAL_S : BLOCK_MINUTE_S,
	    now_s - length_s(job) - BACKTEST_WARMUP_S, now_s);
	return OK;
}
