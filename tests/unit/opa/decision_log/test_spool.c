/* Events on disk, until somebody takes them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "opa/decision_log/spool.h"

enum { ROOM = 64 << 10, ALL = 1 << 20 };

struct place {
	char dir[64];
	struct spool *spool;
};

static int
setup(void **state)
{
	struct place *place = mem_zalloc(sizeof(*place));
	struct diag diag = { 0 };

	strcpy(place->dir, "/tmp/regent-spool-XXXXXX");
	assert_non_null(mkdtemp(place->dir));
	assert_int_equal(spool_open(place->dir, ROOM, &place->spool, &diag),
	    OK);
	*state = place;
	return 0;
}

static int
teardown(void **state)
{
	struct place *place = *state;
	struct diag diag = { 0 };

	spool_close(place->spool);
	assert_int_equal(file_remove_tree(place->dir, &diag), OK);
	mem_free(place);
	return 0;
}

static void
again(struct place *place)
{
	struct diag diag = { 0 };

	spool_close(place->spool);
	assert_int_equal(spool_open(place->dir, ROOM, &place->spool, &diag),
	    OK);
}

static void
add(struct place *place, const char *events)
{
	struct diag diag = { 0 };

	assert_int_equal(spool_add(place->spool, str_from_c(events), &diag),
	    OK);
}

static void
expect(struct place *place, size_t max, const char *due)
{
	struct buf found = { 0 };

	IGNORE_RESULT(spool_peek(place->spool, max, &found));
	assert_string_equal(buf_cstr(&found), due);
	buf_fini(&found);
}

/* The name of the oldest segment. */
static void
oldest(const struct place *place, char ret[128])
{
	DIR *dir = opendir(place->dir);
	const struct dirent *entry;

	ret[0] = '\0';
	while ((entry = readdir(dir)) != NULL)
		if (entry->d_name[0] != '.' &&
		    (ret[0] == '\0' || strcmp(entry->d_name, ret +
		    strlen(place->dir) + 1) < 0))
			IGNORE_RESULT(snprintf(ret, 128, "%s/%.40s", place->dir,
			    entry->d_name));
	closedir(dir);
}

static void
events_come_in_order_until_they_are_taken(void **state)
{
	struct place *place = *state;

	add(place, "{1}\n{2}\n");
	add(place, "{3}\n");
	expect(place, 7, "{1},{2}");
	expect(place, 7, "{1},{2}");
	spool_take(place->spool);
	expect(place, 1, "{3}"); /* one in any case */
	spool_take(place->spool);
	expect(place, ALL, "");
	assert_int_equal(spool_bytes(place->spool), 0);
	add(place, "{4}\n");
	expect(place, ALL, "{4}");
	assert_int_equal(spool_lost(place->spool), 0);
}

static void
a_restart_goes_on_where_it_was(void **state)
{
	struct place *place = *state;

	add(place, "{1}\n{2}\n{3}\n");
	expect(place, 1, "{1}");
	spool_take(place->spool);
	expect(place, 1, "{2}"); /* given, but not taken */
	again(place);
	expect(place, ALL, "{2},{3}");
	add(place, "{4}\n");
	expect(place, ALL, "{2},{3},{4}");
	assert_int_equal(spool_lost(place->spool), 0);
}

static void
a_line_that_was_cut_off_takes_no_other_with_it(void **state)
{
	struct place *place = *state;
	char path[128];

	add(place, "{1}\n{2}\n");
	oldest(place, path);
	assert_int_equal(truncate(path, 2 * (SPOOL_SUM + 5) - 3), 0);
	again(place);
	add(place, "{3}\n");
	expect(place, ALL, "{1},{3}");
	spool_take(place->spool);
	assert_int_equal(spool_lost(place->spool), 1);
	expect(place, ALL, "");
}

static void
a_damaged_line_is_passed_over_and_counted(void **state)
{
	struct place *place = *state;
	char path[128];
	FILE *file;

	add(place, "{1}\n{2}\n{3}\n");
	oldest(place, path);
	file = fopen(path, "r+");
	assert_non_null(file);
	assert_int_equal(fseek(file, SPOOL_SUM + 5 + SPOOL_SUM + 2, SEEK_SET),
	    0);
	assert_int_equal(fputc('x', file), 'x');
	assert_int_equal(fclose(file), 0);
	expect(place, ALL, "{1},{3}");
	spool_take(place->spool);
	assert_int_equal(spool_lost(place->spool), 1);
}

static void
without_room_the_oldest_are_lost_and_counted(void **state)
{
	struct place *place = *state;
	struct buf found = { 0 };
	char event[1024];
	uint64_t kept = 0;
	size_t n;

	for (unsigned i = 0; i < 200; i++) {
		IGNORE_RESULT(snprintf(event, sizeof(event), "{%03u%0900u}\n", i, 0u));
		add(place, event);
		assert_true(spool_bytes(place->spool) <= ROOM);
	}
	while ((n = spool_peek(place->spool, ALL, &found)) > 0) {
		kept += n;
		spool_take(place->spool);
	}
	assert_int_equal(kept + spool_lost(place->spool), 200);
	assert_true(kept > 200 * ROOM / (200 * 1000) / 2);
	assert_int_equal(memcmp(found.data + found.len - 905 + 0, "{199", 4),
	    0);
	buf_fini(&found);
}

/* The collector has them, and says so when they are gone for want of room. */
static void
what_was_given_may_be_lost_meanwhile(void **state)
{
	struct place *place = *state;
	char event[1024];

	add(place, "{first}\n");
	expect(place, ALL, "{first}");
	IGNORE_RESULT(snprintf(event, sizeof(event), "{%0900u}\n", 0u));
	for (unsigned i = 0; i < 200; i++)
		add(place, event);
	spool_take(place->spool);
	event[strlen(event) - 1] = '\0';
	expect(place, 1, event);
}

static void
more_than_there_is_room_for_is_refused(void **state)
{
	struct place *place = *state;
	char *event = mem_alloc(ROOM + 1);
	struct diag diag = { 0 };

	add(place, "{1}\n");
	memset(event, 'x', ROOM);
	event[ROOM] = '\n';
	assert_int_equal(spool_add(place->spool, str_from(event, ROOM + 1),
	    &diag), ERR_LIMIT);
	assert_int_equal(spool_lost(place->spool), 1);
	expect(place, ALL, "{1}");
	mem_free(event);
}

static void
one_process_has_the_folder(void **state)
{
	struct place *place = *state;
	struct spool *other = NULL;
	struct diag diag = { 0 };

	assert_int_equal(spool_open(place->dir, ROOM, &other, &diag), ERR_BUSY);
	assert_null(other);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
		TEST(events_come_in_order_until_they_are_taken),
		TEST(a_restart_goes_on_where_it_was),
		TEST(a_line_that_was_cut_off_takes_no_other_with_it),
		TEST(a_damaged_line_is_passed_over_and_counted),
		TEST(without_room_the_oldest_are_lost_and_counted),
		TEST(what_was_given_may_be_lost_meanwhile),
		TEST(more_than_there_is_room_for_is_refused),
		TEST(one_process_has_the_folder),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
