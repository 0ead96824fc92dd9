/* Tests bundle upload, versions, activation, rollback and pruning. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

TEST(pushed_bundle_is_read_back)
{
	enum { SIZE = 3 * STATE_CHUNK_SIZE + 17 };
	struct fixture *f = *state;
	const char *sha256 = upload(f, 'x', SIZE);
	struct state_view *view;
	struct buf bytes = { 0 };
	uint64_t size;

	does(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":%d,\"files\":[\"a.rego\"],\"note\":\"first\"}",
		sha256, SIZE));
	assert_int_equal(wire_u64_or(f->results->items[0].value, "version", 0), 1);
	assert_text(row_of(f, STATE_TABLE_VERSION, "eu/1"), "note", "first");
	view = view_of(f);
	assert_int_equal(state_bundle_read(view, str_from_c(sha256), 0, SIZE_MAX, &bytes, &size,
			     NULL),
	    OK);
	assert_int_equal(size, SIZE);
	assert_int_equal(bytes.len, SIZE);
	for (size_t i = 0; i < bytes.len; i++)
		assert_int_equal(bytes.data[i], 'x');
	buf_clear(&bytes);
	assert_int_equal(state_bundle_read(view, str_from_c(sha256), STATE_CHUNK_SIZE - 5, 10,
			     &bytes, &size, NULL),
	    OK);
	assert_int_equal(bytes.len, 10);
	buf_clear(&bytes);
	assert_int_equal(state_bundle_read(view, str_from_c(sha256), SIZE, 10, &bytes, &size, NULL),
	    OK);
	assert_int_equal(bytes.len, 0);
	assert_int_equal(state_bundle_read(view, str_from_c(sha256), SIZE + 1, 10, &bytes, &size,
			     NULL),
	    ERR_NOTFOUND);
	state_view_close(view);
	assert_false(value_defined(row_of(f, STATE_TABLE_ACTIVE, "eu")));
	buf_fini(&bytes);
}

TEST(missing_or_wrong_chunks_are_refused)
{
	struct fixture *f = *state;
	const char *sha256 = upload(f, 'x', 2 * STATE_CHUNK_SIZE);
	const struct state_result *r;

	r = apply(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"%s\",\"size\":%d}",
		sha256, 2 * STATE_CHUNK_SIZE + 1));
	assert_int_equal(r->code, ERR_NOTFOUND);
	assert_string_equal(r->text, "chunk 2 of 3 is missing");
	r = apply(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"%s\",\"size\":%d}",
		sha256, 2 * STATE_CHUNK_SIZE - 1));
	assert_int_equal(r->code, ERR_INVAL);
	assert_int_equal(apply_body(f, STATE_PUT_CHUNK,
			     json(f, "{\"sha256\":\"%s\",\"chunk\":1}", sha256), STR("other bytes"))
			     ->code,
	    OK);
	r = apply(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\","
		"\"sha256\":\"%s\",\"size\":%d}",
		sha256, STATE_CHUNK_SIZE + 11));
	assert_int_equal(r->code, ERR_INVAL);
	assert_non_null(strstr(r->text, "have SHA-256"));
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/1")));
}

TEST(rollback_creates_new_activation)
{
	struct fixture *f = *state;
	struct value row;
	uint64_t before;

	assert_int_equal(apply(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"))->code,
	    ERR_NOTFOUND);
	push(f, "eu", 'a', true);
	push(f, "eu", 'b', false);
	push(f, "eu", 'c', true);
	before = number_of(f, STATE_TABLE_ACTIVE, "eu", "activation");
	assert_int_equal(number_of(f, STATE_TABLE_ACTIVE, "eu", "version"), 3);
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	row = row_of(f, STATE_TABLE_ACTIVE, "eu");
	assert_int_equal(wire_u64_or(row, "version", 0), 1);
	assert_int_equal(wire_u64_or(row, "previous", 0), 3);
	assert_true(wire_u64_or(row, "activation", 0) > before);
	assert_text(row, "kind", "rollback");
	does(f, STATE_ACTIVATE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":3}"));
	/* Version 2 was never active. */
	assert_int_equal(apply(f, STATE_ROLLBACK_BUNDLE,
			     json(f, "{\"region\":\"eu\",\"version\":2}"))
			     ->code,
	    ERR_REFUSED);
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":1}"));
	assert_int_equal(number_of(f, STATE_TABLE_ACTIVE, "eu", "version"), 1);
	assert_int_equal(apply(f, STATE_ACTIVATE_BUNDLE,
			     json(f, "{\"region\":\"eu\",\"version\":9}"))
			     ->code,
	    ERR_NOTFOUND);
}

/* Runs one step: + pushes and activates, - only pushes, a3 activates version 3,
 * r rolls back, r2 rolls back to version 2. */
static enum err
step(struct fixture *f, const char *region, const char *what)
{
	static unsigned n_pushes; /* Consecutive pushes have different files. */
	const char *version = what[1] == '\0' ? "0" : what + 1;

	switch (what[0]) {
	case '+':
	case '-':
		push(f, region, (char)('a' + n_pushes++ % 6), what[0] == '+');
		return OK;
	case 'a':
		return apply(f, STATE_ACTIVATE_BUNDLE,
		    json(f,
			"{\"region\":\"%s\","
			"\"version\":%s}",
			region, version))
		    ->code;
	default:
		return apply(f, STATE_ROLLBACK_BUNDLE,
		    json(f,
			"{\"region\":\"%s\","
			"\"version\":%s}",
			region, version))
		    ->code;
	}
}

/* A pipeline may push every five minutes for years. */
TEST(rollback_skips_versions_with_the_active_content)
{
	struct fixture *f = *state;

	push(f, "eu", 'a', true);
	for (int i = 0; i < 3; i++)
		push(f, "eu", 'b', true);
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(number_of(f, STATE_TABLE_ACTIVE, "eu", "version"), 1);
}

TEST(rollback_of_the_first_files_leaves_no_active_bundle)
{
	static const char *const regions[] = { "eu", "*" };
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(regions); i++) {
		push(f, regions[i], 'a', true);
		push(f, regions[i], 'a', true);
		assert_int_equal(step(f, regions[i], "r"), OK);
		assert_false(value_defined(row_of(f, STATE_TABLE_ACTIVE, regions[i])));
		assert_int_equal(step(f, regions[i], "r"), ERR_NOTFOUND);
		assert_int_equal(step(f, regions[i], "a2"), OK);
	}
}

TEST(rollback_to_a_deleted_version_does_not_remove_the_policy)
{
	struct fixture *f = *state;

	push(f, "eu", 'a', true);
	push(f, "eu", 'b', true);
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":1}"));
	assert_int_equal(step(f, "eu", "r"), ERR_NOTFOUND);
}

TEST(rollback_of_the_first_version_keeps_the_region_staged)
{
	struct fixture *f = *state;

	push(f, "eu", 'a', false);
	does(f, STATE_ACTIVATE_BUNDLE,
	    json(f, "{\"region\":\"eu\",\"version\":1,\"staging\":{\"shadow\":\"1h\"}}"));
	assert_int_equal(step(f, "eu", "r"), OK);
	assert_text(wire_get(row_of(f, STATE_TABLE_REGION, "eu"), "staging"), "shadow", "1h");
}

TEST(rollback_stack_is_bounded)
{
	struct fixture *f = *state;
	struct value row;

	for (int i = 0; i < 6 * STATE_VERSIONS_MAX; i++)
		assert_int_equal(step(f, "eu", "+"), OK);
	row = row_of(f, STATE_TABLE_ACTIVE, "eu");
	assert_int_equal(wire_get(row, "version").i, 6 * STATE_VERSIONS_MAX);
	assert_in_range(wire_get(row, "rollback_stack").len, STATE_VERSIONS_MAX,
	    4 * STATE_VERSIONS_MAX + 1);
	assert_int_equal(step(f, "eu", "r"), OK);
}

TEST(rollbacks_follow_activation_history)
{
	enum { NONE = 99 }; /* The region has no active bundle of its own. */
	/* Each case lists the active version after each step; 0 means refused. */
	static const struct {
		const char *steps[10];
		unsigned decides[10];
	} cases[] = {
		{ { "+", "-", "+", "+", "r", "r", "r" }, { 1, 1, 3, 4, 3, 1, NONE } },
		/* A version that was rolled back is skipped unless it was activated
		 * again. */
		{ { "+", "+", "+", "r", "+", "r", "r", "r" }, { 1, 2, 3, 2, 4, 2, 1, NONE } },
		{ { "+", "+", "r", "a2", "r", "r" }, { 1, 2, 1, 2, 1, NONE } },
		/* Activating an older version pushes onto the stack. */
		{ { "+", "+", "+", "a1", "r", "r", "r" }, { 1, 2, 3, 1, 3, 2, NONE } },
		{ { "+", "+", "a1", "a2", "a1", "r", "r" }, { 1, 2, 1, 2, 1, 2, NONE } },
		/* Rollbacks to explicit versions. */
		{ { "+", "-", "+", "+", "r2", "r", "r" }, { 1, 1, 3, 4, 0, 3, 1 } },
		{ { "+", "+", "+", "+", "r2", "r", "r" }, { 1, 2, 3, 4, 2, 1, NONE } },
		{ { "+", "+", "a1", "r2", "r9", "r2", "r" }, { 1, 2, 1, 2, 0, 0, NONE } },
		/* A failed rollback changes nothing. */
		{ { "+", "+", "a7", "r", "r2", "a2", "r" }, { 1, 2, 0, 1, 0, 2, 1 } },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const char *region = arena_printf(f->arena, "r%zu", i);
		uint64_t before = 0, now;

		for (size_t k = 0; cases[i].steps[k] != NULL; k++) {
			bool done = step(f, region, cases[i].steps[k]) == OK;

			now = wire_u64_or(row_of(f, STATE_TABLE_ACTIVE, region), "version", NONE);
			assert_int_equal(done, cases[i].decides[k] != 0);
			assert_int_equal(now, done ? cases[i].decides[k] : before);
			before = now;
		}
	}
}

/* Many inactive versions do not displace the rollback targets. */
TEST(activated_versions_are_pruned_last)
{
	struct fixture *f = *state;

	for (int i = 0; i < 4; i++)
		assert_int_equal(step(f, "eu", "+"), OK);
	for (int i = 0; i < 2 * STATE_VERSIONS_MAX; i++)
		push(f, "eu", 'b', false);
	for (uint64_t version = 3; version > 0; version--) {
		assert_int_equal(step(f, "eu", "r"), OK);
		assert_int_equal(number_of(f, STATE_TABLE_ACTIVE, "eu", "version"), version);
	}
}

TEST(activating_active_version_changes_nothing)
{
	struct fixture *f = *state;
	uint64_t revision;

	push(f, "eu", 'a', true);
	revision = status_of(f).revision;
	does(f, STATE_ACTIVATE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":1}"));
	assert_int_equal(status_of(f).revision, revision);
	assert_int_equal(wire_u64_or(f->results->items[0].value, "activation", 0), revision);
}

static bool
has_blob(struct fixture *f, const char *sha256)
{
	struct state_view *view = view_of(f);
	struct buf bytes = { 0 };
	uint64_t size;
	enum err e = state_bundle_read(view, str_from_c(sha256), 0, 1000, &bytes, &size, NULL);

	state_view_close(view);
	buf_fini(&bytes);
	return e == OK;
}

/* Pruning spares the active version, its predecessor, the newest ones and blobs
 * that other regions use. */
TEST(pruning_keeps_needed_versions)
{
	struct fixture *f = *state;
	const char *first = upload(f, 'a', 1000);
	const char *second = upload(f, 'b', 1000);
	const char *third = upload(f, 'c', 1000);

	push(f, "eu", 'a', true); /* 1: rollback target */
	push(f, "eu", 'b', true); /* 2: active */
	push(f, "eu", 'c', false); /* 3: needed in another region */
	push(f, "eu", 'd', false); /* 4: unused */
	push(f, "us", 'c', false);
	for (int i = 0; i < STATE_VERSIONS_MAX; i++)
		push(f, "eu", (char)('0' + i), false);
	assert_true(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/1")));
	assert_true(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/2")));
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/3")));
	assert_false(value_defined(row_of(f, STATE_TABLE_VERSION, "eu/4")));
	assert_true(has_blob(f, first));
	assert_true(has_blob(f, second));
	assert_true(has_blob(f, third));
	assert_false(has_blob(f, upload(f, 'd', 1000)));
	assert_int_equal(number_of(f, STATE_TABLE_VERSION, "eu/36", "version"), 36);
}

TEST(abandoned_uploads_are_deleted)
{
	struct fixture *f = *state;
	uint64_t rows;
	const char *first = upload(f, 'a', 1000);

	for (int i = 1; i < STATE_UPLOADS_MAX; i++)
		(void)upload(f, (char)('a' + i), 1000);
	rows = status_of(f).rows;
	(void)upload(f, 'Z', 1000);
	assert_int_equal(status_of(f).rows, rows);
	assert_int_equal(apply(f, STATE_PUSH_BUNDLE,
			     json(f,
				 "{\"region\":"
				 "\"eu\",\"sha256\":\"%s\",\"size\":1000}",
				 first))
			     ->code,
	    ERR_NOTFOUND);
	f->now += 2 * STATE_UPLOAD_S * NS_PER_S;
	(void)upload(f, 'Y', 1000);
	/* The failed push added the totals of the audit log. */
	assert_int_equal(status_of(f).rows, rows + 1 - 2 * (STATE_UPLOADS_MAX - 1));
}
