/* Authenticated, encrypted sessions with agents.
 *
 * An agent performs a handshake on each port that it uses. Its messages are
 * attributed to its certificate, whatever they claim. Sessions are soft state:
 * after this member restarts or rotates the certificate that signs its
 * publications, agents repeat the handshake. Without TLS credentials, agents
 * are not authenticated. */
#include <stdio.h>

#include "controller/agents/server_internal.h"

enum {
	/* one per agent on the request port and on the report port */
	SESSIONS_MAX = 2 * LIVENESS_AGENTS_MAX,
	SESSION_IDLE_S = 60,
	SESSION_LIFE_S = 600, /* jittered up to twice this, to spread out the handshakes */
	HANDSHAKES_PER_S = 150, /* per second; each takes up to 1 ms */
};

struct session {
	uint64_t id;
	struct seal *seal;
	int64_t last_seen_ns, until_ns; /* monotonic */
	char fetches[SHA256_HEX_SIZE]; /* digest of the blob that the agent may download */
};

static struct str
map_key(const uint64_t *id)
{
	return str_from((const char *)id, sizeof(*id));
}

static struct session *
session_find(const struct agent_server *server, uint64_t id)
{
	return map_get(&server->sessions, map_key(&id));
}

static void
session_end(struct agent_server *server, struct session *session)
{
	IGNORE_RESULT(map_delete(&server->sessions, map_key(&session->id)));
	seal_free(session->seal);
	mem_free(session);
}

void
agent_sessions_expire(struct agent_server *server, int64_t now_ns)
{
	struct map_entry *e;

	server->n_handshakes = 0;
	for (size_t i = 0; (e = map_next(&server->sessions, &i)) != NULL;) {
		struct session *session = e->data;

		if (now_ns > session->until_ns ||
		    now_ns - session->last_seen_ns > SESSION_IDLE_S * NS_PER_S)
			session_end(server, session);
	}
}

void
agent_sessions_close(struct agent_server *server)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&server->sessions, &i)) != NULL;)
		session_end(server, e->data);
}

static void
reject(struct bus *bus, uint64_t reply, uint64_t id, enum seal_why reason)
{
	struct buf bytes = { 0 };

	seal_refuse(id, reason, &bytes);
	bus_reply(bus, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

/* Handshake */

/* Returns the keys of the streams that the agent may read: its region's and "*". */
static struct seal_tuning
get_stream_keys(const struct agent_server *server, const struct pki_identity *agent)
{
	return (struct seal_tuning){ { seal_stream(server->secret,
	    str_from_c(agent->region)), seal_stream(server->secret, STR("*")) },
	    server->published };
}

/* Adds a session that expires no later than the agent's certificate. */
static void
session_begin(struct agent_server *server, struct seal *seal)
{
	struct session *session = mem_zalloc(sizeof(*session));
	int64_t life_ns = (SESSION_LIFE_S + (int64_t)(rng_os_u64() %
	    SESSION_LIFE_S)) * NS_PER_S;

	session->id = seal_id(seal);
	session->seal = seal;
	session->last_seen_ns = clock_mono_ns();
	session->until_ns = session->last_seen_ns +
	    MIN(life_ns, seal_until_ns(seal) - clock_wall_ns());
	IGNORE_RESULT(map_put(&server->sessions, map_key(&session->id),
	    session));
}

static void
handle_handshake(struct agent_server *server, struct bus *bus, struct str hello,
    uint64_t reply)
{
	struct seal *seal = NULL;
	struct seal_tuning keys;
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	if (server->n_handshakes >= HANDSHAKES_PER_S ||
	    server->sessions.n >= SESSIONS_MAX) {
		reject(bus, reply, 0, SEAL_BUSY);
		return;
	}
	server->n_handshakes++;
	e = seal_greeted(server->rt->pki, hello, &seal, &diag);
	if (e != OK) {
		server->n_rejected++;
		log_warn_ratelimited(&server->rejected_warning,
		    "rejected agent handshake: total=%u error=%s",
		    server->n_rejected, diag.text);
		reject(bus, reply, 0,
		    e == ERR_VERSION ? SEAL_VERSION : SEAL_STRANGER);
		return;
	}
	keys = get_stream_keys(server, seal_peer(seal));
	seal_welcome(seal, server->rt->pki, &keys, &bytes);
	session_begin(server, seal);
	bus_reply(bus, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

/* Messages */

bool
agent_session_receive(struct agent_server *server, struct bus *bus,
    struct str bytes, uint64_t reply, struct agent_peer *ret_peer,
    struct str *ret_plaintext)
{
	struct agent_peer peer = { .reply = reply };
	struct session *session;
	struct diag diag = { 0 };
	enum err e;

	if (server->rt->pki == NULL) {
		*ret_peer = peer;
		*ret_plaintext = bytes;
		return true;
	}
	if (seal_kind_of(bytes) == SEAL_HELLO) {
		handle_handshake(server, bus, bytes, reply);
		return false;
	}
	peer.session = seal_id_of(bytes);
	session = session_find(server, peer.session);
	if (session == NULL) {
		reject(bus, reply, peer.session, SEAL_UNKNOWN);
		return false;
	}
	buf_clear(&server->plaintext);
	e = seal_asked(session->seal, bytes, &peer.number, &server->plaintext,
	    &diag);
	if (e != OK) {
		log_debug("rejected agent message: agent=%s error=%s",
		    seal_peer(session->seal)->name, diag.text);
		reject(bus, reply, peer.session,
		    e == ERR_CONFLICT ? SEAL_REPEATED : SEAL_UNKNOWN);
		return false;
	}
	session->last_seen_ns = clock_mono_ns();
	memcpy(peer.agent, seal_peer(session->seal)->name, sizeof(peer.agent));
	memcpy(peer.region, seal_peer(session->seal)->region,
	    sizeof(peer.region));
	*ret_peer = peer;
	*ret_plaintext = buf_str(&server->plaintext);
	return true;
}

void
agent_session_respond(struct agent_server *server, struct bus *bus,
    const struct agent_peer *peer, struct str bytes)
{
	const struct session *session;
	struct buf sealed = { 0 };

	if (peer->session == 0) {
		bus_reply(bus, peer->reply, bytes);
		return;
	}
	session = session_find(server, peer->session);
	if (session == NULL) { /* the session expired while the request was pending */
		reject(bus, peer->reply, peer->session, SEAL_UNKNOWN);
		return;
	}
	seal_answer(session->seal, peer->number, bytes, &sealed);
	bus_reply(bus, peer->reply, buf_str(&sealed));
	buf_fini(&sealed);
}

bool
agent_session_can_fetch(const struct agent_server *server,
    const struct agent_peer *peer, struct str sha256)
{
	const struct session *session = session_find(server, peer->session);

	return session != NULL && str_eq_c(sha256, session->fetches);
}

void
agent_session_allow_fetch(struct agent_server *server,
    const struct agent_peer *peer, struct str sha256)
{
	struct session *session = session_find(server, peer->session);

	if (session != NULL)
		IGNORE_RESULT(snprintf(session->fetches, sizeof(session->fetches),
		    STR_FMT, STR_ARG(sha256)));
}

void
agent_session_respond_busy(struct bus *bus, const struct agent_peer *peer)
{
	reject(bus, peer->reply, peer->session, SEAL_BUSY);
}

enum err
agent_peer_check(const struct agent_peer *peer, struct value fields,
    struct diag *diag)
{
	struct wire_agent_identity claimed;

	wire_agent_identity_read(fields, &claimed);
	if (peer->session == 0 || (str_eq_c(claimed.agent, peer->agent) &&
	    (claimed.region.p == NULL || str_eq_c(claimed.region,
	    peer->region))))
		return OK;
	return err_set(diag, ERR_DENIED,
	    "the message claims to be from agent " STR_FMT "%s" STR_FMT
	    ", but the certificate is for agent/%s/%s",
	    STR_ARG(claimed.agent), claimed.region.len == 0 ? "" : " in ",
	    STR_ARG(claimed.region), peer->region, peer->agent);
}

/* Publications */

void
agent_sessions_publish(struct agent_server *server, struct str region,
    struct str bytes)
{
	struct str topic = str_eq_c(region, "*") ? STR("") : region;
	struct seal_stream stream;
	struct buf sealed = { 0 };

	if (server->rt->pki == NULL) {
		bus_publish(server->pub, topic, bytes);
		return;
	}
	stream = seal_stream(server->secret, region);
	seal_publish(server->rt->pki, &stream, ++server->published, bytes,
	    &sealed);
	bus_publish(server->pub, topic, buf_str(&sealed));
	buf_fini(&sealed);
}

void
agent_sessions_open(struct agent_server *server)
{
	rng_os_bytes(server->secret, sizeof(server->secret));
}
