/* An undo journal of everything that a power loss would discard. power_loss.py applies it after
 * the process has ended.
 *
 * It covers the directory tree CHAOS_VOLUME. Its files are in CHAOS_VOLUME.journal, and are named
 * after inode numbers:
 *
 *   INODE          a hard link, which keeps a file whose removal is not durable
 *   INODE.undo     the changes of a file since its last sync, as struct journal_record
 *   INODE.entries  the entries of a directory at its last sync, as lines "d|f INODE NAME"
 *
 * A record precedes its change, so SIGKILL at any moment leaves a usable journal. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct journal_record {
	int64_t is_durable; /* 0: the bytes before a change; 1: those of a write with O_DSYNC */
	int64_t file_size, offset, len; /* `len` bytes follow */
};

/* Returns true if the absolute `path` is in the volume. */
bool journal_covers(const char *path);
/* Records the size of the file and the bytes that a change will replace. Other changes and syncs
 * wait until journal_end_change(). */
void journal_begin_change(int fd, off_t offset, size_t len);
/* Records that `written` bytes at `offset` are durable, if `fd` has O_DSYNC. Keeps errno. */
void journal_end_change(int fd, off_t offset, ssize_t written);
/* Makes the content of a file or the entries of a directory durable. It replaces the real sync. */
void journal_sync(int fd);
/* Forgets the entries of a removed directory whose inode the new one at `path` reuses. */
void journal_add_directory(const char *path);
