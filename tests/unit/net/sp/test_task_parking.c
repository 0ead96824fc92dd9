/* Tests that nng runs its callbacks on one thread, and that this cannot deadlock. */
#include <nng/nng.h>
#include <nng/supplemental/util/platform.h>
#include <stdatomic.h>

#include "base/base.h"
#include "net/sp/task_parking.h"
#include "unit/harness.h"

enum { TIMEOUT_MS = 60000, PARKED_MS = 100 };

static atomic_bool second_ran;
static nng_aio *first, *second;
static atomic_int waited_ms;

static void
run_second(void *data)
{
	UNUSED(data);
	atomic_store(&second_ran, true);
}

static void
wait_for_second(void *data)
{
	UNUSED(data);
	nng_sleep_aio(1, second);
	for (waited_ms = 0; !atomic_load(&second_ran) && waited_ms < TIMEOUT_MS; waited_ms++)
		nng_msleep(1);
}

/* The parked threads return now and then, so it can take several attempts to see a wait. */
TEST(callback_that_needs_another_thread_is_only_delayed)
{
	int64_t deadline_ns = clock_mono_ns() + TIMEOUT_MS * NS_PER_MS;

	assert_int_equal(nng_aio_alloc(&first, wait_for_second, NULL), 0);
	assert_int_equal(nng_aio_alloc(&second, run_second, NULL), 0);
	task_parking_start();
	do {
		assert_true(clock_mono_ns() < deadline_ns);
		atomic_store(&second_ran, false);
		nng_sleep_aio(10, first);
		nng_aio_wait(first);
		assert_true(waited_ms < TIMEOUT_MS);
		nng_aio_wait(second);
	} while (NNG_MINOR_VERSION == 5 && waited_ms < PARKED_MS);
}
