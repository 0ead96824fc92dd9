/* Sends the commit index to followers ahead of the next heartbeat. */
#include "storage/raft/commit_notify.h"

#include "storage/raft/io_shim.h"

/* Returns a follower's progress in this term, or NULL if this member is not the
 * leader. */
static struct follower_progress *
get_follower(struct commit_notifier *notifier, const struct raft *raft, raft_id id)
{
	if (raft->state != RAFT_LEADER)
		return NULL;
	if (notifier->term != raft->current_term)
		*notifier = (struct commit_notifier){ .term = raft->current_term };
	for (size_t i = 0; i < ARRAY_LEN(notifier->followers); i++) {
		struct follower_progress *follower = &notifier->followers[i];

		if (follower->id == 0)
			follower->id = id;
		if (follower->id == id)
			return follower;
	}
	return NULL; /* table full after membership changes; heartbeats suffice */
}

void
commit_notify_on_send(struct commit_notifier *notifier, const struct raft *raft,
    const struct raft_message *message)
{
	struct follower_progress *follower;

	if (message->type != RAFT_APPEND_ENTRIES)
		return;
	follower = get_follower(notifier, raft, message->server_id);
	if (follower != NULL)
		follower->notified = MAX(follower->notified, message->append_entries.leader_commit);
}

void
commit_notify_on_receive(struct commit_notifier *notifier, const struct raft *raft,
    const struct raft_message *message)
{
	const struct raft_append_entries_result *result = &message->append_entries_result;
	struct follower_progress *follower;

	if (message->type != RAFT_APPEND_ENTRIES_RESULT || result->rejected != 0 ||
	    result->term != raft->current_term)
		return;
	follower = get_follower(notifier, raft, message->server_id);
	if (follower != NULL)
		follower->stored = MAX(follower->stored, result->last_log_index);
}

static void
on_sent(struct raft_io_send *req, int status)
{
	UNUSED(status);
	raft_free(req);
}

static void
send_commit_index(const struct raft *raft, const struct raft_server *server, struct raft_io *io)
{
	const struct raft_message message = {
		.type = RAFT_APPEND_ENTRIES,
		.server_id = server->id,
		.server_address = server->address,
		.append_entries = {
			.term = raft->current_term,
			.prev_log_index = raft->commit_index,
			.prev_log_term = shim_term_at(raft,
			    raft->commit_index),
			.leader_commit = raft->commit_index,
		},
	};
	struct raft_io_send *req = raft_calloc(1, sizeof(*req));

	if (io->send(io, req, &message, on_sent) != 0)
		raft_free(req); /* the next heartbeat carries the index */
}

void
commit_notify_flush(struct commit_notifier *notifier, const struct raft *raft, struct raft_io *io)
{
	const struct raft_configuration *conf = &raft->configuration;

	if (raft->state != RAFT_LEADER || shim_term_at(raft, raft->commit_index) == 0)
		return;
	for (unsigned i = 0; i < conf->n; i++) {
		struct follower_progress *follower = conf->servers[i].id == raft->id ?
		    NULL :
		    get_follower(notifier, raft, conf->servers[i].id);

		if (follower == NULL || follower->notified >= raft->commit_index ||
		    follower->stored < raft->commit_index)
			continue;
		follower->notified = raft->commit_index;
		send_commit_index(raft, &conf->servers[i], io);
	}
}
