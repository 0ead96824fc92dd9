/* Directed tests that show why each rule of the I/O shim exists.
 *
 * A scenario drives the real core through the shim, and returns true if the harm that its rule
 * prevents has occurred. The harm is behavior that the cluster could observe, never a counter of
 * the shim. The test passes if the harm occurs without the rule, and does not occur with it. */
#pragma once

#include "shim_node.h"

/* Begins the definition of a scenario for GUARD_`rule`. It is named for the harm. */
#define RULE_TEST(rule, harm) \
	static bool harm(void); \
	RULE_COVER(rule, harm) \
	TEST(without_##rule##_##harm) \
	{ \
		rule_check(GUARD_##rule, harm); \
	} \
	static bool harm(void)

/* Exempts a rule from having a scenario. `argument` says why the rule stays. */
#define RULE_ARGUMENT(rule, argument) \
	RULE_COVER(rule, rule) \
	_Static_assert(sizeof(argument) > 1, "the argument is empty")

/* Declares that the harm of the running scenario includes a crash from now on. */
void rule_expect_crash(void);

/* The rest implements the macros. */

extern bool rule_is_covered[GUARD__COUNT];

#define RULE_COVER(rule, name) \
	static __attribute__((constructor)) void cover_##name(void) \
	{ \
		rule_is_covered[GUARD_##rule] = true; \
	}

/* Runs a scenario without `rule` and then with it, and fails the test unless only the first run
 * has the harm. */
void rule_check(enum shim_rule rule, bool (*scenario)(void));
