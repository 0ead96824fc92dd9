/* An agent's side of nng's Scalability Protocols (SP): a SUB or REQ socket that stays
 * connected to one path of one controller (see server.h).
 *
 * With credentials, the peer must have a member's certificate. Requests never fail:
 * nng resends them, also to the next controller, so they must be idempotent. Call
 * every function on the loop's thread; all callbacks run there. */
#pragma once

#include <uv.h>

#include "net/pki/pki.h"
#include "net/sp/websocket.h"

enum {
	SP_DEFAULT_PORT = 7410,
	SP_ADDRESS_MAX = 264, /* buffer size for HOST:PORT */
	SP_REQUESTS_MAX = 10, /* pending requests per client */
};

struct sp_client;

/* Receives a publication or a response. `bytes` is valid only during the call. */
typedef void sp_message_fn(void *arg, struct str bytes);

/* Normalizes "HOST", "HOST:PORT" or "[IPV6]:PORT" to HOST:PORT, and sets `*ret_local`
 * for a loopback address. Host names are not resolved. Returns ERR_INVAL. */
[[nodiscard]] enum err sp_address_parse(struct str text, char out[SP_ADDRESS_MAX], bool *ret_local,
    struct diag *diag);

/* Creates an unconnected subscriber to the feed of `region`. Borrows `pki`, which is
 * NULL for plaintext. */
struct sp_client *sp_subscriber_new(uv_loop_t *loop, const struct pki *pki, const char *region,
    sp_message_fn *on_publication, void *arg);

/* Selects another feed (sp_feed_name()) for the next sp_client_dial(). Publications of the
 * previous one may still arrive after that. */
void sp_subscriber_set_feed(struct sp_client *client, const char *feed);

/* Creates an unconnected client of SP_RPC or SP_REPORT. Borrows `pki`, which is NULL
 * for plaintext. */
struct sp_client *sp_requester_new(uv_loop_t *loop, const struct pki *pki, enum sp_route route);

/* Closes the client. No callback runs after this. Accepts NULL. */
void sp_client_close(struct sp_client *client);

/* Drops the current connection, and connects to an address from sp_address_parse()
 * with the current credentials. Retries forever, with exponential backoff. */
void sp_client_dial(struct sp_client *client, const char *address);

/* Drops the current connection until the next sp_client_dial(). */
void sp_client_disconnect(struct sp_client *client);

/* Returns the monotonic time at which a part of an incomplete message last arrived, or 0. */
int64_t sp_client_partial_read_ns(const struct sp_client *client);

/* Sends a request of at most SP_MESSAGE_MAX bytes once the client is connected.
 * Returns ERR_BUSY if SP_REQUESTS_MAX are pending. */
[[nodiscard]] enum err sp_client_request(struct sp_client *client, struct str bytes,
    sp_message_fn *on_response, void *arg);

/* The outcome of the latest connection attempt. */
struct sp_client_status {
	bool connected; /* A message has arrived on the current connection. */
	bool reachable; /* The host accepted the TCP connection. */
	char error[DIAG_TEXT_MAX]; /* empty if connected, or before the first outcome */
};

/* Returns the status, which is valid until the loop runs again. */
const struct sp_client_status *sp_client_status(const struct sp_client *client);

/* Returns ERR_UNSUPPORTED unless the loaded nng has the minor version that this program was built
 * with, and the expected private layout of messages. The workarounds for its defects depend on
 * both, and its soname does not change. Call it before opening a client or a server. */
[[nodiscard]] enum err sp_check_library(struct diag *diag);
