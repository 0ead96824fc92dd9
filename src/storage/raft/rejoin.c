/* Phase transitions and message filter for a member that rejoins after data loss. */
#include "storage/raft/rejoin.h"

#include "base/base.h"
#include "storage/raft/config_codec.h"
#include "storage/raft/io_shim.h"

raft_id
rejoin_leader(const struct raft *raft)
{
	return raft->state == RAFT_FOLLOWER ? raft->follower_state.current_leader.id : 0;
}

bool
rejoin_leads_non_voter(const struct raft *raft, raft_id id)
{
	const struct raft_server *server = conf_find(&raft->configuration, id);

	return raft->state == RAFT_LEADER && server != NULL && server->role != RAFT_VOTER;
}

/* Returns true if enough of the `n` peers have reported their terms. */
static bool
knows_term(struct rejoin *rejoin, const struct rejoin_peer others[], size_t n)
{
	size_t majority = (n + 1) / 2 + 1, n_received = 0, n_healthy = 0;
	bool is_non_voter = false;

	rejoin->term = 0;
	rejoin->vote_for = 0;
	for (size_t i = 0; i < n; i++) {
		const struct rejoin_peer *other = &others[i];

		if (!other->received)
			continue;
		rejoin->term = MAX(rejoin->term, other->term);
		n_received++;
		n_healthy += other->healthy;
		is_non_voter |= other->leads_non_voter;
		if (other->healthy && (other->sole_survivor || n == 1))
			rejoin->vote_for = other->id;
	}
	/* The leader may be a deposed one, and a silent peer the only one that knows it. */
	return n_healthy + majority > n + 1 || rejoin->vote_for != 0 ||
	    (is_non_voter && n_received == n);
}

/* Returns true if the configuration makes this member a voter. A non-voter need
 * not wait for all peers, because its lost votes do not count, and its
 * promotion entry rules out candidates with older logs. */
static bool
is_voter(const struct raft *raft)
{
	const struct raft_server *self = conf_find(&raft->configuration, raft->id);

	return self == NULL || self->role == RAFT_VOTER ||
	    raft->configuration_uncommitted_index != 0;
}

static bool
has_caught_up(const struct raft *raft, const struct rejoin_peer others[], size_t n)
{
	raft_id leader = rejoin_leader(raft);
	raft_index needed = 0;
	bool votes = is_voter(raft);

	for (size_t i = 0; i < n; i++) {
		if (!others[i].received && votes)
			return false;
		if (others[i].id == leader)
			needed = MAX(others[i].last_index, (raft_index)1);
	}
	return needed != 0 && raft->commit_index >= needed &&
	    raft->last_stored >= raft->commit_index &&
	    shim_term_at(raft, raft->commit_index) == raft->current_term;
}

/* Returns true if no member has more than the initial configuration, at index 1. */
static bool
all_are_empty(const struct raft *raft, const struct rejoin_peer others[], size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!others[i].received || others[i].last_index > 1)
			return false;
	return n != 0 && raft->last_stored <= 1;
}

bool
rejoin_step(struct rejoin *rejoin, const struct raft *raft, const struct rejoin_peer others[],
    size_t n)
{
	if (rejoin->phase != REJOIN_DONE && rejoin->is_new && all_are_empty(raft, others, n)) {
		rejoin->phase = REJOIN_DONE;
		return true;
	}
	switch (rejoin->phase) {
	case REJOIN_DONE:
		return false;
	case REJOIN_AWAIT_TERMS:
		if (knows_term(rejoin, others, n))
			rejoin->phase = REJOIN_CATCHING_UP;
		return false;
	case REJOIN_CATCHING_UP:
		if (!has_caught_up(raft, others, n))
			return false;
		rejoin->phase = REJOIN_DONE;
		return true;
	}
	return false;
}

/* A leader never removes itself, so it is in every configuration of its term. */
bool
rejoin_has_past_conf(const struct rejoin *rejoin, const struct raft *raft)
{
	return rejoin->phase == REJOIN_AWAIT_TERMS ||
	    (rejoin->phase == REJOIN_CATCHING_UP &&
		shim_term_at(raft, raft->commit_index) != raft->current_term);
}

bool
rejoin_blocks_message(const struct rejoin *rejoin, const struct raft_message *message)
{
	if (rejoin->phase == REJOIN_DONE)
		return false;
	if (rejoin->phase == REJOIN_AWAIT_TERMS)
		return true;
	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		return message->append_entries.term < rejoin->term;
	case RAFT_INSTALL_SNAPSHOT:
		return message->install_snapshot.term < rejoin->term;
	case RAFT_REQUEST_VOTE:
		return message->request_vote.candidate_id != rejoin->vote_for;
	default:
		return true;
	}
}
