/* Waiting until files that a command reads are changed. */
#pragma once

#include "cli/core/command.h"

enum {
	WATCH_FOLDERS_MAX = 10000,
	WATCH_QUIET_MS = 100, /* without a change: then an editor is done */
	WATCH_CHANGES_MAX = 100, /* such pauses are waited for, no more */
};

struct watch;

/* Looks at the folders of the paths (as of the command line: "a.b:path") from
 * now on. ERR_IO with the reason. */
MUST_CHECK enum err watch_new(const char *const *paths, size_t n,
    struct watch **ret, struct diag *diag);
void watch_free(struct watch *watch); /* accepts NULL */
/* Was something changed since? If so, it waits until the changes end. */
bool watch_has_changed(struct watch *watch);
/* Says so, and waits for a change; false if the user ended it (SIGINT, SIGTERM),
 * which from then on ends this and not the process. */
bool watch_wait(struct watch *watch, struct buf *said);
