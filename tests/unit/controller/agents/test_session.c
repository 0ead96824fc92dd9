/* Tests agent sessions over real TLS sockets. The test acts as the agent, so
 * that it can misbehave. */
#include "unit/net/pki/fixture.h"

#include "controller/agents/server_internal.h"

enum { WAIT_MS = 10000, SECOND = 1000000000 };

static struct env {
	struct pki_fixture *certs;
	uv_loop_t loop;
	struct runtime rt;
	struct agent_server server;
	struct arena *arena;
	struct pki *agent;
	struct bus *req;
	uv_timer_t timer;
	/* The last message that the controller received. */
	struct agent_peer peer;
	enum err claim; /* result of the identity check */
	unsigned n_received;
	struct buf response; /* the last response */
	bool answered;
} w;

/* Echoes the message. */
static void
on_message(void *owner, struct str bytes, uint64_t reply)
{
	struct wire_message message;
	struct str plaintext;

	if (!agent_session_receive(owner, w.server.rep, bytes, reply, &w.peer,
		&plaintext))
		return;
	w.n_received++;
	assert_int_equal(wire_decode(w.arena, plaintext, WIRE_CHANNEL_AGENT,
	    &message, NULL), OK);
	w.claim = agent_peer_check(&w.peer, message.fields, NULL);
	agent_session_respond(&w.server, w.server.rep, &w.peer, plaintext);
}

static void
on_answer(void *arg, struct str bytes)
{
	UNUSED(arg);
	buf_clear(&w.response);
	buf_add_str(&w.response, bytes);
	w.answered = true;
	uv_stop(&w.loop);
}

static void
on_timeout(uv_timer_t *timer)
{
	UNUSED(timer);
	fail_msg("no answer");
}

/* Sends `bytes` and returns the response. */
static struct str
round_trip(struct str bytes)
{
	w.answered = false;
	assert_int_equal(bus_ask(w.req, bytes, on_answer, NULL), OK);
	uv_timer_start(&w.timer, on_timeout, WAIT_MS, 0);
	while (!w.answered)
		uv_run(&w.loop, UV_RUN_DEFAULT);
	uv_timer_stop(&w.timer);
	return buf_str(&w.response);
}

static struct pki *
issue(const char *name, int64_t valid_ns)
{
	const char *folder = arena_printf(w.certs->arena, "f%u",
	    (unsigned)rng_os_u64());

	certs_issue(w.certs, "ours", name, valid_ns, folder);
	return certs_open(w.certs, folder);
}

static struct bus *
open_bus(enum bus_kind kind, struct pki *pki)
{
	struct diag diag = { 0 };
	struct bus *bus = NULL;

	if (bus_open(&w.loop, kind, kind == BUS_REP ? on_message : NULL,
	    &w.server, &bus, &diag) != OK)
		fail_msg("%s", diag.text);
	if (pki != NULL)
		bus_secure(bus, pki);
	return bus;
}

/* Starts both ends, with TLS credentials if `secure` is set. */
static void
start(bool secure)
{
	struct diag diag = { 0 };
	void *certs;
	char url[64];

	w = (struct env){ .arena = arena_new() };
	assert_int_equal(certs_setup(&certs), 0);
	w.certs = certs;
	w.server.rt = &w.rt;
	assert_int_equal(uv_loop_init(&w.loop), 0);
	assert_int_equal(uv_timer_init(&w.loop, &w.timer), 0);
	if (secure) {
		w.rt.pki = issue("member/1", CERT_YEAR_NS / 2);
		w.agent = issue("agent/eu/n1", CERT_YEAR_NS / 2);
	}
	agent_sessions_open(&w.server);
	w.server.rep = open_bus(BUS_REP, w.rt.pki);
	w.req = open_bus(BUS_REQ, w.agent);
	if (bus_listen(w.server.rep, "tcp://127.0.0.1:0", false, &diag) != OK)
		fail_msg("%s", diag.text);
	snprintf(url, sizeof(url), "tcp://127.0.0.1:%u", bus_port(w.server.rep));
	assert_int_equal(bus_dial(w.req, url, &diag), OK);
}

static int
setup(void **state)
{
	UNUSED(state);
	start(true);
	return 0;
}

static int
setup_insecure(void **state)
{
	UNUSED(state);
	start(false);
	return 0;
}

static int
teardown(void **state)
{
	void *certs = w.certs;

	UNUSED(state);
	agent_sessions_close(&w.server);
	map_fini(&w.server.sessions);
	buf_fini(&w.server.plaintext);
	buf_fini(&w.response);
	bus_close(w.req);
	bus_close(w.server.rep);
	uv_close((uv_handle_t *)&w.timer, NULL);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w.loop), 0);
	pki_close(w.rt.pki);
	pki_close(w.agent);
	arena_free(w.arena);
	return certs_teardown(&certs);
}

/* The agent's side */

static struct seal *
handshake(const struct pki *pki, struct seal_tuning *tuning)
{
	struct buf hello = { 0 };
	struct seal *seal = seal_new(pki, &hello);
	struct diag diag = { 0 };

	if (seal_welcomed(seal, pki, round_trip(buf_str(&hello)), tuning, &diag) !=
	    OK)
		fail_msg("%s", diag.text);
	buf_fini(&hello);
	return seal;
}

static void
write_bye(struct buf *out, const char *agent)
{
	assert_int_equal(wire_encode_fields(WIRE_BYE,
	    (const struct wire_field[]){ { "agent", value_string_c(agent) },
	    { "epoch", value_int(1) }, { NULL, VALUE_UNDEF } }, STR(""), out,
	    NULL), OK);
}

static void
write_ack(struct buf *out, const char *agent, const char *region)
{
	assert_int_equal(wire_encode_fields(WIRE_ACK,
	    (const struct wire_field[]){ { "agent", value_string_c(agent) },
	    { "region", value_string_c(region) },
	    { "generation", value_int(1) }, { "revision", value_int(1) },
	    { NULL, VALUE_UNDEF } }, STR(""), out, NULL), OK);
}

/* Sends a message in the session. Returns true if it was echoed. */
static bool
send_sealed(struct seal *seal, const struct buf *message)
{
	struct buf sealed = { 0 }, plain = { 0 };
	uint64_t number = seal_ask(seal, buf_str(message), &sealed);
	struct str answer = round_trip(buf_str(&sealed));
	bool ok = seal_kind_of(answer) == SEAL_MESSAGE;

	if (ok) {
		assert_int_equal(seal_answered(seal, number, answer, &plain,
		    NULL), OK);
		assert_true(str_eq(buf_str(&plain), buf_str(message)));
	}
	buf_fini(&sealed);
	buf_fini(&plain);
	return ok;
}

static enum seal_why
last_rejection(void)
{
	return seal_kind_of(buf_str(&w.response)) == SEAL_REFUSAL ?
	    seal_why_of(buf_str(&w.response)) : 0;
}

/* Tests */

static void
sender_is_identified_by_certificate(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = handshake(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_ack(&message, "n1", "eu");
	assert_true(send_sealed(seal, &message));
	assert_string_equal(w.peer.agent, "n1");
	assert_string_equal(w.peer.region, "eu");
	assert_int_equal(w.claim, OK);
	buf_fini(&message);
	seal_free(seal);
}

static void
false_identity_claim_is_denied(void **state)
{
	const struct {
		const char *agent, *region;
	} claims[] = { { "n2", "eu" }, { "n1", "us" }, { "n1", "*" },
		{ "n1", "eu2" } };
	struct seal_tuning tuning;
	struct seal *seal = handshake(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(claims); i++) {
		buf_clear(&message);
		write_ack(&message, claims[i].agent, claims[i].region);
		assert_true(send_sealed(seal, &message));
		assert_int_equal(w.claim, ERR_DENIED);
	}
	/* A message without a region uses the certificate's. */
	buf_clear(&message);
	write_bye(&message, "n1");
	assert_true(send_sealed(seal, &message));
	assert_int_equal(w.claim, OK);
	buf_clear(&message);
	write_bye(&message, "n2");
	assert_true(send_sealed(seal, &message));
	assert_int_equal(w.claim, ERR_DENIED);
	buf_fini(&message);
	seal_free(seal);
}

static void
replayed_message_is_rejected(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = handshake(w.agent, &tuning);
	struct buf message = { 0 }, sealed = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	IGNORE_RESULT(seal_ask(seal, buf_str(&message), &sealed));
	assert_int_equal(seal_kind_of(round_trip(buf_str(&sealed))), SEAL_MESSAGE);
	IGNORE_RESULT(round_trip(buf_str(&sealed)).len);
	assert_int_equal(last_rejection(), SEAL_REPEATED);
	assert_int_equal(w.n_received, 1);
	buf_fini(&message);
	buf_fini(&sealed);
	seal_free(seal);
}

static void
message_without_a_session_is_rejected(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = handshake(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	IGNORE_RESULT(round_trip(buf_str(&message)).len); /* unencrypted */
	assert_int_equal(last_rejection(), SEAL_UNKNOWN);
	IGNORE_RESULT(round_trip(STR("")).len);
	assert_int_equal(last_rejection(), SEAL_UNKNOWN);
	agent_sessions_close(&w.server); /* as after a certificate rotation */
	assert_false(send_sealed(seal, &message));
	assert_int_equal(last_rejection(), SEAL_UNKNOWN);
	assert_int_equal(w.n_received, 0);
	seal_free(seal);
	seal = handshake(w.agent, &tuning);
	assert_true(send_sealed(seal, &message));
	buf_fini(&message);
	seal_free(seal);
}

static void
session_expires_when_idle_or_with_certificate(void **state)
{
	struct pki *brief = issue("agent/eu/n1", (int64_t)20 * SECOND);
	int64_t now_ns = clock_mono_ns();
	struct seal_tuning tuning;
	struct seal *seal = handshake(brief, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	agent_sessions_expire(&w.server, now_ns + (int64_t)15 * SECOND);
	assert_true(send_sealed(seal, &message));
	agent_sessions_expire(&w.server, now_ns + (int64_t)25 * SECOND);
	assert_false(send_sealed(seal, &message));
	seal_free(seal);
	seal = handshake(w.agent, &tuning);
	agent_sessions_expire(&w.server, now_ns + (int64_t)50 * SECOND);
	assert_true(send_sealed(seal, &message));
	agent_sessions_expire(&w.server, now_ns + (int64_t)90 * SECOND);
	assert_false(send_sealed(seal, &message));
	assert_int_equal(w.server.sessions.n, 0);
	buf_fini(&message);
	seal_free(seal);
	pki_close(brief);
}

static void
expect_rejection(const struct pki *pki, enum seal_why why)
{
	struct buf hello = { 0 };

	seal_free(seal_new(pki, &hello));
	IGNORE_RESULT(round_trip(buf_str(&hello)).len);
	assert_int_equal(last_rejection(), why);
	assert_int_equal(w.server.sessions.n, 0);
	buf_fini(&hello);
}

static void
invalid_and_excess_handshakes_are_rejected(void **state)
{
	struct pki *member = issue("member/2", CERT_YEAR_NS / 2);
	struct pki *late = issue("agent/eu/n1", -NS_PER_S);
	struct seal_tuning tuning;
	struct buf hello = { 0 };

	UNUSED(state);
	expect_rejection(member, SEAL_STRANGER);
	expect_rejection(late, SEAL_STRANGER);
	seal_free(seal_new(w.agent, &hello));
	hello.data[1]++; /* the protocol version */
	IGNORE_RESULT(round_trip(buf_str(&hello)).len);
	assert_int_equal(last_rejection(), SEAL_VERSION);
	w.server.n_handshakes = 1000; /* exceeds the limit per second */
	expect_rejection(w.agent, SEAL_BUSY);
	agent_sessions_expire(&w.server, clock_mono_ns());
	seal_free(handshake(w.agent, &tuning));
	assert_int_equal(w.server.sessions.n, 1);
	buf_fini(&hello);
	pki_close(member);
	pki_close(late);
}

static void
handshake_returns_the_stream_keys(void **state)
{
	struct seal_stream own, all;
	struct seal_tuning tuning;

	UNUSED(state);
	w.server.published = 7;
	seal_free(handshake(w.agent, &tuning));
	own = seal_stream(w.server.secret, STR("eu"));
	all = seal_stream(w.server.secret, STR("*"));
	assert_memory_equal(&tuning.streams[0], &own, sizeof(own));
	assert_memory_equal(&tuning.streams[1], &all, sizeof(all));
	assert_int_equal(tuning.number, 7);
}

/* A connected agent reconnects to the same port. */
static void
credential_reload_keeps_the_port(void **state)
{
	unsigned port = bus_port(w.server.rep);
	struct seal_tuning tuning;

	UNUSED(state);
	seal_free(handshake(w.agent, &tuning));
	bus_renew(w.server.rep);
	assert_int_equal(bus_port(w.server.rep), port);
	seal_free(handshake(w.agent, &tuning));
}

static void
without_credentials_any_identity_is_accepted(void **state)
{
	struct buf message = { 0 };

	UNUSED(state);
	write_ack(&message, "whoever", "us");
	assert_true(str_eq(round_trip(buf_str(&message)), buf_str(&message)));
	assert_int_equal(w.claim, OK);
	assert_int_equal(w.peer.session, 0);
	buf_fini(&message);
}

#define SECURE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		SECURE(sender_is_identified_by_certificate),
		SECURE(false_identity_claim_is_denied),
		SECURE(replayed_message_is_rejected),
		SECURE(message_without_a_session_is_rejected),
		SECURE(session_expires_when_idle_or_with_certificate),
		SECURE(invalid_and_excess_handshakes_are_rejected),
		SECURE(handshake_returns_the_stream_keys),
		SECURE(credential_reload_keeps_the_port),
		cmocka_unit_test_setup_teardown(
		    without_credentials_any_identity_is_accepted,
		    setup_insecure, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
