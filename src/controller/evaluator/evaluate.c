/* The worker side of a tick: evaluates every target or circuit in one state
 * snapshot against the current metric windows. */
#include "base/resource_limits.h"
#include "controller/admission/validate.h"
#include "controller/evaluator/walk.h"
#include "controller/evaluator/region_cache.h"
#include "controller/evaluator/status_cache.h"
#include "controller/replica/eval_inputs.h"
#include "controller/replica/history_writer.h"
#include "controller/rollout/live.h"
#include "storage/state/args.h"

/* A job for events leaves the rest to its next turn after this time, half of a scaling slice. */
enum { EVENTS_SLICE_MS = 50 };

/* Evaluation */

static const struct policy *
policy_of_need(const struct tick_outcome *outcome)
{
	if (outcome->result.failure == TICK_OK && !outcome->result.spec.has_own_need)
		return policy_default();
	return policy_for_scaling(&outcome->active);
}

/* Returns the policy's package as a slash-separated path for the decision log,
 * or "" if logging is off. It is copied to the job's arena, because the policy
 * can be replaced. */
static struct str
package_path(const struct tick_job *job, const struct tick_outcome *outcome)
{
	const struct policy_layer *layer = job->kind == TICK_CIRCUITS ?
	    policy_circuit_layer(outcome->active.policy) :
	    policy_scaling_layer(policy_of_need(outcome));
	const char *name = "";
	char *path;

	if (layer != NULL && layer->error == NULL)
		name = job->kind == TICK_CIRCUITS ? layer->circuit : layer->scaling;
	else if (layer == NULL && outcome->active.policy != NULL) /* a circuit with only rules */
		name = policy_layer(policy_default(), LEVEL_REGION)->circuit;
	if (strncmp(name, "data.", 5) != 0 || job->evaluator->logger.log == NULL)
		return STR("");
	path = arena_strdup(job->arena, name + 5);
	for (char *dot = path; (dot = strchr(dot, '.')) != NULL;)
		*dot = '/';
	return str_from_c(path);
}

static void
prepare_forecaster(struct walk *walk, struct str key, struct arena *arena)
{
	struct windows *windows = walk->job->evaluator->windows;

	windows_lock(windows);
	forecasters_acquire(windows_forecasters(windows), walk->view, key, walk->job->number,
	    arena);
	windows_unlock(windows);
}

/* Collects the checkpoint of a target's forecaster if one is due. That follows the evaluation, so
 * that a new limit is committed at the same tick as the decision that rests on it. */
static void
collect_forecaster(struct tick_job *job, struct str key)
{
	struct forecasters *set = windows_forecasters(job->evaluator->windows);
	struct value checkpoint;

	windows_lock(job->evaluator->windows);
	checkpoint = forecasters_checkpoint(set, key, job->tick_ns / NS_PER_S, job->cluster_format,
	    job->arena);
	windows_unlock(job->evaluator->windows);
	if (value_defined(checkpoint))
		avec_push(job->arena, &job->forecasts, checkpoint);
}

/* Frees the forecasters that job number `keep` did not use. */
static void
sweep_forecasters(struct evaluator *evaluator, uint64_t keep)
{
	windows_lock(evaluator->windows);
	forecasters_sweep(windows_forecasters(evaluator->windows), keep);
	windows_unlock(evaluator->windows);
}

/* Returns a circuit's latest intervals for the charts. Unknown ones are empty. */
static const struct metric_sums *
read_intervals(struct tick_job *job, struct str key)
{
	struct metric_sums *sums = arena_zalloc(job->arena, STATUS_INTERVALS * sizeof(*sums));
	int64_t end_s = job->tick_ns / NS_PER_S / CHART_FINE_S * CHART_FINE_S;

	for (size_t i = 0; i < STATUS_INTERVALS && end_s > 0; i++, end_s -= CHART_FINE_S)
		(void)window_store_sums(windows_store(job->evaluator->windows), key, CHART_FINE_S,
		    end_s, &sums[i]);
	return sums;
}

/* Evaluates the target of `outcome`. Needs the windows' mutex. */
static void
evaluate_target(struct walk *walk, struct value row, struct arena *arena,
    struct tick_outcome *outcome)
{
	struct tick_job *job = walk->job;
	struct call_graph *graph = windows_call_graph(job->evaluator->windows);
	struct pipeline_observed *observed = &outcome->observed;

	*observed = windows_get_observed(job->evaluator->windows, outcome->key);
	observed->woken = job->woken.n != 0 && !job->is_polled;
	if (job->is_event)
		observed->graph = call_graph_input(graph, outcome->key, true);
	if (tick_job_is_tick(job)) {
		observed->own_size = rollup_recorder_own_size(&job->evaluator->recorder,
		    outcome->key);
		outcome->graph = call_graph_status(graph, outcome->key, job->arena);
	}
	pipeline_target(&walk->tick, row, observed, arena, &outcome->result);
	call_graph_note(graph, outcome->key, job->is_event, &outcome->result);
}

/* Returns the rollouts as of the walk's snapshot. */
static struct live_rollouts *
get_rollouts(const struct walk *walk)
{
	struct evaluator *evaluator = walk->job->evaluator;

	live_rollouts_sync(evaluator->rollouts, walk->view, evaluator->n_snapshots);
	return evaluator->rollouts;
}

bool
walk_is_in_rollout(const struct walk *walk, struct str key)
{
	return live_rollouts_find(get_rollouts(walk), key) != NULL;
}

struct tick_outcome
walk_decide_one(struct walk *walk, const struct region *region, struct value row, struct str key,
    struct arena *arena)
{
	struct tick_job *job = walk->job;
	struct tick *tick = &walk->tick;
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT : ROW_TARGET;
	struct tick_outcome outcome = {
		.key = key, .allowance = tick->allowance, .recorded_inputs = VALUE_UNDEF
	};
	struct live_rollout *rollout = region == NULL ? NULL :
							live_rollouts_find(get_rollouts(walk), key);
	const struct policy *active = tick->active.policy;

	if (rollout != NULL)
		live_rollout_begin(rollout,
		    &(struct rollout_catalog){
			walk->view, &region->catalog, region->catalog_digest },
		    (struct rollout_subject){
			.kind = kind, .row = row, .key = key, .observed = &outcome.observed },
		    tick);
	if (kind == ROW_TARGET && tick->active.policy != active) { /* It is in the canary. */
		tick->budgets = (struct budget_source){ true, active, VALUE_UNDEF };
		vec_push(&job->policies, policy_ref(active));
	}
	outcome.active = tick->active;
	outcome.budgets = tick->budgets;
	if (job->policies.n == 0 || vec_last(&job->policies) != tick->active.policy)
		vec_push(&job->policies, policy_ref(tick->active.policy));
	outcome.policy = policy_facts_get(tick->active.policy,
	    job->kind == TICK_CIRCUITS ? ROW_CIRCUIT : ROW_TARGET);
	/* The mutex is held for one object at a time, so that reports are
	 * ingested in between. */
	windows_lock(job->evaluator->windows);
	if (job->kind == TICK_CIRCUITS) {
		pipeline_circuit(tick, row, arena, &outcome.result);
		outcome.sums = read_intervals(job, key);
	} else {
		evaluate_target(walk, row, arena, &outcome);
	}
	if (rollout != NULL && tick_job_is_tick(job))
		live_rollouts_compare(job->evaluator->rollouts, key, &outcome.result, tick, arena);
	tick->shadow = NULL;
	if (job->records_inputs && value_defined(outcome.result.row) && !outcome.result.memory_only)
		outcome.recorded_inputs = pipeline_record(tick,
		    windows_store(job->evaluator->windows), kind, row, &outcome.observed, arena);
	windows_unlock(job->evaluator->windows);
	tick->budgets = (struct budget_source){ .is_other_version = false };
	outcome.package = package_path(job, &outcome);
	outcome.recorded_inputs = value_copy(job->arena, outcome.recorded_inputs);
	tick_result_copy(&outcome.result, tick_job_should_log(job, &outcome), job->arena);
	return outcome;
}

/* Returns true if the budget of `scope` lets the object be evaluated, and otherwise notes
 * that it is skipped. An event must not move the budget's place in the rotation. */
static bool
check_budget(struct tick_job *job, struct cpu_budget *budget, struct str scope, struct str key)
{
	if (!tick_job_is_tick(job) ? clock_mono_ns() >= budget->suspended_until_ns :
				     cpu_budget_allows(budget, job->number, key, clock_mono_ns()))
		return true;
	avec_push(job->arena, &job->skipped, key);
	if (job->throttled.n == 0 || !str_eq(vec_last(&job->throttled), scope))
		avec_push(job->arena, &job->throttled, scope);
	return false;
}

static void
charge_budget(struct region *region, struct cpu_budget *budget, struct str scope, struct str key,
    int64_t spent_ns)
{
	if (!cpu_budget_charge(budget, key, spent_ns, clock_mono_ns()) || region->slow_logged)
		return;
	region->slow_logged = true;
	log_warn("policy exceeds its CPU budget, evaluating its objects in turns: scope=" STR_FMT
		 " budget_ms=%d",
	    STR_ARG(scope), LIMIT_REGION_CPU_MS);
}

/* Evaluates the object if its region and namespace have CPU budget left, and returns true if
 * so. The only region or namespace of a cluster is never throttled. A region is not charged
 * for its costliest namespace, which could otherwise suspend the others. */
static bool
decide_within_budget(struct walk *walk, struct region *region, struct value row, struct str key,
    struct arena *arena)
{
	struct tick_job *job = walk->job;
	struct cpu_budget *outer = &region->budgets[job->kind];
	struct cpu_budget *own = &region_namespace(job, region, key)->budgets[job->kind];
	int64_t *costliest_ns = &region->costliest_ns[job->kind];
	bool has_regions = job->evaluator->regions.n > 1;
	bool has_namespaces = has_regions || region->namespaces.n > 1;
	struct tick_outcome outcome;
	int64_t begin_ns, spent_ns, exempt_ns;

	if ((has_regions && !check_budget(job, outer, region_key_region(key), key)) ||
	    (has_namespaces && !check_budget(job, own, region_key_scope(key), key)))
		return false;
	begin_ns = clock_thread_ns(); /* CPU time, so that a busy host does not count */
	outcome = walk_decide_one(walk, region, row, key, arena);
	vec_push(&job->outcomes, outcome);
	spent_ns = clock_thread_ns() - begin_ns;
	region->spent_ns[job->kind] += spent_ns;
	if (!has_namespaces || !tick_job_is_tick(job))
		return true;
	charge_budget(region, own, region_key_scope(key), key, spent_ns);
	if (!has_regions)
		return true;
	if (outer->n == 0)
		*costliest_ns = 0;
	exempt_ns = MAX(own->spent_ns - *costliest_ns, (int64_t)0);
	*costliest_ns += exempt_ns;
	charge_budget(region, outer, region_key_region(key), key, spent_ns - exempt_ns);
	return true;
}

static void
collect_cpu_usage(struct tick_job *job)
{
	struct map *regions = &job->evaluator->regions;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(regions, &i)) != NULL;) {
		struct region *region = entry->data;
		struct region_usage usage = { arena_strdup(job->arena, region->name),
			region->spent_ns[job->kind] };

		region->spent_ns[job->kind] = 0;
		if (region->tick[job->kind] == job->number)
			avec_push(job->arena, &job->usage, usage);
	}
}

/* Stores what the new decisions need for a replay, before they are proposed. */
static void
store_layers(const struct tick_job *job)
{
	for (size_t i = job->first_outcome; i < job->outcomes.n; i++) {
		const struct tick_outcome *outcome = &job->outcomes.items[i];
		struct row_proposed_decision decision;

		if (!value_defined(outcome->recorded_inputs))
			continue;
		row_proposed_decision_read(outcome->result.row, &decision);
		history_writer_store_layers(replica_history(job->evaluator->replica),
		    decision.layers);
	}
}

/* Charges the time for judging a team's rollout, which includes its `deny` rules, to that team. */
static void
charge_rollout(struct tick_job *job, struct scope scope, int64_t spent_ns)
{
	struct region *region = map_get(&job->evaluator->regions, scope.region);
	struct str name = str_from_c(scope_text(job->arena, scope));
	struct namespace *namespace = region == NULL ? NULL : map_get(&region->namespaces, name);

	if (namespace != NULL && namespace->budgets[job->kind].tick == job->number)
		charge_budget(region, &namespace->budgets[job->kind], name, STR(""), spent_ns);
}

/* Judges each rollout that is not paused, and collects the resulting commands. */
static void
evaluate_rollouts(const struct walk *walk)
{
	const struct live_rollouts *rollouts = get_rollouts(walk);
	struct tick_job *job = walk->job;
	struct live_rollout *rollout;

	for (size_t i = 0; (rollout = live_rollouts_next(rollouts, &i)) != NULL;) {
		struct state_command commands[ROLLOUT_COMMANDS_MAX];
		int64_t begin_ns = clock_thread_ns();
		size_t n = live_rollout_judge(rollout, walk->view, &walk->tick, job->arena,
		    commands);

		for (size_t k = 0; k < n; k++)
			avec_push(job->arena, &job->commands, commands[k]);
		charge_rollout(job, live_rollout_scope(rollout), clock_thread_ns() - begin_ns);
	}
}

/* Any decide command removes expired emergency stops, but a quiet tick proposes none. */
static void
expire_stops(struct tick_job *job, struct state_view *view)
{
	struct value rows = value_array(NULL, 0);

	(void)state_list(view, STATE_TABLE_STOP, NULL, job->arena, &rows, NULL);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_override stop;

		row_override_read(rows.items[i], &stop);
		if (stop.until > clock_wall_ns())
			continue;
		avec_push(job->arena, &job->commands,
		    ((struct state_command){ .kind = STATE_DECIDE,
			.args = wire_object(job->arena,
			    ARGS_FIELDS(decide, .rows = value_array(NULL, 0))) }));
		return;
	}
}

/* Gives targets the state of the circuits. Without targets, a tick need not read it. */
static void
read_circuits(struct walk *walk)
{
	struct tick_job *job = walk->job;
	struct value rows;

	if (!value_defined(job->circuits)) {
		walk->e = table_read_all(walk->view, STATE_TABLE_CIRCUIT, STR(""), job->arena,
		    &rows, &job->diag);
		walk->stop = walk->e != OK;
		if (walk->stop)
			return;
		pipeline_tick_circuits(&walk->tick, job->arena, rows);
		job->circuits = walk->tick.circuits;
		job->by_service = walk->tick.by_service;
	}
	walk->tick.circuits = job->circuits;
	walk->tick.by_service = job->by_service;
}

/* Returns the object's result, which is valid until the next one, or NULL if it was not
 * evaluated. */
static const struct tick_result *
decide_object(struct walk *walk, struct value row, const struct row_object_ref *ref,
    struct arena *arena)
{
	struct tick_job *job = walk->job;
	struct region *region = region_cache_get(job, walk->view, region_key_region(ref->key));
	struct str key = str_from(arena_strndup(job->arena, ref->key.p, ref->key.len),
	    ref->key.len);
	const struct tick_result *result = NULL;

	walk->tick.active =
	    policy_as_active(region_object_policy(job, walk->view, region, key)->policy);
	walk->last_key = key;
	if (job->kind == TICK_TARGETS)
		walk->tick.allowance = budget_ledger_visit(&job->evaluator->budget_ledger, key,
		    tick_job_is_tick(job) ? job->number : 0);
	if (job->kind == TICK_TARGETS && walk->tick.learn)
		prepare_forecaster(walk, key, arena);
	if (namespaces_contain(job->waiting, key) ||
	    (job->waited.len != 0 && !namespaces_contain(job->waited, key)))
		return NULL; /* another pass evaluates it */
	if (ref->tick >= job->tick_ns) /* an event has decided it for a later time */
		avec_push(job->arena, &job->skipped, key);
	else if (decide_within_budget(walk, region, row, key, arena))
		result = &vec_last(&job->outcomes).result;
	if (job->kind == TICK_TARGETS && walk->tick.learn)
		collect_forecaster(job, key);
	return result;
}

/* Returns true if the slice must end before the next target. */
static bool
is_slice_over(const struct walk *walk)
{
	const struct tick_job *job = walk->job;

	return job->slice_ns != 0 && walk->last_key.len != 0 &&
	    clock_mono_ns() - job->started_ns >= job->slice_ns;
}

static void
decide_target(void *data, struct value row, struct arena *arena)
{
	struct walk *walk = data;
	struct row_object_ref ref;

	row_object_ref_read(row, &ref);
	if (!walk->stop && is_slice_over(walk)) {
		walk->stop = true;
		walk->job->resume_after = walk->last_key;
	}
	if (!walk->stop)
		read_circuits(walk);
	if (!walk->stop)
		(void)decide_object(walk, row, &ref, arena);
}

/* Circuits */

/* Returns true if the circuit's last result still holds, given the same row and policy. */
static bool
is_quiet(const struct walk *walk, const struct circuit_entry *entry)
{
	bool quiet;

	windows_lock(walk->job->evaluator->windows);
	quiet = pipeline_circuit_is_quiet(&walk->tick, entry->key, entry->quiet_until_s);
	windows_unlock(walk->job->evaluator->windows);
	return quiet;
}

static void
decide_circuit(struct walk *walk, struct circuit_entry *entry, struct value row,
    struct arena *arena)
{
	struct region *region = region_cache_get(walk->job, walk->view,
	    region_key_region(entry->key));
	const struct tick_result *result;
	struct row_object_ref ref;

	row_object_ref_read(row, &ref);
	result = decide_object(walk, row, &ref, arena);
	entry->quiet_until_s = result == NULL || walk_is_in_rollout(walk, entry->key) ?
	    0 :
	    result->quiet_until_s;
	entry->policy_serial =
	    region_object_policy(walk->job, walk->view, region, entry->key)->serial;
}

static void
scan_circuit(void *data, struct value row, struct arena *arena)
{
	struct walk *walk = data;
	struct tick_job *job = walk->job;
	const struct scope_policy *policy;
	struct region *region;
	struct circuit_entry *entry;
	struct row_circuit circuit;

	row_circuit_read(row, &circuit);
	entry = circuit_index_add(&job->evaluator->circuit_index, circuit.key);
	region = region_cache_get(job, walk->view, region_key_region(circuit.key));
	policy = region_object_policy(job, walk->view, region, circuit.key);
	if (entry->revision == circuit.revision && entry->policy_serial == policy->serial &&
	    !circuit.stop.known && !walk_is_in_rollout(walk, circuit.key) && is_quiet(walk, entry))
		avec_push(job->arena, &job->skipped,
		    str_from_c(arena_strdup(job->arena, entry->key.p)));
	else
		decide_circuit(walk, entry, row, arena);
	entry->revision = circuit.revision;
}

/* Evaluates the circuits that are not quiet. */
static enum err
decide_circuits(struct walk *walk, struct diag *diag)
{
	struct tick_job *job = walk->job;
	struct circuit_index *index = &job->evaluator->circuit_index;
	struct arena *arena = arena_new();
	enum err e = OK;

	job->is_partial = !circuit_index_begin(index, job->revision, job->timeline);
	if (!job->is_partial) {
		e = table_scan(walk->view, STATE_TABLE_CIRCUIT, scan_circuit, walk, diag);
		circuit_index_end(index);
	}
	for (size_t i = 0; job->is_partial && e == OK && i < index->sorted.n; i++) {
		struct circuit_entry *entry = index->sorted.items[i];
		struct value row;

		if (is_quiet(walk, entry))
			continue;
		arena_reset(arena);
		e = state_get(walk->view, STATE_TABLE_CIRCUIT, entry->key, arena, &row, diag);
		if (e == OK)
			decide_circuit(walk, entry, row, arena);
		else if (e == ERR_NOTFOUND) /* the next tick sees the new revision */
			e = OK;
	}
	if (e != OK)
		circuit_index_reset(index);
	arena_free(arena);
	return e;
}

/* Events and whole ticks */

/* Evaluates the job's woken targets that are still at zero. */
static void
decide_woken(struct walk *walk)
{
	const struct tick_job *job = walk->job;
	struct arena *arena = arena_new();

	for (size_t i = 0; i < job->woken.n; i++) {
		struct row_target target;
		struct value row;

		arena_reset(arena);
		if (state_get(walk->view, STATE_TABLE_TARGET, job->woken.items[i], arena, &row,
			NULL) != OK)
			continue;
		row_target_read(row, &target);
		if (pipeline_can_wake(&target))
			decide_target(walk, row, arena);
	}
	arena_free(arena);
}

/* Evaluates an object for an event, and keeps the outcome only if it is the job's first decision
 * for it. A rollout compares versions tick by tick, so its targets wait for theirs. */
static void
decide_event(struct walk *walk, struct str key, struct arena *arena)
{
	struct tick_job *job = walk->job;
	const struct tick_result *result;
	bool is_target = job->kind == TICK_TARGETS;
	struct row_object_ref ref;
	struct value row;

	for (size_t i = 0; i < job->outcomes.n; i++)
		if (str_eq(job->outcomes.items[i].key, key))
			return;
	if (state_get(walk->view, is_target ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT, key, arena,
		&row, NULL) != OK ||
	    (is_target && walk_is_in_rollout(walk, key)))
		return;
	if (is_target)
		read_circuits(walk);
	row_object_ref_read(row, &ref);
	result = walk->stop ? NULL : decide_object(walk, row, &ref, arena);
	if (result != NULL && !value_defined(result->row))
		job->outcomes.n--;
}

/* Evaluates a target with a surge, and all targets of its call graph that have or expect one. Only
 * this worker replaces the graph, so its keys stay valid without the mutex. */
static void
decide_with_callees(struct walk *walk, struct str key, struct arena *arena)
{
	struct windows *windows = walk->job->evaluator->windows;
	struct graph_walk rest;

	windows_lock(windows);
	if (call_graph_begin_surge(windows_call_graph(windows), key, walk->tick.tick_ns, &rest))
		key = call_graph_next_surge(windows_call_graph(windows), walk->tick.windows, &rest);
	windows_unlock(windows);
	while (key.len != 0) {
		decide_event(walk, key, arena);
		windows_lock(windows);
		key = call_graph_next_surge(windows_call_graph(windows), walk->tick.windows, &rest);
		windows_unlock(windows);
	}
}

/* Evaluates the targets that use the metrics of `key`, if those confirm a surge, and the target
 * `key` if its CPU has one. */
static void
decide_surge(struct walk *walk, struct str key, struct arena *arena)
{
	struct evaluator *evaluator = walk->job->evaluator;
	struct window_surge surge;
	bool has_surge, has_cpu_surge;

	windows_lock(evaluator->windows);
	has_surge = window_store_surge(walk->tick.windows, key, walk->tick.tick_ns / NS_PER_S,
	    &surge);
	has_cpu_surge = windows_get_observed(evaluator->windows, key).cpu.load.is_surge;
	windows_unlock(evaluator->windows);
	if (has_surge)
		decide_with_callees(walk, key, arena);
	for (size_t i = 0; has_surge && i < evaluator->services.n; i++)
		if (str_eq(evaluator->services.items[i].metric_key, key))
			decide_with_callees(walk, evaluator->services.items[i].key, arena);
	if (has_cpu_surge)
		decide_event(walk, key, arena);
}

static void
decide_events(struct walk *walk)
{
	struct tick_job *job = walk->job;
	int64_t until_ns = clock_mono_ns() + EVENTS_SLICE_MS * NS_PER_MS;
	struct arena *arena = arena_new();
	struct str key;

	while (!walk->stop && clock_mono_ns() < until_ns &&
	    (key = event_queue_pop(job->evaluator->events[job->kind], arena)).len != 0) {
		bool had_circuits = value_defined(job->circuits);

		(job->kind == TICK_TARGETS ? decide_surge : decide_event)(walk, key, arena);
		arena_reset(arena);
		/* Reading many circuits takes a whole slice, and the next job would repeat it. */
		if (!had_circuits && value_defined(job->circuits))
			until_ns = clock_mono_ns() + EVENTS_SLICE_MS * NS_PER_MS;
	}
	arena_free(arena);
}

static void
find_newest(void *data, struct value row, struct arena *arena)
{
	struct tick_job *job = data;
	struct row_object_ref ref;

	UNUSED(arena);
	row_object_ref_read(row, &ref);
	job->newest_ns = MAX(job->newest_ns, ref.tick);
}

static enum err
decide_objects(struct walk *walk, struct diag *diag)
{
	struct tick_job *job = walk->job;
	const struct state_list_query rest = { .after = job->resume_after };

	job->resume_after = STR("");
	if (job->woken.n != 0) {
		decide_woken(walk);
		return OK;
	}
	if (job->kind == TICK_CIRCUITS)
		return decide_circuits(walk, diag);
	return table_scan_part(walk->view, STATE_TABLE_TARGET, rest, &walk->stop, decide_target,
	    walk, diag);
}

static enum err
decide_all(struct tick_job *job, struct state_view *view, struct diag *diag)
{
	bool targets = job->kind == TICK_TARGETS, is_tick = tick_job_is_tick(job);
	struct walk walk = { .job = job, .view = view };
	struct tick *tick = &walk.tick;
	enum err e = OK;

	if (job->tick_ns == 0)
		return table_scan(view, targets ? STATE_TABLE_TARGET : STATE_TABLE_CIRCUIT,
		    find_newest, job, diag);
	*tick = tick_init(windows_store(job->evaluator->windows), job->tick_ns, job->period_ns,
	    NULL);
	tick->queried = job->queried;
	tick->cluster_format = job->cluster_format;
	tick->reason_period_ns = job->reason_period_ns;
	tick->store_baselines = true;
	tick->learn = is_tick;
	tick->is_event = job->is_event;
	tick->scratch = arena_new();
	windows_lock(job->evaluator->windows);
	window_store_tick(windows_store(job->evaluator->windows), clock_wall_ns() / NS_PER_S);
	if (targets && is_tick)
		call_graph_tick(windows_call_graph(job->evaluator->windows), tick->windows,
		    tick->tick_ns);
	windows_unlock(job->evaluator->windows);
	if (job->is_event)
		decide_events(&walk);
	else
		e = decide_objects(&walk, diag);
	if (e == OK)
		e = walk.e;
	if (e == OK && targets)
		e = walk_divide_budgets(&walk, diag);
	if (e == OK)
		store_layers(job);
	if (e == OK && is_tick && !tick_job_continues(job)) {
		collect_cpu_usage(job);
		expire_stops(job, view);
		if (targets) {
			evaluate_rollouts(&walk);
			sweep_forecasters(job->evaluator, job->number);
			rollup_recorder_add(&job->evaluator->recorder, job,
			    tick->period_ns / NS_PER_S);
		}
	}
	arena_free(tick->scratch);
	return e;
}

/* Window subscriptions */

static void
subscribe_policy(const struct walk *walk, const struct policy *policy, struct value row,
    struct arena *arena)
{
	struct window_watch watch;

	if (!pipeline_live_subscription(policy, walk->kind, row, arena, &watch))
		return;
	windows_lock(walk->job->evaluator->windows);
	window_store_watch(windows_store(walk->job->evaluator->windows), &watch);
	windows_unlock(walk->job->evaluator->windows);
}

static void
index_service(struct evaluator *evaluator, struct value row)
{
	struct arena *arena = evaluator->services_arena;
	struct row_target target;

	row_target_read(row, &target);
	if (target.spec.service.len != 0)
		avec_push(arena, &evaluator->services,
		    ((struct service_target){
			tick_metric_key(arena, target.key, target.spec.service),
			str_from_c(arena_strndup(arena, target.key.p, target.key.len)) }));
}

/* Subscribes to the windows that the object's policies read. Every member does
 * this, because it may become the leader. A rollout candidate is included, so
 * that its windows are full when it takes over. */
static void
subscribe_row(void *data, struct value row, struct arena *arena)
{
	struct walk *walk = data;
	const struct policy *compared[SCOPE_LEVELS];
	struct region *region;
	struct row_object_ref ref;
	struct state_key parts;
	size_t n;

	row_object_ref_read(row, &ref);
	if (state_key_parse(ref.key, &parts, NULL) != OK)
		return;
	region = region_cache_get(walk->job, walk->view, parts.region);
	if (walk->kind == ROW_TARGET)
		index_service(walk->job->evaluator, row);
	call_graph_builder_add(walk->graph, walk->kind, row);
	subscribe_policy(walk, region_object_policy(walk->job, walk->view, region, ref.key)->policy,
	    row, arena);
	n = live_rollouts_policies(get_rollouts(walk),
	    &(struct rollout_catalog){ walk->view, &region->catalog, region->catalog_digest },
	    ref.key, compared);
	for (size_t i = 0; i < n; i++)
		subscribe_policy(walk, compared[i], row, arena);
}

static enum err
subscribe_all(struct tick_job *job, struct state_view *view, struct diag *diag)
{
	struct windows *windows = job->evaluator->windows;
	struct walk walk = {
		.job = job, .view = view, .kind = ROW_TARGET, .graph = call_graph_builder_new()
	};
	struct call_graph *graph;
	enum err e;

	arena_reset(job->evaluator->services_arena);
	memset(&job->evaluator->services, 0, sizeof(job->evaluator->services));
	windows_lock(windows);
	window_store_watch_begin(windows_store(windows));
	windows_unlock(windows);
	e = table_scan(view, STATE_TABLE_TARGET, subscribe_row, &walk, diag);
	walk.kind = ROW_CIRCUIT;
	if (e == OK)
		e = table_scan(view, STATE_TABLE_CIRCUIT, subscribe_row, &walk, diag);
	/* Only this worker changes the graph, so it may read the graph without the mutex. */
	graph = call_graph_build(walk.graph, windows_call_graph(windows));
	if (e != OK) {
		call_graph_free(graph);
		return e; /* the previous subscriptions remain */
	}
	region_cache_sweep(job);
	windows_lock(windows);
	window_store_watch_end(windows_store(windows));
	windows_set_call_graph(windows, graph);
	windows_unlock(windows);
	return OK;
}

void
tick_job_run(void *data)
{
	struct tick_job *job = data;
	struct state_view *view;
	enum err e;

	/* Another leader may have stored newer checkpoints. */
	if (job->term != job->evaluator->forecast_term) {
		sweep_forecasters(job->evaluator, 0);
		rollup_recorder_reset(&job->evaluator->recorder);
		circuit_index_reset(&job->evaluator->circuit_index);
		budget_ledger_reset(&job->evaluator->budget_ledger);
		windows_lock(job->evaluator->windows);
		call_graph_reset(windows_call_graph(job->evaluator->windows));
		windows_unlock(job->evaluator->windows);
	}
	job->evaluator->forecast_term = job->term;
	job->evaluator->n_snapshots++;
	e = replica_open_view(job->evaluator->replica, &view, &job->diag);
	if (e == OK) {
		e = job->watch ? subscribe_all(job, view, &job->diag) :
				 decide_all(job, view, &job->diag);
		state_view_close(view);
	}
	if (job->watch || tick_job_is_tick(job))
		policy_cache_sweep(job->evaluator->policies);
	job->failed = e != OK;
}
