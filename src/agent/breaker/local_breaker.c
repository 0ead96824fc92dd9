/* Local circuit breaker, which opens a circuit for this agent alone, based on
 * this agent's own traffic. It always decides circuits with `scope: agent`.
 * With `on-disconnect: local` it decides the others while the agent is
 * disconnected.
 *
 *   CLOSED --calls fail--> OPEN --open time ends--> HALF_OPEN
 *     ^                     ^                        |    |
 *     |                     +------ probes fail -----+    |
 *     +------------------ probes succeed -----------------+
 *
 * While the breaker is closed, the policy evaluates the same input document as
 * on a controller, built from local metric windows. It needs `local_volume`
 * calls, and below `min_volume` calls `local_failures` percent of them must
 * also be bad. If the policy is missing or fails, `local_volume` and
 * `local_failures` alone decide. An undefined result changes nothing.
 *
 * The open time grows by exponential backoff with per-key jitter. A half-open
 * breaker admits `local_permits` probes in total, under its own generation.
 * admission.c hands them out and recovers unreported ones, so the breaker
 * cannot get stuck. The settings come from the cached bundle and the circuit's
 * spec, as on a controller.
 *
 * An override, or an unexpired open or half-open state from the controllers,
 * takes precedence. When a controller is back, its state applies and only the
 * metric window is kept. */
#include "agent/breaker/internal.h"

#include <stdio.h>

enum {
	RATE_TEXT_MAX = 128,
	LOCAL_LEVEL_MAX = 16, /* Doublings of the open time. */
	LOCAL_REPORTED_MAX = 32, /* Circuits per report. */
	LOCAL_IDLE_S = 600, /* A closed breaker without calls is evicted after this time. */
};

enum verdict_origin { ORIGIN_NONE, ORIGIN_POLICY, ORIGIN_THRESHOLDS, ORIGIN_TRIP };

struct local_breaker { /* The breaker of one circuit. */
	char *key;
	int64_t used_s; /* The last second with calls. */
	bool agent_scope; /* The circuit has `scope: agent`. */
	bool active; /* This agent decided the circuit at the last tick. */
	enum row_state state;
	int64_t until_ns; /* End of the open time, or the probe deadline. */
	int64_t since_ns; /* Only calls after this time count; 0 counts all. */
	int64_t outage_ns; /* When the breaker last left the closed state. */
	int64_t changed_ns; /* Time of the last transition. */
	struct arena *arena; /* Backs `frozen`; NULL before the first opening. */
	struct value frozen;
	int64_t decayed_ns; /* When the breaker last closed or lowered its backoff level. */
	unsigned level;
	uint64_t opens;
	uint64_t generation; /* Generation of the current probes. */
	uint64_t probes_ok, probes_failed;
	struct breaker_settings settings; /* As of the last tick. */
	uint64_t query_id; /* ID of the query whose verdict applies, or 0. */
	enum verdict_origin origin; /* Origin of the last verdict; `reason` explains it. */
	char *reason;
};

static void
local_free(struct local_breaker *local)
{
	mem_free(local->key);
	mem_free(local->reason);
	arena_free(local->arena);
	mem_free(local);
}

/* -- Metric windows --------------------------------------------------------- */

static bool
has_agent_scope(const struct row_circuit *row)
{
	return row->spec.scope == ROW_AGENT;
}

static bool
falls_back_to_local(const struct breakers *breakers)
{
	return strcmp(breakers->runtime->config->on_disconnect, "local") == 0;
}

/* Returns true if the key is a circuit that this agent may have to decide. */
static bool
is_tracked(const struct breakers *breakers, struct str key)
{
	return str_find(key, STR("/circuit/"), 0) >= 0 &&
	    (falls_back_to_local(breakers) ||
		has_agent_scope(state_cache_circuit(breakers->cache, key)));
}

static struct local_breaker *
get_local(struct breakers *breakers, struct str key)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	if (local != NULL || breakers->local_breakers.n >= BUCKETS_KEYS_MAX)
		return local;
	local = mem_zalloc(sizeof(*local));
	local->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&breakers->local_breakers,
	    str_from(local->key, key.len), local));
	return local;
}

/* Returns the buckets of those circuits. An empty bucket is kept only if the
 * circuit has had calls. */
static struct value
filter_buckets(struct breakers *breakers, struct arena *arena,
    struct value buckets)
{
	struct value *list = arena_array(arena, buckets.len, sizeof(*list));
	uint32_t n = 0;

	for (uint32_t i = 0; i < buckets.len; i++) {
		struct wire_bucket bucket;
		struct local_breaker *local;

		wire_bucket_read(buckets.items[i], &bucket);
		if (!is_tracked(breakers, bucket.key))
			continue;
		local = bucket.requests != 0 ? get_local(breakers, bucket.key) :
		    map_get(&breakers->local_breakers, bucket.key);
		if (local == NULL)
			continue;
		if (bucket.requests != 0)
			local->used_s = bucket.start;
		list[n++] = buckets.items[i];
	}
	return value_array(list, n);
}

void
local_breaker_add_buckets(struct breakers *breakers, struct value buckets,
    int64_t now_ns)
{
	struct arena *arena = arena_new();
	struct value fields = wire_object(arena, (struct wire_field[]){
	    { "agent", value_string_c(breakers->runtime->config->id) },
	    { "region", value_string_c(breakers->runtime->config->region) },
	    { "epoch", wire_u64(arena, breakers->runtime->epoch) },
	    { "seq", wire_u64(arena, breakers->local_report_seq++) },
	    { "buckets", filter_buckets(breakers, arena, buckets) },
	    { NULL, VALUE_UNDEF } });
	struct metric_report report;
	struct diag diag = { 0 };

	if (metric_report_parse(arena, fields, &report, &diag) != OK)
		log_error("cannot parse the agent's own buckets: error=%s",
		    diag.text);
	else if (report.n_buckets != 0)
		IGNORE_RESULT(window_store_add(breakers->local_windows, &report,
		    now_ns / NS_PER_S));
	arena_free(arena);
}

/* -- State transitions ------------------------------------------------------ */

static const char *
describe_rate(char text[RATE_TEXT_MAX], const char *name, uint64_t failed, uint64_t total,
    int64_t threshold)
{
	double percent = 100 * (double)failed / (double)MAX(total, 1), limit = (double)threshold;

	IGNORE_RESULT(snprintf(text, RATE_TEXT_MAX, "%s rate %.3g%% %s %.3g%% (%llu calls)", name,
	    percent, percent > limit ? ">" : percent < limit ? "<" : "=", limit,
	    (unsigned long long)total));
	return text;
}

static void
enter_open(struct breakers *breakers, struct local_breaker *local, int64_t now_ns,
    const char *reason)
{
	bool first = local->state == ROW_CLOSED;

	if (first)
		local->outage_ns = now_ns;
	local->state = ROW_OPEN;
	local->changed_ns = now_ns;
	local->opens++;
	local->until_ns = now_ns + breaker_open_ns(&local->settings,
	    str_from_c(local->key), local->opens, local->level);
	local->level = MIN(local->level + 1, (unsigned)LOCAL_LEVEL_MAX);
	metric_add(breakers->runtime->metrics, METRIC_LOCAL_OPENS, local->key,
	    NULL, 1);
	local->query_id = 0;
	log_line(first ? LOG_WARN : LOG_DEBUG,
	    "local breaker opened: circuit=%s duration=%lldms reason=%s -> open: %s",
	    local->key, (long long)((local->until_ns - now_ns) / NS_PER_MS),
	    first ? "closed" : "half_open", reason);
}

static void
enter_half_open(struct local_breaker *local, int64_t now_ns)
{
	local->state = ROW_HALF_OPEN;
	local->changed_ns = now_ns;
	local->generation = MAX(local->generation + 1,
	    LOCAL_GENERATION + (uint64_t)(now_ns / NS_PER_MS));
	local->probes_ok = local->probes_failed = 0;
	local->until_ns = now_ns + local->settings.probe_ms * NS_PER_MS;
	log_debug("local breaker is half-open: circuit=%s", local->key);
}

static void
enter_closed(struct local_breaker *local, int64_t now_ns, const char *reason)
{
	local->state = ROW_CLOSED;
	local->until_ns = 0;
	local->since_ns = now_ns;
	local->decayed_ns = now_ns;
	log_info("local breaker closed: circuit=%s reason=half_open -> closed: %s; "
	    "the outage lasted %lld s", local->key, reason,
	    (long long)(MAX(now_ns - local->outage_ns, 0) / NS_PER_S));
}

static uint64_t
local_permits(const struct local_breaker *local)
{
	return (uint64_t)local->settings.local_permits;
}

/* Opens or closes a half-open breaker once its probes are conclusive. That
 * always happens eventually, because unreported permits are handed out again. */
static void
evaluate_probes(struct breakers *breakers, struct local_breaker *local,
    int64_t now_ns)
{
	const struct breaker_settings *s = &local->settings;
	uint64_t permits = local_permits(local);
	uint64_t total = local->probes_ok + local->probes_failed;
	uint64_t needed = MIN((uint64_t)s->successes, permits);
	char text[RATE_TEXT_MAX];

	describe_rate(text, "probe failure", local->probes_failed, total, s->probe_failures);
	local->until_ns = now_ns + s->probe_ms * NS_PER_MS;
	/* Reopen if the limit is exceeded even if all remaining probes succeed. */
	if (local->probes_failed * 100 >
	    (uint64_t)s->probe_failures * MAX(permits, total))
		enter_open(breakers, local, now_ns, text);
	else if (local->probes_ok >= needed || total >= permits)
		enter_closed(local, now_ns, text);
}

/* -- Evaluation while closed ------------------------------------------------ */

/* Records the origin of a verdict, and logs a change to the fallback thresholds. */
static void
set_origin(struct local_breaker *local, enum verdict_origin origin,
    const char *reason)
{
	if (local->origin == origin && local->reason != NULL &&
	    strcmp(local->reason, reason) == 0)
		return;
	if (origin == ORIGIN_THRESHOLDS)
		log_info("local breaker uses local_failures instead of the "
		    "policy: circuit=%s reason=%s",
		    local->key, reason);
	mem_free(local->reason);
	local->origin = origin;
	local->reason = mem_memdup0(reason, strlen(reason));
}

static bool
exceeds_failure_threshold(const struct local_breaker *local,
    const struct pipeline_local *query)
{
	return query->errors * 100 >=
	    (uint64_t)local->settings.local_failures * query->requests;
}

/* Saves the input that opened the breaker, for per-request policy checks. */
static void
save_input(struct local_breaker *local, const struct pipeline_local *query)
{
	static const char *const names[] = { "metrics", "window", "time" };

	if (local->arena == NULL)
		local->arena = arena_new();
	arena_reset(local->arena);
	local->frozen = value_copy(local->arena,
	    wire_select_fields(local->arena, query->input, names,
		ARRAY_LEN(names)));
}

/* Decides by the fixed thresholds when the policy gives no usable verdict. */
static void
evaluate_thresholds(struct breakers *breakers, struct local_breaker *local,
    const struct pipeline_local *query, const char *reason, int64_t now_ns)
{
	char text[RATE_TEXT_MAX];

	set_origin(local, ORIGIN_THRESHOLDS, reason);
	if (query->requests >= (uint64_t)local->settings.local_volume &&
	    exceeds_failure_threshold(local, query)) {
		save_input(local, query);
		enter_open(breakers, local, now_ns, describe_rate(text, "error", query->errors,
		    query->requests, local->settings.local_failures));
	}
}

/* Applies the policy's verdict. A small sample is weak evidence, so below
 * `min_volume` it must also reach `local_failures`. */
static void
on_verdict(struct breakers *breakers, struct str key, uint64_t query_id,
    const struct pipeline_local *query, int64_t now_ns)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->query_id != query_id)
		return; /* The breaker was evicted or reset after the query started. */
	local->query_id = 0;
	if (query->outcome == POLICY_FAILED) {
		evaluate_thresholds(breakers, local, query, query->text, now_ns);
		return;
	}
	set_origin(local, ORIGIN_POLICY, query->outcome == POLICY_UNDEFINED ?
	    query->text : "");
	if (query->outcome == POLICY_DEFINED && query->open && (query->requests >=
	    (uint64_t)local->settings.min_volume ||
	    exceeds_failure_threshold(local, query))) {
		save_input(local, query);
		enter_open(breakers, local, now_ns, query->cause);
	}
}

static void
evaluate_closed(struct breakers *breakers, struct local_breaker *local,
    const struct row_circuit *row, int64_t now_ns)
{
	const struct breaker_settings *s = &local->settings;
	const char *zone = agent_zone(breakers->runtime->config), *reason;
	struct pipeline_local query = { .breaker = { .since_ns = local->since_ns,
		.opens = local->opens } };

	if (zone != NULL && row->spec.scope == ROW_ZONE)
		query.zone = str_from_c(zone);
	local_policy_prepare(breakers, str_from_c(local->key), row->spec.raw, s,
	    &query);
	if (s->error_percent == 0 && !local_policy_is_available(breakers, &reason)) {
		if (query.requests != 0)
			metric_add(breakers->runtime->metrics,
			    METRIC_LOCAL_VERDICTS, "no_policy", NULL, 1);
		evaluate_thresholds(breakers, local, &query, reason, now_ns);
	} else if (query.requests != 0 &&
	    query.requests >= (uint64_t)MIN(s->local_volume, s->min_volume)) {
		local->query_id = ++breakers->last_query_id;
		local_policy_enqueue(breakers, &query, local->query_id);
	}
}

/* Advances one breaker. `can_query` is false while the previous batch is still
 * running. */
static void
local_step(struct breakers *breakers, struct local_breaker *local,
    const struct row_circuit *row, bool can_query, int64_t now_ns)
{
	/* Keep a backward clock step from prolonging the state. */
	local->until_ns = MIN(local->until_ns, now_ns + MAX(
	    breaker_max_open_ms(&local->settings),
	    local->settings.probe_ms) * NS_PER_MS);
	local->since_ns = MIN(local->since_ns, now_ns);
	switch (local->state) {
	case ROW_OPEN:
		if (now_ns >= local->until_ns)
			enter_half_open(local, now_ns);
		return;
	case ROW_HALF_OPEN:
		evaluate_probes(breakers, local, now_ns);
		return;
	case ROW_CLOSED:
		break;
	}
	if (local->level > 0 &&
	    now_ns - local->decayed_ns > local->settings.decay_s * NS_PER_S) {
		local->level--;
		local->decayed_ns = now_ns;
	}
	/* The failures of an outage must not open the breaker after the recovery. */
	if (local_trip_get(breakers, str_from_c(local->key)).state != ROW_CLOSED)
		local->since_ns = now_ns;
	else if (can_query)
		evaluate_closed(breakers, local, row, now_ns);
}

/* -- Periodic tick ---------------------------------------------------------- */

/* Returns true if the local breakers stand in for unreachable controllers. */
static bool
is_fallback_active(const struct breakers *breakers)
{
	return falls_back_to_local(breakers) &&
	    connectivity_is_disconnected(breakers->connectivity);
}

/* Returns true unless an override, shadow mode or an unexpired state from the
 * controllers takes precedence. */
static bool
is_unconstrained(const struct breakers *breakers, const struct row_circuit *row,
    int64_t now_ns)
{
	return row->mode == ROW_AUTO && !mode_is_shadow(row) &&
	    (row->state == ROW_CLOSED || now_ns > mode_expiry_ns(breakers, row));
}

static void
local_reset(struct local_breaker *local)
{
	local->state = ROW_CLOSED;
	local->until_ns = local->since_ns = 0;
	local->level = 0;
	local->query_id = 0;
}

/* Subscribes to the metric windows that the breakers need, and expires old data. */
static void
watch_windows(struct breakers *breakers, int64_t now_ns)
{
	struct map_entry *e;
	size_t i = 0;

	window_store_tick(breakers->local_windows, now_ns / NS_PER_S);
	window_store_watch_begin(breakers->local_windows);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct local_breaker *local = e->data;
		const struct window_watch watch = { .key = e->key,
			.windows_s = { (unsigned)local->settings.window_s },
			.n_windows = local->settings.window_s != 0 };

		window_store_watch(breakers->local_windows, &watch);
	}
	window_store_watch_end(breakers->local_windows);
	window_store_expire(breakers->local_windows, now_ns / NS_PER_S);
}

static void
local_tick_one(struct breakers *breakers, struct local_breaker *local,
    const struct row_circuit *row, bool can_query, int64_t now_ns)
{
	const struct compiled_bundle *policy =
	    bundle_cache_current(breakers->bundles);

	local->agent_scope = has_agent_scope(row);
	local->active = (local->agent_scope || is_fallback_active(breakers)) &&
	    is_unconstrained(breakers, row, now_ns);
	pipeline_breaker_settings(policy == NULL ? NULL : policy->policy,
	    str_from_c(local->key), row->spec.raw, &local->settings);
	if (local->active)
		local_step(breakers, local, row, can_query, now_ns);
	else
		local_reset(local);
}

void
local_breaker_tick(struct breakers *breakers, int64_t now_ns)
{
	bool can_query = local_policy_begin(breakers, now_ns);
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		struct local_breaker *local = e->data;
		const struct row_circuit *row = state_cache_circuit(breakers->cache,
		    e->key);

		if (!row->known || (local->state == ROW_CLOSED &&
		    local->used_s + LOCAL_IDLE_S < now_ns / NS_PER_S)) {
			IGNORE_RESULT(map_delete(&breakers->local_breakers,
			    e->key));
			local_free(local);
			continue;
		}
		local_tick_one(breakers, local, row, can_query, now_ns);
	}
	if (can_query)
		local_policy_submit(breakers);
	watch_windows(breakers, now_ns);
}

static struct value
status_value(struct arena *arena, const struct local_breaker *local)
{
	static const char *const names[] = { "nothing", "policy",
		"thresholds", "trip_failures" };

	return wire_object(arena, (struct wire_field[]){
	    { "state", row_enum_value(ROW_ENUM_state, (int)local->state) },
	    { "decided_by", value_string_c(names[local->origin]) },
	    { "why", value_string_c(local->reason == NULL ? "" :
		arena_strdup(arena, local->reason)) },
	    { "opens", wire_u64(arena, local->opens) },
	    { "until", local->state == ROW_CLOSED ? VALUE_UNDEF :
		value_int(local->until_ns) },
	    { NULL, VALUE_UNDEF } });
}

/* Returns the status of a fast trip, or undefined if the circuit has not tripped. */
static struct value
trip_status(const struct breakers *breakers, struct arena *arena, struct str key)
{
	struct local_breaker_state trip = local_trip_get(breakers, key);

	return trip.state == ROW_CLOSED ? VALUE_UNDEF : status_value(arena,
	    &(struct local_breaker){ .state = trip.state, .origin = ORIGIN_TRIP,
		.reason = arena_strdup(arena, trip.trip_reason), .opens = trip.opens,
		.until_ns = trip.until_ns });
}

struct value
local_breaker_status(const struct breakers *breakers, struct arena *arena,
    struct str key)
{
	const struct local_breaker none = { 0 },
			   *local = map_get(&breakers->local_breakers, key);
	bool decides = local != NULL ?
	    local->active :
	    has_agent_scope(state_cache_circuit(breakers->cache, key));
	struct value trip = trip_status(breakers, arena, key);

	if (value_defined(trip))
		return trip;
	return !decides ? VALUE_UNDEF : status_value(arena, local != NULL ?
	    local : &none);
}

struct value
local_breaker_report(struct breakers *breakers, struct arena *arena)
{
	struct value *list = arena_array(arena, LOCAL_REPORTED_MAX, sizeof(*list));
	bool before = breakers->local_reported;
	struct map_entry *e;
	uint32_t n = 0;
	size_t i = 0;

	while (n < LOCAL_REPORTED_MAX &&
	    (e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct local_breaker *local = e->data;

		if (local->active && local->state != ROW_CLOSED)
			list[n++] = value_object_with(arena,
			    status_value(arena, local), value_string_c("key"),
			    value_string_c(arena_strdup(arena, local->key)));
	}
	for (i = 0; n < LOCAL_REPORTED_MAX && (e = map_next(&breakers->trips, &i)) != NULL;) {
		struct value trip = trip_status(breakers, arena, e->key);

		/* A confirmed outage would list every agent. */
		if (value_defined(trip) && !local_trip_has_schedule(breakers, e->key))
			list[n++] = value_object_with(arena, trip, value_string_c("key"),
			    value_string_c(arena_strndup(arena, e->key.p, e->key.len)));
	}
	breakers->local_reported = n != 0;
	return n == 0 && !before ? VALUE_UNDEF : value_array(list, n);
}

static bool
is_limiting(const struct breakers *breakers, const struct local_breaker *local)
{
	return local != NULL && local->state != ROW_CLOSED &&
	    (local->agent_scope || is_fallback_active(breakers));
}

bool
local_breaker_is_limiting(const struct breakers *breakers, struct str key)
{
	return is_limiting(breakers, map_get(&breakers->local_breakers, key));
}

struct local_breaker_state
local_breaker_get(const struct breakers *breakers, struct str key)
{
	ptrdiff_t at = str_find(key, STR("@"), 0);
	const struct local_breaker *local = map_get(&breakers->local_breakers,
	    at < 0 ? key : str_from(key.p, (size_t)at));

	if (!is_limiting(breakers, local))
		return local_trip_get(breakers, key);
	return (struct local_breaker_state){ .state = local->state,
		.until_ns = local->until_ns,
		.by_policy = local->origin == ORIGIN_POLICY,
		.since_ns = local->changed_ns, .opens = local->opens,
		.frozen = local->frozen,
		.generation = local->generation,
		.permits = (uint32_t)local_permits(local),
		.probe_ns = local->settings.probe_ms * NS_PER_MS };
}

void
local_breaker_add_probes(struct breakers *breakers, struct str key,
    uint64_t generation, uint64_t ok, uint64_t failed)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->state != ROW_HALF_OPEN ||
	    local->generation != generation)
		return;
	local->probes_ok += ok;
	local->probes_failed += failed;
}

void
local_breaker_init(struct breakers *breakers)
{
	breakers->local_windows = window_store_new();
	local_policy_init(breakers, on_verdict);
}

void
local_breaker_fini(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	local_policy_fini(breakers);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL)
		local_free(e->data);
	map_fini(&breakers->local_breakers);
	breakers->local_breakers = (struct map){ 0 };
	window_store_free(breakers->local_windows);
	breakers->local_windows = NULL;
}
