/* What followers know of the commit index. */
#include "storage/raft/commit_notify.h"

#include "storage/raft/io_shim.h"

/* What is known of a member in this term; NULL where this one does not lead. */
static struct committed_other *
other_of(struct committed *committed, const struct raft *raft, raft_id id)
{
	if (raft->state != RAFT_LEADER)
		return NULL;
	if (committed->term != raft->current_term)
		*committed = (struct committed){ .term = raft->current_term };
	for (size_t i = 0; i < ARRAY_LEN(committed->others); i++) {
		struct committed_other *other = &committed->others[i];

		if (other->id == 0)
			other->id = id;
		if (other->id == id)
			return other;
	}
	return NULL; /* members came and went: heartbeats do it */
}

void
committed_sent(struct committed *committed, const struct raft *raft,
    const struct raft_message *message)
{
	struct committed_other *other;

	if (message->type != RAFT_IO_APPEND_ENTRIES)
		return;
	other = other_of(committed, raft, message->server_id);
	if (other != NULL)
		other->told = MAX(other->told,
		    message->append_entries.leader_commit);
}

void
committed_heard(struct committed *committed, const struct raft *raft,
    const struct raft_message *message)
{
	const struct raft_append_entries_result *result =
	    &message->append_entries_result;
	struct committed_other *other;

	if (message->type != RAFT_IO_APPEND_ENTRIES_RESULT ||
	    result->rejected != 0 || result->term != raft->current_term)
		return;
	other = other_of(committed, raft, message->server_id);
	if (other != NULL)
		other->stored = MAX(other->stored, result->last_log_index);
}

static void
on_sent(struct raft_io_send *req, int status)
{
	UNUSED(status);
	raft_free(req);
}

static void
tell(const struct raft *raft, const struct raft_server *server,
    struct raft_io *io)
{
	const struct raft_message message = {
		.type = RAFT_IO_APPEND_ENTRIES,
		.server_id = server->id,
		.server_address = server->address,
		.append_entries = {
			.term = raft->current_term,
			.prev_log_index = raft->commit_index,
			.prev_log_term = guard_term_of(raft,
			    raft->commit_index),
			.leader_commit = raft->commit_index,
		},
	};
	struct raft_io_send *req = raft_calloc(1, sizeof(*req));

	if (io->send(io, req, &message, on_sent) != 0)
		raft_free(req); /* the next heartbeat tells it */
}

void
committed_tell(struct committed *committed, const struct raft *raft,
    struct raft_io *io)
{
	const struct raft_configuration *conf = &raft->configuration;

	if (raft->state != RAFT_LEADER ||
	    guard_term_of(raft, raft->commit_index) == 0)
		return;
	for (unsigned i = 0; i < conf->n; i++) {
		struct committed_other *other = conf->servers[i].id ==
		    raft->id ? NULL : other_of(committed, raft,
		    conf->servers[i].id);

		if (other == NULL || other->told >= raft->commit_index ||
		    other->stored < raft->commit_index)
			continue;
		other->told = raft->commit_index;
		tell(raft, &conf->servers[i], io);
	}
}
