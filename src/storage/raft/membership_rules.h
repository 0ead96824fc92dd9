/* Pure safety checks for membership changes, based on the leader's
 * cluster_status().
 *
 * A new member starts as a spare, becomes a learner when it connects, and
 * becomes a voter when it has nearly caught up. No change may leave fewer
 * available voters than the new quorum. */
#pragma once

#include "storage/raft/cluster.h"

enum { PROMOTION_LAG_MAX = 4096 /* largest lag, in entries, for promotion */ };

/* Checks that `peer` can be added. `local` restricts it to this host. Returns
 * ERR_EXISTS for a duplicate id or address, ERR_INVAL or ERR_LIMIT. */
[[nodiscard]] enum err membership_check_add(const struct cluster_status *status,
    const struct cluster_peer *peer, bool local, struct diag *diag);
/* Checks that a member can be removed. Returns ERR_NOTFOUND, or ERR_REFUSED if
 * the quorum would be lost. */
[[nodiscard]] enum err membership_check_remove(const struct cluster_status *status, uint64_t id,
    struct diag *diag);
/* Checks that a member can become leader. Returns ERR_NOTFOUND or ERR_REFUSED. */
[[nodiscard]] enum err membership_check_leader(const struct cluster_status *status, uint64_t id,
    struct diag *diag);
/* Returns the available voter with the longest log, other than this member, or 0. Of several, it
 * prefers the one that has applied the most. */
uint64_t membership_best_successor(const struct cluster_status *status);
/* Selects a member to promote. Returns false if there is none. */
bool membership_next_promotion(const struct cluster_status *status, uint64_t *ret_id,
    enum cluster_suffrage *ret_suffrage);
/* Returns true if a majority of the voters, excluding `except`, has the
 * configuration at `conf_index`. A voter without it refuses to vote, so another
 * change could make elections impossible. */
bool membership_config_replicated(const struct cluster_status *status, uint64_t except,
    uint64_t conf_index);
/* Returns true if the member is connected and healthy. */
bool membership_is_available(const struct cluster_member *member);
/* Counts all voters and the available ones, excluding member `except`. */
void membership_count_voters(const struct cluster_status *status, uint64_t except,
    size_t *ret_voters, size_t *ret_available);
