/* What a proxy asks before it calls a service: may this request pass?
 *
 * The circuit is the one that the proxy names, or that of the longest route which the
 * request fits. It is asked as by an application that is about to call: a probe or a
 * share is let through. One that nobody knows denies nobody: a proxy's configuration
 * that is ahead of the circuit's, or behind it, stops no traffic.
 *
 * Where the policy has a say it comes first: whom it denies takes no probe from others.
 *
 * Over HTTP a denial by a circuit is a 429, since Envoy takes each 5xx for a fault of
 * ours. */
#include <stdio.h>

#include "agent/envoy/internal.h"

#define PATH "/v1/authz"

enum {
	AUTHZ_UNKNOWN_MAX = 64, /* Unknown circuit names that are logged. */
	DENIED = 503, /* by a circuit */
	ANSWER_USUAL = 256, /* bytes */
};

/* -- which circuit -------------------------------------------------------- */

/* Without its port. */
static struct str
name_of(struct str host)
{
	size_t i = host.len;

	while (i > 0 && host.p[i - 1] >= '0' && host.p[i - 1] <= '9')
		i--;
	return i > 0 && host.p[i - 1] == ':' ? str_from(host.p, i - 1) : host;
}

/* "/pay" is the prefix of "/pay/x" and "/pay?x", and not of "/payments". */
static bool
is_below(struct str path, struct str prefix)
{
	return str_starts_with(path, prefix) &&
	    (path.len == prefix.len || str_ends_with(prefix, STR("/")) ||
	    strchr("/?#", path.p[prefix.len]) != NULL);
}

/* A route of this host goes before one of any, and then the longest. */
struct str
ext_authz_match_route(const struct envoy *envoy, struct str at, struct str path)
{
	const struct config_texts *routes = &envoy->runtime->config->authz_routes;
	struct str name = name_of(at), found = STR("");
	size_t best = 0;

	for (size_t i = 0; i < routes->n; i++) {
		struct str host, prefix, circuit;
		size_t worth;

		if (agent_route_read(routes->items[i], &host, &prefix, &circuit,
		    NULL) != OK || !is_below(path, prefix) ||
		    (host.len != 0 && (host.len != name.len ||
		    strncasecmp(host.p, name.p, host.len) != 0)))
			continue;
		worth = prefix.len + (host.len != 0 ? CONFIG_FILE_MAX : 0);
		if (worth > best) {
			best = worth;
			found = circuit;
		}
	}
	return found;
}

/* -- what it says --------------------------------------------------------- */

/* Once for each name. */
static void
log_unknown(struct envoy *envoy, struct str name)
{
	struct map *unknown = &envoy->unknown_circuits;
	char *copy;

	if (unknown->n == AUTHZ_UNKNOWN_MAX || map_has(unknown, name))
		return;
	copy = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(unknown, str_from(copy, name.len), copy));
	log_warn("a proxy asks for the circuit " STR_FMT ", which is not "
	    "there, or more than one ends so: its requests pass",
	    STR_ARG(name));
}

static void
add_header(struct arena *arena, struct opa_ruling *ruling, const char *name,
    const char *value)
{
	const struct http_field header = { name, value };

	avec_push(arena, &ruling->lists[OPA_HEADERS], header);
}

/* What the policy tells callers of this circuit, in Envoy's words. */
static void
add_settings(struct arena *arena, struct value settings,
    struct opa_ruling *ruling)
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
json_of(struct arena *arena, struct value v)
{
	struct buf text = { 0 };
	struct str copy;

	value_to_json(v, JSON_COMPACT, &text);
	buf_add_byte(&text, '\n');
	copy = str_from(arena_strndup(arena, text.data, text.len), text.len);
	buf_fini(&text);
	return copy;
}

/* The client hears which circuit it is, and when to come again; no more, since it may be
 * anybody. */
static void
deny(struct arena *arena, const struct admission_result *gate,
    struct opa_ruling *ruling)
{
	struct str name = gate->key;
	int64_t wait_s = MAX((gate->retry_after_ms + 999) / 1000, 1);

	for (size_t i = name.len; i > 0; i--)
		if (name.p[i - 1] == '/') {
			name = str_from(name.p + i, name.len - i);
			break;
		}
	*ruling = (struct opa_ruling){ .denied = true, .status = DENIED };
	add_header(arena, ruling, "content-type", "application/json");
	/* A hold may have no end. */
	if (gate->retry_after_ms != 0 || gate->state != ROW_OPEN)
		add_header(arena, ruling, "retry-after", arena_printf(arena,
		    "%lld", (long long)wait_s));
	ruling->body = json_of(arena, wire_object(arena, (struct wire_field[]){
	    { "circuit", value_string(name) },
	    { "state", row_word_value(ROW_WORDS_state, (int)gate->state) },
	    { "reason", value_string_c(gate->reason) },
	    { NULL, VALUE_UNDEF } }));
}

void
ext_authz_check_circuit(struct envoy *envoy, struct arena *arena,
    const struct authz_request *request, struct opa_ruling *ruling)
{
	struct str name = request->circuit.len != 0 ? request->circuit :
	    ext_authz_match_route(envoy, request->host, request->path);
	struct value said = ruling->metadata, metadata;
	struct admission_result gate;

	if (ruling->denied)
		return; /* it takes no probe from others */
	if (name.len == 0 || !admission_check(envoy->breakers, name, request->key,
	    clock_wall_ns(), &gate)) {
		metric_add(envoy->runtime->metrics, METRIC_CHECKS, "",
		    "unknown", 1);
		if (name.len != 0)
			log_unknown(envoy, name);
		return;
	}
	admission_record(envoy->breakers, arena, &gate);
	/* The access log brings circuit and generation back (accesslog.c). */
	metadata = wire_object(arena, (struct wire_field[]){
	    { "circuit", value_string(gate.key) },
	    { "state", row_word_value(ROW_WORDS_state, (int)gate.state) },
	    { "generation", wire_u64(arena, gate.generation) },
	    { "revision", wire_u64(arena, state_cache_revision(envoy->cache)) },
	    { NULL, VALUE_UNDEF } });
	if (gate.allow)
		add_settings(arena, gate.settings, ruling);
	else
		deny(arena, &gate, ruling);
	ruling->metadata = said.tag == VALUE_OBJECT ? value_merge(arena, said,
	    metadata) : metadata;
}

/* -- by gRPC -------------------------------------------------------------- */

static void
answer_call(struct grpc_call *call, const struct opa_ruling *ruling)
{
	struct buf out = { 0 };

	buf_reserve(&out, ANSWER_USUAL);
	ext_authz_encode_response(ruling, &out);
	grpc_answer(call, buf_str(&out));
	buf_fini(&out);
}

/* Where the policy fails it is the proxy's own configuration that says what becomes of
 * the request, as where there is no agent. */
static void
call_decided(struct authz_eval *d)
{
	struct grpc_call *call = d->data;

	if (d->e != OK) {
		grpc_end(call, GRPC_INTERNAL, "%s", d->diag.text);
		return;
	}
	ext_authz_check_circuit(d->envoy, d->arena, &d->request, &d->ruling);
	answer_call(call, &d->ruling);
}

void
ext_authz_handle_check(struct envoy *envoy, struct grpc_call *call,
    struct str message)
{
	struct authz_eval *d = authz_eval_new(envoy);
	struct diag diag = { 0 };
	enum err e;

	d->message = str_from(arena_strndup(d->arena, message.p, message.len),
	    message.len);
	d->done = call_decided;
	d->data = call;
	e = ext_authz_decode_request(d->message, &d->request, &diag);
	if (e == OK && authz_eval_is_enabled(envoy) && !authz_eval_try_inline(d)) {
		e = authz_eval_submit(d, &diag);
		if (e == OK) {
			call->data = d;
			return;
		}
	}
	if (e == OK) {
		call_decided(d);
	} else {
		grpc_end(call, e == ERR_SYNTAX ? GRPC_INVALID_ARGUMENT :
		    GRPC_UNAVAILABLE, "%s", diag.text);
	}
	authz_eval_free(d);
}

void
ext_authz_handle_oversized(struct grpc_call *call)
{
	answer_call(call, &(struct opa_ruling){ .denied = true, .status = 413 });
}

void
ext_authz_handle_cancel(struct grpc_call *call)
{
	struct authz_eval *d = call->data;

	atomic_store(&d->cancel, true);
	d->data = NULL;
}

/* -- over HTTP ------------------------------------------------------------ */

/* A policy may deny with a page that is a 200 for the client. */
unsigned
ext_authz_http_status(const struct opa_ruling *ruling)
{
	if (!ruling->denied)
		return 200;
	return ruling->status >= 500 ? 429 : ruling->status < 300 ? 403 :
	    ruling->status;
}

/* Of a request that passes Envoy takes those headers that its configuration names. */
static void
answer_http(struct authz_eval *d, struct http_answer *answer)
{
	const struct http_field end = { NULL, NULL };
	struct opa_fields *headers = &d->ruling.lists[OPA_HEADERS];

	ext_authz_check_circuit(d->envoy, d->arena, &d->request, &d->ruling);
	avec_push(d->arena, headers, end);
	answer->fields = headers->items;
	answer->content_type = NULL; /* it is among them */
	answer->status = ext_authz_http_status(&d->ruling);
	buf_add_str(&answer->body, d->ruling.body);
	answer->arena = d->arena;
	d->arena = NULL;
	agent_response_count(d->envoy->runtime->metrics, answer);
}

static void
http_decided(struct authz_eval *d)
{
	struct http_answer answer;

	http_answer_init(&answer);
	if (d->e == OK) {
		answer_http(d, &answer);
	} else {
		http_fail(&answer, 503, "%s", d->diag.text);
		agent_response_count(d->envoy->runtime->metrics, &answer);
	}
	http_later_end(d->data, &answer);
}

static struct str
copy_of(struct arena *arena, const char *text)
{
	return str_from_c(arena_strdup(arena, text));
}

void
ext_authz_handle_http(struct envoy *envoy, const struct http_request *request,
    struct http_answer *answer)
{
	struct authz_eval *d = authz_eval_new(envoy);
	struct diag diag = { 0 };

	d->request.circuit = copy_of(d->arena, http_header(request,
	    "x-regent-circuit"));
	d->request.host = copy_of(d->arena, http_header(request, "Host"));
	d->request.path = copy_of(d->arena, http_target(request) +
	    strlen(PATH));
	if (authz_eval_is_enabled(envoy))
		d->attributes = opa_envoy_attributes(d->arena, request,
		    d->request.path);
	if (!authz_eval_is_enabled(envoy) ||
	    (request->body.len <= OPA_QUICK_BODY && authz_eval_try_inline(d))) {
		answer_http(d, answer);
		authz_eval_free(d);
		return;
	}
	d->done = http_decided;
	if (authz_eval_submit(d, &diag) == OK) {
		d->data = http_later(request);
		return;
	}
	http_fail(answer, 503, "%s", diag.text);
	agent_response_count(envoy->runtime->metrics, answer);
	authz_eval_free(d);
}
