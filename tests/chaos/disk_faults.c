/* Disk fault injection: an LD_PRELOAD library that intercepts the calls with which LMDB and
 * base/file.c write, sync, allocate and rename files.
 *
 * The file named by CHAOS_DISK holds the current mode and may change at any time: "slow MS",
 * "hang", "fail", "full", or nothing. Sockets, pipes and the standard streams are not affected,
 * and neither is the directory CHAOS_TMPFS, which stands for a file system in memory. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { POLL_US = 10000, US_PER_MS = 1000, MODE_MAX = 32 };

/* Returns the function of the C library that this library hides. */
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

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

/* Sleeps as long as the mode requires. Returns false and sets errno if the call must fail. */
static bool
admit_path(const char *path)
{
	char mode[MODE_MAX];

	if (has_prefix(path, "/memfd:") || has_prefix(path, getenv("CHAOS_TMPFS")))
		return true;
	read_mode(mode);
	if (has_prefix(mode, "slow "))
		usleep((useconds_t)atoi(mode + strlen("slow ")) * US_PER_MS);
	while (has_prefix(mode, "hang")) {
		usleep(POLL_US);
		read_mode(mode);
	}
	if (has_prefix(mode, "fail"))
		errno = EIO;
	else if (has_prefix(mode, "full"))
		errno = ENOSPC;
	else
		return true;
	return false;
}

/* Calls admit_path() if `fd` is a regular file or a directory. */
static bool
admit(int fd)
{
	char link[32], path[PATH_MAX];
	struct stat st;
	ssize_t n;

	if (fd <= STDERR_FILENO || fstat(fd, &st) != 0 ||
	    !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
		return true;
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof(path) - 1);
	path[n < 0 ? 0 : n] = '\0';
	return admit_path(path);
}

/* Uses syscall(), because a signal handler may call write() and must not call dlsym(). */
ssize_t
write(int fd, const void *bytes, size_t len)
{
	return admit(fd) ? syscall(SYS_write, fd, bytes, len) : -1;
}

ssize_t
writev(int fd, const struct iovec *parts, int n)
{
	return admit(fd) ? REAL(writev)(fd, parts, n) : -1;
}

ssize_t
pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
	return admit(fd) ? REAL(pwrite)(fd, bytes, len, offset) : -1;
}

int
fsync(int fd)
{
	return admit(fd) ? REAL(fsync)(fd) : -1;
}

int
fdatasync(int fd)
{
	return admit(fd) ? REAL(fdatasync)(fd) : -1;
}

int
posix_fallocate(int fd, off_t offset, off_t len)
{
	return admit(fd) ? REAL(posix_fallocate)(fd, offset, len) : errno;
}

int
rename(const char *from, const char *to)
{
	return admit_path(to) ? REAL(rename)(from, to) : -1;
}
