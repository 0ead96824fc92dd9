/* The least that a server behind Envoy's ext_authz can do: what Envoy and the machine add to
 * a request, whoever answers.
 *
 *	yes_grpc PORT
 *
 * Waits in read() for one client after the other, looks at no more than the heads of its
 * frames (RFC 9113, 4.1), and answers each call with the same bytes: a CheckResponse that
 * allows. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/base.h"

enum { DATA, HEADERS, SETTINGS = 4, PING = 6, WINDOW_UPDATE = 8 }; /* frames */
enum { END_STREAM = 1, ACK = 1, END_HEADERS = 4 }; /* their flags */
enum {
	PREFACE = 24, /* bytes before the first frame */
	HEAD = 9, /* of each */
	ROOM = 1 << 16,
	WINDOW = 1 << 14, /* bytes of data, after which as many more are allowed */
};

static void
add_frame(struct buf *out, int type, int flags, const void *stream, struct str body)
{
	const char head[] = { 0, 0, (char)body.len, (char)type, (char)flags };

	buf_add(out, head, sizeof(head));
	buf_add(out, stream, HEAD - sizeof(head));
	buf_add_str(out, body);
}

/* `*taken`: bytes of data for which the window was not opened again yet. */
static void
answer(const unsigned char *frame, size_t len, size_t *taken, struct buf *out)
{
	const unsigned char *stream = frame + 5;
	bool flagged = (frame[4] & END_STREAM) != 0;

	if ((frame[3] == SETTINGS || frame[3] == PING) && !flagged)
		add_frame(out, frame[3], ACK, stream,
		    str_from((const char *)frame + HEAD, frame[3] == PING ? len : 0));
	if (frame[3] != DATA)
		return;
	for (*taken += len; *taken >= WINDOW; *taken -= WINDOW)
		add_frame(out, WINDOW_UPDATE, 0, "\0\0\0", STR("\0\0\x40\0"));
	if (!flagged)
		return;
	add_frame(out, HEADERS, END_HEADERS, stream, STR("\x88\x0f\x10\x10" "application/grpc"));
	add_frame(out, DATA, 0, stream, STR("\0\0\0\0\x02\x0a\0"));
	add_frame(out, HEADERS, END_HEADERS | END_STREAM, stream,
	    STR("\0\x0bgrpc-status\x01" "0"));
}

static void
serve(int fd)
{
	static unsigned char in[ROOM];
	size_t have = 0, at = PREFACE, taken = 0, len;
	struct buf out = { 0 };
	ssize_t n;

	add_frame(&out, SETTINGS, 0, "\0\0\0", STR(""));
	while ((n = read(fd, in + have, sizeof(in) - have)) > 0) {
		have += (size_t)n;
		while (at + HEAD <= have &&
		    at + HEAD + (len = (size_t)in[at + 1] << 8 | in[at + 2]) <= have) {
			answer(in + at, len, &taken, &out);
			at += HEAD + len;
		}
		if (at <= have) {
			memmove(in, in + at, have -= at);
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
	int door = socket(AF_INET, SOCK_STREAM, 0), on = 1, fd;

	if (address.sin_port == 0 ||
	    bind(door, (struct sockaddr *)&address, sizeof(address)) != 0 ||
	    listen(door, 1) != 0) {
		fprintf(stderr, "usage: yes_grpc PORT, which is free\n");
		return 2;
	}
	while ((fd = accept(door, NULL, NULL)) >= 0) {
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
		serve(fd);
		close(fd);
	}
	return 1;
}
