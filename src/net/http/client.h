/* Asynchronous HTTP client: libcurl on the libuv event loop.
 *
 * It supports only http and https. http_call() follows no redirects and ignores
 * proxy environment variables, so a request goes where its URL says. Every
 * request has a time and size limit. Certificates are verified by default. Use
 * a client only on its loop's thread. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "base/base.h"
#include "net/http/egress_allowlist.h"

enum {
	HTTP_CALLS_MAX = 256, /* requests in flight per client, streams apart */
	HTTP_URL_MAX = 4096, /* URL length */
	HTTP_HEADERS_MAX = 16, /* extra headers per request */
	HTTP_HEAD_MAX = 64 << 10, /* total size of the response headers */
	HTTP_REPLY_MAX = 1 << 20, /* default limit for the response body */
	HTTP_TIMEOUT_MS = 10000, /* default timeout for the whole request */
};

/* Returns true for an http or https URL whose host is localhost or a loopback
 * address. */
bool http_url_is_local(const char *url);
/* Appends the normalized SCHEME://HOST:PORT/PATH to `plain`, without user info
 * and with localhost as 127.0.0.1. Appends that plus the query to `all`, or the
 * original URL if it does not parse. */
void http_url_normalize(const char *url, struct buf *plain, struct buf *all);

/* Returns ERR_DENIED if the URL's host is an IP address outside the allowlist.
 * Host names are checked later, when connecting. */
MUST_CHECK enum err http_url_check_allowlist(const char *url,
    const struct egress_allowlist *allowlist, struct diag *diag);

struct http_client; /* pools connections */
struct http_call; /* a request in flight */

struct http_reply {
	/* OK for any HTTP status. Otherwise ERR_TIMEOUT, ERR_LIMIT (response
	 * too large), ERR_DENIED (not in the allowlist), ERR_CANCELLED
	 * (`until_ns` passed) or ERR_IO. */
	enum err e;
	unsigned status; /* HTTP status, or 0 if none was received */
	const char *text; /* error message, or "" */
	struct str content_type, etag; /* empty if absent */
	unsigned retry_after_s; /* from Retry-After; 0 if absent or invalid */
	struct str body;
};
/* Called once per request. `reply` is valid until the callback returns. The
 * callback may start or cancel other calls and free the client. */
typedef void http_reply_fn(void *owner, const struct http_reply *reply);

/* Receives the next bytes of a streamed body, which are valid until it returns.
 * It may cancel any call, including its own, and free the client. */
typedef void http_data_fn(void *owner, struct str data);

/* Options for one request. Strings and the body are copied. */
struct http_call_options {
	const char *url; /* "http://127.0.0.1:9100/metrics" */
	const char *method; /* NULL means GET, or POST if there is a body */
	struct str body; /* may be empty */
	const char *const *headers; /* NULL-terminated list of "Name: value" */
	size_t reply_max; /* bytes; 0 = HTTP_REPLY_MAX */
	unsigned timeout_ms; /* 0 = HTTP_TIMEOUT_MS */
	unsigned silence_s; /* timeout while no bytes are transferred; 0 = none */
	/* Restricts the addresses of an untrusted URL. Borrowed until the
	 * callback. NULL allows all. */
	const struct egress_allowlist *allowlist;
	bool skip_verify; /* for responses that are authenticated otherwise */
	const char *ca_file; /* PEM trust anchors; NULL for the system's */
	/* Deadline for sending, in clock_boot_ns(), or 0. It is checked once
	 * connected; if it has passed, nothing is sent and the result is
	 * ERR_CANCELLED. */
	int64_t until_ns;
	/* PEM files of the client certificate and key, or NULL. */
	const char *certificate, *key;
	/* Uses HTTP/1.1 with TCP keepalive. No other request then shares the
	 * connection at the same time, and a timeout discards it. */
	bool exclusive;
	/* Streams the body of a 2xx response, which `reply_max` then does not
	 * limit. The caller limits the number of streams. May be NULL. */
	http_data_fn *data;
	http_reply_fn *fn;
	void *owner;
};

/* Creates a client on `loop`. */
struct http_client *http_client_new(uv_loop_t *loop);
/* Cancels all calls without their callbacks. Memory is freed in the next loop
 * iteration. Accepts NULL. */
void http_client_free(struct http_client *client);

/* Paths of the optional TLS files in a directory: ca.pem to verify servers, and
 * cert.pem and key.pem for client authentication. */
struct http_trust { /* Zero-initialize. NULL marks a missing file. */
	char *ca, *certificate, *key;
};
/* Looks for the files in `folder`, replacing earlier results. "" finds none. */
void http_trust_find(struct http_trust *trust, const char *folder);

/* Frees the paths. */
void http_trust_fini(struct http_trust *trust);

/* Appends an Authorization header with the bearer token in `path`, or nothing
 * on error. Reads the file on every call, because tokens are rotated. */
MUST_CHECK enum err http_bearer(const char *path, struct buf *header, struct diag *diag);

/* Starts a request. Returns ERR_INVAL for a bad URL or too many headers, and
 * ERR_BUSY at HTTP_CALLS_MAX; the callback is then not called. `ret` may be
 * NULL, and `*ret` is valid until the callback. */
MUST_CHECK enum err http_call(struct http_client *client, const struct http_call_options *options,
    struct http_call **ret, struct diag *diag);
/* Cancels a call without invoking its callback. */
void http_call_cancel(struct http_call *call);

/* A server's base URL, and the credentials for all requests to it. */
struct http_service {
	const char *url;
	/* Lines of "Name: value". The remaining slots are for the request. */
	const char *headers[HTTP_HEADERS_MAX - 4];
	size_t n_headers;
	const char *token_file, *scheme; /* Authorization, unless the file is NULL */
	const char *ca_file, *certificate, *key; /* as in http_call_options */
	bool skip_verify;
	unsigned silence_s; /* added to the request's; 0 = no timeout */
};

/* Works like http_call(), with the headers and TLS settings of `service`, which
 * may be NULL. Also fails like http_bearer(). A GET from a service follows
 * redirects, except from https to http. Once it leaves the service's origin, it
 * omits the service's headers, token and client certificate. */
MUST_CHECK enum err http_service_call(struct http_client *client,
    const struct http_service *service, const struct http_call_options *options, struct diag *diag);
/* Runs http_call() on a private event loop and waits for it, for programs without a
 * loop. Ignores `fn` and `owner`. Returns the status, error text and body in `arena`. */
struct http_reply http_call_blocking(const struct http_call_options *options, struct arena *arena);
