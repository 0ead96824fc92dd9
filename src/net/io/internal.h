/* Stream and listener state shared by framed_stream.c and listener.c. Private to net/io. */
#pragma once

#include "net/io/conn_limit.h"
#include "net/io/framed_stream.h"
#include "net/io/resolver.h"

union net_handle {
	uv_handle_t handle;
	uv_stream_t stream;
	uv_tcp_t tcp;
	uv_pipe_t pipe;
};

enum stream_state { CONNECTING, HANDSHAKING, OPENED, FINISHING, CLOSING };

struct net_stream {
	union net_handle h;
	uv_timer_t timer;
	uv_connect_t connect;
	struct net_lookup *lookup; /* the DNS lookup in progress, or NULL */
	struct net_stream_config config;
	const struct net_stream_ops *ops;
	void *data;
	struct net_listener *listener; /* the accepting listener, or NULL */
	struct conn_slot slot; /* slot in the listener's connection limit */
	enum stream_state state;
	bool quiet; /* never reported to the owner, so its close is not either */
	bool parsing;
	/* Loop time in ms since which the handshake in `raw` has been
	 * throttled, or 0. */
	uint64_t throttled_at;
	struct pki_session *session; /* NULL for plaintext or before the first byte */
	unsigned n_open; /* open libuv handles */
	enum err close_reason;
	struct diag diag;
	struct buf in;
	struct buf raw; /* received bytes that TLS has not processed */
	struct buf batch; /* frames batched until the end of this loop iteration */
	size_t queued; /* bytes not yet written to the socket */
	size_t left_before; /* unwritten bytes at the last tick */
	/* start times of the timeouts, in ms */
	uint64_t connect_at, frame_at, idle_at, write_at;
	char peer[NET_ADDRESS_TEXT_MAX];
};

struct net_listener {
	union net_handle h;
	struct net_listener_config config;
	const struct net_stream_ops *ops;
	void *data;
	struct net_address address;
	unsigned n_streams; /* streams not yet freed */
	struct conn_limit limit;
	struct handshake_budget
	    handshake_budget; /* used unless the configuration shares a budget */
	bool closing, closed;
};

/* Creates an unconnected stream, which is closed like any other. */
struct net_stream *net_stream_new(uv_loop_t *loop, bool is_unix,
    const struct net_stream_config *config, const struct net_stream_ops *ops, void *data);
/* Starts the handshake or opens the stream once its socket is connected. */
void net_stream_connected(struct net_stream *stream);
/* Starts closing the stream. Only the first reason is kept. */
void net_stream_shut(struct net_stream *stream, enum err reason, const char *text);
/* Frees the listener if it is closed and its last stream is gone. */
void net_listener_release(struct net_listener *listener);
