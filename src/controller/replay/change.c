/* The backtest of a change set, for a plan: selects the objects that the change can affect, and the
 * period that the stored history allows. */
#include "controller/admission/plan/change_access.h"
#include "controller/replay/internal.h"

enum {
	/* Decisions of each side for the objects that the change can affect directly. */
	CHANGE_DECISIONS = 300000,
	HISTORY_S_MAX = 7 * 24 * 3600,
	/* Reading the history of a region's targets takes time, whether or not they are affected.
	 * This much fits in a team's REPLAY_NAMESPACE_S. */
	TARGET_MINUTES_MAX = 2400000,
};

struct selection {
	const struct replay_job *job;
	VEC(struct scope) scopes; /* whose bundle or documents change */
	struct map edits[2]; /* by enum row_object: from a key to its struct change */
	struct map regions; /* the keys are those in which anything changes */
};

static enum row_object
object_kind(enum state_table table)
{
	return table == STATE_TABLE_TARGET ? ROW_TARGET : ROW_CIRCUIT;
}

struct scope
replay_change_region(const struct change_set *set)
{
	for (size_t i = 1; i < set->changes.n; i++)
		if (!str_eq(set->changes.items[i].scope.region, set->changes.items[0].scope.region))
			return GLOBAL_SCOPE;
	return set->changes.n == 0 ? GLOBAL_SCOPE :
				     REGION_SCOPE(set->changes.items[0].scope.region);
}

/* Bundles and documents */

static bool
changes_catalog(const struct catalog *catalog, const struct change *change)
{
	const struct catalog_bundle *bundle = catalog_find_bundle(catalog, change->scope);

	if (change->kind == CHANGE_BUNDLE)
		return !str_eq(bundle == NULL ? STR("") : bundle->sha256, change->sha256);
	for (size_t i = 0; i < catalog->documents.n; i++) {
		const struct catalog_document *document = &catalog->documents.items[i];

		if (scope_eq(document->scope, change->scope) &&
		    str_eq(document->path, change->name))
			return !str_eq(document->sha256, change->sha256);
	}
	return !change->deletes;
}

static void
add_layer_change(struct selection *selection, struct backtest_input *input,
    const struct change *change)
{
	if (!change->deletes)
		blob_set_add(&input->blobs, change->sha256, change->content);
	if (!changes_catalog(&input->baseline, change))
		return;
	if (change->kind == CHANGE_BUNDLE && !change->deletes)
		avec_push(input->arena, &input->checked, change->scope);
	avec_push(input->arena, &selection->scopes, change->scope);
	(void)map_put(&selection->regions, change->scope.region, selection);
}

/* Specs */

/* A viewer's credential usually has the scope of the author's who applies the change. */
static enum scope_level
author_level(const struct state_access *access, struct scope scope)
{
	if (state_access_role(access, STR("*"), STR("")) != STATE_NO_ROLE)
		return LEVEL_GLOBAL;
	return state_access_role(access, scope.region, STR("")) != STATE_NO_ROLE ? LEVEL_REGION :
										   LEVEL_NAMESPACE;
}

static enum err
add_spec_change(struct selection *selection, struct backtest_input *input, struct state_view *view,
    const struct change *change, struct diag *diag)
{
	bool is_target = change->kind == CHANGE_TARGET;
	enum state_table table = is_target ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT;
	struct arena *arena = input->arena;
	struct value bare = OBJECT(arena, { "key", value_string(change->name) }), stored, row;
	enum err e = state_get(view, table, change->name, arena, &stored, diag);
	bool is_new = e == ERR_NOTFOUND;

	if (e != OK && !is_new)
		return e;
	if (is_new ? change->deletes :
		     !change->deletes && value_eq(wire_get(stored, "spec"), change->spec))
		return OK;
	if (is_new)
		avec_push(arena, is_target ? &input->targets : &input->circuits, bare);
	row = change->deletes ? bare :
				value_object_with(arena, is_new || is_target ? bare : stored,
				    value_string_c("spec"), change->spec);
	if (is_target)
		row = value_object_with(arena, row, value_string_c("author_level"),
		    value_int(author_level(selection->job->access, change->scope)));
	avec_push(arena, is_target ? &input->edited_targets : &input->edited_circuits, row);
	(void)map_put(&selection->edits[object_kind(table)], change->name, selection);
	if (is_target)
		(void)map_put(&selection->regions, change->scope.region, selection);
	return OK;
}

/* Objects */

/* A budget counts only the targets of one region. */
static row_list *
select_object(void *data, struct backtest_input *input, enum state_table table, struct str key)
{
	const struct selection *selection = data;
	struct scope scope = scope_parse(key);
	bool is_readable = state_access_can_read(selection->job->access, key);
	bool is_changed = map_get(&selection->edits[object_kind(table)], key) != NULL;

	for (size_t i = 0; !is_changed && i < selection->scopes.n; i++)
		is_changed = scope_contains(selection->scopes.items[i], scope);
	if (is_changed && is_readable)
		return table == STATE_TABLE_TARGET ? &input->targets : &input->circuits;
	if (table != STATE_TABLE_TARGET || map_get(&selection->regions, scope.region) == NULL)
		return NULL;
	return is_readable ? &input->bystanders : &input->hidden;
}

static enum err
read_state(struct replay_job *job, struct state_view *view, struct backtest_input *input)
{
	const struct change_set *set = &job->change;
	struct selection selection = { .job = job };
	enum err e = state_catalog(view, input->scope, input->arena, &input->baseline, &job->diag);

	state_view_ignore_stops(view);
	input->candidate = catalog_copy(input->arena, &input->baseline);
	change_set_apply(set, input->arena, &input->candidate);
	for (size_t i = 0; e == OK && i < set->changes.n; i++) {
		if (change_is_spec(&set->changes.items[i]))
			e = add_spec_change(&selection, input, view, &set->changes.items[i],
			    &job->diag);
		else
			add_layer_change(&selection, input, &set->changes.items[i]);
	}
	if (e == OK)
		e = backtest_input_read_objects(input, view, input->scope, select_object,
		    &selection, &job->diag);
	if (e == OK)
		e = backtest_input_read_blobs(input, view, input->scope, &job->diag);
	map_fini(&selection.edits[ROW_TARGET]);
	map_fini(&selection.edits[ROW_CIRCUIT]);
	map_fini(&selection.regions);
	return e;
}

/* The period */

/* Returns the start of the first block of this width since `since_s`, or `now_s`. */
static int64_t
first_block_s(const struct block_store *blocks, unsigned width_s, int64_t since_s, int64_t now_s)
{
	struct block_span span = { .start_s = now_s };
	struct buf records = { 0 };
	size_t size;

	(void)block_store_read(blocks, width_s, since_s, 0, &records);
	if (records.len >= BLOCK_HEADER_SIZE)
		IGNORE_RESULT(metric_block_peek(buf_str(&records), &size, &span, NULL));
	buf_fini(&records);
	return span.start_s;
}

/* The fine blocks are used if they have all of the history, and the objects are few. */
static void
choose_period(const struct replay_job *job, struct backtest_input *input)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	size_t n_targets = input->targets.n + input->bystanders.n + input->hidden.n;
	uint64_t length_s = MIN(TARGET_MINUTES_MAX / MAX(n_targets, (size_t)1) * 60,
	    (size_t)HISTORY_S_MAX);
	int64_t since_s = now_s - (int64_t)MIN(job->args.period_s, length_s);
	int64_t coarse_s = first_block_s(input->blocks, BLOCK_MINUTE_S, since_s, now_s);
	int64_t fine_s = first_block_s(input->blocks, WINDOW_INTERVAL_S, since_s, now_s);
	size_t ticks = (size_t)MAX(now_s - fine_s, 0) / WINDOW_INTERVAL_S;
	size_t n_selected = input->targets.n + input->circuits.n;
	bool is_fine = fine_s <= coarse_s + BLOCK_MINUTE_S &&
	    n_selected * ticks <= CHANGE_DECISIONS &&
	    (input->bystanders.n + input->hidden.n) * ticks <= CHANGE_DECISIONS;

	input->has_circuits = true;
	input->options = (struct backtest_options){ .from_s = is_fine ? fine_s : coarse_s,
		.to_s = now_s,
		.period_s = is_fine ? WINDOW_INTERVAL_S : BLOCK_MINUTE_S,
		.change_decisions = CHANGE_DECISIONS };
}

static enum err
check_change(struct replay_job *job)
{
	enum err e = change_set_check_reads(job->replica, job->access, &job->change, &job->diag);

	for (size_t i = 0; e == OK && i < job->change.changes.n; i++) {
		const struct change *change = &job->change.changes.items[i];

		if (change_is_spec(change) && !change->deletes)
			e = policy_check_spec(change->kind == CHANGE_TARGET ? ROW_TARGET :
									      ROW_CIRCUIT,
			    change->spec, &job->diag);
	}
	return e;
}

enum err
replay_change(struct replay_job *job)
{
	struct backtest_input input;
	struct state_view *view;
	enum err e = check_change(job);

	if (e == OK)
		e = replica_open_view(job->replica, &view, &job->diag);
	if (e != OK)
		return e;
	replay_input_init(job, &input);
	e = read_state(job, view, &input);
	state_view_close(view);
	if (e == OK) {
		choose_period(job, &input);
		e = replay_run(job, &input);
	}
	backtest_input_fini(&input);
	return e;
}
