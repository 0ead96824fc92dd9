/* Static bearer tokens from a file, which authenticate remote clients that have
 * no certificate. Not thread-safe. */
#pragma once

#include "net/http/http.h"

enum {
	TOKENS_MAX = 256, /* tokens per file */
	TOKENS_FILE_MAX = 64 << 10, /* bytes */
	TOKEN_BYTES_MIN = 16, /* shorter tokens can be guessed */
	TOKEN_BYTES_MAX = 512,
};

struct tokens;

/* Loads a file of "ROLE TOKEN [NAMESPACE]" and "user TOKEN NAME" lines, and '#' comments. Returns
 * ERR_DENIED if other users can read it, and ERR_INVAL or ERR_LIMIT with the line number. */
[[nodiscard]] enum err tokens_open(const char *path, struct tokens **ret, struct diag *diag);
void tokens_free(struct tokens *tokens); /* Accepts NULL. */
/* Reads the file once it has changed and stayed stable for two calls. If it is
 * invalid, returns the error once. It may run on another thread, beside lookups. */
[[nodiscard]] enum err tokens_prepare_reload(struct tokens *tokens, struct diag *diag);
/* Switches to the tokens that tokens_prepare_reload() has read. Returns false if
 * there are none. */
bool tokens_commit_reload(struct tokens *tokens);
/* If `secret` is in the file, sets the principal's `token_line`, and either its `token` and
 * `namespace` or its `user`, which the caller must free. */
void tokens_identify(const struct tokens *tokens, struct str secret,
    struct http_principal *principal);
