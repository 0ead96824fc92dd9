/* The program regent-agent: start, loop, end.
 *
 * The end waits for nobody: neither for a program of the operator's that still
 * runs, nor for a thread that a library lost. By then the copy is on the disk
 * and controllers know that this agent leaves; who is slower than the service
 * manager's patience is killed, and that would be told as a failure. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/sync/sync.h"

enum { STATUS_OK = 0, STATUS_FAILED = 1, STATUS_USAGE = 2 };
enum { EXIT_TIMEOUT_S = 1 };

static void
leave(int number)
{
	UNUSED(number);
	_exit(STATUS_OK);
}

static int
complain(const struct diag *diag, int status)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];

	diag_format(diag, text, sizeof(text));
	fprintf(stderr, "regent-agent: %s\n%s", text,
	    status == STATUS_USAGE ? "Try: regent-agent --help\n" : "");
	return status;
}

static int
run(const struct agent_config *config)
{
	struct diag diag = { 0 };

	if (agent_run(config, &diag) != OK)
		return complain(&diag, STATUS_FAILED);
	/* A thread that nng leaked (see net/sp/client.c) must not block exit(). */
	IGNORE_RESULT(signal(SIGALRM, leave));
	IGNORE_RESULT(alarm(EXIT_TIMEOUT_S));
	return STATUS_OK;
}

int
main(int argc, char **argv)
{
	static struct agent_config config;
	struct arena *arena = arena_new();
	enum log_format format;
	const char *word;
	struct diag diag = { 0 };
	int status;

	file_open_standard();
	switch (config_load(&agent_program, argc, argv, arena, &config, &word,
	    &diag)) {
	case CONFIG_SHOWN:
		status = STATUS_OK;
		goto out;
	case CONFIG_BAD:
		status = complain(&diag, STATUS_USAGE);
		goto out;
	case CONFIG_OK:
		break;
	}
	if (agent_config_check(&config, &diag) != OK) {
		status = complain(&diag, STATUS_USAGE);
		goto out;
	}
	IGNORE_RESULT(log_format_parse(config.log_format, &format));
	mem_settle();
	log_init("regent-agent", format, config.verbose ? LOG_DEBUG : LOG_INFO);
	status = agent_enroll(arena, &config, &diag) == OK ?
	    run(&config) :
	    complain(&diag, STATUS_FAILED);
out:
	arena_free(arena);
	return status;
}
