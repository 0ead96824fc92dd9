/* Inside of net: a stream and its listener, for stream.c and listen.c. */
#pragma once

#include "net/io/conn_limit.h"
#include "net/io/stream.h"

union net_handle {
	uv_handle_t handle;
	uv_stream_t stream;
	uv_tcp_t tcp;
	uv_pipe_t pipe;
};

enum stream_state { CONNECTING, GREETING, OPENED, FINISHING, CLOSING };

struct net_stream {
	union net_handle h;
	uv_timer_t timer;
	uv_connect_t connect;
	struct net_stream_config config;
	const struct net_stream_ops *ops;
	void *data;
	struct net_listener *listener; /* that accepted it, or NULL */
	struct place place; /* there */
	enum stream_state state;
	bool quiet; /* the owner never heard of it, and will not of its end */
	bool paused, parsing;
	/* Since when it waits, with what came in `raw`, for its turn to greet, ms;
	 * 0 = it does not. */
	uint64_t waits_at;
	bool greeted; /* in a framing with a greeting */
	uint64_t rest_until; /* paused for so long; 0 = until it is resumed */
	struct pki_session *session; /* NULL: in the clear, or nothing came */
	unsigned n_open; /* handles that are not closed */
	enum err why;
	struct diag diag;
	struct buf in;
	struct buf raw; /* what came, before TLS has read it */
	struct buf gathered; /* frames that wait for the end of this turn */
	size_t queued; /* bytes that the socket has not taken */
	size_t left_before; /* at the last tick */
	uint64_t connect_at, frame_at, idle_at, write_at; /* since when, ms */
	char peer[NET_ADDRESS_TEXT_MAX];
};

struct net_listener {
	union net_handle h;
	struct net_listener_config config;
	const struct net_stream_ops *ops;
	void *data;
	struct net_address address;
	unsigned n_streams; /* whose memory is not free */
	struct places places;
	struct net_greeting greeting; /* where it shares none */
	bool closing, closed;
};

/* A stream without a socket; closed as all are. */
struct net_stream *net_stream_new(uv_loop_t *loop, bool is_unix,
    const struct net_stream_config *config, const struct net_stream_ops *ops,
    void *data);
/* Its socket is connected. */
void net_stream_connected(struct net_stream *stream);
/* Begins the end; the first reason counts. */
void net_stream_shut(struct net_stream *stream, enum err why, const char *text);
/* One of the listener's streams is gone, or it closed itself: frees it with the
 * last. */
void net_listener_release(struct net_listener *listener);
