/* Tests the encoding and validation of commands and entries. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

TEST(command_round_trips)
{
	struct fixture *f = *state;
	struct value args = json(f, "{\"sha256\":\"%064d\",\"chunk\":3}", 7);
	struct str bytes = command(f, STATE_PUT_CHUNK, args, str_from("\0\xff", 2), "client-1", 42);
	struct state_command c;

	assert_int_equal(state_command_decode(f->arena, bytes, &c, NULL), OK);
	assert_int_equal(c.kind, STATE_PUT_CHUNK);
	assert_true(value_eq(c.args, args));
	assert_true(str_eq(c.body, str_from("\0\xff", 2)));
	assert_true(str_eq_c(c.client, "client-1"));
	assert_true(str_eq_c(c.principal, "1000@1"));
	assert_int_equal(c.seq, 42);
}

static void
expect_refused(struct fixture *f, enum state_command_kind kind, struct value args, enum err want,
    const char *text)
{
	struct state_command c = {
		.kind = kind, .args = args, .body = STR(""), .principal = STR(""), .client = STR("")
	};
	struct buf out = { 0 };

	assert_int_equal(state_command_encode(&c, &out, &f->diag), want);
	assert_string_equal(f->diag.text, text);
	assert_int_equal(out.len, 0);
	buf_fini(&out);
}

TEST(invalid_argument_is_named_in_error)
{
	struct fixture *f = *state;
	char *long_text = arena_alloc(f->arena, STATE_ARGS_MAX + 1);

	memset(long_text, 'x', STATE_ARGS_MAX);
	long_text[STATE_ARGS_MAX] = '\0';
	expect_refused(f, STATE_PUT_TARGET, json(f, "{\"spec\":{}}"), ERR_INVAL,
	    "command put_target: field \"key\" is missing");
	expect_refused(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" PAYMENTS "\","
		"\"spec\":{}}"),
	    ERR_INVAL, "\"" PAYMENTS "\": a target cannot be of kind circuit");
	expect_refused(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" CHECKOUT "\","
		"\"spec\":{\"x\":\"%s\"}}",
		long_text),
	    ERR_LIMIT, "command put_target has 24659 bytes of arguments; the limit is 24576");
	expect_refused(f, STATE_OVERRIDE_CIRCUIT,
	    json(f,
		"{\"key\":\"" PAYMENTS "\","
		"\"state\":\"ajar\"}"),
	    ERR_INVAL, "a circuit can only be forced open or closed");
	expect_refused(f, STATE_ACTIVATE_BUNDLE,
	    json(f,
		"{\"region\":\"e u\","
		"\"version\":1}"),
	    ERR_INVAL, "the region \"e u\" must contain only letters, digits, '-', '_' and '.'");
	expect_refused(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"%064d\",\"size\":99999999}",
		1),
	    ERR_LIMIT, "a bundle must have 1 to 16777216 bytes");
	expect_refused(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"AB\",\"size\":9}"),
	    ERR_INVAL, "sha256: expected 64 hexadecimal digits");
	expect_refused(f, STATE_PUT_CHUNK,
	    json(f,
		"{\"sha256\":\"%064d\","
		"\"chunk\":0}",
		1),
	    ERR_INVAL, "a chunk must have 1 to 65536 bytes, not 0");
	expect_refused(f, STATE_RECORD_EVENT,
	    json(f, "{\"event\":\"x\",\"text\":\"%.*s\"}", STATE_NOTE_MAX + 1, long_text),
	    ERR_LIMIT, "text: at most 1024 bytes are allowed");
	expect_refused(f, STATE_DECIDE, json(f, "{\"rows\":[{\"kind\":\"target\"}]}"), ERR_INVAL,
	    "decision: field \"key\" is missing");
}

TEST(unknown_command_is_named_in_error)
{
	struct fixture *f = *state;
	struct state_command c;
	struct buf bytes = { 0 };

	buf_add(&bytes, "\1\0\0\0\x08", 5);
	value_to_msgpack(json(f, "{\"c\":\"fly\"}"), &bytes);
	bytes.data[4] = (char)(bytes.len - 5);
	assert_int_equal(state_command_decode(f->arena, buf_str(&bytes), &c, &f->diag),
	    ERR_VERSION);
	assert_string_equal(f->diag.text, "unknown command \"fly\"");
	bytes.data[0] = 9;
	assert_int_equal(state_command_decode(f->arena, buf_str(&bytes), &c, &f->diag),
	    ERR_VERSION);
	buf_fini(&bytes);
}

/* A malformed command gets an error result, and the rest of the entry is applied. */
TEST(malformed_command_does_not_stop_entry)
{
	struct fixture *f = *state;
	struct str commands[2];

	commands[0] = STR("\1\0\0\0\x7f garbage");
	commands[1] = command(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":3}}"), STR(""), "", 0);
	apply_entry(f, entry(f, commands, 2));
	assert_int_equal(f->results->items[0].code, ERR_INVAL);
	assert_int_equal(f->results->items[1].code, OK);
}

/* Returns the encoding of a command that this version would refuse to encode. */
static struct str
unchecked_command(struct fixture *f, const char *text)
{
	struct buf bytes = { 0 };

	buf_add(&bytes, "\1\0\0\0\0", 5);
	value_to_msgpack(json(f, "%s", text), &bytes);
	bytes.data[4] = (char)(bytes.len - 5);
	return buf_move(f->arena, &bytes);
}

/* Applies an entry that must stop this member, and checks that it changes nothing. */
static void
expect_stop(struct fixture *f, struct str bytes, const char *reason)
{
	struct state_status before = status_of(f), after;
	struct state_results *results;

	assert_int_equal(apply_and_commit(f->state, f->index + 1, 1, bytes, &results, &f->diag),
	    ERR_VERSION);
	assert_non_null(strstr(f->diag.text, reason));
	after = status_of(f);
	assert_same_status(&before, &after);
}

/* The version that wrote such a command applies it, so skipping it would split the states. */
TEST(unknown_command_or_argument_stops_the_member)
{
	static const char *const commands[] = {
		"{\"c\":\"fly\",\"a\":{}}",
		"{\"c\":\"record_event\",\"a\":{\"event\":\"e\",\"later\":1}}",
		("{\"c\":\"decide\",\"a\":{\"rows\":[{\"kind\":\"target\",\"key\":\"a/b/c/d\","
		 "\"revision\":1,\"activation\":0,\"version\":0,\"tick\":1,\"later\":1}]}}"),
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(commands); i++) {
		struct str c = unchecked_command(f, commands[i]);

		expect_stop(f, entry(f, &c, 1), "a newer version wrote it");
	}
}

TEST(value_that_only_the_leader_checks_is_applied)
{
	struct fixture *f = *state;
	struct str c = unchecked_command(f,
	    "{\"c\":\"add_signing_key\",\"a\":"
	    "{\"region\":\"eu\",\"name\":\"k\",\"alg\":\"later\",\"pem\":\"\"}}");

	apply_entry(f, entry(f, &c, 1));
	assert_int_equal(f->results->items[0].code, OK);
}

TEST(unsupported_cluster_format_stops_the_member)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_RAISE_FORMAT,
	    json(f, "{\"format\":%u}", program_format() + 1), STR(""), "", 0);

	put_circuit(f, PAYMENTS);
	expect_stop(f, entry(f, &c, 1), "supports only format");
}

/* Every later entry may come from a newer leader, and must not raise the format. */
TEST(only_the_first_entry_sets_the_cluster_format)
{
	struct fixture *f = *state;
	struct str bytes = entry(f, NULL, 0);
	char *newer = arena_memdup(f->arena, bytes.p, bytes.len);

	newer[0] = (char)(program_format() + 1);
	expect_stop(f, str_from(newer, bytes.len), "supports only format");
	apply_entry(f, bytes);
	apply_entry(f, str_from(newer, bytes.len));
	assert_int_equal(status_of(f).format, FORMAT_FIRST);
}

/* A corrupt entry returns a fatal error and leaves the state unchanged. */
TEST(corrupt_entry_is_fatal_and_changes_nothing)
{
	struct fixture *f = *state;
	struct state_results *results;
	struct state_status before, after;
	struct rng rng;
	struct str c = command(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":3}}"), STR(""), "", 0);
	struct str bytes = entry(f, &c, 1);
	char *copy = arena_memdup(f->arena, bytes.p, bytes.len);

	put_circuit(f, PAYMENTS);
	before = status_of(f);
	for (size_t len = 0; len < (unsigned char)bytes.p[4]; len++)
		assert_int_equal(apply_and_commit(f->state, 2, 1, str_from(bytes.p, len), &results,
				     &f->diag),
		    ERR_CORRUPT);
	copy[bytes.len - 1] = 'x'; /* in the padding, or the command's text */
	(void)apply_and_commit(f->state, 1, 1, str_from(copy, bytes.len), &results, NULL);
	state_results_free(results);
	after = status_of(f);
	assert_same_status(&before, &after);
	/* Corrupting any byte gives a result or an error, never a crash. */
	rng_seed(&rng, 5);
	for (uint64_t i = 0; i < 3000; i++) {
		size_t at = rng_below(&rng, bytes.len);

		memcpy(copy, bytes.p, bytes.len);
		copy[at] = (char)rng_u64(&rng);
		if (apply_and_commit(f->state, 100 + i, 1, str_from(copy, bytes.len), &results,
			&f->diag) == OK)
			state_results_free(results);
	}
}

TEST(batch_respects_entry_size)
{
	struct fixture *f = *state;
	struct state_batch batch = { 0 };
	char *body = arena_zalloc(f->arena, STATE_CHUNK_SIZE);
	struct buf bytes = { 0 };
	size_t n = 0;

	while (state_batch_add(&batch,
	    command(f, STATE_PUT_CHUNK, json(f, "{\"sha256\":\"%064d\",\"chunk\":%zu}", 1, n),
		str_from(body, STATE_CHUNK_SIZE), "", 0)))
		n++;
	assert_int_equal(n, 3);
	state_batch_finish(&batch, f->now, TEST_QUOTA, &bytes);
	assert_true(bytes.len <= STATE_ENTRY_MAX);
	assert_int_equal(batch.n, 0);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->n, 3);
	for (size_t i = 0; i < n; i++)
		assert_int_equal(f->results->items[i].code, OK);
	state_batch_fini(&batch);
	buf_fini(&bytes);
}

static uint64_t
subject(struct fixture *f, enum state_command_kind kind, const char *args)
{
	return state_command_subject(&(struct state_command){
	    .kind = kind, .args = json(f, "%s", args) });
}

TEST(commands_on_one_object_share_a_subject)
{
	struct fixture *f = *state;
	uint64_t put = subject(f, STATE_PUT_TARGET,
	    "{\"key\":\"" CHECKOUT "\",\"spec\":{\"max\":1}}");
	uint64_t data = subject(f, STATE_PUT_DATA, "{\"region\":\"eu\",\"path\":\"a\",\"size\":1}");

	assert_int_equal(put,
	    subject(f, STATE_OVERRIDE_TARGET, "{\"key\":\"" CHECKOUT "\",\"replicas\":3}"));
	assert_int_not_equal(put, subject(f, STATE_OVERRIDE_TARGET, "{\"key\":\"" CHECKOUT "2\"}"));
	assert_int_equal(data,
	    subject(f, STATE_SET_DATA_SOURCE, "{\"region\":\"eu\",\"path\":\"a\",\"url\":\"x\"}"));
	assert_int_not_equal(data,
	    subject(f, STATE_PUT_DATA, "{\"region\":\"a\",\"path\":\"eu\"}"));
	assert_int_not_equal(data,
	    subject(f, STATE_PUT_DATA, "{\"region\":\"us\",\"path\":\"a\"}"));
	assert_int_equal(subject(f, STATE_PUT_CHUNK, "{\"chunk\":1}"), STATE_SUBJECT_NONE);
}

TEST(decisions_have_a_subject_of_their_own)
{
	assert_int_equal(subject(*state, STATE_DECIDE, "{\"rows\":[]}"), STATE_SUBJECT_DECISIONS);
}
