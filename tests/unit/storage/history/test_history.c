/* Tests appending, compression, queries and retention of the decision history. */
#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "storage/history/internal.h"
#include "unit/harness.h"

static const struct history_options roomy = { 64 << 20, 3600 * NS_PER_S };

struct place {
	char dir[64];
	struct history *history;
	uint64_t revision;
};

static struct history *
open_history(const struct place *place, const struct history_options *options)
{
	struct history *history = NULL;
	struct diag diag = { 0 };

	assert_int_equal(history_open(place->dir, options, &history, &diag), OK);
	return history;
}

static int
setup(void **state)
{
	struct place *place = mem_zalloc(sizeof(*place));

	strcpy(place->dir, "/tmp/regent-history-XXXXXX");
	assert_non_null(mkdtemp(place->dir));
	place->history = open_history(place, &roomy);
	*state = place;
	return 0;
}

static int
teardown(void **state)
{
	struct place *place = *state;
	struct diag diag = { 0 };

	history_close(place->history);
	assert_int_equal(file_remove_tree(place->dir, &diag), OK);
	mem_free(place);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
reopen(struct place *place, const struct history_options *options)
{
	history_close(place->history);
	place->history = open_history(place, options);
}

/* Returns a decision in a new entry, one second after the previous one. */
static struct history_record
new_decision(struct place *place, const char *key, struct str body)
{
	uint64_t revision = ++place->revision;

	return (struct history_record){ .kind = HISTORY_DECISION,
		.timeline = 1,
		.revision = revision,
		.time_ns = (int64_t)revision * NS_PER_S,
		.key = str_from_c(key),
		.body = body };
}

static void
add(struct place *place, const char *key, const char *body)
{
	struct history_record record = new_decision(place, key, str_from_c(body));
	struct diag diag = { 0 };

	history_add(place->history, &record);
	assert_int_equal(history_write(place->history, &diag), OK);
}

/* Adds enough incompressible records to start a new segment. */
static void
fill(struct place *place, const char *key)
{
	enum { CHUNK_BYTES = 128 << 10 };
	struct rng rng;
	uint64_t *noise = mem_alloc(CHUNK_BYTES);
	struct diag diag = { 0 };

	rng_seed(&rng, 7);
	for (size_t all = 0; all <= SEGMENT_ROTATE_BYTES; all += CHUNK_BYTES) {
		struct history_record record = new_decision(place, key,
		    str_from((const char *)noise, CHUNK_BYTES));

		for (size_t i = 0; i < CHUNK_BYTES / sizeof(uint64_t); i++)
			noise[i] = rng_u64(&rng);
		history_add(place->history, &record);
		assert_int_equal(history_write(place->history, &diag), OK);
	}
	mem_free(noise);
}

static void
compact(struct place *place, int64_t now_s)
{
	struct diag diag = { 0 };

	assert_int_equal(history_compact(place->history, now_s * NS_PER_S, &diag), OK);
}

/* Checks the bodies that a query finds, as "a b c". Long bodies are omitted. */
static void
expect(struct place *place, const struct history_query *query, const char *due)
{
	struct history_reader *reader = history_read(place->history, query);
	struct history_record record;
	struct buf found = { 0 };

	while (history_next(reader, &record))
		if (record.body.len < 100)
			buf_printf(&found, "%s" STR_FMT, found.len == 0 ? "" : " ",
			    STR_ARG(record.body));
	history_reader_free(reader);
	assert_string_equal(buf_cstr(&found), due);
	buf_fini(&found);
}

static size_t
files(const struct place *place, const char *end)
{
	DIR *dir = opendir(place->dir);
	const struct dirent *entry;
	size_t n = 0;

	while ((entry = readdir(dir)) != NULL)
		n += str_ends_with(str_from_c(entry->d_name), str_from_c(end));
	closedir(dir);
	return n;
}

TEST(records_are_read_in_order)
{
	struct place *place = *state;

	add(place, "eu/a/deployment/web", "1");
	add(place, "us/a/deployment/web", "2");
	add(place, "eu/a/deployment/web2", "3");
	add(place, "eu/a/deployment/web", "4");
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 2 3 4");
	expect(place, &(struct history_query){ .newest_first = true }, "4 3 2 1");
	expect(place, &(struct history_query){ .region = STR("eu") }, "1 3 4");
	expect(place, &(struct history_query){ .region = STR("e") }, "");
	expect(place, &(struct history_query){ .key = STR("eu/a/deployment/web") }, "1 4");
	expect(place, &(struct history_query){ .from_ns = 2 * NS_PER_S, .to_ns = 4 * NS_PER_S },
	    "2 3");
	expect(place, &(struct history_query){ .after = 2 }, "3 4");
	expect(place, &(struct history_query){ .after = 2, .newest_first = true }, "1");
}

TEST(query_filters_by_kind)
{
	struct place *place = *state;
	struct history_record record;
	struct diag diag = { 0 };

	add(place, "eu/a/deployment/web", "1");
	record = new_decision(place, "*", STR("gap"));
	record.kind = HISTORY_GAP;
	history_add(place->history, &record);
	assert_int_equal(history_write(place->history, &diag), OK);
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "2");
	for (int i = 0; i < 2; i++) {
		expect(place, &(struct history_query){ .kinds = 1u << HISTORY_GAP }, "gap");
		expect(place, &(struct history_query){ .kinds = 1u << HISTORY_DECISION }, "1 2");
		expect(place, &(struct history_query){ .kinds = 1u << HISTORY_CHECKPOINT }, "");
		compact(place, 100);
		reopen(place, &roomy);
	}
}

TEST(compressed_segments_are_readable)
{
	struct place *place = *state;

	add(place, "eu/a/deployment/web", "1");
	add(place, "*", "2");
	add(place, "us/a/deployment/web", "3");
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "4");
	compact(place, 100);
	assert_int_equal(files(place, ".pack"), 1);
	for (int i = 0; i < 2; i++) {
		expect(place, &(struct history_query){ .from_ns = 0 }, "1 2 3 4");
		expect(place, &(struct history_query){ .newest_first = true }, "4 3 2 1");
		expect(place, &(struct history_query){ .region = STR("eu") }, "1 4");
		expect(place, &(struct history_query){ .key = STR("*") }, "2");
		expect(place, &(struct history_query){ .key = STR("us/a/deployment/web") }, "3");
		reopen(place, &roomy);
	}
	assert_int_equal(history_counts(place->history).from_ns, NS_PER_S);
	assert_int_equal(history_counts(place->history).damaged, 0);
}

TEST(torn_record_ends_its_segment)
{
	struct place *place = *state;
	char path[128];
	struct buf file = { 0 };
	struct diag diag = { 0 };

	add(place, "eu/a/deployment/web", "1");
	add(place, "eu/a/deployment/web", "2");
	snprintf(path, sizeof(path), "%s/1", place->dir);
	assert_int_equal(file_read(path, 1 << 20, &file, &diag), OK);
	assert_int_equal(truncate(path, (off_t)file.len - 1), 0);
	buf_fini(&file);
	reopen(place, &roomy);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1");
	add(place, "eu/a/deployment/web", "3");
	reopen(place, &roomy);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 3");
}

TEST(replayed_entry_is_stored_once)
{
	struct place *place = *state;
	struct history_record record;

	add(place, "eu/a/deployment/web", "1");
	add(place, "eu/a/deployment/web", "2");
	reopen(place, &roomy);
	place->revision = 0;
	add(place, "eu/a/deployment/web", "1");
	add(place, "eu/a/deployment/web", "2");
	add(place, "eu/a/deployment/web", "3");
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 2 3");
	/* A state that was rolled back reuses revisions for other entries. */
	place->revision = 1;
	record = new_decision(place, "eu/a/deployment/web", STR("4"));
	record.time_ns = 10 * NS_PER_S;
	history_add(place->history, &record);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 2 3");
	assert_int_equal(history_write(place->history, NULL), OK);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 2 3 4");
}

TEST(retention_deletes_by_age_and_size)
{
	struct place *place = *state;
	const struct history_options narrow = { 12 << 20, 3600 * NS_PER_S };

	add(place, "eu/a/deployment/web", "1");
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "2");
	compact(place, 100);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 2");
	compact(place, 5000);
	expect(place, &(struct history_query){ .from_ns = 0 }, "2");
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "3");
	reopen(place, &narrow);
	compact(place, 100);
	expect(place, &(struct history_query){ .from_ns = 0 }, "2 3");
	assert_int_equal(history_counts(place->history).evicted_ns, 0);
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "4");
	compact(place, 100);
	expect(place, &(struct history_query){ .from_ns = 0 }, "3 4");
	assert_int_not_equal(history_counts(place->history).evicted_ns, 0);
}

TEST(blob_lives_as_long_as_its_records)
{
	struct place *place = *state;
	char digest[SHA256_HEX_SIZE], lacks[SHA256_HEX_SIZE];
	struct history_record record = new_decision(place, "eu/a/deployment/web", STR("1"));
	struct buf found = { 0 };
	struct diag diag = { 0 };

	sha256_hex("bundle", 6, digest);
	assert_false(history_find_missing_blob(place->history, lacks));
	record.bundles = str_from_c(digest);
	history_add(place->history, &record);
	assert_int_equal(history_write(place->history, &diag), OK);
	assert_true(history_find_missing_blob(place->history, lacks));
	assert_string_equal(lacks, digest);
	assert_int_equal(history_put_blob(place->history, digest, STR("bundle"), &diag), OK);
	assert_false(history_find_missing_blob(place->history, lacks));
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "2");
	compact(place, 100);
	reopen(place, &roomy);
	assert_int_equal(history_get_blob(place->history, str_from_c(digest), &found, &diag), OK);
	assert_string_equal(buf_cstr(&found), "bundle");
	compact(place, 5000); /* deletes the record */
	compact(place, 5000); /* deletes its blob */
	assert_int_equal(history_get_blob(place->history, str_from_c(digest), &found, &diag),
	    ERR_NOTFOUND);
	assert_int_equal(history_get_blob(place->history, STR("../../1"), &found, &diag),
	    ERR_INVAL);
	buf_fini(&found);
}

TEST(document_lives_as_long_as_the_records_of_its_list)
{
	struct place *place = *state;
	char document[SHA256_HEX_SIZE], digest[SHA256_HEX_SIZE], lacks[SHA256_HEX_SIZE];
	struct history_record record = new_decision(place, "eu/a/deployment/web", STR("1"));
	struct buf list = { 0 }, found = { 0 };

	sha256_hex("12", 2, document);
	buf_printf(&list, "%s shared/limit\n", document);
	sha256_hex(list.data, list.len, digest);
	record.document_lists = str_from_c(digest);
	history_add(place->history, &record);
	assert_int_equal(history_write(place->history, NULL), OK);
	assert_int_equal(history_put_blob(place->history, digest, buf_str(&list), NULL), OK);
	assert_true(history_find_missing_blob(place->history, lacks));
	assert_string_equal(lacks, document);
	assert_int_equal(history_put_blob(place->history, document, STR("12"), NULL), OK);
	for (int pass = 0; pass < 2; pass++) { /* In a log segment, and in a compressed one. */
		reopen(place, &roomy);
		compact(place, 100);
		compact(place, 100);
		fill(place, "eu/b/deployment/noise");
		add(place, "eu/a/deployment/web", "2");
		compact(place, 100);
	}
	assert_int_equal(history_get_blob(place->history, str_from_c(document), &found, NULL), OK);
	compact(place, 5000); /* deletes the record */
	compact(place, 5000); /* deletes its blobs */
	assert_false(history_has_blob(place->history, document));
	buf_fini(&list);
	buf_fini(&found);
}

TEST(blob_survives_until_its_record_arrives)
{
	struct place *place = *state;
	char digest[SHA256_HEX_SIZE];
	struct diag diag = { 0 };

	sha256_hex("early", 5, digest);
	assert_false(history_has_blob(place->history, digest));
	assert_int_equal(history_put_blob(place->history, digest, STR("early"), &diag), OK);
	compact(place, 1);
	reopen(place, &roomy);
	compact(place, 2);
	assert_true(history_has_blob(place->history, digest));
	compact(place, 3);
	assert_true(history_has_blob(place->history, digest));
	compact(place, 4);
	compact(place, 5);
	assert_false(history_has_blob(place->history, digest));
}

TEST(unavailable_blob_is_not_requested_again)
{
	struct place *place = *state;
	char digest[SHA256_HEX_SIZE], lacks[SHA256_HEX_SIZE];
	struct history_record record = new_decision(place, "eu/a/deployment/web", STR("1"));
	struct diag diag = { 0 };

	sha256_hex("gone", 4, digest);
	record.document_lists = str_from_c(digest);
	history_add(place->history, &record);
	assert_int_equal(history_write(place->history, &diag), OK);
	assert_true(history_find_missing_blob(place->history, lacks));
	assert_int_equal(history_put_blob(place->history, lacks, STR(""), &diag), OK);
	assert_false(history_find_missing_blob(place->history, lacks));
}

TEST(similar_records_are_compressed_across_batches)
{
	enum { RECORDS = 100 };
	struct place *place = *state;
	char body[2000] = "";
	struct rng rng;

	rng_seed(&rng, 7);
	for (size_t i = 0; i + 1 < sizeof(body); i++)
		body[i] = (char)(1 + rng_u64(&rng) % 127);
	for (int i = 1; i <= RECORDS; i++) {
		add(place, "eu/a/deployment/web", body);
		if (i % 50 == 0)
			reopen(place, &roomy);
	}
	assert_int_equal(history_counts(place->history).records, RECORDS);
	assert_in_range(history_counts(place->history).bytes, 1, RECORDS * sizeof(body) / 10);
}

TEST(failed_write_leaves_a_gap_record)
{
	struct place *place = *state;
	struct history_record record;
	struct rlimit limit;
	enum err e;

	add(place, "eu/a/deployment/web", "1");
	record = new_decision(place, "eu/a/deployment/web", STR("2"));
	history_add(place->history, &record);
	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE,
			     &(struct rlimit){
				 history_counts(place->history).bytes + 5, limit.rlim_max }),
	    0);
	e = history_write(place->history, NULL);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
	assert_int_equal(e, ERR_IO);
	assert_true(history_counts(place->history).failing);
	add(place, "eu/a/deployment/web", "3");
	assert_false(history_counts(place->history).failing);
	expect(place, &(struct history_query){ .from_ns = 0 }, "1 \x80 3");
}

TEST(reclaim_deletes_only_what_is_needed)
{
	struct place *place = *state;

	for (char body[] = "1"; body[0] <= '4'; body[0]++) {
		add(place, "eu/a/deployment/web", body);
		place->revision += SEGMENT_ROTATE_S; /* The next record starts a segment. */
	}
	assert_int_equal(history_reclaim(place->history, UINT64_MAX, 1 << 20), 0);
	assert_int_not_equal(history_reclaim(place->history, 1, 0), 0);
	expect(place, &(struct history_query){ .from_ns = 0 }, "2 3 4");
	assert_int_not_equal(history_reclaim(place->history, UINT64_MAX, 0), 0);
	expect(place, &(struct history_query){ .from_ns = 0 }, "4");
}

TEST(corrupt_segment_is_skipped)
{
	struct place *place = *state;
	char path[128];
	struct diag diag = { 0 };

	add(place, "eu/a/deployment/web", "1");
	fill(place, "eu/b/deployment/noise");
	add(place, "eu/a/deployment/web", "2");
	compact(place, 100);
	snprintf(path, sizeof(path), "%s/1.pack", place->dir);
	assert_int_equal(file_write(path, "RGHP and then noise", 19, &diag), OK);
	expect(place, &(struct history_query){ .from_ns = 0 }, "2");
	reopen(place, &roomy);
	assert_int_equal(history_counts(place->history).damaged, 1);
	expect(place, &(struct history_query){ .from_ns = 0 }, "2");
}
