/* Watches files with inotify and debounces the events. It watches directories
 * instead of files, because editors replace a file by renaming a new one. */
#include "cli/rego/file_watch.h"

#include <errno.h>
#include <fts.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "rego/tool.h"

struct watch {
	int fd;
	size_t n; /* watched directories */
};

#define CHANGES (IN_MODIFY | IN_CREATE | IN_DELETE | IN_MOVE | IN_DELETE_SELF)

[[nodiscard]] static enum err
add_dir(struct watch *watch, const char *path, struct diag *diag)
{
	if (watch->n >= WATCH_FOLDERS_MAX)
		return err_set(diag, ERR_LIMIT, "--watch: too many directories (at most %d)",
		    WATCH_FOLDERS_MAX);
	/* A directory that has disappeared is a change, not an error. */
	if (inotify_add_watch(watch->fd, path, CHANGES) < 0 && errno != ENOENT)
		return err_errno(diag, path);
	watch->n++;
	return OK;
}

[[nodiscard]] static enum err
add_path(struct watch *watch, const char *path, struct diag *diag)
{
	char *name = mem_strdup(path);
	FTS *fts = fts_open((char *[]){ name, NULL }, FTS_LOGICAL | FTS_NOCHDIR, NULL);
	enum err e = fts != NULL ? OK : err_errno(diag, path);
	FTSENT *entry;

	while (e == OK && (entry = fts_read(fts)) != NULL) {
		if (entry->fts_info == FTS_D)
			e = add_dir(watch, entry->fts_path, diag);
		else if (entry->fts_level == 0 && entry->fts_info != FTS_DP)
			e = add_dir(watch, dirname(name), diag);
	}
	if (fts != NULL)
		(void)fts_close(fts);
	mem_free(name);
	return e;
}

enum err
watch_new(const char *const *paths, size_t n, struct watch **ret, struct diag *diag)
{
	struct watch *watch = mem_zalloc(sizeof(*watch));
	struct str prefix;
	enum err e = OK;

	watch->fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	if (watch->fd < 0)
		e = err_errno(diag, "inotify");
	for (size_t i = 0; i < n && e == OK; i++)
		e = add_path(watch, load_split(paths[i], &prefix), diag);
	if (e != OK) {
		watch_free(watch);
		return e;
	}
	*ret = watch;
	return OK;
}

void
watch_free(struct watch *watch)
{
	if (watch == NULL)
		return;
	if (watch->fd >= 0)
		close(watch->fd);
	mem_free(watch);
}

static bool
drain_events(const struct watch *watch)
{
	char events[4096] __attribute__((aligned(8)));
	bool changed = false;

	while (read(watch->fd, events, sizeof(events)) > 0)
		changed = true;
	return changed;
}

bool
watch_has_changed(struct watch *watch)
{
	struct pollfd fd = { .fd = watch->fd, .events = POLLIN };
	int n = 0;

	while (drain_events(watch) && n++ < WATCH_CHANGES_MAX)
		(void)poll(&fd, 1, WATCH_QUIET_MS);
	return n > 0;
}

bool
watch_wait(struct watch *watch, struct buf *message)
{
	struct pollfd fds[] = { { .fd = watch->fd, .events = POLLIN }, { .events = POLLIN } };
	struct signalfd_siginfo signal;
	sigset_t stop_signals, old_mask;
	bool interrupted;

	sigemptyset(&stop_signals);
	sigaddset(&stop_signals, SIGINT);
	sigaddset(&stop_signals, SIGTERM);
	sigprocmask(SIG_BLOCK, &stop_signals, &old_mask);
	fds[1].fd = signalfd(-1, &stop_signals, SFD_CLOEXEC | SFD_NONBLOCK);
	command_print(message);
	while (poll(fds, ARRAY_LEN(fds), -1) < 0 && errno == EINTR)
		;
	/* Consume the signal, so that it does not terminate the process when
	 * unblocked. */
	interrupted = read(fds[1].fd, &signal, sizeof(signal)) > 0;
	close(fds[1].fd);
	sigprocmask(SIG_SETMASK, &old_mask, NULL);
	return !interrupted && watch_has_changed(watch);
}
