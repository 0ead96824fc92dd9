/* Parses, formats and binds IPv4, IPv6 and Unix socket addresses, without DNS. */
#include "net/io/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static enum err
parse_unix(const char *path, struct net_address *address, struct diag *diag)
{
	struct sockaddr_un *un = (struct sockaddr_un *)&address->sockaddr;
	size_t len = strlen(path);

	if (len == 0 || len >= sizeof(un->sun_path))
		return err_set(diag, ERR_INVAL, "socket path \"%s\": must have 1 to %zu bytes",
		    path, sizeof(un->sun_path) - 1);
	un->sun_family = AF_UNIX;
	memcpy(un->sun_path, path, len + 1);
	address->len = sizeof(*un);
	return OK;
}

/* Parses a decimal port into network byte order. */
static bool
parse_port(const char *text, in_port_t *ret_port)
{
	unsigned long port = 0;

	if (*text == 0 || strlen(text) > 5)
		return false;
	for (; *text != 0; text++) {
		if (*text < '0' || *text > '9')
			return false;
		port = port * 10 + (unsigned long)(*text - '0');
	}
	if (port > 65535)
		return false;
	*ret_port = htons((uint16_t)port);
	return true;
}

bool
net_is_host_name(const char *host)
{
	return host[0] != '\0' &&
	    host[strspn(host,
		"abcdefghijklmnopqrstuvwxyz"
		"ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.")] == '\0';
}

/* Returns the address of all interfaces, including IPv6 if sockets are dual-stack. */
static const char *
wildcard_host(void)
{
	int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0), v6_only = 1;
	socklen_t len = sizeof(v6_only);

	if (fd >= 0) {
		(void)getsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &v6_only, &len);
		close(fd);
	}
	return v6_only ? "0.0.0.0" : "::";
}

/* Returns 127.0.0.1, or ::1 on a host that lacks IPv4 even on its loopback interface. Connecting a
 * UDP socket only looks up the route. */
static const char *
loopback_host(void)
{
	const struct sockaddr_in v4 = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	bool lacks_v4 = (fd < 0 || connect(fd, (const struct sockaddr *)&v4, sizeof(v4)) != 0) &&
	    (errno == EAFNOSUPPORT || errno == ENETUNREACH || errno == EADDRNOTAVAIL);

	if (fd >= 0)
		close(fd);
	return lacks_v4 ? "::1" : "127.0.0.1";
}

static enum err
parse_host(const char *text, const char *host, in_port_t port, bool allow_name,
    struct net_address *address, struct diag *diag)
{
	struct sockaddr_in *in = (struct sockaddr_in *)&address->sockaddr;
	struct sockaddr_in6 *in6 = (struct sockaddr_in6 *)&address->sockaddr;

	if (strcmp(host, "localhost") == 0)
		host = loopback_host();
	else if (host[0] == '\0' && text[0] == ':' && !allow_name)
		host = wildcard_host();
	if (inet_pton(AF_INET, host, &in->sin_addr) == 1) {
		in->sin_family = AF_INET;
		in->sin_port = port;
		address->len = sizeof(*in);
		return OK;
	}
	if (inet_pton(AF_INET6, host, &in6->sin6_addr) == 1) {
		in6->sin6_family = AF_INET6;
		in6->sin6_port = port;
		address->len = sizeof(*in6);
		return OK;
	}
	/* A host of only digits and dots is a mistyped IP address. */
	address->is_name = allow_name && text[0] != '[' && net_is_host_name(host) &&
	    host[strspn(host, "0123456789.")] != '\0';
	return address->is_name ?
	    OK :
	    err_set(diag, ERR_INVAL, "address \"%s\": \"%s\" is neither an IP address nor %s", text,
		host, allow_name ? "a DNS name" : "localhost");
}

static enum err
parse_address(const char *text, bool allow_name, struct net_address *ret_address, struct diag *diag)
{
	struct net_address address = { .len = 0 };
	char host[NET_ADDRESS_TEXT_MAX];
	const char *colon = strrchr(text, ':');
	size_t len;
	in_port_t port;
	enum err e;

	if (strlen(text) >= NET_ADDRESS_TEXT_MAX)
		return err_set(diag, ERR_INVAL, "an address may have at most %d bytes",
		    NET_ADDRESS_TEXT_MAX - 1);
	strcpy(address.text, text);
	if (text[0] == '/' || strncmp(text, "unix:", 5) == 0) {
		e = parse_unix(text[0] == '/' ? text : text + 5, &address, diag);
		goto out;
	}
	if (colon == NULL || !parse_port(colon + 1, &port))
		return err_set(diag, ERR_INVAL,
		    "address \"%s\": expected HOST:PORT or the path of a socket", text);
	len = (size_t)(colon - text);
	if (len >= 2 && text[0] == '[' && text[len - 1] == ']') {
		text++;
		len -= 2;
	}
	memcpy(host, text, len);
	host[len] = 0;
	e = parse_host(address.text, host, port, allow_name, &address, diag);
out:
	if (e == OK)
		*ret_address = address;
	return e;
}

enum err
net_address_parse(const char *text, struct net_address *ret_address, struct diag *diag)
{
	return parse_address(text, false, ret_address, diag);
}

enum err
net_address_parse_remote(const char *text, struct net_address *ret_address, struct diag *diag)
{
	return parse_address(text, true, ret_address, diag);
}

bool
net_address_is_unix(const struct net_address *address)
{
	return address->sockaddr.ss_family == AF_UNIX;
}

const char *
net_address_path(const struct net_address *address)
{
	return net_address_is_unix(address) ?
	    ((const struct sockaddr_un *)&address->sockaddr)->sun_path :
	    NULL;
}

bool
net_address_is_local(const struct net_address *address)
{
	const struct sockaddr_in *in = (const struct sockaddr_in *)&address->sockaddr;
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address->sockaddr;

	switch (address->sockaddr.ss_family) {
	case AF_UNIX:
		return true;
	case AF_INET:
		return (ntohl(in->sin_addr.s_addr) >> 24) == 127;
	case AF_INET6:
		return IN6_IS_ADDR_LOOPBACK(&in6->sin6_addr);
	default:
		return false;
	}
}

void
net_ipv6_format(const uint8_t bytes[16], char out[INET6_ADDRSTRLEN])
{
	static const uint8_t mapped[12] = { [10] = 0xff, [11] = 0xff }; /* RFC 4291, 2.5.5.2 */

	if (memcmp(bytes, mapped, sizeof(mapped)) == 0)
		inet_ntop(AF_INET, bytes + sizeof(mapped), out, INET6_ADDRSTRLEN);
	else
		inet_ntop(AF_INET6, bytes, out, INET6_ADDRSTRLEN);
}

void
net_address_format(const struct sockaddr *sockaddr, char out[NET_ADDRESS_TEXT_MAX])
{
	const struct sockaddr_in *in = (const struct sockaddr_in *)sockaddr;
	const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)sockaddr;
	const struct sockaddr_un *un = (const struct sockaddr_un *)sockaddr;
	char host[INET6_ADDRSTRLEN] = "";

	switch (sockaddr->sa_family) {
	case AF_UNIX:
		snprintf(out, NET_ADDRESS_TEXT_MAX, "%.*s", (int)sizeof(un->sun_path),
		    un->sun_path);
		break;
	case AF_INET:
		inet_ntop(AF_INET, &in->sin_addr, host, sizeof(host));
		snprintf(out, NET_ADDRESS_TEXT_MAX, "%s:%u", host, ntohs(in->sin_port));
		break;
	case AF_INET6:
		net_ipv6_format(in6->sin6_addr.s6_addr, host);
		snprintf(out, NET_ADDRESS_TEXT_MAX, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u",
		    host, ntohs(in6->sin6_port));
		break;
	default:
		snprintf(out, NET_ADDRESS_TEXT_MAX, "unknown");
	}
}

bool
net_address_is_same_host(const struct sockaddr_storage *a, const struct sockaddr_storage *b)
{
	if (a->ss_family != b->ss_family)
		return false;
	if (a->ss_family == AF_INET6)
		return memcmp(&((const struct sockaddr_in6 *)a)->sin6_addr,
			   &((const struct sockaddr_in6 *)b)->sin6_addr,
			   sizeof(struct in6_addr)) == 0;
	return a->ss_family == AF_INET &&
	    ((const struct sockaddr_in *)a)->sin_addr.s_addr ==
	    ((const struct sockaddr_in *)b)->sin_addr.s_addr;
}

enum err
net_unix_clear(const char *path, int type, struct diag *diag)
{
	struct sockaddr_un un = { .sun_family = AF_UNIX };
	struct stat st;
	int fd, status;

	if (strlen(path) >= sizeof(un.sun_path))
		return err_set(diag, ERR_LIMIT, "%s: socket path too long", path);
	memcpy(un.sun_path, path, strlen(path) + 1);
	if (lstat(path, &st) != 0)
		return OK;
	if (!S_ISSOCK(st.st_mode))
		return err_set(diag, ERR_EXISTS, "%s exists and is not a socket", path);
	fd = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return err_errno(diag, "socket");
	status = connect(fd, (const struct sockaddr *)&un, sizeof(un));
	(void)close(fd);
	if (status == 0)
		return err_set(diag, ERR_EXISTS, "%s: another process is listening on this socket",
		    path);
	if (unlink(path) != 0 && errno != ENOENT)
		return err_errno(diag, path);
	return OK;
}

enum err
net_socket_open(const struct net_address *address, int type, unsigned mode, int *ret_fd,
    struct diag *diag)
{
	const char *path = net_address_path(address);
	enum err e = path == NULL ? OK : net_unix_clear(path, type, diag);
	int fd, on = 1;
	bool is_bound;

	if (e != OK)
		return e;
	fd = socket(address->sockaddr.ss_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return err_errno(diag, "socket");
	/* With UDP, this option would let two processes share the port. */
	if (type == SOCK_STREAM)
		(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	is_bound = bind(fd, (const struct sockaddr *)&address->sockaddr, address->len) == 0;
	/* No client can connect before listen(), so the mode applies to all. */
	if (is_bound && (path == NULL || mode == 0 || chmod(path, mode) == 0) &&
	    (type != SOCK_STREAM || listen(fd, NET_BACKLOG) == 0)) {
		*ret_fd = fd;
		return OK;
	}
	e = err_errno(diag, address->text);
	if (is_bound && path != NULL)
		(void)unlink(path);
	(void)close(fd);
	return e;
}

unsigned
net_socket_port(int fd)
{
	struct sockaddr_storage bound = { 0 };

	(void)getsockname(fd, (struct sockaddr *)&bound, &(socklen_t){ sizeof(bound) });
	if (bound.ss_family == AF_INET6)
		return ntohs(((struct sockaddr_in6 *)&bound)->sin6_port);
	return bound.ss_family == AF_INET ? ntohs(((struct sockaddr_in *)&bound)->sin_port) : 0;
}
