/* Reads the OIDC token with which the CLI authenticates. There is no flag for
 * the token itself, because other users can read a process's arguments. */
#pragma once

#include "cli/client/context_file.h"

/* Reads the token for a remote endpoint into `arena`, from its file or command,
 * or else from REGENT_TOKEN. Stores "" if the client certificate is to be used.
 * Errors never quote the token or the command. */
[[nodiscard]] enum err client_token_read(struct arena *arena, const struct context *endpoint,
    struct str *ret, struct diag *diag);
