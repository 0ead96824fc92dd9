/* Inside peers: what peers.c (who is connected) and carry.c (what travels on a
 * connection) share. */
#pragma once

#include <raft.h>

#include "storage/raft/connections.h"
#include "regent/version.h"

enum {
	PEER_VERSION = REGENT_PROTOCOL_PEER,
	PEER_HEADER = 4,
	PEER_FRAME_MAX = 1 << 20,
	PEER_PAYLOAD_MAX = PEER_FRAME_MAX - PEER_HEADER,
	PEER_SLICE = 256 << 10, /* of a snapshot, in one frame */
	PEER_AHEAD_MAX = 1 << 20, /* of a snapshot, waiting in the stream */
	PEER_SEND_MAX = 24 << 20, /* bytes that wait for one peer */
	PEER_MESSAGE_MAX = 8 << 20, /* a Raft message but for snapshots */
	PEER_RAFT_QUEUED_MAX = 8 << 20, /* waiting, where raft must wait too */
	PEER_STRANGERS_MAX = 2 * NET_BACKLOG, /* not known as members yet */
	PEER_GREET_MS = 5000, /* until they are */
	STRANGER_NOTE_MS = 60000,
	RECHECK_MS = 10000, /* of certificates */
	TICK_MS = 100,
	PEER_CLOCK_MS = 500, /* an answer that took longer tells no time */
	PING_MS = 1000,
	REDIAL_MIN_MS = 100,
	REDIAL_MAX_MS = 2000,
	REDIAL_REFUSED_MS = 5000,
	/* An address follows. */
	CLAIM_SIZE = CLUSTER_ID_SIZE + 8 + 8 + 2 * MEMBER_RANDOM_SIZE + 8 + 8 +
	    1 + MEMBER_LIVES * MEMBER_LIFE_SIZE + 8,
	VITALS_SIZE = 2 + 6 * 8,
};

/* For KIND_REFUSED: whose disk is not what it was must begin anew (LOST); who is
 * no member, by the configuration whose index follows, should end (GONE). */
enum { FLAG_MORE = 1, FLAG_FIRST = 2, FLAG_FAILED = 4, FLAG_LOST = 8,
	FLAG_GONE = 16 };
/* In the second byte of vitals. */
enum { VITAL_REJOINS = 1, VITAL_ALONE = 2 };
/* Above them stands the format of entries, which older versions pass over. */
enum { VITAL_FORMAT_SHIFT = 2 };

enum kind {
	KIND_HELLO = 1, /* the dialer's claim */
	KIND_WELCOME, /* the listener's claim */
	KIND_REFUSED, /* the reason */
	KIND_PING, KIND_PONG, /* vitals */
	KIND_RAFT,
	KIND_SNAPSHOT, /* FIRST: the message, then the snapshot's bytes */
	KIND_REQUEST, KIND_ANSWER, /* a number and the bytes */
	KIND__COUNT,
};

struct conn {
	struct conn *next; /* of the peers' list */
	struct peers *peers;
	struct peer *peer; /* NULL until it said who it is */
	struct net_stream *stream;
	bool inbound, ready;
	struct buf parts[KIND__COUNT]; /* of frames with MORE */
	struct buf snapshot; /* the bytes behind parts[KIND_SNAPSHOT] */
	struct cluster_reply *replies; /* that were not given yet */
	unsigned n_replies;
};

struct cluster_reply {
	struct cluster_reply *next;
	struct conn *conn; /* NULL = the asker is gone */
	uint64_t number;
};

struct request {
	struct request *next;
	uint64_t number, deadline_ms;
	cluster_answer_fn *done;
	void *data;
};

struct peer {
	struct peer *next; /* of those that are no members any more */
	uint64_t conf_index; /* who the members are, it knew from there */
	struct cluster_peer address; /* where it is dialed */
	struct net_address where;
	char other[NET_ADDRESS_TEXT_MAX]; /* where else it may be; or empty */
	struct conn *out, *in;
	bool is_back; /* or will be: the connection to it was lost */
	uint64_t dial_at_ms, dial_wait_ms, ping_at_ms;
	uint64_t contact_ms; /* 0 = never */
	int64_t pinged_ns; /* monotonic */
	struct peers_vitals vitals;
	struct rejoin_other heard; /* what a member that rejoins must know */
	char lost[DIAG_TEXT_MAX]; /* why it must begin anew; empty = no need */
	char refused[DIAG_TEXT_MAX]; /* empty = not refused */
	struct request *requests;
	unsigned n_requests;
	struct { /* the snapshot that is being sent; req NULL = none */
		struct raft_io_send *req;
		raft_io_send_cb cb;
		struct raft_buffer data; /* the core keeps it until the cb */
		size_t sent;
	} snapshot;
};

struct ended { /* a send whose callback is due */
	struct raft_io_send *req;
	raft_io_send_cb cb;
	int status;
};

struct peers {
	uv_loop_t *loop;
	struct member *member;
	struct peers_events events;
	void *data;
	struct pki *pki; /* NULL = in the clear, within this machine */
	bool closing;
	uint64_t n_strangers, stranger_at_ms; /* not let in; the next note */
	uint64_t recheck_at_ms;
	struct net_listener *listener;
	struct net_timer *timer;
	struct conn *conns;
	uint64_t next_request;
	VEC(struct ended) ended;
	struct buf scratch;
	struct peer *peers[CLUSTER_MEMBERS_MAX];
	size_t n;
	struct peer *gone; /* until their connections are closed */
};

/* peers.c */
void peers_note(struct peers *peers, enum log_level level, const char *fmt,
    ...) PRINTF_LIKE(3, 4);
/* NULL = unknown */
struct peer *peers_get(const struct peers *peers, uint64_t id);

/* claim.c */

/* What this member says of itself to member `to`; its address follows. */
void claim_write(const struct peers *peers, uint64_t to,
    unsigned char out[CLAIM_SIZE]);
/* False where it is none. */
bool claim_read(const unsigned char *in, size_t len,
    struct member_claim *claim);
/* Appends who the members are, as who begins anew must know it. */
void group_write(const struct peers *peers, struct buf *out);
/* How many bytes it took; 0 where it is damaged. */
size_t group_read(const unsigned char *bytes, size_t len,
    struct cluster_peer out[CLUSTER_MEMBERS_MAX], size_t *ret_n);

/* carry.c */

/* Sends one frame: the header, `head`, and `body`. */
MUST_CHECK enum err conn_send(struct conn *conn, enum kind kind, unsigned flags,
    struct str head, struct str body);
/* A frame of a kind that may come in parts, and one of a snapshot. */
void conn_see_parts(struct conn *conn, enum kind kind, unsigned flags,
    const unsigned char *bytes, size_t len);
void conn_see_snapshot(struct conn *conn, unsigned flags,
    const unsigned char *bytes, size_t len);
/* There is room in the stream: goes on with a snapshot. */
void conn_pump(struct conn *conn);
/* Ends the snapshot that is being sent, if one is. */
void peer_end_snapshot(struct peer *peer, struct peers *peers, int status);
/* Ends the requests whose time is over at `now_ms`. */
void peer_expire(struct peer *peer, uint64_t now_ms);
