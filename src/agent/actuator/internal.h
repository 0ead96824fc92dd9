/* Per-target state shared by the files of the actuator component. */
#pragma once

#include "agent/actuator/actuator.h"
#include "agent/actuator/drift.h"
#include "agent/actuator/exec_hook.h"
#include "agent/config/pools.h"
#include "agent/kubernetes/workloads.h"
#include "base/fair_queue.h"

enum {
	STDERR_LOG_MAX = 3500, /* Bytes of a command's standard error to log. */
	TAKEOVER_NONCE_BITS = 20, /* The part of a takeover ID that changes each time. */
};

/* What a command of the back end is asked to do. */
enum backend_action {
	BACKEND_OBSERVE,
	BACKEND_SCALE,
	BACKEND_RESTART, /* Observe a pool, and replace the replicas that have exited. */
};

struct replica_decision {
	uint64_t timeline, revision, desired;
};

/* A target's state in the Kubernetes back end. All zeros with other back ends. */
struct kubernetes_target {
	const struct workload *workload;
	bool needs_new_id; /* The next takeover cannot continue that of the row. */
	bool may_wake; /* The row allows scaling up from zero. */
	bool rolling; /* A rolling update explains the number of pods. */
	uint64_t updated; /* Updated pods at the last observation. */
	int64_t updated_ns; /* When that count last changed (monotonic). */
	uint64_t reason_hash, message_hash, autoscaler_hash; /* To detect changes. */
	hook_fn *on_scaled;
	uint64_t scaled_from; /* The requested count when the write started. */
};

/* The handshake by which the leader starts from the live size (takeover.c). */
struct takeover {
	uint64_t id; /* 0 before the first one, and while Regent has no control. */
	uint64_t decided_id; /* The ID on which the latest decision is based. */
	bool unchecked; /* The size may have been changed while there was no lease. */
	bool after_stop; /* The size has not been checked since an emergency stop ended. */
	bool awaits_observation; /* None has ended since the lease was gained, or that end. */
	bool has_known_size;
	uint64_t known_size; /* A live size that needs no further takeover. */
};

/* A target assigned to this agent. It outlives the actuator while a command runs. */
struct managed_target {
	struct actuator *actuator; /* Invalid once `closing` is set. */
	char *key;
	char *journal_path; /* NULL without a data directory. */
	bool journal_durable; /* The journal must survive a power loss. */
	bool awaits_journal; /* It has a slot for a run, which `retry` starts. */
	char *file_path; /* The file in scale-directory that is being written, or NULL. */
	bool closing; /* Freed when its last command has ended. */

	/* Copied from the target's row. */
	bool assigned; /* The row names this agent. */
	bool enforce; /* The target is not in observe mode. */
	bool stopped; /* An emergency stop covers it. */
	enum row_size size; /* The basis of `latest`. */
	uint64_t override_revision; /* Revision of the last `target set`, or 0. */
	struct replica_decision latest; /* The decision to apply. */
	struct replica_decision applied_by_any; /* Last applied by any lease holder. */

	uint64_t token; /* Identifies the lease, to which `applied` and `dirty` refer. */
	uint64_t hold_ms; /* Duration of the lease. */
	bool claimed; /* The leader has been asked to confirm it. */
	int64_t lease_until_ns; /* No run starts after this time (clock_boot_ns). */
	uint64_t fence; /* The highest fencing token that a leader has issued. */
	struct takeover takeover;

	struct replica_decision applied; /* Its revision is 0 if there is none. */
	bool applied_here; /* This agent applied it, under `token`. */
	bool dirty; /* The size may have been changed since `applied`. */
	struct drift drift;

	bool scaling; /* A scale run is in progress. */
	struct replica_decision running; /* The decision of the newest run. */
	uint64_t running_token; /* The token under which that run started. */
	unsigned failures; /* Consecutive failed runs. */
	bool backing_off; /* The retry timer is pending. */
	struct net_timer *retry;
	struct kubernetes_target kube;
	struct {
		const struct pool_config *config; /* NULL with other back ends. */
		bool unresolved; /* It needs a pool, but none names it uniquely. */
		char *problem; /* Empty if there is none; NULL until that is known. */
	} pool;

	/* Result of the last scale run, for the controllers. */
	struct {
		const char *result; /* NULL if no run has ended. */
		int status, signal;
		struct replica_decision decision;
		int64_t time_ns;
		int64_t reported_ns; /* Monotonic; 0 if not reported yet. */
		char *errors;
	} last_run;

	bool observing; /* An observation is in progress. */
	bool overlapped; /* That observation overlaps a scale run. */
	struct hook *observer; /* The running observe-command, or NULL. */
	bool observer_ran; /* An observation has ended, with any result. */
	char *observe_error; /* NULL if no observation has failed; "" after a recovery. */
	int64_t failure_logged_ns; /* Monotonic; 0 while observations succeed. */
	bool has_observed;
	uint64_t observed; /* The existing replicas. */
	uint64_t requested, ready; /* Either may be ACTUATOR_READY_UNKNOWN. */
	int64_t observed_ns, observed_mono_ns;
	uint64_t reported_hash; /* Of the last reported observation, without its time. */
	uint64_t reported_round;
};

struct run_queue {
	struct map running, waiting; /* By key. */
	struct fair_queue turns; /* The waiting targets, by namespace. */
	void (*resume)(struct managed_target *target);
	const struct managed_target *next; /* The target that is being resumed. */
	struct net_timer *timer;
	bool scheduled; /* The timer is pending. */
	unsigned started; /* Runs since it last fired. */
};

struct actuator {
	const struct agent_runtime *runtime;
	struct state_cache *cache;
	const struct bundle_cache *bundles;
	const struct connectivity *connectivity;

	struct map targets; /* Key to struct managed_target. */
	struct map journal_lines; /* By path; see journal.c. */
	struct file_writer *journal_writer; /* Borrowed; NULL without a data directory. */
	struct file_writer *directory_writer; /* NULL without scale-directory. */
	struct workloads *workloads; /* NULL without Kubernetes. */
	struct arena *arena; /* Holds `pools`. */
	struct pool_configs pools;
	struct actuator_supervisor supervisor;
	struct net_timer *observe_timer;
	struct run_queue scale_queue, observe_queue;
	uint64_t round; /* Calls of actuator_collect_observations(). */
	size_t results_cursor; /* Where in `targets` the next run results begin. */
	size_t claims_cursor; /* Where in `targets` the next renewals begin. */
	bool has_new_claims;
	uint64_t revision; /* Of the state cache at the last refresh. */
};

/* -- journal.c ------------------------------------------------------------ */

/* Reads all journal files. Blocks. */
void journal_open(struct actuator *actuator);

/* Frees the lines in memory. */
void journal_close(struct actuator *actuator);

/* Sets the target's journal path and restores its last applied decision. A missing or
 * unreadable file is ignored, so the decision is applied once more. */
void journal_load(struct managed_target *target, const char *directory);

/* Queues a write of the target's journal file. A failure is only logged. */
void journal_save(struct managed_target *target);

/* Returns true until the queued writes of the target's journal file have ended. */
bool journal_is_pending(const struct managed_target *target);

/* Lets the queued writes end without the target, which is about to be freed. */
void journal_detach(const struct managed_target *target);

/* Deletes the journal file of a deleted target, unless it is durable. */
void journal_remove(const struct managed_target *target);

/* -- lease.c -------------------------------------------------------------- */

/* Copies the row's lease, which must name this agent. */
void lease_refresh(struct managed_target *target, const struct row_target *row);

/* Returns true if the lease allows a run to start now (invariant 5). */
bool lease_is_confirmed(const struct managed_target *target);

/* -- takeover.c ----------------------------------------------------------- */

/* Starts a takeover under a new ID, with `identity` as its upper bits. */
void takeover_begin(struct managed_target *target, uint64_t identity);

/* Starts a takeover if the last observation shows a size that someone set while this
 * agent had no lease. */
void takeover_check_size(struct managed_target *target);

/* Copies the row's emergency stop. Returns true if one has ended, so that the target must
 * be observed. */
bool takeover_refresh_stop(struct managed_target *target, const struct row_target *row);

/* Records that a scale run starts, which makes the observed size Regent's concern. */
void takeover_on_run(struct managed_target *target);

/* Returns true while no decision may run, because it may not start from the live size. */
bool takeover_is_pending(const struct managed_target *target);

/* -- run_queue.c ---------------------------------------------------------- */

/* Initializes a queue, which calls `resume` when a waiting target may try again. */
void run_queue_init(struct run_queue *queue, uv_loop_t *loop,
    void (*resume)(struct managed_target *target));

/* Frees a queue that all targets have left. */
void run_queue_fini(struct run_queue *queue);

/* Takes a slot for a run and returns true, or makes the target wait. */
bool run_queue_enter(struct run_queue *queue, struct managed_target *target);

/* Releases the target's slot or its place in the queue, if it has one. */
void run_queue_leave(struct run_queue *queue, const struct managed_target *target);

/* Returns how long the first target has been waiting, or 0. */
int64_t run_queue_delay_ms(const struct run_queue *queue);

/* -- backend.c ------------------------------------------------------------ */

/* Returns true if the target has a pool, scale-command or Kubernetes. */
bool backend_has_scaler(const struct managed_target *target);

/* Returns true if the target has a pool, observe-command or Kubernetes. */
bool backend_has_observer(const struct managed_target *target);

/* Returns true if scale-directory is configured. */
bool backend_has_directory(const struct agent_config *config);

/* Starts a scale run or an observation. BACKEND_SCALE changes nothing once the lease has
 * expired. `on_done` receives the target as its owner, and is not called after an error.
 * Kubernetes leaves `*ret` unchanged. */
MUST_CHECK enum err backend_start(struct managed_target *target, enum backend_action action,
    hook_fn *on_done, struct hook **ret, struct diag *diag);

/* Starts writing the latest decision below scale-directory, and sets `file_path`, which
 * `on_done` must free. The deadline and the owner are as for backend_start(). Returns
 * ERR_INVAL if the key would escape that directory. */
MUST_CHECK enum err backend_write_file(struct managed_target *target, file_written_fn *on_done,
    struct diag *diag);

/* Returns the observed number of ready replicas, or undefined if it is unknown. */
struct value target_ready_value(const struct managed_target *target,
    struct arena *arena);

/* -- kubernetes_backend.c ------------------------------------------------- */

/* Tracks the target's workload. Call after each change of its row. */
void kubernetes_backend_refresh(struct managed_target *target, const struct row_target *row);

/* Records the workload's cached counts, if they are current, and reconciles the target. */
void kubernetes_backend_observe(struct managed_target *target);

/* Handles a changed workload. It is the workloads_fn of the actuator `owner`. */
void kubernetes_backend_on_change(void *owner, const struct workload *workload);

/* Returns true if the latest decision may be written to the workload (invariant 9). */
bool kubernetes_backend_may_scale(const struct managed_target *target);

/* Starts a scale run with the deadlines and the callback of `run`. */
MUST_CHECK enum err kubernetes_backend_scale(struct managed_target *target,
    const struct hook_config *run, struct diag *diag);

/* -- pool_backend.c ------------------------------------------------------- */

/* Selects the target's pool. Call after each change of the state cache. */
void pool_backend_refresh(struct managed_target *target);

/* Starts the pool hook with the input, the deadlines and the callback of `run`. */
MUST_CHECK enum err pool_backend_start(struct managed_target *target, enum backend_action action,
    struct hook_config run, struct hook **ret, struct diag *diag);

/* Records the problem that an observation found. Ignores a target without a pool. */
void pool_backend_handle_result(struct managed_target *target, const struct hook_result *result);

/* -- observer.c ----------------------------------------------------------- */

/* Starts an observation, unless one is in progress or no observer is configured.
 * `on_done` must pass its result to observer_handle_result(). Only a pool takes an
 * `action` other than BACKEND_OBSERVE. */
void observer_start(struct managed_target *target, enum backend_action action,
    hook_fn *on_done);

/* Records the count that an observation returned, or logs why it failed. */
void observer_handle_result(struct managed_target *target,
    const struct hook_result *result);

/* Records a replica count. Drift detection ignores a count that `overlapped` a scale
 * run, because it does not show the effect of that run. */
void observer_record(struct managed_target *target,
    const struct wire_counted *counts, bool overlapped);

/* Returns the observed size to compare with a decision: the requested count, or
 * else the existing one. */
uint64_t observer_size(const struct managed_target *target);

/* Returns true if the last observation is at most about two intervals old, or in
 * Kubernetes, while the watch is healthy. */
bool observer_is_fresh(const struct managed_target *target);

/* Returns the target's progress_s setting, from the bundle and its spec. */
int64_t target_progress_s(const struct managed_target *target);

/* -- reconciler.c --------------------------------------------------------- */

/* Creates a target and loads its journal. Copies `key`. */
struct managed_target *reconciler_new_target(struct actuator *actuator,
    struct str key);

/* Kills the target's observer, and frees the target once no command is running. */
void reconciler_close_target(struct managed_target *target);

/* Starts a scale run if one is needed and allowed. */
void reconciler_run(struct managed_target *target);

/* Starts an observation, and reconciles the target when it ends. */
void reconciler_observe(struct managed_target *target);

/* Returns true if the latest decision was applied and the target has drifted since. */
bool reconciler_has_drifted(const struct managed_target *target);
