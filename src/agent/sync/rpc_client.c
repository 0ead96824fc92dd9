/* Questions to a controller over one socket.
 *
 * With credentials (--pki-dir) both prove who they are first (net/sp/secure_session.h): nothing is
 * asked of somebody who did not, and nothing is believed that was not said in
 * this session. It ends when the controller does not know it any more, or is
 * another one; then it begins anew by itself. A question of the old session is
 * lost with it, and whoever asked is told. */
#include "agent/sync/rpc_client.h"

enum {
	LINK_AGAIN_S = 20, /* nobody proves to be a controller: dialled again */
	LINK_AGAIN_MAX_S = 640, /* each time later */
};

struct asked {
	struct rpc_client *link;
	uint64_t session, number; /* 0 = in the clear */
	rpc_response_fn *on_answer; /* NULL = free */
	void *arg;
};

struct rpc_client {
	const struct agent_runtime *runtime;
	const char *url;
	struct bus *req;
	struct seal *seal; /* NULL until the controller proved itself */
	struct seal *greeting; /* a hello is on its way */
	struct seal_tuning tuning;
	bool told; /* why there is no session */
	int64_t again_ns, patience_ns; /* monotonic: when it is dialled again */
	struct asked asked[BUS_REQUESTS_MAX];
};

enum err
rpc_client_open(const struct agent_runtime *runtime, struct rpc_client **ret,
    struct diag *diag)
{
	struct rpc_client *link = mem_zalloc(sizeof(*link));
	enum err e;

	link->runtime = runtime;
	e = bus_open(runtime->loop, BUS_REQ, NULL, link, &link->req, diag);
	if (e != OK) {
		mem_free(link);
		return e;
	}
	if (runtime->pki != NULL)
		bus_secure(link->req, runtime->pki);
	*ret = link;
	return OK;
}

void
rpc_client_close(struct rpc_client *link)
{
	if (link == NULL)
		return;
	bus_close(link->req);
	seal_free(link->seal);
	seal_free(link->greeting);
	mem_free(link);
}

/* -- greeting -------------------------------------------------------------- */

static void
link_end(struct rpc_client *link)
{
	seal_free(link->seal);
	link->seal = NULL;
}

static const char *
why_not(struct str answer)
{
	switch (seal_why_of(answer)) {
	case SEAL_STRANGER:
		return "it does not believe this agent's certificate, and its "
		    "log says why";
	case SEAL_VERSION:
		return "it speaks another version of the protocol";
	case SEAL_BUSY:
		return "it is busy";
	case SEAL_UNKNOWN:
	case SEAL_REPEATED:
		break;
	}
	return "it is no controller with credentials";
}

static void
on_greeted(void *arg, struct str bytes)
{
	struct rpc_client *link = arg;
	struct diag diag = { 0 };
	enum err e = ERR_DENIED;

	if (seal_kind_of(bytes) == SEAL_WELCOME)
		e = seal_welcomed(link->greeting, link->runtime->pki, bytes,
		    &link->tuning, &diag);
	else
		err_set(&diag, e, "%s", why_not(bytes));
	if (e == OK) {
		link_end(link);
		link->seal = link->greeting;
		link->told = false;
		link->patience_ns = 0;
	} else {
		if (!link->told)
			log_warn("%s: %s", link->url, diag.text);
		link->told = true;
		seal_free(link->greeting);
	}
	link->greeting = NULL;
}

static void
link_greet(struct rpc_client *link)
{
	struct buf hello = { 0 };

	if (link->greeting != NULL)
		return;
	link->greeting = seal_new(link->runtime->pki, &hello);
	if (bus_ask(link->req, buf_str(&hello), on_greeted, link) != OK) {
		seal_free(link->greeting);
		link->greeting = NULL;
	}
	buf_fini(&hello);
}

enum err
rpc_client_dial(struct rpc_client *link, const char *url, struct diag *diag)
{
	enum err e = bus_dial(link->req, url, diag);

	link->patience_ns = MAX(LINK_AGAIN_S * NS_PER_S,
	    MIN(2 * link->patience_ns, LINK_AGAIN_MAX_S * NS_PER_S));
	link->again_ns = clock_mono_ns() + link->patience_ns;
	link->url = url;
	link->told = false;
	link_end(link);
	if (e == OK && link->runtime->pki != NULL)
		link_greet(link);
	return e;
}

/* -- asking ---------------------------------------------------------------- */

/* What was said in the session, or false. */
static bool
link_answered(struct rpc_client *link, const struct asked *asked, struct str bytes,
    struct buf *plain)
{
	struct diag diag = { 0 };

	if (link->seal == NULL || seal_id(link->seal) != asked->session)
		return false;
	if (seal_kind_of(bytes) == SEAL_MESSAGE) {
		if (seal_answered(link->seal, asked->number, bytes, plain,
		    &diag) == OK)
			return true;
		log_warn("%s: %s", link->url, diag.text);
	} else if (seal_id_of(bytes) == asked->session &&
	    seal_why_of(bytes) != SEAL_UNKNOWN) {
		return false; /* another time */
	}
	link_end(link);
	link_greet(link);
	return false;
}

static void
on_answer(void *arg, struct str bytes)
{
	struct asked *asked = arg, was = *asked;
	struct buf plain = { 0 };

	asked->on_answer = NULL;
	if (was.session == 0)
		was.on_answer(was.arg, true, bytes);
	else if (link_answered(was.link, &was, bytes, &plain))
		was.on_answer(was.arg, true, buf_str(&plain));
	else
		was.on_answer(was.arg, false, STR(""));
	buf_fini(&plain);
}

/* Is there somebody who proved himself, and may still be asked? Whoever took the
 * port for a while may keep the connection for ever: it is given up then. */
static bool
link_is_up(struct rpc_client *link)
{
	struct diag diag = { 0 };

	if (link->seal != NULL && seal_until_ns(link->seal) < clock_wall_ns())
		link_end(link);
	if (link->seal != NULL)
		link->again_ns = clock_mono_ns() + LINK_AGAIN_S * NS_PER_S;
	else if (clock_mono_ns() < link->again_ns)
		link_greet(link);
	else if (rpc_client_dial(link, link->url, &diag) != OK)
		log_warn("%s", diag.text);
	return link->seal != NULL;
}

enum err
rpc_client_send(struct rpc_client *link, struct str bytes, rpc_response_fn *on_said,
    void *arg)
{
	struct asked *asked = link->asked;
	struct buf sealed = { 0 };
	enum err e;

	while (asked < link->asked + ARRAY_LEN(link->asked) &&
	    asked->on_answer != NULL)
		asked++;
	if (asked == link->asked + ARRAY_LEN(link->asked) ||
	    (link->runtime->pki != NULL && !link_is_up(link)))
		return ERR_BUSY;
	*asked = (struct asked){ .link = link, .on_answer = on_said,
		.arg = arg };
	if (link->runtime->pki != NULL) {
		asked->session = seal_id(link->seal);
		asked->number = seal_ask(link->seal, bytes, &sealed);
		bytes = buf_str(&sealed);
	}
	e = bus_ask(link->req, bytes, on_answer, asked);
	if (e != OK)
		asked->on_answer = NULL;
	buf_fini(&sealed);
	return e;
}

/* -- publications ---------------------------------------------------------- */

bool
rpc_client_verify_publication(struct rpc_client *link, struct str publication,
    bool proved, struct buf *plain)
{
	struct diag diag = { 0 };

	if (link->runtime->pki == NULL) {
		buf_add_str(plain, publication);
		return true;
	}
	/* Before the controller proved itself nothing is for us. */
	if (link->seal == NULL)
		return false;
	switch (seal_heard(link->seal, &link->tuning, publication, proved,
	    plain, &diag)) {
	case OK:
		return true;
	case ERR_NOTFOUND:
	case ERR_CONFLICT:
		return false;
	default:
		break;
	}
	if (!link->told)
		log_warn("a publication that %s did not sign: %s", link->url,
		    diag.text);
	link->told = true;
	return false;
}
