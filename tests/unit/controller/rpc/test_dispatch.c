/* Tests request dispatch: routing, linearizable reads, RBAC, retries and
 * requests from peers. */
#include "unit/controller/fixture.h"

static enum err outcome; /* result of the next attempt of "change" */
static unsigned tries, freed;

static void
run_question(struct request *request)
{
	request_done(request, value_int(42), 7);
}

static void
on_data_freed(void *data)
{
	assert_ptr_equal(data, &freed);
	freed++;
}

static void
run_change(struct request *request)
{
	tries++;
	request->data = &freed;
	request->data_free = on_data_freed;
	if (outcome == OK)
		request_done(request, wire_get(request->args, "x"), 9);
	else
		request_fail(request, outcome, "try %u", tries);
}

static const struct rpc_command commands[] = {
	{ "question", ROW_VIEWER, SCOPE_KEY, ROUTE_LOCAL, run_question, NULL },
	{ "change", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER, run_change, NULL },
	{ "health", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LOCAL_OR_PEER, run_question, NULL },
	{ "look", ROW_VIEWER, SCOPE_KEY, ROUTE_READ, run_question, NULL },
	{ NULL },
};

#define CHANGE \
	"{\"cmd\":\"change\",\"args\":{\"x\":5},\"client\":\"c\"," \
	"\"seq\":3}"

static int
open_all(void **state)
{
	outcome = OK;
	tries = freed = 0;
	member_open(state);
	rpc_register(m.rpc, commands, NULL);
	return 0;
}

TEST_FIXTURE(open_all, member_close);

static void
become_follower(void)
{
	m.is_leader = false;
	m.leader = 2;
}

/* Responds to the forwarded request as the leader. */
static void
leader_responds(const char *code, const char *text, uint64_t revision)
{
	struct buf bytes = { 0 };
	const struct wire_field fields[] = {
		{ "code", value_string_c(code) },
		{ "text", text == NULL ? VALUE_UNDEF : value_string_c(text) },
		{ "result", value_int(6) },
		{ "revision", wire_u64(m.f->arena, revision) },
		{ 0 },
	};

	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields, STR(""), &bytes, &m.f->diag),
	    OK);
	m.sent_done(OK, (const unsigned char *)bytes.data, bytes.len, m.sent_data);
	buf_fini(&bytes);
}

/* Local commands and reads */

TEST(local_command_runs_on_a_follower)
{
	become_follower();
	send_command("{\"cmd\":\"question\"}", STR(""));
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.revision, 7);
	assert_int_equal(m.sent.len, 0);
}

/* The read waits for the leader's revision. */
TEST(follower_read_waits_for_the_read_index)
{
	struct wire_message sent;

	become_follower();
	send_command("{\"cmd\":\"look\"}", STR(""));
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER, &sent, &m.f->diag), OK);
	assert_text(sent.fields, "cmd", "read");
	leader_responds("OK", NULL, 88);
	assert_int_equal(m.response.n, 0);
	assert_int_equal(m.waits_for.revision, 88);
	catch_up();
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.text.len, 0);
}

TEST(leader_read_waits_for_committed_entries)
{
	m.unapplied_index = 1000;
	send_command("{\"cmd\":\"look\"}", STR(""));
	assert_int_equal(m.response.n, 0);
	assert_int_equal(m.waits_for.index, 1000);
	catch_up();
	expect_outcome(OK, NULL);
}

/* Entries that only add to the history keep the revision. */
TEST(follower_read_waits_for_history_entries)
{
	become_follower();
	send_command("{\"cmd\":\"look\"}", STR(""));
	leader_responds("OK", NULL, m.replica.revision);
	assert_int_equal(m.response.n, 0);
	assert_int_equal(m.waits_for.index, 6);
	catch_up();
	expect_outcome(OK, NULL);
}

/* Reads that arrive during a ReadIndex request share the next one, and never
 * use the earlier result. */
TEST(reads_are_batched)
{
	become_follower();
	m.replica.revision = 88;
	m.replica.index = 6;
	send_command("{\"cmd\":\"look\"}", STR(""));
	assert_true(m.sent.len != 0);
	m.sent = STR("");
	send_command("{\"cmd\":\"look\"}", STR(""));
	send_command("{\"cmd\":\"look\"}", STR(""));
	assert_int_equal(m.sent.len, 0);
	leader_responds("OK", NULL, 88);
	assert_int_equal(m.response.n, 1);
	assert_true(m.sent.len != 0);
	m.sent = STR("");
	leader_responds("OK", NULL, 88);
	assert_int_equal(m.response.n, 3);
	assert_int_equal(m.sent.len, 0);
}

/* Without a leader, only a stale read succeeds. */
TEST(partitioned_member_serves_only_stale_reads)
{
	m.is_leader = false;
	m.leader = 0;
	send_command("{\"cmd\":\"look\"}", STR(""));
	expect_outcome(ERR_NOLEADER, "--stale");
	send_command("{\"cmd\":\"look\",\"args\":{\"stale\":true}}", STR(""));
	expect_outcome(OK, "stale data from 5000 ms ago");
	assert_true(value_eq(m.response.stale_ms, value_int(5000)));
}

/* The first page was already linearizable. */
TEST(only_the_first_page_asks_the_leader)
{
	become_follower();
	send_command("{\"cmd\":\"look\",\"args\":{\"cursor\":\"00\"}}", STR(""));
	expect_outcome(OK, NULL);
	assert_int_equal(m.sent.len, 0);
}

TEST(an_unknown_command_is_named)
{
	send_command("{\"cmd\":\"chnage\"}", STR(""));
	expect_outcome(ERR_INVAL, "unknown command chnage");
	send_command("{}", STR(""));
	expect_outcome(ERR_INVAL, "unknown command");
}

TEST(response_frees_the_handler_data)
{
	send_command(CHANGE, STR(""));
	expect_outcome(OK, NULL);
	assert_true(value_eq(m.response.result, value_int(5)));
	assert_int_equal(freed, 1);
}

/* Forwarding */

TEST(follower_forwards_with_the_principal)
{
	struct wire_message sent;

	become_follower();
	send_command(CHANGE, STR("bytes"));
	assert_int_equal(tries, 0);
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER, &sent, &m.f->diag), OK);
	assert_int_equal(sent.type, WIRE_FORWARD);
	assert_text(sent.fields, "cmd", "change");
	assert_text(sent.fields, "client", "c");
	assert_text(sent.fields, "principal", "1000@1");
	assert_int_equal(wire_u64_or(sent.fields, "seq", 0), 3);
	assert_true(str_eq_c(sent.body, "bytes"));
	leader_responds("REFUSED", "it is held", 0);
	expect_outcome(ERR_REFUSED, "it is held");
}

/* The leader would otherwise end a dry run after its default timeout, whatever the client's is. */
TEST(follower_forwards_the_remaining_timeout)
{
	struct wire_message sent;

	become_follower();
	send_command("{\"cmd\":\"change\",\"timeout_ms\":300000}", STR(""));
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER, &sent, &m.f->diag), OK);
	assert_in_range(wire_u64_or(sent.fields, "timeout_ms", 0), 200000, 300000);
	leader_responds("REFUSED", "it is held", 0);
}

/* A client can read its own write on the follower. */
TEST(follower_responds_after_applying_the_write)
{
	become_follower();
	send_command(CHANGE, STR(""));
	leader_responds("OK", NULL, 88);
	assert_int_equal(m.response.n, 0);
	assert_int_equal(m.waits_for.revision, 88);
	catch_up();
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.revision, 88);
	assert_true(value_eq(m.response.result, value_int(6)));
}

TEST(write_succeeds_although_the_follower_cannot_apply_it)
{
	become_follower();
	send_command(CHANGE, STR(""));
	leader_responds("OK", NULL, 88);
	m.waits_fn(m.waits_data); /* The wait has timed out. */
	expect_outcome(OK, NULL);
}

TEST(malformed_leader_response_is_an_error)
{
	become_follower();
	send_command(CHANGE, STR(""));
	m.sent_done(OK, (const unsigned char *)"?", 1, m.sent_data);
	assert_int_equal(m.response.n, 1);
	assert_int_not_equal(m.response.code, OK);
	send_command(CHANGE, STR(""));
	leader_responds("NO_SUCH_CODE", NULL, 0);
	assert_int_equal(m.response.n, 1);
	assert_int_not_equal(m.response.code, OK);
}

/* Authorization */

/* Returns the last proposed command. */
static struct state_command
logged(void)
{
	struct state_command c;

	assert_true(m.n_log > 0);
	assert_int_equal(state_command_decode(m.f->arena, m.log[m.n_log - 1].bytes, &c, &m.f->diag),
	    OK);
	return c;
}

TEST(denied_write_is_audited)
{
	struct state_command c;

	m.rbac_enforced = true;
	send_command(CHANGE, STR(""));
	expect_outcome(ERR_DENIED, "change requires the role author in all regions");
	assert_int_equal(tries, 0);
	c = logged();
	assert_int_equal(c.kind, STATE_RECORD_EVENT);
	assert_true(str_eq_c(c.principal, "1000@1"));
	assert_text(c.args, "event", "refused");
	send_command("{\"cmd\":\"question\"}", STR(""));
	expect_outcome(ERR_DENIED, "question requires the role viewer");
	assert_int_equal(m.n_log, 1); /* denied reads are not audited */
	log_apply_all();
}

TEST(denial_is_audited_whatever_its_length)
{
	struct buf key = { 0 };

	m.rbac_enforced = true;
	buf_add_c(&key, "x"); /* so that the limit falls inside a character */
	while (key.len < STATE_ARGS_MAX)
		buf_add_c(&key, "\xc3\xa9");
	send_command(arena_printf(m.f->arena, "{\"cmd\":\"change\",\"args\":{\"key\":\"%s\"}}",
			 buf_cstr(&key)),
	    STR(""));
	buf_fini(&key);
	expect_outcome(ERR_DENIED, NULL);
	assert_text(logged().args, "event", "refused");
	log_apply_all();
}

/* Repeated denials must not flood the audit log. */
TEST(audit_of_denials_is_rate_limited)
{
	m.rbac_enforced = true;
	for (int i = 0; i < 50; i++) {
		send_command(CHANGE, STR(""));
		expect_outcome(ERR_DENIED, NULL);
	}
	assert_in_range(m.n_log, 20, 40); /* the bucket refills meanwhile */
	log_apply_all();
}

/* A follower may not have applied the latest grant or revocation. */
TEST(writes_are_authorized_on_the_leader)
{
	struct wire_message sent;

	m.rbac_enforced = true;
	become_follower();
	send_command(CHANGE, STR(""));
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER, &sent, &m.f->diag), OK);
	assert_text(sent.fields, "role", "granted");
	leader_responds("DENIED", "no", 0);
	expect_outcome(ERR_DENIED, "no");
	assert_int_equal(m.n_log, 0);
}

/* Retries */

TEST(request_is_retried_until_a_leader_exists)
{
	m.is_leader = false;
	m.leader = 0;
	send_command(CHANGE, STR(""));
	for (int i = 0; i < 5; i++) {
		assert_int_equal(m.response.n, 0);
		fire_timer();
	}
	m.is_leader = true;
	m.leader = 1;
	fire_timer();
	expect_outcome(OK, NULL);
	assert_int_equal(tries, 1);
	assert_false(is_armed());
}

TEST(retry_frees_the_previous_attempt)
{
	outcome = ERR_NOTLEADER; /* leadership is lost while the handler runs */
	send_command(CHANGE, STR(""));
	assert_int_equal(m.response.n, 0);
	assert_int_equal(freed, 1);
	outcome = OK;
	fire_timer();
	expect_outcome(OK, NULL);
	assert_int_equal(tries, 2);
	assert_int_equal(freed, 2);
}

TEST(timeout_is_retried_with_the_same_sequence_number)
{
	struct str first;

	become_follower();
	send_command(CHANGE, STR(""));
	first = m.sent;
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	assert_int_equal(m.response.n, 0);
	m.sent = STR("");
	fire_timer();
	assert_true(str_eq(m.sent, first));
	leader_responds("OK", NULL, 1);
	catch_up();
	expect_outcome(OK, NULL);
}

TEST(timeout_without_sequence_number_is_final)
{
	become_follower();
	send_command("{\"cmd\":\"change\"}", STR(""));
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	expect_outcome(ERR_TIMEOUT, NULL);
}

TEST(shutdown_preserves_an_unknown_outcome)
{
	outcome = ERR_TIMEOUT;
	send_command(CHANGE, STR(""));
	m.rt.stopping = true;
	fire_timer();
	expect_outcome(ERR_TIMEOUT, err_text(ERR_TIMEOUT));
	send_command(CHANGE, STR(""));
	expect_outcome(ERR_NOLEADER, "shutting down; nothing was changed");
}

TEST(a_client_with_no_time_left_is_answered_at_once)
{
	m.is_leader = false;
	m.leader = 0;
	send_command("{\"cmd\":\"change\",\"timeout_ms\":100}", STR(""));
	expect_outcome(ERR_NOLEADER, NULL);
}

TEST(canceled_request_is_not_retried)
{
	struct request *request;

	outcome = ERR_NOLEADER;
	request = send_command(CHANGE, STR(""));
	request->forwarding.canceled = true; /* as if its session had closed */
	fire_timer();
	expect_outcome(ERR_CANCELLED, NULL);
	assert_int_equal(tries, 1);
}

/* Requests from peers */

static struct value
peer_sends_bytes(const char *bytes, size_t len)
{
	struct wire_message reply;

	m.n_replied = 0;
	m.replica.peers.on_peer_request(m.replica.peers.data, (const unsigned char *)bytes, len,
	    NULL);
	assert_int_equal(m.n_replied, 1);
	assert_int_equal(wire_decode(m.f->arena, m.replied, WIRE_CHANNEL_PEER, &reply, &m.f->diag),
	    OK);
	assert_int_equal(reply.type, WIRE_FORWARDED);
	return reply.fields;
}

static struct value
peer_sends_as(const char *command, const char *role)
{
	struct buf bytes = { 0 };
	struct value reply;
	const struct wire_field fields[] = {
		{ "cmd", value_string_c(command) },
		{ "args", json(m.f, "{\"x\":5}") },
		{ "principal", value_string_c("1000@2") },
		{ "role", value_string_c(role) },
		{ 0 },
	};

	assert_int_equal(wire_encode_fields(WIRE_FORWARD, fields, STR(""), &bytes, &m.f->diag), OK);
	reply = peer_sends_bytes(bytes.data, bytes.len);
	buf_fini(&bytes);
	return reply;
}

static struct value
peer_sends(const char *command)
{
	return peer_sends_as(command, "admin");
}

TEST(forwarded_request_is_authorized)
{
	struct value args = json(m.f,
	    "{\"principal\":\"1000@2\",\"region\":\"*\","
	    "\"role\":\"author\"}");

	assert_text(peer_sends_as("change", "granted"), "code", "DENIED");
	log_apply_all();
	does(m.f, STATE_GRANT_ROLE, args);
	assert_text(peer_sends_as("change", "granted"), "code", "OK");
}

TEST(the_leader_answers_other_members)
{
	struct value reply = peer_sends("change");

	assert_text(reply, "code", "OK");
	assert_int_equal(wire_u64_or(reply, "result", 0), 5);
	assert_int_equal(wire_u64_or(reply, "revision", 0), 9);
	assert_text(peer_sends("nothing"), "text", "unknown command nothing");
}

TEST(forwarded_request_is_not_forwarded_again)
{
	become_follower();
	assert_text(peer_sends("change"), "code", "NOTLEADER");
	assert_int_equal(m.sent.len, 0);
	assert_false(is_armed());
}

/* Peers must not start commands that can stream. */
TEST(peer_cannot_run_client_commands)
{
	assert_text(peer_sends("question"), "code", "DENIED");
	assert_text(peer_sends("look"), "code", "DENIED");
	assert_text(peer_sends("health"), "code", "OK");
}

TEST(unexpected_peer_message_is_an_error)
{
	struct buf answer = { 0 };
	const struct wire_field fields[] = { { "code", value_string_c("OK") }, { 0 } };

	assert_text(peer_sends_bytes("?", 1), "code", "VERSION");
	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields, STR(""), &answer, &m.f->diag),
	    OK);
	assert_text(peer_sends_bytes(answer.data, answer.len), "text",
	    "unexpected forwarded message");
	buf_fini(&answer);
}
