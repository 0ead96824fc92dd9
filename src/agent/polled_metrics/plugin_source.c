/* The `plugin` source. The queries that are due in the same second go to each plugin in one
 * `metrics` request (src/docs/reference/plugin.md). */
#include <math.h>

#include "agent/polled_metrics/internal.h"

/* Of the texts in a request. JSON escapes make them at most six times as long, which leaves a
 * quarter of the protocol's line of 1 MiB for the rest. */
enum { BATCH_TEXT_BYTES = 128 << 10 };

struct plugin_batch {
	LIST_ENTRY(plugin_batch) link;
	struct plugin *plugin;
	struct plugin_call *call; /* NULL until it is sent. */
	size_t n, text_bytes;
	struct poll *polls[PLUGIN_BATCH_MAX]; /* NULL if the source was removed meanwhile. */
};

static struct plugin_batch *
batch_get(struct polled_metrics *metrics, struct plugin *plugin, size_t text_bytes)
{
	struct plugin_batch *batch;

	LIST_FOREACH (batch, &metrics->plugin_batches, link)
		if (batch->plugin == plugin && batch->call == NULL && batch->n < PLUGIN_BATCH_MAX &&
		    batch->text_bytes + text_bytes <= BATCH_TEXT_BYTES)
			return batch;
	batch = mem_zalloc(sizeof(*batch));
	batch->plugin = plugin;
	LIST_INSERT_HEAD(&metrics->plugin_batches, batch, link);
	return batch;
}

static void
batch_free(struct plugin_batch *batch)
{
	LIST_REMOVE(batch, link);
	mem_free(batch);
}

void
plugin_poll_start(struct poll *poll)
{
	struct source *source = CONTAINER_OF(poll, struct source, poll);
	struct str key = str_from_c(source->target->key);
	size_t text_bytes = strlen(source->metric) + strlen(source->selector);
	struct plugin_batch *batch;
	struct plugin *plugin;
	struct diag diag = { 0 };
	enum err e = plugins_find(poll->metrics->plugins, str_from_c(source->object), key,
	    state_cache_target(agent_state_cache(poll->metrics->state), key), &plugin, &diag);

	if (e != OK) {
		source_set(source, e, NULL, &diag);
		poll_finish(poll, e, 0);
		return;
	}
	batch = batch_get(poll->metrics, plugin, text_bytes);
	batch->text_bytes += text_bytes;
	poll->batch_slot = &batch->polls[batch->n++];
	*poll->batch_slot = poll;
}

/* Reads an optional member. A clock that is slightly ahead can make it negative. */
static bool
seconds_read(struct value result, const char *name, uint64_t *ret)
{
	struct value seconds = wire_get(result, name);

	if (!value_is_number(seconds))
		return !value_defined(seconds);
	*ret = (uint64_t)MIN(MAX(value_to_double(seconds), 0), INT32_MAX);
	return true;
}

static enum err
result_read(const struct source *source, const struct plugin_response *result,
    struct wire_sample *sample, struct diag *diag)
{
	struct value value = wire_get(result->body, "value");

	if (result->e != OK)
		return err_set(diag, ERR_IO, "%s%s: %s", source->object,
		    result->e == ERR_BUSY ? " is busy" : "", result->text);
	if (!value_is_number(value) || !(value_to_double(value) >= 0) ||
	    !isfinite(value_to_double(value)))
		return err_set(diag, ERR_INVAL, "%s returned a negative or invalid value of %s",
		    source->object, source->metric);
	/* Rounds up as Kubernetes does, so that a small value still activates a target. */
	sample_amount_add(&sample->sum, ceil(value_to_double(value) * 1000 * (1 - 1e-15)));
	if (!seconds_read(result->body, "age_s", &sample->age_s) ||
	    !seconds_read(result->body, "delay_s", &sample->delay_s))
		return err_set(diag, ERR_INVAL, "%s returned an invalid age_s or delay_s of %s",
		    source->object, source->metric);
	return OK;
}

static void
result_store(struct source *source, const struct plugin_response *result)
{
	struct wire_sample sample = { 0 };
	struct diag diag = { 0 };

	/* A busy plugin is not a failure until the last sample has become stale. */
	if (result->e != ERR_BUSY || source->error != NULL ||
	    clock_mono_ns() - MAX(source->read_ns, source->added_ns) > METRIC_STALE_S * NS_PER_S)
		source_set(source, result_read(source, result, &sample, &diag), &sample, &diag);
}

static void
on_response(void *owner, const struct plugin_response *response)
{
	struct plugin_batch *batch = owner;

	for (size_t i = 0; i < batch->n; i++) {
		struct poll *poll = batch->polls[i];
		struct plugin_response result;

		if (poll == NULL)
			continue;
		result = plugin_result(poll->arena, response, i, batch->n);
		result_store(CONTAINER_OF(poll, struct source, poll), &result);
		poll->min_interval_ns = (int64_t)plugin_interval_ms(batch->plugin) * NS_PER_MS;
		/* A failed query keeps its schedule, or it would need a request of its own. */
		poll_finish(poll, OK, 0);
	}
	batch_free(batch);
}

static void
batch_send(struct plugin_batch *batch)
{
	struct arena *arena = arena_new();
	struct value *queries = arena_array(arena, batch->n, sizeof(*queries));

	for (size_t i = 0; i < batch->n; i++) {
		const struct source *source = CONTAINER_OF(batch->polls[i], struct source, poll);

		queries[i] = OBJECT(arena, { "metric", value_string_c(source->metric) },
		    { "selector", row_text(str_from_c(source->selector)) });
	}
	batch->call = plugin_call(batch->plugin,
	    &(struct plugin_request){ .method = "metrics",
		.members = OBJECT(arena, { "queries", value_array(queries, batch->n) }),
		.done = on_response,
		.owner = batch });
	arena_free(arena);
}

void
plugin_batches_send(struct polled_metrics *metrics)
{
	struct plugin_batch *batch;

	LIST_FOREACH (batch, &metrics->plugin_batches, link)
		if (batch->call == NULL)
			batch_send(batch);
}

void
plugin_batches_cancel(struct polled_metrics *metrics)
{
	struct plugin_batch *batch;

	while ((batch = LIST_FIRST(&metrics->plugin_batches)) != NULL) {
		plugin_cancel(batch->call);
		batch_free(batch);
	}
}
