/* A controller's side of nng's Scalability Protocols (SP), on one WebSocket port:
 *
 *   /feed/REGION           one PUB socket per region
 *   /feed/REGION/summary   a second one, for fewer of its changes
 *   /rpc                   a REP socket for requests
 *   /report                a REP socket for metric reports
 *
 * With credentials, only agents are admitted, and only to their own region's feeds.
 * PUB drops messages for a slow subscriber, so callers must number them. Call every
 * function on the loop's thread; all callbacks run there. */
#pragma once

#include <uv.h>

#include "net/pki/pki.h"
#include "net/sp/websocket.h"

struct sp_server;
struct sp_request;

/* Receives a request, which the owner must answer once with sp_respond(). `peer` is
 * NULL without credentials. It and `bytes` are valid only during the call. */
typedef void sp_request_fn(void *owner, struct sp_request *request, const struct pki_identity *peer,
    struct str bytes);

struct sp_server_config {
	const char *address; /* IP:PORT; port 0 picks a free one */
	const struct pki *pki; /* NULL for plaintext */
	bool insecure; /* allow plaintext on a non-loopback address */
	sp_request_fn *on_rpc, *on_report;
	/* Reports, at most once per second, that `count` connections were rejected or
	 * broke a limit, with the latest one's peer and reason. May be NULL. */
	void (*on_rejected)(void *owner, unsigned count, const char *host, const char *error);
	void *owner;
};

/* Validates the address as sp_server_open() does, without binding it. */
[[nodiscard]] enum err sp_server_check(const struct sp_server_config *config, struct diag *diag);

/* Starts listening. Returns ERR_INVAL for a malformed address, ERR_DENIED for remote
 * plaintext without `insecure`, and ERR_IO if binding fails. */
[[nodiscard]] enum err sp_server_open(uv_loop_t *loop, const struct sp_server_config *config,
    struct sp_server **ret, struct diag *diag);

/* Closes the server and invalidates its unanswered requests. Accepts NULL. */
void sp_server_close(struct sp_server *server);

/* Switches to the reloaded credentials in `pki`. Peers are disconnected, gradually
 * unless the trusted CAs have changed, and reconnect by themselves. */
void sp_server_reload(struct sp_server *server, const struct pki *pki);

/* Returns the bound TCP port. */
unsigned sp_server_port(const struct sp_server *server);

/* Opens the feed `name`, if it is not open. A subscriber also opens its feed, but
 * only this function is exempt from LIMIT_FEEDS. Feeds stay open until the server
 * closes. Returns ERR_IO if nng fails. */
[[nodiscard]] enum err sp_server_open_feed(struct sp_server *server, struct str name,
    struct diag *diag);

/* Returns the next feed that has subscribers, or NULL. Start with `*cursor` at 0. */
const char *sp_server_next_feed(const struct sp_server *server, size_t *cursor);

/* Publishes at most SP_MESSAGE_MAX bytes to a feed's subscribers, without blocking.
 * Returns ERR_BUSY if it was dropped because LIMIT_PUBLISH_QUEUE was reached. */
[[nodiscard]] enum err sp_publish(struct sp_server *server, struct str name, struct str bytes);

/* Sends at most SP_MESSAGE_MAX bytes as the response, and ends the request. */
void sp_respond(struct sp_request *request, struct str bytes);
