/* State of the I/O shim, and the hooks through which it applies the rules of
 * one libraft version. */
#pragma once

#include "storage/raft/config_codec.h"
#include "storage/raft/io_shim.h"

struct vote {
	raft_term term;
	raft_id voted_for; /* 0 = no vote in this term */
};

/* State of io_shim_vote.c. */
struct shim_vote {
	struct vote current; /* as the core has set it */
	struct vote submitted; /* the last one that the backend was asked to store */
	struct vote durable;
	raft_time submitted_at;
	VEC(struct raft_message) held; /* sent once `current` is durable */
	unsigned n_failed_elections; /* of this member, since it last knew a leader */
	raft_time wait_until; /* a candidate's election timer starts at this time */
};

struct raft_shim {
	struct raft_io io; /* given to the core; io.data is the core */
	struct raft_io common; /* the methods of `io` before shim_version_init() */
	struct raft_io *backend; /* backend->data is the shim */
	struct shim_options options;
	struct shim_version *version; /* state of the hooks */
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	raft_term noop_term; /* term of the last no-op appended */
	raft_index noop_index; /* its index */
	bool noop_applied; /* the core has applied it */
	raft_term match_term; /* term and leader that `match` refers to */
	raft_id match_leader;
	raft_index match; /* our log matches the leader's up to here */
	unsigned pending; /* appends that are not yet durable */
	struct raft_message timeout_now; /* TimeoutNow, deferred until `pending` is 0 */
	bool timeout_now_deferred; /* a TimeoutNow is deferred */
	struct shim_request *requests; /* own entries not yet applied, oldest first */
	struct shim_vote vote;
	struct conf conf;
	struct shim_unsent *unsent;
	bool dead;
	uint64_t hits[GUARD__COUNT];
};

/* Returns the core. */
static inline struct raft *
shim_core(const struct raft_shim *shim)
{
	return shim->io.data;
}

/* Counts an intervention of `rule`. Returns false if the rule is disabled. */
bool shim_rule_fires(struct raft_shim *shim, enum shim_rule rule);
/* Stops because this member's state has diverged. */
void shim_diverged(struct raft_shim *shim, const char *reason);
/* Sends a message that refers to no memory of the core, and ignores a failure. */
void shim_send(struct raft_shim *shim, const struct raft_message *message);

/* io_shim_vote.c */

/* Records the term and the vote that the backend has loaded. */
void shim_vote_load(struct raft_shim *shim, raft_term term, raft_id voted_for);
/* Implements raft_io.set_term. It only records the term, for shim_vote_submit(). */
int shim_set_term(struct raft_io *io, raft_term term);
/* Implements raft_io.set_vote. It only records the vote, for shim_vote_submit(). */
int shim_set_vote(struct raft_io *io, raft_id voted_for);
/* Starts the write of the term and the vote, if they have changed. Call it before any other write,
 * and whenever the core returns. */
void shim_vote_submit(struct raft_shim *shim);
/* Returns true if the message must not be sent now, because the term or the vote is not durable.
 * A message without entries or a snapshot is then sent later. */
bool shim_vote_withholds(struct raft_shim *shim, const struct raft_message *message);
/* Returns true if the election timer must not run, because this member or its voters may still be
 * writing their votes. */
bool shim_vote_holds_timer(const struct raft_shim *shim, raft_time now);
/* Prepares the next election, if the coming tick ends one that has failed. */
void shim_vote_before_tick(struct raft_shim *shim, raft_time now);

/* Hooks, in v0_15/io_shim.c and v0_22/io_shim.c */

enum shim_event {
	SHIM_BEFORE_TICK,
	SHIM_AFTER_MESSAGE,
	SHIM_AFTER_APPEND,
	SHIM_AFTER_SNAPSHOT,
};

/* Replaces methods of `shim->io` with wrappers of those in `shim->common`. */
void shim_version_init(struct raft_shim *shim);
/* Frees `shim->version`. */
void shim_version_fini(struct raft_shim *shim);
/* Inspects or corrects an incoming message. Returns true if it must be dropped. */
bool shim_version_filter(struct raft_shim *shim, struct raft_message *message);
/* Corrects the core's state. It is called outside the core. */
void shim_version_event(struct raft_shim *shim, enum shim_event event);
