/* Who may ask.
 *
 * On this machine everybody is served, in the clear. Other machines are served over
 * TLS, and are asked for a role: a token has one, and the program says which a
 * certificate has. */
#include "net/http/auth.h"

#include <limits.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/http/origin_check.h"
#include "net/http/bearer_tokens.h"
#include "net/net.h"

enum { DOOR_BACKLOG = 128 };

#define BEARER "Bearer " /* and a token: what Authorization says */

/* -- listening ------------------------------------------------------------ */

static enum err
listen_on(const struct http_door *door, int fd, const struct sockaddr *address,
    socklen_t len, struct diag *diag)
{
	int on = 1;

	IGNORE_RESULT(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)));
	if (bind(fd, address, len) != 0 || listen(fd, DOOR_BACKLOG) != 0)
		return err_errno(diag, door->config.address);
	return OK;
}

static enum err
listen_unix(struct http_door *door, const char *path, int *ret_fd,
    struct diag *diag)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	mode_t mode = door->config.unix_mode;
	enum err e = net_unix_clear(path, SOCK_STREAM, diag);

	if (e != OK)
		return e;
	memcpy(address.sun_path, path, strlen(path) + 1); /* it fits */
	*ret_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (*ret_fd < 0)
		return err_errno(diag, "socket");
	e = listen_on(door, *ret_fd, (struct sockaddr *)&address,
	    sizeof(address), diag);
	if (e == OK)
		door->unix_path = mem_strdup(path);
	if (e == OK && mode != 0 && chmod(path, mode) != 0)
		e = err_errno(diag, path);
	return e;
}

static enum err
listen_tcp(struct http_door *door, int *ret_fd, struct diag *diag)
{
	const struct http_door_config *config = &door->config;
	struct net_address address;
	enum err e = net_address_parse(config->address, &address, diag);

	if (e == OK && net_address_is_unix(&address))
		e = err_set(diag, ERR_INVAL, "%s: a socket is written "
		    "unix:PATH", address.text);
	if (e != OK)
		return e;
	door->loopback = net_address_is_local(&address);
	door->remote = !door->loopback;
	door->secure = door->remote && config->pki != NULL && !config->insecure;
	if (door->remote && !config->insecure && config->pki == NULL)
		return err_set(diag, ERR_DENIED, "%s: not a loopback address: "
		    "that takes certificates (--pki-dir), or --insecure, in the "
		    "clear", address.text);
	*ret_fd = socket(address.sockaddr.ss_family,
	    SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (*ret_fd < 0)
		return err_errno(diag, "socket");
	return listen_on(door, *ret_fd, (struct sockaddr *)&address.sockaddr,
	    address.len, diag);
}

enum err
http_door_open(struct http_door *door, const struct http_door_config *config,
    int *ret_fd, struct diag *diag)
{
	int fd = -1;
	enum err e;

	door->config = *config;
	if (strncmp(config->address, "unix:", 5) == 0)
		e = listen_unix(door, config->address + 5, &fd, diag);
	else
		e = listen_tcp(door, &fd, diag);
	/* Some handlers ask for tokens on this machine, too. */
	if (e == OK && config->tokens != NULL && config->tokens[0] != '\0')
		e = tokens_open(config->tokens, &door->tokens, diag);
	if (e == OK)
		*ret_fd = fd;
	else if (fd >= 0)
		close(fd);
	return e;
}

void
http_door_close(struct http_door *door)
{
	if (door->unix_path != NULL)
		IGNORE_RESULT(unlink(door->unix_path));
	mem_free(door->unix_path);
	tokens_free(door->tokens);
	*door = (struct http_door){ 0 };
}

void
http_door_poll(struct http_door *door)
{
	struct diag diag = { 0 };
	bool changed;

	if (door->tokens != NULL && (tokens_renew(door->tokens, &changed,
	    &diag) != OK || changed) && door->config.tell != NULL)
		door->config.tell(&diag);
}

/* -- who comes ------------------------------------------------------------ */

enum http_role
door_token_role(const struct http_door *door, struct str authorization,
    unsigned *ret_line)
{
	*ret_line = 0;
	return door->tokens == NULL ||
	    !str_starts_with(authorization, STR(BEARER)) ? HTTP_ANYBODY :
	    tokens_role(door->tokens, str_from(authorization.p +
	    strlen(BEARER), authorization.len - strlen(BEARER)), ret_line);
}

bool
http_door_role(const struct http_door *door, struct str authorization,
    enum http_role *ret)
{
	unsigned line;

	if (!door->remote || (!door->secure && door->tokens == NULL))
		*ret = HTTP_CALLER;
	else if (!door->secure || (door->tokens != NULL &&
	    str_starts_with(authorization, STR(BEARER))))
		*ret = door_token_role(door, authorization, &line);
	else
		return false;
	return true;
}

/* Without its port. */
static void
name_machine(int fd, char out[], size_t size)
{
	struct sockaddr_storage peer;
	socklen_t len = sizeof(peer);

	if (getpeername(fd, (struct sockaddr *)&peer, &len) != 0 ||
	    getnameinfo((struct sockaddr *)&peer, len, out, (socklen_t)size, NULL,
	    0, NI_NUMERICHOST) != 0)
		out[0] = '\0';
}

void
http_door_who(const struct http_door *door, int fd, struct str authorization,
    struct http_who *ret)
{
	struct ucred user = { .uid = (uid_t)-1 };
	socklen_t len = sizeof(user);

	*ret = (struct http_who){ .here = !door->remote };
	ret->token = door_token_role(door, authorization, &ret->token_line);
	if (door->remote && !door->secure)
		name_machine(fd, ret->machine, sizeof(ret->machine));
	ret->local = door->unix_path != NULL &&
	    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &user, &len) == 0;
	ret->uid = ret->local ? user.uid : (uid_t)-1;
}

/* Is it a name of this server, for other machines? */
static bool
is_named(const struct http_door *door, struct str host)
{
	const struct http_door_config *config = &door->config;
	struct str name = origin_host(host);
	char own[HOST_NAME_MAX + 1] = "";

	if (origin_is_plain(host) ||
	    (door->secure && pki_has_host(config->pki, name)))
		return true;
	for (size_t i = 0; i < config->n_hosts; i++)
		if (origin_is_name(name, config->hosts[i]))
			return true;
	return gethostname(own, sizeof(own) - 1) == 0 &&
	    origin_is_name(name, own);
}

const char *
http_door_refuses(const struct http_door *door, struct str host,
    struct str origin)
{
	if (door->remote && ((host.len != 0 && !is_named(door, host)) ||
	    (origin.len != 0 && !origin_url_is_of(origin, host))))
		return "Host must be an address or a name of this server "
		    "(http-hosts), and Origin the same";
	if (door->loopback && ((host.len != 0 && !origin_is_here(host)) ||
	    (origin.len != 0 && !origin_url_is_here(origin))))
		return "Host and Origin must be localhost or a loopback "
		    "address here";
	return NULL;
}
