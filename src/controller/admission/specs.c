/* Admission of target and circuit specs. A held spec is not stored: its author repeats it with
 * an approval. An edit passes three checks:
 *
 * 1. The size that it gives a target at once, past the policy and the guards. This check asks the
 *    state machine for the count, so it covers every field and override that can set one.
 * 2. The dry run of bundles and documents, for the edited object only.
 * 3. The rules of the region and of "*" that it contradicts or leaves (rule_conflicts.h). Approving
 *    that takes the role for the scope of the rule. Of the namespace's own rules, only its budgets
 *    can hold a spec. */
#include <inttypes.h>

#include "api/row/call_settings.h"
#include "api/row/scaling_spec.h"
#include "base/region_key.h"
#include "controller/admission/dry_run.h"
#include "controller/admission/internal.h"
#include "controller/admission/plan/joint.h"
#include "controller/replica/eval_inputs.h"
#include "controller/rpc/rbac.h"
#include "storage/state/object.h"

struct edit {
	struct request *request;
	enum state_command_kind command;
	struct value args; /* of the command */
	struct value row; /* as it is stored; undefined for a new object */
	struct spec_change change;
	/* The stored target, and its spec and count after the edit. All zero for a circuit. */
	struct row_target target;
	struct row_target_spec spec;
	uint64_t desired;
	const char *schedule_harm; /* The result of find_schedule_harm(). */
	bool needs_dry_run;
	bool is_approved; /* Or planned. Only the rules of an outer scope can still hold it. */
	bool only_checks; /* Nothing is proposed. */
	struct size_change size; /* Its key is empty if the rules need no check. */
	struct scope binding; /* The innermost scope whose rules can hold it. */
	struct dry_run_result conflict;
	struct dry_run_options options;
	struct dry_run_result result;
	struct bundle_service *service;
	bool has_turn; /* No other edit of the region can take room of a budget now. */
	struct edit *next; /* that waits for its turn */
};

/* The size of a target */

/* Returns true if the target's agent applies its stored count. */
static bool
is_applied(const struct row_target *target)
{
	return scaling_spec_is_enforced(&target->spec) &&
	    row_size_is_usable(row_target_size(target));
}

/* Returns true if `paused` or an override fixes the target's size under `spec`. */
static bool
is_fixed(const struct row_target *target, const struct row_target_spec *spec)
{
	return scaling_spec_paused_replicas(spec) != UINT64_MAX ||
	    (target->override.kind == ROW_OVERRIDE_SET && !target->override.from_spec);
}

/* Returns ", set by " and what fixes the size after the edit, or "" if nothing does. */
static const char *
describe_fixed(const struct edit *edit)
{
	if (!is_fixed(&edit->target, &edit->spec))
		return "";
	if (scaling_spec_paused_replicas(&edit->spec) != UINT64_MAX)
		return ", set by `paused` in the spec";
	return arena_printf(edit->request->arena,
	    ", set by the override of " STR_FMT " (to end it, run `regent target release " STR_FMT
	    "`)",
	    STR_ARG(edit->target.override.user), STR_ARG(edit->target.key));
}

/* Returns the most replicas that the target can keep with `spec` and the count `desired`. */
static uint64_t
size_limit(const struct row_target *target, const struct row_target_spec *spec, uint64_t desired)
{
	uint64_t limit = desired < target->desired ? desired : MAX(spec->max, desired);

	if (!scaling_spec_is_enforced(spec))
		return UINT64_MAX;
	return is_fixed(target, spec) ? desired : limit;
}

/* Returns the harm that the edit would do at once to a workload of the size `observed`, or NULL.
 * That is a collapse or a rise above `max`. */
static const char *
find_size_harm(const struct edit *edit, const struct pipeline_observed *observed)
{
	const struct row_target *target = &edit->target;
	const struct row_target_spec *spec = &edit->spec;
	struct arena *arena = edit->request->arena;
	uint64_t before = observed->requested_known ? observed->requested : observed->replicas;
	uint64_t after = size_limit(target, spec, edit->desired);
	bool is_held = row_target_size(target) == ROW_SIZE_HELD;

	if (edit->change.kind != ROW_TARGET || !scaling_spec_is_enforced(spec))
		return NULL;
	if (!observed->known && !scaling_spec_is_enforced(&target->spec) &&
	    is_fixed(target, spec) && after != spec->max)
		return arena_printf(arena, "an unknown size -> %" PRIu64 " replicas%s", after,
		    describe_fixed(edit));
	/* A count that is not applied is only a guess at the size. */
	if (is_applied(target) || !observed->known)
		before = MAX(before, target->desired);
	/* What the old spec removes anyway is no harm, unless the edit is the first to apply it. */
	if (is_applied(target) || (!is_fixed(target, spec) && !is_held))
		before = MIN(before, size_limit(target, &target->spec, target->desired));
	if (after > MAX(before, spec->max))
		return arena_printf(arena, "%" PRIu64 " replicas%s, exceed max (%" PRIu64 ")",
		    after, describe_fixed(edit), spec->max);
	/* A new target is checked at its first observation (decision/target/target_size.c). */
	if (!target->known || !row_size_is_collapse(NULL, before, after))
		return NULL;
	return arena_printf(arena, "%" PRIu64 " -> %" PRIu64 " replicas at once%s", before, after,
	    describe_fixed(edit));
}

/* Its schedule */

/* Reads the settings of a spec. They borrow from the returned layer, which the caller frees. */
static struct setting_layer *
read_settings(const struct row_target_spec *spec, struct scale_settings *ret)
{
	struct setting_layer *layer = NULL;

	(void)setting_layer_new(ROW_TARGET, spec->settings, &layer, NULL);
	scale_settings_init(ret);
	scale_settings_apply(ret, layer);
	return layer;
}

static uint64_t
max_at(const struct scale_settings *settings, const struct row_target_spec *spec, int64_t at_s)
{
	return schedule_bounds_at(&settings->schedule, at_s, (uint32_t)spec->min,
	    (uint32_t)spec->max)
	    .max;
}

/* Returns the collapse of today's size that a new or lowered scheduled maximum would cause, now or
 * when its period next begins, or NULL. The dry run sees that only if the policy has a result. */
static const char *
find_schedule_harm(const struct edit *edit)
{
	const struct row_target *target = &edit->target;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct setting_layer *old_layer, *new_layer;
	struct scale_settings old, new;
	const char *harm = NULL;

	if (!target->known || !is_applied(target) || !scaling_spec_is_enforced(&edit->spec) ||
	    state_spec_is_rollback(edit->row, edit->change.spec, clock_wall_ns()))
		return NULL;
	old_layer = read_settings(&target->spec, &old);
	new_layer = read_settings(&edit->spec, &new);
	for (size_t i = 0; harm == NULL && i < new.schedule.n; i++) {
		const struct schedule_period *period = &new.schedule.rows[i];
		int64_t at_s = MAX(schedule_next_span(period, now_s).start_s, now_s);
		uint64_t max;

		if (!period->has_max || at_s == INT64_MAX)
			continue;
		max = max_at(&new, &edit->spec, at_s);
		if (max < max_at(&old, &target->spec, at_s) &&
		    row_size_is_collapse(NULL, target->desired, max))
			harm = arena_printf(edit->request->arena,
			    "%" PRIu64 " -> %" PRIu64 " replicas at once in the period %s",
			    target->desired, max, period->when);
	}
	setting_layer_free(old_layer);
	setting_layer_free(new_layer);
	return harm;
}

/* Returns false if the edit is harmless at any size, so that the windows are not needed. */
static bool
may_harm_size(const struct edit *edit)
{
	const struct pipeline_observed smallest = { .known = true };
	const struct pipeline_observed largest = { .known = true, .replicas = UINT32_MAX };

	return find_size_harm(edit, &smallest) != NULL || find_size_harm(edit, &largest) != NULL ||
	    edit->schedule_harm != NULL;
}

/* The dry run */

/* Sets the row with which the dry run compares the new spec. Returns false if there is nothing
 * to compare, if the edit is a rollback, or if the policy will not set the size. */
static bool
set_baseline(struct edit *edit)
{
	edit->change.row = spec_baseline_row(edit->request->arena, edit->row, edit->change.spec);
	return !value_eq(wire_get(edit->change.row, "spec"), edit->change.spec);
}

/* A new circuit is compared with one that has none of the call settings that Regent enforces.
 * Returns false if that is the same, or if the object is a target. */
static bool
set_baseline_of_new(struct edit *edit)
{
	struct arena *arena = edit->request->arena;
	struct value baseline = edit->change.spec;

	for (const struct call_field *field = call_fields; field->name != NULL; field++)
		if (field->group[0] == '\0' && field->type != CALL_FIELD_MAP)
			baseline = value_object_without(arena, baseline,
			    value_string_c(field->name));
	edit->change.is_new = true;
	edit->change.row = ROW_WRITE(arena, circuit, .spec = baseline,
	    .key = value_string(edit->request->routing.key));
	return edit->change.kind == ROW_CIRCUIT && !value_eq(baseline, edit->change.spec);
}

/* Returns false if the dry run is known to pass. */
static bool
prepare_dry_run(struct edit *edit, struct state_view *view)
{
	const struct scope scope = scope_parse(edit->request->routing.key);

	if (!value_defined(edit->row))
		return set_baseline_of_new(edit);
	return set_baseline(edit) &&
	    !dry_run_is_needless(view, scope, &edit->change, edit->request->arena);
}

/* The rules of outer scopes */

/* Sets edit->binding. Returns false if no rule can hold the edit. With `uses_role`, the caller
 * overrules the rules of the scopes that its role covers. */
static bool
find_binding_rules(struct edit *edit, struct state_view *view, bool uses_role)
{
	const struct request *request = edit->request;
	const enum scope_level exempt = uses_role ? rbac_outermost_level(request) : LEVEL_NAMESPACE;

	if (exempt == LEVEL_GLOBAL)
		return false;
	edit->binding = scope_outer(scope_parse(request->routing.key),
	    uses_role ? exempt + 1 : LEVEL_NAMESPACE);
	for (int level = (int)scope_level(edit->binding); level < SCOPE_LEVELS; level++)
		if (joint_find_bundle(request->joint,
			scope_outer(edit->binding, (enum scope_level)level)) != NULL)
			return true;
	return scope_is_under_bundle(view, edit->binding, request->arena);
}

/* Returns the size that a hold keeps, or UINT64_MAX. A target that is deleted and created again
 * still has the size of its last decision. */
static uint64_t
held_size(const struct edit *edit, struct state_view *view)
{
	const struct state_decision_query last = { .key = edit->request->routing.key, .limit = 1 };
	struct row_decision decision;
	struct value rows;

	if (edit->target.known && is_applied(&edit->target))
		return edit->target.desired;
	if (value_defined(wire_get(edit->target.status, "observed")))
		return wire_u64_or(edit->target.status, "observed", 0);
	if (state_decisions(view, &last, edit->request->arena, &rows, NULL) != OK || rows.len == 0)
		return UINT64_MAX;
	row_decision_read(rows.items[0], &decision);
	return decision.desired;
}

/* Returns false if the edit cannot contradict a rule, or has the approval for that. Observe mode
 * is no exception, because its bounds also move the stored count, which a later edit enforces. */
static bool
prepare_rule_check(struct edit *edit, struct state_view *view)
{
	struct request *request = edit->request;

	if (edit->change.kind != ROW_TARGET ||
	    value_eq(edit->change.spec, wire_get(edit->row, "spec")) ||
	    !find_binding_rules(edit, view, edit->is_approved))
		return false;
	edit->size = (struct size_change){ .key = request->routing.key,
		.row = edit->row,
		.spec = edit->change.spec,
		.size = held_size(edit, view),
		.is_rollback = state_spec_is_rollback(edit->row, edit->change.spec,
		    clock_wall_ns()),
		.has_dry_run = edit->needs_dry_run,
		.author_level = rbac_outermost_level(request) };
	return true;
}

/* A preview takes no room, so it neither waits for a turn nor makes a write wait. The room that a
 * part of a plan finds already counts the other parts. */
static void
preview_with_peers(struct edit *edit, const struct dry_run_options *options)
{
	struct joint_change *joint = edit->request->joint;
	const struct str region = region_key_region(edit->size.key);

	if (joint != NULL && edit->conflict.verdict == ROW_VERDICT_PASSED &&
	    budget_rooms_fit(&joint->rooms, region, edit->conflict.budget_uses, false))
		return;
	edit->size.reads_peers = true;
	edit->conflict = dry_run(options, edit->request->arena);
	if (joint != NULL)
		budget_rooms_set(&joint->rooms, region, edit->conflict.budget_uses);
}

static void
check_rules(void *data)
{
	struct edit *edit = data;
	struct dry_run_options options = edit->options;

	options.scope = edit->binding;
	options.spec = NULL;
	options.size = &edit->size;
	edit->conflict = dry_run(&options, edit->request->arena);
	if (edit->conflict.needs_peers && request_is_preview(edit->request))
		preview_with_peers(edit, &options);
	if (edit->conflict.hints.len == 0)
		return;
	if (edit->conflict.verdict == ROW_VERDICT_FAILED)
		edit->conflict.reason = str_from_c(arena_printf(edit->request->arena,
		    STR_FMT "; " STR_FMT, STR_ARG(edit->conflict.reason),
		    STR_ARG(edit->conflict.hints)));
	else if (!edit->has_turn) /* That is the second check. */
		request_add_note(edit->request, STR_FMT ": " STR_FMT, STR_ARG(edit->size.key),
		    STR_ARG(edit->conflict.hints));
}

/* A caller who cannot approve gets a single line, which a custom resource shows as it is. */
static void
refuse_conflict(struct edit *edit)
{
	struct request *request = edit->request;
	const struct str key = request->routing.key;
	const enum scope_level level = edit->conflict.conflict_level;
	const char *owner = level == LEVEL_GLOBAL ?
	    "all regions" :
	    arena_printf(request->arena, "all of region " STR_FMT,
		STR_ARG(edit->options.scope.region));
	const struct str reason = edit->conflict.reason, other = edit->result.reason;
	bool is_managed = value_defined(wire_get(edit->args, "managed_by"));
	struct diag diag = { 0 };

	if (request->joint != NULL) {
		request->joint->outcome.hold = reason;
		request->joint->outcome.approver = level;
	}
	if (edit->conflict.verdict == ROW_VERDICT_INCONCLUSIVE) {
		request_fail(request, ERR_BUSY, "cannot check the rules of %s: " STR_FMT,
		    scope_describe(request->arena, edit->binding), STR_ARG(reason));
	} else if (edit->command == STATE_OVERRIDE_TARGET) {
		(void)err_set(&diag, ERR_DENIED,
		    "this requires the role operator in %s, because " STR_FMT, owner,
		    STR_ARG(reason));
		request_fail_diag(request, &diag);
	} else if (rbac_outermost_level(request) < level) {
		request_fail_text(request, ERR_HELD,
		    arena_printf(request->arena,
			"the change is held until an author of %s runs `regent target put " STR_FMT
			" FILE%s --approve REASON`: " STR_FMT,
			owner, STR_ARG(key), is_managed ? " --force" : "", STR_ARG(reason)));
	} else {
		edit->result.reason = str_from_c(arena_printf(request->arena,
		    STR_FMT ": " STR_FMT "%s" STR_FMT, STR_ARG(key), STR_ARG(reason),
		    other.len == 0 ? "" : "; ", STR_ARG(other)));
		dry_run_refuse(request, &edit->result);
	}
}

/* All checks */

static void
dry_run_job(void *data)
{
	struct edit *edit = data;
	struct windows *windows = edit->options.service->windows;
	struct arena *arena = edit->request->arena;
	const struct str key = edit->request->routing.key;
	struct pipeline_observed observed;
	struct window_stats stats;
	const char *harm;

	if (edit->size.key.len != 0)
		check_rules(edit);
	if (edit->is_approved)
		return;
	windows_lock(windows);
	observed = windows_get_observed(windows, key);
	window_store_read(windows_store(windows), key, WINDOW_KEEP_MIN_S,
	    latest_tick_ns(0) / NS_PER_S, &stats);
	windows_unlock(windows);
	/* A new circuit without calls needs no sandbox. */
	if (edit->needs_dry_run && (!edit->change.is_new || stats.latency.total != 0))
		edit->result = dry_run(&edit->options, arena);
	harm = find_size_harm(edit, &observed);
	if (harm == NULL)
		harm = edit->schedule_harm;
	if (harm == NULL)
		return;
	edit->result.verdict = ROW_VERDICT_FAILED;
	edit->result.reason = str_from_c(arena_printf(arena, STR_FMT ": %s%s" STR_FMT, STR_ARG(key),
	    harm, edit->result.reason.len == 0 ? "" : "; ", STR_ARG(edit->result.reason)));
}

static void wait_for_turn(struct edit *edit);

/* An override has already been checked with the other members, and waits only to take room. */
static bool
needs_turn(const struct edit *edit)
{
	if (!edit->conflict.needs_peers || edit->has_turn || request_is_preview(edit->request))
		return false;
	return edit->command != STATE_OVERRIDE_TARGET ||
	    (edit->conflict.verdict == ROW_VERDICT_PASSED &&
		edit->size.override > edit->target.desired);
}

/* Notes the room that a full check has found. An override, an approved edit and one that no rule
 * has checked may take any room. */
static void
update_rooms(const struct edit *edit)
{
	const struct str region = region_key_region(edit->request->routing.key);
	const bool is_unchecked = edit->change.kind == ROW_TARGET &&
	    (edit->is_approved || edit->size.key.len == 0);

	if (is_unchecked || edit->command == STATE_OVERRIDE_TARGET)
		budget_rooms_set(&edit->service->rooms, region, VALUE_UNDEF);
	else if (edit->size.reads_peers)
		budget_rooms_set(&edit->service->rooms, region, edit->conflict.budget_uses);
}

static void
finish_edit(void *data)
{
	struct edit *edit = data;

	if (needs_turn(edit)) {
		wait_for_turn(edit);
		return;
	}
	if (!request_is_preview(edit->request))
		update_rooms(edit);
	if (edit->conflict.verdict > ROW_VERDICT_PASSED)
		refuse_conflict(edit);
	else if (edit->result.verdict > ROW_VERDICT_PASSED)
		dry_run_refuse(edit->request, &edit->result);
	else if (edit->only_checks)
		request_done(edit->request, value_object_from(NULL, 0), 0);
	else
		request_propose(edit->request, edit->command, edit->args);
}

static void
start_dry_run(struct bundle_service *service, struct edit *edit, net_fn *job)
{
	struct request *request = edit->request;
	const struct state_key scope = state_path_scope(request->routing.key);
	/* With a queue for each namespace, none waits for the edits of another. Overrides have
	 * their own queues. */
	const char *tenant = arena_printf(request->arena, "%s/" STR_FMT "/" STR_FMT,
	    edit->command == STATE_OVERRIDE_TARGET ? "override" : "spec", STR_ARG(scope.region),
	    STR_ARG(scope.space));
	enum err e;

	edit->options = (struct dry_run_options){ .service = service,
		.scope = scope_parse(request->routing.key),
		.spec = &edit->change,
		.request = request };
	(void)prometheus_latest(service->prometheus, request->arena, &edit->options.queried);
	if (request_is_preview(request))
		e = bundle_service_submit_preview(service, request, job, finish_edit, edit);
	else
		e = net_pool_submit_for(service->rt->background_pool, str_from_c(tenant), job,
		    finish_edit, edit);
	if (e != OK)
		request_fail(request, ERR_BUSY,
		    "the validation queue of namespace " STR_FMT " is full: try again later",
		    STR_ARG(scope.space));
}

/* Taking turns. Two edits at once would both count on the same free room of a budget. An edit
 * that alters a claim is therefore judged while no other one of its region is between that and its
 * commit. It fits into known room (budget_room.h), or is checked again with the other members. */

static void end_turn(void *data);

static void
begin_turn(struct edit *edit)
{
	map_put(&edit->service->room_queues, region_key_region(edit->request->routing.key), edit);
	edit->has_turn = true;
	edit->request->data = edit;
	edit->request->data_free = end_turn;
	edit->size.reads_peers = !budget_rooms_fit(&edit->service->rooms,
	    region_key_region(edit->request->routing.key), edit->conflict.budget_uses,
	    !edit->only_checks);
	if (edit->size.reads_peers)
		start_dry_run(edit->service, edit, check_rules);
	else
		finish_edit(edit);
}

/* Runs when the request has its response, or is about to be tried again. */
static void
end_turn(void *data)
{
	struct edit *edit = data;

	map_delete(&edit->service->room_queues, region_key_region(edit->request->routing.key));
	if (edit->next != NULL)
		begin_turn(edit->next);
}

/* The limit on a client's requests bounds the queue. */
static void
wait_for_turn(struct edit *edit)
{
	struct edit *last = map_get(&edit->service->room_queues,
	    region_key_region(edit->request->routing.key));

	if (last == NULL) {
		begin_turn(edit);
		return;
	}
	while (last->next != NULL)
		last = last->next;
	last->next = edit;
}

/* Returns `args` with the scope of the caller's role, which the target's budgets consider. */
static struct value
with_author_level(const struct request *request, struct value args)
{
	return value_object_with(request->arena, args, value_string_c("author_level"),
	    value_int(rbac_outermost_level(request)));
}

void
spec_admit(struct bundle_service *service, struct request *request, enum state_command_kind kind,
    struct value args)
{
	struct arena *arena = request->arena;
	struct edit *edit = arena_alloc(arena, sizeof(*edit));
	bool is_target = kind == STATE_PUT_TARGET, needs_worker = false;
	bool is_approved = dry_run_take_approval(arena, &args);
	struct state_view *view;

	if (is_approved && is_target)
		args = value_object_with(arena, args, value_string_c("approved"), value_bool(true));
	is_approved |= dry_run_take_planned(arena, &args);
	if (is_target)
		args = with_author_level(request, args);
	*edit = (struct edit){ .request = request,
		.service = service,
		.command = kind,
		.args = value_object_without(arena, args, value_string_c("dry_run")),
		.is_approved = is_approved,
		.only_checks = wire_get(args, "dry_run").tag == VALUE_TRUE,
		.change = { .kind = is_target ? ROW_TARGET : ROW_CIRCUIT,
		    .spec = wire_get(args, "spec") } };
	view = request_view(request);
	if (view == NULL)
		return;
	state_view_ignore_stops(view);
	if (state_get(view, is_target ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT,
		request->routing.key, arena, &edit->row, NULL) != OK)
		edit->row = VALUE_UNDEF;
	if (is_target) {
		row_target_read(edit->row, &edit->target);
		row_target_spec_read(edit->change.spec, &edit->spec);
		edit->desired = state_desired_for_spec(&edit->target, &edit->spec);
		edit->schedule_harm = find_schedule_harm(edit);
	}
	if (!state_is_duplicate(view, request->client, request->seq)) {
		edit->needs_dry_run = !is_approved && prepare_dry_run(edit, view);
		needs_worker = prepare_rule_check(edit, view) || edit->needs_dry_run ||
		    (!is_approved && may_harm_size(edit));
	}
	state_view_close(view);
	if (needs_worker)
		start_dry_run(service, edit, dry_run_job);
	else
		finish_edit(edit);
}

/* Overrides */

/* Returns the harm of an override to the budgets that the caller's role covers, or NULL. */
static const char *
find_override_harm(const struct edit *edit, struct state_view *view, uint64_t replicas)
{
	struct arena *arena = edit->request->arena;
	const struct row_target *target = &edit->target;
	const enum scope_level role = rbac_outermost_level(edit->request);
	struct budget_edit change = {
		.key = target->key, .has_role = true, .counts_any_loss = true
	};
	struct budget_peers peers = { 0 };
	struct diag diag = { 0 };
	const char *harm = NULL;

	change.before = budget_claim_read(arena, target);
	if (change.before.n_memberships == 0 || replicas <= target->desired ||
	    replicas > SCALE_REPLICAS_MAX)
		return NULL;
	change.after = budget_claim_overridden(arena, &change.before, (uint32_t)replicas);
	if (budget_peers_read(view, scope_outer(scope_parse(target->key), MIN(role, LEVEL_REGION)),
		target->key, arena, &peers, &diag) != OK)
		return arena_printf(arena, "its budgets cannot be read: %s", diag.text);
	for (; harm == NULL && change.level <= role; change.level++)
		harm = budget_conflict_find(&change, &peers, arena);
	return harm;
}

/* Returns the size that an override sets, or 0. One without a size prolongs an earlier one. */
static uint64_t
override_size(const struct edit *edit)
{
	return wire_u64_or(edit->args, "replicas",
	    edit->target.override.known ? edit->target.desired : 0);
}

/* An override must not wait behind dry runs, so the rare check of its harm runs on the event loop.
 * An operator waits only for the ceilings and budgets of the scopes outside its role. */
void
override_admit(struct bundle_service *service, struct request *request, struct value args)
{
	struct arena *arena = request->arena;
	struct edit *edit = arena_alloc(arena, sizeof(*edit));
	bool is_approved = dry_run_take_approval(arena, &args), checks_ceilings;
	struct state_view *view = request_view(request);
	const struct str key = request->routing.key;
	const char *harm = NULL;

	if (view == NULL)
		return;
	*edit = (struct edit){ .request = request,
		.service = service,
		.command = STATE_OVERRIDE_TARGET,
		.args = with_author_level(request, args) };
	(void)state_get(view, STATE_TABLE_TARGET, key, arena, &edit->row, NULL);
	row_target_read(edit->row, &edit->target);
	edit->size = (struct size_change){ .key = key,
		.row = edit->row,
		.override = override_size(edit),
		.reads_peers = true,
		.author_level = rbac_outermost_level(request) };
	checks_ceilings = edit->target.known && edit->size.override != 0 &&
	    find_binding_rules(edit, view, true) &&
	    !state_is_duplicate(view, request->client, request->seq);
	if (!is_approved)
		harm = find_override_harm(edit, view, wire_u64_or(args, "replicas", 0));
	state_view_close(view);
	/* Within `max`, it needs no approval, because the operator may be in a hurry. */
	if (harm != NULL && edit->size.override <= edit->target.spec.max) {
		request_add_note(request, "%s", harm);
		harm = NULL;
	}
	if (harm != NULL)
		dry_run_refuse(request, &(struct dry_run_result){ .reason = str_from_c(harm) });
	else if (checks_ceilings)
		start_dry_run(service, edit, check_rules);
	else
		finish_edit(edit);
}
