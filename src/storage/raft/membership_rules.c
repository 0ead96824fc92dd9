/* Quorum checks for adding, removing and promoting members and for leadership
 * transfer. */
#include "storage/raft/membership_rules.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const struct cluster_member *
find_member(const struct cluster_status *status, uint64_t id)
{
	for (size_t i = 0; i < status->n_members; i++)
		if (status->members[i].id == id)
			return &status->members[i];
	return NULL;
}

bool
membership_is_available(const struct cluster_member *member)
{
	return member->connected && !member->rejoining && member->refused[0] == 0 &&
	    member->differs_at == 0 && !member->is_log_stuck;
}

void
membership_count_voters(const struct cluster_status *status, uint64_t except, size_t *ret_voters,
    size_t *ret_available)
{
	*ret_voters = *ret_available = 0;
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->suffrage != CLUSTER_VOTER || member->id == except)
			continue;
		*ret_voters += 1;
		*ret_available += membership_is_available(member);
	}
}

enum err
membership_check_add(const struct cluster_status *status, const struct cluster_peer *peer,
    bool local, struct diag *diag)
{
	struct net_address address;
	enum err e = net_address_parse_remote(peer->address, &address, diag);

	if (e != OK)
		return e;
	if (peer->id == 0)
		return err_set(diag, ERR_INVAL, "a member id must be above 0");
	if (net_address_is_unix(&address))
		return err_set(diag, ERR_INVAL, "%s is not HOST:PORT", peer->address);
	if (local && !net_address_is_local(&address))
		return err_set(diag, ERR_INVAL,
		    "%s is another machine: allowed only where the members have certificates "
		    "(--pki-dir FOLDER)",
		    peer->address);
	if (find_member(status, peer->id) != NULL)
		return err_set(diag, ERR_EXISTS,
		    "member %" PRIu64 " is already in the cluster, at %s", peer->id,
		    find_member(status, peer->id)->address);
	for (size_t i = 0; i < status->n_members; i++)
		if (strcmp(status->members[i].address, peer->address) == 0)
			return err_set(diag, ERR_EXISTS,
			    "member %" PRIu64 " already has the address %s", status->members[i].id,
			    peer->address);
	if (status->n_members == CLUSTER_MEMBERS_MAX)
		return err_set(diag, ERR_LIMIT,
		    "a cluster has at most %d members: remove one first", CLUSTER_MEMBERS_MAX);
	return OK;
}

/* Formats the ids of the unavailable voters, such as "2 and 3". */
static void
format_unavailable(const struct cluster_status *status, uint64_t except, char *out, size_t size)
{
	size_t len = 0;

	out[0] = 0;
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->suffrage == CLUSTER_VOTER && member->id != except &&
		    !membership_is_available(member) && len + 24 < size)
			len += (size_t)snprintf(out + len, size - len, "%s%" PRIu64,
			    len == 0 ? "" : " and ", member->id);
	}
}

enum err
membership_check_remove(const struct cluster_status *status, uint64_t id, struct diag *diag)
{
	const struct cluster_member *member = find_member(status, id);
	size_t voters, available;
	char unavailable[128];

	if (member == NULL)
		return err_set(diag, ERR_NOTFOUND, "member %" PRIu64 " is not in the cluster", id);
	if (member->suffrage != CLUSTER_VOTER)
		return OK;
	membership_count_voters(status, id, &voters, &available);
	if (voters == 0)
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is the last voter and cannot be removed", id);
	if (available > voters / 2)
		return OK;
	format_unavailable(status, id, unavailable, sizeof(unavailable));
	return err_set(diag, ERR_REFUSED,
	    "without member %" PRIu64
	    " only %zu of %zu voters would be available, and %zu are needed: first restore or "
	    "remove member %s",
	    id, available, voters, voters / 2 + 1, unavailable);
}

enum err
membership_check_leader(const struct cluster_status *status, uint64_t id, struct diag *diag)
{
	const struct cluster_member *member = find_member(status, id);

	if (member == NULL)
		return err_set(diag, ERR_NOTFOUND, "member %" PRIu64 " is not in the cluster", id);
	if (member->suffrage != CLUSTER_VOTER)
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is not a voter yet, so it cannot be the leader", id);
	if (!membership_is_available(member))
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is unavailable and cannot lead", id);
	return OK;
}

/* Returns true if `a` has a longer log than `b`, or has applied more of the same log. */
static bool
is_further(const struct cluster_member *a, const struct cluster_member *b)
{
	return a->last_index != b->last_index ? a->last_index > b->last_index :
						a->applied_index > b->applied_index;
}

uint64_t
membership_best_successor(const struct cluster_status *status)
{
	const struct cluster_member *best = NULL;

	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->id != status->id && member->suffrage == CLUSTER_VOTER &&
		    membership_is_available(member) && (best == NULL || is_further(member, best)))
			best = member;
	}
	return best == NULL ? 0 : best->id;
}

bool
membership_next_promotion(const struct cluster_status *status, uint64_t *ret_id,
    enum cluster_suffrage *ret_suffrage)
{
	size_t voters, available;

	membership_count_voters(status, 0, &voters, &available);
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->suffrage == CLUSTER_VOTER || !member->connected ||
		    member->refused[0] != 0)
			continue;
		*ret_id = member->id;
		*ret_suffrage = CLUSTER_LEARNER;
		if (member->suffrage == CLUSTER_SPARE)
			return true;
		*ret_suffrage = CLUSTER_VOTER;
		if (membership_is_available(member) && member->last_index != 0 &&
		    member->last_index + PROMOTION_LAG_MAX >= status->commit_index &&
		    available + 1 > (voters + 1) / 2)
			return true;
	}
	return false;
}

bool
membership_config_replicated(const struct cluster_status *status, uint64_t except,
    uint64_t conf_index)
{
	size_t voters = 0, replicated = 0;

	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->suffrage != CLUSTER_VOTER || member->id == except)
			continue;
		voters++;
		replicated += member->last_index >= conf_index;
	}
	return replicated > voters / 2;
}
