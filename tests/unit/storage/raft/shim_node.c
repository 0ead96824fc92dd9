/* The scripted disk, network and allocator of shim_node.h. */
#include "shim_node.h"

#include <signal.h>

struct node node;

static bool is_allocated(const void *p);

/* Fills `conf` with the voters 1 to `n`. */
static void
voters_init(struct raft_configuration *conf, unsigned n)
{
	static const char *const addresses[] = { "", "a", "b", "c", "d", "e" };

	raft_configuration_init(conf);
	for (unsigned id = 1; id <= n; id++)
		assert_int_equal(raft_configuration_add(conf, id, addresses[id], RAFT_VOTER), 0);
	if (node.is_learner)
		conf->servers[0].role = RAFT_STANDBY;
}

/* Returns an entry that is its own batch. */
static struct raft_entry
entry_of(struct test_entry spec)
{
	struct raft_entry entry = { .term = spec.term, .type = RAFT_COMMAND };
	struct raft_configuration conf;

	if (spec.n_voters == 0) {
		entry.buf = (struct raft_buffer){ raft_calloc(1, 8), 8 };
	} else {
		entry.type = RAFT_CHANGE;
		voters_init(&conf, spec.n_voters);
		assert_int_equal(raft_configuration_encode(&conf, &entry.buf), 0);
		raft_configuration_close(&conf);
	}
	entry.batch = entry.buf.base;
	return entry;
}

static int
io_load(struct raft_io *io, raft_term *term, raft_id *voted_for, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	UNUSED(io);
	*term = node.disk_term;
	*voted_for = 0;
	*snapshot = NULL;
	*start_index = 1;
	*n_entries = node.n_log + 1;
	node.last_appended = *n_entries;
	*entries = raft_calloc(*n_entries, sizeof(**entries));
	(*entries)[0] = entry_of((struct test_entry){ 1, 3 });
	for (unsigned i = 0; i < node.n_log; i++)
		(*entries)[i + 1] = entry_of(node.log[i]);
	return 0;
}

static int
io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb on_tick, raft_io_recv_cb recv)
{
	UNUSED(io);
	UNUSED(msecs);
	node.tick = on_tick;
	node.recv = recv;
	return 0;
}

static void
store_vote(struct raft_io *io, raft_term term, raft_id voted_for, libraft_vote_cb *cb, void *data)
{
	UNUSED(io);
	assert_true(node.n_votes < VOTES_MAX);
	node.votes[node.n_votes++] = (struct pending_vote){ term, voted_for, cb, data };
}

static void
store_votes(void)
{
	for (unsigned i = 0; i < node.n_votes; i++) {
		const struct pending_vote *vote = &node.votes[i];

		node.disk_term = vote->term;
		node.disk_vote = vote->voted_for;
		node.n_stored_votes++;
		vote->cb(vote->term, vote->voted_for, vote->data);
	}
	node.n_votes = 0;
}

void
votes_done(void)
{
	store_votes();
	end_sends();
}

static int
io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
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

void
end_sends(void)
{
	if (!node.delays_votes)
		store_votes();
	for (unsigned i = 0; i < node.n_sends; i++)
		if (node.send_cbs[i] != NULL)
			node.send_cbs[i](node.sends[i], 0);
	node.n_sends = 0;
}

static int
io_append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	UNUSED(io);
	node.last_appended = raft_last_index(&node.raft);
	node.n_votes_before_append = node.n_votes;
	assert_true(node.n_appends < APPENDS_MAX);
	node.appends[node.n_appends++] = (struct pending_append){ req, cb, entries, n };
	return 0;
}

static int
io_truncate(struct raft_io *io, raft_index index)
{
	UNUSED(io);
	/* libraft 0.22 also truncates at the end of the log, before every append. */
	node.n_truncations += index <= node.last_appended;
	return 0;
}

static int
io_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	UNUSED(io);
	UNUSED(trailing);
	node.put_n_voters = snapshot->configuration.n;
	node.put = req;
	node.put_cb = cb;
	return 0;
}

static int
io_get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	UNUSED(io);
	UNUSED(req);
	UNUSED(cb);
	node.n_snapshot_reads++; /* it never completes */
	return 0;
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
	if (!shim_can_snapshot(node.guard))
		return RAFT_BUSY;
	*bufs = raft_malloc(sizeof(**bufs));
	**bufs = (struct raft_buffer){ raft_calloc(1, 8), 8 };
	*n = 1;
	return 0;
}

static int
fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	UNUSED(fsm);
	raft_free(buf->base);
	return 0;
}

static void
on_lost(const char *reason, void *data)
{
	UNUSED(reason);
	UNUSED(data);
}

static void
on_noop(raft_term term, raft_index index, void *data)
{
	UNUSED(term);
	UNUSED(index);
	UNUSED(data);
	node.n_noops++;
}

void
start(void)
{
	static const struct raft_io functions = {
		.version = 2,
		.load = io_load,
		.start = io_start,
		.send = io_send,
		.append = io_append,
		.truncate = io_truncate,
		.snapshot_put = io_put,
		.snapshot_get = io_get,
		.time = io_time,
		.random = io_random,
	};

	node.io = functions;
	node.fsm = (struct raft_fsm){
		.version = 2, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore
	};
	if (node.options.lost == NULL)
		node.options.lost = on_lost;
	node.options.on_noop = on_noop;
	node.options.store_vote = store_vote;
	if (node.disk_term == 0)
		node.disk_term = 1;
	node.guard = shim_new(&node.io, &node.options);
	assert_int_equal(raft_init(&node.raft, shim_io(node.guard), &node.fsm, 1, "a"), 0);
	assert_int_equal(shim_start(node.guard), 0);
	end_sends();
}

void
receive(struct raft_message *message, raft_id from)
{
	message->server_id = from;
	message->server_address = from == 2 ? "b" : "c";
	node.recv(&node.io, message);
	end_sends();
}

void
tick(void)
{
	node.tick(&node.io);
	end_sends();
}

void
append_done(void)
{
	struct pending_append append = node.appends[0];

	assert_true(node.n_appends > 0);
	assert_true(is_allocated(append.entries));
	for (unsigned i = 0; i < append.n_entries; i++)
		assert_true(is_allocated(append.entries[i].buf.base));
	node.n_appends--;
	memmove(node.appends, node.appends + 1, node.n_appends * sizeof(node.appends[0]));
	append.cb(append.req, 0);
	end_sends();
}

void
all_appends_done(void)
{
	while (node.n_appends != 0)
		append_done();
}

void
snapshot_done(void)
{
	struct raft_io_snapshot_put *put = node.put;

	assert_non_null(put);
	node.put = NULL;
	node.put_cb(put, 0);
	end_sends();
}

void
vote_from(raft_id from)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE_RESULT };

	message.request_vote_result.term = node.raft.current_term;
	message.request_vote_result.vote_granted = true;
	libraft_set_pre_vote(&message.request_vote_result, false);
	receive(&message, from);
}

void
let_election_start(void)
{
	node.now += 2001;
	tick();
	assert_int_equal(raft_state(&node.raft), RAFT_CANDIDATE);
}

void
win_election(void)
{
	let_election_start();
	vote_from(2);
	assert_int_equal(raft_state(&node.raft), RAFT_LEADER);
}

void
lead(void)
{
	win_election();
	all_appends_done();
	acknowledge(2, raft_last_index(&node.raft));
	acknowledge(3, raft_last_index(&node.raft));
}

void
acknowledge(raft_id from, raft_index index)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };

	message.append_entries_result.term = node.raft.current_term;
	message.append_entries_result.last_log_index = index;
	receive(&message, from);
}

void
reject(raft_id from, raft_index rejected, raft_index last_index)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };

	message.append_entries_result.term = node.raft.current_term;
	message.append_entries_result.rejected = rejected;
	message.append_entries_result.last_log_index = last_index;
	receive(&message, from);
}

void
request_vote(raft_id from, raft_term term)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };

	message.request_vote = (struct raft_request_vote){ .term = term,
		.candidate_id = from,
		.last_log_index = 100,
		.last_log_term = term,
		.disrupt_leader = true };
	receive(&message, from);
}

void
send_timeout_now(raft_index last_index)
{
	struct raft_message message = { .type = RAFT_TIMEOUT_NOW };

	message.timeout_now.term = 2;
	message.timeout_now.last_log_index = last_index;
	message.timeout_now.last_log_term = 2;
	receive(&message, 2);
}

void
heartbeat(raft_id from, raft_term term, raft_index prev, raft_term prev_term, raft_index commit)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };

	message.append_entries = (struct raft_append_entries){ .term = term,
		.prev_log_index = prev,
		.prev_log_term = prev_term,
		.leader_commit = commit };
	receive(&message, from);
}

void
send_log(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n,
    const struct test_entry entries[])
{
	enum { ENTRY_BYTES_MAX = 128 };
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
	struct raft_entry *sent = raft_calloc(n, sizeof(*sent));
	char *batch = raft_calloc(n, ENTRY_BYTES_MAX);

	for (unsigned i = 0; i < n; i++) {
		sent[i] = entry_of(entries[i]);
		assert_true(sent[i].buf.len <= ENTRY_BYTES_MAX);
		sent[i].buf.base = memcpy(batch + i * ENTRY_BYTES_MAX, sent[i].batch,
		    sent[i].buf.len);
		raft_free(sent[i].batch);
		sent[i].batch = batch;
	}
	message.append_entries = (struct raft_append_entries){ .term = term,
		.prev_log_index = prev,
		.prev_log_term = prev_term,
		.entries = sent,
		.n_entries = n };
	receive(&message, from);
}

void
send_entries(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n)
{
	struct test_entry entries[LOG_MAX] = { 0 };

	assert_in_range(n, 1, LOG_MAX);
	for (unsigned i = 0; i < n; i++)
		entries[i].term = term;
	send_log(from, term, prev, prev_term, n, entries);
}

void
send_configuration(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    unsigned n_voters)
{
	send_log(from, term, prev, prev_term, 1, &(struct test_entry){ term, n_voters });
}

void
send_snapshot(raft_id from, raft_term term, raft_index last_index, raft_term last_term)
{
	struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT };
	struct raft_install_snapshot *install = &message.install_snapshot;

	install->term = term;
	install->last_index = last_index;
	install->last_term = last_term;
	install->conf_index = 1;
	voters_init(&install->conf, 3);
	install->data.len = 8;
	install->data.base = raft_calloc(1, 8);
	receive(&message, from);
}

const struct raft_message *
last_sent(unsigned short type)
{
	for (unsigned i = node.n_sent; i-- > 0;)
		if (node.sent[i].type == type)
			return &node.sent[i];
	return NULL;
}

raft_index
last_acknowledged(void)
{
	const struct raft_message *message = last_sent(RAFT_APPEND_ENTRIES_RESULT);

	if (message == NULL || message->append_entries_result.rejected != 0)
		return 0;
	return message->append_entries_result.last_log_index;
}

bool
has_granted_vote(void)
{
	const struct raft_message *message = last_sent(RAFT_REQUEST_VOTE_RESULT);

	return message != NULL && message->request_vote_result.vote_granted;
}

unsigned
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

static bool
is_allocated(const void *p)
{
	for (const struct block *block = blocks; block != NULL; block = block->next)
		if ((const char *)block + BLOCK_SIZE == p)
			return true;
	return false;
}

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
	struct block *block;

	UNUSED(data);
	if (p == NULL)
		return;
	if (!is_allocated(p)) /* A double free counts as a crash. */
		raise(SIGSEGV);
	block = (struct block *)(void *)((char *)p - BLOCK_SIZE);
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

int
setup(void **state)
{
	static struct raft_heap heap = {
		.malloc = heap_malloc,
		.free = heap_free,
		.calloc = heap_calloc,
		.realloc = heap_realloc,
	};

	UNUSED(state);
	memset(&node, 0, sizeof(node));
	memset(&proposed, 0, sizeof(proposed));
	raft_heap_set(&heap);
	return 0;
}

static void
on_closed(struct raft *raft)
{
	UNUSED(raft);
}

int
teardown(void **state)
{
	UNUSED(state);
	end_sends();
	all_appends_done();
	if (node.put != NULL)
		snapshot_done();
	raft_close(&node.raft, on_closed);
	end_sends();
	shim_free(node.guard);
	while (blocks != NULL)
		heap_free(NULL, (char *)blocks + BLOCK_SIZE);
	return 0;
}

/* Proposals */

struct proposed proposed;

void
on_proposed(enum err e, raft_index index, void *data)
{
	UNUSED(data);
	proposed.n++;
	proposed.e = e;
	proposed.index = index;
}

enum err
propose(size_t len)
{
	enum err e = shim_propose(node.guard, raft_calloc(1, len), len, on_proposed, NULL);

	end_sends();
	return e;
}

unsigned
count_blocks(void)
{
	unsigned n = 0;

	for (const struct block *block = blocks; block != NULL; block = block->next)
		n++;
	return n;
}
