/* Subprocess execution with libuv for the actuator's external commands.
 *
 * Standard input is a sealed memfd that is complete before the fork. A pipe
 * would be empty or truncated if the agent died between the fork and the write.
 *
 * A run ends when the process has exited and both pipes have reached EOF, or
 * HOOK_LINGER_MS after the exit, so that a grandchild that inherited a pipe
 * cannot keep it open. The callback runs after all handles are closed, so the
 * owner may free everything in it. */
#include "agent/actuator/exec_hook.h"
#include "agent/actuator/actuator.h"

#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

enum {
	HOOK_LINGER_MS = 200,
	HOOK_CHUNK = 4096,
};

struct hook {
	hook_fn *fn;
	void *owner;
	uv_process_t process;
	uv_pipe_t out, errors;
	uv_timer_t timer;
	int deadline_fd; /* An eventfd that the child signals if it missed its deadline. */
	unsigned handles; /* Handles that are not closed yet. */
	bool exited, timed_out, output_exceeded, finishing, discard_output;
	unsigned open_pipes; /* Output pipes that have not reached EOF. */
	int status, signal;
	struct buf output, tail;
	char chunk[HOOK_CHUNK];
};

static void
hook_release(struct hook *hook)
{
	buf_fini(&hook->output);
	buf_fini(&hook->tail);
	(void)close(hook->deadline_fd);
	mem_free(hook);
}

static bool
missed_deadline(const struct hook *hook)
{
	eventfd_t n;

	return eventfd_read(hook->deadline_fd, &n) == 0;
}

static void
hook_report(struct hook *hook)
{
	struct hook_result result = {
		.status = hook->signal == 0 ? hook->status : -1,
		.signal = hook->signal,
		.output = buf_str(&hook->output),
		.errors = buf_str(&hook->tail),
	};

	if (missed_deadline(hook))
		result.e = ERR_CANCELLED;
	else if (hook->timed_out)
		result.e = ERR_TIMEOUT;
	else if (hook->output_exceeded)
		result.e = ERR_LIMIT;
	else if (hook->signal != 0)
		result.e = ERR_IO;
	else
		result.e = hook->status == 0 ? OK : ERR_REFUSED;
	if (hook->fn != NULL)
		hook->fn(hook->owner, &result);
	hook_release(hook);
}

static void
hook_closed(uv_handle_t *handle)
{
	struct hook *hook = handle->data;

	assert(hook->handles > 0);
	if (--hook->handles == 0)
		hook_report(hook);
}

static void
hook_close(void *handle)
{
	if (!uv_is_closing(handle))
		uv_close(handle, hook_closed);
}

static void
hook_finish(struct hook *hook)
{
	if (hook->finishing)
		return;
	hook->finishing = true;
	hook_close(&hook->process);
	hook_close(&hook->out);
	hook_close(&hook->errors);
	hook_close(&hook->timer);
}

void
hook_kill(struct hook *hook)
{
	if (!hook->exited && hook->process.pid > 0)
		(void)kill(-hook->process.pid, SIGKILL);
}

static void
hook_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct hook *hook = handle->data;

	UNUSED(suggested);
	*buf = uv_buf_init(hook->chunk, HOOK_CHUNK);
}

/* Appends to the captured standard error, keeping the last HOOK_ERRORS_MAX bytes. */
static void
hook_keep_tail(struct hook *hook, const char *p, size_t len)
{
	size_t excess;

	buf_add(&hook->tail, p, len);
	if (hook->tail.len <= HOOK_ERRORS_MAX)
		return;
	excess = hook->tail.len - HOOK_ERRORS_MAX;
	memmove(hook->tail.data, hook->tail.data + excess, HOOK_ERRORS_MAX);
	hook->tail.len = HOOK_ERRORS_MAX;
}

static void
hook_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct hook *hook = stream->data;

	if (n < 0) {
		(void)uv_read_stop(stream);
		if (--hook->open_pipes == 0 && hook->exited)
			hook_finish(hook);
		return;
	}
	if (stream == (uv_stream_t *)&hook->errors) {
		hook_keep_tail(hook, buf->base, (size_t)n);
	} else if (hook->discard_output) {
		return;
	} else if (hook->output.len + (size_t)n <= HOOK_OUTPUT_MAX) {
		buf_add(&hook->output, buf->base, (size_t)n);
	} else if (!hook->output_exceeded) {
		hook->output_exceeded = true;
		hook_kill(hook);
	}
}

/* Reads the bytes that are in a pipe now. If the event loop has stalled, a timer can fire before
 * the loop has polled for the last output of a process. */
static void
hook_drain(struct hook *hook, uv_pipe_t *pipe)
{
	const uv_buf_t buf = uv_buf_init(hook->chunk, HOOK_CHUNK);
	int fd, left;
	ssize_t n;

	if (uv_fileno((uv_handle_t *)pipe, &fd) != 0 || ioctl(fd, FIONREAD, &left) != 0)
		return;
	for (; left > 0 && (n = read(fd, buf.base, buf.len)) > 0; left -= (int)n)
		hook_read((uv_stream_t *)pipe, n, &buf);
}

static void
hook_timed_out(uv_timer_t *timer)
{
	struct hook *hook = timer->data;

	if (hook->exited) { /* Only a pipe is still open. */
		hook_drain(hook, &hook->out);
		hook_drain(hook, &hook->errors);
		hook_finish(hook);
		return;
	}
	hook->timed_out = true;
	hook_kill(hook);
}

static void
hook_exited(uv_process_t *process, int64_t status, int signal)
{
	struct hook *hook = process->data;

	hook->exited = true;
	hook->status = (int)status;
	hook->signal = signal;
	if (hook->open_pipes == 0)
		hook_finish(hook);
	else
		(void)uv_timer_start(&hook->timer, hook_timed_out, HOOK_LINGER_MS, 0);
}

static void
hook_init_handles(struct hook *hook, uv_loop_t *loop)
{
	MUST(uv_pipe_init(loop, &hook->out, 0) == 0);
	MUST(uv_pipe_init(loop, &hook->errors, 0) == 0);
	MUST(uv_timer_init(loop, &hook->timer) == 0);
	hook->out.data = hook->errors.data = hook;
	hook->timer.data = hook->process.data = hook;
	hook->handles = 4; /* Two pipes, the timer and the process. */
}

/* -- Deadline check between fork and exec ----------------------------------- */

/* Parameters for this thread's next fork. libuv has no callback between fork
 * and exec, so check_deadline_in_child() runs as a pthread_atfork() handler. */
static _Thread_local struct {
	int64_t until_ns;
	int deadline_fd;
} spawning;

static void
check_deadline_in_child(void)
{
	if (spawning.until_ns == 0 || clock_boot_ns() < spawning.until_ns)
		return;
	(void)eventfd_write(spawning.deadline_fd, 1);
	_exit(EXIT_FAILURE);
}

static void
register_fork_handler(void)
{
	MUST(pthread_atfork(NULL, NULL, check_deadline_in_child) == 0);
}

static int
spawn_until(struct hook *hook, uv_loop_t *loop, const uv_process_options_t *options,
    int64_t until_ns)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	int rv;

	MUST(pthread_once(&once, register_fork_handler) == 0);
	spawning.until_ns = until_ns;
	spawning.deadline_fd = hook->deadline_fd;
	rv = uv_spawn(loop, &hook->process, options);
	spawning.until_ns = 0;
	return rv;
}

const char *
hook_result_text(const struct hook_result *result, char text[HOOK_TEXT_MAX])
{
	int n;

	if (result->e == ERR_TIMEOUT)
		n = snprintf(text, HOOK_TEXT_MAX, "timed out and was killed");
	else if (result->e == ERR_LIMIT)
		n = snprintf(text, HOOK_TEXT_MAX, "printed more than %d bytes and was killed",
		    HOOK_OUTPUT_MAX);
	else if (result->e == ERR_DENIED)
		n = snprintf(text, HOOK_TEXT_MAX, "request failed");
	else if (result->signal != 0)
		n = snprintf(text, HOOK_TEXT_MAX, "killed by signal %d", result->signal);
	else
		n = snprintf(text, HOOK_TEXT_MAX, "exit status %d", result->status);
	assert(n > 0 && n < HOOK_TEXT_MAX);
	return text;
}

enum err
hook_read_counts(struct value v, struct wire_counted *ret, struct diag *diag)
{
	static const struct wire_spec fields[] = { WIRE_COUNTED(WIRE_SPEC) };
	struct wire_counted counts;
	enum err e = v.tag == VALUE_OBJECT ?
	    wire_check_types(v, fields, ARRAY_LEN(fields), "output", diag) :
	    err_set(diag, ERR_INVAL, "expected an object, got %s", value_type_name(v));

	if (e != OK)
		return e;
	wire_counted_read(v, &counts);
	if (counts.min > counts.max)
		return err_set(diag, ERR_INVAL, "min exceeds max");
	if (counts.replicas > SCALE_REPLICAS_MAX || counts.min > SCALE_REPLICAS_MAX ||
	    counts.stopping > SCALE_REPLICAS_MAX ||
	    (counts.ready != ACTUATOR_READY_UNKNOWN && counts.ready > SCALE_REPLICAS_MAX) ||
	    (counts.requested != ACTUATOR_READY_UNKNOWN && counts.requested > SCALE_REPLICAS_MAX))
		return err_set(diag, ERR_INVAL, "a replica count exceeds %d", SCALE_REPLICAS_MAX);
	*ret = counts;
	return OK;
}

enum err
hook_parse_counts(struct arena *arena, struct str output, struct wire_counted *ret,
    struct diag *diag)
{
	struct value v;
	enum err e = value_from_json(arena, output, NULL, &v, diag);

	return e == OK ? hook_read_counts(v, ret, diag) : e;
}

/* -- Spawning --------------------------------------------------------------- */

/* Creates a read-only in-memory file that holds `input`. */
static enum err
create_input_file(struct str input, int *ret_fd, struct diag *diag)
{
	int fd = memfd_create("hook-input", MFD_CLOEXEC | MFD_ALLOW_SEALING);

	if (fd >= 0 && pwrite(fd, input.p, input.len, 0) == (ssize_t)input.len &&
	    fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL) == 0) {
		*ret_fd = fd;
		return OK;
	}
	if (fd >= 0)
		(void)close(fd);
	return err_errno(diag, "memfd for a command's standard input");
}

static int
hook_spawn(struct hook *hook, uv_loop_t *loop, const struct hook_config *config, int input)
{
	char *const *argv = config->argv;
	uv_stdio_container_t stdio[3] = {
		{ .flags = UV_INHERIT_FD, .data.fd = input },
		{ .flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE,
		    .data.stream = (uv_stream_t *)&hook->out },
		{ .flags = UV_CREATE_PIPE | UV_WRITABLE_PIPE,
		    .data.stream = (uv_stream_t *)&hook->errors },
	};
	uv_process_options_t options = {
		.file = argv[0],
		.args = (char **)(uintptr_t)argv,
		.exit_cb = hook_exited,
		.stdio = stdio,
		.stdio_count = 3,
		.flags = UV_PROCESS_DETACHED, /* Start a new process group. */
	};

	return spawn_until(hook, loop, &options, config->until_ns);
}

enum err
hook_run(uv_loop_t *loop, const struct hook_config *config, struct hook **ret, struct diag *diag)
{
	struct hook *hook;
	int rv, input, deadline_fd;
	enum err e;

	if (config->input.len > HOOK_INPUT_MAX)
		return err_set(diag, ERR_LIMIT,
		    "the command's input has %zu bytes, but the limit is %d", config->input.len,
		    HOOK_INPUT_MAX);
	deadline_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (deadline_fd < 0)
		return err_errno(diag, "eventfd for a command");
	e = create_input_file(config->input, &input, diag);
	if (e != OK) {
		(void)close(deadline_fd);
		return e;
	}
	hook = mem_zalloc(sizeof(*hook));
	hook->fn = config->fn;
	hook->owner = config->owner;
	hook->deadline_fd = deadline_fd;
	hook->discard_output = config->discard_output;
	hook_init_handles(hook, loop);
	rv = hook_spawn(hook, loop, config, input);
	(void)close(input);
	if (rv != 0) {
		hook->fn = NULL; /* Return the error instead of running the callback. */
		hook_finish(hook);
		return err_set(diag, ERR_IO, "cannot start %s: %s", config->argv[0],
		    uv_strerror(rv));
	}
	hook->open_pipes = 2;
	MUST(uv_read_start((uv_stream_t *)&hook->out, hook_alloc, hook_read) == 0);
	MUST(uv_read_start((uv_stream_t *)&hook->errors, hook_alloc, hook_read) == 0);
	MUST(uv_timer_start(&hook->timer, hook_timed_out,
		 config->timeout_ms != 0 ? config->timeout_ms : HOOK_TIMEOUT_MS, 0) == 0);
	*ret = hook;
	return OK;
}
