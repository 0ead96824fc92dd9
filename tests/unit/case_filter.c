/* Test filter linked into every unit test: the CASE environment variable is a
 * pattern that selects the cases to run. */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

static __attribute__((constructor)) void
apply_case_filter(void)
{
	const char *pattern = getenv("CASE");

	if (pattern != NULL && *pattern != '\0')
		cmocka_set_test_filter(pattern);
}
