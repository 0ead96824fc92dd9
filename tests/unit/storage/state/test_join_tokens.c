/* Tests single-use join tokens. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

#define PROOF "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define OTHER "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static void
put(struct fixture *f, const char *agent, const char *proof, int seconds)
{
	does(f, STATE_CREATE_JOIN_TOKEN,
	    json(f,
		"{\"agent\":\"%s\",\"region\":\"eu\","
		"\"proof\":\"%s\",\"for_ns\":%d000000000}",
		agent, proof, seconds));
}

static enum err
use(struct fixture *f, const char *region, const char *proof, const char *key)
{
	return apply(f, STATE_USE_JOIN_TOKEN,
	    json(f,
		"{\"agent\":\"n1\",\"region\":"
		"\"%s\",\"proof\":\"%s\",\"used\":\"%s\"}",
		region, proof, key))
	    ->code;
}

TEST(token_is_bound_to_one_key)
{
	struct fixture *f = *state;

	assert_int_equal(use(f, "eu", PROOF, PROOF), ERR_DENIED);
	put(f, "n1", PROOF, 60);
	assert_int_equal(use(f, "us", PROOF, PROOF), ERR_DENIED);
	assert_int_equal(use(f, "eu", OTHER, PROOF), ERR_DENIED);
	assert_int_equal(use(f, "eu", PROOF, PROOF), OK);
	assert_int_equal(use(f, "eu", PROOF, PROOF), OK); /* retry after a lost response */
	assert_int_equal(use(f, "eu", PROOF, OTHER), ERR_DENIED);
	put(f, "n1", OTHER, 60); /* replaces the first token */
	assert_int_equal(use(f, "eu", PROOF, PROOF), ERR_DENIED);
	assert_int_equal(use(f, "eu", OTHER, OTHER), OK);
}

/* The subject has the form that `regent cluster agent token` accepts. */
TEST(audit_log_names_the_agent)
{
	static const char *const commands[] = { "create_join_token", "use_join_token" };
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;

	put(f, "n1", PROOF, 60);
	assert_int_equal(use(f, "eu", PROOF, PROOF), OK);
	view = view_of(f);
	assert_int_equal(state_list(view, STATE_TABLE_AUDIT, NULL, f->arena, &rows, NULL), OK);
	state_view_close(view);
	assert_int_equal(rows.len, 2);
	for (uint32_t i = 0; i < rows.len; i++) {
		assert_text(rows.items[i], "command", commands[i]);
		assert_text(rows.items[i], "key", "eu/n1");
	}
}

TEST(regions_have_separate_tokens_for_a_shared_id)
{
	struct fixture *f = *state;

	put(f, "n1", PROOF, 60);
	does(f, STATE_CREATE_JOIN_TOKEN,
	    json(f,
		"{\"agent\":\"n1\",\"region\":\"us\","
		"\"proof\":\"" OTHER "\",\"for_ns\":60000000000}"));
	assert_int_equal(use(f, "us", PROOF, PROOF), ERR_DENIED);
	assert_int_equal(use(f, "us", OTHER, OTHER), OK);
	assert_int_equal(use(f, "eu", PROOF, PROOF), OK);
}

TEST(token_expires)
{
	struct fixture *f = *state;

	put(f, "n1", PROOF, 60);
	f->now += 61 * NS_PER_S;
	assert_int_equal(use(f, "eu", PROOF, PROOF), ERR_DENIED);
}

TEST(expired_tokens_are_evicted)
{
	struct fixture *f = *state;
	char name[16];

	for (int i = 0; i < STATE_TOKENS_MAX; i++) {
		snprintf(name, sizeof(name), "a%d", i);
		put(f, name, PROOF, i == 0 ? 9000 : 90000);
	}
	assert_int_equal(apply(f, STATE_CREATE_JOIN_TOKEN,
			     json(f,
				 "{\"agent\":\"n1\","
				 "\"region\":\"eu\",\"proof\":\"" PROOF "\",\"for_ns\":1}"))
			     ->code,
	    ERR_LIMIT);
	f->now += 9000 * NS_PER_S;
	put(f, "n1", PROOF, 60);
	assert_false(value_defined(row_of(f, STATE_TABLE_TOKEN, "a0")));
	assert_true(value_defined(row_of(f, STATE_TABLE_TOKEN, "a1")));
}
