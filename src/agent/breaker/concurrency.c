/* Runs the adaptive concurrency limit (decision/breaker/limiter.h) on this agent's outcomes.
 *
 * The agent enforces the limit on checks. Client libraries, and proxies that do not
 * check each call, receive it, and count their own calls in flight. The limit follows the
 * latency, so it corrects itself if it is divided among the wrong number of processes. The
 * instances of a circuit share one limit. */
#include "agent/breaker/internal.h"
#include "api/row/call_settings.h"
#include "base/scoped_name.h"
#include "decision/breaker/limiter.h"

/* A checked call holds its place for at most this long after the timeout, in case its outcome
 * is lost. It covers the usual interval of access logs. */
enum { REPORT_DELAY_MS = 1000 };
/* The circuit's own timeout applies if no caller has reported one for this long. */
enum { REPORTED_TIMEOUT_S = 10 };

struct observed { /* What limits would have done since observe mode began. */
	double rejected;
	int64_t last_ns; /* Wall-clock time of the last such rejection. */
	bool is_logged; /* The log has the start of the current limit. */
};

struct concurrency {
	struct breakers *breakers;
	char *key;
	struct limiter limiter;
	uint32_t limit; /* The published limit; 0 = none. */
	bool is_open; /* The circuit admits almost no calls. */
	bool is_uncommitted;
	int64_t reported_until_ns; /* Until then, the callers' own timeouts apply. */
	bool is_observed; /* Only observe mode prevents the current limit. */
	struct observed observed;
};

static struct concurrency *
find(const struct breakers *breakers, struct str key)
{
	return map_get(&breakers->limits, scoped_name_without_instance(key));
}

/* Returns the circuit's limiter, as part of the current batch. The state cache bounds the
 * number of limiters. */
static struct limiter *
join_batch(struct breakers *breakers, struct str key)
{
	struct concurrency *c;

	key = scoped_name_without_instance(key);
	c = map_get(&breakers->limits, key);
	if (c == NULL) {
		c = mem_zalloc(sizeof(*c));
		c->breakers = breakers;
		c->key = mem_memdup0(key.p, key.len);
		(void)map_put(&breakers->limits, str_from(c->key, key.len), c);
	}
	if (!c->is_uncommitted)
		vec_push(&breakers->uncommitted_limits, c);
	c->is_uncommitted = true;
	return &c->limiter;
}

void
concurrency_add_started(struct breakers *breakers, struct str key, uint32_t n)
{
	limiter_add_started(join_batch(breakers, key), n);
}

void
concurrency_add_outcome(struct breakers *breakers, struct str key, const struct outcome *outcome)
{
	/* What a process's own breaker rejects is demand too. A limit that ended without it would
	 * bring the overload back as soon as those breakers close. */
	if (outcome->health || outcome->neutral)
		return;
	if (outcome->rejected)
		limiter_add_rejected(join_batch(breakers, key), outcome->count);
	else if (outcome->duration_ms < 0)
		return;
	else if (outcome->answered && !outcome->overload)
		limiter_add_answered(join_batch(breakers, key), outcome->count,
		    outcome->duration_ms, clock_mono_ns());
	else
		limiter_add_ended(join_batch(breakers, key), outcome->count, !outcome->error,
		    outcome->duration_ms, clock_mono_ns());
}

void
concurrency_add_timeout(struct breakers *breakers, struct str key, double timeout_ms)
{
	int64_t now_ns = clock_mono_ns();

	limiter_add_timeout(join_batch(breakers, key), timeout_ms, now_ns);
	find(breakers, key)->reported_until_ns = now_ns + REPORTED_TIMEOUT_S * NS_PER_S;
}

uint32_t
admission_attempt_timeout_ms(const struct call_settings *settings)
{
	uint32_t per_try_ms = settings->retries.per_try_timeout_ms;

	if (per_try_ms == 0 || settings->timeout_ms == 0)
		return MAX(per_try_ms, settings->timeout_ms);
	return MIN(per_try_ms, settings->timeout_ms);
}

/* A bundle that is not loaded yet might forbid rejections. */
static bool
policy_allows(const struct concurrency *c)
{
	const struct breakers *breakers = c->breakers;
	struct str key = str_from_c(c->key);
	const struct policy *policy = bundle_cache_policy(breakers->bundles, key);
	struct row_circuit row = *state_cache_circuit(breakers->cache, key);
	struct breaker_settings settings;

	if (!row.known || bundle_cache_lacks_layer(breakers->bundles, key))
		return false;
	row.key = key;
	policy_breaker_settings(policy, key, row.spec.raw, &settings);
	return pipeline_local_allows_limit(policy, &row, &settings, clock_wall_ns());
}

static bool
may_enforce(void *ctx)
{
	struct concurrency *c = ctx;
	const struct breakers *breakers = c->breakers;
	enum breaker_mode mode = mode_effective(breakers,
	    state_cache_circuit(breakers->cache, str_from_c(c->key)), clock_wall_ns());

	c->is_observed = mode == BREAKER_OBSERVE && policy_allows(c);
	return mode == BREAKER_AUTO && policy_allows(c) &&
	    (!connectivity_is_disconnected(breakers->connectivity) ||
		strcmp(breakers->runtime->config->on_disconnect, "closed") != 0);
}

static void
set_limit(struct breakers *breakers, struct concurrency *c, uint32_t limit)
{
	struct metrics *metrics = breakers->runtime->metrics;

	c->limit = limit;
	if (limit != 0)
		metric_set(metrics, METRIC_CONCURRENCY_LIMIT, c->key, NULL, limit);
	else
		metric_remove(metrics, METRIC_CONCURRENCY_LIMIT, c->key, NULL);
}

static void
record_observed(struct concurrency *c)
{
	struct observed *o = &c->observed;

	if (o->is_logged && c->limiter.phase != LIMITER_OBSERVING) {
		log_info("concurrency limit would have ended: circuit=%s rejected_total=%.0f",
		    c->key, o->rejected);
		o->is_logged = false;
	}
	if (!c->is_observed || c->limiter.excess == 0)
		return;
	if (!o->is_logged)
		log_warn("concurrency limit would have started: circuit=%s limit=%u", c->key,
		    limiter_get(&c->limiter));
	o->is_logged = true;
	o->rejected += c->limiter.excess;
	o->last_ns = clock_wall_ns();
	metric_add(c->breakers->runtime->metrics, METRIC_OBSERVED_REJECTIONS, c->key, NULL,
	    c->limiter.excess);
}

static void
commit(struct breakers *breakers, struct concurrency *c)
{
	struct str key = str_from_c(c->key);
	const struct row_circuit *row = state_cache_circuit(breakers->cache, key);
	int64_t now_ns = clock_mono_ns();
	uint32_t limit;

	/* HAProxy reports a call only at its end. */
	if ((c->limiter.batch.started != 0 || c->limiter.batch.ok != 0) &&
	    now_ns >= c->reported_until_ns) {
		struct call_settings settings = { 0 };

		call_settings_read(row->settings, &settings);
		limiter_add_timeout(&c->limiter, admission_attempt_timeout_ms(&settings), now_ns);
	}
	limit = limiter_enforce(&c->limiter, c->is_open, may_enforce, c, now_ns);
	c->is_uncommitted = false;
	record_observed(c);
	if (limit == c->limit)
		return;
	if (c->limit == 0)
		log_warn(
		    "concurrency limit started: circuit=%s limit=%u reason=calls queue up: latency "
		    "%.0f ms, normally %.0f ms",
		    c->key, limit, c->limiter.latency_ms, c->limiter.base_ms);
	else if (limit == 0)
		log_info("concurrency limit ended: circuit=%s", c->key);
	set_limit(breakers, c, limit);
	breakers->trips_changed = true;
	net_timer_start(breakers->trip_timer, 0, 0);
}

void
concurrency_commit(struct breakers *breakers)
{
	for (size_t i = 0; i < breakers->uncommitted_limits.n; i++)
		commit(breakers, breakers->uncommitted_limits.items[i]);
	breakers->uncommitted_limits.n = 0;
}

static void
concurrency_free(struct concurrency *c)
{
	mem_free(c->key);
	mem_free(c);
}

void
concurrency_flush(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	concurrency_commit(breakers);
	while ((e = map_next(&breakers->limits, &i)) != NULL) {
		struct concurrency *c = e->data;
		const struct row_circuit *row = state_cache_circuit(breakers->cache, e->key);

		if (!mode_is_observe(row))
			c->observed = (struct observed){ 0 };
		if (!row->known) {
			(void)map_delete(&breakers->limits, e->key);
			set_limit(breakers, c, 0);
			metric_remove(breakers->runtime->metrics, METRIC_OBSERVED_REJECTIONS,
			    c->key, NULL);
			concurrency_free(c);
		} else if (c->limiter.limit != 0) {
			commit(breakers, c);
		}
	}
}

uint32_t
concurrency_limit(const struct breakers *breakers, struct str key)
{
	const struct concurrency *c = find(breakers, key);

	return c == NULL ? 0 : c->limit;
}

uint32_t
concurrency_report(const struct breakers *breakers, struct arena *arena, struct value *list,
    uint32_t max)
{
	struct map_entry *e;
	uint32_t n = 0;
	size_t i = 0;

	while (n < max && (e = map_next(&breakers->limits, &i)) != NULL) {
		const struct concurrency *c = e->data;

		if (c->limit != 0)
			list[n++] = OBJECT(arena,
			    { "key", value_string_c(arena_strdup(arena, c->key)) },
			    { "limit", value_int(c->limit) },
			    { "reason",
				value_string_c(arena_printf(arena,
				    "calls queued up at the service, and took %.0f ms instead of "
				    "%.0f ms",
				    c->limiter.latency_ms, c->limiter.normal_ms)) });
	}
	for (i = 0; n < max && (e = map_next(&breakers->limits, &i)) != NULL;) {
		const struct concurrency *c = e->data;

		if (c->observed.rejected != 0)
			list[n++] = OBJECT(arena,
			    { "key", value_string_c(arena_strdup(arena, c->key)) },
			    { "would_reject", value_int((int64_t)c->observed.rejected) },
			    { "until", value_int(c->observed.last_ns) });
	}
	return n;
}

int64_t
concurrency_hold_ns(const struct breakers *breakers, struct str key)
{
	const struct limiter *limiter = &find(breakers, key)->limiter;

	return (int64_t)(MAX(limiter->timeout_ms, 2 * limiter->latency_ms) + REPORT_DELAY_MS) *
	    NS_PER_MS;
}

void
concurrency_set_open(struct breakers *breakers, struct str key, bool is_open)
{
	find(breakers, key)->is_open = is_open;
}

bool
concurrency_explains(const struct breakers *breakers, struct str key, const struct outcome *outcome)
{
	const struct concurrency *c = find(breakers, key);

	return c != NULL && outcome->error &&
	    limiter_explains(&c->limiter, outcome->duration_ms, clock_mono_ns());
}

struct value
admission_limited_settings(struct arena *arena, const struct admission_result *result)
{
	struct call_settings settings = { 0 };

	if (result->limit == 0)
		return result->settings;
	call_settings_read(result->settings, &settings);
	return value_merge(arena,
	    OBJECT(arena,
		{ "max_concurrency",
		    value_int(settings.max_concurrency == 0 ?
			    result->limit :
			    MIN(settings.max_concurrency, result->limit)) },
		{ "retries",
		    settings.retries.max == 0 ? VALUE_UNDEF :
						OBJECT(arena, { "max", value_int(0) }) }),
	    value_defined(result->settings) ? result->settings : value_object_from(NULL, 0));
}

void
concurrency_fini(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->limits, &i)) != NULL)
		concurrency_free(e->data);
	map_fini(&breakers->limits);
	vec_fini(&breakers->uncommitted_limits);
}
