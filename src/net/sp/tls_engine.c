/* nng TLS engine that authenticates with OpenSSL and filters what nng reads.
 *
 *   server: HANDSHAKE -> UPGRADE -> AUTHORIZE -> FORWARD -> FRAMES
 *   client: COLLECT -> ACCEPT -> HANDSHAKE -> REQUEST -> RESPONSE -> FRAMES
 *
 * nng's HTTP parser never reads from the network. A server's nng receives a canonical
 * upgrade request once the peer is authorized. A client's nng has its request accepted
 * at once, and the engine then does the real exchange. nng would give up after two
 * seconds, and the retries of a large fleet would keep a busy controller overloaded.
 *
 * nng calls every operation except init and fini with the connection's lock held, on
 * its own threads or on the one that sends. NNG_EAGAIN makes it call again after the
 * next TCP read or write. */
#include "net/sp/tls_engine.h"

#include <nng/supplemental/tls/engine.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>

#include "base/resource_limits.h"
#include "net/io/worker_pool.h"
#include "net/sp/task_barrier.h"
#include "net/sp/task_parking.h"

enum {
	HANDSHAKE_BYTES_MAX = 2 * PKI_CHAIN_MAX,
	FIRST_WRITE_BYTES = 4096, /* of a frame, including its header */
};

enum phase {
	PHASE_COLLECT, /* taking the upgrade request from nng */
	PHASE_ACCEPT, /* passing a local response to nng */
	PHASE_HANDSHAKE,
	PHASE_REQUEST, /* sending the upgrade request */
	PHASE_RESPONSE, /* reading the server's response */
	PHASE_UPGRADE, /* reading the client's upgrade request */
	PHASE_AUTHORIZE,
	PHASE_FORWARD, /* passing the canonical request to nng */
	PHASE_FRAMES,
	PHASE_FAILED,
};

struct nng_tls_engine_config {
	struct sp_endpoint *endpoint; /* NULL in nng's default configurations */
};

struct nng_tls_engine_conn {
	struct sp_conn conn;
	const char *address; /* a server's; NULL for a client */
	enum phase phase;
	SSL_CTX *context; /* NULL for plaintext */
	struct pki_session *session;
	uint8_t peeked;
	bool has_peeked, write_blocked;
	struct buf http; /* the upgrade request or response */
	size_t http_done; /* bytes of `http` that have been passed on */
	struct ws_upgrade upgrade;
	struct ws_scanner scanner; /* of the incoming frames */
	bool send_queued; /* The last send returned NNG_EAGAIN. */
	bool is_pipe; /* Everything that nng sends is now a frame. */
	uint8_t header[WS_FRAME_HEADER_MAX]; /* the unsent part of an outgoing header */
	size_t header_len;
	uint64_t frame_left; /* bytes of the outgoing frame that nng has yet to send */
};

/* nng passes no user data to these operations, but runs them on the caller's thread. */
static _Thread_local struct sp_endpoint *configured_endpoint;
static _Thread_local nng_tls_engine_conn *verified_conn;

static BIO_METHOD *bio_method;

/* Ends the connection. `error` is NULL for an ordinary disconnect. */
static int
fail(nng_tls_engine_conn *c, const char *error)
{
	c->phase = PHASE_FAILED;
	sp_conn_fail(&c->conn, error);
	return NNG_ECONNSHUT;
}

/* -- TCP, through nng ------------------------------------------------------ */

static int
tcp_read(nng_tls_engine_conn *c, uint8_t *bytes, size_t *len)
{
	if (!c->has_peeked)
		return nng_tls_engine_recv(c->conn.stream, bytes, len);
	c->has_peeked = false;
	bytes[0] = c->peeked;
	*len = 1;
	return 0;
}

static int
tcp_write(nng_tls_engine_conn *c, const uint8_t *bytes, size_t *len)
{
	int rv = nng_tls_engine_send(c->conn.stream, bytes, len);

	if (c->write_blocked != (rv == NNG_EAGAIN)) {
		c->write_blocked = !c->write_blocked;
		sp_conn_on_write(&c->conn, c->write_blocked);
	}
	return rv;
}

static int
bio_read(BIO *bio, char *bytes, size_t len, size_t *ret_len)
{
	int rv = tcp_read(BIO_get_data(bio), (uint8_t *)bytes, &len);

	BIO_clear_retry_flags(bio);
	if (rv == NNG_EAGAIN)
		BIO_set_retry_read(bio);
	*ret_len = rv == 0 ? len : 0;
	return rv == 0;
}

static int
bio_write(BIO *bio, const char *bytes, size_t len, size_t *ret_len)
{
	int rv = tcp_write(BIO_get_data(bio), (const uint8_t *)bytes, &len);

	BIO_clear_retry_flags(bio);
	if (rv == NNG_EAGAIN)
		BIO_set_retry_write(bio);
	*ret_len = rv == 0 ? len : 0;
	return rv == 0;
}

static long
bio_control(BIO *bio, int command, long number, void *pointer)
{
	UNUSED(bio);
	UNUSED(number);
	UNUSED(pointer);
	return command == BIO_CTRL_FLUSH;
}

/* -- TLS ------------------------------------------------------------------- */

/* Translates the result of an OpenSSL call to nng's. */
static int
tls_result(nng_tls_engine_conn *c, int result)
{
	int error = SSL_get_error(pki_session_ssl(c->session), result);
	struct diag diag = { 0 };
	enum err e;

	if (error == SSL_ERROR_NONE)
		return 0;
	if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE)
		return NNG_EAGAIN;
	e = pki_session_error(c->session, error, &diag);
	ERR_clear_error();
	return fail(c, e == ERR_CLOSED || error == SSL_ERROR_SYSCALL ? NULL : diag.text);
}

static int
plain_read(nng_tls_engine_conn *c, void *bytes, size_t *len)
{
	if (c->session == NULL)
		return tcp_read(c, bytes, len);
	ERR_clear_error();
	return tls_result(c, SSL_read_ex(pki_session_ssl(c->session), bytes, *len, len));
}

static int
plain_write(nng_tls_engine_conn *c, const void *bytes, size_t *len)
{
	if (c->session == NULL)
		return tcp_write(c, bytes, len);
	ERR_clear_error();
	return tls_result(c, SSL_write_ex(pki_session_ssl(c->session), bytes, *len, len));
}

static void
create_session(nng_tls_engine_conn *c)
{
	BIO *bio = BIO_new(bio_method);

	MUST(bio != NULL);
	BIO_set_data(bio, c);
	BIO_set_init(bio, 1);
	c->session = pki_session_on_bio(c->context, bio, c->address == NULL);
	if (c->address != NULL) /* Stock nng 1.5 clients lack TLS 1.3. */
		pki_session_allow_12(c->session);
	SSL_set_mode(pki_session_ssl(c->session),
	    SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
		SSL_MODE_RELEASE_BUFFERS);
}

static int
tls_handshake(nng_tls_engine_conn *c)
{
	int64_t begin_ns = clock_thread_ns();
	struct pki_peer *peer;
	int rv;

	if (c->session == NULL)
		create_session(c);
	ERR_clear_error();
	rv = tls_result(c, SSL_do_handshake(pki_session_ssl(c->session)));
	if (c->address != NULL)
		sp_conn_charge_handshake(&c->conn, clock_thread_ns() - begin_ns);
	if (rv == NNG_EAGAIN &&
	    BIO_number_read(SSL_get_rbio(pki_session_ssl(c->session))) > HANDSHAKE_BYTES_MAX)
		return fail(c, "the TLS handshake is too long");
	if (rv != 0)
		return rv;
	peer = pki_session_peer(c->session);
	if (c->address == NULL && pki_peer_identity(peer)->kind != PKI_MEMBER)
		return fail(c, "the peer's certificate is not a controller's");
	sp_conn_set_peer(&c->conn, peer);
	return 0;
}

/* Returns 0 if a server may run the next step of its handshake. A connection that
 * sends nothing costs no TLS state and no place in the queue. */
static int
await_handshake_turn(nng_tls_engine_conn *c)
{
	size_t len = 1;
	int rv;

	if (!c->has_peeked && !c->write_blocked) {
		if ((rv = tcp_read(c, &c->peeked, &len)) != 0)
			return rv;
		c->has_peeked = true;
	}
	return sp_conn_take_turn(&c->conn, c->context != NULL) ? 0 : NNG_EAGAIN;
}

/* -- The upgrade to WebSocket ---------------------------------------------- */

/* Appends at most `max` received bytes to the HTTP buffer. */
static int
read_http(nng_tls_engine_conn *c, size_t max)
{
	int rv;

	buf_reserve(&c->http, max);
	rv = plain_read(c, c->http.data + c->http.len, &max);
	if (rv == 0)
		c->http.len += max;
	return rv;
}

/* Sends an HTTP error and ends the connection. The header repeats the reason,
 * because an nng client does not read the body. */
static int
reject_upgrade(nng_tls_engine_conn *c, const struct diag *diag)
{
	const char *status = diag->code == ERR_DENIED ? "403 Forbidden" :
	    diag->code == ERR_NOTFOUND		      ? "404 Not Found" :
	    diag->code == ERR_LIMIT		      ? "429 Too Many Requests" :
	    diag->code == ERR_INVAL		      ? "400 Bad Request" :
							"503 Service Unavailable";
	size_t len;
	int rv;

	buf_clear(&c->http);
	buf_printf(&c->http,
	    "HTTP/1.1 %s\r\nConnection: close\r\n"
	    "Content-Type: text/plain\r\nContent-Length: %zu\r\n"
	    "Regent-Error: %s\r\n\r\n%s\n",
	    status, strlen(diag->text) + 1, diag->text, diag->text);
	len = c->http.len;
	rv = plain_write(c, c->http.data, &len);
	(void)fail(c, diag->text);
	/* nng may not have started the write yet, and calls again when it ends. */
	return rv == 0 ? NNG_EAGAIN : NNG_ECONNSHUT;
}

/* Reads and authorizes the upgrade request, and returns its canonical form. */
static int
recv_upgrade(nng_tls_engine_conn *c, uint8_t *bytes, size_t *len)
{
	struct diag diag = { 0 };
	enum err e = OK;
	int rv;

	while (c->phase == PHASE_UPGRADE && (e == OK || e == ERR_BUSY)) {
		if ((rv = read_http(c, LIMIT_UPGRADE_BYTES - c->http.len)) != 0)
			return rv;
		e = ws_upgrade_parse(buf_str(&c->http), c->address, &c->upgrade, &diag);
		if (e == OK)
			c->phase = PHASE_AUTHORIZE;
	}
	if (c->phase == PHASE_AUTHORIZE &&
	    (e = sp_conn_authorize(&c->conn, &c->upgrade, &diag)) == OK) {
		buf_clear(&c->http);
		ws_upgrade_write(&c->upgrade, c->address, &c->http);
		c->phase = PHASE_FORWARD;
	}
	if (e != OK)
		return e == ERR_BUSY ? NNG_EAGAIN : reject_upgrade(c, &diag);
	*len = MIN(*len, c->http.len - c->http_done);
	memcpy(bytes, c->http.data + c->http_done, *len);
	c->http_done += *len;
	if (c->http_done == c->http.len) {
		buf_fini(&c->http);
		c->phase = PHASE_FRAMES;
	}
	return 0;
}

/* Gives nng the local response to its upgrade request. */
static int
recv_acceptance(nng_tls_engine_conn *c, uint8_t *bytes, size_t *len)
{
	struct buf response = { 0 };

	ws_upgrade_accept(buf_str(&c->http), &response);
	MUST(response.len <= *len); /* nng reads HTTP into a buffer of 8 KiB. */
	*len = response.len;
	memcpy(bytes, response.data, *len);
	buf_fini(&response);
	c->phase = PHASE_HANDSHAKE;
	return 0;
}

static int
send_request(nng_tls_engine_conn *c)
{
	while (c->http_done < c->http.len) {
		size_t len = c->http.len - c->http_done;
		int rv = plain_write(c, c->http.data + c->http_done, &len);

		if (rv != 0)
			return rv;
		c->http_done += len;
	}
	buf_clear(&c->http);
	c->phase = PHASE_RESPONSE;
	return 0;
}

/* Reads the header of the server's response, byte by byte so that the frames behind
 * it stay unread. */
static int
read_response(nng_tls_engine_conn *c)
{
	static const char error_header[] = "\r\nRegent-Error: ";
	char *reason;
	int rv;

	while (!str_ends_with(buf_str(&c->http), STR("\r\n\r\n"))) {
		if (c->http.len == LIMIT_UPGRADE_BYTES)
			return fail(c, "the response to the upgrade request is too long");
		if ((rv = read_http(c, 1)) != 0)
			return rv;
	}
	if (str_starts_with(buf_str(&c->http), STR("HTTP/1.1 101 "))) {
		buf_fini(&c->http);
		c->phase = PHASE_FRAMES;
		return 0;
	}
	reason = strstr(buf_cstr(&c->http), error_header);
	if (reason == NULL)
		return fail(c, "the address is not a controller's agent-address");
	reason += strlen(error_header);
	reason[strcspn(reason, "\r")] = '\0';
	return fail(c, reason);
}

/* -- Operations ------------------------------------------------------------ */

/* Advances through the phases that need no buffer from nng. Returns 0 once they are
 * complete. */
static int
conn_handshake(nng_tls_engine_conn *c)
{
	int rv;

	if (c->phase < PHASE_FRAMES && sp_conn_is_closing(&c->conn))
		c->phase = PHASE_FAILED;
	if (c->phase == PHASE_HANDSHAKE) {
		if (c->address != NULL && (rv = await_handshake_turn(c)) != 0)
			return rv;
		if (c->context != NULL && (rv = tls_handshake(c)) != 0)
			return rv;
		c->phase = c->address != NULL ? PHASE_UPGRADE : PHASE_REQUEST;
	}
	if (c->phase == PHASE_REQUEST && (rv = send_request(c)) != 0)
		return rv;
	if (c->phase == PHASE_RESPONSE && (rv = read_response(c)) != 0)
		return rv;
	return c->phase == PHASE_FAILED ? NNG_ECONNSHUT : 0;
}

/* Stops at each frame boundary, so that a connection can pause between messages. */
static int
recv_frames(nng_tls_engine_conn *c, uint8_t *bytes, size_t *len)
{
	enum err e = c->scanner.partial == 0 ? sp_conn_admit_message(&c->conn) : OK;
	struct diag diag = { 0 };
	bool complete;
	int rv;

	if (e != OK)
		return e == ERR_BUSY ? NNG_EAGAIN : fail(c, NULL);
	/* nng would queue a pong for each ping. It calls again when a write ends. */
	if (c->write_blocked && c->address != NULL && c->scanner.partial == 0)
		return NNG_EAGAIN;
	*len = MIN(*len, ws_scanner_wanted(&c->scanner));
	if ((rv = plain_read(c, bytes, len)) != 0)
		return rv;
	if (*len == 0)
		return fail(c, NULL);
	if (ws_scan(&c->scanner, str_from((const char *)bytes, *len), clock_mono_ns(), &complete,
		&diag) != OK)
		return fail(c, diag.code == ERR_CLOSED ? NULL : diag.text);
	return sp_conn_on_read(&c->conn, c->scanner.partial, complete) ? 0 : fail(c, NULL);
}

static int
conn_recv(nng_tls_engine_conn *c, uint8_t *bytes, size_t *len)
{
	int rv = conn_handshake(c);

	if (rv != 0)
		return rv;
	if (c->phase == PHASE_FRAMES)
		return recv_frames(c, bytes, len);
	return c->phase == PHASE_ACCEPT ? recv_acceptance(c, bytes, len) :
					  recv_upgrade(c, bytes, len);
}

/* nng sends a frame's header and payload separately. Joining them halves the TLS
 * records, the packets and the receiver's wakeups. */
static int
send_frames(nng_tls_engine_conn *c, const uint8_t *bytes, size_t *len)
{
	uint8_t joined[FIRST_WRITE_BYTES];

	if (c->frame_left == 0) {
		if (*len < 2 || *len > sizeof(c->header))
			return fail(c, "nng sent no frame header where one was expected");
		if ((c->frame_left = ws_payload_length(bytes)) != 0) {
			memcpy(c->header, bytes, c->header_len = *len);
			return 0;
		}
		c->frame_left = *len;
	}
	for (;;) {
		size_t held = c->header_len, n = *len;
		int rv;

		if (held != 0) {
			n = MIN(held + *len, sizeof(joined));
			memcpy(joined, c->header, held);
			memcpy(joined + held, bytes, n - held);
		}
		if ((rv = plain_write(c, held != 0 ? joined : bytes, &n)) != 0)
			return rv;
		c->header_len -= MIN(n, held);
		memmove(c->header, c->header + MIN(n, held), c->header_len);
		if (n > held) {
			*len = n - held;
			c->frame_left -= *len;
			return 0;
		}
	}
}

static int
send_bytes(nng_tls_engine_conn *c, const uint8_t *bytes, size_t *len)
{
	int rv = conn_handshake(c);

	if (rv != 0)
		return rv;
	if (c->phase != PHASE_COLLECT)
		return c->is_pipe ? send_frames(c, bytes, len) : plain_write(c, bytes, len);
	buf_add(&c->http, bytes, *len);
	if (str_ends_with(buf_str(&c->http), STR("\r\n\r\n")))
		c->phase = PHASE_ACCEPT;
	return 0;
}

/* `bytes` is valid only in the first call for a write, which nng's HTTP layer makes with
 * its lock held. When that layer is canceled or closed, the frame is freed while the write
 * is still queued here. A queued write therefore completes with no bytes, and the HTTP
 * layer submits it again if it still has the frame. */
static int
conn_send(nng_tls_engine_conn *c, const uint8_t *bytes, size_t *len)
{
	int rv = 0;

	if (c->send_queued)
		*len = 0;
	else
		rv = send_bytes(c, bytes, len);
	c->send_queued = rv == NNG_EAGAIN;
	return rv;
}

static int
conn_init(nng_tls_engine_conn *c, void *stream, nng_tls_engine_config *config)
{
	static _Thread_local bool low_latency;

	if (config->endpoint == NULL)
		return NNG_ENOTSUP;
	c->address = sp_endpoint_address(config->endpoint);
	/* Each accept takes several wakeups of nng's threads, one after another. */
	if (c->address != NULL && !low_latency) {
		net_loop_set_low_latency();
		low_latency = true;
	}
	c->phase = c->address != NULL ? PHASE_HANDSHAKE : PHASE_COLLECT;
	c->context = sp_conn_add(&c->conn, config->endpoint, stream);
	return 0;
}

static void
conn_fini(nng_tls_engine_conn *c)
{
	if (c->conn.endpoint == NULL) /* nng skips init if the TCP connection fails. */
		return;
	sp_conn_remove(&c->conn);
	pki_session_free(c->session);
	SSL_CTX_free(c->context);
	buf_fini(&c->http);
}

/* Frames carry their length, so a TLS close_notify would add nothing. */
static void
conn_close(nng_tls_engine_conn *c)
{
	(void)fail(c, NULL);
}

static bool
conn_verified(nng_tls_engine_conn *c)
{
	verified_conn = c;
	c->is_pipe = true;
	return c->session != NULL;
}

/* nng 1.5 has no other way from a pipe to its engine's state. */
void
tls_engine_attach_pipe(nng_pipe pipe)
{
	bool verified;

	verified_conn = NULL;
	if (nng_pipe_get_bool(pipe, NNG_OPT_TLS_VERIFIED, &verified) == 0 && verified_conn != NULL)
		sp_conn_set_pipe(&verified_conn->conn, pipe);
}

/* -- Configuration --------------------------------------------------------- */

static int
config_init(nng_tls_engine_config *config, nng_tls_mode mode)
{
	UNUSED(mode);
	if (configured_endpoint != NULL)
		config->endpoint = sp_endpoint_ref(configured_endpoint);
	return 0;
}

static void
config_fini(nng_tls_engine_config *config)
{
	if (config->endpoint != NULL)
		sp_endpoint_unref(config->endpoint);
}

/* A controller is identified by its SPIFFE ID, not by its host name. */
static int
config_server_name(nng_tls_engine_config *config, const char *name)
{
	UNUSED(config);
	UNUSED(name);
	return 0;
}

/* nng's threads can outlive main(), so OpenSSL must not clean up at exit. Only the
 * first call into OpenSSL can prevent that. */
__attribute__((constructor)) static void
disable_openssl_cleanup(void)
{
	MUST(OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL) == 1);
}

static void
register_engine(void)
{
	static nng_tls_engine_config_ops config_ops = { .size = sizeof(nng_tls_engine_config),
		.init = config_init,
		.fini = config_fini,
		.server = config_server_name };
	static nng_tls_engine_conn_ops conn_ops = { .size = sizeof(nng_tls_engine_conn),
		.init = conn_init,
		.fini = conn_fini,
		.close = conn_close,
		.handshake = conn_handshake,
		.recv = conn_recv,
		.send = conn_send,
		.verified = conn_verified };
	static const nng_tls_engine engine = { .version = NNG_TLS_ENGINE_VERSION,
		.config_ops = &config_ops,
		.conn_ops = &conn_ops,
		.name = "openssl",
		.description = OPENSSL_VERSION_TEXT };
	nng_tls_config *config;

	bio_method = BIO_meth_new(BIO_TYPE_SOURCE_SINK | BIO_get_new_index(), "nng");
	MUST(bio_method != NULL && BIO_meth_set_read_ex(bio_method, bio_read) &&
	    BIO_meth_set_write_ex(bio_method, bio_write) &&
	    BIO_meth_set_ctrl(bio_method, bio_control));
	task_barrier_init();
	/* Initialize nng first, because that registers its built-in engine. */
	if (nng_tls_config_alloc(&config, NNG_TLS_MODE_CLIENT) == 0)
		nng_tls_config_free(config);
	MUST(nng_tls_engine_register(&engine) == 0);
	task_parking_start();
}

nng_tls_config *
tls_engine_config_new(struct sp_endpoint *endpoint)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	nng_tls_config *config;

	MUST(pthread_once(&once, register_engine) == 0);
	configured_endpoint = endpoint;
	MUST(nng_tls_config_alloc(&config,
		 sp_endpoint_address(endpoint) != NULL ? NNG_TLS_MODE_SERVER :
							 NNG_TLS_MODE_CLIENT) == 0);
	configured_endpoint = NULL;
	return config;
}
