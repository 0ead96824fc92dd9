/* The state that one server or client shares with nng's threads: its connection
 * table with all limits and timeouts, and an event queue to the loop. Private to
 * net/sp.
 *
 * The TLS engine calls the sp_conn_*() functions with nng's connection lock held.
 * The endpoint's mutex is therefore always the innermost lock: code that holds it
 * pins a connection and unlocks before it calls into nng's stream. */
#pragma once

#include <netinet/in.h>
#include <nng/nng.h>
#include <sys/queue.h>
#include <uv.h>

#include "net/io/address.h"
#include "net/io/conn_limit.h"
#include "net/pki/pki.h"
#include "net/sp/message.h"
#include "net/sp/websocket.h"

struct sp_endpoint;

/* The steps of a handshake that one turn in the queue covers. A client sends two flights, or
 * three after a HelloRetryRequest, and each may arrive in two pieces. */
enum { SP_HANDSHAKE_TURN_STEPS = 6 };

/* The reason for which a connection is not being read. */
enum sp_pause {
	SP_RUNNING,
	SP_PAUSE_HANDSHAKE, /* Handshakes have used up their CPU share. */
	SP_PAUSE_AUTHORIZATION, /* The loop must authorize the upgrade request. */
	SP_PAUSE_QUOTA, /* The peer has too many requests in progress, or is too costly. */
};

/* A connection, embedded in the TLS engine's state. */
struct sp_conn {
	struct sp_endpoint *endpoint;
	nng_stream *stream;
	char host[INET6_ADDRSTRLEN]; /* the peer's IP address */
	unsigned host_bucket; /* its hash, for the handshake queue */
	/* The endpoint's mutex guards the remaining fields. */
	TAILQ_ENTRY(sp_conn) link, pause_link;
	struct conn_slot slot, agent_slot, region_slot; /* per address, agent and region */
	unsigned n_pins; /* threads that are using `stream` */
	bool closing;
	enum sp_pause pause;
	int64_t handshake_cpu_ns;
	unsigned n_handshake_steps;
	uint64_t handshake_step; /* the endpoint's number for the latest of them; 0 if none */
	bool handshake_granted, authorization_done;
	struct diag *denial; /* NULL if the upgrade request is authorized */
	struct ws_upgrade upgrade;
	bool authenticated; /* `identity` is valid */
	struct pki_identity identity;
	struct pki_peer *peer;
	uint32_t pipe_id; /* 0 until nng has made it a pipe */
	unsigned n_requests; /* messages read and not yet released */
	struct sent_messages sent;
	int64_t expires_wall_ns; /* end of the peer's certificate */
	/* Monotonic times; 0 if they do not apply. */
	int64_t paused_ns, paid_ns, probe_ns;
	int64_t idle_deadline_ns, message_deadline_ns, write_deadline_ns, drain_deadline_ns;
};

/* A callback for the loop, embedded in its subject. */
struct sp_event {
	void (*fn)(struct sp_event *event);
	STAILQ_ENTRY(sp_event) link;
	bool queued;
};

/* The callbacks run on the loop, and receive `owner`. */
struct sp_endpoint_config {
	const char *address; /* a server's HOST:PORT; NULL for a client */
	/* Authorizes an upgrade request to a server. `identity` is NULL without TLS. */
	enum err (*authorize)(void *owner, const struct pki_identity *identity,
	    const struct ws_upgrade *upgrade, struct diag *diag);
	void (*on_tick)(void *owner); /* runs every second */
	void *owner;
};

/* What has happened since the last sp_endpoint_take_status(). */
struct sp_endpoint_status {
	unsigned n_errors; /* connections that were rejected or broke a limit */
	char host[INET6_ADDRSTRLEN]; /* the peer of the latest error */
	char error[DIAG_TEXT_MAX];
};

/* -- On the loop ----------------------------------------------------------- */

/* Creates an endpoint that uses TLS, or plaintext if `pki` is NULL. */
struct sp_endpoint *sp_endpoint_new(uv_loop_t *loop, const struct pki *pki,
    const struct sp_endpoint_config *config);

/* Closes all connections and ends all callbacks. Then runs `teardown(owner)`, which
 * closes nng's sockets, on another thread. nng 1.5 can deadlock there (nng issue
 * 1543), so this waits at most two seconds. */
void sp_endpoint_close(struct sp_endpoint *endpoint, void (*teardown)(void *owner));

/* Uses the current credentials of `pki` for new connections. */
void sp_endpoint_set_credentials(struct sp_endpoint *endpoint, const struct pki *pki);

/* Closes all current connections, at once or slowly enough for the handshakes of the
 * returning peers. */
void sp_endpoint_disconnect(struct sp_endpoint *endpoint, bool gradually);

/* Returns the status and resets it. */
struct sp_endpoint_status sp_endpoint_take_status(struct sp_endpoint *endpoint);

/* Returns the monotonic time of the last read if it left a message incomplete, or else 0. */
int64_t sp_endpoint_partial_read_ns(struct sp_endpoint *endpoint);

/* Copies the identity of a pipe's peer, and sets `*ret_authenticated` if it has one.
 * Returns false if the connection is closed. */
bool sp_endpoint_get_peer(struct sp_endpoint *endpoint, uint32_t pipe_id,
    struct pki_identity *ret_identity, bool *ret_authenticated);

/* Closes a pipe's connection, and records `error` unless it is NULL. */
void sp_endpoint_close_pipe(struct sp_endpoint *endpoint, uint32_t pipe_id, const char *error);

/* Charges `cost_ns` of loop time to a pipe, whose reading pauses while it is above
 * LIMIT_CONNECTION_SHARE. */
void sp_endpoint_charge(struct sp_endpoint *endpoint, uint32_t pipe_id, int64_t cost_ns);

/* Sends a response to a pipe's request through its REP context, and takes `msg` even
 * if the operation fails. */
void sp_endpoint_respond(struct sp_endpoint *endpoint, uint32_t pipe_id, nng_ctx context,
    nng_aio *aio, nng_msg *msg);

/* Records that one request of a pipe is finished, so that another may be read. */
void sp_endpoint_release(struct sp_endpoint *endpoint, uint32_t pipe_id);

/* -- On any thread --------------------------------------------------------- */

/* Adds a reference, which keeps the memory valid after sp_endpoint_close(). */
struct sp_endpoint *sp_endpoint_ref(struct sp_endpoint *endpoint);

/* Drops a reference. */
void sp_endpoint_unref(struct sp_endpoint *endpoint);

/* Takes the messages of a client's requests that nng will not send again, and empties
 * `sent`. Leaked ones are freed when all current connections are gone. */
void sp_endpoint_retire(struct sp_endpoint *endpoint, struct sent_messages *sent);

/* Returns a server's HOST:PORT, or NULL for a client. */
const char *sp_endpoint_address(const struct sp_endpoint *endpoint);

/* Schedules `event` on the loop, unless it is queued or the endpoint is closed. */
void sp_endpoint_post(struct sp_endpoint *endpoint, struct sp_event *event);

/* How long an event may wait for others, because waking the loop costs more than most
 * events. The order of events is kept, and none waits while a connection is paused. */
enum sp_urgency {
	SP_URGENT,
	SP_BATCHED, /* up to 10 ms, and only on a server with hundreds of connections */
	SP_DEFERRED, /* up to a second */
};

/* Works like sp_endpoint_post(), whose events are urgent. */
void sp_endpoint_post_as(struct sp_endpoint *endpoint, struct sp_event *event,
    enum sp_urgency urgency);

/* -- For the TLS engine ---------------------------------------------------- */

/* Adds a zeroed connection, and evicts this or others if a limit requires it. Returns
 * a reference to the TLS context, or NULL for plaintext. Call without nng's lock. */
struct ssl_ctx_st *sp_conn_add(struct sp_conn *conn, struct sp_endpoint *endpoint,
    nng_stream *stream);

/* Removes a connection, once no thread uses it. Call without nng's lock. */
void sp_conn_remove(struct sp_conn *conn);

/* Marks the connection as closing. `error` is NULL for an ordinary disconnect. */
void sp_conn_fail(struct sp_conn *conn, const char *error);

/* Returns true if the connection is being closed. */
bool sp_conn_is_closing(struct sp_conn *conn);

/* Records that a server has input for the next step of a handshake. Returns false if
 * the connection has been paused because TLS handshakes must wait. */
bool sp_conn_take_turn(struct sp_conn *conn, bool needs_handshake);

/* Charges `cpu_ns` to the share of a server's handshakes. */
void sp_conn_charge_handshake(struct sp_conn *conn, int64_t cpu_ns);

/* Records the peer that a completed handshake has authenticated, and borrows it until
 * sp_conn_remove(). */
void sp_conn_set_peer(struct sp_conn *conn, struct pki_peer *peer);

/* Asks the loop to authorize `upgrade`. Returns ERR_BUSY and pauses the connection
 * until the result is known. */
[[nodiscard]] enum err sp_conn_authorize(struct sp_conn *conn, const struct ws_upgrade *upgrade,
    struct diag *diag);

/* Records that nng has made the connection a pipe. */
void sp_conn_set_pipe(struct sp_conn *conn, nng_pipe pipe);

/* Returns OK if the next message may be read, ERR_BUSY if the connection has been
 * paused, and ERR_CLOSED if it is not a pipe or is being closed. */
[[nodiscard]] enum err sp_conn_admit_message(struct sp_conn *conn);

/* Records that `partial` bytes of a message are buffered, or that one is `complete`.
 * Returns false if the connection is being closed, for example to free memory. */
bool sp_conn_on_read(struct sp_conn *conn, size_t partial, bool complete);

/* Records that writing has become blocked, or has made progress. */
void sp_conn_on_write(struct sp_conn *conn, bool blocked);
