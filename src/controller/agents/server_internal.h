/* Private state of the agent server, shared by its sessions, publisher and
 * report ingestion. All of it belongs to the event loop thread. */
#pragma once

#include "base/name_validation.h"
#include "controller/agents/server.h"

/* The sender of a message, as authenticated by its session. */
struct agent_peer {
	char agent[NAME_ID_BYTES + 1], region[NAME_ID_BYTES + 1];
	uint64_t session; /* 0 without TLS credentials: unauthenticated */
	uint64_t number; /* sequence number within the session */
	uint64_t reply; /* reply handle of the socket */
};

/* A report that waits for the windows' mutex. */
struct queued_report {
	struct queued_report *next;
	struct agent_peer peer;
	size_t len;
	char bytes[];
};

struct agent_server {
	const struct runtime *rt;
	struct replica *replica;
	struct rpc *rpc;
	struct windows *windows;
	struct agent_registry *registry;
	struct lease_service *leases;
	char cluster_id[2 * CLUSTER_ID_SIZE + 1]; /* empty until it is known */
	struct bus *pub, *rep;
	struct bus *pull; /* for reports; a REP socket with TLS credentials */
	struct net_timer *timer;

	/* Publisher. */
	struct publish_batch *batches; /* not yet published */
	struct net_timer *flush_timer;
	int64_t last_published_ns;

	/* Sessions. */
	struct map sessions; /* by session ID */
	unsigned char secret[SEAL_KEY_SIZE]; /* derives the publication keys */
	uint64_t published; /* sequence number of the last publication */
	unsigned n_handshakes; /* in the current second */
	struct ratelimited_warning rejected_warning;
	unsigned n_rejected; /* handshakes since the start */
	struct buf plaintext; /* of the message being handled */

	/* Report ingestion. */
	struct state_view *view; /* open while reports are ingested */
	struct queued_report *backlog, **backlog_end; /* FIFO */
	size_t backlog_bytes;
	struct net_timer
	    *backlog_timer; /* runs while the backlog is not empty */
};

/* Returns true once the cluster ID is known. Agents pin that ID, so a joining
 * member publishes nothing before. */
bool agent_server_has_cluster_id(struct agent_server *server);

/* Publishes a message to the agents of `region`, or to all agents for "*". */
void publisher_send(struct agent_server *server, struct str region,
    enum wire_type type, const struct wire_field fields[]);

/* Publishes or batches the changes of an applied entry. `data` is the server. */
void publisher_on_applied(void *data, const struct state_results *results);

/* Publishes all batches. `data` is the server. */
void publisher_flush(void *data);

/* Drops the batches. Agents detect the gap and fetch the changes. */
void publisher_close(struct agent_server *server);

/* Generates the publication secret. */
void agent_sessions_open(struct agent_server *server);

/* Ends all sessions. New handshakes are still accepted. */
void agent_sessions_close(struct agent_server *server);

/* Ends idle and expired sessions, and resets the handshake limit. Call every
 * second. */
void agent_sessions_expire(struct agent_server *server, int64_t now_ns);

/* Authenticates and decrypts a message. Returns false if it was already
 * answered, as handshakes and rejected messages are. `*ret_plaintext` is valid
 * until the next call. */
bool agent_session_receive(struct agent_server *server, struct bus *bus,
    struct str bytes, uint64_t reply, struct agent_peer *ret_peer,
    struct str *ret_plaintext);

/* Sends a response in the peer's session, or a rejection if the session has
 * ended. */
void agent_session_respond(struct agent_server *server, struct bus *bus,
    const struct agent_peer *peer, struct str bytes);

/* Responds that the server is busy and that the agent should send the message
 * again. */
void agent_session_respond_busy(struct bus *bus, const struct agent_peer *peer);

/* Returns true if the session was last authorized to download this blob. */
bool agent_session_can_fetch(const struct agent_server *server,
    const struct agent_peer *peer, struct str sha256);

/* Caches the authorization to download a blob, for its remaining chunks. */
void agent_session_allow_fetch(struct agent_server *server,
    const struct agent_peer *peer, struct str sha256);

/* Returns ERR_DENIED if the message names an agent or region other than the
 * certificate's. */
MUST_CHECK enum err agent_peer_check(const struct agent_peer *peer,
    struct value fields, struct diag *diag);

/* Encrypts and signs `bytes` if credentials are configured, and publishes them
 * to `region` or "*". */
void agent_sessions_publish(struct agent_server *server, struct str region,
    struct str bytes);

/* Initializes the report backlog. */
void ingest_open(struct agent_server *server);

/* Drops the report backlog. */
void ingest_close(struct agent_server *server);

/* Ingests a message from the report socket, or queues it while the windows are
 * locked. `data` is the server. */
void ingest_handle_report(void *data, struct str bytes, uint64_t reply);

/* Does the per-second housekeeping of the windows, without blocking. */
void ingest_poll(struct agent_server *server);
