/* Multi-process Raft tests on loopback, under load, with crashes, restarts,
 * lagging followers and damaged disks. */
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "node.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/log_db.h"
#include "storage/raft/member_file.h"
#include "unit/storage/raft/reserved_port.h"
#include "unit/harness.h"

enum {
	N = NODES_MAX,
	WAIT_MS = 30000, /* generous, for busy machines */
};

static pid_t pids[N];

/* Test driver */

static void
init_node(uint64_t id)
{
	char dir[256];
	struct diag diag = { 0 };

	node_path(id, "", dir);
	if (cluster_init(dir, id, "test", node_peers, node_count, &diag) != OK)
		fail_msg("init: %s", diag.text);
}

static void
start_node(unsigned i)
{
	pids[i] = fork();
	assert_true(pids[i] >= 0);
	if (pids[i] == 0)
		node_main(i + 1);
}

static void
kill_node(unsigned i)
{
	int status;

	pid_t pid = pids[i];

	pids[i] = 0;
	/* A node must not have exited on its own. */
	if (waitpid(pid, &status, WNOHANG) == pid)
		fail_msg("member %u ended with status %#x", i + 1, status);
	kill(pid, SIGKILL);
	assert_int_equal(waitpid(pid, &status, 0), pid);
}

static void
read_file(uint64_t id, const char *name, struct buf *buf)
{
	char path[256];

	node_path(id, name, path);
	buf_clear(buf);
	(void)file_read(path, 1 << 30, buf, NULL);
}

static bool
has_log_line(uint64_t id, const char *text)
{
	struct buf buf = { 0 };
	bool found;

	read_file(id, "notes", &buf);
	found = strstr(buf_cstr(&buf), text) != NULL;
	buf_fini(&buf);
	return found;
}

struct seen {
	uint64_t applied, committed;
	int role;
	unsigned n_reads;
};

static struct seen
read_status(uint64_t id)
{
	struct seen seen = { 0 };
	struct buf buf = { 0 };

	read_file(id, "status", &buf);
	(void)sscanf(buf_cstr(&buf), "%" SCNu64 " %" SCNu64 " %d %u", &seen.applied,
	    &seen.committed, &seen.role, &seen.n_reads);
	buf_fini(&buf);
	return seen;
}

/* Returns the running leader, or -1. */
static int
leader(void)
{
	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0 && read_status(i + 1).role == CLUSTER_LEADER)
			return (int)i;
	return -1;
}

/* Waits until a condition holds. */
#define WAIT_FOR(condition) \
	do { \
		int64_t end_ = clock_mono_ns() + WAIT_MS * NS_PER_MS; \
		while (!(condition)) { \
			if (clock_mono_ns() > end_) \
				fail_msg("never: %s", #condition); \
			usleep(10000); \
		} \
	} while (0)

static uint64_t
max_applied(void)
{
	uint64_t max = 0;

	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0)
			max = MAX(max, read_status(i + 1).applied);
	return max;
}

static void
wait_for_progress(uint64_t n)
{
	uint64_t start = max_applied();

	WAIT_FOR(max_applied() >= start + n);
}

static void
pause_load(bool on)
{
	char path[256];

	snprintf(path, sizeof(path), "%s/pause", node_base);
	if (on)
		close(open(path, O_CREAT | O_WRONLY, 0600));
	else
		(void)unlink(path);
}

static bool
all_equal(void)
{
	uint64_t max = max_applied();

	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0 && read_status(i + 1).applied != max)
			return false;
	return true;
}

/* Returns true if all nodes have identical state files, and stores one in `first`. */
static bool
states_are_equal(struct buf *first)
{
	struct buf state = { 0 };
	bool same = all_equal();

	read_file(1, "state", first);
	for (unsigned i = 1; same && i < node_count; i++) {
		read_file(i + 1, "state", &state);
		same = str_eq(buf_str(&state), buf_str(first));
	}
	buf_fini(&state);
	return same;
}

/* Stops the load and checks that all nodes converge on a state with every
 * acknowledged command. */
static void
check_all(void)
{
	struct buf first = { 0 }, acks[N] = { 0 };
	unsigned n_acks = 0;

	pause_load(true);
	for (unsigned i = 0; i < node_count; i++)
		read_file(i + 1, "acks", &acks[i]);
	WAIT_FOR(states_are_equal(&first));
	for (unsigned i = 0; i < node_count; i++) {
		char *line, *rest = NULL;
		const char *from = first.data;

		for (line = strtok_r((char *)buf_cstr(&acks[i]), "\n", &rest); line != NULL;
		    line = strtok_r(NULL, "\n", &rest)) {
			const char *at = memmem(from, first.len - (size_t)(from - first.data), line,
			    strlen(line));

			/* Commands are mostly in order; otherwise search again from the
			 * start. */
			if (at == NULL)
				at = memmem(first.data, first.len, line, strlen(line));
			if (at == NULL)
				fail_msg("acknowledged and lost: %s", line);
			from = at;
			n_acks++;
		}
	}
	assert_true(n_acks > 100);
	buf_fini(&first);
	for (unsigned i = 0; i < node_count; i++)
		buf_fini(&acks[i]);
	pause_load(false);
}

static int
setup_n(unsigned n)
{
	node_count = n;
	memset(&node_load, 0, sizeof(node_load));
	strcpy(node_base, "/tmp/cluster_XXXXXX");
	if (mkdtemp(node_base) == NULL)
		return -1;
	for (unsigned i = 0; i < node_count; i++) {
		node_peers[i].id = i + 1;
		snprintf(node_peers[i].address, sizeof(node_peers[i].address), "127.0.0.1:%u",
		    reserve_port());
	}
	for (unsigned i = 0; i < node_count; i++)
		init_node(i + 1);
	return 0;
}

static int
setup(void **state)
{
	UNUSED(state);
	return setup_n(N);
}

static int
setup_one(void **state)
{
	UNUSED(state);
	return setup_n(1);
}

static int
teardown(void **state)
{
	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0)
			kill_node(i);
	return file_remove_tree(node_base, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

TEST(leader_crashes_lose_no_acked_command)
{
	unsigned n_reads = 0;

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	for (int round = 0; round < 5; round++) {
		int i;

		WAIT_FOR(leader() >= 0);
		wait_for_progress(50);
		i = leader();
		if (i < 0)
			continue;
		n_reads += read_status((uint64_t)i + 1).n_reads;
		kill_node((unsigned)i);
		wait_for_progress(50);
		start_node((unsigned)i);
	}
	wait_for_progress(50);
	check_all();
	assert_true(n_reads > 0);
}

/* Another member may be the leader by then and have acknowledged writes. */
TEST(isolated_leader_serves_no_read)
{
	unsigned before, cut_off;

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	WAIT_FOR(leader() >= 0);
	cut_off = (unsigned)leader();
	WAIT_FOR(read_status(cut_off + 1).n_reads > 5);
	for (unsigned i = 0; i < node_count; i++)
		if (i != cut_off)
			kill(pids[i], SIGSTOP);
	usleep(300000); /* let earlier reads finish */
	before = read_status(cut_off + 1).n_reads;
	usleep(700000);
	assert_int_equal(read_status(cut_off + 1).n_reads, before);
	for (unsigned i = 0; i < node_count; i++)
		kill(pids[i], SIGCONT);
	wait_for_progress(20);
	WAIT_FOR(leader() >= 0 && read_status((uint64_t)leader() + 1).n_reads > before);
}

TEST(lagging_follower_gets_snapshot)
{
	unsigned away = 0;

	node_load.snapshot_entries = 40;
	node_load.snapshot_trailing = 10;
	node_load.padding = 3000; /* so that the snapshot needs many frames */
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	WAIT_FOR(leader() >= 0);
	away = ((unsigned)leader() + 1) % N;
	kill_node(away);
	wait_for_progress(300);
	start_node(away);
	WAIT_FOR(has_log_line(away + 1, "restored"));
	wait_for_progress(20);
	check_all();
}

/* Appends a configuration of `n` voters at `index` to the log of member 1, which is stopped. */
static void
append_configuration(raft_index index, const struct cluster_peer voters[], unsigned n)
{
	struct raft_entry entry = { .term = 1, .type = RAFT_CHANGE }, *loaded;
	struct log_write write = {
		.kind = LOG_WRITE_APPEND, .index = index, .entries = &entry, .n_entries = 1
	};
	struct raft_configuration conf;
	struct log_db *db;
	char dir[256];

	shim_heap_install();
	raft_configuration_init(&conf);
	for (unsigned i = 0; i < n; i++)
		MUST(raft_configuration_add(&conf, voters[i].id, voters[i].address, RAFT_VOTER) ==
		    0);
	assert_int_equal(raft_configuration_encode(&conf, &entry.buf), 0);
	node_path(1, "raft", dir);
	assert_int_equal(log_db_open(dir, 0, &db, &loaded, NULL), OK);
	assert_int_equal(log_db_commit(db, &write, NULL), OK);
	log_db_close(db);
	log_entries_free(loaded, index - 1);
	raft_free(entry.buf.base);
	raft_configuration_close(&conf);
}

TEST(leader_is_accepted_despite_its_uncommitted_removal)
{
	char dir[256];
	int first;

	start_node(1);
	start_node(2);
	WAIT_FOR((first = leader()) >= 0);
	/* Member 1 crashed before the removal of that leader had committed. */
	append_configuration(2, (struct cluster_peer[]){ node_peers[0], node_peers[N - first] }, 2);
	node_path(1, "", dir);
	assert_int_equal(member_save_group(dir, node_peers, N, NULL), OK);
	start_node(0);
	WAIT_FOR(read_status(1).applied > 20);
}

TEST(new_member_does_not_campaign_in_a_past_configuration)
{
	char dir[256];

	node_path(1, "", dir);
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	assert_int_equal(cluster_join(dir, 1, "state", NULL), OK);
	/* It has received only the first entry, in which its id was the sole voter. */
	append_configuration(1, node_peers, 1);
	start_node(0);
	node_path(1, "status", dir);
	WAIT_FOR(access(dir, F_OK) == 0);
	usleep(500000); /* A sole voter leads as soon as it starts. */
	assert_int_not_equal(read_status(1).role, CLUSTER_LEADER);
}

TEST(rejoin_does_not_wait_for_members_of_a_past_configuration)
{
	struct cluster_peer past[] = { node_peers[0], { 8, "127.0.0.1:1" }, { 9, "127.0.0.1:2" },
		node_peers[1] };
	char dir[256];

	start_node(1);
	start_node(2);
	wait_for_progress(20);
	node_path(1, "", dir);
	assert_int_equal(cluster_rejoin(dir, 1, "test", node_peers, N, "state", NULL), OK);
	append_configuration(2, past, ARRAY_LEN(past));
	start_node(0);
	WAIT_FOR(has_log_line(1, "votes again"));
}

TEST(full_cluster_crash_loses_nothing)
{
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(100);
	for (unsigned i = 0; i < node_count; i++)
		kill_node(i);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	check_all();
}

TEST(member_shuts_down_gracefully)
{
	int status;

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	kill(pids[0], SIGTERM);
	assert_int_equal(waitpid(pids[0], &status, 0), pids[0]);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 0);
	start_node(0);
	wait_for_progress(20);
	check_all();
}

TEST(stalled_leader_is_replaced_and_catches_up)
{
	char hang[256];
	unsigned old;

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	WAIT_FOR(leader() >= 0);
	old = (unsigned)leader();
	node_path(old + 1, "hang", hang);
	close(open(hang, O_CREAT | O_WRONLY, 0600));
	WAIT_FOR(leader() >= 0 && (unsigned)leader() != old);
	wait_for_progress(20);
	assert_int_equal(unlink(hang), 0);
	wait_for_progress(20);
	check_all();
}

TEST(full_backlog_of_a_follower_is_reported)
{
	char hang[256];
	unsigned follower_id;

	node_load.padding = 128 << 10;
	node_load.snapshot_entries = node_load.snapshot_trailing = 8192;
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	WAIT_FOR(leader() >= 0);
	follower_id = leader() == 0 ? 2 : 1;
	node_path(follower_id, "hang", hang);
	close(open(hang, O_CREAT | O_WRONLY, 0600));
	/* The backlog is full after at most 512 entries, which can take longer than one wait. */
	for (unsigned n = 0; n < 512 && !has_log_line(follower_id, "backlog is full"); n += 8)
		wait_for_progress(8);
	WAIT_FOR(has_log_line(follower_id, "backlog is full"));
}

/* Waits for the member to exit for a resync, and restarts it. */
static void
expect_resync(unsigned i, const char *why)
{
	int status;

	assert_int_equal(waitpid(pids[i], &status, 0), pids[i]);
	pids[i] = 0;
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), NODE_LOST_STATUS);
	assert_true(has_log_line(i + 1, why));
	start_node(i);
	WAIT_FOR(has_log_line(i + 1, "votes again"));
}

TEST(wiped_member_resynchronizes)
{
	char dir[256];

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(50);
	kill_node(2);
	node_path(3, "", dir);
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	init_node(3);
	start_node(2);
	expect_resync(2, "member 3 was reinitialized");
	/* The member votes again: the cluster survives the loss of another one. */
	kill_node(0);
	wait_for_progress(50);
	start_node(0);
	check_all();
}

TEST(diverged_member_resynchronizes)
{
	char twist[256];

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(50);
	node_path(2, "twist", twist);
	close(open(twist, O_CREAT | O_WRONLY, 0600));
	WAIT_FOR(has_log_line(2, "the state of member 2 differs"));
	assert_int_equal(unlink(twist), 0);
	expect_resync(1, "from that of a majority");
	check_all();
}

/* Copies the file at `from` to `to`. */
static void
copy_file(const char *from, const char *to)
{
	struct buf buf = { 0 };

	assert_int_equal(file_read(from, 1 << 30, &buf, NULL), OK);
	assert_int_equal(file_write_atomic(to, buf.data, buf.len, NULL), OK);
	buf_fini(&buf);
}

/* Copies a node's files, one level deep, from the directory or back to it. */
static void
copy_node(uint64_t id, const char *sub, bool back)
{
	char dir[256], from[600], to[600];
	struct dirent *entry;
	struct stat st;
	DIR *handle;

	node_path(id, sub, dir);
	snprintf(from, sizeof(from), "%s/copy%s", node_base, sub);
	assert_int_equal(file_make_dirs(back ? dir : from, NULL), OK);
	handle = opendir(back ? from : dir);
	assert_non_null(handle);
	while ((entry = readdir(handle)) != NULL) {
		snprintf(from, sizeof(from), "%s/%s", dir, entry->d_name);
		snprintf(to, sizeof(to), "%s/copy%s/%s", node_base, sub, entry->d_name);
		if (stat(back ? to : from, &st) == 0 && S_ISREG(st.st_mode))
			copy_file(back ? to : from, back ? from : to);
	}
	closedir(handle);
}

TEST(restored_disk_resynchronizes)
{
	char dir[256];
	uint64_t applied;

	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	kill_node(2);
	copy_node(3, "", false);
	copy_node(3, "raft", false);
	applied = max_applied() + 20;
	start_node(2);
	WAIT_FOR(read_status(3).applied >= applied);
	kill_node(2);
	node_path(3, "", dir);
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	copy_node(3, "", true);
	copy_node(3, "raft", true);
	start_node(2);
	/* Its start count does not exceed the recorded one, and its log ends
	 * before its acknowledged index. */
	expect_resync(2, "refused the connection");
	check_all();
}

TEST_WITH(single_member_becomes_leader, setup_one, teardown)
{
	start_node(0);
	wait_for_progress(100);
	kill_node(0);
	start_node(0);
	wait_for_progress(50);
	check_all();
}

TEST_WITH(full_queue_is_reported_and_drained, setup_one, teardown)
{
	node_load.extra_outstanding = CLUSTER_QUEUE_MAX;
	start_node(0);
	WAIT_FOR(has_log_line(1, "queue is full"));
	wait_for_progress(20);
	check_all();
}

/* Overwrites the magic number of the log's first meta page. test_log_db.c tries all other damage. */
static void
damage_log(uint64_t id)
{
	enum { MAGIC_OFFSET = 16 };
	char path[256];
	int fd;

	node_path(id, "raft/log.mdb", path);
	fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "none", 4, MAGIC_OFFSET), 4);
	close(fd);
}

TEST_WITH(corrupt_log_refuses_to_start, setup_one, teardown)
{
	start_node(0);
	wait_for_progress(100);
	kill_node(0);
	damage_log(1);
	start_node(0);
	WAIT_FOR(has_log_line(1, "the log is damaged"));
	assert_true(has_log_line(1, "regentd rejoin"));
	assert_int_equal(waitpid(pids[0], &(int){ 0 }, 0), pids[0]);
	pids[0] = 0;
}

/* Starts a member in a short-lived process, because libraft leaks a member that
 * failed to start. */
static enum err
try_start(uint64_t id, const char *sub, uint64_t applied)
{
	int status;
	pid_t pid = fork();

	assert_true(pid >= 0);
	if (pid == 0)
		_exit((int)node_try(id, sub, applied));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	return (enum err)WEXITSTATUS(status);
}

TEST(log_behind_applied_index_refuses_to_start)
{
	struct buf error_text = { 0 };

	assert_int_equal(try_start(1, "1", 1000), ERR_CORRUPT);
	read_file(1, "error", &error_text);
	assert_non_null(strstr(buf_cstr(&error_text), "entry 1000 was applied"));
	assert_non_null(strstr(buf_cstr(&error_text), "regentd rejoin"));
	buf_fini(&error_text);
}

TEST(wrong_directory_refuses_to_start)
{
	assert_int_equal(try_start(1, "nowhere", 0), ERR_REFUSED);
	assert_int_equal(try_start(1, "2", 0), ERR_REFUSED);
}

int
main(int argc, char **argv)
{
	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return harness_run();
}
