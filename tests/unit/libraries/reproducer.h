/* Runs reproducers of library defects, each in a process and an empty directory of its own. */
#pragma once

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DEFECT_PRESENT = 10, DEFECT_ABSENT, REPRODUCER_BROKEN };
enum { REPRODUCER_TIMEOUT_S = 120 };

/* Ends the process if a step that should work fails. */
#define REQUIRE(condition) \
	do { \
		if (!(condition)) { \
			fprintf(stderr, "%s:%d: failed: %s\n", __FILE__, __LINE__, #condition); \
			_exit(REPRODUCER_BROKEN); \
		} \
	} while (0)

struct reproducer {
	const char *name;
	bool (*shows_defect)(void);
	bool is_expected; /* The release that is compiled against is known to have the defect. */
};
/* clang-format off */
#define REPRODUCER(function, is_expected) { #function, function, is_expected }
/* clang-format on */

/* Returns the exit status of a child process that runs `function`, or -1 if a signal ends it. The
 * child exits without cleaning up, because the library may be in a damaged state. */
static int
run_in_child(bool (*function)(void))
{
	pid_t child = fork();
	int status;

	if (child == 0) {
		alarm(REPRODUCER_TIMEOUT_S);
		_exit(function() ? DEFECT_PRESENT : DEFECT_ABSENT);
	}
	REQUIRE(child > 0 && waitpid(child, &status, 0) == child);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int
remove_entry(const char *path, const struct stat *info, int type, struct FTW *position)
{
	(void)info;
	(void)type;
	(void)position;
	return remove(path);
}

/* Prints the result of each reproducer. Returns 0 if all are as expected, and otherwise 1. */
static int
reproducers_run(const struct reproducer *all, size_t n)
{
	size_t n_failed = 0;

	for (const struct reproducer *r = all; r < all + n; r++) {
		char directory[] = "/tmp/reproducer_XXXXXX";
		const char *result = "the reproducer did not finish";
		bool passed;
		int status;

		REQUIRE(mkdtemp(directory) != NULL && chdir(directory) == 0);
		status = run_in_child(r->shows_defect);
		REQUIRE(chdir("/") == 0 && nftw(directory, remove_entry, 4, FTW_DEPTH) == 0);
		if (status == DEFECT_PRESENT || status == DEFECT_ABSENT)
			result = status == DEFECT_PRESENT ? "present" : "absent";
		passed = status == (r->is_expected ? DEFECT_PRESENT : DEFECT_ABSENT);
		printf("%s %s: %s\n", passed ? "ok" : "FAILED", r->name, result);
		fflush(stdout);
		n_failed += !passed;
	}
	printf("%zu passed, %zu failed\n", n - n_failed, n_failed);
	return n_failed != 0;
}
