/* Declarations shared by the files of the sync component. */
#pragma once

#include "agent/sync/sync.h"

struct agent_sync {
	const struct agent_runtime *runtime;
	struct agent_state *state;
	struct state_cache *cache;
	struct bundle_cache *bundles;
	struct connectivity *connectivity;
	struct buckets *buckets;
	struct input_status *inputs;
	struct breakers *breakers;
	struct actuator *actuator;
	agent_sync_fn *on_change;
	agent_pod_cpu_fn *on_pod_cpu; /* May be NULL. */
	void *on_change_arg;

	struct subscription *subscription;
	struct reporter *reporter;
	struct waker *waker;
	struct check_in *check_in;
	struct renewal *renewal; /* NULL without credentials. */
	struct command_client *commands; /* NULL until the first command. */
	int64_t command_seq;
	const char *followed; /* The address of the subscription's controller. */
	int64_t next_renewal_check_ns; /* Monotonic. */
};

/* -- check_in.c ----------------------------------------------------------- */

/* Loads the saved deny list. Call this before any controller is dialed. */
void check_in_open(struct agent_sync *sync);

/* Frees the state, after the report sockets have been closed. */
void check_in_close(struct agent_sync *sync);

/* Sends the check-ins that are due, or all at once if `urgent`. `followed` is the index of the
 * subscription's controller, and `rejection` the reason for rejecting its last update, or NULL. */
void check_in_poll(struct agent_sync *sync, size_t followed, const char *rejection, bool urgent);

/* Returns true if a revoked member may have sent the cached state, and the controller
 * with this index can replace it. */
bool check_in_needs_snapshot(const struct agent_sync *sync, size_t controller);

/* Records that such a controller's snapshot has been applied. */
void check_in_on_snapshot(struct agent_sync *sync);

/* Returns the IDs of the cluster's members, valid until the loop runs again. */
struct value check_in_members(const struct agent_sync *sync);

/* -- commands.c ----------------------------------------------------------- */

/* Sends pending and future commands to this controller. Borrows `address`. */
void commands_dial(struct agent_sync *sync, const char *address);

/* -- divergence.c --------------------------------------------------------- */

struct feed_position {
	uint64_t timeline, revision;
};

struct divergence { /* Initialize it with zeros. All times are monotonic. */
	bool differs, ahead; /* The findings. */
	int64_t ahead_ns; /* Since when controllers have been behind `ahead_at`, or 0. */
	struct feed_position ahead_at, controller_at;
	int64_t next_compare_ns;
};

/* Compares the cache with a heartbeat of its own cluster and region. */
void divergence_on_heartbeat(struct divergence *self, const struct state_cache *cache,
    const struct wire_tick *tick, int64_t now_ns);

/* Returns true if the cached state must be replaced. */
bool divergence_needs_snapshot(const struct divergence *self, const struct state_cache *cache);

/* Returns true if a snapshot at this position is recent enough to replace it. */
bool divergence_accepts(const struct divergence *self, const struct state_cache *cache,
    struct feed_position snapshot);

/* Records that such a snapshot has been applied. */
void divergence_on_snapshot(struct divergence *self, int64_t now_ns);

/* -- enrollment.c --------------------------------------------------------- */

/* Starts the thread that stores renewed certificates. */
void certificate_renewal_open(struct agent_sync *sync);

/* Waits until a renewed certificate is stored, and ends that thread. */
void certificate_renewal_close(struct agent_sync *sync);

/* Returns true if the certificate should be renewed now. Each check postpones the next
 * one, which limits the rate of attempts. */
bool certificate_renewal_is_due(struct agent_sync *sync);

/* Starts storing the certificate from a controller's response. A failure is retried. */
void certificate_renewal_finish(struct agent_sync *sync, const struct wire_certified *response);

/* Returns why the last renewal failed, or "" if it did not. */
const char *certificate_renewal_error(const struct agent_sync *sync);

/* -- feed_choice.c -------------------------------------------------------- */

/* Returns the configured labels as a map in `arena`, or undefined if there are none. */
struct value agent_labels(const struct agent_config *config, struct arena *arena);

/* Returns true if the summary feed is not enough: the agent is connected to Kubernetes, or
 * a cached target names it or selects its labels. Visits every target. */
bool feed_needs_decisions(const struct agent_config *config, const struct state_cache *cache);

/* -- reporter.c ----------------------------------------------------------- */

/* Opens and dials one report socket per controller. */
void reporter_open(struct agent_sync *sync);

/* Closes the report sockets. */
void reporter_close(struct agent_sync *sync);

/* Dials all report sockets again. Queued reports are kept. */
void reporter_dial(struct agent_sync *sync);

/* Updates the clock offset from the time in a controller's response to the last check-in. */
void reporter_measure_clock(struct agent_sync *sync, size_t controller, int64_t time_ns);

/* Sends a check-in to the controller with this index, with or after the next report unless it is
 * `urgent`. The previous one must have had its response. */
void reporter_check_in(struct agent_sync *sync, size_t controller, struct str bytes, bool urgent,
    sp_message_fn *on_response, void *arg);

/* Returns the status of the report connection to the controller with this index. */
const struct sp_client_status *reporter_status(const struct agent_sync *sync, size_t controller);

/* Sends a report that asks the leader to wake the targets in `keys`, and has the buckets of
 * `trips`. Either array may be empty. */
void reporter_send_wake(struct agent_sync *sync, struct value keys, struct value trips);

/* -- waker.c -------------------------------------------------------------- */

/* Starts watching for requests to targets at zero replicas. */
void waker_open(struct agent_sync *sync);

/* Finds the targets at zero again. Call after each change of the state cache. */
void waker_refresh(struct agent_sync *sync);

/* Stops watching, and discards an unsent report. */
void waker_close(struct agent_sync *sync);

/* -- subscription.c ------------------------------------------------------- */

/* Opens the sockets and dials a random controller. */
void subscription_open(struct agent_sync *sync);

/* Closes the sockets. */
void subscription_close(struct agent_sync *sync);

/* Dials the current controller again. */
void subscription_redial(struct agent_sync *sync);

/* Handles the region's latest revision, according to the leader at the index `controller`. */
void subscription_on_leader_revision(struct agent_sync *sync, size_t controller, uint64_t revision);

/* Returns true if the cached state may lack committed changes: the agent is catching up, has
 * rejected an update, or receives no heartbeats that vouch for a leader. */
bool subscription_is_stale(const struct agent_sync *sync);

/* Requests a chunk of a bundle or document. This is a bundle_fetch_fn whose argument is
 * the sync component. */
void subscription_fetch_chunk(void *arg, const char *sha256, uint64_t offset);

/* Returns how many times controller-timeout to wait before the next failover, after
 * trying all controllers `rounds` times. A `reachable` controller that is silent is
 * probably overloaded and gets longer: each failover restarts the handshake, so in a
 * thundering herd no agent would ever finish one. */
uint64_t subscription_timeout_factor(uint64_t rounds, bool reachable);
