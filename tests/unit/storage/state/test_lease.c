/* Tests actuation leases and fencing tokens in the state machine. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

static void
put(struct fixture *f, const char *actuator)
{
	does(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" CHECKOUT "\",\"spec\":"
		"{\"min\":1,\"max\":9,\"actuator\":%s}}",
		actuator));
}

static void
register_agent(struct fixture *f, const char *agent, const char *more)
{
	does(f, STATE_REGISTER_AGENT, json(f, "{\"agent\":\"%s\"%s}", agent, more));
}

#define SCALER \
	",\"region\":\"eu\",\"labels\":{\"role\":\"scaler\"," \
	"\"zone\":\"a\"},\"actuates\":[\"*\"]"
#define BY_LABELS "{\"labels\":{\"role\":\"scaler\"}}"

static struct value
target(struct fixture *f)
{
	return row_of(f, STATE_TABLE_TARGET, CHECKOUT);
}

static uint64_t
token(struct fixture *f)
{
	return wire_u64_or(wire_get(target(f), "lease"), "token", 0);
}

static uint64_t
revision(struct fixture *f)
{
	return wire_u64_or(target(f), "revision", 0);
}

static enum err
lease(struct fixture *f, const char *agent, uint64_t instead)
{
	return apply(f, STATE_GRANT_LEASE,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"agent\":\"%s\",\"token\":%llu,\"hold_ms\":6000}",
		agent, (unsigned long long)instead))
	    ->code;
}

static enum err
done(struct fixture *f, uint64_t with, uint64_t of)
{
	return apply(f, STATE_RECORD_ACTUATION,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"token\":%llu,\"revision\":%llu,\"desired\":3}",
		(unsigned long long)with, (unsigned long long)of))
	    ->code;
}

static void
begin(struct fixture *f)
{
	register_agent(f, "a1", SCALER);
	register_agent(f, "a2", SCALER);
	put(f, BY_LABELS);
}

TEST(lease_requires_matching_labels_and_hook)
{
	struct fixture *f = *state;

	begin(f);
	register_agent(f, "plain", ",\"region\":\"eu\"");
	register_agent(f, "other",
	    ",\"region\":\"eu\",\"labels\":{\"role\":\"db\"},"
	    "\"actuates\":[\"*\"]");
	register_agent(f, "far",
	    ",\"region\":\"us\",\"labels\":{\"role\":\"scaler\"},"
	    "\"actuates\":[\"*\"]");
	register_agent(f, "idle",
	    ",\"region\":\"eu\",\"labels\":{\"role\":"
	    "\"scaler\"},\"actuates\":[1,\"eu/x/y/z\"]");
	assert_int_equal(lease(f, "plain", 0), ERR_REFUSED);
	assert_int_equal(lease(f, "other", 0), ERR_REFUSED);
	assert_int_equal(lease(f, "far", 0), ERR_NOTFOUND);
	assert_int_equal(lease(f, "idle", 0), ERR_REFUSED);
	assert_int_equal(lease(f, "nobody", 0), ERR_NOTFOUND);
	assert_false(value_defined(wire_get(target(f), "lease")));
	assert_int_equal(lease(f, "a1", 0), OK);
	assert_text(wire_get(target(f), "lease"), "agent", "a1");
	/* An actuator selected by id has no lease. */
	put(f, "{\"agent\":\"a2\"}");
	assert_int_equal(lease(f, "a2", 0), ERR_REFUSED);
}

TEST(grant_checks_old_token_and_tokens_increase)
{
	struct fixture *f = *state;
	uint64_t first, second;

	begin(f);
	assert_int_equal(lease(f, "a1", 0), OK);
	first = token(f);
	assert_true(first > 0);
	assert_int_equal(lease(f, "a2", 0), ERR_CONFLICT);
	assert_int_equal(lease(f, "a2", first), OK);
	second = token(f);
	assert_true(second > first);
	assert_int_equal(lease(f, "a1", first), ERR_CONFLICT);
	assert_text(wire_get(target(f), "lease"), "agent", "a2");
	/* The token increases even if the target is recreated. */
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
	put(f, BY_LABELS);
	assert_int_equal(token(f), 0);
	assert_int_equal(lease(f, "a1", 0), OK);
	assert_true(token(f) > second);
}

TEST(unknown_outcome_gets_new_revision)
{
	struct fixture *f = *state;
	uint64_t before;

	begin(f);
	before = revision(f);
	assert_int_equal(lease(f, "a1", 0), OK);
	assert_int_equal(revision(f), before); /* no previous holder */
	assert_int_equal(lease(f, "a2", token(f)), OK);
	assert_int_equal(revision(f), token(f));
	assert_int_equal(number_of(f, STATE_TABLE_TARGET, CHECKOUT, "desired"), 1);
	/* An action that is known to be done is not repeated. */
	before = revision(f);
	assert_int_equal(done(f, token(f), before), OK);
	assert_int_equal(lease(f, "a1", token(f)), OK);
	assert_int_equal(revision(f), before);
	assert_int_equal(wire_u64_or(wire_get(target(f), "last_actuation"), "revision", 0), before);
}

TEST(only_holder_advances_last_action)
{
	struct fixture *f = *state;
	uint64_t old, now;

	begin(f);
	assert_int_equal(done(f, 0, revision(f)), ERR_REFUSED);
	assert_int_equal(lease(f, "a1", 0), OK);
	old = token(f);
	assert_int_equal(done(f, old, revision(f) + 1), ERR_REFUSED);
	assert_int_equal(done(f, old, revision(f)), OK);
	assert_text(wire_get(target(f), "last_actuation"), "agent", "a1");
	assert_int_equal(done(f, old, revision(f)), ERR_REFUSED);
	assert_int_equal(lease(f, "a2", old), OK);
	does(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\",\"replicas\":5}"));
	now = revision(f);
	assert_int_equal(done(f, old, now), ERR_CONFLICT);
	assert_true(wire_u64_or(wire_get(target(f), "last_actuation"), "revision", 0) < now);
	assert_int_equal(done(f, token(f), now), OK);
	assert_text(wire_get(target(f), "last_actuation"), "agent", "a2");
}

static enum err
lost(struct fixture *f, uint64_t with, uint64_t of)
{
	return apply(f, STATE_RECORD_ACTUATION,
	    json(f,
		"{\"key\":\"" CHECKOUT "\",\"token\":%llu,\"revision\":%llu,\"desired\":3,"
		"\"lost\":true}",
		(unsigned long long)with, (unsigned long long)of))
	    ->code;
}

TEST(undone_action_gets_new_revision)
{
	struct fixture *f = *state;
	uint64_t was;

	begin(f);
	was = revision(f);
	assert_int_equal(lease(f, "a1", 0), OK);
	assert_int_equal(lost(f, token(f), was), ERR_REFUSED); /* not done */
	assert_int_equal(done(f, token(f), was), OK);
	/* The agent that did the action repeats it under the same revision. */
	assert_int_equal(lost(f, token(f), was), ERR_REFUSED);
	assert_int_equal(lease(f, "a2", token(f)), OK);
	assert_int_equal(revision(f), was);
	assert_int_equal(lost(f, token(f), was), OK);
	assert_true(revision(f) > was);
	assert_int_equal(lost(f, token(f), was), ERR_REFUSED); /* once */
	assert_int_equal(done(f, token(f), revision(f)), OK);
}

TEST(decision_and_spec_update_keep_lease)
{
	struct fixture *f = *state;
	uint64_t held;

	begin(f);
	assert_int_equal(lease(f, "a1", 0), OK);
	held = token(f);
	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"" CHECKOUT "\",\"revision\":%llu,\"activation\":0,"
		"\"version\":0,\"tick\":9,\"desired\":4}]}",
		(unsigned long long)revision(f)));
	assert_int_equal(number_of(f, STATE_TABLE_TARGET, CHECKOUT, "desired"), 4);
	put(f, BY_LABELS);
	assert_int_equal(token(f), held);
	assert_false(value_defined(wire_get(target(f), "fence")));
	/* New labels keep the lease until the leader moves it, which reissues
	 * the pending action. */
	put(f, "{\"labels\":{\"zone\":\"b\"}}");
	assert_int_equal(token(f), held);
	assert_int_equal(lease(f, "a2", held), ERR_REFUSED);
	register_agent(f, "b1",
	    ",\"region\":\"eu\",\"labels\":{\"zone\":\"b\"},"
	    "\"actuates\":[\"" CHECKOUT "\"]");
	assert_int_equal(lease(f, "b1", held), OK);
	assert_int_equal(revision(f), token(f));
	/* Selecting an agent by id ends the lease immediately. */
	put(f, "{\"agent\":\"a2\"}");
	assert_false(value_defined(wire_get(target(f), "lease")));
	assert_int_equal(wire_u64_or(target(f), "fence", 0), revision(f));
}

/* The lost members may have granted later tokens, and restored a backup. */
TEST(recovery_skips_tokens_and_timelines_that_were_lost)
{
	struct fixture *f = *state;
	struct state_status before;

	begin(f);
	assert_int_equal(lease(f, "a1", 0), OK);
	assert_int_equal(done(f, token(f), revision(f)), OK);
	before = status_of(f);
	f->now += 60 * NS_PER_S;
	does(f, STATE_RECOVER_CLUSTER, json(f, "{\"member\":2}"));
	assert_true(status_of(f).timeline > before.timeline + 1);
	assert_true(token(f) > before.revision + STATE_RECOVERY_REVISIONS);
	assert_text(wire_get(target(f), "lease"), "agent", "a1");
	assert_false(value_defined(wire_get(target(f), "last_actuation")));
	assert_int_equal(done(f, token(f), revision(f)), OK);
}
