/* The admin server: sessions of the CLI over the Unix socket and over mutual
 * TLS. Call all functions on the event loop thread. */
#pragma once

#include "controller/rpc/internal.h"
#include "controller/rpc/rpc.h"

struct admin_server;

/* Listens on the admin socket and, if configured, on the admin address. The
 * server lives until the process exits. */
[[nodiscard]] enum err admin_server_open(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct admin_server **ret, struct diag *diag);

/* Closes the listeners. */
void admin_server_close(struct admin_server *admin);

/* Sends streaming responses for the changes in `view` after revision `since`.
 * An error ends the stream. */
typedef enum err request_follow_fn(struct request *request, struct state_view *view, uint64_t since,
    struct diag *diag);

/* Turns a request from an admin session into a watch: `fn` is called whenever
 * the state advances past `since`, until the client cancels or disconnects. */
void request_follow(struct request *request, request_follow_fn *fn, uint64_t since);

/* Validates the addresses as admin_server_open() does, without binding them. */
[[nodiscard]] enum err admin_server_check(const struct controller_config *config,
    struct diag *diag);
