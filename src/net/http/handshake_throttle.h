/* Where connections stay until their TLS handshake has ended. */
#pragma once

#include <microhttpd.h>
#include <stdbool.h>
#include <uv.h>

#include "base/base.h"

struct lobby;

/* `run` lets libmicrohttpd run once, and then calls lobby_sweep(). */
MUST_CHECK enum err lobby_new(uv_loop_t *loop, void (*run)(void *server),
    void *server, struct lobby **ret, struct diag *diag);
/* Gives all back to libmicrohttpd, which stops only then; freed when the loop has run
 * once more. NULL is fine, here and below. */
void lobby_free(struct lobby *lobby);

/* A connection begins, and ends. */
void lobby_comes(struct lobby *lobby, struct MHD_Connection *connection);
void lobby_goes(struct lobby *lobby, struct MHD_Connection *connection);
/* Its socket was shut: it waits for no turn. Newcomers come faster than turns, and
 * would find all places taken by those who have to go. */
void lobby_dismiss(struct lobby *lobby, struct MHD_Connection *connection);
/* After each run: who is not through with his handshake waits for his next turn. */
void lobby_sweep(struct lobby *lobby);
