/* Tests the Raft log's database: its writes, its size, failed commits, and damage. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "log_fixture.h"
#include "storage/raft/cluster.h"

enum {
	MIB = 1 << 20,
	META_SIZE = 152, /* the layout of LMDB's meta page on a 64-bit machine */
	META_TXN_ID_OFFSET = 144,
};

static struct log_db *db;
static struct log_state loaded;
static char terms[256]; /* the terms of the first loaded entries, one digit each */
static struct diag diag;
/* The intact file that each damaged version starts from, and its state. */
static struct buf intact;
static struct log_state intact_state;

/* Opens the database again, and checks the content of its entries. */
static enum err
reopen_with_spare(size_t spare_bytes)
{
	struct raft_entry *entries;
	size_t n;
	enum err e;

	log_db_close(db);
	db = NULL;
	diag = (struct diag){ 0 };
	e = log_db_open(log_dir, spare_bytes, &db, &entries, &diag);
	if (e != OK)
		return e;
	loaded = log_db_state(db);
	n = loaded.next - loaded.first;
	memset(terms, 0, sizeof(terms));
	for (size_t i = 0; i < n; i++) {
		assert_true(loaded.first + i == 1 ||
		    entry_is_intact(&entries[i], loaded.first + i));
		if (i + 1 < sizeof(terms))
			terms[i] = (char)('0' + entries[i].term);
	}
	log_entries_free(entries, n);
	return OK;
}

static enum err
reopen(void)
{
	return reopen_with_spare(0);
}

static int
setup(void **state)
{
	return log_setup(state) == 0 && reopen() == OK ? 0 : -1;
}

static int
teardown(void **state)
{
	buf_fini(&intact);
	log_db_close(db);
	db = NULL;
	return log_teardown(state);
}

TEST_FIXTURE(setup, teardown);

static enum err
commit(struct log_write write)
{
	return log_db_commit(db, &write, &diag);
}

static enum err
append_at(raft_index index, raft_term term, unsigned n, size_t len)
{
	struct raft_entry *entries = entries_new(index, term, n, len);
	enum err e = commit((struct log_write){
	    .kind = LOG_WRITE_APPEND, .index = index, .entries = entries, .n_entries = n });

	log_entries_free(entries, n);
	return e;
}

static enum err
append(raft_term term, unsigned n, size_t len)
{
	return append_at(log_db_state(db).next, term, n, len);
}

static enum err
truncate_at(raft_index index)
{
	return commit((struct log_write){ .kind = LOG_WRITE_TRUNCATE, .index = index });
}

static enum err
snapshot_at(raft_index index, unsigned trailing)
{
	return commit((struct log_write){
	    .kind = LOG_WRITE_SNAPSHOT, .index = index, .trailing = trailing });
}

static enum err
vote(raft_term term, raft_id id)
{
	return commit((struct log_write){ .kind = LOG_WRITE_VOTE, .term = term, .voted_for = id });
}

static off_t
file_size(void)
{
	struct stat st;

	assert_int_equal(stat(log_path, &st), 0);
	return st.st_size;
}

/* Writes */

TEST(entries_and_vote_survive_a_restart)
{
	assert_string_equal(terms, "1");
	assert_int_equal(append(2, 2, 8), OK);
	assert_int_equal(append(3, 1, CLUSTER_ENTRY_MAX), OK);
	assert_int_equal(vote(4, 2), OK);
	assert_int_equal(reopen(), OK);
	assert_string_equal(terms, "1223");
	assert_int_equal(loaded.term, 4);
	assert_int_equal(loaded.voted_for, 2);
}

TEST(log_of_a_joining_member_is_empty)
{
	assert_int_equal(log_db_create(log_dir, NULL, NULL), OK);
	assert_int_equal(reopen(), OK);
	assert_string_equal(terms, "");
	assert_int_equal(loaded.first, 1);
	assert_int_equal(loaded.term, 1);
}

TEST(truncation_removes_the_tail)
{
	assert_int_equal(append(2, 4, 8), OK);
	assert_int_equal(truncate_at(4), OK);
	assert_int_equal(append(3, 1, 8), OK);
	assert_int_equal(reopen(), OK);
	assert_string_equal(terms, "1223");
}

TEST(own_snapshot_keeps_the_trailing_entries)
{
	assert_int_equal(append(2, 9, 8), OK);
	assert_int_equal(snapshot_at(3, 5), OK);
	assert_int_equal(log_db_state(db).first, 1);
	assert_int_equal(snapshot_at(8, 2), OK);
	assert_int_equal(reopen(), OK);
	assert_int_equal(loaded.snapshot_index, 8);
	assert_int_equal(loaded.first, 7);
	assert_int_equal(loaded.next, 11);
}

TEST(installed_snapshot_replaces_a_shorter_or_longer_log)
{
	assert_int_equal(snapshot_at(5, 0), OK);
	assert_int_equal(append_at(6, 2, 9, 8), OK);
	assert_int_equal(snapshot_at(8, 0), OK);
	assert_int_equal(reopen(), OK);
	assert_int_equal(loaded.first, 9);
	assert_int_equal(loaded.next, 9);
}

TEST(write_that_would_shift_the_log_is_refused)
{
	static const struct log_write wrong[] = {
		{ .kind = LOG_WRITE_APPEND, .index = 6 },
		{ .kind = LOG_WRITE_APPEND, .index = 8 },
		{ .kind = LOG_WRITE_TRUNCATE, .index = 4 },
		{ .kind = LOG_WRITE_TRUNCATE, .index = 8 },
		{ .kind = LOG_WRITE_SNAPSHOT, .index = 3 },
		{ .kind = LOG_WRITE_SNAPSHOT, .index = 7, .trailing = 1 },
	};

	assert_int_equal(append(2, 5, 8), OK);
	assert_int_equal(snapshot_at(4, 2), OK);
	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		assert_int_equal(commit(wrong[i]), ERR_INVAL);
		assert_int_equal(reopen(), OK);
		assert_string_equal(terms, "2222");
	}
}

TEST(commit_syncs_its_data_and_its_meta_page)
{
	disk_calls.n_syncs = 0;
	assert_int_equal(vote(2, 1), OK);
	assert_int_equal(disk_calls.n_syncs, 2);
}

TEST(failed_commit_changes_nothing_and_ends_all_writes)
{
	unsigned n_failures = 0;

	for (;; n_failures++) {
		disk_calls.fail_at = disk_calls.n + 1 + n_failures;
		if (append(2, 3, 5000) == OK)
			break;
		assert_int_equal(vote(2, 1), ERR_IO);
		assert_int_equal(reopen(), OK);
		assert_string_equal(terms, "1");
	}
	assert_true(n_failures >= 3); /* the pages, their sync, and the meta page */
	disk_calls.fail_at = 0;
	assert_int_equal(reopen(), OK);
	assert_string_equal(terms, "1222");
}

/* If the copy fails, the start uses the file as it is. */
TEST(failed_call_of_a_start_keeps_the_log)
{
	unsigned n_calls, n_refused = 0;

	assert_int_equal(append(2, 3, 5000), OK);
	assert_int_equal(vote(3, 2), OK);
	n_calls = disk_calls.n;
	assert_int_equal(reopen(), OK);
	n_calls = disk_calls.n - n_calls;
	for (unsigned i = 1; i <= n_calls; i++) {
		disk_calls.fail_at = disk_calls.n + i;
		n_refused += reopen() != OK;
		assert_int_equal(reopen(), OK);
		assert_string_equal(terms, "1222");
		assert_int_equal(loaded.voted_for, 2);
	}
	assert_int_equal(n_refused, 1); /* the sync of the directory */
}

/* Size */

/* The map starts with 1 MiB and doubles, so some of these trims find it full. */
TEST(log_of_any_size_can_be_trimmed)
{
	for (unsigned n = 230; n < 270; n++) {
		assert_int_equal(log_db_create(log_dir, NULL, NULL), OK);
		assert_int_equal(reopen(), OK);
		assert_int_equal(append(2, n, 4000), OK);
		assert_int_equal(snapshot_at(n, 1), OK);
		assert_int_equal(reopen(), OK);
		assert_string_equal(terms, "2");
	}
}

/* Small commits scatter the free pages, so a large value would rarely find adjacent ones, and would
 * extend the file. As in a controller, a snapshot follows a fixed number of bytes. */
TEST(file_stops_growing_under_a_steady_load)
{
	enum { LOG_BYTES = 4 * MIB, SNAPSHOTS = 16, SMALL = 304, LARGE = CLUSTER_ENTRY_MAX / 2 };
	struct rng rng;

	rng_seed(&rng, 1);
	for (unsigned i = 0; i < SNAPSHOTS; i++) {
		for (size_t bytes = 0, len; bytes < LOG_BYTES; bytes += len) {
			len = rng_below(&rng, 100) == 0 ? LARGE : SMALL;
			assert_int_equal(append(2, 1, len), OK);
		}
		assert_int_equal(snapshot_at(log_db_state(db).next - 1, 8), OK);
	}
	/* The leaf pages of the small entries are half empty, and a trim lags by two commits. */
	assert_true(file_size() <= LOG_BYTES * 3 / 2);
}

TEST(start_returns_the_space_of_trimmed_entries)
{
	assert_int_equal(append(2, 8, CLUSTER_ENTRY_MAX), OK);
	assert_int_equal(snapshot_at(9, 1), OK);
	assert_int_equal(reopen(), OK);
	assert_true(file_size() < 2 * CLUSTER_ENTRY_MAX);
}

TEST(spare_space_carries_commits_on_a_full_disk)
{
	struct rlimit before, full;
	unsigned n = 0;

	assert_int_equal(reopen_with_spare(MIB), OK);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	full = (struct rlimit){ (rlim_t)file_size(), before.rlim_max };
	assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &full), 0);
	while (append(2, 1, MIB / 16) == OK)
		n++;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_non_null(strstr(diag.text, strerror(EFBIG)));
	assert_true(n >= 16);
	assert_int_equal(reopen(), OK);
	assert_int_equal(loaded.next, 2 + n);
}

/* Damage */

/* Changes a copy of the file for case `i`. Returns false if there is no such case. */
typedef bool damage_fn(struct buf *file, size_t i);

static void
save_intact_file(void)
{
	intact_state = log_db_state(db);
	log_db_close(db);
	db = NULL;
	buf_clear(&intact);
	assert_int_equal(file_read(log_path, 64 * MIB, &intact, NULL), OK);
}

/* Writes a log with a branch page, several leaves, overflow pages and free pages. */
static void
write_varied_log(void)
{
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(append(2, 3, i == 2 ? 5000 : 800), OK);
	assert_int_equal(snapshot_at(4, 2), OK);
	assert_int_equal(truncate_at(13), OK);
	assert_int_equal(append(3, 2, 8), OK);
	assert_int_equal(vote(4, 2), OK);
}

/* Returns true if the open database has the intact state, and survives each kind of write. */
static bool
is_unharmed(void)
{
	return memcmp(&loaded, &intact_state, sizeof(loaded)) == 0 && append(5, 10, 3000) == OK &&
	    truncate_at(intact_state.next) == OK && snapshot_at(intact_state.next - 1, 1) == OK &&
	    reopen() == OK;
}

struct progress {
	size_t i, n_unharmed;
};

enum { EXIT_HARMED = EXIT_FAILURE + 1 };

/* Tries the remaining cases, and ends the process. */
static void
run_cases(damage_fn *damage, size_t n, struct progress *progress)
{
	static const int crashes[] = { SIGSEGV, SIGBUS, SIGFPE, SIGABRT };
	struct buf file = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(crashes); i++)
		signal(crashes[i], SIG_DFL); /* cmocka would continue with the next test */
	MUST(dup2(open("/dev/null", O_WRONLY), STDERR_FILENO) >= 0);
	for (; progress->i < n; progress->i++) {
		enum err e;

		buf_clear(&file);
		buf_add_str(&file, buf_str(&intact));
		if (!damage(&file, progress->i))
			continue;
		MUST(file_write(log_path, file.data, file.len, NULL) == OK);
		e = reopen();
		if (e == OK ? !is_unharmed() : strstr(diag.text, "regentd rejoin") == NULL)
			_exit(EXIT_HARMED);
		progress->n_unharmed += e == OK;
	}
	_exit(EXIT_SUCCESS);
}

/* Fails the test unless each of `n` cases is refused or harmless, and returns the number of the
 * harmless ones. They run in child processes, because a reported crash of LMDB is a refusal too. */
static size_t
count_harmless(damage_fn *damage, size_t n)
{
	struct progress *progress = mmap(NULL, sizeof(*progress), PROT_READ | PROT_WRITE,
	    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	size_t n_unharmed;

	for (; progress->i < n; progress->i++) {
		pid_t child = fork();
		int status;

		if (child == 0)
			run_cases(damage, n, progress);
		assert_int_equal(waitpid(child, &status, 0), child);
		if (!WIFEXITED(status) || WEXITSTATUS(status) > EXIT_FAILURE)
			fail_msg("case %zu ends with wait status %#x", progress->i, status);
	}
	n_unharmed = progress->n_unharmed;
	munmap(progress, sizeof(*progress));
	return n_unharmed;
}

static size_t
page_size(void)
{
	return (size_t)sysconf(_SC_PAGESIZE);
}

static bool
change_transaction_number(struct buf *file, size_t i)
{
	char *number = &file->data[i % 2 * page_size() + META_TXN_ID_OFFSET];
	char right = *number;

	*number = (char)(i / 2);
	return *number != right;
}

/* With a lower number in the newer page, or a higher one in the older, LMDB itself would use the
 * previous commit without an error. The extra commit swaps the roles of the two pages. */
TEST(wrong_transaction_number_in_either_meta_page_is_refused)
{
	write_varied_log();
	save_intact_file();
	assert_int_equal(count_harmless(change_transaction_number, 2 * 16), 0);

	assert_int_equal(log_db_create(log_dir, NULL, NULL), OK);
	assert_int_equal(reopen(), OK);
	assert_int_equal(append(2, 1, 8), OK);
	write_varied_log();
	save_intact_file();
	assert_int_equal(count_harmless(change_transaction_number, 2 * 16), 0);
}

TEST(meta_page_that_is_damaged_while_open_ends_all_writes)
{
	assert_int_equal(append(2, 1, 8), OK); /* transaction 2, in the first page */
	flip_bits(log_path, META_TXN_ID_OFFSET, 2);
	assert_int_equal(append(2, 1, 8), ERR_IO);
	assert_int_equal(reopen(), ERR_CORRUPT);
}

/* Skips unused space and the filling of entries, whose bytes repeat. */
static bool
flip_bit_of_byte(struct buf *file, size_t at)
{
	bool is_header = at % page_size() < (at < 2 * page_size() ? META_SIZE : 32);
	char *byte = &file->data[at];

	if (!is_header && byte[0] == byte[-1] && byte[0] == byte[-8])
		return false;
	*byte ^= (char)(1 << at % 8);
	return true;
}

TEST(damaged_byte_is_refused_or_harmless)
{
	write_varied_log();
	save_intact_file();
	assert_int_not_equal(count_harmless(flip_bit_of_byte, intact.len), 0);
}

static bool
zero_page(struct buf *file, size_t i)
{
	memset(file->data + i * page_size(), 0, page_size());
	return true;
}

static bool
cut_at_page(struct buf *file, size_t i)
{
	file->len = i * page_size();
	return true;
}

TEST(zeroed_page_or_shortened_file_is_refused_or_harmless)
{
	size_t n_pages;

	write_varied_log();
	save_intact_file();
	n_pages = intact.len / page_size();
	assert_int_equal(count_harmless(zero_page, 2), 0);
	assert_true(count_harmless(zero_page, n_pages) < n_pages - 2);
	assert_true(count_harmless(cut_at_page, n_pages) < n_pages - 2);
}

/* A disk that drops a write leaves an older row, whose own checksum is right. */
TEST(entry_that_was_replaced_is_not_served_again)
{
	enum { LEN = 100, HEADER = 13 };
	struct buf old_file = { 0 }, file = { 0 };
	struct raft_entry *old = entries_new(2, 2, 1, LEN), *new = entries_new(2, 3, 1, LEN);
	const char *old_data;
	char *data;

	assert_int_equal(append(2, 1, LEN), OK);
	assert_int_equal(file_read(log_path, MIB, &old_file, NULL), OK);
	assert_int_equal(truncate_at(2), OK);
	assert_int_equal(append(3, 1, LEN), OK);
	assert_int_equal(file_read(log_path, MIB, &file, NULL), OK);
	old_data = memmem(old_file.data, old_file.len, old->buf.base, LEN);
	data = memmem(file.data, file.len, new->buf.base, LEN);
	memcpy(data - HEADER, old_data - HEADER, HEADER + LEN);
	assert_int_equal(file_write(log_path, file.data, file.len, NULL), OK);
	assert_int_equal(reopen(), ERR_CORRUPT);
	assert_non_null(strstr(diag.text, "outdated"));
	log_entries_free(old, 1);
	log_entries_free(new, 1);
	buf_fini(&old_file);
	buf_fini(&file);
}

TEST(missing_file_is_not_created_again)
{
	assert_int_equal(unlink(log_path), 0);
	assert_int_equal(reopen(), ERR_CORRUPT);
	assert_int_not_equal(access(log_path, F_OK), 0);
}
