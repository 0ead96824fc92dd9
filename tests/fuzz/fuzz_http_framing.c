/* Fuzzes the framing checks behind libmicrohttpd's parser, whose memory layout they depend on. The
 * input is what a client sends. If its first head is accepted, the library must have seen each
 * framing header that a strict proxy would see, and there must be at most one. */
#include <microhttpd.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/base.h"
#include "net/http/framing.h"

enum {
	INPUT_MAX = 8 << 10, /* fits into the socket's buffer */
	N_RUNS = 8, /* The library takes one step per run: to accept, to read or to write. */
};

struct session {
	struct str input;
	struct buf target;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Counts the headers of the first head that begin with `prefix`. It stops at a bare LF, which
 * the threat model leaves to the proxy. */
static unsigned
count_headers(struct str rest, const char *prefix)
{
	unsigned n = 0;
	ptrdiff_t end;

	while ((end = str_find(rest, STR("\n"), 0)) > 1 && rest.p[end - 1] == '\r') {
		n += (size_t)end > strlen(prefix) &&
		    strncasecmp(rest.p, prefix, strlen(prefix)) == 0;
		rest = str_from(rest.p + end + 1, rest.len - (size_t)end - 1);
	}
	return n;
}

static void
check_accepted(struct MHD_Connection *connection, struct str input)
{
	unsigned n_lengths = count_headers(input, "Content-Length:");
	unsigned n_encodings = count_headers(input, "Transfer-Encoding:");
	const char *name = n_lengths != 0 ? "Content-Length" : "Transfer-Encoding";

	MUST(n_lengths + n_encodings <= 1);
	if (n_lengths + n_encodings == 1)
		MUST(MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name) != NULL);
}

static void *
on_target(void *data, const char *target, struct MHD_Connection *connection)
{
	struct session *session = data;

	UNUSED(connection);
	buf_clear(&session->target);
	buf_add_c(&session->target, target);
	return NULL;
}

static enum MHD_Result
on_request(void *data, struct MHD_Connection *connection, const char *url, const char *method,
    const char *version, const char *body, size_t *size, void **state)
{
	struct session *session = data;

	UNUSED(url);
	UNUSED(body);
	if (*state == NULL) {
		*state = session;
		if (framing_check_head(connection, method, buf_cstr(&session->target), version) !=
		    NULL)
			return MHD_NO;
		check_accepted(connection, session->input);
	} else if (*size == 0) {
		(void)framing_check_trailers(connection);
		return MHD_NO;
	}
	*size = 0;
	return MHD_YES;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct sockaddr_un peer = { .sun_family = AF_UNIX };
	struct session session = { .input = str_from((const char *)data, size) };
	struct MHD_Daemon *server;
	int fds[2];

	if (size == 0 || size > INPUT_MAX)
		return 0;
	server = MHD_start_daemon(MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL,
	    on_request, &session, MHD_OPTION_URI_LOG_CALLBACK, on_target, &session, MHD_OPTION_END);
	MUST(server != NULL);
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, fds) == 0);
	MUST(write(fds[0], data, size) == (ssize_t)size);
	MUST(MHD_add_connection(server, fds[1], (const struct sockaddr *)&peer, sizeof(peer)) ==
	    MHD_YES);
	for (int i = 0; i < N_RUNS; i++)
		MUST(MHD_run(server) == MHD_YES);
	MHD_stop_daemon(server);
	close(fds[0]);
	buf_fini(&session.target);
	return 0;
}
