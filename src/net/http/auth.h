/* Listening sockets, authentication and authorization, shared by the HTTP and
 * gRPC servers. Every credential resolves to a struct http_principal, and
 * http_authorize() compares that with the permission of a route. Event loop thread only. */
#pragma once

#include <sys/types.h>
#include <uv.h>

#include "base/base.h"
#include "base/name_validation.h"
#include "net/pki/pki.h"

/* Roles of remote clients. Each role includes the ones before it. Local clients
 * have all roles. */
enum http_role {
	HTTP_ANONYMOUS, /* no valid credentials */
	HTTP_VIEWER, /* read-only access */
	HTTP_CALLER, /* an application that checks circuits and reports calls */
};

/* What a route requires. A principal that is limited to a namespace gets only to the routes
 * that say so, whose handlers must keep to that namespace. */
enum http_permission {
	HTTP_UNDECLARED, /* A server with such a route does not start. */
	HTTP_PUBLIC,
	HTTP_READ, /* the viewer role */
	HTTP_CALL, /* the caller role */
	HTTP_READ_IN_NAMESPACE,
	HTTP_CALL_IN_NAMESPACE,
};

enum { HTTP_USER_NAME_MAX = 128, HTTP_USER_GROUPS_MAX = 8 << 10 };

/* A user who presented a valid token of an identity provider. */
struct http_user {
	char name[HTTP_USER_NAME_MAX];
	char groups[HTTP_USER_GROUPS_MAX]; /* Each name ends with a newline. */
	int64_t expires_ns; /* Unix time */
};

/* The client's identity and what it may do. */
struct http_principal {
	/* What the connection proves. */
	bool certified; /* `identity` is from a valid certificate of the cluster */
	bool local; /* `uid` is the peer of a Unix socket */
	bool same_host; /* the client is on this host */
	bool front_proxy; /* a proxy that authenticates its own users */
	bool expired; /* a certificate from an external CA has expired */
	char remote_host[64]; /* numeric address on a remote listener, or "" */
	struct pki_identity identity;
	uid_t uid;
	/* What http_authorize() adds. */
	enum http_role role;
	char namespace[NAME_ID_BYTES + 1]; /* `role` applies only there; "" for everywhere */
	enum http_role token; /* role of a token from the file */
	unsigned token_line; /* line of that token */
	struct http_user *user; /* or NULL; on the heap, and owned by the request's grant */
};

/* The authorization of one request or call. */
struct http_grant {
	struct http_principal principal;
	enum http_permission permission;
	struct buf authorization; /* the header, if it is the credential */
	int64_t checked_ns; /* monotonic */
};

/* Interval at which open streams are authorized again. With the two polls that reload a token
 * file, it stays below the 15 s in which a revocation must apply. */
enum { HTTP_RECHECK_S = 5 };

/* TLS credentials from outside the cluster's PKI, for HTTP only. If `pem.ca` is
 * not NULL, the handshake requires a client certificate from those CAs. */
struct http_external_tls {
	struct pki_pem pem;
	bool only_tls13;
};

struct http_listener_config {
	const char *address; /* "127.0.0.1:8080", "[::1]:0", "unix:/path" */
	/* Credentials for serving remote clients over TLS. If NULL, a
	 * non-loopback address requires `insecure`. */
	struct pki *pki;
	bool insecure; /* serve remote clients in plaintext */
	bool always_tls; /* use TLS on any TCP address; needs `pki` or `external` */
	/* Replaces `pki` if not NULL. Clients then get their roles as in plaintext. */
	const struct http_external_tls *external;
	const char *tokens; /* path of the bearer token file; NULL or "" for none */
	/* Maps a client certificate to a role. If NULL, certificates grant no role. */
	enum http_role (*role)(void *owner, const struct pki_identity *identity);
	/* Verifies a bearer token that is not in the file, and sets the principal's role and
	 * its namespace or user. Returns ERR_NOTFOUND for a token of another kind, and
	 * otherwise fails like http_authorize(). May be NULL. */
	enum err (*authenticate)(void *owner, struct str token, struct http_principal *principal,
	    struct diag *diag);
	/* Accepted Host names besides the host name and those in the certificate. */
	const char *const *hosts;
	size_t n_hosts;
	/* Called after each reload of the token file, with the result. May be NULL. */
	void (*on_tokens_reload)(const struct diag *diag);
	/* Called with rate-limited warnings about exhausted limits. May be NULL. */
	void (*on_overload)(const char *text);
	unsigned unix_mode; /* mode of the Unix socket; 0 uses the umask */
	void *owner; /* passed to `role` and to handlers */
};

struct token_reloader;
struct tokens;

struct http_listener { /* Zero-initialize before opening. */
	struct http_listener_config config;
	char *unix_path; /* unlinked on close; may be NULL */
	bool loopback; /* reachable by local browsers */
	bool remote; /* reachable from other hosts */
	bool secure; /* uses TLS */
	struct tokens *tokens; /* NULL without a token file */
	struct token_reloader *reloader; /* likewise */
};

/* Starts listening and loads the token file. The caller owns the socket, and
 * must close the listener even after an error. The pointers in `config` must
 * outlive it. Returns ERR_DENIED for a non-loopback address without `pki` or
 * `insecure`, and ERR_IO if binding fails. */
[[nodiscard]] enum err http_listener_open(struct http_listener *listener, uv_loop_t *loop,
    const struct http_listener_config *config, int *ret_fd, struct diag *diag);

/* Validates the address, unless it is empty, and the token file as http_listener_open()
 * does, without binding. */
[[nodiscard]] enum err http_listener_check(const struct http_listener_config *config,
    struct diag *diag);

/* Frees the tokens and unlinks the Unix socket. */
void http_listener_close(struct http_listener *listener);
/* Reloads the token file in the background if it changed. Call this about once a second. */
void http_listener_poll(struct http_listener *listener);

/* Returns ERR_INVAL if the route at `path` has no valid permission. */
[[nodiscard]] enum err http_permission_check(enum http_permission permission, const char *path,
    struct diag *diag);

/* Identifies the peer of `fd` from the socket. The server adds what TLS proves. */
void http_listener_get_peer(const struct http_listener *listener, int fd,
    struct http_principal *ret);
/* Resolves the credentials of `peer` and its Authorization header, and checks `permission`.
 * Fills `grant` whatever the result. Returns ERR_DENIED without valid credentials,
 * ERR_REFUSED if they do not suffice, and ERR_IO if they cannot be verified now. After
 * ERR_BUSY, the request must wait for the server's resume function and try again. */
[[nodiscard]] enum err http_authorize(const struct http_listener *listener,
    const struct http_principal *peer, struct str authorization, enum http_permission permission,
    struct http_grant *grant, struct diag *diag);
/* Frees what the grant owns, and leaves it empty. Accepts a zeroed one. */
void http_grant_fini(struct http_grant *grant);
/* Returns true if an open stream must call http_grant_renew() at the monotonic `now_ns`. */
bool http_grant_is_due(const struct http_grant *grant, int64_t now_ns);
/* Authorizes the same credentials again. Returns false if they no longer have the permission,
 * or stand for another principal; the stream must then end. */
bool http_grant_renew(const struct http_listener *listener, const struct http_principal *peer,
    struct http_grant *grant);
/* Checks the Host and Origin headers, which are empty if absent, against
 * cross-site requests and DNS rebinding. Returns NULL or a static error
 * message. */
const char *http_listener_check_origin(const struct http_listener *listener, struct str host,
    struct str origin);
