/* Runs an operator's program: the hook that sets a target's size, and the one
 * that observes it. No shell; bounded in time and in what it may print. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "api/wire/wire.h"

enum {
	HOOK_TIMEOUT_MS = 30000, /* default: then it is killed */
	HOOK_INPUT_MAX = 1 << 20, /* bytes for its standard input */
	HOOK_OUTPUT_MAX = 1 << 16, /* bytes kept of its standard output */
	HOOK_ERRORS_MAX = 4096, /* the last bytes of standard error are kept */
};

struct hook; /* one run */

struct hook_result {
	enum err e; /* OK, ERR_TIMEOUT, ERR_IO (not started, killed),
		     * ERR_REFUSED (exit status not 0), ERR_LIMIT (output),
		     * ERR_CANCELLED (`until_ns` had passed: nothing ran),
		     * ERR_DENIED (Kubernetes did not do it: kube.h) */
	int status; /* exit status, or -1 */
	int signal; /* that ended it, or 0 */
	struct str output; /* standard output */
	struct str errors; /* the end of standard error */
};
enum { HOOK_TEXT_MAX = 128 };
/* How it ended, for people: "exit status 7". */
const char *hook_result_text(const struct hook_result *result,
    char text[HOOK_TEXT_MAX]);
/* What an observer printed. */
MUST_CHECK enum err hook_parse_counts(struct arena *arena, struct str output,
    struct wire_counted *ret, struct diag *diag);

/* Called once, on the loop. The result's bytes live until it returns. */
typedef void hook_fn(void *owner, const struct hook_result *result);

struct hook_config {
	char *const *argv; /* argv[0] is looked up in PATH; ends with NULL */
	struct str input; /* its standard input: there as a whole before it
			   * starts, whatever happens to this process */
	int64_t until_ns; /* clock_boot_ns; 0 = none. Looked at in the new
			   * process, right before it becomes the program */
	unsigned timeout_ms; /* 0 = HOOK_TIMEOUT_MS */
	bool mute; /* nobody reads its standard output: there may be any amount.
		    * Else more than HOOK_OUTPUT_MAX ends it */
	hook_fn *fn;
	void *owner;
};

/* Starts one run in a process group of its own. `*ret` may be handed to
 * hook_kill until the callback has run. ERR_IO when it cannot be started: then
 * no callback comes. */
MUST_CHECK enum err hook_run(uv_loop_t *loop, const struct hook_config *config,
    struct hook **ret, struct diag *diag);
/* Kills its process group; the callback still comes. */
void hook_kill(struct hook *hook);
