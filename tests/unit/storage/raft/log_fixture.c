/* The directory, the entries and the failing disk of log_fixture.h. */
#undef _FORTIFY_SOURCE
#include "log_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "storage/raft/io_shim.h"

char log_dir[64], log_path[128];
struct disk_calls disk_calls;

/* Counts a call. Returns false and sets errno if it must fail. */
static bool
call_succeeds(bool is_sync)
{
	disk_calls.n_syncs += is_sync;
	if (++disk_calls.n != disk_calls.fail_at)
		return true;
	errno = EIO;
	return false;
}

/* The tests need no real sync, because the machine does not lose power. */
int
fsync(int fd)
{
	UNUSED(fd);
	return call_succeeds(true) ? 0 : -1;
}

int
fdatasync(int fd)
{
	return fsync(fd);
}

/* A write with O_DSYNC fails in its sync, so its bytes still reach the page cache. */
ssize_t
pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
	bool is_sync = (fcntl(fd, F_GETFL) & O_DSYNC) != 0;
	bool succeeds = call_succeeds(is_sync);
	char path[32];
	ssize_t n;

	if (!is_sync)
		return succeeds ? syscall(SYS_pwrite64, fd, bytes, len, offset) : -1;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	n = syscall(SYS_pwrite64, fd, bytes, len, offset);
	close(fd);
	errno = EIO;
	return succeeds ? n : -1;
}

ssize_t
writev(int fd, const struct iovec *parts, int n)
{
	return call_succeeds(false) ? syscall(SYS_writev, fd, parts, n) : -1;
}

int
log_setup(void **state)
{
	struct raft_configuration conf;

	UNUSED(state);
	shim_heap_install();
	disk_calls = (struct disk_calls){ 0 };
	strcpy(log_dir, "/dev/shm/raft_log_XXXXXX");
	assert_non_null(mkdtemp(log_dir));
	snprintf(log_path, sizeof(log_path), "%s/log.mdb", log_dir);
	raft_configuration_init(&conf);
	assert_int_equal(raft_configuration_add(&conf, 1, "a", RAFT_VOTER), 0);
	assert_int_equal(log_db_create(log_dir, &conf, NULL), OK);
	raft_configuration_close(&conf);
	return 0;
}

int
log_teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(log_dir, NULL) == OK ? 0 : -1;
}

static unsigned char
fill_byte(raft_index index, raft_term term)
{
	return (unsigned char)(index * 7 + term);
}

struct raft_entry *
entries_new(raft_index index, raft_term term, unsigned n, size_t len)
{
	struct raft_entry *entries = raft_calloc(n, sizeof(*entries));

	for (unsigned i = 0; i < n; i++)
		entries[i] = (struct raft_entry){
			.term = term,
			.type = RAFT_COMMAND,
			.buf = { memset(raft_malloc(len), fill_byte(index + i, term), len), len },
		};
	return entries;
}

bool
entry_is_intact(const struct raft_entry *entry, raft_index index)
{
	const unsigned char *bytes = entry->buf.base;

	return entry->type == RAFT_COMMAND && entry->batch == NULL &&
	    bytes[0] == fill_byte(index, entry->term) &&
	    memcmp(bytes, bytes + 1, entry->buf.len - 1) == 0;
}

void
flip_bits(const char *path, off_t offset, unsigned char mask)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);
	unsigned char byte;

	assert_int_equal(pread(fd, &byte, 1, offset), 1);
	byte ^= mask;
	assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
	close(fd);
}
