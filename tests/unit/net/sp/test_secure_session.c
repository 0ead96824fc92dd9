/* Tests secure sessions against forgery, tampering and replay. */
#include "unit/net/pki/fixture.h"

#include "net/sp/secure_session.h"

enum { SHARE_END = 34 /* offset of the certificate in a hello */ };

/* A member and an agent of one cluster, with an established session. */
struct fixture {
	struct pki_fixture *certs;
	struct pki *member, *agent;
	struct seal *client, *server; /* the agent's and the member's side */
	struct buf hello, welcome;
	struct seal_tuning tuning; /* the agent's publication keys */
	bool proved; /* the connection is authenticated as a member */
	struct diag diag;
};

static struct pki *
new_credentials(struct pki_fixture *certs, const char *authority, const char *name,
    int64_t valid_ns)
{
	const char *folder = arena_printf(certs->arena, "%s-%u", authority,
	    (unsigned)rng_os_u64());

	certs_issue(certs, authority, name, valid_ns, folder);
	return certs_open(certs, folder);
}

static const unsigned char secret[SEAL_KEY_SIZE] = "only members know";

static void
fixture_handshake(struct fixture *w)
{
	const struct seal_tuning tuning = { { seal_stream(secret, STR("eu")),
		seal_stream(secret, STR("*")) }, 5 };

	w->client = seal_new(w->agent, &w->hello);
	if (seal_greeted(w->member, buf_str(&w->hello), &w->server, &w->diag) !=
	    OK)
		fail_msg("%s", w->diag.text);
	seal_welcome(w->server, w->member, &tuning, &w->welcome);
	if (seal_welcomed(w->client, w->member, buf_str(&w->welcome), &w->tuning,
	    &w->diag) != OK)
		fail_msg("%s", w->diag.text);
}

static int
fixture_setup(void **state)
{
	struct fixture *w = mem_zalloc(sizeof(*w));
	void *certs;

	assert_int_equal(certs_setup(&certs), 0);
	w->certs = certs;
	w->member = new_credentials(certs, "ours", "member/1", CERT_YEAR_NS / 2);
	w->agent = new_credentials(certs, "ours", "agent/eu/n1", CERT_YEAR_NS / 2);
	fixture_handshake(w);
	*state = w;
	return 0;
}

static int
fixture_teardown(void **state)
{
	struct fixture *w = *state;
	void *certs = w->certs;

	seal_free(w->client);
	seal_free(w->server);
	buf_fini(&w->hello);
	buf_fini(&w->welcome);
	pki_close(w->member);
	pki_close(w->agent);
	mem_free(w);
	return certs_teardown(&certs);
}

/* Checks that `accepts` rejects every modified or truncated copy of `bytes`. */
static void
assert_tamper_proof(struct str bytes, bool (*accepts)(void *arg, struct str bytes),
    void *arg)
{
	char *copy = mem_memdup0(bytes.p, bytes.len);

	for (size_t i = 0; i < bytes.len; i++) {
		copy[i] ^= 1;
		if (accepts(arg, str_from(copy, bytes.len)))
			fail_msg("a change to byte %zu of %zu was accepted", i,
			    bytes.len);
		copy[i] ^= 1;
		if (accepts(arg, str_from(copy, i)))
			fail_msg("truncation to %zu of %zu bytes was accepted",
			    i, bytes.len);
	}
	mem_free(copy);
}

static enum err
receive_request(struct fixture *w, struct str bytes, struct buf *plain,
    uint64_t *number)
{
	buf_clear(plain);
	return seal_asked(w->server, bytes, number, plain, &w->diag);
}

/* -- Sessions -------------------------------------------------------------- */

static void
session_authenticates_and_round_trips(void **state)
{
	struct fixture *w = *state;
	struct buf bytes = { 0 }, plain = { 0 };
	uint64_t number, received = 0;

	assert_int_equal(seal_peer(w->client)->member, 1);
	assert_string_equal(seal_peer(w->server)->region, "eu");
	assert_string_equal(seal_peer(w->server)->name, "n1");
	number = seal_ask(w->client, STR("may I?"), &bytes);
	assert_int_equal(seal_id_of(buf_str(&bytes)), seal_id(w->server));
	assert_int_equal(receive_request(w, buf_str(&bytes), &plain, &received),
	    OK);
	assert_int_equal(received, number);
	assert_true(str_eq_c(buf_str(&plain), "may I?"));
	buf_clear(&bytes);
	buf_clear(&plain);
	seal_answer(w->server, number, STR(""), &bytes);
	assert_int_equal(seal_answered(w->client, number, buf_str(&bytes),
	    &plain, &w->diag), OK);
	assert_int_equal(plain.len, 0);
	buf_fini(&bytes);
	buf_fini(&plain);
}

static void
response_is_bound_to_its_request(void **state)
{
	struct fixture *w = *state;
	struct buf one = { 0 }, plain = { 0 }, unused = { 0 };
	uint64_t a = seal_ask(w->client, STR("a"), &unused);
	uint64_t b = seal_ask(w->client, STR("b"), &unused);

	seal_answer(w->server, a, STR("yes"), &one);
	assert_int_equal(seal_answered(w->client, b, buf_str(&one), &plain,
	    &w->diag), ERR_DENIED);
	assert_int_equal(seal_answered(w->client, a, buf_str(&unused), &plain,
	    &w->diag), ERR_DENIED); /* reflected request */
	assert_int_equal(seal_answered(w->client, a, buf_str(&one), &plain,
	    &w->diag), OK);
	buf_fini(&one);
	buf_fini(&plain);
	buf_fini(&unused);
}

static void
replayed_request_is_rejected(void **state)
{
	struct fixture *w = *state;
	struct buf requests[SEAL_WINDOW + 2] = { { 0 } }, plain = { 0 };
	uint64_t number;

	for (size_t i = 0; i < ARRAY_LEN(requests); i++)
		IGNORE_RESULT(seal_ask(w->client, STR("x"), &requests[i]));
	/* Deliver the second and the first request, then replay both. */
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(receive_request(w,
				     buf_str(&requests[i % 2 == 0]), &plain,
				     &number),
		    i < 2 ? OK : ERR_CONFLICT);
	assert_int_equal(receive_request(w, buf_str(&requests[SEAL_WINDOW + 1]),
			     &plain, &number),
	    OK);
	assert_int_equal(receive_request(w, buf_str(&requests[2]), &plain,
			     &number),
	    OK);
	assert_int_equal(receive_request(w, buf_str(&requests[1]), &plain, &number),
	    ERR_CONFLICT);
	assert_int_equal(plain.len, 0);
	for (size_t i = 0; i < ARRAY_LEN(requests); i++)
		buf_fini(&requests[i]);
	buf_fini(&plain);
}

static bool
accepts_request(void *arg, struct str bytes)
{
	struct buf plain = { 0 };
	uint64_t number;
	bool ok = receive_request(arg, bytes, &plain, &number) == OK;

	buf_fini(&plain);
	return ok;
}

static void
tampered_message_is_rejected(void **state)
{
	struct fixture *w = *state;
	struct buf bytes = { 0 };

	IGNORE_RESULT(seal_ask(w->client, STR("set it to 5"), &bytes));
	assert_tamper_proof(buf_str(&bytes), accepts_request, w);
	assert_true(accepts_request(w, buf_str(&bytes)));
	buf_fini(&bytes);
}

/* -- Handshake ------------------------------------------------------------- */

static bool
accepts_hello(void *arg, struct str hello)
{
	struct fixture *w = arg;
	struct seal *seal = NULL;
	bool ok = seal_greeted(w->member, hello, &seal, &w->diag) == OK;

	seal_free(seal);
	return ok;
}

static void
tampered_hello_is_rejected(void **state)
{
	struct fixture *w = *state;

	assert_tamper_proof(buf_str(&w->hello), accepts_hello, w);
}

static void
assert_hello_rejected(struct fixture *w, const char *authority, const char *name,
    int64_t valid_ns, const char *reason)
{
	struct pki *pki = new_credentials(w->certs, authority, name, valid_ns);
	struct buf hello = { 0 };

	seal_free(seal_new(pki, &hello));
	assert_false(accepts_hello(w, buf_str(&hello)));
	if (strstr(w->diag.text, reason) == NULL)
		fail_msg("%s: %s", name, w->diag.text);
	buf_fini(&hello);
	pki_close(pki);
}

static void
hello_needs_valid_agent_certificate(void **state)
{
	struct fixture *w = *state;

	assert_hello_rejected(w, "theirs", "agent/eu/n1", CERT_YEAR_NS / 2,
	    "verification failed");
	assert_hello_rejected(w, "ours", "member/2", CERT_YEAR_NS / 2, "is no agent");
	assert_hello_rejected(w, "ours", "agent/eu/n1", -NS_PER_S, "expired");
}

static void
forged_or_replayed_welcome_is_rejected(void **state)
{
	struct fixture *w = *state;
	struct pki *other = new_credentials(w->certs, "ours", "agent/eu/n2",
	    CERT_YEAR_NS / 2);
	struct buf hello = { 0 }, welcome = { 0 };
	struct seal_tuning tuning = w->tuning;
	struct seal *client = seal_new(w->agent, &hello), *server;

	/* An agent poses as a member. */
	assert_int_equal(seal_greeted(other, buf_str(&hello), &server, &w->diag),
	    OK);
	seal_welcome(server, other, &tuning, &welcome);
	assert_int_equal(seal_welcomed(client, w->agent, buf_str(&welcome),
	    &tuning, &w->diag), ERR_DENIED);
	assert_non_null(strstr(w->diag.text, "is no member"));
	seal_free(client);
	seal_free(server);
	/* A welcome for another hello is replayed. */
	buf_clear(&hello);
	client = seal_new(w->agent, &hello);
	assert_int_equal(seal_welcomed(client, w->agent, buf_str(&w->welcome),
	    &tuning, &w->diag), ERR_DENIED);
	seal_free(client);
	pki_close(other);
	buf_fini(&hello);
	buf_fini(&welcome);
}

/* An attacker who substitutes a certificate in a hello must not be credited
 * with the victim's messages. */
static void
identity_misbinding_is_detected(void **state)
{
	struct fixture *w = *state;
	struct pki *thief = new_credentials(w->certs, "ours", "agent/eu/n2",
	    CERT_YEAR_NS / 2);
	struct buf hello = { 0 }, stolen = { 0 }, welcome = { 0 };
	struct seal_tuning tuning = w->tuning;
	struct seal *client = seal_new(w->agent, &hello), *server;
	unsigned char signature[PKI_SIGNATURE_MAX];
	struct str chain = pki_chain(thief);
	size_t len;

	buf_add(&stolen, hello.data, SHARE_END);
	buf_add_byte(&stolen, (char)(chain.len >> 8));
	buf_add_byte(&stolen, (char)(chain.len & 0xff));
	buf_add_str(&stolen, chain);
	pki_sign(thief, "hello", buf_str(&stolen), signature, &len);
	buf_add(&stolen, signature, len);
	assert_int_equal(seal_greeted(w->member, buf_str(&stolen), &server,
	    &w->diag), OK);
	seal_welcome(server, w->member, &tuning, &welcome);
	assert_int_equal(seal_welcomed(client, w->agent, buf_str(&welcome),
	    &tuning, &w->diag), ERR_DENIED);
	seal_free(client);
	seal_free(server);
	pki_close(thief);
	buf_fini(&hello);
	buf_fini(&stolen);
	buf_fini(&welcome);
}

/* -- Publications ---------------------------------------------------------- */

static bool
accepts_publication(void *arg, struct str bytes)
{
	struct fixture *w = arg;
	struct buf plain = { 0 };
	bool ok = seal_heard(w->client, &w->tuning, bytes, w->proved, &plain,
		      &w->diag) == OK;

	assert_true(!ok || str_eq_c(buf_str(&plain), "news"));
	buf_fini(&plain);
	return ok;
}

/* Publishes to a region with this sequence number. Returns true if the agent
 * accepts it. */
static bool
publishes(struct fixture *w, const struct pki *publisher, struct str region,
    uint64_t number)
{
	const struct seal_stream stream = seal_stream(secret, region);
	struct buf bytes = { 0 };
	bool received;

	seal_publish(publisher, &stream, number, STR("news"), &bytes);
	received = accepts_publication(w, buf_str(&bytes));
	buf_fini(&bytes);
	return received;
}

static void
only_the_member_publishes(void **state)
{
	struct fixture *w = *state;
	struct pki *agent = new_credentials(w->certs, "ours", "agent/eu/n2",
	    CERT_YEAR_NS / 2);

	assert_true(publishes(w, w->member, STR("eu"), 7));
	assert_true(publishes(w, w->member, STR("*"), 8));
	assert_false(publishes(w, agent, STR("eu"), 9)); /* has the region key */
	assert_non_null(strstr(w->diag.text, "signature"));
	assert_false(publishes(w, w->member, STR("us"), 9));
	assert_int_equal(w->diag.code, ERR_NOTFOUND);
	assert_true(publishes(w, w->member, STR("eu"), 9));
	pki_close(agent);
}

static void
authenticated_connection_skips_signature(void **state)
{
	struct fixture *w = *state;
	struct pki *other = new_credentials(w->certs, "ours", "member/2",
	    CERT_YEAR_NS / 2);

	assert_false(publishes(w, other, STR("eu"), 7));
	w->proved = true;
	assert_true(publishes(w, other, STR("eu"), 7));
	assert_false(publishes(w, other, STR("eu"), 7));
	assert_int_equal(w->diag.code, ERR_CONFLICT);
	assert_false(publishes(w, other, STR("us"), 8));
	pki_close(other);
}

static void
replayed_or_tampered_publication_is_rejected(void **state)
{
	const struct seal_stream stream = seal_stream(secret, STR("eu"));
	struct fixture *w = *state;
	struct buf bytes = { 0 };

	assert_false(publishes(w, w->member, STR("eu"), 5)); /* predates the session */
	seal_publish(w->member, &stream, 7, STR("news"), &bytes);
	assert_tamper_proof(buf_str(&bytes), accepts_publication, w);
	assert_true(accepts_publication(w, buf_str(&bytes)));
	assert_false(accepts_publication(w, buf_str(&bytes)));
	assert_int_equal(w->diag.code, ERR_CONFLICT);
	assert_false(publishes(w, w->member, STR("*"), 6));
	buf_fini(&bytes);
}

static void
refusal_carries_reason(void **state)
{
	struct buf bytes = { 0 };

	UNUSED(state);
	seal_refuse(77, SEAL_BUSY, &bytes);
	assert_int_equal(seal_kind_of(buf_str(&bytes)), SEAL_REFUSAL);
	assert_int_equal(seal_id_of(buf_str(&bytes)), 77);
	assert_int_equal(seal_why_of(buf_str(&bytes)), SEAL_BUSY);
	bytes.data[bytes.len - 1] = 99;
	assert_int_equal(seal_why_of(buf_str(&bytes)), 0);
	buf_fini(&bytes);
}

#define TEST(name) \
	cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(session_authenticates_and_round_trips),
		TEST(response_is_bound_to_its_request),
		TEST(replayed_request_is_rejected),
		TEST(tampered_message_is_rejected),
		TEST(tampered_hello_is_rejected),
		TEST(hello_needs_valid_agent_certificate),
		TEST(forged_or_replayed_welcome_is_rejected),
		TEST(identity_misbinding_is_detected),
		TEST(only_the_member_publishes),
		TEST(authenticated_connection_skips_signature),
		TEST(replayed_or_tampered_publication_is_rejected),
		cmocka_unit_test(refusal_carries_reason),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
