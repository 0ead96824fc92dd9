/* Ticks: while this member leads, every circuit and target is evaluated on a
 * grid of nominal times, and what changed is proposed.
 *
 * When which tick is due is decided in plan.c. Here a worker reads one view of
 * the state and the windows of now; the rows that it makes name what they were
 * computed from, so that a row that an operator's command overtook is dropped
 * by apply.
 *
 * From one tick to the next only compiled policies are kept: all memory of
 * decisions is in the rows, so that whoever leads next goes on as if nothing
 * had happened. What could not be proposed is not tried again: the next tick
 * decides anew, by newer windows. */
#include "controller/evaluator/internal.h"
#include "controller/evaluator/metrics.h"
#include "controller/evaluator/status_cache.h"

enum { TICK_POLL_MS = 200 /* how often it is asked whether a tick is due */ };

static const char *const tick_names[] = { "circuit", "scale" };

/* -- on the loop: metrics ------------------------------------------------------------ */

static void
count_outcome(struct evaluator *evaluator, const struct job *job,
    const struct outcome *outcome)
{
	const struct pipeline_result *result = &outcome->result;
	int64_t tick_s = job->tick_ns / NS_PER_S;

	if (result->failure != PIPELINE_GOOD &&
	    result->failure != PIPELINE_ASKED_NOTHING)
		metric_add(evaluator->rt->metrics, METRIC_EVAL_FAILED,
		    tick_names[job->kind],
		    pipeline_failure_name(result->failure), 1);
	if (job->kind == TICK_CIRCUITS) {
		gauges_circuit(evaluator->gauges, outcome->key, job->number,
		    result);
		seen_circuit(evaluator->seen, outcome->key, tick_s, result,
		    outcome->summed ? &outcome->sums : NULL);
	} else {
		gauges_target(evaluator->gauges, outcome->key, job->number,
		    result, &outcome->observed);
		seen_target(evaluator->seen, outcome->key, tick_s, result,
		    &outcome->observed);
	}
}

static void
job_done(void *data)
{
	struct job *job = data;
	struct evaluator *evaluator = job->evaluator;
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT :
	    ROW_TARGET;
	size_t i;

	if (job->failed) {
		log_error("tick: %s", job->diag.text);
	} else if (job->watch) {
		log_debug("signals: what is watched is known");
	} else if (job->tick_ns == 0) {
		plan_reached(&evaluator->plan, job->kind, job->newest_ns, true);
	} else {
		plan_reached(&evaluator->plan, job->kind, job->tick_ns, false);
		metric_add(evaluator->rt->metrics, METRIC_TICKS,
		    tick_names[job->kind], NULL, 1);
		metric_time(evaluator->rt->metrics, METRIC_TICK_TIME,
		    tick_names[job->kind], NULL,
		    clock_mono_ns() - job->began_ns);
		for (i = 0; i < job->outcomes.n; i++)
			count_outcome(evaluator, job, &job->outcomes.items[i]);
		for (i = 0; i < job->kept.n; i++) {
			gauges_stay(evaluator->gauges, kind, job->kept.items[i],
			    job->number);
			seen_stay(evaluator->seen, job->kept.items[i],
			    job->tick_ns / NS_PER_S);
		}
		for (i = 0; i < job->spent.n; i++)
			gauges_region(evaluator->gauges, kind,
			    job->spent.items[i].region, job->number,
			    job->spent.items[i].version,
			    job->spent.items[i].ns);
		gauges_sweep(evaluator->gauges, kind, job->number);
		seen_sweep(evaluator->seen, kind, job->tick_ns / NS_PER_S);
		job_propose(job);
	}
	job_end(job);
}

/* -- when --------------------------------------------------------------------------------- */

static bool
job_start(struct evaluator *evaluator, const struct plan_step *step)
{
	struct job *job = mem_zalloc(sizeof(*job));

	job->evaluator = evaluator;
	job->number = ++evaluator->n_jobs;
	job->began_ns = clock_mono_ns();
	job->watch = step->what == PLAN_WATCH;
	job->kind = job->watch ? TICK_TARGETS : step->kind;
	job->tick_ns = step->tick_ns;
	job->arena = arena_new();
	job->tapes = replica_history(evaluator->replica) != NULL &&
	    replica_members_support(evaluator->replica, STATE_ENTRY_TAPE);
	job->usual = replica_members_support(evaluator->replica,
	    STATE_ENTRY_USUAL);
	job->queried = job->kind == TICK_TARGETS && !job->watch ?
	    prometheus_results(evaluator->prometheus, job->tick_ns,
		job->arena) :
	    VALUE_UNDEF;
	if (net_pool_submit(evaluator->rt->pool, job_run, job_done, job) == OK)
		return true;
	arena_free(job->arena); /* too much to do: at the next poll */
	mem_free(job);
	return false;
}

static void
rewind_done(enum err e, const struct state_result *result, void *data)
{
	struct evaluator *evaluator = data;

	if (e != OK || result->code != OK)
		log_warn("the ticks' time was not set back: %s",
		    e != OK ? err_text(e) : result->text);
	plan_rewound(&evaluator->plan);
}

static bool
rewind_start(struct evaluator *evaluator, const struct plan_step *step,
    const struct plan_now *now)
{
	struct state_command command = { .kind = STATE_REWIND };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	enum err e;

	log_warn("decisions go on by this clock, %lld s back",
	    (long long)(step->by_ns / NS_PER_S));
	command.principal = runtime_principal(evaluator->rt, arena);
	command.args = wire_object(arena, ARGS_FIELDS(rewind,
	    .to = value_int(now->wall_ns),
	    .by_ns = value_int(step->by_ns)));
	e = replica_submit(evaluator->replica, &command, rewind_done, evaluator,
	    &diag);
	arena_free(arena);
	return e == OK;
}

static bool
step_start(struct evaluator *evaluator, const struct plan_step *step,
    const struct plan_now *now)
{
	switch (step->what) {
	case PLAN_NOTHING:
		return false;
	case PLAN_REWIND:
		return rewind_start(evaluator, step, now);
	case PLAN_TICK:
		if (step->kind == TICK_TARGETS &&
		    !prometheus_poll(evaluator->prometheus, step->tick_ns))
			return false;
		break;
	case PLAN_WATCH:
	case PLAN_FIND:
		break;
	}
	return job_start(evaluator, step);
}

static void
ticker_poll(void *data)
{
	struct evaluator *evaluator = data;
	struct plan_now now = { .wall_ns = clock_wall_ns(),
		.mono_ns = clock_mono_ns(),
		.revision = replica_revision(evaluator->replica),
		.timeline = replica_timeline(evaluator->replica) };
	struct plan_step step;

	if (plan_lead(&evaluator->plan,
		cluster_is_leader(replica_cluster(evaluator->replica)) ?
		    cluster_term(replica_cluster(evaluator->replica)) :
		    0)) {
		gauges_clear(evaluator->gauges);
		minutes_clear(&evaluator->minutes);
		seen_clear(evaluator->seen);
	}
	if (evaluator->rt->stopping)
		return;
	step = plan_next(&evaluator->plan, &now);
	if (step.noticed)
		log_warn("the newest decision is %lld s ahead of this clock: "
		    "is it right? Nothing is decided now",
		    (long long)(step.by_ns / NS_PER_S));
	if (step_start(evaluator, &step, &now))
		plan_begin(&evaluator->plan, &step, &now);
}

struct evaluator *
evaluator_start(const struct runtime *rt, struct replica *replica,
    struct windows *windows, struct prometheus *prometheus,
    const struct tick_logger *logger)
{
	struct evaluator *evaluator = mem_alloc(sizeof(*evaluator));

	*evaluator = (struct evaluator){ .rt = rt,
		.replica = replica,
		.windows = windows,
		.prometheus = prometheus,
		.logger = *logger };
	evaluator->plan.period_ns[TICK_CIRCUITS] =
	    (int64_t)rt->config->circuit_ms * NS_PER_MS;
	evaluator->plan.period_ns[TICK_TARGETS] =
	    (int64_t)rt->config->scale_ms * NS_PER_MS;
	evaluator->gauges = gauges_new(rt->metrics);
	evaluator->seen = seen_new();
	evaluator->timer = net_timer_new(rt->loop, ticker_poll, evaluator);
	net_timer_start(evaluator->timer, TICK_POLL_MS, TICK_POLL_MS);
	return evaluator;
}

void
evaluator_stop(struct evaluator *evaluator)
{
	net_timer_free(evaluator->timer);
	evaluator->timer = NULL;
}

struct seen *
evaluator_status_cache(const struct evaluator *evaluator)
{
	return evaluator->seen;
}
