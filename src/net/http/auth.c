/* HTTP and gRPC authentication by bearer token, client certificate or Unix peer
 * credentials, and authorization by the route's permission.
 *
 * Local clients use plaintext, and are trusted unless they send an invalid token.
 * Remote clients use TLS and need a role, which comes from their token or from the
 * program's mapping of their certificate. */
#include "net/http/auth.h"

#include <limits.h>
#include <netdb.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http/origin_check.h"
#include "net/http/bearer_tokens.h"
#include "net/http/client_quota.h"
#include "net/io/background_task.h"
#include "net/net.h"

#define BEARER "Bearer " /* Authorization scheme */

/* -- Listening ------------------------------------------------------------- */

static enum err
parse_address(struct http_listener *listener, struct net_address *ret, struct diag *diag)
{
	const struct http_listener_config *config = &listener->config;
	struct net_address address;
	enum err e = net_address_parse(config->address, &address, diag);

	if (e != OK)
		return e;
	if (strncmp(config->address, "unix:", 5) == 0) {
		*ret = address;
		return OK;
	}
	if (net_address_is_unix(&address))
		return err_set(diag, ERR_INVAL, "%s: write a socket path as unix:PATH",
		    address.text);
	listener->loopback = net_address_is_local(&address);
	listener->remote = !listener->loopback;
	listener->secure = config->always_tls ||
	    (listener->remote && config->pki != NULL && !config->insecure);
	if (listener->remote && !config->insecure && !listener->secure)
		return err_set(diag, ERR_DENIED,
		    "%s: not a loopback address: configure certificates with --pki-dir, or allow "
		    "plaintext with --insecure",
		    address.text);
	*ret = address;
	return OK;
}

struct token_reloader {
	struct net_task *task; /* Owns the result while it runs. */
	struct tokens *tokens;
	void (*on_reload)(const struct diag *diag);
	enum err e;
	struct diag diag;
};

static void
read_tokens(void *data)
{
	struct token_reloader *reloader = data;

	reloader->diag = (struct diag){ 0 };
	reloader->e = tokens_prepare_reload(reloader->tokens, &reloader->diag);
}

static void
on_tokens_read(void *data)
{
	struct token_reloader *reloader = data;

	if ((reloader->e != OK || tokens_commit_reload(reloader->tokens)) &&
	    reloader->on_reload != NULL)
		reloader->on_reload(&reloader->diag);
}

static void
watch_tokens(struct http_listener *listener, uv_loop_t *loop)
{
	struct token_reloader *reloader = mem_zalloc(sizeof(*reloader));

	reloader->tokens = listener->tokens;
	reloader->on_reload = listener->config.on_tokens_reload;
	reloader->task = net_task_new(loop, read_tokens, on_tokens_read, reloader);
	listener->reloader = reloader;
}

enum err
http_listener_open(struct http_listener *listener, uv_loop_t *loop,
    const struct http_listener_config *config, int *ret_fd, struct diag *diag)
{
	struct net_address address = { .len = 0 };
	int fd = -1;
	enum err e;

	listener->config = *config;
	e = parse_address(listener, &address, diag);
	if (e == OK)
		e = net_socket_open(&address, SOCK_STREAM, config->unix_mode, &fd, diag);
	if (e == OK && net_address_is_unix(&address))
		listener->unix_path = mem_strdup(net_address_path(&address));
	/* Some handlers require a token from local clients too. */
	if (e == OK && config->tokens != NULL && config->tokens[0] != '\0')
		e = tokens_open(config->tokens, &listener->tokens, diag);
	if (listener->tokens != NULL)
		watch_tokens(listener, loop);
	if (e == OK)
		*ret_fd = fd;
	else if (fd >= 0)
		close(fd);
	return e;
}

enum err
http_listener_check(const struct http_listener_config *config, struct diag *diag)
{
	struct http_listener listener = { .config = *config };
	struct net_address address;
	enum err e = config->address[0] == '\0' ? OK : parse_address(&listener, &address, diag);

	if (e == OK && config->tokens != NULL && config->tokens[0] != '\0')
		e = tokens_open(config->tokens, &listener.tokens, diag);
	http_listener_close(&listener);
	return e;
}

void
http_listener_close(struct http_listener *listener)
{
	if (listener->unix_path != NULL)
		(void)unlink(listener->unix_path);
	mem_free(listener->unix_path);
	if (listener->reloader != NULL)
		net_task_free(listener->reloader->task);
	mem_free(listener->reloader);
	tokens_free(listener->tokens);
	*listener = (struct http_listener){ 0 };
}

void
http_listener_poll(struct http_listener *listener)
{
	if (listener->reloader != NULL)
		net_task_start(listener->reloader->task);
}

/* -- Authentication -------------------------------------------------------- */

/* Writes the peer's numeric address without the port, or "". */
static void
format_peer_host(int fd, char out[], size_t size)
{
	struct sockaddr_storage peer;
	socklen_t len = sizeof(peer);

	if (getpeername(fd, (struct sockaddr *)&peer, &len) != 0 ||
	    getnameinfo((struct sockaddr *)&peer, len, out, (socklen_t)size, NULL, 0,
		NI_NUMERICHOST) != 0)
		out[0] = '\0';
}

void
http_listener_get_peer(const struct http_listener *listener, int fd, struct http_principal *ret)
{
	struct ucred user = { .uid = (uid_t)-1 };
	socklen_t len = sizeof(user);

	*ret = (struct http_principal){ .same_host = !listener->remote };
	if (listener->remote)
		format_peer_host(fd, ret->remote_host, sizeof(ret->remote_host));
	ret->local = listener->unix_path != NULL &&
	    getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &user, &len) == 0;
	ret->uid = ret->local ? user.uid : (uid_t)-1;
}

/* Returns the role of a client that no identity provider has vouched for. */
static enum http_role
get_role(const struct http_listener *listener, const struct http_principal *principal,
    bool has_bearer)
{
	const struct http_listener_config *config = &listener->config;

	if (!listener->remote ||
	    (!listener->secure && listener->tokens == NULL && config->authenticate == NULL))
		return HTTP_CALLER;
	if (!listener->secure || (listener->tokens != NULL && has_bearer))
		return principal->token;
	if (config->external != NULL)
		return listener->tokens == NULL ? HTTP_CALLER : HTTP_ANONYMOUS;
	if (principal->front_proxy)
		return HTTP_VIEWER;
	return principal->certified && config->role != NULL ?
	    config->role(config->owner, &principal->identity) :
	    HTTP_ANONYMOUS;
}

/* Returns false without a header, or for another scheme, such as the Basic of a reverse proxy.
 * A header of one word is a malformed attempt at a token, and yields an empty secret. */
static bool
parse_bearer(struct str authorization, struct str *ret_secret)
{
	size_t n = strlen(BEARER);

	*ret_secret = STR("");
	if (authorization.len < n || strncasecmp(authorization.p, BEARER, n) != 0)
		return authorization.len != 0 && str_find(authorization, STR(" "), 0) < 0;
	*ret_secret = str_from(authorization.p + n, authorization.len - n);
	return true;
}

static void
warn_invalid_token(const struct http_listener *listener, const struct http_principal *principal)
{
	/* All listeners of an event loop share the rate limit. */
	static _Thread_local struct ratelimited_warning warning;

	warning.log = listener->config.on_overload;
	log_warn_ratelimited(&warning, "refused an invalid bearer token: address=%s client=%s",
	    listener->config.address, principal->same_host ? "local" : principal->remote_host);
}

/* A user's token from the file has the role of that user's certificate. */
static enum err
authenticate_user(const struct http_listener_config *config, struct http_grant *grant,
    struct diag *diag)
{
	struct http_principal *principal = &grant->principal;
	struct pki_identity identity = { .kind = PKI_OPERATOR };

	memcpy(identity.name, principal->user->name, sizeof(identity.name));
	if (config->role != NULL)
		principal->role = config->role(config->owner, &identity);
	if (principal->role != HTTP_ANONYMOUS || grant->permission == HTTP_PUBLIC)
		return OK;
	return err_set(diag, ERR_REFUSED, "the token's user %s has no role on this server",
	    identity.name);
}

/* Completes the grant's principal. A public route never waits for an identity provider, so it
 * refuses no token. */
static enum err
authenticate(const struct http_listener *listener, struct str authorization,
    struct http_grant *grant, struct diag *diag)
{
	const struct http_listener_config *config = &listener->config;
	struct http_principal *principal = &grant->principal;
	struct str secret;
	bool has_bearer = parse_bearer(authorization, &secret) &&
	    (listener->tokens != NULL || config->authenticate != NULL);
	struct diag cause = { 0 };
	enum err e = ERR_NOTFOUND;

	if (principal->expired)
		return OK;
	if (has_bearer && listener->tokens != NULL)
		tokens_identify(listener->tokens, secret, principal);
	if (principal->token_line != 0)
		buf_add_str(&grant->authorization, authorization);
	if (principal->user != NULL)
		return authenticate_user(config, grant, diag);
	if (!has_bearer || principal->token != HTTP_ANONYMOUS || grant->permission == HTTP_PUBLIC) {
		principal->role = get_role(listener, principal, has_bearer);
		return OK;
	}
	if (config->authenticate != NULL)
		e = config->authenticate(config->owner, secret, principal, &cause);
	/* Without this, a typo would lift a local client out of its token's namespace. */
	if (e == ERR_NOTFOUND)
		e = err_set(&cause, ERR_DENIED, "the bearer token is not valid");
	else
		buf_add_str(&grant->authorization, authorization);
	if (e == ERR_DENIED)
		warn_invalid_token(listener, principal);
	return e == OK ? OK : err_set(diag, e, "%s", cause.text);
}

/* -- Authorization --------------------------------------------------------- */

static const struct {
	enum http_role role;
	bool in_namespace;
} permissions[] = {
	[HTTP_PUBLIC] = { HTTP_ANONYMOUS, false },
	[HTTP_READ] = { HTTP_VIEWER, false },
	[HTTP_CALL] = { HTTP_CALLER, false },
	[HTTP_READ_IN_NAMESPACE] = { HTTP_VIEWER, true },
	[HTTP_CALL_IN_NAMESPACE] = { HTTP_CALLER, true },
};

enum err
http_permission_check(enum http_permission permission, const char *path, struct diag *diag)
{
	return permission != HTTP_UNDECLARED && (size_t)permission < ARRAY_LEN(permissions) ?
	    OK :
	    err_set(diag, ERR_INVAL, "route %s declares no permission", path);
}

enum err
http_authorize(const struct http_listener *listener, const struct http_principal *peer,
    struct str authorization, enum http_permission permission, struct http_grant *grant,
    struct diag *diag)
{
	struct http_principal *principal = &grant->principal;
	enum err e;

	*grant = (struct http_grant){
		.principal = *peer, .permission = permission, .checked_ns = clock_mono_ns()
	};
	e = authenticate(listener, authorization, grant, diag);
	if (e != OK)
		return e;
	if (principal->namespace[0] != '\0' && !permissions[permission].in_namespace) {
		principal->role = principal->token = HTTP_ANONYMOUS;
		return permission == HTTP_PUBLIC ?
		    OK :
		    err_set(diag, ERR_REFUSED,
			"the token is limited to the namespace %s, but this request covers all "
			"namespaces",
			principal->namespace);
	}
	if (principal->role >= permissions[permission].role)
		return OK;
	if (principal->role != HTTP_ANONYMOUS)
		return err_set(diag, ERR_REFUSED, "this request requires the caller role");
	return err_set(diag, ERR_DENIED, "remote clients need a %s that permits this request",
	    listener->config.role != NULL ? "certificate or token" : "bearer token");
}

void
http_grant_fini(struct http_grant *grant)
{
	mem_free(grant->principal.user);
	buf_fini(&grant->authorization);
	*grant = (struct http_grant){ .permission = HTTP_UNDECLARED };
}

bool
http_grant_is_due(const struct http_grant *grant, int64_t now_ns)
{
	return now_ns - grant->checked_ns >= HTTP_RECHECK_S * NS_PER_S;
}

static const char *
get_user_name(const struct http_principal *principal)
{
	return principal->user == NULL ? "" : principal->user->name;
}

bool
http_grant_renew(const struct http_listener *listener, const struct http_principal *peer,
    struct http_grant *grant)
{
	const struct http_principal *old = &grant->principal;
	struct http_grant next;
	enum err e = http_authorize(listener, peer, buf_str(&grant->authorization),
	    grant->permission, &next, NULL);
	/* The token file may now give the same token another meaning. */
	bool is_same = strcmp(next.principal.namespace, old->namespace) == 0 &&
	    (next.principal.token == HTTP_ANONYMOUS) == (old->token == HTTP_ANONYMOUS) &&
	    strcmp(get_user_name(&next.principal), get_user_name(old)) == 0;

	grant->checked_ns = next.checked_ns;
	http_grant_fini(&next);
	return e == ERR_BUSY || (e == OK && is_same);
}

/* -- Origin ---------------------------------------------------------------- */

/* Returns true if `host` is an accepted name of this server. */
static bool
is_server_name(const struct http_listener *listener, struct str host)
{
	const struct http_listener_config *config = &listener->config;
	struct str name = origin_host(host);
	char hostname[HOST_NAME_MAX + 1] = "";

	/* A browser that was rebound to this server rejects its certificate. */
	if (origin_is_rebinding_safe(host) || config->external != NULL ||
	    (config->pki != NULL && pki_has_host(config->pki, name)))
		return true;
	for (size_t i = 0; i < config->n_hosts; i++)
		if (origin_is_name(name, config->hosts[i]))
			return true;
	return gethostname(hostname, sizeof(hostname) - 1) == 0 && origin_is_name(name, hostname);
}

const char *
http_listener_check_origin(const struct http_listener *listener, struct str host, struct str origin)
{
	if ((listener->remote || listener->secure) &&
	    ((host.len != 0 && !is_server_name(listener, host)) ||
		(origin.len != 0 && !origin_url_matches(origin, host))))
		return "Host must be an IP address or a name of this server (see http-hosts), and "
		       "Origin must match it";
	if (listener->loopback && !listener->secure &&
	    ((host.len != 0 && !origin_is_loopback(host)) ||
		(origin.len != 0 && !origin_url_is_loopback(origin))))
		return "Host and Origin must be localhost or a loopback address";
	return NULL;
}
