/* The agent's local state, which lets it answer requests without a controller.
 *
 * The component owns five objects, each with its own header:
 * - the state cache, a replica of the region's circuits and targets;
 * - the bundle cache, which holds the region's compiled policy;
 * - the connectivity tracker, which detects the loss of all controllers;
 * - the status of the metric inputs;
 * - the metric buckets that have not been reported yet.
 *
 * The first two persist in the data directory, through its background writer. A rejected
 * update leaves the last known good version in place. Call all functions on the event loop
 * thread. */
#pragma once

#include "metrics/window/metric_buckets.h"
#include "agent/state/bundle_cache.h"
#include "agent/state/connectivity.h"
#include "agent/state/input_status.h"
#include "agent/state/state_cache.h"

struct agent_state;

/* Loads the saved state and starts compiling the saved bundle. A corrupt state file
 * is logged and ignored. Returns ERR_BUSY if another agent uses the data directory. */
[[nodiscard]] enum err agent_state_open(const struct agent_runtime *runtime,
    struct agent_state **ret, struct diag *diag);

/* Waits for the queued writes, and frees the state without saving it again. Accepts NULL. */
void agent_state_close(struct agent_state *state);

/* Returns the state cache, which lives as long as `state`. */
struct state_cache *agent_state_cache(const struct agent_state *state);

/* Returns the bundle cache, which lives as long as `state`. */
struct bundle_cache *agent_state_bundles(const struct agent_state *state);

/* Returns the connectivity tracker, which lives as long as `state`. */
struct connectivity *agent_state_connectivity(const struct agent_state *state);

/* Returns the metric buckets, which live as long as `state`. */
struct buckets *agent_state_buckets(const struct agent_state *state);

/* Returns the status of the inputs, which lives as long as `state`. */
struct input_status *agent_state_inputs(const struct agent_state *state);

/* Returns the writer for all files in the data directory, or NULL if there is none. */
struct file_writer *agent_state_writer(const struct agent_state *state);

/* Returns the disk, certificate and reload fields of the node status, in `arena`. */
struct value agent_state_host_status(const struct agent_state *state, struct arena *arena);

/* Records that the state cache has caught up with a controller. */
void agent_state_mark_synced(struct agent_state *state);

/* Returns true if the state cache has caught up at least once since the start. */
bool agent_state_is_synced(const struct agent_state *state);

/* Returns true if there is a state to enforce, from disk or from a controller. */
bool agent_state_is_ready(const struct agent_state *state);

/* Retries bundle downloads, expires idle instances and measures the disk. Call once per
 * second. */
void agent_state_poll(struct agent_state *state);

/* Queues a write of the state cache if it changed. Logs a failure once per minute. */
void agent_state_save(struct agent_state *state);

/* Calls agent_state_save() if more than the revision changed, a save is due and the last has
 * ended. Call once per second. */
void agent_state_checkpoint(struct agent_state *state);
