/* Base64 and PEM decoders for the key, certificate and token builtins. Internal
 * to this folder. */
#pragma once

#include "rego/builtin/builtin.h"

/* Appends the decoded bytes. Like Go, skips line breaks. On failure returns
 * false and the offset of the first invalid byte. */
bool base64_read(struct str text, bool url, struct buf *out, size_t *ret_bad);
/* Decodes base64url with or without padding, and reports OPA's errors. */
enum builtin_status base64url_read(struct builtin_ctx *ctx, struct str text, struct buf *out);

enum { PEM_BLOCKS_MAX = 1000 }; /* per input */

struct pem {
	struct str type; /* such as "CERTIFICATE"; borrowed from the text */
	struct buf bytes;
	struct str rest; /* the text after the block */
};

/* Decodes the next PEM block (RFC 7468). Like Go, skips malformed blocks.
 * Returns false if there is none; otherwise the caller frees `ret->bytes`. */
bool pem_read(struct str text, struct pem *ret);
