/* Simulated network that delays, duplicates, reorders and drops messages.
 *
 * A cut link drops all messages in one direction, and the sender may get an
 * error. Unless `reorder` is set, a link delivers in order. */
#include <assert.h>
#include <string.h>

#include "sim.h"

struct message {
	unsigned refs; /* pending deliveries */
	struct node *from;
	unsigned epoch; /* of the sender */
	struct raft_message raft; /* with its pointers cleared */
	struct conf conf;
	struct blob *data;
	struct log_entry *entries;
	unsigned n;
};

struct send_completion {
	struct raft_io_send *req;
	raft_io_send_cb cb;
	int status;
};

/* The production transport sends only the entries that fit in a frame (codec_write()). The
 * simulator's logs are short, so its limit is a small number of entries. */
enum { MESSAGE_ENTRIES_MAX = 16 };

void
conf_from_raft(struct conf *conf, const struct raft_configuration *from)
{
	assert(from->n <= SIM_NODES_MAX);
	conf->n = from->n;
	for (unsigned i = 0; i < from->n; i++) {
		conf->servers[i].id = from->servers[i].id;
		conf->servers[i].role = from->servers[i].role;
	}
}

void
conf_to_raft(const struct conf *conf, struct raft_configuration *to)
{
	raft_configuration_init(to);
	for (unsigned i = 0; i < conf->n; i++) {
		char address[2] = { (char)('0' + conf->servers[i].id), 0 };
		int status = raft_configuration_add(to, conf->servers[i].id, address,
		    conf->servers[i].role);

		assert(status == 0);
		UNUSED(status);
	}
}

static struct message *
message_new(struct node *from, const struct raft_message *raft)
{
	struct message *message = mem_zalloc(sizeof(*message));
	struct raft_append_entries *append = &message->raft.append_entries;
	struct raft_install_snapshot *install = &message->raft.install_snapshot;

	message->from = from;
	message->epoch = from->epoch;
	message->raft = *raft;
	if (raft->type == RAFT_APPEND_ENTRIES) {
		append->n_entries = MIN(append->n_entries, (unsigned)MESSAGE_ENTRIES_MAX);
		message->n = append->n_entries;
		message->entries = mem_calloc(message->n, sizeof(message->entries[0]));
		for (unsigned i = 0; i < message->n; i++) {
			const struct raft_entry *entry = &append->entries[i];

			message->entries[i] = (struct log_entry){ entry->term, entry->type,
				blob_new(entry->buf.base, entry->buf.len) };
		}
		append->entries = NULL;
	} else if (raft->type == RAFT_INSTALL_SNAPSHOT) {
		message->data = blob_new(install->data.base, install->data.len);
		conf_from_raft(&message->conf, &install->conf);
		install->data.base = NULL;
		install->conf.servers = NULL;
	}
	return message;
}

static void
message_unref(struct message *message)
{
	if (--message->refs != 0)
		return;
	for (unsigned i = 0; i < message->n; i++)
		blob_release(message->entries[i].blob);
	mem_free(message->entries);
	blob_release(message->data);
	mem_free(message);
}

/* Copies the entries into one batch in the receiver's heap. */
static void
entries_to_raft(const struct message *message, struct raft_append_entries *append)
{
	size_t bytes = 0, at = 0;
	unsigned char *batch;

	for (unsigned i = 0; i < message->n; i++)
		bytes += message->entries[i].blob->len;
	batch = raft_malloc(bytes);
	append->entries = raft_calloc(message->n, sizeof(append->entries[0]));
	for (unsigned i = 0; i < message->n; i++) {
		const struct log_entry *from = &message->entries[i];
		struct raft_entry *to = &append->entries[i];

		memcpy(batch + at, from->blob->bytes, from->blob->len);
		to->term = from->term;
		to->type = from->type;
		to->buf.base = batch + at;
		to->buf.len = from->blob->len;
		to->batch = batch;
		at += from->blob->len;
	}
}

static bool
is_cut(const struct sim *sim, const struct node *from, const struct node *to)
{
	return sim->net.cut_until[from->i][to->i] > sim->now;
}

/* Traces a delivered message for --verbose. */
static void
trace_message(const struct node *node, const struct message *message)
{
	const struct raft_message *raft = &message->raft;
	unsigned long long from = message->from->id, to = node->id;

	switch (raft->type) {
	case RAFT_APPEND_ENTRIES:
		sim_trace(node->sim,
		    "%llu -> %llu: AppendEntries term=%llu entries=%u prev_index=%llu "
		    "prev_term=%llu commit=%llu",
		    from, to, raft->append_entries.term, raft->append_entries.n_entries,
		    raft->append_entries.prev_log_index, raft->append_entries.prev_log_term,
		    raft->append_entries.leader_commit);
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		sim_trace(node->sim,
		    "%llu -> %llu: AppendEntriesResult term=%llu rejected=%llu last_index=%llu",
		    from, to, raft->append_entries_result.term,
		    raft->append_entries_result.rejected,
		    raft->append_entries_result.last_log_index);
		break;
	case RAFT_REQUEST_VOTE:
		sim_trace(node->sim,
		    "%llu -> %llu: RequestVote term=%llu kind=%svote last_index=%llu "
		    "last_term=%llu",
		    from, to, raft->request_vote.term, raft->request_vote.pre_vote ? "pre-" : "",
		    raft->request_vote.last_log_index, raft->request_vote.last_log_term);
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		sim_trace(node->sim, "%llu -> %llu: RequestVoteResult term=%llu vote=%s", from, to,
		    raft->request_vote_result.term,
		    raft->request_vote_result.vote_granted ? "granted" : "refused");
		break;
	case RAFT_INSTALL_SNAPSHOT:
		sim_trace(node->sim,
		    "%llu -> %llu: InstallSnapshot term=%llu last_index=%llu last_term=%llu", from,
		    to, raft->install_snapshot.term, raft->install_snapshot.last_index,
		    raft->install_snapshot.last_term);
		break;
	default:
		sim_trace(node->sim, "%llu -> %llu: TimeoutNow term=%llu", from, to,
		    raft->timeout_now.term);
		break;
	}
}

void
net_on_message(struct node *node, void *data)
{
	struct message *message = data;
	struct sim *sim = node->sim;
	struct raft_message raft = message->raft;

	if (is_cut(sim, message->from, node)) {
		sim_count(sim, SIM_CUT);
		message_unref(message);
		return;
	}
	if (!sim_peers_accepts(node, message->from, message->epoch)) {
		message_unref(message);
		return;
	}
	trace_message(node, message);
	raft.server_id = message->from->id;
	raft.server_address = message->from->address;
	if (raft.type == RAFT_APPEND_ENTRIES && message->n != 0) {
		entries_to_raft(message, &raft.append_entries);
	} else if (raft.type == RAFT_APPEND_ENTRIES_RESULT) {
		sim_peers_record_ack(node, message->from, message->epoch,
		    &raft.append_entries_result);
	} else if (raft.type == RAFT_INSTALL_SNAPSHOT) {
		struct raft_install_snapshot *install = &raft.install_snapshot;

		conf_to_raft(&message->conf, &install->conf);
		install->data.base = raft_malloc(message->data->len);
		memcpy(install->data.base, message->data->bytes, message->data->len);
	}
	message_unref(message);
	shim_receive(node->guard, &raft);
}

void
net_on_sent(struct node *node, void *data)
{
	struct send_completion completion = *(struct send_completion *)data;

	UNUSED(node);
	mem_free(data);
	if (completion.cb != NULL)
		completion.cb(completion.req, completion.status);
}

void
event_discard(const struct event *event)
{
	if (event->kind == EVENT_MESSAGE)
		message_unref(event->data);
	else
		mem_free(event->data);
}

/* Returns the delivery delay, in microseconds, of a message sent now. */
static uint64_t
delay_us(struct node *from, struct node *to, const struct message *message)
{
	struct sim *sim = from->sim;
	const struct net_conditions *conditions = &sim->net.conditions;
	uint64_t *last = &sim->net.last_arrival[from->i][to->i];
	uint64_t us = conditions->delay_ms * SIM_US_PER_MS +
	    sim_rand_below(sim, conditions->jitter_ms * SIM_US_PER_MS + 1);

	if (conditions->slow != 0 && sim_chance(sim, conditions->slow)) {
		us += sim_rand_below(sim, conditions->slow_ms * SIM_US_PER_MS + 1);
		sim_count(sim, SIM_LATE);
	}
	if (message->raft.type == RAFT_TIMEOUT_NOW)
		us += sim->net.timeout_now_ms * SIM_US_PER_MS;
	if (sim->now + us < *last) {
		if (conditions->reorder)
			sim_count(sim, SIM_OVERTAKEN);
		else
			us = *last - sim->now;
	}
	*last = MAX(*last, sim->now + us);
	return us;
}

static void
deliver(struct node *from, struct node *to, struct message *message)
{
	struct event event = { .kind = EVENT_MESSAGE, .node = to, .data = message };

	message->refs++;
	/* The message is delivered even if the receiver restarts in the meantime. */
	event.at = from->sim->now + delay_us(from, to, message);
	event_add(&from->sim->queue, event);
}

/* Returns true for the first AppendEntries to a peer that has restarted. That
 * send fails, as in the production transport. */
static bool
peer_has_restarted(struct node *from, const struct node *to, const struct raft_message *message)
{
	unsigned *epoch = &from->sim->net.peer_epoch[from->i][to->i], previous = *epoch;

	if (message->type != RAFT_APPEND_ENTRIES || !to->up)
		return false;
	*epoch = to->epoch + 1;
	return previous != 0 && previous != *epoch;
}

int
net_send(struct node *node, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	struct sim *sim = node->sim;
	const struct net_conditions *conditions = &sim->net.conditions;
	struct node *to = &sim->nodes[message->server_id - 1];
	struct send_completion *completion;
	bool cut = is_cut(sim, node, to);

	assert(message->server_id >= 1 && message->server_id <= sim->n_nodes);
	if ((cut && sim_chance(sim, 300)) ||
	    (conditions->refuse != 0 && sim_chance(sim, conditions->refuse))) {
		sim_count(sim, SIM_REFUSED);
		return RAFT_NOCONNECTION;
	}
	completion = mem_alloc(sizeof(*completion));
	*completion = (struct send_completion){ req, cb, 0 };
	if (peer_has_restarted(node, to, message)) {
		completion->status = RAFT_NOCONNECTION;
	} else if (cut) {
		sim_count(sim, SIM_CUT);
		completion->status = sim_chance(sim, 500) ? RAFT_NOCONNECTION : 0;
	} else if (conditions->drop != 0 && sim_chance(sim, conditions->drop)) {
		sim_count(sim, SIM_DROPPED);
	} else {
		struct message *copy = message_new(node, message);

		deliver(node, to, copy);
		if (conditions->duplicate != 0 && sim_chance(sim, conditions->duplicate)) {
			sim_count(sim, SIM_DUPLICATED);
			deliver(node, to, copy);
		}
	}
	sim_schedule(sim, sim_rand_below(sim, 3 * SIM_US_PER_MS), EVENT_SENT, node, completion);
	return 0;
}
