/* What a member that rejoins may hear, and when it is whole again. */
#include "storage/raft/rejoin.h"

#include "base/base.h"
#include "storage/raft/io_shim.h"

raft_id
rejoin_leader(const struct raft *raft)
{
	return raft->state == RAFT_FOLLOWER ?
	    raft->follower_state.current_leader.id : 0;
}

/* Have enough others told their term? `n` others. */
static bool
knows_term(struct rejoin *rejoin, const struct rejoin_other others[], size_t n)
{
	size_t majority = (n + 1) / 2 + 1, n_whole = 0;

	rejoin->term = 0;
	rejoin->vote_for = 0;
	for (size_t i = 0; i < n; i++) {
		const struct rejoin_other *other = &others[i];

		if (!other->heard)
			continue;
		rejoin->term = MAX(rejoin->term, other->term);
		n_whole += other->whole;
		if (other->whole && (other->alone || n == 1))
			rejoin->vote_for = other->id;
	}
	return n_whole + majority > n + 1 || rejoin->vote_for != 0;
}

/* Does it vote, as its log says? Who does not may be whole before all others were
 * heard: votes that it gave before count nowhere. It votes again once its log has
 * an entry of the leader's term that lets it, and then no older log is voted for. */
static bool
is_voter(const struct raft *raft)
{
	const struct raft_configuration *conf = &raft->configuration;

	for (unsigned i = 0; i < conf->n; i++)
		if (conf->servers[i].id == raft->id)
			return conf->servers[i].role == RAFT_VOTER ||
			    raft->configuration_uncommitted_index != 0;
	return true;
}

static bool
is_whole(const struct raft *raft, const struct rejoin_other others[], size_t n)
{
	raft_id leader = rejoin_leader(raft);
	raft_index needed = 0;
	bool votes = is_voter(raft);

	for (size_t i = 0; i < n; i++) {
		if (!others[i].heard && votes)
			return false;
		if (others[i].id == leader)
			needed = MAX(others[i].last_index, (raft_index)1);
	}
	return needed != 0 && raft->commit_index >= needed &&
	    raft->last_stored >= raft->commit_index &&
	    guard_term_of(raft, raft->commit_index) == raft->current_term;
}

bool
rejoin_turn(struct rejoin *rejoin, const struct raft *raft,
    const struct rejoin_other others[], size_t n)
{
	switch (rejoin->phase) {
	case REJOIN_WHOLE:
		return false;
	case REJOIN_DEAF:
		if (knows_term(rejoin, others, n))
			rejoin->phase = REJOIN_LEARNS;
		return false;
	case REJOIN_LEARNS:
		if (!is_whole(raft, others, n))
			return false;
		rejoin->phase = REJOIN_WHOLE;
		return true;
	}
	return false;
}

bool
rejoin_holds_back(const struct rejoin *rejoin,
    const struct raft_message *message)
{
	if (rejoin->phase == REJOIN_WHOLE)
		return false;
	if (rejoin->phase == REJOIN_DEAF)
		return true;
	switch (message->type) {
	case RAFT_IO_APPEND_ENTRIES:
		return message->append_entries.term < rejoin->term;
	case RAFT_IO_INSTALL_SNAPSHOT:
		return message->install_snapshot.term < rejoin->term;
	case RAFT_IO_REQUEST_VOTE:
		return message->request_vote.candidate_id != rejoin->vote_for;
	default:
		return true;
	}
}
