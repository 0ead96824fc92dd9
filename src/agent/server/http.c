/* The agent's HTTP routes: circuit checks and metric pushes for applications,
 * and /metrics and /health for operators. Local clients use loopback or a Unix
 * socket. Remote clients need a bearer token. A certificate grants nothing, because
 * it proves only a name, and an agent does not know the roles of users.
 *
 * Responses come from the state cache and never wait for a controller. An
 * unknown circuit yields 404 and no guess, because only the application knows
 * whether to fail open. */
#include <stdio.h>

#include "agent/server/internal.h"
#include "agent/api/response.h"
#include "agent/envoy/ext_authz.h"
#include "agent/envoy/http_proxies.h"
#include "agent/ingest/push_api.h"
#include "base/embed.h"
#include "base/scoped_name.h"
#include "metrics/collect/collect.h"

/* -- Circuits --------------------------------------------------------------- */

/* Handles POST /v1/circuits/NAME/check. */
static void
serve_check(void *owner, const struct http_request *request, struct http_response *response)
{
	static const char suffix[] = "/check";
	struct agent_listeners *listeners = owner;
	struct str name = str_from_c(request->rest);

	if (!str_ends_with(name, str_from_c(suffix)))
		http_fail(response, 405, "POST is only allowed for /v1/circuits/NAME/check");
	else if (request_policy_handle_check(listeners->api,
		     str_from(name.p, name.len - strlen(suffix)), request, response))
		return; /* The response is sent and counted later. */
	if (response->status != 200)
		agent_response_count(listeners->runtime->metrics, response);
}

static struct str
query_or_none(const struct http_request *request, const char *name)
{
	const char *value = http_query(request, name);

	return value == NULL ? STR("") : str_from_c(value);
}

/* Reads a circuit's status without acquiring a permit or counting a call. */
static bool
peek_circuit(struct agent_listeners *listeners, struct str name, struct admission_result *ret)
{
	struct str key;
	const struct row_circuit *row = state_cache_find_circuit(listeners->cache, name, &key);

	if (!row->known)
		return false;
	*ret = admission_peek(listeners->breakers, key, row, clock_wall_ns());
	ret->is_peek = true;
	return true;
}

static void
serve_circuit(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;
	struct arena *arena = arena_new();
	struct str name = state_cache_instance_name(arena,
	    scoped_name(arena, request->namespace, str_from_c(request->rest)),
	    query_or_none(request, "instance"));
	struct admission_result admission;

	if (http_query(request, "peek") != NULL ?
		peek_circuit(listeners, name, &admission) :
		admission_check(listeners->breakers, name, query_or_none(request, "key"),
		    clock_wall_ns(), &admission)) {
		agent_response_write_admission(listeners->runtime->metrics, listeners->breakers,
		    arena, &admission, response);
	} else {
		agent_response_fail_unknown(request, str_from_c(request->rest), response);
		agent_response_count(listeners->runtime->metrics, response);
	}
	arena_free(arena);
}

static void
serve_circuits(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;
	struct arena *arena = arena_new();
	int64_t now_ns = clock_wall_ns();
	VEC(struct value) list = { 0 };
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	while (state_cache_next_circuit(listeners->cache, &i, &key, &row)) {
		struct admission_result admission;

		if (scoped_name(arena, request->namespace, key).len == 0)
			continue;
		admission = admission_peek(listeners->breakers, key, row, now_ns);
		avec_push(arena, &list,
		    agent_response_admission_value(listeners->breakers, arena, &admission));
	}
	agent_response_write_json(response,
	    OBJECT(arena, { "circuits", value_array(list.items, list.n) }));
	agent_response_count(listeners->runtime->metrics, response);
	arena_free(arena);
}

static void
serve_watch(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	circuit_watches_serve(listeners->watches, request, response);
	agent_response_count(listeners->runtime->metrics, response);
}

/* -- Metric ingestion ------------------------------------------------------- */

typedef enum err push_fn(struct agent_ingest *ingest, struct arena *arena, struct str namespace,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag);

static void
serve_push(struct agent_listeners *listeners, push_fn *fn, const struct http_request *request,
    struct http_response *response)
{
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	char text[512];
	struct value result;

	switch (fn(listeners->ingest, arena, request->namespace, request->body, clock_wall_ns(),
	    &result, &diag)) {
	case OK:
		agent_response_write_json(response, result);
		break;
	case ERR_BUSY:
		http_fail(response, 429, "%s", diag.text);
		response->retry_after_s = 1;
		break;
	default:
		diag_format(&diag, text, sizeof(text));
		http_fail(response, 400, "%s", text);
		metric_add(listeners->runtime->metrics, METRIC_OUTCOMES, "refused", NULL, 1);
		break;
	}
	agent_response_count(listeners->runtime->metrics, response);
	arena_free(arena);
}

static void
serve_outcomes(void *owner, const struct http_request *request, struct http_response *response)
{
	serve_push(owner, push_api_handle_outcomes, request, response);
}

static void
serve_signals(void *owner, const struct http_request *request, struct http_response *response)
{
	serve_push(owner, push_api_handle_signals, request, response);
}

/* Maps a collector error to a status. Prometheus drops data after 400 or 429
 * and retries after 503. */
static void
set_collector_status(enum err e, const struct diag *diag, struct http_response *response)
{
	if (e == OK)
		return;
	http_fail(response, e == ERR_BUSY ? 503 : e == ERR_NOTFOUND ? 404 : 400, "%s", diag->text);
	response->retry_after_s = e == ERR_BUSY;
}

static void
serve_remote_write(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;
	struct diag diag = { 0 };

	if (strstr(http_header(request, "Content-Type"), "write.v2") != NULL) {
		http_fail(response, 415,
		    "only remote write 1.0 is supported: set protobuf_message to "
		    "prometheus.WriteRequest");
	} else {
		response->status = 204;
		set_collector_status(collector_set_remote_write(agent_ingest_collectors(listeners
									->ingest),
					 request->body, request->namespace, &diag),
		    &diag, response);
	}
	agent_response_count(listeners->runtime->metrics, response);
}

static void
serve_otlp(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;
	const struct push_body body = { request->body, http_header(request, "Content-Encoding"),
		strstr(http_header(request, "Content-Type"), "json") != NULL, request->namespace };
	struct diag diag = { 0 };
	enum err e = collector_set_otlp(agent_ingest_collectors(listeners->ingest), &body,
	    &response->body, &diag);

	if (e == OK && !body.is_json)
		response->content_type = "application/x-protobuf";
	set_collector_status(e, &diag, response);
	agent_response_count(listeners->runtime->metrics, response);
}

/* -- Metrics and health ----------------------------------------------------- */

static void
serve_metrics(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	UNUSED(request);
	agent_response_count(listeners->runtime->metrics, response);
	response->content_type = METRICS_CONTENT_TYPE;
	metrics_render(listeners->runtime->metrics, &response->body);
}

/* The angle brackets select the build's copy of openapi.json, which has the schemas inlined. */
static const unsigned char openapi_text[] = {
/* clang-format off */
#embed <openapi.json>
	/* clang-format on */
};

static void
serve_openapi(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	UNUSED(request);
	buf_add(&response->body, (const char *)openapi_text, sizeof(openapi_text));
	agent_response_count(listeners->runtime->metrics, response);
}

/* Handles /health. With ?live the status is always 200, because a restart would
 * not supply a missing state. */
static void
serve_health(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;
	bool healthy = agent_state_is_ready(listeners->state);
	bool anonymous = request->role == HTTP_ANONYMOUS;
	struct arena *arena;

	/* OPA clients use these parameters to wait for a bundle. */
	if (opa_is_health_query(request)) {
		opa_serve_health(request,
		    compiled_bundle_is_ready(bundle_cache_region(listeners->bundles)), response);
		agent_response_count(listeners->runtime->metrics, response);
		return;
	}
	arena = arena_new();
	if (!healthy && http_query(request, "live") == NULL)
		response->status = 503;
	agent_response_write_json(response,
	    OBJECT(arena, { "healthy", value_bool(healthy) },
		/* Anonymous clients get no further fields. */
		{ anonymous ? NULL : "agent", value_string_c(listeners->runtime->config->id) },
		{ "region", value_string_c(listeners->runtime->config->region) },
		{ "feed", agent_sync_status(listeners->sync, arena) },
		{ "node", agent_sync_node_status(listeners->sync, arena) },
		{ "policy", bundle_cache_status(listeners->bundles, arena) }));
	agent_response_count(listeners->runtime->metrics, response);
	arena_free(arena);
}

static void
serve_ext_authz(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	ext_authz_handle_http(listeners->envoy, request, response);
}

static void
serve_nginx(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	proxy_handle_nginx(listeners->envoy, request, response);
}

static void
serve_haproxy(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	proxy_handle_haproxy(listeners->envoy, request, response);
}

static void
serve_opa(void *owner, const struct http_request *request, struct http_response *response)
{
	struct agent_listeners *listeners = owner;

	agent_opa_handle_request(listeners->api, request, response);
}

#define AUTHZ_HELP \
	"Authorize a request for a proxy: 200 or 429. The header " \
	"x-regent-circuit or authz-routes selects the circuit."
static const struct http_route serve_routes[] = {
	{ "GET", "/v1/circuits", HTTP_READ_IN_NAMESPACE, serve_circuits, "List all circuits." },
	{ "POST", "/v1/circuits/*", HTTP_CALL_IN_NAMESPACE, serve_check,
	    "Check one request against circuit and policy: .../NAME/check with {\"request\": ..., "
	    "\"key\": ...}." },
	{ "GET", "/v1/circuits/*", HTTP_CALL_IN_NAMESPACE, serve_circuit,
	    "Check whether a call may proceed, acquiring a permit if needed. ?key= names the "
	    "caller, ?instance= the instance; ?peek only reads the state." },
	{ "GET", "/v1/watch", HTTP_READ_IN_NAMESPACE, serve_watch,
	    "Stream the state of ?circuits=NAME,NAME as lines of JSON." },
	{ "POST", "/v1/outcomes", HTTP_CALL_IN_NAMESPACE, serve_outcomes,
	    "Report call outcomes (schema/outcomes.json)." },
	{ "POST", "/v1/signals", HTTP_CALL_IN_NAMESPACE, serve_signals,
	    "Report a target's utilization and gauges (schema/signals.json)." },
	{ "POST", "/api/v1/write", HTTP_CALL_IN_NAMESPACE, serve_remote_write,
	    "Send Prometheus remote write 1.0 data to `sources`." },
	{ "POST", "/v1/metrics", HTTP_CALL_IN_NAMESPACE, serve_otlp,
	    "Send OpenTelemetry metrics (OTLP) to `sources`." },
	{ "*", "/v1/authz", HTTP_CALL_IN_NAMESPACE, serve_ext_authz, AUTHZ_HELP, true },
	{ "*", "/v1/authz/", HTTP_CALL_IN_NAMESPACE, serve_ext_authz, AUTHZ_HELP, true },
	{ "*", "/v1/authz/*", HTTP_CALL_IN_NAMESPACE, serve_ext_authz, AUTHZ_HELP, true },
	{ "GET", "/v1/proxy/nginx", HTTP_CALL_IN_NAMESPACE, serve_nginx,
	    "Check one request against ?circuit= for nginx (see regent integrate)." },
	{ "GET", "/v1/proxy/haproxy", HTTP_CALL_IN_NAMESPACE, serve_haproxy,
	    "Return the state of ?circuit= for HAProxy (see regent integrate)." },
	/* Policies and documents belong to the region, and a query can read all of them. */
	OPA_ROUTES(HTTP_READ, serve_opa),
	{ "GET", "/metrics", HTTP_READ, serve_metrics,
	    "Return the agent's metrics as OpenMetrics." },
	{ "GET", "/openapi.json", HTTP_READ_IN_NAMESPACE, serve_openapi,
	    "Return the OpenAPI document of these routes." },
	{ "GET", "/health", HTTP_PUBLIC, serve_health,
	    "Return 200 once the agent has a state to enforce." },
};

/* Applications of any user may connect, as on loopback. Connecting to a Unix
 * socket requires write permission. */
enum { SOCKET_MODE = 0666 };

static enum err
review_token(void *owner, struct str token, struct http_principal *principal, struct diag *diag)
{
	struct agent_listeners *listeners = owner;

	return token_reviewer_authenticate(listeners->reviewer, token, clock_mono_ns(), principal,
	    diag);
}

struct http_listener_config
agent_auth_config(struct agent_listeners *listeners, const char *address)
{
	return (struct http_listener_config){
		.address = address,
		.insecure = listeners->runtime->config->insecure,
		.pki = listeners->runtime->pki,
		.tokens = listeners->runtime->config->http_tokens,
		.authenticate = listeners->reviewer == NULL ? NULL : review_token,
		.hosts = listeners->runtime->config->http_hosts.items,
		.n_hosts = listeners->runtime->config->http_hosts.n,
		.on_tokens_reload = daemon_log_token_reload,
		.on_overload = daemon_log_warning,
		.unix_mode = SOCKET_MODE,
		.owner = listeners,
	};
}

static enum err
listen_at(struct agent_listeners *listeners, struct http_listener_config listener,
    struct http_server **ret, struct diag *diag)
{
	const struct http_config config = {
		.listener = listener,
		.metrics = listeners->runtime->metrics,
		.streams_max = WATCH_STREAMS_MAX,
		.routes = serve_routes,
		.n_routes = ARRAY_LEN(serve_routes),
	};

	return http_server_new(listeners->runtime->loop, &config, ret, diag);
}

/* Serves the pods of this node in clear text. The tokens of http-tokens never expire, and may cover
 * all namespaces, so this listener refuses them. */
static enum err
listen_for_pods(struct agent_listeners *listeners, struct diag *diag)
{
	struct http_listener_config listener = agent_auth_config(listeners,
	    listeners->runtime->config->pod_http_address);

	listener.insecure = true;
	listener.tokens = NULL;
	return listen_at(listeners, listener, &listeners->http_pods, diag);
}

/* Receives the access logs of nginx and HAProxy on the UDP port of http-address. A
 * datagram carries no credentials, so the address must be loopback, unless every client may
 * already report over HTTP. */
static void
listen_for_proxy_logs(struct agent_listeners *listeners)
{
	const struct agent_config *config = listeners->runtime->config;
	bool is_open = config->insecure && config->http_tokens[0] == '\0' &&
	    listeners->reviewer == NULL;
	struct net_address address;
	struct diag diag = { 0 };

	if (net_address_parse(config->http_address, &address, NULL) != OK ||
	    net_address_is_unix(&address) || (!net_address_is_local(&address) && !is_open))
		return;
	if (datagram_open(listeners->runtime->loop, config->http_address, is_open, proxy_log_handle,
		listeners->envoy, &listeners->proxy_log, &diag) != OK)
		log_warn("cannot receive outcomes from nginx and HAProxy: error=%s", diag.text);
}

enum err
agent_http_listen(struct agent_listeners *listeners, struct diag *diag)
{
	enum err e = OK;

	if (listeners->runtime->config->http_address[0] != '\0')
		e = listen_at(listeners,
		    agent_auth_config(listeners, listeners->runtime->config->http_address),
		    &listeners->http, diag);
	if (e == OK)
		listen_for_proxy_logs(listeners);
	if (e == OK && agent_serves_pods(listeners->runtime->config))
		e = listen_for_pods(listeners, diag);
	if (e == OK && listeners->runtime->config->socket[0] != '\0') {
		buf_printf(&listeners->unix_address, "unix:%s", listeners->runtime->config->socket);
		e = listen_at(listeners,
		    agent_auth_config(listeners, buf_cstr(&listeners->unix_address)),
		    &listeners->http_unix, diag);
	}
	return e;
}
