/* Validation of WebSocket traffic (RFC 6455) before nng parses it.
 *
 * nng's HTTP and WebSocket parsers are not safe against a hostile peer, so the
 * TLS engine checks their input with these functions. They do no I/O. */
#pragma once

#include <stdint.h>

#include "base/base.h"
#include "base/name_validation.h"

enum {
	SP_MESSAGE_MAX = 1 << 20, /* bytes of a message, without nng's header */
	WS_MESSAGE_MAX = SP_MESSAGE_MAX + 64, /* with it */
	WS_KEY_BYTES = 24,
	WS_FRAME_HEADER_MAX = 14,
	WS_CONTROL_PAYLOAD_MAX = 125,
};

/* The sockets that share a controller's agent port. */
enum sp_route { SP_FEED, SP_RPC, SP_REPORT };

/* The name of a feed is its region, or that and this suffix. */
#define SP_SUMMARY_SUFFIX "/summary"
enum { SP_FEED_NAME_SIZE = NAME_ID_BYTES + sizeof(SP_SUMMARY_SUFFIX) };

/* Writes the name of a feed of `region` to `out`, and returns it. */
struct str sp_feed_name(char out[SP_FEED_NAME_SIZE], struct str region, bool summary);

/* Returns true if `feed` names a summary feed. */
bool sp_feed_is_summary(struct str feed);

/* Returns the region in the name of a feed. */
struct str sp_feed_region(struct str feed);

/* Returns "/feed/", "/rpc" or "/report". A feed's path continues with its name. */
const char *sp_route_path(enum sp_route route);

/* The parts of an HTTP upgrade request that nng needs. */
struct ws_upgrade {
	enum sp_route route;
	char feed[SP_FEED_NAME_SIZE]; /* empty unless `route` is SP_FEED */
	char key[WS_KEY_BYTES + 1];
	bool cross_origin; /* sent by a web page of another origin */
};

/* Parses the bytes received so far by the server at `address` (HOST:PORT).
 * Returns ERR_BUSY if the request is incomplete, ERR_NOTFOUND for an unknown
 * path, and ERR_INVAL for anything else that is not an upgrade request. */
[[nodiscard]] enum err ws_upgrade_parse(struct str request, const char *address,
    struct ws_upgrade *ret, struct diag *diag);

/* Appends the canonical form of a request, which nng receives in place of the
 * original. nng 1.5 overruns a buffer on a percent escape in the path (nng issue
 * 1595), and routes a request only if its Host header names the listener. */
void ws_upgrade_write(const struct ws_upgrade *upgrade, const char *address, struct buf *out);

/* Appends the response that accepts `request`, a complete upgrade request of nng. */
void ws_upgrade_accept(struct str request, struct buf *out);

/* Returns the payload length that a complete frame header declares. */
uint64_t ws_payload_length(const unsigned char *header);

/* Follows the frame boundaries in one direction of a connection, to enforce the
 * limits that nng lacks. Zero-initialize it. */
struct ws_scanner {
	unsigned char header[WS_FRAME_HEADER_MAX];
	unsigned n_header; /* bytes of the current frame's header */
	uint64_t payload_left; /* bytes that the current frame still lacks */
	size_t message_declared; /* payload bytes of the current message's frames */
	size_t partial; /* bytes received of an incomplete message or frame */
	unsigned n_fragments; /* frames of the current message */
	unsigned n_control; /* control frames since `control_since_ns` */
	int64_t control_since_ns;
};

/* Returns how many bytes can be scanned next without crossing the end of a frame
 * header or payload. This is at least 1. */
size_t ws_scanner_wanted(const struct ws_scanner *scanner);

/* Scans 1 to ws_scanner_wanted() bytes, and sets `*ret_complete` if they end a
 * message. `now_ns` is monotonic. Returns ERR_LIMIT or ERR_INVAL if the
 * connection must be closed, and ERR_CLOSED at the header of a close frame. */
[[nodiscard]] enum err ws_scan(struct ws_scanner *scanner, struct str bytes, int64_t now_ns,
    bool *ret_complete, struct diag *diag);
