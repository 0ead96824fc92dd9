/* Whole members in processes of their own, on loopback: under load, killed,
 * restarted, left behind, and with disks that lie. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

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

enum {
	N = NODES_MAX,
	WAIT_MS = 30000, /* for anything, on a busy machine */
};

static pid_t pids[N];

/* The test's side. */

static unsigned
free_port(void)
{
	struct sockaddr_in in = { .sin_family = AF_INET };
	socklen_t len = sizeof(in);
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	in.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(bind(fd, (struct sockaddr *)&in, sizeof(in)), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&in, &len), 0);
	close(fd);
	return ntohs(in.sin_port);
}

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
	/* Whoever ended by itself did so for a reason. */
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
	IGNORE_RESULT(file_read(path, 1 << 30, buf, NULL));
}

static bool
has_note(uint64_t id, const char *text)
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
look(uint64_t id)
{
	struct seen seen = { 0 };
	struct buf buf = { 0 };

	read_file(id, "status", &buf);
	IGNORE_RESULT(sscanf(buf_cstr(&buf), "%" SCNu64 " %" SCNu64 " %d %u",
	    &seen.applied, &seen.committed, &seen.role, &seen.n_reads));
	buf_fini(&buf);
	return seen;
}

/* The running leader, or -1. */
static int
leader(void)
{
	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0 && look(i + 1).role == CLUSTER_LEADER)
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
			max = MAX(max, look(i + 1).applied);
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
		IGNORE_RESULT(unlink(path));
}

static bool
all_equal(void)
{
	uint64_t max = max_applied();

	for (unsigned i = 0; i < node_count; i++)
		if (pids[i] != 0 && look(i + 1).applied != max)
			return false;
	return true;
}

/* Do all nodes have the same in their files? `first` is what. */
static bool
all_hold_the_same(struct buf *first)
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

/* Stops the load and checks that all nodes come to hold the same, and in it all
 * that was acknowledged. */
static void
check_all(void)
{
	struct buf first = { 0 }, acks[N] = { 0 };
	unsigned n_acks = 0;

	pause_load(true);
	for (unsigned i = 0; i < node_count; i++)
		read_file(i + 1, "acks", &acks[i]);
	WAIT_FOR(all_hold_the_same(&first));
	for (unsigned i = 0; i < node_count; i++) {
		char *line, *rest = NULL;
		const char *from = first.data;

		for (line = strtok_r((char *)buf_cstr(&acks[i]), "\n", &rest);
		     line != NULL; line = strtok_r(NULL, "\n", &rest)) {
			const char *at = memmem(from, first.len -
			    (size_t)(from - first.data), line, strlen(line));

			/* Mostly in order; a retry from the start if not. */
			if (at == NULL)
				at = memmem(first.data, first.len, line,
				    strlen(line));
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
		snprintf(node_peers[i].address, sizeof(node_peers[i].address),
		    "127.0.0.1:%u", free_port());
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

static void
no_acknowledged_command_is_lost_when_leaders_are_killed(void **state)
{
	unsigned n_reads = 0;

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	for (int round = 0; round < 5; round++) {
		int i;

		WAIT_FOR(leader() >= 0);
		wait_for_progress(50);
		i = leader();
		if (i < 0)
			continue;
		n_reads += look((uint64_t)i + 1).n_reads;
		kill_node((unsigned)i);
		wait_for_progress(50);
		start_node((unsigned)i);
	}
	wait_for_progress(50);
	check_all();
	assert_true(n_reads > 0);
}

/* Another one may lead by then, and have acknowledged something. */
static void
a_leader_that_hears_nobody_answers_no_read(void **state)
{
	unsigned before, cut_off;

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	WAIT_FOR(leader() >= 0);
	cut_off = (unsigned)leader();
	WAIT_FOR(look(cut_off + 1).n_reads > 5);
	for (unsigned i = 0; i < node_count; i++)
		if (i != cut_off)
			kill(pids[i], SIGSTOP);
	usleep(300000); /* what was asked before is answered */
	before = look(cut_off + 1).n_reads;
	usleep(700000);
	assert_int_equal(look(cut_off + 1).n_reads, before);
	for (unsigned i = 0; i < node_count; i++)
		kill(pids[i], SIGCONT);
	wait_for_progress(20);
	WAIT_FOR(leader() >= 0 &&
	    look((uint64_t)leader() + 1).n_reads > before);
}

static void
a_follower_left_behind_comes_back_by_a_snapshot(void **state)
{
	unsigned away = 0;

	UNUSED(state);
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
	WAIT_FOR(has_note(away + 1, "restored"));
	wait_for_progress(20);
	check_all();
}

static void
all_killed_at_once_come_back_with_everything(void **state)
{
	UNUSED(state);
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

static void
a_member_ends_in_order_when_asked(void **state)
{
	int status;

	UNUSED(state);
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

static void
a_leader_whose_disk_hangs_makes_room_for_another(void **state)
{
	char hang[256];
	unsigned old;
	int status;

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	WAIT_FOR(leader() >= 0);
	old = (unsigned)leader();
	node_path(old + 1, "hang", hang);
	close(open(hang, O_CREAT | O_WRONLY, 0600));
	WAIT_FOR(waitpid(pids[old], &status, WNOHANG) == pids[old]);
	pids[old] = 0;
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), CLUSTER_EXIT_STATUS);
	assert_true(has_note(old + 1, "the disk has stalled"));
	wait_for_progress(20);
	assert_int_equal(unlink(hang), 0);
	start_node(old);
	wait_for_progress(20);
	check_all();
}

/* The member finds that it must begin anew, and ends; then it does. */
static void
begins_anew(unsigned i, const char *why)
{
	int status;

	assert_int_equal(waitpid(pids[i], &status, 0), pids[i]);
	pids[i] = 0;
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), NODE_LOST_STATUS);
	assert_true(has_note(i + 1, why));
	start_node(i);
	WAIT_FOR(has_note(i + 1, "has caught up"));
}

static void
a_member_with_an_emptied_disk_gets_everything_again(void **state)
{
	char dir[256];

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(50);
	kill_node(2);
	node_path(3, "", dir);
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	init_node(3);
	start_node(2);
	begins_anew(2, "member 3 was reinitialized");
	/* It counts: with it, and without another, the group goes on. */
	kill_node(0);
	wait_for_progress(50);
	start_node(0);
	check_all();
}

static void
a_member_whose_state_differs_begins_anew(void **state)
{
	char twist[256];

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(50);
	node_path(2, "twist", twist);
	close(open(twist, O_CREAT | O_WRONLY, 0600));
	WAIT_FOR(has_note(2, "the state of member 2 differs"));
	assert_int_equal(unlink(twist), 0);
	begins_anew(1, "from that of a majority");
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
		snprintf(to, sizeof(to), "%s/copy%s/%s", node_base, sub,
		    entry->d_name);
		if (stat(back ? to : from, &st) == 0 && S_ISREG(st.st_mode))
			copy_file(back ? to : from, back ? from : to);
	}
	closedir(handle);
}

static void
a_member_with_an_older_copy_of_its_disk_begins_anew(void **state)
{
	char dir[256];
	uint64_t applied;

	UNUSED(state);
	for (unsigned i = 0; i < node_count; i++)
		start_node(i);
	wait_for_progress(20);
	kill_node(2);
	copy_node(3, "", false);
	copy_node(3, "raft", false);
	applied = max_applied() + 20;
	start_node(2);
	WAIT_FOR(look(3).applied >= applied);
	kill_node(2);
	node_path(3, "", dir);
	assert_int_equal(file_remove_tree(dir, NULL), OK);
	copy_node(3, "", true);
	copy_node(3, "raft", true);
	start_node(2);
	/* It counts up to the start that was seen, but not above it; and its
	 * log ends before what it acknowledged. */
	begins_anew(2, "refused the connection");
	check_all();
}

static void
a_single_member_leads_alone(void **state)
{
	UNUSED(state);
	start_node(0);
	wait_for_progress(100);
	kill_node(0);
	start_node(0);
	wait_for_progress(50);
	check_all();
}

/* Flips a byte early in the segment that the member was writing. */
static void
damage_open_segment(uint64_t id)
{
	unsigned first = UINT32_MAX;
	char dir[256], path[600];
	struct dirent *entry;
	unsigned char byte;
	DIR *handle;
	int fd;

	node_path(id, "raft", dir);
	handle = opendir(dir);
	assert_non_null(handle);
	while ((entry = readdir(handle)) != NULL)
		if (strncmp(entry->d_name, "open-", 5) == 0)
			first = MIN(first,
			    (unsigned)strtoul(entry->d_name + 5, NULL, 10));
	closedir(handle);
	snprintf(path, sizeof(path), "%s/open-%u", dir, first);
	fd = open(path, O_RDWR);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, 100), 1);
	byte ^= 0xff;
	assert_int_equal(pwrite(fd, &byte, 1, 100), 1);
	close(fd);
}

static void
a_damaged_log_does_not_start(void **state)
{
	UNUSED(state);
	start_node(0);
	wait_for_progress(100);
	kill_node(0);
	damage_open_segment(1);
	start_node(0);
	WAIT_FOR(has_note(1, "the log is damaged"));
	assert_true(has_note(1, "regentd rejoin"));
	assert_int_equal(waitpid(pids[0], &(int){ 0 }, 0), pids[0]);
	pids[0] = 0;
}

/* Starts a member in a process of its own, which ends at once: libraft keeps
 * parts of a member that could not start. */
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

static void
a_log_that_lost_what_was_applied_does_not_start(void **state)
{
	struct buf told = { 0 };

	UNUSED(state);
	assert_int_equal(try_start(1, "1", 1000), ERR_CORRUPT);
	read_file(1, "told", &told);
	assert_non_null(strstr(buf_cstr(&told), "entry 1000 was applied"));
	assert_non_null(strstr(buf_cstr(&told), "regentd rejoin"));
	buf_fini(&told);
}

static void
a_wrong_directory_does_not_start(void **state)
{
	UNUSED(state);
	assert_int_equal(try_start(1, "nowhere", 0), ERR_REFUSED);
	assert_int_equal(try_start(1, "2", 0), ERR_REFUSED);
}

int
main(int argc, char **argv)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_ONE(name) \
	cmocka_unit_test_setup_teardown(name, setup_one, teardown)
	const struct CMUnitTest tests[] = {
		TEST(no_acknowledged_command_is_lost_when_leaders_are_killed),
		TEST(a_leader_that_hears_nobody_answers_no_read),
		TEST(a_follower_left_behind_comes_back_by_a_snapshot),
		TEST(all_killed_at_once_come_back_with_everything),
		TEST(a_member_ends_in_order_when_asked),
		TEST(a_leader_whose_disk_hangs_makes_room_for_another),
		TEST(a_member_with_an_emptied_disk_gets_everything_again),
		TEST(a_member_whose_state_differs_begins_anew),
		TEST(a_member_with_an_older_copy_of_its_disk_begins_anew),
		TEST_ONE(a_single_member_leads_alone),
		TEST_ONE(a_damaged_log_does_not_start),
		TEST(a_log_that_lost_what_was_applied_does_not_start),
		TEST(a_wrong_directory_does_not_start),
	};

	if (argc > 1)
		cmocka_set_test_filter(argv[1]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
