/* Tests the WebSocket upgrade parser and the frame scanner. */
#include "base/resource_limits.h"
#include "net/sp/websocket.h"
#include "unit/harness.h"

#define ADDRESS "127.0.0.1:7410"
#define VERSION_LINE "Sec-WebSocket-Version: 13\r\n"
#define KEY "sec-websocket-key:  dGhlIHNhbXBsZSBub25jZQ== \r\n"
#define PUB VERSION_LINE KEY "Sec-WebSocket-Protocol: pub.sp.nanomsg.org\r\n"
#define REP VERSION_LINE KEY "Sec-WebSocket-Protocol: x, rep.sp.nanomsg.org\r\n"
#define GET(path, headers) "GET " path " HTTP/1.1\r\n" headers "\r\n"

static enum err
parse(const char *request, struct ws_upgrade *ret)
{
	return ws_upgrade_parse(str_from_c(request), ADDRESS, ret, NULL);
}

TEST(invalid_requests_are_classified)
{
	static const struct {
		const char *request;
		enum err expected;
	} cases[] = {
		{ "GE", ERR_BUSY },
		{ "GET /rpc HTTP/1.1\r\n" REP, ERR_BUSY },
		{ "\x16\x03", ERR_INVAL }, /* a TLS handshake */
		{ "GET HTTP/1.1\r\n\r\n", ERR_INVAL },
		{ "GET /rpc HTTP/1.0\r\n" REP "\r\n", ERR_INVAL },
		{ GET("/rpc", REP) "x", ERR_INVAL },
		{ GET("/rpc", PUB), ERR_INVAL },
		{ GET("/rpc", VERSION_LINE KEY), ERR_INVAL },
		{ GET("/rpc", "Sec-WebSocket-Key: %41hlIHNhbXBsZSBub25jZQ==\r\n" REP), ERR_INVAL },
		{ GET("/rpc", REP "Content-Length: 0\r\nContent-Length: 9\r\n"), ERR_INVAL },
		{ GET("/rpc", REP "Content-Length : 9\r\n"), ERR_INVAL },
		{ GET("/rpc", REP "Transfer-Encoding: chunked\r\n"), ERR_INVAL },
		{ GET("/rpc", REP "A: b\nContent-Length: 9\r\n"), ERR_INVAL },
		{ GET("/rpc", REP "A: b\r\n c\r\n"), ERR_INVAL },
		{ GET("/", REP), ERR_NOTFOUND },
		{ GET("/rpc%41", REP), ERR_NOTFOUND },
		{ GET("/feed/", PUB), ERR_NOTFOUND },
		{ GET("/feed/..", PUB), ERR_NOTFOUND },
		{ GET("/feed/e%75", PUB), ERR_NOTFOUND },
		{ GET("/feed/us/../eu", PUB), ERR_NOTFOUND },
		{ GET("/feed/us?x=/feed/eu", PUB), ERR_NOTFOUND },
	};
	struct ws_upgrade upgrade;
	char endless[LIMIT_UPGRADE_BYTES + 1] = "GET ";

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		if (parse(cases[i].request, &upgrade) != cases[i].expected)
			fail_msg("%s", cases[i].request);
	memset(endless + 4, 'a', LIMIT_UPGRADE_BYTES - 4);
	assert_int_equal(parse(endless, &upgrade), ERR_INVAL);
}

TEST(canonical_request_drops_other_headers)
{
	struct ws_upgrade upgrade;
	struct buf out = { 0 };

	assert_int_equal(parse(GET("/feed/eu-1", "Host: ctl1\r\nContent-Length: 0\r\n" PUB),
			     &upgrade),
	    OK);
	assert_int_equal(upgrade.route, SP_FEED);
	assert_string_equal(upgrade.feed, "eu-1");
	ws_upgrade_write(&upgrade, ADDRESS, &out);
	assert_non_null(strstr(buf_cstr(&out), "Host: " ADDRESS "\r\n"));
	assert_null(strstr(buf_cstr(&out), "Content-Length"));
	buf_fini(&out);
}

TEST(foreign_origin_is_detected)
{
	struct ws_upgrade upgrade;

	assert_int_equal(parse(GET("/report", REP), &upgrade), OK);
	assert_true(upgrade.route == SP_REPORT && !upgrade.cross_origin);
	assert_int_equal(parse(GET("/rpc", REP "Origin: http://" ADDRESS "\r\n"), &upgrade), OK);
	assert_false(upgrade.cross_origin);
	assert_int_equal(parse(GET("/rpc", REP "Origin: http://x." ADDRESS "\r\n"), &upgrade), OK);
	assert_true(upgrade.cross_origin);
}

/* Scans `bytes` at time `now_ns`, and adds the complete messages to `*n_messages`. */
static enum err
scan(struct ws_scanner *scanner, struct str bytes, int64_t now_ns, unsigned *n_messages)
{
	for (size_t at = 0, len; at < bytes.len; at += len) {
		bool complete;
		enum err e;

		len = MIN(bytes.len - at, ws_scanner_wanted(scanner));
		e = ws_scan(scanner, str_from(bytes.p + at, len), now_ns, &complete, NULL);
		if (e != OK)
			return e;
		*n_messages += complete;
	}
	return OK;
}

TEST(message_ends_with_its_final_fragment)
{
	struct ws_scanner scanner = { 0 };
	unsigned n = 0;

	assert_int_equal(scan(&scanner,
			     STR("\x02\x82maskhi"
				 "\x89\x00"),
			     0, &n),
	    OK);
	assert_true(n == 0 && scanner.partial != 0);
	assert_int_equal(scan(&scanner, STR("\x80\x7e\x00\x03xyz"), 0, &n), OK);
	assert_true(n == 1 && scanner.partial == 0);
	assert_int_equal(scan(&scanner,
			     STR("\x82\x00"
				 "\x8a\x01x"),
			     0, &n),
	    OK);
	assert_true(n == 2 && scanner.partial == 0);
}

TEST(oversized_frames_are_rejected_at_their_header)
{
	unsigned n = 0;

	assert_int_equal(scan(&(struct ws_scanner){ 0 },
			     STR("\x82\x7f\xff\xff\xff\xff\xff\xff\xff\xff"), 0, &n),
	    ERR_LIMIT);
	assert_int_equal(scan(&(struct ws_scanner){ .message_declared = SP_MESSAGE_MAX },
			     STR("\x80\x7e\x01\x00"), 0, &n),
	    ERR_LIMIT);
	assert_int_equal(scan(&(struct ws_scanner){ 0 }, STR("\x89\x7e\x00\x7e"), 0, &n),
	    ERR_INVAL);
}

TEST(empty_fragments_are_limited)
{
	struct ws_scanner scanner = { 0 };
	unsigned n = 0;

	for (int i = 0; i < LIMIT_MESSAGE_FRAGMENTS; i++)
		assert_int_equal(scan(&scanner, STR("\x00\x00"), 0, &n), OK);
	assert_int_equal(scan(&scanner, STR("\x00\x00"), 0, &n), ERR_LIMIT);
}

TEST(pings_are_limited_per_second)
{
	struct ws_scanner scanner = { 0 };
	unsigned n = 0;

	for (int i = 0; i < 2 * LIMIT_CONTROL_FRAMES; i++)
		assert_int_equal(scan(&scanner, STR("\x89\x00"),
				     i / LIMIT_CONTROL_FRAMES * NS_PER_S, &n),
		    OK);
	assert_int_equal(scan(&scanner, STR("\x89\x00"), NS_PER_S, &n), ERR_LIMIT);
}

TEST(close_frame_never_reaches_nng)
{
	struct ws_scanner server = { 0 }, client = { 0 };
	unsigned n = 0;

	assert_int_equal(scan(&server, STR("\x88\x82mask"), 0, &n), ERR_CLOSED);
	assert_int_equal(scan(&client, STR("\x88\x00"), 0, &n), ERR_CLOSED);
}
