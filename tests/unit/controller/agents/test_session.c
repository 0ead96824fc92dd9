/* Whose a message is: a controller's side of the agents' ports, over real
 * sockets with TLS. The agent is played here, so that it can lie. */
#include "unit/net/pki/fixture.h"

#include "controller/agents/server_internal.h"

enum { WAIT_MS = 10000, SECOND = 1000000000 };

static struct world {
	struct made *made;
	uv_loop_t loop;
	struct runtime rt;
	struct agent_server feed;
	struct arena *arena;
	struct pki *agent;
	struct bus *req;
	uv_timer_t timer;
	/* What the controller heard last. */
	struct agent_peer who;
	enum err claim; /* is it what the speaker says that he is? */
	unsigned heard;
	struct buf answer; /* what the agent heard */
	bool answered;
} w;

/* The controller answers with what was said. */
static void
on_message(void *owner, struct str bytes, uint64_t reply)
{
	struct wire_message message;
	struct str said;

	if (!agent_session_receive(owner, w.feed.rep, bytes, reply, &w.who,
		&said))
		return;
	w.heard++;
	assert_int_equal(wire_decode(w.arena, said, WIRE_CHANNEL_AGENT,
	    &message, NULL), OK);
	w.claim = agent_peer_check(&w.who, message.fields, NULL);
	agent_session_respond(&w.feed, w.feed.rep, &w.who, said);
}

static void
on_answer(void *arg, struct str bytes)
{
	UNUSED(arg);
	buf_clear(&w.answer);
	buf_add_str(&w.answer, bytes);
	w.answered = true;
	uv_stop(&w.loop);
}

static void
too_late(uv_timer_t *timer)
{
	UNUSED(timer);
	fail_msg("no answer");
}

/* Sends these bytes, and returns the answer's. */
static struct str
asks(struct str bytes)
{
	w.answered = false;
	assert_int_equal(bus_ask(w.req, bytes, on_answer, NULL), OK);
	uv_timer_start(&w.timer, too_late, WAIT_MS, 0);
	while (!w.answered)
		uv_run(&w.loop, UV_RUN_DEFAULT);
	uv_timer_stop(&w.timer);
	return buf_str(&w.answer);
}

static struct pki *
issue(const char *name, int64_t valid_ns)
{
	const char *folder = arena_printf(w.made->arena, "f%u",
	    (unsigned)rng_os_u64());

	made_issue(w.made, "ours", name, valid_ns, folder);
	return made_open(w.made, folder);
}

static struct bus *
open_bus(enum bus_kind kind, struct pki *pki)
{
	struct diag diag = { 0 };
	struct bus *bus = NULL;

	if (bus_open(&w.loop, kind, kind == BUS_REP ? on_message : NULL,
	    &w.feed, &bus, &diag) != OK)
		fail_msg("%s", diag.text);
	if (pki != NULL)
		bus_secure(bus, pki);
	return bus;
}

/* Without `secure` nobody has credentials. */
static void
start(bool secure)
{
	struct diag diag = { 0 };
	void *made;
	char url[64];

	w = (struct world){ .arena = arena_new() };
	assert_int_equal(made_setup(&made), 0);
	w.made = made;
	w.feed.rt = &w.rt;
	assert_int_equal(uv_loop_init(&w.loop), 0);
	assert_int_equal(uv_timer_init(&w.loop, &w.timer), 0);
	if (secure) {
		w.rt.pki = issue("member/1", MADE_YEAR / 2);
		w.agent = issue("agent/eu/n1", MADE_YEAR / 2);
	}
	agent_sessions_open(&w.feed);
	w.feed.rep = open_bus(BUS_REP, w.rt.pki);
	w.req = open_bus(BUS_REQ, w.agent);
	if (bus_listen(w.feed.rep, "tcp://127.0.0.1:0", false, &diag) != OK)
		fail_msg("%s", diag.text);
	snprintf(url, sizeof(url), "tcp://127.0.0.1:%u", bus_port(w.feed.rep));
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
	void *made = w.made;

	UNUSED(state);
	agent_sessions_close(&w.feed);
	map_fini(&w.feed.sessions);
	buf_fini(&w.feed.plaintext);
	buf_fini(&w.answer);
	bus_close(w.req);
	bus_close(w.feed.rep);
	uv_close((uv_handle_t *)&w.timer, NULL);
	uv_run(&w.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w.loop), 0);
	pki_close(w.rt.pki);
	pki_close(w.agent);
	arena_free(w.arena);
	return made_teardown(&made);
}

/* -- what an agent does ----------------------------------------------------- */

static struct seal *
greet(const struct pki *pki, struct seal_tuning *tuning)
{
	struct buf hello = { 0 };
	struct seal *seal = seal_new(pki, &hello);
	struct diag diag = { 0 };

	if (seal_welcomed(seal, pki, asks(buf_str(&hello)), tuning, &diag) !=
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

/* Says it in the session; true if it was answered, with the same. */
static bool
says(struct seal *seal, const struct buf *message)
{
	struct buf sealed = { 0 }, plain = { 0 };
	uint64_t number = seal_ask(seal, buf_str(message), &sealed);
	struct str answer = asks(buf_str(&sealed));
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
refused(void)
{
	return seal_kind_of(buf_str(&w.answer)) == SEAL_REFUSAL ?
	    seal_why_of(buf_str(&w.answer)) : 0;
}

/* -- tests -------------------------------------------------------------------- */

static void
who_speaks_is_known_by_the_certificate(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = greet(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_ack(&message, "n1", "eu");
	assert_true(says(seal, &message));
	assert_string_equal(w.who.agent, "n1");
	assert_string_equal(w.who.region, "eu");
	assert_int_equal(w.claim, OK);
	buf_fini(&message);
	seal_free(seal);
}

static void
nobody_is_another_agent_or_of_another_region(void **state)
{
	const struct {
		const char *agent, *region;
	} claims[] = { { "n2", "eu" }, { "n1", "us" }, { "n1", "*" },
		{ "n1", "eu2" } };
	struct seal_tuning tuning;
	struct seal *seal = greet(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(claims); i++) {
		buf_clear(&message);
		write_ack(&message, claims[i].agent, claims[i].region);
		assert_true(says(seal, &message));
		assert_int_equal(w.claim, ERR_DENIED);
	}
	/* Some messages name no region: the certificate's counts. */
	buf_clear(&message);
	write_bye(&message, "n1");
	assert_true(says(seal, &message));
	assert_int_equal(w.claim, OK);
	buf_clear(&message);
	write_bye(&message, "n2");
	assert_true(says(seal, &message));
	assert_int_equal(w.claim, ERR_DENIED);
	buf_fini(&message);
	seal_free(seal);
}

static void
what_was_said_is_not_heard_again(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = greet(w.agent, &tuning);
	struct buf message = { 0 }, sealed = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	IGNORE_RESULT(seal_ask(seal, buf_str(&message), &sealed));
	assert_int_equal(seal_kind_of(asks(buf_str(&sealed))), SEAL_MESSAGE);
	IGNORE_RESULT(asks(buf_str(&sealed)).len);
	assert_int_equal(refused(), SEAL_REPEATED);
	assert_int_equal(w.heard, 1);
	buf_fini(&message);
	buf_fini(&sealed);
	seal_free(seal);
}

static void
without_a_session_nothing_is_heard(void **state)
{
	struct seal_tuning tuning;
	struct seal *seal = greet(w.agent, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	IGNORE_RESULT(asks(buf_str(&message)).len); /* as it is */
	assert_int_equal(refused(), SEAL_UNKNOWN);
	IGNORE_RESULT(asks(STR("")).len);
	assert_int_equal(refused(), SEAL_UNKNOWN);
	agent_sessions_close(&w.feed); /* the member has a new certificate */
	assert_false(says(seal, &message));
	assert_int_equal(refused(), SEAL_UNKNOWN);
	assert_int_equal(w.heard, 0);
	seal_free(seal);
	seal = greet(w.agent, &tuning);
	assert_true(says(seal, &message));
	buf_fini(&message);
	seal_free(seal);
}

static void
a_session_ends_with_silence_and_with_the_certificate(void **state)
{
	struct pki *brief = issue("agent/eu/n1", (int64_t)20 * SECOND);
	int64_t now_ns = clock_mono_ns();
	struct seal_tuning tuning;
	struct seal *seal = greet(brief, &tuning);
	struct buf message = { 0 };

	UNUSED(state);
	write_bye(&message, "n1");
	agent_sessions_expire(&w.feed, now_ns + (int64_t)15 * SECOND);
	assert_true(says(seal, &message));
	agent_sessions_expire(&w.feed, now_ns + (int64_t)25 * SECOND);
	assert_false(says(seal, &message));
	seal_free(seal);
	seal = greet(w.agent, &tuning);
	agent_sessions_expire(&w.feed, now_ns + (int64_t)50 * SECOND);
	assert_true(says(seal, &message));
	agent_sessions_expire(&w.feed, now_ns + (int64_t)90 * SECOND);
	assert_false(says(seal, &message));
	assert_int_equal(w.feed.sessions.n, 0);
	buf_fini(&message);
	seal_free(seal);
	pki_close(brief);
}

static void
refuses(const struct pki *pki, enum seal_why why)
{
	struct buf hello = { 0 };

	seal_free(seal_new(pki, &hello));
	IGNORE_RESULT(asks(buf_str(&hello)).len);
	assert_int_equal(refused(), why);
	assert_int_equal(w.feed.sessions.n, 0);
	buf_fini(&hello);
}

static void
only_agents_are_greeted_and_not_too_many_at_once(void **state)
{
	struct pki *member = issue("member/2", MADE_YEAR / 2);
	struct pki *late = issue("agent/eu/n1", -NS_PER_S);
	struct seal_tuning tuning;
	struct buf hello = { 0 };

	UNUSED(state);
	refuses(member, SEAL_STRANGER);
	refuses(late, SEAL_STRANGER);
	seal_free(seal_new(w.agent, &hello));
	hello.data[1]++; /* the protocol's version */
	IGNORE_RESULT(asks(buf_str(&hello)).len);
	assert_int_equal(refused(), SEAL_VERSION);
	w.feed.n_handshakes = 1000; /* in this second */
	refuses(w.agent, SEAL_BUSY);
	agent_sessions_expire(&w.feed, clock_mono_ns());
	seal_free(greet(w.agent, &tuning));
	assert_int_equal(w.feed.sessions.n, 1);
	buf_fini(&hello);
	pki_close(member);
	pki_close(late);
}

static void
an_agent_is_told_how_to_hear_its_region(void **state)
{
	struct seal_stream own, all;
	struct seal_tuning tuning;

	UNUSED(state);
	w.feed.published = 7;
	seal_free(greet(w.agent, &tuning));
	own = seal_stream(w.feed.secret, STR("eu"));
	all = seal_stream(w.feed.secret, STR("*"));
	assert_memory_equal(&tuning.streams[0], &own, sizeof(own));
	assert_memory_equal(&tuning.streams[1], &all, sizeof(all));
	assert_int_equal(tuning.number, 7);
}

/* Whoever was connected comes back, to the same port. */
static void
new_credentials_are_shown_at_the_same_port(void **state)
{
	unsigned port = bus_port(w.feed.rep);
	struct seal_tuning tuning;

	UNUSED(state);
	seal_free(greet(w.agent, &tuning));
	bus_renew(w.feed.rep);
	assert_int_equal(bus_port(w.feed.rep), port);
	seal_free(greet(w.agent, &tuning));
}

static void
without_credentials_everybody_is_who_he_says(void **state)
{
	struct buf message = { 0 };

	UNUSED(state);
	write_ack(&message, "whoever", "us");
	assert_true(str_eq(asks(buf_str(&message)), buf_str(&message)));
	assert_int_equal(w.claim, OK);
	assert_int_equal(w.who.session, 0);
	buf_fini(&message);
}

#define SECURE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		SECURE(who_speaks_is_known_by_the_certificate),
		SECURE(nobody_is_another_agent_or_of_another_region),
		SECURE(what_was_said_is_not_heard_again),
		SECURE(without_a_session_nothing_is_heard),
		SECURE(a_session_ends_with_silence_and_with_the_certificate),
		SECURE(only_agents_are_greeted_and_not_too_many_at_once),
		SECURE(an_agent_is_told_how_to_hear_its_region),
		SECURE(new_credentials_are_shown_at_the_same_port),
		cmocka_unit_test_setup_teardown(
		    without_credentials_everybody_is_who_he_says,
		    setup_insecure, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
