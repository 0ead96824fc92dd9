/* Double-buffered log queue: callers append to one buffer while a thread writes
 * the other to standard error. */
#include "base/log_output.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/base.h"

static const int fatal_signals[] = { SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL };

static struct {
	atomic_bool started;
	pthread_mutex_t lock; /* Protects `waiting` and `len`. Never held during I/O. */
	pthread_cond_t filled;
	char *waiting, *writing;
	size_t len;
	/* Bytes since the start. They are atomic for the sake of signal handlers. */
	_Atomic uint64_t queued, finished;
	_Atomic uint64_t stalled_at; /* `finished` when a flush last timed out. */
	_Atomic uint64_t n_dropped;
	struct sigaction previous[ARRAY_LEN(fatal_signals)];
} queue = { .lock = PTHREAD_MUTEX_INITIALIZER,
	.filled = PTHREAD_COND_INITIALIZER,
	.stalled_at = UINT64_MAX };

/* Writes whole lines of up to PIPE_BUF bytes at a time, so that other writers of the
 * same pipe cannot split a line. Returns false if a write fails. */
static bool
write_lines(const char *text, size_t len)
{
	while (len > 0) {
		size_t max = MIN(len, (size_t)PIPE_BUF);
		const char *end = memrchr(text, '\n', max);
		ssize_t n = write(STDERR_FILENO, text,
		    end == NULL ? max : (size_t)(end - text) + 1);

		if (n > 0) {
			text += n;
			len -= (size_t)n;
			queue.finished += (size_t)n;
		} else if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
			(void)poll(&(struct pollfd){ STDERR_FILENO, POLLOUT, 0 }, 1, -1);
		} else {
			break;
		}
	}
	for (size_t i = 0; i < len; i++)
		if (text[i] == '\n')
			queue.n_dropped++;
	queue.finished += len;
	return len == 0;
}

static void *
run_writer(void *unused)
{
	uint64_t n_reported = 0;

	while (queue.started) {
		char *empty = queue.writing;
		uint64_t n_new;
		size_t len;

		MUST(pthread_mutex_lock(&queue.lock) == 0);
		while (queue.len == 0)
			MUST(pthread_cond_wait(&queue.filled, &queue.lock) == 0);
		queue.writing = queue.waiting;
		queue.waiting = empty;
		len = queue.len;
		queue.len = 0;
		n_new = queue.n_dropped - n_reported;
		MUST(pthread_mutex_unlock(&queue.lock) == 0);
		if (!write_lines(queue.writing, len) || n_new == 0)
			continue;
		n_reported += n_new;
		log_error("log output was stalled or failed: dropped_lines=%llu",
		    (unsigned long long)n_new);
	}
	return unused;
}

void
log_output_write(enum log_level level, const char *text, size_t len)
{
	size_t max = LOG_QUEUE_BYTES - (level == LOG_ERROR ? 0 : LOG_ERROR_RESERVE_BYTES);

	if (!queue.started) {
		IGNORE_RESULT(write(STDERR_FILENO, text, len));
		return;
	}
	MUST(pthread_mutex_lock(&queue.lock) == 0);
	if (queue.len + len <= max) {
		memcpy(queue.waiting + queue.len, text, len);
		queue.len += len;
		queue.queued += len;
	} else {
		queue.n_dropped++;
	}
	MUST(pthread_mutex_unlock(&queue.lock) == 0);
	MUST(pthread_cond_signal(&queue.filled) == 0);
}

/* Counts sleeps instead of reading a clock, so that a pause of the whole process does
 * not use up the writer's time. */
void
log_output_flush(void)
{
	uint64_t end = queue.queued;

	if (!queue.started || queue.finished == queue.stalled_at)
		return;
	for (unsigned ms = 0; ms < LOG_FLUSH_MS; ms++) {
		if (queue.finished >= end)
			return;
		(void)poll(NULL, 0, 1);
	}
	queue.stalled_at = queue.finished;
}

uint64_t
log_output_position(void)
{
	return queue.queued;
}

bool
log_output_has_reached(uint64_t position)
{
	return !queue.started || queue.finished >= position;
}

bool
log_output_is_congested(void)
{
	return queue.queued > queue.finished + LOG_QUEUE_BYTES / 4;
}

uint64_t
log_output_dropped(void)
{
	return queue.n_dropped;
}

static void
restore_handlers(void)
{
	for (size_t i = 0; i < ARRAY_LEN(fatal_signals); i++)
		(void)sigaction(fatal_signals[i], &queue.previous[i], NULL);
}

/* Flushes, and passes the signal on. A fault recurs when the handler returns. */
static void
on_fatal_signal(int number, siginfo_t *info, void *context)
{
	UNUSED(context);
	log_output_flush();
	restore_handlers();
	if (info->si_code <= 0)
		(void)raise(number);
}

/* A child has no writer thread, and may have inherited a held lock. */
static void
on_fork_child(void)
{
	queue.started = false;
	restore_handlers();
}

/* Receives what assert() and libraries print. */
static ssize_t
on_stderr_write(void *cookie, const char *text, size_t len)
{
	UNUSED(cookie);
	log_output_write(LOG_ERROR, text, len);
	return (ssize_t)len;
}

void
log_output_start(void)
{
	const struct sigaction fatal = { .sa_sigaction = on_fatal_signal,
		.sa_flags = SA_SIGINFO | SA_ONSTACK };
	sigset_t all, before;
	pthread_t thread;
	FILE *stream;

	if (queue.started)
		return;
	queue.waiting = mem_alloc(LOG_QUEUE_BYTES);
	queue.writing = mem_alloc(LOG_QUEUE_BYTES);
	queue.started = true;
	/* The writer must neither run a handler that waits for it, nor get SIGPIPE. */
	MUST(sigfillset(&all) == 0 && pthread_sigmask(SIG_SETMASK, &all, &before) == 0);
	MUST(pthread_create(&thread, NULL, run_writer, NULL) == 0);
	MUST(pthread_sigmask(SIG_SETMASK, &before, NULL) == 0);
	(void)pthread_setname_np(thread, "log-writer");
	MUST(pthread_detach(thread) == 0);
	MUST(pthread_atfork(NULL, NULL, on_fork_child) == 0 && atexit(log_output_flush) == 0);
	for (size_t i = 0; i < ARRAY_LEN(fatal_signals); i++)
		MUST(sigaction(fatal_signals[i], &fatal, &queue.previous[i]) == 0);
	stream = fopencookie(NULL, "w", (cookie_io_functions_t){ .write = on_stderr_write });
	MUST(stream != NULL && setvbuf(stream, NULL, _IONBF, 0) == 0);
	stderr = stream;
}
