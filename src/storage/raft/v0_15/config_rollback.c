/* Repairs the configuration indexes of libraft 0.15. */
#include "storage/raft/v0_15/config_rollback.h"

#include "storage/raft/io_shim.h"

/* Sets libraft's configuration indexes for the configuration at index `at`, or
 * in the snapshot if 0. */
static void
set_config_index(const struct conf *conf, struct raft *raft, raft_index at)
{
	raft->configuration_uncommitted_index = 0;
	if (at > raft->last_applied) {
		raft->configuration_uncommitted_index = at;
		at = conf_newest_below(raft, raft->last_applied + 1);
	}
	raft->configuration_index = at != 0 ? at : conf->index;
}

void
conf_start(const struct conf *conf, struct raft *raft)
{
	raft_index at = conf_newest_below(raft, raft_last_index(raft) + 1);

	if (at > conf->index)
		set_config_index(conf, raft, at);
}

raft_index
conf_truncation_index(const struct raft *raft, const struct raft_append_entries *append)
{
	raft_index newest = raft->configuration_uncommitted_index;
	raft_index at;

	if (newest == 0 || append->term < raft->current_term || libraft_is_installing(raft))
		return 0;
	at = shim_first_conflict(raft, append);
	return at > MAX(append->prev_log_index, raft->commit_index) && at <= newest ? at : 0;
}

void
conf_rollback(const struct conf *conf, struct raft *raft, raft_index truncate_at)
{
	raft_index at = conf_load(conf, raft, truncate_at, &raft->configuration);

	if (at != 0) /* otherwise libraft will abort */
		set_config_index(conf, raft, at);
}

bool
conf_is_stuck(const struct raft *raft)
{
	raft_index at = raft->configuration_uncommitted_index;

	return at != 0 && (at <= raft->last_applied || shim_entry_at(raft, at) == NULL);
}
