/* Tests external data documents: storage, versions and polled sources. */
#include "common.h"

#include "storage/state/data_history.h"

TEST_FIXTURE(setup, teardown);

static struct value
document(struct fixture *f, const char *key)
{
	return row_of(f, STATE_TABLE_DATA, key);
}

/* Returns the text of a document, or "" if it has none. */
static const char *
content(struct fixture *f, const char *key)
{
	struct value row = document(f, key);
	struct state_view *view = view_of(f);
	struct buf text = { 0 };

	(void)state_data_read(view, row, &text, NULL);
	state_view_close(view);
	return text.len == 0 ? "" : buf_move(f->arena, &text).p;
}

static bool
has_blob(struct fixture *f, struct str sha256)
{
	struct state_view *view = view_of(f);
	struct buf bytes = { 0 };
	uint64_t size;
	enum err e = state_bundle_read(view, sha256, 0, 1000, &bytes, &size, NULL);

	state_view_close(view);
	buf_fini(&bytes);
	return e == OK;
}

/* Versions */

static void
put_version(struct fixture *f, const char *path, int content, bool held)
{
	assert_int_equal(put_document(f, "eu", path, arena_printf(f->arena, "%d", content),
			     held ? ",\"review\":{\"held\":\"harm\"}" : "")
			     ->code,
	    OK);
}

static enum err
change(struct fixture *f, enum state_command_kind kind, const char *path, const char *more)
{
	return apply(f, kind, json(f, "{\"region\":\"eu\",\"path\":\"%s\"%s}", path, more))->code;
}

/* Counts the stored blobs among the contents 0 to 99. */
static int
count_blobs(struct fixture *f)
{
	struct state_view *view = view_of(f);
	int n = 0;

	for (int i = 0; i < 100; i++) {
		const char *text = arena_printf(f->arena, "%d", i);
		char hex[SHA256_HEX_SIZE];
		uint64_t size;

		sha256_hex(text, strlen(text), hex);
		n += state_bundle_read(view, str_from_c(hex), 0, 0, NULL, &size, NULL) == OK;
	}
	state_view_close(view);
	return n;
}

TEST(history_is_bounded_and_prefers_applied_versions)
{
	struct fixture *f = *state;

	puts_document(f, "eu", "a", "1");
	for (int i = 2; i < 40; i++)
		put_version(f, "a", i, i > 3);
	assert_int_equal(count_blobs(f), DATA_VERSIONS_MAX);
	assert_string_equal(content(f, "eu/a"), "3");
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ",\"version\":39"), ERR_REFUSED);
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ""), OK);
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ""), OK);
	assert_string_equal(content(f, "eu/a"), "1");
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ""), ERR_NOTFOUND);
	assert_int_equal(change(f, STATE_DELETE_DATA, "a", ",\"review\":{\"purge\":true}"), OK);
	assert_int_equal(count_blobs(f), 0);
}

TEST(deleted_documents_are_bounded_and_go_with_their_region)
{
	struct fixture *f = *state;

	for (int i = 0; i < 2 * DATA_DELETED_MAX; i++) {
		const char *path = arena_printf(f->arena, "d%d", i);

		put_version(f, path, i, false);
		assert_int_equal(change(f, STATE_DELETE_DATA, path, ""), OK);
	}
	assert_int_equal(count_blobs(f), DATA_DELETED_MAX);
	does(f, STATE_DELETE_REGION, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(count_blobs(f), 0);
}

TEST(rollback_of_deletion_respects_nested_paths)
{
	struct fixture *f = *state;

	put_version(f, "a", 1, false);
	assert_int_equal(change(f, STATE_DELETE_DATA, "a", ""), OK);
	put_version(f, "a/b", 2, true);
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ""), ERR_CONFLICT);
	assert_int_equal(change(f, STATE_REJECT_DATA, "a/b", ""), OK);
	assert_int_equal(change(f, STATE_ROLLBACK_DATA, "a", ""), OK);
	assert_string_equal(content(f, "eu/a"), "1");
}

TEST(pruned_version_frees_its_blob)
{
	struct fixture *f = *state;
	struct value row;
	struct str first;

	puts_document(f, "*", "a", "0");
	first = wire_str_or(document(f, "*/a"), "sha256", STR(""));
	for (int i = DATA_VERSIONS_MAX; i > 0; i--) {
		assert_true(has_blob(f, first));
		puts_document(f, "*", "a", arena_printf(f->arena, "%d", i));
	}
	assert_false(has_blob(f, first));
	assert_string_equal(content(f, "*/a"), "1");
	row = document(f, "*/a");
	assert_text(row, "user", "1000@1");
	/* Identical content is stored once. */
	puts_document(f, "eu", "a", "1");
	does(f, STATE_DELETE_DATA, json(f, "{\"region\":\"*\",\"path\":\"a\"}"));
	assert_string_equal(content(f, "eu/a"), "1");
	does(f, STATE_DELETE_DATA, json(f, "{\"region\":\"eu\",\"path\":\"a\"}"));
	assert_int_equal(apply(f, STATE_DELETE_DATA, json(f, "{\"region\":\"eu\",\"path\":\"a\"}"))
			     ->code,
	    ERR_NOTFOUND);
}

TEST(nested_paths_conflict_within_a_scope)
{
	static const struct {
		const char *region, *path;
		enum err code;
	} cases[] = {
		{ "*", "a", ERR_CONFLICT },
		{ "*", "a/b/c", ERR_CONFLICT },
		{ "eu", "a/b/c", OK },
		{ "eu/shop", "a", OK },
		{ "eu/shop", "a/b", ERR_CONFLICT },
		{ "*", "a/bc", OK },
		{ "eu", "a/b", ERR_CONFLICT },
		{ "us", "x", OK },
		{ "eu", "x/y", OK },
		{ "*", "x", OK },
	};
	struct fixture *f = *state;

	puts_document(f, "*", "a/b", "{}");
	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_int_equal(put_document(f, cases[i].region, cases[i].path, "{}", "")->code,
		    cases[i].code);
}

TEST(invalid_document_is_refused_before_proposal)
{
	static const char *const bad[] = { "", "/a", "a/", "a//b", "a b", "a/../\xc3\xa9",
		"1/2/3/4/5/6/7/8/9" };
	struct fixture *f = *state;
	struct diag diag = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		assert_int_equal(state_path_check(str_from_c(bad[i]), &diag), ERR_INVAL);
	assert_int_equal(state_path_check(STR("a/b-c/d.e_f"), &diag), OK);
	/* The content was never uploaded. */
	assert_int_equal(apply(f, STATE_PUT_DATA,
			     json(f,
				 "{\"region\":\"*\","
				 "\"path\":\"a\",\"sha256\":\"%064d\",\"size\":3}",
				 7))
			     ->code,
	    ERR_NOTFOUND);
	assert_false(value_defined(document(f, "*/a")));
}

TEST(fetch_from_replaced_source_is_refused)
{
	struct fixture *f = *state;
	unsigned long long pull;
	struct value row;
	const char *more;

	does(f, STATE_SET_DATA_SOURCE,
	    json(f,
		"{\"region\":\"*\",\"path\":\"a\","
		"\"url\":\"http://x/\",\"every_ns\":5000000000}"));
	assert_string_equal(content(f, "*/a"), "");
	row = document(f, "*/a");
	pull = wire_u64_or(wire_get(row, "source"), "revision", 0);
	assert_true(pull > 0);
	more = arena_printf(f->arena, ",\"source_revision\":%llu", pull);
	assert_int_equal(put_document(f, "*", "a", "1", more)->code, OK);
	does(f, STATE_RECORD_DATA_ERROR,
	    json(f,
		"{\"region\":\"*\",\"path\":\"a\""
		"%s,\"error\":\"404\"}",
		more));
	row = document(f, "*/a");
	assert_text(wire_get(row, "error"), "text", "404");
	assert_string_equal(content(f, "*/a"), "1");
	assert_int_equal(put_document(f, "*", "a", "2", more)->code, OK);
	row = document(f, "*/a");
	assert_false(value_defined(wire_get(row, "error")));
	assert_true(value_defined(wire_get(row, "source")));
	/* The source has changed, so the old source's fetch is refused. */
	does(f, STATE_SET_DATA_SOURCE,
	    json(f,
		"{\"region\":\"*\",\"path\":\"a\","
		"\"url\":\"http://y/\",\"every_ns\":5000000000}"));
	assert_int_equal(put_document(f, "*", "a", "3", more)->code, ERR_CONFLICT);
	/* A manual put removes the source. */
	puts_document(f, "*", "a", "4");
	assert_false(value_defined(wire_get(document(f, "*/a"), "source")));
	assert_int_equal(apply(f, STATE_RECORD_DATA_ERROR,
			     json(f,
				 "{\"region\":\"*\","
				 "\"path\":\"a\"%s}",
				 more))
			     ->code,
	    ERR_CONFLICT);
}

TEST(document_count_is_limited)
{
	struct fixture *f = *state;
	char path[16];

	for (int i = 0; i < STATE_DATA_DOCS_MAX; i++) {
		(void)snprintf(path, sizeof(path), "d%d", i);
		puts_document(f, "*", path, "1");
	}
	assert_int_equal(put_document(f, "*", "more", "1", "")->code, ERR_LIMIT);
	puts_document(f, "*", "d7", "2");
}
