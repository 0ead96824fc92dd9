/* Sealed messages: what one side says the other hears, and nobody else is
 * believed, whatever he caught. */
#include "unit/net/pki/fixture.h"

#include "net/sp/secure_session.h"

enum { SHARE_END = 34 /* of a hello: what stands before the certificate */ };

/* A member and an agent of one cluster, and one session of theirs. */
struct world {
	struct made *made;
	struct pki *member, *agent;
	struct seal *here, *there; /* the agent's side, the member's */
	struct buf hello, welcome;
	struct seal_tuning tuning; /* what the agent hears, */
	bool proved; /* on a member's connection */
	struct diag diag;
};

static struct pki *
of(struct made *made, const char *authority, const char *name, int64_t valid_ns)
{
	const char *folder = arena_printf(made->arena, "%s-%u", authority,
	    (unsigned)rng_os_u64());

	made_issue(made, authority, name, valid_ns, folder);
	return made_open(made, folder);
}

static const unsigned char secret[SEAL_KEY_SIZE] = "only members know";

static void
world_greet(struct world *w)
{
	const struct seal_tuning tuning = { { seal_stream(secret, STR("eu")),
		seal_stream(secret, STR("*")) }, 5 };

	w->here = seal_new(w->agent, &w->hello);
	if (seal_greeted(w->member, buf_str(&w->hello), &w->there, &w->diag) !=
	    OK)
		fail_msg("%s", w->diag.text);
	seal_welcome(w->there, w->member, &tuning, &w->welcome);
	if (seal_welcomed(w->here, w->member, buf_str(&w->welcome), &w->tuning,
	    &w->diag) != OK)
		fail_msg("%s", w->diag.text);
}

static int
world_setup(void **state)
{
	struct world *w = mem_zalloc(sizeof(*w));
	void *made;

	assert_int_equal(made_setup(&made), 0);
	w->made = made;
	w->member = of(made, "ours", "member/1", MADE_YEAR / 2);
	w->agent = of(made, "ours", "agent/eu/n1", MADE_YEAR / 2);
	world_greet(w);
	*state = w;
	return 0;
}

static int
world_teardown(void **state)
{
	struct world *w = *state;
	void *made = w->made;

	seal_free(w->here);
	seal_free(w->there);
	buf_fini(&w->hello);
	buf_fini(&w->welcome);
	pki_close(w->member);
	pki_close(w->agent);
	mem_free(w);
	return made_teardown(&made);
}

/* Do not all these bytes count? `take` says whether it believed a copy. */
static void
no_byte_may_change(struct str bytes, bool (*take)(void *arg, struct str bytes),
    void *arg)
{
	char *copy = mem_memdup0(bytes.p, bytes.len);

	for (size_t i = 0; i < bytes.len; i++) {
		copy[i] ^= 1;
		if (take(arg, str_from(copy, bytes.len)))
			fail_msg("byte %zu of %zu does not count", i,
			    bytes.len);
		copy[i] ^= 1;
		if (take(arg, str_from(copy, i)))
			fail_msg("%zu bytes of %zu are enough", i, bytes.len);
	}
	mem_free(copy);
}

static enum err
asked(struct world *w, struct str bytes, struct buf *plain, uint64_t *number)
{
	buf_clear(plain);
	return seal_asked(w->there, bytes, number, plain, &w->diag);
}

/* -- a session ----------------------------------------------------------------- */

static void
both_know_each_other_and_talk(void **state)
{
	struct world *w = *state;
	struct buf bytes = { 0 }, plain = { 0 };
	uint64_t number, heard = 0;

	assert_int_equal(seal_peer(w->here)->member, 1);
	assert_string_equal(seal_peer(w->there)->region, "eu");
	assert_string_equal(seal_peer(w->there)->name, "n1");
	number = seal_ask(w->here, STR("may I?"), &bytes);
	assert_int_equal(seal_id_of(buf_str(&bytes)), seal_id(w->there));
	assert_int_equal(asked(w, buf_str(&bytes), &plain, &heard), OK);
	assert_int_equal(heard, number);
	assert_true(str_eq_c(buf_str(&plain), "may I?"));
	buf_clear(&bytes);
	buf_clear(&plain);
	seal_answer(w->there, number, STR(""), &bytes);
	assert_int_equal(seal_answered(w->here, number, buf_str(&bytes),
	    &plain, &w->diag), OK);
	assert_int_equal(plain.len, 0);
	buf_fini(&bytes);
	buf_fini(&plain);
}

static void
an_answer_fits_its_question_alone(void **state)
{
	struct world *w = *state;
	struct buf one = { 0 }, plain = { 0 }, unused = { 0 };
	uint64_t a = seal_ask(w->here, STR("a"), &unused);
	uint64_t b = seal_ask(w->here, STR("b"), &unused);

	seal_answer(w->there, a, STR("yes"), &one);
	assert_int_equal(seal_answered(w->here, b, buf_str(&one), &plain,
	    &w->diag), ERR_DENIED);
	assert_int_equal(seal_answered(w->here, a, buf_str(&unused), &plain,
	    &w->diag), ERR_DENIED); /* what we said ourselves */
	assert_int_equal(seal_answered(w->here, a, buf_str(&one), &plain,
	    &w->diag), OK);
	buf_fini(&one);
	buf_fini(&plain);
	buf_fini(&unused);
}

static void
no_question_is_heard_twice(void **state)
{
	struct world *w = *state;
	struct buf said[SEAL_WINDOW + 2] = { { 0 } }, plain = { 0 };
	uint64_t number;

	for (size_t i = 0; i < ARRAY_LEN(said); i++)
		IGNORE_RESULT(seal_ask(w->here, STR("x"), &said[i]));
	/* The second, the first, and each of them again. */
	for (size_t i = 0; i < 4; i++)
		assert_int_equal(asked(w, buf_str(&said[i % 2 == 0]), &plain,
		    &number), i < 2 ? OK : ERR_CONFLICT);
	assert_int_equal(asked(w, buf_str(&said[SEAL_WINDOW + 1]), &plain,
	    &number), OK);
	assert_int_equal(asked(w, buf_str(&said[2]), &plain, &number), OK);
	assert_int_equal(asked(w, buf_str(&said[1]), &plain, &number),
	    ERR_CONFLICT);
	assert_int_equal(plain.len, 0);
	for (size_t i = 0; i < ARRAY_LEN(said); i++)
		buf_fini(&said[i]);
	buf_fini(&plain);
}

static bool
hears_question(void *arg, struct str bytes)
{
	struct buf plain = { 0 };
	uint64_t number;
	bool ok = asked(arg, bytes, &plain, &number) == OK;

	buf_fini(&plain);
	return ok;
}

static void
no_message_is_changed(void **state)
{
	struct world *w = *state;
	struct buf bytes = { 0 };

	IGNORE_RESULT(seal_ask(w->here, STR("set it to 5"), &bytes));
	no_byte_may_change(buf_str(&bytes), hears_question, w);
	assert_true(hears_question(w, buf_str(&bytes)));
	buf_fini(&bytes);
}

/* -- greeting --------------------------------------------------------------------- */

static bool
greets(void *arg, struct str hello)
{
	struct world *w = arg;
	struct seal *seal = NULL;
	bool ok = seal_greeted(w->member, hello, &seal, &w->diag) == OK;

	seal_free(seal);
	return ok;
}

static void
no_hello_is_changed(void **state)
{
	struct world *w = *state;

	no_byte_may_change(buf_str(&w->hello), greets, w);
}

static void
refuses_hello_of(struct world *w, const char *authority, const char *name,
    int64_t valid_ns, const char *why)
{
	struct pki *pki = of(w->made, authority, name, valid_ns);
	struct buf hello = { 0 };

	seal_free(seal_new(pki, &hello));
	assert_false(greets(w, buf_str(&hello)));
	if (strstr(w->diag.text, why) == NULL)
		fail_msg("%s: %s", name, w->diag.text);
	buf_fini(&hello);
	pki_close(pki);
}

static void
strangers_greet_in_vain(void **state)
{
	struct world *w = *state;

	refuses_hello_of(w, "theirs", "agent/eu/n1", MADE_YEAR / 2,
	    "verification failed");
	refuses_hello_of(w, "ours", "member/2", MADE_YEAR / 2, "is no agent");
	refuses_hello_of(w, "ours", "agent/eu/n1", -NS_PER_S, "expired");
}

static void
nobody_answers_for_a_member(void **state)
{
	struct world *w = *state;
	struct pki *other = of(w->made, "ours", "agent/eu/n2", MADE_YEAR / 2);
	struct buf hello = { 0 }, welcome = { 0 };
	struct seal_tuning tuning = w->tuning;
	struct seal *here = seal_new(w->agent, &hello), *there;

	/* An agent with a certificate listens at a member's port. */
	assert_int_equal(seal_greeted(other, buf_str(&hello), &there, &w->diag),
	    OK);
	seal_welcome(there, other, &tuning, &welcome);
	assert_int_equal(seal_welcomed(here, w->agent, buf_str(&welcome),
	    &tuning, &w->diag), ERR_DENIED);
	assert_non_null(strstr(w->diag.text, "is no member"));
	seal_free(here);
	seal_free(there);
	/* Or it has a welcome that was for another hello. */
	buf_clear(&hello);
	here = seal_new(w->agent, &hello);
	assert_int_equal(seal_welcomed(here, w->agent, buf_str(&w->welcome),
	    &tuning, &w->diag), ERR_DENIED);
	seal_free(here);
	pki_close(other);
	buf_fini(&hello);
	buf_fini(&welcome);
}

/* Who catches a hello, and puts his own certificate to it, would be taken for
 * the one who goes on talking. */
static void
nobody_lends_a_hello_his_name(void **state)
{
	struct world *w = *state;
	struct pki *thief = of(w->made, "ours", "agent/eu/n2", MADE_YEAR / 2);
	struct buf hello = { 0 }, stolen = { 0 }, welcome = { 0 };
	struct seal_tuning tuning = w->tuning;
	struct seal *here = seal_new(w->agent, &hello), *there;
	unsigned char signature[PKI_SIGNATURE_MAX];
	struct str chain = pki_chain(thief);
	size_t len;

	buf_add(&stolen, hello.data, SHARE_END);
	buf_add_byte(&stolen, (char)(chain.len >> 8));
	buf_add_byte(&stolen, (char)(chain.len & 0xff));
	buf_add_str(&stolen, chain);
	pki_sign(thief, "hello", buf_str(&stolen), signature, &len);
	buf_add(&stolen, signature, len);
	assert_int_equal(seal_greeted(w->member, buf_str(&stolen), &there,
	    &w->diag), OK);
	seal_welcome(there, w->member, &tuning, &welcome);
	assert_int_equal(seal_welcomed(here, w->agent, buf_str(&welcome),
	    &tuning, &w->diag), ERR_DENIED);
	seal_free(here);
	seal_free(there);
	pki_close(thief);
	buf_fini(&hello);
	buf_fini(&stolen);
	buf_fini(&welcome);
}

/* -- publications ----------------------------------------------------------------- */

static bool
hears(void *arg, struct str bytes)
{
	struct world *w = arg;
	struct buf plain = { 0 };
	bool ok = seal_heard(w->here, &w->tuning, bytes, w->proved, &plain,
		      &w->diag) == OK;

	assert_true(!ok || str_eq_c(buf_str(&plain), "news"));
	buf_fini(&plain);
	return ok;
}

/* Publishes to a region under this number, and says whether the agent hears. */
static bool
publishes(struct world *w, const struct pki *who, struct str region,
    uint64_t number)
{
	const struct seal_stream stream = seal_stream(secret, region);
	struct buf bytes = { 0 };
	bool heard;

	seal_publish(who, &stream, number, STR("news"), &bytes);
	heard = hears(w, buf_str(&bytes));
	buf_fini(&bytes);
	return heard;
}

static void
only_the_member_publishes(void **state)
{
	struct world *w = *state;
	struct pki *agent = of(w->made, "ours", "agent/eu/n2", MADE_YEAR / 2);

	assert_true(publishes(w, w->member, STR("eu"), 7));
	assert_true(publishes(w, w->member, STR("*"), 8));
	assert_false(publishes(w, agent, STR("eu"), 9)); /* knows the key */
	assert_non_null(strstr(w->diag.text, "signature"));
	assert_false(publishes(w, w->member, STR("us"), 9));
	assert_int_equal(w->diag.code, ERR_NOTFOUND);
	assert_true(publishes(w, w->member, STR("eu"), 9));
	pki_close(agent);
}

static void
who_is_proved_need_not_sign(void **state)
{
	struct world *w = *state;
	struct pki *other = of(w->made, "ours", "member/2", MADE_YEAR / 2);

	assert_false(publishes(w, other, STR("eu"), 7));
	w->proved = true;
	assert_true(publishes(w, other, STR("eu"), 7));
	assert_false(publishes(w, other, STR("eu"), 7));
	assert_int_equal(w->diag.code, ERR_CONFLICT);
	assert_false(publishes(w, other, STR("us"), 8));
	pki_close(other);
}

static void
nothing_is_published_twice_or_changed(void **state)
{
	const struct seal_stream stream = seal_stream(secret, STR("eu"));
	struct world *w = *state;
	struct buf bytes = { 0 };

	assert_false(publishes(w, w->member, STR("eu"), 5)); /* before us */
	seal_publish(w->member, &stream, 7, STR("news"), &bytes);
	no_byte_may_change(buf_str(&bytes), hears, w);
	assert_true(hears(w, buf_str(&bytes)));
	assert_false(hears(w, buf_str(&bytes)));
	assert_int_equal(w->diag.code, ERR_CONFLICT);
	assert_false(publishes(w, w->member, STR("*"), 6));
	buf_fini(&bytes);
}

static void
a_refusal_says_why(void **state)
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
	cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(both_know_each_other_and_talk),
		TEST(an_answer_fits_its_question_alone),
		TEST(no_question_is_heard_twice),
		TEST(no_message_is_changed),
		TEST(no_hello_is_changed),
		TEST(strangers_greet_in_vain),
		TEST(nobody_answers_for_a_member),
		TEST(nobody_lends_a_hello_his_name),
		TEST(only_the_member_publishes),
		TEST(who_is_proved_need_not_sign),
		TEST(nothing_is_published_twice_or_changed),
		cmocka_unit_test(a_refusal_says_why),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
