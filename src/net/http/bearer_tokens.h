/* Tokens: how programs without a certificate are known beyond this machine. */
#pragma once

#include "net/http/http.h"

enum {
	TOKENS_MAX = 256, /* lines of a file with one */
	TOKENS_FILE_MAX = 64 << 10, /* bytes */
	TOKEN_BYTES_MIN = 16, /* shorter ones are guessed */
	TOKEN_BYTES_MAX = 512,
};

struct tokens;

/* Reads the file: "ROLE TOKEN" in each line, and comments that begin with '#'.
 * ERR_DENIED where others may read it, ERR_INVAL names the line. */
MUST_CHECK enum err tokens_open(const char *path, struct tokens **ret,
    struct diag *diag);
void tokens_free(struct tokens *tokens); /* NULL is fine */
/* Looks whether the file has changed, and takes it once two looks in a row found
 * it the same. Where it cannot be used the old ones stay, and the error is given
 * once. */
MUST_CHECK enum err tokens_renew(struct tokens *tokens, bool *ret_changed,
    struct diag *diag);
/* What who says this may do; HTTP_ANYBODY where it is no token. `ret_line`: where it
 * stands in the file, else 0. */
enum http_role tokens_role(const struct tokens *tokens, struct str said,
    unsigned *ret_line);
/* The same of what the header Authorization says, at a door that may have none. */
enum http_role door_token_role(const struct http_door *door,
    struct str authorization, unsigned *ret_line);
