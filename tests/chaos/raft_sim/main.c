/* Command line of the deterministic Raft simulator. It runs seeds with all
 * rules of the I/O shim enabled, or disables rules to show that the simulator
 * detects the bug that each one prevents. */
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "seed_runner.h"

enum { SEEDS = 100, SEEDS_MAX = 100000000 };

struct arguments {
	struct runner runner;
	bool each_rule;
};

/* Rules whose absence the seeds of a test run do not expose. Their directed tests
 * do (tests/unit/storage/raft/rule_test.h). */
static const bool unreachable[GUARD__COUNT] = {
	[GUARD_CONFLICT_WAIT] = true,
	[GUARD_SKIP_SNAPSHOT] = true,
	[GUARD_OWN_TERM] = true,
	[GUARD_APPLIED] = true,
	[GUARD_SLOW_VOTERS] = true,
	[GUARD_PRE_VOTE] = true,
#if LIBRAFT_MINOR == 15
	[GUARD_INSTALLING] = true,
	[GUARD_LOST_LOG] = true,
	[GUARD_SECOND_VOTE] = true,
	[GUARD_SNAPSHOT_TERM] = true,
#else
	[GUARD_NOOP] = true,
	[GUARD_CLAMP] = true,
	[GUARD_ONE_IN_FLIGHT] = true,
	[GUARD_PENDING] = true,
	[GUARD_LATE_VOTE] = true,
	[GUARD_CONTACT] = true,
	[GUARD_ONE_TRANSFER] = true,
#endif
};

static const char *const counter_descriptions[SIM__COUNTS] = {
#define X(name, description) [SIM_##name] = description,
#include "counters.def"
#undef X
};

static void
usage(FILE *to)
{
	fputs("usage: sim [--seeds N] [--first SEED] [--without RULE]... [--verbose] [--jobs N]\n"
	      "       sim --each-rule [--seeds N] [--first SEED] [--jobs N]\n"
	      "\n"
	      "Simulate N seeds (default 100), starting at SEED (default 1). The last line is\n"
	      "`N passed, M failed`. The exit status is 1 if a seed failed.\n"
	      "\n"
	      "--without disables a rule of the I/O shim and stops at the first failing seed;\n"
	      "the exit status is 1 if none fails. --each-rule does so for every rule, and\n"
	      "counts rules instead of seeds. --verbose traces events, one seed at a time.\n"
	      "\n"
	      "Rules:\n",
	    to);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		fprintf(to, "  %-14s %s\n", shim_rule_name(i), shim_rule_text(i));
}

static uint64_t
parse_number(const char *text, uint64_t max)
{
	char *end;
	unsigned long long n = strtoull(text, &end, 10);

	if (*text < '0' || *text > '9' || *end != 0 || n > max) {
		fprintf(stderr, "sim: invalid argument %s: expected a number up to %" PRIu64 "\n",
		    text, max);
		exit(2);
	}
	return n;
}

static void
parse_arguments(struct arguments *args, int argc, char **argv)
{
	static const struct option options[] = {
		{ "seeds", required_argument, NULL, 'n' },
		{ "first", required_argument, NULL, 'f' },
		{ "without", required_argument, NULL, 'w' },
		{ "jobs", required_argument, NULL, 'j' },
		{ "each-rule", no_argument, NULL, 'e' },
		{ "verbose", no_argument, NULL, 'v' },
		{ "help", no_argument, NULL, 'h' },
		{ 0 },
	};
	struct runner *runner = &args->runner;
	enum shim_rule rule;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		switch (c) {
		case 'n':
			runner->n = parse_number(optarg, SEEDS_MAX);
			break;
		case 'f':
			runner->first = parse_number(optarg, UINT64_MAX >> 1);
			break;
		case 'j':
			runner->jobs = parse_number(optarg, 1000);
			break;
		case 'e':
			args->each_rule = true;
			break;
		case 'v':
			runner->options.verbose = true;
			break;
		case 'h':
			usage(stdout);
			exit(0);
		case 'w':
			if (shim_rule_parse(optarg, &rule)) {
				runner->options.off[rule] = true;
				runner->stop_on_failure = true;
				break;
			}
			fprintf(stderr, "sim: unknown rule %s\n", optarg);
			/* fallthrough */
		default:
			usage(stderr);
			exit(2);
		}
	}
	if (optind != argc || (args->each_rule && runner->stop_on_failure)) {
		usage(stderr);
		exit(2);
	}
	if (runner->options.verbose)
		runner->jobs = 1;
}

/* Reports */

static void
report_counts(const struct runner *runner)
{
	for (unsigned i = 0; i < SIM__COUNTS; i++)
		printf("%10" PRIu64 "  %s\n", runner->counts[i], counter_descriptions[i]);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		printf("%10" PRIu64 "  times %s triggered: %s\n", runner->rule_triggers[i],
		    shim_rule_name(i), shim_rule_text(i));
}

static int
run_all(struct runner *seeds)
{
	bool found;

	if (!runner_run(seeds))
		return 2;
	found = seeds->n_failed != 0;
	report_counts(seeds);
	if (seeds->stop_on_failure && found)
		printf("seed %" PRIu64 " found: %s\n", seeds->failed_seed, seeds->failure);
	printf("%" PRIu64 " passed, %" PRIu64 " failed\n", seeds->n_passed, seeds->n_failed);
	return found != seeds->stop_on_failure;
}

/* Runs the seeds with `rule` disabled and sets *ret_found if one fails. Returns
 * false on a system error. */
static bool
run_without_rule(const struct runner *seeds, enum shim_rule rule, bool *ret_found)
{
	struct runner without = *seeds;

	without.stop_on_failure = true;
	without.options.off[rule] = true;
	if (!runner_run(&without))
		return false;
	*ret_found = without.n_failed != 0;
	if (*ret_found)
		printf("ok without %s: seed %" PRIu64 " found: %s\n", shim_rule_name(rule),
		    without.failed_seed, without.failure);
	else
		printf("FAILED without %s: none of %" PRIu64 " seeds failed\n",
		    shim_rule_name(rule), without.n_passed);
	return true;
}

static int
run_each_rule(const struct runner *seeds)
{
	unsigned n_passed = 0, n_failed = 0;

	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		bool found;

		if (unreachable[i]) {
			printf("not reached: %s\n", shim_rule_name(i));
			continue;
		}
		if (!run_without_rule(seeds, i, &found))
			return 2;
		n_passed += found;
		n_failed += !found;
		fflush(stdout);
	}
	printf("%u passed, %u failed\n", n_passed, n_failed);
	return n_failed != 0;
}

int
main(int argc, char **argv)
{
	struct arguments args = { .runner = { .first = 1, .n = SEEDS } };
	struct sigaction action = { .sa_handler = runner_stop };
	long n_cpus = sysconf(_SC_NPROCESSORS_ONLN);

	args.runner.jobs = n_cpus > 0 ? (unsigned)n_cpus : 1;
	parse_arguments(&args, argc, argv);
	(void)sigaction(SIGINT, &action, NULL);
	(void)sigaction(SIGTERM, &action, NULL);
	return args.each_rule ? run_each_rule(&args.runner) : run_all(&args.runner);
}
