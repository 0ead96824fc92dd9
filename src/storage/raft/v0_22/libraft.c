/* Accessors for libraft 0.22. */
#include "storage/raft/libraft.h"

enum { VOTE_RESULT_VERSION = 2 }; /* the first in which the core reads pre_vote */

const struct raft_log *
libraft_log(const struct raft *raft)
{
	return raft->legacy.log;
}

raft_index
libraft_conf_index(const struct raft *raft)
{
	return raft->configuration_committed_index;
}

bool
libraft_is_installing(const struct raft *raft)
{
	return raft->snapshot.installing;
}

bool
libraft_is_writing_snapshot(const struct raft *raft)
{
	return raft->snapshot.installing || raft->legacy.snapshot_taking;
}

bool
libraft_is_pre_vote(const struct raft_request_vote_result *result)
{
	return result->pre_vote;
}

void
libraft_set_pre_vote(struct raft_request_vote_result *result, bool pre_vote)
{
	result->version = VOTE_RESULT_VERSION;
	result->pre_vote = pre_vote;
}
