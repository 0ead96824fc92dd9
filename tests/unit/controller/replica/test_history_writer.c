/* Tests the history writer together with the commands that read the history. */
#include "unit/controller/fixture.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controller/replica/history_writer.h"

#define WEB "eu/shop/deployment/web"
#define FAR "us/shop/deployment/far"

static struct controller_config config;
static char dir[64];
static bool has_peer; /* the cluster has a second member */

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){
		.id = 1, .members = { { .id = 1 }, { .id = 2 } }, .n_members = has_peer ? 2 : 1
	};
}

/* Setup */

static int
begin(void **state)
{
	(void)member_open_with_commands(state);
	m.get_status = get_status;
	strcpy(dir, "/tmp/regent-past-XXXXXX");
	assert_non_null(mkdtemp(dir));
	config = (struct controller_config){ .data_dir = dir, .history_retention_mib = 16 };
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
	has_peer = false;
	assert_int_equal(file_remove_tree(dir, &diag), OK);
	return member_close(state);
}

TEST_FIXTURE(begin, end);

static void
start(void)
{
	m.at_once = true;
	m.replica.history = history_writer_open(&m.rt, m.f->state);
	assert_non_null(m.replica.history);
}

/* Applies a decision as the store thread does. If the writer is closed, only
 * the state gets it. */
static void
decide(const char *key, int64_t tick, unsigned desired, const char *more)
{
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":0,\"version\":0,"
		"\"tick\":%lld,\"desired\":%u,\"reason\":\"r%u\"}]%s}",
		key, (unsigned long long)number_of(m.f, STATE_TABLE_TARGET, key, "revision"),
		(long long)tick, desired, desired, more));
	history_writer_add(m.replica.history, m.f->results);
	history_writer_flush(m.replica.history);
}

/* Runs "history" and returns the decisions' reasons, each followed by a space. */
static const char *
list_reasons(const char *args)
{
	struct buf text = { 0 };
	const char *kept;

	send_command(arena_printf(m.f->arena, "{\"cmd\":\"history\",\"args\":{%s}}", args),
	    STR(""));
	run_jobs();
	expect_outcome(OK, NULL);
	for (uint32_t i = 0; i < m.response.result.len; i++) {
		struct row_decision row;

		row_decision_read(m.response.result.items[i], &row);
		buf_printf(&text, STR_FMT " ", STR_ARG(row.reason));
	}
	kept = arena_strdup(m.f->arena, buf_cstr(&text));
	buf_fini(&text);
	return kept;
}

/* Local history */

TEST(applied_decisions_are_listed)
{
	start();
	decide(WEB, 10, 2, "");
	decide(FAR, 10, 3, "");
	decide(WEB, 20, 4, "");
	assert_string_equal(list_reasons(" "), "r2 r3 r4 ");
	assert_string_equal(list_reasons("\"target\":\"" WEB "\""), "r2 r4 ");
	assert_string_equal(list_reasons("\"region\":\"us\""), "r3 ");
	assert_string_equal(list_reasons("\"newest\":true,\"limit\":1"), "r4 ");
	assert_string_equal(list_reasons("\"limit\":2"), "r2 r3 ");
	assert_string_equal(list_reasons(arena_printf(m.f->arena, "\"cursor\":\"" STR_FMT "\"",
				STR_ARG(m.response.next))),
	    "r4 ");
	send_command("{\"cmd\":\"history\",\"args\":{\"cursor\":\"x\"}}", STR(""));
	run_jobs();
	expect_outcome(ERR_INVAL, "cursor");
}

TEST(decision_is_stored_with_its_inputs)
{
	struct row_history_entry entry;
	struct row_target was;
	struct row_recorded_inputs tape;

	start();
	decide(WEB, 10, 2, "");
	decide(WEB, 20, 3, ",\"recorded_inputs\":[{\"program\":\"1.2.3\"}]");
	send_command("{\"cmd\":\"history\",\"args\":{\"with_inputs\":true}}", STR(""));
	run_jobs();
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.result.len, 2);
	row_history_entry_read(m.response.result.items[0], &entry);
	assert_false(value_defined(entry.recorded_inputs));
	row_history_entry_read(m.response.result.items[1], &entry);
	row_target_read(entry.object_before, &was);
	row_recorded_inputs_read(entry.recorded_inputs, &tape);
	assert_int_equal(was.desired, 2);
	assert_int_equal(was.tick, 10);
	assert_true(str_eq_c(tape.program, "1.2.3"));
}

/* This happens after an upgrade or a crash of the host. */
TEST(open_copies_missing_decisions)
{
	decide(WEB, 10, 2, "");
	start();
	decide(WEB, 20, 3, "");
	stop();
	decide(WEB, 30, 4, "");
	start();
	assert_string_equal(list_reasons(" "), "r2 r3 r4 ");
	stop();
	start();
	assert_string_equal(list_reasons(" "), "r2 r3 r4 ");
}

/* Compressing a backlog could outlast the shutdown deadline. */
TEST(close_leaves_pending_blobs_to_the_next_start)
{
	const char *digest = upload(m.f, 'a', 1000);
	const char *path = arena_printf(m.f->arena, "%s/history/named/%s", dir, digest);

	start();
	push(m.f, "eu", 'a', true);
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[{\"kind\":\"target\",\"key\":\"" WEB "\","
		"\"revision\":%llu,\"activation\":%llu,\"version\":1,\"tick\":10,\"desired\":2}]}",
		(unsigned long long)number_of(m.f, STATE_TABLE_TARGET, WEB, "revision"),
		(unsigned long long)number_of(m.f, STATE_TABLE_ACTIVE, "eu", "activation")));
	history_writer_add(m.replica.history, m.f->results);
	history_writer_flush(m.replica.history);
	stop();
	assert_int_not_equal(access(path, F_OK), 0);
	start();
	assert_int_equal(access(path, F_OK), 0);
}

TEST(gap_produces_a_note)
{
	start();
	decide(WEB, 10, 2, "");
	assert_string_equal(list_reasons(" "), "r2 ");
	expect_outcome(OK, "history begins at");
	stop();
	decide(WEB, 20, 3, "");
	start();
	assert_string_equal(list_reasons(" "), "r2 r3 ");
	expect_outcome(OK, "this member was down before");
}

/* Checkpoints are stored between decisions, and are not listed. */
TEST(checkpoints_are_stored_in_order)
{
	const struct history_query query = { .region = STR("eu") };
	struct history_reader *reader;
	struct history_record record;
	struct value body;
	struct row_checkpoint minute;

	start();
	decide(WEB, 10, 2, "");
	does(m.f, STATE_DECIDE,
	    json(m.f,
		"{\"rows\":[],\"checkpoints\":[{\"region\":"
		"\"eu\",\"tick\":20,\"observed\":{\"" WEB "\":[2,null]}}]}"));
	history_writer_add(m.replica.history, m.f->results);
	history_writer_flush(m.replica.history);
	decide(WEB, 30, 3, "");
	assert_string_equal(list_reasons(" "), "r2 r3 ");
	reader = history_read(history_writer_store(m.replica.history), &query);
	assert_true(history_next(reader, &record));
	assert_true(history_next(reader, &record));
	assert_int_equal(record.kind, HISTORY_CHECKPOINT);
	assert_true(str_eq_c(record.key, "eu/*"));
	assert_int_equal(value_from_msgpack(m.f->arena, record.body, &msgpack_limits_default, &body,
			     NULL),
	    OK);
	row_checkpoint_read(body, &minute);
	assert_int_equal(minute.tick, 20);
	assert_true(history_next(reader, &record));
	assert_false(history_next(reader, &record));
	history_reader_free(reader);
}

/* A tick may use a document that the state drops before the decision is applied. */
TEST(cached_catalog_outlives_the_state)
{
	struct blob_set blobs = { .arena = m.f->arena };
	char digest[SHA256_HEX_SIZE], list_digest[SHA256_HEX_SIZE];
	struct catalog catalog = { 0 };
	struct buf found = { 0 };
	struct str list;

	start();
	sha256_hex("12", 2, digest);
	blob_set_add(&blobs, str_from_c(digest), STR("12"));
	catalog_set_document(m.f->arena, &catalog,
	    (struct catalog_document){ GLOBAL_SCOPE, STR("shared/limit"), str_from_c(digest) });
	list = catalog_document_list(m.f->arena, &catalog, scope_parse(STR("eu/shop")));
	sha256_hex(list.p, list.len, list_digest);
	history_writer_cache_catalog(m.replica.history, &catalog, blob_set_reader(&blobs));
	history_writer_store_layers(m.replica.history,
	    json(m.f, "[{\"scope\":\"eu/shop\",\"documents\":\"%s\"}]", list_digest));
	stop();
	start();
	assert_int_equal(history_writer_read_blob(m.replica.history, str_from_c(digest), &found,
			     NULL),
	    OK);
	assert_int_equal(history_writer_read_blob(m.replica.history, str_from_c(list_digest),
			     &found, NULL),
	    OK);
	assert_string_equal(buf_cstr(&found),
	    arena_printf(m.f->arena, "12%s shared/limit\n", digest));
	buf_fini(&found);
	blob_set_fini(&blobs);
}

TEST(disabled_history_is_an_error)
{
	config.history_retention_mib = 0;
	m.replica.history = history_writer_open(&m.rt, m.f->state);
	decide(WEB, 10, 2, "");
	send_command("{\"cmd\":\"history\",\"args\":{}}", STR(""));
	expect_outcome(ERR_NOTFOUND, "--history-retention-size");
}

/* Proxying to a peer */

/* Checks that the request to member 2 contains `expected`, and responds to it. */
static void
peer_responds(const char *expected, const struct wire_field *fields, const char *body)
{
	struct buf bytes = { 0 };

	assert_non_null(memmem(m.sent.p, m.sent.len, expected, strlen(expected)));
	assert_int_equal(wire_encode_fields(WIRE_FORWARDED, fields, str_from_c(body), &bytes,
			     &m.f->diag),
	    OK);
	m.sent = STR("");
	m.sent_done(OK, (unsigned char *)bytes.data, bytes.len, m.sent_data);
	buf_fini(&bytes);
}
#define RESPONSE(...) WIRE_FIELDS(forwarded, .code = value_string_c("OK"), __VA_ARGS__)

TEST(incomplete_history_is_proxied)
{
	start();
	decide(WEB, 10, 2, "");
	has_peer = true;
	m.leader = 2;
	send_command("{\"cmd\":\"history\",\"args\":{\"region\":\"eu\"}}", STR(""));
	run_jobs();
	peer_responds("missing_only", RESPONSE(.result = value_int(3)), "");
	peer_responds("history",
	    RESPONSE(.result = json(m.f, "[{},{},{}]"), .next = value_string_c("77")), "");
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.result.len, 3);
	assert_true(str_eq_c(m.response.next, "2:77"));
	/* The next page goes to the same member. */
	send_command("{\"cmd\":\"history\",\"args\":{\"cursor\":\"2:77\"}}", STR(""));
	peer_responds("cursor\xa2"
		      "77",
	    RESPONSE(.result = json(m.f, "[{}]")), "");
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.next.len, 0);
}

TEST(most_complete_member_responds_itself)
{
	start();
	decide(WEB, 10, 2, "");
	has_peer = true;
	m.leader = 2;
	send_command("{\"cmd\":\"history\",\"args\":{}}", STR(""));
	run_jobs();
	peer_responds("missing_only", RESPONSE(.result = value_int(INT32_MAX)), "");
	expect_outcome(OK, "history begins at");
	assert_int_equal(m.response.result.len, 1);
}

TEST(replay_without_a_history_is_proxied)
{
	has_peer = true;
	m.leader = 2;
	send_command("{\"cmd\":\"backtest\",\"args\":{\"region\":\"eu\",\"version\":1}}", STR(""));
	run_jobs();
	peer_responds("missing_only", RESPONSE(.result = value_int(0)), "");
	peer_responds("backtest", RESPONSE(.result = value_int(6)), "result");
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.result.i, 6);
}
