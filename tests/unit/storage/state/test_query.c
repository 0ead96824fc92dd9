/* Tests the pagination of list queries. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

enum { MANY = STATE_TARGETS_MAX, AT_ONCE = 500 };

/* Opens a state that is large enough for the maximum number of objects. */
static void
open_large(struct fixture *f)
{
	const struct store_options options = {
		.map_bytes = 128 << 20, .sparse = true, .no_sync = true
	};

	state_close(f->state);
	assert_int_equal(state_open(f->dir, &options, &f->state, &f->diag), OK);
}

static void
put_many(struct fixture *f)
{
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };

	for (int i = 0; i < MANY; i++) {
		assert_true(state_batch_add(&batch,
		    command(f, STATE_PUT_TARGET,
			json(f,
			    "{\"key\":\"eu/p/d/t%05d\",\"spec\":{\"min\":1,"
			    "\"max\":2}}",
			    i),
			STR(""), "", 0)));
		if (batch.n < AT_ONCE)
			continue;
		buf_clear(&bytes);
		state_batch_finish(&batch, f->now, 64 << 20, &bytes);
		apply_entry(f, buf_str(&bytes));
	}
	state_batch_fini(&batch);
	buf_fini(&bytes);
}

TEST(maximum_number_of_objects_is_listed)
{
	struct state_list_query query = { .limit = 1000, .bytes = 50000 };
	struct fixture *f = *state;
	struct state_view *view;
	struct state_page page;
	unsigned n = 0, pages = 0;

	open_large(f);
	put_many(f);
	view = view_of(f);
	do {
		struct arena *arena = arena_new();
		char want[32];

		assert_int_equal(state_list_page(view, STATE_TABLE_TARGET, &query, arena, &page,
				     &f->diag),
		    OK);
		assert_in_range(page.rows.len, 1, 1000);
		for (uint32_t i = 0; i < page.rows.len; i++) {
			snprintf(want, sizeof(want), "eu/p/d/t%05u", n++);
			assert_text(page.rows.items[i], "key", want);
		}
		page.next = str_from_c(arena_strndup(f->arena, page.next.p, page.next.len));
		query.cursor = page.next;
		pages++;
		arena_free(arena);
	} while (page.next.len != 0);
	state_view_close(view);
	assert_int_equal(n, MANY);
	assert_true(pages > MANY / 1000); /* the byte limit also applies */
}

/* Neither the last page nor an empty list has a cursor. */
TEST(last_page_has_no_cursor)
{
	struct state_list_query query = { .limit = 2 };
	struct fixture *f = *state;
	struct state_view *view = view_of(f);
	struct state_page page;

	assert_int_equal(state_list_page(view, STATE_TABLE_TARGET, &query, f->arena, &page,
			     &f->diag),
	    OK);
	state_view_close(view);
	assert_int_equal(page.rows.len + page.next.len, 0);
	put_target(f, "eu/p/d/a", 1, 2);
	put_target(f, "eu/p/d/b", 1, 2);
	put_target(f, "us/p/d/a", 1, 2);
	view = view_of(f);
	query.region = STR("eu");
	assert_int_equal(state_list_page(view, STATE_TABLE_TARGET, &query, f->arena, &page,
			     &f->diag),
	    OK);
	assert_int_equal(page.rows.len, 2);
	assert_int_equal(page.next.len, 0);
	query.region = STR("");
	assert_int_equal(state_list_page(view, STATE_TABLE_TARGET, &query, f->arena, &page,
			     &f->diag),
	    OK);
	assert_true(page.next.len != 0);
	query.cursor = STR("xy");
	assert_int_equal(state_list_page(view, STATE_TABLE_TARGET, &query, f->arena, &page,
			     &f->diag),
	    ERR_INVAL);
	state_view_close(view);
}

static void
decide(struct fixture *f, int tick)
{
	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"eu/p/d/a\",\"revision\":%llu,\"activation\":0,"
		"\"version\":0,\"tick\":%d,\"desired\":%d}]}",
		(unsigned long long)number_of(f, STATE_TABLE_TARGET, "eu/p/d/a", "revision"), tick,
		tick));
}

/* Page in both directions, over all objects and over one. */
TEST(decision_pages_continue_from_cursor)
{
	struct fixture *f = *state;
	struct state_view *view;

	put_target(f, "eu/p/d/a", 1, 9);
	for (int tick = 2; tick <= 8; tick++)
		decide(f, tick);
	view = view_of(f);
	for (int way = 0; way < 4; way++) {
		struct state_decision_query query = { .limit = 3,
			.oldest_first = way % 2 == 1,
			.key = way < 2 ? STR("") : STR("eu/p/d/a") };
		int want = query.oldest_first ? 2 : 8, n = 0;

		do {
			struct state_page page;

			assert_int_equal(state_decisions_page(view, &query, f->arena, &page,
					     &f->diag),
			    OK);
			for (uint32_t i = 0; i < page.rows.len; i++, n++) {
				assert_int_equal(wire_i64_or(page.rows.items[i], "tick", 0), want);
				want += query.oldest_first ? 1 : -1;
			}
			query.cursor = page.next;
		} while (query.cursor.len != 0);
		assert_int_equal(n, 7);
	}
	state_view_close(view);
}
