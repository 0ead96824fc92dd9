/* The evaluator's control loop. On the leader, it evaluates all circuits and
 * targets at fixed nominal times and updates the metrics and the status cache.
 *
 * scheduler.c decides which tick is due. Each proposed row names the revision
 * that it was computed from (optimistic concurrency), so the state machine
 * drops a decision that an operator's command has overtaken. */
#include "base/region_key.h"
#include "controller/evaluator/internal.h"
#include "controller/evaluator/tick_metrics.h"
#include "controller/evaluator/status_cache.h"
#include "controller/rollout/live.h"
#include "controller/runtime/region_limits.h"

enum {
	/* The reason in a custom resource's status is renewed after either of these. */
	REASON_TICKS = 3,
	REASON_MAX_S = 15,
	/* A scaling tick yields after a tenth of the default circuit interval, or after the time
	 * that a circuit tick takes, so that slow circuits leave it half of the worker. */
	SLICE_MIN_MS = 100,
	/* Missed circuit ticks count as observed for one interval of the windows at most. */
	CIRCUIT_GAP_MAX_S = WINDOW_INTERVAL_S,
};

static const char *const tick_names[] = { "circuit", "scale" };

/* Results */

static enum tick_failure
classify_failure(const struct rule_failure *failure)
{
	switch (failure->error) {
	case ERR_LIMIT:
		return TICK_OUT_OF_FUEL;
	case ERR_CANCELLED:
		return TICK_CANCELLED;
	case ERR_INVAL:
		return TICK_UNUSABLE;
	default:
		return TICK_ERROR;
	}
}

static void
export_outcome(struct evaluator *evaluator, const struct tick_job *job,
    const struct tick_outcome *outcome)
{
	const struct tick_result *result = &outcome->result;
	int64_t tick_s = job->tick_ns / NS_PER_S;
	struct status_object *object;

	for (size_t i = 0; i < result->rules.failures.n; i++)
		metric_add(evaluator->rt->metrics, METRIC_EVAL_FAILED, tick_names[job->kind],
		    tick_failure_name(classify_failure(&result->rules.failures.items[i])), 1);
	if (result->failure != TICK_OK && result->failure != TICK_NOT_EVALUATED)
		metric_add(evaluator->rt->metrics, METRIC_EVAL_FAILED, tick_names[job->kind],
		    tick_failure_name(result->failure), 1);
	if (job->kind == TICK_CIRCUITS) {
		tick_metrics_circuit(evaluator->gauges, outcome->key, job->number, result);
		status_cache_update_circuit(evaluator->status_cache, outcome->key, tick_s, result,
		    outcome->sums);
	} else {
		tick_metrics_target(evaluator->gauges, outcome->key, job->number, result,
		    &outcome->observed);
		status_cache_update_target(evaluator->status_cache, outcome->key, tick_s, result,
		    &outcome->observed);
		status_cache_update_graph(evaluator->status_cache, outcome->key, &outcome->graph);
	}
	object = status_cache_find(evaluator->status_cache, outcome->key);
	object->facts.rules.policy = outcome->policy;
	status_object_set_policy(object, outcome->active.policy);
}

static void
export_bundles(struct evaluator *evaluator)
{
	struct state_view *view;
	struct arena *arena;
	struct value rows;

	if (replica_open_view(evaluator->replica, &view, NULL) != OK)
		return;
	arena = arena_new();
	if (state_list(view, STATE_TABLE_ACTIVE, NULL, arena, &rows, NULL) == OK)
		tick_metrics_bundles(evaluator->gauges, arena, rows);
	state_view_close(view);
	arena_free(arena);
}

/* Ends a tick after its last pass. */
static void
complete_tick(struct evaluator *evaluator, const struct tick_job *job)
{
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT : ROW_TARGET;
	int64_t tick_s = job->tick_ns / NS_PER_S;
	int64_t gap_ns = job->tick_ns - evaluator->scheduler.last_ns[job->kind];
	int64_t n_missed = status_cache_last_tick(evaluator->status_cache, kind) == 0 ?
	    0 :
	    MAX(gap_ns / evaluator->scheduler.period_ns[job->kind] - 1, (int64_t)0);
	bool has_throttled_region = false;

	metric_add(evaluator->rt->metrics, METRIC_TICKS_MISSED, tick_names[job->kind], NULL,
	    (double)n_missed);
	scheduler_advance(&evaluator->scheduler, job->kind, job->tick_ns, false);
	metric_add(evaluator->rt->metrics, METRIC_TICKS, tick_names[job->kind], NULL, 1);
	metric_time(evaluator->rt->metrics, METRIC_TICK_TIME, tick_names[job->kind], NULL,
	    job->elapsed_ns);
	for (size_t i = 0; i < job->skipped.n; i++) {
		tick_metrics_keep(evaluator->gauges, kind, job->skipped.items[i], job->number);
		status_cache_keep(evaluator->status_cache, job->skipped.items[i], tick_s);
	}
	for (size_t i = 0; i < job->throttled.n; i++) {
		region_limit_record(evaluator->rt, job->throttled.items[i], LIMIT_ID_CPU);
		has_throttled_region |= str_find(job->throttled.items[i], STR("/"), 0) < 0;
	}
	for (size_t i = 0; i < job->usage.n; i++)
		tick_metrics_region(evaluator->gauges, kind, job->usage.items[i].region,
		    job->number, job->usage.items[i].ns);
	if (kind == ROW_TARGET) {
		evaluator->has_throttled_region = has_throttled_region;
		export_bundles(evaluator);
	} else {
		evaluator->circuit_tick_ns = job->elapsed_ns;
	}
	if (job->is_partial) {
		status_cache_end_tick(evaluator->status_cache, kind, tick_s);
		return;
	}
	tick_metrics_sweep(evaluator->gauges, kind, job->number);
	status_cache_sweep(evaluator->status_cache, kind, tick_s);
}

static void
job_done(void *data)
{
	struct tick_job *job = data;
	struct evaluator *evaluator = job->evaluator;

	job->elapsed_ns += clock_mono_ns() - job->started_ns;
	if (job->failed) {
		job->committed = false;
		log_error("tick failed: error=%s", job->diag.text);
	} else if (job->watch) {
		log_debug("updated window subscriptions");
	} else if (!tick_job_is_tick(job)) {
		/* A later tick would not count the opening of a circuit. */
		for (size_t i = 0; job->kind == TICK_CIRCUITS && i < job->outcomes.n; i++)
			export_outcome(evaluator, job, &job->outcomes.items[i]);
		tick_job_propose(job);
	} else if (job->tick_ns == 0) {
		scheduler_advance(&evaluator->scheduler, job->kind, job->newest_ns, true);
	} else {
		for (size_t i = job->first_outcome; i < job->outcomes.n; i++)
			export_outcome(evaluator, job, &job->outcomes.items[i]);
		if (!tick_job_continues(job))
			complete_tick(evaluator, job);
		tick_job_propose(job);
	}
	tick_job_finish(job);
}

/* Events: trips, surges, and requests for targets at zero replicas */

static void
events_clear(struct evaluator *evaluator)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&evaluator->woken, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&evaluator->woken);
	evaluator->woken = (struct map){ 0 };
	for (size_t kind = 0; kind < TICK_KINDS; kind++)
		event_queue_clear(evaluator->events[kind]);
}

void
evaluator_hurry(struct evaluator *evaluator)
{
	if (evaluator->timer == NULL || evaluator->scheduler.busy || evaluator->is_hurried)
		return;
	evaluator->is_hurried = true;
	net_timer_start(evaluator->timer, 1, SCHEDULER_POLL_MS);
}

static void
on_event(void *data, struct str key, bool is_circuit)
{
	struct evaluator *evaluator = data;
	struct event_queue *queue = evaluator->events[is_circuit ? TICK_CIRCUITS : TICK_TARGETS];
	bool is_first;

	if (evaluator->scheduler.term == 0 || evaluator->timer == NULL)
		return;
	is_first = event_queue_is_empty(queue);
	event_queue_push(queue, key);
	if (is_first)
		evaluator_hurry(evaluator);
}

/* The set is bounded, because each key names a stored target. */
static void
on_wake(void *data, struct str key)
{
	struct evaluator *evaluator = data;
	char *copy;

	if (evaluator->scheduler.term == 0 || map_has(&evaluator->woken, key))
		return;
	copy = mem_memdup0(key.p, key.len);
	(void)map_put(&evaluator->woken, str_from(copy, key.len), copy);
	evaluator_hurry(evaluator);
}

/* Moves the woken targets to the job, which uses the last tick's queries. Those that the parked
 * tick has not evaluated yet stay. */
static void
job_take_woken(struct tick_job *job)
{
	struct evaluator *evaluator = job->evaluator;
	const struct tick_job *parked = evaluator->parked;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&evaluator->woken, &i)) != NULL;) {
		char *key = entry->data;

		if (parked != NULL && namespaces_contain(parked->waiting, entry->key))
			continue;
		avec_push(job->arena, &job->woken, str_from_c(arena_strdup(job->arena, key)));
		(void)map_delete(&evaluator->woken, entry->key);
		mem_free(key);
	}
	if (job->woken.n != 0)
		job->queried = prometheus_results(evaluator->prometheus,
		    parked != NULL ? parked->tick_ns : evaluator->scheduler.last_ns[TICK_TARGETS],
		    job->arena);
}

/* Gives the job the targets at zero whose queries show work, except for those that the parked
 * tick has not evaluated yet. */
static void
job_take_polled(struct tick_job *job)
{
	const struct tick_job *parked = job->evaluator->parked;

	job->is_polled = true;
	job->queried = prometheus_take_idle(job->evaluator->prometheus, job->arena);
	for (uint32_t i = 0; i < job->queried.len; i++) {
		struct str key = value_str(job->queried.pairs[i].key);

		if (parked == NULL || !namespaces_contain(parked->waiting, key))
			avec_push(job->arena, &job->woken, key);
	}
}

/* Scheduling */

static bool
job_submit(struct tick_job *job)
{
	struct evaluator *evaluator = job->evaluator;

	job->started_ns = clock_mono_ns();
	if (job->slice_ns != 0)
		job->slice_ns = MAX(evaluator->circuit_tick_ns, job->slice_ns);
	return net_pool_submit(evaluator->rt->pool, tick_job_run, job_done, job) == OK;
}

/* Starts the next pass or slice of the parked tick. */
static bool
job_resume(struct evaluator *evaluator)
{
	struct tick_job *job = evaluator->parked;

	evaluator->parked = NULL;
	job->first_outcome = job->outcomes.n;
	if (job->resume_after.len == 0) {
		job->waited = job->waiting;
		job->waiting = prometheus_waiting(evaluator->prometheus, job->arena);
		job->queried = prometheus_results(evaluator->prometheus, job->tick_ns, job->arena);
		job->circuits = VALUE_UNDEF;
	}
	if (job_submit(job))
		return true;
	if (job->resume_after.len == 0) /* the pool is full; a later poll retries */
		job->waiting = job->waited;
	evaluator->parked = job;
	return false;
}

/* A new leader knows no reason yet, so its first tick gives them all. */
static int64_t
reason_period_ns(const struct evaluator *evaluator, const struct tick_job *job)
{
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT : ROW_TARGET;

	if (status_cache_last_tick(evaluator->status_cache, kind) == 0)
		return job->period_ns;
	return MIN(REASON_TICKS * evaluator->scheduler.period_ns[TICK_TARGETS],
	    REASON_MAX_S * NS_PER_S);
}

static bool
job_start(struct evaluator *evaluator, const struct scheduler_step *step)
{
	const struct scheduler *scheduler = &evaluator->scheduler;
	struct tick_job *job = mem_zalloc(sizeof(*job));

	job->evaluator = evaluator;
	job->number = ++evaluator->n_jobs;
	job->committed = true;
	job->revision = replica_revision(evaluator->replica);
	job->timeline = replica_timeline(evaluator->replica);
	job->cluster_format = replica_format(evaluator->replica);
	job->is_event = step->action == SCHEDULER_EVENTS;
	job->watch = step->action == SCHEDULER_SUBSCRIBE;
	job->kind = job->watch ? TICK_TARGETS : step->kind;
	job->tick_ns = step->tick_ns;
	job->arena = arena_new();
	job->records_inputs = replica_history(evaluator->replica) != NULL;
	job->term = scheduler->term;
	job->period_ns = scheduler->period_ns[job->kind];
	job->queried = job->waiting = job->waited = job->circuits = VALUE_UNDEF;
	if (step->action == SCHEDULER_TICK && job->kind == TICK_CIRCUITS &&
	    status_cache_last_tick(evaluator->status_cache, ROW_CIRCUIT) != 0)
		job->period_ns = MAX(job->period_ns,
		    MIN(job->tick_ns - scheduler->last_ns[TICK_CIRCUITS],
			CIRCUIT_GAP_MAX_S * NS_PER_S));
	if (step->action == SCHEDULER_TICK)
		job->reason_period_ns = reason_period_ns(evaluator, job);
	if (step->action == SCHEDULER_TICK && job->kind == TICK_TARGETS) {
		job->slice_ns = SLICE_MIN_MS * NS_PER_MS;
		job->queried = prometheus_results(evaluator->prometheus, job->tick_ns, job->arena);
		job->waiting = prometheus_waiting(evaluator->prometheus, job->arena);
	}
	/* Rules that read a query must also limit the decision on a surge. */
	if (job->is_event && job->kind == TICK_TARGETS)
		(void)prometheus_latest(evaluator->prometheus, job->arena, &job->queried);
	if (step->action == SCHEDULER_WAKE)
		(evaluator->woken.n != 0 ? job_take_woken : job_take_polled)(job);
	if ((step->action != SCHEDULER_WAKE || job->woken.n != 0) && job_submit(job))
		return true;
	arena_free(job->arena); /* the next poll retries */
	mem_free(job);
	return false;
}

static void
rewind_done(enum err e, const struct state_result *result, void *data)
{
	struct evaluator *evaluator = data;

	if (e != OK || result->code != OK)
		log_warn("cannot rewind tick times: error=%s",
		    e != OK ? err_text(e) : result->text);
	scheduler_end_rewind(&evaluator->scheduler);
}

static bool
rewind_start(struct evaluator *evaluator, const struct scheduler_step *step,
    const struct scheduler_now *now)
{
	struct state_command command = { .kind = STATE_REWIND_CLOCK };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	enum err e;

	log_warn("rewinding tick times to the current clock: by_s=%lld",
	    (long long)(step->by_ns / NS_PER_S));
	command.principal = runtime_principal(evaluator->rt, arena);
	command.args = wire_object(arena,
	    ARGS_FIELDS(rewind_clock, .to = value_int(now->wall_ns),
		.by_ns = value_int(step->by_ns)));
	e = replica_submit(evaluator->replica, &command, rewind_done, evaluator, &diag);
	arena_free(arena);
	return e == OK;
}

/* Returns the scaling tick to run in place of `due_ns`. The schedule can skip a tick while its
 * queries run. If each round takes longer than the interval, no tick would ever get results. */
static int64_t
prefer_queried_tick(const struct evaluator *evaluator, int64_t due_ns)
{
	int64_t queried_ns = prometheus_latest_ns(evaluator->prometheus);

	return queried_ns > evaluator->scheduler.last_ns[TICK_TARGETS] && queried_ns < due_ns &&
		due_ns - queried_ns <= TICK_MISSED_S * NS_PER_S ?
	    queried_ns :
	    due_ns;
}

/* Continues the current pass of the scaling tick, or starts one if a namespace is ready for it. */
static bool
scaling_start(struct evaluator *evaluator, struct scheduler_step step)
{
	const struct tick_job *parked = evaluator->parked;

	if (parked != NULL && parked->resume_after.len != 0)
		return job_resume(evaluator);
	step.tick_ns = parked != NULL ? parked->tick_ns :
					prefer_queried_tick(evaluator, step.tick_ns);
	if (prometheus_poll(evaluator->prometheus, step.tick_ns) ||
	    (!evaluator->has_throttled_region &&
		prometheus_release(evaluator->prometheus, step.tick_ns)))
		return parked != NULL ? job_resume(evaluator) : job_start(evaluator, &step);
	return false;
}

static bool
step_start(struct evaluator *evaluator, const struct scheduler_step *step,
    const struct scheduler_now *now)
{
	switch (step->action) {
	case SCHEDULER_IDLE:
		return false;
	case SCHEDULER_REWIND:
		return rewind_start(evaluator, step, now);
	case SCHEDULER_TICK:
		if (step->kind == TICK_TARGETS)
			return scaling_start(evaluator, *step);
		break;
	case SCHEDULER_SUBSCRIBE:
	case SCHEDULER_FIND:
	case SCHEDULER_WAKE:
	case SCHEDULER_EVENTS:
		break;
	}
	return job_start(evaluator, step);
}

static void
on_timer(void *data)
{
	struct evaluator *evaluator = data;
	struct scheduler_now now = { .wall_ns = clock_wall_ns(),
		.mono_ns = clock_mono_ns(),
		.revision = replica_revision(evaluator->replica),
		.timeline = replica_timeline(evaluator->replica),
		.has_events = { [TURN_WAKES] = evaluator->woken.n != 0 ||
			(evaluator->scheduler.term != 0 && !evaluator->rt->stopping &&
			    prometheus_poll_idle(evaluator->prometheus)),
		    [TURN_TRIPS] = !event_queue_is_empty(evaluator->events[TICK_CIRCUITS]),
		    [TURN_SURGES] = !event_queue_is_empty(evaluator->events[TICK_TARGETS]) } };
	struct scheduler_step step;

	evaluator->is_hurried = false;
	if (scheduler_set_term(&evaluator->scheduler,
		cluster_is_leader(replica_cluster(evaluator->replica)) ?
		    cluster_term(replica_cluster(evaluator->replica)) :
		    0)) {
		tick_metrics_clear(evaluator->gauges);
		checkpointer_reset(&evaluator->checkpointer);
		status_cache_clear(evaluator->status_cache);
		events_clear(evaluator);
	}
	if (evaluator->rt->stopping)
		return;
	if (!evaluator->scheduler.known[TICK_TARGETS]) /* after an election or a rewind */
		evaluator_drop_parked(evaluator);
	for (size_t i = 0; i < TURNS; i++) {
		step = scheduler_next(&evaluator->scheduler, &now);
		if (step.noticed)
			log_warn(
			    "last decision is in the future, evaluation is suspended; check the "
			    "clock: ahead_s=%lld",
			    (long long)(step.by_ns / NS_PER_S));
		if (step_start(evaluator, &step, &now))
			scheduler_begin(&evaluator->scheduler, &step, &now);
		if (evaluator->scheduler.busy || step.action == SCHEDULER_IDLE)
			break;
		now.is_blocked[step.turn] = true;
	}
	net_timer_start(evaluator->timer, scheduler_wait_ms(&evaluator->scheduler, &now),
	    SCHEDULER_POLL_MS);
}

struct evaluator *
evaluator_start(const struct runtime *rt, struct replica *replica, struct windows *windows,
    struct prometheus *prometheus, const struct tick_logger *logger)
{
	struct evaluator *evaluator = mem_alloc(sizeof(*evaluator));

	*evaluator = (struct evaluator){ .rt = rt,
		.replica = replica,
		.windows = windows,
		.prometheus = prometheus,
		.logger = *logger,
		.events = { event_queue_new(), event_queue_new() },
		.policies = policy_cache_new(),
		.services_arena = arena_new() };
	evaluator->rollouts = live_rollouts_new(evaluator->policies);
	evaluator->scheduler.period_ns[TICK_CIRCUITS] = (int64_t)rt->config->circuit_ms * NS_PER_MS;
	evaluator->scheduler.period_ns[TICK_TARGETS] = (int64_t)rt->config->scale_ms * NS_PER_MS;
	evaluator->gauges = tick_metrics_new(rt->metrics);
	evaluator->status_cache = status_cache_new((int64_t)(rt->config->scale_ms + 999) / 1000);
	evaluator->timer = net_timer_new(rt->loop, on_timer, evaluator);
	net_timer_start(evaluator->timer, SCHEDULER_POLL_MS, SCHEDULER_POLL_MS);
	windows_on_wake(windows, on_wake, evaluator);
	windows_lock(windows);
	window_store_on_event(windows_store(windows), on_event, evaluator);
	windows_unlock(windows);
	return evaluator;
}

void
evaluator_stop(struct evaluator *evaluator)
{
	net_timer_free(evaluator->timer);
	evaluator->timer = NULL;
	windows_on_wake(evaluator->windows, NULL, NULL);
	evaluator_drop_parked(evaluator);
	events_clear(evaluator);
}

struct status_cache *
evaluator_status_cache(const struct evaluator *evaluator)
{
	return evaluator->status_cache;
}
