/* Tests the lease of a named actuator, and the takeover when it gains the lease. */
#include "unit/agent/actuator/common.h"

#include <unistd.h>

TEST(named_agent_needs_a_confirmed_lease)
{
	struct fixture fixture;
	struct value items[16];

	begin(&fixture, "true");
	publish(&fixture, 4, 7, "");
	assert_true(actuator_has_new_claims(fixture.actuator));
	assert_int_equal(claimed_revision(&fixture), 0);
	assert_false(actuator_has_new_claims(fixture.actuator));
	fixture_run_for(&fixture, 100);
	assert_int_equal(runs(&fixture, items), 0);
	refresh_with_lease(&fixture);
	wait_runs(&fixture, 1, items);
	fixture_stop(&fixture);
}

static bool
has_applied(struct fixture *fixture)
{
	return claimed_revision(fixture) != 0;
}

static struct value
observe_counts(struct fixture *fixture, uint64_t requested, uint64_t replicas)
{
	assert_true(actuator_record_replicas(fixture->actuator, STR(KEY), requested, replicas,
	    ACTUATOR_READY_UNKNOWN));
	return actuator_observations(fixture->actuator, fixture->arena).items[0];
}

/* Applies 7 replicas, and restarts the agent, which ends its lease. */
static void
begin_without_lease(struct fixture *fixture)
{
	begin(fixture, "true");
	decide(fixture, 4, 7, "");
	fixture_run_until(fixture, has_applied);
	fixture_close(fixture);
	fixture_open(fixture);
	publish(fixture, 4, 7, "");
}

TEST(size_set_without_lease_starts_a_takeover)
{
	struct fixture fixture;
	struct value items[16];
	uint64_t first, id;

	begin_without_lease(&fixture);
	first = wire_u64_or(observe_counts(&fixture, 3, 7), "takeover", 0);
	assert_int_not_equal(first, 0);
	id = wire_u64_or(observe_counts(&fixture, ACTUATOR_READY_UNKNOWN, 15), "takeover", 0);
	assert_int_not_equal(id, first);
	decide(&fixture, 5, 6, ""); /* This decision does not start from 15. */
	assert_int_equal(wire_u64_or(observe_counts(&fixture, 15, 15), "takeover", 0), id);
	fixture_set_state(&fixture, 6,
	    arena_printf(fixture.arena,
		"[{\"kind\":\"target\",\"key\":\"" KEY "\",\"value\":{\"desired\":16,"
		"\"revision\":6,\"takeover\":%d,\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}]",
		(int)id));
	refresh_with_lease(&fixture);
	wait_runs(&fixture, 2, items);
	assert_int_equal(wire_u64_or(items[1], "desired", 0), 16);
	fixture_stop(&fixture);
}

TEST(unchanged_size_and_lost_replicas_need_no_takeover)
{
	struct fixture fixture;

	begin_without_lease(&fixture);
	assert_false(value_defined(wire_get(observe_counts(&fixture, 7, 7), "takeover")));
	assert_false(value_defined(wire_get(observe_counts(&fixture, ACTUATOR_READY_UNKNOWN, 0),
	    "takeover")));
	refresh_with_lease(&fixture);
	observe_counts(&fixture, 7, 7);
	/* Under the lease, a lower count is drift, and so are replicas that nobody requested. */
	assert_false(value_defined(wire_get(observe_counts(&fixture, 3, 3), "takeover")));
	assert_false(value_defined(wire_get(observe_counts(&fixture, 7, 15), "takeover")));
	/* Without a requested count, only a person explains more replicas than were reached. */
	assert_true(value_defined(wire_get(observe_counts(&fixture, ACTUATOR_READY_UNKNOWN, 15),
	    "takeover")));
	fixture_stop(&fixture);
}

TEST(count_raised_under_the_lease_starts_a_takeover)
{
	struct fixture fixture;
	uint64_t id;

	begin(&fixture, "true");
	decide(&fixture, 4, 7, "");
	fixture_run_until(&fixture, has_applied);
	refresh_with_lease(&fixture);
	assert_false(value_defined(wire_get(observe_counts(&fixture, 7, 7), "takeover")));
	id = wire_u64_or(observe_counts(&fixture, 15, 7), "takeover", 0);
	assert_int_not_equal(id, 0);
	assert_int_equal(wire_u64_or(observe_counts(&fixture, 15, 15), "takeover", 0), id);
	fixture_stop(&fixture);
}

TEST(gained_lease_waits_for_an_observation)
{
	struct fixture fixture;
	struct value items[16];

	begin_without_lease(&fixture);
	fixture.config.observe_command = shell(&fixture, observe_argv, "echo '{\"replicas\":15}'");
	decide(&fixture, 5, 6, "");
	fixture_run_until(&fixture, was_observed);
	fixture_run_for(&fixture, 100);
	assert_int_equal(runs(&fixture, items), 1);
	fixture_stop(&fixture);
}

static bool
is_settled(struct fixture *fixture)
{
	return actuator_settled_revision(fixture->actuator) == 5;
}

TEST(former_holder_settles_when_its_run_has_ended)
{
	struct fixture fixture;

	begin(&fixture, "while [ -e $0/runs ]; do sleep 0.05; done");
	decide(&fixture, 4, 7, "");
	wanted = 1;
	fixture_run_until(&fixture, has_wanted_runs);
	fixture_set_state(&fixture, 5,
	    "[{\"kind\":\"target\",\"key\":\"" KEY "\","
	    "\"value\":{\"desired\":3,\"revision\":5,\"fence\":5,\"spec\":{"
	    "\"actuator\":{\"agent\":\"a2\"}}}}]");
	actuator_refresh(fixture.actuator);
	assert_int_equal(actuator_settled_revision(fixture.actuator), 0);
	assert_int_equal(unlink(arena_printf(fixture.arena, "%s/runs", fixture.config.data_dir)),
	    0);
	fixture_run_until(&fixture, is_settled);
	fixture_stop(&fixture);
}

TEST(claims_beyond_one_message_take_turns)
{
	struct buf rows = { 0 };
	struct fixture fixture;

	fixture_start(&fixture, 0);
	fixture_open(&fixture);
	for (int i = 0; i < WIRE_LEASES_MAX + 3; i++)
		buf_printf(&rows,
		    "%c{\"kind\":\"target\",\"key\":\"" KEY "%d\",\"value\":{"
		    "\"desired\":1,\"revision\":1,\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}",
		    i == 0 ? '[' : ',', i);
	buf_add_byte(&rows, ']');
	fixture_set_state(&fixture, 1, buf_cstr(&rows));
	actuator_refresh(fixture.actuator);
	for (int round = 0; round < 4; round++)
		assert_int_equal(actuator_lease_claims(fixture.actuator, false, fixture.arena).len,
		    round % 2 == 0 ? WIRE_LEASES_MAX : 3);
	assert_int_equal(actuator_lease_claims(fixture.actuator, true, fixture.arena).len, 0);
	buf_fini(&rows);
	fixture_stop(&fixture);
}
