/* File change notification for --watch. */
#pragma once

#include "cli/core/command.h"

enum {
	WATCH_FOLDERS_MAX = 10000,
	WATCH_QUIET_MS = 100, /* debounce interval */
	WATCH_CHANGES_MAX = 100, /* maximum debounce intervals per change */
};

struct watch;

/* Starts watching the directories of `paths`, which may have a data prefix
 * ("a.b:path"). Returns ERR_LIMIT above WATCH_FOLDERS_MAX directories, or a
 * system error. The caller frees `*ret` with watch_free. */
[[nodiscard]] enum err watch_new(const char *const *paths, size_t n, struct watch **ret,
    struct diag *diag);
void watch_free(struct watch *watch); /* accepts NULL */
/* Returns true if a file changed since the last call, after waiting for the
 * changes to settle. */
bool watch_has_changed(struct watch *watch);
/* Prints `message` and blocks until a file changes. Returns false on SIGINT or
 * SIGTERM, which interrupt the wait instead of terminating the process. */
bool watch_wait(struct watch *watch, struct buf *message);
