/* Reproduces defects of nng's WebSocket transport with a raw TCP peer. It uses only nng:
 *
 *   cc -D_GNU_SOURCE test_nng.c -lnng -lpthread */
#include <arpa/inet.h>
#include <malloc.h>
#include <netinet/tcp.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/rep.h>
#include <nng/protocol/reqrep0/req.h>
#include <nng/supplemental/util/platform.h>
#include <signal.h>
#include <string.h>

#include "reproducer.h"

#define PATH "/AAB"

enum { IS_1_5 = NNG_MINOR_VERSION == 5, MIB = 1 << 20 };
enum { FRAME_BINARY = 0x02, FRAME_PING = 0x09, FRAME_FINAL = 0x80, FRAME_MASKED = 0x80 };

static nng_socket server;
static struct sockaddr_in address;

size_t __sanitizer_get_current_allocated_bytes(void) __attribute__((weak));

/* Returns the bytes that the process has allocated. A sanitizer has its own allocator. */
static long
heap_bytes(void)
{
	struct mallinfo2 info = mallinfo2();

	if (__sanitizer_get_current_allocated_bytes != NULL)
		return (long)__sanitizer_get_current_allocated_bytes();
	return (long)(info.uordblks + info.hblkhd);
}

/* Returns a TCP socket that is bound to a free port, which it stores in `address`. */
static int
bind_free_port(void)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	socklen_t len = sizeof(address);

	address = (struct sockaddr_in){ .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	REQUIRE(bind(fd, (struct sockaddr *)&address, len) == 0);
	REQUIRE(getsockname(fd, (struct sockaddr *)&address, &len) == 0);
	return fd;
}

static const char *
url(void)
{
	static char text[64];

	snprintf(text, sizeof(text), "ws://127.0.0.1:%u" PATH, ntohs(address.sin_port));
	return text;
}

static void
start_server(void)
{
	/* The bound socket reserves the port, which nng can share through SO_REUSEADDR. */
	int fd = bind_free_port();

	REQUIRE(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) == 0);
	REQUIRE(nng_rep0_open(&server) == 0);
	REQUIRE(nng_socket_set_size(server, NNG_OPT_RECVMAXSZ, 1024) == 0);
	REQUIRE(nng_listen(server, url(), NULL, 0) == 0);
	close(fd);
}

/* Sends an upgrade request. Returns the connection, or -1 if the server refuses. */
static int
upgrade(const char *host, const char *path)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	char response[1024] = "";

	REQUIRE(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){ 4096 }, sizeof(int)) == 0);
	REQUIRE(connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0);
	dprintf(fd,
	    "GET %s HTTP/1.1\r\nHost: %s:%u\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
	    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"
	    "Sec-WebSocket-Protocol: rep.sp.nanomsg.org\r\n\r\n",
	    path, host, ntohs(address.sin_port));
	for (size_t n = 0; strstr(response, "\r\n\r\n") == NULL; n++)
		REQUIRE(n + 1 < sizeof(response) && read(fd, response + n, 1) == 1);
	return strncmp(response, "HTTP/1.1 101", strlen("HTTP/1.1 101")) == 0 ? fd : -1;
}

/* Sends a frame of at most 125 bytes, masked with zeros. Returns false if the connection ended. */
static bool
send_frame(int fd, int type, const void *payload, size_t len)
{
	unsigned char frame[6 + 125] = { (unsigned char)type, (unsigned char)(FRAME_MASKED | len) };

	memcpy(frame + 6, payload, len);
	return write(fd, frame, 6 + len) == (ssize_t)(6 + len);
}

/* Sends a request and receives it. The server has then processed all earlier frames. */
static void
deliver_request(int fd)
{
	nng_msg *request;

	REQUIRE(send_frame(fd, FRAME_FINAL | FRAME_BINARY, "\x80\0\0\1", 4));
	REQUIRE(nng_recvmsg(server, &request, 0) == 0);
	nng_msg_free(request);
}

/* The server ends the path at the `?`, but decodes the escape twice and then skips that terminator.
 * It thus takes this path for the listener's. Without a query, it overruns its heap buffer. */
static bool
escape_at_the_end_of_a_path_overruns(void)
{
	start_server();
	return upgrade("127.0.0.1", "/%41?B") >= 0;
}

static bool
other_name_of_the_host_is_refused(void)
{
	start_server();
	REQUIRE(upgrade("127.0.0.1", PATH) >= 0);
	return upgrade("localhost", PATH) < 0;
}

/* The peer never reads, and the pings exceed the kernel's largest default send buffer, 4 MiB. */
static bool
pongs_queue_without_limit(void)
{
	static const char payload[125];
	long before;
	int fd;

	start_server();
	fd = upgrade("127.0.0.1", PATH);
	before = heap_bytes();
	for (size_t sent = 0; sent < 8 * MIB; sent += sizeof(payload))
		if (!send_frame(fd, FRAME_FINAL | FRAME_PING, payload, sizeof(payload)))
			return false;
	deliver_request(fd);
	return heap_bytes() - before > 2 * MIB;
}

/* Each fragment takes memory, but none counts toward the size limit of 1 KiB. */
static bool
empty_fragments_queue_without_limit(void)
{
	long before;
	int fd;

	start_server();
	fd = upgrade("127.0.0.1", PATH);
	before = heap_bytes();
	for (int i = 0; i < 5000; i++)
		if (!send_frame(fd, i == 0 ? FRAME_BINARY : 0, "", 0))
			return false;
	/* The pong shows that the server has processed the fragments. */
	if (!send_frame(fd, FRAME_FINAL | FRAME_PING, "", 0) || read(fd, &(char){ 0 }, 1) != 1)
		return false;
	return heap_bytes() - before > 100 * 1024;
}

/* The peer resets its connection while a large response is being written. */
static bool
message_leaks_if_its_write_fails(void)
{
	const long before = heap_bytes();
	nng_msg *response;
	int fd;

	start_server();
	fd = upgrade("127.0.0.1", PATH);
	deliver_request(fd);
	REQUIRE(nng_msg_alloc(&response, 32 * MIB) == 0);
	REQUIRE(nng_sendmsg(server, response, 0) == 0);
	REQUIRE(read(fd, &(char){ 0 }, 1) == 1);
	close(fd);
	nng_close(server);
	nng_msleep(500); /* The reaper thread frees pipes asynchronously. */
	return heap_bytes() - before > 32 * MIB;
}

/* The server never answers the upgrade request, and nng has no option for this timeout. */
static bool
handshake_times_out_after_two_seconds(void)
{
	nng_socket client;

	REQUIRE(listen(bind_free_port(), 1) == 0);
	REQUIRE(nng_req0_open(&client) == 0);
	return nng_dial(client, url(), NULL, 0) == NNG_ETIMEDOUT;
}

/* For a listening socket, Linux reports the backlog in `tcpi_sacked`. */
static bool
backlog_is_only_128(void)
{
	start_server();
	for (int fd = 0; fd < 1024; fd++) {
		struct tcp_info info;
		socklen_t len = sizeof(info);

		if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
		    info.tcpi_state == TCP_LISTEN)
			return info.tcpi_sacked == 128;
	}
	return false;
}

int
main(void)
{
	static const struct reproducer all[] = {
		REPRODUCER(escape_at_the_end_of_a_path_overruns, IS_1_5),
		REPRODUCER(other_name_of_the_host_is_refused, true),
		REPRODUCER(pongs_queue_without_limit, true),
		REPRODUCER(empty_fragments_queue_without_limit, true),
		REPRODUCER(message_leaks_if_its_write_fails, true),
		REPRODUCER(handshake_times_out_after_two_seconds, true),
		REPRODUCER(backlog_is_only_128, true),
	};

	signal(SIGPIPE, SIG_IGN);
	return reproducers_run(all, sizeof(all) / sizeof(all[0]));
}
