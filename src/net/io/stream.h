/* Streams of frames over TCP and Unix sockets, and the listeners for them.
 *
 * A frame is a 4-byte big-endian length and that many bytes. Nothing that the
 * other side does can make a stream hold more than `frame_max` bytes of input
 * or `send_max` bytes of output, and nothing can make it wait for ever.
 *
 * With credentials a stream is TLS 1.3, on which both sides show certificates
 * before the first frame; whoever shows none is never heard of.
 *
 * Life of a stream: on_open once when it is ready (never, if it could not be
 * connected), on_frame for each frame, on_close exactly once, always last and
 * never from inside a call of the owner; afterwards the stream is gone.
 *
 * The first stream makes the process ignore SIGPIPE. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <uv.h>

#include "base/base.h"
#include "net/io/address.h"
#include "net/pki/pki.h"

enum {
	NET_READ_SIZE = 64 << 10, /* asked from the socket at once */
	NET_FRAME_HEADER = 4,
	NET_HEADER_MAX = 16, /* of other framings */
	NET_PACKETS_MAX = 64, /* sent at once */
	NET_FRAME_LIMIT = 16 << 20, /* no stream may allow longer frames */
	NET_BACKLOG = 128,
};

struct net_stream;
struct net_listener;

/* How frames stand in the stream, where they are not ours. */
struct net_framing {
	size_t header; /* bytes before a frame, at most NET_HEADER_MAX */
	/* The length of the frame behind the header; false: this is none. */
	bool (*read)(const unsigned char *header, uint64_t *ret_len);
	void (*write)(unsigned char *header, uint64_t len);
	/* What either side says before its first frame; of the same length. */
	struct str greeting, expected;
};

struct net_stream_config {
	const struct net_framing *framing; /* borrowed; NULL = ours */
	size_t frame_max; /* bytes of one frame, either way */
	size_t send_max; /* bytes that may wait to be sent */
	struct pki *pki; /* whose credentials; NULL = in the clear */
	bool tls_12; /* the other side may know no newer one */
	/* To on_open, and of a stranger to net_stream_keep(). 0 = none, as for
	 * all of them. */
	unsigned connect_timeout_ms;
	unsigned frame_timeout_ms; /* from a frame's first byte to its last */
	unsigned idle_timeout_ms; /* without a whole frame from the peer */
	unsigned write_timeout_ms; /* without progress of what we send */
	/* Frames of one turn of the loop are sent at its end, as one: for owners
	 * who answer many at a time. */
	bool gathers;
	/* The other side's greeting is all that it ever says: then it is no
	 * stranger any more. */
	bool only_hears;
};

struct net_stream_ops {
	void (*on_open)(struct net_stream *stream, void *data); /* may be NULL */
	/* A whole frame is there: who pauses the stream now gets it later. May
	 * be NULL. */
	void (*on_whole)(struct net_stream *stream, void *data);
	/* The bytes are the stream's: they are gone after the call. */
	void (*on_frame)(struct net_stream *stream, const unsigned char *bytes,
	    size_t len, void *data);
	/* The socket took a frame: there is room again. May be NULL. */
	void (*on_sent)(struct net_stream *stream, void *data);
	/* `why` is OK when the owner closed, ERR_CLOSED at a clean end of the
	 * input, ERR_TIMEOUT, ERR_LIMIT or ERR_IO. */
	void (*on_close)(struct net_stream *stream, enum err why,
	    const struct diag *diag, void *data);
	/* Somebody came to the listener and did not prove who it is: the
	 * reason, and the listener's data. May be NULL. */
	void (*on_stranger)(const struct diag *diag, void *data);
};

/* Starts to connect. Fails at once only when no socket can be made; `ops` and
 * `data` are borrowed until on_close. */
MUST_CHECK enum err net_connect(uv_loop_t *loop,
    const struct net_address *address, const struct net_stream_config *config,
    const struct net_stream_ops *ops, void *data,
    struct net_stream **ret_stream, struct diag *diag);

/* Queues one frame (a copy). ERR_BUSY when it would exceed `send_max`: nothing
 * is queued then; ERR_LIMIT when it is longer than `frame_max`; ERR_CLOSED
 * when the stream is not open. */
MUST_CHECK enum err net_stream_send(struct net_stream *stream,
    const void *bytes, size_t len);
/* The same for a frame that is the parts one behind the other. */
MUST_CHECK enum err net_stream_sendv(struct net_stream *stream,
    const struct str parts[], size_t n_parts);

/* A frame that goes to many streams of one framing, and is kept once. */
struct net_packet;
struct net_packet *net_packet_new(const struct net_framing *framing,
    const struct str parts[], size_t n_parts);
struct net_packet *net_packet_ref(struct net_packet *packet);
void net_packet_unref(struct net_packet *packet); /* NULL is fine */
size_t net_packet_size(const struct net_packet *packet);
/* Queues them, one behind the other; at most NET_PACKETS_MAX. All or none are
 * taken; the caller keeps its references. Fails like net_stream_send. */
MUST_CHECK enum err net_stream_send_packets(struct net_stream *stream,
    struct net_packet *const packets[], size_t n);
/* Bytes that wait to be sent, frame headers included. */
size_t net_stream_queued(const struct net_stream *stream);
bool net_stream_is_open(const struct net_stream *stream);

/* Closes; what was not sent yet is lost. Twice is fine until on_close. */
void net_stream_close(struct net_stream *stream);
/* Reads no more and closes as soon as all that is queued was sent. */
void net_stream_finish(struct net_stream *stream);
/* Stops and goes on reading, for an owner who cannot take more. While it is
 * paused the peer is not blamed for silence. */
void net_stream_pause(struct net_stream *stream);
void net_stream_resume(struct net_stream *stream);
/* Resumes, and hands out at once what is there: from the loop, not from inside
 * a call of the stream. */
void net_stream_take(struct net_stream *stream);
/* Pauses, and resumes by itself after about `ms`. */
void net_stream_rest(struct net_stream *stream, unsigned ms);

void net_stream_set_data(struct net_stream *stream, void *data);
void *net_stream_data(const struct net_stream *stream);
/* The owner knows who this is: it keeps its place, where its listener counts
 * strangers. */
void net_stream_keep(struct net_stream *stream);
/* Who its certificate says it is; NULL in the clear. */
const struct pki_identity *net_stream_identity(const struct net_stream *stream);
/* Does that still hold? For who keeps streams for long: the certificate may be
 * over, or its authority no longer ours. */
MUST_CHECK enum err net_stream_recheck(const struct net_stream *stream,
    struct diag *diag);
/* Changes the limit of idle time, for a peer who proved who it is. */
void net_stream_set_idle_timeout(struct net_stream *stream, unsigned ms);
/* Who is at the other end of a Unix socket. ERR_UNSUPPORTED for TCP. */
MUST_CHECK enum err net_stream_credentials(const struct net_stream *stream,
    uid_t *ret_uid, gid_t *ret_gid, pid_t *ret_pid);
/* The other end's address, for messages. */
const char *net_stream_peer(const struct net_stream *stream);

/* What strangers' handshakes may take of the loop's time: LIMIT_HANDSHAKE_SHARE of
 * each NET_GREETING_MS, for all listeners that have the same. */
enum { NET_GREETING_MS = 100 };
struct net_greeting {
	uint64_t since_ms;
	int64_t spent_ns; /* since then */
};
/* May one more begin now, by the loop's clock? */
bool net_greeting_may(struct net_greeting *greeting, uint64_t now_ms);

struct net_listener_config {
	struct net_stream_config stream;
	/* Of those that the owner has not kept: for one more the first that said
	 * nothing has to go, or else the first. 0 = nobody is a stranger. */
	unsigned strangers_max;
	/* Of all: a stranger makes room, else the new one is closed at once. 0 =
	 * any number, as for the next ones. */
	unsigned streams_max;
	unsigned host_max; /* the same, of one machine's */
	size_t partial_max; /* bytes of frames that are not whole, together */
	struct net_greeting *greeting; /* borrowed; NULL = one of its own */
	bool insecure; /* other machines may come in the clear */
	mode_t unix_mode; /* of the socket's file; 0 = 0600 */
};

/* Listens. Each accepted stream gets `ops` and `data`, and on_open; there the
 * owner may give it data of its own. A file left behind by a dead listener is
 * replaced, a live one's is not (ERR_EXISTS). ERR_DENIED when the address is
 * not local, and there are no credentials. */
MUST_CHECK enum err net_listen(uv_loop_t *loop,
    const struct net_address *address, const struct net_listener_config *config,
    const struct net_stream_ops *ops, void *data,
    struct net_listener **ret_listener, struct diag *diag);
/* `most`, or the share of the descriptors that this process may open, if that is
 * less: its log and its state need some, too. */
unsigned net_places(unsigned most, unsigned percent);
/* The bound port (after listening on port 0); 0 for a Unix socket. */
unsigned net_listener_port(const struct net_listener *listener);
/* Accepts no more and removes the socket's file; streams live on. */
void net_listener_close(struct net_listener *listener); /* NULL is fine */
