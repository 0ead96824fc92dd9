/* Whose a message is: sessions with agents that have a certificate.
 *
 * An agent greets (net/sp/secure_session.h) on each port where it talks, and what it says
 * there counts as its certificate's, whatever the message claims. Sessions are
 * soft: after a restart of this member agents are told that it knows none of
 * theirs, and greet again; and so they do when its certificate is another, which
 * signs what it publishes. Without --pki-dir everybody is who he says. */
#include <stdio.h>

#include "controller/agents/server_internal.h"

enum {
	SESSIONS_MAX = 2 * LIVENESS_AGENTS_MAX, /* each asks at one port, reports at one */
	SESSION_IDLE_S = 60,
	SESSION_LIFE_S = 600, /* at least, and at most twice that: they do not
			       * all come back at once */
	SESSION_HELLOS = 150, /* a second; each takes up to a millisecond */
};

struct session {
	uint64_t id;
	struct seal *seal;
	int64_t heard_ns, until_ns; /* monotonic */
	char fetches[SHA256_HEX_SIZE]; /* what it may, and does */
};

static struct str
key_of(const uint64_t *id)
{
	return str_from((const char *)id, sizeof(*id));
}

static struct session *
session_find(const struct agent_server *server, uint64_t id)
{
	return map_get(&server->sessions, key_of(&id));
}

static void
session_end(struct agent_server *server, struct session *session)
{
	IGNORE_RESULT(map_delete(&server->sessions, key_of(&session->id)));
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
		    now_ns - session->heard_ns > SESSION_IDLE_S * NS_PER_S)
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
refuse(struct bus *bus, uint64_t reply, uint64_t id, enum seal_why why)
{
	struct buf bytes = { 0 };

	seal_refuse(id, why, &bytes);
	bus_reply(bus, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

/* -- greeting -------------------------------------------------------------- */

/* What the agent may hear: its own region's stream, and that of all. */
static struct seal_tuning
tuning_of(const struct agent_server *server, const struct pki_identity *agent)
{
	return (struct seal_tuning){ { seal_stream(server->secret,
	    str_from_c(agent->region)), seal_stream(server->secret, STR("*")) },
	    server->published };
}

/* A session that is over when the certificate is. */
static void
session_begin(struct agent_server *server, struct seal *seal)
{
	struct session *session = mem_zalloc(sizeof(*session));
	int64_t life_ns = (SESSION_LIFE_S + (int64_t)(rng_os_u64() %
	    SESSION_LIFE_S)) * NS_PER_S;

	session->id = seal_id(seal);
	session->seal = seal;
	session->heard_ns = clock_mono_ns();
	session->until_ns = session->heard_ns +
	    MIN(life_ns, seal_until_ns(seal) - clock_wall_ns());
	IGNORE_RESULT(map_put(&server->sessions, key_of(&session->id),
	    session));
}

static void
greet(struct agent_server *server, struct bus *bus, struct str hello,
    uint64_t reply)
{
	struct seal *seal = NULL;
	struct seal_tuning tuning;
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum err e;

	if (server->n_handshakes >= SESSION_HELLOS ||
	    server->sessions.n >= SESSIONS_MAX) {
		refuse(bus, reply, 0, SEAL_BUSY);
		return;
	}
	server->n_handshakes++;
	e = seal_greeted(server->rt->pki, hello, &seal, &diag);
	if (e != OK) {
		server->n_rejected++;
		log_warn_ratelimited(&server->rejected_warning,
		    "an agent was not let in, the %u. "
		    "since this start: %s",
		    server->n_rejected, diag.text);
		refuse(bus, reply, 0,
		    e == ERR_VERSION ? SEAL_VERSION : SEAL_STRANGER);
		return;
	}
	tuning = tuning_of(server, seal_peer(seal));
	seal_welcome(seal, server->rt->pki, &tuning, &bytes);
	session_begin(server, seal);
	bus_reply(bus, reply, buf_str(&bytes));
	buf_fini(&bytes);
}

/* -- messages -------------------------------------------------------------- */

bool
agent_session_receive(struct agent_server *server, struct bus *bus,
    struct str bytes, uint64_t reply, struct agent_peer *ret_who,
    struct str *ret_said)
{
	struct agent_peer who = { .reply = reply };
	struct session *session;
	struct diag diag = { 0 };
	enum err e;

	if (server->rt->pki == NULL) {
		*ret_who = who;
		*ret_said = bytes;
		return true;
	}
	if (seal_kind_of(bytes) == SEAL_HELLO) {
		greet(server, bus, bytes, reply);
		return false;
	}
	who.session = seal_id_of(bytes);
	session = session_find(server, who.session);
	if (session == NULL) {
		refuse(bus, reply, who.session, SEAL_UNKNOWN);
		return false;
	}
	buf_clear(&server->plaintext);
	e = seal_asked(session->seal, bytes, &who.number, &server->plaintext,
	    &diag);
	if (e != OK) {
		log_debug("a message of agent %s: %s",
		    seal_peer(session->seal)->name, diag.text);
		refuse(bus, reply, who.session,
		    e == ERR_CONFLICT ? SEAL_REPEATED : SEAL_UNKNOWN);
		return false;
	}
	session->heard_ns = clock_mono_ns();
	memcpy(who.agent, seal_peer(session->seal)->name, sizeof(who.agent));
	memcpy(who.region, seal_peer(session->seal)->region,
	    sizeof(who.region));
	*ret_who = who;
	*ret_said = buf_str(&server->plaintext);
	return true;
}

void
agent_session_respond(struct agent_server *server, struct bus *bus,
    const struct agent_peer *who, struct str bytes)
{
	const struct session *session;
	struct buf sealed = { 0 };

	if (who->session == 0) {
		bus_reply(bus, who->reply, bytes);
		return;
	}
	session = session_find(server, who->session);
	if (session == NULL) { /* it ended while the leader was asked */
		refuse(bus, who->reply, who->session, SEAL_UNKNOWN);
		return;
	}
	seal_answer(session->seal, who->number, bytes, &sealed);
	bus_reply(bus, who->reply, buf_str(&sealed));
	buf_fini(&sealed);
}

bool
agent_session_can_fetch(const struct agent_server *server,
    const struct agent_peer *who, struct str sha256)
{
	const struct session *session = session_find(server, who->session);

	return session != NULL && str_eq_c(sha256, session->fetches);
}

void
agent_session_allow_fetch(struct agent_server *server,
    const struct agent_peer *who, struct str sha256)
{
	struct session *session = session_find(server, who->session);

	if (session != NULL)
		IGNORE_RESULT(snprintf(session->fetches, sizeof(session->fetches),
		    STR_FMT, STR_ARG(sha256)));
}

void
agent_session_respond_busy(struct bus *bus, const struct agent_peer *who)
{
	refuse(bus, who->reply, who->session, SEAL_BUSY);
}

enum err
agent_peer_check(const struct agent_peer *who, struct value fields,
    struct diag *diag)
{
	struct wire_claimed claimed;

	wire_claimed_read(fields, &claimed);
	if (who->session == 0 || (str_eq_c(claimed.agent, who->agent) &&
	    (claimed.region.p == NULL || str_eq_c(claimed.region,
	    who->region))))
		return OK;
	return err_set(diag, ERR_DENIED, "it says that it is agent " STR_FMT
	    "%s" STR_FMT ", and has the certificate of agent/%s/%s",
	    STR_ARG(claimed.agent), claimed.region.len == 0 ? "" : " in ",
	    STR_ARG(claimed.region), who->region, who->agent);
}

/* -- publications ---------------------------------------------------------- */

void
agent_sessions_publish(struct agent_server *server, struct str region,
    struct str bytes)
{
	struct str reached = str_eq_c(region, "*") ? STR("") : region;
	struct seal_stream stream;
	struct buf sealed = { 0 };

	if (server->rt->pki == NULL) {
		bus_publish(server->pub, reached, bytes);
		return;
	}
	stream = seal_stream(server->secret, region);
	seal_publish(server->rt->pki, &stream, ++server->published, bytes,
	    &sealed);
	bus_publish(server->pub, reached, buf_str(&sealed));
	buf_fini(&sealed);
}

void
agent_sessions_open(struct agent_server *server)
{
	rng_os_bytes(server->secret, sizeof(server->secret));
}
