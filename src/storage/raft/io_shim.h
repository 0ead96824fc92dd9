/* I/O shim between libraft's core and its storage and network, which works
 * around the safety bugs of libraft without patching it.
 *
 *   core  <-- shim_io() --  shim  -- backend's raft_io -->  disk, network
 *
 * The shim is a struct raft_io that forwards to the backend and takes over
 * `backend->data`. All functions run on the loop thread. */
#pragma once

#include <stdint.h>

#include "base/base.h"
#include "storage/raft/libraft.h"
#include "storage/raft/rejoin.h"

enum shim_rule {
#define X(name, description) GUARD_##name,
#include "storage/raft/io_shim_rules.def"
#undef X
};
enum {
	GUARD__COUNT = 0
#define X(name, description) +1
#include "storage/raft/io_shim_rules.def"
#undef X
};

struct raft_shim;

struct shim_options {
	bool off[GUARD__COUNT]; /* disabled rules; for tests only */
	/* Ends the process (or the simulated node), because this member has diverged
	 * and must resynchronize. If it returns, the shim is dead and forwards nothing.
	 * Required. */
	void (*lost)(const char *reason, void *data);
	/* Returns the store's applied index. May be NULL. */
	raft_index (*applied)(void *data);
	libraft_async_fn *async_work; /* gets the backend; needed for snapshots */
	libraft_vote_fn *store_vote; /* gets the backend; required */
	struct rejoin *rejoin; /* borrowed; NULL if not rejoining */
	/* After a forced recovery, the member starts in a term that no lost member has led. */
	bool is_recovering;
	/* Called when the core has applied this leader's no-op and all earlier
	 * entries. It must not call libraft. May be NULL. */
	void (*on_noop)(raft_term term, raft_index index, void *data);
	void *data;
};

/* Completes a proposal: OK once applied, or ERR_TIMEOUT if leadership was lost
 * and the outcome is unknown. It must not call libraft. */
typedef void shim_proposed_fn(enum err e, raft_index index, void *data);

/* Installs a zeroing allocator in libraft. Call it before any other libraft
 * function. */
void shim_heap_install(void);

/* Creates a shim. Borrows `backend` and copies `options`. The backend needs no init, close,
 * bootstrap, recover, set_term or set_vote. Its storage methods must never fail (log_store.h). */
struct raft_shim *shim_new(struct raft_io *backend, const struct shim_options *options);
/* Frees the shim after the core has closed. Accepts NULL. */
void shim_free(struct raft_shim *shim);
/* Returns the raft_io to pass to raft_init(). */
struct raft_io *shim_io(struct raft_shim *shim);
/* Starts the core in place of raft_start(), and returns the result of that. */
[[nodiscard]] int shim_start(struct raft_shim *shim);

/* Proposes one entry, always taking ownership of `bytes` (from raft_malloc()).
 * Returns ERR_NOTLEADER; ERR_BUSY while another proposal is in flight or the
 * term's no-op is unapplied; or ERR_INVAL unless `len` is a positive multiple
 * of 8. After OK, `cb` is called exactly once unless the member dies. */
[[nodiscard]] enum err shim_propose(struct raft_shim *shim, void *bytes, size_t len,
    shim_proposed_fn *cb, void *data);
/* Proposes an empty barrier entry, like shim_propose(). Once it is applied, so
 * is everything committed before the call. */
[[nodiscard]] enum err shim_barrier(struct raft_shim *shim, shim_proposed_fn *cb, void *data);
/* Returns true if shim_propose() would accept an entry now. */
bool shim_can_propose(const struct raft_shim *shim);
/* Returns the last index that member `id` has acknowledged to this leader, or 0
 * if it lacks this term's no-op and may thus still have stale entries. */
raft_index shim_acknowledged(const struct raft_shim *shim, raft_id id);
/* Returns false if fsm->snapshot must return RAFT_BUSY. */
bool shim_can_snapshot(struct raft_shim *shim);

/* Makes member `id` start an election at once, with a TimeoutNow message. Leader only. Unlike
 * raft_transfer(), this does not wait for the leader's own log. The member ignores the message
 * unless it has the leader's last entry. */
void shim_send_timeout_now(struct raft_shim *shim, raft_id id);

/* Returns true if the core's term and vote are on the disk. */
bool shim_vote_is_durable(const struct raft_shim *shim);
/* Returns the term on the disk. A crash can undo a later term of the core, so no other member may
 * learn of that one. */
raft_term shim_durable_term(const struct raft_shim *shim);

/* Delivers a message to the core, for a backend that has no network of its own. */
void shim_receive(struct raft_shim *shim, struct raft_message *message);
/* Stops all forwarding without calling `lost`. */
void shim_stop(struct raft_shim *shim);

/* Returns true if the shim has stopped forwarding. */
bool shim_is_dead(const struct raft_shim *shim);
/* Returns the number of appends that are not yet durable. */
unsigned shim_pending_appends(const struct raft_shim *shim);
/* Returns the term at `index` in the log or snapshot, or 0 if it is unknown. */
raft_term shim_term_at(const struct raft *raft, raft_index index);
/* Returns the log entry at `index`, or NULL. */
const struct raft_entry *shim_entry_at(const struct raft *raft, raft_index index);
/* Returns the first index at which the message conflicts with the log, counting the entry that
 * precedes it, or 0. */
raft_index shim_first_conflict(const struct raft *raft, const struct raft_append_entries *append);

/* Returns a rule's name, such as "NOOP". */
const char *shim_rule_name(enum shim_rule rule);

/* Returns a rule's description. */
const char *shim_rule_text(enum shim_rule rule);
/* Looks up a rule by name. Returns false if it is unknown. */
bool shim_rule_parse(const char *name, enum shim_rule *ret_rule);
/* Returns how often a rule has intervened. */
uint64_t shim_rule_hits(const struct raft_shim *shim, enum shim_rule rule);
