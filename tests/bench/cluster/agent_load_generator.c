/* Load generator that runs many complete agents in one process, each with its
 * own thread and event loop. One machine cannot run a thousand agent processes
 * next to the controllers under test.
 *
 *   agent_load_generator COUNT OPTION...
 *
 * The options are those of regent-agent, with {} replaced by the agent's index.
 * For each line "REVISION" on stdin, the program prints "in sync" once all
 * agents have reached that revision. It exits at the end of the input.
 *
 * A controller queues handshakes by source address, so each agent has its own. They
 * count up from the environment variable FIRST_SOURCE (default: 127.1.0.1). */
#include <arpa/inet.h>
#include <nng/nng.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/agent.h"

enum {
	COUNT_MAX = 5000,
	POLL_US = 20000, /* polling interval for the agents' progress */
	STACK_BYTES = 512 << 10, /* stack size of an agent's thread */
};

struct embedded_agent {
	struct agent_config config;
	in_addr_t source; /* in network byte order */
	atomic_ullong revision; /* synchronized revision, or 0 */
};

static _Thread_local const struct embedded_agent *this_agent;

int __real_nng_dialer_create(nng_dialer *dialer, nng_socket socket, const char *url);
int __wrap_nng_dialer_create(nng_dialer *dialer, nng_socket socket, const char *url);

/* Binds the dialer to the agent's address. An agent creates its dialers on its own thread. */
int
__wrap_nng_dialer_create(nng_dialer *dialer, nng_socket socket, const char *url)
{
	const nng_sockaddr source = { .s_in = { NNG_AF_INET, 0, this_agent->source } };
	int rv = __real_nng_dialer_create(dialer, socket, url);

	MUST(rv != 0 || nng_dialer_set_addr(*dialer, NNG_OPT_LOCADDR, &source) == 0);
	return rv;
}

static void
on_progress(void *arg, uint64_t revision)
{
	struct embedded_agent *agent = arg;

	atomic_store(&agent->revision, revision);
}

static void *
run(void *data)
{
	struct embedded_agent *agent = data;
	struct diag diag = { 0 };

	this_agent = agent;
	if (agent_run_embedded(&agent->config, on_progress, agent, &diag) != OK) {
		fprintf(stderr, "agent_load_generator: %s: %s\n", agent->config.id, diag.text);
		_exit(1);
	}
	return NULL;
}

/* Returns a copy of the option with {} replaced by `number`. */
static char *
substitute_index(const char *option, unsigned long number)
{
	const char *placeholder = strstr(option, "{}");
	struct buf text = { 0 };

	if (placeholder == NULL)
		return mem_strdup(option);
	buf_printf(&text, "%.*s%lu%s", (int)(placeholder - option), option, number,
	    placeholder + 2);
	return buf_take(&text);
}

static void
start(struct embedded_agent *agent, int argc, char **argv, unsigned long number)
{
	struct arena *arena = arena_new(); /* lives until the process exits */
	char **args = arena_array(arena, (size_t)argc + 1, sizeof(*args));
	struct diag diag = { 0 };
	pthread_attr_t attr;
	pthread_t thread;
	const char *subcommand;

	for (int i = 0; i < argc; i++)
		args[i] = substitute_index(argv[i], number);
	args[argc] = NULL;
	if (config_load(&agent_program, argc, args, arena, &agent->config, &subcommand, &diag) !=
		CONFIG_OK ||
	    agent_config_check(&agent->config, &diag) != OK) {
		fprintf(stderr, "agent_load_generator: %s\n", diag.text);
		exit(2);
	}
	MUST(pthread_attr_init(&attr) == 0);
	MUST(pthread_attr_setstacksize(&attr, STACK_BYTES) == 0);
	MUST(pthread_create(&thread, &attr, run, agent) == 0);
	MUST(pthread_detach(thread) == 0);
	MUST(pthread_attr_destroy(&attr) == 0);
}

int
main(int argc, char **argv)
{
	unsigned long count = argc < 2 ? 0 : strtoul(argv[1], NULL, 10);
	const char *first_source = getenv("FIRST_SOURCE");
	struct embedded_agent *agents;
	struct in_addr source;
	char line[64];

	if (count == 0 || count > COUNT_MAX ||
	    inet_pton(AF_INET, first_source != NULL ? first_source : "127.1.0.1", &source) != 1) {
		fprintf(stderr, "usage: [FIRST_SOURCE=IP] agent_load_generator COUNT OPTION...\n");
		return 2;
	}
	mem_tune_for_daemon();
	log_init("agent_load_generator", LOG_TEXT, LOG_ERROR);
	agents = mem_calloc(count, sizeof(*agents));
	for (unsigned long i = 0; i < count; i++) {
		agents[i].source = htonl(ntohl(source.s_addr) + (uint32_t)i);
		start(&agents[i], argc - 1, argv + 1, i);
	}
	while (fgets(line, sizeof(line), stdin) != NULL) {
		unsigned long long revision = strtoull(line, NULL, 10);

		for (unsigned long i = 0; i < count;)
			if (atomic_load(&agents[i].revision) >= MAX(revision, 1))
				i++;
			else
				(void)usleep(POLL_US);
		puts("in sync");
		(void)fflush(stdout);
	}
	_exit(0); /* The agents are not shut down cleanly. */
}
