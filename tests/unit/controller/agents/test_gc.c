/* Tests the leader's garbage collection of expired agents. */
#include "unit/controller/fixture.h"
#include "controller/agents/gc.h"

static struct controller_config config;

/* Registers two agents long ago. Only n2 is alive. */
static void
begin(bool is_leader)
{
	config = (struct controller_config){ .id = 1, .agent_ttl_s = 3600 };
	m.rt.config = &config;
	m.registry = keep_alive(agent_registry_new(&m.rt));
	m.is_leader = is_leader;
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n2\",\"region\":\"eu\"}"));
	IGNORE_RESULT(liveness_touch(m.registry, STR("eu/n2"), 0));
	agent_gc_start(&m.rt, &m.replica, m.registry);
}

static void
end(void)
{
	keep_alive(m.timer);
}

static bool
is_registered(const char *agent)
{
	return value_defined(row_of(m.f, STATE_TABLE_AGENT, agent));
}

static void
expired_agent_is_deleted(void **state)
{
	UNUSED(state);
	begin(true);
	/* A new leader first collects reports. */
	for (int i = 0; i < 6; i++) {
		fire_timer();
		run_jobs();
	}
	assert_int_equal(m.n_log, 0);
	fire_timer();
	run_jobs();
	assert_int_equal(m.n_log, 1);
	log_apply_all();
	assert_false(is_registered("n1"));
	assert_true(is_registered("n2"));
	assert_text(row_of(m.f, STATE_TABLE_AUDIT, "0"), "key", "eu/n1");
	end();
}

static void
many_live_agents_do_not_hide_an_expired_one(void **state)
{
	UNUSED(state);
	begin(true);
	for (int i = 0; i < 100; i++) {
		struct value args = json(m.f,
		    "{\"agent\":\"a%d\",\"region\":\"eu\"}", i);

		does(m.f, STATE_REGISTER_AGENT, args);
		IGNORE_RESULT(liveness_touch(m.registry,
		    str_from_c(arena_printf(m.f->arena, "eu/a%d", i)), 0));
	}
	for (int i = 0; i < 7; i++) {
		fire_timer();
		run_jobs();
	}
	log_apply_all();
	assert_false(is_registered("n1"));
	assert_true(is_registered("a99"));
	end();
}

static void
agent_that_registers_during_deletion_is_kept(void **state)
{
	UNUSED(state);
	begin(true);
	for (int i = 0; i < 7; i++) {
		fire_timer();
		run_jobs();
	}
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n1\",\"region\":\"eu\"}"));
	log_apply_all();
	assert_true(is_registered("n1"));
	end();
}

static void
live_agent_of_another_region_does_not_keep_an_id(void **state)
{
	UNUSED(state);
	begin(true);
	does(m.f, STATE_REGISTER_AGENT,
	    json(m.f, "{\"agent\":\"n2\",\"region\":\"us\"}"));
	assert_true(is_registered("us/n2"));
	for (int i = 0; i < 7; i++) {
		fire_timer();
		run_jobs();
	}
	log_apply_all();
	assert_false(is_registered("us/n2"));
	assert_true(is_registered("eu/n2"));
	end();
}

static void
follower_deletes_nothing(void **state)
{
	UNUSED(state);
	begin(false);
	for (int i = 0; i < 20; i++) {
		fire_timer();
		run_jobs();
	}
	assert_int_equal(m.n_log, 0);
	end();
}

static void
recently_registered_agent_is_kept(void **state)
{
	UNUSED(state);
	m.f->now = clock_wall_ns() - 60 * NS_PER_S;
	begin(true);
	for (int i = 0; i < 20; i++) {
		fire_timer();
		run_jobs();
	}
	assert_int_equal(m.n_log, 0);
	end();
}

static void
deleted_agent_is_unregistered(void **state)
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
		WITH_MEMBER(expired_agent_is_deleted),
		WITH_MEMBER(many_live_agents_do_not_hide_an_expired_one),
		WITH_MEMBER(agent_that_registers_during_deletion_is_kept),
		WITH_MEMBER(live_agent_of_another_region_does_not_keep_an_id),
		WITH_MEMBER(follower_deletes_nothing),
		WITH_MEMBER(recently_registered_agent_is_kept),
		WITH_MEMBER(deleted_agent_is_unregistered),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
