/* The guard: stands between libraft's core and its storage and network, and
 * closes the holes of libraft 0.15.0 from outside.
 *
 * It is a `struct raft_io` of its own that forwards to the backend:
 *
 *	core  <-- guard_io() --  guard  -- backend's raft_io -->  disk, network
 *
 * The core gets guard_io() in raft_init(); the backend calls the guard where
 * it would call the core. The guard uses `backend->data` for itself. */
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
	bool off[GUARD__COUNT]; /* only the simulator sets one */
	/* Ends the process (the simulator: the node). Where it returns, the
	 * guard is dead: it passes nothing on any more, in either direction.
	 * Never NULL. */
	void (*die)(const char *why, void *data);
	/* The same where this member's own state is not the group's: it has to
	 * begin anew. NULL = as `die`. */
	void (*lost)(const char *why, void *data);
	/* The last entry that the store holds. NULL = not known. */
	raft_index (*applied)(void *data);
	struct rejoin *rejoin; /* borrowed; NULL = the member is whole */
	/* The no-op of this member's term was applied by the core (all entries
	 * before it were handed to fsm->apply): from now on the member leads.
	 * Called from within the core: queue, do not call raft. May be NULL. */
	void (*on_noop)(raft_term term, raft_index index, void *data);
	void *data;
};

/* How a proposal ended: OK when it was applied by the core, ERR_TIMEOUT when
 * leadership was lost (the outcome is unknown). Called from within the core. */
typedef void guard_proposed_fn(enum err e, raft_index index, void *data);

/* Makes the raft heap zero what it gives out. Once, before any raft call. */
void guard_heap_install(void);

/* Borrows `backend`, whose functions must all be set; copies `options`. */
struct guard *guard_new(struct raft_io *backend,
    const struct guard_options *options);
/* After the core let go of it. NULL is fine. */
void guard_free(struct guard *guard);
/* What raft_init() gets. */
struct raft_io *guard_io(struct guard *guard);

/* The only way to propose: appends one entry to the log. The bytes come from
 * raft_malloc; the call takes them, whatever it returns. ERR_NOTLEADER;
 * ERR_BUSY while a proposal or barrier is in flight or the term's no-op is not
 * applied; ERR_INVAL when `len` is not a positive multiple of 8. `cb` is called
 * exactly once after success, unless the member dies. */
MUST_CHECK enum err guard_propose(struct guard *guard, void *bytes, size_t len,
    guard_proposed_fn *cb, void *data);
/* The same with an entry that says nothing: when it is applied, all that was
 * committed before this call is. */
MUST_CHECK enum err guard_barrier(struct guard *guard, guard_proposed_fn *cb,
    void *data);
/* Would guard_propose() take one now? */
bool guard_may_propose(const struct guard *guard);
/* For fsm->snapshot: false = answer RAFT_BUSY. */
bool guard_may_snapshot(struct guard *guard);

/* A member that rejoined has voted for the leader that it follows. 0, or what
 * the backend says, and then the guard is dead. */
int guard_vote_for_leader(struct guard *guard);

/* Hands a message to the core, for a backend whose network is not its own. */
void guard_receive(struct guard *guard, struct raft_message *message);
/* Makes the guard dead without dying: nothing passes any more. */
void guard_stop(struct guard *guard);
bool guard_dead(const struct guard *guard);
/* Appends that the disk has not confirmed. */
unsigned guard_pending(const struct guard *guard);
/* Is a snapshot from the leader being written? The core ignores entries then, but
 * not while it writes one of its own. */
bool guard_is_installing(const struct raft *raft);
/* The term at `index` in the core's log or at its snapshot; 0 = not there. */
raft_term guard_term_of(const struct raft *raft, raft_index index);
/* The entry in the core's log; NULL = not there. */
const struct raft_entry *guard_entry_of(const struct raft *raft,
    raft_index index);

/* "NOOP", and what the rule says. */
const char *guard_rule_name(enum guard_rule rule);
const char *guard_rule_text(enum guard_rule rule);
/* The rule of this name; false where there is none. */
bool guard_rule_parse(const char *name, enum guard_rule *ret_rule);
/* How often the rule held something back or changed it. */
uint64_t guard_struck(const struct guard *guard, enum guard_rule rule);
