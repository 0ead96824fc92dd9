/* Request handlers for Envoy's ext_authz filter, over gRPC and HTTP.
 *
 * The policy runs first, if one is configured, so that a request it denies
 * consumes no probe permit. The circuit is the one that the proxy names, or
 * else that of the longest matching route prefix. It is checked as for an
 * application's call. An unknown circuit fails open, so that a proxy
 * configuration that is ahead of or behind the circuits stops no traffic.
 *
 * Over HTTP a circuit denies with 429, because Envoy treats any 5xx as a
 * failure of the authorization service. */
#include <stdio.h>

#include "agent/envoy/internal.h"

#define HTTP_PREFIX "/v1/authz"

enum {
	AUTHZ_UNKNOWN_MAX = 64, /* Unknown circuit names that are logged. */
	CIRCUIT_DENIED_STATUS = 503, /* Status for the client when a circuit denies. */
};

/* -- Route matching --------------------------------------------------------- */

static struct str
strip_port(struct str host)
{
	size_t i = host.len;

	while (i > 0 && host.p[i - 1] >= '0' && host.p[i - 1] <= '9')
		i--;
	return i > 0 && host.p[i - 1] == ':' ? str_from(host.p, i - 1) : host;
}

/* Matches whole segments: "/pay" matches "/pay/x" and "/pay?x", but not "/payments". */
static bool
has_path_prefix(struct str path, struct str prefix)
{
	return str_starts_with(path, prefix) &&
	    (path.len == prefix.len || str_ends_with(prefix, STR("/")) ||
	    strchr("/?#", path.p[prefix.len]) != NULL);
}

/* A route for this host beats a route for any host; then the longest prefix wins. */
struct str
ext_authz_match_route(const struct envoy *envoy, struct str authority,
    struct str path)
{
	const struct config_list *routes = &envoy->runtime->config->authz_routes;
	struct str name = strip_port(authority), found = STR("");
	size_t best = 0;

	for (size_t i = 0; i < routes->n; i++) {
		struct str host, prefix, circuit;
		size_t score;

		if (agent_route_read(routes->items[i], &host, &prefix, &circuit,
		    NULL) != OK || !has_path_prefix(path, prefix) ||
		    (host.len != 0 && (host.len != name.len ||
		    strncasecmp(host.p, name.p, host.len) != 0)))
			continue;
		score = prefix.len + (host.len != 0 ? CONFIG_FILE_MAX : 0);
		if (score > best) {
			best = score;
			found = circuit;
		}
	}
	return found;
}

/* -- Circuit check ---------------------------------------------------------- */

/* Logs each unknown circuit name once. */
static void
log_unknown(struct envoy *envoy, struct str name)
{
	struct map *unknown = &envoy->unknown_circuits;
	char *copy;

	if (unknown->n == AUTHZ_UNKNOWN_MAX || map_has(unknown, name))
		return;
	copy = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(unknown, str_from(copy, name.len), copy));
	log_warn("allowing a proxy's requests for an unknown or ambiguous "
	    "circuit: circuit=" STR_FMT,
	    STR_ARG(name));
}

static void
add_header(struct arena *arena, struct opa_authz_result *ruling, const char *name,
    const char *value)
{
	const struct http_field header = { name, value };

	avec_push(arena, &ruling->lists[OPA_HEADERS], header);
}

/* Translates the policy's settings for callers into Envoy's request headers. */
static void
add_settings(struct arena *arena, struct value settings,
    struct opa_authz_result *ruling)
{
	static const struct {
		const char *name, *header;
	} rows[] = {
		{ "timeout_ms", "x-envoy-upstream-rq-timeout-ms" },
		{ "retries", "x-envoy-max-retries" },
	};
	int64_t n;

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const struct value *v = value_object_find(settings,
		    rows[i].name);

		if (v != NULL && value_to_int64(*v, &n) && n >= 0)
			add_header(arena, ruling, rows[i].header,
			    arena_printf(arena, "%lld", (long long)n));
	}
}

static struct str
encode_json(struct arena *arena, struct value v)
{
	struct buf text = { 0 };
	struct str copy;

	value_to_json(v, JSON_COMPACT, &text);
	buf_add_byte(&text, '\n');
	copy = str_from(arena_strndup(arena, text.data, text.len), text.len);
	buf_fini(&text);
	return copy;
}

/* Builds a circuit's denial. The client is untrusted, so it gets only the short
 * name, the state, the reason and the retry time. */
static void
deny(struct arena *arena, const struct admission_result *admission,
    struct opa_authz_result *ruling)
{
	struct str name = admission->key;
	int64_t wait_s = MAX((admission->retry_after_ms + 999) / 1000, 1);

	for (size_t i = name.len; i > 0; i--)
		if (name.p[i - 1] == '/') {
			name = str_from(name.p + i, name.len - i);
			break;
		}
	*ruling = (struct opa_authz_result){ .denied = true,
		.status = CIRCUIT_DENIED_STATUS };
	add_header(arena, ruling, "content-type", "application/json");
	/* An override may have no end time. */
	if (admission->retry_after_ms != 0 || admission->state != ROW_OPEN)
		add_header(arena, ruling, "retry-after", arena_printf(arena,
		    "%lld", (long long)wait_s));
	ruling->body = encode_json(arena, wire_object(arena, (struct wire_field[]){
	    { "circuit", value_string(name) },
	    { "state", row_enum_value(ROW_ENUM_state, (int)admission->state) },
	    { "reason", value_string_c(admission->reason) },
	    { NULL, VALUE_UNDEF } }));
}

void
ext_authz_check_circuit(struct envoy *envoy, struct arena *arena,
    const struct opa_envoy_route *request, struct opa_authz_result *ruling)
{
	struct str name = request->circuit.len != 0 ? request->circuit :
	    ext_authz_match_route(envoy, request->host, request->path);
	struct value policy_metadata = ruling->metadata, metadata;
	struct admission_result admission;

	if (ruling->denied)
		return; /* A request that the policy denied must not consume a permit. */
	if (name.len == 0 || !admission_check(envoy->breakers, name, request->key,
	    clock_wall_ns(), &admission)) {
		metric_add(envoy->runtime->metrics, METRIC_CHECKS, "",
		    "unknown", 1);
		if (name.len != 0)
			log_unknown(envoy, name);
		return;
	}
	admission_record(envoy->breakers, arena, &admission);
	/* The access log returns the circuit and generation to access_log.c. */
	metadata = wire_object(arena, (struct wire_field[]){
	    { "circuit", value_string(admission.key) },
	    { "state", row_enum_value(ROW_ENUM_state, (int)admission.state) },
	    { "generation", wire_u64(arena, admission.generation) },
	    { "revision", wire_u64(arena, state_cache_revision(envoy->cache)) },
	    { NULL, VALUE_UNDEF } });
	if (admission.allow)
		add_settings(arena, admission.settings, ruling);
	else
		deny(arena, &admission, ruling);
	ruling->metadata = policy_metadata.tag == VALUE_OBJECT ?
	    value_merge(arena, policy_metadata, metadata) :
	    metadata;
}

/* -- gRPC ------------------------------------------------------------------- */

/* Completes a Check call. If the policy failed, the call fails and the proxy's
 * failure mode decides, as if the agent were down. */
static void
finish_grpc(struct authz_eval *eval)
{
	struct grpc_call *call = eval->data;

	if (eval->e != OK) {
		grpc_end(call, GRPC_INTERNAL, "%s", eval->diag.text);
		return;
	}
	ext_authz_check_circuit(eval->envoy, eval->arena, &eval->request,
	    &eval->ruling);
	opa_envoy_respond(call, &eval->ruling);
}

void
ext_authz_handle_check(struct envoy *envoy, struct grpc_call *call,
    struct str message)
{
	struct authz_eval *eval = authz_eval_new(envoy);
	struct diag diag = { 0 };
	enum err e;

	eval->message = str_from(arena_strndup(eval->arena, message.p, message.len),
	    message.len);
	eval->done = finish_grpc;
	eval->data = call;
	e = opa_envoy_decode_route(eval->message, &eval->request, &diag);
	if (e == OK && authz_eval_is_enabled(envoy) &&
	    !authz_eval_try_inline(eval)) {
		e = authz_eval_submit(eval, &diag);
		if (e == OK) {
			call->data = eval;
			return;
		}
	}
	if (e == OK) {
		finish_grpc(eval);
	} else {
		grpc_end(call, e == ERR_SYNTAX ? GRPC_INVALID_ARGUMENT :
		    GRPC_UNAVAILABLE, "%s", diag.text);
	}
	authz_eval_free(eval);
}

void
ext_authz_handle_cancel(struct grpc_call *call)
{
	struct authz_eval *eval = call->data;

	atomic_store(&eval->cancel, true);
	eval->data = NULL;
}

/* -- HTTP ------------------------------------------------------------------- */

unsigned
ext_authz_http_status(const struct opa_authz_result *ruling)
{
	if (!ruling->denied)
		return 200;
	return ruling->status >= 500 ? 429 : ruling->status < 300 ? 403 :
	    ruling->status;
}

/* Builds the HTTP response. For an allowed request, Envoy forwards only the
 * headers that its configuration lists. */
static void
build_http_response(struct authz_eval *eval, struct http_response *response)
{
	const struct http_field end = { NULL, NULL };
	struct opa_fields *headers = &eval->ruling.lists[OPA_HEADERS];

	ext_authz_check_circuit(eval->envoy, eval->arena, &eval->request,
	    &eval->ruling);
	avec_push(eval->arena, headers, end);
	response->fields = headers->items;
	response->content_type = NULL; /* The ruling's headers include the content type. */
	response->status = ext_authz_http_status(&eval->ruling);
	buf_add_str(&response->body, eval->ruling.body);
	response->arena = eval->arena;
	eval->arena = NULL;
	agent_response_count(eval->envoy->runtime->metrics, response);
}

static void
finish_http(struct authz_eval *eval)
{
	struct http_response response;

	http_response_init(&response);
	if (eval->e == OK) {
		build_http_response(eval, &response);
	} else {
		http_fail(&response, 503, "%s", eval->diag.text);
		agent_response_count(eval->envoy->runtime->metrics, &response);
	}
	http_deferred_complete(eval->data, &response);
}

static struct str
copy_string(struct arena *arena, const char *text)
{
	return str_from_c(arena_strdup(arena, text));
}

void
ext_authz_handle_http(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	struct authz_eval *eval = authz_eval_new(envoy);
	struct diag diag = { 0 };

	eval->request.circuit = copy_string(eval->arena, http_header(request,
	    "x-regent-circuit"));
	eval->request.host = copy_string(eval->arena, http_header(request, "Host"));
	eval->request.path = copy_string(eval->arena, http_target(request) +
	    strlen(HTTP_PREFIX));
	if (authz_eval_is_enabled(envoy))
		eval->attributes = opa_envoy_attributes(eval->arena, request,
		    eval->request.path);
	if (!authz_eval_is_enabled(envoy) ||
	    (request->body.len <= OPA_FAST_BODY && authz_eval_try_inline(eval))) {
		build_http_response(eval, response);
		authz_eval_free(eval);
		return;
	}
	eval->done = finish_http;
	if (authz_eval_submit(eval, &diag) == OK) {
		eval->data = http_defer(request);
		return;
	}
	http_fail(response, 503, "%s", diag.text);
	agent_response_count(envoy->runtime->metrics, response);
	authz_eval_free(eval);
}
