/* The unit test harness: cmocka, with test cases that register themselves.
 *
 * Cases run in the order of their definitions. The environment variable CASE is
 * a pattern that selects some of them. The harness provides main(); a program
 * that must prepare its process defines its own, and calls harness_run(). */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* Begins the definition of a test case. Its body can use cmocka's `void **state`. */
#define TEST(name) HARNESS_CASE(name, NULL)

/* Like TEST(), with a fixture that replaces the file's. */
#define TEST_WITH(name, setup, teardown) \
	static const struct harness_fixture name##_fixture = { setup, teardown }; \
	HARNESS_CASE(name, &name##_fixture)

/* Sets the fixture that runs around each TEST() of the file. */
#define TEST_FIXTURE(setup, teardown) struct harness_fixture harness_each = { setup, teardown }

/* Sets the fixture that runs once, around all cases of the file. */
#define TEST_GROUP_FIXTURE(setup, teardown) \
	struct harness_fixture harness_group = { setup, teardown }

/* Runs the cases, and returns the exit status for main(). */
int harness_run(void);

/* The rest implements the macros. */

struct harness_fixture {
	CMFixtureFunction setup, teardown; /* Either may be NULL. */
};
extern struct harness_fixture harness_each, harness_group;

struct harness_case {
	const char *name;
	CMUnitTestFunction fn;
	const struct harness_fixture *fixture; /* NULL selects harness_each. */
	int position; /* Compilers do not promise an order of constructors. */
	struct harness_case *next;
};

/* Adds a case to the list that harness_run() runs, which borrows it. */
void harness_register(struct harness_case *test);

#define HARNESS_CASE(name, fixture) \
	static void name(void **state); \
	static __attribute__((constructor)) void name##_register(void) \
	{ \
		static struct harness_case test = { #name, name, fixture, __COUNTER__ }; \
		harness_register(&test); \
	} \
	static void name(__attribute__((unused)) void **state)
