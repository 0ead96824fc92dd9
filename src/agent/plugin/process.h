/* One run of a plugin's program, which exchanges lines with the agent. */
#pragma once

#include <uv.h>

#include "base/base.h"

struct plugin_process;

struct plugin_process_config {
	const char *name; /* For the log. Copied. */
	const char *const *argv; /* NULL-terminated; argv[0] is looked up in PATH. */
	/* Receives a line of standard output, without its newline. */
	void (*on_line)(void *owner, struct str line);
	/* Says why no more lines follow. It must call plugin_process_kill(). */
	void (*on_end)(void *owner, const char *why);
	void *owner;
};

/* Starts the program in its own process group. Returns ERR_IO if it cannot start. */
[[nodiscard]] enum err plugin_process_start(uv_loop_t *loop,
    const struct plugin_process_config *config, struct plugin_process **ret, struct diag *diag);

/* Queues a copy of `line`, which has its newline. Returns false if the program has left too
 * much input unread. */
[[nodiscard]] bool plugin_process_write(struct plugin_process *process, struct str line);

/* Sends SIGKILL to the process group. No callback follows, and the process frees itself once
 * it has exited. Callbacks may call it. Accepts NULL. */
void plugin_process_kill(struct plugin_process *process);
