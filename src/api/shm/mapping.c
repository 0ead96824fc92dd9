/* Memory-mapped shared files (mmap), and a SIGBUS handler that survives their
 * truncation. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/shm/internal.h"

enum { DIR_MODE = 0755, PERMISSIONS = 07777 };

bool
circuit_path(char out[CIRCUIT_PATH_MAX], const char *dir, const char *name, unsigned number)
{
	const char *placeholder = strstr(name, "%u");
	int n;

	if (placeholder == NULL)
		n = snprintf(out, CIRCUIT_PATH_MAX, "%s/%s", dir, name);
	else
		n = snprintf(out, CIRCUIT_PATH_MAX, "%s/%.*s%u", dir, (int)(placeholder - name),
		    name, number);
	return n > 0 && n < CIRCUIT_PATH_MAX;
}

enum err
circuit_dir_create(const char *dir, struct diag *diag)
{
	char part[CIRCUIT_PATH_MAX];
	size_t i, len = strlen(dir);
	struct stat st;

	if (len == 0 || len >= sizeof(part))
		return err_set(diag, ERR_LIMIT, "%s: path is too long", dir);
	for (i = 1; i <= len; i++) {
		if (dir[i] != '/' && dir[i] != '\0')
			continue;
		memcpy(part, dir, i);
		part[i] = '\0';
		/* Override the umask, because applications of other users need access. */
		if (mkdir(part, DIR_MODE) == 0 ? chmod(part, DIR_MODE) != 0 : errno != EEXIST)
			return err_errno(diag, part);
	}
	if (stat(dir, &st) != 0)
		return err_errno(diag, dir);
	if ((st.st_uid != geteuid() && st.st_uid != 0) || (st.st_mode & (S_IWGRP | S_IWOTH)) != 0)
		return err_set(diag, ERR_DENIED, "%s: directory is writable by other users", dir);
	return OK;
}

/* Files */

/* Opens an existing file if it has the expected attributes, or returns -1.
 * O_NONBLOCK avoids waiting for a file lease that its owner may hold. */
static int
open_existing(const char *path, unsigned uid, unsigned mode, size_t size)
{
	struct stat st;
	int fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

	if (fd < 0)
		return -1;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == uid &&
	    (st.st_mode & PERMISSIONS) == mode && st.st_nlink == 1 && st.st_size == (off_t)size)
		return fd;
	IGNORE_RESULT(close(fd));
	return -1;
}

/* Creates the file under a temporary name and renames it, so that it appears
 * atomically. */
static enum err
open_new(const char *path, unsigned uid, unsigned mode, size_t size, int *ret_fd, struct diag *diag)
{
	char temp[CIRCUIT_PATH_MAX + 8];
	enum err e;
	int fd;

	IGNORE_RESULT(snprintf(temp, sizeof(temp), "%s.new", path));
	if (unlink(temp) != 0 && errno != ENOENT)
		return err_errno(diag, temp);
	fd = open(temp, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0)
		return err_errno(diag, temp);
	/* Change the owner last, because the file cannot be modified afterwards. */
	if (ftruncate(fd, (off_t)size) == 0 && fchmod(fd, mode) == 0 &&
	    (uid == geteuid() || fchown(fd, uid, (gid_t)-1) == 0) && rename(temp, path) == 0) {
		*ret_fd = fd;
		return OK;
	}
	e = errno != EPERM ? err_errno(diag, path) :
			     err_set(diag, ERR_DENIED,
				 "%s: no permission to change the owner to user %u", path, uid);
	IGNORE_RESULT(unlink(temp));
	IGNORE_RESULT(close(fd));
	return e;
}

enum err
circuit_file_open(const char *path, unsigned uid, unsigned mode, size_t size, size_t reserved,
    struct circuit_file *ret, struct diag *diag)
{
	struct circuit_file file = { .size = size };
	enum err e = OK;

	file.fd = open_existing(path, uid, mode, size);
	if (file.fd < 0) {
		file.fresh = true;
		e = open_new(path, uid, mode, size, &file.fd, diag);
		if (e != OK)
			return e;
	}
	e = circuit_file_reserve(&file, reserved, diag);
	if (e == OK) {
		file.map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.fd, 0);
		if (file.map == MAP_FAILED)
			e = err_errno(diag, path);
	}
	if (e != OK)
		IGNORE_RESULT(close(file.fd));
	else
		*ret = file;
	return e;
}

enum err
circuit_file_reserve(const struct circuit_file *file, size_t size, struct diag *diag)
{
	int error = size == 0 ? 0 : posix_fallocate(file->fd, 0, (off_t)size);

	if (error == 0)
		return OK;
	errno = error;
	return err_errno(diag, "cannot allocate shared memory for circuits");
}

bool
circuit_file_is_intact(const struct circuit_file *file)
{
	struct stat st;

	return fstat(file->fd, &st) == 0 && st.st_nlink != 0 && st.st_size == (off_t)file->size;
}

void
circuit_file_close(struct circuit_file *file)
{
	if (file->map == NULL)
		return;
	IGNORE_RESULT(munmap(file->map, file->size));
	IGNORE_RESULT(close(file->fd));
	*file = (struct circuit_file){ .fd = -1 };
}

/* SIGBUS protection */

/* The signal handler may read these at any time, so `size` is set before `base`. */
static struct guard {
	_Atomic(char *) base;
	_Atomic size_t size;
	atomic_bool hit;
} guards[SIGBUS_GUARDS_MAX];
static struct sigaction previous_action;

/* Replaces a guarded mapping with zero pages. For any other address it restores
 * the previous handler, which runs when the instruction faults again. */
static void
on_sigbus(int number, siginfo_t *info, void *context)
{
	char *at = info->si_addr;
	int saved = errno;
	size_t i;

	UNUSED(context);
	for (i = 0; i < SIGBUS_GUARDS_MAX; i++) {
		char *base = atomic_load(&guards[i].base);
		size_t size = atomic_load(&guards[i].size);

		if (base == NULL || at < base || at >= base + size ||
		    mmap(base, size, PROT_READ | PROT_WRITE,
			MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) == MAP_FAILED)
			continue;
		atomic_store(&guards[i].hit, true);
		errno = saved;
		return;
	}
	IGNORE_RESULT(sigaction(number, &previous_action, NULL));
	errno = saved;
}

enum err
sigbus_guard_open(void *map, size_t size, unsigned *ret_guard, struct diag *diag)
{
	struct sigaction action = { .sa_sigaction = on_sigbus, .sa_flags = SA_SIGINFO }, current;
	unsigned i;

	MUST(sigaction(SIGBUS, &action, &current) == 0);
	if ((current.sa_flags & SA_SIGINFO) == 0 || current.sa_sigaction != on_sigbus)
		previous_action = current;
	for (i = 0; i < SIGBUS_GUARDS_MAX; i++) {
		if (atomic_load(&guards[i].base) != NULL)
			continue;
		atomic_store(&guards[i].hit, false);
		atomic_store(&guards[i].size, size);
		atomic_store(&guards[i].base, (char *)map);
		*ret_guard = i;
		return OK;
	}
	return err_set(diag, ERR_LIMIT, "more than %d rings", SIGBUS_GUARDS_MAX);
}

bool
sigbus_guard_triggered(unsigned guard)
{
	return atomic_load(&guards[guard].hit);
}

void
sigbus_guard_close(unsigned guard)
{
	atomic_store(&guards[guard].base, NULL);
}
