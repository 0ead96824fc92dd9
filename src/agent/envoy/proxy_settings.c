/* Applies call settings to proxies: translates them into Envoy's router headers, and
 * warns about those that a proxy cannot enforce. */
#include "agent/envoy/internal.h"
#include "base/scoped_name.h"

enum {
	RETRY_AFTER_MAX_S = 10, /* Longest Retry-After that a retry waits for. */
	ENVOY_WAIT_MS_PER_S = 1500, /* Envoy adds up to 50% of jitter to Retry-After. */
	ENVOY_BACKOFF_FACTOR = 10, /* Envoy's longest backoff, as a multiple of the first. */
};

/* -- State per circuit ------------------------------------------------------ */

struct proxy_circuit *
proxy_circuit_get(struct envoy *envoy, struct str key)
{
	struct proxy_circuit *circuit;

	key = scoped_name_without_instance(key);
	circuit = map_get(&envoy->circuits, key);
	if (circuit == NULL) {
		circuit = mem_zalloc(sizeof(*circuit) + key.len);
		memcpy(circuit->key, key.p, key.len);
		(void)map_put(&envoy->circuits, str_from(circuit->key, key.len), circuit);
	}
	return circuit;
}

void
proxy_circuits_prune(struct envoy *envoy, bool all)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&envoy->circuits, &i)) != NULL;)
		if (all || !state_cache_circuit(envoy->cache, e->key)->known) {
			streams_fini(envoy, e->key, &((struct proxy_circuit *)e->data)->streams);
			mem_free(map_delete(&envoy->circuits, e->key));
		}
}

/* -- Unenforced settings ---------------------------------------------------- */

struct call_settings
proxy_settings_read(const struct admission_result *admission)
{
	struct call_settings settings = { 0 };

	call_settings_read(admission->settings, &settings);
	return settings;
}

/* Returns true if Envoy, whose conditions overlap, retries more than the policy lists. */
static bool
has_inexact_conditions(const struct call_settings *s)
{
	uint32_t implied = RETRY_ON_CONNECT_FAILURE | RETRY_ON_ERROR |
	    (s->retries.per_try_timeout_ms != 0 ? RETRY_ON_TIMEOUT : 0);

	return (s->retries.on & (RETRY_ON_ERROR | RETRY_ON_TIMEOUT)) != 0 &&
	    (s->retries.on & implied) != implied;
}

void
proxy_settings_warn(struct envoy *envoy, enum proxy_kind proxy, struct str key,
    const struct call_settings *s)
{
	static const char *const names[] = { [PROXY_ENVOY] = "envoy",
		[PROXY_ENVOY_AUTHZ] = "envoy-without-rtds",
		[PROXY_ENVOY_RUNTIME] = "envoy-without-ext_authz",
		[PROXY_NGINX] = "nginx",
		[PROXY_HAPROXY] = "haproxy" };
	bool by_headers = proxy == PROXY_ENVOY || proxy == PROXY_ENVOY_AUTHZ;
	bool retries = s->retries.max != 0;
	const struct {
		const char *name;
		bool is_unenforced;
	} rows[] = {
		{ "timeout",
		    s->timeout_ms != 0 &&
			(by_headers ? retries && proxy == PROXY_ENVOY_AUTHZ :
				      proxy != PROXY_HAPROXY) },
		{ "retries", retries && !by_headers },
		{ "retry_budget", retries && !by_headers },
		{ "retries.per_try_timeout", s->retries.per_try_timeout_ms != 0 && !by_headers },
		{ "retries.on",
		    retries && by_headers &&
			(has_inexact_conditions(s) ||
			    (proxy == PROXY_ENVOY_AUTHZ &&
				(s->retries.on & RETRY_ON_OVERLOAD) != 0)) },
		{ "retries.backoff",
		    retries && proxy == PROXY_ENVOY_AUTHZ &&
			s->retries.backoff_ms != ENVOY_DEFAULT_BACKOFF_MS },
		{ "retries.max_backoff",
		    retries && by_headers &&
			s->retries.max_backoff_ms != ENVOY_BACKOFF_FACTOR * s->retries.backoff_ms },
		{ "max_concurrency",
		    s->max_concurrency != 0 &&
			(proxy == PROXY_NGINX || proxy == PROXY_ENVOY_AUTHZ) },
	};
	unsigned *warned = &proxy_circuit_get(envoy, key)->warned[proxy];

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		if (!rows[i].is_unenforced || (*warned & 1U << i) != 0)
			continue;
		*warned |= 1U << i;
		log_warn("proxy cannot enforce a call setting (see regent help proxies): "
			 "circuit=" STR_FMT " proxy=%s setting=%s",
		    STR_ARG(key), names[proxy], rows[i].name);
	}
}

/* -- Envoy's router headers ------------------------------------------------- */

void
proxy_header_add(struct arena *arena, struct opa_fields *headers, const char *name, uint64_t value)
{
	const struct http_field header = { name,
		arena_printf(arena, "%llu", (unsigned long long)value) };

	avec_push(arena, headers, header);
}

/* Adds the retry conditions. Envoy's own "5xx" and "gateway-error" would include resets
 * and timeouts, so the statuses are listed. */
static void
add_conditions(struct arena *arena, uint32_t on, struct opa_fields *headers)
{
	enum { ON_STATUS = RETRY_ON_GATEWAY_ERROR | RETRY_ON_5XX };
	static const struct {
		uint32_t on;
		struct http_field header;
	} rows[] = {
		{ RETRY_ON_CONNECT_FAILURE,
		    { "x-envoy-retry-on", "connect-failure,refused-stream" } },
		{ RETRY_ON_ERROR | RETRY_ON_TIMEOUT, { "x-envoy-retry-on", "reset" } },
		{ ON_STATUS, { "x-envoy-retry-on", "retriable-status-codes" } },
		{ RETRY_ON_OVERLOAD, { "x-envoy-retry-on", "retriable-headers" } },
		{ ON_STATUS, { "x-envoy-retriable-status-codes", "502,503,504" } },
		{ RETRY_ON_5XX,
		    { "x-envoy-retriable-status-codes", "500,501,505,506,507,508,509,510,511" } },
		{ RETRY_ON_OVERLOAD, { "x-envoy-retriable-header-names", "x-regent-retry" } },
		{ ON_STATUS, { "x-envoy-retry-grpc-on", "unavailable" } },
		{ RETRY_ON_5XX, { "x-envoy-retry-grpc-on", "internal" } },
		{ RETRY_ON_OVERLOAD, { "x-envoy-retry-grpc-on", "resource-exhausted" } },
	};
	struct http_field *last = NULL;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct http_field *header = &rows[i].header;

		if ((on & rows[i].on) == 0)
			continue;
		if (last != NULL && strcmp(last->name, header->name) == 0) {
			last->value = arena_printf(arena, "%s,%s", last->value, header->value);
		} else {
			avec_push(arena, headers, *header);
			last = &headers->items[headers->n - 1];
		}
	}
}

/* Envoy's overall timeout includes the whole body, and would cut a stream. Its timeout per try
 * ends when the response begins, so that one takes its place. The script in envoy.yaml.in then
 * keeps the retries within the call's timeout. */
static void
add_timeouts(struct arena *arena, const struct call_settings *s, struct opa_fields *headers)
{
	uint32_t attempt_ms = admission_attempt_timeout_ms(s);

	if (s->timeout_ms != 0)
		proxy_header_add(arena, headers, "x-envoy-upstream-rq-timeout-ms", 0);
	if (attempt_ms != 0)
		proxy_header_add(arena, headers, "x-envoy-upstream-rq-per-try-timeout-ms",
		    attempt_ms);
}

/* Returns the conditions under which this request may be sent again. */
static uint32_t
request_conditions(const struct call_settings *s, const struct opa_envoy_route *request)
{
	if (s->retries.non_idempotent || request->has_idempotency_key ||
	    !(str_eq_c(request->method, "POST") || str_eq_c(request->method, "PATCH")))
		return s->retries.on;
	return s->retries.on & RETRY_ON_CONNECT_FAILURE;
}

struct retry_grant
proxy_settings_apply(struct envoy *envoy, struct arena *arena,
    const struct admission_result *admission, const struct opa_envoy_route *request,
    struct opa_fields *headers)
{
	const struct call_settings s = proxy_settings_read(admission);
	bool admits_all = admission->limit == 0 &&
	    (!admission->limited || admission->share == CIRCUIT_ALL);
	uint32_t on = admits_all ? request_conditions(&s, request) : 0;
	struct retry_grant grant = { VALUE_UNDEF, VALUE_UNDEF, VALUE_UNDEF };
	uint32_t n;

	if (!value_defined(admission->settings))
		return grant;
	proxy_settings_warn(envoy, rtds_is_unused(envoy) ? PROXY_ENVOY_AUTHZ : PROXY_ENVOY,
	    admission->key, &s);
	add_timeouts(arena, &s, headers);
	if (!s.retries.is_set)
		return grant;
	n = retry_budget_grant(&proxy_circuit_get(envoy, admission->key)->budget, &s,
	    on != 0 ? s.retries.max : 0, clock_mono_ns() / NS_PER_S);
	/* A zero also overrides the retry policy of the route. */
	proxy_header_add(arena, headers, "x-envoy-max-retries", n);
	if (n == 0)
		return grant;
	add_conditions(arena, on, headers);
	grant.retries = value_int(n);
	grant.retry_within_ms = value_int(s.timeout_ms != 0 ? s.timeout_ms :
							      PROXY_DEFAULT_TIMEOUT_MS);
	if ((on & RETRY_ON_OVERLOAD) != 0)
		grant.retry_after_max_s = value_int(s.timeout_ms == 0 ?
			RETRY_AFTER_MAX_S :
			MIN(s.timeout_ms / ENVOY_WAIT_MS_PER_S, (uint32_t)RETRY_AFTER_MAX_S));
	return grant;
}
