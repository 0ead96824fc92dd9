/* Listening sockets, client authentication and roles, shared by the HTTP and
 * gRPC servers. Event loop thread only. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>
#include <uv.h>

#include "base/base.h"
#include "net/pki/pki.h"

/* Roles of remote clients. Each role includes the ones before it. Local clients
 * have all roles. */
enum http_role {
	HTTP_ANONYMOUS, /* no valid credentials */
	HTTP_VIEWER, /* read-only access */
	HTTP_CALLER, /* an application that checks circuits and reports calls */
};

enum { HTTP_USER_NAME_MAX = 128, HTTP_USER_GROUPS_MAX = 8 << 10 };

/* A user who presented a valid token of an identity provider. */
struct http_user {
	char name[HTTP_USER_NAME_MAX];
	char groups[HTTP_USER_GROUPS_MAX]; /* Each name ends with a newline. */
	int64_t expires_ns; /* Unix time */
};

/* The client's identity: a certificate, a Unix socket user (`local`), a bearer
 * token or a remote address. */
struct http_principal {
	bool certified, local;
	bool same_host; /* the client is on this host */
	enum http_role token; /* role of the bearer token */
	unsigned token_line; /* line of that token in the token file */
	char remote_host[64]; /* remote address on a plaintext listener, or "" */
	struct pki_identity identity;
	uid_t uid;
	const struct http_user *user; /* or NULL; valid as long as the request */
};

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
	/* Verifies a bearer token of an identity provider, for HTTP only. Returns
	 * OK for a user with the viewer role, ERR_NOTFOUND for a token of another
	 * kind, ERR_DENIED for an invalid one, and ERR_REFUSED for a user without
	 * a role. May be NULL. */
	enum err (*authenticate)(void *owner, struct str token,
	    struct http_user *ret, struct diag *diag);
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
MUST_CHECK enum err http_listener_open(struct http_listener *listener, uv_loop_t *loop,
    const struct http_listener_config *config, int *ret_fd, struct diag *diag);

/* Validates the address, unless it is empty, and the token file as http_listener_open()
 * does, without binding. */
MUST_CHECK enum err http_listener_check(const struct http_listener_config *config,
    struct diag *diag);

/* Frees the tokens and unlinks the Unix socket. */
void http_listener_close(struct http_listener *listener);
/* Reloads the token file in the background if it changed. Call this about once a second. */
void http_listener_poll(struct http_listener *listener);

/* Determines the role from the listener type and the Authorization header.
 * Returns false if the client certificate must decide. */
bool http_listener_get_role(const struct http_listener *listener,
    struct str authorization, enum http_role *ret);
/* Passes a bearer token that is not in the token file to `authenticate`, and
 * returns its result, or ERR_NOTFOUND. Free `*ret` with mem_free(). */
MUST_CHECK enum err http_listener_authenticate(const struct http_listener *listener,
    struct str authorization, struct http_user **ret, struct diag *diag);
/* Identifies the peer of `fd` from the socket and the Authorization header. The
 * server adds the certificate identity. */
void http_listener_get_principal(const struct http_listener *listener, int fd,
    struct str authorization, struct http_principal *ret);
/* Checks the Host and Origin headers, which are empty if absent, against
 * cross-site requests and DNS rebinding. Returns NULL or a static error
 * message. */
const char *http_listener_check_origin(const struct http_listener *listener,
    struct str host, struct str origin);
