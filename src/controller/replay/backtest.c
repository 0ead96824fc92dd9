/* The backtest of `regent policy replay`: a candidate in place of the bundle of one scope. */
#include "controller/admission/plan/change_access.h"
#include "controller/replay/internal.h"

enum {
	/* Above this many evaluations of each policy, objects are evaluated by the minute. */
	FINE_EVALUATIONS_MAX = 2000000,
	QUICK_TARGETS_MAX = 10, /* likewise above this many targets, with `quick` */
	BYSTANDER_DECISIONS = 100000, /* of each side, for the targets that only share a budget */
	PERIOD_S_MAX = 366 * 24 * 3600,
	WORK_PERCENT = 90, /* of the time limit; the rest is for the result */
};

static int64_t
length_s(const struct replay_job *job)
{
	return (int64_t)MIN(job->args.period_s, (uint64_t)PERIOD_S_MAX);
}

/* The state */

/* A budget counts only the targets of one region. */
static row_list *
select_object(void *data, struct backtest_input *input, enum state_table table, struct str key)
{
	const struct replay_job *job = data;

	if (replay_includes(job, key))
		return table == STATE_TABLE_TARGET ? &input->targets : &input->circuits;
	if (table != STATE_TABLE_TARGET ||
	    (job->target.len != 0 &&
		!str_eq(scope_parse(key).region, scope_parse(job->target).region)))
		return NULL;
	return state_access_can_read(job->access, key) ? &input->bystanders : &input->hidden;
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
find_candidate(struct replay_job *job, struct state_view *view, struct backtest_input *input,
    struct catalog_bundle *ret)
{
	char *digest = arena_alloc(input->arena, SHA256_HEX_SIZE);

	if (job->args.version != 0)
		return find_version(job, view, job->args.version, input->arena, ret);
	if (job->candidate.len == 0)
		return err_set(&job->diag, ERR_INVAL, "a backtest needs a bundle or a version");
	sha256_hex(job->candidate.p, job->candidate.len, digest);
	*ret = (struct catalog_bundle){ job->scope, 1, 1, str_from_c(digest) };
	blob_set_add(&input->blobs, ret->sha256, job->candidate);
	return OK;
}

static enum err
read_layers(struct replay_job *job, struct state_view *view, struct scope region,
    struct backtest_input *input)
{
	struct arena *arena = input->arena;
	struct catalog_bundle bundle;
	enum err e = state_catalog(view, region, arena, &input->baseline, &job->diag);

	if (e == OK && job->args.baseline != 0) {
		e = find_version(job, view, job->args.baseline, arena, &bundle);
		if (e == OK)
			catalog_set_bundle(arena, &input->baseline, bundle);
	}
	if (e == OK)
		e = find_candidate(job, view, input, &bundle);
	if (e != OK)
		return e;
	input->candidate = catalog_copy(arena, &input->baseline);
	catalog_set_bundle(arena, &input->candidate, bundle);
	avec_push(arena, &input->checked, job->scope);
	return backtest_input_read_blobs(input, view, region, &job->diag);
}

/* The reasons of a candidate can print the documents that it reads. */
static enum err
check_reads(struct replay_job *job, struct arena *arena)
{
	struct change change = {
		.kind = CHANGE_BUNDLE, .scope = job->scope, .content = job->candidate
	};
	struct change_set set = { 0 };
	char digest[SHA256_HEX_SIZE];

	if (job->args.version != 0 || job->candidate.len == 0)
		return OK;
	sha256_hex(job->candidate.p, job->candidate.len, digest);
	change.sha256 = str_from_c(digest);
	avec_push(arena, &set.changes, change);
	return change_set_check_reads(job->replica, job->access, &set, &job->diag);
}

static enum err
read_state(struct replay_job *job, struct backtest_input *input)
{
	struct scope region = scope_outer(job->scope, LEVEL_REGION);
	struct state_view *view;
	enum err e = check_reads(job, input->arena);

	if (e == OK)
		e = replica_open_view(job->replica, &view, &job->diag);
	if (e != OK)
		return e;
	e = backtest_input_read_objects(input, view, region, select_object, job, &job->diag);
	if (e == OK && input->targets.n == 0)
		e = err_set(&job->diag, ERR_NOTFOUND, "no matching target in %s",
		    scope_describe(input->arena, job->scope));
	if (e == OK)
		e = read_layers(job, view, region, input);
	state_view_close(view);
	return e;
}

static void
choose_resolution(const struct replay_job *job, struct backtest_input *input)
{
	int64_t n_objects = (int64_t)(input->targets.n + input->circuits.n);
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	bool is_fine = length_s(job) <= BLOCK_FINE_RETENTION_S &&
	    n_objects * (length_s(job) / WINDOW_INTERVAL_S) <= FINE_EVALUATIONS_MAX &&
	    (!job->args.quick || input->targets.n <= QUICK_TARGETS_MAX);

	input->options = (struct backtest_options){ .from_s = now_s - length_s(job),
		.to_s = now_s,
		.period_s = is_fine ? WINDOW_INTERVAL_S : BLOCK_MINUTE_S };
	/* A minute is too coarse for a circuit breaker. */
	input->has_circuits = is_fine && job->target.len == 0;
}

/* Running */

void
replay_input_init(const struct replay_job *job, struct backtest_input *input)
{
	backtest_input_init(input);
	input->scope = job->scope;
	input->history = job->history;
	input->blocks = windows_blocks(job->windows);
}

enum err
replay_run(struct replay_job *job, struct backtest_input *input)
{
	const struct replay_limits limits = replay_job_limits(job,
	    job->time_ms / 100 * WORK_PERCENT);

	input->options.divides_budgets = true;
	input->options.bystander_decisions = BYSTANDER_DECISIONS;
	job->result = value_bool(true);
	return backtest_run(input, &limits, job->arena, &job->body, &job->diag);
}

enum err
replay_backtest(struct replay_job *job)
{
	struct backtest_input input;
	enum err e;

	replay_input_init(job, &input);
	e = read_state(job, &input);
	if (e == OK) {
		choose_resolution(job, &input);
		e = replay_run(job, &input);
	}
	backtest_input_fini(&input);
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
