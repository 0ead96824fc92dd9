/* The program regent-agent: start, loop, end.
 *
 * The end waits for nobody: neither for a program of the operator's that still
 * runs, nor for a thread that a library lost. By then the copy is on the disk
 * and controllers know that this agent leaves; who is slower than the service
 * manager's patience is killed, and that would be told as a failure. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/internal.h"
#include "regent/version.h"

enum { STATUS_OK = 0, STATUS_FAILED = 1, STATUS_USAGE = 2 };
enum {
	CLOSING_ROUNDS = 4, /* of the loop: what is closed is freed */
	EXIT_S = 1, /* for exit() to come to its end */
};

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

static void
stop(void *data)
{
	agent_stop(data);
}

static void
tell(const struct agent *agent)
{
	const struct agent_config *config = agent->config;

	log_info("regent-agent " REGENT_VERSION ", %s in region %s, %zu "
	    "controllers, http %s%s%s", config->id, config->region,
	    agent->n_urls, config->http_address,
	    config->socket[0] == '\0' ? "" : ", socket ", config->socket);
}

/* A program of the operator may still run: the process does not wait for it, so
 * the loop is not run to its end but only as long as closing takes. */
static int
run(const struct agent_config *config)
{
	static struct agent agent; /* one, until the process ends */
	struct diag diag = { 0 };
	unsigned rounds = CLOSING_ROUNDS;
	enum err e;

	MUST(uv_loop_init(&agent.loop) == 0);
	e = agent_open(&agent, config, &diag);
	if (e != OK) {
		agent_close(&agent);
		return complain(&diag, STATUS_FAILED);
	}
	agent.signals = daemon_signals_new(&agent.loop, stop, &agent);
	tell(&agent);
	net_loop_prompt();
	daemon_notify("READY=1");
	IGNORE_RESULT(uv_run(&agent.loop, UV_RUN_DEFAULT));
	agent_close(&agent);
	daemon_signals_free(agent.signals);
	while (rounds-- > 0)
		IGNORE_RESULT(uv_run(&agent.loop, UV_RUN_NOWAIT));
	log_info("stopped");
	/* A thread that nng lost (net/sp/client.c) must not hold up the end. */
	IGNORE_RESULT(signal(SIGALRM, leave));
	IGNORE_RESULT(alarm(EXIT_S));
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
	status = enrol_first(arena, &config, &diag) == OK ?
	    run(&config) :
	    complain(&diag, STATUS_FAILED);
out:
	arena_free(arena);
	return status;
}
