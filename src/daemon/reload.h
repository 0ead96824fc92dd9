/* Configuration reload on SIGHUP.
 *
 * A reload overwrites the changed CONFIG_RELOADABLE fields of the running configuration
 * on the event loop, and frees their old values. Read such a field only on the loop,
 * and copy what you keep or pass to a worker. An unchanged field keeps its pointers. */
#pragma once

#include "base/telemetry.h"
#include "daemon/daemon.h"

struct config_reload_ops {
	/* Validates a configuration without side effects, and sets its derived fields. */
	enum err (*check)(void *config, struct diag *diag);
	/* Switches the components to `next`, and copies the derived fields from it. Only
	 * its strings outlive the call. Must change nothing if it fails. */
	enum err (*apply)(void *data, const void *next, struct diag *diag);
};

struct config_reloader;

/* Makes SIGHUP request a reload instead of ending the process. Call it first in main(). */
void config_reload_catch_signal(void);

/* Creates a reloader for `config`, which has `size` bytes and is as config_load() left
 * it. Borrows all arguments. */
struct config_reloader *config_reloader_new(const struct config_program *program, int argc,
    char **argv, void *config, size_t size);

/* Starts serving reload requests, including an earlier one, and updates the metrics
 * about reloads and dropped log lines. */
void config_reloader_start(struct config_reloader *reloader, uv_loop_t *loop,
    struct metrics *metrics, const struct config_reload_ops *ops, void *data);

/* Ignores further requests. Call it before stopping the components. */
void config_reloader_stop(struct config_reloader *reloader);

/* Frees a reloader that is not running, and the reloaded values. Accepts NULL. */
void config_reloader_free(struct config_reloader *reloader);

/* Returns why this process's last reload failed, or "". Call it on the event loop. */
const char *config_reload_error(void);
