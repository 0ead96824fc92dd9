/* Dry run: evaluates a candidate bundle and the active one on the current
 * metrics of each target and circuit, and lists the differences. It catches
 * what tests miss, such as an absent metric, a wrong type or twice as many
 * replicas.
 *
 * It runs in a forked sandbox process, with a copy-on-write snapshot of the
 * windows. The mutex is held only during the fork, so neither ticks nor the
 * event loop wait for the evaluation. */
#include "controller/bundles/dry_run.h"

#include <math.h>

#include "base/resource_limits.h"
#include "controller/replica/eval_inputs.h"
#include "daemon/sandbox.h"
#include "decision/pipeline/pipeline.h"

enum {
	LISTED_MAX = 20, /* differences that are listed */
	DRY_RUN_CPU_S = 3, /* for all objects; the rest are skipped */
	DRY_RUN_NICE = 10, /* lower priority than real ticks */
};

/* A region in which the bundle would be active, with its documents. */
struct affected_region {
	struct str region;
	struct value external;
};

struct dry_run_ctx {
	const struct dry_run_options *options;
	struct arena *arena;
	struct value targets, circuits; /* rows of all regions */
	bool has_active; /* `active` and `before` are set */
	struct row_active active;
	struct bundle before;
	struct affected_region *regions;
	size_t n_regions;
};

/* Differences */

struct eval_result { /* of one policy for one object */
	enum pipeline_failure failure;
	const char *text; /* the result or the error, for display */
	double number; /* replicas, or the fraction of admitted calls */
};

enum severity { UNCHANGED, CHANGED, NOW_UNDEFINED, NOW_FAILS };

static enum severity
classify(const struct eval_result *current, const struct eval_result *candidate,
    unsigned percent)
{
	if (candidate->failure == PIPELINE_UNDEFINED)
		return current->failure == PIPELINE_OK ? NOW_UNDEFINED :
							   UNCHANGED;
	if (candidate->failure != PIPELINE_OK)
		return current->failure == candidate->failure ? UNCHANGED :
								NOW_FAILS;
	return current->failure == PIPELINE_OK &&
		fabs(candidate->number - current->number) * 100 >
		    current->number * percent ?
	    CHANGED :
	    UNCHANGED;
}

struct findings {
	struct { /* most severe first */
		enum severity severity;
		const char *key, *current, *candidate;
	} listed[LISTED_MAX];
	size_t n; /* entries in `listed` */
	uint64_t evaluated, more, skipped;
};

static void
findings_add(struct findings *findings, struct arena *arena,
    enum severity severity, struct str key, const struct eval_result *current,
    const struct eval_result *candidate)
{
	size_t at = findings->n;

	while (at > 0 && findings->listed[at - 1].severity < severity)
		at--;
	findings->more += findings->n == LISTED_MAX;
	if (at == LISTED_MAX)
		return;
	findings->n = MIN(findings->n + 1, (size_t)LISTED_MAX);
	memmove(&findings->listed[at + 1], &findings->listed[at],
	    (findings->n - at - 1) * sizeof(findings->listed[0]));
	findings->listed[at].severity = severity;
	findings->listed[at].key = arena_strndup(arena, key.p, key.len);
	findings->listed[at].current = arena_strdup(arena, current->text);
	findings->listed[at].candidate = arena_strdup(arena, candidate->text);
}

static struct value
findings_value(const struct findings *findings, struct arena *arena)
{
	struct value *rows = arena_array(arena, findings->n, sizeof(*rows));

	for (size_t i = 0; i < findings->n; i++)
		rows[i] = wire_object(arena, WIRE_FIELDS(dry_run_difference,
		    .key = value_string_c(findings->listed[i].key),
		    .current = value_string_c(findings->listed[i].current),
		    .candidate = value_string_c(findings->listed[i].candidate)));
	return wire_object(arena, WIRE_FIELDS(dry_run,
	    .differences = value_array(rows, findings->n),
	    .more = wire_u64(arena, findings->more),
	    .evaluated = wire_u64(arena, findings->evaluated),
	    .skipped = wire_u64(arena, findings->skipped)));
}

/* Evaluation, in the sandbox */

static struct eval_result
evaluate_target(const struct dry_run_ctx *ctx, struct pipeline_tick *tick,
    struct value row, struct str key, struct arena *arena)
{
	struct pipeline_observed observed =
	    windows_get_observed(ctx->options->windows, key);
	struct pipeline_result result;

	pipeline_target(tick, row, &observed, arena, &result);
	return (struct eval_result){ result.failure,
		result.failure == PIPELINE_OK ?
		arena_printf(arena, "%u", result.proposed) : result.text,
		result.proposed };
}

/* Evaluates a circuit as if it were closed, because otherwise the policy is not
 * consulted. */
static struct eval_result
evaluate_circuit(const struct dry_run_ctx *ctx, struct pipeline_tick *tick,
    struct value row, struct str key, struct arena *arena)
{
	struct breaker_settings settings;
	struct pipeline_local local = { .key = key };
	struct row_circuit circuit;
	const char *error;

	UNUSED(ctx);
	row_circuit_read(row, &circuit);
	local.spec = circuit.spec.raw;
	pipeline_breaker_settings(tick->active.policy, key, local.spec, &settings);
	pipeline_local_read(tick, &local, &settings, arena);
	error = pipeline_local_settings_error(tick, &local, arena);
	if (error != NULL)
		return (struct eval_result){ PIPELINE_UNUSABLE,
			arena_printf(arena, "invalid settings: %s", error) };
	pipeline_local_evaluate(tick, &local, arena);
	return (struct eval_result){ local.failure,
		local.failure != PIPELINE_OK ? local.text :
		local.admit >= 1 ? "closed" : local.admit <= 0 ? "open" :
		arena_printf(arena, "%.3g%% admitted", 100 * local.admit),
		local.admit };
}

typedef struct eval_result evaluate_fn(const struct dry_run_ctx *ctx,
    struct pipeline_tick *tick, struct value row, struct str key,
    struct arena *arena);

/* The comparison for one region. */
struct region_run {
	const struct dry_run_ctx *ctx;
	struct pipeline_tick *tick;
	struct str region;
	const struct pipeline_policy *policies[2]; /* active and candidate */
	int64_t end_ns;
	struct findings *findings;
};

static bool
has_time(const struct region_run *run)
{
	return clock_process_ns() < DRY_RUN_CPU_S * NS_PER_S &&
	    clock_mono_ns() < run->end_ns;
}

static void
compare_row(const struct region_run *run, struct value row,
    const struct row_object_ref *ref, evaluate_fn *evaluate)
{
	const struct dry_run_ctx *ctx = run->ctx;
	struct arena *arena = arena_new();
	struct eval_result results[2];
	enum severity severity;

	run->tick->tick_ns = latest_tick_ns(ref->tick);
	for (size_t i = 0; i < ARRAY_LEN(results); i++) {
		run->tick->active.policy = run->policies[i];
		results[i] = evaluate(ctx, run->tick, row, ref->key, arena);
	}
	severity = classify(&results[0], &results[1], ctx->options->percent);
	if (severity != UNCHANGED)
		findings_add(run->findings, ctx->arena, severity, ref->key,
		    &results[0], &results[1]);
	arena_free(arena);
}

static void
compare_rows(const struct region_run *run, struct value rows, evaluate_fn *evaluate)
{
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref ref;
		struct state_key parts;

		row_object_ref_read(rows.items[i], &ref);
		if (state_key_parse(ref.key, &parts, NULL) != OK ||
		    !str_eq(parts.region, run->region))
			continue;
		if (run->policies[1] == NULL || !has_time(run)) {
			run->findings->skipped++;
			continue;
		}
		compare_row(run, rows.items[i], &ref, evaluate);
		run->findings->evaluated++;
	}
}

/* Returns NULL if the bundle does not compile with these documents. */
static struct pipeline_policy *
compile(const struct dry_run_ctx *ctx, const struct bundle *bundle,
    struct value external)
{
	struct rego_errors errors = { .arena = ctx->arena };
	struct bundle with = bundle_with_external(ctx->arena, bundle, external);
	struct pipeline_policy *policy = NULL;

	return pipeline_policy_new(&with, &policy, &errors, NULL) == OK ?
	    policy : NULL;
}

static void
compare_all(void *data, struct buf *out)
{
	const struct dry_run_ctx *ctx = data;
	int64_t end_ns = clock_mono_ns() + ctx->options->ms / 2 * NS_PER_MS;
	struct findings findings = { .n = 0 };
	struct pipeline_tick tick =
	    pipeline_tick_init(windows_store(ctx->options->windows),
		latest_tick_ns(0),
		(int64_t)ctx->options->rt->config->scale_ms * NS_PER_MS, NULL);

	tick.queried = ctx->options->queried;
	pipeline_tick_circuits(&tick, ctx->arena, ctx->circuits);
	tick.scratch = arena_new();
	tick.active.version = ctx->active.version;
	tick.active.activation = ctx->active.activation;
	for (size_t i = 0; i < ctx->n_regions; i++) {
		const struct affected_region *part = &ctx->regions[i];
		const struct region_run run = { ctx, &tick, part->region,
			{ ctx->has_active ?
				compile(ctx, &ctx->before, part->external) :
				NULL,
			    compile(ctx, ctx->options->bundle,
				part->external) },
			end_ns, &findings };

		compare_rows(&run, ctx->targets, evaluate_target);
		compare_rows(&run, ctx->circuits, evaluate_circuit);
	}
	if (findings.n != 0 || findings.skipped != 0)
		value_to_json(findings_value(&findings, ctx->arena),
		    JSON_COMPACT, out);
}

/* Preparation */

static void
add_region(struct dry_run_ctx *ctx, struct state_view *view, struct str region)
{
	struct affected_region *part = &ctx->regions[ctx->n_regions++];
	char digest[SHA256_HEX_SIZE];

	*part = (struct affected_region){ region, VALUE_UNDEF };
	IGNORE_RESULT(state_external(view, region, ctx->arena, &part->external,
	    digest, NULL));
}

/* Finds the regions in which the bundle would be active. A bundle for "*"
 * applies where a region has none of its own. */
static enum err
find_regions(struct dry_run_ctx *ctx, struct state_view *view, struct diag *diag)
{
	struct value regions, row;
	enum err e;

	if (!str_eq_c(ctx->options->region, "*")) {
		ctx->regions = arena_alloc(ctx->arena, sizeof(*ctx->regions));
		add_region(ctx, view, ctx->options->region);
		return OK;
	}
	e = state_regions(view, ctx->arena, &regions, diag);
	if (e != OK)
		return e;
	ctx->regions = arena_array(ctx->arena, regions.len, sizeof(*ctx->regions));
	for (uint32_t i = 0; i < regions.len; i++) {
		struct str region = value_str(regions.items[i]);
		struct row_active active;

		if (state_active(view, region, ctx->arena, &row, NULL) == OK) {
			row_active_read(row, &active);
			if (!str_eq_c(active.region, "*"))
				continue;
		}
		add_region(ctx, view, region);
	}
	return OK;
}

/* Loads the active bundle, if there is one. */
static enum err
load_active(struct dry_run_ctx *ctx, struct state_view *view, struct diag *diag)
{
	struct buf archive = { 0 };
	struct value row = VALUE_UNDEF;
	uint64_t size;
	enum err e = state_active(view, ctx->options->region, ctx->arena, &row,
	    diag);

	row_active_read(row, &ctx->active);
	if (e == ERR_NOTFOUND)
		return OK;
	if (e == OK)
		e = state_bundle_read(view, ctx->active.sha256, 0,
		    STATE_BUNDLE_MAX, &archive, &size, diag);
	if (e == OK)
		e = bundle_read_archive(ctx->arena, buf_str(&archive), &ctx->before,
		    diag);
	ctx->has_active = e == OK;
	buf_fini(&archive);
	return e;
}

static enum err
load_inputs(struct dry_run_ctx *ctx, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(ctx->options->replica, &view, diag);

	if (e != OK)
		return e;
	e = load_active(ctx, view, diag);
	if (e == OK)
		e = find_regions(ctx, view, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_TARGET, STR(""), ctx->arena,
		    &ctx->targets, diag);
	if (e == OK)
		e = table_read_all(view, STATE_TABLE_CIRCUIT, STR(""), ctx->arena,
		    &ctx->circuits, diag);
	state_view_close(view);
	return e;
}

/* Running the sandbox */

static enum sandbox_result
run_sandbox(struct dry_run_ctx *ctx, struct buf *output, struct diag *diag)
{
	const struct sandbox_limits limits = { .wall_ms = ctx->options->ms,
		.cpu_s = DRY_RUN_CPU_S + LIMIT_COMPILE_CPU_S, .nice = DRY_RUN_NICE };
	struct sandbox sandbox;
	enum err e;

	windows_lock(ctx->options->windows);
	e = sandbox_fork(&sandbox, compare_all, ctx, &limits, diag);
	windows_unlock(ctx->options->windows);
	return e == OK ? sandbox_wait(&sandbox, output) : SANDBOX_CRASHED;
}

static struct value
error_result(struct arena *arena, const char *error)
{
	return wire_object(arena, WIRE_FIELDS(dry_run,
	    .error = value_string_c(arena_strdup(arena, error))));
}

struct value
bundle_dry_run(const struct dry_run_options *options, struct arena *arena)
{
	struct dry_run_ctx ctx = { .options = options, .arena = arena_new() };
	enum sandbox_result end = SANDBOX_DEADLOCKED;
	struct value findings = VALUE_UNDEF;
	struct buf output = { 0 };
	struct diag diag = { 0 };

	if (load_inputs(&ctx, &diag) != OK) {
		findings = error_result(arena, diag.text);
	} else if (ctx.targets.len + ctx.circuits.len != 0 &&
	    !(ctx.has_active && str_eq_c(ctx.active.sha256, options->sha256))) {
		for (int i = 0;
		     i < SANDBOX_ATTEMPTS && end == SANDBOX_DEADLOCKED; i++) {
			buf_clear(&output);
			end = run_sandbox(&ctx, &output, &diag);
		}
		if (end != SANDBOX_DONE)
			findings = error_result(arena, diag.text[0] != '\0' ?
			    diag.text : "the time or memory limit was exceeded");
		else if (output.len != 0 && value_from_json(arena, buf_str(&output),
		    NULL, &findings, &diag) != OK)
			findings = error_result(arena, diag.text);
	}
	buf_fini(&output);
	arena_free(ctx.arena);
	return findings;
}
