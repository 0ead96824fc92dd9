/* regent policy replay DIR|VERSION: backtests a policy. Streams the recorded decisions
 * and metrics from a controller and evaluates the policy over them locally. */
#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/backtest/replay.h"
#include "cli/rego/static_check.h"

enum {
	BEST_EFFORT_TARGETS_MAX = 10, /* above this, a best-effort run uses minute resolution */
	PROGRESS_S = 1,
	SHARDS = 2, /* the targets are sharded, with one thread per shard */
};

struct shard {
	struct backtest *candidate;
	struct str records; /* the next metric blocks to replay */
	enum err e;
	struct diag diag;
};

struct replay_job {
	struct arena *arena;
	const struct replay_options *options;
	const char *source; /* bundle path or version */
	uint64_t baseline_version; /* 0 = the active one */
	/* The backtest only supplements another command, so it fails silently
	 * and must be fast. */
	bool best_effort;
	struct client *client;
	struct shard shards[SHARDS]; /* the first shard also replays the circuits */
	size_t n_shards;
	struct policy *baseline, *policy;
	unsigned width_s; /* resolution of the metric blocks */
	int64_t from_s, to_s, progress_ns;
	uint64_t rows;
	struct diag diag;
};

static enum exit_code
fail(const struct replay_job *job, enum exit_code code)
{
	return job->best_effort ? code : client_error_diag(code, &job->diag);
}

/* -- Reading -------------------------------------------------------------- */

/* Updates the progress line if standard error is a terminal. `last` clears it. */
static void
print_progress(struct replay_job *job, bool last)
{
	struct buf line = { 0 };
	int64_t now_ns = clock_mono_ns();

	if (isatty(STDERR_FILENO) != 1 ||
	    (!last && now_ns - job->progress_ns < PROGRESS_S * NS_PER_S))
		return;
	job->progress_ns = now_ns;
	fputs("\r\x1b[K", stderr);
	if (!last) {
		int64_t until_s = backtest_get_coverage(job->shards[0].candidate).to_s;

		buf_printf(&line, "%" PRIu64 " decisions", job->rows);
		if (until_s != 0)
			buf_printf(&line, ", %" PRId64 "%% replayed",
			    100 * (until_s - job->from_s) /
				MAX(job->to_s - job->from_s, (int64_t)1));
	}
	command_print_error(&line);
	buf_fini(&line);
}

/* Returns false for an error response, and stores the exit code in `*ret`. */
static bool
is_page(const struct replay_job *job, const struct client_response *response, enum exit_code *ret)
{
	if (response->code != OK)
		*ret = job->best_effort ? EXIT_REFUSED : client_print_rejection(response);
	return response->code == OK;
}

static enum exit_code
on_history_page(void *data, const struct client_response *response)
{
	struct replay_job *job = data;
	enum exit_code code = EXIT_OK;
	enum err e = OK;

	if (!is_page(job, response, &code))
		return code;
	for (uint32_t i = 0; e == OK && i < response->result.len; i++)
		for (size_t k = 0; e == OK && k < job->n_shards; k++)
			e = backtest_add_history(job->shards[k].candidate,
			    response->result.items[i], &job->diag);
	job->rows += response->result.len;
	print_progress(job, false);
	return e == OK ? EXIT_OK : fail(job, EXIT_ERROR);
}

static void *
shard_replay(void *data)
{
	struct shard *shard = data;

	shard->e = backtest_add_metrics(shard->candidate, shard->records, &shard->diag);
	return NULL;
}

/* Replays the blocks in all shards in parallel. The calling thread runs the
 * first shard. */
static enum err
replay_metrics(struct replay_job *job, struct str records)
{
	pthread_t threads[SHARDS];
	bool started[SHARDS] = { false };
	enum err e = OK;

	for (size_t i = 0; i < job->n_shards; i++)
		job->shards[i].records = records;
	for (size_t i = 1; i < job->n_shards; i++)
		started[i] = pthread_create(&threads[i], NULL, shard_replay, &job->shards[i]) == 0;
	for (size_t i = 0; i < job->n_shards; i++) {
		struct shard *shard = &job->shards[i];

		if (started[i])
			IGNORE_RESULT(pthread_join(threads[i], NULL));
		else
			IGNORE_RESULT(shard_replay(shard));
		if (e == OK && shard->e != OK) {
			e = shard->e;
			job->diag = shard->diag;
		}
	}
	return e;
}

static enum exit_code
on_metrics_page(void *data, const struct client_response *response)
{
	struct replay_job *job = data;
	enum exit_code code = EXIT_OK;

	if (!is_page(job, response, &code))
		return code;
	if (replay_metrics(job, response->body) != OK)
		return fail(job, EXIT_ERROR);
	print_progress(job, false);
	return EXIT_OK;
}

static enum exit_code
read_history(struct replay_job *job)
{
	struct arena *arena = job->arena;

	return replay_pages(job->client, arena, "history",
	    OBJECT(arena, { "region", value_string_c(job->options->region) },
		{ "begin", value_int(job->from_s - BACKTEST_WARMUP_S) },
		{ "checkpoints", value_bool(true) }),
	    on_history_page, job);
}

static enum exit_code
read_metrics(struct replay_job *job)
{
	struct arena *arena = job->arena;
	enum exit_code code = replay_pages(job->client, arena, "history metrics",
	    OBJECT(arena, { "region", value_string_c(job->options->region) },
		{ "width", value_int(job->width_s) },
		{ "begin", value_int(job->from_s - BACKTEST_WARMUP_S) }),
	    on_metrics_page, job);

	for (size_t i = 0; code == EXIT_OK && i < job->n_shards; i++)
		backtest_end(job->shards[i].candidate);
	return code;
}

/* -- Policies ------------------------------------------------------------- */

/* Downloads the baseline's archive, which stays empty if no bundle is active. */
static enum exit_code
download_baseline(struct replay_job *job, struct str region, struct buf *ret)
{
	struct client_response response;
	struct row_active active;
	enum exit_code code;

	if (job->baseline_version != 0)
		return replay_download(job->client, job->arena, region, STR(""),
		    job->baseline_version, ret, &job->diag);
	code = client_send_request(job->client, "bundle show",
	    OBJECT(job->arena, { "region", value_string(region) }), STR(""));
	if (code == EXIT_OK)
		code = client_receive_response(job->client, false, &response);
	if (code != EXIT_OK || response.code == ERR_NOTFOUND || !is_page(job, &response, &code))
		return code;
	row_active_read(value_copy(job->arena, response.result), &active);
	return replay_download(job->client, job->arena, region, active.sha256, 0, ret, &job->diag);
}

/* Compiles both policies with the region's latest recorded data.external. */
static enum exit_code
load_policies(struct replay_job *job)
{
	const char *path = job->source;
	const struct bundle_options opts = { .unverified = true, .v0 = job->options->v0 };
	struct str region = str_from_c(job->options->region);
	struct str external = str_from_c(backtest_external_digest(job->shards[0].candidate));
	struct buf archive = { 0 }, baseline = { 0 }, documents = { 0 };
	struct arena *arena = job->arena;
	uint64_t version = client_parse_version(path); /* 0 for a path */
	struct bundle candidate;
	enum exit_code code = EXIT_OK;

	if (version != 0)
		code = replay_download(job->client, arena, region, STR(""), version, &archive,
		    &job->diag);
	else if (bundle_pack_path(path, &opts, &archive, &job->diag) != OK)
		code = EXIT_ERROR;
	if (code == EXIT_OK && external.len != 0)
		code = replay_download(job->client, arena, region, external, 0, &documents,
		    &job->diag);
	if (code == EXIT_OK &&
	    replay_compile(arena, buf_str(&archive), buf_str(&documents), &job->policy,
		&job->diag) != OK)
		code = EXIT_ERROR;
	if (code == EXIT_OK && version == 0 &&
	    (bundle_read_archive(arena, buf_str(&archive), &candidate, &job->diag) != OK ||
		!static_check_passes(arena, &candidate)))
		code = EXIT_ERROR;
	if (code == EXIT_OK)
		code = download_baseline(job, region, &baseline);
	if (code == EXIT_OK && baseline.len != 0 &&
	    replay_compile(arena, buf_str(&baseline), buf_str(&documents), &job->baseline,
		&job->diag) != OK)
		code = EXIT_ERROR;
	buf_fini(&baseline);
	buf_fini(&archive);
	buf_fini(&documents);
	if (code != EXIT_OK && job->diag.code != OK)
		return fail(job, code);
	return code;
}

/* -- Entry points --------------------------------------------------------- */

/* Returns the rows that --target selects, or all rows. */
static struct value
select_targets(const struct replay_job *job, struct value rows)
{
	for (uint32_t i = 0; job->options->target != NULL && i < rows.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		if (str_eq_c(row.key, job->options->target))
			return value_array(&rows.items[i], 1);
	}
	return job->options->target == NULL ? rows : value_array(NULL, 0);
}

/* Divides the targets into shards. */
static enum err
create_shards(struct replay_job *job, const struct backtest_options *opts, struct value targets)
{
	size_t n = MIN(targets.len, (uint32_t)SHARDS);
	enum err e = OK;

	for (size_t i = 0; e == OK && i < n; i++) {
		size_t from = targets.len * i / n;

		e = backtest_new(opts,
		    value_array(targets.items + from, targets.len * (i + 1) / n - from),
		    &job->shards[i].candidate, &job->diag);
		job->n_shards += e == OK;
	}
	return e;
}

/* Returns true if circuits are replayed. Minute resolution is too coarse for
 * circuit breakers. */
static bool
replays_circuits(const struct replay_job *job)
{
	return job->width_s == WINDOW_INTERVAL_S && job->options->target == NULL;
}

static enum exit_code
run_backtest(struct replay_job *job)
{
	const struct replay_options *options = job->options;
	struct backtest_options opts = { .from_s = job->from_s, .to_s = job->to_s };
	struct arena *arena = job->arena;
	struct value args = OBJECT(arena, { "region", value_string_c(options->region) });
	struct client_rows targets, circuits;
	enum exit_code code = client_list(&options->client, arena, "target list", args, 0,
	    &targets);

	if (code == EXIT_OK)
		code = client_list(&options->client, arena, "circuit list", args, 0, &circuits);
	if (code != EXIT_OK)
		return code;
	targets.all = select_targets(job, targets.all);
	if (targets.all.len == 0) {
		err_set(&job->diag, ERR_NOTFOUND, "no matching target in region %s",
		    options->region);
		return fail(job, EXIT_NOTFOUND);
	}
	job->width_s = job->to_s - job->from_s > BLOCK_FINE_RETENTION_S ||
		(job->best_effort && targets.all.len > BEST_EFFORT_TARGETS_MAX) ?
	    BLOCK_MINUTE_S :
	    WINDOW_INTERVAL_S;
	opts.period_s = job->width_s;
	if (create_shards(job, &opts, targets.all) != OK ||
	    (replays_circuits(job) &&
		backtest_add_circuits(job->shards[0].candidate, circuits.all, &job->diag) != OK))
		return fail(job, EXIT_ERROR);
	code = read_history(job);
	if (code == EXIT_OK)
		code = load_policies(job);
	if (code != EXIT_OK)
		return code;
	for (size_t i = 0; i < job->n_shards; i++)
		backtest_begin(job->shards[i].candidate, job->baseline, job->policy);
	code = read_metrics(job);
	print_progress(job, true);
	if (code != EXIT_OK || backtest_get_coverage(job->shards[0].candidate).to_s != 0)
		return code;
	err_set(&job->diag, ERR_NOTFOUND, "no metrics are retained for that period");
	return fail(job, EXIT_NOTFOUND);
}

static enum exit_code
run(struct replay_job *job)
{
	const struct replay_options *options = job->options;
	enum exit_code code;

	job->to_s = clock_wall_ns() / NS_PER_S;
	job->from_s = job->to_s - options->since_ns / NS_PER_S;
	code = client_open(&options->client, job->arena, &job->client);
	if (code == EXIT_OK) {
		code = run_backtest(job);
		client_close(job->client);
	}
	return code;
}

static void
job_fini(struct replay_job *job)
{
	for (size_t i = 0; i < job->n_shards; i++)
		backtest_free(job->shards[i].candidate);
	policy_free(job->baseline);
	policy_free(job->policy);
}

/* Returns the targets of all shards, in order. */
static const struct backtest_target *
all_targets(const struct replay_job *job, size_t *ret_n)
{
	VEC(struct backtest_target) all = { 0 };

	for (size_t i = 0; i < job->n_shards; i++) {
		size_t n;
		const struct backtest_target *targets =
		    backtest_get_targets(job->shards[i].candidate, &n);

		for (size_t k = 0; k < n; k++)
			avec_push(job->arena, &all, targets[k]);
	}
	*ret_n = all.n;
	return all.items;
}

static struct replay_report
build_report(const struct replay_job *job)
{
	struct replay_report report = { .policy = job->source,
		.region = job->options->region,
		.known = backtest_get_coverage(job->shards[0].candidate),
		.period_s = job->width_s,
		.from_s = job->from_s,
		.to_s = job->to_s };

	report.actual.circuits_opened = (double)report.known.opened;
	report.baseline.circuits_opened = replays_circuits(job) ?
	    (double)report.known.baseline_opens :
	    NAN;
	report.candidate.circuits_opened = replays_circuits(job) ? (double)report.known.would_open :
								   NAN;
	report.targets = all_targets(job, &report.n_targets);
	for (size_t i = 0; i < report.n_targets; i++) {
		const struct backtest_target *target = &report.targets[i];

#define X(name, help) \
	report.baseline.name += target->baseline.stats.name; \
	report.actual.name += target->recorded.stats.name; \
	report.candidate.name += target->candidate.stats.name;
		BACKTEST_STATS(X)
#undef X
	}
	return report;
}

static enum exit_code
print_report(const struct replay_job *job)
{
	const struct replay_options *options = job->options;
	const struct replay_report report = build_report(job);
	struct arena *arena = job->arena;
	struct diag diag = { 0 };
	struct buf out = { 0 };
	bool triggered = false;

	if (options->client.json)
		replay_show(options, replay_value(arena, &report));
	else if (options->output == REPLAY_HTML)
		replay_html(arena, &report, &out);
	else
		replay_text(arena, &report, &out);
	command_print(&out);
	buf_fini(&out);
	if (options->fail_if != NULL &&
	    fail_if_evaluate_report(options->fail_if, &report, &triggered, &diag) != OK)
		return client_error_diag(EXIT_USAGE, &diag);
	return triggered ?
	    client_error(EXIT_WORSE, "--fail-if condition is true: %s", options->fail_if) :
	    EXIT_OK;
}

enum exit_code
replay_policy(const struct call *call)
{
	const struct replay_options *options = call->options;
	const struct replay_report empty = { .candidate.circuits_opened = options->target != NULL ||
			options->since_ns > BLOCK_FINE_RETENTION_S * NS_PER_S ?
		    NAN :
		    0 };
	struct replay_job job = {
		.arena = call->arena, .options = options, .source = call->args[0]
	};
	enum exit_code code;
	bool triggered;

	if (options->region == NULL)
		return command_usage(call->command, "--region is required");
	/* Validate the condition before downloading the history. */
	if (options->fail_if != NULL &&
	    fail_if_evaluate_report(options->fail_if, &empty, &triggered, &job.diag) != OK)
		return client_error_diag(EXIT_USAGE, &job.diag);
	code = run(&job);
	if (code == EXIT_OK)
		code = print_report(&job);
	job_fini(&job);
	return code;
}

struct value
replay_version(const struct client_options *client, struct arena *arena, const char *region,
    uint64_t baseline, const char *version, struct buf *text)
{
	struct replay_options options = {
		.client = *client, .region = region, .since_ns = BLOCK_FINE_RETENTION_S * NS_PER_S
	};
	struct replay_job job = { .arena = arena,
		.options = &options,
		.source = version,
		.baseline_version = baseline,
		.best_effort = true };
	struct value result = VALUE_UNDEF;

	options.client.timeout_ns = MAX(client->timeout_ns, REPLAY_TIMEOUT_S * NS_PER_S);
	if (run(&job) == EXIT_OK) {
		const struct replay_report report = build_report(&job);

		result = value_copy(arena, replay_value(arena, &report));
		replay_text(arena, &report, text);
	}
	job_fini(&job);
	return result;
}
