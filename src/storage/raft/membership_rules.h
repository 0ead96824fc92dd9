/* Which changes of the members are safe, and which one is due: decided from
 * what the leader knows of all (cluster_status), without doing anything.
 *
 * A member that is added is a spare first. Once it is there it learns, and once
 * it has nearly everything it votes. Whoever votes counts for what a majority
 * is, so nothing is done that leaves fewer there than are needed then. */
#pragma once

#include "storage/raft/node.h"

enum { CHANGE_NEAR = 4096 /* entries that a learner may lack to vote soon */ };

/* May it be added? ERR_EXISTS where it is a member, there or elsewhere;
 * ERR_INVAL, ERR_LIMIT. `local`: without certificates, so that all are on this
 * machine. */
MUST_CHECK enum err change_may_add(const struct cluster_status *status,
    const struct cluster_peer *peer, bool local, struct diag *diag);
/* May it be removed? ERR_NOTFOUND; ERR_REFUSED where too few would be there of
 * those that are left. */
MUST_CHECK enum err change_may_remove(const struct cluster_status *status,
    uint64_t id, struct diag *diag);
/* Could it lead? ERR_NOTFOUND, ERR_REFUSED. */
MUST_CHECK enum err change_may_lead(const struct cluster_status *status,
    uint64_t id, struct diag *diag);
/* Who takes over best from this member; 0 = nobody can. */
uint64_t change_heir(const struct cluster_status *status);
/* Does somebody advance? */
bool change_next(const struct cluster_status *status, uint64_t *ret_id,
    enum cluster_part *ret_part);
/* Who votes by a configuration that it has not does not know that it may, and
 * refuses. Has a majority of those who vote the one at `conf_index`, also without
 * member `but`? Else the next change could leave nobody who can be elected. */
bool change_is_known(const struct cluster_status *status, uint64_t but,
    uint64_t conf_index);
/* How many vote, and how many of these are there; both without member `but`. */
void change_count(const struct cluster_status *status, uint64_t but,
    size_t *ret_voters, size_t *ret_here);
