/* A test double for the read side of the replica component: a real state
 * without Raft. Include it in one file per test program. */
#pragma once

#include "api/format.h"
#include "controller/replica/replica.h"

struct replica {
	struct state *state;
	uint64_t revision, index;
	struct history_writer *history;
	struct replica_subscriber peers; /* the subscriber for peer requests */
};

void
replica_subscribe(struct replica *replica, const struct replica_subscriber *subscriber)
{
	if (subscriber->on_peer_request != NULL)
		replica->peers = *subscriber;
}

enum err
replica_open_view(const struct replica *replica, struct state_view **ret, struct diag *diag)
{
	return state_view_open(replica->state, ret, diag);
}

uint64_t
replica_revision(const struct replica *replica)
{
	return replica->revision;
}

struct replica_position
replica_applied(const struct replica *replica)
{
	return (struct replica_position){ replica->revision, replica->index };
}

unsigned
replica_format(const struct replica *replica)
{
	UNUSED(replica);
	return FORMAT_FIRST;
}

uint64_t
replica_timeline(const struct replica *replica)
{
	UNUSED(replica);
	return 0;
}

struct cluster *
replica_cluster(const struct replica *replica)
{
	UNUSED(replica);
	return NULL;
}

struct history_writer *
replica_history(const struct replica *replica)
{
	return replica->history;
}

uint64_t
replica_quota(const struct replica *replica)
{
	return state_quota(replica->state);
}
