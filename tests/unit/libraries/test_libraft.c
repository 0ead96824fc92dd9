/* Reproduces defects of raft_uv, the storage of libraft. It uses only libraft and libuv:
 *
 *   cc -D_GNU_SOURCE test_libraft.c -lraft -luv
 *
 * Most reproducers write in a child process, which exits as in a crash, and then load the files. */
#include <glob.h>
#include <raft.h>
#include <raft/uv.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>

#include "reproducer.h"

#ifdef RAFT_VERSION_NUMBER
enum { IS_0_15 = false };
#else
enum { IS_0_15 = true };
#endif
enum { PENDING = -1 };

static uv_loop_t loop;
static struct raft_io io;
static int outcome; /* of the latest write */
static struct {
	raft_term term;
	raft_id vote;
	struct raft_snapshot *snapshot;
	raft_index start;
	struct raft_entry *entries;
	size_t n;
} loaded;

/* Opens the current directory, and returns the status of loading it. */
static int
load(void)
{
	static struct raft_uv_transport transport;

#ifdef RAFT_VERSION_NUMBER
	transport.version = 1;
#endif
	REQUIRE(uv_loop_init(&loop) == 0 && raft_uv_tcp_init(&transport, &loop) == 0);
	REQUIRE(raft_uv_init(&io, &loop, ".", &transport) == 0);
	raft_uv_set_segment_size(&io, 1 << 16);
	raft_uv_set_auto_recovery(&io, false);
	REQUIRE(io.init(&io, 1, "127.0.0.1:1") == 0);
	return io.load(&io, &loaded.term, &loaded.vote, &loaded.snapshot, &loaded.start,
	    &loaded.entries, &loaded.n);
}

static void
on_append(struct raft_io_append *request, int status)
{
	(void)request;
	outcome = status;
}

static void
on_put(struct raft_io_snapshot_put *request, int status)
{
	(void)request;
	outcome = status;
}

/* Waits for the write that `status` has started, and returns its status. */
static int
wait_for(int status)
{
	for (outcome = status == 0 ? PENDING : status; outcome == PENDING;)
		uv_run(&loop, UV_RUN_ONCE);
	return outcome;
}

static int
append(const char *text)
{
	struct raft_entry entry = {
		.term = 1, .type = RAFT_COMMAND, .buf = { strdup(text), strlen(text) }
	};
	struct raft_io_append request;

	return wait_for(io.append(&io, &request, &entry, 1, on_append));
}

/* Flips a bit of the first `len` bytes equal to `bytes` in the first file that has them. */
static void
corrupt(const char *pattern, const char *bytes, size_t len)
{
	static char content[1 << 16];
	glob_t paths;

	REQUIRE(glob(pattern, 0, NULL, &paths) == 0);
	for (size_t i = 0; i < paths.gl_pathc; i++) {
		FILE *file = fopen(paths.gl_pathv[i], "r+");
		char *found;

		REQUIRE(file != NULL);
		found = memmem(content, fread(content, 1, sizeof(content), file), bytes, len);
		if (found != NULL)
			REQUIRE(fseek(file, found - content, SEEK_SET) == 0 &&
			    fputc(*found ^ 1, file) != EOF);
		REQUIRE(fclose(file) == 0);
		if (found != NULL)
			return;
	}
	REQUIRE(!"a file has the bytes");
}

/* Runs a function that returns true once it has written its files. */
static bool
write_in_child(bool (*write_files)(void))
{
	return run_in_child(write_files) == DEFECT_PRESENT;
}

static bool
write_three_entries(void)
{
	return load() == 0 && append("entry 1.") == 0 && append("entry 2.") == 0 &&
	    append("entry 3.") == 0;
}

/* The valid third entry proves that the second is not a torn write. */
static bool
corrupt_entry_silently_truncates_the_log(void)
{
	REQUIRE(write_in_child(write_three_entries));
	corrupt("open-*", "entry 2.", 8);
	return load() == 0 && loaded.n == 1;
}

static bool
write_unaligned_entry(void)
{
	REQUIRE(load() == 0);
	return append("thirteen byte") == 0 && append("entry 2.") == 0;
}

/* Both writes succeed, although the first entry's length is not a multiple of 8. */
static bool
unaligned_entry_is_stored_but_not_loaded(void)
{
	return write_in_child(write_unaligned_entry) && (load() != 0 || loaded.n != 2);
}

static bool
write_term(void)
{
	return load() == 0 && io.set_term(&io, 'T') == 0;
}

static bool
corrupt_term_is_loaded(void)
{
	REQUIRE(write_in_child(write_term));
	corrupt("metadata?", "T", 1);
	return load() == 0 && loaded.term != 'T';
}

static bool
write_snapshot(void)
{
	char state[] = "the state";
	struct raft_snapshot snapshot = { .index = 5,
		.term = 1,
		.configuration_index = 1,
		.bufs = &(struct raft_buffer){ state, sizeof(state) },
		.n_bufs = 1 };
	struct raft_io_snapshot_put request;

	return load() == 0 &&
	    raft_configuration_add(&snapshot.configuration, 1, "a", RAFT_VOTER) == 0 &&
	    wait_for(io.snapshot_put(&io, 0, &request, &snapshot, on_put)) == 0;
}

static bool
corrupt_snapshot_is_loaded(void)
{
	REQUIRE(write_in_child(write_snapshot));
	corrupt("snapshot-*[0-9]", "state", 5);
	return load() == 0 && loaded.snapshot != NULL;
}

static void
on_deadline(uv_timer_t *timer)
{
	(void)timer;
	_exit(DEFECT_PRESENT);
}

/* No file can grow, so the append cannot create its segment. A release that should report this
 * gets a long deadline, so that a busy machine cannot fail the test. */
static bool
failed_write_is_not_reported(void)
{
	uv_timer_t deadline;

	REQUIRE(load() == 0 && signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
	REQUIRE(setrlimit(RLIMIT_FSIZE, &(struct rlimit){ 0, 0 }) == 0);
	REQUIRE(uv_timer_init(&loop, &deadline) == 0);
	REQUIRE(uv_timer_start(&deadline, on_deadline, IS_0_15 ? 60000 : 3000, 0) == 0);
	return append("entry 1.") == 0;
}

int
main(void)
{
	static const struct reproducer all[] = {
		REPRODUCER(corrupt_entry_silently_truncates_the_log, true),
		REPRODUCER(unaligned_entry_is_stored_but_not_loaded, IS_0_15),
		REPRODUCER(corrupt_term_is_loaded, true),
		REPRODUCER(corrupt_snapshot_is_loaded, !IS_0_15),
		REPRODUCER(failed_write_is_not_reported, !IS_0_15),
	};

	return reproducers_run(all, sizeof(all) / sizeof(all[0]));
}
