/* Tests of the decision log's on-disk queue. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "opa/decision_log/spool.h"
#include "unit/harness.h"

enum { SPOOL_BYTES = 64 << 10, ALL = 1 << 20 };

struct fixture {
	char dir[64];
	struct spool *spool;
};

static int
setup(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));
	struct diag diag = { 0 };

	strcpy(f->dir, "/tmp/regent-spool-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	assert_int_equal(spool_open(f->dir, SPOOL_BYTES, &f->spool, &diag), OK);
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;
	struct diag diag = { 0 };

	spool_close(f->spool);
	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
reopen(struct fixture *f)
{
	struct diag diag = { 0 };

	spool_close(f->spool);
	assert_int_equal(spool_open(f->dir, SPOOL_BYTES, &f->spool, &diag), OK);
}

static void
add(struct fixture *f, const char *events)
{
	struct diag diag = { 0 };

	assert_int_equal(spool_add(f->spool, str_from_c(events), &diag), OK);
}

static void
expect(struct fixture *f, size_t max, const char *expected)
{
	struct buf found = { 0 };

	(void)spool_peek(f->spool, max, &found);
	assert_string_equal(buf_cstr(&found), expected);
	buf_fini(&found);
}

/* Writes the path of the oldest segment. */
static void
oldest(const struct fixture *f, char ret[128])
{
	DIR *dir = opendir(f->dir);
	const struct dirent *entry;

	ret[0] = '\0';
	while ((entry = readdir(dir)) != NULL)
		if (entry->d_name[0] != '.' &&
		    (ret[0] == '\0' || strcmp(entry->d_name, ret + strlen(f->dir) + 1) < 0))
			(void)snprintf(ret, 128, "%s/%.40s", f->dir, entry->d_name);
	closedir(dir);
}

TEST(events_are_returned_in_order_until_acked)
{
	struct fixture *f = *state;

	add(f, "{1}\n{2}\n");
	add(f, "{3}\n");
	expect(f, 7, "{1},{2}");
	expect(f, 7, "{1},{2}");
	spool_ack(f->spool);
	expect(f, 1, "{3}"); /* At least one event is returned. */
	spool_ack(f->spool);
	expect(f, ALL, "");
	assert_int_equal(spool_bytes(f->spool), 0);
	add(f, "{4}\n");
	expect(f, ALL, "{4}");
	assert_int_equal(spool_lost(f->spool), 0);
}

TEST(restart_resumes_at_the_acked_offset)
{
	struct fixture *f = *state;

	add(f, "{1}\n{2}\n{3}\n");
	expect(f, 1, "{1}");
	spool_ack(f->spool);
	expect(f, 1, "{2}"); /* Peeked but not acknowledged. */
	reopen(f);
	expect(f, ALL, "{2},{3}");
	add(f, "{4}\n");
	expect(f, ALL, "{2},{3},{4}");
	assert_int_equal(spool_lost(f->spool), 0);
}

TEST(torn_line_does_not_affect_others)
{
	struct fixture *f = *state;
	char path[128];

	add(f, "{1}\n{2}\n");
	oldest(f, path);
	assert_int_equal(truncate(path, 2 * (SPOOL_SUM + 5) - 3), 0);
	reopen(f);
	add(f, "{3}\n");
	expect(f, ALL, "{1},{3}");
	spool_ack(f->spool);
	assert_int_equal(spool_lost(f->spool), 1);
	expect(f, ALL, "");
}

TEST(corrupt_line_is_skipped_and_counted)
{
	struct fixture *f = *state;
	char path[128];
	FILE *file;

	add(f, "{1}\n{2}\n{3}\n");
	oldest(f, path);
	file = fopen(path, "r+");
	assert_non_null(file);
	assert_int_equal(fseek(file, SPOOL_SUM + 5 + SPOOL_SUM + 2, SEEK_SET), 0);
	assert_int_equal(fputc('x', file), 'x');
	assert_int_equal(fclose(file), 0);
	expect(f, ALL, "{1},{3}");
	spool_ack(f->spool);
	assert_int_equal(spool_lost(f->spool), 1);
}

TEST(full_spool_evicts_the_oldest_events)
{
	struct fixture *f = *state;
	struct buf found = { 0 };
	char event[1024];
	uint64_t kept = 0;
	size_t n;

	for (unsigned i = 0; i < 200; i++) {
		(void)snprintf(event, sizeof(event), "{%03u%0900u}\n", i, 0u);
		add(f, event);
		assert_true(spool_bytes(f->spool) <= SPOOL_BYTES);
	}
	while ((n = spool_peek(f->spool, ALL, &found)) > 0) {
		kept += n;
		spool_ack(f->spool);
	}
	assert_int_equal(kept + spool_lost(f->spool), 200);
	assert_true(limit_was_reached(LIMIT_ID_LOG_SPOOL));
	assert_true(kept > 200 * SPOOL_BYTES / (200 * 1000) / 2);
	assert_int_equal(memcmp(found.data + found.len - 905 + 0, "{199", 4), 0);
	buf_fini(&found);
}

/* An acknowledgment for an evicted segment must not remove newer events. */
TEST(ack_after_eviction_is_ignored)
{
	struct fixture *f = *state;
	char event[1024];

	add(f, "{first}\n");
	expect(f, ALL, "{first}");
	(void)snprintf(event, sizeof(event), "{%0900u}\n", 0u);
	for (unsigned i = 0; i < 200; i++)
		add(f, event);
	spool_ack(f->spool);
	event[strlen(event) - 1] = '\0';
	expect(f, 1, event);
}

TEST(batch_larger_than_the_spool_is_refused)
{
	struct fixture *f = *state;
	char *event = mem_alloc(SPOOL_BYTES + 1);
	struct diag diag = { 0 };

	add(f, "{1}\n");
	memset(event, 'x', SPOOL_BYTES);
	event[SPOOL_BYTES] = '\n';
	assert_int_equal(spool_add(f->spool, str_from(event, SPOOL_BYTES + 1), &diag), ERR_LIMIT);
	assert_int_equal(spool_lost(f->spool), 1);
	expect(f, ALL, "{1}");
	mem_free(event);
}

TEST(second_open_fails_on_the_lock)
{
	struct fixture *f = *state;
	struct spool *other = NULL;
	struct diag diag = { 0 };

	assert_int_equal(spool_open(f->dir, SPOOL_BYTES, &other, &diag), ERR_BUSY);
	assert_null(other);
}
