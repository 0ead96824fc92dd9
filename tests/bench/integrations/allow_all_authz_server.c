/* Minimal gRPC ext_authz server that allows every request. It is the baseline
 * for the latency that Envoy and the machine add regardless of the server.
 *
 *   allow_all_authz_server PORT
 *
 * It serves one client at a time with blocking reads, parses only HTTP/2 frame
 * headers (RFC 9113, section 4.1), and sends a constant CheckResponse. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/base.h"

enum { DATA, HEADERS, SETTINGS = 4, PING = 6, WINDOW_UPDATE = 8 }; /* frame types */
enum { END_STREAM = 1, ACK = 1, END_HEADERS = 4 }; /* frame flags */
enum {
	PREFACE = 24, /* length of the client's connection preface */
	HEADER_SIZE = 9, /* length of a frame header */
	BUFFER_SIZE = 1 << 16,
	WINDOW = 1 << 14, /* DATA bytes per WINDOW_UPDATE */
};

static void
add_frame(struct buf *out, int type, int flags, const void *stream, struct str body)
{
	const char head[] = { 0, 0, (char)body.len, (char)type, (char)flags };

	buf_add(out, head, sizeof(head));
	buf_add(out, stream, HEADER_SIZE - sizeof(head));
	buf_add_str(out, body);
}

/* Responds to one frame. *unacked counts the DATA bytes not yet covered by a
 * WINDOW_UPDATE. */
static void
handle_frame(const unsigned char *frame, size_t len, size_t *unacked, struct buf *out)
{
	const unsigned char *stream = frame + 5;
	bool flagged = (frame[4] & END_STREAM) != 0;

	if ((frame[3] == SETTINGS || frame[3] == PING) && !flagged)
		add_frame(out, frame[3], ACK, stream,
		    str_from((const char *)frame + HEADER_SIZE, frame[3] == PING ? len : 0));
	if (frame[3] != DATA)
		return;
	for (*unacked += len; *unacked >= WINDOW; *unacked -= WINDOW)
		add_frame(out, WINDOW_UPDATE, 0, "\0\0\0", STR("\0\0\x40\0"));
	if (!flagged)
		return;
	add_frame(out, HEADERS, END_HEADERS, stream,
	    STR("\x88\x0f\x10\x10"
		"application/grpc"));
	add_frame(out, DATA, 0, stream, STR("\0\0\0\0\x02\x0a\0"));
	add_frame(out, HEADERS, END_HEADERS | END_STREAM, stream,
	    STR("\0\x0bgrpc-status\x01"
		"0"));
}

static void
serve(int fd)
{
	static unsigned char in[BUFFER_SIZE];
	size_t buffered = 0, at = PREFACE, unacked = 0, len;
	struct buf out = { 0 };
	ssize_t n;

	add_frame(&out, SETTINGS, 0, "\0\0\0", STR(""));
	while ((n = read(fd, in + buffered, sizeof(in) - buffered)) > 0) {
		buffered += (size_t)n;
		while (at + HEADER_SIZE <= buffered &&
		    at + HEADER_SIZE + (len = (size_t)in[at + 1] << 8 | in[at + 2]) <= buffered) {
			handle_frame(in + at, len, &unacked, &out);
			at += HEADER_SIZE + len;
		}
		if (at <= buffered) {
			memmove(in, in + at, buffered -= at);
			at = 0;
		}
		if (file_write_all(fd, out.data, out.len, NULL) != OK)
			break;
		buf_clear(&out);
	}
	buf_fini(&out);
}

int
main(int argc, char **argv)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
		.sin_port = htons((uint16_t)(argc == 2 ? strtoul(argv[1], NULL, 10) : 0)),
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1, fd;

	if (address.sin_port == 0 ||
	    bind(listener, (struct sockaddr *)&address, sizeof(address)) != 0 ||
	    listen(listener, 1) != 0) {
		fprintf(stderr, "usage: allow_all_authz_server PORT (an unused port)\n");
		return 2;
	}
	while ((fd = accept(listener, NULL, NULL)) >= 0) {
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
		serve(fd);
		close(fd);
	}
	return 1;
}
