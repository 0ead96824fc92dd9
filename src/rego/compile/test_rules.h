/* Rewrites test rules before compilation, so that each test and each
 * parameterized test case is reported separately.
 *
 * 1. Rules with the same name would pass if any of them passed, so duplicates
 *    are renamed: test_x, test_x#01, test_x#02.
 * 2. A parameterized test yields only the keys that pass. A companion rule is
 *    added that yields all keys, using the prefix of the body that binds them:
 *
 *   test_x[note] if { some note, c in data.cases; f(c.in) == c.out }
 *   cases#test_x contains [note] if { some note, c in data.cases } */
#pragma once

#include "rego/syntax/ast.h"

#define CASES_PREFIX "cases#"

/* Returns true if the name starts with test_ or todo_test_. */
bool test_rules_is_test(struct str name);
/* Returns true for the name of a skipped test: todo_test_x. */
bool test_rules_is_todo(struct str name);

/* Rewrites the test rules of parsed modules in place. The modules must live in
 * `arena`. */
void test_rules_rewrite(struct arena *arena, struct ast_module *const *modules, size_t n);
