/* Tests the order, the batching and the errors of the log store. The tests run its workers by hand,
 * so they choose every interleaving. */
#include <setjmp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "log_fixture.h"
#include "storage/raft/log_store.h"
#include "storage/raft/snapshot_file.h"

enum { APPENDS_MAX = 8 };

static char snapshot_state[] = "the state, which the snapshot contains";

static struct {
	struct log_store *store;
	struct raft_io io;
	bool is_started[LOG_WORKER__COUNT];
	jmp_buf exit_point;
	char callbacks
	    [32]; /* in order: `v` for a vote, `a` for an append, `p` and `g` for a put and a get */
	struct pending_append {
		struct raft_io_append req;
		struct raft_entry *entries;
		unsigned n;
	} appends[APPENDS_MAX];
	unsigned n_appends;
	struct raft_snapshot snapshot;
	struct raft_buffer snapshot_buffer;
	raft_index read_index; /* of the snapshot that the last get returned */
} member;

/* What libraft would load. */
static struct {
	raft_term term;
	raft_id voted_for;
	raft_index snapshot_index, first;
	char terms[32]; /* of the entries, one digit each */
} loaded;

static void
start_worker(enum log_worker worker, void *data)
{
	UNUSED(data);
	assert_false(member.is_started[worker]);
	member.is_started[worker] = true;
}

static void
on_die(const char *reason, void *data)
{
	UNUSED(reason);
	UNUSED(data);
	longjmp(member.exit_point, 1);
}

static void
crash(void)
{
	log_store_close(member.store);
	for (unsigned i = 0; i < member.n_appends; i++)
		log_entries_free(member.appends[i].entries, member.appends[i].n);
	raft_configuration_close(&member.snapshot.configuration);
	memset(&member, 0, sizeof(member));
}

static raft_index
check_and_free_snapshot(struct raft_snapshot *snapshot)
{
	raft_index index = snapshot->index;

	assert_int_equal(snapshot->term, 2);
	assert_int_equal(snapshot->configuration_index, 1);
	assert_string_equal(snapshot->configuration.servers[0].address, "a");
	assert_int_equal(snapshot->bufs[0].len, sizeof(snapshot_state));
	assert_string_equal(snapshot->bufs[0].base, snapshot_state);
	snapshot_free(snapshot);
	return index;
}

static enum err
restart(void)
{
	const struct log_store_options options = {
		.dir = log_dir, .start_worker = start_worker, .die = on_die
	};
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	size_t n;
	enum err e;

	crash();
	e = log_store_open(&options, &member.io, &member.store, NULL);
	if (e != OK)
		return e;
	memset(&loaded, 0, sizeof(loaded));
	assert_int_equal(member.io.load(&member.io, &loaded.term, &loaded.voted_for, &snapshot,
			     &loaded.first, &entries, &n),
	    0);
	if (snapshot != NULL)
		loaded.snapshot_index = check_and_free_snapshot(snapshot);
	for (size_t i = 0; i < n; i++) {
		assert_true(loaded.first + i == 1 ||
		    entry_is_intact(&entries[i], loaded.first + i));
		loaded.terms[i] = (char)('0' + entries[i].term);
	}
	log_entries_free(entries, n);
	return OK;
}

static int
setup(void **state)
{
	return log_setup(state) == 0 && restart() == OK ? 0 : -1;
}

static int
teardown(void **state)
{
	crash();
	return log_teardown(state);
}

TEST_FIXTURE(setup, teardown);

static void
run_job(enum log_worker worker)
{
	assert_true(member.is_started[worker]);
	member.is_started[worker] = false;
	log_store_work(member.store, worker);
	log_store_complete(member.store, worker);
}

static void
run_until_idle(void)
{
	while (member.is_started[LOG_WORKER_WRITER] || member.is_started[LOG_WORKER_SNAPSHOTS])
		run_job(member.is_started[LOG_WORKER_WRITER] ? LOG_WORKER_WRITER :
							       LOG_WORKER_SNAPSHOTS);
}

static void
record_callback(const char *letter, int status)
{
	assert_int_equal(status, 0);
	strcat(member.callbacks, letter);
}

static void
on_append(struct raft_io_append *req, int status)
{
	UNUSED(req);
	record_callback("a", status);
}

static void
on_put(struct raft_io_snapshot_put *req, int status)
{
	UNUSED(req);
	record_callback("p", status);
}

static void
on_get(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
	UNUSED(req);
	record_callback("g", status);
	member.read_index = check_and_free_snapshot(snapshot);
}

static void
append(raft_index index, raft_term term, unsigned n)
{
	struct pending_append *pending = &member.appends[member.n_appends++];

	pending->entries = entries_new(index, term, n, 8);
	pending->n = n;
	assert_int_equal(member.io.append(&member.io, &pending->req, pending->entries, n,
			     on_append),
	    0);
}

static void
truncate_at(raft_index index)
{
	assert_int_equal(member.io.truncate(&member.io, index), 0);
}

static void
put_snapshot(raft_index index, unsigned trailing)
{
	static struct raft_io_snapshot_put req;
	struct raft_snapshot *snapshot = &member.snapshot;

	raft_configuration_close(&snapshot->configuration);
	member.snapshot_buffer = (struct raft_buffer){ snapshot_state, sizeof(snapshot_state) };
	*snapshot = (struct raft_snapshot){ .index = index,
		.term = 2,
		.configuration_index = 1,
		.bufs = &member.snapshot_buffer,
		.n_bufs = 1 };
	assert_int_equal(raft_configuration_add(&snapshot->configuration, 1, "a", RAFT_VOTER), 0);
	assert_int_equal(member.io.snapshot_put(&member.io, trailing, &req, snapshot, on_put), 0);
}

static void
get_snapshot(void)
{
	static struct raft_io_snapshot_get req;

	assert_int_equal(member.io.snapshot_get(&member.io, &req, on_get), 0);
}

static const char *
snapshot_path(raft_index index)
{
	static char path[128];

	snprintf(path, sizeof(path), "%s/snapshot-%llu", log_dir, index);
	return path;
}

static bool
has_snapshot_file(raft_index index)
{
	return access(snapshot_path(index), F_OK) == 0;
}

TEST(waiting_writes_share_one_commit_and_keep_their_order)
{
	append(2, 2, 1);
	append(3, 2, 3);
	truncate_at(4);
	append(4, 3, 1);
	assert_int_equal(log_store_backlog(member.store), 5 * 8);
	run_job(LOG_WORKER_WRITER);
	assert_string_equal(member.callbacks, "a");
	disk_calls.n_syncs = 0;
	run_until_idle();
	assert_int_equal(disk_calls.n_syncs, 2);
	assert_string_equal(member.callbacks, "aaa");
	assert_int_equal(log_store_backlog(member.store), 0);
	assert_int_equal(restart(), OK);
	assert_string_equal(loaded.terms, "1223");
}

TEST(truncation_at_the_end_of_the_log_writes_nothing)
{
	truncate_at(2);
	assert_false(member.is_started[LOG_WORKER_WRITER]);
}

static void
on_vote(raft_term term, raft_id voted_for, void *data)
{
	UNUSED(term);
	UNUSED(voted_for);
	UNUSED(data);
	strcat(member.callbacks, "v");
}

TEST(vote_is_written_in_order_with_the_entries)
{
	append(2, 2, 1);
	log_store_vote(&member.io, 3, 2, on_vote, NULL);
	append(3, 3, 1);
	assert_int_equal(log_store_commits_queued(member.store), 3);
	run_job(LOG_WORKER_WRITER);
	assert_string_equal(member.callbacks, "a");
	assert_int_equal(log_store_commits_done(member.store), 1);
	run_job(LOG_WORKER_WRITER);
	assert_string_equal(member.callbacks, "ava");
	assert_int_equal(restart(), OK);
	assert_int_equal(loaded.term, 3);
	assert_int_equal(loaded.voted_for, 2);
}

TEST(vote_without_its_callback_may_be_lost)
{
	log_store_vote(&member.io, 3, 2, on_vote, NULL);
	assert_string_equal(member.callbacks, "");
	assert_int_equal(restart(), OK);
	assert_int_equal(loaded.term, 1);
}

/* libraft's own storage dropped this truncation, and so shifted the log by one. */
TEST(truncation_during_a_snapshot_takes_effect)
{
	append(2, 2, 4);
	run_until_idle();
	put_snapshot(4, 2);
	truncate_at(5);
	append(5, 3, 2);
	run_job(LOG_WORKER_WRITER);
	run_job(LOG_WORKER_WRITER);
	assert_string_equal(member.callbacks, "aa"); /* the slow snapshot delays no append */
	run_until_idle();
	assert_int_equal(restart(), OK);
	assert_int_equal(loaded.snapshot_index, 4);
	assert_int_equal(loaded.first, 3);
	assert_string_equal(loaded.terms, "2233");
}

TEST(snapshot_is_named_after_the_entries_that_it_covers)
{
	append(2, 2, 1);
	append(3, 2, 2);
	put_snapshot(4, 1);
	run_job(LOG_WORKER_SNAPSHOTS);
	run_until_idle();
	assert_string_equal(member.callbacks, "aap");
}

TEST(install_replaces_entries_that_were_still_waiting)
{
	append(2, 2, 1);
	put_snapshot(9, 0);
	run_job(LOG_WORKER_SNAPSHOTS);
	run_until_idle();
	append(10, 3, 1);
	run_until_idle();
	assert_int_equal(restart(), OK);
	assert_int_equal(loaded.snapshot_index, 9);
	assert_int_equal(loaded.first, 10);
	assert_string_equal(loaded.terms, "3");
}

TEST(snapshot_that_was_not_named_is_removed_at_the_start)
{
	put_snapshot(9, 0);
	run_job(LOG_WORKER_SNAPSHOTS);
	assert_true(has_snapshot_file(9));
	assert_int_equal(restart(), OK);
	assert_int_equal(loaded.snapshot_index, 0);
	assert_false(has_snapshot_file(9));
}

TEST(replaced_snapshot_is_removed_after_its_last_read)
{
	put_snapshot(5, 0);
	run_until_idle();
	put_snapshot(9, 0);
	get_snapshot();
	run_until_idle();
	assert_string_equal(member.callbacks, "ppg");
	assert_int_equal(member.read_index, 5);
	assert_false(has_snapshot_file(5));
	get_snapshot();
	run_until_idle();
	assert_int_equal(member.read_index, 9);
}

TEST(damaged_or_missing_snapshot_is_refused)
{
	struct buf file = { 0 };

	put_snapshot(9, 0);
	run_until_idle();
	assert_int_equal(file_read(snapshot_path(9), 4096, &file, NULL), OK);
	for (size_t at = 0; at < file.len; at++) {
		flip_bits(snapshot_path(9), (off_t)at, 1);
		assert_int_equal(restart(), ERR_CORRUPT);
		assert_int_equal(file_write(snapshot_path(9), file.data, at, NULL), OK);
		assert_int_equal(restart(), ERR_CORRUPT);
		assert_int_equal(file_write(snapshot_path(9), file.data, file.len, NULL), OK);
	}
	buf_fini(&file);
	assert_int_equal(restart(), OK);
	assert_int_equal(unlink(snapshot_path(9)), 0);
	assert_int_equal(restart(), ERR_CORRUPT);
}

/* Returns true if the steps end the process. */
static bool
dies(void (*steps)(void))
{
	if (setjmp(member.exit_point) != 0)
		return true;
	steps();
	run_until_idle();
	return false;
}

TEST(snapshot_that_is_damaged_later_is_not_sent)
{
	put_snapshot(9, 0);
	run_until_idle();
	flip_bits(snapshot_path(9), 60, 1);
	assert_true(dies(get_snapshot));
	assert_string_equal(member.callbacks, "p");
}

static void
write_vote(void)
{
	log_store_vote(&member.io, 1, 2, on_vote, NULL);
}

static void
write_entry(void)
{
	append(2, 2, 1);
}

static void
write_truncation(void)
{
	truncate_at(2);
}

static void
write_snapshot(void)
{
	put_snapshot(9, 0);
}

TEST(each_failed_call_ends_the_process_before_any_callback)
{
	static void (*const writes[])(void) = { write_vote, write_entry, write_truncation,
		write_snapshot };

	for (size_t i = 0; i < ARRAY_LEN(writes); i++) {
		unsigned n_failures = 0;

		disk_calls.fail_at = disk_calls.n + 1;
		while (dies(writes[i])) {
			assert_string_equal(member.callbacks, "");
			assert_int_equal(restart(), OK);
			disk_calls.fail_at = disk_calls.n + 1 + ++n_failures;
		}
		assert_true(disk_calls.n < disk_calls.fail_at); /* no failure was ignored */
		assert_true(n_failures >= 3);
		disk_calls.fail_at = 0;
		assert_int_equal(restart(), OK);
	}
	assert_int_equal(loaded.snapshot_index, 9);
}
