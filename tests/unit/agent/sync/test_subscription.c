/* The feed over real sockets: what an agent knows, and whom it listens to. */
#include "unit/agent/fixture.h"
#include "agent/sync/internal.h"

#define CLOSED_ROW \
	"{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":3," \
	"\"revision\":5}"
#define PAYMENTS "eu/shop/circuit/payments"
#define CHANGE(value) \
	"[{\"kind\":\"circuit\",\"key\":\"" PAYMENTS "\",\"value\":" value "}]"

static const char *const open_row =
    CHANGE("{\"state\":\"open\",\"mode\":\"auto\",\"generation\":3}");

static struct str
state_of(struct world *world, const char *key)
{
	return wire_str_or(state_cache_get(world->cache, "circuit",
	    str_from_c(key)), "state", STR("none"));
}

#define assert_state(world, key, text) \
	assert_true(str_eq_c(state_of(world, key), text))

/* An agent that has caught up with `n` controllers at revision 5. */
static void
begin(struct world *world, size_t n)
{
	world_start(world, n);
	world->revision = 5;
	world->rows = CHANGE(CLOSED_ROW);
	world_open(world);
	world_run(world, world_caught_up);
}

static void
an_agent_catches_up_and_follows(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	assert_state(&world, PAYMENTS, "closed");
	world.revision = 8;
	world.rows = "[]"; /* it must not ask */
	world_publish(&world, 5, 8, open_row);
	world_run(&world, world_caught_up);
	assert_state(&world, PAYMENTS, "open");
	assert_int_equal(world.fakes[0].asked[WIRE_CATCH_UP], 1);
	world_run(&world, world_acked);
	assert_int_equal(world.refused, 0);
	/* The same again, and an older one, change nothing. */
	world_publish(&world, 5, 8, CHANGE("null"));
	world_publish(&world, 3, 7, CHANGE("null"));
	world_pause(&world, 300);
	assert_state(&world, PAYMENTS, "open");
	world_end(&world);
}

static bool
is_in_sync(struct world *world)
{
	return agent_state_is_synced(world->state);
}

static void
an_agent_of_an_empty_state_is_in_sync(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.stream = "*";
	world_open(&world);
	world_run(&world, is_in_sync);
	assert_int_equal(state_cache_timeline(world.cache), 1);
	assert_int_equal(state_cache_revision(world.cache), 0);
	world_end(&world);
}

static bool
gap_was_seen(struct world *world)
{
	return metric_value(world->runtime->metrics, METRIC_FEED_GAPS, NULL,
	    NULL) > 0;
}

static void
a_gap_is_filled_by_asking(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	world.fakes[0].mute = true; /* only the publication tells */
	world.rows = open_row;
	world.revision = 9;
	world_publish(&world, 7, 9, "[]"); /* 7 was lost */
	world_run(&world, world_caught_up);
	assert_true(gap_was_seen(&world));
	assert_state(&world, PAYMENTS, "open");
	world_end(&world);
}

static void
a_lost_last_message_is_noticed_by_the_tick(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	world.rows = open_row;
	world.revision = 6; /* nothing is published */
	world_run(&world, world_caught_up);
	assert_state(&world, PAYMENTS, "open");
	assert_false(gap_was_seen(&world));
	world_end(&world);
}

static void
a_long_answer_comes_in_parts(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.parts = true;
	world.revision = 4;
	world.rows = "["
	    "{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":{\"version\":1}},"
	    "{\"kind\":\"target\",\"key\":\"eu/a/deployment/b\",\"value\":"
	    "{\"desired\":3,\"revision\":4}},"
	    "{\"kind\":\"circuit\",\"key\":\"" PAYMENTS
	    "\",\"value\":" CLOSED_ROW "}]";
	world_open(&world);
	world_run(&world, world_caught_up);
	assert_int_equal(world.fakes[0].asked[WIRE_CATCH_UP], 3);
	assert_state(&world, PAYMENTS, "closed");
	assert_int_equal(wire_u64_or(state_cache_get(world.cache, "target",
	    STR("eu/a/deployment/b")), "desired", 0), 3);
	world_end(&world);
}

static bool
refusal_was_told(struct world *world)
{
	return world->refused == 6;
}

static void
a_refused_change_keeps_the_last_good_state_and_is_told(void **state)
{
	struct world world;
	unsigned asked;

	UNUSED(state);
	begin(&world, 1);
	world.revision = 6;
	world.rows = CHANGE("{\"state\":\"ajar\",\"mode\":\"auto\","
	    "\"generation\":3}");
	world_publish(&world, 5, 6, world.rows);
	world_run(&world, refusal_was_told);
	assert_non_null(strstr(world.why, PAYMENTS));
	assert_non_null(strstr(world.why, "state"));
	assert_int_equal(world.acked, 5);
	assert_state(&world, PAYMENTS, "closed");
	/* It is not asked for again and again ... */
	asked = world.fakes[0].asked[WIRE_CATCH_UP];
	world_pause(&world, 500);
	assert_int_equal(world.fakes[0].asked[WIRE_CATCH_UP], asked);
	/* ... until there is something newer, and that is good. */
	world.revision = 7;
	world.rows = open_row;
	world_run(&world, world_acked);
	assert_int_equal(world.refused, 0);
	assert_state(&world, PAYMENTS, "open");
	world_end(&world);
}

static void
an_older_generation_is_not_listened_to(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.generation = 4;
	world.revision = 5;
	world.rows = CHANGE(CLOSED_ROW);
	world_open(&world);
	world_run(&world, world_caught_up);
	world.generation = 3;
	world.revision = 50;
	world_publish(&world, 5, 50, open_row);
	world_pause(&world, 1500);
	assert_int_equal(state_cache_revision(world.cache), 5);
	assert_false(connectivity_has_leader(world.connectivity));
	/* A newer one replaces everything, even at a lower revision. */
	world.generation = 5;
	world.revision = 2;
	world.rows = open_row;
	world_run(&world, world_caught_up);
	assert_int_equal(state_cache_timeline(world.cache), 5);
	assert_state(&world, PAYMENTS, "open");
	world_end(&world);
}

static void
another_cluster_is_not_obeyed(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	log_init("test", LOG_TEXT, LOG_ERROR + 1);
	world.cluster = "decaf";
	world.revision = 70;
	world.rows = open_row;
	world_publish(&world, 5, 70, open_row);
	world_pause(&world, 1500);
	assert_int_equal(state_cache_revision(world.cache), 5);
	assert_state(&world, PAYMENTS, "closed");
	assert_false(connectivity_has_leader(world.connectivity));
	world_end(&world);
}

/* -- which controller ----------------------------------------------------- */

static size_t
controller_of(struct world *world)
{
	struct arena *arena = arena_new();
	struct str url = wire_str_or(agent_sync_status(world->sync, arena),
	    "controller", STR(""));
	size_t i;

	for (i = 0; i < world->n_fakes; i++)
		if (str_eq_c(url, world->runtime->urls[i].feed))
			break;
	arena_free(arena);
	return i;
}

static size_t was_at;

static bool
moved_and_fresh(struct world *world)
{
	return controller_of(world) != was_at &&
	    connectivity_has_leader(world->connectivity) && world_caught_up(world);
}

static void
an_agent_leaves_a_controller_that_hears_no_leader(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 2);
	was_at = controller_of(&world);
	world.fakes[was_at].leader_ms = 5000;
	world_run(&world, moved_and_fresh);
	assert_int_equal((int)metric_value(world.runtime->metrics,
	    METRIC_FEED_MOVES, NULL, NULL), 1);
	/* What the other one knows is caught up with. */
	world.revision = 6;
	world.rows = open_row;
	world_run(&world, world_acked);
	assert_state(&world, PAYMENTS, "open");
	world_end(&world);
}

static void
an_agent_leaves_a_silent_controller(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 2);
	was_at = controller_of(&world);
	world.fakes[was_at].mute = true;
	world_run(&world, moved_and_fresh);
	world_end(&world);
}

static void
an_agent_that_cannot_enrol_catches_up_all_the_same(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.no_leader = true;
	world.config.silence_ms = 60000;
	world_open(&world);
	world_pause(&world, 3500); /* several ticks */
	assert_int_equal(world.fakes[0].asked[WIRE_ENROL], 1);
	world.revision = 5;
	world.rows = CHANGE(CLOSED_ROW);
	world_run(&world, world_acked);
	assert_state(&world, PAYMENTS, "closed");
	world_end(&world);
}

static bool
enrolled_twice(struct world *world)
{
	return world->fakes[0].asked[WIRE_ENROL] == 2;
}

static void
an_agent_that_was_deleted_enrols_again_at_once(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	world_run(&world, world_acked);
	assert_int_equal(world.fakes[0].asked[WIRE_ENROL], 1);
	world.deleted = true;
	world.revision = 6; /* which it acknowledges */
	world_run(&world, enrolled_twice);
	assert_false(world.deleted);
	world_end(&world);
}

static void
a_region_without_a_stream_follows_that_of_all(void **state)
{
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.stream = "*";
	world.revision = 5;
	world.rows = "[{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":"
	    "{\"version\":2}}]";
	world_open(&world);
	world_run(&world, world_acked);
	assert_int_equal(wire_u64_or(state_cache_get(world.cache, "bundle",
	    STR("eu")), "version", 0), 2);
	world_end(&world);
}

static bool
knows_why(struct world *world)
{
	struct value tried = wire_get(agent_sync_status(world->sync, world->arena),
	    "tried");

	return tried.tag == VALUE_ARRAY && tried.len == 1 &&
	    wire_str_or(tried.items[0], "why", STR("")).len != 0;
}

static bool
tried_nobody(struct world *world)
{
	return !value_defined(wire_get(agent_sync_status(world->sync, world->arena),
	    "tried"));
}

static void
an_agent_says_whom_it_cannot_reach_and_why(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	assert_true(tried_nobody(&world));
	world.fakes[0].mute = true;
	world_run(&world, knows_why);
	world.fakes[0].mute = false;
	world_run(&world, tried_nobody);
	world_end(&world);
}

static bool acknowledged;

static void
on_goodbye_acknowledged(void *arg)
{
	*(bool *)arg = true;
}

static bool
said_goodbye(struct world *world)
{
	return world->bye && acknowledged;
}

static void
an_agent_starts_without_any_controller(void **state)
{
	struct world world;
	size_t i;

	UNUSED(state);
	world_start(&world, 2);
	world_directory(&world);
	world.revision = 5;
	world.rows = CHANGE(CLOSED_ROW);
	world_open(&world);
	world_run(&world, world_acked);
	world_pause(&world, 1100); /* it is written within a second */
	world_close(&world);
	for (i = 0; i < world.n_fakes; i++)
		world.fakes[i].mute = true;
	world_open(&world);
	assert_int_equal(state_cache_revision(world.cache), 5);
	assert_state(&world, PAYMENTS, "closed");
	world_end(&world);
}

static bool
has_twin(struct world *world)
{
	return value_defined(wire_get(agent_sync_status(world->sync, world->arena),
	    "twin"));
}

static bool
must_wait(struct world *world)
{
	return connectivity_id_is_taken(world->connectivity);
}

/* Its own last start has the id for some seconds more. */
static void
a_restart_is_no_second_agent(void **state)
{
	static const char *hook[] = { "true", NULL };
	struct world world;

	UNUSED(state);
	world_start(&world, 1);
	world.config.on_scale = (struct config_texts){ hook, 1 };
	world.id_taken = world.id_waits = true;
	world_open(&world);
	world_run(&world, must_wait);
	assert_false(connectivity_owns_id(world.connectivity));
	assert_false(has_twin(&world));
	world.id_waits = false; /* that speaks: there are two */
	world_run(&world, has_twin);
	world_end(&world);
}

static void
an_agent_that_stops_says_goodbye(void **state)
{
	struct world world;

	UNUSED(state);
	begin(&world, 1);
	world_run(&world, world_acked);
	agent_sync_goodbye(world.sync, on_goodbye_acknowledged, &acknowledged);
	world_run(&world, said_goodbye);
	world_end(&world);
}

/* -- reports -------------------------------------------------------------- */

static bool
all_got_reports(struct world *world)
{
	size_t i;

	for (i = 0; i < world->n_fakes; i++)
		if (world->fakes[i].reports < 3)
			return false;
	return true;
}

static void
closed_buckets_go_to_every_controller_once(void **state)
{
	struct world world;
	uint64_t requests = 0, seqs = 0;
	struct outcome outcome = { .duration_ms = 12, .count = 1 };
	size_t i;
	uint32_t k;

	UNUSED(state);
	begin(&world, 3);
	for (i = 0; i < 7; i++)
		assert_true(buckets_add_outcome(world.buckets, STR(PAYMENTS),
		    &outcome, clock_wall_ns() / NS_PER_S));
	world_run(&world, all_got_reports);
	for (i = 0; i < world.n_reports; i++) {
		struct value buckets = wire_get(world.reports[i], "buckets");

		assert_int_equal(wire_u64_or(world.reports[i], "epoch", 0),
		    world.runtime->epoch);
		assert_int_equal(wire_u64_or(world.reports[i], "seq", 99),
		    seqs++);
		for (k = 0; k < buckets.len; k++)
			requests += wire_u64_or(buckets.items[k], "requests",
			    0);
	}
	assert_int_equal(requests, 7);
	world_end(&world);
}

static void
a_controller_that_was_away_gets_what_waited(void **state)
{
	struct world world;
	struct outcome outcome = { .duration_ms = 12, .count = 1 };
	const char *url;

	UNUSED(state);
	begin(&world, 1);
	url = arena_strdup(world.arena, world.runtime->urls[0].report);
	bus_close(world.fakes[0].pull);
	world.fakes[0].pull = NULL;
	world_pause(&world, 300);
	assert_true(buckets_add_outcome(world.buckets, STR(PAYMENTS), &outcome,
	    clock_wall_ns() / NS_PER_S));
	world_pause(&world, 3000);
	assert_int_equal(world.n_reports, 0);
	world_reopen_pull(&world.fakes[0], url);
	world_run(&world, all_got_reports);
	/* The first of them, not only those since it is back. */
	assert_int_equal(wire_u64_or(world.reports[0], "seq", 99), 0);
	world_end(&world);
}

/* A thousand that come back at once take a minute or two to be greeted. */
static void
patience_grows_with_controllers_that_are_there(void **state)
{
	static const uint64_t gone[] = { 1, 2, 3, 4, 4, 4 };
	static const uint64_t there[] = { 4, 8, 16, 32, 32, 32 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(gone); i++) {
		assert_int_equal(subscription_timeout_factor(i, false), gone[i]);
		assert_int_equal(subscription_timeout_factor(i, true), there[i]);
	}
	assert_int_equal(subscription_timeout_factor(UINT64_MAX, true), 32);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_agent_catches_up_and_follows),
		cmocka_unit_test(
		    patience_grows_with_controllers_that_are_there),
		cmocka_unit_test(an_agent_of_an_empty_state_is_in_sync),
		cmocka_unit_test(a_gap_is_filled_by_asking),
		cmocka_unit_test(a_lost_last_message_is_noticed_by_the_tick),
		cmocka_unit_test(a_long_answer_comes_in_parts),
		cmocka_unit_test(
		    a_refused_change_keeps_the_last_good_state_and_is_told),
		cmocka_unit_test(an_older_generation_is_not_listened_to),
		cmocka_unit_test(another_cluster_is_not_obeyed),
		cmocka_unit_test(
		    an_agent_leaves_a_controller_that_hears_no_leader),
		cmocka_unit_test(an_agent_leaves_a_silent_controller),
		cmocka_unit_test(
		    an_agent_that_cannot_enrol_catches_up_all_the_same),
		cmocka_unit_test(
		    an_agent_that_was_deleted_enrols_again_at_once),
		cmocka_unit_test(a_region_without_a_stream_follows_that_of_all),
		cmocka_unit_test(an_agent_says_whom_it_cannot_reach_and_why),
		cmocka_unit_test(an_agent_starts_without_any_controller),
		cmocka_unit_test(a_restart_is_no_second_agent),
		cmocka_unit_test(an_agent_that_stops_says_goodbye),
		cmocka_unit_test(closed_buckets_go_to_every_controller_once),
		cmocka_unit_test(a_controller_that_was_away_gets_what_waited),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
