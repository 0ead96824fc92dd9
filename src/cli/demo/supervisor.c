/* Process supervision with a subreaper and parent-death signals; see prctl(2). Each process
 * dies with its parent, so even SIGKILL of the first one leaves none behind. */
#include "cli/demo/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/client/client.h"

enum {
	TMPDIR_MAX = 64, /* bytes; leaves room for a socket's name in sun_path */
	POLL_MS = 200,
	REAP_TIMEOUT_S = 10,
	EXEC_FAILED = 127,
};

static pid_t
fork_dependent(void)
{
	pid_t parent = getpid(), pid = fork();

	if (pid == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
		_exit(EXIT_FAILED);
	return pid;
}

enum err
supervisor_spawn(const char *const argv[], const char *log, pid_t *ret, struct diag *diag)
{
	int fd = open(log, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	enum err e = OK;
	sigset_t none;
	pid_t pid;

	if (fd < 0)
		return err_errno(diag, log);
	sigemptyset(&none);
	pid = fork_dependent();
	if (pid == 0) {
		int null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);

		/* A session of its own keeps the terminal's signals away. */
		if (null_fd >= 0 && setsid() >= 0 && sigprocmask(SIG_SETMASK, &none, NULL) == 0 &&
		    dup2(null_fd, STDIN_FILENO) >= 0 && dup2(fd, STDOUT_FILENO) >= 0 &&
		    dup2(fd, STDERR_FILENO) >= 0)
			execv(argv[0], (char *const *)(uintptr_t)argv);
		_exit(EXEC_FAILED);
	}
	if (pid < 0)
		e = err_errno(diag, "fork");
	else
		*ret = pid;
	close(fd);
	return e;
}

static void
block_signals(sigset_t *ret)
{
	static const int numbers[] = { SIGINT, SIGTERM, SIGQUIT, SIGCHLD };
	struct sigaction hangup;

	sigemptyset(ret);
	for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
		sigaddset(ret, numbers[i]);
	MUST(sigaction(SIGHUP, NULL, &hangup) == 0);
	if (hangup.sa_handler != SIG_IGN) /* Respect nohup. */
		sigaddset(ret, SIGHUP);
	MUST(sigprocmask(SIG_BLOCK, ret, NULL) == 0);
	MUST(signal(SIGCHLD, SIG_DFL) != SIG_ERR && signal(SIGPIPE, SIG_IGN) != SIG_ERR);
}

static enum exit_code
supervise(pid_t child, const sigset_t *signals, enum exit_code on_signal)
{
	const struct timespec interval = { .tv_nsec = POLL_MS * NS_PER_MS };
	int status = 0;

	while (waitpid(child, &status, WNOHANG) == 0) {
		struct pollfd output = { .fd = STDOUT_FILENO };
		int number = sigtimedwait(signals, NULL, &interval);
		bool is_signaled = number > 0 && number != SIGCHLD;

		if (is_signaled || poll(&output, 1, 0) > 0) {
			(void)kill(child, SIGKILL);
			return is_signaled ? on_signal : EXIT_FAILED;
		}
	}
	return WIFEXITED(status) ?
	    (enum exit_code)WEXITSTATUS(status) :
	    client_error(EXIT_FAILED, "the demo was ended by signal %d", WTERMSIG(status));
}

/* Waits until nothing can write to the directory any more. The wait is limited, because a
 * shell that executed this program may have left it children of its own. */
static void
reap_descendants(void)
{
	int64_t deadline = clock_mono_ns() + REAP_TIMEOUT_S * NS_PER_S;
	pid_t pid;

	while ((pid = waitpid(-1, NULL, WNOHANG)) >= 0 && clock_mono_ns() < deadline)
		if (pid == 0)
			(void)poll(NULL, 0, POLL_MS);
}

enum exit_code
supervisor_run(const struct call *call, supervised_fn *fn, enum exit_code on_signal)
{
	const char *parent = getenv("TMPDIR");
	struct diag diag = { 0 };
	enum exit_code code;
	sigset_t signals;
	pid_t child;
	char *dir;

	if (parent == NULL || parent[0] != '/' || strlen(parent) > TMPDIR_MAX)
		parent = "/tmp";
	block_signals(&signals);
	dir = arena_printf(call->arena, "%s/regent-demo-XXXXXX", parent);
	if (mkdtemp(dir) == NULL)
		return client_error(EXIT_FAILED,
		    "cannot create a directory in %s: %s; set TMPDIR to a writable one", parent,
		    strerror(errno));
	(void)prctl(PR_SET_CHILD_SUBREAPER, 1);
	child = fork_dependent();
	if (child == 0)
		exit((int)(chdir(dir) == 0 ?
			fn(call, dir) :
			client_error(EXIT_FAILED, "cannot enter %s: %s", dir, strerror(errno))));
	code = child > 0 ? supervise(child, &signals, on_signal) :
			   client_error(EXIT_FAILED, "cannot start a process: %s", strerror(errno));
	reap_descendants();
	return file_remove_tree(dir, &diag) == OK ? code : client_error_diag(EXIT_FAILED, &diag);
}
