/* Server side of nng's SP protocol (PUB, REP, PULL). Private to net/sp. */
#pragma once

#include "net/sp/client.h"

struct net_framing;
struct server;

/* `kind` is PUB, REP or PULL. */
struct server *server_new(uv_loop_t *loop, enum bus_kind kind,
    bus_message_fn *on_message, void *owner);
/* No callback comes after this returns; freed when the loop has run. */
void server_free(struct server *server);
/* `pki` is borrowed; NULL = in the clear. */
MUST_CHECK enum err server_listen(struct server *server, const char *url,
    struct pki *pki, bool insecure, struct diag *diag);
/* Sends everybody away, who may come back. */
void server_renew(struct server *server);
unsigned server_port(const struct server *server);
/* Is anybody connected? */
bool server_is_heard(const struct server *server);
void server_publish(struct server *server, struct str region, struct str bytes);
void server_reply(struct server *server, uint64_t reply, struct str bytes);
/* How a subscriber speaks with a PUB. */
const struct net_framing *server_hears(bool is_ipc);
struct bus_stats server_stats(const struct server *server);
