/* Tests that raft_uv detects damaged snapshots and failed writes, whatever the
 * version of libraft. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "storage/raft/disk.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/log_verify.h"
#include "unit/harness.h"

/* raft_uv cannot be closed safely after an error, so each case runs in a child
 * process that exits with one of these. */
enum { WORKED = 10, FAILED, BROKEN_TEST };

static char dir[64];
static uv_loop_t loop;
static struct disk disk;
static bool done;

static void
on_die(const char *reason, void *data)
{
	UNUSED(reason);
	UNUSED(data);
	_exit(FAILED);
}

static void
complete(int status)
{
	if (status != 0)
		_exit(FAILED);
	done = true;
}

static void
on_append(struct raft_io_append *req, int status)
{
	UNUSED(req);
	complete(status);
}

static void
on_put(struct raft_io_snapshot_put *req, int status)
{
	UNUSED(req);
	complete(status);
}

static void
wait_for(int status)
{
	complete(status);
	for (done = false; !done;)
		if (uv_run(&loop, UV_RUN_ONCE) == 0 && !done)
			_exit(BROKEN_TEST);
}

static void
load(void)
{
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t n;

	shim_heap_install();
	if (uv_loop_init(&loop) != 0 ||
	    disk_init(&disk, &loop, dir, &(struct vote){ .term = 0 }, NULL) != OK ||
	    disk.io.init(&disk.io, 1, "a") != 0)
		_exit(BROKEN_TEST);
	disk.die = on_die;
	complete(disk.io.load(&disk.io, &term, &vote, &snapshot, &start, &entries, &n));
}

static void
append(void)
{
	char bytes[8] = "entry";
	struct raft_entry entry = { 1, RAFT_COMMAND, { bytes, sizeof(bytes) }, NULL };
	struct raft_io_append req;

	wait_for(disk.io.append(&disk.io, &req, &entry, 1, on_append));
}

static void
put_snapshot(void)
{
	char bytes[] = "the state";
	struct raft_snapshot snapshot = { .index = 5,
		.term = 1,
		.n_bufs = 1,
		.bufs = &(struct raft_buffer){ bytes, sizeof(bytes) },
		.configuration_index = 1 };
	struct raft_io_snapshot_put req;

	if (raft_configuration_add(&snapshot.configuration, 1, "a", RAFT_VOTER) != 0)
		_exit(BROKEN_TEST);
	wait_for(disk.io.snapshot_put(&disk.io, 0, &req, &snapshot, on_put));
}

static void
fill_disk(void)
{
	if (signal(SIGXFSZ, SIG_IGN) == SIG_ERR ||
	    setrlimit(RLIMIT_FSIZE, &(struct rlimit){ 0, 0 }) != 0)
		_exit(BROKEN_TEST);
}

/* Loads the directory and runs the steps up to NULL. Returns the exit status. */
static int
run(void (*const steps[])(void))
{
	pid_t child = fork();
	int status;

	if (child == 0) {
		load();
		while (*steps != NULL)
			(*steps++)();
		_exit(WORKED);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFEXITED(status));
	return WEXITSTATUS(status);
}
#define RUN(...) run((void (*const[])(void)){ __VA_ARGS__, NULL })

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(dir, "/tmp/disk_XXXXXX");
	return mkdtemp(dir) == NULL ? -1 : 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(dir, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

TEST(damaged_snapshot_is_not_loaded)
{
	struct buf bytes = { 0 };
	char path[PATH_MAX], *text;

	assert_int_equal(RUN(put_snapshot), WORKED);
	assert_int_equal(RUN(NULL), WORKED);
	scan_snapshot(dir, path);
	assert_int_equal(file_read(path, 4096, &bytes, NULL), OK);
	text = memmem(bytes.data, bytes.len, "state", strlen("state"));
	assert_non_null(text);
	*text ^= 1;
	assert_int_equal(file_write_atomic(path, bytes.data, bytes.len, NULL), OK);
	buf_fini(&bytes);
	assert_int_equal(RUN(NULL), FAILED);
}

TEST(failed_write_is_reported)
{
	assert_int_equal(RUN(append), WORKED);
	assert_int_equal(RUN(fill_disk, append), FAILED); /* creating a segment */
	assert_int_equal(RUN(append, fill_disk, append), FAILED);
	assert_int_equal(RUN(fill_disk, put_snapshot), FAILED);
}
