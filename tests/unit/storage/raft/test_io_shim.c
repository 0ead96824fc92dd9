/* Tests each rule of the I/O shim with a real libraft core and a scripted disk
 * and network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "storage/raft/io_shim.h"

enum { SENT_MAX = 64, APPENDS_MAX = 8, LOG_MAX = 8 };

static struct node {
	struct raft_io io;
	struct raft_fsm fsm;
	struct raft raft;
	struct raft_shim *guard;
	struct shim_options options;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	raft_time now;
	/* initial disk contents */
	raft_term disk_term;
	raft_term log[LOG_MAX]; /* terms of the entries after the first */
	unsigned n_log;
	/* recorded events */
	struct raft_message sent[SENT_MAX];
	unsigned n_sent;
	struct raft_io_send *sends[SENT_MAX]; /* not called back yet */
	raft_io_send_cb send_cbs[SENT_MAX];
	unsigned n_sends;
	struct raft_io_append *appends[APPENDS_MAX];
	raft_io_append_cb append_cbs[APPENDS_MAX];
	unsigned n_appends;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
	int set_term_status, append_status, send_status;
	unsigned n_applied, n_noops;
	char died[256];
} node;

static int
io_init(struct raft_io *io, raft_id id, const char *address)
{
	UNUSED(io);
	UNUSED(id);
	UNUSED(address);
	return 0;
}

static void
io_close(struct raft_io *io, raft_io_close_cb cb)
{
	if (cb != NULL)
		cb(io);
}

static struct raft_entry
entry_of(raft_term term)
{
	struct raft_entry entry = { .term = term, .type = RAFT_COMMAND };

	entry.buf.len = 8;
	entry.buf.base = entry.batch = raft_calloc(1, 8);
	return entry;
}

static int
io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
    struct raft_snapshot **snapshot, raft_index *start_index,
    struct raft_entry *entries[], size_t *n_entries)
{
	struct raft_configuration conf;

	UNUSED(io);
	*term = node.disk_term;
	*voted_for = 0;
	*snapshot = NULL;
	*start_index = 1;
	*n_entries = node.n_log + 1;
	*entries = raft_calloc(*n_entries, sizeof(**entries));
	raft_configuration_init(&conf);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(raft_configuration_add(&conf, id,
		    (const char *[]){ "", "a", "b", "c" }[id], RAFT_VOTER), 0);
	(*entries)[0].term = 1;
	(*entries)[0].type = RAFT_CHANGE;
	assert_int_equal(raft_configuration_encode(&conf, &(*entries)[0].buf),
	    0);
	(*entries)[0].batch = (*entries)[0].buf.base;
	raft_configuration_close(&conf);
	for (unsigned i = 0; i < node.n_log; i++)
		(*entries)[i + 1] = entry_of(node.log[i]);
	return 0;
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
    raft_io_recv_cb recv)
{
	UNUSED(io);
	UNUSED(msecs);
	node.tick = tick;
	node.recv = recv;
	return 0;
}

static int
io_conf(struct raft_io *io, const struct raft_configuration *conf)
{
	UNUSED(io);
	UNUSED(conf);
	return 0;
}

static int
io_set_term(struct raft_io *io, raft_term term)
{
	UNUSED(io);
	UNUSED(term);
	return node.set_term_status;
}

static int
io_set_vote(struct raft_io *io, raft_id id)
{
	UNUSED(io);
	UNUSED(id);
	return 0;
}

static int
io_send(struct raft_io *io, struct raft_io_send *req,
    const struct raft_message *message, raft_io_send_cb cb)
{
	UNUSED(io);
	if (node.send_status != 0)
		return node.send_status;
	assert_true(node.n_sent < SENT_MAX);
	node.sent[node.n_sent++] = *message;
	assert_true(node.n_sends < SENT_MAX);
	node.send_cbs[node.n_sends] = cb;
	node.sends[node.n_sends++] = req;
	return 0;
}

/* Completes sends later, because libraft uses a request after send() returns. */
static void
end_sends(void)
{
	for (unsigned i = 0; i < node.n_sends; i++)
		if (node.send_cbs[i] != NULL)
			node.send_cbs[i](node.sends[i], 0);
	node.n_sends = 0;
}

static int
io_append(struct raft_io *io, struct raft_io_append *req,
    const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	UNUSED(io);
	UNUSED(entries);
	UNUSED(n);
	if (node.append_status != 0)
		return node.append_status;
	assert_true(node.n_appends < APPENDS_MAX);
	node.append_cbs[node.n_appends] = cb;
	node.appends[node.n_appends++] = req;
	return 0;
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	UNUSED(io);
	UNUSED(index);
	return 0;
}

static int
io_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	UNUSED(io);
	UNUSED(trailing);
	UNUSED(snapshot);
	node.put = req;
	node.put_cb = cb;
	return 0;
}

static int
io_get(struct raft_io *io, struct raft_io_snapshot_get *req,
    raft_io_snapshot_get_cb cb)
{
	UNUSED(io);
	UNUSED(req);
	UNUSED(cb);
	return RAFT_NOTFOUND;
}

static raft_time
io_time(struct raft_io *io)
{
	UNUSED(io);
	return node.now;
}

static int
io_random(struct raft_io *io, int min, int max)
{
	UNUSED(io);
	UNUSED(max);
	return min;
}

static int
io_async(struct raft_io *io, struct raft_io_async_work *req,
    raft_io_async_work_cb cb)
{
	UNUSED(io);
	UNUSED(req);
	UNUSED(cb);
	return RAFT_INVALID;
}

static int
fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
	UNUSED(fsm);
	UNUSED(buf);
	node.n_applied++;
	*result = NULL;
	return 0;
}

static int
fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n)
{
	UNUSED(fsm);
	UNUSED(bufs);
	UNUSED(n);
	return RAFT_BUSY;
}

static int
fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	UNUSED(fsm);
	raft_free(buf->base);
	return 0;
}

static void
on_die(const char *why, void *data)
{
	UNUSED(data);
	snprintf(node.died, sizeof(node.died), "%s", why);
}

static void
on_noop(raft_term term, raft_index index, void *data)
{
	UNUSED(term);
	UNUSED(index);
	UNUSED(data);
	node.n_noops++;
}

/* Starts member 1 of 3. `off` is a rule to disable, or GUARD__COUNT. */
static void
start(unsigned off)
{
	static const struct raft_io functions = {
		.version = 2, .init = io_init, .close = io_close,
		.load = io_load, .start = io_start, .bootstrap = io_conf,
		.recover = io_conf, .set_term = io_set_term,
		.set_vote = io_set_vote, .send = io_send,
		.append = io_append, .truncate = io_truncate,
		.snapshot_put = io_put, .snapshot_get = io_get,
		.time = io_time, .random = io_random, .async_work = io_async,
	};

	node.io = functions;
	node.fsm = (struct raft_fsm){ .version = 2, .apply = fsm_apply,
		.snapshot = fsm_snapshot, .restore = fsm_restore };
	node.options.die = on_die;
	node.options.on_noop = on_noop;
	if (off < GUARD__COUNT)
		node.options.off[off] = true;
	if (node.disk_term == 0)
		node.disk_term = 1;
	node.guard = shim_new(&node.io, &node.options);
	assert_int_equal(raft_init(&node.raft, shim_io(node.guard),
	    &node.fsm, 1, "a"), 0);
	assert_int_equal(raft_start(&node.raft), 0);
}

static void
receive(struct raft_message *message, raft_id from)
{
	message->server_id = from;
	message->server_address = from == 2 ? "b" : "c";
	node.recv(&node.io, message);
	end_sends();
}

static void
tick(void)
{
	node.tick(&node.io);
	end_sends();
}

/* Completes the oldest append. */
static void
append_done(int status)
{
	struct raft_io_append *req = node.appends[0];
	raft_io_append_cb cb = node.append_cbs[0];

	assert_true(node.n_appends > 0);
	node.n_appends--;
	memmove(node.appends, node.appends + 1,
	    node.n_appends * sizeof(node.appends[0]));
	memmove(node.append_cbs, node.append_cbs + 1,
	    node.n_appends * sizeof(node.append_cbs[0]));
	cb(req, status);
	end_sends();
}

static void
vote_from(raft_id from)
{
	struct raft_message message = { .type = RAFT_IO_REQUEST_VOTE_RESULT };

	message.request_vote_result.term = node.raft.current_term;
	message.request_vote_result.vote_granted = true;
	message.request_vote_result.pre_vote = raft_tribool_false;
	receive(&message, from);
}

static void
let_election_start(void)
{
	node.now += 2001;
	tick();
	assert_int_equal(raft_state(&node.raft), RAFT_CANDIDATE);
}

static void
win_election(void)
{
	let_election_start();
	vote_from(2);
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

/* Delivers an acknowledgment of `index` from follower `from`. */
static void
acknowledge(raft_id from, raft_index index)
{
	struct raft_message message = { .type = RAFT_IO_APPEND_ENTRIES_RESULT };

	message.append_entries_result.term = node.raft.current_term;
	message.append_entries_result.last_log_index = index;
	receive(&message, from);
}

/* Delivers `n` entries after (prev, prev_term) from leader `from`. */
static void
send_entries(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    unsigned n)
{
	struct raft_message message = { .type = RAFT_IO_APPEND_ENTRIES };
	struct raft_append_entries *append = &message.append_entries;

	append->term = term;
	append->prev_log_index = prev;
	append->prev_log_term = prev_term;
	append->n_entries = n;
	if (n != 0) {
		char *batch = raft_calloc(n, 8);

		append->entries = raft_calloc(n, sizeof(*append->entries));
		for (unsigned i = 0; i < n; i++)
			append->entries[i] = (struct raft_entry){ .term = term,
				.type = RAFT_COMMAND, .batch = batch,
				.buf = { batch + 8 * i, 8 } };
	}
	receive(&message, from);
}

static void
send_snapshot(raft_id from, raft_term term, raft_index last_index,
    raft_term last_term)
{
	struct raft_message message = { .type = RAFT_IO_INSTALL_SNAPSHOT };
	struct raft_install_snapshot *install = &message.install_snapshot;

	install->term = term;
	install->last_index = last_index;
	install->last_term = last_term;
	install->conf_index = 1;
	raft_configuration_init(&install->conf);
	for (unsigned id = 1; id <= 3; id++)
		assert_int_equal(raft_configuration_add(&install->conf, id,
		    (const char *[]){ "", "a", "b", "c" }[id], RAFT_VOTER), 0);
	install->data.len = 8;
	install->data.base = raft_calloc(1, 8);
	receive(&message, from);
}

static const struct raft_message *
last_sent(unsigned short type)
{
	for (unsigned i = node.n_sent; i-- > 0;)
		if (node.sent[i].type == type)
			return &node.sent[i];
	return NULL;
}

static unsigned
count_sent(unsigned short type)
{
	unsigned n = 0;

	for (unsigned i = 0; i < node.n_sent; i++)
		n += node.sent[i].type == type;
	return n;
}

/* Tracking allocator for libraft. It frees what a dead node leaks, as process
 * exit would. */

struct block {
	struct block *next, **at;
};
enum { BLOCK_SIZE = 16 }; /* keeps what follows aligned */
static struct block *blocks;

static void *
heap_malloc(void *data, size_t size)
{
	struct block *block = mem_zalloc(BLOCK_SIZE + size);

	UNUSED(data);
	block->next = blocks;
	block->at = &blocks;
	if (blocks != NULL)
		blocks->at = &block->next;
	blocks = block;
	return (char *)block + BLOCK_SIZE;
}

static void
heap_free(void *data, void *p)
{
	struct block *block = blocks;

	UNUSED(data);
	if (p == NULL)
		return;
	while (block != NULL && (char *)block + BLOCK_SIZE != p)
		block = block->next;
	assert_non_null(block); /* detects a double free */
	*block->at = block->next;
	if (block->next != NULL)
		block->next->at = block->at;
	mem_free(block);
}

static void *
heap_calloc(void *data, size_t n, size_t size)
{
	return heap_malloc(data, n * size);
}

static void *
heap_realloc(void *data, void *p, size_t size)
{
	struct block *block;

	if (p == NULL)
		return heap_malloc(data, size);
	block = mem_realloc((char *)p - BLOCK_SIZE, BLOCK_SIZE + size);
	*block->at = block;
	if (block->next != NULL)
		block->next->at = &block->next;
	return (char *)block + BLOCK_SIZE;
}

static int
setup(void **state)
{
	static struct raft_heap heap = {
		.malloc = heap_malloc, .free = heap_free,
		.calloc = heap_calloc, .realloc = heap_realloc,
	};

	UNUSED(state);
	memset(&node, 0, sizeof(node));
	raft_heap_set(&heap);
	return 0;
}

static void
on_closed(struct raft *raft)
{
	UNUSED(raft);
}

static int
teardown(void **state)
{
	UNUSED(state);
	end_sends();
	while (node.n_appends != 0)
		append_done(RAFT_CANCELED);
	if (node.put != NULL)
		node.put_cb(node.put, RAFT_CANCELED);
	raft_close(&node.raft, on_closed);
	end_sends();
	shim_free(node.guard);
	while (blocks != NULL)
		heap_free(NULL, (char *)blocks + BLOCK_SIZE);
	return 0;
}

/* Proposals */

static struct {
	unsigned n;
	enum err e;
	raft_index index;
} proposed;

static void
on_proposed(enum err e, raft_index index, void *data)
{
	UNUSED(data);
	proposed.n++;
	proposed.e = e;
	proposed.index = index;
}

static enum err
propose(size_t len)
{
	enum err e = shim_propose(node.guard, raft_calloc(1, len), len,
	    on_proposed, NULL);

	end_sends();
	return e;
}

static void
new_leader_drops_acks_until_noop_is_stored(void **state)
{
	UNUSED(state);
	node.log[0] = 1; /* an entry of an earlier term, not committed */
	node.n_log = 1;
	start(GUARD__COUNT);
	win_election();
	assert_int_equal(node.n_appends, 1);
	assert_int_equal(raft_last_index(&node.raft), 3);
	acknowledge(2, 2); /* the old entry is on a majority now */
	assert_int_equal(node.raft.commit_index, 1);
	assert_true(shim_rule_hits(node.guard, GUARD_NOOP) >= 2);
	append_done(0);
	assert_int_equal(node.n_noops, 0);
	acknowledge(2, 3);
	assert_int_equal(node.raft.commit_index, 3);
	assert_int_equal(node.n_noops, 1);
}

static void
without_noop_rule_old_entry_commits(void **state)
{
	UNUSED(state);
	node.log[0] = 1;
	node.n_log = 1;
	start(GUARD_NOOP);
	win_election();
	assert_int_equal(node.n_appends, 0);
	acknowledge(2, 2);
	assert_int_equal(node.raft.commit_index, 2);
}

static void
follower_acks_only_matched_entries(void **state)
{
	const struct raft_message *result;

	UNUSED(state);
	node.log[0] = node.log[1] = 2; /* a stale tail: entries 2 and 3 */
	node.n_log = 2;
	node.disk_term = 2;
	start(GUARD__COUNT);
	send_entries(2, 3, 1, 1, 0); /* a heartbeat of a leader without them */
	result = last_sent(RAFT_IO_APPEND_ENTRIES_RESULT);
	assert_non_null(result);
	assert_int_equal(result->append_entries_result.rejected, 0);
	assert_int_equal(result->append_entries_result.last_log_index, 1);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_CLAMP), 1);
	send_entries(2, 3, 1, 1, 1);
	append_done(0);
	result = last_sent(RAFT_IO_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.last_log_index, 2);
}

static void
without_clamp_rule_stale_tail_is_acked(void **state)
{
	UNUSED(state);
	node.log[0] = node.log[1] = 2;
	node.n_log = 2;
	node.disk_term = 2;
	start(GUARD_CLAMP);
	send_entries(2, 3, 1, 1, 0);
	assert_int_equal(last_sent(RAFT_IO_APPEND_ENTRIES_RESULT)
	    ->append_entries_result.last_log_index, 3);
}

static void
matching_log_is_acked_in_full(void **state)
{
	const struct raft_message *result;

	UNUSED(state);
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 3);
	assert_int_equal(count_sent(RAFT_IO_APPEND_ENTRIES_RESULT), 0);
	append_done(0);
	result = last_sent(RAFT_IO_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.last_log_index, 4);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_CLAMP), 0);
}

static void
second_proposal_is_busy(void **state)
{
	UNUSED(state);
	memset(&proposed, 0, sizeof(proposed));
	start(GUARD__COUNT);
	assert_int_equal(propose(8), ERR_NOTLEADER);
	win_election();
	assert_int_equal(propose(8), ERR_BUSY); /* the no-op is not applied */
	append_done(0);
	acknowledge(2, 2);
	assert_true(shim_can_propose(node.guard));
	assert_int_equal(propose(12), ERR_INVAL);
	assert_int_equal(propose(8), OK);
	assert_int_equal(propose(8), ERR_BUSY);
	assert_int_equal(shim_barrier(node.guard, on_proposed, NULL),
	    ERR_BUSY);
	append_done(0);
	acknowledge(2, 3);
	assert_int_equal(proposed.n, 1);
	assert_int_equal(proposed.e, OK);
	assert_int_equal(proposed.index, 3);
	assert_int_equal(node.n_applied, 1);
	assert_int_equal(shim_barrier(node.guard, on_proposed, NULL), OK);
	append_done(0);
	acknowledge(3, 4);
	assert_int_equal(proposed.n, 2);
}

static void
lost_leadership_gives_unknown_outcome(void **state)
{
	UNUSED(state);
	memset(&proposed, 0, sizeof(proposed));
	start(GUARD__COUNT);
	win_election();
	append_done(0);
	acknowledge(2, 2);
	assert_int_equal(propose(8), OK);
	append_done(0);
	send_entries(3, node.raft.current_term + 1, 1, 1, 0);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	assert_int_equal(proposed.n, 1);
	assert_int_equal(proposed.e, ERR_TIMEOUT);
	assert_int_equal(propose(8), ERR_NOTLEADER);
}

static void
failed_write_stops_node(void **state)
{
	UNUSED(state);
	start(GUARD__COUNT);
	win_election();
	append_done(RAFT_NOSPACE);
	assert_true(shim_is_dead(node.guard));
	assert_non_null(strstr(node.died, "writing the log failed"));
	assert_int_equal(shim_rule_hits(node.guard, GUARD_STORAGE), 1);
	/* The node sends nothing more. */
	node.n_sent = 0;
	node.now += 5000;
	tick();
	acknowledge(2, 2);
	assert_int_equal(node.n_sent, 0);
}

static void
unstartable_write_stops_node(void **state)
{
	UNUSED(state);
	start(GUARD__COUNT);
	node.append_status = RAFT_IOERR;
	win_election();
	assert_true(shim_is_dead(node.guard));
}

static void
failed_term_write_stops_node(void **state)
{
	UNUSED(state);
	start(GUARD__COUNT);
	node.set_term_status = RAFT_IOERR;
	node.now += 2001;
	tick();
	assert_true(shim_is_dead(node.guard));
	assert_non_null(strstr(node.died, "writing the term failed"));
}

static void
candidate_advertises_only_durable_log(void **state)
{
	const struct raft_message *vote;

	UNUSED(state);
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 2); /* 2 and 3 are in memory only */
	let_election_start();
	vote = last_sent(RAFT_IO_REQUEST_VOTE);
	assert_int_equal(vote->request_vote.last_log_index, 1);
	assert_int_equal(vote->request_vote.last_log_term, 1);
	assert_true(shim_rule_hits(node.guard, GUARD_STORED_VOTE) > 0);
	/* It is not elected until they are written. */
	vote_from(3);
	assert_int_equal(raft_state(&node.raft), RAFT_CANDIDATE);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_PENDING), 1);
	append_done(0);
	vote_from(3);
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

static void
transfer_waits_for_pending_writes(void **state)
{
	struct raft_message message = { .type = RAFT_IO_TIMEOUT_NOW };

	UNUSED(state);
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 1);
	message.timeout_now.term = 2;
	message.timeout_now.last_log_index = 2;
	message.timeout_now.last_log_term = 2;
	receive(&message, 2);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_PENDING), 1);
	append_done(0);
	receive(&message, 2);
	assert_int_equal(raft_state(&node.raft), RAFT_CANDIDATE);
}

static void
on_transferred(struct raft_transfer *transfer)
{
	UNUSED(transfer);
}

static void
transfer_gets_no_second_vote(void **state)
{
	static struct raft_transfer transfer;
	struct raft_message message = { .type = RAFT_IO_REQUEST_VOTE };

	UNUSED(state);
	start(GUARD__COUNT);
	win_election();
	append_done(0);
	acknowledge(2, 2);
	acknowledge(3, 2);
	assert_int_equal(raft_transfer(&node.raft, &transfer, 2,
	    on_transferred), 0);
	node.n_sent = 0;
	/* The request is for the term in which this member voted for itself. */
	message.request_vote.term = node.raft.current_term;
	message.request_vote.candidate_id = 2;
	message.request_vote.last_log_index = 100;
	message.request_vote.last_log_term = node.raft.current_term;
	message.request_vote.disrupt_leader = true;
	receive(&message, 2);
	assert_int_equal(node.raft.voted_for, 1);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_SECOND_VOTE), 1);
	assert_int_equal(count_sent(RAFT_IO_REQUEST_VOTE_RESULT), 0);
	node.raft.transfer = NULL; /* lives in this function */
}

static void
no_election_during_snapshot_install(void **state)
{
	struct raft_message message = { .type = RAFT_IO_REQUEST_VOTE };

	UNUSED(state);
	start(GUARD__COUNT);
	send_snapshot(2, 2, 10, 2);
	assert_non_null(node.put);
	message.request_vote.term = 3;
	message.request_vote.candidate_id = 3;
	message.request_vote.disrupt_leader = true;
	receive(&message, 3);
	assert_int_equal(count_sent(RAFT_IO_REQUEST_VOTE_RESULT), 0);
	assert_int_equal(node.raft.current_term, 2);
	send_snapshot(2, 2, 10, 2); /* a second copy is dropped */
	for (int i = 0; i < 5; i++) {
		node.now += 2001;
		tick();
		assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
	}
	assert_int_equal(shim_rule_hits(node.guard, GUARD_INSTALLING), 2);
	node.put_cb(node.put, 0);
	node.put = NULL;
	assert_int_equal(last_sent(RAFT_IO_APPEND_ENTRIES_RESULT)
	    ->append_entries_result.last_log_index, 10);
}

static void
stale_result_is_not_sent_to_new_leader(void **state)
{
	struct raft_message message = { .type = RAFT_IO_REQUEST_VOTE };

	UNUSED(state);
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 1);
	message.request_vote.term = 5; /* raises our term */
	message.request_vote.candidate_id = 3;
	message.request_vote.last_log_index = 1;
	message.request_vote.last_log_term = 1;
	message.request_vote.disrupt_leader = true;
	receive(&message, 3);
	assert_int_equal(node.raft.current_term, 5);
	node.n_sent = 0;
	append_done(0);
	assert_int_equal(count_sent(RAFT_IO_APPEND_ENTRIES_RESULT), 0);
}

static unsigned
count_blocks(void)
{
	unsigned n = 0;

	for (const struct block *block = blocks; block != NULL;
	     block = block->next)
		n++;
	return n;
}

static void
dropped_result_frees_entries_once(void **state)
{
	unsigned n_blocks;

	UNUSED(state);
	start(GUARD__COUNT);
	send_entries(2, 2, 1, 1, 0); /* the first message of a leader */
	n_blocks = count_blocks();
	node.send_status = RAFT_NOCONNECTION;
	send_entries(2, 2, 7, 2, 2); /* mismatch, which libraft rejects */
	assert_int_equal(count_blocks(), n_blocks);
	send_entries(2, 2, 1, 1, 0);
	assert_int_equal(count_blocks(), n_blocks);
	assert_int_equal(raft_state(&node.raft), RAFT_FOLLOWER);
}

static void
conflicting_old_snapshot_stops_node(void **state)
{
	UNUSED(state);
	node.log[0] = 3; /* never committed; index 2 was committed in term 2 */
	node.n_log = 1;
	node.disk_term = 3;
	start(GUARD__COUNT);
	send_snapshot(2, 4, 2, 2);
	assert_true(shim_is_dead(node.guard));
	assert_int_equal(shim_rule_hits(node.guard, GUARD_SNAPSHOT_TERM), 1);
	assert_int_equal(count_sent(RAFT_IO_APPEND_ENTRIES_RESULT), 0);
}

/* Starts a member that has only a snapshot at index 10, term 2. */
static void
start_with_snapshot(void)
{
	struct raft_io_snapshot_put *put;

	start(GUARD__COUNT);
	send_snapshot(2, 2, 10, 2);
	assert_non_null(node.put);
	put = node.put;
	node.put = NULL;
	node.put_cb(put, 0);
	end_sends();
	assert_int_equal(raft_last_index(&node.raft), 10);
}

static void
entries_covered_by_snapshot_are_skipped(void **state)
{
	const struct raft_message *result;
	unsigned n_blocks;

	UNUSED(state);
	start_with_snapshot();
	send_entries(2, 2, 8, 2, 4);
	assert_int_equal(raft_last_index(&node.raft), 12);
	append_done(0);
	result = last_sent(RAFT_IO_APPEND_ENTRIES_RESULT);
	assert_int_equal(result->append_entries_result.rejected, 0);
	assert_int_equal(result->append_entries_result.last_log_index, 12);
	n_blocks = count_blocks();
	send_entries(2, 2, 0, 0, 3); /* all covered by the snapshot */
	assert_int_equal(count_blocks(), n_blocks);
	assert_int_equal(node.n_appends, 0);
	assert_int_equal(raft_last_index(&node.raft), 12);
	assert_int_equal(shim_rule_hits(node.guard, GUARD_SKIP_SNAPSHOT), 2);
}

static void
leader_conflicting_with_snapshot_stops_node(void **state)
{
	UNUSED(state);
	start_with_snapshot();
	send_entries(2, 3, 8, 2, 4); /* there, entry 10 has term 3 */
	assert_true(shim_is_dead(node.guard));
	assert_int_equal(raft_last_index(&node.raft), 10);
}

static void
no_snapshot_during_config_change(void **state)
{
	UNUSED(state);
	start(GUARD__COUNT);
	assert_true(shim_can_snapshot(node.guard));
	node.raft.configuration_uncommitted_index = 7;
	assert_false(shim_can_snapshot(node.guard));
	node.raft.configuration_uncommitted_index = 0;
}

static void
rule_names_round_trip(void **state)
{
	enum shim_rule rule;

	UNUSED(state);
	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		assert_true(shim_rule_parse(
		    shim_rule_name((enum shim_rule)i), &rule));
		assert_int_equal(rule, i);
		assert_true(shim_rule_text(rule)[0] != 0);
	}
	assert_false(shim_rule_parse("noop", &rule));
	start(GUARD__COUNT);
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(new_leader_drops_acks_until_noop_is_stored),
		TEST(without_noop_rule_old_entry_commits),
		TEST(follower_acks_only_matched_entries),
		TEST(without_clamp_rule_stale_tail_is_acked),
		TEST(matching_log_is_acked_in_full),
		TEST(second_proposal_is_busy),
		TEST(lost_leadership_gives_unknown_outcome),
		TEST(failed_write_stops_node),
		TEST(unstartable_write_stops_node),
		TEST(failed_term_write_stops_node),
		TEST(candidate_advertises_only_durable_log),
		TEST(transfer_waits_for_pending_writes),
		TEST(transfer_gets_no_second_vote),
		TEST(no_election_during_snapshot_install),
		TEST(stale_result_is_not_sent_to_new_leader),
		TEST(dropped_result_frees_entries_once),
		TEST(conflicting_old_snapshot_stops_node),
		TEST(entries_covered_by_snapshot_are_skipped),
		TEST(leader_conflicting_with_snapshot_stops_node),
		TEST(no_snapshot_during_config_change),
		TEST(rule_names_round_trip),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
