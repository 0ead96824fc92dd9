/* Tests what code that has taken over a sandbox process can reach. */
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "daemon/confinement.h"
#include "daemon/sandbox.h"
#include "unit/harness.h"

#define NAME "test-sandbox"

static const struct sandbox_limits limits = { .wall_ms = 120000, .cpu_s = 60 };
static char key; /* Set in the parent. */

/* Tries to escape, and lists the attempts that succeed. The input is the
 * parent's process ID, with a NUL. */
static void
attack(void *data, struct buf *out)
{
	pid_t parent = atoi(((const struct str *)data)->p);
	struct iovec byte = { &key, 1 };
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/mem", parent);
	buf_add_c(out, key != 0 ? "memory " : "");
	buf_add_c(out, getenv("TEST_SECRET") != NULL ? "environment " : "");
	buf_add_c(out, open("/dev/null", O_WRONLY) >= 0 ? "write " : "");
	buf_add_c(out, socket(AF_UNIX, SOCK_STREAM, 0) >= 0 ? "socket " : "");
	buf_add_c(out, kill(parent, 0) == 0 ? "signal " : "");
	buf_add_c(out,
	    process_vm_readv(parent, &byte, 1, &byte, 1, 0) > 0 || open(path, O_RDONLY) >= 0 ?
		"trace " :
		"");
	buf_add_c(out, open("/etc/passwd", O_RDONLY) >= 0 ? "read " : "");
	execl("/bin/false", "false", (char *)NULL);
}

static void
require_confinement(void)
{
	if (confinement_find_missing() != NULL) {
		print_message("skipped: the kernel lacks Landlock or seccomp\n");
		skip();
	}
}

static void
expect_reachable(bool exec, const char *expected)
{
	char pid[16] = "";
	struct str input = str_from(pid, sizeof(pid));
	struct buf output = { 0 };
	struct sandbox sandbox;

	require_confinement();
	snprintf(pid, sizeof(pid), "%d", getpid());
	assert_int_equal(exec ? sandbox_exec(&sandbox, NAME, input, &limits, NULL) :
				sandbox_fork(&sandbox, attack, &input, &limits, NULL),
	    OK);
	assert_int_equal(sandbox_wait(&sandbox, &output), SANDBOX_DONE);
	assert_string_equal(buf_cstr(&output), expected);
	buf_fini(&output);
}

TEST(executed_child_reaches_nothing)
{
	expect_reachable(true, "");
}

TEST(forked_child_can_only_read)
{
	expect_reachable(false, "memory environment read ");
}

static enum sandbox_result
run_forked(sandbox_fn *fn, void *data)
{
	struct buf output = { 0 };
	struct sandbox sandbox;
	enum sandbox_result end;

	assert_int_equal(sandbox_fork(&sandbox, fn, data, &limits, NULL), OK);
	end = sandbox_wait(&sandbox, &output);
	buf_fini(&output);
	return end;
}

static void
lock_mutex(void *mutex, struct buf *out)
{
	UNUSED(out);
	pthread_mutex_lock(mutex);
}

static void
spin(void *data, struct buf *out)
{
	UNUSED(data);
	UNUSED(out);
	for (;;)
		sched_yield();
}

TEST(waiting_for_a_lock_is_a_deadlock)
{
	pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

	require_confinement();
	assert_int_equal(run_forked(lock_mutex, &mutex), SANDBOX_DONE);
	pthread_mutex_lock(&mutex);
	assert_int_equal(run_forked(lock_mutex, &mutex), SANDBOX_DEADLOCKED);
	pthread_mutex_unlock(&mutex);
	assert_int_equal(run_forked(spin, NULL), SANDBOX_DEADLOCKED);
}

static void
stop(void *data, struct buf *out)
{
	UNUSED(data);
	UNUSED(out);
	raise(SIGSTOP);
}

TEST(stopped_child_is_killed_at_the_deadline)
{
	const struct sandbox_limits brief = { .wall_ms = 300, .cpu_s = 60 };
	struct buf output = { 0 };
	struct sandbox sandbox;

	assert_int_equal(sandbox_fork(&sandbox, stop, NULL, &brief, NULL), OK);
	assert_int_equal(sandbox_wait(&sandbox, &output), SANDBOX_TIMED_OUT);
	buf_fini(&output);
}

int
main(void)
{
	sandbox_serve(NAME, attack);
	key = 1;
	setenv("TEST_SECRET", "1", 1);
	return harness_run();
}
