/* How an agent gets its first certificate, and its next ones.
 *
 * With a one-time token (`regent agent token`) it makes a key, and asks a controller
 * for the certificate before it does anything else; net/pki/enrollment.c says how both know
 * each other. While no controller answers it asks again: nothing is lost by that, as
 * the key stays in its folder. Once there is a certificate the token counts no more.
 *
 * A certificate that came so is renewed in its last third, over the session that it
 * proves. */
#include <unistd.h>

#include "agent/sync/internal.h"

enum {
	ENROL_AGAIN_S = 2, /* after a try in vain, and twice as long each time */
	ENROL_AGAIN_MAX_S = 30,
	CERTIFY_MIN_S = 5, /* from one try to the next: an eighth of what is */
	CERTIFY_MAX_S = 6 * 3600, /* left */
	CERTIFY_OLD_S = 24 * 3600, /* a new one brings new authorities, too */
};

#define ANSWER(FIELD) \
	FIELD(certificate, STR, OPTIONAL, "and its issuer's, in PEM") \
	FIELD(authorities, STR, OPTIONAL, "of the cluster, in PEM") \
	FIELD(error, STR, OPTIONAL, "why there is none")
WIRE_STRUCT(answer, ANSWER)

/* -- the first one ------------------------------------------------------------- */

/* One question, and what came of it. */
struct try {
	uv_loop_t loop;
	enum err e;
	unsigned status;
	struct buf body;
	struct diag diag;
};

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct try *try = owner;

	try->e = reply->e;
	try->status = reply->status;
	buf_add_str(&try->body, reply->body);
	if (reply->e != OK)
		err_set(&try->diag, reply->e, "%s", reply->text);
	uv_stop(&try->loop);
}

static void
ask(struct try *try, const char *url, struct str body)
{
	struct http_client *client;
	const struct http_ask question = { .url = url, .body = body,
		.anybody = true, .fn = on_reply, .owner = try };

	MUST(uv_loop_init(&try->loop) == 0);
	client = http_client_new(&try->loop);
	try->e = http_call(client, &question, NULL, &try->diag);
	if (try->e == OK)
		IGNORE_RESULT(uv_run(&try->loop, UV_RUN_DEFAULT));
	http_client_free(client);
	IGNORE_RESULT(uv_run(&try->loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&try->loop) == 0);
}

/* ERR_BUSY: another time. */
static enum err
take(const struct agent_config *config, struct arena *arena,
    const struct pki_token *token, const struct try *try, struct diag *diag)
{
	const struct json_limits limits = { .bytes = HTTP_REPLY_MAX,
		.depth = 8 };
	struct value value = VALUE_UNDEF;
	struct answer said;

	if (try->e != OK) {
		*diag = try->diag;
		return try->e == ERR_INVAL ? try->e : ERR_BUSY;
	}
	if (value_from_json(arena, buf_str(&try->body), &limits, &value,
	    NULL) != OK)
		value = VALUE_UNDEF;
	answer_read(value, &said);
	if (try->status == 200)
		return pki_answered(config->pki, config->region, config->id,
		    token, said.certificate, said.authorities, diag);
	err_set(diag, ERR_DENIED, STR_FMT " (status %u)", STR_ARG(said.error),
	    try->status);
	return try->status >= 500 && try->status != 501 ? ERR_BUSY : ERR_DENIED;
}

static enum err
enrol(const struct agent_config *config, struct arena *arena, const char *url,
    const struct pki_token *token, struct diag *diag)
{
	char proved[PKI_PROVED_HEX];
	struct buf request = { 0 }, body = { 0 };
	unsigned again_s = ENROL_AGAIN_S;
	enum err e = pki_request(config->pki, &request, diag);

	if (e != OK)
		return e;
	pki_token_sign(token, config->region, config->id, buf_str(&request),
	    proved);
	value_to_json(wire_object(arena, (struct wire_field[]){
	    { "agent", value_string_c(config->id) },
	    { "region", value_string_c(config->region) },
	    { "request", value_string(buf_str(&request)) },
	    { "proved", value_string_c(proved) }, { NULL, VALUE_UNDEF } }),
	    JSON_COMPACT, &body);
	for (;;) {
		struct try try = { .e = OK };

		ask(&try, url, buf_str(&body));
		e = take(config, arena, token, &try, diag);
		buf_fini(&try.body);
		if (e != ERR_BUSY)
			break;
		log_warn("not enrolled yet, again in %u s: %s: %s", again_s,
		    url, diag->text);
		sleep(again_s);
		again_s = MIN(2 * again_s, (unsigned)ENROL_AGAIN_MAX_S);
	}
	buf_fini(&request);
	buf_fini(&body);
	return e;
}

enum err
agent_enroll(struct arena *arena, struct agent_config *config, struct diag *diag)
{
	const char *secret = strchr(config->enrol, '#');
	const char *own = config->directory[0] == '\0' ? "" :
	    arena_printf(arena, "%s/pki", config->directory);
	struct pki_token token;
	struct diag why = { 0 };
	const char *url;

	if (config->pki[0] == '\0' &&
	    (config->enrol[0] != '\0' || (own[0] != '\0' && pki_is_there(own))))
		config->pki = own;
	if (config->enrol[0] == '\0')
		return OK;
	if (config->pki[0] != '\0' && pki_is_there(config->pki)) {
		log_info("enrol: %s has a certificate already, and no token is "
		    "used: remove the folder to enrol anew", config->pki);
		return OK;
	}
	if (config->pki[0] == '\0')
		return err_set(diag, ERR_INVAL, "enrol: there is no folder for "
		    "the certificate (--pki-dir, or --data-dir)");
	if (secret == NULL || pki_token_read(str_from_c(secret + 1), &token,
	    &why) != OK)
		return err_set(diag, ERR_INVAL, "enrol: this is no token as "
		    "regent agent token prints it: URL#SECRET");
	url = arena_printf(arena, "%.*s/v1/enroll",
	    (int)(secret - config->enrol), config->enrol);
	if (enrol(config, arena, url, &token, &why) != OK)
		return err_set(diag, why.code, "enrol: %s", why.text);
	log_info("enrolled: the certificate is in %s", config->pki);
	return OK;
}

/* -- the next ones ---------------------------------------------------------------- */

bool
certificate_renewal_is_due(struct agent_sync *sync)
{
	int64_t now_ns = clock_mono_ns(), left_ns, old_ns;

	if (sync->runtime->pki == NULL || now_ns < sync->next_renewal_check_ns)
		return false;
	left_ns = pki_until_ns(sync->runtime->pki) - clock_wall_ns();
	old_ns = clock_wall_ns() - pki_from_ns(sync->runtime->pki);
	sync->next_renewal_check_ns = now_ns + MAX(CERTIFY_MIN_S * NS_PER_S,
	    MIN(left_ns / 8, CERTIFY_MAX_S * NS_PER_S));
	return (left_ns < old_ns / 2 || old_ns > CERTIFY_OLD_S * NS_PER_S) &&
	    pki_is_enrolled(sync->runtime->pki);
}

void
certificate_renewal_finish(struct agent_sync *sync,
    const struct wire_certified *said)
{
	struct diag diag = { 0 };

	if (!str_eq_c(said->code, "OK"))
		log_warn("no new certificate: " STR_FMT, STR_ARG(said->text));
	else if (pki_answered(sync->runtime->config->pki,
		     sync->runtime->config->region, sync->runtime->config->id,
		     NULL, said->certificate, said->authorities, &diag) != OK)
		log_warn("no new certificate: %s", diag.text);
}
