/* The server over real sockets. The client is a thread with blocking ones, so that it
 * knows nothing of the loop. */
#include "client.h"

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
	PATIENCE_S = 20, /* for an answer: a bound, no measure */
	CROWD = GRPC_CONNECTIONS_MAX + 20,
	RECORDS = 1 << 14, /* each of which TLS answers, with 27 bytes */
};

/* What one client does, and what came of it. */
struct visit {
	const char *address;
	struct http_door_config door;
	const char *cert; /* a folder with a certificate to show, or NULL */
	const struct client_header *headers;
	struct client client;
	uv_async_t done;
	unsigned port;
	bool is_tls, was_closed, negotiated;
	bool pesters; /* has TLS answer, and reads none of it */
	unsigned beside; /* connections that say nothing, and stay */
};

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_answer(call, message);
}

static struct grpc_call *kept;

static void
keep(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	kept = call;
}

static void
gone(struct grpc_call *call)
{
	assert_ptr_equal(call, kept);
	kept = NULL;
}

static const struct grpc_method methods[] = {
	{ "/t.T/Echo", HTTP_CALLER, false, echo, NULL, NULL, "" },
	{ "/t.T/Keep", HTTP_CALLER, false, keep, NULL, gone, "" },
};

static int
dial(const struct visit *visit)
{
	const struct timeval patience = { .tv_sec = PATIENCE_S };
	struct sockaddr_in tcp = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)visit->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	int fd = socket(visit->port != 0 ? AF_INET : AF_UNIX, SOCK_STREAM, 0);

	if (visit->port == 0)
		snprintf(local.sun_path, sizeof(local.sun_path), "%s",
		    visit->address + strlen("unix:"));
	assert_int_equal(visit->port != 0 ?
	    connect(fd, (struct sockaddr *)&tcp, sizeof(tcp)) :
	    connect(fd, (struct sockaddr *)&local, sizeof(local)), 0);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience,
	    sizeof(patience)), 0);
	return fd;
}

static SSL *
shake_hands(struct visit *visit, SSL_CTX *ctx, int fd)
{
	static const unsigned char protocols[] = "\x02h3\x02h2";
	const unsigned char *chosen;
	char path[128];
	unsigned len;
	SSL *ssl;

	if (visit->cert != NULL) {
		snprintf(path, sizeof(path), "%s/cert.pem", visit->cert);
		assert_int_equal(SSL_CTX_use_certificate_chain_file(ctx, path),
		    1);
		snprintf(path, sizeof(path), "%s/key.pem", visit->cert);
		assert_int_equal(SSL_CTX_use_PrivateKey_file(ctx, path,
		    SSL_FILETYPE_PEM), 1);
	}
	ssl = SSL_new(ctx);
	assert_int_equal(SSL_set_alpn_protos(ssl, protocols,
	    sizeof(protocols) - 1), 0);
	assert_int_equal(SSL_set_fd(ssl, fd), 1);
	visit->was_closed = SSL_connect(ssl) != 1;
	SSL_get0_alpn_selected(ssl, &chosen, &len);
	visit->negotiated = len == 2 && memcmp(chosen, "h2", 2) == 0;
	return ssl;
}

static atomic_bool choked; /* the kernel takes no more of what is sent */

ssize_t __real_send(int fd, const void *bytes, size_t len, int flags);
ssize_t __wrap_send(int fd, const void *bytes, size_t len, int flags);

ssize_t
__wrap_send(int fd, const void *bytes, size_t len, int flags)
{
	if (!atomic_load(&choked))
		return __real_send(fd, bytes, len, flags);
	errno = EAGAIN;
	return -1;
}

/* As if each piece of a handshake took so long: then it is this long until the next. */
enum { HANDSHAKE_MS = 30, APART_MS = 100 };

static _Atomic int64_t passed_ns, last_ns;
static atomic_bool is_slow;

int64_t __real_clock_mono_ns(void);
int64_t __wrap_clock_mono_ns(void);
enum err __real_pki_session_read(struct pki_session *session, const void *bytes,
    size_t len, struct buf *plain, struct buf *out, struct diag *diag);
enum err __wrap_pki_session_read(struct pki_session *session, const void *bytes,
    size_t len, struct buf *plain, struct buf *out, struct diag *diag);

int64_t
__wrap_clock_mono_ns(void)
{
	return __real_clock_mono_ns() + atomic_load(&passed_ns);
}

enum err
__wrap_pki_session_read(struct pki_session *session, const void *bytes,
    size_t len, struct buf *plain, struct buf *out, struct diag *diag)
{
	if (atomic_load(&is_slow) && !pki_session_is_open(session)) {
		int64_t now_ns = clock_mono_ns();

		assert_true(now_ns - last_ns >= APART_MS * NS_PER_MS);
		last_ns = now_ns;
		passed_ns += HANDSHAKE_MS * NS_PER_MS;
	}
	return __real_pki_session_read(session, bytes, len, plain, out, diag);
}

/* Does the server close? */
static bool
pester(struct visit *visit, SSL *ssl, int fd)
{
	struct pollfd closed = { .fd = fd };
	struct buf begin = { 0 };
	char *bytes;
	long len;

	client_write(&visit->client, &begin);
	assert_int_equal(SSL_write(ssl, begin.data, (int)begin.len), begin.len);
	buf_fini(&begin);
	atomic_store(&choked, true);
	SSL_set0_wbio(ssl, BIO_new(BIO_s_mem()));
	for (int i = 0; i < RECORDS; i++)
		assert_true(SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED) == 1 &&
		    SSL_do_handshake(ssl) == 1);
	len = BIO_get_mem_data(SSL_get_wbio(ssl), &bytes);
	IGNORE_RESULT(file_write_all(fd, bytes, (size_t)len, NULL));
	len = poll(&closed, 1, PATIENCE_S * 1000);
	atomic_store(&choked, false);
	return len > 0;
}

/* Until the call has its answer, or the connection is closed. */
static void
talk(struct visit *visit, const struct client_call *call, int fd, SSL *ssl)
{
	struct buf out = { 0 };
	char bytes[4096];
	ssize_t n = 1;

	while (!call->closed && n > 0) {
		buf_clear(&out);
		client_write(&visit->client, &out);
		if (out.len != 0)
			n = ssl != NULL ? SSL_write(ssl, out.data,
			    (int)out.len) : write(fd, out.data, out.len);
		if (n > 0)
			n = ssl != NULL ? SSL_read(ssl, bytes, sizeof(bytes)) :
			    read(fd, bytes, sizeof(bytes));
		if (n > 0)
			client_read(&visit->client, str_from(bytes, (size_t)n));
	}
	visit->was_closed = n <= 0;
	buf_fini(&out);
}

static void *
visit_main(void *arg)
{
	struct visit *visit = arg;
	SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
	struct client_call *call;
	int fds[CROWD], fd;
	SSL *ssl;

	for (unsigned i = 0; i < visit->beside; i++)
		fds[i] = dial(visit);
	fd = dial(visit);
	ssl = visit->is_tls ? shake_hands(visit, ctx, fd) : NULL;
	client_init(&visit->client);
	call = client_ask(&visit->client, "/t.T/Echo", STR("hello"),
	    visit->headers);
	if (visit->pesters)
		visit->was_closed = pester(visit, ssl, fd);
	else if (!visit->was_closed)
		talk(visit, call, fd, ssl);
	SSL_free(ssl);
	SSL_CTX_free(ctx);
	close(fd);
	while (visit->beside > 0)
		close(fds[--visit->beside]);
	IGNORE_RESULT(uv_async_send(&visit->done));
	return NULL;
}

static void
visit_done(uv_async_t *done)
{
	uv_stop(done->loop);
}

/* Serves one client; its call is then in visit->client. */
static const struct client_call *
serve(struct visit *visit)
{
	struct grpc_config config = { .door = visit->door, .methods = methods,
		.n_methods = ARRAY_LEN(methods) };
	struct grpc_server *server;
	struct diag diag = { 0 };
	pthread_t thread;
	uv_loop_t loop;

	config.door.address = visit->address;
	assert_int_equal(uv_loop_init(&loop), 0);
	if (grpc_server_new(&loop, &config, &server, &diag) != OK)
		fail_msg("%s", diag.text);
	visit->port = grpc_server_port(server);
	assert_int_equal(uv_async_init(&loop, &visit->done, visit_done), 0);
	assert_int_equal(pthread_create(&thread, NULL, visit_main, visit), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(pthread_join(thread, NULL), 0);
	grpc_server_free(server);
	uv_close((uv_handle_t *)&visit->done, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return &visit->client.calls[0];
}

static void
everybody_on_this_machine_is_answered(void **state)
{
	struct visit tcp = { .address = "127.0.0.1:0" }, local = { 0 };
	char address[64];

	UNUSED(state);
	client_expect(serve(&tcp), GRPC_OK, "", "hello");
	client_fini(&tcp.client);
	snprintf(address, sizeof(address), "unix:/tmp/regent-grpc-%d",
	    (int)getpid());
	local.address = address;
	client_expect(serve(&local), GRPC_OK, "", "hello");
	assert_int_not_equal(access(address + 5, F_OK), 0);
	client_fini(&local.client);
}

static void
silent_connections_keep_nobody_out(void **state)
{
	struct visit visit = { .address = "127.0.0.1:0", .beside = CROWD };

	UNUSED(state);
	client_expect(serve(&visit), GRPC_OK, "", "hello");
	client_fini(&visit.client);
}

static enum http_role
role_of(void *owner, const struct pki_identity *who)
{
	UNUSED(owner);
	return who->kind == PKI_OPERATOR ? HTTP_CALLER : HTTP_ANYBODY;
}

static void
others_show_a_certificate_or_a_token(void **state)
{
	static const char token[] = "caller 0123456789abcdef0123\n";
	static const struct client_header said[] = {
		{ "authorization", "Bearer 0123456789abcdef0123" }, { 0 } };
	struct made *made = *state;
	const char *tokens = made_path(made, "tokens");
	const struct {
		const char *cert;
		const struct client_header *headers;
		int status; /* -1: not even that */
	} rows[] = {
		{ NULL, NULL, GRPC_UNAUTHENTICATED },
		{ NULL, said, GRPC_OK },
		{ made_path(made, "ann"), NULL, GRPC_OK },
		{ made_path(made, "n1"), NULL, GRPC_UNAUTHENTICATED },
		{ made_path(made, "stranger"), NULL, -1 },
	};
	struct pki *pki;

	made_issue(made, "ours", "member/1", MADE_YEAR, "m1");
	made_issue(made, "ours", "operator/ann", MADE_YEAR, "ann");
	made_issue(made, "ours", "agent/eu/n1", MADE_YEAR, "n1");
	made_issue(made, "theirs", "operator/ann", MADE_YEAR, "stranger");
	assert_int_equal(file_write_atomic(tokens, token, strlen(token), NULL),
	    OK);
	pki = made_open(made, "m1");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		struct visit visit = { .address = "0.0.0.0:0", .is_tls = true,
			.door = { .pki = pki, .tokens = tokens,
			    .role = role_of },
			.cert = rows[i].cert, .headers = rows[i].headers };

		assert_int_equal(serve(&visit)->status, rows[i].status);
		assert_true(visit.negotiated || rows[i].status < 0);
		client_fini(&visit.client);
	}
	pki_close(pki);
}

static void
who_reads_nothing_is_told_little(void **state)
{
	struct made *made = *state;
	struct visit visit = { .address = "0.0.0.0:0", .is_tls = true,
		.pesters = true };

	made_issue(made, "ours", "member/1", MADE_YEAR, "m1");
	visit.door.pki = made_open(made, "m1");
	IGNORE_RESULT(serve(&visit));
	assert_true(visit.was_closed);
	client_fini(&visit.client);
	pki_close(visit.door.pki);
}

/* The loop has other things to do. */
static void
handshakes_of_strangers_take_turns(void **state)
{
	struct made *made = *state;
	struct visit visit = { .address = "0.0.0.0:0", .is_tls = true };

	made_issue(made, "ours", "member/1", MADE_YEAR, "m1");
	visit.door.pki = made_open(made, "m1");
	atomic_store(&is_slow, true);
	client_expect(serve(&visit), GRPC_UNAUTHENTICATED, "certificate", NULL);
	atomic_store(&is_slow, false);
	assert_true(last_ns != 0);
	client_fini(&visit.client);
	pki_close(visit.door.pki);
}

static void
beyond_this_machine_takes_certificates(void **state)
{
	const struct grpc_config config = { .door.address = "0.0.0.0:0" };
	struct grpc_server *server;
	struct diag diag = { 0 };
	uv_loop_t loop;

	UNUSED(state);
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(grpc_server_new(&loop, &config, &server, &diag),
	    ERR_DENIED);
	assert_non_null(strstr(diag.text, "--pki-dir"));
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Until all is done that can be. */
static void
turn(uv_loop_t *loop)
{
	for (int i = 0; i < 10; i++)
		uv_run(loop, UV_RUN_NOWAIT);
}

/* The client breaks the rules of its stream, whose end cannot be written until it reads
 * what it was sent. Whoever sends more just then goes on with what is the call's. */
static void
nobody_is_gone_while_he_is_told(void **state)
{
	static const char wrong[] = "\0\0\x04\x08\0\0\0\0\x01"
	    "\x7f\xff\xff\xff"; /* so much cannot be read */
	static char long_message[1 << 20], bytes[1 << 16];
	const nghttp2_settings_entry wide = {
		NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 4 << 20 };
	char address[64];
	struct visit visit = { .address = address };
	const struct grpc_config config = { .door.address = address,
		.methods = methods, .n_methods = ARRAY_LEN(methods) };
	struct grpc_server *server;
	struct buf out = { 0 };
	uv_loop_t loop;
	int fd;

	UNUSED(state);
	snprintf(address, sizeof(address), "unix:/tmp/regent-grpc-%d",
	    (int)getpid());
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(grpc_server_new(&loop, &config, &server, NULL), OK);
	fd = dial(&visit);
	client_init(&visit.client);
	assert_int_equal(nghttp2_submit_settings(visit.client.h2,
	    NGHTTP2_FLAG_NONE, &wide, 1), 0);
	assert_int_equal(nghttp2_session_set_local_window_size(visit.client.h2,
	    NGHTTP2_FLAG_NONE, 0, 4 << 20), 0);
	IGNORE_RESULT(client_ask(&visit.client, "/t.T/Keep", STR("hello"), NULL));
	client_write(&visit.client, &out);
	assert_int_equal(write(fd, out.data, out.len), out.len);
	while (kept == NULL)
		uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(grpc_send(kept, str_from(long_message,
	    sizeof(long_message))), OK);
	turn(&loop);
	assert_int_equal(write(fd, wrong, sizeof(wrong) - 1), sizeof(wrong) - 1);
	turn(&loop);
	assert_non_null(kept);
	while (recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0)
		;
	assert_int_equal(grpc_send(kept, STR("more")), OK);
	assert_non_null(kept);
	while (kept != NULL)
		uv_run(&loop, UV_RUN_ONCE);
	close(fd);
	grpc_server_free(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	client_fini(&visit.client);
	buf_fini(&out);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(everybody_on_this_machine_is_answered),
		cmocka_unit_test(silent_connections_keep_nobody_out),
		cmocka_unit_test_setup_teardown(
		    others_show_a_certificate_or_a_token, made_setup,
		    made_teardown),
		cmocka_unit_test_setup_teardown(
		    who_reads_nothing_is_told_little, made_setup,
		    made_teardown),
		cmocka_unit_test_setup_teardown(
		    handshakes_of_strangers_take_turns, made_setup,
		    made_teardown),
		cmocka_unit_test(beyond_this_machine_takes_certificates),
		cmocka_unit_test(nobody_is_gone_while_he_is_told),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
