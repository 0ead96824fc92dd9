/* Tests the admin command handlers: lists, argument checks, typo notes,
 * watches, status and membership. */
#include "unit/controller/fixture.h"

#include <string.h>

/* Setup */

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1,
		.role = CLUSTER_LEADER,
		.leader_id = 1,
		.term = 3,
		.n_members = 2,
		.members = { { .id = 1, .address = "a:1" },
		    { .id = 2, .address = "b:1", .term = 3, .applied_index = 8 } } };
}

/* The linker substitutes this for lease_service_count() (see module.mk). */
uint64_t __wrap_lease_service_count(const struct lease_service *leases, struct str agent);

uint64_t
__wrap_lease_service_count(const struct lease_service *leases, struct str agent)
{
	UNUSED(leases);
	return str_eq_c(agent, "eu/a1") ? 2 : 0;
}

static int
open_all(void **state)
{
	member_open_with_commands(state);
	m.get_status = get_status;
	liveness_touch(m.registry, STR("eu/a1"), clock_mono_ns());
	return 0;
}

TEST_FIXTURE(open_all, member_close);

/* Helpers */

PRINTF_LIKE(2, 3)
static void
run_command(const char *cmd, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	buf_printf(&text, "{\"cmd\":\"%s\",\"args\":{", cmd);
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	buf_add_c(&text, "}}");
	send_command(buf_cstr(&text), STR(""));
	buf_fini(&text);
}

/* Returns the keys of the rows in the response, each followed by a space. */
static const char *
keys(void)
{
	struct value rows = m.response.result;
	const char *all = "";

	expect_outcome(OK, NULL);
	assert_int_equal(rows.tag, VALUE_ARRAY);
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		all = arena_printf(m.f->arena, "%s" STR_FMT " ", all,
		    STR_ARG(row.key.len != 0 ? row.key : row.region));
	}
	return all;
}

/* Lists */

#define A "eu/shop/deployment/a"
#define B "eu/shop/deployment/b"
#define C "us/shop/deployment/c"

TEST(unknown_region_is_rejected)
{
	static const char spec[] = "\"spec\":{\"min\":1,\"max\":2}";

	run_command("target put", "\"key\":\"eu/a/d/x\",%s", spec);
	log_apply(); /* the first region needs no confirmation */
	expect_outcome(OK, NULL);
	run_command("target put", "\"key\":\"europe/a/d/x\",%s", spec);
	expect_outcome(ERR_REFUSED,
	    "region europe has no target, circuit or agent"
	    ": did you mean eu? Use --create-region");
	run_command("data source set",
	    "\"region\":\"ue\",\"path\":\"a\","
	    "\"url\":\"http://10.0.0.1/\"");
	expect_outcome(ERR_REFUSED, "did you mean eu?");
	run_command("signing-key add",
	    "\"region\":\"ue\",\"name\":\"ci\",\"alg\":\"RS256\","
	    "\"pem\":\"x\"");
	expect_outcome(ERR_REFUSED, "did you mean eu?");
	run_command("role grant", "\"region\":\"ue\",\"principal\":\"ann\",\"role\":\"viewer\"");
	expect_outcome(ERR_REFUSED, "did you mean eu?");
	assert_int_equal(m.n_log, m.n_done);
	run_command("role grant",
	    "\"region\":\"ue\",\"principal\":\"ann\",\"role\":\"viewer\","
	    "\"create_region\":true");
	log_apply();
	expect_outcome(OK, NULL);
	run_command("target put", "\"key\":\"us/a/d/x\",\"create_region\":true,%s", spec);
	log_apply();
	expect_outcome(OK, NULL);
	run_command("target put", "\"key\":\"us/a/d/y\",%s", spec);
	log_apply();
	expect_outcome(OK, NULL);
}

/* Typo checks */

static void
register_agent(const char *agent)
{
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f,
		"{\"agent\":\"%s\","
		"\"region\":\"eu\",\"actuates\":[\"*\"],"
		"\"labels\":{\"role\":\"web\"}}",
		agent));
}

/* Agents, circuits and callees may be created later, so the put succeeds. */
TEST(unknown_references_produce_notes)
{
	static const struct {
		const char *spec, *expected;
	} rows[] = {
		{ "\"actuator\":{\"agent\":\"eu-1\"}", "" },
		{ "\"actuator\":{\"agent\":\"eu-l\"}",
		    "no agent eu-l yet, so the target is not scaled: did you mean eu-1?" },
		{ "\"actuator\":{\"agent\":\"tokyo\"}",
		    "no agent tokyo yet, so the target is not scaled" },
		{ "\"actuator\":{\"labels\":{\"role\":\"web\"}}", "" },
		{ "\"actuator\":{\"labels\":{\"role\":\"db\"}}", "has the actuator's labels yet" },
		{ "\"depends_on\":[\"eu/a/circuit/pay\"]", "" },
		{ "\"depends_on\":[\"eu/a/circuit/pya\"]", "did you mean eu/a/circuit/pay?" },
		{ "\"depends_on\":[\"eu/a/d/cart\",\"eu/b/d/open\"]", "" },
		{ "\"depends_on\":[\"eu/a/d/crat\"]", "did you mean eu/a/d/cart?" },
		{ "\"depends_on\":[\"eu/a/d/cart\",\"eu/b/d/closed\"]",
		    "eu/b/d/closed is ignored until it lists a in caller_namespaces" },
		{ "\"depends_on\":[\"us/a/d/cart\"]", "us/a/d/cart is in another region" },
		{ "\"depends_on\":[\"eu/a/d/x\"]", "eu/a/d/x is this target" },
		{ "\"metrics\":[{\"name\":\"jobs\",\"per_replica\":5}]", "" },
		{ "\"metrics\":[{\"name\":\"request_rate\",\"inverse\":false}]", "" },
		{ "\"metrics\":[{\"name\":\"jobs\"}]", "metric jobs has no goal" },
	};

	run_command("target put",
	    "\"key\":\"eu/a/d/x\",\"spec\":{\"min\":1,"
	    "\"max\":2,%s}",
	    rows[1].spec);
	log_apply();
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.text.len, 0); /* no agent is registered yet */
	register_agent("eu-1");
	put_circuit(m.f, "eu/a/circuit/pay");
	put_target(m.f, "eu/a/d/cart", 1, 2);
	put_target(m.f, "eu/b/d/closed", 1, 2);
	does(m.f, STATE_PUT_TARGET,
	    json(m.f, "{\"key\":\"eu/b/d/open\",\"spec\":{\"caller_namespaces\":[\"a\"]}}"));
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		run_command("target put",
		    "\"key\":\"eu/a/d/x\",\"spec\":{"
		    "\"min\":1,\"max\":2,%s}",
		    rows[i].spec);
		run_jobs();
		log_apply();
		expect_outcome(OK, rows[i].expected);
		assert_int_equal(m.response.text.len == 0, rows[i].expected[0] == '\0');
	}
}

TEST(list_filters_by_region_and_start_key)
{
	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	put_target(m.f, C, 1, 9);
	run_command("target list", " ");
	assert_string_equal(keys(), A " " B " " C " ");
	run_command("target list", "\"region\":\"eu\"");
	assert_string_equal(keys(), A " " B " ");
	run_command("target list", "\"after\":\"" A "\",\"limit\":1");
	assert_string_equal(keys(), B " ");
}

TEST(list_returns_a_cursor)
{
	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	put_target(m.f, C, 1, 9);
	run_command("target list", "\"limit\":2");
	assert_string_equal(keys(), A " " B " ");
	assert_true(m.response.next.len != 0);
	run_command("target list", "\"cursor\":\"" STR_FMT "\"", STR_ARG(m.response.next));
	assert_string_equal(keys(), C " ");
	assert_int_equal(m.response.next.len, 0);
	run_command("target list", "\"cursor\":\"eu\"");
	expect_outcome(ERR_INVAL, "the value of next");
}

TEST(a_row_is_shown_by_its_key)
{
	put_target(m.f, A, 1, 9);
	run_command("target show", "\"key\":\"" A "\"");
	expect_outcome(OK, NULL);
	assert_text(m.response.result, "key", A);
	run_command("target show", "\"key\":\"" B "\"");
	expect_outcome(ERR_NOTFOUND, B);
}

/* The dispatcher checks argument types for all commands. */
TEST(argument_errors_name_the_field)
{
	run_command("target show", " ");
	expect_outcome(ERR_INVAL, "field \"key\" is missing");
	run_command("circuit show", "\"key\":7");
	expect_outcome(ERR_INVAL, "circuit show: field \"key\" is not text");
	run_command("bundle show", " ");
	expect_outcome(ERR_INVAL, "field \"region\" is missing");
	run_command("target list", "\"limit\":-1");
	expect_outcome(ERR_INVAL, "field \"limit\" is not a non-negative integer");
	run_command("target put", "\"key\":\"" A "\"");
	expect_outcome(ERR_INVAL, "field \"spec\" is missing");
	run_command("target put", "\"key\":\"" A "\",\"spec\":[]");
	expect_outcome(ERR_INVAL, "field \"spec\" is not a map");
	assert_int_equal(m.n_log, 0);
}

/* Objects */

TEST(a_spec_is_checked_before_it_is_proposed)
{
	static const struct {
		const char *cmd, *spec, *expected;
	} rows[] = {
		{ "target put", "{\"min\":1}", "\"max\" is missing" },
		{ "target put", "{\"min\":3,\"max\":2}", "min (3) is above" },
		{ "target put",
		    "{\"min\":1,\"max\":2,\"settings\":"
		    "{\"up_percenz\":1}}",
		    "scale_up.percent" },
		{ "circuit put", "{}", "\"service\" is missing" },
		{ "circuit put", "{\"service\":\"a\",\"scope\":\"world\"}",
		    "\"fleet\", \"zone\" or \"agent\"" },
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		run_command(rows[i].cmd, "\"key\":\"eu/shop/%s/a\",\"spec\":%s",
		    rows[i].cmd[0] == 'c' ? "circuit" : "deployment", rows[i].spec);
		expect_outcome(ERR_INVAL, rows[i].expected);
	}
	assert_int_equal(m.n_log, 0);
	run_command("target put", "\"key\":\"" A "\",\"spec\":{\"min\":1,\"max\":2}");
	log_apply();
	expect_outcome(OK, NULL);
	assert_text(m.response.result, "key", A);
}

TEST(ambiguous_name_produces_a_note)
{
	static const struct {
		const char *key, *expected;
	} rows[] = {
		{ "eu/a/circuit/db", "" },
		{ "eu/b/circuit/db2", "" },
		{ "eu/b/circuit/db", "eu/a/circuit/db has the same name" },
		{ "eu/b/circuit/db", "" }, /* already exists */
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		run_command("circuit put",
		    "\"key\":\"%s\",\"spec\":"
		    "{\"service\":\"a\"}",
		    rows[i].key);
		log_apply();
		expect_outcome(OK, rows[i].expected);
		assert_int_equal(m.response.text.len == 0, rows[i].expected[0] == '\0');
	}
}

/* `state` is the effective state, and `machine` the computed one. */
TEST(circuit_shows_its_effective_state)
{
	put_circuit(m.f, PAYMENTS);
	run_command("circuit override", "\"key\":\"" PAYMENTS "\",\"state\":\"open\"");
	log_apply();
	expect_outcome(OK, NULL);
	run_command("circuit show", "\"key\":\"" PAYMENTS "\"");
	expect_outcome(OK, NULL);
	assert_text(m.response.result, "state", "open");
	assert_text(m.response.result, "computed_state", "closed");
	run_command("status", " ");
	expect_outcome(OK, NULL);
	m.response.result = wire_get(m.response.result, "overrides");
	assert_string_equal(keys(), PAYMENTS " ");
	assert_text(m.response.result.items[0], "state", "open");
	assert_false(value_defined(wire_get(m.response.result.items[0], "spec")));
}

/* Bundles and documents */

TEST(active_version_is_marked)
{
	struct value rows;

	push(m.f, "eu", 'a', true);
	push(m.f, "eu", 'b', false);
	push(m.f, "us", 'c', true);
	run_command("bundle list", "\"region\":\"eu\"");
	assert_string_equal(keys(), "eu eu ");
	rows = m.response.result;
	assert_true(wire_bool_or(rows.items[0], "active", false));
	assert_false(wire_bool_or(rows.items[1], "active", false));
	run_command("bundle show", "\"region\":\"eu\"");
	expect_outcome(OK, NULL);
	assert_int_equal(wire_u64_or(m.response.result, "version", 0), 1);
	run_command("bundle show", "\"region\":\"eu\",\"version\":2");
	expect_outcome(OK, NULL);
	assert_text(m.response.result, "note", "b");
}

TEST(document_region_defaults_to_all)
{
	puts_document(m.f, "*", "a", "{}");
	puts_document(m.f, "eu", "a", "{}");
	run_command("data delete", "\"path\":\"a\"");
	run_jobs();
	log_apply();
	expect_outcome(OK, NULL);
	run_command("data list", " ");
	assert_string_equal(keys(), "eu ");
}

/* Decisions and watches */

static void
decide(const char *key, int64_t tick)
{
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":0,\"version\":0,"
		"\"tick\":%lld,\"desired\":2,\"reason\":\"r\"}]}",
		key, (unsigned long long)number_of(m.f, STATE_TABLE_TARGET, key, "revision"),
		(long long)tick));
}

TEST(decisions_are_of_a_target_newest_first)
{
	put_target(m.f, A, 1, 9);
	put_target(m.f, C, 1, 9);
	decide(A, 10);
	decide(C, 10);
	decide(A, 20);
	run_command("decisions", " ");
	assert_string_equal(keys(), A " " C " " A " ");
	run_command("decisions", "\"region\":\"us\"");
	assert_string_equal(keys(), C " ");
	run_command("decisions", "\"target\":\"" A "\",\"limit\":1");
	assert_string_equal(keys(), A " ");
	assert_int_equal(wire_i64_or(m.response.result.items[0], "tick", 0), 20);
	/* The second decision kept the size, and does not count toward the limit. */
	run_command("decisions", "\"target\":\"" A "\",\"limit\":1,\"only_changes\":true");
	assert_string_equal(keys(), A " ");
	assert_int_equal(wire_i64_or(m.response.result.items[0], "tick", 0), 10);
}

/* The request stays open for later decisions. */
TEST(follow_keeps_the_request_open)
{
	m.followed = NULL;
	run_command("decisions", "\"follow\":true");
	expect_outcome(OK, NULL);
	assert_non_null(m.followed);
	request_done(m.followed, VALUE_NIL, 0);
	assert_int_equal(m.response.n, 2);
}

/* A watch sends the changes since the revision, then new ones. */
TEST(watch_starts_after_a_revision)
{
	struct state_view *view;
	struct value rows;

	put_target(m.f, A, 1, 9);
	put_target(m.f, B, 1, 9);
	run_command("watch", "\"since\":1");
	expect_outcome(OK, NULL);
	assert_int_equal(wire_u64_or(m.response.result, "revision", 0), 2);
	m.response.result = wire_get(m.response.result, "changes");
	assert_string_equal(keys(), B " ");
	run_command("watch", "\"since\":3");
	expect_outcome(ERR_INVAL, "the newest is 2");
	run_command("watch", "\"follow\":true");
	expect_outcome(OK, NULL);
	assert_int_equal(m.followed_since, 2);
	put_target(m.f, C, 1, 9);
	view = view_of(m.f);
	assert_int_equal(m.on_change(m.followed, view, m.followed_since, &m.f->diag), OK);
	state_view_close(view);
	assert_int_equal(m.response.n, 2);
	rows = wire_get(m.response.result, "changes");
	assert_int_equal(rows.len, 1);
	assert_text(rows.items[0], "key", C);
	request_done(m.followed, VALUE_NIL, 0);
}

/* Agents and members */

TEST(agent_list_includes_liveness_and_leases)
{
	struct value rows;

	run_command("agent register", "\"agent\":\"a1\",\"region\":\"eu\"");
	log_apply();
	run_command("agent register", "\"agent\":\"a2\",\"region\":\"eu\"");
	log_apply();
	run_command("agent list", " ");
	expect_outcome(OK, NULL);
	rows = m.response.result;
	assert_int_equal(rows.len, 2);
	assert_int_equal(wire_u64_or(rows.items[0], "leases", 0), 2);
	assert_true(value_defined(wire_get(rows.items[0], "liveness")));
	assert_false(value_defined(wire_get(rows.items[1], "leases")));
	assert_false(value_defined(wire_get(rows.items[1], "liveness")));
}

TEST(audit_names_the_deleted_agent)
{
	static const char *const notes[] = { "", ",\"note\":\"it moved\"" };

	for (size_t i = 0; i < ARRAY_LEN(notes); i++) {
		run_command("agent register", "\"agent\":\"a1\",\"region\":\"eu\"");
		log_apply();
		run_command("agent delete", "\"agent\":\"a1\"%s", notes[i]);
		log_apply();
		expect_outcome(OK, NULL);
	}
	run_command("audit list", " ");
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.result.len, 2);
	assert_text(m.response.result.items[0], "note", "it moved");
	assert_text(m.response.result.items[1], "key", "a1");
}

TEST(silent_member_is_unreachable)
{
	struct value members;

	m.leader = 2; /* the fixture allows requests only to this member */
	run_command("cluster status", " ");
	assert_int_equal(m.response.n, 0);
	m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
	expect_outcome(OK, NULL);
	members = wire_get(m.response.result, "members");
	assert_int_equal(members.len, 2);
	assert_text(members.items[0], "role", "leader");
	assert_text(members.items[1], "role", "unreachable");
	assert_int_equal(wire_u64_or(members.items[1], "applied", 0), 8);
}

static const struct controller_config quick = { .election_ms = 1000 };
static const char *const status_commands[] = { "status", "cluster status" };

static void
peer_responds(void)
{
	struct buf bytes = { 0 };

	assert_int_equal(wire_encode_fields(WIRE_FORWARDED,
			     FIELDS({ "code", value_string_c("OK") }), STR(""), &bytes, &m.f->diag),
	    OK);
	m.sent_done(OK, (const unsigned char *)bytes.data, bytes.len, m.sent_data);
	buf_fini(&bytes);
}

/* The status waits for a running election. */
TEST(status_waits_for_an_election)
{
	m.rt.config = &quick;
	m.is_leader = false;
	m.contact_ms = 100;
	for (size_t i = 0; i < ARRAY_LEN(status_commands); i++) {
		m.leader = 0;
		run_command(status_commands[i], " ");
		fire_timer();
		assert_int_equal(m.response.n, 0);
		m.leader = 2;
		fire_timer();
		peer_responds(); /* confirms the leadership */
		if (i == 1) /* the status request to member 2 */
			m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
		expect_outcome(OK, NULL);
		assert_int_equal(wire_u64_or(m.response.result, "leader", 0), 1);
	}
}

/* Without a quorum, the status must still arrive before the client's deadline. */
TEST(status_responds_in_time_without_a_leader)
{
	struct request *request;

	m.rt.config = &quick;
	m.is_leader = false;
	m.leader = 0;
	m.contact_ms = 100;
	send_command("{\"cmd\":\"status\",\"timeout_ms\":2000}", STR(""));
	expect_outcome(OK, NULL);
	request = send_command("{\"cmd\":\"status\"}", STR(""));
	assert_int_equal(m.response.n, 0);
	request->since_ns -= 2 * NS_PER_S;
	fire_timer();
	expect_outcome(OK, NULL);
}

/* A partitioned leader does not know yet that it is deposed. */
TEST(partitioned_leader_reports_no_leader)
{
	m.rt.config = &quick;
	m.leader = 2; /* the fixture allows requests only to this member */
	m.partitioned = true;
	for (size_t i = 0; i < ARRAY_LEN(status_commands); i++) {
		send_command(arena_printf(m.f->arena,
				 "{\"cmd\":\"%s\","
				 "\"timeout_ms\":2000}",
				 status_commands[i]),
		    STR(""));
		if (i == 1)
			m.sent_done(ERR_TIMEOUT, NULL, 0, m.sent_data);
		expect_outcome(OK, NULL);
		assert_int_equal(wire_u64_or(m.response.result, "leader", 9), 0);
	}
}

/* Only the first chunk checks the members' versions, because that can be slow. */
TEST(later_restore_chunks_skip_the_version_check)
{
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"restore put\",\"args\":"
			 "{\"offset\":%d}}",
			 STATE_CHUNK_SIZE),
	    STR("bytes"));
	assert_int_equal(m.sent.len, 0);
	assert_int_equal(m.n_log, 1);
	log_apply();
}

TEST(membership_changes_are_audited)
{
	static const struct controller_config config = { .id = 1 };

	m.rt.config = &config;
	run_command("cluster add", "\"member\":4");
	expect_outcome(ERR_INVAL, "address is missing");
	run_command("cluster add", "\"member\":2,\"address\":\"b:1\"");
	expect_outcome(OK, NULL); /* already a member */
	assert_null(m.changed_done);
	run_command("cluster add", "\"member\":4,\"address\":\"d:1\"");
	assert_int_equal(m.response.n, 0);
	assert_string_equal(m.changed.address, "d:1");
	m.changed_done(OK, m.changed_data);
	expect_outcome(OK, NULL);
	assert_int_equal(m.n_log, 1);
	/* The leader must transfer its leadership before it is removed. */
	run_command("cluster remove", "\"member\":1");
	assert_int_equal(m.changed.id, 0);
	m.changed_done(ERR_TIMEOUT, m.changed_data);
	expect_outcome(ERR_REFUSED, "no other member took over");
	run_command("cluster remove", "\"member\":2");
	assert_int_equal(m.changed.id, 2);
	m.changed_done(OK, m.changed_data);
	expect_outcome(OK, NULL);
	assert_int_equal(m.n_log, 2);
	run_command("cluster recover", " ");
	expect_outcome(ERR_REFUSED, "is reachable");
}
