/* Agents that are gone for long are forgotten, by the leader. */
#include "unit/controller/fixture.h"
#include "controller/agents/gc.h"

static struct controller_config config;

/* Two agents that enrolled long ago; n2 is heard of still. */
static void
begin(bool leads)
{
	config = (struct controller_config){ .id = 1, .forget_s = 3600 };
	m.rt.config = &config;
	m.registry = keep_alive(agent_registry_new(&m.rt));
	m.leads = leads;
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n2\",\"region\":\"eu\"}"));
	IGNORE_RESULT(liveness_touch(m.registry, STR("n2"), 0));
	agent_gc_start(&m.rt, &m.replica, m.registry);
}

static void
end(void)
{
	keep_alive(m.timer);
}

static bool
is_there(const char *agent)
{
	return value_defined(row_of(m.f, STATE_TABLE_AGENT, agent));
}

static void
who_is_gone_for_long_is_forgotten(void **state)
{
	UNUSED(state);
	begin(true);
	/* A new leader hears first who is there. */
	for (int i = 0; i < 6; i++) {
		ring();
		work();
	}
	assert_int_equal(m.n_log, 0);
	ring();
	work();
	assert_int_equal(m.n_log, 1);
	log_apply_all();
	assert_false(is_there("n1"));
	assert_true(is_there("n2"));
	assert_text(row_of(m.f, STATE_TABLE_AUDIT, "0"), "note",
	    "n1: gone for long");
	end();
}

/* However many of them there are. */
static void
who_lives_hides_nobody_who_is_gone(void **state)
{
	UNUSED(state);
	begin(true);
	for (int i = 0; i < 100; i++) {
		struct value args = json(m.f,
		    "{\"agent\":\"a%d\",\"region\":\"eu\"}", i);

		does(m.f, STATE_REGISTER_AGENT, args);
		IGNORE_RESULT(liveness_touch(m.registry,
		    str_from_c(arena_printf(m.f->arena, "a%d", i)), 0));
	}
	for (int i = 0; i < 7; i++) {
		ring();
		work();
	}
	log_apply_all();
	assert_false(is_there("n1"));
	assert_true(is_there("a99"));
	end();
}

static void
who_came_back_meanwhile_stays(void **state)
{
	UNUSED(state);
	begin(true);
	for (int i = 0; i < 7; i++) {
		ring();
		work();
	}
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	log_apply_all();
	assert_true(is_there("n1"));
	end();
}

static void
only_the_leader_forgets(void **state)
{
	UNUSED(state);
	begin(false);
	for (int i = 0; i < 20; i++) {
		ring();
		work();
	}
	assert_int_equal(m.n_log, 0);
	end();
}

static void
who_enrolled_lately_stays(void **state)
{
	UNUSED(state);
	m.f->now = clock_wall_ns() - 60 * NS_PER_S;
	begin(true);
	for (int i = 0; i < 20; i++) {
		ring();
		work();
	}
	assert_int_equal(m.n_log, 0);
	end();
}

static void
who_was_deleted_is_known_as_such(void **state)
{
	UNUSED(state);
	begin(true);
	assert_false(agent_is_unregistered(&m.replica, STR("n1")));
	does(m.f, STATE_DELETE_AGENT, json(m.f, "{\"agent\":\"n1\"}"));
	assert_true(agent_is_unregistered(&m.replica, STR("n1")));
	assert_false(agent_is_unregistered(&m.replica, STR("n2")));
	end();
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_MEMBER(who_is_gone_for_long_is_forgotten),
		WITH_MEMBER(who_lives_hides_nobody_who_is_gone),
		WITH_MEMBER(who_came_back_meanwhile_stays),
		WITH_MEMBER(only_the_leader_forgets),
		WITH_MEMBER(who_enrolled_lately_stays),
		WITH_MEMBER(who_was_deleted_is_known_as_such),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
