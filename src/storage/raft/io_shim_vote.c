/* The term and the vote: their asynchronous write, and elections on slow disks.
 *
 * libraft expects set_term and set_vote to block until the disk has them. An election would then
 * wait for four commits in a row, and a stalled disk would stop the event loop. The shim instead
 * stores both in one write, which the log's writer orders like any other:
 *
 *   set_term, set_vote --> shim_vote_submit() --> log writer --> on_stored() --> held messages
 *
 * Invariants:
 * 1. No Raft message leaves the member while its term or its vote is not durable. The other
 *    members thus see only what they would see if the setters blocked (Raft paper, figure 2).
 * 2. The term is durable before any entry or snapshot that the member has accepted in it.
 *
 * Sending a vote request before the candidate's own write would save one commit. That was rejected,
 * because a member with a stalled disk could then collect votes that it can never use. */
#include <assert.h>

#include "storage/raft/io_shim_internal.h"

enum {
	/* The longest extra wait for votes is 2^3 - 1 election timeouts. With the default of 1 s,
	 * a candidate then waits 8 to 9 s. That suffices for a voter whose syncs take 2 s: it may
	 * have to finish an append before it writes the vote, and each commit has two syncs. */
	BACKOFF_DOUBLINGS_MAX = 3,
};

static bool
vote_equals(struct vote a, struct vote b)
{
	return a.term == b.term && a.voted_for == b.voted_for;
}

/* Storage */

void
shim_vote_load(struct raft_shim *shim, raft_term term, raft_id voted_for)
{
	struct shim_vote *vote = &shim->vote;

	vote->current = vote->submitted = vote->durable = (struct vote){ term, voted_for };
}

int
shim_set_term(struct raft_io *io, raft_term term)
{
	struct raft_shim *shim = io->impl;

	/* libraft 0.22 also sets an unchanged term, which must keep its vote. */
	if (term != shim->vote.current.term)
		shim->vote.current = (struct vote){ .term = term };
	return 0;
}

int
shim_set_vote(struct raft_io *io, raft_id voted_for)
{
	struct raft_shim *shim = io->impl;

	shim->vote.current.voted_for = voted_for;
	return 0;
}

bool
shim_vote_is_durable(const struct raft_shim *shim)
{
	return vote_equals(shim->vote.durable, shim->vote.current);
}

raft_term
shim_durable_term(const struct raft_shim *shim)
{
	return shim->vote.durable.term;
}

/* Gives the voters time for their own writes. Their disks are probably as slow as this one. In case
 * they are slower, the wait also doubles with each election that has failed. */
static void
extend_election(struct raft_shim *shim)
{
	struct shim_vote *vote = &shim->vote;
	raft_time now = shim->io.time(&shim->io);
	raft_time timeout = shim_core(shim)->election_timeout;
	raft_time longest = ((1u << BACKOFF_DOUBLINGS_MAX) - 1) * timeout;
	raft_time own_write = MIN(now - vote->submitted_at, longest);
	raft_time backoff = ((1u << vote->n_failed_elections) - 1) * timeout;

	if (shim_rule_fires(shim, GUARD_SLOW_VOTERS))
		vote->wait_until = now + MAX(own_write, backoff);
}

static void
on_stored(raft_term term, raft_id voted_for, void *data)
{
	struct raft_shim *shim = data;
	struct shim_vote *vote = &shim->vote;

	vote->durable = (struct vote){ term, voted_for };
	if (shim->dead || !shim_vote_is_durable(shim))
		return;
	if (shim_core(shim)->state == RAFT_CANDIDATE)
		extend_election(shim);
	for (size_t i = 0; i < vote->held.n; i++)
		shim_send(shim, &vote->held.items[i]);
	vote->held.n = 0;
}

void
shim_vote_submit(struct raft_shim *shim)
{
	struct shim_vote *vote = &shim->vote;

	if (vote_equals(vote->submitted, vote->current))
		return;
	vote->submitted = vote->current;
	vote->submitted_at = shim->io.time(&shim->io);
	shim->options.store_vote(shim->backend, vote->current.term, vote->current.voted_for,
	    on_stored, shim);
}

/* Messages */

/* Keeps a copy of the message, in place of an earlier one of its type for the same member. That
 * bounds the list, and to Raft the earlier one is merely lost. */
static void
hold(struct shim_vote *vote, const struct raft_message *message)
{
	struct raft_message copy = *message;

	copy.server_address = ""; /* The core may free it, and the transport needs only the id. */
	for (size_t i = 0; i < vote->held.n; i++) {
		struct raft_message *earlier = &vote->held.items[i];

		if (earlier->type == copy.type && earlier->server_id == copy.server_id) {
			*earlier = copy;
			return;
		}
	}
	vec_push(&vote->held, copy);
}

bool
shim_vote_withholds(struct raft_shim *shim, const struct raft_message *message)
{
	if (shim_vote_is_durable(shim) || !shim_rule_fires(shim, GUARD_DURABLE_VOTE))
		return false;
	/* These two refer to the core's memory. Only a sole voter sends them at such a time, to
	 * its learners, and it repeats them. */
	if (message->type != RAFT_APPEND_ENTRIES && message->type != RAFT_INSTALL_SNAPSHOT)
		hold(&shim->vote, message);
	return true;
}

/* The election timer */

bool
shim_vote_holds_timer(const struct raft_shim *shim, raft_time now)
{
	const struct raft *raft = shim_core(shim);

	if (raft->state == RAFT_LEADER)
		return false;
	return !shim_vote_is_durable(shim) ||
	    (raft->state == RAFT_CANDIDATE && now < shim->vote.wait_until);
}

void
shim_vote_before_tick(struct raft_shim *shim, raft_time now)
{
	struct shim_vote *vote = &shim->vote;
	struct raft *raft = shim_core(shim);

	if (raft->state == RAFT_LEADER || rejoin_leader(raft) != 0) {
		vote->n_failed_elections = 0;
		vote->wait_until = 0;
	}
	if (raft->state != RAFT_CANDIDATE || raft->candidate_state.in_pre_vote ||
	    now - raft->election_timer_start < raft->candidate_state.randomized_election_timeout)
		return;
	vote->n_failed_elections = MIN(vote->n_failed_elections + 1,
	    (unsigned)BACKOFF_DOUBLINGS_MAX);
	/* The core would start the next term at once. Two candidates whose writes take longer than
	 * their timers differ would then split the votes of every term. A pre-vote needs no write,
	 * and a member that is already writing answers it only after its own request. */
	if (raft->pre_vote && shim_rule_fires(shim, GUARD_PRE_VOTE)) {
		raft->candidate_state.in_pre_vote = true;
		raft->candidate_state.disrupt_leader = false;
	}
}

/* Leadership transfer */

void
shim_send_timeout_now(struct raft_shim *shim, raft_id id)
{
	struct raft *raft = shim_core(shim);
	raft_index last = raft_last_index(raft);
	const struct raft_message message = {
		.type = RAFT_TIMEOUT_NOW,
		.server_id = id,
		.server_address = "",
		.timeout_now = { .term = raft->current_term,
		    .last_log_index = last,
		    .last_log_term = shim_term_at(raft, last) },
	};

	assert(raft->state == RAFT_LEADER);
	shim_send(shim, &message);
}
