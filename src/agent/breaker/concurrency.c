/* Runs the adaptive concurrency limit (decision/breaker/limiter.h) on this agent's outcomes.
 *
 * The agent enforces the limit on checks. Client libraries, libregent and proxies that do not
 * check each call receive it, and count their own calls in flight. The limit follows the
 * latency, so it corrects itself if it is divided among the wrong number of processes. The
 * instances of a circuit share one limit. */
#include "agent/breaker/internal.h"
#include "api/row/call_settings.h"
#include "base/scoped_name.h"
#include "decision/breaker/limiter.h"

/* A checked call holds its place for at most this long after the timeout, in case its outcome
 * is lost. It covers the usual interval of access logs. */
enum { REPORT_DELAY_MS = 1000 };

struct concurrency {
	struct breakers *breakers;
	char *key;
	struct limiter limiter;
	uint32_t limit; /* The published limit; 0 = none. */
	bool is_open; /* The circuit admits almost no calls. */
	bool is_uncommitted;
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
		IGNORE_RESULT(map_put(&breakers->limits, str_from(c->key, key.len), c));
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
	/* What a process's own breaker rejects is no sign that the limit is too low. */
	if (outcome->health || outcome->neutral || (outcome->rejected && outcome->tripped))
		return;
	if (outcome->rejected)
		limiter_add_rejected(join_batch(breakers, key), outcome->count);
	else if (outcome->duration_ms >= 0)
		limiter_add_ended(join_batch(breakers, key), outcome->count, !outcome->error,
		    outcome->duration_ms, clock_mono_ns());
}

/* A bundle that is not loaded yet might forbid rejections. */
static bool
policy_allows(void *ctx)
{
	const struct concurrency *c = ctx;
	const struct breakers *breakers = c->breakers;
	struct str key = str_from_c(c->key);
	const struct compiled_bundle *bundle = bundle_cache_current(breakers->bundles);
	const struct policy *policy = bundle == NULL ? NULL : bundle->policy;
	struct row_circuit row = *state_cache_circuit(breakers->cache, key);
	struct breaker_settings settings;

	if (!row.known || (bundle == NULL && bundle_cache_is_expected(breakers->bundles)))
		return false;
	row.key = key;
	policy_breaker_settings(policy, key, row.spec.raw, &settings);
	return pipeline_local_allows_limit(policy, &row, &settings, clock_wall_ns());
}

static bool
mode_allows(const struct breakers *breakers, struct str key)
{
	return mode_effective(breakers, state_cache_circuit(breakers->cache, key),
		   clock_wall_ns()) == BREAKER_AUTO &&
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
commit(struct breakers *breakers, struct concurrency *c)
{
	struct str key = str_from_c(c->key);
	uint32_t limit = limiter_enforce(&c->limiter, c->is_open, policy_allows, c,
	    clock_mono_ns());

	c->is_uncommitted = false;
	if (limit != 0 && !mode_allows(breakers, key))
		limit = 0;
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

		if (!state_cache_circuit(breakers->cache, e->key)->known) {
			IGNORE_RESULT(map_delete(&breakers->limits, e->key));
			set_limit(breakers, c, 0);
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
				    "calls queued up at the service; latency %.0f ms, normally "
				    "%.0f ms",
				    c->limiter.latency_ms, c->limiter.normal_ms)) });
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
