/* Requests on their way: each is answered once, by whoever can. */
#include "unit/controller/fixture.h"

static enum err outcome; /* of the next try of "change" */
static unsigned tries, freed;

static void
run_question(struct request *request)
{
	request_done(request, value_int(42), 7);
}

static void
data_gone(void *data)
{
	assert_ptr_equal(data, &freed);
	freed++;
}

static void
run_change(struct request *request)
{
	tries++;
	request->data = &freed;
	request->data_free = data_gone;
	if (outcome == OK)
		request_done(request, wire_get(request->args, "x"), 9);
	else
		request_fail(request, outcome, "try %u", tries);
}

static const struct rpc_command commands[] = {
	{ "question", ROW_VIEWER, SCOPE_KEY, ROUTE_LOCAL,
	    run_question, NULL },
	{ "change", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    run_change, NULL },
	{ "health", ROW_VIEWER, SCOPE_ANY_REGION, ROUTE_LOCAL_OR_PEER,
	    run_question, NULL },
	{ "look", ROW_VIEWER, SCOPE_KEY, ROUTE_READ,
	    run_question, NULL },
	{ NULL },
};

#define CHANGE "{\"cmd\":\"change\",\"args\":{\"x\":5},\"client\":\"c\"," \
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

static void
follow(void)
{
	m.leads = false;
	m.leader = 2;
}

/* What the leader answers to the request that was sent on. */
static void
leader_answers(const char *code, const char *text, uint64_t revision)
{
	struct buf bytes = { 0 };
	const struct wire_field fields[] = {
		{ "code", value_string_c(code) },
		{ "text", text == NULL ? VALUE_UNDEF : value_string_c(text) },
		{ "result", value_int(6) },
		{ "revision", wire_u64(m.f->arena, revision) },
		{ NULL, VALUE_UNDEF },
	};

	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields, STR(""),
	    &bytes, &m.f->diag), OK);
	m.sent_done(OK, (const unsigned char *)bytes.data, bytes.len,
	    m.sent_data);
	buf_fini(&bytes);
}

/* -- here ------------------------------------------------------------------------ */

static void
a_question_is_answered_by_any_member(void **state)
{
	UNUSED(state);
	follow();
	asks("{\"cmd\":\"question\"}", STR(""));
	answered(OK, NULL);
	assert_int_equal(m.answer.revision, 7);
	assert_int_equal(m.sent.len, 0);
}

/* What others acknowledged before is in the answer. */
static void
a_follower_reads_what_the_leader_would(void **state)
{
	struct wire_message sent;

	UNUSED(state);
	follow();
	asks("{\"cmd\":\"look\"}", STR(""));
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER,
	    &sent, &m.f->diag), OK);
	assert_text(sent.fields, "cmd", "read");
	leader_answers("OK", NULL, 88);
	assert_int_equal(m.answer.n, 0);
	assert_int_equal(m.waits_for, 88);
	catch_up();
	answered(OK, NULL);
	assert_int_equal(m.answer.text.len, 0);
}

/* Many readers cost the leader one question at a time: those who come while one is
 * on its way share the next, and nobody the answer to a question of before. */
static void
readers_share_the_next_question(void **state)
{
	UNUSED(state);
	follow();
	m.replica.revision = 88;
	asks("{\"cmd\":\"look\"}", STR(""));
	assert_true(m.sent.len != 0);
	m.sent = STR("");
	asks("{\"cmd\":\"look\"}", STR(""));
	asks("{\"cmd\":\"look\"}", STR(""));
	assert_int_equal(m.sent.len, 0);
	leader_answers("OK", NULL, 88);
	assert_int_equal(m.answer.n, 1);
	assert_true(m.sent.len != 0);
	m.sent = STR("");
	leader_answers("OK", NULL, 88);
	assert_int_equal(m.answer.n, 3);
	assert_int_equal(m.sent.len, 0);
}

/* What nobody confirms is no answer, unless one asks for just that. */
static void
who_is_cut_off_says_so(void **state)
{
	UNUSED(state);
	m.leads = false;
	m.leader = 0;
	asks("{\"cmd\":\"look\"}", STR(""));
	answered(ERR_NOLEADER, "--stale shows what it has");
	asks("{\"cmd\":\"look\",\"args\":{\"stale\":true}}", STR(""));
	answered(OK, "what this member had 5000 ms ago");
	assert_true(value_eq(m.answer.stale_ms, value_int(5000)));
}

/* Further rows of a list are of a state that had it all. */
static void
only_the_first_page_asks_the_leader(void **state)
{
	UNUSED(state);
	follow();
	asks("{\"cmd\":\"look\",\"args\":{\"cursor\":\"00\"}}", STR(""));
	answered(OK, NULL);
	assert_int_equal(m.sent.len, 0);
}

static void
an_unknown_command_is_named(void **state)
{
	UNUSED(state);
	asks("{\"cmd\":\"chnage\"}", STR(""));
	answered(ERR_INVAL, "unknown command chnage");
	asks("{}", STR(""));
	answered(ERR_INVAL, "unknown command");
}

static void
the_leader_answers_and_frees_what_the_command_had(void **state)
{
	UNUSED(state);
	asks(CHANGE, STR(""));
	answered(OK, NULL);
	assert_true(value_eq(m.answer.result, value_int(5)));
	assert_int_equal(freed, 1);
}

/* -- at the leader --------------------------------------------------------------- */

static void
a_follower_sends_it_on_with_who_asked(void **state)
{
	struct wire_message sent;

	UNUSED(state);
	follow();
	asks(CHANGE, STR("bytes"));
	assert_int_equal(tries, 0);
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER,
	    &sent, &m.f->diag), OK);
	assert_int_equal(sent.type, WIRE_FORWARD);
	assert_text(sent.fields, "cmd", "change");
	assert_text(sent.fields, "client", "c");
	assert_text(sent.fields, "principal", "1000@1");
	assert_int_equal(wire_u64_or(sent.fields, "seq", 0), 3);
	assert_true(str_eq_c(sent.body, "bytes"));
	leader_answers("REFUSED", "it is held", 0);
	answered(ERR_REFUSED, "it is held");
}

/* Who writes through a follower reads there what was written. */
static void
a_follower_answers_when_it_has_what_was_written(void **state)
{
	UNUSED(state);
	follow();
	asks(CHANGE, STR(""));
	leader_answers("OK", NULL, 88);
	assert_int_equal(m.answer.n, 0);
	assert_int_equal(m.waits_for, 88);
	catch_up();
	answered(OK, NULL);
	assert_int_equal(m.answer.revision, 88);
	assert_true(value_eq(m.answer.result, value_int(6)));
}

static void
nonsense_from_the_leader_is_an_error(void **state)
{
	UNUSED(state);
	follow();
	asks(CHANGE, STR(""));
	m.sent_done(OK, (const unsigned char *)"?", 1, m.sent_data);
	assert_int_equal(m.answer.n, 1);
	assert_int_not_equal(m.answer.code, OK);
	asks(CHANGE, STR(""));
	leader_answers("NO_SUCH_CODE", NULL, 0);
	assert_int_equal(m.answer.n, 1);
	assert_int_not_equal(m.answer.code, OK);
}

/* -- who may not --------------------------------------------------------------- */

/* The newest command in the log. */
static struct state_command
logged(void)
{
	struct state_command c;

	assert_true(m.n_log > 0);
	assert_int_equal(state_command_decode(m.f->arena,
	    m.log[m.n_log - 1].bytes, &c, &m.f->diag), OK);
	return c;
}

static void
who_may_not_change_is_refused_and_written_down(void **state)
{
	struct state_command c;

	UNUSED(state);
	m.rbac_enforced = true;
	asks(CHANGE, STR(""));
	answered(ERR_DENIED, "change needs the role author in all regions");
	assert_int_equal(tries, 0);
	c = logged();
	assert_int_equal(c.kind, STATE_AUDIT);
	assert_true(str_eq_c(c.principal, "1000@1"));
	assert_text(c.args, "event", "refused");
	asks("{\"cmd\":\"question\"}", STR(""));
	answered(ERR_DENIED, "question needs the role viewer");
	assert_int_equal(m.n_log, 1); /* who only reads changes nothing */
	log_apply_all();
}

/* Whoever tries for ever cannot push everything else out of the audit. */
static void
only_some_refusals_are_written_down(void **state)
{
	UNUSED(state);
	m.rbac_enforced = true;
	for (int i = 0; i < 50; i++) {
		asks(CHANGE, STR(""));
		answered(ERR_DENIED, NULL);
	}
	assert_int_equal(m.n_log, 20);
	log_apply_all();
}

/* A follower may not know yet what was granted, or revoked: the leader does. */
static void
the_leader_decides_who_may_change(void **state)
{
	struct wire_message sent;

	UNUSED(state);
	m.rbac_enforced = true;
	follow();
	asks(CHANGE, STR(""));
	assert_int_equal(wire_decode(m.f->arena, m.sent, WIRE_CHANNEL_PEER,
	    &sent, &m.f->diag), OK);
	assert_text(sent.fields, "role", "granted");
	leader_answers("DENIED", "no", 0);
	answered(ERR_DENIED, "no");
	assert_int_equal(m.n_log, 0);
}

/* -- again ------------------------------------------------------------------------ */

static void
without_a_leader_it_is_tried_until_there_is_one(void **state)
{
	UNUSED(state);
	m.leads = false;
	m.leader = 0;
	asks(CHANGE, STR(""));
	for (int i = 0; i < 5; i++) {
		assert_int_equal(m.answer.n, 0);
		ring();
	}
	m.leads = true;
	m.leader = 1;
	ring();
	answered(OK, NULL);
	assert_int_equal(tries, 1);
	assert_false(is_armed());
}

static void
each_try_begins_with_nothing_of_the_one_before(void **state)
{
	UNUSED(state);
	outcome = ERR_NOTLEADER; /* lost while it ran */
	asks(CHANGE, STR(""));
	assert_int_equal(m.answer.n, 0);
	assert_int_equal(freed, 1);
	outcome = OK;
	ring();
	answered(OK, NULL);
	assert_int_equal(tries, 2);
	assert_int_equal(freed, 2);
}

static void
a_lost_answer_is_asked_for_again_by_the_same_number(void **state)
{
	struct str first;

	UNUSED(state);
	follow();
	asks(CHANGE, STR(""));
	first = m.sent;
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	assert_int_equal(m.answer.n, 0);
	m.sent = STR("");
	ring();
	assert_true(str_eq(m.sent, first));
	leader_answers("OK", NULL, 1);
	catch_up();
	answered(OK, NULL);
}

static void
a_lost_answer_without_a_number_stays_in_doubt(void **state)
{
	UNUSED(state);
	follow();
	asks("{\"cmd\":\"change\"}", STR(""));
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	answered(ERR_TIMEOUT, NULL);
}

static void
who_stops_says_so_and_keeps_the_doubt(void **state)
{
	UNUSED(state);
	outcome = ERR_TIMEOUT;
	asks(CHANGE, STR(""));
	m.rt.stopping = true;
	ring();
	answered(ERR_TIMEOUT, err_text(ERR_TIMEOUT));
	asks(CHANGE, STR(""));
	answered(ERR_NOLEADER, "stops; nothing was changed");
}

static void
a_client_with_no_time_left_is_answered_at_once(void **state)
{
	UNUSED(state);
	m.leads = false;
	m.leader = 0;
	asks("{\"cmd\":\"change\",\"timeout_ms\":100}", STR(""));
	answered(ERR_NOLEADER, NULL);
}

static void
a_request_that_nobody_waits_for_is_not_tried_again(void **state)
{
	struct request *request;

	UNUSED(state);
	outcome = ERR_NOLEADER;
	request = asks(CHANGE, STR(""));
	request->forwarding.gone = true; /* its session closed */
	ring();
	answered(ERR_CANCELLED, NULL);
	assert_int_equal(tries, 1);
}

/* -- from other members ------------------------------------------------------------ */

static struct value
member_asks(const char *bytes, size_t len)
{
	struct wire_message reply;

	m.n_replied = 0;
	m.replica.peers.on_peer_request(m.replica.peers.data,
	    (const unsigned char *)bytes, len, NULL);
	assert_int_equal(m.n_replied, 1);
	assert_int_equal(wire_decode(m.f->arena, m.replied, WIRE_CHANNEL_PEER,
	    &reply, &m.f->diag), OK);
	assert_int_equal(reply.type, WIRE_FORWARDED);
	return reply.fields;
}

static struct value
sends_as(const char *command, const char *role)
{
	struct buf bytes = { 0 };
	struct value reply;
	const struct wire_field fields[] = {
		{ "cmd", value_string_c(command) },
		{ "args", json(m.f, "{\"x\":5}") },
		{ "principal", value_string_c("1000@2") },
		{ "role", value_string_c(role) },
		{ NULL, VALUE_UNDEF },
	};

	assert_int_equal(wire_encode_fields(WIRE_FORWARD, fields, STR(""),
	    &bytes, &m.f->diag), OK);
	reply = member_asks(bytes.data, bytes.len);
	buf_fini(&bytes);
	return reply;
}

static struct value
member_sends(const char *command)
{
	return sends_as(command, "admin");
}

static void
a_person_at_another_member_needs_his_role_here(void **state)
{
	struct value args = json(m.f, "{\"who\":\"1000@2\",\"region\":\"*\","
	    "\"role\":\"author\"}");

	UNUSED(state);
	assert_text(sends_as("change", "granted"), "code", "DENIED");
	log_apply_all();
	does(m.f, STATE_GRANT, args);
	assert_text(sends_as("change", "granted"), "code", "OK");
}

static void
the_leader_answers_other_members(void **state)
{
	struct value reply = member_sends("change");

	UNUSED(state);
	assert_text(reply, "code", "OK");
	assert_int_equal(wire_u64_or(reply, "result", 0), 5);
	assert_int_equal(wire_u64_or(reply, "revision", 0), 9);
	assert_text(member_sends("nothing"), "text", "unknown command nothing");
}

static void
who_leads_no_more_says_so_and_sends_nothing_on(void **state)
{
	UNUSED(state);
	follow();
	assert_text(member_sends("change"), "code", "NOTLEADER");
	assert_int_equal(m.sent.len, 0);
	assert_false(is_armed());
}

/* Some answers go on for as long as a session lasts. */
static void
a_member_asks_only_what_members_ask(void **state)
{
	UNUSED(state);
	assert_text(member_sends("question"), "code", "DENIED");
	assert_text(member_sends("look"), "code", "DENIED");
	assert_text(member_sends("health"), "code", "OK");
}

static void
what_is_no_question_gets_an_error(void **state)
{
	struct buf answer = { 0 };
	const struct wire_field fields[] = { { "code", value_string_c("OK") },
		{ NULL, VALUE_UNDEF } };

	UNUSED(state);
	assert_text(member_asks("?", 1), "code", "VERSION");
	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields, STR(""),
	    &answer, &m.f->diag), OK);
	assert_text(member_asks(answer.data, answer.len), "text",
	    "a forwarded is no question");
	buf_fini(&answer);
}

#define WITH(test) \
	cmocka_unit_test_setup_teardown(test, open_all, member_close)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH(a_question_is_answered_by_any_member),
		WITH(a_follower_reads_what_the_leader_would),
		WITH(readers_share_the_next_question),
		WITH(who_is_cut_off_says_so),
		WITH(only_the_first_page_asks_the_leader),
		WITH(an_unknown_command_is_named),
		WITH(the_leader_answers_and_frees_what_the_command_had),
		WITH(a_follower_sends_it_on_with_who_asked),
		WITH(a_follower_answers_when_it_has_what_was_written),
		WITH(nonsense_from_the_leader_is_an_error),
		WITH(who_may_not_change_is_refused_and_written_down),
		WITH(only_some_refusals_are_written_down),
		WITH(the_leader_decides_who_may_change),
		WITH(without_a_leader_it_is_tried_until_there_is_one),
		WITH(each_try_begins_with_nothing_of_the_one_before),
		WITH(a_lost_answer_is_asked_for_again_by_the_same_number),
		WITH(a_lost_answer_without_a_number_stays_in_doubt),
		WITH(who_stops_says_so_and_keeps_the_doubt),
		WITH(a_client_with_no_time_left_is_answered_at_once),
		WITH(a_request_that_nobody_waits_for_is_not_tried_again),
		WITH(a_person_at_another_member_needs_his_role_here),
		WITH(the_leader_answers_other_members),
		WITH(who_leads_no_more_says_so_and_sends_nothing_on),
		WITH(a_member_asks_only_what_members_ask),
		WITH(what_is_no_question_gets_an_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
