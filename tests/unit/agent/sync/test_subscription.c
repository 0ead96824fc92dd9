/* Tests the subscription and the reporter over real sockets: catch-up, gaps,
 * failover, registration and report delivery. */
#include "unit/agent/fixture.h"
#include "agent/sync/internal.h"
#include "api/node_status.h"

#define CLOSED_ROW \
	"{\"state\":\"closed\",\"mode\":\"auto\",\"generation\":3," \
	"\"revision\":5}"
#define PAYMENTS "eu/shop/circuit/payments"
#define CHANGE(value) "[{\"kind\":\"circuit\",\"key\":\"" PAYMENTS "\",\"value\":" value "}]"

static const char *const open_row =
    CHANGE("{\"state\":\"open\",\"mode\":\"auto\",\"generation\":3}");

static struct str
circuit_state(struct fixture *fixture, const char *key)
{
	return wire_str_or(state_cache_get(fixture->cache, "circuit", str_from_c(key)), "state",
	    STR("none"));
}

#define assert_state(fixture, key, text) assert_true(str_eq_c(circuit_state(fixture, key), text))

/* Starts an agent with `n` controllers and waits until it has revision 5. */
static void
begin(struct fixture *fixture, size_t n)
{
	fixture_start(fixture, n);
	fixture->revision = 5;
	fixture->rows = CHANGE(CLOSED_ROW);
	fixture_open(fixture);
	fixture_run_until(fixture, fixture_caught_up);
}

TEST(an_agent_catches_up_and_follows)
{
	struct fixture fixture;

	begin(&fixture, 1);
	assert_state(&fixture, PAYMENTS, "closed");
	fixture.revision = 8;
	fixture.rows = "[]"; /* A catch-up would now return the wrong state. */
	fixture_publish(&fixture, 5, 8, open_row);
	fixture_run_until(&fixture, fixture_caught_up);
	assert_state(&fixture, PAYMENTS, "open");
	assert_int_equal(fixture.fakes[0].requests[WIRE_CATCH_UP], 1);
	fixture_run_until(&fixture, fixture_acked);
	assert_int_equal(fixture.refused, 0);
	/* A duplicate and an older publication change nothing. */
	fixture_publish(&fixture, 5, 8, CHANGE("null"));
	fixture_publish(&fixture, 3, 7, CHANGE("null"));
	fixture_run_for(&fixture, 300);
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

static bool
is_in_sync(struct fixture *fixture)
{
	return agent_state_is_synced(fixture->state);
}

/* The handshakes of a thousand reconnecting agents take a minute or two. */
TEST(reachable_controller_gets_longer_timeout)
{
	static const uint64_t unreachable[] = { 1, 2, 3, 4, 4, 4 };
	static const uint64_t reachable[] = { 4, 8, 16, 32, 32, 32 };

	for (size_t i = 0; i < ARRAY_LEN(unreachable); i++) {
		assert_int_equal(subscription_timeout_factor(i, false), unreachable[i]);
		assert_int_equal(subscription_timeout_factor(i, true), reachable[i]);
	}
	assert_int_equal(subscription_timeout_factor(UINT64_MAX, true), 32);
}

TEST(an_agent_of_an_empty_state_is_in_sync)
{
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.stream = "*";
	fixture_open(&fixture);
	fixture_run_until(&fixture, is_in_sync);
	assert_int_equal(state_cache_timeline(fixture.cache), 1);
	assert_int_equal(state_cache_revision(fixture.cache), 0);
	fixture_stop(&fixture);
}

static bool
gap_was_seen(struct fixture *fixture)
{
	return metric_value(fixture->runtime->metrics, METRIC_FEED_GAPS, NULL, NULL) > 0;
}

TEST(gap_triggers_catch_up)
{
	struct fixture fixture;

	begin(&fixture, 1);
	fixture.fakes[0].silent = true; /* Only the publication can reveal the gap. */
	fixture.rows = open_row;
	fixture.revision = 9;
	fixture_publish(&fixture, 7, 9, "[]"); /* Revision 7 was lost. */
	fixture_run_until(&fixture, fixture_caught_up);
	assert_true(gap_was_seen(&fixture));
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

static bool
has_revision_9(struct fixture *fixture)
{
	return state_cache_revision(fixture->cache) == 9;
}

TEST(publication_that_overtakes_a_catch_up_is_applied_after_it)
{
	struct fixture fixture;

	begin(&fixture, 1);
	fixture.fakes[0].silent = true;
	fixture.revision = 7; /* No catch-up goes beyond this. */
	fixture_publish(&fixture, 7, 9, open_row);
	fixture_run_until(&fixture, has_revision_9);
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

TEST(heartbeat_reveals_lost_publication)
{
	struct fixture fixture;

	begin(&fixture, 1);
	fixture.rows = open_row;
	fixture.revision = 6; /* Nothing is published. */
	fixture_run_until(&fixture, fixture_caught_up);
	assert_state(&fixture, PAYMENTS, "open");
	assert_false(gap_was_seen(&fixture));
	fixture_stop(&fixture);
}

TEST(catch_up_is_paginated)
{
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.paginate = true;
	fixture.revision = 4;
	fixture.rows = "["
		       "{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":{\"version\":1}},"
		       "{\"kind\":\"target\",\"key\":\"eu/a/deployment/b\",\"value\":"
		       "{\"desired\":3,\"revision\":4}},"
		       "{\"kind\":\"circuit\",\"key\":\"" PAYMENTS "\",\"value\":" CLOSED_ROW "}]";
	fixture_open(&fixture);
	fixture_run_until(&fixture, fixture_caught_up);
	assert_int_equal(fixture.fakes[0].requests[WIRE_CATCH_UP], 3);
	assert_state(&fixture, PAYMENTS, "closed");
	assert_int_equal(wire_u64_or(state_cache_get(fixture.cache, "target",
					 STR("eu/a/deployment/b")),
			     "desired", 0),
	    1); /* Only its summary is kept. */
	fixture_stop(&fixture);
}

#define WEB "eu/a/deployment/web"
#define WEB_ON(agent, fields) \
	"[{\"kind\":\"target\",\"key\":\"" WEB "\",\"value\":{" fields \
	",\"spec\":{\"actuator\":{\"agent\":\"" agent "\"}}}}]"

static bool
has_the_count(struct fixture *fixture)
{
	return state_cache_target(fixture->cache, STR(WEB))->desired == 7 &&
	    agent_sync_is_current(fixture->sync);
}

TEST(agent_that_gets_a_target_changes_to_the_full_feed)
{
	struct fixture fixture;

	begin(&fixture, 1);
	assert_true(state_cache_is_summary(fixture.cache));
	fixture.revision = 6;
	fixture.rows = WEB_ON("a1", "\"desired\":7,\"revision\":6");
	fixture_publish(&fixture, 5, 6, WEB_ON("a1", "\"summary\":true,\"desired\":1"));
	fixture_run_until(&fixture, has_the_count);
	assert_false(state_cache_is_summary(fixture.cache));
	/* Only a heartbeat of the full feed can reveal this change. */
	fixture.revision = 7;
	fixture.rows = WEB_ON("a2", "\"desired\":8,\"revision\":7");
	fixture_run_until(&fixture, fixture_caught_up);
	assert_int_equal(state_cache_target(fixture.cache, STR(WEB))->desired, 1);
	fixture_stop(&fixture);
}

static bool
rejection_was_reported(struct fixture *fixture)
{
	return fixture->refused == 6;
}

TEST(invalid_update_is_rejected_and_reported)
{
	struct fixture fixture;
	unsigned requests;

	begin(&fixture, 1);
	fixture.revision = 6;
	fixture.rows = CHANGE("{\"state\":\"open\",\"mode\":\"auto\","
			      "\"generation\":-3}");
	fixture_publish(&fixture, 5, 6, fixture.rows);
	fixture_run_until(&fixture, rejection_was_reported);
	assert_non_null(strstr(fixture.rejection, PAYMENTS));
	assert_non_null(strstr(fixture.rejection, "generation"));
	assert_int_equal(fixture.acked, 5);
	assert_state(&fixture, PAYMENTS, "closed");
	/* The rejected revision is not requested again. */
	requests = fixture.fakes[0].requests[WIRE_CATCH_UP];
	fixture_run_for(&fixture, 500);
	assert_int_equal(fixture.fakes[0].requests[WIRE_CATCH_UP], requests);
	/* A newer valid revision is applied. */
	fixture.revision = 7;
	fixture.rows = open_row;
	fixture_run_until(&fixture, fixture_acked);
	assert_int_equal(fixture.refused, 0);
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

TEST(older_timeline_is_ignored)
{
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.timeline = 4;
	fixture.revision = 5;
	fixture.rows = CHANGE(CLOSED_ROW);
	fixture_open(&fixture);
	fixture_run_until(&fixture, fixture_caught_up);
	fixture.timeline = 3;
	fixture.revision = 50;
	fixture_publish(&fixture, 5, 50, open_row);
	fixture_run_for(&fixture, 1500);
	assert_int_equal(state_cache_revision(fixture.cache), 5);
	assert_false(connectivity_has_leader(fixture.connectivity));
	/* A newer timeline replaces the state, even at a lower revision. */
	fixture.timeline = 5;
	fixture.revision = 2;
	fixture.rows = open_row;
	fixture_run_until(&fixture, fixture_caught_up);
	assert_int_equal(state_cache_timeline(fixture.cache), 5);
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

/* Passes a heartbeat at second `at_s` to the detector, and returns its verdict. */
static bool
diverges(struct fixture *fixture, struct divergence *divergence, struct wire_tick tick, int at_s)
{
	divergence_on_heartbeat(divergence, fixture->cache, &tick, at_s * NS_PER_S);
	return divergence_needs_snapshot(divergence, fixture->cache);
}

TEST(only_a_current_controller_rewinds_the_state)
{
	const struct wire_tick lagging = {
		.timeline = 1, .revision = 3, .digest_revision = UINT64_MAX
	};
	const struct wire_tick behind = { .timeline = 1, .revision = 3, .digest_revision = 3 };
	const struct wire_tick level = { .timeline = 1, .revision = 5, .digest_revision = 3 };
	const struct wire_tick older = { .timeline = 0, .revision = 9, .digest_revision = 9 };
	struct divergence divergence = { .differs = false };
	struct fixture fixture;

	begin(&fixture, 1);
	assert_false(diverges(&fixture, &divergence, lagging, 1));
	assert_false(diverges(&fixture, &divergence, lagging, 100));
	assert_false(diverges(&fixture, &divergence, behind, 101));
	assert_false(diverges(&fixture, &divergence, level, 102));
	assert_false(diverges(&fixture, &divergence, behind, 110));
	assert_true(diverges(&fixture, &divergence, behind, 115));
	assert_false(divergence_accepts(&divergence, fixture.cache,
	    (struct feed_position){ 1, 2 }));
	assert_true(divergence_accepts(&divergence, fixture.cache, (struct feed_position){ 1, 3 }));
	divergence_on_snapshot(&divergence, 115 * NS_PER_S);
	assert_false(diverges(&fixture, &divergence, older, 120));
	assert_false(diverges(&fixture, &divergence, older, 130));
	assert_true(diverges(&fixture, &divergence, older, 135));
	fixture_stop(&fixture);
}

TEST(digest_is_compared_at_its_own_revision)
{
	struct wire_tick tick = { .timeline = 1, .revision = 8, .digest_revision = 5 };
	struct divergence divergence = { .differs = false };
	struct fixture fixture;

	begin(&fixture, 1);
	assert_int_equal(state_cache_apply_changes(fixture.cache, 1, 5, 8,
			     fixture_json(&fixture, CHANGE("null")), NULL),
	    STATE_CACHE_APPLIED);
	tick.digest = wire_change_digest(STR("circuit"), STR(PAYMENTS),
	    fixture_json(&fixture, CLOSED_ROW));
	assert_false(diverges(&fixture, &divergence, tick, 1));
	tick.digest_revision = 8;
	assert_true(diverges(&fixture, &divergence, tick, 2));
	assert_false(divergence_accepts(&divergence, fixture.cache,
	    (struct feed_position){ 1, 7 }));
	assert_true(divergence_accepts(&divergence, fixture.cache, (struct feed_position){ 1, 8 }));
	divergence_on_snapshot(&divergence, 2 * NS_PER_S);
	assert_false(diverges(&fixture, &divergence, tick, 3)); /* It has just been reloaded. */
	tick.digest = 0; /* No row is left. */
	assert_false(diverges(&fixture, &divergence, tick, 100));
	fixture_stop(&fixture);
}

TEST(foreign_cluster_is_ignored)
{
	struct fixture fixture;

	begin(&fixture, 1);
	log_init("test", LOG_TEXT, LOG_ERROR + 1);
	fixture.cluster = "decaf";
	fixture.revision = 70;
	fixture.rows = open_row;
	fixture_publish(&fixture, 5, 70, open_row);
	fixture_run_for(&fixture, 1500);
	assert_int_equal(state_cache_revision(fixture.cache), 5);
	assert_state(&fixture, PAYMENTS, "closed");
	assert_false(connectivity_has_leader(fixture.connectivity));
	fixture_stop(&fixture);
}

/* -- Failover --------------------------------------------------------------- */

static size_t
current_controller(struct fixture *fixture)
{
	struct arena *arena = arena_new();
	struct str url = wire_str_or(agent_sync_status(fixture->sync, arena), "controller",
	    STR(""));
	size_t i;

	for (i = 0; i < fixture->n_fakes; i++)
		if (str_eq_c(url, fixture->runtime->controllers[i]))
			break;
	arena_free(arena);
	return i;
}

static size_t old_controller;

static bool
has_failed_over(struct fixture *fixture)
{
	return current_controller(fixture) != old_controller &&
	    connectivity_has_leader(fixture->connectivity) && fixture_caught_up(fixture);
}

TEST(leaderless_controller_causes_failover)
{
	struct fixture fixture;

	begin(&fixture, 2);
	old_controller = current_controller(&fixture);
	fixture.fakes[old_controller].leader_ms = 5000;
	fixture_run_until(&fixture, has_failed_over);
	assert_int_equal((int)metric_value(fixture.runtime->metrics, METRIC_CONTROLLER_CHANGES,
			     NULL, NULL),
	    1);
	/* The agent follows the new controller. */
	fixture.revision = 6;
	fixture.rows = open_row;
	fixture_run_until(&fixture, fixture_acked);
	assert_state(&fixture, PAYMENTS, "open");
	fixture_stop(&fixture);
}

TEST(silent_controller_causes_failover)
{
	struct fixture fixture;

	begin(&fixture, 2);
	old_controller = current_controller(&fixture);
	fixture.fakes[old_controller].silent = true;
	fixture_run_until(&fixture, has_failed_over);
	fixture_stop(&fixture);
}

/* Starts an agent that scales WEB, and follows a controller that is one revision behind. */
static void
begin_behind(struct fixture *fixture, size_t n)
{
	static const char *command[] = { "/bin/true", NULL };

	fixture_start(fixture, n);
	fixture->config.scale_command = (struct config_list){ .items = command, .n = 1 };
	fixture->revision = 5;
	fixture->leader_ahead = 1;
	fixture->rows = WEB_ON("a1", "\"desired\":7,\"revision\":5");
	fixture_open(fixture);
	fixture_run_until(fixture, has_the_count);
}

static bool
has_failed_over_without_a_lease(struct fixture *fixture)
{
	assert_int_equal(actuator_count_leases(fixture->actuator), 0);
	return has_failed_over(fixture);
}

TEST(lagging_controller_gives_no_lease_and_causes_failover)
{
	struct fixture fixture;

	begin_behind(&fixture, 2);
	old_controller = current_controller(&fixture);
	fixture_run_until(&fixture, has_failed_over_without_a_lease);
	fixture_stop(&fixture);
}

static bool
has_a_lease_during_writes(struct fixture *fixture)
{
	fixture_publish(fixture, fixture->revision, fixture->revision + 1, "[]");
	fixture->revision++;
	return actuator_count_leases(fixture->actuator) == 1;
}

TEST(agent_that_is_always_slightly_behind_gets_its_lease)
{
	struct fixture fixture;

	begin_behind(&fixture, 1);
	fixture_run_until(&fixture, has_a_lease_during_writes);
	fixture_stop(&fixture);
}

TEST(unregistered_agent_still_catches_up)
{
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.no_leader = true;
	fixture.config.controller_timeout_ms = 60000;
	fixture_open(&fixture);
	fixture_run_for(&fixture, 3500); /* Wait for several polls. */
	assert_int_equal(fixture.fakes[0].requests[WIRE_ENROLL], 1);
	fixture.revision = 5;
	fixture.rows = CHANGE(CLOSED_ROW);
	fixture_run_until(&fixture, fixture_acked);
	assert_state(&fixture, PAYMENTS, "closed");
	fixture_stop(&fixture);
}

static bool
registered_twice(struct fixture *fixture)
{
	return fixture->fakes[0].requests[WIRE_ENROLL] == 2;
}

TEST(deleted_agent_registers_again)
{
	struct fixture fixture;

	begin(&fixture, 1);
	fixture_run_until(&fixture, fixture_acked);
	assert_int_equal(fixture.fakes[0].requests[WIRE_ENROLL], 1);
	fixture.deleted = true;
	fixture.revision = 6; /* This triggers an acknowledgment. */
	fixture_run_until(&fixture, registered_twice);
	assert_false(fixture.deleted);
	fixture_stop(&fixture);
}

TEST(region_without_stream_follows_wildcard)
{
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.stream = "*";
	fixture.revision = 5;
	fixture.rows = "[{\"kind\":\"bundle\",\"key\":\"eu\",\"value\":"
		       "{\"version\":2}}]";
	fixture_open(&fixture);
	fixture_run_until(&fixture, fixture_acked);
	assert_int_equal(wire_u64_or(state_cache_get(fixture.cache, "bundle", STR("eu")), "version",
			     0),
	    2);
	fixture_stop(&fixture);
}

static bool
has_diagnosis(struct fixture *fixture)
{
	struct value tried = wire_get(agent_sync_status(fixture->sync, fixture->arena),
	    "connection_errors");

	return tried.tag == VALUE_ARRAY && tried.len == 1 &&
	    wire_str_or(tried.items[0], "reason", STR("")).len != 0;
}

static bool
has_no_diagnosis(struct fixture *fixture)
{
	return !value_defined(wire_get(agent_sync_status(fixture->sync, fixture->arena),
	    "connection_errors"));
}

TEST(status_diagnoses_unreachable_controller)
{
	struct fixture fixture;

	begin(&fixture, 1);
	assert_true(has_no_diagnosis(&fixture));
	fixture.fakes[0].silent = true;
	fixture_run_until(&fixture, has_diagnosis);
	fixture.fakes[0].silent = false;
	fixture_run_until(&fixture, has_no_diagnosis);
	fixture_stop(&fixture);
}

static bool
goodbye_is_complete(struct fixture *fixture)
{
	return fixture->bye && !agent_sync_goodbye_is_pending(fixture->sync);
}

TEST(an_agent_starts_without_any_controller)
{
	struct fixture fixture;
	size_t i;

	fixture_start(&fixture, 2);
	fixture_directory(&fixture);
	fixture.revision = 5;
	fixture.rows = CHANGE(CLOSED_ROW);
	fixture_open(&fixture);
	fixture_run_until(&fixture, fixture_acked);
	fixture_run_for(&fixture, 1100); /* The state is saved within a second. */
	fixture_close(&fixture);
	for (i = 0; i < fixture.n_fakes; i++)
		fixture.fakes[i].silent = true;
	fixture_open(&fixture);
	assert_int_equal(state_cache_revision(fixture.cache), 5);
	assert_state(&fixture, PAYMENTS, "closed");
	fixture_stop(&fixture);
}

static bool
has_duplicate_id(struct fixture *fixture)
{
	return value_defined(wire_get(agent_sync_status(fixture->sync, fixture->arena),
	    "duplicate_id"));
}

static bool
id_is_taken(struct fixture *fixture)
{
	return connectivity_id_is_taken(fixture->connectivity);
}

/* The agent's previous process holds the ID for a few more seconds. */
TEST(restart_is_not_reported_as_duplicate_id)
{
	static const char *hook[] = { "true", NULL };
	struct fixture fixture;

	fixture_start(&fixture, 1);
	fixture.config.scale_command = (struct config_list){ hook, 1 };
	fixture.id_taken = fixture.id_waits = true;
	fixture_open(&fixture);
	fixture_run_until(&fixture, id_is_taken);
	assert_false(connectivity_owns_id(fixture.connectivity));
	assert_false(has_duplicate_id(&fixture));
	fixture.id_waits = false; /* The holder is alive, so it is a duplicate. */
	fixture_run_until(&fixture, has_duplicate_id);
	fixture_stop(&fixture);
}

TEST(goodbye_is_sent_and_acknowledged)
{
	struct fixture fixture;

	begin(&fixture, 1);
	fixture_run_until(&fixture, fixture_acked);
	agent_sync_goodbye(fixture.sync);
	fixture_run_until(&fixture, goodbye_is_complete);
	fixture_stop(&fixture);
}

/* -- Reports ---------------------------------------------------------------- */

static bool
all_got_reports(struct fixture *fixture)
{
	size_t i;

	for (i = 0; i < fixture->n_fakes; i++)
		if (fixture->fakes[i].reports < 3)
			return false;
	return true;
}

TEST(closed_buckets_go_to_every_controller_once)
{
	struct fixture fixture;
	uint64_t requests = 0, seqs = 0;
	struct outcome outcome = { .duration_ms = 12, .count = 1 };
	size_t i;
	uint32_t k;

	begin(&fixture, 3);
	for (i = 0; i < 7; i++)
		assert_true(buckets_add_outcome(fixture.buckets, STR(PAYMENTS), &outcome,
		    clock_wall_ns() / NS_PER_S));
	fixture_run_until(&fixture, all_got_reports);
	for (i = 0; i < fixture.n_reports; i++) {
		struct value buckets = wire_get(fixture.reports[i], "buckets");

		assert_int_equal(wire_u64_or(fixture.reports[i], "epoch", 0),
		    fixture.runtime->epoch);
		assert_int_equal(wire_u64_or(fixture.reports[i], "seq", 99), seqs++);
		for (k = 0; k < buckets.len; k++)
			requests += wire_u64_or(buckets.items[k], "requests", 0);
	}
	assert_int_equal(requests, 7);
	fixture_stop(&fixture);
}

static bool
has_attached_check_in(struct fixture *fixture)
{
	return fixture->fakes[0].attached_check_ins != 0;
}

static bool
knows_members(struct fixture *fixture)
{
	return wire_get(agent_sync_status(fixture->sync, fixture->arena), "members").len != 0;
}

static bool
has_status_with_buckets(struct fixture *fixture)
{
	for (size_t i = 0; i < fixture->n_reports; i++)
		if (value_defined(wire_get(fixture->reports[i], "status")) &&
		    wire_get(fixture->reports[i], "buckets").len != 0)
			return true;
	return false;
}

TEST(status_and_check_in_travel_with_reports)
{
	struct fixture fixture;

	begin(&fixture, 1);
	assert_true(buckets_add_outcome(fixture.buckets, STR(PAYMENTS),
	    &(struct outcome){ .count = 1 }, clock_wall_ns() / NS_PER_S));
	fixture_run_until(&fixture, has_attached_check_in);
	fixture_run_until(&fixture, knows_members);
	fixture_run_until(&fixture, has_status_with_buckets);
	fixture_stop(&fixture);
}

TEST(queued_reports_are_delivered_after_outage)
{
	struct fixture fixture;
	struct outcome outcome = { .duration_ms = 12, .count = 1 };

	begin(&fixture, 1);
	fake_controller_stop(&fixture.fakes[0]);
	fixture_run_for(&fixture, 300);
	assert_true(buckets_add_outcome(fixture.buckets, STR(PAYMENTS), &outcome,
	    clock_wall_ns() / NS_PER_S));
	fixture_run_for(&fixture, 3000);
	assert_int_equal(fixture.n_reports, 0);
	fake_controller_listen(&fixture.fakes[0], fixture.runtime->controllers[0]);
	fixture_run_until(&fixture, all_got_reports);
	/* Delivery starts with the first queued report. */
	assert_int_equal(wire_u64_or(fixture.reports[0], "seq", 99), 0);
	fixture_stop(&fixture);
}

/* Queues more reports than fit, and polls. */
static void
overflow_once(struct fixture *fixture)
{
	for (int i = 0; i < 70; i++)
		reporter_send_wake(fixture->sync, VALUE_UNDEF, VALUE_UNDEF);
	agent_sync_report(fixture->sync, false);
	fixture->n_reports = 0;
}

static bool
is_drained(struct fixture *fixture)
{
	return fixture->n_reports >= 2 && !agent_sync_is_reporting(fixture->sync);
}

static bool
got_overflow(struct fixture *fixture)
{
	for (size_t i = 0; i < fixture->n_reports; i++)
		if (value_eq(wire_get(fixture->reports[i], "limits"),
			fixture_json(fixture, "[\"report_queue\"]")))
			return true;
	return false;
}

static bool
got_twenty_reports(struct fixture *fixture)
{
	return fixture->n_reports >= 20;
}

TEST(queued_reports_share_a_message)
{
	struct fixture fixture;

	begin(&fixture, 1);
	net_timer_stop(fixture.poll_timer);
	fixture.n_reports = fixture.fakes[0].reports = 0;
	for (int i = 0; i < 20; i++)
		reporter_send_wake(fixture.sync, VALUE_UNDEF, VALUE_UNDEF);
	fixture_run_until(&fixture, got_twenty_reports);
	assert_in_range(fixture.fakes[0].reports, 1, 2);
	fixture_stop(&fixture);
}

TEST(overflow_is_reported_unless_the_controller_is_unreachable)
{
	struct fixture fixture;

	begin(&fixture, 1);
	net_timer_stop(fixture.poll_timer);
	for (int i = 0; i < 3 * NODE_UNREACHED_S; i++)
		overflow_once(&fixture); /* No response arrives while the loop does not run. */
	fixture_run_until(&fixture, is_drained);
	assert_false(got_overflow(&fixture));
	for (int i = 0; i <= NODE_UNREACHED_S; i++) {
		overflow_once(&fixture);
		fixture_run_until(&fixture, is_drained);
	}
	fixture_run_until(&fixture, got_overflow);
	fixture_stop(&fixture);
}
