/* A member writes down what entries decide, and tells it to people. */
#include "unit/controller/fixture.h"

#include <stdlib.h>
#include <string.h>

#include "controller/replica/history_writer.h"

#define WEB "eu/shop/deployment/web"
#define FAR "us/shop/deployment/far"

static struct controller_config config;
static char dir[64];
static bool has_other; /* member 2 is there */

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1,
		.members = { { .id = 1 }, { .id = 2 } },
		.n_members = has_other ? 2 : 1 };
}

/* -- a member that keeps history --------------------------------------------------- */

static int
begin(void **state)
{
	IGNORE_RESULT(member_open_with_commands(state));
	m.get_status = get_status;
	strcpy(dir, "/tmp/regent-past-XXXXXX");
	assert_non_null(mkdtemp(dir));
	config = (struct controller_config){ .directory = dir,
		.history_mib = 16 };
	m.rt.config = &config;
	put_target(m.f, WEB, 1, 9);
	put_target(m.f, FAR, 1, 9);
	return 0;
}

static void
stop(void)
{
	history_writer_close(m.replica.history);
	m.replica.history = NULL;
}

static int
end(void **state)
{
	struct diag diag = { 0 };

	stop();
	has_other = false;
	assert_int_equal(file_remove_tree(dir, &diag), OK);
	return member_close(state);
}

static void
start(void)
{
	m.at_once = true;
	m.replica.history = history_writer_open(&m.rt, m.f->state);
	assert_non_null(m.replica.history);
}

/* As the store thread does it; without a member that listens, only the state knows. */
static void
decide(const char *key, int64_t tick, unsigned desired, const char *more)
{
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":0,\"version\":0,"
		"\"tick\":%lld,\"desired\":%u,\"reason\":\"r%u\"}]%s}",
		key,
		(unsigned long long)number_of(m.f, STATE_TABLE_TARGET, key,
		    "revision"),
		(long long)tick, desired, desired, more));
	history_writer_add(m.replica.history, m.f->results);
	history_writer_flush(m.replica.history);
}

/* The reasons of the decisions that come, with a space behind each. */
static const char *
told(const char *args)
{
	struct buf text = { 0 };
	const char *kept;

	asks(arena_printf(m.f->arena, "{\"cmd\":\"history\",\"args\":{%s}}",
		 args),
	    STR(""));
	work();
	answered(OK, NULL);
	for (uint32_t i = 0; i < m.answer.result.len; i++) {
		struct row_decision row;

		row_decision_read(m.answer.result.items[i], &row);
		buf_printf(&text, STR_FMT " ", STR_ARG(row.reason));
	}
	kept = arena_strdup(m.f->arena, buf_cstr(&text));
	buf_fini(&text);
	return kept;
}

/* -- tests ---------------------------------------------------------------------------- */

static void
what_entries_decide_is_told(void **state)
{
	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	decide(FAR, 10, 3, "");
	decide(WEB, 20, 4, "");
	assert_string_equal(told(" "), "r2 r3 r4 ");
	assert_string_equal(told("\"target\":\"" WEB "\""), "r2 r4 ");
	assert_string_equal(told("\"region\":\"us\""), "r3 ");
	assert_string_equal(told("\"newest\":true,\"limit\":1"), "r4 ");
	assert_string_equal(told("\"limit\":2"), "r2 r3 ");
	assert_string_equal(told(arena_printf(m.f->arena,
				"\"cursor\":\"" STR_FMT "\"",
				STR_ARG(m.answer.next))),
	    "r4 ");
	asks("{\"cmd\":\"history\",\"args\":{\"cursor\":\"x\"}}", STR(""));
	work();
	answered(ERR_INVAL, "cursor");
}

static void
a_decision_is_kept_with_what_it_was_made_of(void **state)
{
	struct row_history_entry past;
	struct row_target was;
	struct row_tape tape;

	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	decide(WEB, 20, 3, ",\"tapes\":[{\"program\":\"1.2.3\"}]");
	asks("{\"cmd\":\"history\",\"args\":{\"whole\":true}}", STR(""));
	work();
	answered(OK, NULL);
	assert_int_equal(m.answer.result.len, 2);
	row_history_entry_read(m.answer.result.items[0], &past);
	assert_false(value_defined(past.tape));
	row_history_entry_read(m.answer.result.items[1], &past);
	row_target_read(past.was, &was);
	row_tape_read(past.tape, &tape);
	assert_int_equal(was.desired, 2);
	assert_int_equal(was.tick, 10);
	assert_true(str_eq_c(tape.program, "1.2.3"));
}

/* As after an upgrade, or a crash of the machine. */
static void
what_only_the_state_has_is_taken_over(void **state)
{
	UNUSED(state);
	decide(WEB, 10, 2, "");
	start();
	decide(WEB, 20, 3, "");
	stop();
	decide(WEB, 30, 4, "");
	start();
	assert_string_equal(told(" "), "r2 r3 r4 ");
	stop();
	start();
	assert_string_equal(told(" "), "r2 r3 r4 ");
}

static void
a_gap_is_told(void **state)
{
	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	assert_string_equal(told(" "), "r2 ");
	answered(OK, "history begins at");
	stop();
	decide(WEB, 20, 3, "");
	start();
	assert_string_equal(told(" "), "r2 r3 ");
	answered(OK, "this member was away before");
}

/* They stand among the decisions of their region, and are none. */
static void
minutes_are_kept_in_their_order(void **state)
{
	const struct history_query query = { .region = STR("eu") };
	struct history_reader *reader;
	struct history_record record;
	struct value body;
	struct row_checkpoint minute;

	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[],\"minutes\":[{\"region\":"
		"\"eu\",\"tick\":20,\"observed\":{\"" WEB "\":[2,null]}}]}"));
	history_writer_add(m.replica.history, m.f->results);
	history_writer_flush(m.replica.history);
	decide(WEB, 30, 3, "");
	assert_string_equal(told(" "), "r2 r3 ");
	reader = history_read(history_writer_store(m.replica.history), &query);
	assert_true(history_next(reader, &record));
	assert_true(history_next(reader, &record));
	assert_int_equal(record.kind, HISTORY_MINUTE);
	assert_true(str_eq_c(record.key, "eu/*"));
	assert_int_equal(value_from_msgpack(m.f->arena, record.body,
			     &msgpack_limits_default, &body, NULL),
	    OK);
	row_checkpoint_read(body, &minute);
	assert_int_equal(minute.tick, 20);
	assert_true(history_next(reader, &record));
	assert_false(history_next(reader, &record));
	history_reader_free(reader);
	asks("{\"cmd\":\"history\",\"args\":{\"minutes\":true,\"whole\":true}}",
	    STR(""));
	work();
	answered(OK, NULL);
	assert_int_equal(m.answer.result.len, 3);
}

static void
what_no_decision_names_is_given_to_nobody(void **state)
{
	char digest[SHA256_HEX_SIZE];

	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	sha256_hex("secret", 6, digest);
	asks(arena_printf(m.f->arena,
		 "{\"cmd\":\"history named\",\"args\":"
		 "{\"region\":\"eu\",\"digest\":\"%s\"}}",
		 digest),
	    STR(""));
	work();
	answered(ERR_NOTFOUND, "no decision");
}

static void
who_keeps_none_says_so(void **state)
{
	UNUSED(state);
	config.history_mib = 0;
	m.replica.history = history_writer_open(&m.rt, m.f->state);
	decide(WEB, 10, 2, "");
	asks("{\"cmd\":\"history\",\"args\":{}}", STR(""));
	answered(ERR_NOTFOUND, "--history-retention-size");
}

/* -- what another member has ------------------------------------------------------------- */

/* Member 2 was asked something that has these words, and answers. */
static void
other_says(const char *asked, const struct wire_field *fields, const char *body)
{
	struct buf bytes = { 0 };

	assert_non_null(memmem(m.sent.p, m.sent.len, asked, strlen(asked)));
	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields,
			     str_from_c(body), &bytes, &m.f->diag),
	    OK);
	m.sent = STR("");
	m.sent_done(OK, (unsigned char *)bytes.data, bytes.len, m.sent_data);
	buf_fini(&bytes);
}
#define SAYS(...) \
	WIRE_FIELDS(forwarded, .code = value_string_c("OK"), __VA_ARGS__)

static void
who_lacks_history_has_another_one_tell_it(void **state)
{
	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	has_other = true;
	m.leader = 2;
	asks("{\"cmd\":\"history\",\"args\":{\"region\":\"eu\"}}", STR(""));
	work();
	other_says("lacks", SAYS(.result = value_int(3)), "");
	other_says("history",
	    SAYS(.result = json(m.f, "[{},{},{}]"),
		.next = value_string_c("77")),
	    "");
	answered(OK, NULL);
	assert_int_equal(m.answer.result.len, 3);
	assert_true(str_eq_c(m.answer.next, "2:77"));
	/* The next page is there, too. */
	asks("{\"cmd\":\"history\",\"args\":{\"cursor\":\"2:77\"}}", STR(""));
	other_says("cursor\xa2"
		   "77",
	    SAYS(.result = json(m.f, "[{}]")), "");
	answered(OK, NULL);
	assert_int_equal(m.answer.next.len, 0);
}

static void
who_knows_as_much_as_others_tells_it_itself(void **state)
{
	UNUSED(state);
	start();
	decide(WEB, 10, 2, "");
	has_other = true;
	m.leader = 2;
	asks("{\"cmd\":\"history\",\"args\":{}}", STR(""));
	work();
	other_says("lacks", SAYS(.result = value_int(INT32_MAX)), "");
	answered(OK, "history begins at");
	assert_int_equal(m.answer.result.len, 1);
}

static void
what_decisions_name_is_found_at_another_one(void **state)
{
	UNUSED(state);
	start();
	has_other = true;
	m.leader = 2;
	asks("{\"cmd\":\"history named\",\"args\":{\"region\":\"eu\","
	     "\"digest\":\"ab\"}}",
	    STR(""));
	work();
	other_says("lacks", SAYS(.result = value_int(0)), "");
	other_says("named", SAYS(.result = value_int(6)), "bundle");
	answered(OK, NULL);
	assert_int_equal(m.answer.result.i, 6);
}

int
main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, begin, end)
	const struct CMUnitTest tests[] = {
		T(what_entries_decide_is_told),
		T(a_decision_is_kept_with_what_it_was_made_of),
		T(what_only_the_state_has_is_taken_over),
		T(a_gap_is_told),
		T(minutes_are_kept_in_their_order),
		T(what_no_decision_names_is_given_to_nobody),
		T(who_keeps_none_says_so),
		T(who_lacks_history_has_another_one_tell_it),
		T(who_knows_as_much_as_others_tells_it_itself),
		T(what_decisions_name_is_found_at_another_one),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
