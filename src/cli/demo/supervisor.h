/* Runs a function in a child process, and cleans up after it however it ends. The function
 * can therefore block, and needs no signal handling of its own. */
#pragma once

#include <sys/types.h>

#include "cli/core/command.h"

/* `dir` is the absolute path of the working directory, short enough for Unix sockets. */
typedef enum exit_code supervised_fn(const struct call *call, const char *dir);

/* Runs `fn` in a new temporary directory until it returns, a termination signal arrives, or
 * the reader of standard output is gone. Then waits for all descendants, and removes the
 * directory. Returns the result of `fn`, `on_signal` after a signal, or EXIT_FAILED. Call it
 * before starting any thread. */
enum exit_code supervisor_run(const struct call *call, supervised_fn *fn, enum exit_code on_signal);

/* Starts the program at argv[0], with its output in the file `log`. The kernel kills it when
 * the calling thread ends. If it cannot be executed, it exits with status 127. */
[[nodiscard]] enum err supervisor_spawn(const char *const argv[], const char *log, pid_t *ret,
    struct diag *diag);
