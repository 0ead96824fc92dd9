/* Test fixture: a Raft member that runs in its own process under load. */
#include "node.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/limit_events.h"

enum {
	OUTSTANDING_MAX = 8, /* commands per node */
	COMMAND_MAX = 64,
};

char node_base[64];
struct cluster_peer node_peers[NODES_MAX];
unsigned node_count;
struct node_load node_load;

/* Owner of the Raft node. Its store is a file with all applied entries. */
static struct node {
	uint64_t id;
	char dir[256];
	uv_loop_t loop;
	struct cluster *cluster;
	int state_fd, acks_fd, notes_fd;
	struct buf state; /* apply thread only */
	size_t written_len, settled_len; /* of the state; apply thread only */
	uint64_t applied; /* loop thread only */
	unsigned outstanding, n_reads;
	uint64_t sequence;
} node;

struct cluster_results {
	uint64_t index;
	size_t len; /* digest of the state at that index */
};

static _Atomic size_t first_len; /* when it was loaded or restored */

void
node_path(uint64_t id, const char *name, char out[256])
{
	snprintf(out, 256, "%s/%" PRIu64 "%s%s", node_base, id, *name == 0 ? "" : "/", name);
}

static int
open_file(const char *name, int flags)
{
	char path[256];
	int fd;

	node_path(node.id, name, path);
	fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | flags, 0600);
	if (fd < 0)
		_exit(3);
	return fd;
}

static void
write_line(int fd, const char *text)
{
	char line[1200];
	int len = snprintf(line, sizeof(line), "%s\n", text);

	if (write(fd, line, (size_t)len) != len)
		_exit(3);
}

static void
on_die(const char *why, void *data)
{
	UNUSED(data);
	write_line(node.notes_fd, why);
	_exit(CLUSTER_EXIT_STATUS);
}

/* The store is a sequence of { index, length, bytes } records. */

static uint64_t
last_record(size_t *ret_end)
{
	uint64_t index = 0, head[2];
	size_t at = 0;

	while (node.state.len - at >= sizeof(head)) {
		memcpy(head, node.state.data + at, sizeof(head));
		if (head[1] > node.state.len - at - sizeof(head))
			break;
		index = head[0];
		at += sizeof(head) + head[1];
	}
	*ret_end = at;
	return index;
}

static void
load_state(void)
{
	char path[256];
	size_t end;

	node_path(node.id, "state", path);
	node.state_fd = open_file("state", O_APPEND);
	if (file_read(path, 1 << 30, &node.state, NULL) != OK)
		_exit(3);
	node.applied = last_record(&end);
	node.state.len = end;
	node.written_len = end;
	first_len = end;
	if (ftruncate(node.state_fd, (off_t)end) != 0)
		_exit(3);
}

static enum err
apply(uint64_t index, uint64_t term, const unsigned char *bytes, size_t len,
    struct cluster_results **ret_results, struct diag *diag, void *data)
{
	uint64_t head[2] = { index, len };
	char hang[256];

	UNUSED(diag);

	node_path(node.id, "hang", hang);
	while (access(hang, F_OK) == 0)
		usleep(10000);
	UNUSED(term);
	UNUSED(data);
	buf_add(&node.state, head, sizeof(head));
	buf_add(&node.state, bytes, len);
	*ret_results = mem_alloc(sizeof(**ret_results));
	(*ret_results)->index = index;
	(*ret_results)->len = node.state.len;
	return OK;
}

/* Checks that a commit follows at least one entry. */
static enum err
commit(struct diag *diag, void *data)
{
	size_t before = node.written_len;

	UNUSED(data);
	assert(node.state.len > before);
	node.written_len = node.state.len;
	return file_write_all(node.state_fd, node.state.data + before, node.state.len - before,
	    diag);
}

/* Checks that a sync follows a commit, never another sync. */
static enum err
sync_store(struct diag *diag, void *data)
{
	UNUSED(diag);
	UNUSED(data);
	assert(node.state.len > node.settled_len);
	node.settled_len = node.state.len;
	return OK;
}

static enum err
snapshot_open(void **ret_view, struct diag *diag, void *data)
{
	struct buf *copy = mem_zalloc(sizeof(*copy));

	UNUSED(diag);
	UNUSED(data);
	buf_add(copy, node.state.data, node.state.len);
	*ret_view = copy;
	return OK;
}

static enum err
snapshot_dump(void *view, struct buf *bytes, struct diag *diag, void *data)
{
	struct buf *copy = view;

	UNUSED(diag);
	UNUSED(data);
	buf_add_str(bytes, buf_str(copy));
	buf_fini(copy);
	mem_free(copy);
	return OK;
}

static enum err
restore(const unsigned char *bytes, size_t len, struct diag *diag, void *data)
{
	char path[256];
	enum err e;

	UNUSED(data);
	node_path(node.id, "state", path);
	e = file_write_atomic(path, bytes, len, diag);
	close(node.state_fd);
	node.state_fd = open_file("state", O_APPEND);
	buf_clear(&node.state);
	node.settled_len = 0;
	buf_add(&node.state, bytes, len);
	first_len = len;
	node.written_len = node.state.len;
	return e;
}

/* Atomically replaces a file that the test reads. */
static void
publish(const char *name, const char *text)
{
	char path[256], beside[260];
	FILE *file;

	node_path(node.id, name, path);
	snprintf(beside, sizeof(beside), "%s.new", path);
	file = fopen(beside, "w");
	if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0 || rename(beside, path) != 0)
		_exit(3);
}

static void
publish_status(void)
{
	struct cluster_status status;
	char text[256];

	cluster_status(node.cluster, &status);
	snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %d %u", node.applied,
	    status.commit_index, (int)status.role, node.n_reads);
	publish("status", text);
}

static void
on_applied(uint64_t index, uint64_t term, struct cluster_results *results, void *data)
{
	UNUSED(term);
	UNUSED(data);
	node.applied = index;
	mem_free(results);
}

static void
on_restored(uint64_t index, void *data)
{
	UNUSED(data);
	node.applied = index;
	write_line(node.notes_fd, "restored");
}

static size_t
make_entry(const struct cluster_command commands[], size_t n, struct buf *entry, void *data)
{
	size_t i;

	UNUSED(data);
	for (i = 0; i < n && (i == 0 || entry->len + commands[i].len + 8 < CLUSTER_ENTRY_MAX); i++)
		buf_add(entry, commands[i].bytes, commands[i].len);
	return i;
}

static void
on_role(enum cluster_role role, uint64_t term, uint64_t leader, void *data)
{
	UNUSED(role);
	UNUSED(term);
	UNUSED(leader);
	UNUSED(data);
}

static void
on_log(enum log_level level, const char *text, void *data)
{
	UNUSED(level);
	UNUSED(data);
	write_line(node.notes_fd, text);
}

/* Completes a command that a follower forwarded. */
static void
on_forwarded(enum err e, struct cluster_results *results, size_t i, void *data)
{
	UNUSED(results);
	UNUSED(i);
	cluster_reply(data, err_name(e), strlen(err_name(e)));
}

static void
on_request(uint64_t from, const unsigned char *bytes, size_t len, struct cluster_reply *reply,
    void *data)
{
	enum err e = cluster_propose(node.cluster, bytes, len, on_forwarded, reply);

	UNUSED(from);
	UNUSED(data);
	if (e != OK)
		cluster_reply(reply, err_name(e), strlen(err_name(e)));
}

/* Load generator: sends numbered commands and logs each acknowledgment. */

static void
acknowledged(char *command)
{
	write_line(node.acks_fd, command);
}

static void
on_done(enum err e, struct cluster_results *results, size_t i, void *data)
{
	UNUSED(i);
	node.outstanding--;
	if (e == OK && results->index != 0)
		acknowledged(data);
	mem_free(data);
}

static void
on_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	node.outstanding--;
	if (e == OK && str_eq_c(str_from((const char *)bytes, len), "OK"))
		acknowledged(data);
	mem_free(data);
}

static void
on_read(enum err e, uint64_t index, void *data)
{
	UNUSED(index);
	UNUSED(data);
	node.n_reads += e == OK;
}

static void
issue(void)
{
	uint64_t leader = cluster_leader(node.cluster);
	char text[COMMAND_MAX];
	struct buf bytes = { 0 };
	char *copy;
	enum err e;

	snprintf(text, sizeof(text), "<%" PRIu64 ".%d.%" PRIu64 ">", node.id, (int)getpid(),
	    ++node.sequence);
	copy = mem_strdup(text);
	buf_add_c(&bytes, text);
	for (size_t i = 0; i < node_load.padding; i++)
		buf_add_byte(&bytes, (char)('a' + i % 26));
	if (cluster_is_leader(node.cluster))
		e = cluster_propose(node.cluster, bytes.data, bytes.len, on_done, copy);
	else
		e = cluster_request(node.cluster, leader, bytes.data, bytes.len, 2000, on_response,
		    copy);
	buf_fini(&bytes);
	if (e == OK)
		node.outstanding++;
	else
		mem_free(copy);
}

static void
on_transferred(enum err e, void *data)
{
	UNUSED(e);
	UNUSED(data);
}

/* Hands over to a member that has been ahead for a second, as the controller would. */
static void
give_way_if_behind(void)
{
	struct cluster_status status;

	cluster_status(node.cluster, &status);
	for (size_t i = 1; i < status.n_members; i++)
		if (status.members[i].applied_ahead_ms >= 1000)
			(void)cluster_transfer(node.cluster, status.members[i].id, on_transferred,
			    NULL, NULL);
}

static void
on_load(void *data)
{
	char path[256];

	UNUSED(data);
	snprintf(path, sizeof(path), "%s/pause", node_base);
	if (access(path, F_OK) != 0) {
		while (node.outstanding < OUTSTANDING_MAX + node_load.extra_outstanding) {
			unsigned before = node.outstanding;

			issue();
			if (node.outstanding == before)
				break;
		}
		if (node_load.extra_outstanding != 0 && limit_was_reached(LIMIT_ID_PROPOSALS)) {
			write_line(node.notes_fd, "queue is full");
			node_load.extra_outstanding = 0;
		}
		if (limit_was_reached(LIMIT_ID_RAFT_BACKLOG))
			write_line(node.notes_fd, "backlog is full");
		if (cluster_is_leader(node.cluster))
			(void)cluster_read(node.cluster, on_read, NULL);
	}
	give_way_if_behind();
	publish_status();
}

/* The state is append-only, so its length serves as the digest. */
static uint64_t
digest(const struct cluster_results *results, uint64_t *index, void *data)
{
	char twist[256];

	UNUSED(index);
	UNUSED(data);
	node_path(node.id, "twist", twist);
	return rng_mix((results == NULL ? first_len : results->len) + 1) +
	    (access(twist, F_OK) == 0);
}

static void
on_lost(const char *why, void *data)
{
	UNUSED(data);
	write_line(node.notes_fd, why);
	_exit(NODE_LOST_STATUS);
}

static const struct cluster_ops ops = {
	.make_entry = make_entry,
	.apply = apply,
	.commit = commit,
	.sync = sync_store,
	.on_applied = on_applied,
	.digest = digest,
	.snapshot_open = snapshot_open,
	.snapshot_dump = snapshot_dump,
	.restore = restore,
	.on_restored = on_restored,
	.on_role = on_role,
	.on_request = on_request,
	.on_log = on_log,
	.die = on_die,
	.lost = on_lost,
};

static struct cluster_options
options_of(uint64_t id)
{
	return (struct cluster_options){
		.dir = node.dir,
		.id = id,
		.peers = node_peers,
		.n_peers = node_count,
		.applied_index = node.applied,
		.election_timeout_ms = 400,
		.heartbeat_ms = 50,
		.snapshot_entries = node_load.snapshot_entries,
		.snapshot_trailing = node_load.snapshot_trailing,
	};
}

static void
on_quiet(void *data)
{
	UNUSED(data);
	_exit(0);
}

static void
on_term(uv_signal_t *signal, int number)
{
	UNUSED(signal);
	UNUSED(number);
	cluster_quiesce(node.cluster, on_quiet, NULL);
}

void
node_main(uint64_t id)
{
	struct cluster_options options;
	struct diag diag = { 0 };
	uv_signal_t signal;

	prctl(PR_SET_PDEATHSIG, SIGKILL); /* die with the test process */
	node.id = id;
	node_path(id, "", node.dir);
	uv_loop_init(&node.loop);
	node.acks_fd = open_file("acks", O_APPEND);
	node.notes_fd = open_file("notes", O_APPEND);
	if (cluster_must_rejoin(node.dir) &&
	    cluster_rejoin(node.dir, id, "test", node_peers, node_count, "state", &diag) != OK) {
		write_line(node.notes_fd, diag.text);
		_exit(4);
	}
	load_state();
	options = options_of(id);
	if (cluster_start(&node.loop, &options, &ops, NULL, &node.cluster, &diag) != OK) {
		write_line(node.notes_fd, diag.text);
		_exit(4);
	}
	uv_signal_init(&node.loop, &signal);
	uv_signal_start(&signal, on_term, SIGTERM);
	net_timer_start(net_timer_new(&node.loop, on_load, NULL), 1, 2);
	uv_run(&node.loop, UV_RUN_DEFAULT);
	_exit(5);
}

enum err
node_try(uint64_t id, const char *sub, uint64_t applied)
{
	struct cluster_options options;
	struct diag diag = { 0 };
	enum err e;

	node.id = id;
	snprintf(node.dir, sizeof(node.dir), "%s/%s", node_base, sub);
	uv_loop_init(&node.loop);
	options = options_of(id);
	options.applied_index = applied;
	e = cluster_start(&node.loop, &options, &ops, NULL, &node.cluster, &diag);
	publish("error", diag.text);
	return e;
}
