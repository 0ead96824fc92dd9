/* Calls that hang: each counts as slow once, while it does, and callers that
 * never say how a call ended are not taken for such. */
#include "unit/agent/fixture.h"

#include <stdlib.h>

#define KEY "eu/shop/circuit/payments"
#define S(seconds) ((int64_t)(seconds)*NS_PER_S)

enum { BEGIN_S = 1000 };

static void
begin(struct world *world, const char *spec)
{
	world_start(world, 0);
	world_open(world);
	world_put(world, 2, arena_printf(world->arena, "[{\"kind\":"
	    "\"circuit\",\"key\":\"" KEY "\",\"value\":{\"mode\":\"auto\","
	    "\"state\":\"closed\",\"generation\":3,\"spec\":{%s}}}]", spec));
}

/* What this second's bucket says. */
struct second {
	uint64_t requests, slow, errors;
	struct signal_flow flow; /* of the word 3 */
};

static struct second
close_second(struct world *world, int64_t now_s)
{
	struct value buckets, fields;
	struct signal_report report;
	struct second ret = { 0 };

	inflight_poll(world->breakers, S(now_s + 1), now_s);
	buckets = buckets_flush(world->buckets, world->arena,
	    now_s + 1);
	fields = wire_object(world->arena, (struct wire_field[]){
	    { "agent", value_string_c("a") }, { "epoch", value_int(1) },
	    { "seq", value_int(1) }, { "buckets", buckets },
	    { NULL, VALUE_UNDEF } });
	assert_int_equal(signal_report_parse(world->arena, fields, &report,
	    NULL), OK);
	for (size_t i = 0; i < report.n_buckets; i++) {
		const struct signal_bucket *bucket = &report.buckets[i];

		ret.requests += bucket->sums.requests;
		ret.slow += bucket->sums.slow;
		ret.errors += bucket->sums.errors;
		if (bucket->n_words != 0)
			ret.flow = bucket->words[0].flow;
	}
	return ret;
}

/* Calls that the library tells of: let through in a second, and ended in it. */
static void
calls(struct world *world, int64_t now_s, uint32_t n, uint32_t ended)
{
	unsigned tick = circuit_tick(S(now_s));
	const struct outcome outcome = { .count = ended, .told = true,
		.generation = 3, .duration_ms = 20 };

	inflight_begin(world->breakers, STR(KEY), INFLIGHT_SHM, 3, tick, n);
	buckets_add_admitted(world->buckets, STR(KEY), 3, n, now_s);
	if (ended == 0)
		return;
	assert_int_equal(inflight_end(world->breakers, STR(KEY), 3, tick, ended,
	    true, S(now_s)), 0);
	assert_true(buckets_add_outcome(world->buckets, STR(KEY), &outcome,
	    now_s));
}

static void
calls_that_hang_are_slow_once_and_while_they_do(void **state)
{
	struct outcome failed = { .error = true, .count = 10, .told = true,
		.generation = 3, .duration_ms = 10000 };
	struct world world;
	struct second second;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	UNUSED(state);
	begin(&world, "\"settings\":{\"slow_ms\":2000}");
	for (; s < BEGIN_S + 10; s++) {
		calls(&world, s, 10, 10);
		second = close_second(&world, s);
		assert_int_equal(second.slow, 0);
		assert_int_equal(second.flow.good, 10);
	}
	for (; s < BEGIN_S + 20; s++) {
		calls(&world, s, 10, 0);
		second = close_second(&world, s);
		assert_int_equal(second.flow.let, 10);
		assert_int_equal(second.flow.late, second.slow);
		assert_int_equal(second.requests, second.slow);
		slow += second.slow;
	}
	assert_in_range(slow, 60, 80); /* but for the last two seconds */
	/* At last one second's calls fail: they were counted already. */
	failed.late = inflight_end(world.breakers, STR(KEY), 3,
	    circuit_tick(S(BEGIN_S + 10)), 10, false, S(s));
	assert_int_equal(failed.late, 10);
	assert_true(buckets_add_outcome(world.buckets, STR(KEY), &failed, s));
	calls(&world, s, 20, 20);
	second = close_second(&world, s);
	assert_int_equal(second.errors, 10);
	assert_int_equal(second.requests, 20 + second.flow.late);
	assert_int_equal(second.flow.failed, 0);
	assert_int_equal(second.flow.ended, 30);
	world_end(&world);
}

/* Thirty calls went well, the last of them while others hung already: that some
 * callers say how it ended is known, and the rest must not be learnt as silence. */
static void
a_service_may_hang_from_its_first_calls_on(void **state)
{
	struct world world;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	UNUSED(state);
	begin(&world, "\"settings\":{\"slow_ms\":1000}");
	calls(&world, s, 15, 15);
	slow += close_second(&world, s++).slow;
	calls(&world, s, 21, 15);
	slow += close_second(&world, s++).slow;
	assert_int_equal(slow, 0);
	for (; s < BEGIN_S + 12; s++) {
		calls(&world, s, 10, 0);
		slow += close_second(&world, s).slow;
	}
	assert_true(slow > 60);
	world_end(&world);
}

/* Words of a ring are read in any order: the first thing that an agent hears of a
 * circuit may be how its calls ended. */
static void
the_end_may_be_heard_before_the_beginning(void **state)
{
	unsigned tick = circuit_tick(S(BEGIN_S));
	struct world world;
	uint64_t slow = 0;

	UNUSED(state);
	begin(&world, "\"settings\":{\"slow_ms\":1000}");
	assert_int_equal(inflight_end(world.breakers, STR(KEY), 3, tick, 30,
	    true, S(BEGIN_S)), 0);
	inflight_begin(world.breakers, STR(KEY), INFLIGHT_SHM, 3, tick, 30);
	assert_int_equal(close_second(&world, BEGIN_S).slow, 0);
	for (int64_t s = BEGIN_S + 1; s < BEGIN_S + 13; s++) {
		calls(&world, s, 10, 0);
		slow += close_second(&world, s).slow;
	}
	assert_true(slow > 60);
	world_end(&world);
}

/* One in four is never heard of again: a program that only looks, or one whose
 * reports are lost. */
static void
callers_that_never_report_do_not_hang(void **state)
{
	struct world world;
	uint64_t slow = 0;
	int64_t s = BEGIN_S;

	UNUSED(state);
	begin(&world, "\"settings\":{\"slow_ms\":1000}");
	for (; s < BEGIN_S + 200; s++) {
		calls(&world, s, 12, 9);
		slow += close_second(&world, s).slow;
	}
	assert_int_equal(slow, 0);
	/* But where all of them are silent something is wrong. */
	for (; s < BEGIN_S + 210; s++) {
		calls(&world, s, 12, 0);
		slow += close_second(&world, s).slow;
	}
	assert_true(slow > 40);
	world_end(&world);
}

static void
what_is_let_and_never_ends_is_given_up(void **state)
{
	struct world world;
	uint64_t ended = 0;
	int64_t s = BEGIN_S;

	UNUSED(state);
	begin(&world, "");
	calls(&world, s, 12, 0);
	for (; s < BEGIN_S + 120; s++)
		ended += close_second(&world, s).flow.ended;
	assert_int_equal(ended, 12);
	world_end(&world);
}

/* Without a setting it is what went well lately that says what is slow. */
static void
long_calls_are_not_slow_where_they_are_usual(void **state)
{
	struct world world;
	uint64_t slow = 0;

	UNUSED(state);
	begin(&world, "");
	for (int64_t s = BEGIN_S; s < BEGIN_S + 120; s++) {
		unsigned tick = circuit_tick(S(s - 8));

		calls(&world, s, 10, 0);
		if (s >= BEGIN_S + 8)
			assert_int_equal(inflight_end(world.breakers, STR(KEY),
			    3, tick, 10, true, S(s)), 0);
		slow += close_second(&world, s).slow;
	}
	assert_int_equal(slow, 0);
	world_end(&world);
}

/* Over HTTP the agent knows when it was asked, and the outcome how long the call
 * took. */
static void
calls_that_were_asked_for_are_found_again(void **state)
{
	struct world world;
	uint64_t generation, slow = 0;
	int64_t s = BEGIN_S;

	UNUSED(state);
	begin(&world, "\"settings\":{\"slow_ms\":3000}");
	for (; s < BEGIN_S + 20; s++) {
		inflight_begin(world.breakers, STR(KEY), INFLIGHT_API, 3,
		    circuit_tick(S(s)), 5);
		generation = 0;
		if (s < BEGIN_S + 10)
			assert_int_equal(inflight_end_by_duration(world.breakers,
			    STR(KEY), &generation, 5, true, NS_PER_S / 10,
			    S(s)), 0);
		assert_int_equal(generation, s < BEGIN_S + 10 ? 3 : 0);
		slow += close_second(&world, s).slow;
		assert_true(slow == 0 || s > BEGIN_S + 11);
	}
	assert_in_range(slow, 25, 40);
	/* Those of eight seconds ago, and not the newest. */
	assert_int_equal(inflight_end_by_duration(world.breakers, STR(KEY),
			     &generation, 5, false, S(8), S(s)),
	    5);
	assert_int_equal(inflight_end_by_duration(world.breakers, STR(KEY),
			     &generation, 5, false, S(1), S(s)),
	    0);
	world_end(&world);
}

/* Calls of a word that were asked for, of which some went well. */
static uint64_t
asked(struct world *world, int64_t s, uint64_t generation, uint32_t n,
    uint32_t well)
{
	inflight_begin(world->breakers, STR(KEY), INFLIGHT_API, generation,
	    circuit_tick(S(s)), n);
	if (well != 0)
		assert_int_equal(inflight_end_by_duration(world->breakers, STR(KEY),
		    &generation, well, true, NS_PER_S / 10, S(s)), 0);
	return close_second(world, s).slow;
}

/* All callers say how their calls end. While the circuit is open something begins to
 * look at it all the time: it takes most probes, and later most of what passes. */
static void
who_looks_since_it_opened_does_not_hang(void **state)
{
	struct world world;

	UNUSED(state);
	for (uint32_t well = 0; well < 2; well++) {
		uint64_t slow = 0;
		int64_t s = BEGIN_S;

		begin(&world, "\"settings\":{\"slow_ms\":3000}");
		for (; s < BEGIN_S + 10; s++)
			slow += asked(&world, s, 3, 5, 5);
		inflight_mark_probing(world.breakers, STR(KEY), 4);
		for (; s < BEGIN_S + 13; s++)
			slow += asked(&world, s, 4, 50, 3 * well);
		for (; s < BEGIN_S + 40; s++)
			slow += asked(&world, s, 5, 8, well);
		/* Where none went well it is the service. */
		assert_int_equal(slow != 0, well == 0);
		world_end(&world);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    calls_that_hang_are_slow_once_and_while_they_do),
		cmocka_unit_test(a_service_may_hang_from_its_first_calls_on),
		cmocka_unit_test(the_end_may_be_heard_before_the_beginning),
		cmocka_unit_test(callers_that_never_report_do_not_hang),
		cmocka_unit_test(what_is_let_and_never_ends_is_given_up),
		cmocka_unit_test(long_calls_are_not_slow_where_they_are_usual),
		cmocka_unit_test(calls_that_were_asked_for_are_found_again),
		cmocka_unit_test(who_looks_since_it_opened_does_not_hang),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
