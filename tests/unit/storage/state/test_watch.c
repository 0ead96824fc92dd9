/* Tests that a watch reports all changes since a revision, or fails if they
 * were compacted. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

/* Formats all changes as "revision region kind key", with "!" for deletions,
 * fetching `limit` at a time. */
static const char *
changes(struct fixture *f, const char *region, uint64_t since, size_t limit)
{
	struct state_change_query query = {
		.region = str_from_c(region), .after = since, .limit = limit
	};
	struct state_view *view = view_of(f);
	const char *all = "";
	uint64_t last = status_of(f).revision;
	struct value list;

	while (query.after < last) {
		uint64_t before = query.after;

		assert_int_equal(state_changes(view, &query, f->arena, &list, &query.after,
				     &f->diag),
		    OK);
		assert_true(query.after > before);
		for (uint32_t i = 0; i < list.len; i++) {
			struct value c = list.items[i];
			struct str key = wire_str_or(c, "key", STR("?"));

			all = arena_printf(f->arena, "%s%llu " STR_FMT "%s, ", all,
			    (unsigned long long)wire_u64_or(c, "revision", 0), STR_ARG(key),
			    wire_get(c, "value").tag == VALUE_NULL ? "!" : "");
		}
	}
	state_view_close(view);
	return all;
}

TEST(object_is_reported_once_at_latest_revision)
{
	struct fixture *f = *state;

	put_target(f, "eu/p/d/a", 1, 2);
	put_target(f, "us/p/d/b", 1, 2);
	put_circuit(f, "eu/p/circuit/c");
	put_target(f, "eu/p/d/a", 1, 3);
	for (size_t limit = 1; limit < 5; limit++) {
		assert_string_equal(changes(f, "", 0, limit),
		    "2 us/p/d/b, 3 eu/p/circuit/c, 4 eu/p/d/a, ");
		assert_string_equal(changes(f, "eu", 0, limit), "3 eu/p/circuit/c, 4 eu/p/d/a, ");
	}
	assert_string_equal(changes(f, "", 3, 9), "4 eu/p/d/a, ");
	assert_string_equal(changes(f, "", 4, 9), "");
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"us/p/d/b\"}"));
	assert_string_equal(changes(f, "", 4, 9), "5 us/p/d/b!, ");
}

/* Deletions and documents have no row with the revision of their last change. */
TEST(deletions_and_documents_are_reported_once)
{
	struct fixture *f = *state;

	for (int i = 0; i < 2; i++) {
		put_target(f, "eu/p/d/a", 1, 2);
		does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"eu/p/d/a\"}"));
	}
	put_target(f, "us/p/d/a", 1, 2);
	puts_document(f, "eu", "x", "{}"); /* the upload also takes a revision */
	puts_document(f, "eu", "x", "[]");
	assert_string_equal(changes(f, "", 0, 99), "4 eu/p/d/a!, 5 us/p/d/a, 9 eu:x, ");
	assert_string_equal(changes(f, "eu", 0, 99), "4 eu/p/d/a!, 9 eu:x, ");
}

TEST(bundles_and_documents_are_reported_by_region)
{
	struct fixture *f = *state;

	push(f, "eu", 'a', true);
	puts_document(f, "eu", "x/y", "{}");
	assert_string_equal(changes(f, "eu", 0, 9), "2 eu, 4 eu:x/y, ");
}

/* A new region's stream continues that of "*", so there is no gap. */
TEST(new_region_has_no_gap)
{
	struct fixture *f = *state;

	push(f, "*", 'a', true);
	push(f, "*", 'b', true);
	put_target(f, "eu/p/d/a", 1, 2);
	assert_string_equal(changes(f, "eu", 0, 9), "5 eu/p/d/a, ");
	assert_string_equal(changes(f, "eu", 1, 9), "5 eu/p/d/a, ");
}

/* Compaction is detected both for a region's latest change and for an earlier one. */
TEST(compacted_revision_is_an_error)
{
	struct state_change_query query = { .limit = 9 };
	struct fixture *f = *state;
	struct state_view *view;
	struct value list;
	uint64_t revision;

	put_target(f, "us/p/d/b", 1, 2);
	put_target(f, "eu/p/d/a", 1, 2);
	for (int i = 0; i < STATE_FEED_REVISIONS_MAX + STATE_DROP_ROWS; i++)
		put_target(f, "eu/p/d/a", 1, 2 + i % 2);
	view = view_of(f);
	for (int i = 0; i < 2; i++) {
		query.region = i == 0 ? STR("us") : STR("eu");
		assert_int_equal(state_changes(view, &query, f->arena, &list, &revision, &f->diag),
		    ERR_NOTFOUND);
		assert_non_null(strstr(f->diag.text, "since revision 0 have been compacted"));
	}
	query.region = STR("us");
	query.after = 1;
	assert_int_equal(state_changes(view, &query, f->arena, &list, &revision, &f->diag), OK);
	assert_int_equal(list.len, 0);
	state_view_close(view);
}
