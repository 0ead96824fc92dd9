/* Reports the first request for a target at zero replicas at once, instead of
 * with the next completed bucket. The leader then starts a replica. Processes that trip or
 * recover are reported likewise, so that the leader can open or close the circuit. */
#include "agent/sync/internal.h"

enum {
	WAKE_GAP_MS = 250, /* Minimum time between reports, which are rate-limited. */
	WAKE_REPEAT_MS = 1000, /* A target that is still at zero is reported again. */
};

struct sleeper { /* The targets at zero that share a metric key. */
	VEC(struct str) keys;
	int64_t reported_ns; /* Monotonic; 0 if never. */
};

struct waker {
	struct arena *arena; /* Owns the sleepers and their keys. */
	struct map sleepers; /* Metric key to struct sleeper. */
	struct arena *pending_arena;
	VEC(struct value) pending; /* Target keys for the next report. */
	struct net_timer *timer;
	int64_t sent_ns; /* Monotonic. */
};

static struct str
copy_key(struct arena *arena, struct str key)
{
	return str_from(arena_strndup(arena, key.p, key.len), key.len);
}

static void
on_timer(void *data)
{
	struct agent_sync *sync = data;
	struct waker *waker = sync->waker;

	waker->sent_ns = clock_mono_ns();
	reporter_send_wake(sync, value_array(waker->pending.items, waker->pending.n),
	    local_trip_take_news(sync->breakers, waker->pending_arena, WIRE_WAKE_MAX));
	memset(&waker->pending, 0, sizeof(waker->pending));
	arena_reset(waker->pending_arena);
}

static void
schedule_report(void *data)
{
	struct waker *waker = data;

	net_timer_start(waker->timer,
	    (uint64_t)MAX(WAKE_GAP_MS - (clock_mono_ns() - waker->sent_ns) / NS_PER_MS, 0), 0);
}

static void
on_request(void *data, struct str metric_key)
{
	struct waker *waker = data;
	struct sleeper *sleeper = map_get(&waker->sleepers, metric_key);
	int64_t now_ns;

	if (sleeper == NULL)
		return;
	now_ns = clock_mono_ns();
	if (sleeper->reported_ns != 0 && now_ns - sleeper->reported_ns < WAKE_REPEAT_MS * NS_PER_MS)
		return;
	sleeper->reported_ns = now_ns;
	schedule_report(waker);
	for (size_t i = 0; i < sleeper->keys.n && waker->pending.n < WIRE_WAKE_MAX; i++)
		avec_push(waker->pending_arena, &waker->pending,
		    value_string(copy_key(waker->pending_arena, sleeper->keys.items[i])));
}

void
waker_refresh(struct agent_sync *sync)
{
	struct waker *waker = sync->waker;
	const struct row_target *row;
	struct str key;

	map_fini(&waker->sleepers);
	waker->sleepers = (struct map){ 0 };
	arena_reset(waker->arena);
	for (size_t i = 0; state_cache_next_target(sync->cache, &i, &key, &row);) {
		struct sleeper *sleeper;
		struct str metric_key;

		if (!pipeline_can_wake(row))
			continue;
		key = copy_key(waker->arena, key);
		metric_key = tick_metric_key(waker->arena, key, row->spec.service);
		sleeper = map_get(&waker->sleepers, metric_key);
		if (sleeper == NULL) {
			sleeper = arena_zalloc(waker->arena, sizeof(*sleeper));
			(void)map_put(&waker->sleepers, metric_key, sleeper);
		}
		avec_push(waker->arena, &sleeper->keys, key);
	}
	buckets_watch_requests(sync->buckets, waker->sleepers.n == 0 ? NULL : on_request, waker);
}

void
waker_open(struct agent_sync *sync)
{
	sync->waker = mem_zalloc(sizeof(*sync->waker));
	sync->waker->arena = arena_new();
	sync->waker->pending_arena = arena_new();
	sync->waker->timer = net_timer_new(sync->runtime->loop, on_timer, sync);
	local_trip_watch_news(sync->breakers, schedule_report, sync->waker);
	waker_refresh(sync);
}

void
waker_close(struct agent_sync *sync)
{
	struct waker *waker = sync->waker;

	buckets_watch_requests(sync->buckets, NULL, NULL);
	local_trip_watch_news(sync->breakers, NULL, NULL);
	net_timer_free(waker->timer);
	map_fini(&waker->sleepers);
	arena_free(waker->arena);
	arena_free(waker->pending_arena);
	mem_free(waker);
}
