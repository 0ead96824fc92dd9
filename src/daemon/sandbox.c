/* Subprocess sandbox with resource limits (fork, setrlimit) and a deadlock
 * watchdog.
 *
 * The child is forked from a multithreaded parent and can deadlock on a mutex
 * held at fork time. It never waits for anything else, so the parent kills a
 * child whose CPU time stops advancing, and the caller retries. */
#include "daemon/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/resource_limits.h"

enum {
	IDLE_MS = 1500, /* Time between two checks of the child's CPU time. */
	IDLE_MAX = 3, /* Checks without progress that mean a deadlock. */
};

/* Sanitizers reserve too much address space for RLIMIT_AS to work. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { LIMITS_MEMORY = 0 };
#else
enum { LIMITS_MEMORY = 1 };
#endif

/* Child */

void
sandbox_limit_cpu(unsigned seconds)
{
	const struct rlimit limit = {
		.rlim_cur = (rlim_t)(clock_process_ns() / NS_PER_S) + seconds +
		    1,
		.rlim_max = RLIM_INFINITY,
	};

	IGNORE_RESULT(setrlimit(RLIMIT_CPU, &limit));
}

/* Makes SIGALRM kill this process after `ms` milliseconds. */
static void
limit_wall_time(unsigned ms)
{
	const struct itimerval timer = { .it_value = { ms / 1000,
	    (suseconds_t)(ms % 1000) * 1000 } };

	signal(SIGALRM, SIG_DFL);
	MUST(setitimer(ITIMER_REAL, &timer, NULL) == 0);
}

static void
limit_memory(void)
{
	struct rlimit limit = { .rlim_max = RLIM_INFINITY };
	unsigned long pages = 0;
	FILE *file = fopen("/proc/self/statm", "re");

	if (file == NULL)
		return;
	if (fscanf(file, "%lu", &pages) == 1 && LIMITS_MEMORY) {
		limit.rlim_cur = (rlim_t)pages * (rlim_t)sysconf(_SC_PAGESIZE) +
		    LIMIT_SANDBOX_BYTES;
		IGNORE_RESULT(setrlimit(RLIMIT_AS, &limit));
	}
	fclose(file);
}

static void
run_child(sandbox_fn *fn, void *data, unsigned ms, unsigned cpu_s, int fd)
{
	const struct rlimit none = { 0 };
	struct buf out = { 0 };

	/* Close inherited descriptors, so that connections and other sandboxes'
	 * pipes close when the parent closes them. */
	file_close_others(fd);
	IGNORE_RESULT(prctl(PR_SET_PDEATHSIG, SIGKILL));
	signal(SIGTERM, SIG_DFL); /* Drop the parent's handlers. */
	signal(SIGINT, SIG_DFL);
	IGNORE_RESULT(setrlimit(RLIMIT_CORE, &none));
	limit_wall_time(ms);
	limit_memory();
	sandbox_limit_cpu(cpu_s);
	fn(data, &out);
	_exit(file_write_all(fd, out.data, out.len, NULL) != OK);
}

/* Parent */

enum err
sandbox_start(struct sandbox *sandbox, sandbox_fn *fn, void *data, unsigned ms,
    unsigned cpu_s, struct diag *diag)
{
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) != 0)
		return err_set(diag, ERR_IO,
		    "cannot create the sandbox pipe: %s", strerror(errno));
	sandbox->checked_ns = clock_mono_ns();
	sandbox->cpu_ns = -1;
	sandbox->n_idle_checks = 0;
	sandbox->pid = fork();
	if (sandbox->pid == 0)
		run_child(fn, data, ms, cpu_s, fds[1]);
	close(fds[1]);
	sandbox->fd = fds[0];
	if (sandbox->pid > 0)
		return OK;
	close(fds[0]);
	return err_set(diag, ERR_IO, "cannot fork the sandbox: %s",
	    strerror(errno));
}

static int64_t
get_cpu_time_ns(pid_t pid)
{
	struct timespec used;
	clockid_t clock;

	return clock_getcpuclockid(pid, &clock) != 0 ||
	    clock_gettime(clock, &used) != 0 ? -1 :
	    used.tv_sec * NS_PER_S + used.tv_nsec;
}

bool
sandbox_is_running(struct sandbox *sandbox, unsigned ms)
{
	struct pollfd from = { .fd = sandbox->fd, .events = POLLIN };
	int64_t now_ns, cpu_ns;

	if (poll(&from, 1, (int)ms) > 0)
		return false;
	now_ns = clock_mono_ns();
	if (now_ns < sandbox->checked_ns + IDLE_MS * NS_PER_MS)
		return true;
	cpu_ns = get_cpu_time_ns(sandbox->pid);
	sandbox->n_idle_checks = cpu_ns == sandbox->cpu_ns ?
	    sandbox->n_idle_checks + 1 :
	    0;
	sandbox->cpu_ns = cpu_ns;
	sandbox->checked_ns = now_ns;
	return sandbox->n_idle_checks < IDLE_MAX;
}

enum sandbox_result
sandbox_wait(struct sandbox *sandbox, struct buf *output)
{
	bool deadlocked = false;
	ssize_t n = 0;
	int status = 0;

	do {
		while (sandbox->n_idle_checks < IDLE_MAX &&
		    sandbox_is_running(sandbox, IDLE_MS))
			;
		deadlocked = sandbox->n_idle_checks == IDLE_MAX;
		if (deadlocked)
			break;
		buf_reserve(output, BUFSIZ);
		n = read(sandbox->fd, output->data + output->len, BUFSIZ);
		output->len += n > 0 ? (size_t)n : 0;
	} while (n > 0 || (n < 0 && errno == EINTR));
	if (deadlocked)
		IGNORE_RESULT(kill(sandbox->pid, SIGKILL));
	while (waitpid(sandbox->pid, &status, 0) < 0 && errno == EINTR)
		;
	close(sandbox->fd);
	if (deadlocked)
		return SANDBOX_DEADLOCKED;
	if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU)
		return SANDBOX_CPU_EXCEEDED;
	if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM)
		return SANDBOX_TIMED_OUT;
	return status == 0 ? SANDBOX_DONE : SANDBOX_CRASHED;
}
