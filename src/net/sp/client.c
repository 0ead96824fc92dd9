/* nng client sockets (REQ and PUSH), integrated with the event loop.
 *
 * Each request in flight uses a lane: an aio and a context. A lane's
 * callback runs on an nng thread, moves the response into a mutex-protected
 * inbox and wakes the loop. Invariants:
 *
 * 1. A lane has at most one operation in flight, and the code that started
 *    it owns the lane until its callback has run.
 * 2. After bus_close() returns, no nng thread touches the bus. If nng hangs,
 *    the bus is leaked instead.
 *
 * nng 1.5 can deadlock in nng_close() (nng issue 1543; about one in several
 * hundred closes of a receiving socket). Sockets are therefore closed on a
 * helper thread with a timeout. After one hang, nng's reaper thread is lost
 * for the whole process, so later closes are not awaited. */
#include "net/sp/client.h"

#include <assert.h>
#include <nng/nng.h>
#include <nng/protocol/pipeline0/push.h>
#include <nng/protocol/reqrep0/req.h>
#include <nng/supplemental/tls/tls.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "net/io/wakeup.h"
#include "net/sp/server.h"
#include "net/sp/subscriber.h"

enum {
	BUS_RECONNECT_MIN_MS = 100,
	BUS_RECONNECT_MAX_MS = 2000,
	BUS_RESEND_MS = 5000, /* a request without an answer is sent again */
	BUS_URL_MAX = 512,
	BUS_CLOSE_MS = 1000, /* nng_close takes longer: it hangs */
};

enum lane_state { LANE_IDLE, LANE_RECEIVING, LANE_SENDING, LANE_TAKEN };

struct lane {
	struct bus *bus;
	enum lane_state state;
	nng_aio *aio;
	nng_ctx ctx; /* REQ */
	bus_answer_fn *on_answer;
	void *answer_arg;
};

struct letter {
	nng_msg *msg;
	struct lane *lane;
};

struct bus {
	enum bus_kind kind;
	struct server *server; /* of who listens, and then all but `kind` */
	struct subscriber *subscriber; /* of a SUB: the same, and `pki` */
	nng_socket socket;
	nng_dialer dialer;
	bool dialled, closing, hung;
	struct pki *pki; /* NULL = in the clear */
	struct lane lanes[BUS_REQUESTS_MAX];
	size_t n_lanes;
	struct wakeup bell;
	pthread_mutex_t mutex; /* guards all below, and the lanes' states */
	struct letter inbox[BUS_REQUESTS_MAX]; /* one of each lane */
	size_t inbox_at, inbox_n;
	struct bus_stats stats;
};

static const struct {
	int (*open)(nng_socket *socket);
	size_t n_lanes;
} bus_kinds[] = {
	[BUS_REQ] = { nng_req0_open, BUS_REQUESTS_MAX },
	[BUS_PUSH] = { nng_push0_open, 0 },
	[BUS_PULL] = { NULL, 0 }, /* as those that are not named */
};

static enum err
bus_fail(struct diag *diag, const char *what, int rv)
{
	return err_set(diag, ERR_IO, "%s: %s", what, nng_strerror(rv));
}

static enum lane_state
lane_state(struct lane *lane)
{
	enum lane_state state;

	pthread_mutex_lock(&lane->bus->mutex);
	state = lane->state;
	pthread_mutex_unlock(&lane->bus->mutex);
	return state;
}

static void
lane_set(struct lane *lane, enum lane_state state)
{
	pthread_mutex_lock(&lane->bus->mutex);
	lane->state = state;
	pthread_mutex_unlock(&lane->bus->mutex);
}

/* Under the mutex. */
static void
bus_put(struct bus *bus, struct lane *lane, nng_msg *msg)
{
	size_t at = (bus->inbox_at + bus->inbox_n) % ARRAY_LEN(bus->inbox);

	assert(bus->inbox_n < ARRAY_LEN(bus->inbox));
	bus->inbox[at] = (struct letter){ msg, lane };
	bus->inbox_n++;
}

/* Runs on an nng thread. */
static void
lane_received(struct lane *lane)
{
	struct bus *bus = lane->bus;
	nng_msg *msg = nng_aio_get_msg(lane->aio);

	pthread_mutex_lock(&bus->mutex);
	lane->state = LANE_TAKEN;
	if (bus->closing) { /* nobody will look into the inbox */
		nng_msg_free(msg);
	} else {
		bus_put(bus, lane, msg);
		wakeup_signal(&bus->bell);
	}
	pthread_mutex_unlock(&bus->mutex);
}

/* Runs on an nng thread when a lane's operation has ended. */
static void
lane_done(void *arg)
{
	struct lane *lane = arg;
	struct bus *bus = lane->bus;
	enum lane_state state = lane_state(lane);
	int rv = nng_aio_result(lane->aio);
	bool closing;

	if (rv == 0 && state == LANE_RECEIVING) {
		lane_received(lane);
		return;
	}
	if (rv != 0 && state == LANE_SENDING)
		nng_msg_free(nng_aio_get_msg(lane->aio));
	pthread_mutex_lock(&bus->mutex);
	closing = bus->closing;
	lane->state = LANE_RECEIVING;
	pthread_mutex_unlock(&bus->mutex);
	if (rv == NNG_ECLOSED || rv == NNG_ECANCELED || closing)
		return;
	nng_ctx_recv(lane->ctx, lane->aio); /* the request is out */
}

static enum err
bus_open_lanes(struct bus *bus, struct diag *diag)
{
	size_t i;
	int rv;

	for (i = 0; i < bus_kinds[bus->kind].n_lanes; i++) {
		struct lane *lane = &bus->lanes[i];

		lane->bus = bus;
		rv = nng_aio_alloc(&lane->aio, lane_done, lane);
		if (rv != 0)
			return bus_fail(diag, "nng aio", rv);
		nng_aio_set_timeout(lane->aio, NNG_DURATION_INFINITE);
		bus->n_lanes++;
		rv = nng_ctx_open(&lane->ctx, bus->socket);
		if (rv != 0)
			return bus_fail(diag, "nng context", rv);
	}
	return OK;
}

static enum err
bus_set_options(struct bus *bus, struct diag *diag)
{
	int rv = nng_socket_set_size(bus->socket, NNG_OPT_RECVMAXSZ,
	    BUS_MESSAGE_MAX);

	if (rv == 0)
		rv = nng_socket_set_ms(bus->socket, NNG_OPT_RECONNMINT,
		    BUS_RECONNECT_MIN_MS);
	if (rv == 0)
		rv = nng_socket_set_ms(bus->socket, NNG_OPT_RECONNMAXT,
		    BUS_RECONNECT_MAX_MS);
	if (rv == 0 && bus->kind == BUS_PUSH)
		rv = nng_socket_set_int(bus->socket, NNG_OPT_SENDBUF,
		    BUS_BUFFER);
	if (rv == 0 && bus->kind == BUS_REQ)
		rv = nng_socket_set_ms(bus->socket, NNG_OPT_REQ_RESENDTIME,
		    BUS_RESEND_MS);
	return rv == 0 ? OK : bus_fail(diag, "nng option", rv);
}

/* Delivers one letter to its receiver, on the loop's thread. */
static void
bus_deliver(struct bus *bus, struct letter letter)
{
	struct lane *lane = letter.lane;
	bus_answer_fn *on_answer = lane->on_answer;
	void *arg = lane->answer_arg;

	lane_set(lane, LANE_IDLE);
	bus->stats.in_flight--;
	on_answer(arg,
	    str_from(nng_msg_body(letter.msg), nng_msg_len(letter.msg)));
	nng_msg_free(letter.msg);
}

static bool
bus_take(struct bus *bus, struct letter *ret_letter)
{
	bool some;

	pthread_mutex_lock(&bus->mutex);
	some = bus->inbox_n != 0 && !bus->closing;
	if (some) {
		*ret_letter = bus->inbox[bus->inbox_at];
		bus->inbox_at = (bus->inbox_at + 1) % ARRAY_LEN(bus->inbox);
		bus->inbox_n--;
		bus->stats.received++;
	}
	pthread_mutex_unlock(&bus->mutex);
	return some;
}

static void
bus_woken(struct wakeup *bell)
{
	struct bus *bus = bell->data;
	struct letter letter;

	/* Bounded: who is answered may ask again. */
	for (int i = 0; i < BUS_REQUESTS_MAX; i++) {
		if (!bus_take(bus, &letter))
			return;
		bus_deliver(bus, letter);
	}
	wakeup_signal(bell);
}

enum err
bus_open(uv_loop_t *loop, enum bus_kind kind, bus_message_fn *on_message,
    void *owner, struct bus **ret, struct diag *diag)
{
	struct bus *bus = mem_zalloc(sizeof(*bus));
	enum err e;
	int rv;

	bus->kind = kind;
	if (kind == BUS_SUB) {
		bus->subscriber = subscriber_new(loop, on_message, owner);
		*ret = bus;
		return OK;
	}
	if (bus_kinds[kind].open == NULL) {
		bus->server = server_new(loop, kind, on_message, owner);
		*ret = bus;
		return OK;
	}
	MUST(pthread_mutex_init(&bus->mutex, NULL) == 0);
	wakeup_init(&bus->bell, loop, bus_woken, bus);
	rv = bus_kinds[kind].open(&bus->socket);
	if (rv != 0) {
		e = bus_fail(diag, "nng socket", rv);
		goto fail;
	}
	e = bus_set_options(bus, diag);
	if (e == OK)
		e = bus_open_lanes(bus, diag);
	if (e != OK)
		goto fail;
	*ret = bus;
	return OK;
fail:
	bus_close(bus);
	return e;
}

static void
bus_freed(uv_handle_t *handle)
{
	struct wakeup *bell = handle->data;
	struct bus *bus = bell->data;

	if (bus->hung)
		return;
	wakeup_fini(bell);
	IGNORE_RESULT(pthread_mutex_destroy(&bus->mutex));
	mem_free(bus);
}

static void *
socket_close(void *arg)
{
	nng_socket *socket = arg;

	IGNORE_RESULT(nng_close(*socket));
	return NULL;
}

/* Closes the bus's socket; false when nng does not come back from that. */
static bool
bus_close_socket(struct bus *bus)
{
	static atomic_bool stuck;
	struct timespec until;
	pthread_t thread;

	if (bus->socket.id == 0)
		return true;
	MUST(pthread_create(&thread, NULL, socket_close, &bus->socket) == 0);
	MUST(clock_gettime(CLOCK_REALTIME, &until) == 0);
	until.tv_sec += atomic_load(&stuck) ? 0 : BUS_CLOSE_MS / 1000;
	if (pthread_timedjoin_np(thread, NULL, &until) == 0)
		return true;
	atomic_store(&stuck, true);
	MUST(pthread_detach(thread) == 0);
	return false;
}

void
bus_close(struct bus *bus)
{
	size_t i;

	if (bus == NULL)
		return;
	if (bus->server != NULL || bus->subscriber != NULL) {
		if (bus->server != NULL)
			server_free(bus->server);
		else
			subscriber_free(bus->subscriber);
		mem_free(bus);
		return;
	}
	pthread_mutex_lock(&bus->mutex);
	bus->closing = true;
	pthread_mutex_unlock(&bus->mutex);
	bus->hung = !bus_close_socket(bus);
	for (i = 0; i < bus->n_lanes && !bus->hung; i++)
		nng_aio_stop(bus->lanes[i].aio);
	for (i = 0; i < bus->n_lanes && !bus->hung; i++)
		nng_aio_free(bus->lanes[i].aio);
	pthread_mutex_lock(&bus->mutex);
	for (; bus->inbox_n > 0; bus->inbox_n--) {
		nng_msg_free(bus->inbox[bus->inbox_at].msg);
		bus->inbox_at = (bus->inbox_at + 1) % ARRAY_LEN(bus->inbox);
	}
	pthread_mutex_unlock(&bus->mutex);
	uv_close((uv_handle_t *)&bus->bell.poll, bus_freed);
}

bool
bus_url_is_local(const char *url)
{
	static const char *const local[] = { "inproc://", "ipc://",
		"abstract://", "tcp://127.", "tcp://localhost:", "tcp://[::1]:",
		"tls+tcp://127.", "tls+tcp://localhost:", "tls+tcp://[::1]:" };
	size_t i;

	for (i = 0; i < ARRAY_LEN(local); i++)
		if (str_starts_with(str_from_c(url), str_from_c(local[i])))
			return true;
	return false;
}

bool
bus_url_is_good(const char *url)
{
	nng_url *parts;
	bool good = false;

	if (strlen(url) >= BUS_URL_MAX - sizeof("tls+") ||
	    nng_url_parse(&parts, url) != 0)
		return false;
	if (strcmp(parts->u_scheme, "ipc") == 0)
		good = parts->u_path[0] != '\0';
	else if (strcmp(parts->u_scheme, "tcp") == 0)
		good = parts->u_hostname[0] != '\0' && atoi(parts->u_port) > 0;
	nng_url_free(parts);
	return good;
}

void
bus_secure(struct bus *bus, struct pki *pki)
{
	bus->pki = pki;
}

/* Is it TLS, where there are credentials? "ipc://" never leaves the machine. */
static bool
bus_is_tls(const struct bus *bus, const char *url)
{
	return bus->pki != NULL && strncmp(url, "tcp://", 6) == 0;
}

/* Both sides show a certificate: nng refuses whoever has none of our
 * authorities'. */
static int
bus_tls(const struct bus *bus, nng_tls_config **ret)
{
	struct pki_pem pem = pki_pem(bus->pki);
	nng_tls_config *config;
	int rv = nng_tls_config_alloc(&config, NNG_TLS_MODE_CLIENT);

	if (rv != 0)
		return rv;
	rv = nng_tls_config_ca_chain(config, pem.ca, NULL);
	if (rv == 0)
		rv = nng_tls_config_own_cert(config, pem.cert, pem.key, NULL);
	if (rv == 0)
		rv = nng_tls_config_auth_mode(config,
		    NNG_TLS_AUTH_MODE_REQUIRED);
	if (rv == 0)
		*ret = config;
	else
		nng_tls_config_free(config);
	return rv;
}

enum err
bus_listen(struct bus *bus, const char *url, bool insecure, struct diag *diag)
{
	struct pki *pki = bus_is_tls(bus, url) ? bus->pki : NULL;

	assert(bus->server != NULL);
	if (!insecure && pki == NULL && !bus_url_is_local(url))
		return err_set(diag, ERR_DENIED, "%s: not a loopback address: "
		    "traffic would be in the clear (--pki-dir secures it, "
		    "--insecure allows it)", url);
	return server_listen(bus->server, url, pki, insecure, diag);
}

void
bus_renew(struct bus *bus)
{
	if (bus->pki != NULL)
		server_renew(bus->server);
}

unsigned
bus_port(const struct bus *bus)
{
	return server_port(bus->server);
}

static int
bus_dial_tls(struct bus *bus, const char *url)
{
	nng_tls_config *config = NULL;
	char tls_url[BUS_URL_MAX];
	int rv;

	IGNORE_RESULT(snprintf(tls_url, sizeof(tls_url), "tls+%s", url));
	rv = nng_dialer_create(&bus->dialer, bus->socket, tls_url);
	if (rv != 0)
		return rv;
	rv = bus_tls(bus, &config);
	if (rv == 0)
		rv = nng_dialer_set_ptr(bus->dialer, NNG_OPT_TLS_CONFIG,
		    config);
	if (rv == 0)
		rv = nng_dialer_start(bus->dialer, NNG_FLAG_NONBLOCK);
	if (config != NULL)
		nng_tls_config_free(config);
	if (rv != 0)
		IGNORE_RESULT(nng_dialer_close(bus->dialer));
	return rv;
}

enum err
bus_dial(struct bus *bus, const char *url, struct diag *diag)
{
	int rv;

	if (bus->subscriber != NULL)
		return subscriber_dial(bus->subscriber, url, bus->pki, diag);
	if (bus->dialled)
		IGNORE_RESULT(nng_dialer_close(bus->dialer));
	bus->dialled = false;
	rv = bus_is_tls(bus, url) ? bus_dial_tls(bus, url) :
	    nng_dial(bus->socket, url, &bus->dialer, NNG_FLAG_NONBLOCK);
	if (rv != 0)
		return bus_fail(diag, url, rv);
	bus->dialled = true;
	return OK;
}

static nng_msg *
bus_message(struct str bytes)
{
	nng_msg *msg;

	assert(bytes.len <= BUS_MESSAGE_MAX);
	MUST(nng_msg_alloc(&msg, 0) == 0);
	MUST(nng_msg_append(msg, bytes.p, bytes.len) == 0);
	return msg;
}

enum err
bus_send(struct bus *bus, struct str bytes)
{
	nng_msg *msg;

	assert(bytes.len <= BUS_MESSAGE_MAX);
	assert(bus->kind == BUS_PUSH);
	msg = bus_message(bytes);
	if (nng_sendmsg(bus->socket, msg, NNG_FLAG_NONBLOCK) != 0) {
		nng_msg_free(msg);
		bus->stats.dropped++;
		return ERR_BUSY;
	}
	bus->stats.sent++;
	return OK;
}

void
bus_publish(struct bus *bus, struct str region, struct str bytes)
{
	assert(bus->kind == BUS_PUB && bytes.len <= BUS_MESSAGE_MAX);
	server_publish(bus->server, region, bytes);
}

bool
bus_is_heard(const struct bus *bus)
{
	assert(bus->kind == BUS_PUB);
	return server_is_heard(bus->server);
}

const struct pki_identity *
bus_speaker(const struct bus *bus)
{
	assert(bus->kind == BUS_SUB);
	return subscriber_speaker(bus->subscriber);
}

/* Sends on a lane whose context will then receive. */
static void
lane_send(struct lane *lane, struct str bytes)
{
	lane_set(lane, LANE_SENDING);
	nng_aio_set_msg(lane->aio, bus_message(bytes));
	nng_ctx_send(lane->ctx, lane->aio);
}

enum err
bus_ask(struct bus *bus, struct str bytes, bus_answer_fn *on_answer, void *arg)
{
	size_t i;

	assert(bus->kind == BUS_REQ);
	for (i = 0; i < bus->n_lanes; i++) {
		struct lane *lane = &bus->lanes[i];

		if (lane_state(lane) != LANE_IDLE)
			continue;
		lane->on_answer = on_answer;
		lane->answer_arg = arg;
		bus->stats.in_flight++;
		bus->stats.sent++;
		lane_send(lane, bytes);
		return OK;
	}
	return ERR_BUSY;
}

void
bus_reply(struct bus *bus, uint64_t reply, struct str bytes)
{
	assert(bus->kind == BUS_REP && reply != 0);
	assert(bytes.len <= BUS_MESSAGE_MAX);
	server_reply(bus->server, reply, bytes);
}

struct bus_stats
bus_stats(const struct bus *bus)
{
	return bus->server == NULL ? bus->stats : server_stats(bus->server);
}
