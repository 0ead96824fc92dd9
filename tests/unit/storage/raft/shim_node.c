/* The scripted disk, network and allocator of shim_node.h. */
#include "shim_node.h"

struct node node;

static struct raft_entry
entry_of(raft_term term)
{
	struct raft_entry entry = { .term = term, .type = RAFT_COMMAND };

	entry.buf.len = 8;
	entry.buf.base = entry.batch = raft_calloc(1, 8);
	return entry;
}

/* Fills `conf` with the voters 1 to `n`. */
static void
voters_init(struct raft_configuration *conf, unsigned n)
{
	static const char *const addresses[] = { "", "a", "b", "c", "d", "e" };

	raft_configuration_init(conf);
	for (unsigned id = 1; id <= n; id++)
		assert_int_equal(raft_configuration_add(conf, id, addresses[id], RAFT_VOTER), 0);
}

static struct raft_entry
configuration_of(raft_term term, unsigned n_voters)
{
	struct raft_entry entry = { .term = term, .type = RAFT_CHANGE };
	struct raft_configuration conf;

	voters_init(&conf, n_voters);
	assert_int_equal(raft_configuration_encode(&conf, &entry.buf), 0);
	entry.batch = entry.buf.base;
	raft_configuration_close(&conf);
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
	(*entries)[0] = configuration_of(1, 3);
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

static int
io_set_term(struct raft_io *io, raft_term term)
{
	UNUSED(io);
	UNUSED(term);
	return 0;
}

static int
io_set_vote(struct raft_io *io, raft_id id)
{
	UNUSED(io);
	UNUSED(id);
	return 0;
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
	UNUSED(entries);
	UNUSED(n);
	node.last_appended = raft_last_index(&node.raft);
	assert_true(node.n_appends < APPENDS_MAX);
	node.append_cbs[node.n_appends] = cb;
	node.appends[node.n_appends++] = req;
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
	UNUSED(snapshot);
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

void
start(unsigned off)
{
	static const struct raft_io functions = {
		.version = 2,
		.load = io_load,
		.start = io_start,
		.set_term = io_set_term,
		.set_vote = io_set_vote,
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
	node.options.lost = on_die;
	node.options.on_noop = on_noop;
	if (off < GUARD__COUNT)
		node.options.off[off] = true;
	if (node.disk_term == 0)
		node.disk_term = 1;
	node.guard = shim_new(&node.io, &node.options);
	assert_int_equal(raft_init(&node.raft, shim_io(node.guard), &node.fsm, 1, "a"), 0);
	assert_int_equal(raft_start(&node.raft), 0);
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
append_done(int status)
{
	struct raft_io_append *req = node.appends[0];
	raft_io_append_cb cb = node.append_cbs[0];

	assert_true(node.n_appends > 0);
	node.n_appends--;
	memmove(node.appends, node.appends + 1, node.n_appends * sizeof(node.appends[0]));
	memmove(node.append_cbs, node.append_cbs + 1, node.n_appends * sizeof(node.append_cbs[0]));
	cb(req, status);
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
acknowledge(raft_id from, raft_index index)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT };

	message.append_entries_result.term = node.raft.current_term;
	message.append_entries_result.last_log_index = index;
	receive(&message, from);
}

void
send_entries(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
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
				.type = RAFT_COMMAND,
				.batch = batch,
				.buf = { batch + 8 * i, 8 } };
	}
	receive(&message, from);
}

void
send_configuration(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    unsigned n_voters)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
	struct raft_entry *entry = raft_malloc(sizeof(*entry));

	*entry = configuration_of(term, n_voters);
	message.append_entries = (struct raft_append_entries){ .term = term,
		.prev_log_index = prev,
		.prev_log_term = prev_term,
		.entries = entry,
		.n_entries = 1 };
	receive(&message, from);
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
