/* HTTP for applications, on loopback or a Unix socket: may I call, how calls
 * ended, how busy a target is; and for operators /metrics and /health. On other
 * machines they need a token, since no certificate is an application's.
 *
 * Nothing here waits for a controller: answers come from the copy, and only
 * where a policy is asked (ask.c) they come a moment later, within its
 * deadline. A circuit that is not known is a 404 and no guess: only the
 * application knows whether a call without an answer is made. */
#include <stdio.h>

#include "agent/envoy/ext_authz.h"
#include "agent/ingest/push_api.h"
#include "agent/api/opa_api.h"
#include "metrics/collect/collect.h"

/* -- circuits ------------------------------------------------------------- */

/* "NAME/check": what is known of the request is posted. */
static void
serve_check(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	static const char suffix[] = "/check";
	struct str name = str_from_c(request->rest);

	if (!str_ends_with(name, str_from_c(suffix)))
		http_fail(answer, 405, "only .../check takes POST");
	else if (ask_check(owner, str_from(name.p, name.len - strlen(suffix)),
	    request, answer))
		return; /* answered, and counted, later */
	if (answer->status != 200)
		answer_count(owner, answer);
}

static struct str
query_or_none(const struct http_request *request, const char *name)
{
	const char *value = http_query(request, name);

	return value == NULL ? STR("") : str_from_c(value);
}

/* Nobody calls: there is nothing to take, and nothing to count. */
static bool
look_at(struct agent *agent, struct str name, struct gate_answer *ret)
{
	struct str key;
	const struct row_circuit *row = copy_find_circuit(agent->copy, name,
	    &key);

	if (!row->known)
		return false;
	*ret = gate_look(agent, key, row, clock_wall_ns());
	ret->counted = true;
	return true;
}

static void
serve_circuit(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;
	struct arena *arena = arena_new();
	struct str name = intake_instance(arena, str_from_c(request->rest),
	    query_or_none(request, "instance"));
	struct gate_answer gate;

	if (http_query(request, "look") != NULL ? look_at(agent, name, &gate) :
	    gate_check(agent, name, query_or_none(request, "key"),
	    clock_wall_ns(), &gate)) {
		answer_gate(agent, arena, &gate, answer);
	} else {
		http_fail(answer, 404, "there is no circuit %s, or more than "
		    "one ends so", request->rest);
		answer_count(agent, answer);
	}
	arena_free(arena);
}

static void
serve_circuits(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;
	struct arena *arena = arena_new();
	int64_t now_ns = clock_wall_ns();
	VEC(struct value) list = { 0 };
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	UNUSED(request);
	while (copy_next_circuit(agent->copy, &i, &key, &row)) {
		struct gate_answer gate = gate_look(agent, key, row, now_ns);

		avec_push(arena, &list, answer_gate_value(agent, arena, &gate));
	}
	answer_value(answer, wire_object(arena, (struct wire_field[]){
	    { "circuits", value_array(list.items, list.n) },
	    { NULL, VALUE_UNDEF } }));
	answer_count(agent, answer);
	arena_free(arena);
}

/* -- what applications say ------------------------------------------------ */

typedef enum err intake_fn(struct agent *agent, struct arena *arena,
    struct str body, int64_t now_ns, struct value *ret, struct diag *diag);

static void
serve_intake(struct agent *agent, intake_fn *fn,
    const struct http_request *request, struct http_answer *answer)
{
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	char text[512];
	struct value result;

	switch (fn(agent, arena, request->body, clock_wall_ns(), &result,
	    &diag)) {
	case OK:
		answer_value(answer, result);
		break;
	case ERR_BUSY:
		http_fail(answer, 429, "%s", diag.text);
		answer->retry_after_s = 1;
		break;
	default:
		diag_format(&diag, text, sizeof(text));
		http_fail(answer, 400, "%s", text);
		metric_add(agent->metrics, METRIC_OUTCOMES, "refused", NULL, 1);
		break;
	}
	answer_count(agent, answer);
	arena_free(arena);
}

static void
serve_outcomes(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	serve_intake(owner, intake_outcomes, request, answer);
}

static void
serve_signals(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	serve_intake(owner, intake_signals, request, answer);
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
	struct agent *agent = owner;
	struct diag diag = { 0 };

	if (strstr(http_header(request, "Content-Type"), "write.v2") != NULL) {
		http_fail(answer, 415, "remote write 1.0 is read here: leave "
		    "protobuf_message at prometheus.WriteRequest");
	} else {
		answer->status = 204;
		answer_sender(sources_write(agent->sources, request->body,
		    &diag), &diag, answer);
	}
	answer_count(agent, answer);
}

static void
serve_otlp(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;
	const struct source_body body = { request->body,
		http_header(request, "Content-Encoding"),
		strstr(http_header(request, "Content-Type"), "json") != NULL };
	struct diag diag = { 0 };
	enum err e = sources_metrics(agent->sources, &body, &answer->body,
	    &diag);

	if (e == OK && !body.is_json)
		answer->content_type = "application/x-protobuf";
	answer_sender(e, &diag, answer);
	answer_count(agent, answer);
}

/* -- operators ------------------------------------------------------------ */

static void
serve_metrics(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;

	UNUSED(request);
	answer_count(agent, answer);
	answer->content_type = METRICS_CONTENT_TYPE;
	metrics_render(agent->metrics, &answer->body);
}

bool
serve_is_well(const struct agent *agent)
{
	return copy_revision(agent->copy) != 0 || agent->synced;
}

/* With ?live any answer is good: a restart brings no state. */
static void
serve_health(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct agent *agent = owner;
	bool healthy = serve_is_well(agent);
	bool strange = request->role == HTTP_ANYBODY;
	struct arena *arena;

	/* So OPA's clients ask whether there is a policy. */
	if (opa_asks_health(request)) {
		opa_serve_health(request, policy_now(agent) != NULL, answer);
		answer_count(agent, answer);
		return;
	}
	arena = arena_new();
	if (!healthy && http_query(request, "live") == NULL)
		answer->status = 503;
	answer_value(answer, wire_object(arena, (struct wire_field[]){
	    { "healthy", value_bool(healthy) },
	    /* Strangers hear no more. */
	    { strange ? NULL : "agent", value_string_c(agent->config->id) },
	    { "region", value_string_c(agent->config->region) },
	    { "feed", feed_status(agent, arena) },
	    { "policy", policy_status(agent, arena) },
	    { NULL, VALUE_UNDEF } }));
	answer_count(agent, answer);
	arena_free(arena);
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
	{ "*", "/v1/authz", HTTP_CALLER, authz_serve, AUTHZ_HELP, true },
	{ "*", "/v1/authz/*", HTTP_CALLER, authz_serve, AUTHZ_HELP, true },
	OPA_ROUTES(HTTP_VIEWER, rest_serve),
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
serve_door(struct agent *agent, const char *address)
{
	return (struct http_door_config){
		.address = address,
		.insecure = agent->config->insecure,
		.pki = agent->pki,
		.tokens = agent->config->http_tokens,
		.role = role_of,
		.hosts = agent->config->http_hosts.items,
		.n_hosts = agent->config->http_hosts.n,
		.tell = daemon_tokens_tell,
		.crowded = daemon_crowded_tell,
		.unix_mode = SOCKET_MODE,
		.owner = agent,
	};
}

static enum err
serve_at(struct agent *agent, const char *address, struct http_server **ret,
    struct diag *diag)
{
	const struct http_config config = {
		.door = serve_door(agent, address),
		.metrics = agent->metrics,
		.routes = serve_routes,
		.n_routes = ARRAY_LEN(serve_routes),
	};

	return http_server_new(&agent->loop, &config, ret, diag);
}

enum err
serve_open(struct agent *agent, struct diag *diag)
{
	enum err e = OK;

	if (agent->config->http_address[0] != '\0')
		e = serve_at(agent, agent->config->http_address, &agent->http,
		    diag);
	if (e == OK && agent->config->socket[0] != '\0') {
		buf_printf(&agent->socket_url, "unix:%s",
		    agent->config->socket);
		e = serve_at(agent, buf_cstr(&agent->socket_url),
		    &agent->http_local, diag);
	}
	return e;
}

void
serve_close(struct agent *agent)
{
	http_server_free(agent->http);
	http_server_free(agent->http_local);
	agent->http = agent->http_local = NULL;
}
