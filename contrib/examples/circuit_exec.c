/* libregent example and scripting tool: runs a command behind a circuit
 * breaker.
 *
 *   circuit_exec [-d DIR] [-r REQUEST] [-s MILLISECONDS] CIRCUIT COMMAND...
 *
 * If CIRCUIT allows a call, runs the command and reports its outcome. A nonzero
 * exit status is a failure, and a run longer than -s is slow. With -r, the
 * policy can override a denial based on REQUEST, a JSON value. Exits with the
 * command's status, or 75 (EX_TEMPFAIL) if the call is denied.
 *
 *   cc circuit_exec.c $(pkg-config --cflags --libs regent) */
#include <errno.h>
#include <regent/circuit.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
	STATUS_USAGE = 64,
	STATUS_DENIED = 75,
	STATUS_NO_COMMAND = 127,
	POLICY_TIMEOUT_US = 1000000,
};

struct options {
	const char *dir, *request;
	int64_t slow_ms; /* 0 disables the slow-call threshold. */
};

static int64_t
now_ns(void)
{
	struct timespec ts;

	if (clock_gettime(CLOCK_MONOTONIC, &ts) != 0)
		abort();
	return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

/* Runs the command and returns its exit status as a shell would. */
static int
run(char **command)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		execvp(command[0], command);
		fprintf(stderr, "circuit_exec: %s: %s\n", command[0], strerror(errno));
		_exit(STATUS_NO_COMMAND);
	}
	if (pid < 0 || waitpid(pid, &status, 0) != pid) {
		fprintf(stderr, "circuit_exec: %s\n", strerror(errno));
		return STATUS_NO_COMMAND;
	}
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int
run_if_allowed(struct regent_circuit *circuit, const struct options *options, char **command)
{
	struct regent_circuit_decision decision;
	unsigned call = REGENT_CALL_OK;
	int64_t begin_ns, elapsed_ns;
	bool allowed;
	int status;

	if (options->request == NULL)
		allowed = regent_circuit_check(circuit, &decision);
	else
		allowed = regent_circuit_check_request(circuit, options->request,
		    strlen(options->request), POLICY_TIMEOUT_US, &decision);
	if (!allowed) {
		fprintf(stderr, "circuit_exec: %s", decision.reason);
		if (decision.retry_after_ms != 0) /* 0 means unknown. */
			fprintf(stderr, "; retry in %lld ms", (long long)decision.retry_after_ms);
		fputc('\n', stderr);
		return STATUS_DENIED;
	}
	begin_ns = now_ns();
	status = run(command);
	elapsed_ns = now_ns() - begin_ns;
	if (status != 0)
		call |= REGENT_CALL_FAILED;
	if (options->slow_ms > 0 && elapsed_ns > options->slow_ms * 1000000)
		call |= REGENT_CALL_SLOW;
	/* The library counts dropped reports, so the result can be ignored. */
	(void)regent_circuit_report(circuit, &decision, call, elapsed_ns);
	return status;
}

static int
usage(void)
{
	fputs("usage: circuit_exec [-d DIR] [-r REQUEST] [-s MILLISECONDS] CIRCUIT COMMAND...\n",
	    stderr);
	return STATUS_USAGE;
}

int
main(int argc, char **argv)
{
	struct options options = { NULL, NULL, 0 };
	struct regent_circuit *circuit;
	int option, e, status;

	while ((option = getopt(argc, argv, "+d:r:s:")) != -1) {
		switch (option) {
		case 'd':
			options.dir = optarg;
			break;
		case 'r':
			options.request = optarg;
			break;
		case 's':
			options.slow_ms = strtoll(optarg, NULL, 10);
			break;
		default:
			return usage();
		}
	}
	if (argc - optind < 2)
		return usage();
	e = regent_circuit_open(options.dir, argv[optind], &circuit);
	if (e != 0) {
		fprintf(stderr, "circuit_exec: %s: %s\n", argv[optind], strerror(e));
		return STATUS_USAGE;
	}
	status = run_if_allowed(circuit, &options, argv + optind + 1);
	regent_circuit_close(circuit);
	return status;
}
