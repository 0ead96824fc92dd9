/* Tests dump and restore of the store, including crashes during a restore. */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "common.h"

static void
dump_of(struct store *store, struct buf *out)
{
	struct store_txn *view;

	buf_clear(out);
	assert_int_equal(store_view(store, &view, NULL), OK);
	assert_int_equal(store_dump(view, out, NULL), OK);
	store_abort(view);
}

static void
fill(struct store *store, uint64_t index, int rows, char c)
{
	struct store_txn *txn;
	char name[16], value[200];

	memset(value, c, sizeof(value) - 1);
	value[sizeof(value) - 1] = '\0';
	assert_int_equal(store_begin(store, &txn, NULL), OK);
	for (int i = 0; i < rows; i++) {
		snprintf(name, sizeof(name), "row-%05d", i);
		put(txn, i % 2 == 0 ? STORE_TARGET : STORE_AUDIT, name, value);
	}
	assert_int_equal(store_commit(txn, index, 3, NULL), OK);
}

TEST(restore_reproduces_the_dump)
{
	char *dirs[2] = { temporary_dir(), temporary_dir() };
	struct store *one = open_store(dirs[0]), *two = open_store(dirs[1]);
	struct buf first = { 0 }, second = { 0 };
	struct store_stamp a, b;

	fill(one, 9, 300, 'a');
	fill(two, 4, 10, 'b');
	dump_of(one, &first);
	assert_int_equal(store_dump_stamp(buf_str(&first), &a, NULL), OK);
	assert_int_equal(a.index, 9);
	assert_int_equal(a.term, 3);
	assert_int_equal(store_restore(two, buf_str(&first), NULL), OK);
	a = stamp_of(one);
	b = stamp_of(two);
	assert_memory_equal(&a, &b, sizeof(a));
	dump_of(two, &second);
	assert_true(str_eq(buf_str(&first), buf_str(&second)));
	/* The restored state is durable and writable. */
	store_close(two);
	two = open_store(dirs[1]);
	b = stamp_of(two);
	assert_memory_equal(&a, &b, sizeof(a));
	put_one(two, 10, "new", "row");
	assert_int_equal(stamp_of(two).rows, 301);
	buf_fini(&first);
	buf_fini(&second);
	store_close(one);
	store_close(two);
	remove_dir(dirs[0]);
	remove_dir(dirs[1]);
}

TEST(corrupt_dump_keeps_old_state)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct store_stamp before, after;
	struct diag diag = { 0 };
	struct buf dump = { 0 };
	struct rng rng;

	rng_seed(&rng, 11);
	fill(store, 5, 40, 'a');
	dump_of(store, &dump);
	put_one(store, 6, "newer", "row");
	before = stamp_of(store);
	for (int i = 0; i < 40; i++) {
		size_t at = rng_below(&rng, dump.len);
		char was = dump.data[at];

		dump.data[at] = (char)(was ^ (1 << rng_below(&rng, 8)));
		assert_int_not_equal(store_restore(store, buf_str(&dump), &diag), OK);
		assert_true(diag.text[0] != '\0');
		dump.data[at] = was;
		assert_int_equal(store_restore(store, str_from(dump.data, at), NULL), ERR_CORRUPT);
	}
	after = stamp_of(store);
	assert_memory_equal(&before, &after, sizeof(before));
	buf_fini(&dump);
	store_close(store);
	remove_dir(dir);
}

static void
put_number(struct buf *out, size_t at, unsigned size, uint64_t number)
{
	for (unsigned i = 0; i < size; i++)
		out->data[at + i] = (char)(number >> (8 * (size - 1 - i)));
}

static void
update_digest(struct buf *dump)
{
	sha256_bytes(dump->data, dump->len - SHA256_SIZE,
	    (unsigned char *)dump->data + dump->len - SHA256_SIZE);
}

/* The offset of the number of tables in a dump. */
enum { STAMP_AT = 8, BYTES_AT = STAMP_AT + 20, TABLES_AT = BYTES_AT + 16 + 32 };

/* Appends a table that this version does not know. Its rows are left out. */
static void
add_unknown_table(struct buf *dump, uint64_t n_rows)
{
	static const char count_and_digest[8 + SHA256_SIZE];

	dump->len -= SHA256_SIZE;
	buf_add_c(dump, "\005later");
	buf_add(dump, count_and_digest, sizeof(count_and_digest));
	put_number(dump, dump->len - sizeof(count_and_digest), 8, n_rows);
	put_number(dump, TABLES_AT, 4, STORE__COUNT);
	update_digest(dump);
}

static void
remove_last_table(struct buf *dump)
{
	dump->len -= 1 + strlen(store_table_name(STORE__COUNT - 1)) + 8;
	put_number(dump, TABLES_AT, 4, STORE__COUNT - 2);
	update_digest(dump);
}

TEST(dump_of_another_version_may_differ_in_empty_tables)
{
	char *dirs[2] = { temporary_dir(), temporary_dir() };
	struct store *one = open_store(dirs[0]), *two = open_store(dirs[1]);
	struct buf dump = { 0 };
	struct diag diag = { 0 };

	fill(one, 9, 30, 'a');
	dump_of(one, &dump);
	add_unknown_table(&dump, 0);
	assert_int_equal(store_restore(two, buf_str(&dump), &diag), OK);
	assert_int_equal(stamp_of(two).rows, 30);

	fill(one, 10, 40, 'a');
	dump_of(one, &dump);
	remove_last_table(&dump);
	assert_int_equal(store_restore(two, buf_str(&dump), &diag), OK);
	assert_int_equal(stamp_of(two).rows, 40);

	dump_of(one, &dump);
	add_unknown_table(&dump, 1);
	assert_int_equal(store_restore(two, buf_str(&dump), &diag), ERR_VERSION);
	assert_non_null(strstr(diag.text, "unknown table \"later\""));
	buf_fini(&dump);
	store_close(one);
	store_close(two);
	remove_dir(dirs[0]);
	remove_dir(dirs[1]);
}

/* The digest is valid, but the rows do not match the stamp. */
TEST(forged_dump_is_refused)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct buf dump = { 0 };
	struct rng rng;
	int refused = 0;

	rng_seed(&rng, 12);
	fill(store, 5, 6, 'a');
	dump_of(store, &dump);
	for (int i = 0; i < 150; i++) {
		/* Index and term are not covered by the rows' hash. */
		size_t from = 8 + 4 + 16;
		size_t at = from + rng_below(&rng, dump.len - SHA256_SIZE - from);
		char was = dump.data[at];
		enum err e;

		dump.data[at] = (char)(was ^ (1 << rng_below(&rng, 8)));
		update_digest(&dump);
		e = store_restore(store, buf_str(&dump), NULL);
		assert_true(e == ERR_CORRUPT || e == ERR_VERSION);
		refused++;
		dump.data[at] = was;
	}
	assert_int_equal(refused, 150);
	buf_fini(&dump);
	store_close(store);
	remove_dir(dir);
}

/* A process that alternates between two restores is killed at random times. One
 * of the two states must remain intact. */
TEST(killed_restore_is_atomic)
{
	char *dir = temporary_dir(), *other = temporary_dir();
	struct store *store = open_store(other);
	struct buf dumps[2] = { { 0 }, { 0 } };
	struct rng rng;
	int seen[2] = { 0, 0 };

	rng_seed(&rng, 13);
	fill(store, 1, 50, 'a');
	dump_of(store, &dumps[0]);
	fill(store, 2, 70, 'b');
	dump_of(store, &dumps[1]);
	store_close(store);
	store = open_store(dir);
	assert_int_equal(store_restore(store, buf_str(&dumps[0]), NULL), OK);
	store_close(store);
	for (int round = 0; round < 200 && (round < 20 || seen[0] == 0 || seen[1] == 0); round++) {
		struct store_stamp stamp;
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			store = open_store(dir);
			for (int i = 1;; i++)
				if (store_restore(store, buf_str(&dumps[i % 2]), NULL) != OK)
					_exit(1);
		}
		/* Increase the delay, because a restore takes longer on a slow disk. */
		usleep((useconds_t)(3000 + rng_below(&rng, 60000 * (1 + (uint64_t)round / 10))));
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
		store = open_store(dir);
		stamp = stamp_of(store);
		assert_true(stamp.index == 1 || stamp.index == 2);
		assert_int_equal(stamp.rows, stamp.index == 1 ? 50 : 70);
		seen[stamp.index - 1]++;
		store_close(store);
	}
	assert_true(seen[0] > 0 && seen[1] > 0);
	buf_fini(&dumps[0]);
	buf_fini(&dumps[1]);
	remove_dir(dir);
	remove_dir(other);
}

TEST(restore_leftovers_are_removed_on_open)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct buf path = { 0 };
	struct stat st;

	fill(store, 3, 20, 'a');
	store_close(store);
	buf_printf(&path, "%s/db.new", dir);
	assert_int_equal(mkdir(buf_cstr(&path), 0700), 0);
	buf_add_c(&path, "/data.mdb");
	assert_int_equal(file_write_atomic(buf_cstr(&path), "half", 4, NULL), OK);
	store = open_store(dir);
	assert_int_equal(stamp_of(store).index, 3);
	assert_int_not_equal(stat(buf_cstr(&path), &st), 0);
	buf_fini(&path);
	store_close(store);
	remove_dir(dir);
}

/* Other threads open views until the process has exited. */
TEST(view_after_a_failed_restore_is_refused)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct buf dump = { 0 }, path = { 0 };
	struct store_txn *view;

	fill(store, 3, 20, 'a');
	dump_of(store, &dump);
	/* The restored file cannot be renamed over a directory. */
	buf_printf(&path, "%s/db/data.mdb", dir);
	assert_int_equal(unlink(buf_cstr(&path)), 0);
	assert_int_equal(mkdir(buf_cstr(&path), 0700), 0);
	assert_int_equal(store_restore(store, buf_str(&dump), NULL), ERR_IO);
	assert_int_equal(store_view(store, &view, NULL), ERR_IO);
	buf_fini(&dump);
	buf_fini(&path);
	store_close(store);
	remove_dir(dir);
}

struct late_view {
	struct store_txn *view;
	uint64_t index; /* read just before the view closed */
};

static void *
close_view_later(void *data)
{
	struct late_view *late = data;

	usleep(100000);
	late->index = store_stamp(late->view)->index;
	store_abort(late->view);
	return NULL;
}

TEST(restore_waits_for_open_views)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct late_view late = { 0 };
	struct buf dump = { 0 };
	pthread_t thread;

	fill(store, 1, 10, 'a');
	dump_of(store, &dump);
	fill(store, 2, 10, 'b');
	assert_int_equal(store_view(store, &late.view, NULL), OK);
	assert_int_equal(pthread_create(&thread, NULL, close_view_later, &late), 0);
	assert_int_equal(store_restore(store, buf_str(&dump), NULL), OK);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(late.index, 2);
	assert_int_equal(stamp_of(store).index, 1);
	buf_fini(&dump);
	store_close(store);
	remove_dir(dir);
}

struct size_reader {
	struct store *store;
	atomic_bool stop;
	uint64_t expected, n_wrong;
};

static void *
read_map_size(void *data)
{
	struct size_reader *reader = data;

	while (!atomic_load(&reader->stop))
		reader->n_wrong += store_map_bytes(reader->store) != reader->expected;
	return NULL;
}

/* The event loop reads the quota while the applier installs a snapshot. */
TEST(map_size_is_readable_during_a_restore)
{
	char *dir = temporary_dir();
	struct size_reader reader = { .store = open_store(dir) };
	struct buf dump = { 0 };
	pthread_t thread;
	uint64_t used;

	store_usage(reader.store, &used, &reader.expected);
	dump_of(reader.store, &dump);
	assert_int_equal(pthread_create(&thread, NULL, read_map_size, &reader), 0);
	for (int i = 0; i < 3; i++)
		assert_int_equal(store_restore(reader.store, buf_str(&dump), NULL), OK);
	atomic_store(&reader.stop, true);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(reader.n_wrong, 0);
	buf_fini(&dump);
	store_close(reader.store);
	remove_dir(dir);
}

/* Commits a cached response and one row of `table`. */
static void
put_response(struct store *store, const char *text, enum store_table table)
{
	struct store_txn *txn;

	assert_int_equal(store_begin(store, &txn, NULL), OK);
	put(txn, STORE_DEDUP, "client", text);
	put(txn, table, "key", "value");
	assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
}

static bool
state_hashes_match(struct store *one, struct store *two)
{
	struct store *stores[2] = { one, two };
	unsigned char hashes[2][SHA256_SIZE];

	for (int i = 0; i < 2; i++) {
		struct store_txn *view;

		assert_int_equal(store_view(stores[i], &view, NULL), OK);
		assert_int_equal(store_verify(view, NULL), OK);
		store_state_hash(view, hashes[i]);
		store_abort(view);
	}
	return memcmp(hashes[0], hashes[1], SHA256_SIZE) == 0;
}

TEST(state_hash_ignores_only_cached_responses)
{
	char *dirs[2] = { temporary_dir(), temporary_dir() };
	struct store *one = open_store(dirs[0]), *two = open_store(dirs[1]);
	struct store_key key = key_of("client");
	struct buf dump = { 0 };
	struct store_stamp a, b;
	struct store_txn *txn;

	put_response(one, "old wording", STORE_DEDUP_AGE);
	put_response(two, "a new wording", STORE_DEDUP_AGE);
	a = stamp_of(one);
	b = stamp_of(two);
	assert_memory_not_equal(a.hash, b.hash, SHA256_SIZE);
	assert_true(state_hashes_match(one, two));
	/* An abort, a reopening, a restore and a deletion keep the hash. */
	assert_int_equal(store_begin(two, &txn, NULL), OK);
	put(txn, STORE_DEDUP, "client", "aborted");
	store_abort(txn);
	assert_true(state_hashes_match(one, two));
	store_close(two);
	two = open_store(dirs[1]);
	assert_true(state_hashes_match(one, two));
	dump_of(one, &dump);
	assert_int_equal(store_restore(two, buf_str(&dump), NULL), OK);
	put_response(one, "a third wording", STORE_DEDUP_AGE);
	assert_true(state_hashes_match(one, two));
	assert_int_equal(store_begin(two, &txn, NULL), OK);
	assert_int_equal(store_delete(txn, STORE_DEDUP, &key, NULL), OK);
	assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
	assert_true(state_hashes_match(one, two));
	for (int i = STORE_META + 1; i < STORE__COUNT; i++) {
		if (i == STORE_DEDUP)
			continue;
		assert_int_equal(store_begin(one, &txn, NULL), OK);
		put(txn, (enum store_table)i, "key", "other");
		assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
		assert_false(state_hashes_match(one, two));
		put_response(one, "old wording", (enum store_table)i);
		put_response(two, "a new wording", (enum store_table)i);
		assert_true(state_hashes_match(one, two));
	}
	buf_fini(&dump);
	store_close(one);
	store_close(two);
	remove_dir(dirs[0]);
	remove_dir(dirs[1]);
}

/* Threads */

enum { READERS = 3 };

struct reading {
	struct store *store;
	atomic_bool stop;
	unsigned seen[READERS]; /* views that each reader verified */
};

struct reader {
	struct reading *reading;
	unsigned number;
	enum err failed;
};

static void *
reader_main(void *data)
{
	struct reader *reader = data;

	while (!atomic_load(&reader->reading->stop) && reader->failed == OK) {
		struct store_txn *view;
		struct store_key key = key_of("row-00000");
		struct str value;
		enum err e = store_view(reader->reading->store, &view, NULL);

		if (e == OK) {
			e = store_verify(view, NULL);
			if (e == OK)
				e = store_get(view, STORE_TARGET, &key, &value, NULL);
			store_abort(view);
			reader->reading->seen[reader->number]++;
		}
		reader->failed = e;
	}
	return NULL;
}

/* Readers see consistent states while another thread writes and restores. */
TEST(concurrent_views_are_consistent)
{
	char *dir = temporary_dir();
	struct reading reading = { .store = open_store(dir) };
	struct reader readers[READERS];
	pthread_t threads[READERS];
	struct buf dump = { 0 };

	fill(reading.store, 1, 30, 'a');
	dump_of(reading.store, &dump);
	for (unsigned i = 0; i < READERS; i++) {
		readers[i] = (struct reader){ &reading, i, OK };
		assert_int_equal(pthread_create(&threads[i], NULL, reader_main, &readers[i]), 0);
	}
	for (uint64_t i = 2; i < 40; i++) {
		fill(reading.store, i, 30, (char)('a' + i % 20));
		if (i % 8 == 0)
			assert_int_equal(store_restore(reading.store, buf_str(&dump), NULL), OK);
	}
	atomic_store(&reading.stop, true);
	for (unsigned i = 0; i < READERS; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
		assert_int_equal(readers[i].failed, OK);
		assert_true(reading.seen[i] > 0);
	}
	buf_fini(&dump);
	store_close(reading.store);
	remove_dir(dir);
}
