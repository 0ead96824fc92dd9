/* RPC client over an nng request socket, with mutual authentication and
 * automatic session recovery.
 *
 * With credentials, a handshake comes first (net/sp/secure_session.h). No
 * request is sent before it, and only responses from the current session are
 * accepted. If the controller no longer knows the session, the client starts a
 * new one. Requests of the old session are then lost, and their callers are
 * notified. */
#include "agent/sync/rpc_client.h"

enum {
	REDIAL_MIN_S = 20, /* Redial if no handshake succeeds within this time. */
	REDIAL_MAX_S = 640, /* Upper bound for the exponential backoff. */
};

struct pending_request {
	struct rpc_client *client;
	uint64_t session, number; /* `session` is 0 without credentials. */
	rpc_response_fn *on_response; /* NULL marks a free slot. */
	void *arg;
};

struct rpc_client {
	const struct agent_runtime *runtime;
	const char *url;
	struct bus *req;
	struct seal *seal; /* NULL until the controller has authenticated. */
	struct seal *handshake; /* The session being negotiated, or NULL. */
	struct seal_tuning tuning;
	bool error_logged; /* An authentication failure has been logged. */
	/* Time of the next redial (monotonic), and the current backoff. */
	int64_t redial_ns, backoff_ns;
	struct pending_request pending[BUS_REQUESTS_MAX];
};

enum err
rpc_client_open(const struct agent_runtime *runtime, struct rpc_client **ret,
    struct diag *diag)
{
	struct rpc_client *client = mem_zalloc(sizeof(*client));
	enum err e;

	client->runtime = runtime;
	e = bus_open(runtime->loop, BUS_REQ, NULL, client, &client->req, diag);
	if (e != OK) {
		mem_free(client);
		return e;
	}
	if (runtime->pki != NULL)
		bus_secure(client->req, runtime->pki);
	*ret = client;
	return OK;
}

void
rpc_client_close(struct rpc_client *client)
{
	if (client == NULL)
		return;
	bus_close(client->req);
	seal_free(client->seal);
	seal_free(client->handshake);
	mem_free(client);
}

/* -- Handshake -------------------------------------------------------------- */

static void
end_session(struct rpc_client *client)
{
	seal_free(client->seal);
	client->seal = NULL;
}

static const char *
rejection_reason(struct str response)
{
	switch (seal_why_of(response)) {
	case SEAL_STRANGER:
		return "the controller rejected this agent's certificate; see "
		    "its log";
	case SEAL_VERSION:
		return "the controller uses another protocol version";
	case SEAL_BUSY:
		return "the controller is busy";
	case SEAL_UNKNOWN:
	case SEAL_REPEATED:
		break;
	}
	return "the peer is not a controller with credentials";
}

static void
on_handshake_response(void *arg, struct str bytes)
{
	struct rpc_client *client = arg;
	struct diag diag = { 0 };
	enum err e = ERR_DENIED;

	if (seal_kind_of(bytes) == SEAL_WELCOME)
		e = seal_welcomed(client->handshake, client->runtime->pki, bytes,
		    &client->tuning, &diag);
	else
		err_set(&diag, e, "%s", rejection_reason(bytes));
	if (e == OK) {
		end_session(client);
		client->seal = client->handshake;
		client->error_logged = false;
		client->backoff_ns = 0;
	} else {
		if (!client->error_logged)
			log_warn(
			    "cannot authenticate the controller: address=%s error=%s",
			    client->url, diag.text);
		client->error_logged = true;
		seal_free(client->handshake);
	}
	client->handshake = NULL;
}

static void
start_handshake(struct rpc_client *client)
{
	struct buf hello = { 0 };

	if (client->handshake != NULL)
		return;
	client->handshake = seal_new(client->runtime->pki, &hello);
	if (bus_ask(client->req, buf_str(&hello), on_handshake_response,
		client) != OK) {
		seal_free(client->handshake);
		client->handshake = NULL;
	}
	buf_fini(&hello);
}

enum err
rpc_client_dial(struct rpc_client *client, const char *url, struct diag *diag)
{
	enum err e = bus_dial(client->req, url, diag);

	client->backoff_ns = MAX(REDIAL_MIN_S * NS_PER_S,
	    MIN(2 * client->backoff_ns, REDIAL_MAX_S * NS_PER_S));
	client->redial_ns = clock_mono_ns() + client->backoff_ns;
	client->url = url;
	client->error_logged = false;
	end_session(client);
	if (e == OK && client->runtime->pki != NULL)
		start_handshake(client);
	return e;
}

/* -- Requests --------------------------------------------------------------- */

/* Verifies a response and appends its plaintext. Returns false if the request
 * is lost, and starts a new session if the current one is broken. */
static bool
verify_response(struct rpc_client *client,
    const struct pending_request *pending, struct str bytes, struct buf *plain)
{
	struct diag diag = { 0 };

	if (client->seal == NULL || seal_id(client->seal) != pending->session)
		return false;
	if (seal_kind_of(bytes) == SEAL_MESSAGE) {
		if (seal_answered(client->seal, pending->number, bytes, plain,
		    &diag) == OK)
			return true;
		log_warn(
		    "cannot authenticate the controller: address=%s error=%s",
		    client->url, diag.text);
	} else if (seal_id_of(bytes) == pending->session &&
	    seal_why_of(bytes) != SEAL_UNKNOWN) {
		return false; /* The error is transient, so keep the session. */
	}
	end_session(client);
	start_handshake(client);
	return false;
}

static void
dispatch_response(void *arg, struct str bytes)
{
	struct pending_request *pending = arg, request = *pending;
	struct buf plain = { 0 };

	pending->on_response = NULL;
	if (request.session == 0)
		request.on_response(request.arg, true, bytes);
	else if (verify_response(request.client, &request, bytes, &plain))
		request.on_response(request.arg, true, buf_str(&plain));
	else
		request.on_response(request.arg, false, STR(""));
	buf_fini(&plain);
}

/* Returns true if there is a valid session, and otherwise works toward one. It
 * redials eventually, because an impostor that held the port could keep the
 * connection open forever. */
static bool
ensure_session(struct rpc_client *client)
{
	struct diag diag = { 0 };

	if (client->seal != NULL && seal_until_ns(client->seal) < clock_wall_ns())
		end_session(client);
	if (client->seal != NULL)
		client->redial_ns = clock_mono_ns() + REDIAL_MIN_S * NS_PER_S;
	else if (clock_mono_ns() < client->redial_ns)
		start_handshake(client);
	else if (rpc_client_dial(client, client->url, &diag) != OK)
		log_warn("cannot dial a controller: error=%s", diag.text);
	return client->seal != NULL;
}

enum err
rpc_client_send(struct rpc_client *client, struct str bytes,
    rpc_response_fn *on_response, void *arg)
{
	struct pending_request *pending = client->pending;
	struct buf sealed = { 0 };
	enum err e;

	while (pending < client->pending + ARRAY_LEN(client->pending) &&
	    pending->on_response != NULL)
		pending++;
	if (pending == client->pending + ARRAY_LEN(client->pending) ||
	    (client->runtime->pki != NULL && !ensure_session(client)))
		return ERR_BUSY;
	*pending = (struct pending_request){
		.client = client, .on_response = on_response, .arg = arg
	};
	if (client->runtime->pki != NULL) {
		pending->session = seal_id(client->seal);
		pending->number = seal_ask(client->seal, bytes, &sealed);
		bytes = buf_str(&sealed);
	}
	e = bus_ask(client->req, bytes, dispatch_response, pending);
	if (e != OK)
		pending->on_response = NULL;
	buf_fini(&sealed);
	return e;
}

/* -- Publications ----------------------------------------------------------- */

bool
rpc_client_verify_publication(struct rpc_client *client, struct str publication,
    bool from_member, struct buf *plain)
{
	struct diag diag = { 0 };

	if (client->runtime->pki == NULL) {
		buf_add_str(plain, publication);
		return true;
	}
	/* No publication can be verified before the handshake. */
	if (client->seal == NULL)
		return false;
	switch (seal_heard(client->seal, &client->tuning, publication, from_member,
	    plain, &diag)) {
	case OK:
		return true;
	case ERR_NOTFOUND:
	case ERR_CONFLICT:
		return false;
	default:
		break;
	}
	if (!client->error_logged)
		log_warn("dropping a publication with an invalid signature: "
		    "address=%s error=%s", client->url,
		    diag.text);
	client->error_logged = true;
	return false;
}
