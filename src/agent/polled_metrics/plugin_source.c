/* The `plugin` source, and the CPU of a plugin's resource. The reads that are due in the same
 * second go to each plugin in one `metrics` and one `cpu` request
 * (src/docs/guides/plugins.md). */
#include <math.h>

#include "agent/polled_metrics/internal.h"
#include "api/row/scaling_spec.h"

struct plugin_batcher *
plugin_poll_batcher(const struct source *source)
{
	const struct polled_metrics *metrics = source->poll.metrics;

	return source->is_plugin_cpu ? metrics->cpu_batcher : metrics->plugin_batcher;
}

void
plugin_poll_start(struct poll *poll)
{
	struct source *source = CONTAINER_OF(poll, struct source, poll);
	struct str key = str_from_c(source->target->key);
	struct plugin_read *read = &source->plugin_read;
	struct diag diag = { 0 };
	const struct row_target *row = state_cache_target(agent_state_cache(poll->metrics->state),
	    key);
	struct str name = source->is_plugin_cpu ? row->spec.actuator.plugin :
						  str_from_c(source->object);
	enum err e = plugins_find(poll->metrics->plugins, name, key, row, &read->plugin, &diag);

	/* Without a sample, the controllers use the CPU that agents report. */
	if (source->is_plugin_cpu && (e != OK || !plugin_offers(read->plugin, "cpu"))) {
		poll_finish(poll, OK, 0);
		return;
	}
	if (e != OK) {
		source_set(source, e, NULL, &diag);
		poll_finish(poll, e, 0);
		return;
	}
	read->target = source->target->key;
	if (source->is_plugin_cpu)
		read->item = value_copy(poll->arena, value_string(row->spec.actuator.resource));
	else
		read->item = OBJECT(poll->arena, { "metric", value_string_c(source->metric) },
		    { "selector", row_text(str_from_c(source->selector)) });
	read->owner = source;
	plugin_read_start(plugin_poll_batcher(source), read);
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

static bool
is_amount(struct value value)
{
	return value_is_number(value) && value_to_double(value) >= 0 &&
	    isfinite(value_to_double(value));
}

static enum err
cpu_read(const struct plugin_response *result, struct wire_sample *sample, struct diag *diag)
{
	struct value usage = wire_get(result->body, "usage"),
		     limit = wire_get(result->body, "limit");

	if (result->e != OK)
		return err_set(diag, ERR_IO, "%s", result->text);
	sample->pods = wire_u64_or(result->body, "measured", 0);
	sample->missing = wire_u64_or(result->body, "missing", UINT64_MAX);
	if (!is_amount(usage) || !is_amount(limit) || value_to_double(limit) == 0 ||
	    sample->pods == 0 || MAX(sample->pods, sample->missing) > SPEC_REPLICAS_MAX)
		return err_set(diag, ERR_INVAL, "the plugin returned an invalid result of cpu");
	sample_amount_add(&sample->sum, round(value_to_double(usage) * 1000));
	sample_amount_add(&sample->requests, fmax(round(value_to_double(limit) * 1000), 1));
	return OK;
}

static enum err
result_read(const struct source *source, const struct plugin_response *result,
    struct wire_sample *sample, struct diag *diag)
{
	struct value value = wire_get(result->body, "value");

	if (source->is_plugin_cpu)
		return cpu_read(result, sample, diag);
	if (result->e != OK)
		return err_set(diag, ERR_IO, "%s%s: %s", source->object,
		    result->e == ERR_BUSY ? " is busy" : "", result->text);
	if (!is_amount(value))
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

void
plugin_poll_on_result(void *owner, const struct plugin_response *result)
{
	struct source *source = owner;
	struct wire_sample sample = { 0 };
	struct diag diag = { 0 };

	/* A busy plugin is not a failure until the last sample has become stale. */
	if (result->e != ERR_BUSY || source->error != NULL ||
	    clock_mono_ns() - MAX(source->read_ns, source->added_ns) > METRIC_STALE_S * NS_PER_S)
		source_set(source, result_read(source, result, &sample, &diag), &sample, &diag);
	source->poll.min_interval_ns = (int64_t)plugin_interval_ms(source->plugin_read.plugin) *
	    NS_PER_MS;
	/* A failed query keeps its schedule, or it would need a request of its own. */
	poll_finish(&source->poll, OK, 0);
}
