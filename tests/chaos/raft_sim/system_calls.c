/* Error injection in the system calls through which the log store and LMDB
 * write. These definitions replace those of the C library in the whole program
 * (symbol interposition). A sync does nothing, because a simulated crash keeps
 * the page cache. */
#include <errno.h>
#include <sys/uio.h>
#include <unistd.h>

#include "sim.h"

/* liblmdb finds only the symbols that the program exports. */
#define EXPORTED __attribute__((visibility("default")))

static struct {
	int error; /* 0 = no call fails */
	unsigned n_before;
	bool persists, has_failed;
} injection;

void
system_calls_fail(unsigned n_before, bool persists, int error)
{
	injection.error = error;
	injection.n_before = n_before;
	injection.persists = persists;
}

bool
system_calls_restore(void)
{
	bool has_failed = injection.has_failed;

	injection.error = 0;
	injection.has_failed = false;
	return has_failed;
}

/* Returns true, and sets errno, if this call must fail. */
static bool
must_fail(void)
{
	if (injection.error == 0 || (injection.has_failed && !injection.persists))
		return false;
	if (injection.n_before > 0) {
		injection.n_before--;
		return false;
	}
	injection.has_failed = true;
	errno = injection.error;
	return true;
}

EXPORTED int
fsync(int fd)
{
	UNUSED(fd);
	return must_fail() ? -1 : 0;
}

EXPORTED int
fdatasync(int fd)
{
	return fsync(fd);
}

EXPORTED ssize_t
pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
	return must_fail() ? -1 : pwritev(fd, &(struct iovec){ (void *)bytes, len }, 1, offset);
}
