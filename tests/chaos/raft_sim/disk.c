/* Simulated disk with write errors, latency and torn writes.
 *
 * It follows raft_uv. Term and vote are written synchronously. Appends,
 * truncations and snapshot installations complete later, in order, while local
 * snapshots are written in parallel. When a log operation fails, all queued
 * after it fail too.
 *
 * A hung disk completes no operation, and blocks the member as soon as it
 * writes its term or vote.
 *
 * A crash keeps the durable data and a random prefix of the pending operations,
 * which may end in the middle of an append. A write can therefore be durable
 * although it never completed. */
#include <assert.h>
#include <string.h>

#include "sim.h"

/* Shared buffers */

struct blob *
blob_new(const void *bytes, size_t len)
{
	struct blob *blob = mem_alloc(sizeof(*blob) + len);

	blob->refs = 1;
	blob->len = len;
	if (len != 0)
		memcpy(blob->bytes, bytes, len);
	return blob;
}

struct blob *
blob_retain(struct blob *blob)
{
	blob->refs++;
	return blob;
}

void
blob_release(struct blob *blob)
{
	if (blob != NULL && --blob->refs == 0)
		mem_free(blob);
}

uint64_t
blob_hash(const struct blob *blob)
{
	uint64_t hash = rng_mix(blob->len);

	for (size_t i = 0; i < blob->len; i += sizeof(uint64_t)) {
		uint64_t chunk = 0;

		memcpy(&chunk, blob->bytes + i, MIN(sizeof(chunk), blob->len - i));
		hash = rng_mix(hash ^ chunk);
	}
	return hash;
}

struct snapshot *
snapshot_ref(struct snapshot *snapshot)
{
	snapshot->refs++;
	return snapshot;
}

void
snapshot_unref(struct snapshot *snapshot)
{
	if (snapshot == NULL || --snapshot->refs != 0)
		return;
	blob_release(snapshot->blob);
	mem_free(snapshot);
}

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

/* Durable state */

static void
entries_drop(struct disk *disk, size_t from, size_t to)
{
	if (from == to)
		return;
	for (size_t i = from; i < to; i++)
		blob_release(disk->entries.items[i].blob);
	memmove(disk->entries.items + from, disk->entries.items + to,
	    (disk->entries.n - to) * sizeof(disk->entries.items[0]));
	disk->entries.n -= to - from;
}

static void
disk_clear(struct disk *disk)
{
	memset(disk, 0, sizeof(*disk));
	disk->log_last = &disk->log_ops;
	disk->snapshot_last = &disk->snapshot_ops;
	disk->reads_last = &disk->reads;
}

void
disk_init(struct disk *disk, const struct conf *conf)
{
	struct raft_configuration raft_conf;
	struct raft_buffer buffer;
	struct log_entry entry = { .term = 1, .type = RAFT_CHANGE };
	int status;

	disk_clear(disk);
	disk->term = 1;
	disk->first = 1;
	disk->next = 2;
	conf_to_raft(conf, &raft_conf);
	status = raft_configuration_encode(&raft_conf, &buffer);
	assert(status == 0);
	UNUSED(status);
	entry.blob = blob_new(buffer.base, buffer.len);
	raft_free(buffer.base);
	raft_configuration_close(&raft_conf);
	vec_push(&disk->entries, entry);
}

void
disk_copy(struct disk *to, const struct disk *from)
{
	disk_clear(to);
	to->term = from->term;
	to->vote = from->vote;
	to->first = from->first;
	to->next = disk_last(from) + 1;
	if (from->snapshot != NULL)
		to->snapshot = snapshot_ref(from->snapshot);
	for (size_t i = 0; i < from->entries.n; i++) {
		blob_retain(from->entries.items[i].blob);
		vec_push(&to->entries, from->entries.items[i]);
	}
}

void
disk_fini(struct disk *disk)
{
	entries_drop(disk, 0, disk->entries.n);
	vec_fini(&disk->entries);
	snapshot_unref(disk->snapshot);
	disk->snapshot = NULL;
}

raft_index
disk_last(const struct disk *disk)
{
	return disk->first + disk->entries.n - 1;
}

raft_term
disk_term_at(const struct disk *disk, raft_index index)
{
	if (index >= disk->first && index <= disk_last(disk))
		return disk->entries.items[index - disk->first].term;
	if (disk->snapshot != NULL && index == disk->snapshot->index)
		return disk->snapshot->term;
	return 0;
}

/* Pending operations */

static void
op_free(struct disk_op *op)
{
	for (unsigned i = 0; i < op->n; i++)
		blob_release(op->entries[i].blob);
	mem_free(op->entries);
	snapshot_unref(op->snapshot);
	mem_free(op);
}

static struct disk_op *
op_pop(struct disk_op **first, struct disk_op ***last)
{
	struct disk_op *op = *first;

	*first = op->next;
	if (*first == NULL)
		*last = first;
	return op;
}

/* Makes the snapshot durable and compacts the log. */
static void
persist_snapshot(struct disk *disk, const struct disk_op *op)
{
	raft_index keep;

	if (disk->snapshot != NULL && disk->snapshot->index > op->snapshot->index)
		return;
	snapshot_unref(disk->snapshot);
	disk->snapshot = snapshot_ref(op->snapshot);
	if (op->kind == DISK_INSTALL) {
		entries_drop(disk, 0, disk->entries.n);
		disk->first = op->snapshot->index + 1;
		return;
	}
	if (op->snapshot->index <= op->trailing)
		return;
	keep = op->snapshot->index - op->trailing + 1;
	if (keep <= disk->first)
		return;
	keep = MIN(keep - disk->first, disk->entries.n);
	entries_drop(disk, 0, keep);
	disk->first += keep;
}

/* Makes an operation durable. For an append, only the first `n` entries are written. */
static void
op_persist(struct disk *disk, const struct disk_op *op, unsigned n)
{
	switch (op->kind) {
	case DISK_APPEND:
		/* With the STORAGE rule disabled, libraft may append after a gap. */
		if (op->index != disk_last(disk) + 1)
			return;
		for (unsigned i = 0; i < n; i++) {
			struct log_entry entry = op->entries[i];

			blob_retain(entry.blob);
			vec_push(&disk->entries, entry);
		}
		break;
	case DISK_TRUNCATE:
		if (op->index >= disk->first && op->index <= disk_last(disk))
			entries_drop(disk, op->index - disk->first, disk->entries.n);
		break;
	case DISK_INSTALL:
	case DISK_SNAPSHOT:
		persist_snapshot(disk, op);
		break;
	}
}

/* Frees an operation and runs its callback. Call it last, because the callback
 * may terminate the node. */
static void
op_complete(struct disk_op *op)
{
	struct disk_op copy = *op;

	op_free(op);
	if (copy.append_cb != NULL)
		copy.append_cb(copy.append, copy.status);
	if (copy.put_cb != NULL)
		copy.put_cb(copy.put, copy.status);
}

static struct disk_read
read_pop(struct disk *disk)
{
	struct disk_read *read = disk->reads, copy = *read;

	disk->reads = read->next;
	if (disk->reads == NULL)
		disk->reads_last = &disk->reads;
	mem_free(read);
	return copy;
}

void
disk_crash(struct node *node)
{
	struct disk *disk = &node->disk;
	struct sim *sim = node->sim;
	bool persisted = true;

	while (disk->log_ops != NULL) {
		struct disk_op *op = op_pop(&disk->log_ops, &disk->log_last);

		persisted = persisted && op->status == 0 && sim_chance(sim, 500);
		if (persisted && op->kind == DISK_APPEND) {
			unsigned n = sim_rand_range(sim, 0, op->n);

			op_persist(disk, op, n);
			persisted = n == op->n;
			sim->counts[SIM_LOST] += op->n - n;
		} else if (persisted) {
			op_persist(disk, op, 0);
		} else {
			sim->counts[SIM_LOST] += op->n;
		}
		op_free(op);
	}
	while (disk->snapshot_ops != NULL) {
		struct disk_op *op = op_pop(&disk->snapshot_ops, &disk->snapshot_last);

		if (sim_chance(sim, 500))
			op_persist(disk, op, 0);
		op_free(op);
	}
	while (disk->reads != NULL)
		IGNORE_RESULT(read_pop(disk).cb == NULL);
	disk->next = disk_last(disk) + 1;
	disk->log_deadline = 0;
}

/* Returns a random write latency in microseconds. */
static uint64_t
write_latency_us(struct node *node)
{
	struct sim *sim = node->sim;
	unsigned us = sim->faults.disk_ms * SIM_US_PER_MS;

	us = us / 2 + sim_rand_below(sim, us);
	if (node->disk.slow_until > sim->now)
		us += sim_rand_range(sim, 50, sim->faults.slow_disk_ms) * SIM_US_PER_MS;
	return us;
}

/* Returns a random latency for a snapshot write, in microseconds. */
static uint64_t
snapshot_latency_us(struct node *node)
{
	return write_latency_us(node) +
	    sim_rand_below(node->sim, node->sim->faults.snapshot_ms * SIM_US_PER_MS);
}

static void
log_op_add(struct node *node, struct disk_op *op)
{
	struct disk *disk = &node->disk;
	uint64_t deadline = MAX(node->sim->now +
		(op->kind == DISK_INSTALL ? snapshot_latency_us(node) : write_latency_us(node)),
	    disk->log_deadline + 1);

	if (disk->fail_log > 0) {
		disk->fail_log--;
		op->status = sim_chance(node->sim, 500) ? RAFT_NOSPACE : RAFT_IOERR;
		sim_count(node->sim, SIM_LOG_ERRORS);
	}
	*disk->log_last = op;
	disk->log_last = &op->next;
	disk->log_deadline = deadline;
	sim_schedule(node->sim, deadline - node->sim->now, EVENT_LOG_WRITE, node, NULL);
	fault_on_write(node);
}

void
disk_log_written(struct node *node)
{
	struct disk *disk = &node->disk;
	struct disk_op *op = op_pop(&disk->log_ops, &disk->log_last);

	if (op->status == 0) {
		op_persist(disk, op, op->n);
		if (op->kind == DISK_INSTALL)
			sim_count(node->sim, SIM_INSTALLED);
	} else {
		for (struct disk_op *at = disk->log_ops; at != NULL; at = at->next)
			at->status = op->status;
		if (op->kind == DISK_APPEND)
			disk->next = MIN(disk->next, op->index);
	}
	op_complete(op);
}

void
disk_snapshot_written(struct node *node)
{
	struct disk *disk = &node->disk;
	struct disk_op *op = op_pop(&disk->snapshot_ops, &disk->snapshot_last);

	if (op->status == 0) {
		op_persist(disk, op, 0);
		sim_count(node->sim, SIM_SNAPSHOTS);
	}
	op_complete(op);
}

/* raft_io implementation */

static int
write_metadata(struct node *node, bool *ret_persisted)
{
	struct disk *disk = &node->disk;

	*ret_persisted = true;
	node->paused_until = MAX(node->paused_until, disk->hung_until);
	if (disk->fail_vote == 0)
		return 0;
	disk->fail_vote--;
	*ret_persisted = sim_chance(node->sim, 500);
	sim_count(node->sim, SIM_VOTE_ERRORS);
	return RAFT_IOERR;
}

int
disk_set_term(struct node *node, raft_term term)
{
	bool persisted;
	int status = write_metadata(node, &persisted);

	if (persisted) {
		node->disk.term = term;
		node->disk.vote = 0;
	}
	return status;
}

int
disk_set_vote(struct node *node, raft_id vote)
{
	bool persisted;
	int status = write_metadata(node, &persisted);

	if (persisted)
		node->disk.vote = vote;
	return status;
}

int
disk_append(struct node *node, struct raft_io_append *req, const struct raft_entry entries[],
    unsigned n, raft_io_append_cb cb)
{
	struct disk *disk = &node->disk;
	struct disk_op *op;

	if (disk->fail_log > 0 && sim_chance(node->sim, 200)) {
		disk->fail_log--;
		sim_count(node->sim, SIM_LOG_ERRORS);
		return RAFT_IOERR;
	}
	op = mem_zalloc(sizeof(*op));
	op->kind = DISK_APPEND;
	op->index = disk->next;
	op->entries = mem_calloc(n, sizeof(op->entries[0]));
	op->n = n;
	op->append = req;
	op->append_cb = cb;
	for (unsigned i = 0; i < n; i++) {
		op->entries[i] = (struct log_entry){ entries[i].term, entries[i].type,
			blob_new(entries[i].buf.base, entries[i].buf.len) };
		check_written(node, op->index + i, entries[i].term, op->entries[i].blob);
	}
	disk->next += n;
	log_op_add(node, op);
	return 0;
}

int
disk_truncate(struct node *node, raft_index index)
{
	struct disk_op *op = mem_zalloc(sizeof(*op));

	op->kind = DISK_TRUNCATE;
	op->index = index;
	node->disk.next = index;
	log_op_add(node, op);
	return 0;
}

int
disk_snapshot_put(struct node *node, unsigned trailing, struct raft_io_snapshot_put *req,
    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct disk *disk = &node->disk;
	struct disk_op *op = mem_zalloc(sizeof(*op));
	struct buf bytes = { 0 };

	for (unsigned i = 0; i < snapshot->n_bufs; i++)
		buf_add(&bytes, snapshot->bufs[i].base, snapshot->bufs[i].len);
	op->kind = trailing == 0 ? DISK_INSTALL : DISK_SNAPSHOT;
	op->trailing = trailing;
	op->put = req;
	op->put_cb = cb;
	op->snapshot = mem_zalloc(sizeof(*op->snapshot));
	op->snapshot->refs = 1;
	op->snapshot->index = snapshot->index;
	op->snapshot->term = snapshot->term;
	op->snapshot->conf_index = snapshot->configuration_index;
	conf_from_raft(&op->snapshot->conf, &snapshot->configuration);
	op->snapshot->blob = blob_new(bytes.data, bytes.len);
	buf_fini(&bytes);
	if (disk->fail_snapshot > 0) {
		disk->fail_snapshot--;
		op->status = RAFT_IOERR;
		sim_count(node->sim, SIM_SNAPSHOT_ERRORS);
	}
	if (op->kind == DISK_INSTALL) {
		disk->next = snapshot->index + 1;
		log_op_add(node, op);
		return 0;
	}
	*disk->snapshot_last = op;
	disk->snapshot_last = &op->next;
	sim_schedule(node->sim, snapshot_latency_us(node), EVENT_SNAPSHOT_WRITE, node, NULL);
	return 0;
}

/* Copies the snapshot into libraft's heap. */
static struct raft_snapshot *
snapshot_to_raft(const struct snapshot *from)
{
	struct raft_snapshot *to = raft_calloc(1, sizeof(*to));

	to->index = from->index;
	to->term = from->term;
	to->configuration_index = from->conf_index;
	conf_to_raft(&from->conf, &to->configuration);
	to->bufs = raft_calloc(1, sizeof(to->bufs[0]));
	to->n_bufs = 1;
	to->bufs[0].len = from->blob->len;
	to->bufs[0].base = raft_malloc(from->blob->len);
	memcpy(to->bufs[0].base, from->blob->bytes, from->blob->len);
	return to;
}

int
disk_snapshot_get(struct node *node, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
	struct disk_read *read = mem_alloc(sizeof(*read));

	*read = (struct disk_read){ NULL, req, cb };
	*node->disk.reads_last = read;
	node->disk.reads_last = &read->next;
	sim_schedule(node->sim, write_latency_us(node), EVENT_SNAPSHOT_READ, node, NULL);
	return 0;
}

void
disk_snapshot_read(struct node *node)
{
	struct disk *disk = &node->disk;
	struct disk_read read = read_pop(disk);

	if (disk->snapshot == NULL)
		read.cb(read.req, NULL, RAFT_NOTFOUND);
	else
		read.cb(read.req, snapshot_to_raft(disk->snapshot), 0);
}

int
disk_load(struct node *node, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot,
    raft_index *start_index, struct raft_entry *entries[], size_t *n_entries)
{
	struct disk *disk = &node->disk;
	size_t n, bytes = 0, at = 0;
	unsigned char *batch;

	/* Snapshots are written in parallel with the log and may be ahead of it. */
	if (disk->snapshot != NULL && disk_last(disk) < disk->snapshot->index) {
		entries_drop(disk, 0, disk->entries.n);
		disk->first = disk->snapshot->index + 1;
		disk->next = disk->first;
	}
	n = disk->entries.n;
	*term = disk->term;
	*vote = disk->vote;
	*snapshot = disk->snapshot == NULL ? NULL : snapshot_to_raft(disk->snapshot);
	*start_index = disk->first;
	*entries = NULL;
	*n_entries = n;
	if (n == 0)
		return 0;
	for (size_t i = 0; i < n; i++)
		bytes += disk->entries.items[i].blob->len;
	batch = raft_malloc(bytes);
	*entries = raft_calloc(n, sizeof(**entries));
	for (size_t i = 0; i < n; i++) {
		const struct log_entry *from = &disk->entries.items[i];
		struct raft_entry *to = &(*entries)[i];

		memcpy(batch + at, from->blob->bytes, from->blob->len);
		to->term = from->term;
		to->type = from->type;
		to->buf.base = batch + at;
		to->buf.len = from->blob->len;
		to->batch = batch;
		at += from->blob->len;
	}
	return 0;
}
