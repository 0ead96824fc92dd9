/* Libraries that are loaded when they are needed. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/base.h"
#include "base/library.h"

#define MATH_FUNCTIONS(X) X(f, min) X(f, max)
#define ODD_FUNCTIONS(X) X(f, min) X(f, _of_nobody)

double f_of_nobody(double x);

static struct {
	MATH_FUNCTIONS(LIBRARY_POINTER)
} math;
static struct {
	ODD_FUNCTIONS(LIBRARY_POINTER)
} odd;

LIBRARY(libm, "libm.so.6", math, MATH_FUNCTIONS);
LIBRARY(libodd, "libm.so.6", odd, ODD_FUNCTIONS);
LIBRARY(libabsent, "libof-nobody.so.1", odd, MATH_FUNCTIONS);

static void
each_pointer_gets_the_function_of_its_name(void **state)
{
	UNUSED(state);
	assert_null(math.min);
	assert_int_equal(library_load(&libm, NULL), OK);
	assert_int_equal(library_load(&libm, NULL), OK);
	assert_int_equal((int)math.min(2, 3), 2);
	assert_int_equal((int)math.max(2, 3), 3);
}

static void
what_is_missing_is_named_each_time(void **state)
{
	UNUSED(state);
	for (int i = 0; i < 2; i++) {
		struct diag file = { 0 }, function = { 0 };

		assert_int_equal(library_load(&libabsent, &file), ERR_NOTFOUND);
		assert_non_null(strstr(file.text, "cannot load libof-nobody.so.1"));
		assert_int_equal(library_load(&libodd, &function), ERR_NOTFOUND);
		assert_string_equal(function.text, "libm.so.6 has no f_of_nobody");
	}
}

static struct library late = { .file = "libm.so.6" };
#define fdim LIBRARY_LATE(late, fdim)

static void
a_late_function_loads_its_library_when_it_is_called(void **state)
{
	UNUSED(state);
	assert_false(late.loaded);
	for (int i = 0; i < 2; i++)
		assert_int_equal((int)fdim(5, i), 5 - i);
	assert_true(late.loaded);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_pointer_gets_the_function_of_its_name),
		cmocka_unit_test(what_is_missing_is_named_each_time),
		cmocka_unit_test(a_late_function_loads_its_library_when_it_is_called),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
