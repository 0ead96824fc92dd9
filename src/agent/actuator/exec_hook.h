/* Runs an external command (a hook) such as scale-command or observe-command as
 * a subprocess, without a shell and with limits on time and output. Call on the
 * event loop thread. */
#pragma once

#include <uv.h>

#include "api/wire/wire.h"

enum {
	HOOK_TIMEOUT_MS = 30000, /* Default time after which the command is killed. */
	HOOK_INPUT_MAX = 1 << 20, /* Bytes of standard input. */
	HOOK_OUTPUT_MAX = 1 << 16, /* Bytes of standard output. */
	HOOK_ERRORS_MAX = 4096, /* Bytes kept from the end of standard error. */
};

struct hook; /* One run of a command. */

struct hook_result {
	/* OK, or one of:
	 * - ERR_TIMEOUT: the command timed out;
	 * - ERR_IO: it did not start, or was killed by a signal;
	 * - ERR_REFUSED: its exit status was not 0;
	 * - ERR_LIMIT: it printed too much;
	 * - ERR_CANCELLED: `until_ns` had passed, so nothing ran;
	 * - ERR_DENIED: a back end's request failed;
	 * - ERR_BUSY: a back end did not reach the count, and a later run may succeed. */
	enum err e;
	int status; /* Exit status, or -1. */
	int signal; /* The terminating signal, or 0. */
	struct str output; /* Standard output. */
	struct str errors; /* The end of standard error. */
};
enum { HOOK_TEXT_MAX = 128 };
/* Describes how a run ended, such as "exit status 7", and returns `text`. */
const char *hook_result_text(const struct hook_result *result, char text[HOOK_TEXT_MAX]);
/* Parses an observer's output, {"replicas": N} with optional "requested" and
 * "ready". Fails for invalid JSON, wrong types, or a count above
 * SCALE_REPLICAS_MAX. */
[[nodiscard]] enum err hook_parse_counts(struct arena *arena, struct str output,
    struct wire_counted *ret, struct diag *diag);
/* Does the same for parsed output. */
[[nodiscard]] enum err hook_read_counts(struct value v, struct wire_counted *ret,
    struct diag *diag);

/* Receives the result of a run, exactly once. Its strings are valid during the call. */
typedef void hook_fn(void *owner, const struct hook_result *result);

struct hook_config {
	char *const *argv; /* NULL-terminated; argv[0] is looked up in PATH. */
	/* Standard input. It is complete before the command starts, even if the
	 * agent dies. */
	struct str input;
	/* Start deadline (clock_boot_ns), or 0. The child checks it just before
	 * exec. */
	int64_t until_ns;
	unsigned timeout_ms; /* 0 selects HOOK_TIMEOUT_MS. */
	/* Discard standard output. Otherwise more than HOOK_OUTPUT_MAX bytes
	 * kill the command. */
	bool discard_output;
	hook_fn *fn;
	void *owner;
};

/* Starts a command in its own process group. `*ret` is valid until the callback
 * has run. Returns ERR_IO if the command cannot start and ERR_LIMIT if the
 * input is too large; the callback does not run after an error. */
[[nodiscard]] enum err hook_run(uv_loop_t *loop, const struct hook_config *config,
    struct hook **ret, struct diag *diag);
/* Sends SIGKILL to the command's process group. The callback still runs. */
void hook_kill(struct hook *hook);
