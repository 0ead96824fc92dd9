/* Agents that have no certificate yet, and come with a one-time token.
 *
 *	regent		makes the token, and has the leader write down what proves it
 *	agent		signs its request for a certificate with it, and posts that
 *	any member	asks the leader whether the token is good, which uses it up
 *	and then	issues the certificate, with the issuer in its folder
 *
 * net/pki/enrollment.c says why nothing of this is secret, and what an issuer may do. Who has a
 * certificate gets its next one for the asking, over its session (feed.c). */
#include "controller/agents/enrollment.h"

#include <stdio.h>

#include "controller/agents/cert_issuer.h"

enum {
	ENROL_AT_ONCE = 32, /* strangers' requests that the leader is asked about */
	ENROL_WAIT_MS = 10000,
	ENROL_BODY_MAX = 4096, /* bytes of what a stranger says */
};

struct enrollment {
	const struct runtime *rt;
	struct rpc *rpc;
	unsigned n_pending; /* requests that wait for the leader */
};

/* A token that is being committed. */
struct token_proposal {
	const struct runtime *rt;
	struct request *request;
};

#define COMER(FIELD) \
	FIELD(agent, STR, REQUIRED, "its id") \
	FIELD(region, STR, REQUIRED, "where it is") \
	FIELD(request, STR, REQUIRED, "for a certificate, in PEM") \
	FIELD(proved, STR, REQUIRED, "its signature by the token, hexadecimal")
WIRE_STRUCT(comer, COMER)

/* -- the token ------------------------------------------------------------------ */

static void
token_made(enum err e, const struct state_result *result, void *data)
{
	const struct token_proposal *proposal = data;
	struct request *request = proposal->request;
	unsigned char print[PKI_PRINT_SIZE];
	char hex[2 * PKI_PRINT_SIZE + 1];

	if (e != OK || result->code != OK) {
		request_fail(request, e != OK ? e : result->code, "%s",
		    e != OK ? err_text(e) : result->text);
		return;
	}
	if (proposal->rt->url == NULL) {
		request_fail(request, ERR_CLOSED, "this controller stops: ask "
		    "another one for a token");
		return;
	}
	pki_authority_print(proposal->rt->pki, print);
	hex_encode(print, sizeof(print), hex);
	request_done(request, value_object_with(request->arena,
	    value_object_with(request->arena, result->value,
	    value_string_c("url"), value_string_c(proposal->rt->url)),
	    value_string_c("authority"), value_string_c(hex)),
	    result->revision);
}

void
enrollment_create_token(const struct enrollment *enrollment,
    struct request *request)
{
	const struct runtime *rt = enrollment->rt;
	struct token_proposal *proposal = arena_alloc(request->arena,
	    sizeof(*proposal));
	const struct state_command command = { .kind = STATE_PUT_TOKEN,
		.args = request->args, .principal = request->principal,
		.client = request->client, .seq = request->seq };
	struct diag diag = { 0 };

	*proposal = (struct token_proposal){ rt, request };
	if (rt->pki == NULL || !pki_issues(rt->pki))
		request_fail(request, ERR_UNSUPPORTED, "this controller issues "
		    "no certificates: `regent pki issuer` makes an issuer, for "
		    "the folder of --pki-dir of each controller");
	else if (rt->url == NULL)
		request_fail(request, ERR_UNSUPPORTED, "this controller serves "
		    "no HTTP (http-address), where agents enrol");
	else if (replica_submit(request->replica, &command, token_made,
		     proposal, &diag) != OK)
		request_fail_diag(request, &diag);
}

/* -- at the leader ----------------------------------------------------------------- */

static void
token_used(enum err e, const struct state_result *result, void *data)
{
	struct request *request = data;

	if (e == OK && result->code == OK)
		request_done(request, VALUE_UNDEF, result->revision);
	else
		request_fail(request, e != OK ? e : result->code, "%s",
		    e != OK ? err_text(e) : result->text);
}

/* The token of that agent. */
static enum err
token_of(struct request *request, const struct comer *comer,
    struct row_token *ret, struct diag *diag)
{
	struct state_view *view;
	struct value row = VALUE_UNDEF;
	enum err e = replica_open_view(request->replica, &view, diag);

	if (e != OK)
		return e;
	e = state_get(view, STATE_TABLE_TOKEN, comer->agent, request->arena,
	    &row, diag);
	state_view_close(view);
	row_token_read(row, ret);
	return e != ERR_NOTFOUND ? e : err_set(diag, ERR_DENIED,
	    "there is no such token");
}

static void
enrol_take(struct request *request)
{
	struct arena *arena = request->arena;
	char used[SHA256_HEX_SIZE];
	struct state_command command = { .kind = STATE_USE_TOKEN,
		.principal = request->principal };
	struct diag diag = { 0 };
	struct comer comer;
	struct row_token token = { .known = false };
	enum err e;

	comer_read(request->args, &comer);
	e = pki_request_key(comer.request, used, &diag);
	if (e == OK)
		e = token_of(request, &comer, &token, &diag);
	if (e == OK)
		e = pki_proof_check(token.proof, arena_strndup(arena, comer.region.p,
		    comer.region.len), arena_strndup(arena, comer.agent.p,
		    comer.agent.len), comer.request, comer.proved, &diag);
	/* Whoever saw it may send it again and again: that is nothing to log. */
	if (e == OK && str_eq_c(token.used, used) &&
	    str_eq(token.region, comer.region) &&
	    token.until > clock_wall_ns()) {
		request_done(request, VALUE_UNDEF, 0);
		return;
	}
	if (e == OK) {
		command.args = wire_object(arena, ARGS_FIELDS(use_token,
		    .agent = value_string(comer.agent),
		    .region = value_string(comer.region),
		    .proof = value_string(token.proof),
		    .used = value_string_c(arena_strdup(arena, used))));
		e = replica_submit(request->replica, &command, token_used,
		    request, &diag);
	}
	if (e != OK)
		request_fail_diag(request, &diag);
}

/* -- strangers ------------------------------------------------------------------------- */

struct stranger {
	struct enrollment *enrollment;
	struct http_later *later;
	struct net_timer *timer; /* rings once the handler has returned */
	const char *region, *agent;
	struct str request; /* all in the request's arena */
};

static unsigned
status_of(enum err code)
{
	switch (code) {
	case ERR_DENIED:
		return 403;
	case ERR_INVAL:
	case ERR_SYNTAX:
		return 400;
	case ERR_UNSUPPORTED:
		return 501;
	default:
		return 503; /* another time, or elsewhere */
	}
}

/* The leader has said whether the token is good. */
static void
judged(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct stranger *s = request->owner;
	struct value certificate = VALUE_UNDEF, authorities = VALUE_UNDEF;
	struct http_answer answer;
	struct diag diag = { 0 };

	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	http_answer_init(&answer);
	s->enrollment->n_pending--;
	net_timer_free(s->timer);
	if (code == OK) {
		code = cert_issuer_sign(s->enrollment->rt, request->arena,
		    s->region, s->agent, s->request, &certificate, &authorities,
		    &diag);
		text = diag.text;
	}
	if (code == OK)
		value_to_json(wire_object(request->arena,
		    (struct wire_field[]){ { "certificate", certificate },
		    { "authorities", authorities }, { NULL, VALUE_UNDEF } }),
		    JSON_COMPACT, &answer.body);
	else
		http_fail(&answer, status_of(code), "%s",
		    text == NULL ? err_text(code) : text);
	if (code != OK)
		log_warn("agent %s of region %s does not enrol: %s", s->agent,
		    s->region, text == NULL ? err_text(code) : text);
	http_later_end(s->later, &answer);
	request_free(request);
}

static enum err
read_stranger(struct request *request, struct str body, struct comer *ret,
    struct diag *diag)
{
	static const struct wire_spec specs[] = { COMER(WIRE_SPEC) };
	const struct json_limits limits = { .bytes = ENROL_BODY_MAX,
		.depth = 2 };
	char key[SHA256_HEX_SIZE];
	enum err e = value_from_json(request->arena, body, &limits,
	    &request->args, diag);

	if (e == OK)
		e = wire_check_types(request->args, specs, ARRAY_LEN(specs),
		    "enrolment", diag);
	if (e != OK)
		return e;
	comer_read(request->args, ret);
	e = name_check(NAME_ID, ret->agent, "agent's id", diag);
	if (e == OK)
		e = name_check(NAME_ID, ret->region, "region", diag);
	return e != OK ? e : pki_request_key(ret->request, key, diag);
}

static void
ask_leader(void *data)
{
	struct request *request = data;
	const struct wire_message message = { .type = WIRE_FORWARD,
		.fields = wire_object(request->arena, WIRE_FIELDS(request,
		    .cmd = value_string_c("agent enrol"),
		    .args = request->args,
		    .timeout_ms = value_int(ENROL_WAIT_MS))) };

	request_start(request, &message);
}

void
enrollment_serve(struct enrollment *enrollment, const struct http_request *http,
    struct http_answer *answer)
{
	struct request *request;
	struct stranger *s;
	struct diag diag = { 0 };
	struct comer comer;

	if (enrollment->rt->pki == NULL || !pki_issues(enrollment->rt->pki)) {
		http_fail(answer, 501, "this controller issues no certificates");
		return;
	}
	if (enrollment->n_pending >= ENROL_AT_ONCE) {
		http_fail(answer, 503, "too many agents enrol");
		answer->retry_after_s = 1;
		return;
	}
	request = request_new(enrollment->rpc);
	if (read_stranger(request, http->body, &comer, &diag) != OK) {
		http_fail(answer, 400, "%s", diag.text);
		request_free(request);
		return;
	}
	s = arena_alloc(request->arena, sizeof(*s));
	*s = (struct stranger){ enrollment, http_later(http),
		net_timer_new(enrollment->rt->loop, ask_leader, request),
		arena_strndup(request->arena, comer.region.p, comer.region.len),
		arena_strndup(request->arena, comer.agent.p, comer.agent.len),
		comer.request };
	enrollment->n_pending++;
	request->owner = s;
	request->respond = judged;
	request->principal = str_from_c(arena_printf(request->arena,
	    "agent@%llu", (unsigned long long)enrollment->rt->config->id));
	net_timer_start(s->timer, 0, 0);
}

static const struct rpc_command commands[] = {
	{ "agent enrol", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    enrol_take, NULL },
	{ NULL },
};

struct enrollment *
enrollment_new(const struct runtime *rt, struct rpc *rpc)
{
	struct enrollment *enrollment = mem_zalloc(sizeof(*enrollment));

	enrollment->rt = rt;
	enrollment->rpc = rpc;
	rpc_register(rpc, commands, enrollment);
	return enrollment;
}
