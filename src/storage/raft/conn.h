/* Internal types of the peer transport, shared by connections.c, handshake.c
 * and transport.c. */
#pragma once

#include <raft.h>

#include "storage/raft/connections.h"
#include "regent/version.h"

enum {
	PEER_VERSION = REGENT_PROTOCOL_PEER,
	PEER_HEADER = 4,
	PEER_FRAME_MAX = 1 << 20,
	PEER_PAYLOAD_MAX = PEER_FRAME_MAX - PEER_HEADER,
	PEER_SLICE = 256 << 10, /* snapshot bytes per frame */
	PEER_AHEAD_MAX = 1 << 20, /* snapshot bytes queued in the stream */
	PEER_SEND_MAX = 24 << 20, /* send queue limit per peer */
	PEER_MESSAGE_MAX = 8 << 20, /* Raft message size, except snapshots */
	PEER_RAFT_QUEUED_MAX = 8 << 20, /* queue size at which Raft sends fail */
	PEER_UNAUTHENTICATED_MAX = 2 * NET_BACKLOG, /* unauthenticated connections */
	PEER_HANDSHAKE_MS = 5000, /* connect and handshake timeout */
	REJECT_LOG_INTERVAL_MS = 60000,
	RECHECK_MS = 1000, /* certificate revalidation interval */
	TICK_MS = 100,
	PEER_CLOCK_MS = 500, /* longest round trip usable for a clock estimate */
	PING_MS = 1000,
	REDIAL_MIN_MS = 100,
	REDIAL_MAX_MS = 2000,
	REDIAL_REFUSED_MS = 5000,
	/* Fixed part of a hello message. The sender's address, a NUL and its member list
	 * follow. */
	PEER_HELLO_SIZE = CLUSTER_ID_SIZE + 8 + 8 + 2 * MEMBER_RANDOM_SIZE + 8 + 8 + 1 +
	    MEMBER_RECENT_RUNS * MEMBER_RUN_PREFIX_SIZE + 8,
	PEER_STATUS_SIZE = 2 + 6 * 8,
};

/* Frame flags. In KIND_REFUSED, FLAG_LOST orders the receiver to resynchronize,
 * and FLAG_REMOVED reports that it is not in the configuration whose index
 * follows. */
enum { FLAG_MORE = 1, FLAG_FIRST = 2, FLAG_FAILED = 4, FLAG_LOST = 8, FLAG_REMOVED = 16 };
/* Accompanies FLAG_LOST if the reason is a state hash mismatch. */
enum { FLAG_DIVERGED = 32 };
/* Accompanies FLAG_LOST if the sender knows another data directory of the receiver. */
enum { FLAG_OTHER_DISK = 64 };
/* In a status: the sender is the leader, and the receiver is no voter in its configuration. */
enum { FLAG_NON_VOTER = 128 };
/* Flags in the second byte of a status message. */
enum { PEER_STATUS_REJOINING = 1, PEER_STATUS_SOLE_SURVIVOR = 2, PEER_STATUS_LOG_STUCK = 4 };
/* The bits above the flags hold the supported cluster format. */
enum { PEER_STATUS_FORMAT_SHIFT = 3 };

enum frame_kind {
	KIND_HELLO = 1, /* the dialer's hello */
	KIND_WELCOME, /* the listener's hello */
	KIND_REFUSED, /* reason for the refusal */
	KIND_PING,
	KIND_PONG, /* status */
	KIND_RAFT,
	KIND_SNAPSHOT, /* the message (FLAG_FIRST), then the data */
	KIND_REQUEST,
	KIND_RESPONSE, /* request id and payload */
	KIND__COUNT,
};

struct conn {
	struct conn *next; /* in peers->conns */
	struct peers *peers;
	struct peer *peer; /* NULL until identified */
	struct net_stream *stream;
	bool inbound, ready;
	struct buf parts[KIND__COUNT]; /* reassembly buffers, by kind */
	struct buf hello; /* the peer's hello, while its record is being saved */
	struct buf snapshot; /* snapshot data being received */
	struct cluster_reply *replies; /* pending replies */
	unsigned n_replies;
};

struct cluster_reply {
	struct cluster_reply *next;
	struct conn *conn; /* NULL if the connection has closed */
	uint64_t number;
};

struct request {
	struct request *next;
	uint64_t number, deadline_ms;
	cluster_response_fn *done;
	void *data;
};

struct peer {
	struct peer *next; /* in the list of removed peers */
	uint64_t conf_index; /* highest configuration index that it reported */
	struct cluster_peer address; /* address to dial */
	struct net_address parsed;
	char alt_address[NET_ADDRESS_TEXT_MAX]; /* alternative address, or empty */
	struct conn *out, *in;
	bool is_unsaved; /* its record has changed, and may not be durable yet */
	bool reconnected; /* the connection was lost since the last AppendEntries */
	uint64_t dial_at_ms, dial_wait_ms, ping_at_ms, dns_log_at_ms;
	uint64_t contact_ms; /* 0 = never */
	int64_t pinged_ns; /* monotonic */
	struct peer_status status;
	struct rejoin_peer first_status; /* first status received, for rejoin.c */
	char resync_reason[DIAG_TEXT_MAX]; /* reason why it must resynchronize, or empty */
	char refused[DIAG_TEXT_MAX]; /* empty = not refused */
	char error[CLUSTER_ERROR_MAX]; /* why the last outbound connection ended */
	struct request *requests;
	unsigned n_requests;
	struct { /* snapshot being sent; req is NULL if none */
		struct raft_io_send *req;
		raft_io_send_cb cb;
		struct raft_buffer data; /* owned by libraft until the callback */
		size_t sent;
	} snapshot;
};

struct send_completion { /* a completed send whose callback is pending */
	struct raft_io_send *req;
	raft_io_send_cb cb;
	int status;
};

struct peers {
	uv_loop_t *loop;
	struct member *member;
	struct member_writer *writer;
	struct peers_events events;
	void *data;
	struct pki *pki; /* NULL = plaintext, loopback only */
	bool closing;
	/* rejected connections; time of the next warning */
	uint64_t n_rejected, reject_log_at_ms;
	uint64_t recheck_at_ms;
	struct net_listener *listener;
	struct net_timer *timer;
	struct conn *conns;
	uint64_t next_request;
	VEC(struct send_completion) completions;
	struct buf scratch;
	struct peer *peers[CLUSTER_MEMBERS_MAX];
	size_t n;
	struct peer *removed; /* removed peers whose connections are still open */
};

/* Formats a log message and passes it to the owner. */
void peers_log(struct peers *peers, enum log_level level, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* Returns the peer with this id, or NULL. */
struct peer *peers_get(const struct peers *peers, uint64_t id);
/* Adds a peer that is not known yet. */
[[nodiscard]] enum err peers_add(struct peers *peers, const struct cluster_peer *address,
    struct diag *diag);
/* Adds a peer, or records another address of a known one. */
void peers_ensure(struct peers *peers, const struct cluster_peer *member);
/* Records an alternative address, which is dialed when the current one fails. */
void peer_set_alt_address(struct peer *peer, const char *address);
/* Sends this member's status as a ping or a pong. */
void conn_send_status(struct conn *conn, enum frame_kind kind);

/* Decodes a hello. Returns false if it is malformed. */
bool peer_hello_decode(const unsigned char *in, size_t len, struct member_hello *hello);
/* Sends this member's hello to member `to`. */
void conn_send_hello(struct conn *conn, enum frame_kind kind, uint64_t to);
/* Records a refusal and logs it once per distinct reason. */
void peers_record_refusal(struct peers *peers, struct peer *peer, const char *text);
/* Refuses the peer. The reason is preceded by the cluster id and member list
 * for FLAG_LOST, and by the configuration index for FLAG_REMOVED. */
void conn_refuse(struct conn *conn, struct peer *peer, unsigned flags, const char *text);
/* Checks that the peer's certificate, if TLS is used, identifies member `id`. */
[[nodiscard]] enum err conn_check_identity(const struct conn *conn, uint64_t id, struct diag *diag);
/* Accepts or refuses the peer's hello. */
void conn_handle_hello(struct conn *conn, const unsigned char *bytes, size_t len);
/* Handles a refusal by the peer. */
void conn_handle_refusal(struct conn *conn, unsigned flags, const unsigned char *bytes, size_t len);

/* Sends one frame: the header, `head`, and `body`. */
[[nodiscard]] enum err conn_send(struct conn *conn, enum frame_kind kind, unsigned flags,
    struct str head, struct str body);
/* Handles a frame of a kind that may be fragmented. */
void conn_handle_fragment(struct conn *conn, enum frame_kind kind, unsigned flags,
    const unsigned char *bytes, size_t len);

/* Handles a frame of a snapshot transfer. */
void conn_handle_snapshot(struct conn *conn, unsigned flags, const unsigned char *bytes,
    size_t len);
/* Continues a snapshot transfer while the send queue has room. */
void conn_pump(struct conn *conn);
/* Ends the current snapshot transfer, if any, with `status`. */
void peer_end_snapshot(struct peer *peer, struct peers *peers, int status);
/* Fails the requests whose deadline has passed at `now_ms`. */
void peer_expire(struct peer *peer, uint64_t now_ms);
