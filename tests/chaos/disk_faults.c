/* Disk fault injection: an LD_PRELOAD library that intercepts the calls with which LMDB and
 * base/file.c write, sync, allocate and rename files.
 *
 * The file named by CHAOS_DISK holds the current mode and may change at any time:
 *
 *   (nothing)    The disk is healthy.
 *   slow MS      Each call takes MS milliseconds.
 *   sync MS      Each sync takes MS milliseconds. A write with O_DSYNC counts as a sync.
 *   rate KB      A sync takes as long as its file's new bytes need at KB kilobytes per second.
 *   hang [TEXT]  Each call, or each on a path that contains TEXT, waits until the mode changes.
 *   fail, full   Each call fails with EIO, or with ENOSPC.
 *   trap         The test decides on each call (disk_trap.py).
 *
 * With CHAOS_VOLUME, the library also prepares for a power loss (disk_journal.h).
 *
 * Sockets, pipes and the standard streams are not affected. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include "disk_journal.h"

enum { POLL_US = 10000, US_PER_MS = 1000, MODE_MAX = 32, DESCRIPTORS = 1024 };

/* The bytes that were written since the last sync, by descriptor. */
static _Atomic size_t unsynced_bytes[DESCRIPTORS];

/* Returns the function of the C library that this library hides. */
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

enum verdict {
	VERDICT_FAIL, /* errno is set */
	VERDICT_PASS,
	VERDICT_JOURNAL, /* the call passes, and the journal must record it */
};

static bool
has_prefix(const char *text, const char *prefix)
{
	return prefix != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Reads the current fault mode. An empty string means a healthy disk. */
static void
read_mode(char mode[MODE_MAX])
{
	const char *path = getenv("CHAOS_DISK");
	int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : read(fd, mode, MODE_MAX - 1);

	if (fd >= 0)
		close(fd);
	mode[n < 0 ? 0 : n] = '\0';
}

/* Sends "KIND PATH" to the socket CHAOS_DISK.sock, and waits. The call fails if the test responds
 * with a byte, and passes if it closes the connection. */
static bool
trap_fails_call(const char *kind, const char *path)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	char text[PATH_MAX + MODE_MAX];
	bool fails;

	snprintf(address.sun_path, sizeof(address.sun_path), "%s.sock", getenv("CHAOS_DISK"));
	snprintf(text, sizeof(text), "%s %s", kind, path);
	fails = TEMP_FAILURE_RETRY(connect(fd, (struct sockaddr *)&address, sizeof(address))) ==
		0 &&
	    send(fd, text, strlen(text), MSG_NOSIGNAL) > 0 &&
	    TEMP_FAILURE_RETRY(recv(fd, text, 1, 0)) == 1;
	close(fd);
	return fails;
}

/* Sleeps for the time of a sync of `fd`, in the modes that delay only syncs. */
static void
delay_sync(int fd)
{
	size_t n_bytes = atomic_exchange(&unsynced_bytes[fd % DESCRIPTORS], 0);
	char mode[MODE_MAX];

	read_mode(mode);
	if (has_prefix(mode, "sync "))
		usleep((useconds_t)atoi(mode + strlen("sync ")) * US_PER_MS);
	else if (has_prefix(mode, "rate "))
		usleep((useconds_t)(n_bytes / (size_t)atoi(mode + strlen("rate ")) * US_PER_MS));
}

static bool
hangs(const char *mode, const char *path)
{
	return has_prefix(mode, "hang ") ? strstr(path, mode + strlen("hang ")) != NULL :
					   has_prefix(mode, "hang");
}

/* Sleeps as long as the mode requires, and decides on the call. */
static enum verdict
admit_path(const char *kind, const char *path)
{
	char mode[MODE_MAX];

	if (has_prefix(path, "/memfd:"))
		return VERDICT_PASS;
	read_mode(mode);
	if (has_prefix(mode, "slow "))
		usleep((useconds_t)atoi(mode + strlen("slow ")) * US_PER_MS);
	while (hangs(mode, path)) {
		usleep(POLL_US);
		read_mode(mode);
	}
	if (has_prefix(mode, "fail") || (has_prefix(mode, "trap") && trap_fails_call(kind, path)))
		errno = EIO;
	else if (has_prefix(mode, "full"))
		errno = ENOSPC;
	else
		return journal_covers(path) ? VERDICT_JOURNAL : VERDICT_PASS;
	return VERDICT_FAIL;
}

/* Calls admit_path() if `fd` is a regular file or a directory. The call writes `len` bytes. */
static enum verdict
admit(const char *kind, int fd, size_t len)
{
	char link[32], path[PATH_MAX];
	struct stat st;
	ssize_t n;

	if (fd <= STDERR_FILENO || fstat(fd, &st) != 0 ||
	    !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
		return VERDICT_PASS;
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof(path) - 1);
	path[n < 0 ? 0 : n] = '\0';
	unsynced_bytes[fd % DESCRIPTORS] += len;
	if (strstr(kind, "sync") != NULL)
		delay_sync(fd);
	return admit_path(kind, path);
}

/* Writes at `offset`, or with -1 at the file's position. This is the path of every write, so it
 * avoids dlsym(), which a signal handler must not call. */
static ssize_t
write_parts(int fd, const struct iovec *parts, int n, off_t offset)
{
	int flags = fcntl(fd, F_GETFL);
	enum verdict verdict;
	off_t start = offset;
	ssize_t written;
	size_t len = 0;

	for (int i = 0; i < n; i++)
		len += parts[i].iov_len;
	verdict = admit((flags & O_DSYNC) != 0 ? "dsync-write" : "write", fd, len);
	if (verdict == VERDICT_FAIL)
		return -1;
	if (verdict == VERDICT_JOURNAL) {
		if (offset < 0)
			start = lseek(fd, 0, (flags & O_APPEND) != 0 ? SEEK_END : SEEK_CUR);
		journal_begin_change(fd, start, len);
	}
	written = offset < 0 ? syscall(SYS_writev, fd, parts, n) : pwritev(fd, parts, n, offset);
	if (verdict == VERDICT_JOURNAL)
		journal_end_change(fd, start, written);
	return written;
}

ssize_t
write(int fd, const void *bytes, size_t len)
{
	return write_parts(fd, &(struct iovec){ (void *)bytes, len }, 1, -1);
}

ssize_t
writev(int fd, const struct iovec *parts, int n)
{
	return write_parts(fd, parts, n, -1);
}

ssize_t
pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
	return write_parts(fd, &(struct iovec){ (void *)bytes, len }, 1, offset);
}

static int
sync_file(int fd, int (*real_sync)(int fd))
{
	enum verdict verdict = admit("sync", fd, 0);

	if (verdict != VERDICT_JOURNAL)
		return verdict == VERDICT_PASS ? real_sync(fd) : -1;
	journal_sync(fd);
	return 0;
}

int
fsync(int fd)
{
	return sync_file(fd, REAL(fsync));
}

int
fdatasync(int fd)
{
	return sync_file(fd, REAL(fdatasync));
}

int
posix_fallocate(int fd, off_t offset, off_t len)
{
	enum verdict verdict = admit("allocate", fd, 0);
	int error;

	if (verdict != VERDICT_JOURNAL)
		return verdict == VERDICT_PASS ? REAL(posix_fallocate)(fd, offset, len) : errno;
	journal_begin_change(fd, 0, 0);
	error = REAL(posix_fallocate)(fd, offset, len);
	journal_end_change(fd, 0, 0);
	return error;
}

/* The journal needs no record, because it compares the entries of directories. */
int
rename(const char *from, const char *to)
{
	return admit_path("rename", to) == VERDICT_FAIL ? -1 : REAL(rename)(from, to);
}

int
mkdir(const char *path, mode_t mode)
{
	int result = REAL(mkdir)(path, mode);

	if (result == 0 && journal_covers(path))
		journal_add_directory(path);
	return result;
}
