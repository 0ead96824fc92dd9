/* Meters the replicas of a plugin's resource, to detect a surge of CPU.
 *
 * Every second, the targets with a goal for CPU go to each plugin in one `cpu_counters` request
 * (src/docs/guides/plugins.md). A failure costs only speed, because the tick has its own metric,
 * whose errors the controllers report. */
#include "agent/polled_metrics/internal.h"

enum {
	/* A platform that reads once a second may repeat a reading in two requests. A replica whose
	 * reading is older than this counts as calm, or it could stay in a surge forever. */
	READING_AGE_MAX_S = 3,
	/* Overload can fail a health check. A replica that returns within this time still has its
	 * usual load. */
	ABSENCE_MAX_S = 60,
};

struct metered_replica {
	struct cpu_meter meter;
	int64_t listed_ns; /* Monotonic. The time of the last result that had this replica. */
	int64_t advanced_ns; /* Monotonic. The time of the last result that had a new reading. */
	char id[];
};

struct plugin_counters {
	struct polled_target *target;
	char *resource;
	struct plugin_read read;
	struct map replicas; /* By their IDs. */
	bool has_warned; /* The last result was invalid. */
};

void
plugin_counters_poll(struct polled_target *target)
{
	struct polled_metrics *metrics = target->namespace->poll.metrics;
	struct plugin_counters *counters = target->counters;
	struct str key = str_from_c(target->key);
	const struct row_target *row = state_cache_target(agent_state_cache(metrics->state), key);
	struct plugin *plugin;

	if (row->spec.actuator.plugin.len == 0 ||
	    plugins_find(metrics->plugins, row->spec.actuator.plugin, key, row, &plugin, NULL) !=
		OK ||
	    !plugin_offers(plugin, "cpu_counters"))
		return;
	if (counters == NULL) {
		counters = target->counters = mem_zalloc(sizeof(*counters));
		counters->target = target;
		counters->resource = mem_memdup0(row->spec.actuator.resource.p,
		    row->spec.actuator.resource.len);
		counters->read = (struct plugin_read){ plugin, target->key,
			value_string_c(counters->resource), counters };
	}
	if (counters->read.state == PLUGIN_READ_IDLE)
		plugin_read_start(metrics->counters_batcher, &counters->read);
}

static struct metered_replica *
replica_get(struct plugin_counters *counters, struct str id)
{
	struct metered_replica *replica = map_get(&counters->replicas, id);

	if (replica == NULL) {
		replica = mem_zalloc(sizeof(*replica) + id.len);
		memcpy(replica->id, id.p, id.len);
		(void)map_put(&counters->replicas, str_from(replica->id, id.len), replica);
	}
	return replica;
}

/* Frees the replicas that have been absent for too long, or all absent ones above the limit. */
static void
forget_absent(struct plugin_counters *counters, int64_t now_ns)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&counters->replicas, &i)) != NULL;) {
		const struct metered_replica *replica = entry->data;
		int64_t max_s = counters->replicas.n > PLUGIN_REPLICAS_MAX ? 0 : ABSENCE_MAX_S;

		if (now_ns - replica->listed_ns > max_s * NS_PER_S)
			mem_free(map_delete(&counters->replicas, entry->key));
	}
}

static void
add_readings(struct plugin_counters *counters, const struct plugin_cpu_counters *result,
    struct arena *arena)
{
	struct replica_cpu *followed = arena_array(arena, result->n, sizeof(*followed));
	int64_t now_ns = clock_mono_ns();
	size_t n = 0;

	for (size_t i = 0; i < result->n; i++) {
		const struct plugin_reading *r = &result->readings[i];
		struct metered_replica *replica = replica_get(counters, r->id);

		replica->listed_ns = now_ns;
		if (r->time_s != replica->meter.last.time_s)
			replica->advanced_ns = now_ns;
		cpu_meter_add(&replica->meter,
		    &(struct cpu_counters){ r->time_s, r->used_s, r->received_bytes }, r->limit);
		if (!cpu_meter_is_followed(&replica->meter) ||
		    now_ns - replica->advanced_ns > READING_AGE_MAX_S * NS_PER_S)
			continue;
		followed[n] = cpu_meter_read(&replica->meter);
		followed[n++].request = r->limit;
	}
	forget_absent(counters, now_ns);
	polled_target_set_cpu(counters->target, followed, n, result->ready);
}

void
plugin_counters_on_result(void *owner, const struct plugin_response *result)
{
	struct plugin_counters *counters = owner;
	struct plugin_cpu_counters parsed;
	struct diag diag = { 0 };
	struct arena *arena;
	enum err e;

	if (result->e != OK)
		return;
	arena = arena_new();
	e = plugin_parse_cpu_counters(arena, result->body, &parsed, &diag);
	if (e == OK)
		add_readings(counters, &parsed, arena);
	else if (!counters->has_warned)
		log_warn("cannot use the plugin's cpu_counters: target=%s error=%s",
		    counters->target->key, diag.text);
	counters->has_warned = e != OK;
	arena_free(arena);
}

void
plugin_counters_free(struct plugin_counters *counters)
{
	if (counters == NULL)
		return;
	plugin_read_cancel(counters->target->namespace->poll.metrics->counters_batcher,
	    &counters->read);
	forget_absent(counters, INT64_MAX);
	map_fini(&counters->replicas);
	mem_free(counters->resource);
	mem_free(counters);
}
