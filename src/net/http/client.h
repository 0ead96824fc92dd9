/* Requests out: libcurl on the event loop.
 *
 * Only http and https are spoken, redirects are not followed, and proxies of
 * the environment are ignored: a request goes where its URL says, or fails.
 * Every request is bounded in time and in bytes. Certificates are checked, but
 * where who asks says otherwise. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "base/base.h"
#include "net/http/egress_allowlist.h"

enum {
	HTTP_CALLS_MAX = 256, /* in flight, of one client */
	HTTP_URL_MAX = 4096, /* bytes of a URL */
	HTTP_HEADERS_MAX = 16, /* that a request adds */
	HTTP_HEAD_MAX = 64 << 10, /* bytes of an answer's headers */
	HTTP_REPLY_MAX = 1 << 20, /* default: bytes of an answer's body */
	HTTP_TIMEOUT_MS = 10000, /* default: for the whole of it */
};

/* Does it begin with http:// or https:// and stay on this machine (localhost, a
 * loopback address)? */
bool http_url_is_local(const char *url);
/* Appends SCHEME://HOST:PORT/PATH to `plain`, with localhost as its address and
 * without whom it names, and to `all` the same with the query; a URL that curl
 * cannot read as it is. */
void http_url_plain(const char *url, struct buf *plain, struct buf *all);

/* Does the URL itself name an address that is out of reach? ERR_DENIED. A name may
 * still lead to one: that is found out when it is asked. */
MUST_CHECK enum err http_url_reach(const char *url, const struct reach *reach,
    struct diag *diag);

struct http_client; /* keeps connections that may be used again */
struct http_call; /* one request in flight */

struct http_reply {
	enum err e; /* OK: there is an answer, whatever its status;
		     * ERR_TIMEOUT, ERR_LIMIT (too long), ERR_DENIED (out of
		     * reach), ERR_CANCELLED (too late to ask), ERR_IO */
	unsigned status; /* 200, 404, ...; 0 where none came */
	const char *text; /* what went wrong, for people, or "" */
	struct str content_type, etag; /* empty where not given */
	struct str body;
};
/* Called once, on the loop; what is in the reply lives until it returns. It
 * may start or cancel other calls, and free the client. */
typedef void http_reply_fn(void *owner, const struct http_reply *reply);

/* All of it is copied. */
struct http_ask {
	const char *url; /* "http://127.0.0.1:9100/metrics" */
	const char *method; /* NULL = GET, or POST where there is a body */
	struct str body; /* empty = none */
	const char *const *headers; /* "Name: value", NULL behind the last */
	size_t reply_max; /* bytes; 0 = HTTP_REPLY_MAX */
	unsigned timeout_ms; /* 0 = HTTP_TIMEOUT_MS */
	/* Where the URL is somebody else's word: what it may lead to. Borrowed
	 * until the callback; NULL = anything. */
	const struct reach *reach;
	bool anybody; /* with whatever certificate: the answer proves itself */
	const char *ca_file; /* PEM: who signs the server's; NULL = as the system */
	/* clock_boot_ns; 0 = none. Looked at once more when the connection
	 * stands: after it nothing is sent, and the reply is ERR_CANCELLED. */
	int64_t until_ns;
	/* Files of PEM that are shown to a server that asks who we are; NULL = none. */
	const char *certificate, *key;
	http_reply_fn *fn;
	void *owner;
};

struct http_client *http_client_new(uv_loop_t *loop);
/* Calls in flight end without their callback; the memory is freed when the
 * loop has run once more. NULL is fine. */
void http_client_free(struct http_client *client);

/* Files of PEM in a folder, each of which may be missing: ca.pem, whom servers are trusted
 * by; cert.pem and key.pem, which they are shown. */
struct http_trust { /* begins zeroed; NULL = missing */
	char *ca, *certificate, *key;
};
/* Looks for them, again where it did before; "" is no folder. */
void http_trust_find(struct http_trust *trust, const char *folder);
void http_trust_fini(struct http_trust *trust);

/* Appends the header that shows the token in the file; nothing after an error. It is read
 * each time, since such files are exchanged. */
MUST_CHECK enum err http_bearer(const char *path, struct buf *header,
    struct diag *diag);

/* ERR_INVAL: not such a URL, or too many headers; ERR_BUSY: HTTP_CALLS_MAX. No
 * callback comes then. `*ret` (may be NULL) is good for http_call_cancel until
 * the callback. */
MUST_CHECK enum err http_call(struct http_client *client,
    const struct http_ask *ask, struct http_call **ret, struct diag *diag);
/* Ends it without its callback. */
void http_call_cancel(struct http_call *call);
