/* HTTP for applications, on loopback or a Unix socket: may I call, how calls
 * ended, how busy a target is; and for operators /metrics and /health. On other
 * machines they need a token, since no certificate is an application's.
 *
 * Nothing here waits for a controller: answers come from the copy, and only
 * where a policy is asked (ask.c) they come a moment later, within its
 * deadline. A circuit that is not known is a 404 and no guess: only the
 * application knows whether a call without an answer is made. */
#include <stdio.h>

#include "agent/server/internal.h"
#include "agent/api/response.h"
#include "agent/envoy/ext_authz.h"
#include "agent/ingest/push_api.h"
#include "metrics/collect/collect.h"

/* -- circuits ------------------------------------------------------------- */

/* "NAME/check": what is known of the request is posted. */
static void
serve_check(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	static const char suffix[] = "/check";
	struct agent_listeners *listeners = owner;
	struct str name = str_from_c(request->rest);

	if (!str_ends_with(name, str_from_c(suffix)))
		http_fail(answer, 405, "only .../check takes POST");
	else if (request_policy_handle_check(listeners->api,
		     str_from(name.p, name.len - strlen(suffix)), request,
		     answer))
		return; /* answered, and counted, later */
	if (answer->status != 200)
		agent_response_count(listeners->runtime->metrics, answer);
}

static struct str
query_or_none(const struct http_request *request, const char *name)
{
	const char *value = http_query(request, name);

	return value == NULL ? STR("") : str_from_c(value);
}

/* Nobody calls: there is nothing to take, and nothing to count. */
static bool
look_at(struct agent_listeners *listeners, struct str name,
    struct admission_result *ret)
{
	struct str key;
	const struct row_circuit *row =
	    state_cache_find_circuit(listeners->cache, name, &key);

	if (!row->known)
		return false;
	*ret = admission_peek(listeners->breakers, key, row, clock_wall_ns());
	ret->counted = true;
	return true;
}

static void
serve_circuit(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;
	struct arena *arena = arena_new();
	struct str name = state_cache_instance_name(arena,
	    str_from_c(request->rest), query_or_none(request, "instance"));
	struct admission_result gate;

	if (http_query(request, "look") != NULL ?
		look_at(listeners, name, &gate) :
		admission_check(listeners->breakers, name,
		    query_or_none(request, "key"), clock_wall_ns(), &gate)) {
		agent_response_write_admission(listeners->runtime->metrics,
		    listeners->breakers, arena, &gate, answer);
	} else {
		http_fail(answer, 404, "there is no circuit %s, or more than "
		    "one ends so", request->rest);
		agent_response_count(listeners->runtime->metrics, answer);
	}
	arena_free(arena);
}

static void
serve_circuits(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;
	struct arena *arena = arena_new();
	int64_t now_ns = clock_wall_ns();
	VEC(struct value) list = { 0 };
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	UNUSED(request);
	while (state_cache_next_circuit(listeners->cache, &i, &key, &row)) {
		struct admission_result gate =
		    admission_peek(listeners->breakers, key, row, now_ns);

		avec_push(arena, &list,
		    agent_response_admission_value(listeners->breakers, arena,
			&gate));
	}
	agent_response_write_json(answer, wire_object(arena, (struct wire_field[]){
	    { "circuits", value_array(list.items, list.n) },
	    { NULL, VALUE_UNDEF } }));
	agent_response_count(listeners->runtime->metrics, answer);
	arena_free(arena);
}

/* -- what applications say ------------------------------------------------ */

typedef enum err intake_fn(struct agent_ingest *ingest, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag);

static void
serve_intake(struct agent_listeners *listeners, intake_fn *fn,
    const struct http_request *request, struct http_answer *answer)
{
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	char text[512];
	struct value result;

	switch (fn(listeners->ingest, arena, request->body, clock_wall_ns(),
	    &result, &diag)) {
	case OK:
		agent_response_write_json(answer, result);
		break;
	case ERR_BUSY:
		http_fail(answer, 429, "%s", diag.text);
		answer->retry_after_s = 1;
		break;
	default:
		diag_format(&diag, text, sizeof(text));
		http_fail(answer, 400, "%s", text);
		metric_add(listeners->runtime->metrics, METRIC_OUTCOMES,
		    "refused", NULL, 1);
		break;
	}
	agent_response_count(listeners->runtime->metrics, answer);
	arena_free(arena);
}

static void
serve_outcomes(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	serve_intake(owner, push_api_handle_outcomes, request, answer);
}

static void
serve_signals(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	serve_intake(owner, push_api_handle_signals, request, answer);
}

/* Prometheus drops what is answered by 400 or 429, and sends again what is by 503. */
static void
answer_sender(enum err e, const struct diag *diag, struct http_answer *answer)
{
	if (e == OK)
		return;
	http_fail(answer, e == ERR_BUSY ? 503 : e == ERR_NOTFOUND ? 404 :
	    400, "%s", diag->text);
	answer->retry_after_s = e == ERR_BUSY;
}

static void
serve_write(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;
	struct diag diag = { 0 };

	if (strstr(http_header(request, "Content-Type"), "write.v2") != NULL) {
		http_fail(answer, 415, "remote write 1.0 is read here: leave "
		    "protobuf_message at prometheus.WriteRequest");
	} else {
		answer->status = 204;
		answer_sender(
		    sources_write(agent_ingest_collectors(listeners->ingest),
			request->body, &diag),
		    &diag, answer);
	}
	agent_response_count(listeners->runtime->metrics, answer);
}

static void
serve_otlp(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;
	const struct source_body body = { request->body,
		http_header(request, "Content-Encoding"),
		strstr(http_header(request, "Content-Type"), "json") != NULL };
	struct diag diag = { 0 };
	enum err e = sources_metrics(agent_ingest_collectors(listeners->ingest),
	    &body, &answer->body, &diag);

	if (e == OK && !body.is_json)
		answer->content_type = "application/x-protobuf";
	answer_sender(e, &diag, answer);
	agent_response_count(listeners->runtime->metrics, answer);
}

/* -- operators ------------------------------------------------------------ */

static void
serve_metrics(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;

	UNUSED(request);
	agent_response_count(listeners->runtime->metrics, answer);
	answer->content_type = METRICS_CONTENT_TYPE;
	metrics_render(listeners->runtime->metrics, &answer->body);
}

/* With ?live any answer is good: a restart brings no state. */
static void
serve_health(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;
	bool healthy = agent_state_is_ready(listeners->state);
	bool strange = request->role == HTTP_ANYBODY;
	struct arena *arena;

	/* So OPA's clients ask whether there is a policy. */
	if (opa_asks_health(request)) {
		opa_serve_health(request,
		    bundle_cache_current(listeners->bundles) != NULL, answer);
		agent_response_count(listeners->runtime->metrics, answer);
		return;
	}
	arena = arena_new();
	if (!healthy && http_query(request, "live") == NULL)
		answer->status = 503;
	agent_response_write_json(answer,
	    wire_object(arena,
		(struct wire_field[]){ { "healthy", value_bool(healthy) },
		    /* Strangers hear no more. */
		    { strange ? NULL : "agent",
			value_string_c(listeners->runtime->config->id) },
		    { "region",
			value_string_c(listeners->runtime->config->region) },
		    { "feed", agent_sync_status(listeners->sync, arena) },
		    { "policy",
			bundle_cache_status(listeners->bundles, arena) },
		    { NULL, VALUE_UNDEF } }));
	agent_response_count(listeners->runtime->metrics, answer);
	arena_free(arena);
}

static void
serve_ext_authz(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;

	ext_authz_handle_http(listeners->envoy, request, answer);
}

static void
serve_opa(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent_listeners *listeners = owner;

	agent_opa_handle_request(listeners->api, request, answer);
}

#define AUTHZ_HELP \
	"May a proxy's request pass? 200, or 429. x-regent-circuit says which " \
	"circuit, or else authz-routes."
static const struct http_route serve_routes[] = {
	{ "GET", "/v1/circuits", HTTP_VIEWER, serve_circuits, "All circuits." },
	{ "POST", "/v1/circuits/*", HTTP_CALLER, serve_check,
	    "May this request pass? .../NAME/check, {\"request\": ..., "
	    "\"key\": ...}." },
	{ "GET", "/v1/circuits/*", HTTP_CALLER, serve_circuit,
	    "May I call? Takes a permit where one is needed. ?key= says for "
	    "whom, ?instance= which one, ?look that nobody calls." },
	{ "POST", "/v1/outcomes", HTTP_CALLER, serve_outcomes,
	    "How calls ended: schema/outcomes.json." },
	{ "POST", "/v1/signals", HTTP_CALLER, serve_signals,
	    "How busy a target is: schema/signals.json." },
	{ "POST", "/api/v1/write", HTTP_CALLER, serve_write,
	    "Prometheus' remote write 1.0, for `sources`." },
	{ "POST", "/v1/metrics", HTTP_CALLER, serve_otlp,
	    "OpenTelemetry's metrics (OTLP), for `sources`." },
	{ "*", "/v1/authz", HTTP_CALLER, serve_ext_authz, AUTHZ_HELP, true },
	{ "*", "/v1/authz/*", HTTP_CALLER, serve_ext_authz, AUTHZ_HELP, true },
	OPA_ROUTES(HTTP_VIEWER, serve_opa),
	{ "GET", "/metrics", HTTP_VIEWER, serve_metrics, "OpenMetrics." },
	{ "GET", "/health", HTTP_ANYBODY, serve_health,
	    "200 as soon as there is a state to obey." },
};

/* Applications of all users ask here, as they may on loopback: a socket's file
 * that only its owner may write to lets nobody else connect. */
enum { SOCKET_MODE = 0666 };

/* Whoever belongs to the cluster may look, but for other agents. */
static enum http_role
role_of(void *owner, const struct pki_identity *who)
{
	UNUSED(owner);
	return who->kind == PKI_AGENT ? HTTP_ANYBODY : HTTP_VIEWER;
}

struct http_door_config
agent_auth_config(struct agent_listeners *listeners, const char *address)
{
	return (struct http_door_config){
		.address = address,
		.insecure = listeners->runtime->config->insecure,
		.pki = listeners->runtime->pki,
		.tokens = listeners->runtime->config->http_tokens,
		.role = role_of,
		.hosts = listeners->runtime->config->http_hosts.items,
		.n_hosts = listeners->runtime->config->http_hosts.n,
		.tell = daemon_tokens_tell,
		.crowded = daemon_crowded_tell,
		.unix_mode = SOCKET_MODE,
		.owner = listeners,
	};
}

static enum err
serve_at(struct agent_listeners *listeners, const char *address,
    struct http_server **ret, struct diag *diag)
{
	const struct http_config config = {
		.door = agent_auth_config(listeners, address),
		.metrics = listeners->runtime->metrics,
		.routes = serve_routes,
		.n_routes = ARRAY_LEN(serve_routes),
	};

	return http_server_new(listeners->runtime->loop, &config, ret, diag);
}

enum err
agent_http_listen(struct agent_listeners *listeners, struct diag *diag)
{
	enum err e = OK;

	if (listeners->runtime->config->http_address[0] != '\0')
		e = serve_at(listeners,
		    listeners->runtime->config->http_address, &listeners->http,
		    diag);
	if (e == OK && listeners->runtime->config->socket[0] != '\0') {
		buf_printf(&listeners->unix_address, "unix:%s",
		    listeners->runtime->config->socket);
		e = serve_at(listeners, buf_cstr(&listeners->unix_address),
		    &listeners->http_unix, diag);
	}
	return e;
}
