/* An example of libregent, and a tool for scripts: runs a command behind a
 * circuit.
 *
 *	guarded [-d DIR] [-r REQUEST] [-s MILLISECONDS] CIRCUIT COMMAND...
 *
 * Asks whether CIRCUIT may be called; with -r a denial is put to the policy with
 * REQUEST, a JSON value. If it may, the command is run and its end is reported:
 * a status other than 0 is a failure, and one that took longer than -s is slow.
 * Exit status: the command's, or 75 (come again later) where the circuit denies.
 *
 *	cc guarded.c $(pkg-config --cflags --libs regent) */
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
	STATUS_LATER = 75,
	STATUS_NO_COMMAND = 127,
	ASK_US = 2000, /* the policy has so long to allow the request */
};

struct options {
	const char *dir, *request;
	int64_t slow_ms; /* 0 = nothing is slow */
};

static int64_t
now_ns(void)
{
	struct timespec ts;

	if (clock_gettime(CLOCK_MONOTONIC, &ts) != 0)
		abort();
	return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

/* Runs the command; its exit status, as a shell has it. */
static int
run(char **command)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		execvp(command[0], command);
		fprintf(stderr, "guarded: %s: %s\n", command[0],
		    strerror(errno));
		_exit(STATUS_NO_COMMAND);
	}
	if (pid < 0 || waitpid(pid, &status, 0) != pid) {
		fprintf(stderr, "guarded: %s\n", strerror(errno));
		return STATUS_NO_COMMAND;
	}
	return WIFEXITED(status) ? WEXITSTATUS(status) :
	    128 + WTERMSIG(status);
}

static int
guard(struct regent_circuit *circuit, const struct options *options,
    char **command)
{
	struct regent_circuit_answer answer;
	unsigned call = REGENT_CALL_OK;
	int64_t begin_ns, took_ns;
	bool allowed;
	int status;

	if (options->request == NULL)
		allowed = regent_circuit_check(circuit, &answer);
	else
		allowed = regent_circuit_ask(circuit, options->request,
		    strlen(options->request), ASK_US, &answer);
	if (!allowed) {
		fprintf(stderr, "guarded: %s", answer.reason);
		if (answer.retry_after_ms != 0) /* else nobody knows */
			fprintf(stderr, "; come again in %lld ms",
			    (long long)answer.retry_after_ms);
		fputc('\n', stderr);
		return STATUS_LATER;
	}
	begin_ns = now_ns();
	status = run(command);
	took_ns = now_ns() - begin_ns;
	if (status != 0)
		call |= REGENT_CALL_FAILED;
	if (options->slow_ms > 0 && took_ns > options->slow_ms * 1000000)
		call |= REGENT_CALL_SLOW;
	/* A report that is dropped is counted; the command ran all the same. */
	(void)regent_circuit_report(circuit, &answer, call, took_ns);
	return status;
}

static int
usage(void)
{
	fputs("usage: guarded [-d DIR] [-r REQUEST] [-s MILLISECONDS] "
	    "CIRCUIT COMMAND...\n", stderr);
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
		fprintf(stderr, "guarded: %s: %s\n", argv[optind],
		    strerror(e));
		return STATUS_USAGE;
	}
	status = guard(circuit, &options, argv + optind + 1);
	regent_circuit_close(circuit);
	return status;
}
