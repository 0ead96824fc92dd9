/* The I/O shim's rules for libraft 0.15. */
#include "storage/raft/io_shim_internal.h"
#include "storage/raft/v0_15/config_rollback.h"

static bool
filter_install_snapshot(struct raft_shim *shim, const struct raft_install_snapshot *install)
{
	const struct raft *raft = shim_core(shim);

	if (install->term < raft->current_term ||
	    shim_term_at(raft, install->last_index) <= install->last_term ||
	    !shim_rule_fires(shim, GUARD_SNAPSHOT_TERM))
		return false;
	shim_diverged(shim,
	    "the leader's snapshot conflicts with a newer entry of this member's log, which was "
	    "never committed");
	return true;
}

/* The core commits up to the end of its own log, and not of the message (Raft paper, figure 2). It
 * expects a message to reach the leader's last entry, but the transport cuts a long one short. A
 * former leader would then apply the entries that it never committed. */
static void
limit_commit_index(struct raft_shim *shim, struct raft_append_entries *append)
{
	raft_index last = append->prev_log_index + append->n_entries;

	if (append->leader_commit > last && shim_rule_fires(shim, GUARD_COMMIT_MATCHED))
		append->leader_commit = last;
}

bool
shim_version_filter(struct raft_shim *shim, struct raft_message *message)
{
	const struct raft_request_vote *vote = &message->request_vote;
	struct raft *raft = shim_core(shim);
	raft_index truncate_at;

	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		limit_commit_index(shim, &message->append_entries);
		truncate_at = conf_truncation_index(raft, &message->append_entries);
		if (truncate_at != 0 && shim_rule_fires(shim, GUARD_CUT_CONF))
			conf_rollback(&shim->conf, raft, truncate_at);
		return false;
	case RAFT_INSTALL_SNAPSHOT:
		return filter_install_snapshot(shim, &message->install_snapshot);
	case RAFT_REQUEST_VOTE:
		/* The core would vote a second time in one term for the target
		 * of a leadership transfer. */
		return !vote->pre_vote && vote->term == raft->current_term &&
		    raft->voted_for != 0 && raft->voted_for != vote->candidate_id &&
		    raft->transfer != NULL && shim_rule_fires(shim, GUARD_SECOND_VOTE);
	default:
		return false;
	}
}

void
shim_version_event(struct raft_shim *shim, enum shim_event event)
{
	struct raft *raft = shim_core(shim);

	if (event == SHIM_AFTER_SNAPSHOT && conf_is_stuck(raft) &&
	    shim_rule_fires(shim, GUARD_PASSED_CONF))
		raft->configuration_uncommitted_index = 0;
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
	struct raft_shim *shim = io->impl;

	conf_start(&shim->conf, shim_core(shim));
	return shim->common.start(io, msecs, tick, recv);
}

static int
io_async_work(struct raft_io *io, struct raft_io_async_work *req, raft_io_async_work_cb cb)
{
	struct raft_shim *shim = io->impl;

	return shim->options.async_work(shim->backend, req, cb);
}

void
shim_version_init(struct raft_shim *shim)
{
	shim->io.start = io_start;
	shim->io.async_work = io_async_work;
}

void
shim_version_fini(struct raft_shim *shim)
{
	UNUSED(shim);
}
