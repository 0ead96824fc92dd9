/* Decision log sink that writes JSON lines to a file or stream. The file is
 * reopened for each batch, so log rotation needs no signal. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/control_chars.h"
#include "opa/decision_log/internal.h"

enum {
	STALL_POLL_MS = 100,
	FILE_MODE = 0640,
};

/* Writes all of `text`, waiting for a stalled reader until shutdown. Writes of
 * at most PIPE_BUF bytes do not block once poll() reports room. They end with a
 * line if possible, so that another log on the same stream cannot split an event. */
static enum err
write_all(const struct file_sink *sink, int fd, struct str text, struct diag *diag)
{
	struct pollfd ready = { .fd = fd, .events = POLLOUT };

	while (text.len > 0) {
		int n = poll(&ready, 1, STALL_POLL_MS);
		size_t len = MIN(text.len, (size_t)PIPE_BUF);
		const char *newline = memrchr(text.p, '\n', len);
		ssize_t done;

		if (n == 0 && atomic_load(sink->stopping))
			return err_set(diag, ERR_TIMEOUT, "the reader of the log has stalled");
		if (n == 0 || (n < 0 && errno == EINTR))
			continue;
		done = write(fd, text.p, newline != NULL ? (size_t)(newline - text.p) + 1 : len);
		if (done < 0 && errno != EINTR && errno != EAGAIN)
			return err_errno(diag, "decision log");
		done = MAX(done, 0);
		text = str_from(text.p + done, text.len - (size_t)done);
	}
	return OK;
}

void
file_sink_write(struct file_sink *sink, struct str events, struct decision_log_counts *count)
{
	uint64_t n = spool_count(events);
	struct diag diag = { 0 };
	int fd = sink->stream;
	enum err e = OK;

	if (events.len == 0)
		return;
	/* Without O_NONBLOCK, opening a FIFO that has no reader would block. */
	if (sink->path != NULL)
		fd = open(sink->path,
		    O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK, FILE_MODE);
	if (fd < 0)
		e = err_errno(&diag, sink->path);
	if (e == OK && sink->torn)
		e = write_all(sink, fd, STR("\n"), &diag);
	if (e == OK) {
		struct buf escaped = { 0 };

		control_chars_escape(events, &escaped);
		e = write_all(sink, fd, buf_str(&escaped), &diag);
		buf_fini(&escaped);
		sink->torn = e != OK;
	}
	if (sink->path != NULL && fd >= 0)
		(void)close(fd);
	if (e == OK) {
		count->written += n;
		return;
	}
	count->lost += n;
	(void)snprintf(count->reason, sizeof(count->reason), "%s", diag.text);
}
