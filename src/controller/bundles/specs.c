/* Admission of target and circuit specs. An edit gets the dry run of bundles and documents,
 * for its own object only. A held spec is not stored: its author repeats it with an approval. */
#include "api/row/scaling_spec.h"
#include "controller/bundles/dry_run.h"
#include "controller/bundles/internal.h"
#include "decision/rollout/difference.h"

#define SPEC_ARGS(FIELD) \
	FIELD(spec, MAP, OPTIONAL, "specification of the object") \
	FIELD(approve, STR, OPTIONAL, "reason to apply a change that would be held") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log")
WIRE_STRUCT(spec_args, SPEC_ARGS)

struct edit {
	struct request *request;
	spec_admitted_fn *admitted;
	struct spec_change change;
	struct dry_run_options options;
	struct dry_run_result result;
};

/* These fields say who acts and on which metrics, or leave a decision to the policy. Both
 * sides of the dry run get their new values. */
static const char *const neutral_fields[] = { "min", "replicas", "paused", "paused_replicas",
	"mode", "service", "actuator", "group", "hook_ms", "agents", "zone" };

/* Returns the spec with which the dry run compares `spec`. That is `spec` itself if the
 * edit cannot do harm, as when it pauses a target, which is an override. */
static struct value
baseline_spec(struct arena *arena, enum row_object kind, struct value row, struct value spec)
{
	struct value baseline = wire_get(row, "spec");
	struct row_rollout_rules rules;
	struct row_target_spec next;
	struct row_target target;

	for (size_t i = 0; i < ARRAY_LEN(neutral_fields); i++)
		baseline = spec_with_field_of(arena, baseline, neutral_fields[i], spec);
	if (kind == ROW_CIRCUIT)
		return baseline;
	row_target_read(row, &target);
	row_target_spec_read(spec, &next);
	row_rollout_rules_read(VALUE_UNDEF, &rules);
	if (next.mode == ROW_OBSERVE || scaling_spec_is_paused(&next))
		return spec;
	return difference_is_collapse(&rules, target.desired, next.max) ? baseline :
	    spec_with_field_of(arena, baseline, "max", spec);
}

static void
dry_run_job(void *data)
{
	struct edit *edit = data;

	edit->result = dry_run(&edit->options, edit->request->arena);
}

static void
on_dry_run_done(void *data)
{
	struct edit *edit = data;

	if (edit->result.verdict == ROW_VERDICT_PASSED)
		edit->admitted(edit->request);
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

	edit->options = (struct dry_run_options){ .service = service, .region = scope.region,
		.spec = &edit->change, .percent = UINT64_MAX, .request = request };
	IGNORE_RESULT(prometheus_latest(service->prometheus, request->arena,
	    &edit->options.queried));
	if (net_pool_submit_for(service->rt->background_pool, str_from_c(tenant), dry_run_job,
	    on_dry_run_done, edit) != OK)
		request_fail(request, ERR_BUSY, "the validation queue of namespace " STR_FMT
		    " is full: try again later", STR_ARG(scope.space));
}

void
spec_admit(struct bundle_service *service, struct request *request, enum row_object kind,
    spec_admitted_fn *admitted)
{
	struct arena *arena = request->arena;
	struct value row = VALUE_UNDEF, baseline;
	struct state_view *view;
	struct spec_args args;
	struct edit *edit;
	bool is_edit;

	spec_args_read(request->args, &args);
	if (args.approve.len != 0) {
		request->args = value_object_with(arena, request->args, value_string_c("note"),
		    value_string_c(arena_printf(arena, STR_FMT "%sapproved: " STR_FMT,
		    STR_ARG(args.note), args.note.len == 0 ? "" : "; ", STR_ARG(args.approve))));
		admitted(request);
		return;
	}
	view = request_view(request);
	if (view == NULL)
		return;
	state_view_ignore_stops(view);
	is_edit = !state_is_duplicate(view, request->client, request->seq) &&
	    state_get(view, kind == ROW_TARGET ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT,
		request->routing.key, arena, &row, NULL) == OK;
	state_view_close(view);
	baseline = is_edit ? baseline_spec(arena, kind, row, args.spec) : args.spec;
	if (value_eq(baseline, args.spec)) {
		admitted(request);
		return;
	}
	edit = arena_zalloc(arena, sizeof(*edit));
	*edit = (struct edit){ request, admitted, { kind,
	    value_object_with(arena, row, value_string_c("spec"), baseline), args.spec } };
	start_dry_run(service, edit);
}
