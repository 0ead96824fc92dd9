/* The fixture of test_sockets.c: a server, its clients, and clocks that can jump. */
#pragma once

#include "unit/net/pki/fixture.h"

#include <arpa/inet.h>
#include <nng/nng.h>
#include <stdatomic.h>

#include "net/io/worker_pool.h"
#include "net/sp/client.h"
#include "net/sp/endpoint.h"
#include "net/sp/server.h"

enum { WAIT_S = 60, CLIENTS_MAX = 24, HELD_MAX = 64 };

static struct env {
	struct pki_fixture *certs;
	uv_loop_t loop;
	struct net_timer *timer; /* keeps RUN_UNTIL() from sleeping */
	struct pki *member, *agent; /* NULL for plaintext */
	struct sp_server *server;
	char address[SP_ADDRESS_MAX];
	struct sp_client *clients[CLIENTS_MAX];
	struct pki *credentials[CLIENTS_MAX];
	size_t n_clients, n_credentials;
	bool hold; /* Keep requests in `held` instead of answering them. */
	struct sp_request *held[HELD_MAX];
	unsigned n_held, n_requests;
	size_t response_len; /* 0 echoes the request */
	char peer[NAME_ID_BYTES + 1], rejection[DIAG_TEXT_MAX];
} w;

struct inbox {
	unsigned n;
	size_t len;
};

static _Atomic int64_t mono_offset_ns, wall_offset_ns;
static _Atomic int64_t thread_step_ns; /* CPU time that each reading adds */
static _Atomic int64_t frozen_ns; /* if not 0, the monotonic clock stands at this time */
static atomic_uint n_queued; /* steps of handshakes that had to wait */
static _Atomic in_addr_t granted_source; /* of the first step that ran after this was set to 0 */
static nng_stream *_Atomic pipe_stream; /* of the latest pipe */

int64_t __real_clock_mono_ns(void), __wrap_clock_mono_ns(void);
int64_t __real_clock_wall_ns(void), __wrap_clock_wall_ns(void);
int64_t __wrap_clock_thread_ns(void);
bool __real_sp_conn_take_turn(struct sp_conn *conn, bool needs_handshake);
bool __wrap_sp_conn_take_turn(struct sp_conn *conn, bool needs_handshake);
void __real_sp_conn_charge_handshake(struct sp_conn *conn, int64_t cpu_ns);
void __wrap_sp_conn_charge_handshake(struct sp_conn *conn, int64_t cpu_ns);
void __real_sp_conn_set_pipe(struct sp_conn *conn, nng_pipe pipe);
void __wrap_sp_conn_set_pipe(struct sp_conn *conn, nng_pipe pipe);

void
__wrap_sp_conn_set_pipe(struct sp_conn *conn, nng_pipe pipe)
{
	__real_sp_conn_set_pipe(conn, pipe);
	pipe_stream = conn->stream;
}

bool
__wrap_sp_conn_take_turn(struct sp_conn *conn, bool needs_handshake)
{
	int64_t paused_ns = conn->paused_ns;
	bool granted = __real_sp_conn_take_turn(conn, needs_handshake);

	n_queued += conn->paused_ns != paused_ns;
	return granted;
}

void
__wrap_sp_conn_charge_handshake(struct sp_conn *conn, int64_t cpu_ns)
{
	__real_sp_conn_charge_handshake(conn, cpu_ns);
	if (granted_source == 0)
		granted_source = ntohl(inet_addr(conn->host));
}

int64_t
__wrap_clock_mono_ns(void)
{
	return (frozen_ns != 0 ? frozen_ns : __real_clock_mono_ns()) + mono_offset_ns;
}

int64_t
__wrap_clock_wall_ns(void)
{
	return __real_clock_wall_ns() + wall_offset_ns;
}

int64_t
__wrap_clock_thread_ns(void)
{
	static _Thread_local int64_t now_ns;

	return now_ns += thread_step_ns;
}

#define RUN_UNTIL(condition) \
	for (int64_t end_ns_ = __real_clock_mono_ns() + WAIT_S * NS_PER_S; !(condition); \
	    uv_run(&w.loop, UV_RUN_ONCE)) \
	assert_true(__real_clock_mono_ns() < end_ns_)

/* Gives something that must not happen the time to happen. */
static void
settle(void)
{
	int64_t until_ns = __real_clock_mono_ns() + 200 * NS_PER_MS;

	RUN_UNTIL(__real_clock_mono_ns() > until_ns);
}

static void
on_request(void *owner, struct sp_request *request, const struct pki_identity *peer,
    struct str bytes)
{
	static const char large[SP_MESSAGE_MAX];

	UNUSED(owner);
	w.n_requests++;
	snprintf(w.peer, sizeof(w.peer), "%s", peer == NULL ? "" : peer->name);
	if (w.hold && w.n_held < HELD_MAX)
		w.held[w.n_held++] = request;
	else
		sp_respond(request, w.response_len == 0 ? bytes : str_from(large, w.response_len));
}

static void
on_rejected(void *owner, unsigned count, const char *host, const char *error)
{
	UNUSED(owner);
	UNUSED(count);
	UNUSED(host);
	snprintf(w.rejection, sizeof(w.rejection), "%s", error);
}

static void
on_message(void *arg, struct str bytes)
{
	struct inbox *inbox = arg;

	inbox->n++;
	inbox->len = bytes.len;
}

static void
do_nothing(void *data)
{
	UNUSED(data);
}

static struct pki *
issue(const char *authority, const char *name)
{
	const char *folder = arena_printf(w.certs->arena, "c%zu", w.n_credentials);

	certs_issue(w.certs, authority, name, CERT_YEAR_NS / 2, folder);
	return w.credentials[w.n_credentials++] = certs_open(w.certs, folder);
}

static enum err
try_listen(const char *address, const struct pki *pki, struct sp_server **ret)
{
	return sp_server_open(&w.loop,
	    &(struct sp_server_config){ .address = address,
		.pki = pki,
		.on_rpc = on_request,
		.on_report = on_request,
		.on_rejected = on_rejected },
	    ret, NULL);
}

static void
restart_server(const struct pki *pki)
{
	sp_server_close(w.server);
	assert_int_equal(try_listen("127.0.0.1:0", pki, &w.server), OK);
	snprintf(w.address, sizeof(w.address), "127.0.0.1:%u", sp_server_port(w.server));
}

static struct sp_client *
dial(struct sp_client *client)
{
	sp_client_dial(client, w.address);
	return w.clients[w.n_clients++] = client;
}

static struct sp_client *
dial_rpc(const struct pki *pki)
{
	return dial(sp_requester_new(&w.loop, pki, SP_RPC));
}

static struct sp_client *
subscribe(const struct pki *pki, const char *region, struct inbox *inbox)
{
	return dial(sp_subscriber_new(&w.loop, pki, region, on_message, inbox));
}

static void
round_trip(struct sp_client *client)
{
	struct inbox inbox = { 0 };

	assert_int_equal(sp_client_request(client, STR("x"), on_message, &inbox), OK);
	RUN_UNTIL(inbox.n == 1);
}

/* Publishes until the inbox receives a further message. */
static void
deliver(const char *region, const struct inbox *inbox)
{
	unsigned before = inbox->n;

	RUN_UNTIL(sp_publish(w.server, str_from_c(region), STR("x")) == OK && inbox->n > before);
}

static void
expect_error(struct sp_client *client, const char *text)
{
	RUN_UNTIL(strstr(sp_client_status(client)->error, text) != NULL);
	assert_false(sp_client_status(client)->connected);
}

static int
begin(bool tls)
{
	void *certs;

	w = (struct env){ 0 };
	wall_offset_ns = 0;
	thread_step_ns = 0;
	frozen_ns = 0;
	n_queued = 0;
	assert_int_equal(certs_setup(&certs), 0);
	w.certs = certs;
	assert_int_equal(uv_loop_init(&w.loop), 0);
	w.timer = net_timer_new(&w.loop, do_nothing, NULL);
	net_timer_start(w.timer, 5, 5);
	if (tls) {
		w.member = issue("ours", "member/1");
		w.agent = issue("ours", "agent/eu/n1");
	}
	restart_server(w.member);
	return 0;
}

static int
setup_tls(void **state)
{
	UNUSED(state);
	return begin(true);
}

static int
setup_plain(void **state)
{
	UNUSED(state);
	return begin(false);
}

static int
teardown(void **state)
{
	void *certs = w.certs;

	UNUSED(state);
	for (size_t i = 0; i < w.n_clients; i++)
		sp_client_close(w.clients[i]);
	sp_server_close(w.server);
	net_timer_free(w.timer);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w.loop), 0);
	for (size_t i = 0; i < w.n_credentials; i++)
		pki_close(w.credentials[i]);
	return certs_teardown(&certs);
}
