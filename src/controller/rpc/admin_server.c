/* Sessions of `regent`, one frame a message: over the admin socket, where the kernel
 * tells who comes, and over mutual TLS from other machines.
 *
 * A session decides nothing: it numbers requests, hands them on and sends what
 * comes back, in any order. Who goes away takes nothing back that was
 * proposed: it is answered into nothing, and only what was not proposed yet is
 * given up. Who reads too slowly loses the session, so that no client can fill
 * this member's memory. */
#include "controller/rpc/admin_server.h"

#include <assert.h>
#include <stdio.h>

#include "base/resource_limits.h"
#include "controller/rpc/rbac.h"
#include "regent/version.h"

enum {
	ADMIN_SESSIONS_MAX = 64,
	ADMIN_REQUESTS_MAX = 64, /* pending per session */
	ADMIN_IDLE_MS = 3600000,
	ADMIN_UNAUTHENTICATED_MAX = 256, /* connections before the hello */
	ADMIN_HANDSHAKE_TIMEOUT_MS = 10000,
};

struct session {
	struct admin_server *admin;
	struct net_stream *stream;
	bool remote; /* from another machine */
	bool placed; /* it has one of the places */
	bool welcome; /* hello was fine */
	int64_t heard_ns; /* its last frame, or its beginning */
	struct rpc_principal person;
	struct session *next, **link;
	VEC(struct slot *) slots; /* unanswered requests */
};

/* An unanswered request of a session; its session is NULL once that ended. */
struct slot {
	struct session *session;
	struct request *request;
	uint64_t id; /* the client's */
	request_follow_fn *follow; /* NULL = one answer ends it */
	uint64_t followed; /* what is new up to this revision was sent */
};

struct admin_server {
	const struct runtime *rt;
	struct replica *replica;
	struct rpc *rpc;
	struct net_listener *listener;
	struct net_listener *remote; /* NULL = nobody comes from elsewhere */
	struct session *sessions;
	struct ratelimited_warning crowd, strangers;
	unsigned n_strangers;
};

static const struct net_stream_config admin_stream = {
	.frame_max = WIRE_ADMIN_MAX,
	.send_max = 2 * WIRE_ADMIN_MAX,
	.frame_timeout_ms = 30000,
	.idle_timeout_ms = ADMIN_IDLE_MS,
	.connect_timeout_ms = LIMIT_FIRST_REQUEST_MS,
	.write_timeout_ms = 30000,
	.gathers = true,
};

/* An answer that is too long for a message is an error to tell. */
static void
session_send_limit(struct value id, const char *why, struct buf *bytes)
{
	IGNORE_RESULT(wire_encode_fields(WIRE_ANSWER, WIRE_FIELDS(answer,
	    .id = id, .code = value_string_c(err_name(ERR_LIMIT)),
	    .text = value_string_c(why)), STR(""), bytes, NULL));
}

static void
session_send(struct session *session, enum wire_type type,
    const struct wire_field fields[], struct str body)
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	enum err e = wire_encode_fields(type, fields, body, &bytes, &diag);

	if (e != OK)
		log_error("answer to %s: %s", session->person.name, diag.text);
	if (e == ERR_LIMIT && type == WIRE_ANSWER) {
		session_send_limit(fields[0].value, diag.text, &bytes);
		e = OK;
	}
	if (e != OK) {
		net_stream_close(session->stream);
	} else if (net_stream_send(session->stream, bytes.data, bytes.len) !=
	    OK) {
		net_stream_close(session->stream); /* it reads too slowly */
	}
	buf_fini(&bytes);
}

static void
slot_drop(struct slot *slot)
{
	struct session *session = slot->session;
	size_t i;

	for (i = 0; session != NULL && i < session->slots.n; i++) {
		if (session->slots.items[i] == slot) {
			session->slots.items[i] = vec_last(&session->slots);
			session->slots.n--;
			break;
		}
	}
	mem_free(slot);
}

static void
answer_session(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct slot *slot = request->owner;
	const struct wire_field *fields = WIRE_FIELDS(answer,
	    .id = wire_u64(request->arena, slot->id),
	    .code = value_string_c(err_name(code)), .text = wire_text_c(text),
	    .result = result, .more = more ? value_bool(true) : VALUE_UNDEF,
	    .next = row_text(request->cursor), .stale_ms = request->stale_ms);

	UNUSED(revision);
	if (slot->session != NULL)
		session_send(slot->session, WIRE_ANSWER, fields,
		    request->reply);
	if (more)
		return;
	slot_drop(slot);
	request_free(request);
}

/* -- frames ------------------------------------------------------------------ */

/* Whoever is refused hears why before the connection ends. */
static void
session_refuse(struct session *session, const char *why)
{
	log_warn("%s, %s: %s", net_stream_peer(session->stream),
	    session->person.name, why);
	session_send(session, WIRE_ANSWER, WIRE_FIELDS(answer,
	    .id = value_int(0),
	    .code = value_string_c(err_name(ERR_DENIED)),
	    .text = value_string_c(why)), STR(""));
	net_stream_finish(session->stream);
}

/* Nothing, only to hear what is decided, or an answer. */
enum want { WANTS_NOTHING, WANTS_NEWS, WANTS_ANSWER };

static enum want
session_wants(const struct session *session)
{
	for (size_t i = 0; i < session->slots.n; i++)
		if (session->slots.items[i]->follow == NULL)
			return WANTS_ANSWER;
	return session->slots.n == 0 ? WANTS_NOTHING : WANTS_NEWS;
}

static bool
goes_before(const struct session *a, const struct session *b)
{
	enum want x = session_wants(a), y = session_wants(b);

	return x != y ? x < y : a->heard_ns < b->heard_ns;
}

/* Gives the session a place. Scripts leave sessions behind: where there is none
 * left, that one goes which wants nothing for the longest time, or else only
 * follows, so that no operator is kept out; and of his own, if he has his share of
 * the places. Other machines have places of their own: none of theirs keeps anybody
 * from the admin socket. False where all want an answer. */
static bool
session_place(struct session *session)
{
	struct session *oldest = NULL, *own = NULL, *s;
	unsigned n = 0, n_own = 0;

	if (session->placed)
		return true;
	for (s = session->admin->sessions; s != NULL; s = s->next) {
		bool is_own = strcmp(s->person.name, session->person.name) == 0;

		if (!s->placed || s->remote != session->remote ||
		    !net_stream_is_open(s->stream))
			continue;
		n++;
		n_own += is_own;
		if (session_wants(s) == WANTS_ANSWER)
			continue;
		if (oldest == NULL || goes_before(s, oldest))
			oldest = s;
		if (is_own && (own == NULL || goes_before(s, own)))
			own = s;
	}
	if (n_own >= ADMIN_SESSIONS_MAX * LIMIT_CLIENT_SHARE / 100)
		oldest = own;
	if (n >= ADMIN_SESSIONS_MAX)
		log_warn_ratelimited(&session->admin->crowd,
		    "all %u sessions of operators "
		    "are taken, %u of them by %s, who wants another one",
		    n, n_own, session->person.name);
	if (n >= ADMIN_SESSIONS_MAX && oldest == NULL) {
		session_refuse(session, "all sessions that there may be wait "
		    "for answers: try again soon");
		return false;
	}
	if (n >= ADMIN_SESSIONS_MAX)
		net_stream_close(oldest->stream);
	net_stream_keep(session->stream);
	session->placed = true;
	return true;
}

static void
session_hello(struct session *session, struct arena *arena,
    const struct wire_message *message)
{
	const char *role = rbac_highest_role(session->admin->replica,
	    &session->person);
	struct cluster_status status;
	struct wire_hello said;
	char id[2 * CLUSTER_ID_SIZE + 1];

	wire_hello_read(message->fields, &said);
	if (said.protocol != WIRE_PROTOCOL) {
		log_warn("%s speaks another protocol", session->person.name);
		net_stream_close(session->stream);
		return;
	}
	if (!session_place(session))
		return;
	cluster_status(replica_cluster(session->admin->replica), &status);
	hex_encode(status.cluster_id, CLUSTER_ID_SIZE, id);
	session->welcome = true;
	session_send(session, WIRE_WELCOME, WIRE_FIELDS(welcome,
	    .protocol = value_int(WIRE_PROTOCOL),
	    .program = value_string_c("regentd " REGENT_VERSION),
	    .member = wire_u64(arena, session->admin->rt->config->id),
	    .cluster = value_string_c(id),
	    .principal = value_string_c(session->person.name),
	    .role = value_string_c(role == NULL ? "none" : role)), STR(""));
}

static void
session_request(struct session *session, struct request *request,
    const struct wire_message *message)
{
	struct slot *slot = mem_zalloc(sizeof(*slot));
	struct wire_request said;

	wire_request_read(message->fields, &said);
	slot->session = session;
	slot->request = request;
	slot->id = said.id;
	request->owner = slot;
	request->respond = answer_session;
	request->rbac_enforced = !session->person.owner;
	request->principal = str_from_c(arena_strdup(request->arena,
	    session->person.name));
	vec_push(&session->slots, slot);
	if (session->slots.n > ADMIN_REQUESTS_MAX)
		request_fail(request, ERR_BUSY, "more than %d requests wait",
		    ADMIN_REQUESTS_MAX);
	else
		request_start(request, message);
}

static void
session_cancel(struct session *session, const struct wire_message *message)
{
	struct wire_cancel said;
	size_t i;

	wire_cancel_read(message->fields, &said);
	for (i = 0; i < session->slots.n; i++) {
		struct slot *slot = session->slots.items[i];

		if (slot->id == said.id && slot->follow != NULL) {
			request_fail(slot->request, ERR_CANCELLED,
			    "as you wish");
			return;
		}
	}
}

/* A certificate may end, or its authority, while somebody talks to us. */
static bool
is_believed(struct session *session)
{
	struct diag diag = { 0 };

	if (!session->remote || net_stream_recheck(session->stream, &diag) == OK)
		return true;
	log_warn("%s is heard no more: %s", session->person.name, diag.text);
	net_stream_close(session->stream);
	return false;
}

static void
session_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct session *session = net_stream_data(stream);
	struct request *request;
	struct wire_message message;
	struct diag diag = { 0 };
	struct str copy;
	enum err e;

	UNUSED(data);
	if (!is_believed(session))
		return;
	request = request_new(session->admin->rpc);
	session->heard_ns = clock_mono_ns();
	copy = str_from(arena_memdup(request->arena, bytes, len), len);
	e = wire_decode(request->arena, copy, WIRE_CHANNEL_ADMIN, &message,
	    &diag);
	if (e == OK && !session->welcome && message.type != WIRE_HELLO)
		e = err_set(&diag, ERR_INVAL, "a hello comes first");
	if (e == OK && message.type == WIRE_REQUEST) {
		session_request(session, request, &message);
		return;
	}
	if (e == OK && message.type == WIRE_HELLO)
		session_hello(session, request->arena, &message);
	else if (e == OK && message.type == WIRE_CANCEL)
		session_cancel(session, &message);
	else if (e == OK)
		e = err_set(&diag, ERR_INVAL, "a %s is not for a controller",
		    wire_type_name(message.type));
	if (e != OK) {
		log_warn("admin socket, %s: %s", session->person.name,
		    diag.text);
		net_stream_close(stream);
	}
	request_free(request);
}

/* -- sessions ---------------------------------------------------------------- */

static void
session_open(struct net_stream *stream, void *data)
{
	struct admin_server *admin = data;
	char why[DIAG_TEXT_MAX];
	struct session *session = mem_zalloc(sizeof(*session));
	struct diag diag = { 0 };

	session->admin = admin;
	session->stream = stream;
	session->heard_ns = clock_mono_ns();
	session->remote = net_stream_identity(stream) != NULL;
	session->next = admin->sessions;
	session->link = &admin->sessions;
	if (admin->sessions != NULL)
		admin->sessions->link = &session->next;
	admin->sessions = session;
	net_stream_set_data(stream, session);
	if (principal_from_stream(admin->rt, stream, &session->person, &diag) !=
	    OK) {
		session_refuse(session, diag.text);
	} else if (rbac_highest_role(admin->replica, &session->person) ==
	    NULL) {
		IGNORE_RESULT(snprintf(why, sizeof(why), "%s has no role here: an "
		    "admin grants one with regent role grant %s viewer",
		    session->person.name, session->person.name));
		session_refuse(session, why);
	} else if (session->remote) { /* it has proved who it is */
		IGNORE_RESULT(session_place(session));
	}
}

/* Who was not let in never had a session. Now and then a line says so. */
static void
stranger(const struct diag *diag, void *data)
{
	struct admin_server *admin = data;

	admin->n_strangers++;
	log_warn_ratelimited(&admin->strangers,
	    "an operator was not let in, the %u. since "
	    "this start: %s",
	    admin->n_strangers, diag->text);
}

static void
session_close(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct session *session = net_stream_data(stream);
	size_t i;

	UNUSED(data);
	if (why != OK && why != ERR_CLOSED)
		log_info("admin socket, %s: %s", session->person.name,
		    diag->text);
	for (i = session->slots.n; i-- > 0;) {
		struct slot *slot = session->slots.items[i];

		/* Others are answered into nothing when they end. */
		slot->session = NULL;
		slot->request->forwarding.gone = true;
		if (slot->follow != NULL) {
			request_free(slot->request);
			mem_free(slot);
		}
	}
	vec_fini(&session->slots);
	*session->link = session->next;
	if (session->next != NULL)
		session->next->link = session->link;
	mem_free(session);
}

static const struct net_stream_ops admin_ops = {
	.on_open = session_open,
	.on_frame = session_frame,
	.on_close = session_close,
	.on_stranger = stranger,
};

/* Operators on other machines. */
static enum err
remote_open(struct admin_server *admin, struct diag *diag)
{
	struct net_listener_config config = {
		.stream = admin_stream,
		.strangers_max = ADMIN_UNAUTHENTICATED_MAX,
	};
	struct net_address address;
	enum err e;

	if (admin->rt->config->operator_address[0] == '\0')
		return OK;
	config.stream.pki = admin->rt->pki;
	config.stream.connect_timeout_ms = ADMIN_HANDSHAKE_TIMEOUT_MS;
	e = net_address_parse(admin->rt->config->operator_address, &address,
	    diag);
	if (e == OK)
		e = net_listen(admin->rt->loop, &address, &config, &admin_ops,
		    admin, &admin->remote, diag);
	return e;
}

/* -- following ----------------------------------------------------------------- */

void
request_follow(struct request *request, request_follow_fn *fn, uint64_t since)
{
	struct slot *slot = request->owner;

	slot->follow = fn;
	slot->followed = since;
}

static bool
is_news(const struct state_results *results)
{
	for (size_t i = 0; i < results->n; i++) {
		struct row_decisions made;

		row_decisions_read(results->items[i].value, &made);
		if (made.applied != UINT64_MAX)
			return true;
	}
	return results->n_streams != 0;
}

/* Several entries may be seen together: what counts is what the view has. */
static void
slot_tell(struct slot *slot)
{
	struct request *request = slot->request;
	struct state_status status;
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = rbac_authorize(request, &diag);

	request->stale_ms = VALUE_UNDEF; /* it is of now */
	/* What was allowed once may be so no more. */
	if (e == OK)
		e = replica_open_view(request->replica, &view, &diag);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	e = state_status(view, &status, &diag);
	if (e == OK && status.revision > slot->followed)
		e = slot->follow(request, view, slot->followed, &diag);
	state_view_close(view);
	if (e == OK)
		slot->followed = MAX(slot->followed, status.revision);
	else
		request_fail_diag(request, &diag);
}

static void
admin_applied(void *data, const struct state_results *results)
{
	struct admin_server *admin = data;
	struct session *session, *next;
	size_t i;

	if ( !is_news(results))
		return;
	for (session = admin->sessions; session != NULL; session = next) {
		next = session->next;
		if (session->slots.n == 0 || !is_believed(session))
			continue;
		/* One that ends leaves its place to the last. */
		for (i = session->slots.n; i-- > 0;)
			if (session->slots.items[i]->follow != NULL)
				slot_tell(session->slots.items[i]);
	}
}

enum err
admin_server_open(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct admin_server **ret, struct diag *diag)
{
	struct admin_server *admin;
	struct net_listener_config config = {
		.stream = admin_stream,
		.strangers_max = ADMIN_UNAUTHENTICATED_MAX,
		.unix_mode = 0666, /* the kernel tells who comes */
	};
	struct net_address address;
	enum err e;

	e = net_address_parse(rt->config->admin_socket, &address, diag);
	if (e == OK && !net_address_is_unix(&address))
		e = err_set(diag, ERR_INVAL, "admin-socket: %s is not the "
		    "path of a Unix socket", rt->config->admin_socket);
	if (e != OK)
		return e;
	admin = mem_zalloc(sizeof(*admin));
	admin->crowd.log = admin->strangers.log = daemon_crowded_tell;
	admin->rt = rt;
	admin->replica = replica;
	admin->rpc = rpc;
	replica_subscribe(replica,
	    &(struct replica_subscriber){
		.on_applied = admin_applied, .data = admin });
	e = net_listen(rt->loop, &address, &config, &admin_ops, admin,
	    &admin->listener, diag);
	if (e == OK)
		e = remote_open(admin, diag);
	if (e == OK)
		*ret = admin;
	return e;
}

void
admin_server_close(struct admin_server *admin)
{
	net_listener_close(admin->listener);
	net_listener_close(admin->remote);
}
