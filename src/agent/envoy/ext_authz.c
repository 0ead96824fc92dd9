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
#define NO_POLICY "no policy is loaded yet"

enum {
	AUTHZ_UNKNOWN_MAX = 64, /* Unknown circuit names that are logged. */
	UNKNOWN_NAME_MAX = 256, /* Bytes that are kept of such a name. */
	/* Limits for the headers of an HTTP response. Envoy accepts 100 by default. */
	HTTP_FIELDS_MAX = 90,
	HTTP_FIELD_BYTES_MAX = 12 << 10,
	HTTP_DENIAL_BODY_MAX = 64 << 10, /* The server may replace a larger response with 503. */
	CIRCUIT_DENIED_STATUS = 503, /* Status for the client when a circuit denies. */
	/* Two entries a second apart show a download, and Envoy may buffer them for one more. */
	ENVOY_NOTICE_MS = 3000,
};

/* -- Route matching --------------------------------------------------------- */

/* Removes the port, and the final dot of a fully qualified name. */
static struct str
host_name(struct str host)
{
	size_t i = host.len;

	while (i > 0 && host.p[i - 1] >= '0' && host.p[i - 1] <= '9')
		i--;
	if (i > 0 && host.p[i - 1] == ':')
		host.len = i - 1;
	host.len -= str_ends_with(host, STR("."));
	return host;
}

/* Matches whole segments: "/pay" matches "/pay/x", but not "/payments". */
static bool
has_path_prefix(struct str path, struct str prefix)
{
	return str_starts_with(path, prefix) &&
	    (path.len == prefix.len || str_ends_with(prefix, STR("/")) ||
		path.p[prefix.len] == '/');
}

/* A route for this host beats a route for any host; then the longest prefix wins. */
struct str
ext_authz_match_route(const struct envoy *envoy, struct arena *arena, struct str authority,
    struct str target)
{
	const struct config_list *routes = &envoy->runtime->config->authz_routes;
	struct str name = host_name(authority), found = STR("");
	struct str path = opa_envoy_normalize_path(arena, target).text;
	size_t best = 0;

	for (size_t i = 0; i < routes->n; i++) {
		struct str host, prefix, circuit;
		size_t score;

		if (agent_route_read(routes->items[i], &host, &prefix, &circuit, NULL) != OK)
			continue;
		prefix = opa_envoy_normalize_path(arena, prefix).text;
		host.len -= str_ends_with(host, STR("."));
		if (!has_path_prefix(path, prefix) ||
		    (host.len != 0 &&
			(host.len != name.len || strncasecmp(host.p, name.p, host.len) != 0)))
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

void
proxy_log_unknown(struct envoy *envoy, struct str name)
{
	struct map *unknown = &envoy->unknown_circuits;
	char *copy;

	name.len = MIN(name.len, (size_t)UNKNOWN_NAME_MAX);
	if (unknown->n == AUTHZ_UNKNOWN_MAX || map_has(unknown, name))
		return;
	copy = mem_memdup0(name.p, name.len);
	(void)map_put(unknown, str_from(copy, name.len), copy);
	log_warn(
	    "allowing a proxy's requests for an unknown or ambiguous circuit: circuit=" STR_FMT,
	    STR_ARG(name));
}

struct str
proxy_scoped_name(struct envoy *envoy, struct arena *arena, struct str namespace, struct str name)
{
	struct str scoped = scoped_name(arena, namespace, name);

	if (scoped.len == 0 && name.len != 0)
		proxy_log_unknown(envoy,
		    str_from_c(arena_printf(arena, STR_FMT " namespace=" STR_FMT, STR_ARG(name),
			STR_ARG(namespace))));
	return scoped;
}

static void
add_header(struct arena *arena, struct opa_authz_result *ruling, const char *name,
    const char *value)
{
	const struct http_field header = { name, value };

	avec_push(arena, &ruling->lists[OPA_HEADERS], header);
}

bool
proxy_admit(struct envoy *envoy, struct arena *arena, struct str name, struct str caller,
    uint32_t notice_ms, struct admission_result *ret)
{
	if (name.len != 0 && admission_check(envoy->breakers, name, caller, clock_wall_ns(), ret)) {
		admission_record(envoy->breakers, arena, ret);
		if (ret->allow)
			inflight_expect_notice(envoy->breakers, ret->key, notice_ms);
		return true;
	}
	metric_add(envoy->runtime->metrics, METRIC_CHECKS, "", "unknown", 1);
	if (name.len != 0)
		proxy_log_unknown(envoy, name);
	return false;
}

uint64_t
proxy_retry_after_s(const struct admission_result *admission)
{
	return (uint64_t)MAX((admission->retry_after_ms + 999) / 1000, 1);
}

static struct str
encode_json(struct arena *arena, struct value v)
{
	struct buf text = { 0 };

	value_to_json(v, JSON_COMPACT, &text);
	buf_add_byte(&text, '\n');
	return buf_move(arena, &text);
}

/* Builds a circuit's denial. The client is untrusted, so it gets only the short
 * name, the state, the reason and the retry time. */
static void
deny(struct arena *arena, const struct admission_result *admission, struct opa_authz_result *ruling)
{
	struct str name = admission->key;

	for (size_t i = name.len; i > 0; i--)
		if (name.p[i - 1] == '/') {
			name = str_from(name.p + i, name.len - i);
			break;
		}
	*ruling = (struct opa_authz_result){ .denied = true, .status = CIRCUIT_DENIED_STATUS };
	add_header(arena, ruling, "content-type", "application/json");
	proxy_header_add(arena, &ruling->lists[OPA_HEADERS], "retry-after",
	    proxy_retry_after_s(admission));
	ruling->body = encode_json(arena,
	    OBJECT(arena, { "circuit", value_string(name) },
		{ "state", row_enum_value(ROW_ENUM_state, (int)admission->state) },
		{ "reason", value_string(admission_reason(admission)) }));
}

void
ext_authz_check_circuit(struct envoy *envoy, struct arena *arena, struct str namespace,
    const struct opa_envoy_route *request, struct opa_authz_result *ruling)
{
	struct str name = request->circuit.len != 0 ?
	    request->circuit :
	    ext_authz_match_route(envoy, arena, request->host, request->path);
	struct value policy_metadata = ruling->metadata, metadata;
	struct retry_grant grant = { VALUE_UNDEF, VALUE_UNDEF, VALUE_UNDEF };
	struct admission_result admission;

	if (ruling->denied)
		return; /* A request that the policy denied must not consume a permit. */
	name = proxy_scoped_name(envoy, arena, namespace, name);
	if (!proxy_admit(envoy, arena, name, request->key, ENVOY_NOTICE_MS, &admission))
		return;
	if (admission.allow)
		grant = proxy_settings_apply(envoy, arena, &admission, request,
		    &ruling->lists[OPA_HEADERS]);
	else
		deny(arena, &admission, ruling);
	/* The access log returns the circuit and generation to access_log.c. */
	metadata = OBJECT(arena, { "circuit", value_string(admission.key) },
	    { "state", row_enum_value(ROW_ENUM_state, (int)admission.state) },
	    { "generation", wire_u64(arena, admission.generation) },
	    { "granted_retries", grant.retries }, { "retry_after_max_s", grant.retry_after_max_s },
	    { "retry_within_ms", grant.retry_within_ms },
	    { "revision", wire_u64(arena, state_cache_revision(envoy->cache)) });
	ruling->metadata = policy_metadata.tag == VALUE_OBJECT ?
	    value_merge(arena, policy_metadata, metadata) :
	    metadata;
}

/* -- gRPC ------------------------------------------------------------------- */

static void
respond_grpc(struct authz_eval *eval, const struct opa_authz_result *ruling)
{
	opa_envoy_respond(eval->data, ruling);
}

void
ext_authz_handle_check(struct envoy *envoy, struct grpc_call *call, struct str message)
{
	struct authz_eval *eval;

	if (!authz_eval_is_ready(envoy)) {
		grpc_end(call, GRPC_UNAVAILABLE, NO_POLICY);
		return;
	}
	eval = authz_eval_new(envoy, call->namespace);
	eval->message = str_from(arena_strndup(eval->arena, message.p, message.len), message.len);
	eval->respond = respond_grpc;
	eval->data = call;
	if (authz_eval_start(eval, call->deadline_ns)) {
		call->data = eval;
		return;
	}
	respond_grpc(eval, &eval->ruling);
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
	return ruling->status >= 500 ? 429 : ruling->status < 300 ? 403 : ruling->status;
}

static bool
fits_http_response(const struct opa_fields *headers)
{
	size_t bytes = 0;

	for (size_t i = 0; i < headers->n; i++)
		bytes += strlen(headers->items[i].name) + strlen(headers->items[i].value);
	return headers->n <= HTTP_FIELDS_MAX && bytes <= HTTP_FIELD_BYTES_MAX;
}

/* Builds the HTTP response, which takes the arena if the ruling has headers. For an
 * allowed request, Envoy forwards only the headers that its configuration lists. */
static void
build_http_response(struct authz_eval *eval, struct opa_authz_result ruling,
    struct http_response *response)
{
	const struct http_field end = { NULL, NULL };
	struct opa_fields *headers = &ruling.lists[OPA_HEADERS];

	if (!fits_http_response(headers) || ruling.body.len > HTTP_DENIAL_BODY_MAX)
		ruling = opa_envoy_denial(ERR_LIMIT);
	if (headers->n != 0) {
		avec_push(eval->arena, headers, end);
		response->fields = headers->items;
		response->arena = eval->arena;
		eval->arena = NULL;
	}
	response->content_type = NULL; /* The ruling's headers include the content type. */
	response->status = ext_authz_http_status(&ruling);
	buf_add_str(&response->body, ruling.body);
	agent_response_count(eval->envoy->runtime->metrics, response);
}

static void
respond_http(struct authz_eval *eval, const struct opa_authz_result *ruling)
{
	struct http_response response;

	http_response_init(&response);
	build_http_response(eval, *ruling, &response);
	http_deferred_complete(eval->data, &response);
}

/* Returns the monotonic time at which Envoy stops waiting, or INT64_MAX. */
static int64_t
http_deadline_ns(const struct http_request *request)
{
	const char *text = http_header(request, "x-envoy-expected-rq-timeout-ms");
	uint64_t ms;

	return str_to_u64(str_from_c(text), &ms) && ms != 0 && ms <= INT32_MAX ?
	    clock_mono_ns() + (int64_t)ms * NS_PER_MS :
	    INT64_MAX;
}

void
ext_authz_handle_http(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	const char *target = http_target(request);
	bool has_prefix = str_starts_with(str_from_c(target), STR(HTTP_PREFIX));
	struct authz_eval *eval;

	if (!has_prefix || !authz_eval_is_ready(envoy)) {
		if (has_prefix)
			http_fail(response, 503, NO_POLICY);
		else
			http_fail(response, 400, HTTP_PREFIX " must not be percent-encoded");
		agent_response_count(envoy->runtime->metrics, response);
		return;
	}
	eval = authz_eval_new(envoy, request->namespace);
	eval->message = opa_envoy_encode_request(eval->arena, request,
	    str_from_c(target + strlen(HTTP_PREFIX)));
	eval->respond = respond_http;
	if (authz_eval_start(eval, http_deadline_ns(request))) {
		eval->data = http_defer(request);
		return;
	}
	build_http_response(eval, eval->ruling, response);
	authz_eval_free(eval);
}
