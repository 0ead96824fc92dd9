/* File utilities: size-limited reads, atomic and durable writes, and change
 * detection by polling.
 *
 * Unless stated otherwise, a failed system call is reported as ERR_NOTFOUND
 * (for ENOENT) or ERR_IO. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

/* Appends the file's contents to `buf`. Returns ERR_LIMIT if the file is larger
 * than `max` bytes. On error, `buf` is unchanged. */
[[nodiscard]] enum err file_read(const char *path, size_t max, struct buf *buf, struct diag *diag);
/* Works like file_read() for a path that another process controls. Never blocks
 * on a FIFO or device, and returns ERR_INVAL unless the path is a regular file. */
[[nodiscard]] enum err file_read_regular(const char *path, size_t max, struct buf *buf,
    struct diag *diag);
/* Opens /dev/null for each of stdin, stdout and stderr that is closed.
 * Otherwise a later file or socket would get that descriptor and receive
 * printed output. */
void file_open_standard(void);
/* Returns ERR_DENIED if the file is group-writable or accessible to other
 * users. Returns OK if stat() fails; reading the file reports that error. */
[[nodiscard]] enum err file_check_private(const char *path, struct diag *diag);

/* Returns true for "..data" and "..TIMESTAMP", in which the kubelet keeps the files
 * of a ConfigMap or Secret volume. The volume's other entries link into them. */
bool file_is_volume_internal(const char *name);

/* Debounced change detection for files that another process writes. */
struct file_watch {
	uint64_t last_polled,
	    last_reported; /* stamps at the last poll and at the last reported change */
};
/* Returns a hash of the file's inode, size and ctime. To cover several files,
 * pass the previous result as `sum`; start with 0. */
uint64_t file_stamp(const char *path, uint64_t sum);
/* Returns true once per change, after two consecutive polls saw the same stamp.
 * The delay gives the writer time to finish. */
bool file_watch_poll(struct file_watch *watch, uint64_t stamp);

/* Replaces the file atomically, with mode 0600: writes a temporary file, syncs
 * it, renames it and syncs the directory. A crash leaves the complete old or
 * new file. */
[[nodiscard]] enum err file_write_atomic(const char *path, const void *p, size_t len,
    struct diag *diag);
/* Works like file_write_atomic(), with mode 0644. */
[[nodiscard]] enum err file_write_public(const char *path, const void *p, size_t len,
    struct diag *diag);
/* Writes to a user-specified output path, which may be a device, pipe or
 * symbolic link. A new file gets mode 0666 minus the umask. Not atomic. Fails
 * with ERR_IO. */
[[nodiscard]] enum err file_write(const char *path, const void *p, size_t len, struct diag *diag);
/* Syncs a directory, so that a rename in it is durable. */
[[nodiscard]] enum err file_sync_dir(const char *path, struct diag *diag);
/* Creates the directory `path` and any missing parents, with mode 0700. Those that it creates
 * are durable when it returns. */
[[nodiscard]] enum err file_make_dirs(const char *path, struct diag *diag);
/* Writes all bytes to `fd`, retrying after EINTR and short writes. Fails with
 * ERR_IO. */
[[nodiscard]] enum err file_write_all(int fd, const void *p, size_t len, struct diag *diag);
/* Removes a file or directory recursively, without following symbolic links. A
 * missing path is not an error. */
[[nodiscard]] enum err file_remove_tree(const char *path, struct diag *diag);
/* Closes all descriptors except `keep` and the standard streams. Intended for a
 * child that forks without exec. */
void file_close_others(int keep);
