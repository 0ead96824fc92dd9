/* Events to a file or a stream. The file is opened each time, so that whoever rotates it
 * need not say so. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "opa/decision_log/internal.h"

enum {
	STALL_POLL_MS = 100,
	FILE_MODE = 0640,
};

/* Whoever reads the stream may have stopped: he is waited for until the program ends. So
 * much as a pipe takes at once is written when it has room. */
static enum err
write_patiently(const struct lines *lines, int fd, struct str text,
    struct diag *diag)
{
	struct pollfd ready = { .fd = fd, .events = POLLOUT };

	while (text.len > 0) {
		int n = poll(&ready, 1, STALL_POLL_MS);
		ssize_t done;

		if (n == 0 && atomic_load(lines->stopping))
			return err_set(diag, ERR_TIMEOUT, "nobody reads them");
		if (n == 0 || (n < 0 && errno == EINTR))
			continue;
		done = write(fd, text.p, MIN(text.len, (size_t)PIPE_BUF));
		if (done < 0 && errno != EINTR && errno != EAGAIN)
			return err_errno(diag, "decision log");
		done = MAX(done, 0);
		text = str_from(text.p + done, text.len - (size_t)done);
	}
	return OK;
}

void
lines_write(struct lines *lines, struct str events, struct ledger_count *count)
{
	uint64_t n = spool_count(events);
	struct diag diag = { 0 };
	int fd = lines->stream;
	enum err e = OK;

	if (events.len == 0)
		return;
	/* A named pipe that nobody reads would be waited for when it is opened. */
	if (lines->path != NULL)
		fd = open(lines->path, O_WRONLY | O_APPEND | O_CREAT |
		    O_CLOEXEC | O_NOCTTY | O_NONBLOCK, FILE_MODE);
	if (fd < 0)
		e = err_errno(&diag, lines->path);
	if (e == OK && lines->torn)
		e = write_patiently(lines, fd, STR("\n"), &diag);
	if (e == OK) {
		e = write_patiently(lines, fd, events, &diag);
		lines->torn = e != OK;
	}
	if (lines->path != NULL && fd >= 0)
		IGNORE_RESULT(close(fd));
	if (e == OK) {
		count->written += n;
		return;
	}
	count->lost += n;
	IGNORE_RESULT(snprintf(count->why, sizeof(count->why), "%s", diag.text));
}
