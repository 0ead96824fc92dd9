/* Runs this agent's breakers (decision/breaker/trip.h), and feeds their fast trip with
 * outcomes as they arrive. local_breaker.c has the other trigger, the error rate.
 *
 * The fast trip applies while the controllers' state is closed, expired, or a confirmed
 * outage. In any other state they are measuring the error rate, which local
 * rejections would distort. A circuit with `each: instance` never trips, because one
 * instance that fails fast can cause a run of failures. */
#include <stdio.h>

#include "agent/breaker/internal.h"
#include "base/scoped_name.h"

enum {
	TIMING_SLACK_MS = 100, /* A caller may start timing before its check. */
	SUPERSEDED_S = 3, /* How long a trip is still reported after the circuit opens. */
};

static void
local_free(struct local_breaker *local)
{
	trip_fini(&local->trip);
	arena_free(local->arena);
	mem_free(local->origin_reason);
	mem_free(local->key);
	mem_free(local);
}

static struct trip_schedule
get_schedule(const struct breakers *breakers, const struct row_circuit *row)
{
	return trip_schedule_read(row->state, row->since, row->open_until, &row->permits,
	    str_from_c(breakers->runtime->config->id));
}

/* Logs and publishes a change of state. Probes are logged only at the debug level, so that
 * an outage takes two lines. */
static void
on_transition(struct breakers *breakers, struct local_breaker *local, enum row_state from,
    const char *reason)
{
	enum row_state to = local->trip.breaker.state;

	if (to == from)
		return;
	local->query_id = 0;
	if (from == ROW_CLOSED) {
		local->opens++;
		IGNORE_RESULT(snprintf(local->reason, sizeof(local->reason), "%s", reason));
		metric_add(breakers->runtime->metrics, METRIC_LOCAL_OPENS, local->key, NULL, 1);
		log_warn("local breaker opened: circuit=%s reason=closed -> open: %s", local->key,
		    reason);
	} else if (to == ROW_CLOSED && !local->enabled) {
		log_info("local breaker superseded: circuit=%s reason=%s", local->key, reason);
	} else if (to == ROW_CLOSED) {
		log_info("local breaker closed: circuit=%s reason=%s -> closed: %s", local->key,
		    row_enum_name(ROW_ENUM_state, (int)from), reason);
	} else {
		log_debug("local breaker is probing: circuit=%s state=%s failed_probes=%u",
		    local->key, row_enum_name(ROW_ENUM_state, (int)to), local->trip.failed_probes);
	}
	breakers->trips_changed = true;
	net_timer_start(breakers->trip_timer, 0, 0);
}

static bool
is_enabled(const struct breakers *breakers, const struct local_breaker *local,
    const struct row_circuit *row, int64_t now_ns)
{
	if (local->trip.by_rate)
		return local_breaker_decides(breakers, row, now_ns);
	if (mode_effective(breakers, row, now_ns) != BREAKER_AUTO ||
	    (connectivity_is_disconnected(breakers->connectivity) &&
		strcmp(breakers->runtime->config->on_disconnect, "closed") == 0))
		return false;
	if (row->state != ROW_CLOSED && !mode_is_expired(breakers, row, now_ns))
		return get_schedule(breakers, row).since_ns != 0;
	return local->settings.trip_failures != 0 && row->spec.each.len == 0;
}

void
local_advance(struct breakers *breakers, struct local_breaker *local, const struct row_circuit *row,
    int64_t now_ns)
{
	struct trip_schedule schedule = { 0 };
	enum row_state from = local->trip.breaker.state;
	bool by_rate = local->trip.by_rate;

	local->enabled = is_enabled(breakers, local, row, now_ns);
	if (local->enabled || from != ROW_CLOSED)
		local->superseded_run = local->enabled ? 0 : local->trip.run;
	if (local->enabled && !mode_is_expired(breakers, row, now_ns))
		schedule = get_schedule(breakers, row);
	if (!local->enabled || (row->state == ROW_CLOSED && local->trip.schedule.since_ns != 0))
		trip_close(&local->trip, now_ns);
	trip_advance(&local->trip, &local->settings, &schedule, now_ns);
	on_transition(breakers, local, from,
	    from == ROW_CLOSED		  ? "the controllers confirmed an outage" :
		by_rate && local->enabled ? "the probes succeeded" :
					    "the state from the controllers applies");
}

/* Discards the input that last opened the breaker. */
static void
reset_input(struct local_breaker *local)
{
	if (local->arena == NULL)
		local->arena = arena_new();
	arena_reset(local->arena);
	local->frozen = VALUE_UNDEF;
}

void
local_open_by_rate(struct breakers *breakers, struct local_breaker *local, struct value input,
    const char *reason, int64_t now_ns)
{
	reset_input(local);
	local->frozen = value_copy(local->arena, input);
	trip_open_by_rate(&local->trip, &local->settings, now_ns);
	on_transition(breakers, local, ROW_CLOSED, reason);
}

static void
read_settings(const struct breakers *breakers, struct local_breaker *local,
    const struct row_circuit *row)
{
	const struct compiled_bundle *bundle = bundle_cache_current(breakers->bundles);

	policy_breaker_settings(bundle == NULL ? NULL : bundle->policy, str_from_c(local->key),
	    row->spec.raw, &local->settings);
}

struct local_breaker *
local_ensure(struct breakers *breakers, struct str key, int64_t now_ns)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);
	const struct row_circuit *row;

	if (local != NULL || str_find(key, STR("@"), 0) >= 0)
		return local;
	row = state_cache_circuit(breakers->cache, key);
	local = mem_zalloc(sizeof(*local));
	local->key = mem_memdup0(key.p, key.len);
	local->frozen = VALUE_UNDEF;
	local->trip.key = str_from(local->key, key.len);
	/* A generation lasts longer than a millisecond, so none is reused after a restart. */
	local->trip.breaker.generation = LOCAL_GENERATION + (uint64_t)(now_ns / NS_PER_MS);
	IGNORE_RESULT(map_put(&breakers->local_breakers, local->trip.key, local));
	read_settings(breakers, local, row);
	local_advance(breakers, local, row, now_ns);
	return local;
}

int64_t
local_slow_ms(struct breakers *breakers, struct str key)
{
	return local_ensure(breakers, scoped_name_without_instance(key), clock_wall_ns())
	    ->settings.slow_ms;
}

/* Evaluates the policy over the run of failures. A bundle that is not loaded yet might
 * forbid opening, so the built-in policy does not stand in for it. */
static bool
policy_agrees(struct breakers *breakers, struct local_breaker *local, int64_t now_ns)
{
	const struct compiled_bundle *bundle = bundle_cache_current(breakers->bundles);
	const char *zone = agent_zone(breakers->runtime->config);
	struct pipeline_local query = { .key = str_from_c(local->key),
		.errors = local->trip.run,
		.breaker = { .since_ns = local->trip.breaker.since_ns, .opens = local->opens } };
	const struct row_circuit *row = state_cache_circuit(breakers->cache, query.key);

	if ((bundle == NULL && bundle_cache_is_expected(breakers->bundles)) ||
	    (now_ns >= local->refused_ns &&
		now_ns - local->refused_ns < TRIP_POLICY_PAUSE_MS * NS_PER_MS))
		return false;
	reset_input(local);
	query.spec = row->spec.raw;
	if (zone != NULL && row->spec.scope == ROW_ZONE)
		query.zone = str_from_c(zone);
	if (!pipeline_local_allows_trip(bundle == NULL ? NULL : bundle->policy, &query,
		&local->settings, now_ns, local->arena)) {
		local->refused_ns = now_ns;
		return false;
	}
	local->frozen = value_copy(local->arena, query.input);
	return true;
}

/* Applies and clears `counts`. */
static void
local_commit(struct breakers *breakers, struct local_breaker *local, struct call_counts *counts,
    int64_t now_ns)
{
	uint64_t failed = MIN(counts->failed, counts->ended), ok = counts->ended - failed;
	unsigned failed_probes = local->trip.failed_probes;
	enum row_state from = local->trip.breaker.state;
	char reason[LOCAL_REASON_MAX] = "";

	*counts = (struct call_counts){ 0 };
	if (trip_record(&local->trip, &local->settings, ok, failed, now_ns) && local->enabled &&
	    policy_agrees(breakers, local, now_ns)) {
		trip_open(&local->trip, &local->settings, now_ns);
		IGNORE_RESULT(snprintf(reason, sizeof(reason), "consecutive failures %llu >= %llu",
		    (unsigned long long)local->trip.run,
		    (unsigned long long)trip_threshold(&local->trip, &local->settings)));
	} else if (from != ROW_CLOSED && ok != 0) {
		IGNORE_RESULT(snprintf(reason, sizeof(reason),
		    "successful calls %llu >= 1 (after %u failed probes)", (unsigned long long)ok,
		    failed_probes));
	}
	on_transition(breakers, local, from, reason);
}

/* Failures that have waited for a stalled agent may belong to an outage that is over. */
static bool
is_backlog(const struct breakers *breakers)
{
	return buckets_are_outdated(breakers->buckets, clock_wall_ns() / NS_PER_S);
}

void
local_trip_add_outcome(struct breakers *breakers, struct str key, const struct outcome *outcome,
    int64_t now_ns)
{
	struct local_breaker *local;

	if (outcome->rejected || outcome->health || outcome->neutral || outcome->count == 0 ||
	    (outcome->error && (outcome->stale || is_backlog(breakers))))
		return;
	local = local_ensure(breakers, key, now_ns);
	if (local == NULL)
		return;
	/* A dependency that asks for less load is not dead, and needs a limit instead. A probe
	 * has used up the only permit, however, so it must fail for another one to follow. */
	if (local->trip.breaker.state != ROW_HALF_OPEN &&
	    (outcome->overload ||
		(local->settings.strategy == ROW_ADAPTIVE &&
		    concurrency_explains(breakers, key, outcome))))
		return;
	/* A call that began before the probe or the recovery is no evidence against it. */
	if (outcome->error && local->trip.breaker.since_ns != 0 &&
	    outcome->generation < LOCAL_GENERATION &&
	    (outcome->duration_ms - TIMING_SLACK_MS) * NS_PER_MS >
		(double)(now_ns - local->trip.breaker.since_ns))
		return;
	if (local->batch.ended == 0)
		vec_push(&breakers->uncommitted_trips, local);
	local->batch.ended += outcome->count;
	local->batch.failed += outcome->error ? outcome->count : 0;
}

void
local_trip_commit(struct breakers *breakers, int64_t now_ns)
{
	for (size_t i = 0; i < breakers->uncommitted_trips.n; i++) {
		struct local_breaker *local = breakers->uncommitted_trips.items[i];

		local_commit(breakers, local, &local->batch, now_ns);
	}
	breakers->uncommitted_trips.n = 0;
}

void
local_trip_add_counts(struct breakers *breakers, struct str key, uint64_t ended, uint64_t failed,
    int64_t now_ns)
{
	struct local_breaker *local = local_ensure(breakers, key, now_ns);

	if (local == NULL || is_backlog(breakers))
		return;
	local->collected.ended += MIN(ended, METRIC_COUNT_MAX);
	local->collected.failed += MIN(failed, METRIC_COUNT_MAX);
}

void
local_trip_refresh(struct breakers *breakers, int64_t now_ns)
{
	int64_t next_ns = INT64_MAX;
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	while (state_cache_next_circuit(breakers->cache, &i, &key, &row)) {
		struct local_breaker *local = get_schedule(breakers, row).since_ns != 0 ?
		    local_ensure(breakers, key, now_ns) :
		    map_get(&breakers->local_breakers, key);

		if (local == NULL)
			continue;
		local_advance(breakers, local, row, now_ns);
		if (local->trip.breaker.state == ROW_OPEN)
			next_ns = MIN(next_ns, trip_next_probe_ns(&local->trip));
	}
	if (!breakers->trips_changed && next_ns != INT64_MAX)
		net_timer_start(breakers->trip_timer,
		    (uint64_t)((next_ns - now_ns) / NS_PER_MS + 1), 0);
}

/* Returns the run of failures that the controllers should know of, or 0. */
static uint64_t
reported_run(const struct breakers *breakers, const struct local_breaker *local,
    const struct row_circuit *row, int64_t now_ns)
{
	/* The circuit may open on its error rate before the trip has been reported. */
	if (row->state == ROW_OPEN && !local->enabled &&
	    now_ns - local->trip.breaker.since_ns < SUPERSEDED_S * NS_PER_S)
		return local->superseded_run;
	/* Without calls to use as probes, the run becomes outdated. */
	if (local->trip.breaker.state == ROW_CLOSED || row->state != ROW_CLOSED ||
	    now_ns > local_breaker_get(breakers, local->trip.key).until_ns)
		return 0;
	return local->trip.run;
}

void
local_trip_flush(struct breakers *breakers, int64_t now_ns, int64_t report_s)
{
	struct map_entry *e;
	size_t i = 0;

	local_trip_commit(breakers, now_ns);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct row_circuit *row = state_cache_circuit(breakers->cache, e->key);
		struct local_breaker *local = e->data;
		uint64_t run;

		if (!row->known) {
			IGNORE_RESULT(map_delete(&breakers->local_breakers, e->key));
			local_free(local);
			continue;
		}
		read_settings(breakers, local, row);
		local_commit(breakers, local, &local->collected, now_ns);
		run = MIN(reported_run(breakers, local, row, now_ns), (uint64_t)OUTCOME_COUNT_MAX);
		if (run != 0)
			buckets_add_probes(breakers->buckets, e->key, TRIP_GENERATION, 0, run,
			    report_s);
	}
	local_trip_refresh(breakers, now_ns);
}

bool
local_trip_announce(struct breakers *breakers, struct str key, struct metric_bucket *ret)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	return local != NULL && trip_announce(&local->trip, key, clock_wall_ns(), ret);
}

bool
local_trip_has_schedule(const struct breakers *breakers, struct str key)
{
	const struct local_breaker *local = map_get(&breakers->local_breakers, key);

	return local != NULL && local->trip.schedule.since_ns != 0;
}

struct local_breaker_state
local_breaker_get(const struct breakers *breakers, struct str key)
{
	struct str circuit = scoped_name_without_instance(key);
	const struct local_breaker *local = map_get(&breakers->local_breakers, circuit);
	const struct breaker *b = local == NULL ? NULL : &local->trip.breaker;
	int64_t probe_ns, until_ns;

	if (b == NULL || b->state == ROW_CLOSED || (circuit.len != key.len && !local->trip.by_rate))
		return (struct local_breaker_state){ .state = ROW_CLOSED };
	probe_ns = local->settings.probe_ms * NS_PER_MS;
	until_ns = b->state == ROW_OPEN ? trip_next_probe_ns(&local->trip) :
	    local->trip.by_rate		? clock_wall_ns() + probe_ns :
					  b->open_until_ns;
	/* Another agent's probe may end the outage before this agent's turn. */
	if (local->trip.schedule.since_ns != 0)
		until_ns = MIN(until_ns, clock_wall_ns() + local->settings.open_ms * NS_PER_MS);
	return (struct local_breaker_state){ .state = b->state,
		.until_ns = until_ns,
		.generation = b->generation,
		.probe_ns = probe_ns,
		.permits = trip_permits(&local->trip, &local->settings),
		.by_policy = local->trip.by_rate && local->origin == ORIGIN_POLICY,
		.since_ns = b->since_ns,
		.opens = local->opens,
		.frozen = value_defined(local->frozen) ?
		    local->frozen :
		    state_cache_circuit(breakers->cache, key)->frozen };
}

static void
on_timer(void *data)
{
	struct breakers *breakers = data;
	bool changed = breakers->trips_changed;

	breakers->trips_changed = false;
	local_trip_refresh(breakers, clock_wall_ns());
	if (changed && breakers->on_trip != NULL)
		breakers->on_trip(breakers->on_trip_data);
}

void
local_trip_watch(struct breakers *breakers, net_fn *fn, void *data)
{
	breakers->on_trip = fn;
	breakers->on_trip_data = data;
}

void
local_trip_init(struct breakers *breakers)
{
	breakers->trip_timer = net_timer_new(breakers->runtime->loop, on_timer, breakers);
}

void
local_trip_fini(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->local_breakers, &i)) != NULL)
		local_free(e->data);
	map_fini(&breakers->local_breakers);
	vec_fini(&breakers->uncommitted_trips);
	net_timer_free(breakers->trip_timer);
}
