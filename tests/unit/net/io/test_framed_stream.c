/* Tests framed streams and listeners over real sockets. */
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/net.h"
#include "unit/harness.h"

enum { FRAME_MAX = 1 << 20 };

/* Events recorded at one end of a stream. */
struct end {
	struct net_stream *stream;
	struct net_listener *close_listener; /* closed together with the stream */
	struct end *close_other;
	unsigned n_frames, n_opened, n_closed;
	unsigned n_sent; /* completed writes */
	size_t n_bytes;
	char last[64];
	enum err reason;
	struct diag diag;
	bool echo, close_at_frame, finish_at_frame;
};

static uv_loop_t loop;

static const struct net_stream_config limits = {
	.frame_max = FRAME_MAX,
	.send_max = 4 << 20,
	.connect_timeout_ms = 2000,
	.frame_timeout_ms = 2000,
	.idle_timeout_ms = 5000,
	.write_timeout_ms = 5000,
};

static void
on_open(struct net_stream *stream, void *data)
{
	struct end *end = data;

	end->stream = stream;
	end->n_opened++;
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len, void *data)
{
	struct end *end = data;

	end->n_frames++;
	end->n_bytes += len;
	snprintf(end->last, sizeof(end->last), "%.*s", (int)MIN(len, sizeof(end->last) - 1),
	    (const char *)bytes);
	if (end->echo)
		assert_int_equal(net_stream_send(stream, bytes, len), OK);
	if (end->close_at_frame)
		net_stream_close(stream);
	if (end->finish_at_frame)
		net_stream_finish(stream);
}

static void
on_sent(struct net_stream *stream, void *data)
{
	struct end *end = data;

	UNUSED(stream);
	end->n_sent++;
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
	net_listener_close(end->close_listener);
	end->close_listener = NULL;
	if (end->close_other != NULL && end->close_other->stream != NULL)
		net_stream_close(end->close_other->stream);
}

static const struct net_stream_ops ops = {
	.on_open = on_open,
	.on_frame = on_frame,
	.on_sent = on_sent,
	.on_close = on_close,
};

/* Listens on a port that the system chooses. */
static struct net_listener *
listen_any(struct end *server, const struct net_stream_config *config,
    struct net_address *ret_address)
{
	struct net_listener_config listener_config = {
		.stream = *config,
		.streams_max = 2,
	};
	struct net_listener *listener;
	struct net_address address;
	char text[64];

	assert_int_equal(net_address_parse("127.0.0.1:0", &address, NULL), OK);
	assert_int_equal(net_listen(&loop, &address, &listener_config, &ops, server, &listener,
			     NULL),
	    OK);
	snprintf(text, sizeof(text), "localhost:%u", net_listener_port(listener));
	assert_int_equal(net_address_parse(text, ret_address, NULL), OK);
	server->close_listener = listener;
	return listener;
}

static void
dial(const struct net_address *address, const struct net_stream_config *config, struct end *client)
{
	assert_int_equal(net_connect(&loop, address, config, &ops, client, &client->stream, NULL),
	    OK);
}

/* Connects a raw socket, for simulating a misbehaving client. */
static int
dial_raw(const struct net_address *address)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	assert_int_equal(connect(fd, (const struct sockaddr *)&address->sockaddr, address->len), 0);
	return fd;
}

static void
run_until(const unsigned *counter, unsigned n)
{
	for (int i = 0; *counter < n && i < 100000; i++)
		uv_run(&loop, UV_RUN_ONCE);
	assert_true(*counter >= n);
}

static int
setup(void **state)
{
	UNUSED(state);
	return uv_loop_init(&loop);
}

static int
teardown(void **state)
{
	UNUSED(state);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(frames_of_all_sizes_round_trip)
{
	static char bytes[FRAME_MAX];
	const size_t sizes[] = { 0, 1, 3, 65532, 65536, 70000, FRAME_MAX };
	struct end server = { .echo = true }, client = { 0 };
	struct net_address address;

	memset(bytes, 'x', sizeof(bytes));
	listen_any(&server, &limits, &address);
	dial(&address, &limits, &client);
	run_until(&client.n_opened, 1);
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		size_t before = client.n_bytes;

		assert_int_equal(net_stream_send(client.stream, bytes, sizes[i]), OK);
		run_until(&client.n_frames, (unsigned)i + 1);
		assert_int_equal(client.n_bytes - before, sizes[i]);
	}
	assert_int_equal(net_stream_send(client.stream, bytes, FRAME_MAX + 1), ERR_LIMIT);
	net_stream_close(client.stream);
	run_until(&server.n_closed, 1);
	assert_int_equal(client.reason, OK);
	assert_int_equal(server.reason, ERR_CLOSED);
}

TEST(parts_become_one_frame)
{
	const struct str parts[] = { STR("one "), STR(""), STR("frame") };
	struct end server = { 0 }, client = { 0 };
	struct net_address address;

	listen_any(&server, &limits, &address);
	dial(&address, &limits, &client);
	run_until(&client.n_opened, 1);
	assert_int_equal(net_stream_sendv(client.stream, parts, 3), OK);
	run_until(&server.n_frames, 1);
	assert_string_equal(server.last, "one frame");
	net_stream_close(client.stream);
	run_until(&server.n_closed, 1);
}

TEST(oversized_length_prefix_closes_stream)
{
	struct end server = { 0 };
	struct net_address address;
	int fd;

	listen_any(&server, &limits, &address);
	fd = dial_raw(&address);
	assert_int_equal(write(fd, "\x40\0\0\0x", 5), 5);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.reason, ERR_LIMIT);
	assert_int_equal(server.n_frames, 0);
	close(fd);
}

TEST(incomplete_frame_times_out)
{
	struct net_stream_config config = limits;
	struct end server = { 0 };
	struct net_address address;
	int fd;

	config.frame_timeout_ms = 60;
	listen_any(&server, &config, &address);
	fd = dial_raw(&address);
	assert_int_equal(write(fd, "\0\0\0\x09half", 8), 8);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.reason, ERR_TIMEOUT);
	close(fd);
}

TEST(idle_peer_times_out)
{
	struct net_stream_config config = limits;
	struct end server = { 0 };
	struct net_address address;
	int fd;

	config.idle_timeout_ms = 60;
	listen_any(&server, &config, &address);
	fd = dial_raw(&address);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.reason, ERR_TIMEOUT);
	assert_non_null(strstr(server.diag.text, "idle"));
	close(fd);
}

TEST(eof_inside_frame_is_reported)
{
	struct end server = { 0 };
	struct net_address address;
	int fd;

	listen_any(&server, &limits, &address);
	fd = dial_raw(&address);
	assert_int_equal(write(fd, "\0\0\0\x09half", 8), 8);
	close(fd);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.reason, ERR_CLOSED);
	assert_non_null(strstr(server.diag.text, "middle of a frame"));
}

TEST(a_peer_that_does_not_read_gets_a_bounded_queue)
{
	static char bytes[FRAME_MAX];
	struct net_stream_config config = limits;
	struct end server = { 0 };
	struct net_address address;
	enum err e = OK;
	int fd;
	unsigned n;

	config.write_timeout_ms = 80;
	listen_any(&server, &config, &address);
	fd = dial_raw(&address);
	run_until(&server.n_opened, 1);
	for (n = 0; n < 1000 && e == OK; n++)
		e = net_stream_send(server.stream, bytes, sizeof(bytes));
	assert_int_equal(e, ERR_BUSY);
	assert_true(net_stream_queued(server.stream) <= config.send_max);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.reason, ERR_TIMEOUT);
	close(fd);
}

TEST(refused_connection_is_reported_on_close)
{
	struct end client = { 0 };
	struct net_address address;

	assert_int_equal(net_address_parse("127.0.0.1:1", &address, NULL), OK);
	dial(&address, &limits, &client);
	assert_int_equal(client.n_closed, 0);
	run_until(&client.n_closed, 1);
	assert_int_equal(client.reason, ERR_IO);
	assert_int_equal(client.n_opened, 0);
}

static atomic_bool dns_hangs, dns_moved;

/* Replaces the system's resolver. Only known.example exists. */
int
getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret)
{
	static _Thread_local struct sockaddr_in in;
	static _Thread_local struct addrinfo info;

	UNUSED(hints);
	while (atomic_load(&dns_hangs))
		usleep(1000);
	in = (struct sockaddr_in){ .sin_family = AF_INET,
		.sin_port = htons((uint16_t)atoi(port)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK + atomic_load(&dns_moved)) };
	info = (struct addrinfo){ .ai_addr = (void *)&in, .ai_addrlen = sizeof(in) };
	*ret = &info;
	return strcmp(host, "known.example") == 0 ? 0 : EAI_NONAME;
}

void
freeaddrinfo(struct addrinfo *info)
{
	UNUSED(info);
}

TEST(names_are_resolved_without_blocking_the_loop)
{
	struct end server = { 0 }, client = { 0 }, canceled = { 0 }, unknown = { 0 };
	struct end moved = { 0 };
	struct net_address address;
	char text[64];

	snprintf(text, sizeof(text), "known.example:%u",
	    net_listener_port(listen_any(&server, &limits, &address)));
	assert_int_equal(net_address_parse_remote(text, &address, NULL), OK);
	atomic_store(&dns_hangs, true);
	dial(&address, &limits, &client);
	dial(&address, &limits, &canceled);
	net_stream_close(canceled.stream);
	run_until(&canceled.n_closed, 1);
	assert_int_equal(net_resolve("known.example", "1", clock_mono_ns() + 5 * NS_PER_MS,
			     &(struct net_addresses){ .n = 0 }, NULL),
	    ERR_NOTFOUND);
	atomic_store(&dns_hangs, false);
	run_until(&client.n_opened, 1);
	net_stream_close(client.stream);
	run_until(&server.n_closed, 1);

	/* The next connection goes to the name's new address, where nothing listens. */
	atomic_store(&dns_moved, true);
	dial(&address, &limits, &moved);
	run_until(&moved.n_closed, 1);
	assert_int_equal(moved.n_opened, 0);

	assert_int_equal(net_address_parse_remote("other.example:1", &address, NULL), OK);
	dial(&address, &limits, &unknown);
	run_until(&unknown.n_closed, 1);
	assert_int_equal(unknown.reason, ERR_NOTFOUND);
}

TEST(write_after_reset_raises_no_sigpipe)
{
	struct end server = { 0 };
	struct net_address address;
	struct linger linger = { .l_onoff = 1, .l_linger = 0 };
	int fd;

	listen_any(&server, &limits, &address);
	fd = dial_raw(&address);
	run_until(&server.n_opened, 1);
	/* Reset the connection, then write before the loop notices. */
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)), 0);
	close(fd);
	for (int i = 0; i < 3; i++)
		(void)net_stream_send(server.stream, "abc", 3);
	run_until(&server.n_closed, 1);
	assert_int_not_equal(server.reason, OK);
}

TEST(close_in_on_frame_stops_delivery)
{
	struct end server = { .close_at_frame = true }, client = { 0 };
	struct net_address address;

	listen_any(&server, &limits, &address);
	dial(&address, &limits, &client);
	run_until(&client.n_opened, 1);
	for (int i = 0; i < 3; i++)
		assert_int_equal(net_stream_send(client.stream, "abc", 3), OK);
	run_until(&server.n_closed, 1);
	run_until(&client.n_closed, 1);
	assert_int_equal(server.n_frames, 1);
	assert_int_equal(server.reason, OK);
}

TEST(finish_flushes_send_queue)
{
	static char bytes[FRAME_MAX];
	struct end server = { .finish_at_frame = true, .echo = true };
	struct end client = { 0 };
	struct net_address address;

	listen_any(&server, &limits, &address);
	dial(&address, &limits, &client);
	run_until(&client.n_opened, 1);
	assert_int_equal(net_stream_send(client.stream, bytes, sizeof(bytes)), OK);
	run_until(&client.n_closed, 1);
	assert_int_equal(client.n_frames, 1);
	assert_int_equal(client.n_bytes, sizeof(bytes));
}

TEST(batched_frames_use_one_write)
{
	static char bytes[FRAME_MAX];
	struct net_stream_config gathers = limits;
	struct end server = { 0 }, client = { 0 };
	struct net_address address;

	gathers.batch_writes = true;
	listen_any(&server, &limits, &address);
	dial(&address, &gathers, &client);
	run_until(&client.n_opened, 1);
	for (int i = 0; i < 3; i++)
		assert_int_equal(net_stream_send(client.stream, "more", 4), OK);
	assert_int_equal(net_stream_queued(client.stream), 3 * (NET_FRAME_HEADER + 4));
	/* Rearming the timer must not delay the batch. */
	net_stream_set_idle_timeout(client.stream, 60000);
	run_until(&server.n_frames, 3);
	assert_int_equal(client.n_sent, 1);
	assert_int_equal(net_stream_queued(client.stream), 0);
	/* A large frame flushes the batch immediately. */
	assert_int_equal(net_stream_send(client.stream, "more", 4), OK);
	assert_int_equal(net_stream_send(client.stream, bytes, sizeof(bytes)), OK);
	assert_int_equal(net_stream_send(client.stream, "last", 4), OK);
	net_stream_finish(client.stream);
	run_until(&server.n_closed, 1);
	assert_int_equal(server.n_frames, 6);
	assert_string_equal(server.last, "last");
}

TEST(more_connections_than_allowed_are_closed)
{
	struct end server = { 0 };
	struct end clients[3] = { 0 };
	struct net_listener *listener;
	struct net_address address;

	listener = listen_any(&server, &limits, &address);
	server.close_listener = NULL;
	for (int i = 0; i < 3; i++) {
		dial(&address, &limits, &clients[i]);
		run_until(&clients[i].n_opened, 1);
	}
	run_until(&clients[2].n_closed, 1);
	assert_int_equal(server.n_opened, 2);
	net_listener_close(listener);
	net_stream_close(clients[0].stream);
	net_stream_close(clients[1].stream);
	run_until(&server.n_closed, 2);
}

TEST(unix_socket_reports_peer_credentials)
{
	struct net_listener_config config = {
		.stream = limits,
		.streams_max = 2,
	};
	struct end server = { 0 }, client = { 0 };
	char dir[] = "/tmp/net_XXXXXX", path[64];
	struct net_listener *listener, *second;
	struct net_address address;
	struct stat st;
	uid_t uid;
	gid_t gid;
	pid_t pid;

	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/socket", dir);
	assert_int_equal(net_address_parse(path, &address, NULL), OK);
	assert_int_equal(net_listen(&loop, &address, &config, &ops, &server, &listener, NULL), OK);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	assert_int_equal(net_listen(&loop, &address, &config, &ops, &server, &second, NULL),
	    ERR_EXISTS);
	server.close_listener = listener;
	dial(&address, &limits, &client);
	run_until(&server.n_opened, 1);
	assert_int_equal(net_stream_credentials(server.stream, &uid, &gid, &pid), OK);
	assert_int_equal(uid, getuid());
	assert_int_equal(pid, getpid());
	net_stream_close(client.stream);
	run_until(&server.n_closed, 1);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_not_equal(stat(path, &st), 0);
	assert_int_equal(rmdir(dir), 0);
}

TEST(stale_unix_socket_is_replaced)
{
	struct net_listener_config config = {
		.stream = limits,
		.streams_max = 2,
	};
	char dir[] = "/tmp/net_XXXXXX", path[64];
	struct net_listener *listener;
	struct net_address address;
	struct end server = { 0 };
	int fd;

	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/socket", dir);
	assert_int_equal(net_address_parse(path, &address, NULL), OK);
	fd = socket(AF_UNIX, SOCK_STREAM, 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&address.sockaddr, address.len), 0);
	close(fd);
	assert_int_equal(net_listen(&loop, &address, &config, &ops, &server, &listener, NULL), OK);
	net_listener_close(listener);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(rmdir(dir), 0);
}

TEST(remote_plaintext_listener_is_denied)
{
	struct net_listener_config config = {
		.stream = limits,
		.streams_max = 2,
	};
	struct net_listener *listener;
	struct net_address address;
	struct end server = { 0 };
	struct diag diag;

	assert_int_equal(net_address_parse("0.0.0.0:0", &address, NULL), OK);
	assert_int_equal(net_listen(&loop, &address, &config, &ops, &server, &listener, &diag),
	    ERR_DENIED);
	assert_non_null(strstr(diag.text, "--pki-dir"));
}
