/* Accessors for libraft 0.15. */
#include "storage/raft/libraft.h"

const struct raft_log *
libraft_log(const struct raft *raft)
{
	return &raft->log;
}

raft_index
libraft_conf_index(const struct raft *raft)
{
	return raft->configuration_index;
}

bool
libraft_is_installing(const struct raft *raft)
{
	/* `pending.term` is set only while the member takes its own snapshot. */
	return raft->snapshot.put.data != NULL && raft->snapshot.pending.term == 0;
}

bool
libraft_is_writing_snapshot(const struct raft *raft)
{
	return raft->snapshot.put.data != NULL || raft->snapshot.pending.term != 0;
}

bool
libraft_is_pre_vote(const struct raft_request_vote_result *result)
{
	return result->pre_vote == raft_tribool_true;
}

void
libraft_set_pre_vote(struct raft_request_vote_result *result, bool pre_vote)
{
	result->pre_vote = TO_RAFT_TRIBOOL(pre_vote);
}
