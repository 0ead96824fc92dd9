/* Supervises plugins: long-running child processes that answer requests as JSON lines
 * (src/docs/guides/plugins.md). A plugin starts with its first request. One that exits,
 * breaks the protocol or hangs is killed with its process group, and restarts with
 * exponential backoff. Call all functions on the event loop thread. */
#pragma once

#include "agent/runtime/runtime.h"
#include "api/row/row.h"
#include "api/wire/plugin_protocol.h"

struct plugins; /* All plugins of an agent. */
struct plugin; /* Valid until plugins_close(), even if a reload removes it. */
struct plugin_call; /* A request that awaits its response. */

/* Receives a response, which is valid during the call. It may start and cancel calls. */
typedef void plugin_fn(void *owner, const struct plugin_response *response);

struct plugin_request {
	const char *method; /* A string literal. */
	struct value members; /* An object without `id` and `method`. It is copied. */
	const char *target; /* The key of the one target that it serves, or NULL. It is copied. */
	/* Both times are of clock_boot_ns(), and 0 means none. */
	int64_t until_ns; /* A request that is not sent by then fails with ERR_CANCELLED. */
	int64_t deadline_ns; /* The plugin receives it as `deadline`. */
	uint64_t timeout_ms; /* 0 selects hook-timeout. */
	plugin_fn *done;
	/* Marks a write, which has the member `resource`. The plugin may still carry it out after
	 * its timeout, so `done` waits for the answer, and this runs repeatedly meanwhile. It
	 * returns false once the write must not happen any more, which kills the plugin. */
	bool (*overdue)(void *owner);
	void *owner;
};

/* Creates the supervisor of the configured plugins. Borrows `runtime`. */
struct plugins *plugins_open(const struct agent_runtime *runtime);

/* Kills the plugins and frees them. Cancel all calls first. Accepts NULL. */
void plugins_close(struct plugins *plugins);

/* Applies a validated configuration. Only plugins whose command has changed restart. */
void plugins_reload(struct plugins *plugins, const struct agent_config *config);

/* Starts each plugin of a validated configuration, verifies its answer to hello, and kills it.
 * Blocks, and makes the process ignore SIGPIPE. */
[[nodiscard]] enum err plugins_check(const struct agent_config *config, struct diag *diag);

/* Finds the plugin `name` for a target. Returns ERR_NOTFOUND if there is none, and ERR_DENIED
 * if the target may not use it. Look it up before each call, because a reload changes both. */
[[nodiscard]] enum err plugins_find(const struct plugins *plugins, struct str name, struct str key,
    const struct row_target *row, struct plugin **ret, struct diag *diag);

/* Returns the shortest interval at which to poll the plugin, or 0 if it has named none. */
uint64_t plugin_interval_ms(const struct plugin *plugin);

/* Returns true if the plugin has named `method` in its last answer to hello. */
bool plugin_offers(const struct plugin *plugin, const char *method);

/* Returns true if the running program was seen to handle several requests at once. */
bool plugin_is_concurrent(const struct plugin *plugin);

/* Returns true if a request that was sent at `sent_ns` (monotonic) counts as slow by now. */
bool plugin_is_slow(const struct plugin *plugin, int64_t sent_ns);

/* Queues a request. `done` runs exactly once, in a later loop iteration, unless the call is
 * canceled. The result is valid until then. Callers bound the queue: each has only a few calls
 * per target in progress. */
struct plugin_call *plugin_call(struct plugin *plugin, const struct plugin_request *request);

/* Drops the callbacks. A request that was already sent still runs, but a write only until its
 * timeout. Accepts NULL. */
void plugin_cancel(struct plugin_call *call);
