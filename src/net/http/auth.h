/* Who may ask: where a server listens, and what it wants to see of those who come.
 * It is the same for all that is served here, HTTP and gRPC. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "base/base.h"
#include "net/pki/pki.h"

/* What one may do who asks from another machine; each may what those before it may.
 * On this machine all may everything. */
enum http_role {
	HTTP_ANYBODY, /* who showed nothing */
	HTTP_VIEWER, /* who looks */
	HTTP_CALLER, /* an application, which asks to call, and reports */
};

/* Who asks, as far as it is known: the owner of a certificate, over a Unix socket a
 * user of this machine, or whoever has a token. */
struct http_who {
	bool certified, local;
	bool here; /* on this machine, whoever it is */
	enum http_role token; /* of the one that was shown, */
	unsigned token_line; /* and where it stands in its file */
	char machine[64]; /* another one, which nothing else is known of; or "" */
	struct pki_identity identity;
	uid_t uid;
};

struct http_door_config {
	const char *address; /* "127.0.0.1:8080", "[::1]:0", "unix:/path" */
	/* Other machines are served over TLS, with these credentials, and must
	 * show a certificate or a token. NULL = they are not served, or... */
	struct pki *pki;
	bool insecure; /* ... in the clear, and asked for a token at most */
	const char *tokens; /* a file of them (net/http/bearer_tokens.h); NULL, "" = none */
	/* What the owner of a certificate may do; NULL = nothing. */
	enum http_role (*role)(void *owner, const struct pki_identity *who);
	/* Names of this machine by which others ask, besides its own and its
	 * certificate's. */
	const char *const *hosts;
	size_t n_hosts;
	/* Is told when the file of tokens was read again: OK, or why it could
	 * not be used. NULL = nobody. */
	void (*tell)(const struct diag *diag);
	/* Is told at times who had to stay away, where places have run out. NULL =
	 * nobody. */
	void (*crowded)(const char *text);
	unsigned unix_mode; /* of a Unix socket's file; 0 = by the umask */
	void *owner; /* handed to `role`, and to all who answer */
};

struct tokens;

struct http_door { /* starts zeroed */
	struct http_door_config config;
	char *unix_path; /* removed at the end, or NULL */
	bool loopback; /* browsers of this machine reach it as well */
	bool remote; /* other machines may */
	bool secure; /* it is asked over TLS */
	struct tokens *tokens; /* NULL = none */
};

/* Listens; the socket is the caller's. The config's pointers must outlive the door,
 * which is to be closed after an error, too. */
MUST_CHECK enum err http_door_open(struct http_door *door,
    const struct http_door_config *config, int *ret_fd, struct diag *diag);
void http_door_close(struct http_door *door);
/* Every second or so: reads the tokens again where their file has changed. */
void http_door_poll(struct http_door *door);

/* Who says `authorization` (the header): what may he do? False where that is for his
 * certificate to say, if he has one. */
bool http_door_role(const struct http_door *door, struct str authorization,
    enum http_role *ret);
/* Who is at the other end of the socket, and says `authorization`? His certificate is
 * for the server to look at, which has his TLS. */
void http_door_who(const struct http_door *door, int fd,
    struct str authorization, struct http_who *ret);
/* Did a page of somewhere else have its browser ask? By the headers Host and Origin,
 * empty where they are not there. Then it returns what to answer, else NULL. */
const char *http_door_refuses(const struct http_door *door, struct str host,
    struct str origin);
