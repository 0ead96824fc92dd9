/* Many agents in one process: the whole agent, each on a thread and a loop of its own, since
 * a machine carries no thousand processes beside the controllers that are measured.
 *
 *	bench_agents COUNT OPTION...
 *
 * The options are regent-agent's; {} in them is the agent's number, from 0. For each line
 * "REVISION" on standard input it says "in step" once all agents are caught up to that; at
 * the end of the input it ends. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/agent.h"

enum {
	COUNT_MAX = 5000,
	ASK_US = 20000, /* and how often these are asked */
	STACK = 512 << 10, /* of an agent's thread */
};

struct one {
	struct agent_config config;
	atomic_ullong revision; /* that it is caught up to; 0 = it is not */
};

static void
on_progress(void *arg, uint64_t revision)
{
	struct one *one = arg;

	atomic_store(&one->revision, revision);
}

static void *
run(void *data)
{
	struct one *one = data;
	struct diag diag = { 0 };

	if (agent_run_embedded(&one->config, on_progress, one, &diag) != OK) {
		fprintf(stderr, "bench_agents: %s: %s\n", one->config.id,
		    diag.text);
		_exit(1);
	}
	return NULL;
}

/* The option with the agent's number in it. */
static char *
numbered(const char *option, unsigned long number)
{
	const char *place = strstr(option, "{}");
	struct buf text = { 0 };

	if (place == NULL)
		return mem_strdup(option);
	buf_printf(&text, "%.*s%lu%s", (int)(place - option), option, number,
	    place + 2);
	return buf_take(&text);
}

static void
start(struct one *one, int argc, char **argv, unsigned long number)
{
	struct arena *arena = arena_new(); /* as long as the process */
	char **words = arena_array(arena, (size_t)argc + 1, sizeof(*words));
	struct diag diag = { 0 };
	pthread_attr_t attr;
	pthread_t thread;
	const char *word;

	for (int i = 0; i < argc; i++)
		words[i] = numbered(argv[i], number);
	words[argc] = NULL;
	if (config_load(&agent_program, argc, words, arena, &one->config, &word,
		&diag) != CONFIG_OK ||
	    agent_config_check(&one->config, &diag) != OK) {
		fprintf(stderr, "bench_agents: %s\n", diag.text);
		exit(2);
	}
	MUST(pthread_attr_init(&attr) == 0);
	MUST(pthread_attr_setstacksize(&attr, STACK) == 0);
	MUST(pthread_create(&thread, &attr, run, one) == 0);
	MUST(pthread_detach(thread) == 0);
	MUST(pthread_attr_destroy(&attr) == 0);
}

int
main(int argc, char **argv)
{
	unsigned long count = argc < 2 ? 0 : strtoul(argv[1], NULL, 10);
	struct one *all;
	char line[64];

	if (count == 0 || count > COUNT_MAX) {
		fprintf(stderr, "usage: bench_agents COUNT OPTION...\n");
		return 2;
	}
	mem_settle();
	log_init("bench_agents", LOG_TEXT, LOG_ERROR);
	all = mem_calloc(count, sizeof(*all));
	for (unsigned long i = 0; i < count; i++)
		start(&all[i], argc - 1, argv + 1, i);
	while (fgets(line, sizeof(line), stdin) != NULL) {
		unsigned long long revision = strtoull(line, NULL, 10);

		for (unsigned long i = 0; i < count;)
			if (atomic_load(&all[i].revision) >= MAX(revision, 1))
				i++;
			else
				IGNORE_RESULT(usleep(ASK_US));
		puts("in step");
		IGNORE_RESULT(fflush(stdout));
	}
	_exit(0); /* nobody says goodbye */
}
