/* Batched policy evaluation for the local breakers, on a worker thread.
 *
 * Each tick submits its queries as one batch, unless the previous batch is still
 * running. Each evaluation has little fuel, so that a runaway policy costs only the
 * worker's time. A verdict carries the ID of its query, because the breaker may have
 * been reset in the meantime. */

#include "agent/breaker/internal.h"

enum { QUEUE_MAX = 2 };
#define EVAL_FUEL UINT64_C(1000000) /* Steps per evaluation. */

struct queued_query {
	uint64_t id;
	struct pipeline_local query;
};

struct batch {
	struct breakers *breakers;
	struct arena *arena; /* Owned by the worker while the batch runs. */
	struct compiled_bundle *policy; /* NULL if no bundle is loaded. */
	struct tick tick;
	atomic_bool cancel;
	VEC(struct queued_query) queries;
};

struct local_policy {
	local_verdict_fn *on_verdict;
	struct net_pool *pool;
	struct batch *batch; /* The batch that is being built or is running. */
	bool running;
};

static void
batch_free(struct batch *batch)
{
	compiled_bundle_unref(batch->policy);
	arena_free(batch->arena);
	mem_free(batch);
}

bool
local_policy_begin(struct breakers *breakers, int64_t now_ns)
{
	struct policy_active active = { .policy = NULL };
	struct local_policy *worker = breakers->local_policy;
	struct batch *batch;

	if (worker->running)
		return false;
	batch = mem_zalloc(sizeof(*batch));
	batch->breakers = breakers;
	batch->arena = arena_new();
	batch->policy = compiled_bundle_ref(bundle_cache_current(breakers->bundles));
	if (batch->policy != NULL)
		active.policy = batch->policy->policy;
	batch->tick = tick_init(breakers->local_windows, now_ns, NS_PER_S, &active);
	batch->tick.cancel = &batch->cancel;
	batch->tick.fuel = EVAL_FUEL;
	worker->batch = batch;
	return true;
}

void
local_policy_prepare(struct breakers *breakers, struct str key, struct value spec,
    const struct breaker_settings *settings, struct pipeline_local *query)
{
	struct batch *batch = breakers->local_policy->batch;
	struct arena *arena = batch->arena;

	query->key = str_from(arena_strndup(arena, key.p, key.len), key.len);
	query->spec = value_copy(arena, spec);
	pipeline_local_read(&batch->tick, query, settings, arena);
}

bool
local_policy_is_available(const struct breakers *breakers, const char **ret_reason)
{
	const struct policy *policy = breakers->local_policy->batch->tick.active.policy;

	*ret_reason = policy == NULL ? "no bundle is loaded" :
				       "the bundle has no rule for circuits";
	return policy != NULL &&
	    (policy_has_verdict(policy) ||
		(policy_rule_set(policy)->kinds & RULE_BIT(RULE_TRIP)) != 0);
}

void
local_policy_enqueue(struct breakers *breakers, const struct pipeline_local *query,
    uint64_t query_id)
{
	struct batch *batch = breakers->local_policy->batch;
	struct queued_query queued = { query_id, *query };

	/* Copy the input, because the metric windows change while the worker runs. */
	queued.query.input = value_copy(batch->arena, query->input);
	avec_push(batch->arena, &batch->queries, queued);
}

/* -- Worker thread ---------------------------------------------------------- */

static void
batch_run(void *data)
{
	struct batch *batch = data;

	for (size_t i = 0; i < batch->queries.n; i++)
		pipeline_local_evaluate(&batch->tick, &batch->queries.items[i].query, batch->arena);
}

/* -- Verdicts --------------------------------------------------------------- */

static const char *
verdict_label(const struct pipeline_local *query)
{
	if (query->outcome == POLICY_DEFINED)
		return query->open ? "open" : "closed";
	return tick_failure_name(query->failure);
}

static void
batch_done(void *data)
{
	struct batch *batch = data;
	struct breakers *breakers = batch->breakers;

	breakers->local_policy->running = false;
	breakers->local_policy->batch = NULL;
	for (size_t i = 0; i < batch->queries.n; i++) {
		const struct queued_query *queued = &batch->queries.items[i];

		metric_add(breakers->runtime->metrics, METRIC_LOCAL_VERDICTS,
		    verdict_label(&queued->query), NULL, 1);
		breakers->local_policy->on_verdict(breakers, queued->query.key, queued->id,
		    &queued->query, batch->tick.tick_ns);
	}
	batch_free(batch);
}

void
local_policy_submit(struct breakers *breakers)
{
	struct local_policy *worker = breakers->local_policy;
	struct batch *batch = worker->batch;

	if (batch->queries.n == 0) {
		worker->batch = NULL;
		batch_free(batch);
		return;
	}
	batch->tick.windows = NULL;
	worker->running = true;
	MUST(net_pool_submit(worker->pool, batch_run, batch_done, batch) == OK);
}

/* -- Life cycle ------------------------------------------------------------- */

void
local_policy_init(struct breakers *breakers, local_verdict_fn *on_verdict)
{
	breakers->local_policy = mem_zalloc(sizeof(*breakers->local_policy));
	breakers->local_policy->on_verdict = on_verdict;
	breakers->local_policy->pool = net_pool_new(breakers->runtime->loop, 1, QUEUE_MAX);
}

void
local_policy_fini(struct breakers *breakers)
{
	struct local_policy *worker = breakers->local_policy;

	if (worker == NULL)
		return;
	if (worker->running)
		atomic_store(&worker->batch->cancel, true);
	net_pool_close(worker->pool); /* Delivers pending verdicts before it returns. */
	mem_free(worker);
	breakers->local_policy = NULL;
}
