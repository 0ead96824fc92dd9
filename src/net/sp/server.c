/* Server side of nng's SP protocol, implemented on streams with resource
 * limits.
 *
 * nng's own listeners accept unlimited connections, wait forever for an
 * announced message, and stall when some clients do not read their
 * responses. This file therefore implements the wire protocol: the protocol
 * header, length-prefixed messages and the request backtrace.
 *
 * Clients with a complete message or pending publications wait in one round-
 * robin queue. Each loop iteration serves it for LIMIT_LOOP_SLICE_MS. A
 * waiting connection is not read, which applies backpressure. Invariants:
 *
 * 1. A client is in at most one queue.
 * 2. A client at its request limit is held until one of its responses is
 *    sent. At the server-wide limit, it waits in `crowd`. */
#include "net/sp/server.h"

#include <assert.h>

#include "base/resource_limits.h"
#include "net/io/framed_stream.h"

enum {
	ROUTE_MAX = 32, /* bytes that lead an answer back: 8 hops */
	REST_MIN_MS = 50, /* of a connection that sends too much */
	PORTS_PERCENT = 20, /* of the process's files, for each port */
};

struct queue {
	struct client *first, **end;
};

struct client {
	struct server *server;
	struct net_stream *stream;
	struct client *next, **link; /* all */
	struct queue *queue; /* that it stands in, or NULL */
	struct client *after, **before; /* there */
	bool turn; /* its next message may be taken */
	bool held; /* it asks too much */
	bool spoke; /* a message came: it is no stranger */
	unsigned n_questions;
	int64_t free_ns; /* when what it sent so far is paid for */
	VEC(struct net_packet *) news;
	size_t news_bytes;
};

/* Its address is what bus_reply() gets. */
struct question {
	struct client *client; /* NULL = gone */
	struct question *next, **link;
	size_t n_route;
	char route[ROUTE_MAX];
};

struct server {
	enum bus_kind kind;
	bus_message_fn *on_message;
	void *owner;
	struct net_listener *listener;
	const struct net_framing *framing;
	struct client *clients;
	struct queue waiting, crowd;
	struct question *questions;
	unsigned n_questions;
	int64_t spent_ns; /* in this turn of the loop */
	uv_check_t check;
	uv_idle_t idle; /* started while somebody waits: no turn sleeps */
	unsigned n_left; /* handles and clients that are not closed */
	bool closing;
	struct bus_stats stats;
};

/* -- what nng says (its mappings for TCP and IPC) ------------------------------ */

#define GREETING(kind) { "\0SP\0\0" kind "\0\0", 8 }

static bool
tcp_read(const unsigned char *header, uint64_t *ret_len)
{
	*ret_len = bytes_get_u64(header);
	return true;
}

static bool
ipc_read(const unsigned char *header, uint64_t *ret_len)
{
	*ret_len = bytes_get_u64(header + 1);
	return header[0] == 1;
}

static void
ipc_write(unsigned char *header, uint64_t len)
{
	header[0] = 1;
	bytes_put_u64(header + 1, len);
}

#define TCP 8, tcp_read, bytes_put_u64
#define IPC 9, ipc_read, ipc_write
static const struct net_framing framings[][2] = {
	[BUS_PUB] = { { TCP, GREETING("\x20"), GREETING("\x21") },
	    { IPC, GREETING("\x20"), GREETING("\x21") } },
	[BUS_SUB] = { { TCP, GREETING("\x21"), GREETING("\x20") },
	    { IPC, GREETING("\x21"), GREETING("\x20") } },
	[BUS_REP] = { { TCP, GREETING("\x31"), GREETING("\x30") },
	    { IPC, GREETING("\x31"), GREETING("\x30") } },
	[BUS_PULL] = { { TCP, GREETING("\x51"), GREETING("\x50") },
	    { IPC, GREETING("\x51"), GREETING("\x50") } },
};

/* -- whose turn it is ------------------------------------------------------------ */

static void
queue_add(struct queue *queue, struct client *client)
{
	if (client->queue != NULL)
		return;
	client->queue = queue;
	client->after = NULL;
	client->before = queue->end;
	*queue->end = client;
	queue->end = &client->after;
}

static void
queue_leave(struct client *client)
{
	if (client->queue == NULL)
		return;
	*client->before = client->after;
	if (client->after != NULL)
		client->after->before = client->before;
	else
		client->queue->end = client->before;
	client->queue = NULL;
}

static void
idle(uv_idle_t *handle)
{
	UNUSED(handle);
}

static void
wait_for_turn(struct client *client)
{
	struct server *server = client->server;

	queue_add(&server->waiting, client);
	IGNORE_RESULT(uv_idle_start(&server->idle, idle));
}

/* May it ask one more question? */
static bool
may_ask(const struct client *client)
{
	return client->n_questions < LIMIT_CONNECTION_REQUESTS &&
	    net_stream_queued(client->stream) < LIMIT_UNREAD_BYTES;
}

/* Leaves who may not ask now to wait for that, not for a turn. */
static bool
hold(struct client *client)
{
	struct server *server = client->server;

	if (server->kind != BUS_REP)
		return false;
	client->held = !may_ask(client);
	if (client->held)
		return true;
	if (server->n_questions < LIMIT_PORT_REQUESTS)
		return false;
	queue_add(&server->crowd, client);
	return true;
}

/* An answer is on its way: it may ask again, or another. */
static void
go_on(struct server *server, struct client *client)
{
	struct client *other = server->crowd.first;

	if (client != NULL && client->held && may_ask(client)) {
		client->held = false;
		wait_for_turn(client);
	}
	if (other != NULL && server->n_questions < LIMIT_PORT_REQUESTS) {
		queue_leave(other);
		wait_for_turn(other);
	}
}

static void
send_news(struct client *client)
{
	size_t done = 0;

	while (done < client->news.n) {
		size_t n = MIN(client->news.n - done, (size_t)NET_PACKETS_MAX);

		if (net_stream_send_packets(client->stream,
		    client->news.items + done, n) != OK)
			client->server->stats.dropped += n;
		for (; n > 0; n--)
			net_packet_unref(client->news.items[done++]);
	}
	client->news.n = client->news_bytes = 0;
}

static void
take_turns(struct server *server)
{
	int64_t begin_ns = clock_mono_ns(), spent_ns = server->spent_ns;

	while (server->waiting.first != NULL && !server->closing &&
	    server->spent_ns < LIMIT_LOOP_SLICE_MS * NS_PER_MS) {
		struct client *client = server->waiting.first;

		queue_leave(client);
		if (server->kind == BUS_PUB) {
			send_news(client);
		} else if (!hold(client)) {
			client->turn = true;
			net_stream_resume_now(client->stream);
		}
		/* Sending takes time, too. */
		server->spent_ns = spent_ns + clock_mono_ns() - begin_ns;
	}
	if (server->waiting.first == NULL)
		IGNORE_RESULT(uv_idle_stop(&server->idle));
}

static void
next_turn(uv_check_t *check)
{
	struct server *server = check->data;

	server->spent_ns = 0;
	if (server->waiting.first != NULL)
		take_turns(server);
}

/* -- clients ---------------------------------------------------------------------- */

static void
client_open(struct net_stream *stream, void *data)
{
	struct server *server = data;
	struct client *client = mem_zalloc(sizeof(*client));

	client->server = server;
	client->stream = stream;
	client->next = server->clients;
	client->link = &server->clients;
	if (client->next != NULL)
		client->next->link = &client->next;
	server->clients = client;
	server->n_left++;
	net_stream_set_data(stream, client);
}

static void
client_whole(struct net_stream *stream, void *data)
{
	struct client *client = data;
	struct server *server = client->server;

	if (client->turn) {
		client->turn = false;
		return;
	}
	if (server->waiting.first == NULL &&
	    server->spent_ns < LIMIT_LOOP_SLICE_MS * NS_PER_MS && !hold(client))
		return;
	net_stream_pause(stream);
	if (!client->held)
		wait_for_turn(client);
}

/* The way back ends with the number whose first bit is set. */
static bool
read_route(struct str *rest, struct question *question)
{
	while (question->n_route + 4 <= ROUTE_MAX && rest->len >= 4) {
		bool last = ((unsigned char)rest->p[0] & 0x80) != 0;

		memcpy(question->route + question->n_route, rest->p, 4);
		question->n_route += 4;
		*rest = str_from(rest->p + 4, rest->len - 4);
		if (last)
			return true;
	}
	return false;
}

static void
take_question(struct client *client, struct str bytes)
{
	struct server *server = client->server;
	struct question *question = mem_zalloc(sizeof(*question));

	if (!read_route(&bytes, question)) {
		mem_free(question);
		net_stream_close(client->stream);
		return;
	}
	question->client = client;
	question->next = server->questions;
	question->link = &server->questions;
	if (question->next != NULL)
		question->next->link = &question->next;
	server->questions = question;
	client->n_questions++;
	server->n_questions++;
	server->on_message(server->owner, bytes, (uint64_t)(uintptr_t)question);
}

/* Who sent more than its share of the loop's time rests until that is paid
 * for. */
static void
pay(struct client *client, int64_t begin_ns, int64_t now_ns)
{
	client->free_ns = MAX(client->free_ns, begin_ns) +
	    (now_ns - begin_ns) * 100 / LIMIT_REPORT_SHARE;
	if (client->free_ns - now_ns > REST_MIN_MS * NS_PER_MS)
		net_stream_pause_for(client->stream,
		    (unsigned)((client->free_ns - now_ns) / NS_PER_MS));
}

static void
client_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct client *client = data;
	struct server *server = client->server;
	struct str message = str_from((const char *)bytes, len);
	int64_t begin_ns = clock_mono_ns(), now_ns;

	server->stats.received++;
	if (!client->spoke)
		net_stream_mark_authenticated(stream);
	client->spoke = true;
	if (server->kind == BUS_PUB)
		net_stream_close(stream); /* who subscribes says nothing */
	else if (server->kind == BUS_REP)
		take_question(client, message);
	else
		server->on_message(server->owner, message, 0);
	now_ns = clock_mono_ns();
	server->spent_ns += now_ns - begin_ns;
	if (server->kind == BUS_PULL)
		pay(client, begin_ns, now_ns);
}

static void
client_sent(struct net_stream *stream, void *data)
{
	struct client *client = data;

	UNUSED(stream);
	if (client->held)
		go_on(client->server, client);
}

static void
server_left(struct server *server)
{
	if (--server->n_left == 0)
		mem_free(server);
}

static void
client_close(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct client *client = data;
	struct server *server = client->server;

	UNUSED(stream);
	if (why != OK && why != ERR_CLOSED && !server->closing)
		log_debug("a connection of an agent: %s", diag->text);
	for (struct question *q = server->questions; q != NULL; q = q->next)
		if (q->client == client)
			q->client = NULL;
	queue_leave(client);
	*client->link = client->next;
	if (client->next != NULL)
		client->next->link = client->link;
	for (size_t i = 0; i < client->news.n; i++)
		net_packet_unref(client->news.items[i]);
	vec_fini(&client->news);
	mem_free(client);
	server_left(server);
}

static const struct net_stream_ops client_ops = {
	.on_open = client_open,
	.on_frame_ready = client_whole,
	.on_frame = client_frame,
	.on_sent = client_sent,
	.on_close = client_close,
};

/* -- the server --------------------------------------------------------------------- */

struct server *
server_new(uv_loop_t *loop, enum bus_kind kind, bus_message_fn *on_message,
    void *owner)
{
	struct server *server = mem_zalloc(sizeof(*server));

	server->kind = kind;
	server->on_message = on_message;
	server->owner = owner;
	server->waiting.end = &server->waiting.first;
	server->crowd.end = &server->crowd.first;
	MUST(uv_check_init(loop, &server->check) == 0);
	MUST(uv_idle_init(loop, &server->idle) == 0);
	server->check.data = server->idle.data = server;
	server->n_left = 2;
	MUST(uv_check_start(&server->check, next_turn) == 0);
	return server;
}

enum err
server_listen(struct server *server, const char *url, struct pki *pki,
    bool insecure, struct diag *diag)
{
	/* An agent comes to all ports of this process: together they leave time
	 * for operators, and for the other members. */
	static struct handshake_budget greeting;
	static const char tcp[] = "tcp://", ipc[] = "ipc://";
	struct str text = str_from_c(url);
	bool is_ipc = str_starts_with(text, STR("ipc://"));
	unsigned places = net_connection_limit(LIMIT_AGENT_CONNECTIONS,
	    PORTS_PERCENT);
	const struct net_listener_config config = {
		.stream = {
			.framing = &framings[server->kind][is_ipc],
			.pki = pki,
			.tls_12 = true, /* as nng speaks it */
			.frame_max = BUS_MESSAGE_MAX + ROUTE_MAX,
			.send_max = LIMIT_UNREAD_BYTES + 2 * BUS_MESSAGE_MAX,
			.frame_timeout_ms = LIMIT_MESSAGE_MS,
			.connect_timeout_ms = LIMIT_FIRST_REQUEST_MS,
			.write_timeout_ms = LIMIT_WRITE_MS,
			.peer_is_passive = server->kind == BUS_PUB,
		},
		.unauthenticated_max = places,
		.streams_max = places,
		.host_max = MAX(places * LIMIT_HOST_SHARE / 100, 1u),
		.partial_max = LIMIT_PARTIAL_BYTES,
		.handshake_budget = &greeting,
		.insecure = insecure,
	};
	struct net_address address;
	enum err e;

	if (!is_ipc && !str_starts_with(text, STR("tcp://")))
		return err_set(diag, ERR_INVAL, "%s: tcp://HOST:PORT or "
		    "ipc://PATH is due", url);
	e = net_address_parse(url + (is_ipc ? sizeof(ipc) : sizeof(tcp)) - 1,
	    &address, diag);
	if (e != OK)
		return e;
	server->framing = config.stream.framing;
	return net_listen(server->check.loop, &address, &config, &client_ops,
	    server, &server->listener, diag);
}

void
server_renew(struct server *server)
{
	for (struct client *c = server->clients; c != NULL; c = c->next)
		net_stream_close(c->stream);
}

unsigned
server_port(const struct server *server)
{
	return server->listener == NULL ? 0 :
	    net_listener_port(server->listener);
}

/* An agent is of the region in its certificate; without one nobody can tell. */
static bool
is_for(const struct client *client, struct str region)
{
	const struct pki_identity *who = net_stream_identity(client->stream);

	return who == NULL || region.len == 0 || str_eq_c(region, who->region);
}

bool
server_is_heard(const struct server *server)
{
	return server->clients != NULL;
}

/* Who has not read what came before misses this. */
void
server_publish(struct server *server, struct str region, struct str bytes)
{
	struct net_packet *packet;
	struct client *client;

	server->stats.sent++;
	if (server->clients == NULL)
		return;
	packet = net_packet_new(server->framing, &bytes, 1);
	for (client = server->clients; client != NULL; client = client->next) {
		size_t size = net_packet_size(packet);

		if (!net_stream_is_open(client->stream) ||
		    !is_for(client, region))
			continue;
		if (net_stream_queued(client->stream) + client->news_bytes +
		    size > LIMIT_UNREAD_BYTES) {
			server->stats.dropped++;
			continue;
		}
		vec_push(&client->news, net_packet_ref(packet));
		client->news_bytes += size;
		wait_for_turn(client);
	}
	net_packet_unref(packet);
	take_turns(server);
}

void
server_reply(struct server *server, uint64_t reply, struct str bytes)
{
	struct question *question = (struct question *)(uintptr_t)reply;
	struct client *client = question->client;

	assert(server->n_questions > 0);
	*question->link = question->next;
	if (question->next != NULL)
		question->next->link = question->link;
	server->n_questions--;
	if (client != NULL) {
		const struct str parts[] = {
			{ question->route, question->n_route }, bytes };

		client->n_questions--;
		server->stats.sent++;
		if (net_stream_sendv(client->stream, parts, 2) != OK)
			net_stream_close(client->stream);
	}
	mem_free(question);
	go_on(server, client);
}

const struct net_framing *
server_hears(bool is_ipc)
{
	return &framings[BUS_SUB][is_ipc];
}

struct bus_stats
server_stats(const struct server *server)
{
	return server->stats;
}

static void
handle_closed(uv_handle_t *handle)
{
	server_left(handle->data);
}

void
server_free(struct server *server)
{
	struct question *question;

	server->closing = true;
	net_listener_close(server->listener);
	for (struct client *c = server->clients; c != NULL; c = c->next)
		net_stream_close(c->stream);
	while ((question = server->questions) != NULL) {
		server->questions = question->next;
		mem_free(question);
	}
	uv_close((uv_handle_t *)&server->check, handle_closed);
	uv_close((uv_handle_t *)&server->idle, handle_closed);
}
