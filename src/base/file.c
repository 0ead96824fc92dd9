/* Whole-file I/O, including atomic replacement by write, fsync and rename. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/rng.h"

enum {
	FILE_CHUNK = 1 << 16,
	FILE_TREE_FDS = 16, /* descriptors that nftw may hold open */
};

static enum err
file_fail(struct diag *diag, const char *path)
{
	enum err e = errno == ENOENT ? ERR_NOTFOUND : ERR_IO;

	return err_at(diag, e, path, 0, 0, "%s", strerror(errno));
}

static enum err
file_read_fd(int fd, const char *path, size_t max, struct buf *buf, struct diag *diag)
{
	size_t start = buf->len;

	for (;;) {
		ssize_t n;

		if (buf->len == buf->cap)
			buf_reserve(buf, FILE_CHUNK);
		n = read(fd, buf->data + buf->len, MIN(buf->cap - buf->len, (size_t)FILE_CHUNK));
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0) {
			buf->len = start;
			return file_fail(diag, path);
		}
		if (n == 0)
			return OK;
		buf->len += (size_t)n;
		if (buf->len - start > max) {
			buf->len = start;
			return err_at(diag, ERR_LIMIT, path, 0, 0, "larger than %zu bytes", max);
		}
	}
}

enum err
file_read(const char *path, size_t max, struct buf *buf, struct diag *diag)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	enum err e;

	if (fd < 0)
		return file_fail(diag, path);
	e = file_read_fd(fd, path, max, buf, diag);
	close(fd);
	return e;
}

enum err
file_read_regular(const char *path, size_t max, struct buf *buf, struct diag *diag)
{
	/* O_NONBLOCK keeps open() and read() from blocking on a FIFO. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct stat st;
	enum err e;

	if (fd < 0)
		return file_fail(diag, path);
	if (fstat(fd, &st) != 0)
		e = file_fail(diag, path);
	else if (!S_ISREG(st.st_mode))
		e = err_at(diag, ERR_INVAL, path, 0, 0, "not a regular file");
	else
		e = file_read_fd(fd, path, max, buf, diag);
	close(fd);
	return e;
}

void
file_open_standard(void)
{
	int fd;

	do {
		fd = open("/dev/null", O_RDWR);
	} while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

enum err
file_check_private(const char *path, struct diag *diag)
{
	struct stat st;

	if (stat(path, &st) != 0 || (st.st_mode & (S_IWGRP | S_IRWXO)) == 0)
		return OK;
	return err_at(diag, ERR_DENIED, path, 0, 0,
	    "other users can read or modify this secret (mode %03o): run chmod 600 on it (in a "
	    "Kubernetes volume, set defaultMode: 0440), and replace it if it may have leaked",
	    (unsigned)st.st_mode & 0777);
}

bool
file_is_volume_internal(const char *name)
{
	return name[0] == '.' && name[1] == '.' &&
	    ((name[2] >= '0' && name[2] <= '9') || strncmp(name + 2, "data", 4) == 0);
}

uint64_t
file_stamp(const char *path, uint64_t sum)
{
	struct stat st;

	if (stat(path, &st) != 0)
		memset(&st, 0, sizeof(st));
	sum = rng_mix(sum ^ (uint64_t)st.st_ino);
	sum = rng_mix(sum ^ (uint64_t)st.st_size);
	sum = rng_mix(sum ^ (uint64_t)st.st_ctim.tv_sec);
	return rng_mix(sum ^ (uint64_t)st.st_ctim.tv_nsec);
}

bool
file_watch_poll(struct file_watch *watch, uint64_t stamp)
{
	bool same = stamp == watch->last_polled;

	watch->last_polled = stamp;
	if (!same || stamp == watch->last_reported)
		return false;
	watch->last_reported = stamp;
	return true;
}

enum err
file_write_all(int fd, const void *p, size_t len, struct diag *diag)
{
	const char *at = p;

	while (len > 0) {
		ssize_t n = write(fd, at, len);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return err_errno(diag, "write");
		at += n;
		len -= (size_t)n;
	}
	return OK;
}

enum err
file_write(const char *path, const void *p, size_t len, struct diag *diag)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
	enum err e;

	if (fd < 0)
		return err_errno(diag, path);
	e = file_write_all(fd, p, len, diag);
	if (close(fd) != 0 && e == OK)
		e = err_errno(diag, path);
	return e;
}

enum err
file_sync_dir(const char *path, struct diag *diag)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	enum err e = OK;

	if (fd < 0)
		return file_fail(diag, path);
	if (fsync(fd) != 0)
		e = file_fail(diag, path);
	close(fd);
	return e;
}

static enum err
file_write_temp(const char *temp_path, mode_t mode, const void *p, size_t len, struct diag *diag)
{
	enum err e;
	int fd;

	/* With O_EXCL, this prevents writing to a planted file or through a
	 * symbolic link. */
	(void)unlink(temp_path);
	fd = open(temp_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return file_fail(diag, temp_path);
	e = file_write_all(fd, p, len, NULL);
	if (e != OK || (mode != 0600 && fchmod(fd, mode) != 0) || fsync(fd) != 0)
		e = file_fail(diag, temp_path);
	if (close(fd) != 0 && e == OK)
		e = file_fail(diag, temp_path);
	return e;
}

static enum err
file_replace(const char *path, mode_t mode, const void *p, size_t len, struct diag *diag)
{
	char temp_path[PATH_MAX], parent[PATH_MAX];
	enum err e;

	if (snprintf(temp_path, sizeof(temp_path), "%s.new", path) >= (int)sizeof(temp_path))
		return err_at(diag, ERR_LIMIT, path, 0, 0, "path too long");
	(void)snprintf(parent, sizeof(parent), "%s", path);
	e = file_write_temp(temp_path, mode, p, len, diag);
	if (e != OK)
		goto out;
	if (rename(temp_path, path) != 0) {
		e = file_fail(diag, path);
		goto out;
	}
	return file_sync_dir(dirname(parent), diag);
out:
	(void)unlink(temp_path);
	return e;
}

enum err
file_write_atomic(const char *path, const void *p, size_t len, struct diag *diag)
{
	return file_replace(path, 0600, p, len, diag);
}

enum err
file_write_public(const char *path, const void *p, size_t len, struct diag *diag)
{
	return file_replace(path, 0644, p, len, diag);
}

/* Creates one directory, unless it exists. A power loss would take a new directory away with all
 * its files, however they were synced, until its parent is synced too. */
static enum err
file_make_dir(const char *path, struct diag *diag)
{
	char copy[PATH_MAX];
	const char *parent;

	if (mkdir(path, 0700) != 0)
		return errno == EEXIST ? OK : file_fail(diag, path);
	(void)snprintf(copy, sizeof(copy), "%s", path);
	parent = dirname(copy);
	/* A parent that may be written but not read cannot be opened for a sync. */
	return access(parent, R_OK) == 0 ? file_sync_dir(parent, diag) : OK;
}

enum err
file_make_dirs(const char *path, struct diag *diag)
{
	char part[PATH_MAX];
	size_t i, len = strlen(path);
	enum err e = OK;

	if (len == 0 || len >= sizeof(part))
		return err_at(diag, ERR_LIMIT, path, 0, 0, "path empty or too long");
	for (i = 1; e == OK && i <= len; i++) {
		if (path[i] != '/' && path[i] != '\0')
			continue;
		memcpy(part, path, i);
		part[i] = '\0';
		e = file_make_dir(part, diag);
	}
	return e;
}

static int
file_remove_one(const char *path, const struct stat *st, int kind, struct FTW *ftw)
{
	UNUSED(st);
	UNUSED(kind);
	UNUSED(ftw);
	return remove(path);
}

enum err
file_remove_tree(const char *path, struct diag *diag)
{
	if (nftw(path, file_remove_one, FILE_TREE_FDS, FTW_DEPTH | FTW_PHYS) != 0 &&
	    errno != ENOENT)
		return file_fail(diag, path);
	return OK;
}

void
file_close_others(int keep)
{
	int first = MAX(keep, STDERR_FILENO) + 1;

	if (keep > STDERR_FILENO + 1)
		(void)close_range(STDERR_FILENO + 1, (unsigned)keep - 1, 0);
	(void)close_range((unsigned)first, ~0U, 0);
}
