/* Tests streams with mutual TLS: authentication, eviction and handshake throttling. */
#include "unit/net/pki/fixture.h"

#include <sys/socket.h>
#include <unistd.h>

#include "net/net.h"

enum { FRAME_MAX = 1 << 20, UNAUTHENTICATED_MAX = 4 };

/* Events recorded at one end of a stream. */
struct end {
	struct net_stream *stream;
	unsigned n_opened, n_frames, n_closed, n_auth_failures;
	size_t n_bytes;
	bool keep;
	struct pki_identity other;
	enum err reason;
	struct diag diag;
};

static struct fixture {
	uv_loop_t loop;
	struct pki *one, *two, *foreign;
	struct net_listener *listener;
	struct handshake_budget *budget; /* the listener's handshake budget */
	struct net_address address;
	struct end server, client;
} w;

static void
on_open(struct net_stream *stream, void *data)
{
	struct end *end = data;

	end->stream = stream;
	end->n_opened++;
	if (net_stream_identity(stream) != NULL)
		end->other = *net_stream_identity(stream);
	if (end->keep)
		net_stream_mark_authenticated(stream);
}

/* Records the frame. The server also echoes it. */
static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len, void *data)
{
	struct end *end = data;

	end->n_frames++;
	end->n_bytes += len;
	if (end == &w.server)
		assert_int_equal(net_stream_send(stream, bytes, len), OK);
}

static void
on_close(struct net_stream *stream, enum err reason, const struct diag *diag, void *data)
{
	struct end *end = data;

	UNUSED(stream);
	end->n_closed++;
	end->reason = reason;
	end->diag = *diag;
	end->stream = NULL;
}

static void
record_auth_failure(const struct diag *diag, void *data)
{
	struct end *end = data;

	end->n_auth_failures++;
	end->diag = *diag;
}

static const struct net_stream_ops ops = {
	.on_open = on_open,
	.on_frame = on_frame,
	.on_close = on_close,
	.on_auth_failure = record_auth_failure,
};

static struct net_stream_config
limits(struct pki *pki, unsigned connect_timeout_ms)
{
	return (struct net_stream_config){ .frame_max = FRAME_MAX,
		.send_max = 4 << 20,
		.pki = pki,
		.connect_timeout_ms = connect_timeout_ms,
		.idle_timeout_ms = 20000 };
}

static void
listen_to(unsigned strangers_max, unsigned connect_timeout_ms)
{
	struct net_listener_config config = {
		.stream = limits(w.one, connect_timeout_ms),
		.unauthenticated_max = strangers_max,
		.handshake_budget = w.budget,
	};
	char text[64];

	assert_int_equal(net_address_parse("127.0.0.1:0", &w.address, NULL), OK);
	assert_int_equal(net_listen(&w.loop, &w.address, &config, &ops, &w.server, &w.listener,
			     NULL),
	    OK);
	snprintf(text, sizeof(text), "127.0.0.1:%u", net_listener_port(w.listener));
	assert_int_equal(net_address_parse(text, &w.address, NULL), OK);
}

static void
dial(struct pki *pki)
{
	struct net_stream_config config = limits(pki, 10000);

	assert_int_equal(net_connect(&w.loop, &w.address, &config, &ops, &w.client,
			     &w.client.stream, NULL),
	    OK);
}

static int
dial_raw(void)
{
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(connect(fd, (struct sockaddr *)&w.address.sockaddr, w.address.len), 0);
	return fd;
}

#define RUN_UNTIL(condition) \
	do { \
		int64_t end_ = clock_mono_ns() + 20 * NS_PER_S; \
		while (!(condition)) { \
			if (clock_mono_ns() > end_) \
				fail_msg("never: %s", #condition); \
			uv_run(&w.loop, UV_RUN_NOWAIT); \
		} \
	} while (0)

static bool
is_closed(int fd)
{
	char byte;

	return recv(fd, &byte, 1, MSG_DONTWAIT) == 0;
}

static int
setup(void **state)
{
	struct pki_fixture *certs;

	certs_setup(state);
	certs = *state;
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "ours", "member/2", CERT_YEAR_NS / 2, "two");
	certs_issue(certs, "theirs", "member/2", CERT_YEAR_NS / 2, "foreign");
	memset(&w, 0, sizeof(w));
	w.one = certs_open(certs, "one");
	w.two = certs_open(certs, "two");
	w.foreign = certs_open(certs, "foreign");
	return uv_loop_init(&w.loop);
}

static int
teardown(void **state)
{
	net_listener_close(w.listener);
	if (w.client.stream != NULL)
		net_stream_close(w.client.stream);
	if (w.server.stream != NULL)
		net_stream_close(w.server.stream);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w.loop), 0);
	pki_close(w.one);
	pki_close(w.two);
	pki_close(w.foreign);
	return certs_teardown(state);
}

TEST_FIXTURE(setup, teardown);

TEST(frames_round_trip_over_mutual_tls)
{
	static char bytes[FRAME_MAX];
	const size_t sizes[] = { 0, 1, 16384, 65536, 70000, FRAME_MAX };
	size_t sum = 0;

	listen_to(UNAUTHENTICATED_MAX, 10000);
	dial(w.two);
	RUN_UNTIL(w.client.n_opened == 1 && w.server.n_opened == 1);
	assert_true(w.client.other.member == 1 && w.server.other.member == 2);
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		sum += sizes[i];
		assert_int_equal(net_stream_send(w.client.stream, bytes, sizes[i]), OK);
		RUN_UNTIL(w.client.n_frames == i + 1);
		assert_int_equal(w.client.n_bytes, sum);
	}
	assert_int_equal(net_stream_recheck(w.client.stream, NULL), OK);
	net_stream_close(w.client.stream);
	RUN_UNTIL(w.server.n_closed == 1);
	assert_int_equal(w.server.reason, ERR_CLOSED);
}

/* The client's credentials are replaced by those of another CA. */
TEST(recheck_fails_after_ca_change)
{
	listen_to(UNAUTHENTICATED_MAX, 10000);
	dial(w.two);
	RUN_UNTIL(w.client.n_opened == 1 && w.server.n_opened == 1);
	assert_int_equal(net_stream_recheck(w.client.stream, NULL), OK);
	certs_issue(*state, "theirs", "member/2", CERT_YEAR_NS / 2, "two");
	assert_int_equal(pki_prepare_reload(w.two, NULL), OK);
	assert_int_equal(net_stream_recheck(w.client.stream, NULL), OK);
	assert_int_equal(pki_prepare_reload(w.two, NULL), OK);
	assert_true(pki_commit_reload(w.two));
	assert_int_equal(net_stream_recheck(w.client.stream, NULL), ERR_DENIED);
	assert_int_equal(net_stream_recheck(w.client.stream, NULL), ERR_DENIED);
	assert_int_equal(net_stream_recheck(w.server.stream, NULL), OK);
}

TEST(failed_handshake_never_opens_stream)
{
	static struct handshake_budget budget;
	int fd;

	w.budget = &budget;
	listen_to(UNAUTHENTICATED_MAX, 10000);
	dial(w.foreign);
	/* A throttled server drops a closed connection without reading its alert, so
	 * the budget must not run out on a busy host. */
	RUN_UNTIL((budget.spent_ns = 0, w.client.n_closed == 1));
	assert_int_equal(w.client.reason, ERR_DENIED);
	RUN_UNTIL(w.server.n_auth_failures == 1);
	fd = dial_raw();
	assert_int_equal(write(fd, "\0\0\0\5hello", 9), 9);
	RUN_UNTIL(w.server.n_auth_failures == 2);
	assert_non_null(strstr(w.server.diag.text, "handshake failed"));
	assert_int_equal(w.server.n_opened + w.server.n_closed, 0);
	close(fd);
}

TEST(idle_connections_are_evicted_first)
{
	int fds[2 * UNAUTHENTICATED_MAX];

	w.server.keep = true;
	listen_to(UNAUTHENTICATED_MAX, 10000);
	dial(w.two);
	RUN_UNTIL(w.server.n_opened == 1);
	/* A connection that has sent bytes is evicted after idle ones. */
	fds[0] = dial_raw();
	assert_int_equal(write(fds[0], "\26\3\1", 3), 3);
	for (int i = 0; i < 10; i++)
		uv_run(&w.loop, UV_RUN_NOWAIT);
	for (size_t i = 1; i < ARRAY_LEN(fds); i++) {
		fds[i] = dial_raw();
		for (int k = 0; k < 10; k++)
			uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	RUN_UNTIL(is_closed(fds[ARRAY_LEN(fds) - UNAUTHENTICATED_MAX]));
	assert_false(is_closed(fds[0]));
	assert_false(is_closed(fds[ARRAY_LEN(fds) - UNAUTHENTICATED_MAX + 1]));
	assert_int_equal(w.server.n_closed, 0);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++)
		close(fds[i]);
}

TEST(unauthenticated_stream_times_out)
{
	int fd;

	listen_to(UNAUTHENTICATED_MAX, 300);
	fd = dial_raw();
	assert_int_equal(write(fd, "\26\3\1", 3), 3);
	RUN_UNTIL(is_closed(fd));
	close(fd);
	/* The timeout also applies after TLS, until the owner marks the stream. */
	dial(w.two);
	RUN_UNTIL(w.server.n_opened == 1);
	RUN_UNTIL(w.server.n_closed == 1);
	assert_int_equal(w.server.reason, ERR_TIMEOUT);
}

/* Returns the number of sockets that have received a reply. */
static unsigned
count_answered(const int fds[], size_t n)
{
	unsigned answered = 0;
	char byte;

	for (size_t i = 0; i < n; i++)
		answered += recv(fds[i], &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 1;
	return answered;
}

TEST(handshake_budget_resets_each_window)
{
	struct handshake_budget greeting = { 0 };

	assert_true(handshake_budget_allows(&greeting, 1000));
	greeting.spent_ns = 24 * NS_PER_MS;
	assert_true(handshake_budget_allows(&greeting, 1050));
	greeting.spent_ns += 2 * NS_PER_MS;
	assert_false(handshake_budget_allows(&greeting, 1099));
	assert_true(handshake_budget_allows(&greeting, 1100));
	assert_int_equal(greeting.spent_ns, 0);
}

/* Time spent throttled must not count toward the connect timeout. */
TEST(throttled_handshake_does_not_time_out)
{
	int64_t until_ns = clock_mono_ns() + NS_PER_S;
	struct handshake_budget busy = { 0 };

	w.budget = &busy;
	listen_to(UNAUTHENTICATED_MAX, 300);
	w.server.keep = true;
	dial(w.two);
	while (clock_mono_ns() < until_ns) { /* Keep the budget exhausted. */
		busy = (struct handshake_budget){ uv_now(&w.loop), NS_PER_S };
		uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	assert_int_equal(w.server.n_opened + w.server.n_auth_failures, 0);
	busy.spent_ns = 0;
	RUN_UNTIL(w.server.n_opened == 1);
	/* Close the listener while `busy` is still in scope. */
	net_listener_close(w.listener);
	w.listener = NULL;
}

static void
count_handle(uv_handle_t *handle, void *data)
{
	unsigned *n = data;

	UNUSED(handle);
	++*n;
}

static unsigned
handles(void)
{
	unsigned n = 0;

	uv_walk(&w.loop, count_handle, &n);
	return n;
}

TEST(closed_throttled_connection_is_released)
{
	int64_t until_ns = clock_mono_ns() + 20 * NS_PER_S;
	struct handshake_budget busy = { 0 };
	unsigned before;

	w.budget = &busy;
	listen_to(UNAUTHENTICATED_MAX, 0);
	before = handles();
	dial(w.two);
	for (int i = 0; i < 1000 || handles() > before; i++) {
		assert_true(clock_mono_ns() < until_ns);
		/* Keep the budget exhausted. */
		busy = (struct handshake_budget){ uv_now(&w.loop), NS_PER_S };
		uv_run(&w.loop, UV_RUN_NOWAIT);
		if (i == 999)
			net_stream_close(w.client.stream);
	}
	net_listener_close(w.listener);
	w.listener = NULL;
}

/* Replaying a ClientHello is free for an attacker but costs the server CPU time. */
TEST(handshake_flood_does_not_block_loop)
{
	struct pki_session *session = pki_session_new(w.two, true);
	struct buf hello = { 0 }, plain = { 0 };
	int fds[300];

	assert_int_equal(pki_session_read(session, NULL, 0, &plain, &hello, NULL), OK);
	listen_to(2 * ARRAY_LEN(fds), 20000);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = dial_raw();
		/* Since 1.45, libuv accepts one connection per iteration. */
		uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	for (size_t i = 0; i < ARRAY_LEN(fds); i++)
		assert_int_equal(write(fds[i], hello.data, hello.len), (ssize_t)hello.len);
	uv_run(&w.loop, UV_RUN_NOWAIT);
	uv_run(&w.loop, UV_RUN_NOWAIT);
	assert_in_range(count_answered(fds, ARRAY_LEN(fds)), 1, ARRAY_LEN(fds) - 1);
	RUN_UNTIL(count_answered(fds, ARRAY_LEN(fds)) == ARRAY_LEN(fds));
	/* A legitimate member can still connect. */
	w.server.keep = true;
	dial(w.two);
	RUN_UNTIL(w.server.n_opened == 1);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++)
		close(fds[i]);
	pki_session_free(session);
	buf_fini(&hello);
	buf_fini(&plain);
}
