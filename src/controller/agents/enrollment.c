/* Agent enrollment (TLS bootstrapping) with a one-time join token.
 *
 * 1. The CLI generates a token, and the leader stores its verifier.
 * 2. The agent signs its certificate request with the token and posts it to any
 *    member.
 * 3. That member has the leader verify and consume the token, then issues the
 *    certificate.
 *
 * net/pki/enrollment.c explains why none of these messages is secret. An agent
 * that has a certificate renews it over its session instead. */
#include "controller/agents/enrollment.h"

#include <stdio.h>

#include "base/region_key.h"
#include "controller/agents/cert_issuer.h"
#include "net/pki/node_identity.h"

enum {
	PENDING_MAX = 32, /* unauthenticated requests that wait for the leader */
	LEADER_TIMEOUT_MS = 10000,
	BODY_BYTES_MAX = 4096, /* bytes */
};

struct enrollment {
	const struct runtime *rt;
	struct rpc *rpc;
	struct node_enrollment *nodes; /* NULL without the key node-agents */
	unsigned n_pending; /* requests that wait for the leader */
};

/* A token that is being committed. */
struct token_proposal {
	const struct runtime *rt;
	struct request *request;
};

#define ENROLL_ARGS(FIELD) \
	FIELD(agent, STR, REQUIRED, "agent ID") \
	FIELD(region, STR, REQUIRED, "region of the agent") \
	FIELD(request, STR, REQUIRED, "certificate signing request, in PEM") \
	FIELD(proof, STR, REQUIRED, "signature of the request by the token, in hex")
WIRE_STRUCT(enroll_args, ENROLL_ARGS)

/* Creating tokens */

static void
on_token_stored(enum err e, const struct state_result *result, void *data)
{
	const struct token_proposal *proposal = data;
	struct request *request = proposal->request;
	unsigned char fingerprint[PKI_FINGERPRINT_SIZE];
	char hex[2 * PKI_FINGERPRINT_SIZE + 1];

	if (e != OK || result->code != OK) {
		request_fail(request, e != OK ? e : result->code, "%s",
		    e != OK ? err_text(e) : result->text);
		return;
	}
	if (proposal->rt->url == NULL) {
		request_fail(request, ERR_CLOSED,
		    "this controller is shutting down: create the token on another one");
		return;
	}
	pki_authority_fingerprint(proposal->rt->pki, fingerprint);
	hex_encode(fingerprint, sizeof(fingerprint), hex);
	request_done(request,
	    value_object_with(request->arena,
		value_object_with(request->arena, result->value, value_string_c("url"),
		    value_string_c(proposal->rt->url)),
		value_string_c("authority"), value_string_c(hex)),
	    result->revision);
}

void
enrollment_create_token(const struct enrollment *enrollment, struct request *request)
{
	const struct runtime *rt = enrollment->rt;
	struct token_proposal *proposal = arena_alloc(request->arena, sizeof(*proposal));
	const struct state_command command = { .kind = STATE_CREATE_JOIN_TOKEN,
		.args = request->args,
		.principal = request->principal,
		.rbac_enforced = request->rbac_enforced,
		.client = request->client,
		.seq = request->seq };
	struct diag diag = { 0 };

	*proposal = (struct token_proposal){ rt, request };
	if (rt->pki == NULL)
		request_fail(request, ERR_UNSUPPORTED,
		    "agents need no join token, because this controller has no pki-dir");
	else if (pki_check_issuer(rt->pki, 0, &diag) != OK)
		request_fail(request, ERR_UNSUPPORTED,
		    "%s: follow \"Write a controller's certificates\" in regent help tls",
		    diag.text);
	else if (rt->url == NULL)
		request_fail(request, ERR_UNSUPPORTED,
		    "agents cannot enroll, because this controller has no http-address");
	else if (replica_submit(request->replica, &command, on_token_stored, proposal, &diag) != OK)
		request_fail_diag(request, &diag);
}

/* Redeeming tokens, on the leader */

static void
on_token_consumed(enum err e, const struct state_result *result, void *data)
{
	struct request *request = data;

	if (e == OK && result->code == OK)
		request_done(request, VALUE_UNDEF, result->revision);
	else
		request_fail(request, e != OK ? e : result->code, "%s",
		    e != OK ? err_text(e) : result->text);
}

/* Reads the agent's token. Returns ERR_DENIED if there is none. */
static enum err
read_token(struct request *request, const struct enroll_args *enroll_args, struct row_token *ret,
    struct diag *diag)
{
	struct state_view *view;
	struct value row = VALUE_UNDEF;
	enum err e = replica_open_view(request->replica, &view, diag);

	if (e != OK)
		return e;
	e = state_get(view, STATE_TABLE_TOKEN, AGENT_KEY(enroll_args->region, enroll_args->agent),
	    request->arena, &row, diag);
	state_view_close(view);
	row_token_read(row, ret);
	return e != ERR_NOTFOUND ? e : err_set(diag, ERR_DENIED, "unknown join token");
}

static void
redeem_token(struct request *request)
{
	struct arena *arena = request->arena;
	char used[SHA256_HEX_SIZE];
	struct state_command command = { .kind = STATE_USE_JOIN_TOKEN,
		.principal = request->principal };
	struct diag diag = { 0 };
	struct enroll_args enroll_args;
	struct row_token token = { .known = false };
	enum err e;

	enroll_args_read(request->args, &enroll_args);
	e = pki_request_key(enroll_args.request, used, &diag);
	if (e == OK)
		e = read_token(request, &enroll_args, &token, &diag);
	if (e == OK)
		e = pki_proof_check(token.proof,
		    arena_strndup(arena, enroll_args.region.p, enroll_args.region.len),
		    arena_strndup(arena, enroll_args.agent.p, enroll_args.agent.len),
		    enroll_args.request, enroll_args.proof, &diag);
	/* A repeated request succeeds without a proposal, so replays cannot
	 * fill the Raft log. */
	if (e == OK && str_eq_c(token.used, used) && str_eq(token.region, enroll_args.region) &&
	    token.until > clock_wall_ns()) {
		request_done(request, VALUE_UNDEF, 0);
		return;
	}
	if (e == OK) {
		command.args = wire_object(arena,
		    ARGS_FIELDS(use_join_token, .agent = value_string(enroll_args.agent),
			.region = value_string(enroll_args.region),
			.proof = value_string(token.proof),
			.used = value_string_c(arena_strdup(arena, used))));
		e = replica_submit(request->replica, &command, on_token_consumed, request, &diag);
	}
	if (e != OK)
		request_fail_diag(request, &diag);
}

/* The HTTP endpoint */

struct pending_enrollment {
	struct enrollment *enrollment;
	struct http_deferred *later;
	struct net_timer *timer; /* fires after the HTTP handler has returned */
	const char *region, *agent;
	struct str request; /* these three are in the request's arena */
};

/* Issues the certificate if the leader accepted the token, and sends the HTTP
 * response. */
static void
on_token_checked(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct pending_enrollment *pending = request->owner;
	struct value certificate = VALUE_UNDEF, authorities = VALUE_UNDEF;
	struct http_response response;
	struct diag diag = { 0 };

	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	http_response_init(&response);
	pending->enrollment->n_pending--;
	net_timer_free(pending->timer);
	if (code == OK) {
		const struct cert_order order = { .region = pending->region,
			.agent = pending->agent,
			.request = pending->request };

		code = cert_issuer_sign(pending->enrollment->rt, request->arena, &order,
		    &certificate, &authorities, &diag);
		text = diag.text;
	}
	if (code == OK)
		value_to_json(OBJECT(request->arena, { "certificate", certificate },
				  { "authorities", authorities }),
		    JSON_COMPACT, &response.body);
	else
		http_fail(&response, cert_issuer_http_status(code), "%s",
		    text == NULL ? err_text(code) : text);
	if (code != OK)
		log_warn("enrollment failed: agent=%s region=%s error=%s", pending->agent,
		    pending->region, text == NULL ? err_text(code) : text);
	http_deferred_complete(pending->later, &response);
	request_free(request);
}

static enum err
parse_request(struct request *request, struct str body, struct enroll_args *ret, struct diag *diag)
{
	static const struct wire_spec specs[] = { ENROLL_ARGS(WIRE_SPEC) };
	const struct json_limits limits = { .bytes = BODY_BYTES_MAX, .depth = 2 };
	char key[SHA256_HEX_SIZE];
	enum err e = value_from_json(request->arena, body, &limits, &request->args, diag);

	if (e == OK)
		e = wire_check_types(request->args, specs, ARRAY_LEN(specs), "enrollment", diag);
	if (e != OK)
		return e;
	enroll_args_read(request->args, ret);
	e = name_check(NAME_ID, ret->agent, "agent ID", diag);
	if (e == OK)
		e = name_check(NAME_ID, ret->region, "region", diag);
	return e != OK ? e : pki_request_key(ret->request, key, diag);
}

static void
forward_to_leader(void *data)
{
	struct request *request = data;
	const struct wire_message message = { .type = WIRE_FORWARD,
		.fields = wire_object(request->arena,
		    WIRE_FIELDS(request, .cmd = value_string_c("agent enroll"),
			.args = request->args, .timeout_ms = value_int(LEADER_TIMEOUT_MS))) };

	request_start(request, &message);
}

void
enrollment_serve(struct enrollment *enrollment, const struct http_request *http,
    struct http_response *response)
{
	struct request *request;
	struct pending_enrollment *pending;
	struct diag diag = { 0 };
	struct enroll_args enroll_args;

	if (enrollment->rt->pki == NULL || !pki_has_issuer(enrollment->rt->pki)) {
		http_fail(response, 501, "this controller has no certificate issuer");
		return;
	}
	if (strcmp(http_header(http, "Content-Type"), NODE_AGENT_REQUEST_TYPE) == 0) {
		node_enrollment_serve(enrollment->nodes, http, response);
		return;
	}
	if (enrollment->n_pending >= PENDING_MAX) {
		http_fail(response, 503, "too many concurrent enrollments");
		response->retry_after_s = 1;
		return;
	}
	request = request_new(enrollment->rpc);
	if (parse_request(request, http->body, &enroll_args, &diag) != OK) {
		http_fail(response, 400, "%s", diag.text);
		request_free(request);
		return;
	}
	pending = arena_alloc(request->arena, sizeof(*pending));
	*pending = (struct pending_enrollment){ enrollment, http_defer(http),
		net_timer_new(enrollment->rt->loop, forward_to_leader, request),
		arena_strndup(request->arena, enroll_args.region.p, enroll_args.region.len),
		arena_strndup(request->arena, enroll_args.agent.p, enroll_args.agent.len),
		enroll_args.request };
	enrollment->n_pending++;
	request->owner = pending;
	request->respond = on_token_checked;
	request->principal = str_from_c(arena_printf(request->arena, "agent@%llu",
	    (unsigned long long)enrollment->rt->config->id));
	net_timer_start(pending->timer, 0, 0);
}

static const struct rpc_command commands[] = {
	{ "agent enroll", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER, redeem_token, NULL },
	{ NULL },
};

struct enrollment *
enrollment_new(const struct runtime *rt, struct rpc *rpc, struct node_enrollment *nodes)
{
	struct enrollment *enrollment = mem_zalloc(sizeof(*enrollment));

	enrollment->rt = rt;
	enrollment->rpc = rpc;
	enrollment->nodes = nodes;
	rpc_register(rpc, commands, enrollment);
	return enrollment;
}
