/* Plays seeds with all rules of the guard, or without some; or shows for each
 * rule that its fault is found without it. See usage(). */
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "play.h"

enum { SEEDS = 100, SEEDS_MAX = 100000000 };

struct request {
	struct play play;
	bool each_rule;
};

/* Rules without which the simulator finds nothing, and why. */
static const char *const unreachable[GUARD__COUNT] = {
	[GUARD_STORED_VOTE] = "PENDING drops the votes that it would gain",
	[GUARD_PENDING] = "strikes, but STORED_VOTE keeps such a candidate "
			  "from winning with what may be lost",
	[GUARD_SECOND_VOTE] = "no seed lets two candidates of a term meet a "
			      "voter that hands over",
	[GUARD_INSTALLING] = "strikes, but STORED_VOTE lets a member with half "
			     "a snapshot offer nothing",
	[GUARD_STALE_RESULT] = "CLAMP makes such a result acknowledge nothing",
	[GUARD_SNAPSHOT_TERM] = "no seed installs a snapshot that ends right "
				"at a conflicting entry",
	[GUARD_SKIP_SNAPSHOT] = "strikes; that a group stands still without it "
				"takes more seeds than a run has",
	[GUARD_APPLIED] = "what it finds is lost already: the group went on "
			  "without an entry that was acknowledged",
	[GUARD_SNAPSHOT_CONF] = "strikes; of two that follow each other, each "
				"majority is one of the other, too",
};

static const char *const count_texts[SIM__COUNTS] = {
#define X(name, what) [SIM_##name] = what,
#include "count.def"
#undef X
};

static void
usage(FILE *to)
{
	fputs("usage: sim [--seeds N] [--first SEED] [--without RULE]... "
	      "[--verbose] [--jobs N]\n"
	      "       sim --each-rule [--seeds N] [--first SEED] [--jobs N]\n"
	      "\n"
	      "Plays N histories (100) from SEED (1). The last line is `N "
	      "passed, M failed`, of\nseeds; the exit status is 1 where a "
	      "seed failed. --without switches a rule off,\nand stops at the "
	      "first seed that finds its fault: the exit status is 1 where\n"
	      "none does. --verbose tells what happens, one seed at a time. "
	      "--each-rule does\n--without for each rule, and counts rules "
	      "instead of seeds.\n\nRules:\n", to);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		fprintf(to, "  %-14s %s\n", guard_rule_name(i),
		    guard_rule_text(i));
}

static uint64_t
number(const char *text, uint64_t max)
{
	char *end;
	unsigned long long n = strtoull(text, &end, 10);

	if (*text < '0' || *text > '9' || *end != 0 || n > max) {
		fprintf(stderr, "sim: %s: a number up to %" PRIu64
		    " is needed\n", text, max);
		exit(2);
	}
	return n;
}

static void
read_arguments(struct request *request, int argc, char **argv)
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
	struct play *play = &request->play;
	enum guard_rule rule;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		switch (c) {
		case 'n': play->n = number(optarg, SEEDS_MAX); break;
		case 'f': play->first = number(optarg, UINT64_MAX >> 1); break;
		case 'j': play->jobs = number(optarg, 1000); break;
		case 'e': request->each_rule = true; break;
		case 'v': play->options.verbose = true; break;
		case 'h': usage(stdout); exit(0);
		case 'w':
			if (guard_rule_parse(optarg, &rule)) {
				play->options.off[rule] = true;
				play->until_found = true;
				break;
			}
			fprintf(stderr, "sim: no rule %s\n", optarg);
			/* fallthrough */
		default: usage(stderr); exit(2);
		}
	}
	if (optind != argc || (request->each_rule && play->until_found)) {
		usage(stderr);
		exit(2);
	}
	if (play->options.verbose)
		play->jobs = 1;
}

/* -- reports -------------------------------------------------------------- */

static void
report_counts(const struct play *play)
{
	for (unsigned i = 0; i < SIM__COUNTS; i++)
		printf("%10" PRIu64 "  %s\n", play->counts[i], count_texts[i]);
	for (unsigned i = 0; i < GUARD__COUNT; i++)
		printf("%10" PRIu64 "  strokes of %s: %s\n", play->struck[i],
		    guard_rule_name(i), guard_rule_text(i));
}

static int
play_all(struct play *seeds)
{
	bool found;

	if (!play(seeds))
		return 2;
	found = seeds->n_failed != 0;
	report_counts(seeds);
	if (seeds->until_found && found)
		printf("seed %" PRIu64 " found: %s\n", seeds->found,
		    seeds->why);
	printf("%" PRIu64 " passed, %" PRIu64 " failed\n", seeds->n_passed,
	    seeds->n_failed);
	return found != seeds->until_found;
}

/* Plays without one rule. */
static bool
finds(const struct play *seeds, enum guard_rule rule, bool *ret_found)
{
	struct play without = *seeds;

	without.until_found = true;
	without.options.off[rule] = true;
	if (!play(&without))
		return false;
	*ret_found = without.n_failed != 0;
	if (*ret_found)
		printf("ok without %s: seed %" PRIu64 " found: %s\n",
		    guard_rule_name(rule), without.found, without.why);
	else
		printf("FAILED without %s: %" PRIu64 " seeds found nothing\n",
		    guard_rule_name(rule), without.n_passed);
	return true;
}

static int
play_each_rule(const struct play *seeds)
{
	unsigned n_passed = 0, n_failed = 0;

	for (unsigned i = 0; i < GUARD__COUNT; i++) {
		bool found;

		if (unreachable[i] != NULL) {
			printf("not reached: %s: %s\n", guard_rule_name(i),
			    unreachable[i]);
			continue;
		}
		if (!finds(seeds, i, &found))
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
	struct request request = { .play = { .first = 1, .n = SEEDS } };
	struct sigaction action = { .sa_handler = play_stop };
	long n_cpus = sysconf(_SC_NPROCESSORS_ONLN);

	request.play.jobs = n_cpus > 0 ? (unsigned)n_cpus : 1;
	read_arguments(&request, argc, argv);
	IGNORE_RESULT(sigaction(SIGINT, &action, NULL));
	IGNORE_RESULT(sigaction(SIGTERM, &action, NULL));
	return request.each_rule ? play_each_rule(&request.play) :
				   play_all(&request.play);
}
