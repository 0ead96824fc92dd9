/* Tests the gauge regent_target_lease_missing, on which an alert depends. */
#include "unit/controller/fixture.h"

#include "controller/agents/lessor.h"

#define KEY "eu/shop/deployment/pay"
#define NAMED ",\"actuator\":{\"agent\":\"n9\"}"
#define LABELED ",\"actuator\":{\"labels\":{\"role\":\"scaler\"}}"

enum { ABSENT = -1, POLL_MS = 500, SETTLE_MS = WIRE_LEASE_GIVE_UP_MS + 2 * LESSOR_SCAN_MS };

static int64_t now_ns = 1000 * NS_PER_S;
static struct lease_service *leases;

int64_t __wrap_clock_mono_ns(void);

int64_t
__wrap_clock_mono_ns(void)
{
	return now_ns;
}

static int
start_service(void **state)
{
	member_open(state);
	m.registry = keep_alive(agent_registry_new(&m.rt));
	leases = keep_alive(lease_service_start(&m.rt, &m.replica, m.rpc, m.registry));
	return 0;
}

static int
stop_service(void **state)
{
	lease_service_stop(leases);
	return member_close(state);
}

TEST_FIXTURE(start_service, stop_service);

static void
set_actuator(const char *actuator)
{
	does(m.f, STATE_PUT_TARGET,
	    json(m.f, "{\"key\":\"" KEY "\",\"spec\":{\"max\":9%s}}", actuator));
	m.replica.revision++;
}

/* Lets the lessor poll, and returns the target's gauge, or ABSENT. */
static int
gauge_after(int64_t ms)
{
	struct buf text = { 0 };
	bool is_exported;

	for (; ms > 0; ms -= POLL_MS) {
		now_ns += POLL_MS * NS_PER_MS;
		fire_timer();
		run_jobs();
	}
	metrics_render(m.rt.metrics, &text);
	is_exported = strstr(buf_cstr(&text), "regent_target_lease_missing{") != NULL;
	buf_fini(&text);
	return is_exported ? (int)metric_value(m.rt.metrics, METRIC_LEASE_MISSING, KEY, NULL) :
			     ABSENT;
}

static void
send_renewal(bool in_time)
{
	struct row_target target;

	row_target_read(row_of(m.f, STATE_TABLE_TARGET, KEY), &target);
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"agent lease\",\"args\":{\"region\":\"eu\",\"agent\":\"n9\","
			 "\"epoch\":1,\"exclusive\":%s,\"timeline\":%llu,"
			 "\"leases\":[{\"key\":\"" KEY "\",\"token\":%llu}]}}",
			 in_time ? "true" : "false",
			 (unsigned long long)replica_timeline(&m.replica),
			 (unsigned long long)target.fence),
	    STR(""));
}

static void
renew_as_named_agent(void)
{
	send_renewal(true);
	expect_outcome(OK, NULL);
}

TEST(lease_is_missing_while_the_named_agent_does_not_renew_it)
{
	assert_int_equal(gauge_after(POLL_MS), ABSENT);
	set_actuator(NAMED);
	assert_int_equal(gauge_after(SETTLE_MS), 1);
	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"n9\",\"region\":\"eu\"}"));
	renew_as_named_agent();
	assert_int_equal(gauge_after(POLL_MS), 0);
	assert_int_equal(gauge_after(SETTLE_MS), 1);
}

TEST(gauge_exists_exactly_while_the_target_has_an_actuator)
{
	static const char *const actuators[] = { LABELED, NAMED, "", NAMED, LABELED, "" };

	for (size_t i = 0; i < ARRAY_LEN(actuators); i++) {
		set_actuator(actuators[i]);
		assert_int_equal(gauge_after(SETTLE_MS), actuators[i][0] == '\0' ? ABSENT : 1);
	}
}

TEST(former_leader_does_not_export_the_gauge)
{
	set_actuator(NAMED);
	assert_int_equal(gauge_after(SETTLE_MS), 1);
	m.is_leader = false;
	assert_int_equal(gauge_after(POLL_MS), ABSENT);
}

TEST(lease_is_missing_while_its_confirmations_arrive_too_late)
{
	set_actuator(NAMED);
	does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"n9\",\"region\":\"eu\"}"));
	assert_int_equal(gauge_after(SETTLE_MS + POLL_MS), 1);
	send_renewal(false);
	expect_outcome(OK, NULL);
	assert_true(lease_service_is_unconfirmed(leases, STR(KEY)));
	renew_as_named_agent();
	assert_false(lease_service_is_unconfirmed(leases, STR(KEY)));
}
