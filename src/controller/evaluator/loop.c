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
#include "controller/evaluator/loop.h"

#include "controller/evaluator/metrics.h"
#include "controller/evaluator/status_cache.h"

enum { TICK_POLL_MS = 200 /* how often it is asked whether a tick is due */ };

static const char *const tick_names[] = { "circuit", "scale" };

/* -- on the loop: metrics ------------------------------------------------------------ */

static void
count_outcome(struct ticker *ticker, const struct job *job,
    const struct outcome *outcome)
{
	const struct pipeline_result *result = &outcome->result;
	int64_t tick_s = job->tick_ns / NS_PER_S;

	if (result->failure != PIPELINE_GOOD &&
	    result->failure != PIPELINE_ASKED_NOTHING)
		metric_add(ticker->c->metrics, METRIC_EVAL_FAILED,
		    tick_names[job->kind],
		    pipeline_failure_name(result->failure), 1);
	if (job->kind == TICK_CIRCUITS) {
		gauges_circuit(ticker->gauges, outcome->key, job->number,
		    result);
		seen_circuit(ticker->c->seen, outcome->key, tick_s, result,
		    outcome->summed ? &outcome->sums : NULL);
	} else {
		gauges_target(ticker->gauges, outcome->key, job->number, result,
		    &outcome->observed);
		seen_target(ticker->c->seen, outcome->key, tick_s, result,
		    &outcome->observed);
	}
}

static void
job_done(void *data)
{
	struct job *job = data;
	struct ticker *ticker = job->ticker;
	struct controller *c = ticker->c;
	enum row_object kind = job->kind == TICK_CIRCUITS ? ROW_CIRCUIT :
	    ROW_TARGET;
	size_t i;

	if (job->failed) {
		log_error("tick: %s", job->diag.text);
	} else if (job->watch) {
		log_debug("signals: what is watched is known");
	} else if (job->tick_ns == 0) {
		plan_reached(&ticker->plan, job->kind, job->newest_ns, true);
	} else {
		plan_reached(&ticker->plan, job->kind, job->tick_ns, false);
		metric_add(c->metrics, METRIC_TICKS, tick_names[job->kind],
		    NULL, 1);
		metric_time(c->metrics, METRIC_TICK_TIME, tick_names[job->kind],
		    NULL, clock_mono_ns() - job->began_ns);
		for (i = 0; i < job->outcomes.n; i++)
			count_outcome(ticker, job, &job->outcomes.items[i]);
		for (i = 0; i < job->kept.n; i++) {
			gauges_stay(ticker->gauges, kind, job->kept.items[i],
			    job->number);
			seen_stay(c->seen, job->kept.items[i],
			    job->tick_ns / NS_PER_S);
		}
		for (i = 0; i < job->spent.n; i++)
			gauges_region(ticker->gauges, kind,
			    job->spent.items[i].region, job->number,
			    job->spent.items[i].version,
			    job->spent.items[i].ns);
		gauges_sweep(ticker->gauges, kind, job->number);
		seen_sweep(c->seen, kind, job->tick_ns / NS_PER_S);
		job_propose(job);
	}
	job_end(job);
}

/* -- when --------------------------------------------------------------------------------- */

static bool
job_start(struct ticker *ticker, const struct plan_step *step)
{
	struct job *job = mem_zalloc(sizeof(*job));

	job->ticker = ticker;
	job->number = ++ticker->n_jobs;
	job->began_ns = clock_mono_ns();
	job->watch = step->what == PLAN_WATCH;
	job->kind = job->watch ? TICK_TARGETS : step->kind;
	job->tick_ns = step->tick_ns;
	job->arena = arena_new();
	job->tapes = ticker->c->past != NULL &&
	    replica_knows(ticker->c, STATE_ENTRY_TAPE);
	job->usual = replica_knows(ticker->c, STATE_ENTRY_USUAL);
	job->queried = job->kind == TICK_TARGETS && !job->watch ?
	    queries_take(ticker->c, job->tick_ns, job->arena) : VALUE_UNDEF;
	if (net_pool_submit(ticker->c->pool, job_run, job_done, job) == OK)
		return true;
	arena_free(job->arena); /* too much to do: at the next poll */
	mem_free(job);
	return false;
}

static void
rewind_done(enum err e, const struct state_result *result, void *data)
{
	struct ticker *ticker = data;

	if (e != OK || result->code != OK)
		log_warn("the ticks' time was not set back: %s",
		    e != OK ? err_text(e) : result->text);
	plan_rewound(&ticker->plan);
}

static bool
rewind_start(struct ticker *ticker, const struct plan_step *step,
    const struct plan_now *now)
{
	struct controller *c = ticker->c;
	struct state_command command = { .kind = STATE_REWIND };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	enum err e;

	log_warn("decisions go on by this clock, %lld s back",
	    (long long)(step->by_ns / NS_PER_S));
	command.principal = controller_self(c, arena);
	command.args = wire_object(arena, ARGS_FIELDS(rewind,
	    .to = value_int(now->wall_ns),
	    .by_ns = value_int(step->by_ns)));
	e = replica_submit(c, &command, rewind_done, ticker, &diag);
	arena_free(arena);
	return e == OK;
}

static bool
step_start(struct ticker *ticker, const struct plan_step *step,
    const struct plan_now *now)
{
	switch (step->what) {
	case PLAN_NOTHING:
		return false;
	case PLAN_REWIND:
		return rewind_start(ticker, step, now);
	case PLAN_TICK:
		if (step->kind == TICK_TARGETS &&
		    !queries_ready(ticker->c, step->tick_ns))
			return false;
		break;
	case PLAN_WATCH:
	case PLAN_FIND:
		break;
	}
	return job_start(ticker, step);
}

static void
ticker_poll(void *data)
{
	struct ticker *ticker = data;
	struct controller *c = ticker->c;
	struct plan_now now = { .wall_ns = clock_wall_ns(),
		.mono_ns = clock_mono_ns(), .revision = c->applied_revision,
		.timeline = c->timeline };
	struct plan_step step;

	if (plan_lead(&ticker->plan,
		cluster_is_leader(c->cluster) ? cluster_term(c->cluster) : 0)) {
		gauges_clear(ticker->gauges);
		minutes_clear(&ticker->minutes);
		seen_clear(c->seen);
	}
	if (c->stopping)
		return;
	step = plan_next(&ticker->plan, &now);
	if (step.noticed)
		log_warn("the newest decision is %lld s ahead of this clock: "
		    "is it right? Nothing is decided now",
		    (long long)(step.by_ns / NS_PER_S));
	if (step_start(ticker, &step, &now))
		plan_begin(&ticker->plan, &step, &now);
}

enum err
ticker_open(struct controller *c, struct diag *diag)
{
	UNUSED(diag);
	c->ticker = mem_zalloc(sizeof(*c->ticker));
	c->ticker->c = c;
	c->ticker->plan.period_ns[TICK_CIRCUITS] =
	    (int64_t)c->config->circuit_ms * NS_PER_MS;
	c->ticker->plan.period_ns[TICK_TARGETS] = (int64_t)c->config->scale_ms *
	    NS_PER_MS;
	c->ticker->gauges = gauges_new(c->metrics);
	c->seen = seen_new();
	c->ticker->timer = net_timer_new(&c->loop, ticker_poll, c->ticker);
	net_timer_start(c->ticker->timer, TICK_POLL_MS, TICK_POLL_MS);
	return OK;
}

void
ticker_close(struct controller *c)
{
	if (c->ticker == NULL || c->ticker->timer == NULL)
		return;
	net_timer_free(c->ticker->timer);
	c->ticker->timer = NULL;
}
