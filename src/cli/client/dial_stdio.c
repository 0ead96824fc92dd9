/* regent dial-stdio: relays between the standard streams and the admin socket. */
#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/client/connection.h"

enum { RELAY_BYTES = 64 << 10 };

/* Copies until either side closes. Blocking writes cannot deadlock, because a client
 * sends a whole request before it reads the response. */
static void
relay(struct admin_conn *conn)
{
	struct pollfd fds[] = { { .fd = conn->fd, .events = POLLIN },
		{ .fd = STDIN_FILENO, .events = POLLIN } };
	char bytes[RELAY_BYTES];
	enum err e = OK;

	while (e == OK) {
		ssize_t n = poll(fds, ARRAY_LEN(fds), -1);
		bool is_response = fds[0].revents != 0;

		if (n > 0)
			n = read(is_response ? conn->fd : STDIN_FILENO, bytes, sizeof(bytes));
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return;
		e = is_response ? file_write_all(STDOUT_FILENO, bytes, (size_t)n, NULL) :
				  admin_conn_send(conn, bytes, (size_t)n, NULL);
	}
}

static enum exit_code
run_dial_stdio(const struct call *call)
{
	const struct context flags = { .socket = call->n_args == 0 ? NULL : call->args[0] };
	struct diag diag = { 0 };
	struct context endpoint;
	struct admin_conn conn;

	if (contexts_resolve(call->arena, &flags, &endpoint, &diag) != OK)
		return client_error_diag(EXIT_USAGE, &diag);
	if (endpoint.socket == NULL)
		return command_usage(call->command,
		    "the selected controller is remote; name a local admin socket");
	if (admin_conn_open_local(endpoint.socket, &conn, &diag) != OK)
		return client_error(EXIT_UNREACHABLE, "cannot connect to a controller at %s: %s",
		    endpoint.socket, diag.text);
	relay(&conn);
	admin_conn_close(&conn);
	return EXIT_OK;
}

const struct command command_dial_stdio = {
	.name = "dial-stdio",
	.arguments = "[SOCKET]",
	.args_max = 1,
	.summary = "Relay standard input and output to the admin socket",
	.about =
	    "The address kubernetes://NAMESPACE runs this command in a controller pod. You do not "
	    "need to run it yourself.",
	.run = run_dial_stdio,
};
