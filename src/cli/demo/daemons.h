/* The demo's controllers and agent: child processes on loopback, whose files are in the
 * working directory. They end with the calling process. */
#pragma once

#include <sys/types.h>

#include "base/base.h"
#include "value/value.h"

#define DEMO_REGION "demo"
#define DEMO_AGENT "node-1"
#define DEMO_USER "visitor"

enum { DEMO_CONTROLLERS_MAX = 5 };

struct demo_daemon {
	const char *name, *program, *config, *log;
	const char *socket; /* absolute path of a controller's admin socket */
	unsigned http_port;
	pid_t pid; /* 0 while it is stopped */
};

/* The caller sets the first three fields, and zeroes the others. */
struct demo_daemons {
	struct arena *arena;
	const char *dir;
	unsigned n_controllers;
	const char *cli; /* absolute path of this program */
	const char *token; /* of DEMO_USER, for the controllers' HTTP API */
	struct demo_daemon controllers[DEMO_CONTROLLERS_MAX], agent;
};

/* Finds the programs, creates a cluster and starts all daemons, without waiting for them. The
 * first controller serves HTTP on `port` if that is free. */
[[nodiscard]] enum err demo_daemons_start(struct demo_daemons *daemons, unsigned port,
    struct diag *diag);
/* Fails with the end of its log if a daemon has exited unexpectedly. */
[[nodiscard]] enum err demo_daemons_check(struct demo_daemons *daemons, struct diag *diag);
/* Returns the admin socket of a running controller. */
const char *demo_daemons_socket(const struct demo_daemons *daemons);
/* Sends a read request to a running controller. The result is allocated in `arena`. */
[[nodiscard]] enum err demo_daemons_query(const struct demo_daemons *daemons, struct arena *arena,
    const char *cmd, struct value args, struct value *ret, struct diag *diag);

/* Starts a stopped daemon. */
[[nodiscard]] enum err demo_daemon_start(struct demo_daemon *daemon, struct diag *diag);
/* Ends a running daemon with SIGKILL, and waits for it. */
void demo_daemon_kill(struct demo_daemon *daemon);

/* Runs a program's subcommand, argv[1]. Fails with the end of its output unless it succeeds. */
[[nodiscard]] enum err demo_run_program(const char *const argv[], struct diag *diag);
