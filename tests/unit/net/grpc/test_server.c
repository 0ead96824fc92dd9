/* Tests the gRPC server over real sockets. The client runs on a thread with
 * blocking sockets. */
#include "memory_client.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "unit/net/pki/fixture.h"

enum {
	TIMEOUT_S = 20, /* generous response timeout */
	MANY_CONNECTIONS = GRPC_CONNECTIONS_MAX + 20,
	RECORDS = 1 << 14, /* TLS key updates; each gets a 27-byte reply */
};

/* One client's behavior and results. */
struct scenario {
	const char *address;
	struct http_listener_config listener;
	const char *cert; /* directory with a client certificate, or NULL */
	const struct client_header *headers;
	struct client client;
	uv_async_t done;
	unsigned port;
	bool is_tls, was_closed, negotiated;
	bool floods; /* floods TLS key updates without reading */
	unsigned n_idle; /* idle connections opened first */
};

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_respond(call, message);
}

static struct grpc_call *open_call;

static void
hold_call(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	open_call = call;
}

static void
on_cancel(struct grpc_call *call)
{
	assert_ptr_equal(call, open_call);
	open_call = NULL;
}

static const struct grpc_method methods[] = {
	{ "/t.T/Echo", HTTP_CALL, false, echo, NULL, NULL, "" },
	{ "/t.T/Keep", HTTP_CALL, false, hold_call, NULL, on_cancel, "" },
};

static int
dial(const struct scenario *scenario)
{
	const struct timeval timeout = { .tv_sec = TIMEOUT_S };
	struct sockaddr_in tcp = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)scenario->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	int fd = socket(scenario->port != 0 ? AF_INET : AF_UNIX, SOCK_STREAM, 0);

	if (scenario->port == 0)
		snprintf(local.sun_path, sizeof(local.sun_path), "%s",
		    scenario->address + strlen("unix:"));
	assert_int_equal(scenario->port != 0 ?
		connect(fd, (struct sockaddr *)&tcp, sizeof(tcp)) :
		connect(fd, (struct sockaddr *)&local, sizeof(local)),
	    0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)), 0);
	return fd;
}

static SSL *
tls_handshake(struct scenario *scenario, SSL_CTX *ctx, int fd)
{
	static const unsigned char protocols[] = "\x02h3\x02h2";
	const unsigned char *chosen;
	char path[128];
	unsigned len;
	SSL *ssl;

	if (scenario->cert != NULL) {
		snprintf(path, sizeof(path), "%s/cert.pem", scenario->cert);
		assert_int_equal(SSL_CTX_use_certificate_chain_file(ctx, path), 1);
		snprintf(path, sizeof(path), "%s/key.pem", scenario->cert);
		assert_int_equal(SSL_CTX_use_PrivateKey_file(ctx, path, SSL_FILETYPE_PEM), 1);
	}
	ssl = SSL_new(ctx);
	assert_int_equal(SSL_set_alpn_protos(ssl, protocols, sizeof(protocols) - 1), 0);
	assert_int_equal(SSL_set_fd(ssl, fd), 1);
	scenario->was_closed = SSL_connect(ssl) != 1;
	SSL_get0_alpn_selected(ssl, &chosen, &len);
	scenario->negotiated = len == 2 && memcmp(chosen, "h2", 2) == 0;
	return ssl;
}

static atomic_bool send_blocked; /* makes send() fail with EAGAIN */

ssize_t __real_send(int fd, const void *bytes, size_t len, int flags);
ssize_t __wrap_send(int fd, const void *bytes, size_t len, int flags);

ssize_t
__wrap_send(int fd, const void *bytes, size_t len, int flags)
{
	if (!atomic_load(&send_blocked))
		return __real_send(fd, bytes, len, flags);
	errno = EAGAIN;
	return -1;
}

/* Simulated cost of a handshake step, and the minimum gap that throttling must
 * then leave. */
enum { HANDSHAKE_MS = 30, APART_MS = 100 };

static _Atomic int64_t passed_ns, last_ns;
static atomic_bool is_slow;

int64_t __real_clock_mono_ns(void);
int64_t __wrap_clock_mono_ns(void);
enum err __real_pki_session_read(struct pki_session *session, const void *bytes, size_t len,
    struct buf *plain, struct buf *out, struct diag *diag);
enum err __wrap_pki_session_read(struct pki_session *session, const void *bytes, size_t len,
    struct buf *plain, struct buf *out, struct diag *diag);

int64_t
__wrap_clock_mono_ns(void)
{
	return __real_clock_mono_ns() + atomic_load(&passed_ns);
}

enum err
__wrap_pki_session_read(struct pki_session *session, const void *bytes, size_t len,
    struct buf *plain, struct buf *out, struct diag *diag)
{
	if (atomic_load(&is_slow) && !pki_session_is_open(session)) {
		int64_t now_ns = clock_mono_ns();

		assert_true(now_ns - last_ns >= APART_MS * NS_PER_MS);
		last_ns = now_ns;
		passed_ns += HANDSHAKE_MS * NS_PER_MS;
	}
	return __real_pki_session_read(session, bytes, len, plain, out, diag);
}

/* Floods key updates and returns true if the server closes the connection. */
static bool
flood_key_updates(struct scenario *scenario, SSL *ssl, int fd)
{
	struct pollfd closed = { .fd = fd };
	struct buf begin = { 0 };
	char *bytes;
	long len;

	client_write(&scenario->client, &begin);
	assert_int_equal(SSL_write(ssl, begin.data, (int)begin.len), begin.len);
	buf_fini(&begin);
	atomic_store(&send_blocked, true);
	SSL_set0_wbio(ssl, BIO_new(BIO_s_mem()));
	for (int i = 0; i < RECORDS; i++)
		assert_true(SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED) == 1 &&
		    SSL_do_handshake(ssl) == 1);
	len = BIO_get_mem_data(SSL_get_wbio(ssl), &bytes);
	(void)file_write_all(fd, bytes, (size_t)len, NULL);
	len = poll(&closed, 1, TIMEOUT_S * 1000);
	atomic_store(&send_blocked, false);
	return len > 0;
}

/* Exchanges data until the call or the connection closes. */
static void
exchange(struct scenario *scenario, const struct client_call *call, int fd, SSL *ssl)
{
	struct buf out = { 0 };
	char bytes[4096];
	ssize_t n = 1;

	while (!call->closed && n > 0) {
		buf_clear(&out);
		client_write(&scenario->client, &out);
		if (out.len != 0)
			n = ssl != NULL ? SSL_write(ssl, out.data, (int)out.len) :
					  write(fd, out.data, out.len);
		if (n > 0)
			n = ssl != NULL ? SSL_read(ssl, bytes, sizeof(bytes)) :
					  read(fd, bytes, sizeof(bytes));
		if (n > 0)
			client_read(&scenario->client, str_from(bytes, (size_t)n));
	}
	scenario->was_closed = n <= 0;
	buf_fini(&out);
}

static void *
client_main(void *arg)
{
	struct scenario *scenario = arg;
	SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
	struct client_call *call;
	int fds[MANY_CONNECTIONS], fd;
	SSL *ssl;

	for (unsigned i = 0; i < scenario->n_idle; i++)
		fds[i] = dial(scenario);
	fd = dial(scenario);
	ssl = scenario->is_tls ? tls_handshake(scenario, ctx, fd) : NULL;
	client_init(&scenario->client);
	call = client_unary_call(&scenario->client, "/t.T/Echo", STR("hello"), scenario->headers);
	if (scenario->floods)
		scenario->was_closed = flood_key_updates(scenario, ssl, fd);
	else if (!scenario->was_closed)
		exchange(scenario, call, fd, ssl);
	SSL_free(ssl);
	SSL_CTX_free(ctx);
	close(fd);
	while (scenario->n_idle > 0)
		close(fds[--scenario->n_idle]);
	(void)uv_async_send(&scenario->done);
	return NULL;
}

static void
client_done(uv_async_t *done)
{
	uv_stop(done->loop);
}

/* Runs a server for one client and returns the client's call. */
static const struct client_call *
serve(struct scenario *scenario)
{
	struct grpc_config config = {
		.listener = scenario->listener, .methods = methods, .n_methods = ARRAY_LEN(methods)
	};
	struct grpc_server *server;
	struct diag diag = { 0 };
	pthread_t thread;
	uv_loop_t loop;

	config.listener.address = scenario->address;
	assert_int_equal(uv_loop_init(&loop), 0);
	if (grpc_server_new(&loop, &config, &server, &diag) != OK)
		fail_msg("%s", diag.text);
	scenario->port = grpc_server_port(server);
	assert_int_equal(uv_async_init(&loop, &scenario->done, client_done), 0);
	assert_int_equal(pthread_create(&thread, NULL, client_main, scenario), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(pthread_join(thread, NULL), 0);
	grpc_server_free(server);
	uv_close((uv_handle_t *)&scenario->done, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return &scenario->client.calls[0];
}

TEST(local_clients_need_no_credentials)
{
	struct scenario tcp = { .address = "127.0.0.1:0" }, local = { 0 };
	char address[64];

	client_expect(serve(&tcp), GRPC_OK, "", "hello");
	client_fini(&tcp.client);
	snprintf(address, sizeof(address), "unix:/tmp/regent-grpc-%d", (int)getpid());
	local.address = address;
	client_expect(serve(&local), GRPC_OK, "", "hello");
	assert_int_not_equal(access(address + 5, F_OK), 0);
	client_fini(&local.client);
}

TEST(idle_connections_are_evicted_for_new_client)
{
	struct scenario scenario = { .address = "127.0.0.1:0", .n_idle = MANY_CONNECTIONS };

	client_expect(serve(&scenario), GRPC_OK, "", "hello");
	client_fini(&scenario.client);
}

static enum http_role
get_role(void *owner, const struct pki_identity *identity)
{
	UNUSED(owner);
	return identity->kind == PKI_OPERATOR ? HTTP_CALLER : HTTP_ANONYMOUS;
}

TEST_WITH(remote_clients_need_certificate_or_token, certs_setup, certs_teardown)
{
	static const char token[] = "caller 0123456789abcdef0123\n";
	static const struct client_header auth_headers[] = {
		{ "authorization", "Bearer 0123456789abcdef0123" }, { 0 }
	};
	struct pki_fixture *certs = *state;
	const char *tokens = certs_path(certs, "tokens");
	const struct {
		const char *cert;
		const struct client_header *headers;
		int status; /* -1 if the handshake fails */
	} rows[] = {
		{ NULL, NULL, GRPC_UNAUTHENTICATED },
		{ NULL, auth_headers, GRPC_OK },
		{ certs_path(certs, "ann"), NULL, GRPC_OK },
		{ certs_path(certs, "n1"), NULL, GRPC_UNAUTHENTICATED },
		{ certs_path(certs, "stranger"), NULL, -1 },
	};
	struct pki *pki;

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS, "m1");
	certs_issue(certs, "ours", "operator/ann", CERT_YEAR_NS, "ann");
	certs_issue(certs, "ours", "agent/eu/n1", CERT_YEAR_NS, "n1");
	certs_issue(certs, "theirs", "operator/ann", CERT_YEAR_NS, "stranger");
	assert_int_equal(file_write_atomic(tokens, token, strlen(token), NULL), OK);
	pki = certs_open(certs, "m1");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct scenario scenario = { .address = "0.0.0.0:0",
			.is_tls = true,
			.listener = { .pki = pki, .tokens = tokens, .role = get_role },
			.cert = rows[i].cert,
			.headers = rows[i].headers };

		assert_int_equal(serve(&scenario)->status, rows[i].status);
		assert_true(scenario.negotiated || rows[i].status < 0);
		client_fini(&scenario.client);
	}
	pki_close(pki);
}

TEST_WITH(unread_tls_output_closes_connection, certs_setup, certs_teardown)
{
	struct pki_fixture *certs = *state;
	struct scenario scenario = { .address = "0.0.0.0:0", .is_tls = true, .floods = true };

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS, "m1");
	scenario.listener.pki = certs_open(certs, "m1");
	(void)serve(&scenario);
	assert_true(scenario.was_closed);
	client_fini(&scenario.client);
	pki_close(scenario.listener.pki);
}

/* Handshakes must leave loop time for other work. */
TEST_WITH(slow_handshakes_are_throttled, certs_setup, certs_teardown)
{
	struct pki_fixture *certs = *state;
	struct scenario scenario = { .address = "0.0.0.0:0", .is_tls = true };

	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS, "m1");
	scenario.listener.pki = certs_open(certs, "m1");
	atomic_store(&is_slow, true);
	client_expect(serve(&scenario), GRPC_UNAUTHENTICATED, "token", NULL);
	atomic_store(&is_slow, false);
	assert_true(last_ns != 0);
	client_fini(&scenario.client);
	pki_close(scenario.listener.pki);
}

TEST(remote_address_requires_certificates)
{
	const struct grpc_config config = { .listener.address = "0.0.0.0:0" };
	struct grpc_server *server;
	struct diag diag = { 0 };
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(grpc_server_new(&loop, &config, &server, &diag), ERR_DENIED);
	assert_non_null(strstr(diag.text, "--pki-dir"));
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Runs the loop until pending work is done. */
static void
run_pending(uv_loop_t *loop)
{
	for (int i = 0; i < 10; i++)
		uv_run(loop, UV_RUN_NOWAIT);
}

/* The client violates flow control, but the reset cannot be written until it
 * reads its backlog. A grpc_send() at that moment must not free the call under
 * the sender. */
TEST(send_does_not_free_its_own_call)
{
	static const char wrong[] = "\0\0\x04\x08\0\0\0\0\x01"
				    "\x7f\xff\xff\xff"; /* window overflow */
	static char long_message[1 << 20], bytes[1 << 16];
	const nghttp2_settings_entry wide = { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 4 << 20 };
	char address[64];
	struct scenario scenario = { .address = address };
	const struct grpc_config config = {
		.listener.address = address, .methods = methods, .n_methods = ARRAY_LEN(methods)
	};
	struct grpc_server *server;
	struct buf out = { 0 };
	uv_loop_t loop;
	int fd;

	snprintf(address, sizeof(address), "unix:/tmp/regent-grpc-%d", (int)getpid());
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(grpc_server_new(&loop, &config, &server, NULL), OK);
	fd = dial(&scenario);
	client_init(&scenario.client);
	assert_int_equal(nghttp2_submit_settings(scenario.client.h2, NGHTTP2_FLAG_NONE, &wide, 1),
	    0);
	assert_int_equal(nghttp2_session_set_local_window_size(scenario.client.h2,
			     NGHTTP2_FLAG_NONE, 0, 4 << 20),
	    0);
	(void)client_unary_call(&scenario.client, "/t.T/Keep", STR("hello"), NULL);
	client_write(&scenario.client, &out);
	assert_int_equal(write(fd, out.data, out.len), out.len);
	while (open_call == NULL)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(grpc_send(open_call, str_from(long_message, sizeof(long_message))), OK);
	run_pending(&loop);
	assert_int_equal(write(fd, wrong, sizeof(wrong) - 1), sizeof(wrong) - 1);
	run_pending(&loop);
	assert_non_null(open_call);
	while (recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0)
		;
	assert_int_equal(grpc_send(open_call, STR("more")), OK);
	assert_non_null(open_call);
	while (open_call != NULL)
		uv_run(&loop, UV_RUN_ONCE);
	close(fd);
	grpc_server_free(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	client_fini(&scenario.client);
	buf_fini(&out);
}

int
main(void)
{
	signal(SIGPIPE, SIG_IGN);
	return harness_run();
}
