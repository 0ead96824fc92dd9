/* Writes the undo journal. It uses stdio, whose calls disk_faults.c does not intercept, and aborts
 * on any error. */
#include "disk_journal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void
require(bool holds, const char *action)
{
	if (holds)
		return;
	fprintf(stderr, "disk journal: cannot %s: %s\n", action, strerror(errno));
	abort();
}

static void
get_path(ino_t inode, const char *suffix, char out[PATH_MAX])
{
	snprintf(out, PATH_MAX, "%s.journal/%llu%s", getenv("CHAOS_VOLUME"),
	    (unsigned long long)inode, suffix);
}

/* Links a file into the journal, which also prevents the reuse of its inode. Returns false if the
 * file has been removed. */
static bool
keep_file(int dir_fd, const char *name, ino_t inode)
{
	char path[PATH_MAX];

	get_path(inode, "", path);
	if (linkat(dir_fd, name, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0 || errno == EEXIST)
		return true;
	require(errno == ENOENT, "link a file");
	return false;
}

/* Appends a record with the current bytes of a range, as far as the file has them. */
static void
add_record(int fd, bool is_durable, off_t offset, size_t len)
{
	struct journal_record record = { .is_durable = is_durable, .offset = offset };
	char name[32], path[PATH_MAX], *bytes = malloc(len + 1);
	struct stat st;
	FILE *undo;
	int source;

	/* `fd` may be open only for writing. */
	snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
	source = open(name, O_RDONLY | O_CLOEXEC);
	require(bytes != NULL && source >= 0 && fstat(fd, &st) == 0, "open a file");
	record.file_size = st.st_size;
	record.len = pread(source, bytes, len, offset);
	require(record.len >= 0, "read a file");
	close(source);
	if (keep_file(AT_FDCWD, name, st.st_ino)) {
		get_path(st.st_ino, ".undo", path);
		undo = fopen(path, "ae");
		require(undo != NULL, "open the records of a file");
		fwrite(&record, sizeof(record), 1, undo);
		fwrite(bytes, 1, (size_t)record.len, undo);
		require(!ferror(undo) && fclose(undo) == 0, "write a record");
	}
	free(bytes);
}

static void
save_entries(int fd, ino_t inode)
{
	char temp_path[PATH_MAX], path[PATH_MAX];
	DIR *dir = fdopendir(openat(fd, ".", O_RDONLY | O_CLOEXEC));
	struct dirent *entry;
	FILE *out;

	get_path(inode, ".new", temp_path);
	get_path(inode, ".entries", path);
	out = fopen(temp_path, "we");
	require(dir != NULL && out != NULL, "list a directory");
	while ((entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name;
		struct stat st;

		if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
		    fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		if (S_ISDIR(st.st_mode) || (S_ISREG(st.st_mode) && keep_file(fd, name, st.st_ino)))
			fprintf(out, "%c %llu %s\n", S_ISDIR(st.st_mode) ? 'd' : 'f',
			    (unsigned long long)st.st_ino, name);
	}
	closedir(dir);
	require(fclose(out) == 0 && renameat(AT_FDCWD, temp_path, AT_FDCWD, path) == 0,
	    "write the entries of a directory");
}

bool
journal_covers(const char *path)
{
	const char *volume = getenv("CHAOS_VOLUME");
	size_t len = volume == NULL ? 0 : strlen(volume);

	return len != 0 && strncmp(path, volume, len) == 0 &&
	    (path[len] == '/' || path[len] == '\0');
}

void
journal_begin_change(int fd, off_t offset, size_t len)
{
	pthread_mutex_lock(&lock);
	add_record(fd, false, offset, len);
}

void
journal_end_change(int fd, off_t offset, ssize_t written)
{
	int error = errno;

	if (written > 0 && (fcntl(fd, F_GETFL) & O_DSYNC) != 0)
		add_record(fd, true, offset, (size_t)written);
	pthread_mutex_unlock(&lock);
	errno = error;
}

void
journal_sync(int fd)
{
	char path[PATH_MAX];
	struct stat st;

	pthread_mutex_lock(&lock);
	require(fstat(fd, &st) == 0, "sync");
	if (S_ISDIR(st.st_mode)) {
		save_entries(fd, st.st_ino);
	} else {
		get_path(st.st_ino, ".undo", path);
		unlink(path);
	}
	pthread_mutex_unlock(&lock);
}

void
journal_add_directory(const char *path)
{
	char entries_path[PATH_MAX];
	struct stat st;

	require(stat(path, &st) == 0, "add a directory");
	get_path(st.st_ino, ".entries", entries_path);
	unlink(entries_path);
}
