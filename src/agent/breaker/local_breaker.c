/* Opens this agent's breakers (local_trip.c) by their error rate, and reports their state.
 * The agent always decides circuits with `scope: agent` in this way. With
 * `on-disconnect: local` it decides the others while it is disconnected.
 *
 * While the breaker is closed, the policy evaluates the same input document as
 * on a controller, built from local metric windows. It needs BREAKER_QUORUM_VOLUME
 * calls, and below `min_volume` calls half of them must also have failed. If the
 * policy is missing, fails or has no verdict, and no `trip` rule matches, those two thresholds
 * alone decide. They count failed answers only while no call succeeds (answers.h).
 *
 * A `trip` that reads no metric needs no calls. The controllers apply it to every circuit, so an
 * agent looks for such a match at each tick only while it is disconnected.
 *
 * An override, or an unexpired open or half-open state from the controllers,
 * takes precedence. When a controller is back, its state applies and only the
 * metric window is kept. */
#include "agent/breaker/internal.h"

#include <stdio.h>

#include "base/scoped_name.h"
#include "decision/breaker/answers.h"

enum {
	LOCAL_REPORTED_MAX = 32, /* Circuits per report. */
	LOCAL_IDLE_S = 600, /* A metric window without calls is dropped after this time. */
};

/* -- Metric windows --------------------------------------------------------- */

/* Returns true if the key is a circuit that this agent may have to decide. */
static bool
is_tracked(const struct breakers *breakers, struct str key)
{
	const struct row_circuit *row = state_cache_circuit(breakers->cache, key);

	return row->known &&
	    (row->spec.scope == ROW_AGENT ||
		strcmp(breakers->runtime->config->on_disconnect, "local") == 0);
}

static bool
has_window(const struct local_breaker *local, int64_t now_ns)
{
	return local->used_s + LOCAL_IDLE_S >= now_ns / NS_PER_S;
}

/* Returns the buckets of those circuits. An empty bucket is kept only if the
 * circuit has had calls. */
static struct value
filter_buckets(struct breakers *breakers, struct arena *arena, struct value buckets, int64_t now_ns)
{
	struct value *list = arena_array(arena, buckets.len, sizeof(*list));
	uint32_t n = 0;

	for (uint32_t i = 0; i < buckets.len; i++) {
		struct wire_bucket bucket;
		struct local_breaker *local;

		wire_bucket_read(buckets.items[i], &bucket);
		if (!is_tracked(breakers, bucket.key))
			continue;
		local = local_ensure(breakers, bucket.key, now_ns);
		if (local != NULL && bucket.requests != 0)
			local->used_s = bucket.start;
		if (local != NULL && has_window(local, now_ns))
			list[n++] = buckets.items[i];
	}
	return value_array(list, n);
}

void
local_breaker_add_buckets(struct breakers *breakers, struct value buckets, int64_t now_ns)
{
	struct arena *arena = arena_new();
	struct value fields = OBJECT(arena,
	    { "agent", value_string_c(breakers->runtime->config->id) },
	    { "region", value_string_c(breakers->runtime->config->region) },
	    { "epoch", wire_u64(arena, breakers->runtime->epoch) },
	    { "seq", wire_u64(arena, breakers->local_report_seq++) },
	    { "buckets", filter_buckets(breakers, arena, buckets, now_ns) });
	struct metric_report report;
	struct diag diag = { 0 };

	if (metric_report_parse(arena, fields, &report, &diag) != OK)
		log_error("cannot parse the agent's own buckets: error=%s", diag.text);
	else if (report.n_buckets != 0)
		(void)window_store_add(breakers->local_windows, &report, now_ns / NS_PER_S);
	arena_free(arena);
}

/* -- Evaluation ------------------------------------------------------------- */

/* Records the origin of a verdict, and logs a change to the fallback thresholds. */
static void
set_origin(struct local_breaker *local, enum verdict_origin origin, const char *reason)
{
	if (local->origin == origin && local->origin_reason != NULL &&
	    strcmp(local->origin_reason, reason) == 0)
		return;
	if (origin == ORIGIN_THRESHOLDS)
		log_info("local breaker uses fixed thresholds instead of the policy: circuit=%s "
			 "reason=%s",
		    local->key, reason);
	mem_free(local->origin_reason);
	local->origin = origin;
	local->origin_reason = mem_memdup0(reason, strlen(reason));
}

static bool
exceeds_failure_threshold(const struct pipeline_local *query)
{
	return query->errors * 100 >= LOCAL_FAILED_PERCENT * query->requests;
}

/* Returns true if an adaptive verdict must wait, because the error rate describes a faulty process
 * that has already stopped calling. */
static bool
blames_faulty_process(const struct local_breaker *local, enum verdict_source source, int64_t now_ns)
{
	struct metric_processes processes = trip_count_processes(&local->trip, now_ns);

	return breaker_strategy(&local->settings, source) == ROW_ADAPTIVE &&
	    processes.tripped != 0 && processes.succeeding != 0;
}

/* Returns true if only failed answers take the error rate to LOCAL_FAILED_PERCENT, while other
 * calls may succeed. */
static bool
blames_bad_requests(const struct breakers *breakers, const struct local_breaker *local,
    int64_t now_ns)
{
	int64_t at_s = now_ns / NS_PER_S, closed_s = local->trip.breaker.since_ns / NS_PER_S;
	int64_t n = MIN(MAX(at_s - closed_s, 0), (int64_t)WINDOW_EXACT_S);
	struct metric_flow seconds[WINDOW_EXACT_S] = { 0 };
	uint64_t ended = 0, unanswered = 0;

	if (local->settings.strategy == ROW_THRESHOLD)
		return false;
	window_store_flow(breakers->local_windows, local->trip.key, 0, at_s - n, at_s, seconds);
	for (int64_t i = MAX(n - local->settings.window_s, 0); i < n; i++) {
		ended += seconds[i].ended;
		unanswered += answers_missing(seconds[i]);
	}
	return unanswered * 100 < LOCAL_FAILED_PERCENT * MAX(ended, 1U) &&
	    !answers_only_fail(seconds, (size_t)n);
}

/* Decides by the fixed thresholds when the policy gives no usable verdict. */
static void
evaluate_thresholds(struct breakers *breakers, struct local_breaker *local,
    const struct pipeline_local *query, const char *reason, int64_t now_ns)
{
	char text[LOCAL_REASON_MAX];

	set_origin(local, ORIGIN_THRESHOLDS, reason);
	if (query->requests < BREAKER_QUORUM_VOLUME || !exceeds_failure_threshold(query) ||
	    blames_bad_requests(breakers, local, now_ns))
		return;
	(void)snprintf(text, sizeof(text), "the error rate of %.3g%% is at least %d%% (%llu calls)",
	    100 * (double)query->errors / (double)query->requests, LOCAL_FAILED_PERCENT,
	    (unsigned long long)query->requests);
	local_open_by_rate(breakers, local, query, text, now_ns);
}

static bool
has_volume(const struct pipeline_local *query, int64_t min_volume)
{
	return query->requests != 0 &&
	    query->requests >= (uint64_t)MIN((int64_t)BREAKER_QUORUM_VOLUME, min_volume);
}

/* Applies the policy's verdict. The evaluation has already checked the evidence for a rule. */
static void
on_verdict(struct breakers *breakers, struct str key, uint64_t query_id,
    const struct pipeline_local *query, int64_t now_ns)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->query_id != query_id)
		return; /* The breaker was removed or changed its state after the query started. */
	local->query_id = 0;
	if (query->source == VERDICT_RULE &&
	    (query->ignores_calls || local->trip.breaker.state == ROW_CLOSED)) {
		set_origin(local, ORIGIN_POLICY, query->cause);
		local_open_by_rate(breakers, local, query, query->cause, now_ns);
		return;
	}
	if (local->is_held) {
		local_release(breakers, local, now_ns);
		return;
	}
	if (local->trip.breaker.state != ROW_CLOSED ||
	    !has_volume(query, local->settings.min_volume) ||
	    blames_faulty_process(local, query->source, now_ns))
		return;
	if (query->outcome == POLICY_FAILED) {
		evaluate_thresholds(breakers, local, query, query->text, now_ns);
		return;
	}
	if (query->source == VERDICT_DEFAULT && local->settings.error_percent == 0 &&
	    local->settings.strategy != ROW_THRESHOLD) {
		evaluate_thresholds(breakers, local, query, "no rule gives a verdict", now_ns);
		return;
	}
	set_origin(local, ORIGIN_POLICY, "");
	if (query->outcome == POLICY_DEFINED && query->open &&
	    pipeline_local_has_evidence(query, local->settings.min_volume))
		local_open_by_rate(breakers, local, query, query->cause, now_ns);
}

/* Returns true if the agent must evaluate the circuit's rules whatever its calls and its state. */
static bool
awaits_rule(const struct breakers *breakers, struct str key)
{
	return connectivity_is_disconnected(breakers->connectivity) &&
	    rule_set_trips_without_calls(policy_rule_set(bundle_cache_policy(breakers->bundles,
		key)));
}

static void
evaluate(struct breakers *breakers, struct local_breaker *local, const struct row_circuit *row,
    int64_t now_ns)
{
	struct local_batch *batch = local_policy_batch(breakers, local->trip.key, now_ns);
	const struct breaker_settings *s = &local->settings;
	const char *zone = agent_zone(breakers->runtime->config), *reason;
	struct pipeline_local query = { .breaker = { .opens = local->opens,
					    .since_ns = local->trip.breaker.since_ns } };

	if (batch == NULL)
		return;
	if (zone != NULL && row->spec.scope == ROW_ZONE)
		query.zone = str_from_c(zone);
	local_policy_prepare(batch, str_from_c(local->key), row->spec.raw, s, &query);
	if (!value_defined(query.input))
		return;
	if (!local->is_held && s->error_percent == 0 &&
	    !local_policy_is_available(batch, &reason)) {
		if (query.requests != 0)
			metric_add(breakers->runtime->metrics, METRIC_LOCAL_VERDICTS, "no_policy",
			    NULL, 1);
		if (!blames_faulty_process(local, VERDICT_DEFAULT, now_ns))
			evaluate_thresholds(breakers, local, &query, reason, now_ns);
	} else if (local->is_held || awaits_rule(breakers, local->trip.key) ||
	    has_volume(&query, breaker_least_volume(s))) {
		local->query_id = ++breakers->last_query_id;
		local_policy_enqueue(batch, &query, local->query_id);
	}
}

/* -- Periodic tick ---------------------------------------------------------- */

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
			.n_windows = 1 };

		if (has_window(local, now_ns))
			window_store_watch(breakers->local_windows, &watch);
	}
	window_store_watch_end(breakers->local_windows);
	window_store_expire(breakers->local_windows, now_ns / NS_PER_S);
}

/* A circuit otherwise gets its breaker only with its first call, which a rule may forbid. */
static void
add_idle_breakers(struct breakers *breakers, int64_t now_ns)
{
	const struct row_circuit *row;
	struct str key;

	for (size_t i = 0; state_cache_next_circuit(breakers->cache, &i, &key, &row);)
		if (mode_is_local(breakers, row, now_ns) && awaits_rule(breakers, key))
			(void)local_ensure(breakers, key, now_ns);
}

void
local_breaker_tick(struct breakers *breakers, int64_t now_ns)
{
	struct map_entry *e;
	size_t i = 0;

	if (connectivity_is_disconnected(breakers->connectivity))
		add_idle_breakers(breakers, now_ns);
	while ((e = map_next(&breakers->local_breakers, &i)) != NULL) {
		struct local_breaker *local = e->data;
		const struct row_circuit *row = state_cache_circuit(breakers->cache, e->key);

		local_advance(breakers, local, row, now_ns);
		if (!mode_is_local(breakers, row, now_ns))
			local->query_id = 0;
		else if ((local->trip.breaker.state == ROW_CLOSED && has_window(local, now_ns)) ||
		    local->is_held || awaits_rule(breakers, e->key))
			evaluate(breakers, local, row, now_ns);
	}
	local_policy_submit(breakers);
	watch_windows(breakers, now_ns);
}

/* -- Status ----------------------------------------------------------------- */

struct value
local_breaker_status(const struct breakers *breakers, struct arena *arena, struct str key)
{
	static const char *const names[] = { "none", "policy", "thresholds", "trip_failures" };
	static const struct local_breaker none = { 0 };
	const struct local_breaker *local = map_get(&breakers->local_breakers, key);
	struct local_breaker_state now = local_breaker_get(breakers, key);
	const char *why;
	bool tripped;

	if (local == NULL)
		local = &none;
	if (now.state == ROW_CLOSED &&
	    !mode_is_local(breakers, state_cache_circuit(breakers->cache, key), clock_wall_ns()))
		return VALUE_UNDEF;
	tripped = local->trip.cause == TRIP_RUN || local->trip.cause == TRIP_OUTAGE;
	why = tripped ? local->reason : local->origin_reason;
	return OBJECT(arena, { "state", row_enum_value(ROW_ENUM_state, (int)now.state) },
	    { "decided_by", value_string_c(names[tripped ? ORIGIN_TRIP : local->origin]) },
	    { "reason", value_string_c(why == NULL ? "" : arena_strdup(arena, why)) },
	    { "opens", wire_u64(arena, local->opens) },
	    { "until", now.state == ROW_CLOSED ? VALUE_UNDEF : value_int(now.until_ns) });
}

/* Describes the processes whose own breakers are open, or returns undefined if there are none. */
static struct value
tripped_processes_status(struct arena *arena, const struct local_breaker *local)
{
	struct metric_processes processes = trip_count_processes(&local->trip, clock_wall_ns());

	if (processes.tripped == 0)
		return VALUE_UNDEF;
	return OBJECT(arena, { "state", row_enum_value(ROW_ENUM_state, ROW_OPEN) },
	    { "decided_by", value_string_c("trip_failures") },
	    { "reason",
		value_string_c(arena_printf(arena,
		    "%llu of %llu processes stopped calling, because their own calls fail",
		    (unsigned long long)processes.tripped,
		    (unsigned long long)processes.calling)) });
}

struct value
local_breaker_report(struct breakers *breakers, struct arena *arena)
{
	struct value *list = arena_array(arena, LOCAL_REPORTED_MAX, sizeof(*list));
	bool before = breakers->local_reported;
	struct map_entry *e;
	uint32_t n = 0;
	size_t i = 0;

	while (n < LOCAL_REPORTED_MAX && (e = map_next(&breakers->local_breakers, &i)) != NULL) {
		const struct local_breaker *local = e->data;
		struct value status = VALUE_UNDEF;

		/* A circuit that is open for the fleet would list every agent. */
		if (local->trip.cause == TRIP_RUN || local->trip.cause == TRIP_RATE)
			status = local_breaker_status(breakers, arena, e->key);
		else if (state_cache_circuit(breakers->cache, e->key)->state == ROW_CLOSED)
			status = tripped_processes_status(arena, local);
		if (value_defined(status))
			list[n++] = value_object_with(arena, status, value_string_c("key"),
			    value_string_c(arena_strdup(arena, local->key)));
	}
	n += concurrency_report(breakers, arena, list + n, LOCAL_REPORTED_MAX - n);
	breakers->local_reported = n != 0;
	return n == 0 && !before ? VALUE_UNDEF : value_array(list, n);
}

bool
local_breaker_fails_probe(const struct breakers *breakers, struct str key,
    const struct outcome *outcome)
{
	const struct local_breaker *local;

	if (!outcome->answered)
		return outcome->error;
	local = map_get(&breakers->local_breakers, scoped_name_without_instance(key));
	/* The controllers learn of answers from the flows, and judge their probes themselves. */
	if (local == NULL || local->trip.cause == TRIP_NONE)
		return true;
	return local->trip.cause == TRIP_RATE &&
	    (local->origin == ORIGIN_POLICY || local->settings.strategy == ROW_THRESHOLD);
}

void
local_breaker_add_probes(struct breakers *breakers, struct str key, uint64_t generation,
    uint64_t ok, uint64_t failed)
{
	struct local_breaker *local = map_get(&breakers->local_breakers, key);

	if (local == NULL || local->trip.breaker.state != ROW_HALF_OPEN ||
	    local->trip.breaker.generation != generation)
		return;
	local->trip.probes_ok += ok;
	local->trip.probes_failed += failed;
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
	local_policy_fini(breakers);
	window_store_free(breakers->local_windows);
	breakers->local_windows = NULL;
}
