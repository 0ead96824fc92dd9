/* Tests that call sampling is proportional, even and deterministic. */
#include "unit/harness.h"

#include <math.h>
#include <stdlib.h>

#include "decision/breaker/sampling.h"

TEST(share_is_even_for_any_stride)
{
	for (unsigned percent = 1; percent <= 100; percent++) {
		uint64_t share = circuit_share(percent);

		/* Sample every call, every second call, and so on. */
		for (uint64_t step = 1; step <= 3; step++) {
			int64_t admit = 0;

			for (int64_t i = 0; i < 2000; i++) {
				admit += circuit_sample_by_sequence((uint64_t)i * step) < share;
				assert_true(llabs(admit * 100 - (i + 1) * percent) <= 600);
			}
		}
	}
	assert_int_equal(circuit_share(100), CIRCUIT_ALL);
	assert_int_equal(circuit_share(200), CIRCUIT_ALL);
	assert_int_equal(circuit_share(-1), 0);
	assert_int_equal(circuit_share(NAN), 0);
}

TEST(caller_positions_differ_between_circuits)
{
	uint64_t a = circuit_seed(STR("eu/a/circuit/x"));
	uint64_t b = circuit_seed(STR("eu/b/circuit/x"));
	uint64_t half = circuit_share(50);
	unsigned both = 0;

	for (unsigned i = 0; i < 4000; i++) {
		struct str caller = str_from((const char *)&i, sizeof(i));

		both += circuit_sample_by_caller(a, caller) < half &&
		    circuit_sample_by_caller(b, caller) < half;
	}
	assert_in_range(both, 900, 1100);
}
