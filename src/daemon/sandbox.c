/* The process begins as a copy of one with many threads, and may wait for ever for a
 * lock that one of those had. It has nothing else to wait for: one that computes
 * nothing is ended, and another one may begin. */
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
	IDLE_MS = 1500, /* from one look at what it computed to the next: */
	IDLE_MAX = 3, /* where that is the same so often it hangs */
};

/* What the sanitizers reserve leaves no room for a limit. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { LIMITS_MEMORY = 0 };
#else
enum { LIMITS_MEMORY = 1 };
#endif

/* -- in that process -------------------------------------------------------------- */

void
apart_limit_cpu(unsigned seconds)
{
	const struct rlimit limit = {
		.rlim_cur = (rlim_t)(clock_process_ns() / NS_PER_S) + seconds +
		    1,
		.rlim_max = RLIM_INFINITY,
	};

	IGNORE_RESULT(setrlimit(RLIMIT_CPU, &limit));
}

/* From now on this process may live for so long. */
static void
limit_life(unsigned ms)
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
run(apart_fn *fn, void *data, unsigned ms, unsigned cpu_s, int fd)
{
	const struct rlimit none = { 0 };
	struct buf out = { 0 };

	/* What its parent closes meanwhile is to end: connections, and the pipe
	 * of another bundle. */
	file_close_others(fd);
	IGNORE_RESULT(prctl(PR_SET_PDEATHSIG, SIGKILL));
	signal(SIGTERM, SIG_DFL); /* the handler is our parent's */
	signal(SIGINT, SIG_DFL);
	IGNORE_RESULT(setrlimit(RLIMIT_CORE, &none));
	limit_life(ms);
	limit_memory();
	apart_limit_cpu(cpu_s);
	fn(data, &out);
	_exit(file_write_all(fd, out.data, out.len, NULL) != OK);
}

/* -- in ours ---------------------------------------------------------------------- */

enum err
apart_begin(struct apart *apart, apart_fn *fn, void *data, unsigned ms,
    unsigned cpu_s, struct diag *diag)
{
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) != 0)
		return err_set(diag, ERR_IO, "a pipe: %s", strerror(errno));
	apart->looked_ns = clock_mono_ns();
	apart->computed_ns = -1;
	apart->idle = 0;
	apart->pid = fork();
	if (apart->pid == 0)
		run(fn, data, ms, cpu_s, fds[1]);
	close(fds[1]);
	apart->fd = fds[0];
	if (apart->pid > 0)
		return OK;
	close(fds[0]);
	return err_set(diag, ERR_IO, "a process: %s", strerror(errno));
}

static int64_t
computed_ns(pid_t pid)
{
	struct timespec used;
	clockid_t clock;

	return clock_getcpuclockid(pid, &clock) != 0 ||
	    clock_gettime(clock, &used) != 0 ? -1 :
	    used.tv_sec * NS_PER_S + used.tv_nsec;
}

bool
apart_works(struct apart *apart, unsigned ms)
{
	struct pollfd from = { .fd = apart->fd, .events = POLLIN };
	int64_t now_ns, computed;

	if (poll(&from, 1, (int)ms) > 0)
		return false;
	now_ns = clock_mono_ns();
	if (now_ns < apart->looked_ns + IDLE_MS * NS_PER_MS)
		return true;
	computed = computed_ns(apart->pid);
	apart->idle = computed == apart->computed_ns ? apart->idle + 1 : 0;
	apart->computed_ns = computed;
	apart->looked_ns = now_ns;
	return apart->idle < IDLE_MAX;
}

enum apart_end
apart_end(struct apart *apart, struct buf *said)
{
	bool hangs = false;
	ssize_t n = 0;
	int status = 0;

	do {
		while (apart->idle < IDLE_MAX && apart_works(apart, IDLE_MS))
			;
		hangs = apart->idle == IDLE_MAX;
		if (hangs)
			break;
		buf_reserve(said, BUFSIZ);
		n = read(apart->fd, said->data + said->len, BUFSIZ);
		said->len += n > 0 ? (size_t)n : 0;
	} while (n > 0 || (n < 0 && errno == EINTR));
	if (hangs)
		IGNORE_RESULT(kill(apart->pid, SIGKILL));
	while (waitpid(apart->pid, &status, 0) < 0 && errno == EINTR)
		;
	close(apart->fd);
	if (hangs)
		return APART_HANGS;
	if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU)
		return APART_COMPUTED;
	if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM)
		return APART_LATE;
	return status == 0 ? APART_DONE : APART_BROKEN;
}
