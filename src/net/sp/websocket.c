/* Parser for WebSocket upgrade requests, and an incremental frame scanner. */
#include "net/sp/websocket.h"

#include <assert.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <strings.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"

#define ACCEPT_GUID "258EAFA5-E914-47DA-95CA-C5AB0DC85B11" /* RFC 6455, section 1.3 */

static const struct {
	const char *path, *subprotocol;
} routes[] = {
	[SP_FEED] = { "/feed/", "pub.sp.nanomsg.org" },
	[SP_RPC] = { "/rpc", "rep.sp.nanomsg.org" },
	[SP_REPORT] = { "/report", "rep.sp.nanomsg.org" },
};

const char *
sp_route_path(enum sp_route route)
{
	return routes[route].path;
}

/* -- Upgrade requests (RFC 6455, section 4.2.1) ---------------------------- */

/* Removes the first line from `text` and returns it. `text` ends with CRLF. */
static struct str
next_line(struct str *text)
{
	struct str line = str_from(text->p, (size_t)str_find(*text, STR("\r\n"), 0));

	*text = str_from(text->p + line.len + 2, text->len - line.len - 2);
	return line;
}

/* Returns the trimmed value of the first header `name`, or a NULL string. */
static struct str
find_header(struct str headers, const char *name)
{
	size_t len = strlen(name);

	while (headers.len != 0) {
		struct str line = next_line(&headers);

		if (line.len <= len || line.p[len] != ':' || strncasecmp(line.p, name, len) != 0)
			continue;
		line = str_from(line.p + len + 1, line.len - len - 1);
		while (line.len != 0 && (line.p[0] == ' ' || line.p[0] == '\t'))
			line = str_from(line.p + 1, line.len - 1);
		while (line.len != 0 && line.p[line.len - 1] == ' ')
			line.len--;
		return line;
	}
	return str_from(NULL, 0);
}

struct str
sp_feed_name(char out[SP_FEED_NAME_SIZE], struct str region, bool summary)
{
	(void)snprintf(out, SP_FEED_NAME_SIZE, STR_FMT "%s", STR_ARG(region),
	    summary ? SP_SUMMARY_SUFFIX : "");
	return str_from_c(out);
}

bool
sp_feed_is_summary(struct str feed)
{
	return str_ends_with(feed, STR(SP_SUMMARY_SUFFIX));
}

struct str
sp_feed_region(struct str feed)
{
	return str_from(feed.p,
	    feed.len - (sp_feed_is_summary(feed) ? strlen(SP_SUMMARY_SUFFIX) : 0));
}

static bool
parse_path(struct str path, struct ws_upgrade *upgrade)
{
	struct str prefix = str_from_c(routes[SP_FEED].path), feed, region;

	if (!str_starts_with(path, prefix)) {
		upgrade->route = str_eq_c(path, routes[SP_RPC].path) ? SP_RPC : SP_REPORT;
		return str_eq_c(path, routes[upgrade->route].path);
	}
	feed = str_from(path.p + prefix.len, path.len - prefix.len);
	region = sp_feed_region(feed);
	/* nng would resolve dot segments to another path. */
	if (!name_is_valid(NAME_ID, region) || str_eq_c(region, ".") || str_eq_c(region, ".."))
		return false;
	upgrade->route = SP_FEED;
	memcpy(upgrade->feed, feed.p, feed.len);
	return true;
}

static bool
parse_key(struct str key, struct ws_upgrade *upgrade)
{
	static const char base64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				     "abcdefghijklmnopqrstuvwxyz0123456789+/=";

	if (key.len != WS_KEY_BYTES)
		return false;
	memcpy(upgrade->key, key.p, key.len);
	return strspn(upgrade->key, base64) == WS_KEY_BYTES;
}

static bool
has_nul_or(struct str text, const char *characters)
{
	for (size_t i = 0; i < text.len; i++)
		if (strchr(characters, text.p[i]) != NULL)
			return true;
	return false;
}

/* Returns true if a proxy might take the first frames for a body: a header announces one, or is so
 * malformed that it may hide such a header. */
static bool
may_have_body(struct str headers)
{
	struct str line;

	while ((line = next_line(&headers)).len != 0) {
		struct str field = str_from(line.p, line.len + 2);
		struct str length = find_header(field, "Content-Length");
		ptrdiff_t colon = str_find(line, STR(":"), 0);

		if (colon <= 0 || has_nul_or(str_from(line.p, (size_t)colon), " \t\v\f") ||
		    has_nul_or(line, "\r\n") || (length.p != NULL && !str_eq_c(length, "0")) ||
		    find_header(field, "Transfer-Encoding").p != NULL)
			return true;
	}
	return false;
}

static enum err
parse_headers(struct str headers, const char *address, struct ws_upgrade *upgrade,
    struct diag *diag)
{
	const char *subprotocol = routes[upgrade->route].subprotocol;
	struct str offered = find_header(headers, "Sec-WebSocket-Protocol");
	struct str origin = find_header(headers, "Origin");

	if (may_have_body(headers))
		return err_set(diag, ERR_INVAL,
		    "the upgrade request has a body or a malformed header");
	if (!str_eq_c(find_header(headers, "Sec-WebSocket-Version"), "13") ||
	    !parse_key(find_header(headers, "Sec-WebSocket-Key"), upgrade))
		return err_set(diag, ERR_INVAL, "expected a WebSocket upgrade request, version 13");
	if (offered.len == 0 || str_find(offered, str_from_c(subprotocol), 0) < 0)
		return err_set(diag, ERR_INVAL, "%s%s requires the subprotocol %s",
		    routes[upgrade->route].path, upgrade->feed, subprotocol);
	/* Some client libraries send the server's own address as their origin. */
	upgrade->cross_origin = origin.p != NULL &&
	    !(origin.len == strlen("http://") + strlen(address) &&
		str_ends_with(origin, str_from_c(address)));
	return OK;
}

enum err
ws_upgrade_parse(struct str request, const char *address, struct ws_upgrade *ret, struct diag *diag)
{
	const struct str method = STR("GET "), version = STR(" HTTP/1.1");
	ptrdiff_t end = str_find(request, STR("\r\n\r\n"), 0);
	struct ws_upgrade upgrade = { 0 };
	struct str line;
	enum err e;

	if (!str_starts_with(request, method) && !str_starts_with(method, request))
		return err_set(diag, ERR_INVAL, "expected an HTTP GET request");
	if (end < 0 && request.len < LIMIT_UPGRADE_BYTES)
		return ERR_BUSY;
	if (end < 0) {
		limit_reached(LIMIT_ID_UPGRADE_BYTES);
		return err_set(diag, ERR_INVAL, "the upgrade request exceeds %d bytes",
		    LIMIT_UPGRADE_BYTES);
	}
	if ((size_t)end + 4 != request.len)
		return err_set(diag, ERR_INVAL, "data follows the upgrade request");
	line = next_line(&request);
	if (line.len < method.len + version.len || !str_ends_with(line, version))
		return err_set(diag, ERR_INVAL, "expected an HTTP/1.1 request");
	if (!parse_path(str_from(line.p + method.len, line.len - method.len - version.len),
		&upgrade))
		return err_set(diag, ERR_NOTFOUND,
		    "unknown path: this port serves /feed/REGION, /rpc and /report");
	e = parse_headers(request, address, &upgrade, diag);
	if (e == OK)
		*ret = upgrade;
	return e;
}

void
ws_upgrade_write(const struct ws_upgrade *upgrade, const char *address, struct buf *out)
{
	buf_printf(out,
	    "GET %s%s HTTP/1.1\r\n"
	    "Host: %s\r\n"
	    "Connection: Upgrade\r\n"
	    "Upgrade: websocket\r\n"
	    "Sec-WebSocket-Version: 13\r\n"
	    "Sec-WebSocket-Key: %s\r\n"
	    "Sec-WebSocket-Protocol: %s\r\n\r\n",
	    routes[upgrade->route].path, upgrade->feed, address, upgrade->key,
	    routes[upgrade->route].subprotocol);
}

void
ws_upgrade_accept(struct str request, struct buf *out)
{
	struct str key = find_header(request, "Sec-WebSocket-Key");
	struct str subprotocol = find_header(request, "Sec-WebSocket-Protocol");
	unsigned char digest[SHA_DIGEST_LENGTH], accept[2 * SHA_DIGEST_LENGTH];
	char text[WS_KEY_BYTES + sizeof(ACCEPT_GUID)];

	(void)snprintf(text, sizeof(text), STR_FMT ACCEPT_GUID, STR_ARG(key));
	SHA1((const unsigned char *)text, strlen(text), digest);
	EVP_EncodeBlock(accept, digest, sizeof(digest));
	buf_printf(out,
	    "HTTP/1.1 101 Switching Protocols\r\n"
	    "Connection: Upgrade\r\n"
	    "Upgrade: websocket\r\n"
	    "Sec-WebSocket-Accept: %s\r\n"
	    "Sec-WebSocket-Protocol: " STR_FMT "\r\n\r\n",
	    (const char *)accept, STR_ARG(subprotocol));
}

/* -- Frames (RFC 6455, section 5.2) ---------------------------------------- */

enum {
	FRAME_FINAL = 0x80, /* in the first byte */
	FRAME_OPCODE = 0x0f,
	FRAME_CONTROL = 0x08,
	OPCODE_CLOSE = 0x08,
	FRAME_MASKED = 0x80, /* in the second byte */
	FRAME_LENGTH = 0x7f,
	FRAME_LENGTH_16 = 126,
	FRAME_LENGTH_64 = 127,
};

/* Returns the size of the extended length field. */
static unsigned
length_bytes(const unsigned char *header)
{
	unsigned code = header[1] & FRAME_LENGTH;

	return code == FRAME_LENGTH_64 ? 8 : code == FRAME_LENGTH_16 ? 2 : 0;
}

uint64_t
ws_payload_length(const unsigned char *header)
{
	unsigned n = length_bytes(header);
	uint64_t len = n == 0 ? header[1] & FRAME_LENGTH : 0;

	for (unsigned i = 0; i < n; i++)
		len = len << 8 | header[2 + i];
	return len;
}

size_t
ws_scanner_wanted(const struct ws_scanner *scanner)
{
	if (scanner->payload_left != 0)
		return (size_t)scanner->payload_left;
	if (scanner->n_header < 2)
		return 2 - scanner->n_header;
	return 2 + length_bytes(scanner->header) + (scanner->header[1] & FRAME_MASKED ? 4 : 0) -
	    scanner->n_header;
}

/* nng queues a pong for every ping, without limit. */
static enum err
count_control_frame(struct ws_scanner *scanner, uint64_t len, int64_t now_ns, struct diag *diag)
{
	if (len > WS_CONTROL_PAYLOAD_MAX)
		return err_set(diag, ERR_INVAL, "a control frame is too long");
	if (now_ns - scanner->control_since_ns >= NS_PER_S) {
		scanner->control_since_ns = now_ns;
		scanner->n_control = 0;
	}
	if (++scanner->n_control > LIMIT_CONTROL_FRAMES) {
		limit_reached(LIMIT_ID_CONTROL_FRAMES);
		return err_set(diag, ERR_LIMIT, "more than %d control frames per second",
		    LIMIT_CONTROL_FRAMES);
	}
	return OK;
}

/* nng keeps any number of empty fragments, and its dialers ignore the size limit. */
static enum err
count_data_frame(struct ws_scanner *scanner, uint64_t len, struct diag *diag)
{
	if (len > WS_MESSAGE_MAX - scanner->message_declared)
		return err_set(diag, ERR_LIMIT, "a message exceeds %d bytes", SP_MESSAGE_MAX);
	scanner->message_declared += (size_t)len;
	if (++scanner->n_fragments > LIMIT_MESSAGE_FRAGMENTS) {
		limit_reached(LIMIT_ID_MESSAGE_FRAGMENTS);
		return err_set(diag, ERR_LIMIT, "a message has more than %d fragments",
		    LIMIT_MESSAGE_FRAGMENTS);
	}
	return OK;
}

static enum err
begin_payload(struct ws_scanner *scanner, int64_t now_ns, struct diag *diag)
{
	uint64_t len = ws_payload_length(scanner->header);

	/* nng 1.10 aborts if a close frame arrives after it has stopped waiting
	 * for one, so it must see only the end of the connection. */
	if ((scanner->header[0] & FRAME_OPCODE) == OPCODE_CLOSE)
		return err_set(diag, ERR_CLOSED, "the peer closed the connection");
	scanner->payload_left = len;
	return scanner->header[0] & FRAME_CONTROL ?
	    count_control_frame(scanner, len, now_ns, diag) :
	    count_data_frame(scanner, len, diag);
}

enum err
ws_scan(struct ws_scanner *scanner, struct str bytes, int64_t now_ns, bool *ret_complete,
    struct diag *diag)
{
	bool complete = false;

	assert(bytes.len != 0 && bytes.len <= ws_scanner_wanted(scanner));
	scanner->partial += bytes.len;
	if (scanner->payload_left != 0) {
		scanner->payload_left -= bytes.len;
	} else {
		enum err e = OK;

		memcpy(scanner->header + scanner->n_header, bytes.p, bytes.len);
		scanner->n_header += (unsigned)bytes.len;
		if (ws_scanner_wanted(scanner) == 0)
			e = begin_payload(scanner, now_ns, diag);
		if (e != OK)
			return e;
	}
	if (ws_scanner_wanted(scanner) == 0) { /* The frame has ended. */
		complete = (scanner->header[0] & (FRAME_FINAL | FRAME_CONTROL)) == FRAME_FINAL;
		scanner->n_header = 0;
		if (complete)
			scanner->message_declared = scanner->n_fragments = 0;
		if (scanner->n_fragments == 0)
			scanner->partial = 0;
	}
	*ret_complete = complete;
	return OK;
}
