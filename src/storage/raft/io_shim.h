/* I/O shim between libraft's core and its storage and network, which works
 * around the safety bugs of libraft 0.15.0 without patching it.
 *
 *   core  <-- shim_io() --  shim  -- backend's raft_io -->  disk, network
 *
 * The shim is a struct raft_io that forwards to the backend and takes over
 * `backend->data`. All functions run on the loop thread. */
#pragma once

#include <raft.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"
#include "storage/raft/rejoin.h"

enum guard_rule {
#define X(name, what) GUARD_##name,
#include "storage/raft/io_shim_rules.def"
#undef X
};
enum {
	GUARD__COUNT = 0
#define X(name, what) +1
#include "storage/raft/io_shim_rules.def"
#undef X
};

struct guard;

struct guard_options {
	bool off[GUARD__COUNT]; /* disabled rules; for the simulator only */
	/* Ends the process (or the simulated node). If it returns, the shim is
	 * dead and forwards nothing. Required. */
	void (*die)(const char *reason, void *data);
	/* Like `die`, when this member has diverged and must resynchronize.
	 * Defaults to `die`. */
	void (*lost)(const char *reason, void *data);
	/* Returns the store's applied index. May be NULL. */
	raft_index (*applied)(void *data);
	struct rejoin *rejoin; /* borrowed; NULL if not rejoining */
	/* Called when the core has applied this leader's no-op and all earlier
	 * entries. It runs inside the core and must not call libraft. May be
	 * NULL. */
	void (*on_noop)(raft_term term, raft_index index, void *data);
	void *data;
};

/* Completes a proposal, inside the core: OK once applied, or ERR_TIMEOUT if
 * leadership was lost and the outcome is unknown. */
typedef void guard_proposed_fn(enum err e, raft_index index, void *data);

/* Installs a zeroing allocator in libraft. Call it before any other libraft
 * function. */
void guard_heap_install(void);

/* Creates a shim. Borrows `backend`, all of whose methods must be set, and
 * copies `options`. */
struct guard *guard_new(struct raft_io *backend,
    const struct guard_options *options);
/* Frees the shim after the core has closed. Accepts NULL. */
void guard_free(struct guard *shim);
/* Returns the raft_io to pass to raft_init(). */
struct raft_io *guard_io(struct guard *shim);

/* Proposes one entry, always taking ownership of `bytes` (from raft_malloc()).
 * Returns ERR_NOTLEADER; ERR_BUSY while another proposal is in flight or the
 * term's no-op is unapplied; or ERR_INVAL unless `len` is a positive multiple
 * of 8. After OK, `cb` is called exactly once unless the member dies. */
MUST_CHECK enum err guard_propose(struct guard *shim, void *bytes, size_t len,
    guard_proposed_fn *cb, void *data);
/* Proposes an empty barrier entry, like shim_propose(). Once it is applied, so
 * is everything committed before the call. */
MUST_CHECK enum err guard_barrier(struct guard *shim, guard_proposed_fn *cb,
    void *data);
/* Returns true if shim_propose() would accept an entry now. */
bool guard_may_propose(const struct guard *shim);
/* Returns false if fsm->snapshot must return RAFT_BUSY. */
bool guard_may_snapshot(struct guard *shim);

/* Persists a rejoined member's vote for its current leader. Returns 0 or the
 * backend's error, which kills the shim. */
int guard_vote_for_leader(struct guard *shim);

/* Delivers a message to the core, for a backend that has no network of its own. */
void guard_receive(struct guard *shim, struct raft_message *message);
/* Stops all forwarding without calling `die`. */
void guard_stop(struct guard *shim);

/* Returns true if the shim has stopped forwarding. */
bool guard_dead(const struct guard *shim);
/* Returns the number of appends that are not yet durable. */
unsigned guard_pending(const struct guard *shim);
/* Returns true while a snapshot from the leader is being installed, during
 * which the core ignores entries. */
bool guard_is_installing(const struct raft *raft);
/* Returns the term at `index` in the log or snapshot, or 0 if it is unknown. */
raft_term guard_term_of(const struct raft *raft, raft_index index);
/* Returns the log entry at `index`, or NULL. */
const struct raft_entry *guard_entry_of(const struct raft *raft,
    raft_index index);

/* Returns a rule's name, such as "NOOP". */
const char *guard_rule_name(enum guard_rule rule);

/* Returns a rule's description. */
const char *guard_rule_text(enum guard_rule rule);
/* Looks up a rule by name. Returns false if it is unknown. */
bool guard_rule_parse(const char *name, enum guard_rule *ret_rule);
/* Returns how often a rule has intervened. */
uint64_t guard_struck(const struct guard *shim, enum guard_rule rule);
