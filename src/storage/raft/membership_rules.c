/* See change.h. */
#include "storage/raft/membership_rules.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const struct cluster_member *
member_of(const struct cluster_status *status, uint64_t id)
{
	for (size_t i = 0; i < status->n_members; i++)
		if (status->members[i].id == id)
			return &status->members[i];
	return NULL;
}

/* Can it be counted on? */
static bool
is_here(const struct cluster_member *member)
{
	return member->connected && !member->rejoins &&
	    member->refused[0] == 0 && member->differs_at == 0;
}

void
change_count(const struct cluster_status *status, uint64_t but,
    size_t *ret_voters, size_t *ret_here)
{
	*ret_voters = *ret_here = 0;
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->part != CLUSTER_VOTER || member->id == but)
			continue;
		*ret_voters += 1;
		*ret_here += is_here(member);
	}
}

enum err
change_may_add(const struct cluster_status *status,
    const struct cluster_peer *peer, bool local, struct diag *diag)
{
	struct net_address address;
	enum err e = net_address_parse(peer->address, &address, diag);

	if (e != OK)
		return e;
	if (peer->id == 0)
		return err_set(diag, ERR_INVAL,
		    "a member's id is a number above 0");
	if (net_address_is_unix(&address))
		return err_set(diag, ERR_INVAL, "%s is no HOST:PORT",
		    peer->address);
	if (local && !net_address_is_local(&address))
		return err_set(diag, ERR_INVAL, "%s is another machine: allowed "
		    "only where the members have certificates (--pki-dir FOLDER)",
		    peer->address);
	if (member_of(status, peer->id) != NULL)
		return err_set(diag, ERR_EXISTS,
		    "member %" PRIu64 " is in the cluster already, at %s",
		    peer->id, member_of(status, peer->id)->address);
	for (size_t i = 0; i < status->n_members; i++)
		if (strcmp(status->members[i].address, peer->address) == 0)
			return err_set(diag, ERR_EXISTS,
			    "member %" PRIu64 " is at %s already",
			    status->members[i].id, peer->address);
	if (status->n_members == CLUSTER_MEMBERS_MAX)
		return err_set(diag, ERR_LIMIT, "a cluster has at most %d "
		    "members: remove one first", CLUSTER_MEMBERS_MAX);
	return OK;
}

/* Who of the voters is not there, for people: "2 and 3". */
static void
name_away(const struct cluster_status *status, uint64_t but, char *out,
    size_t size)
{
	size_t len = 0;

	out[0] = 0;
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->part == CLUSTER_VOTER && member->id != but &&
		    !is_here(member) && len + 24 < size)
			len += (size_t)snprintf(out + len, size - len,
			    "%s%" PRIu64, len == 0 ? "" : " and ", member->id);
	}
}

enum err
change_may_remove(const struct cluster_status *status, uint64_t id,
    struct diag *diag)
{
	const struct cluster_member *member = member_of(status, id);
	size_t voters, here;
	char away[128];

	if (member == NULL)
		return err_set(diag, ERR_NOTFOUND,
		    "member %" PRIu64 " is not in the cluster", id);
	if (member->part != CLUSTER_VOTER)
		return OK;
	change_count(status, id, &voters, &here);
	if (voters == 0)
		return err_set(diag, ERR_REFUSED, "member %" PRIu64 " is the "
		    "last one that votes: without it there is no cluster", id);
	if (here > voters / 2)
		return OK;
	name_away(status, id, away, sizeof(away));
	return err_set(diag, ERR_REFUSED, "without member %" PRIu64 " only %zu "
	    "of %zu would be there, and %zu are needed: first bring back, or "
	    "remove, member %s", id, here, voters, voters / 2 + 1, away);
}

enum err
change_may_lead(const struct cluster_status *status, uint64_t id,
    struct diag *diag)
{
	const struct cluster_member *member = member_of(status, id);

	if (member == NULL)
		return err_set(diag, ERR_NOTFOUND,
		    "member %" PRIu64 " is not in the cluster", id);
	if (member->part != CLUSTER_VOTER)
		return err_set(diag, ERR_REFUSED, "member %" PRIu64
		    " does not vote yet, and cannot lead", id);
	if (!is_here(member))
		return err_set(diag, ERR_REFUSED,
		    "member %" PRIu64 " is not there, and cannot lead", id);
	return OK;
}

uint64_t
change_heir(const struct cluster_status *status)
{
	const struct cluster_member *best = NULL;

	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->id != status->id && member->part == CLUSTER_VOTER &&
		    is_here(member) &&
		    (best == NULL || member->last_index > best->last_index))
			best = member;
	}
	return best == NULL ? 0 : best->id;
}

bool
change_next(const struct cluster_status *status, uint64_t *ret_id,
    enum cluster_part *ret_part)
{
	size_t voters, here;

	change_count(status, 0, &voters, &here);
	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->part == CLUSTER_VOTER || !member->connected ||
		    member->refused[0] != 0)
			continue;
		*ret_id = member->id;
		*ret_part = CLUSTER_LEARNER;
		if (member->part == CLUSTER_SPARE)
			return true;
		*ret_part = CLUSTER_VOTER;
		if (is_here(member) && member->last_index != 0 &&
		    member->last_index + CHANGE_NEAR >= status->commit_index &&
		    here + 1 > (voters + 1) / 2)
			return true;
	}
	return false;
}

bool
change_is_known(const struct cluster_status *status, uint64_t but,
    uint64_t conf_index)
{
	size_t voters = 0, know = 0;

	for (size_t i = 0; i < status->n_members; i++) {
		const struct cluster_member *member = &status->members[i];

		if (member->part != CLUSTER_VOTER || member->id == but)
			continue;
		voters++;
		know += member->last_index >= conf_index;
	}
	return know > voters / 2;
}
