/* The copy on disk: whole or not at all. */
#include "unit/agent/fixture.h"

#include <stdlib.h>

#define ROWS "[{\"kind\":\"circuit\",\"key\":\"eu/a/circuit/b\",\"value\":" \
	"{\"state\":\"open\",\"mode\":\"auto\",\"generation\":3," \
	"\"text\":\"\\u0000 and more\",\"number\":1.50}}]"

struct kept {
	struct arena *arena;
	char *dir;
	struct state_cache *copy;
};

static struct value
json(struct kept *kept, const char *text)
{
	struct value v;

	assert_int_equal(value_from_json(kept->arena, str_from_c(text), NULL,
	    &v, NULL), OK);
	return v;
}

static enum err
reopen(struct kept *kept)
{
	struct diag diag = { 0 };

	state_cache_close(kept->copy);
	assert_int_equal(state_cache_open(kept->dir, "eu", &kept->copy, &diag), OK);
	return diag.code;
}

static void
begin(struct kept *kept)
{
	struct diag diag = { 0 };

	*kept = (struct kept){ .arena = arena_new() };
	kept->dir = arena_strdup(kept->arena, "/tmp/regent-copy-XXXXXX");
	assert_non_null(mkdtemp(kept->dir));
	assert_int_equal(reopen(kept), OK);
	assert_int_equal(state_cache_apply_catch_up(kept->copy, STR("c0ffee"),
			     2, 9, true, json(kept, ROWS), &diag),
	    STATE_CACHE_APPLIED);
	assert_int_equal(state_cache_save(kept->copy, &diag), OK);
}

static void
end(struct kept *kept)
{
	state_cache_close(kept->copy);
	assert_int_equal(file_remove_tree(kept->dir, NULL), OK);
	arena_free(kept->arena);
}

static void
two_agents_never_share_a_directory(void **state)
{
	struct kept kept;
	struct state_cache *other = NULL;
	struct diag diag = { 0 };

	UNUSED(state);
	begin(&kept);
	assert_int_equal(state_cache_open(kept.dir, "us", &other, &diag), ERR_BUSY);
	assert_non_null(strstr(diag.text, kept.dir));
	assert_non_null(strstr(diag.text, "--data-dir"));
	assert_int_equal(reopen(&kept), OK); /* the end of one frees it */
	end(&kept);
}

static void
what_was_saved_is_there_again(void **state)
{
	struct kept kept;
	struct value row;

	UNUSED(state);
	begin(&kept);
	assert_int_equal(reopen(&kept), OK);
	assert_int_equal(state_cache_timeline(kept.copy), 2);
	assert_int_equal(state_cache_revision(kept.copy), 9);
	assert_false(state_cache_is_foreign(kept.copy, STR("c0ffee")));
	assert_true(state_cache_is_foreign(kept.copy, STR("decaf")));
	row = state_cache_get(kept.copy, "circuit", STR("eu/a/circuit/b"));
	assert_true(value_eq(row,
	    wire_get(json(&kept, ROWS).items[0], "value")));
	end(&kept);
}

static void
a_cluster_that_has_its_state_is_followed(void **state)
{
	struct value changes, was;
	struct diag diag = { 0 };
	struct kept kept;

	UNUSED(state);
	begin(&kept);
	changes = value_array(NULL, 0);
	was = json(&kept, "[\"bead\"]");
	state_cache_accept_successor(kept.copy, STR("decaf"), was);
	assert_true(state_cache_is_foreign(kept.copy, STR("decaf")));
	was = json(&kept, "[\"bead\", \"c0ffee\"]");
	state_cache_accept_successor(kept.copy, STR("decaf"), was);
	assert_false(state_cache_is_foreign(kept.copy, STR("decaf")));
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("decaf"), 3,
			     1, true, changes, &diag),
	    STATE_CACHE_APPLIED);
	assert_false(state_cache_is_foreign(kept.copy, STR("decaf")));
	assert_true(state_cache_is_foreign(kept.copy, STR("c0ffee")));
	end(&kept);
}

/* Any one byte changed, and any end cut off. */
static void
a_damaged_file_is_as_good_as_none(void **state)
{
	struct kept kept;
	struct buf good = { 0 }, bad = { 0 };
	char *path;
	size_t i;

	UNUSED(state);
	begin(&kept);
	path = arena_printf(kept.arena, "%s/state-eu", kept.dir);
	assert_int_equal(file_read(path, 1 << 20, &good, NULL), OK);
	for (i = 0; i < 2 * good.len; i++) {
		buf_clear(&bad);
		buf_add_str(&bad, buf_str(&good));
		if (i < good.len)
			bad.data[i] ^= 1;
		else
			bad.len = i - good.len;
		assert_int_equal(file_write_atomic(path, bad.data, bad.len,
		    NULL), OK);
		assert_int_equal(reopen(&kept), ERR_CORRUPT);
		assert_int_equal(state_cache_revision(kept.copy), 0);
		assert_false(value_defined(state_cache_get(kept.copy, "circuit",
		    STR("eu/a/circuit/b"))));
	}
	buf_fini(&good);
	buf_fini(&bad);
	end(&kept);
}

static void
what_is_refused_changes_nothing(void **state)
{
	static const char *const bad[] = { "{}", "[3]", "[{}]",
		"[{\"kind\":\"circuit\",\"key\":\"k\"}]",
		"[{\"kind\":\"circuit\",\"key\":\"k\",\"value\":3}]",
		"[{\"kind\":\"circuit\",\"key\":\"k\",\"value\":{}}]",
		"[{\"kind\":\"circuit\",\"key\":\"eu/a/circuit/b\",\"value\":"
		"null},{\"kind\":\"target\",\"key\":\"k\",\"value\":"
		"{\"desired\":-1,\"revision\":1}}]" };
	struct kept kept;
	size_t i;

	UNUSED(state);
	begin(&kept);
	for (i = 0; i < ARRAY_LEN(bad); i++) {
		struct diag diag = { 0 };

		assert_int_equal(state_cache_apply_changes(kept.copy, 2, 9, 10,
		    json(&kept, bad[i]), &diag), STATE_CACHE_REJECTED);
		assert_int_not_equal(diag.code, OK);
		assert_int_equal(state_cache_apply_catch_up(kept.copy,
				     STR("c0ffee"), 2, 10, true,
				     json(&kept, bad[i]), &diag),
		    STATE_CACHE_REJECTED);
	}
	assert_int_equal(state_cache_revision(kept.copy), 9);
	assert_true(value_defined(state_cache_get(kept.copy, "circuit",
	    STR("eu/a/circuit/b"))));
	end(&kept);
}

static void
only_what_continues_is_taken(void **state)
{
	struct kept kept;
	struct value none;

	UNUSED(state);
	begin(&kept);
	none = json(&kept, "[]");
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 8, 9, none, NULL),
	    STATE_CACHE_STALE);
	assert_int_equal(state_cache_apply_changes(kept.copy, 1, 9, 12, none, NULL),
	    STATE_CACHE_STALE);
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 10, 12, none,
			     NULL),
	    STATE_CACHE_GAP);
	assert_int_equal(state_cache_apply_changes(kept.copy, 3, 9, 10, none, NULL),
	    STATE_CACHE_GAP);
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 9, 12, none, NULL),
	    STATE_CACHE_APPLIED);
	/* Several changes as one, of which the first are here. */
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 10, 14, none,
			     NULL),
	    STATE_CACHE_APPLIED);
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 2,
			     13, true, none, NULL),
	    STATE_CACHE_STALE);
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 3,
			     11, false, none, NULL),
	    STATE_CACHE_REJECTED);
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("decaf"), 3,
			     11, true, none, NULL),
	    STATE_CACHE_REJECTED);
	assert_int_equal(state_cache_revision(kept.copy), 14);
	end(&kept);
}

#define BY_ZONE "[{\"kind\":\"circuit\",\"key\":\"eu/a/circuit/b\"," \
	"\"value\":{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":3," \
	"\"permits\":{\"agents\":{\"x\":1}},\"spec\":{\"scope\":\"%s\"}," \
	"\"zones\":{\"n\":{\"state\":\"open\",\"generation\":5}}}}]"

static const char *
state_seen(struct kept *kept, const char *zone, uint64_t *ret_generation,
    uint32_t *ret_permits)
{
	struct value row, permits;

	state_cache_set_zone(kept->copy, zone);
	row = state_cache_get(kept->copy, "circuit", STR("eu/a/circuit/b"));
	permits = wire_get(row, "permits");
	*ret_generation = wire_u64_or(row, "generation", 99);
	*ret_permits = permits.tag == VALUE_OBJECT ? permits.len : 99;
	return str_eq_c(wire_str_or(row, "state", STR("")), "open") ?
	    "open" : "closed";
}

static void
an_agent_sees_the_state_of_its_zone(void **state)
{
	struct kept kept;
	uint64_t generation;
	uint32_t permits;

	UNUSED(state);
	begin(&kept);
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 9, 10, json(&kept,
	    arena_printf(kept.arena, BY_ZONE, "zone")), NULL), STATE_CACHE_APPLIED);
	assert_string_equal(state_seen(&kept, "n", &generation, &permits),
	    "open");
	assert_int_equal(generation, 5);
	assert_int_equal(permits, 0);
	/* Nothing is said of its zone: nothing is open, nor is a permit its. */
	assert_string_equal(state_seen(&kept, "m", &generation, &permits),
	    "closed");
	assert_int_equal(generation, 0);
	assert_int_equal(permits, 0);
	assert_string_equal(state_seen(&kept, NULL, &generation, &permits),
	    "closed");
	assert_int_equal(generation, 3);
	assert_int_equal(permits, 1);
	/* What is on disk is of all zones. */
	state_cache_set_zone(kept.copy, "m");
	assert_int_equal(state_cache_save(kept.copy, NULL), OK);
	assert_int_equal(reopen(&kept), OK);
	assert_string_equal(state_seen(&kept, "n", &generation, &permits),
	    "open");
	/* Others are for the whole fleet. */
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 10, 11,
			     json(&kept,
				 arena_printf(kept.arena, BY_ZONE, "fleet")),
			     NULL),
	    STATE_CACHE_APPLIED);
	assert_string_equal(state_seen(&kept, "n", &generation, &permits),
	    "closed");
	end(&kept);
}

#define CIRCUIT(key) "{\"kind\":\"circuit\",\"key\":\"" key "\",\"value\":" \
	"{\"state\":\"open\",\"mode\":\"auto\",\"generation\":3}}"
#define GONE(key) "{\"kind\":\"circuit\",\"key\":\"" key "\",\"value\":null}"

static const char *
key_found(struct kept *kept, const char *name)
{
	struct str key;

	return !state_cache_find_circuit(kept->copy, str_from_c(name), &key)
		    ->known ?
	    "" :
	    arena_strndup(kept->arena, key.p, key.len);
}

static void
a_row_is_found_by_the_end_of_its_key_where_no_other_ends_so(void **state)
{
	struct kept kept;

	UNUSED(state);
	begin(&kept);
	assert_string_equal(key_found(&kept, "b"), "eu/a/circuit/b");
	assert_string_equal(key_found(&kept, "circuit/b"), "eu/a/circuit/b");
	assert_string_equal(key_found(&kept, "eu/a/circuit/b"),
	    "eu/a/circuit/b");
	assert_string_equal(key_found(&kept, "it/b"), "");
	assert_string_equal(key_found(&kept, ""), "");
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 9, 10,
			     json(&kept,
				 "[" CIRCUIT("eu/b/circuit/b") "," CIRCUIT(
				     "eu/a/circuit/b") "]"),
			     NULL),
	    STATE_CACHE_APPLIED);
	assert_string_equal(key_found(&kept, "b"), "");
	assert_string_equal(key_found(&kept, "a/circuit/b"), "eu/a/circuit/b");
	/* One goes and one comes, at once. */
	assert_int_equal(state_cache_apply_changes(kept.copy, 2, 10, 11,
			     json(&kept,
				 "[" GONE("eu/a/circuit/b") "," CIRCUIT(
				     "eu/a/circuit/c") "]"),
			     NULL),
	    STATE_CACHE_APPLIED);
	assert_string_equal(key_found(&kept, "b"), "eu/b/circuit/b");
	assert_string_equal(key_found(&kept, "c"), "eu/a/circuit/c");
	assert_string_equal(key_found(&kept, "a/circuit/b"), "");
	end(&kept);
}

/* Publishes the changes, and counts the names that the log says to be of several. */
static unsigned
told_by(struct kept *kept, uint64_t revision, const char *changes)
{
	FILE *log = tmpfile();
	int standard = dup(STDERR_FILENO);
	char line[4096];
	unsigned n = 0;

	assert_non_null(log);
	assert_true(dup2(fileno(log), STDERR_FILENO) >= 0);
	assert_int_equal(state_cache_apply_changes(kept->copy, 2, revision - 1,
			     revision, json(kept, changes), NULL),
	    STATE_CACHE_APPLIED);
	assert_true(dup2(standard, STDERR_FILENO) >= 0);
	IGNORE_RESULT(close(standard));
	rewind(log);
	while (fgets(line, sizeof(line), log) != NULL)
		n += strstr(line, "reach neither") != NULL;
	IGNORE_RESULT(fclose(log));
	return n;
}

static void
a_name_that_several_have_is_told_once(void **state)
{
	struct kept kept;

	UNUSED(state);
	begin(&kept);
	assert_int_equal(told_by(&kept, 10, "[" CIRCUIT("eu/a/circuit/c") "]"),
	    0);
	assert_int_equal(told_by(&kept, 11, "[" CIRCUIT("eu/b/circuit/b") "]"),
	    1);
	/* Nor is it again when all names are read anew. */
	assert_int_equal(told_by(&kept, 12, "[" GONE("eu/a/circuit/c") ","
	    CIRCUIT("eu/c/circuit/b") "]"), 0);
	end(&kept);
}

/* {kind, key, value} of targets `from` to `to`. */
static struct value
targets(struct kept *kept, unsigned from, unsigned to)
{
	struct value *items = arena_array(kept->arena, to - from,
	    sizeof(*items));

	for (unsigned i = from; i < to; i++)
		items[i - from] = wire_object(kept->arena,
		    (const struct wire_field[]){
		    { "kind", value_string_c("target") },
		    { "key", value_string_c(arena_printf(kept->arena,
			"eu/a/deployment/%u", i)) },
		    { "value", wire_object(kept->arena,
			(const struct wire_field[]){
			{ "desired", value_int(2) }, { "revision",
			    value_int(3) }, { NULL } }) }, { NULL } });
	return value_array(items, to - from);
}

/* Who was away while a script changed most of a large region catches up. */
static void
only_new_rows_may_be_too_many(void **state)
{
	const unsigned half = STATE_CACHE_ROWS_MAX / 2 + 1;
	struct diag diag = { 0 };
	struct kept kept;

	UNUSED(state);
	begin(&kept);
	if (state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 2, 10, true,
	    targets(&kept, 0, half), &diag) != STATE_CACHE_APPLIED)
		fail_msg("%s", diag.text);
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 2,
			     11, false, targets(&kept, 0, half), &diag),
	    STATE_CACHE_APPLIED);
	assert_int_equal(state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 2,
			     12, false, targets(&kept, half, 2 * half), &diag),
	    STATE_CACHE_REJECTED);
	assert_int_equal(state_cache_revision(kept.copy), 11);
	end(&kept);
}

/* The service's own circuit may be half open and deny nothing: an instance that is
 * left out is not called all the same. */
static void
an_instance_that_is_left_out_stays_so(void **state)
{
	static const struct {
		const char *instance, *mode;
		enum row_state want;
	} cases[] = {
		{ "b@i-3", "auto", ROW_OPEN },
		{ "b@i-1", "auto", ROW_HALF_OPEN },
		{ "b@i-3", "forced_closed", ROW_HALF_OPEN },
	};

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct row_circuit *row;
		struct diag diag = { 0 };
		struct kept kept;
		struct str key;

		begin(&kept);
		assert_int_equal(
		    state_cache_apply_catch_up(kept.copy, STR("c0ffee"), 2, 10,
			true,
			json(&kept,
			    arena_printf(kept.arena,
				"[{\"kind\":\"circuit\",\"key\":\"eu/a/circuit/b\","
				"\"value\":{\"state\":\"half_open\",\"mode\":\"%s\","
				"\"generation\":3,\"permits\":{\"share\":100},\"instances\":{\"i-3\":"
				"{\"state\":\"open\"}},\"spec\":{\"each\":\"instance\"}"
				"}}]",
				cases[i].mode)),
			&diag),
		    STATE_CACHE_APPLIED);
		row = state_cache_find_circuit(kept.copy, str_from_c(
		    cases[i].instance), &key);
		assert_true(row->known);
		assert_int_equal(row->state, cases[i].want);
		end(&kept);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(two_agents_never_share_a_directory),
		cmocka_unit_test(what_was_saved_is_there_again),
		cmocka_unit_test(a_cluster_that_has_its_state_is_followed),
		cmocka_unit_test(a_damaged_file_is_as_good_as_none),
		cmocka_unit_test(what_is_refused_changes_nothing),
		cmocka_unit_test(only_what_continues_is_taken),
		cmocka_unit_test(only_new_rows_may_be_too_many),
		cmocka_unit_test(an_agent_sees_the_state_of_its_zone),
		cmocka_unit_test(an_instance_that_is_left_out_stays_so),
		cmocka_unit_test(
		    a_row_is_found_by_the_end_of_its_key_where_no_other_ends_so),
		cmocka_unit_test(a_name_that_several_have_is_told_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
