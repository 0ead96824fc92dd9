/* Runs the test cases of a unit test. A test overrides the weak definitions. */
#include "unit/harness.h"

#include <stdlib.h>

enum { CASES_MAX = 250 }; /* A file has at most 1,000 lines, and a case at least four. */

__attribute__((weak)) struct harness_fixture harness_each, harness_group;

static struct harness_case *cases; /* Sorted by position. */
static size_t n_cases;

/* A constructor, so that it also applies to a test that calls cmocka itself. */
static __attribute__((constructor)) void
apply_case_filter(void)
{
	const char *pattern = getenv("CASE");

	if (pattern != NULL && *pattern != '\0')
		cmocka_set_test_filter(pattern);
}

void
harness_register(struct harness_case *test)
{
	struct harness_case **link = &cases;

	while (*link != NULL && (*link)->position < test->position)
		link = &(*link)->next;
	test->next = *link;
	*link = test;
	n_cases++;
}

int
harness_run(void)
{
	static struct CMUnitTest tests[CASES_MAX];
	size_t n = 0;

	if (n_cases == 0 || n_cases > CASES_MAX) {
		print_error("error: %zu test cases; define 1 to %d with TEST()\n", n_cases,
		    CASES_MAX);
		return EXIT_FAILURE;
	}
	for (const struct harness_case *test = cases; test != NULL; test = test->next) {
		const struct harness_fixture *fixture = test->fixture;

		if (fixture == NULL)
			fixture = &harness_each;
		tests[n++] = (struct CMUnitTest){ test->name, test->fn, fixture->setup,
			fixture->teardown };
	}
	/* The public macro takes only an array of constant size. */
	return _cmocka_run_group_tests("tests", tests, n, harness_group.setup,
	    harness_group.teardown);
}

__attribute__((weak)) int
main(void)
{
	return harness_run();
}
