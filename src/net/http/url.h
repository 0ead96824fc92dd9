/* URLs of outgoing requests. Hosts come from libcurl's parser, so that a check and the connection
 * agree on them. All functions are thread-safe. */
#pragma once

#include "base/base.h"

/* Returns true if the URL begins with https://. */
bool http_url_is_https(const char *url);

/* Returns true for an http or https URL whose host is localhost or a loopback address. */
bool http_url_is_local(const char *url);

/* Returns true for the URL of an HTTP, HTTPS or SOCKS proxy. */
bool http_url_is_proxy(const char *url);

/* Appends the normalized SCHEME://HOST:PORT/PATH to `plain`, without user info
 * and with localhost as 127.0.0.1. Appends that plus the query to `all`, or the
 * original URL if it does not parse. */
void http_url_normalize(const char *url, struct buf *plain, struct buf *all);

/* Returns the host of an http or https URL in lowercase, without brackets or a final dot, and
 * any spelling of an IPv4 address in dotted decimal. Returns NULL for other text. */
const char *http_url_host(struct arena *arena, const char *url);

/* Returns the absolute form of `reference`, a Location in the response from `base`, or "". */
const char *http_url_resolve(struct arena *arena, const char *base, const char *reference);

/* Returns the URL with the path / and no query. */
const char *http_url_root(struct arena *arena, const char *url);

/* Returns true if `url` begins with `prefix`, which ends with a slash, and no server could read the
 * rest of its path as leading out of it. */
bool http_url_is_within(const char *url, const char *prefix);

/* Returns true if the URL has no query, or only a plain versionId. Any other query could select
 * another operation or object than the path states, so it must not be signed. */
bool http_url_is_s3_object(const char *url);

/* Returns the URL with its path percent-encoded as S3 does before it verifies a signature. */
const char *http_url_encode_s3(struct arena *arena, const char *url);
