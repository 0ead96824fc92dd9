/* Disk fault injection: an LD_PRELOAD library that intercepts a daemon's
 * write and sync calls.
 *
 * The file named by CHAOS_DISK holds the current mode and may change at any
 * time: "slow MS", "hang", "fail", "full", or nothing. The Raft log writes with
 * Linux AIO. A helper thread delays those submissions, so that the caller
 * continues as it would with a slow disk. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { POLL_US = 10000, US_PER_MS = 1000 };

typedef long syscall_fn(long number, ...);

static syscall_fn *
real_syscall(void)
{
	static syscall_fn *real;

	if (real == NULL)
		real = (syscall_fn *)dlsym(RTLD_NEXT, "syscall");
	return real;
}

/* Reads the current fault mode. An empty string means a healthy disk. */
static void
read_mode(char mode[32])
{
	const char *path = getenv("CHAOS_DISK");
	int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : read(fd, mode, 31);

	if (fd >= 0)
		close(fd);
	mode[n < 0 ? 0 : n] = '\0';
}

/* Returns false and sets errno if writes fail in this mode. */
static bool
accepts_writes(const char *mode)
{
	if (strncmp(mode, "fail", 4) == 0)
		errno = EIO;
	else if (strncmp(mode, "full", 4) == 0)
		errno = ENOSPC;
	else
		return true;
	return false;
}

/* Sleeps as long as the mode requires. Returns false and sets errno if the
 * write must fail. */
static bool
inject_fault(void)
{
	char mode[32];

	read_mode(mode);
	if (strncmp(mode, "slow ", 5) == 0)
		usleep((useconds_t)atoi(mode + 5) * US_PER_MS);
	while (strncmp(mode, "hang", 4) == 0) {
		usleep(POLL_US);
		read_mode(mode);
	}
	return accepts_writes(mode);
}

static bool
is_healthy(void)
{
	char mode[32];

	read_mode(mode);
	return mode[0] == '\0';
}

/* Returns true for a file from memfd_create(), which no disk can delay. */
static bool
is_in_memory(int fd)
{
	static const char prefix[] = "/memfd:";
	char path[32], name[sizeof(prefix) - 1];

	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	return readlink(path, name, sizeof(name)) == (ssize_t)sizeof(name) &&
	    memcmp(name, prefix, sizeof(name)) == 0;
}

/* Synchronous writes, as LMDB uses them. */

/* Defines a wrapper for `name` that injects the fault before the real call. */
#define INTERCEPT(type, name, params, args) \
	type name params; \
	type name params \
	{ \
		static type(*real) params; \
\
		if (real == NULL) \
			real = (type(*) params)dlsym(RTLD_NEXT, #name); \
		if (is_healthy() || is_in_memory(fd)) \
			return real args; \
		return inject_fault() ? real args : -1; \
	}
INTERCEPT(int, fsync, (int fd), (fd))
INTERCEPT(int, fdatasync, (int fd), (fd))
INTERCEPT(ssize_t, pwrite, (int fd, const void *p, size_t n, off_t at), (fd, p, n, at))
INTERCEPT(ssize_t, pwrite64, (int fd, const void *p, size_t n, off64_t at), (fd, p, n, at))
INTERCEPT(ssize_t, pwritev, (int fd, const struct iovec *v, int n, off_t at), (fd, v, n, at))
INTERCEPT(ssize_t, pwritev64, (int fd, const struct iovec *v, int n, off64_t at), (fd, v, n, at))

/* Linux AIO, as the Raft log uses it. */

struct delayed_io {
	long context;
	struct iocb *iocb; /* Owned by the caller; valid until its completion event. */
};

static void *
submit_delayed(void *data)
{
	struct delayed_io *io = data;

	/* io_submit() has already reported success, so this write can only be
	 * delayed. */
	inject_fault();
	while (real_syscall()(SYS_io_submit, io->context, 1L, &io->iocb) != 1) {
		io->iocb->aio_rw_flags &= ~RWF_NOWAIT;
		usleep(POLL_US);
	}
	free(io);
	return NULL;
}

static long
submit(long context, long n, struct iocb **iocbs)
{
	char mode[32];
	long i;

	read_mode(mode);
	if (!accepts_writes(mode))
		return -1;
	for (i = 0; i < n; i++) {
		struct delayed_io *io = malloc(sizeof(*io));
		pthread_t thread;

		if (io == NULL)
			break;
		*io = (struct delayed_io){ context, iocbs[i] };
		if (pthread_create(&thread, NULL, submit_delayed, io) != 0) {
			free(io);
			break;
		}
		pthread_detach(thread);
	}
	if (i == 0)
		errno = EAGAIN;
	return i == 0 ? -1 : i;
}

long
syscall(long number, ...)
{
	long a[6];
	va_list ap;

	va_start(ap, number);
	for (int i = 0; i < 6; i++)
		a[i] = va_arg(ap, long);
	va_end(ap);
	if (number == SYS_io_submit && !is_healthy())
		return submit(a[0], a[1], (struct iocb **)a[2]);
	return real_syscall()(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
