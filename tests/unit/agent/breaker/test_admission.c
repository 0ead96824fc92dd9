/* May I call? Permits above all. */
#include "unit/agent/fixture.h"

#include <math.h>
#include <stdlib.h>

#define KEY "eu/shop/circuit/payments"
#define S(seconds) ((seconds)*NS_PER_S)

static const char *
row(struct world *world, const char *fields)
{
	return arena_printf(world->arena, "[{\"kind\":\"circuit\",\"key\":\""
	    KEY "\",\"value\":{\"mode\":\"auto\",\"state\":\"closed\","
	    "\"generation\":3,%s}}]", fields);
}

static void
begin(struct world *world, const char *fields)
{
	world_start(world, 0);
	world_open(world);
	world_put(world, 1, "[]");
	admission_on_synced(world->breakers);
	world_put(world, 2, row(world, fields));
}

static struct admission_result
check(struct world *world, int64_t now_ns)
{
	struct admission_result answer;

	assert_true(admission_check(world->breakers, STR("payments"), STR(""),
	    now_ns, &answer));
	return answer;
}

static uint32_t
settle(struct world *world, uint64_t generation, uint32_t count, int64_t now_ns)
{
	bool stale;
	uint32_t n = admission_settle(world->breakers, STR(KEY), generation, count,
	    false, now_ns, &stale);

	assert_false(stale);
	return n;
}

static void
a_circuit_is_found_by_its_key_or_the_end_of_one(void **state)
{
	struct world world;
	struct admission_result answer;

	UNUSED(state);
	begin(&world, "\"since\":0");
	assert_true(admission_check(world.breakers, STR(KEY), STR(""), 0, &answer));
	assert_true(answer.allow);
	assert_true(admission_check(world.breakers, STR("circuit/payments"),
	    STR(""), 0, &answer));
	assert_true(str_eq_c(answer.key, KEY));
	assert_false(admission_check(world.breakers, STR("ayments"), STR(""), 0,
	    &answer));
	assert_false(admission_check(world.breakers, STR(""), STR(""), 0, &answer));
	world_end(&world);
}

static void
an_open_circuit_says_when_to_come_again(void **state)
{
	struct world world;
	struct admission_result answer;

	UNUSED(state);
	begin(&world, "\"state\":\"open\",\"open_until\":5000000000");
	answer = check(&world, S(3));
	assert_false(answer.allow);
	assert_int_equal(answer.state, ROW_OPEN);
	assert_int_equal(answer.retry_after_ms, 2000);
	assert_int_equal(answer.generation, 3);
	world_end(&world);
}

static void
what_is_forced_rules(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, "\"state\":\"open\",\"mode\":\"forced_closed\"");
	assert_true(check(&world, 0).allow);
	world_put(&world, 3, row(&world, "\"mode\":\"forced_open\""));
	assert_false(check(&world, 0).allow);
	assert_int_equal(check(&world, 0).retry_after_ms, 0);
	world_put(&world, 4, row(&world, "\"mode\":\"forced_open\","
	    "\"forced\":{\"until\":5000000000}"));
	assert_int_equal(check(&world, S(3)).retry_after_ms, 2000);
	world_end(&world);
}

static void
what_is_in_shadow_denies_nothing(void **state)
{
	static const char *const states[] = { "open", "half_open" };
	struct world world;

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(states); i++) {
		char text[128];

		IGNORE_RESULT(snprintf(text, sizeof(text), "\"state\":\"%s\","
		    "\"spec\":{\"mode\":\"shadow\"}", states[i]));
		begin(&world, text);
		assert_true(check(&world, 0).allow);
		assert_int_equal(check(&world, 0).state, ROW_CLOSED);
		assert_string_equal(check(&world, 0).reason,
		    "it is open, and in shadow");
		world_end(&world);
	}
	/* An operator's word counts all the same. */
	begin(&world, "\"mode\":\"forced_open\",\"spec\":{\"mode\":"
	    "\"shadow\"}");
	assert_false(check(&world, 0).allow);
	world_end(&world);
}

static const char *const half_open = "\"state\":\"half_open\","
    "\"permits\":{\"agents\":{\"a1\":3,\"other\":9},\"total\":12,"
    "\"probe_ms\":2000},\"open_until\":1000000000";

static void
no_more_permits_than_given_are_handed_out(void **state)
{
	struct world world;
	int i, allowed = 0;

	UNUSED(state);
	begin(&world, half_open);
	for (i = 0; i < 100; i++)
		allowed += check(&world, S(10)).allow;
	assert_int_equal(allowed, 3);
	/* What is reported is used up ... */
	assert_int_equal(settle(&world, 3, 1, S(11)), 1);
	assert_false(check(&world, S(11)).allow);
	/* ... and what is never reported comes back: the other two. */
	for (i = 0; i < 100; i++)
		allowed += check(&world, S(13)).allow;
	assert_int_equal(allowed, 5);
	world_end(&world);
}

static void
outcomes_settle_only_permits_that_are_out(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, half_open);
	assert_int_equal(settle(&world, 3, 5, S(10)), 0);
	assert_true(check(&world, S(10)).allow);
	assert_true(check(&world, S(10)).allow);
	assert_int_equal(settle(&world, 3, 50, S(11)), 2);
	assert_int_equal(settle(&world, 3, 50, S(11)), 0);
	/* Too late: its permit was given back. */
	assert_true(check(&world, S(11)).allow);
	assert_int_equal(settle(&world, 3, 1, S(14)), 0);
	world_end(&world);
}

static void
outcomes_of_an_old_generation_are_stale(void **state)
{
	struct world world;
	bool stale;

	UNUSED(state);
	begin(&world, half_open);
	assert_int_equal(admission_settle(world.breakers, STR(KEY), 2, 1, false,
	    S(10), &stale), 0);
	assert_true(stale);
	world_end(&world);
}

static void
a_new_generation_has_its_own_permits(void **state)
{
	struct world world;
	int i, allowed = 0;

	UNUSED(state);
	begin(&world, half_open);
	for (i = 0; i < 10; i++)
		allowed += check(&world, S(10)).allow;
	world_put(&world, 3, row(&world, "\"state\":\"half_open\","
	    "\"permits\":{\"agents\":{\"a1\":1}},\"generation\":4"));
	for (i = 0; i < 10; i++)
		allowed += check(&world, S(10)).allow;
	assert_int_equal(allowed, 3 + 1);
	world_end(&world);
}

static void
a_restarted_agent_gets_no_permits_of_a_generation_before_it(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world_open(&world);
	world_put(&world, 2, row(&world, half_open));
	assert_false(check(&world, S(10)).allow); /* not in sync yet */
	admission_on_synced(world.breakers);
	assert_false(check(&world, S(10)).allow);
	world_put(&world, 3, row(&world, "\"state\":\"half_open\","
	    "\"permits\":{\"agents\":{\"a1\":1}},\"generation\":4"));
	assert_true(check(&world, S(10)).allow);
	world_end(&world);
}

/* 20 random histories: never more out or used up than given. */
static void
permits_are_never_exceeded(void **state)
{
	uint64_t seed;

	UNUSED(state);
	for (seed = 1; seed <= 20; seed++) {
		struct world world;
		struct rng rng;
		int64_t now = S(10), dues[4096] = { 0 };
		unsigned i, k, n = 0, used = 0;

		rng_seed(&rng, seed);
		begin(&world, half_open);
		for (i = 0; i < 2000; i++) {
			unsigned out = 0;

			now += (int64_t)rng_below(&rng, 500) * NS_PER_MS;
			if (rng_below(&rng, 3) == 0)
				used += settle(&world, 3, 1, now);
			else if (check(&world, now).allow)
				dues[n++] = now + S(2);
			for (k = 0; k < n; k++)
				out += dues[k] > now;
			/* Those used up may be among those out. */
			assert_true(used <= 3);
			assert_true(out <= 3);
		}
		assert_int_equal(used, 3);
		world_end(&world);
	}
}

static const char *const patient = "\"state\":\"half_open\","
    "\"permits\":{\"agents\":{\"a1\":1},\"probe_ms\":60000}";

/* Something that only looks has the one permit; then it goes round. */
static void
a_probe_that_nobody_reports_on_goes_to_the_next_caller(void **state)
{
	struct world world;
	int i, allowed = 0;

	UNUSED(state);
	begin(&world, patient);
	assert_true(check(&world, S(10)).allow);
	assert_false(check(&world, S(11)).allow);
	assert_true(check(&world, S(12)).allow);
	for (i = 0; i < 100; i++)
		allowed += check(&world, S(13) + i * 10 * NS_PER_MS).allow;
	assert_in_range(allowed, 15, 20);
	/* It is one permit still. */
	assert_int_equal(settle(&world, 3, 1, S(14)), 1);
	assert_false(check(&world, S(20)).allow);
	world_end(&world);
}

/* Callers that wait long for a service that hangs do call. */
static void
who_calls_for_long_keeps_its_probe_as_long(void **state)
{
	struct world world;
	uint64_t generation = 0;

	UNUSED(state);
	begin(&world, patient);
	inflight_begin(world.breakers, STR(KEY), INFLIGHT_API, 2, 0, 1);
	IGNORE_RESULT(inflight_end_by_duration(world.breakers, STR(KEY),
	    &generation, 1, false, S(8), S(9)));
	assert_true(check(&world, S(10)).allow);
	assert_false(check(&world, S(21)).allow);
	assert_true(check(&world, S(23)).allow);
	assert_false(check(&world, S(24)).allow);
	world_end(&world);
}

static void
gates_of_circuits_that_are_not_half_open_are_forgotten(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, half_open);
	assert_true(check(&world, S(10)).allow);
	assert_int_equal(world.breakers->permit_pools.n, 1);
	admission_poll(world.breakers);
	assert_int_equal(world.breakers->permit_pools.n, 1);
	world_put(&world, 3, row(&world, "\"since\":0"));
	admission_poll(world.breakers);
	assert_int_equal(world.breakers->permit_pools.n, 0);
	world_end(&world);
}

/* -- without controllers -------------------------------------------------- */

static void
without_controllers_open_ends_after_its_grace(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world.config.silence_ms = 100;
	world_open(&world);
	world_put(&world, 2,
	    row(&world, "\"state\":\"open\",\"open_until\":5000000000"));
	/* As long as one may be found, it holds. */
	assert_false(check(&world, S(100)).allow);
	world_pause(&world, 300);
	assert_false(check(&world, S(5)).allow);
	assert_false(check(&world, S(5) + 300 * NS_PER_MS).allow);
	assert_true(check(&world, S(5) + 301 * NS_PER_MS).allow);
	/* What an operator forced stays. */
	world_put(&world, 3, row(&world, "\"mode\":\"forced_open\""));
	assert_false(check(&world, S(1000)).allow);
	/* For a time, it ends with its grace as well: nobody else ends it. */
	world_put(&world, 4, row(&world, "\"mode\":\"forced_open\","
	    "\"forced\":{\"until\":2000000000000}"));
	assert_false(check(&world, S(2000) + 300 * NS_PER_MS).allow);
	assert_true(check(&world, S(2000) + 301 * NS_PER_MS).allow);
	world_end(&world);
}

static void
without_controllers_circuits_close_where_told_to(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 0);
	world.config.silence_ms = 100;
	world.config.on_loss = "closed";
	world_open(&world);
	world_put(&world, 2,
	    row(&world, "\"state\":\"open\",\"open_until\":5000000000"));
	assert_false(check(&world, S(1)).allow);
	world_pause(&world, 300);
	assert_true(check(&world, S(1)).allow);
	world_end(&world);
}

/* -- a share of the calls -------------------------------------------------- */

static void
share(struct world *world, uint64_t revision, const char *percent)
{
	world_put(world, revision, arena_printf(world->arena,
	    "[{\"kind\":\"circuit\",\"key\":\"" KEY "\",\"value\":"
	    "{\"mode\":\"auto\",\"state\":\"half_open\",\"generation\":4,"
	    "\"permits\":{\"share\":%s}}}]", percent));
}

static void
a_share_of_the_calls_is_let_through_evenly(void **state)
{
	struct world world;
	unsigned let = 0;

	UNUSED(state);
	begin(&world, "\"since\":0");
	share(&world, 3, "12.5");
	for (unsigned i = 1; i <= 4000; i++) {
		let += check(&world, S(100)).allow;
		assert_true(llabs((long long)let * 8 - i) <= 24);
	}
	share(&world, 4, "0");
	assert_false(check(&world, S(100)).allow);
	world_end(&world);
}

static bool
is_let(struct world *world, unsigned caller)
{
	struct admission_result answer;
	char name[16];

	IGNORE_RESULT(snprintf(name, sizeof(name), "user-%u", caller));
	assert_true(admission_check(world->breakers, STR(KEY), str_from_c(name),
	    S(100), &answer));
	return answer.allow;
}

/* Who only looks at a circuit is none of those who pass, unless all do. */
static void
a_look_tells_whether_anybody_is_denied(void **state)
{
	struct admission_result answer;
	struct world world;

	UNUSED(state);
	begin(&world, "\"since\":0");
	share(&world, 3, "99");
	answer = admission_peek(world.breakers, STR(KEY),
	    state_cache_circuit(world.cache, STR(KEY)), S(100));
	assert_false(answer.allow);
	assert_string_equal(answer.reason, CIRCUIT_SHARE_REASON);
	share(&world, 4, "100");
	answer = admission_peek(world.breakers, STR(KEY),
	    state_cache_circuit(world.cache, STR(KEY)), S(100));
	assert_true(answer.allow);
	assert_string_equal(answer.reason, "");
	assert_int_equal(answer.state, ROW_HALF_OPEN);
	world_end(&world);
}

static void
those_who_are_in_stay_in_while_the_share_grows(void **state)
{
	static const char *const shares[] = { "5", "25", "43.5", "50", "99" };
	bool in[1000] = { false };
	struct world world;

	UNUSED(state);
	begin(&world, "\"since\":0");
	for (size_t i = 0; i < ARRAY_LEN(shares); i++) {
		unsigned let = 0;

		share(&world, 3 + i, shares[i]);
		for (unsigned k = 0; k < ARRAY_LEN(in); k++) {
			bool now = is_let(&world, k);

			assert_true(now || !in[k]);
			assert_int_equal(is_let(&world, k), now);
			in[k] = now;
			let += now;
		}
		assert_true(fabs(let - 10 * atof(shares[i])) < 50);
	}
	world_end(&world);
}

/* -- how probes ended ------------------------------------------------------ */

static void
told(struct world *world, uint64_t ok, uint64_t failed)
{
	struct value buckets;

	admission_report_probes(world->breakers, 20);
	buckets = buckets_flush(world->buckets, world->arena, 21);
	assert_int_equal(buckets.len, 1);
	assert_int_equal(wire_u64_or(buckets.items[0], "probes_ok", 0), ok);
	assert_int_equal(wire_u64_or(buckets.items[0], "probes_failed", 0),
	    failed);
}

/* One permit, and a report of many calls for it: what failed is no less of the
 * probe than of the calls, wherever it stands. */
static void
it_does_not_matter_which_outcomes_come_first(void **state)
{
	bool stale;

	UNUSED(state);
	for (int failed_first = 0; failed_first < 2; failed_first++) {
		struct world world;

		begin(&world, half_open);
		for (int i = 0; i < 3; i++) {
			assert_true(check(&world, S(20)).allow);
			for (int k = 0; k < 2; k++) {
				bool failed = k != failed_first;

				IGNORE_RESULT(admission_settle(world.breakers,
				    STR(KEY), 3, failed ? 12 : 8, failed, S(20),
				    &stale));
			}
		}
		told(&world, 1, 2);
		world_end(&world);
	}
}

/* They are counted apart, and errors may come first. */
static void
counted_calls_settle_the_permits_that_are_out(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, half_open);
	assert_true(check(&world, S(20)).allow);
	assert_true(check(&world, S(20)).allow);
	assert_int_equal(admission_settle_counts(world.breakers, STR(KEY), 1, 0,
			     S(20)),
	    3);
	assert_int_equal(admission_settle_counts(world.breakers, STR(KEY), 0, 1,
			     S(20)),
	    3);
	assert_int_equal(admission_settle_counts(world.breakers, STR(KEY), 1, 0,
			     S(20)),
	    3);
	told(&world, 1, 1);
	world_end(&world);
}

static void
where_nobody_asks_the_calls_that_go_on_are_the_probes(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, half_open);
	/* Some may have begun before it was half open. */
	assert_int_equal(admission_settle_counts(world.breakers, STR(KEY), 50,
			     50, S(18)),
	    0);
	assert_int_equal(admission_settle_counts(world.breakers, STR(KEY), 50,
			     0, S(20)),
	    3);
	told(&world, 3, 0);
	assert_false(check(&world, S(20)).allow); /* all three are used up */
	world_end(&world);
}

static void
a_call_that_was_not_made_gives_its_permit_back(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, half_open);
	for (int i = 0; i < 3; i++)
		assert_true(check(&world, S(20)).allow);
	assert_false(check(&world, S(20)).allow);
	assert_int_equal(admission_release(world.breakers, STR(KEY), 2, 1,
			     S(20)),
	    0);
	assert_int_equal(admission_release(world.breakers, STR(KEY), 3, 1,
			     S(20)),
	    1);
	assert_true(check(&world, S(20)).allow);
	assert_int_equal(admission_release(world.breakers, STR(KEY), 3, 9,
			     S(20)),
	    3);
	world_end(&world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
		    a_circuit_is_found_by_its_key_or_the_end_of_one),
		cmocka_unit_test(an_open_circuit_says_when_to_come_again),
		cmocka_unit_test(what_is_forced_rules),
		cmocka_unit_test(what_is_in_shadow_denies_nothing),
		cmocka_unit_test(no_more_permits_than_given_are_handed_out),
		cmocka_unit_test(outcomes_settle_only_permits_that_are_out),
		cmocka_unit_test(outcomes_of_an_old_generation_are_stale),
		cmocka_unit_test(a_new_generation_has_its_own_permits),
		cmocka_unit_test(
		    a_restarted_agent_gets_no_permits_of_a_generation_before_it),
		cmocka_unit_test(permits_are_never_exceeded),
		cmocka_unit_test(
		    gates_of_circuits_that_are_not_half_open_are_forgotten),
		cmocka_unit_test(
		    a_probe_that_nobody_reports_on_goes_to_the_next_caller),
		cmocka_unit_test(who_calls_for_long_keeps_its_probe_as_long),
		cmocka_unit_test(without_controllers_open_ends_after_its_grace),
		cmocka_unit_test(
		    without_controllers_circuits_close_where_told_to),
		cmocka_unit_test(a_share_of_the_calls_is_let_through_evenly),
		cmocka_unit_test(
		    those_who_are_in_stay_in_while_the_share_grows),
		cmocka_unit_test(a_look_tells_whether_anybody_is_denied),
		cmocka_unit_test(it_does_not_matter_which_outcomes_come_first),
		cmocka_unit_test(counted_calls_settle_the_permits_that_are_out),
		cmocka_unit_test(
		    where_nobody_asks_the_calls_that_go_on_are_the_probes),
		cmocka_unit_test(
		    a_call_that_was_not_made_gives_its_permit_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
