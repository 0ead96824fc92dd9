/* Simulated network that delays, duplicates, reorders and drops messages.
 *
 * Messages travel in the encoding of the real codec, which cuts AppendEntries
 * short at the size limit of the seed.
 *
 * A cut link drops all messages in one direction, and the sender may get an
 * error. Unless `reorder` is set, a link delivers in order. */
#include <assert.h>
#include <string.h>

#include "storage/raft/codec.h"
#include "sim.h"

struct message {
	unsigned refs; /* pending deliveries */
	struct node *from;
	unsigned epoch; /* of the sender */
	uint64_t sent_at;
	int type;
	struct buf bytes;
	struct buf snapshot; /* the data of InstallSnapshot */
};

struct send_completion {
	struct raft_io_send *req;
	raft_io_send_cb cb;
	int status;
};

static struct message *
message_new(struct node *from, const struct raft_message *raft)
{
	struct message *message = mem_zalloc(sizeof(*message));
	const struct raft_buffer *data = &raft->install_snapshot.data;

	message->from = from;
	message->epoch = from->epoch;
	message->sent_at = from->sim->now;
	message->type = raft->type;
	codec_write(raft, from->sim->net.message_bytes_max, &message->bytes);
	if (raft->type == RAFT_INSTALL_SNAPSHOT)
		buf_add(&message->snapshot, data->base, data->len);
	return message;
}

static void
message_unref(struct message *message)
{
	if (--message->refs != 0)
		return;
	buf_fini(&message->bytes);
	buf_fini(&message->snapshot);
	mem_free(message);
}

/* Decodes the message into the receiver's heap. Fails the run and returns false
 * if the production transport would refuse it. */
static bool
message_decode(struct node *node, const struct message *message, struct raft_message *ret_raft)
{
	struct raft_buffer *data = &ret_raft->install_snapshot.data;
	struct buf snapshot = { 0 };
	struct diag diag = { 0 };
	enum err e;

	if (message->type == RAFT_INSTALL_SNAPSHOT)
		buf_add(&snapshot, message->snapshot.data, message->snapshot.len);
	e = codec_read((const unsigned char *)message->bytes.data, message->bytes.len, &snapshot,
	    ret_raft, &diag);
	buf_fini(&snapshot);
	if (e == OK && message->type == RAFT_INSTALL_SNAPSHOT) {
		/* The codec hands the buffer to libraft, whose allocator differs here. */
		void *taken = data->base;

		data->base = memcpy(raft_malloc(data->len), taken, data->len);
		mem_free(taken);
	}
	if (e == OK && !codec_is_plausible(ret_raft, node->raft.current_term))
		e = err_set(&diag, ERR_REFUSED, "its term or index is implausible");
	if (e != OK) {
		sim_fail(node->sim, "member %llu refused a message of member %llu: %s", node->id,
		    message->from->id, diag.text);
		return false;
	}
	ret_raft->server_id = message->from->id;
	ret_raft->server_address = message->from->address;
	return true;
}

static bool
is_cut(const struct sim *sim, const struct node *from, const struct node *to)
{
	return sim->net.cut_until[from->i][to->i] > sim->now;
}

/* Traces a delivered message for --verbose. */
static void
trace_message(const struct node *node, const struct raft_message *raft)
{
	unsigned long long from = raft->server_id, to = node->id;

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
	struct raft_message raft;

	if (is_cut(sim, message->from, node)) {
		sim_count(sim, SIM_CUT);
		message_unref(message);
		return;
	}
	/* A message does not outlast the removal and return of either end. */
	if (message->sent_at < MAX(node->joined_at, message->from->joined_at) ||
	    !sim_peers_accepts(node, message->from, message->epoch) ||
	    !message_decode(node, message, &raft)) {
		message_unref(message);
		return;
	}
	trace_message(node, &raft);
	if (raft.type == RAFT_APPEND_ENTRIES_RESULT)
		sim_peers_record_ack(node, message->from, message->epoch,
		    &raft.append_entries_result);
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
	if (message->type == RAFT_TIMEOUT_NOW)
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
