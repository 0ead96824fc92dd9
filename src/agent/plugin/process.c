/* A child process with libuv pipes. It splits standard output into bounded lines, and logs
 * standard error at a bounded rate. */
#include "agent/plugin/process.h"

#include <signal.h>

#include "api/wire/plugin_protocol.h"

enum {
	CHUNK = 16 << 10,
	LINGER_MS = 200, /* For the exit status and the last output, which come in any order. */
	UNREAD_MAX = 32 * PLUGIN_LINE_MAX, /* Bytes; more than all batches of an agent. */
	LOG_LINES_MAX = 100, /* In each window; enough for two tracebacks. */
	LOG_WINDOW_S = 60,
};

struct plugin_process {
	struct plugin_process_config config;
	char *name;
	uv_process_t child;
	uv_pipe_t in, out, errors;
	uv_timer_t linger;
	unsigned handles; /* Those that are not closed yet. */
	unsigned open_pipes; /* Outputs that have not reached EOF. */
	bool exited, killed;
	int status, signal;
	struct buf line, error_line; /* Incomplete lines. */
	struct buf last_error; /* The last complete line of standard error. */
	int64_t window_end_ns;
	unsigned logged; /* Lines in that window, up to LOG_LINES_MAX + 1. */
	char chunk[CHUNK];
};

static void
on_closed(uv_handle_t *handle)
{
	struct plugin_process *process = handle->data;

	if (--process->handles != 0)
		return;
	buf_fini(&process->line);
	buf_fini(&process->error_line);
	buf_fini(&process->last_error);
	mem_free(process->name);
	mem_free(process);
}

void
plugin_process_kill(struct plugin_process *process)
{
	if (process == NULL)
		return;
	process->killed = true;
	if (process->exited)
		uv_close((uv_handle_t *)&process->child, on_closed);
	else
		(void)kill(-process->child.pid, SIGKILL);
	uv_close((uv_handle_t *)&process->in, on_closed);
	uv_close((uv_handle_t *)&process->out, on_closed);
	uv_close((uv_handle_t *)&process->errors, on_closed);
	uv_close((uv_handle_t *)&process->linger, on_closed);
}

static void
log_error_line(struct plugin_process *process)
{
	int64_t now_ns = clock_mono_ns();
	struct buf line = process->error_line;

	if (line.len == 0)
		return;
	process->error_line = process->last_error;
	process->last_error = line;
	buf_clear(&process->error_line);
	if (now_ns >= process->window_end_ns) {
		process->window_end_ns = now_ns + LOG_WINDOW_S * NS_PER_S;
		process->logged = 0;
	}
	if (process->logged > LOG_LINES_MAX)
		return;
	if (process->logged++ < LOG_LINES_MAX)
		log_info("plugin wrote to standard error: plugin=%s output=%s", process->name,
		    buf_cstr(&process->last_error));
	else
		log_warn(
		    "plugin logs too much, so lines are dropped: plugin=%s lines_per_minute=%d",
		    process->name, LOG_LINES_MAX);
}

static void
on_linger(uv_timer_t *timer)
{
	struct plugin_process *process = timer->data;
	struct buf why = { 0 };

	log_error_line(process);
	if (!process->exited)
		buf_add_c(&why, "closed its standard output");
	else if (process->signal != 0)
		buf_printf(&why, "was killed by signal %d", process->signal);
	else
		buf_printf(&why, "exited with status %d", process->status);
	if (process->last_error.len != 0)
		buf_printf(&why, ": %s", buf_cstr(&process->last_error));
	process->config.on_end(process->config.owner, buf_cstr(&why));
	buf_fini(&why);
}

static void
schedule_end(struct plugin_process *process)
{
	MUST(uv_timer_start(&process->linger, on_linger,
		 process->exited && process->open_pipes == 0 ? 0 : LINGER_MS, 0) == 0);
}

static void
on_child_exit(uv_process_t *child, int64_t status, int signal)
{
	struct plugin_process *process = child->data;

	process->exited = true;
	process->status = (int)status;
	process->signal = signal;
	if (process->killed) {
		uv_close((uv_handle_t *)child, on_closed);
		return;
	}
	(void)kill(-child->pid, SIGKILL); /* A program that it started must not write. */
	schedule_end(process);
}

/* Takes a part of a line, and its end if it is `complete`. */
static void
add_output(struct plugin_process *process, struct str part, bool complete)
{
	if (process->line.len + part.len > PLUGIN_LINE_MAX) {
		process->config.on_end(process->config.owner, "printed a line longer than 1 MiB");
		return;
	}
	buf_add_str(&process->line, part);
	if (!complete)
		return;
	process->config.on_line(process->config.owner, buf_str(&process->line));
	buf_clear(&process->line);
}

static void
add_errors(struct plugin_process *process, struct str part, bool complete)
{
	buf_add(&process->error_line, part.p,
	    MIN(part.len, PLUGIN_TEXT_MAX - process->error_line.len));
	if (complete)
		log_error_line(process);
}

static void
on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct plugin_process *process = handle->data;

	UNUSED(suggested);
	*buf = uv_buf_init(process->chunk, CHUNK);
}

static void
on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct plugin_process *process = stream->data;
	bool is_output = stream == (uv_stream_t *)&process->out;

	if (n < 0) {
		(void)uv_read_stop(stream);
		process->open_pipes--;
		if (is_output || process->exited)
			schedule_end(process);
		return;
	}
	for (size_t from = 0; from < (size_t)n && !process->killed;) {
		const char *start = buf->base + from, *end = memchr(start, '\n', (size_t)n - from);
		size_t len = end != NULL ? (size_t)(end - start) : (size_t)n - from;

		(is_output ? add_output : add_errors)(process, str_from(start, len), end != NULL);
		from += len + 1;
	}
}

static void
on_written(uv_write_t *request, int status)
{
	UNUSED(status); /* A program that lost its input exits, or misses its timeout. */
	mem_free(request);
}

bool
plugin_process_write(struct plugin_process *process, struct str line)
{
	uv_stream_t *in = (uv_stream_t *)&process->in;
	uv_write_t *request;
	uv_buf_t bytes;

	if (uv_stream_get_write_queue_size(in) > UNREAD_MAX)
		return false;
	request = mem_alloc(sizeof(*request) + line.len);
	bytes = uv_buf_init(memcpy(request + 1, line.p, line.len), (unsigned)line.len);
	if (uv_write(request, in, &bytes, 1, on_written) != 0)
		mem_free(request);
	return true;
}

enum err
plugin_process_start(uv_loop_t *loop, const struct plugin_process_config *config,
    struct plugin_process **ret, struct diag *diag)
{
	struct plugin_process *process = mem_zalloc(sizeof(*process));
	uv_pipe_t *pipes[] = { &process->in, &process->out, &process->errors };
	uv_stdio_container_t stdio[ARRAY_LEN(pipes)];
	int rv;

	process->config = *config;
	process->name = mem_strdup(config->name);
	for (size_t i = 0; i < ARRAY_LEN(pipes); i++) {
		MUST(uv_pipe_init(loop, pipes[i], 0) == 0);
		pipes[i]->data = process;
		stdio[i] = (uv_stdio_container_t){ .data.stream = (uv_stream_t *)pipes[i],
			.flags = UV_CREATE_PIPE | (i == 0 ? UV_READABLE_PIPE : UV_WRITABLE_PIPE) };
	}
	MUST(uv_timer_init(loop, &process->linger) == 0);
	process->linger.data = process->child.data = process;
	process->handles = ARRAY_LEN(pipes) + 2;
	rv = uv_spawn(loop, &process->child,
	    &(uv_process_options_t){ .file = config->argv[0],
		.args = (char **)(uintptr_t)config->argv,
		.exit_cb = on_child_exit,
		.stdio = stdio,
		.stdio_count = ARRAY_LEN(stdio),
		.flags = UV_PROCESS_DETACHED });
	if (rv != 0) {
		process->exited = true;
		plugin_process_kill(process);
		return err_set(diag, ERR_IO, "cannot start %s: %s", config->argv[0],
		    uv_strerror(rv));
	}
	process->open_pipes = 2;
	MUST(uv_read_start((uv_stream_t *)&process->out, on_alloc, on_read) == 0);
	MUST(uv_read_start((uv_stream_t *)&process->errors, on_alloc, on_read) == 0);
	*ret = process;
	return OK;
}
