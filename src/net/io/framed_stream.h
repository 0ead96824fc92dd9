/* Length-prefixed message streams over TCP and Unix sockets, with optional
 * mutual TLS, and their listeners.
 *
 * A frame is a 4-byte big-endian length and a payload. A peer cannot make a
 * stream buffer more than `frame_max` bytes of input or `send_max` bytes of
 * output, or wait beyond the configured timeouts. With `pki`, both sides
 * authenticate by TLS 1.3 before the first frame, and the owner never sees a
 * peer that fails.
 *
 * Callback order: on_open once when the stream is ready (never if connecting
 * fails), on_frame for each frame, and on_close exactly once. on_close is never
 * called from inside one of the owner's calls, and the stream is freed after
 * it.
 *
 * Use streams only on the loop's thread. Creating the first one makes the
 * process ignore SIGPIPE. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <uv.h>

#include "base/base.h"
#include "net/io/address.h"
#include "net/pki/pki.h"

enum {
	NET_READ_SIZE = 64 << 10, /* bytes per read */
	NET_FRAME_HEADER = 4,
	NET_FRAME_LIMIT = 16 << 20, /* upper bound for `frame_max` */
};

struct net_stream;
struct net_listener;

struct net_stream_config {
	size_t frame_max; /* largest payload in either direction */
	size_t send_max; /* limit of the send queue in bytes */
	struct pki *pki; /* credentials, or NULL for plaintext */
	/* If not 0, a listener that limits unauthenticated streams also accepts
	 * clients without a certificate. Their frames have this limit until
	 * net_stream_mark_authenticated(). */
	size_t anonymous_frame_max;
	/* Time until on_open or, if the listener limits unauthenticated
	 * streams, until net_stream_mark_authenticated(). For all timeouts, 0
	 * disables. */
	unsigned connect_timeout_ms;
	unsigned frame_timeout_ms; /* from a frame's first byte to its last */
	unsigned idle_timeout_ms; /* without a complete frame from the peer */
	unsigned write_timeout_ms; /* without write progress */
	/* Batches the frames of one loop iteration into a single write. */
	bool batch_writes;
};

struct net_stream_ops {
	void (*on_open)(struct net_stream *stream, void *data); /* may be NULL */
	/* Delivers a frame. `bytes` is valid only during the call. */
	void (*on_frame)(struct net_stream *stream, const unsigned char *bytes, size_t len,
	    void *data);
	/* Called after a write completes and frees queue space. May be NULL. */
	void (*on_sent)(struct net_stream *stream, void *data);
	/* `reason` is OK if the owner closed the stream and ERR_CLOSED at EOF.
	 * Any other code is an error that `diag` describes. */
	void (*on_close)(struct net_stream *stream, enum err reason, const struct diag *diag,
	    void *data);
	/* Called with the listener's data when an accepted peer fails TLS
	 * authentication. May be NULL. */
	void (*on_auth_failure)(const struct diag *diag, void *data);
};

/* Starts connecting. Returns ERR_INVAL for an empty address; other errors
 * arrive through on_close. `ops` and `data` are borrowed until then. A DNS name
 * is resolved for each call, and ERR_NOTFOUND means that this failed. */
[[nodiscard]] enum err net_connect(uv_loop_t *loop, const struct net_address *address,
    const struct net_stream_config *config, const struct net_stream_ops *ops, void *data,
    struct net_stream **ret_stream, struct diag *diag);

/* Queues a copy of one frame. Returns ERR_BUSY if that would exceed `send_max`,
 * ERR_LIMIT if it exceeds `frame_max`, and ERR_CLOSED if the stream is not
 * open. */
[[nodiscard]] enum err net_stream_send(struct net_stream *stream, const void *bytes, size_t len);
/* Works like net_stream_send() for the concatenation of `parts`. */
[[nodiscard]] enum err net_stream_sendv(struct net_stream *stream, const struct str parts[],
    size_t n_parts);

/* Returns the bytes in the send queue, including headers. */
size_t net_stream_queued(const struct net_stream *stream);

/* Returns true if the stream can send. */
bool net_stream_is_open(const struct net_stream *stream);

/* Returns true if the stream uses TLS, even if the peer has no certificate. */
bool net_stream_is_tls(const struct net_stream *stream);

/* Closes the stream and discards unsent data. May be repeated until on_close. */
void net_stream_close(struct net_stream *stream);
/* Stops reading and closes the stream once the send queue is empty. */
void net_stream_finish(struct net_stream *stream);

/* Replaces the `data` that callbacks receive. */
void net_stream_set_data(struct net_stream *stream, void *data);

/* Returns the `data` that callbacks receive. */
void *net_stream_data(const struct net_stream *stream);
/* Marks the peer as authenticated, which exempts it from eviction and the
 * connect timeout. */
void net_stream_mark_authenticated(struct net_stream *stream);
/* Returns the peer's certificate identity, or NULL if it has none. */
const struct pki_identity *net_stream_identity(const struct net_stream *stream);
/* Revalidates the peer's certificate on a long-lived stream. Returns ERR_DENIED
 * if it has expired or its CA is no longer trusted. */
[[nodiscard]] enum err net_stream_recheck(const struct net_stream *stream, struct diag *diag);
/* Changes the idle timeout, for example after authentication. */
void net_stream_set_idle_timeout(struct net_stream *stream, unsigned ms);
/* Returns the peer credentials (SO_PEERCRED) of a Unix socket, or
 * ERR_UNSUPPORTED for TCP. */
[[nodiscard]] enum err net_stream_credentials(const struct net_stream *stream, uid_t *ret_uid,
    gid_t *ret_gid, pid_t *ret_pid);
/* Returns the peer's address for use in messages. */
const char *net_stream_peer(const struct net_stream *stream);

/* Incoming TLS handshakes may use LIMIT_HANDSHAKE_SHARE percent of each window
 * of this length. Listeners can share a budget. */
enum { HANDSHAKE_WINDOW_MS = 100 };
struct handshake_budget {
	uint64_t since_ms;
	int64_t spent_ns; /* time used in the current window */
};
/* Returns true if the budget allows another handshake at loop time `now_ms`. */
bool handshake_budget_allows(struct handshake_budget *budget, uint64_t now_ms);

struct net_listener_config {
	struct net_stream_config stream;
	/* Limit on unauthenticated streams. Above it, the oldest is evicted,
	 * preferring one that has sent nothing. 0 treats all streams as
	 * authenticated. */
	unsigned unauthenticated_max;
	/* Limit on all streams. Above it, an unauthenticated stream is evicted
	 * or the new one is closed. 0 disables this and the next limit. */
	unsigned streams_max;
	unsigned host_max; /* like `streams_max`, per source host */
	struct handshake_budget *handshake_budget; /* borrowed; NULL for a private budget */
	bool insecure; /* allow remote plaintext connections */
	mode_t unix_mode; /* mode of the Unix socket; 0 means 0600 */
};

/* Starts listening. Each accepted stream gets `ops` and `data`. A stale Unix
 * socket is replaced, and a live one gives ERR_EXISTS. Returns ERR_DENIED for a
 * non-loopback address without `pki` or `insecure`, and ERR_IO if binding
 * fails. */
[[nodiscard]] enum err net_listen(uv_loop_t *loop, const struct net_address *address,
    const struct net_listener_config *config, const struct net_stream_ops *ops, void *data,
    struct net_listener **ret_listener, struct diag *diag);
/* Returns the ERR_DENIED that net_listen() would, without binding. */
[[nodiscard]] enum err net_listen_check(const struct net_address *address,
    const struct net_listener_config *config, struct diag *diag);
/* Returns the bound TCP port, or 0 for a Unix socket. */
unsigned net_listener_port(const struct net_listener *listener);
/* Stops accepting and unlinks a Unix socket. Open streams are unaffected. */
void net_listener_close(struct net_listener *listener); /* Accepts NULL. */
