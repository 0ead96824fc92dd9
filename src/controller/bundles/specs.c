/* Admission of target and circuit specs. An edit gets the dry run of bundles and documents,
 * for its own object only. A held spec is not stored: its author repeats it with an approval. */
#include "api/row/scaling_spec.h"
#include "controller/bundles/dry_run.h"
#include "controller/bundles/internal.h"
#include "controller/replica/eval_inputs.h"
#include "decision/rollout/difference.h"

struct edit {
	struct request *request;
	enum state_command_kind command;
	struct value args; /* of the command */
	struct value row; /* as it is stored */
	struct spec_change change;
	struct dry_run_options options;
	struct dry_run_result result;
};

/* These fields say who acts and on which metrics, or leave a decision to the policy. Both
 * sides of the dry run get their new values. */
static const char *const neutral_fields[] = { "min", "replicas", "paused", "mode", "service",
	"actuator", "group", "hook_timeout", "agents", "zone" };

static bool
is_scaled(struct value spec)
{
	struct row_target_spec target;

	row_target_spec_read(spec, &target);
	return target.mode != ROW_OBSERVE && !scaling_spec_is_paused(&target);
}

/* The `max` of a paused or observed target takes effect only when it is resumed. */
static bool
resumes(const struct edit *edit)
{
	return edit->change.kind == ROW_TARGET && !is_scaled(wire_get(edit->row, "spec")) &&
	    is_scaled(edit->change.spec);
}

/* Sets the row with which the dry run compares the new spec, for a target with at least
 * `running` replicas. Returns false if the edit cannot do harm, as when it pauses a target,
 * which is an override. Of a rollback, only `max` is judged, because the load may have
 * outgrown it. */
static bool
set_baseline(struct edit *edit, uint64_t running)
{
	struct arena *arena = edit->request->arena;
	struct value spec = edit->change.spec, row = edit->row, baseline = wire_get(row, "spec");

	if (state_spec_is_rollback(row, spec, clock_wall_ns()))
		baseline = spec;
	for (size_t i = 0; i < ARRAY_LEN(neutral_fields); i++)
		baseline = spec_with_field_of(arena, baseline, neutral_fields[i], spec);
	if (edit->change.kind == ROW_TARGET) {
		struct row_rollout_rules rules;
		struct row_target_spec next;
		struct row_target target;
		uint64_t size;

		if (!is_scaled(spec))
			return false;
		row_target_read(row, &target);
		row_target_spec_read(spec, &next);
		row_rollout_rules_read(VALUE_UNDEF, &rules);
		size = MAX(target.desired, running);
		if (difference_is_collapse(&rules, size, next.max)) {
			row = ROW_REWRITE(arena, row, target, .desired = wire_u64(arena, size));
			baseline = ROW_REWRITE(arena, baseline, target_spec,
			    .max = wire_u64(arena,
				resumes(edit) ? MAX(target.spec.max, size) : target.spec.max));
		} else {
			baseline = spec_with_field_of(arena, baseline, "max", spec);
		}
	}
	edit->change.row = value_object_with(arena, row, value_string_c("spec"), baseline);
	return !value_eq(baseline, spec);
}

static bool
edit_may_harm(struct edit *edit, struct state_view *view)
{
	struct str region = state_path_scope(edit->request->routing.key).region;

	return resumes(edit) ||
	    (set_baseline(edit, 0) &&
		!dry_run_is_needless(view, region, &edit->change, edit->request->arena));
}

/* A new circuit is compared with one that does not limit calls. Returns false if that is the
 * same, or if the object is a target. */
static bool
set_baseline_of_new(struct edit *edit)
{
	static const char *const limits[] = { "timeout", "retries", "max_concurrency" };
	struct arena *arena = edit->request->arena;
	struct value baseline = edit->change.spec;

	for (size_t i = 0; i < ARRAY_LEN(limits); i++)
		baseline = value_object_without(arena, baseline, value_string_c(limits[i]));
	edit->change.is_new = true;
	edit->change.row = ROW_WRITE(arena, circuit, .spec = baseline,
	    .key = value_string(edit->request->routing.key));
	return edit->change.kind == ROW_CIRCUIT && !value_eq(baseline, edit->change.spec);
}

/* Returns false if the windows show that the change cannot do harm, which saves a sandbox. */
static bool
needs_dry_run(struct edit *edit)
{
	struct windows *windows = edit->options.service->windows;
	const struct str key = edit->request->routing.key;
	struct pipeline_observed observed;
	struct window_stats stats;

	if (!edit->change.is_new && !resumes(edit))
		return true;
	windows_lock(windows);
	observed = windows_get_observed(windows, key);
	window_store_read(windows_store(windows), key, WINDOW_KEEP_MIN_S,
	    latest_tick_ns(0) / NS_PER_S, &stats);
	windows_unlock(windows);
	return edit->change.is_new ? stats.latency.total != 0 :
				     set_baseline(edit, observed.known ? observed.replicas : 0);
}

static void
dry_run_job(void *data)
{
	struct edit *edit = data;

	if (needs_dry_run(edit))
		edit->result = dry_run(&edit->options, edit->request->arena);
	else
		edit->result.verdict = ROW_VERDICT_PASSED;
}

static void
on_dry_run_done(void *data)
{
	struct edit *edit = data;

	if (edit->result.verdict == ROW_VERDICT_PASSED)
		request_propose(edit->request, edit->command, edit->args);
	else
		dry_run_refuse(edit->request, &edit->result);
}

static void
start_dry_run(struct bundle_service *service, struct edit *edit)
{
	struct request *request = edit->request;
	const struct state_key scope = state_path_scope(request->routing.key);
	/* With a queue for each namespace, none waits for the edits of another. */
	const char *tenant = arena_printf(request->arena, "spec/" STR_FMT "/" STR_FMT,
	    STR_ARG(scope.region), STR_ARG(scope.space));

	edit->options = (struct dry_run_options){ .service = service,
		.region = scope.region,
		.spec = &edit->change,
		.request = request };
	IGNORE_RESULT(prometheus_latest(service->prometheus, request->arena,
	    &edit->options.queried));
	if (net_pool_submit_for(service->rt->background_pool, str_from_c(tenant), dry_run_job,
		on_dry_run_done, edit) != OK)
		request_fail(request, ERR_BUSY,
		    "the validation queue of namespace " STR_FMT " is full: try again later",
		    STR_ARG(scope.space));
}

void
spec_admit(struct bundle_service *service, struct request *request, enum state_command_kind kind,
    struct value args)
{
	struct arena *arena = request->arena;
	struct edit *edit = arena_alloc(arena, sizeof(*edit));
	bool is_target = kind == STATE_PUT_TARGET, is_duplicate, exists, may_harm;
	struct state_view *view;

	if (dry_run_take_approval(arena, &args)) {
		request_propose(request, kind, args);
		return;
	}
	*edit = (struct edit){ .request = request,
		.command = kind,
		.args = args,
		.change = { .kind = is_target ? ROW_TARGET : ROW_CIRCUIT,
		    .spec = wire_get(args, "spec") } };
	view = request_view(request);
	if (view == NULL)
		return;
	state_view_ignore_stops(view);
	is_duplicate = state_is_duplicate(view, request->client, request->seq);
	exists = state_get(view, is_target ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT,
		     request->routing.key, arena, &edit->row, NULL) == OK;
	may_harm = !is_duplicate &&
	    (exists ? edit_may_harm(edit, view) : set_baseline_of_new(edit));
	state_view_close(view);
	if (may_harm)
		start_dry_run(service, edit);
	else
		request_propose(request, kind, args);
}
