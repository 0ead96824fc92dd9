/* Tests the nng server and client against each other and against raw TCP peers. The
 * clocks can jump, so that timeouts need no waiting. */
#include "unit/net/sp/fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "base/resource_limits.h"
#include "net/sp/task_barrier.h"

TEST_FIXTURE(setup_plain, teardown);

/* -- Well-behaved peers ---------------------------------------------------- */

TEST(largest_request_is_echoed_with_its_sender)
{
	static const char large[SP_MESSAGE_MAX];
	struct inbox inbox = { 0 };

	assert_int_equal(sp_client_request(dial_rpc(w.agent), str_from(large, sizeof(large)),
			     on_message, &inbox),
	    OK);
	RUN_UNTIL(inbox.n == 1);
	assert_int_equal(inbox.len, sizeof(large));
	assert_string_equal(w.peer, w.agent == NULL ? "" : "n1");
}

TEST_WITH(largest_request_is_echoed_over_tls, setup_tls, teardown)
{
	largest_request_is_echoed_with_its_sender(state);
}

static unsigned
n_feeds(void)
{
	unsigned n = 0;

	for (size_t i = 0; sp_server_next_feed(w.server, &i) != NULL;)
		n++;
	return n;
}

TEST_WITH(subscriber_receives_only_its_region, setup_tls, teardown)
{
	struct pki *us = issue("ours", "agent/us/n2");
	struct inbox eu_inbox = { 0 }, us_inbox = { 0 }, spy_inbox = { 0 };
	struct sp_client *spy = subscribe(us, "eu", &spy_inbox);

	subscribe(w.agent, "eu", &eu_inbox);
	subscribe(us, "us", &us_inbox);
	RUN_UNTIL(n_feeds() == 2);
	expect_error(spy, "may not read the feed of region eu");
	deliver("eu", &eu_inbox);
	settle();
	assert_int_equal(us_inbox.n + spy_inbox.n, 0);
	deliver("us", &us_inbox);
}

TEST_WITH(pending_requests_follow_a_redial, setup_tls, teardown)
{
	struct sp_client *client = dial_rpc(w.agent);
	struct inbox inbox = { 0 };

	w.hold = true;
	for (int i = 0; i < SP_REQUESTS_MAX; i++)
		assert_int_equal(sp_client_request(client, STR("x"), on_message, &inbox), OK);
	assert_int_equal(sp_client_request(client, STR("x"), on_message, &inbox), ERR_BUSY);
	RUN_UNTIL(w.n_held >= SP_REQUESTS_MAX);
	w.hold = false;
	restart_server(w.member);
	sp_client_dial(client, w.address);
	RUN_UNTIL(inbox.n == SP_REQUESTS_MAX);
}

TEST_WITH(subscriber_reconnects_to_restarted_server, setup_tls, teardown)
{
	struct inbox inbox = { 0 };
	struct sp_client *client = subscribe(w.agent, "eu", &inbox);

	deliver("eu", &inbox);
	sp_server_close(w.server);
	expect_error(client, "refused");
	assert_false(sp_client_status(client)->reachable);
	RUN_UNTIL(try_listen(w.address, w.member, &w.server) == OK);
	deliver("eu", &inbox);
}

/* nng 1.5 deadlocks if a dialer is closed just as it connects. */
TEST(rapid_redials_leave_the_client_working)
{
	struct sp_client *client = dial_rpc(w.agent);

	for (int i = 0; i < 200; i++) {
		sp_client_dial(client, w.address);
		usleep((useconds_t)i * 5);
		uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	round_trip(client);
}

/* nng routes a request only if its Host header equals the listener's address. */
TEST(server_is_reachable_by_another_name)
{
	snprintf(w.address, sizeof(w.address), "127.1:%u", sp_server_port(w.server));
	round_trip(dial_rpc(w.agent));
}

static char loaded_version[32];

/* Replaces the library's function. */
const char *
nng_version(void)
{
	return loaded_version;
}

static bool has_other_layout;

void __real_nng_msg_set_pipe(nng_msg *msg, nng_pipe pipe);
void __wrap_nng_msg_set_pipe(nng_msg *msg, nng_pipe pipe);

/* Can imitate a release that stores a message's pipe in another place. */
void
__wrap_nng_msg_set_pipe(nng_msg *msg, nng_pipe pipe)
{
	if (!has_other_layout)
		__real_nng_msg_set_pipe(msg, pipe);
}

TEST(addresses_are_validated)
{
	static const char *const valid[][2] = { { "ctl1.example", "ctl1.example:7410" },
		{ "localhost:1", "127.0.0.1:1" }, { "[::1]", "[::1]:7410" },
		{ "127.example:65535", "127.example:65535" } };
	static const char *const invalid[] = { "", ":1", "a:", "a:0", "a:65536", "a b", "tcp://a:1",
		"a/b", "::1", "[a]:1", "unix:/x" };
	struct sp_server *other;
	char out[SP_ADDRESS_MAX];
	bool local;

	for (size_t i = 0; i < ARRAY_LEN(valid); i++) {
		assert_int_equal(sp_address_parse(str_from_c(valid[i][0]), out, &local, NULL), OK);
		assert_string_equal(out, valid[i][1]);
		assert_int_equal(local, i == 1 || i == 2);
	}
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(sp_address_parse(str_from_c(invalid[i]), out, &local, NULL),
		    ERR_INVAL);
	assert_int_equal(try_listen("0.0.0.0:0", NULL, &other), ERR_DENIED);
	assert_int_equal(try_listen("tcp://127.0.0.1:0", NULL, &other), ERR_INVAL);
	assert_int_equal(try_listen("/run/x", NULL, &other), ERR_INVAL);
}

TEST_WITH(other_minor_version_of_nng_is_refused, NULL, NULL)
{
	snprintf(loaded_version, sizeof(loaded_version), "1.%d.99", NNG_MINOR_VERSION);
	assert_int_equal(sp_check_library(NULL), OK);
	snprintf(loaded_version, sizeof(loaded_version), "1.%d0.0", NNG_MINOR_VERSION);
	assert_int_equal(sp_check_library(NULL), ERR_UNSUPPORTED);
}

TEST_WITH(nng_with_another_message_layout_is_refused, NULL, NULL)
{
	enum err e;

	snprintf(loaded_version, sizeof(loaded_version), "1.%d.0", NNG_MINOR_VERSION);
	has_other_layout = true;
	e = sp_check_library(NULL);
	has_other_layout = false;
	assert_int_equal(e, ERR_UNSUPPORTED);
}

/* -- Certificates ---------------------------------------------------------- */

TEST_WITH(only_agents_of_the_cluster_are_admitted, setup_tls, teardown)
{
	expect_error(dial_rpc(issue("ours", "operator/ann")), "not an agent's");
	expect_error(dial_rpc(w.member), "not an agent's");
	expect_error(dial_rpc(issue("theirs", "agent/eu/n1")), "verification failed");
	expect_error(dial_rpc(NULL), "--pki-dir");
	assert_int_equal(w.n_requests, 0);
}

TEST_WITH(client_accepts_only_a_member, setup_tls, teardown)
{
	restart_server(issue("ours", "agent/eu/impostor"));
	expect_error(dial_rpc(w.agent), "not a controller's");
	restart_server(NULL);
	expect_error(dial_rpc(w.agent), "handshake failed");
}

TEST_WITH(connections_per_agent_are_limited, setup_tls, teardown)
{
	for (int i = 0; i < LIMIT_CONNECTIONS_PER_AGENT; i++)
		round_trip(dial_rpc(w.agent));
	expect_error(dial_rpc(w.agent), "its own certificate");
	round_trip(dial_rpc(issue("ours", "agent/eu/n2")));
}

TEST_WITH(expired_certificate_ends_the_connection, setup_tls, teardown)
{
	struct inbox inbox = { 0 };

	certs_issue(w.certs, "ours", "agent/eu/n2", 3600 * NS_PER_S, "short");
	w.credentials[w.n_credentials++] = certs_open(w.certs, "short");
	subscribe(w.credentials[w.n_credentials - 1], "eu", &inbox);
	deliver("eu", &inbox);
	wall_offset_ns = 7200 * NS_PER_S;
	RUN_UNTIL(strstr(w.rejection, "expired") != NULL);
}

TEST_WITH(reload_replaces_the_trusted_ca, setup_tls, teardown)
{
	struct sp_client *old = dial_rpc(w.agent);

	round_trip(old);
	sp_server_reload(w.server, issue("ours", "member/1"));
	round_trip(old);
	sp_server_reload(w.server, issue("theirs", "member/1"));
	expect_error(old, "verification failed");
	round_trip(dial_rpc(issue("theirs", "agent/eu/n1")));
}

TEST_WITH(requests_per_agent_are_limited_across_connections, setup_tls, teardown)
{
	struct inbox inbox = { 0 };

	w.hold = true;
	for (int i = 0; i <= LIMIT_AGENT_REQUESTS / SP_REQUESTS_MAX; i++) {
		struct sp_client *client = dial_rpc(w.agent);

		for (int k = 0; k < SP_REQUESTS_MAX; k++)
			assert_int_equal(sp_client_request(client, STR("x"), on_message, &inbox),
			    OK);
	}
	RUN_UNTIL(strstr(w.rejection, "too many requests") != NULL);
	assert_int_equal(w.n_requests, LIMIT_AGENT_REQUESTS);
	w.hold = false;
	round_trip(dial_rpc(issue("ours", "agent/eu/n2")));
}

/* -- Raw peers ------------------------------------------------------------- */

static const struct str request_frame = { "\x82\x85\0\0\0\0\x80\0\0\1x", 11 };

static void
raw_send(int fd, struct str bytes)
{
	assert_int_equal(send(fd, bytes.p, bytes.len, 0), bytes.len);
}

static int
raw_connect(in_addr_t source)
{
	const struct sockaddr_in from = { .sin_family = AF_INET, .sin_addr = { htonl(source) } };
	const struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)sp_server_port(w.server)),
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), size = 4096;

	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size)), 0);
	assert_int_equal(bind(fd, (const struct sockaddr *)&from, sizeof(from)), 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
	return fd;
}

/* Requests an upgrade, and returns the socket once the response has `status`. */
static int
raw_upgrade(const char *path, const char *status)
{
	char response[512] = "";
	int fd = raw_connect(INADDR_LOOPBACK);
	size_t len = 0;

	raw_send(fd,
	    str_from_c(arena_printf(w.certs->arena,
		"GET %s HTTP/1.1\r\n"
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
		"Sec-WebSocket-Protocol: pub.sp.nanomsg.org, rep.sp.nanomsg.org\r\n\r\n",
		path)));
	while (strstr(response, "\r\n\r\n") == NULL) {
		RUN_UNTIL(recv(fd, response + len, 1, MSG_DONTWAIT) == 1);
		len++;
	}
	assert_memory_equal(response + strlen("HTTP/1.1 "), status, 3);
	return fd;
}

static void
expect_closed(int fd)
{
	char bytes[4096];
	ssize_t n;

	RUN_UNTIL((n = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT)) == 0 ||
	    (n < 0 && errno != EAGAIN));
	close(fd);
}

/* Advances the clock until the server closes a connection for this reason. */
static void
expect_timeout(int ms, const char *reason)
{
	RUN_UNTIL(atomic_fetch_add(&mono_offset_ns, ms * NS_PER_MS / 100) >= 0 &&
	    strstr(w.rejection, reason) != NULL);
}

/* Starts a handshake that fails as soon as it gets its turn. */
static int
raw_handshake(in_addr_t source)
{
	int fd = raw_connect(source);

	raw_send(fd, STR("not a TLS record"));
	return fd;
}

/* A peer must not save up its turn, and spend it when the share is used up. */
TEST_WITH(handshakes_wait_for_their_cpu_share, setup_tls, teardown)
{
	int started = raw_connect(INADDR_LOOPBACK);

	raw_send(started, STR("\x16"));
	round_trip(dial_rpc(w.agent));
	thread_step_ns = 100 * NS_PER_S;
	expect_closed(raw_handshake(INADDR_LOOPBACK));
	thread_step_ns = 0;
	n_queued = 0;
	raw_send(started, STR("not a TLS record"));
	RUN_UNTIL(n_queued != 0);
	mono_offset_ns += 5 * NS_PER_S;
	expect_closed(started);
	mono_offset_ns += 86400 * NS_PER_S;
	round_trip(dial_rpc(w.agent));
}

/* Returns a loopback address for each `n` from 1 to 255. Each has its own bucket in the
 * handshake queue, whose hash is seeded, and 127.0.0.1 has another. */
static in_addr_t
other_source(uint8_t n)
{
	for (in_addr_t source = INADDR_LOOPBACK + 1;; source++) {
		const char *host = inet_ntoa((struct in_addr){ htonl(source) });

		if ((uint8_t)(hash_bytes(host, strlen(host)) - hash_bytes("127.0.0.1", 9)) == n)
			return source;
	}
}

TEST_WITH(addresses_take_turns_in_the_handshake_queue, setup_tls, teardown)
{
	in_addr_t flood_source = other_source(1);
	int flooder, other;
	char byte;

	frozen_ns = __real_clock_mono_ns();
	thread_step_ns = 200 * NS_PER_MS; /* Each handshake exhausts the share. */
	expect_closed(raw_handshake(flood_source));
	flooder = raw_handshake(flood_source);
	RUN_UNTIL(n_queued == 1);
	other = raw_handshake(INADDR_LOOPBACK);
	RUN_UNTIL(n_queued == 2);
	mono_offset_ns += 500 * NS_PER_MS;
	expect_closed(other);
	assert_true(recv(flooder, &byte, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN);
	close(flooder);
}

enum { STEP_MS = 100, N_PEERS = 20 };

static int
setup_frozen(void **state)
{
	int result = setup_tls(state);

	frozen_ns = __real_clock_mono_ns();
	return result;
}

/* Uses up the share, so that only run_step() lets handshakes advance on the frozen clock. */
static void
exhaust_handshake_share(void)
{
	mono_offset_ns += NS_PER_S; /* The full burst of 400 ms is available. */
	thread_step_ns = (400 + STEP_MS) * NS_PER_MS * LIMIT_HANDSHAKE_SHARE / 100;
	expect_closed(raw_handshake(other_source(255)));
	thread_step_ns = STEP_MS * NS_PER_MS * LIMIT_HANDSHAKE_SHARE / 100;
	n_queued = 0;
}

/* Runs one step of a handshake once `n` have been queued in all, and returns its address. */
static in_addr_t
run_step(unsigned n)
{
	RUN_UNTIL(n_queued == n);
	granted_source = 0;
	mono_offset_ns += STEP_MS * NS_PER_MS;
	RUN_UNTIL(granted_source != 0);
	return granted_source;
}

/* Starts a handshake with the header of a long record, and waits until the server has read it. */
static int
stall_handshake(in_addr_t source)
{
	int fd = raw_connect(source);

	granted_source = 0;
	raw_send(fd, STR("\x16\x03\x01\x10\x01"));
	RUN_UNTIL(granted_source != 0);
	return fd;
}

static void
close_peers(const int fds[N_PEERS])
{
	for (size_t i = 0; i < N_PEERS; i++)
		close(fds[i]);
}

/* Otherwise every handshake of a reconnecting fleet is evicted before its second step. */
TEST_WITH(started_handshake_goes_before_those_of_other_addresses, setup_frozen, teardown)
{
	struct sp_client *agent;
	int others[N_PEERS];

	exhaust_handshake_share();
	agent = dial_rpc(w.agent);
	RUN_UNTIL(n_queued == 1);
	for (uint8_t i = 0; i < N_PEERS; i++)
		others[i] = raw_handshake(other_source(1 + i));
	assert_int_equal(run_step(N_PEERS + 1), INADDR_LOOPBACK);
	assert_int_equal(run_step(N_PEERS + 2), INADDR_LOOPBACK);
	round_trip(agent);
	close_peers(others);
}

TEST_WITH(handshake_in_tiny_pieces_gets_only_one_turn, setup_frozen, teardown)
{
	int slow = stall_handshake(other_source(1)), other;
	unsigned n_steps = 1;

	exhaust_handshake_share();
	other = raw_handshake(INADDR_LOOPBACK);
	for (;;) {
		raw_send(slow, STR("x"));
		if (run_step(n_steps + 1) == INADDR_LOOPBACK)
			break;
		assert_true(++n_steps <= SP_HANDSHAKE_TURN_STEPS);
	}
	expect_closed(other);
	close(slow);
}

TEST_WITH(address_cannot_save_up_turns_in_stalled_handshakes, setup_frozen, teardown)
{
	int stalled[N_PEERS], other;

	for (size_t i = 0; i < N_PEERS; i++)
		stalled[i] = stall_handshake(other_source(1));
	exhaust_handshake_share();
	for (size_t i = 0; i < N_PEERS; i++)
		raw_send(stalled[i], STR("x"));
	other = raw_handshake(INADDR_LOOPBACK);
	/* Only the latest of the stalled handshakes may still have its turn. */
	assert_true(run_step(N_PEERS + 1) == INADDR_LOOPBACK ||
	    run_step(N_PEERS + 1) == INADDR_LOOPBACK);
	expect_closed(other);
	close_peers(stalled);
}

TEST_WITH(stalled_handshakes_of_many_addresses_delay_no_agent, setup_frozen, teardown)
{
	struct sp_client *agent;
	int stalled[N_PEERS];

	for (uint8_t i = 0; i < N_PEERS; i++)
		stalled[i] = stall_handshake(other_source(1 + i));
	exhaust_handshake_share();
	agent = dial_rpc(w.agent);
	assert_int_equal(run_step(1), INADDR_LOOPBACK);
	assert_int_equal(run_step(2), INADDR_LOOPBACK);
	round_trip(agent);
	/* The agent's region is now known, and gets every other step when they all continue. */
	exhaust_handshake_share();
	for (size_t i = 0; i < N_PEERS; i++)
		raw_send(stalled[i], STR("x"));
	agent = dial_rpc(w.agent);
	for (unsigned n = N_PEERS + 1; n <= N_PEERS + 2; n++)
		assert_true(run_step(n) == INADDR_LOOPBACK || run_step(n) == INADDR_LOOPBACK);
	round_trip(agent);
	close_peers(stalled);
}

TEST(silent_peers_time_out)
{
	int fd = raw_connect(INADDR_LOOPBACK), feed;

	expect_timeout(LIMIT_FIRST_REQUEST_MS, "during the handshake");
	expect_closed(fd);
	feed = raw_upgrade("/feed/eu", "101");
	fd = raw_upgrade("/rpc", "101");
	settle();
	expect_timeout(LIMIT_AGENT_IDLE_MS, "waiting for a message");
	expect_closed(fd);
	/* A subscriber may stay silent, but may not leave a frame unfinished. */
	assert_non_null(sp_server_next_feed(w.server, &(size_t){ 0 }));
	raw_send(feed, STR("\x89"));
	expect_timeout(LIMIT_MESSAGE_MS, "rest of a message");
	expect_closed(feed);
}

TEST(stalled_subscriber_times_out_and_blocks_nobody)
{
	static const char large[SP_MESSAGE_MAX];
	struct inbox inbox = { 0 };
	int fd = raw_upgrade("/feed/eu", "101");

	subscribe(NULL, "eu", &inbox);
	deliver("eu", &inbox);
	for (size_t len = sizeof(large); len > sizeof(large) - 16; len--) {
		assert_int_equal(sp_publish(w.server, STR("eu"), str_from(large, len)), OK);
		RUN_UNTIL(inbox.len == len);
	}
	expect_timeout(LIMIT_WRITE_MS, "does not read");
	close(fd);
}

TEST(requests_above_the_limit_wait)
{
	int fd = raw_upgrade("/rpc", "101");

	w.hold = true;
	for (int i = 0; i < 3 * LIMIT_CONNECTION_REQUESTS; i++)
		raw_send(fd, request_frame);
	RUN_UNTIL(w.n_held == LIMIT_CONNECTION_REQUESTS);
	settle();
	assert_int_equal(w.n_held, LIMIT_CONNECTION_REQUESTS);
	w.hold = false;
	while (w.n_held > 0)
		sp_respond(w.held[--w.n_held], STR("x"));
	RUN_UNTIL(w.n_requests == 3 * LIMIT_CONNECTION_REQUESTS);
	close(fd);
}

TEST(unread_responses_stop_only_their_connection)
{
	int fd = raw_upgrade("/rpc", "101");

	w.response_len = SP_MESSAGE_MAX;
	for (int i = 0; i < 100; i++)
		raw_send(fd, request_frame);
	RUN_UNTIL(w.n_requests != 0);
	round_trip(dial_rpc(NULL));
	settle();
	assert_true(w.n_requests < 50); /* The kernel buffers a few responses. */
	close(fd);
}

TEST(memory_limit_closes_the_largest_incomplete_message)
{
	static const char payload[SP_MESSAGE_MAX - 100];
	int fds[LIMIT_PARTIAL_BYTES / SP_MESSAGE_MAX];
	struct sp_client *client = dial_rpc(NULL);
	struct inbox inbox = { 0 };

	frozen_ns = __real_clock_mono_ns();
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		fds[i] = raw_upgrade("/report", "101");
		raw_send(fds[i], STR("\x82\xff\0\0\0\0\0\x10\0\0mask"));
		raw_send(fds[i], str_from(payload, sizeof(payload)));
	}
	for (unsigned n = 1; w.rejection[0] == '\0'; n++) {
		assert_int_equal(sp_client_request(client, str_from(payload, 100000), on_message,
				     &inbox),
		    OK);
		RUN_UNTIL(inbox.n == n);
	}
	assert_non_null(strstr(w.rejection, "too much memory"));
	assert_int_equal(w.n_requests, inbox.n);
	for (size_t i = 0; i < ARRAY_LEN(fds); i++)
		close(fds[i]);
}

/* Makes `w.address` a TCP listener that only the test serves. */
static int
raw_listen(void)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(fd, 8), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&address,
			     &(socklen_t){ sizeof(address) }),
	    0);
	snprintf(w.address, sizeof(w.address), "127.0.0.1:%u", ntohs(address.sin_port));
	return fd;
}

/* nng itself would give up after two seconds. */
TEST(client_waits_for_a_slow_server)
{
	int64_t until_ns = __real_clock_mono_ns() + 2500 * NS_PER_MS;
	int listener = raw_listen(), fd;
	struct inbox inbox = { 0 };
	struct sp_client *client = subscribe(NULL, "eu", &inbox);

	RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
	RUN_UNTIL(__real_clock_mono_ns() > until_ns && sp_client_status(client)->reachable);
	assert_false(sp_client_status(client)->connected);
	raw_send(fd, STR("HTTP/1.1 101 OK\r\n\r\n\x82\x01x"));
	RUN_UNTIL(inbox.n == 1);
	assert_true(sp_client_status(client)->connected);
	raw_send(fd, STR("\x82\x7f\0\0\0\0\1\0\0\0"));
	expect_error(client, "exceeds");
	close(fd);
	close(listener);
}

/* nng overlooks a failure that comes while it reads ahead of the protocol. */
TEST(client_redials_after_a_failure_behind_messages)
{
	int listener = raw_listen(), fd;
	struct inbox inbox = { 0 };

	subscribe(NULL, "eu", &inbox);
	for (int i = 0; i < 12; i++) {
		RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
		raw_send(fd, STR("HTTP/1.1 101 OK\r\n\r\n\x82\x01x\x82\x01x\x88\x00"));
		close(fd);
	}
	close(listener);
	sp_client_close(w.clients[--w.n_clients]);
}

static size_t
heap_bytes(void)
{
	struct mallinfo2 heap = mallinfo2();

	return heap.uordblks + heap.hblkhd;
}

/* nng leaks a message whose write fails. */
TEST(aborted_responses_are_freed)
{
	static const char large[SP_MESSAGE_MAX];
	size_t before = heap_bytes();

	w.hold = true;
	for (unsigned i = 1; i <= 20; i++) {
		int fd = raw_upgrade("/rpc", "101");

		for (int k = 0; k < LIMIT_CONNECTION_REQUESTS; k++)
			raw_send(fd, request_frame);
		RUN_UNTIL(w.n_held == LIMIT_CONNECTION_REQUESTS);
		while (w.n_held > 0)
			sp_respond(w.held[--w.n_held], str_from(large, sizeof(large)));
		close(fd);
	}
	RUN_UNTIL(heap_bytes() < before + 4 * SP_MESSAGE_MAX);
}

/* Each request fails on a connection that is never upgraded, and succeeds on the next. */
TEST(aborted_requests_are_freed)
{
	static const char large[SP_MESSAGE_MAX];
	struct sp_client *client = dial_rpc(NULL);
	struct inbox inbox = { 0 };
	size_t before = heap_bytes();

	w.response_len = 1;
	for (unsigned i = 1; i <= 10; i++) {
		int listener = raw_listen(), fd;
		char byte;

		sp_client_dial(client, w.address);
		RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
		RUN_UNTIL(recv(fd, &byte, 1, MSG_DONTWAIT) >= 0);
		assert_int_equal(sp_client_request(client, str_from(large, sizeof(large)),
				     on_message, &inbox),
		    OK);
		snprintf(w.address, sizeof(w.address), "127.0.0.1:%u", sp_server_port(w.server));
		sp_client_dial(client, w.address);
		RUN_UNTIL(inbox.n == i);
		close(fd);
		close(listener);
	}
	RUN_UNTIL(heap_bytes() < before + 4 * SP_MESSAGE_MAX);
}

/* nng frees a canceled frame while its write is still queued for the engine. This test
 * writes in place of nng's HTTP layer, to a client that must wait for its upgrade, and
 * reuses the buffer while the write is queued. */
TEST(queued_write_does_not_read_its_buffer)
{
	char frame[] = "\x82\x00", request[1024] = "", sent[2];
	int listener = raw_listen(), fd;
	size_t len = 0;
	nng_aio *aio;

	frozen_ns = __real_clock_mono_ns();
	pipe_stream = NULL;
	dial_rpc(NULL);
	RUN_UNTIL((fd = accept(listener, NULL, NULL)) >= 0);
	for (; strstr(request, "\r\n\r\n") == NULL; len++)
		RUN_UNTIL(recv(fd, request + len, 1, MSG_DONTWAIT) == 1);
	RUN_UNTIL(pipe_stream != NULL);
	assert_int_equal(nng_aio_alloc(&aio, NULL, NULL), 0);
	do {
		frame[0] = '\x82';
		assert_int_equal(nng_aio_set_iov(aio, 1, &(nng_iov){ frame, 2 }), 0);
		nng_stream_send(pipe_stream, aio);
		frame[0] = '!';
		if (len != 0)
			raw_send(fd, STR("HTTP/1.1 101 OK\r\n\r\n"));
		len = 0;
		nng_aio_wait(aio);
		assert_int_equal(nng_aio_result(aio), 0);
	} while (nng_aio_count(aio) == 0);
	nng_aio_free(aio);
	RUN_UNTIL(recv(fd, sent, sizeof(sent), MSG_DONTWAIT) == sizeof(sent));
	assert_memory_equal(sent, "\x82\x00", sizeof(sent));
	close(fd);
	close(listener);
}

TEST(costly_connection_is_paused)
{
	int fd = raw_upgrade("/report", "101");

	thread_step_ns = 3600 * NS_PER_S;
	raw_send(fd, request_frame);
	RUN_UNTIL(w.n_requests == 1);
	thread_step_ns = 0;
	raw_send(fd, request_frame);
	round_trip(dial_rpc(NULL));
	settle();
	assert_int_equal(w.n_requests, 2);
	close(fd);
}

TEST(feeds_of_unknown_regions_are_limited)
{
	for (int i = 0; i < LIMIT_FEEDS; i++)
		assert_int_equal(sp_server_open_feed(w.server,
				     str_from_c(arena_printf(w.certs->arena, "r%d", i)), NULL),
		    OK);
	close(raw_upgrade("/feed/r7", "101"));
	expect_closed(raw_upgrade("/feed/new", "429"));
}

/* -- Automatic redial ------------------------------------------------------ */

static atomic_bool stall_dial_thread;

int __real_nng_dialer_start(nng_dialer dialer, int flags);
int __wrap_nng_dialer_start(nng_dialer dialer, int flags);

int
__wrap_nng_dialer_start(nng_dialer dialer, int flags)
{
	int result = __real_nng_dialer_start(dialer, flags);

	while (stall_dial_thread)
		usleep(1000);
	return result;
}

/* Returns a loopback listener with the smallest backlog, and its address in both forms. */
static int
listen_without_backlog(struct sockaddr_in *at, char address[SP_ADDRESS_MAX])
{
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	socklen_t len = sizeof(*at);

	*at = (struct sockaddr_in){ AF_INET, 0, { htonl(INADDR_LOOPBACK) } };
	assert_int_equal(bind(listener, (struct sockaddr *)at, len), 0);
	assert_int_equal(listen(listener, 0), 0);
	assert_int_equal(getsockname(listener, (struct sockaddr *)at, &len), 0);
	snprintf(address, SP_ADDRESS_MAX, "127.0.0.1:%u", ntohs(at->sin_port));
	return listener;
}

/* Closing a dialer during nng's own redial is a use after free. */
TEST(nng_does_not_redial_while_the_dial_thread_is_stalled)
{
	struct sp_client *client = sp_requester_new(&w.loop, NULL, SP_RPC);
	char address[SP_ADDRESS_MAX], request[1024];
	struct sockaddr_in at;
	struct pollfd listener = { listen_without_backlog(&at, address), POLLIN };
	int fd, redials;

	stall_dial_thread = true;
	sp_client_dial(client, address);
	fd = accept(listener.fd, NULL, NULL);
	assert_true(read(fd, request, sizeof(request)) >= 0);
	close(fd);
	settle();
	redials = poll(&listener, 1, 1500);
	stall_dial_thread = false;
	sp_client_close(client);
	close(listener.fd);
	assert_int_equal(redials, 0);
}

/* -- Races in the reaper of nng 1.10 (task_barrier.h) ---------------------- */

#if NNG_MINOR_VERSION >= 8
enum { RACE_ROUNDS = 100 };

static void
finish_slowly(void *finished)
{
	usleep(50000);
	atomic_store((atomic_bool *)finished, true);
}

TEST(barrier_waits_for_a_running_callback)
{
	atomic_bool finished = false;
	int64_t start_ns = __real_clock_mono_ns();
	nng_aio *aio;

	assert_int_equal(nng_aio_alloc(&aio, finish_slowly, &finished), 0);
	assert_true(nng_aio_begin(aio));
	nng_aio_finish(aio, 0);
	task_barrier_wait();
	assert_true(finished || __real_clock_mono_ns() - start_ns >= NS_PER_S);
	nng_aio_free(aio);
}

/* A full backlog keeps the dials pending. Closing a dialer just as it connects can
 * still crash nng or deadlock its reaper (see client.c). */
TEST(closing_during_a_dial_or_accept_does_not_crash)
{
	struct sp_client *clients[RACE_ROUNDS];
	char address[SP_ADDRESS_MAX];
	struct sockaddr_in at;
	int listener = listen_without_backlog(&at, address);
	int first = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(connect(first, (struct sockaddr *)&at, sizeof(at)), 0);
	for (unsigned i = 0; i < RACE_ROUNDS; i++) {
		clients[i] = sp_requester_new(&w.loop, NULL, SP_RPC);
		sp_client_dial(clients[i], address);
	}
	settle();
	for (unsigned i = 0; i < RACE_ROUNDS; i++) {
		sp_client_close(clients[i]);
		restart_server(NULL);
		uv_run(&w.loop, UV_RUN_NOWAIT);
	}
	close(first);
	close(listener);
}
#endif

int
main(void)
{
	signal(SIGPIPE, SIG_IGN);
	return harness_run();
}
