/* Owns the metric window store and its mutex, and does the per-second
 * housekeeping: expiry, metrics and persistence. */
#include "controller/windows/windows.h"

#include <pthread.h>
#include <time.h>

#include "controller/windows/block_store.h"

enum { EXPIRE_INTERVAL_S = 10 };

struct windows {
	const struct runtime *rt;
	struct block_store *blocks; /* NULL if persistence is disabled */
	struct window_counters counts; /* as of the last poll */
	windows_wake_fn *on_wake; /* may be NULL */
	void *on_wake_arg;

	pthread_mutex_t request_mutex; /* held by one request at a time; protects the next two */
	int64_t request_begin_ns; /* the thread's CPU time when it took the mutex below */
	int64_t next_request_ns; /* monotonic */

	pthread_mutex_t mutex; /* protects the fields below */
	struct window_store *store;
	struct map observed; /* target key -> struct observed_replicas */
	struct forecasters forecasters;
	struct call_graph *graph;
};

struct windows *
windows_new(const struct runtime *rt, struct replica *replica)
{
	struct windows *windows = mem_zalloc(sizeof(*windows));

	windows->rt = rt;
	MUST(pthread_mutex_init(&windows->mutex, NULL) == 0);
	MUST(pthread_mutex_init(&windows->request_mutex, NULL) == 0);
	windows->store = window_store_new();
	windows->graph = call_graph_build(call_graph_builder_new(), NULL);
	windows->blocks = block_store_open(rt, replica, windows, &windows->counts);
	return windows;
}

void
windows_free(struct windows *windows)
{
	observed_replicas_expire(&windows->observed, INT64_MAX);
	map_fini(&windows->observed);
	forecasters_sweep(&windows->forecasters, 0);
	call_graph_free(windows->graph);
	mem_free(windows->blocks);
	window_store_free(windows->store);
	MUST(pthread_mutex_destroy(&windows->mutex) == 0);
	MUST(pthread_mutex_destroy(&windows->request_mutex) == 0);
	mem_free(windows);
}

void
windows_flush(struct windows *windows)
{
	block_store_flush(windows->blocks);
}

void
windows_lock(struct windows *windows)
{
	pthread_mutex_lock(&windows->mutex);
}

bool
windows_trylock(struct windows *windows)
{
	return pthread_mutex_trylock(&windows->mutex) == 0;
}

void
windows_unlock(struct windows *windows)
{
	pthread_mutex_unlock(&windows->mutex);
}

void
windows_lock_for_request(struct windows *windows)
{
	pthread_mutex_lock(&windows->request_mutex);
	for (int64_t ns; (ns = windows->next_request_ns - clock_mono_ns()) > 0;)
		nanosleep(&(struct timespec){ ns / NS_PER_S, ns % NS_PER_S }, NULL);
	windows_lock(windows);
	windows->request_begin_ns = clock_thread_ns();
}

void
windows_unlock_for_request(struct windows *windows)
{
	const int64_t held_ns = clock_thread_ns() - windows->request_begin_ns;

	windows_unlock(windows);
	windows->next_request_ns = clock_mono_ns() + held_ns;
	pthread_mutex_unlock(&windows->request_mutex);
}

struct window_store *
windows_store(const struct windows *windows)
{
	return windows->store;
}

void
windows_update_observed(struct windows *windows, struct str agent, struct value list,
    int64_t wall_ns, observed_is_actuator_fn *is_actuator, void *arg)
{
	observed_replicas_update(&windows->observed, agent, list, wall_ns, is_actuator, arg);
}

void
windows_set_scale_runs(struct windows *windows, struct value hooks, int64_t wall_ns)
{
	observed_replicas_set_runs(&windows->observed, hooks, wall_ns);
}

void
windows_set_samples(struct windows *windows, struct str agent, struct value samples,
    int64_t wall_ns)
{
	observed_replicas_set_samples(&windows->observed, agent, samples, wall_ns);
}

void
windows_set_cpu_loads(struct windows *windows, struct str agent, struct value loads,
    int64_t wall_ns)
{
	for (uint32_t i = 0; loads.tag == VALUE_OBJECT && i < loads.len; i++)
		if (observed_replicas_set_cpu_load(&windows->observed, agent, loads.pairs[i],
			wall_ns))
			window_store_raise_event(windows->store, value_str(loads.pairs[i].key));
}

struct pipeline_observed
windows_get_observed(const struct windows *windows, struct str key)
{
	struct pipeline_observed observed = observed_replicas_get(&windows->observed, key);

	observed.forecaster = forecasters_get(&windows->forecasters, key);
	observed.graph = call_graph_input(windows->graph, key, false);
	return observed;
}

struct call_graph *
windows_call_graph(const struct windows *windows)
{
	return windows->graph;
}

void
windows_set_call_graph(struct windows *windows, struct call_graph *graph)
{
	call_graph_free(windows->graph);
	windows->graph = graph;
}

struct forecasters *
windows_forecasters(struct windows *windows)
{
	return &windows->forecasters;
}

void
windows_on_wake(struct windows *windows, windows_wake_fn *fn, void *arg)
{
	windows->on_wake = fn;
	windows->on_wake_arg = arg;
}

void
windows_wake(const struct windows *windows, struct str key)
{
	if (windows->on_wake != NULL)
		windows->on_wake(windows->on_wake_arg, key);
}

const struct block_store *
windows_blocks(const struct windows *windows)
{
	return windows->blocks;
}

/* Exports the growth of the bucket counts. The field names are the label values. */
static void
count_buckets(struct windows *windows, const struct window_counters *counts)
{
	const struct {
		const char *result;
		uint64_t now, before;
	} rows[] = {
#define ROW(name) { #name, counts->name, windows->counts.name }
		ROW(accepted),
		ROW(duplicate),
		ROW(late),
		ROW(ahead),
		ROW(unauthorized),
		ROW(full),
#undef ROW
	};
	size_t i;

	for (i = 0; i < ARRAY_LEN(rows); i++)
		if (rows[i].now != rows[i].before)
			metric_add(windows->rt->metrics, METRIC_BUCKETS, rows[i].result, NULL,
			    (double)(rows[i].now - rows[i].before));
	windows->counts = *counts;
}

void
windows_poll(struct windows *windows)
{
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct window_counters counts;

	if (!windows_trylock(windows))
		return; /* the next poll retries */
	window_store_tick(windows->store, now_s);
	if (now_s % EXPIRE_INTERVAL_S == 0) {
		window_store_expire(windows->store, now_s);
		observed_replicas_expire(&windows->observed, now_s * NS_PER_S);
	}
	counts = window_store_counters(windows->store, now_s);
	windows_unlock(windows);
	count_buckets(windows, &counts);
	metric_set(windows->rt->metrics, METRIC_AGENTS, NULL, NULL, (double)counts.agents);
	metric_set(windows->rt->metrics, METRIC_UNKNOWN_KEYS, NULL, NULL, (double)counts.unknown);
	metric_set(windows->rt->metrics, METRIC_WINDOW_COVERAGE, NULL, NULL, counts.known_s);
	block_store_poll(windows->blocks, now_s);
}

struct value
windows_status(const struct windows *windows, struct arena *arena)
{
	const struct window_counters *counts = &windows->counts;

	return OBJECT(arena, { "agents", wire_u64(arena, counts->agents) },
	    { "keys", wire_u64(arena, counts->keys) },
	    { "window_coverage_s", wire_u64(arena, counts->known_s) });
}
