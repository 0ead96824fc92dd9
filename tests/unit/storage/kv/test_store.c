/* Tests the rows, keys, transactions and cursors of the LMDB store. */
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "common.h"
#include "storage/kv/internal.h"

/* Under sustained writes the file stays within half of the map and keeps its
 * static rows. */
TEST(defragmentation_stays_within_half_of_map)
{
	enum { COMMITS = 6000, ROWS = 200 };
	static const struct store_options quick = {
		.map_bytes = 16 << 20, .sparse = true, .no_sync = true
	};
	char *dir = temporary_dir();
	struct store *store;
	struct store_txn *view;
	uint64_t used, map, least = UINT64_MAX, most = 0, rows;
	char key[32], value[600];
	struct rng rng;

	rng_seed(&rng, 11);
	assert_int_equal(store_open(dir, &quick, &store, NULL), OK);
	for (uint64_t i = 1; i <= COMMITS; i++) {
		memset(value, 'a' + (int)(i % 26), sizeof(value));
		value[rng_below(&rng, sizeof(value))] = '\0';
		snprintf(key, sizeof(key), "%llu", (unsigned long long)rng_below(&rng, ROWS));
		put_one(store, i, key, value);
		store_usage(store, &used, &map);
		assert_true(used <= map / 2);
		if (i > 300) { /* at least one defragmentation */
			least = MIN(least, used);
			most = MAX(most, used);
		}
	}
	/* Defragmentation requested pages and later found them free. */
	assert_true(least > map / 4 && most < map / 2);
	assert_int_equal(store_view(store, &view, NULL), OK);
	assert_int_equal(store_verify(view, NULL), OK);
	assert_int_equal(store_count(view, STORE_META, &rows, NULL), OK);
	assert_int_equal(rows, 1);
	assert_int_equal(store_count(view, STORE_TARGET, &rows, NULL), OK);
	assert_int_equal(rows, ROWS);
	store_abort(view);
	store_close(store);
	remove_dir(dir);
}

struct looking {
	struct store *store;
	atomic_bool stop;
	atomic_size_t writing; /* id of the open write transaction; 0 = none */
	unsigned n_seen, n_old;
};

static void *
reader_main(void *data)
{
	struct looking *looking = data;

	while (!atomic_load(&looking->stop)) {
		struct store_txn *view;
		size_t writing;

		if (store_view(looking->store, &view, NULL) != OK)
			break;
		usleep(200);
		writing = atomic_load(&looking->writing);
		looking->n_seen++;
		looking->n_old += writing != 0 && mdb_txn_id(view->txn) + 1 < writing;
		store_abort(view);
	}
	return NULL;
}

/* An older view would pin the pages that the last commit freed. */
TEST(low_space_write_waits_for_old_views)
{
	static const struct store_options quick = {
		.map_bytes = 8 << 20, .sparse = true, .no_sync = true
	};
	char *dir = temporary_dir(), *big = mem_zalloc(STORE_VALUE_MAX);
	struct looking looking = { 0 };
	struct store_txn *txn;
	pthread_t thread;

	assert_int_equal(store_open(dir, &quick, &looking.store, NULL), OK);
	assert_int_equal(store_begin(looking.store, &txn, NULL), OK);
	for (uint64_t i = 0; i < 5; i++) {
		struct store_key key = { 0 };

		store_key_add_u64(&key, i);
		assert_int_equal(store_put(txn, STORE_BLOB, &key, str_from(big, STORE_VALUE_MAX),
				     NULL),
		    OK);
	}
	assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
	assert_true(store_is_low_on_space(looking.store));
	assert_int_equal(pthread_create(&thread, NULL, reader_main, &looking), 0);
	for (uint64_t i = 2; i < 300; i++) {
		assert_int_equal(store_begin(looking.store, &txn, NULL), OK);
		atomic_store(&looking.writing, mdb_txn_id(txn->txn));
		put(txn, STORE_TARGET, "a", "row");
		usleep(300);
		atomic_store(&looking.writing, 0);
		assert_int_equal(store_commit(txn, i, 1, NULL), OK);
	}
	atomic_store(&looking.stop, true);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_true(looking.n_seen > 0);
	assert_int_equal(looking.n_old, 0);
	mem_free(big);
	store_close(looking.store);
	remove_dir(dir);
}

static void
count_damage(const char *reason, void *data)
{
	UNUSED(reason);
	++*(unsigned *)data;
}

/* Overwrites the first byte of every copy of `text` in the file of an open store. */
static void
damage_file(const char *dir, struct str text, char byte)
{
	struct buf path = { 0 }, bytes = { 0 };
	FILE *file;

	buf_printf(&path, "%s/db/data.mdb", dir);
	assert_int_equal(file_read(buf_cstr(&path), small.map_bytes + 1, &bytes, NULL), OK);
	file = fopen(buf_cstr(&path), "r+");
	assert_non_null(file);
	for (ptrdiff_t at = 0; (at = str_find(buf_str(&bytes), text, (size_t)at)) >= 0; at++) {
		assert_int_equal(fseek(file, at, SEEK_SET), 0);
		assert_int_equal(fputc(byte, file), byte);
	}
	assert_int_equal(fclose(file), 0);
	buf_fini(&path);
	buf_fini(&bytes);
}

/* Reads a row by its key and by a scan. Both must find it intact, or report the damage. */
static void
read_intact_or_corrupt(struct store_txn *view, const char *name, unsigned *n_corrupt)
{
	struct store_key key = key_of(name);
	struct store_cursor *cursor = NULL;
	struct str found, value;
	enum err e = store_get(view, STORE_TARGET, &key, &value, NULL);

	assert_true(e == ERR_CORRUPT || (e == OK && str_eq_c(value, "intact")));
	*n_corrupt += e == ERR_CORRUPT;
	e = store_cursor_open(view, STORE_TARGET, &key, NULL, false, &cursor, NULL);
	if (e == OK)
		e = store_cursor_next(cursor, &found, &value, NULL);
	assert_true(e == ERR_CORRUPT || (e == OK && str_eq_c(value, "intact")));
	*n_corrupt += e == ERR_CORRUPT;
	store_cursor_close(cursor);
}

/* There are enough rows for a branch page, whose keys the prefixes also hit. */
TEST(damaged_row_is_neither_returned_nor_absent)
{
	enum { ROWS = 600 };
	static const struct {
		const char *text;
		char byte;
	} cases[] = { { "intact", 'x' }, { "row-300", 'a' }, { "row-300", 'z' }, { "row-000", 'z' },
		{ "row-599", 'a' }, { "row-1", 'a' }, { "row-2", 'z' } };
	char name[16];

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		unsigned n_reported = 0, n_corrupt = 0;
		const struct store_options options = { .map_bytes = STORE_MAP_MIN,
			.no_sync = true,
			.on_damage = count_damage,
			.data = &n_reported };
		char *dir = temporary_dir();
		struct store_txn *txn;
		struct store *store;

		assert_int_equal(store_open(dir, &options, &store, NULL), OK);
		assert_int_equal(store_begin(store, &txn, NULL), OK);
		for (int k = 0; k < ROWS; k++) {
			snprintf(name, sizeof(name), "row-%03d", k);
			put(txn, STORE_TARGET, name, "intact");
		}
		assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
		damage_file(dir, str_from_c(cases[i].text), cases[i].byte);
		assert_int_equal(store_view(store, &txn, NULL), OK);
		for (int k = 0; k < ROWS; k++) {
			snprintf(name, sizeof(name), "row-%03d", k);
			read_intact_or_corrupt(txn, name, &n_corrupt);
		}
		assert_true(n_corrupt > 0);
		assert_int_equal(n_reported, n_corrupt);
		store_abort(txn);
		store_close(store);
		remove_dir(dir);
	}
}

TEST(rows_persist_across_reopen)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct store_key key = key_of("a");
	struct store_txn *view;
	struct str value;

	put_one(store, 7, "a", "one");
	store_close(store);
	store = open_store(dir);
	assert_int_equal(store_view(store, &view, NULL), OK);
	assert_int_equal(store_get(view, STORE_TARGET, &key, &value, NULL), OK);
	assert_true(str_eq_c(value, "one"));
	assert_int_equal(store_stamp(view)->index, 7);
	assert_int_equal(store_stamp(view)->rows, 1);
	store_abort(view);
	store_close(store);
	remove_dir(dir);
}

static void
rewrite_rows(struct store *store, struct rng *rng, uint64_t index)
{
	struct store_txn *txn;
	char key[16], value[600];

	assert_int_equal(store_begin(store, &txn, NULL), OK);
	for (uint64_t n = 1 + rng_below(rng, 60); n > 0; n--) {
		(void)snprintf(key, sizeof(key), "%d", (int)rng_below(rng, 200));
		(void)snprintf(value, sizeof(value), "%0*d", (int)rng_below(rng, 500), (int)index);
		put(txn, STORE_TARGET, key, value);
	}
	assert_int_equal(store_commit(txn, index, 1, NULL), OK);
}

/* A commit's meta page becomes durable with the next commit's data pages. The worst power
 * failure therefore keeps the data pages of two commits, but neither of their meta pages. */
TEST(power_failure_undoes_only_whole_commits)
{
	enum { ROUNDS = 6, META_PAGES = 2 };
	size_t size = META_PAGES * (size_t)sysconf(_SC_PAGESIZE);
	char *dir = temporary_dir(), *meta = mem_alloc(size);
	struct store *store = open_store(dir);
	struct buf path = { 0 };
	struct store_txn *view;
	unsigned flags;
	struct rng rng;
	int fd;

	assert_int_equal(mdb_env_get_flags(store->env.env, &flags), 0);
	assert_int_equal(flags & (MDB_NOMETASYNC | MDB_NOSYNC), MDB_NOMETASYNC);
	buf_printf(&path, "%s/db/data.mdb", dir);
	fd = open(buf_cstr(&path), O_RDWR | O_CLOEXEC);
	rng_seed(&rng, 3);
	for (uint64_t index = 1; index <= ROUNDS; index++) {
		rewrite_rows(store, &rng, index);
		assert_int_equal(pread(fd, meta, size, 0), size);
		rewrite_rows(store, &rng, index + 1);
		rewrite_rows(store, &rng, index + 2);
		store_close(store);
		assert_int_equal(pwrite(fd, meta, size, 0), size);
		store = open_store(dir);
		assert_int_equal(store_view(store, &view, NULL), OK);
		assert_int_equal(store_stamp(view)->index, index);
		assert_int_equal(store_verify(view, NULL), OK);
		store_abort(view);
	}
	assert_int_equal(close(fd), 0);
	store_close(store);
	buf_fini(&path);
	mem_free(meta);
	remove_dir(dir);
}

TEST(abort_discards_writes)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct store_stamp before, after;
	struct store_txn *txn;

	put_one(store, 1, "a", "one");
	before = stamp_of(store);
	assert_int_equal(store_begin(store, &txn, NULL), OK);
	put(txn, STORE_TARGET, "a", "two");
	put(txn, STORE_AGENT, "b", "three");
	store_abort(txn);
	after = stamp_of(store);
	assert_memory_equal(&before, &after, sizeof(before));
	store_close(store);
	remove_dir(dir);
}

TEST(hash_is_independent_of_write_order)
{
	char *dirs[2] = { temporary_dir(), temporary_dir() };
	struct store *one = open_store(dirs[0]), *two = open_store(dirs[1]);
	struct store_stamp a, b;
	struct store_key key = key_of("x");
	struct store_txn *txn;

	put_one(one, 1, "a", "1");
	put_one(one, 2, "b", "2");
	put_one(two, 1, "b", "9");
	put_one(two, 2, "x", "9");
	put_one(two, 3, "a", "1");
	put_one(two, 4, "b", "2");
	a = stamp_of(one);
	b = stamp_of(two);
	assert_memory_not_equal(a.hash, b.hash, SHA256_SIZE);
	assert_int_equal(store_begin(two, &txn, NULL), OK);
	assert_int_equal(store_delete(txn, STORE_TARGET, &key, NULL), OK);
	assert_int_equal(store_delete(txn, STORE_TARGET, &key, NULL), ERR_NOTFOUND);
	assert_int_equal(store_commit(txn, 5, 1, NULL), OK);
	assert_int_equal(store_sync(two, NULL), OK);
	b = stamp_of(two);
	assert_memory_equal(a.hash, b.hash, SHA256_SIZE);
	assert_int_equal(a.bytes, b.bytes);
	/* The table is part of a row's hash. */
	assert_int_equal(store_begin(one, &txn, NULL), OK);
	put(txn, STORE_CIRCUIT, "c", "3");
	assert_int_equal(store_commit(txn, 3, 1, NULL), OK);
	put_one(two, 6, "c", "3");
	a = stamp_of(one);
	b = stamp_of(two);
	assert_memory_not_equal(a.hash, b.hash, SHA256_SIZE);
	store_close(one);
	store_close(two);
	remove_dir(dirs[0]);
	remove_dir(dirs[1]);
}

TEST(incremental_hash_matches_full_scan)
{
	char *dir = temporary_dir(), name[16], value[64];
	struct store *store = open_store(dir);
	struct store_key key;
	struct store_txn *txn;
	struct rng rng;
	enum err e;

	rng_seed(&rng, 42);
	for (uint64_t index = 1; index <= 60; index++) {
		assert_int_equal(store_begin(store, &txn, NULL), OK);
		for (int i = 0; i < 20; i++) {
			snprintf(name, sizeof(name), "k%d", (int)rng_below(&rng, 50));
			snprintf(value, sizeof(value), "%llx", (unsigned long long)rng_u64(&rng));
			key = key_of(name);
			if (rng_below(&rng, 3) == 0) {
				e = store_delete(txn, STORE_TARGET, &key, NULL);
				assert_true(e == OK || e == ERR_NOTFOUND);
			} else
				put(txn, STORE_TARGET, name, value);
		}
		if (rng_below(&rng, 4) == 0)
			store_abort(txn);
		else
			assert_int_equal(store_commit(txn, index, 1, NULL), OK);
		(void)stamp_of(store); /* also verifies the hash */
	}
	store_close(store);
	remove_dir(dir);
}

TEST(view_is_a_snapshot)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct store_key key = key_of("a");
	struct store_txn *view;
	struct str value;

	put_one(store, 1, "a", "one");
	assert_int_equal(store_view(store, &view, NULL), OK);
	put_one(store, 2, "a", "two");
	assert_int_equal(store_get(view, STORE_TARGET, &key, &value, NULL), OK);
	assert_true(str_eq_c(value, "one"));
	assert_int_equal(store_stamp(view)->index, 1);
	store_abort(view);
	store_close(store);
	remove_dir(dir);
}

static void
collect(struct store *store, const struct store_key *prefix, const struct store_key *from,
    bool backward, struct buf *out)
{
	struct store_cursor *cursor;
	struct store_txn *view;
	struct str key, value;
	enum err e;

	buf_clear(out);
	assert_int_equal(store_view(store, &view, NULL), OK);
	assert_int_equal(store_cursor_open(view, STORE_TARGET, prefix, from, backward, &cursor,
			     NULL),
	    OK);
	while ((e = store_cursor_next(cursor, &key, &value, NULL)) == OK)
		buf_add_str(out, value);
	assert_int_equal(e, ERR_NOTFOUND);
	assert_int_equal(store_cursor_next(cursor, &key, &value, NULL), ERR_NOTFOUND);
	store_cursor_close(cursor);
	store_abort(view);
}

TEST(cursor_scans_prefix_in_both_directions)
{
	static const char *const parts[][2] = { { "a", "1" }, { "b", "2" }, { "b", "3" },
		{ "bb", "4" }, { "b", "5" } };
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct store_key prefix = key_of("b"), from = key_of("b");
	struct store_txn *txn;
	struct buf got = { 0 };

	assert_int_equal(store_begin(store, &txn, NULL), OK);
	for (uint64_t i = 0; i < ARRAY_LEN(parts); i++) {
		struct store_key key = key_of(parts[i][0]);

		store_key_add_u64(&key, i * 1000);
		assert_int_equal(store_put(txn, STORE_TARGET, &key, str_from_c(parts[i][1]), NULL),
		    OK);
	}
	assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
	store_key_add_u64(&from, 2000);
	collect(store, NULL, NULL, false, &got);
	assert_string_equal(buf_cstr(&got), "12354");
	collect(store, NULL, NULL, true, &got);
	assert_string_equal(buf_cstr(&got), "45321");
	collect(store, &prefix, NULL, false, &got);
	assert_string_equal(buf_cstr(&got), "235");
	collect(store, &prefix, NULL, true, &got);
	assert_string_equal(buf_cstr(&got), "532");
	collect(store, &prefix, &from, false, &got);
	assert_string_equal(buf_cstr(&got), "35");
	collect(store, &prefix, &from, true, &got);
	assert_string_equal(buf_cstr(&got), "2");
	prefix = key_of("c");
	collect(store, &prefix, NULL, true, &got);
	assert_string_equal(buf_cstr(&got), "");
	buf_fini(&got);
	store_close(store);
	remove_dir(dir);
}

TEST(composite_keys_sort_and_decode)
{
	struct store_key a = { 0 }, b = { 0 };
	struct str rest, text;
	uint64_t n;
	uint32_t m;

	store_key_add_str(&a, STR("eu"));
	store_key_add_u64(&a, 255);
	store_key_add_u32(&a, 3);
	store_key_add_str(&b, STR("eu"));
	store_key_add_u64(&b, 256);
	assert_true(memcmp(a.bytes, b.bytes, b.len) < 0);
	rest = str_from((const char *)a.bytes, a.len);
	assert_true(store_key_read_str(&rest, &text));
	assert_true(str_eq_c(text, "eu"));
	assert_true(store_key_read_u64(&rest, &n));
	assert_int_equal(n, 255);
	assert_true(store_key_read_u32(&rest, &m));
	assert_int_equal(m, 3);
	assert_false(store_key_read_u32(&rest, &m));
	assert_false(store_key_read_str(&rest, &text));
}

TEST(exceeded_limit_changes_nothing)
{
	char *dir = temporary_dir(), *big = mem_zalloc(STORE_VALUE_MAX + 1);
	struct store *store = open_store(dir);
	struct store_key key = { 0 }, nul = { 0 }, good = key_of("a");
	struct store_txn *txn;
	struct str value;

	for (int i = 0; i < 10; i++)
		store_key_add_str(&key, str_from(big + 1, 0));
	assert_false(key.bad);
	memset(big, 'x', 600);
	store_key_add_str(&key, str_from(big, 600));
	assert_true(key.bad);
	store_key_add_str(&nul, str_from("a\0b", 3));
	assert_true(nul.bad);
	assert_int_equal(store_begin(store, &txn, NULL), OK);
	assert_int_equal(store_put(txn, STORE_TARGET, &key, STR("v"), NULL), ERR_LIMIT);
	assert_int_equal(store_get(txn, STORE_TARGET, &nul, &value, NULL), ERR_LIMIT);
	assert_int_equal(store_put(txn, STORE_TARGET, &good, str_from(big, STORE_VALUE_MAX + 1),
			     NULL),
	    ERR_LIMIT);
	assert_int_equal(store_put(txn, STORE_TARGET, &good, str_from(big, STORE_VALUE_MAX), NULL),
	    OK);
	assert_int_equal(store_commit(txn, 1, 1, NULL), OK);
	assert_int_equal(stamp_of(store).rows, 1);
	store_close(store);
	mem_free(big);
	remove_dir(dir);
}

TEST(second_open_is_refused)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir), *second;
	struct diag diag = { 0 };

	assert_int_equal(store_open(dir, &small, &second, &diag), ERR_EXISTS);
	assert_non_null(strstr(diag.text, "in use"));
	store_close(store);
	store = open_store(dir);
	store_close(store);
	remove_dir(dir);
}

TEST(map_is_preallocated)
{
	char *dir = temporary_dir();
	struct store *store = open_store(dir);
	struct buf path = { 0 };
	struct stat st;

	buf_printf(&path, "%s/db/data.mdb", dir);
	assert_int_equal(stat(buf_cstr(&path), &st), 0);
	assert_true(st.st_size >= (off_t)small.map_bytes);
	assert_true((uint64_t)st.st_blocks * 512 >= small.map_bytes);
	buf_fini(&path);
	store_close(store);
	remove_dir(dir);
}

TEST(full_map_is_an_io_error)
{
	char *dir = temporary_dir(), *big = mem_zalloc(STORE_VALUE_MAX);
	struct store *store = open_store(dir);
	struct store_txn *txn;
	enum err e = OK;

	assert_int_equal(store_begin(store, &txn, NULL), OK);
	for (uint64_t i = 0; e == OK && i < 100; i++) {
		struct store_key key = { 0 };

		store_key_add_u64(&key, i);
		e = store_put(txn, STORE_BLOB, &key, str_from(big, STORE_VALUE_MAX), NULL);
	}
	assert_int_equal(e, ERR_IO);
	store_abort(txn);
	assert_int_equal(stamp_of(store).rows, 0);
	mem_free(big);
	store_close(store);
	remove_dir(dir);
}

/* A writer is repeatedly killed at random times. A fully committed state must
 * remain. */
TEST(killed_writer_leaves_committed_state)
{
	char *dir = temporary_dir();
	uint64_t index = 0;
	struct rng rng;

	rng_seed(&rng, 7);
	/* On a slow disk the first rounds may end before any commit. */
	for (int round = 0; round < 8 || (index == 0 && round < 100); round++) {
		struct store_stamp stamp;
		struct store *store;
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			store = open_store(dir);
			for (uint64_t i = index + 1;; i++) {
				struct store_txn *txn;

				if (store_begin(store, &txn, NULL) != OK)
					_exit(1);
				for (int k = 0; k < 5; k++) {
					char name[16], value[24];

					snprintf(name, sizeof(name), "%d", k);
					snprintf(value, sizeof(value), "%llu",
					    (unsigned long long)i);
					put(txn, STORE_TARGET, name, value);
				}
				if (store_commit(txn, i, 1, NULL) != OK)
					_exit(1);
			}
		}
		usleep((useconds_t)(20000 + rng_below(&rng, 30000 * (1 + (uint64_t)round / 8))));
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
		store = open_store(dir);
		stamp = stamp_of(store);
		assert_true(stamp.index >= index);
		index = stamp.index;
		for (int k = 0; index > 0 && k < 5; k++) {
			struct store_txn *view;
			struct store_key key;
			struct str value;
			char name[16], want[24];

			snprintf(name, sizeof(name), "%d", k);
			snprintf(want, sizeof(want), "%llu", (unsigned long long)index);
			key = key_of(name);
			assert_int_equal(store_view(store, &view, NULL), OK);
			assert_int_equal(store_get(view, STORE_TARGET, &key, &value, NULL), OK);
			assert_true(str_eq_c(value, want));
			store_abort(view);
		}
		store_close(store);
	}
	assert_true(index > 0);
	remove_dir(dir);
}
