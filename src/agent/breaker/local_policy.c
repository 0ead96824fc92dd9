/* Batched policy evaluation for the local breakers, on a worker thread.
 *
 * Each tick submits one batch for each namespace, unless that namespace's previous batch is still
 * running. The batches take turns on the worker, and each evaluation has little fuel, so that a
 * runaway policy delays only the circuits that it applies to. A verdict carries the ID of its
 * query, because the breaker may have been reset in the meantime. */

#include "agent/breaker/internal.h"
#include "base/scoped_name.h"

enum {
	QUEUE_MAX = 2, /* Per namespace, which submits one job at a time. */
	TURN_MS = 5, /* A batch starts no further evaluation after this time on the worker. */
	/* The time per tick that a namespace's own rules may take on the event loop. */
	LOOP_BUDGET_MS = 10,
};
#define EVAL_FUEL UINT64_C(1000000) /* Steps per evaluation. */

struct queued_query {
	uint64_t id;
	struct pipeline_local query;
};

struct local_batch {
	struct breakers *breakers;
	struct str namespace;
	struct arena *arena; /* Owned by the worker while the batch runs. */
	struct compiled_bundle *policy; /* NULL if no bundle is loaded. */
	struct tick tick;
	VEC(struct queued_query) queries;
	size_t n_evaluated, n_delivered;
	bool is_submitted;
};

struct local_policy {
	local_verdict_fn *on_verdict;
	struct net_pool *pool;
	atomic_bool cancel;
	struct map batches; /* By namespace: those that are being built or are running. */
	struct map loop_ns; /* By namespace: an int64_t, the time on the event loop in this tick. */
	struct arena *tick_arena; /* Owns the keys and values of `loop_ns`. */
};

static struct str
copy_str(struct arena *arena, struct str text)
{
	return str_from(arena_strndup(arena, text.p, text.len), text.len);
}

static void
batch_free(struct local_batch *batch)
{
	(void)map_delete(&batch->breakers->local_policy->batches, batch->namespace);
	compiled_bundle_unref(batch->policy);
	arena_free(batch->arena);
	mem_free(batch);
}

struct local_batch *
local_policy_batch(struct breakers *breakers, struct str key, int64_t now_ns)
{
	struct policy_active active = { .policy = bundle_cache_policy(breakers->bundles, key) };
	struct local_policy *worker = breakers->local_policy;
	struct local_batch *batch = map_get(&worker->batches, scoped_name_namespace(key));

	if (batch != NULL)
		return batch->is_submitted ? NULL : batch;
	batch = mem_zalloc(sizeof(*batch));
	batch->breakers = breakers;
	batch->arena = arena_new();
	batch->namespace = copy_str(batch->arena, scoped_name_namespace(key));
	batch->policy = compiled_bundle_ref(bundle_cache_get(breakers->bundles, key));
	batch->tick = tick_init(breakers->local_windows, now_ns, NS_PER_S, &active);
	batch->tick.cancel = &worker->cancel;
	batch->tick.fuel = EVAL_FUEL;
	(void)map_put(&worker->batches, batch->namespace, batch);
	return batch;
}

void
local_policy_prepare(struct local_batch *batch, struct str key, struct value spec,
    const struct breaker_settings *settings, struct pipeline_local *query)
{
	query->key = copy_str(batch->arena, key);
	query->spec = value_copy(batch->arena, spec);
	pipeline_local_read(&batch->tick, query, settings, batch->arena);
}

bool
local_policy_is_available(const struct local_batch *batch, const char **ret_reason)
{
	const struct policy *policy = batch->tick.active.policy;

	*ret_reason = policy == NULL ? "no bundle is loaded" :
				       "the bundle has no rule for circuits";
	return policy != NULL &&
	    (policy_has_verdict(policy) ||
		(policy_rule_set(policy)->kinds & RULE_BIT(RULE_TRIP)) != 0);
}

void
local_policy_enqueue(struct local_batch *batch, const struct pipeline_local *query,
    uint64_t query_id)
{
	struct queued_query queued = { query_id, *query };

	/* Copy the input, because the metric windows change while the worker runs. */
	queued.query.input = value_copy(batch->arena, query->input);
	avec_push(batch->arena, &batch->queries, queued);
}

/* -- Evaluation on the event loop ------------------------------------------- */

static int64_t *
loop_time(struct local_policy *worker, struct str namespace)
{
	int64_t *spent_ns = map_get(&worker->loop_ns, namespace);

	if (spent_ns == NULL) {
		spent_ns = arena_zalloc(worker->tick_arena, sizeof(*spent_ns));
		(void)map_put(&worker->loop_ns, copy_str(worker->tick_arena, namespace), spent_ns);
	}
	return spent_ns;
}

/* Returns the policy of the circuit, without the layer of its namespace. */
static const struct policy *
outer_policy(const struct breakers *breakers)
{
	const struct compiled_bundle *region = bundle_cache_region(breakers->bundles);

	return region == NULL ? NULL : region->policy;
}

bool
local_policy_allows_trip(struct breakers *breakers, struct pipeline_local *query,
    const struct breaker_settings *settings, int64_t now_ns)
{
	int64_t *spent_ns = loop_time(breakers->local_policy, scoped_name_namespace(query->key));
	/* A team with many failing circuits could otherwise keep the event loop busy. Its rules
	 * still run on the worker. */
	const struct policy *policy = *spent_ns < LOOP_BUDGET_MS * NS_PER_MS ?
	    bundle_cache_policy(breakers->bundles, query->key) :
	    outer_policy(breakers);
	int64_t started_ns = clock_mono_ns();
	struct arena *arena = arena_new();
	bool allows = pipeline_local_allows_trip(policy, query, settings, now_ns, arena);

	arena_free(arena);
	*spent_ns += clock_mono_ns() - started_ns;
	return allows;
}

/* -- Worker thread ---------------------------------------------------------- */

static void
batch_run(void *data)
{
	struct local_batch *batch = data;
	int64_t end_ns = clock_mono_ns() + TURN_MS * NS_PER_MS;

	do {
		struct queued_query *queued = &batch->queries.items[batch->n_evaluated++];

		pipeline_local_evaluate(&batch->tick, &queued->query, batch->arena);
	} while (batch->n_evaluated < batch->queries.n && clock_mono_ns() < end_ns);
}

/* -- Verdicts --------------------------------------------------------------- */

static const char *
verdict_label(const struct pipeline_local *query)
{
	if (query->outcome == POLICY_DEFINED)
		return query->open ? "open" : "closed";
	return tick_failure_name(query->failure);
}

static void batch_done(void *data);

/* Queues the batch's next turn, or frees it if nothing is left or the worker is stopping. */
static void
batch_continue(struct local_batch *batch)
{
	if (batch->n_evaluated == batch->queries.n ||
	    net_pool_submit_for(batch->breakers->local_policy->pool, batch->namespace, batch_run,
		batch_done, batch) != OK)
		batch_free(batch);
}

static void
batch_done(void *data)
{
	struct local_batch *batch = data;
	struct breakers *breakers = batch->breakers;

	while (batch->n_delivered < batch->n_evaluated) {
		const struct queued_query *queued = &batch->queries.items[batch->n_delivered++];

		metric_add(breakers->runtime->metrics, METRIC_LOCAL_VERDICTS,
		    verdict_label(&queued->query), NULL, 1);
		breakers->local_policy->on_verdict(breakers, queued->query.key, queued->id,
		    &queued->query, batch->tick.tick_ns);
	}
	batch_continue(batch);
}

void
local_policy_submit(struct breakers *breakers)
{
	struct local_policy *worker = breakers->local_policy;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&worker->batches, &i)) != NULL;) {
		struct local_batch *batch = entry->data;

		if (batch->is_submitted)
			continue;
		batch->is_submitted = true;
		batch->tick.windows = NULL;
		batch_continue(batch);
	}
	map_fini(&worker->loop_ns);
	arena_reset(worker->tick_arena);
}

/* -- Life cycle ------------------------------------------------------------- */

void
local_policy_init(struct breakers *breakers, local_verdict_fn *on_verdict)
{
	breakers->local_policy = mem_zalloc(sizeof(*breakers->local_policy));
	breakers->local_policy->on_verdict = on_verdict;
	breakers->local_policy->tick_arena = arena_new();
	breakers->local_policy->pool = net_pool_new(breakers->runtime->loop, 1, QUEUE_MAX);
}

void
local_policy_fini(struct breakers *breakers)
{
	struct local_policy *worker = breakers->local_policy;

	if (worker == NULL)
		return;
	atomic_store(&worker->cancel, true);
	net_pool_close(worker->pool); /* Delivers pending verdicts before it returns. */
	map_fini(&worker->batches);
	map_fini(&worker->loop_ns);
	arena_free(worker->tick_arena);
	mem_free(worker);
	breakers->local_policy = NULL;
}
