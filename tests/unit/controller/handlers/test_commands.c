/* What people can ask of a controller: which rows they get, and what is refused
 * before anything is proposed. */
#include "unit/controller/fixture.h"

#include <string.h>

/* -- in place of what these commands only ask ------------------------------------ */

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1, .role = CLUSTER_LEADER,
		.leader_id = 1, .term = 3, .n_members = 2, .members = {
		{ .id = 1, .address = "a:1" },
		{ .id = 2, .address = "b:1", .term = 3, .applied_index = 8 } } };
}

/* The linker substitutes this for lease_service_count() (see module.mk). */
uint64_t __wrap_lease_service_count(const struct lease_service *leases,
    struct str agent);

uint64_t
__wrap_lease_service_count(const struct lease_service *leases, struct str agent)
{
	UNUSED(leases);
	return str_eq_c(agent, "a1") ? 2 : 0;
}

static int
open_all(void **state)
{
	member_open_with_commands(state);
	m.get_status = get_status;
	liveness_touch(m.registry, STR("a1"), clock_mono_ns());
	return 0;
}

#define WITH_HANDLERS(test) \
	cmocka_unit_test_setup_teardown(test, open_all, member_close)

/* -- asking ------------------------------------------------------------------------ */

PRINTF_LIKE(2, 3)
static void
ask(const char *cmd, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	buf_printf(&text, "{\"cmd\":\"%s\",\"args\":{", cmd);
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	buf_add_c(&text, "}}");
	asks(buf_cstr(&text), STR(""));
	buf_fini(&text);
}

/* The keys of the rows that came, with a space behind each. */
static const char *
keys(void)
{
	struct value rows = m.answer.result;
	const char *all = "";

	answered(OK, NULL);
	assert_int_equal(rows.tag, VALUE_ARRAY);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		all = arena_printf(m.f->arena, "%s" STR_FMT " ", all,
		    STR_ARG(row.key.len != 0 ? row.key : row.region));
	}
	return all;
}

/* -- lists ------------------------------------------------------------------------- */

#define A "eu/shop/deployment/a"
#define B "eu/shop/deployment/b"
#define C "us/shop/deployment/c"

static void
a_list_is_of_a_region_and_goes_on_behind_a_key(void **state)
{
	UNUSED(state);
	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	put_target(m.f, C, 1, 9);
	ask("target list", " ");
	assert_string_equal(keys(), A " " B " " C " ");
	ask("target list", "\"region\":\"eu\"");
	assert_string_equal(keys(), A " " B " ");
	ask("target list", "\"after\":\"" A "\",\"limit\":1");
	assert_string_equal(keys(), B " ");
}

static void
a_list_says_that_there_is_more(void **state)
{
	UNUSED(state);
	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	put_target(m.f, C, 1, 9);
	ask("target list", "\"limit\":2");
	assert_string_equal(keys(), A " " B " ");
	assert_true(m.answer.next.len != 0);
	ask("target list", "\"cursor\":\"" STR_FMT "\"",
	    STR_ARG(m.answer.next));
	assert_string_equal(keys(), C " ");
	assert_int_equal(m.answer.next.len, 0);
	ask("target list", "\"cursor\":\"eu\"");
	answered(ERR_INVAL, "what the answer before called next");
}

static void
a_row_is_shown_by_its_key(void **state)
{
	UNUSED(state);
	put_target(m.f, A, 1, 9);
	ask("target show", "\"key\":\"" A "\"");
	answered(OK, NULL);
	assert_text(m.answer.result, "key", A);
	ask("target show", "\"key\":\"" B "\"");
	answered(ERR_NOTFOUND, B);
}

/* Where arguments come in, and so in all commands alike. */
static void
what_is_missing_or_of_another_type_is_named(void **state)
{
	UNUSED(state);
	ask("target show", " ");
	answered(ERR_INVAL, "field \"key\" is missing");
	ask("circuit show", "\"key\":7");
	answered(ERR_INVAL, "circuit show: field \"key\" is not text");
	ask("bundle show", " ");
	answered(ERR_INVAL, "field \"region\" is missing");
	ask("target list", "\"limit\":-1");
	answered(ERR_INVAL, "field \"limit\" is not a whole number");
	ask("target put", "\"key\":\"" A "\"");
	answered(ERR_INVAL, "field \"spec\" is missing");
	ask("target put", "\"key\":\"" A "\",\"spec\":[]");
	answered(ERR_INVAL, "field \"spec\" is not a map");
	assert_int_equal(m.n_log, 0);
}

/* -- objects ----------------------------------------------------------------------- */

static void
a_spec_is_checked_before_it_is_proposed(void **state)
{
	static const struct {
		const char *cmd, *spec, *says;
	} rows[] = {
		{ "target put", "{\"min\":1}", "\"max\" is missing" },
		{ "target put", "{\"min\":3,\"max\":2}", "min (3) is above" },
		{ "target put", "{\"min\":1,\"max\":2,\"settings\":"
		    "{\"up_votez\":1}}", "up_votes" },
		{ "circuit put", "{}", "\"service\" is missing" },
		{ "circuit put", "{\"service\":\"a\",\"scope\":\"world\"}",
		    "\"fleet\", \"zone\" or \"agent\"" },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		ask(rows[i].cmd, "\"key\":\"eu/shop/%s/a\",\"spec\":%s",
		    rows[i].cmd[0] == 'c' ? "circuit" : "deployment",
		    rows[i].spec);
		answered(ERR_INVAL, rows[i].says);
	}
	assert_int_equal(m.n_log, 0);
	ask("target put", "\"key\":\"" A "\",\"spec\":{\"min\":1,\"max\":2}");
	log_apply();
	answered(OK, NULL);
	assert_text(m.answer.result, "key", A);
}

/* -- names that nothing has ----------------------------------------------------------- */

static void
nothing_is_put_in_a_region_that_nobody_knows(void **state)
{
	static const char spec[] = "\"spec\":{\"min\":1,\"max\":2}";

	UNUSED(state);
	ask("target put", "\"key\":\"eu/a/d/x\",%s", spec);
	log_apply(); /* the first one begins wherever it is */
	answered(OK, NULL);
	ask("target put", "\"key\":\"europe/a/d/x\",%s", spec);
	answered(ERR_REFUSED, "region europe has no target, circuit or agent, "
	    "and others have: did you mean eu? --create-region begins it");
	ask("data pull", "\"region\":\"ue\",\"path\":\"a\","
	    "\"url\":\"http://10.0.0.1/\"");
	answered(ERR_REFUSED, "did you mean eu?");
	ask("key put", "\"region\":\"ue\",\"name\":\"ci\",\"alg\":\"RS256\","
	    "\"pem\":\"x\"");
	answered(ERR_REFUSED, "did you mean eu?");
	ask("role grant", "\"region\":\"ue\",\"who\":\"ann\",\"role\":\"viewer\"");
	answered(ERR_REFUSED, "did you mean eu?");
	assert_int_equal(m.n_log, m.n_done);
	ask("role grant", "\"region\":\"ue\",\"who\":\"ann\",\"role\":\"viewer\","
	    "\"new_region\":true");
	log_apply();
	answered(OK, NULL);
	ask("target put", "\"key\":\"us/a/d/x\",\"new_region\":true,%s",
	    spec);
	log_apply();
	answered(OK, NULL);
	ask("target put", "\"key\":\"us/a/d/y\",%s", spec);
	log_apply();
	answered(OK, NULL);
}

static void
enrol(const char *agent)
{
	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"%s\","
	    "\"region\":\"eu\",\"actuates\":[\"*\"],"
	    "\"labels\":{\"role\":\"web\"}}", agent));
}

/* Agents and circuits may come later, so that it is put all the same. */
static void
what_a_target_names_and_is_not_there_is_noted(void **state)
{
	static const struct {
		const char *spec, *says;
	} rows[] = {
		{ "\"actuator\":{\"agent\":\"eu-1\"}", "" },
		{ "\"actuator\":{\"agent\":\"eu-l\"}",
		    "no agent eu-l yet, and nobody else sets the target: did "
		    "you mean eu-1?" },
		{ "\"actuator\":{\"agent\":\"tokyo\"}",
		    "no agent tokyo yet, and nobody else sets the target" },
		{ "\"actuator\":{\"labels\":{\"role\":\"web\"}}", "" },
		{ "\"actuator\":{\"labels\":{\"role\":\"db\"}}",
		    "has the actuator's labels yet" },
		{ "\"depends_on\":[\"eu/a/circuit/pay\"]", "" },
		{ "\"depends_on\":[\"eu/a/circuit/pya\"]",
		    "did you mean eu/a/circuit/pay?" },
	};

	UNUSED(state);
	ask("target put", "\"key\":\"eu/a/d/x\",\"spec\":{\"min\":1,"
	    "\"max\":2,%s}", rows[1].spec);
	log_apply();
	answered(OK, NULL);
	assert_int_equal(m.answer.text.len, 0); /* there is none at all yet */
	enrol("eu-1");
	put_circuit(m.f, "eu/a/circuit/pay");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		ask("target put", "\"key\":\"eu/a/d/x\",\"spec\":{"
		    "\"min\":1,\"max\":2,%s}", rows[i].spec);
		log_apply();
		answered(OK, rows[i].says);
		assert_int_equal(m.answer.text.len == 0,
		    rows[i].says[0] == '\0');
	}
}

static void
a_new_object_whose_name_another_has_is_noted(void **state)
{
	static const struct {
		const char *key, *says;
	} rows[] = {
		{ "eu/a/circuit/db", "" }, { "eu/b/circuit/db2", "" },
		{ "eu/b/circuit/db", "eu/a/circuit/db has the same name" },
		{ "eu/b/circuit/db", "" }, /* is there */
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		ask("circuit put", "\"key\":\"%s\",\"spec\":"
		    "{\"service\":\"a\"}", rows[i].key);
		log_apply();
		answered(OK, rows[i].says);
		assert_int_equal(m.answer.text.len == 0,
		    rows[i].says[0] == '\0');
	}
}

/* Callers meet the forced state; what the machine would do stands beside it. */
static void
a_circuit_is_shown_as_callers_meet_it(void **state)
{
	UNUSED(state);
	put_circuit(m.f, PAYMENTS);
	ask("circuit force", "\"key\":\"" PAYMENTS "\",\"state\":\"open\"");
	log_apply();
	answered(OK, NULL);
	ask("circuit show", "\"key\":\"" PAYMENTS "\"");
	answered(OK, NULL);
	assert_text(m.answer.result, "state", "open");
	assert_text(m.answer.result, "machine", "closed");
	ask("status", " ");
	answered(OK, NULL);
	m.answer.result = wire_get(m.answer.result, "held");
	assert_string_equal(keys(), PAYMENTS " ");
	assert_text(m.answer.result.items[0], "state", "open");
	assert_false(value_defined(wire_get(m.answer.result.items[0], "spec")));
}

/* -- bundles and documents ---------------------------------------------------------- */

static void
the_version_that_decides_is_marked(void **state)
{
	struct value rows;

	UNUSED(state);
	push(m.f, "eu", 'a', true);
	push(m.f, "eu", 'b', false);
	push(m.f, "us", 'c', true);
	ask("bundle list", "\"region\":\"eu\"");
	assert_string_equal(keys(), "eu eu ");
	rows = m.answer.result;
	assert_true(wire_bool_or(rows.items[0], "active", false));
	assert_false(wire_bool_or(rows.items[1], "active", false));
	ask("bundle show", "\"region\":\"eu\"");
	answered(OK, NULL);
	assert_int_equal(wire_u64_or(m.answer.result, "version", 0), 1);
	ask("bundle show", "\"region\":\"eu\",\"version\":2");
	answered(OK, NULL);
	assert_text(m.answer.result, "note", "b");
}

static void
a_document_without_a_region_is_of_all(void **state)
{
	UNUSED(state);
	puts_document(m.f, "*", "a", "{}");
	puts_document(m.f, "eu", "a", "{}");
	ask("data delete", "\"path\":\"a\"");
	log_apply();
	answered(OK, NULL);
	ask("data list", " ");
	assert_string_equal(keys(), "eu ");
}

/* -- what happened ------------------------------------------------------------------- */

static void
decide(const char *key, int64_t tick)
{
	does(m.f, STATE_DECIDE, json(m.f, "{\"rows\":[{\"kind\":\"target\","
	    "\"key\":\"%s\",\"revision\":%llu,\"activation\":0,\"version\":0,"
	    "\"tick\":%lld,\"desired\":2,\"reason\":\"r\"}]}", key,
	    (unsigned long long)number_of(m.f, STATE_TABLE_TARGET, key,
	    "revision"), (long long)tick));
}

static void
decisions_are_of_a_target_newest_first(void **state)
{
	UNUSED(state);
	put_target(m.f, A, 1, 9);
	put_target(m.f, C, 1, 9);
	decide(A, 10);
	decide(C, 10);
	decide(A, 20);
	ask("decisions", " ");
	assert_string_equal(keys(), A " " C " " A " ");
	ask("decisions", "\"region\":\"us\"");
	assert_string_equal(keys(), C " ");
	ask("decisions", "\"target\":\"" A "\",\"limit\":1");
	assert_string_equal(keys(), A " ");
	assert_int_equal(wire_i64_or(m.answer.result.items[0], "tick", 0), 20);
}

/* The request stays open for those that come. */
static void
who_follows_is_answered_again(void **state)
{
	UNUSED(state);
	m.followed = NULL;
	ask("decisions", "\"follow\":true");
	answered(OK, NULL);
	assert_non_null(m.followed);
	request_done(m.followed, VALUE_NIL, 0);
	assert_int_equal(m.answer.n, 2);
}

/* Who watches from a revision gets what changed since, and then what changes. */
static void
changes_are_told_from_a_revision_on(void **state)
{
	struct state_view *view;
	struct value rows;

	UNUSED(state);
	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	ask("watch", "\"since\":1");
	answered(OK, NULL);
	assert_int_equal(wire_u64_or(m.answer.result, "revision", 0), 2);
	m.answer.result = wire_get(m.answer.result, "changes");
	assert_string_equal(keys(), B " ");
	ask("watch", "\"since\":3");
	answered(ERR_INVAL, "the newest is 2");
	ask("watch", "\"follow\":true");
	answered(OK, NULL);
	assert_int_equal(m.followed_since, 2);
	put_target(m.f, C, 1, 9);
	view = view_of(m.f);
	assert_int_equal(m.on_change(m.followed, view, m.followed_since,
			     &m.f->diag),
	    OK);
	state_view_close(view);
	assert_int_equal(m.answer.n, 2);
	rows = wire_get(m.answer.result, "changes");
	assert_int_equal(rows.len, 1);
	assert_text(rows.items[0], "key", C);
	request_done(m.followed, VALUE_NIL, 0);
}

/* -- agents and members ---------------------------------------------------------------- */

static void
an_agent_is_told_with_what_was_heard_of_it(void **state)
{
	struct value rows;

	UNUSED(state);
	ask("agent register", "\"agent\":\"a1\",\"region\":\"eu\"");
	log_apply();
	ask("agent register", "\"agent\":\"a2\",\"region\":\"eu\"");
	log_apply();
	ask("agent list", " ");
	answered(OK, NULL);
	rows = m.answer.result;
	assert_int_equal(rows.len, 2);
	assert_int_equal(wire_u64_or(rows.items[0], "leases", 0), 2);
	assert_true(value_defined(wire_get(rows.items[0], "heard")));
	assert_false(value_defined(wire_get(rows.items[1], "leases")));
	assert_false(value_defined(wire_get(rows.items[1], "heard")));
}

static void
the_audit_says_which_agent_was_deleted(void **state)
{
	static const char *const notes[] = { "", ",\"note\":\"it moved\"" };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(notes); i++) {
		ask("agent register", "\"agent\":\"a1\",\"region\":\"eu\"");
		log_apply();
		ask("agent delete", "\"agent\":\"a1\"%s", notes[i]);
		log_apply();
		answered(OK, NULL);
	}
	ask("audit list", " ");
	answered(OK, NULL);
	assert_int_equal(m.answer.result.len, 2);
	assert_text(m.answer.result.items[0], "note", "a1: it moved");
	assert_text(m.answer.result.items[1], "note", "a1");
}

static void
a_member_that_is_silent_is_told_as_such(void **state)
{
	struct value members;

	UNUSED(state);
	m.leader = 2; /* to whom member.h lets anybody write */
	ask("cluster status", " ");
	assert_int_equal(m.answer.n, 0);
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	answered(OK, NULL);
	members = wire_get(m.answer.result, "members");
	assert_int_equal(members.len, 2);
	assert_text(members.items[0], "role", "leader");
	assert_text(members.items[1], "role", "unreachable");
	assert_int_equal(wire_u64_or(members.items[1], "applied", 0), 8);
}

/* The other member says which entries it knows. */
static void
says_format(int format)
{
	struct buf bytes = { 0 };

	assert_int_equal(wire_encode_fields(WIRE_FORWARDED,
	    (const struct wire_field[]){ { "code", value_string_c("OK") },
	    { "result", json(m.f, "{\"format\":%d}", format) }, { NULL } },
	    STR(""), &bytes, &m.f->diag), OK);
	m.sent_done(OK, (const unsigned char *)bytes.data, bytes.len,
	    m.sent_data);
	buf_fini(&bytes);
}

static const struct controller_config quick = { .election_ms = 1000 };
static const char *const of_leaders[] = { "status", "cluster status" };

/* Right after the start an election runs: its end is the answer. */
static void
who_asks_how_it_is_hears_of_the_leader_that_comes(void **state)
{
	UNUSED(state);
	m.rt.config = &quick;
	m.leads = false;
	m.away_ms = 100;
	for (size_t i = 0; i < ARRAY_LEN(of_leaders); i++) {
		m.leader = 0;
		ask(of_leaders[i], " ");
		ring();
		assert_int_equal(m.answer.n, 0);
		m.leader = 2;
		ring();
		says_format(0); /* it leads */
		if (i == 1) /* member 2 is asked */
			m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
		answered(OK, NULL);
		assert_int_equal(wire_u64_or(m.answer.result, "leader", 0), 1);
	}
}

/* Where most members are lost there is no leader for long: that is what is asked. */
static void
without_a_leader_it_is_told_how_it_is_in_time(void **state)
{
	struct request *request;

	UNUSED(state);
	m.rt.config = &quick;
	m.leads = false;
	m.leader = 0;
	m.away_ms = 100;
	asks("{\"cmd\":\"status\",\"timeout_ms\":2000}", STR(""));
	answered(OK, NULL);
	request = asks("{\"cmd\":\"status\"}", STR(""));
	assert_int_equal(m.answer.n, 0);
	request->since_ns -= 2 * NS_PER_S;
	ring();
	answered(OK, NULL);
}

/* It led a moment ago, and takes itself for the leader still. */
static void
a_leader_that_lost_the_others_is_none(void **state)
{
	UNUSED(state);
	m.rt.config = &quick;
	m.leader = 2; /* whom member.h lets anybody ask */
	m.alone = true;
	for (size_t i = 0; i < ARRAY_LEN(of_leaders); i++) {
		asks(arena_printf(m.f->arena, "{\"cmd\":\"%s\","
		    "\"timeout_ms\":2000}", of_leaders[i]), STR(""));
		if (i == 1)
			m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
		answered(OK, NULL);
		assert_int_equal(wire_u64_or(m.answer.result, "leader", 9), 0);
	}
}

/* A member of the version before would end when it comes to such a command. */
static void
nothing_is_done_that_a_member_does_not_know(void **state)
{
	static const struct {
		const char *cmd;
		int since;
		enum err code; /* where all know it */
	} rows[] = {
		{ "restore", STATE_ENTRY_RESTORE, ERR_NOTFOUND },
		{ "restore put", STATE_ENTRY_RESTORE, OK },
		{ "agent token", STATE_ENTRY_TOKEN, ERR_UNSUPPORTED },
	};

	UNUSED(state);
	m.leader = 2;
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		const char *text = arena_printf(m.f->arena, "{\"cmd\":\"%s\","
		    "\"args\":{\"sha256\":\"%064d\",\"size\":9}}",
		    rows[i].cmd, 7);

		asks(text, STR("bytes"));
		says_format(rows[i].since - 1);
		answered(ERR_REFUSED, "member 2 has an older version");
		assert_int_equal(m.n_log, m.n_done);
		asks(text, STR("bytes"));
		says_format(rows[i].since);
		log_apply_all();
		answered(rows[i].code, NULL);
	}
}

/* Only the first piece of a backup asks: each question may take its time. */
static void
further_pieces_of_a_backup_ask_nobody(void **state)
{
	UNUSED(state);
	asks(arena_printf(m.f->arena, "{\"cmd\":\"restore put\",\"args\":"
	    "{\"sha256\":\"%064d\",\"offset\":%d}}", 7, STATE_CHUNK_SIZE),
	    STR("bytes"));
	assert_int_equal(m.sent.len, 0);
	assert_int_equal(m.n_log, 1);
	log_apply();
}

static void
a_member_comes_and_goes_and_the_audit_says_who_wanted_it(void **state)
{
	static const struct controller_config config = { .id = 1 };

	UNUSED(state);
	m.rt.config = &config;
	ask("cluster add", "\"member\":4");
	answered(ERR_INVAL, "address is missing");
	ask("cluster add", "\"member\":2,\"address\":\"b:1\"");
	answered(OK, NULL); /* it is one */
	assert_null(m.changed_done);
	ask("cluster add", "\"member\":4,\"address\":\"d:1\"");
	assert_int_equal(m.answer.n, 0);
	assert_string_equal(m.changed.address, "d:1");
	m.changed_done(OK, m.changed_data);
	answered(OK, NULL);
	assert_int_equal(m.n_log, 1);
	/* This one is the leader: another one must be, before it goes. */
	ask("cluster remove", "\"member\":1");
	assert_int_equal(m.changed.id, 0);
	m.changed_done(ERR_TIMEOUT, m.changed_data);
	answered(ERR_REFUSED, "nobody took over");
	ask("cluster remove", "\"member\":2");
	assert_int_equal(m.changed.id, 2);
	m.changed_done(OK, m.changed_data);
	answered(OK, NULL);
	assert_int_equal(m.n_log, 2);
	ask("cluster recover", " ");
	answered(ERR_REFUSED, "was heard");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_HANDLERS(nothing_is_put_in_a_region_that_nobody_knows),
		WITH_HANDLERS(what_a_target_names_and_is_not_there_is_noted),
		WITH_HANDLERS(a_list_is_of_a_region_and_goes_on_behind_a_key),
		WITH_HANDLERS(a_list_says_that_there_is_more),
		WITH_HANDLERS(a_row_is_shown_by_its_key),
		WITH_HANDLERS(what_is_missing_or_of_another_type_is_named),
		WITH_HANDLERS(a_spec_is_checked_before_it_is_proposed),
		WITH_HANDLERS(a_new_object_whose_name_another_has_is_noted),
		WITH_HANDLERS(a_circuit_is_shown_as_callers_meet_it),
		WITH_HANDLERS(the_version_that_decides_is_marked),
		WITH_HANDLERS(a_document_without_a_region_is_of_all),
		WITH_HANDLERS(decisions_are_of_a_target_newest_first),
		WITH_HANDLERS(who_follows_is_answered_again),
		WITH_HANDLERS(changes_are_told_from_a_revision_on),
		WITH_HANDLERS(an_agent_is_told_with_what_was_heard_of_it),
		WITH_HANDLERS(the_audit_says_which_agent_was_deleted),
		WITH_HANDLERS(a_member_that_is_silent_is_told_as_such),
		WITH_HANDLERS(
		    who_asks_how_it_is_hears_of_the_leader_that_comes),
		WITH_HANDLERS(without_a_leader_it_is_told_how_it_is_in_time),
		WITH_HANDLERS(a_leader_that_lost_the_others_is_none),
		WITH_HANDLERS(nothing_is_done_that_a_member_does_not_know),
		WITH_HANDLERS(further_pieces_of_a_backup_ask_nobody),
		WITH_HANDLERS(
		    a_member_comes_and_goes_and_the_audit_says_who_wanted_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
