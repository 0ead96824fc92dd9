/* Estimates how much of libmicrohttpd's connection pool a request uses. */
#include "net/http/header_budget.h"

#include <gnutls/gnutls.h>
#include <microhttpd.h>
#include <sys/socket.h>

enum {
	ENTRY_BYTES = 64, /* The library's record of a header, cookie or parameter. */
	RESERVED_BYTES = 1 << 10, /* The status line and the standard response headers. */
};

static bool
admit(struct MHD_Connection *connection, size_t bytes)
{
	static const char response[] = "HTTP/1.1 431 Request Header Fields Too Large\r\n"
				       "Connection: close\r\nContent-Length: 0\r\n\r\n";
	const union MHD_ConnectionInfo *info;
	int fd;

	if (bytes + RESERVED_BYTES <= HEADER_BUDGET_BYTES)
		return true;
	fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
	info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
	if (info != NULL && info->tls_session != NULL)
		(void)gnutls_record_send(info->tls_session, response, strlen(response));
	else
		(void)send(fd, response, strlen(response), MSG_NOSIGNAL);
	/* This prevents a second response. */
	(void)shutdown(fd, SHUT_WR);
	return false;
}

static size_t
parameter_bytes(const char *target)
{
	size_t bytes = 0;

	for (const char *p = strchr(target, '?'); p != NULL; p = strchr(p + 1, '&'))
		bytes += ENTRY_BYTES;
	return bytes;
}

void
header_budget_check_target(struct MHD_Connection *connection, const char *target)
{
	(void)admit(connection, strlen(target) + parameter_bytes(target));
}

bool
header_budget_check(struct MHD_Connection *connection, const char *target,
    const struct http_field *fields)
{
	const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection,
	    MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
	size_t bytes = (info != NULL ? info->header_size : strlen(target)) +
	    parameter_bytes(target);
	const char *cookie = MHD_lookup_connection_value(connection, MHD_HEADER_KIND,
	    MHD_HTTP_HEADER_COOKIE);

	bytes += ENTRY_BYTES *
	    (size_t)MHD_get_connection_values(connection, MHD_HEADER_KIND | MHD_COOKIE_KIND, NULL,
		NULL);
	if (cookie != NULL)
		bytes += strlen(cookie); /* The library parses a copy. */
	for (; fields != NULL && fields->name != NULL; fields++)
		if (fields->value != NULL)
			bytes += strlen(fields->name) + strlen(fields->value) + strlen(": \r\n");
	return admit(connection, bytes);
}
