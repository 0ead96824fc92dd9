/* URL parsing compatible with Go's net/url. For an invalid URL, each function
 * returns false and leaves the error in ctx->diag. Internal to the engine. */
#pragma once

#include "rego/builtin/helpers.h"

/* Parses a URL and appends its unescaped path. Sets `*ret_scheme` if the URL is
 * absolute. */
bool uri_read(struct builtin_ctx *ctx, struct str s, bool *ret_scheme, struct buf *path);
/* Appends the URL as Go's URL.String() writes it after parsing. */
bool uri_text(struct builtin_ctx *ctx, struct str s, struct buf *out);
/* Returns the JSON form of Go's url.URL, and its host. */
bool uri_object(struct builtin_ctx *ctx, struct str s, struct value *ret, struct value *ret_host);
/* Appends the URL's host and escaped path. `*ret_query` borrows from `s`. */
bool uri_request(struct builtin_ctx *ctx, struct str s, struct buf *host, struct buf *path,
    struct str *ret_query);
