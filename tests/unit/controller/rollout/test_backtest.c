/* The first step of a version that goes out: by the signals of before. */
#include <sys/time.h>
#include <unistd.h>

#include "unit/controller/bundle_helpers.h"
#include "controller/rollout/backtest.h"
#include "controller/windows/persist.h"

#define WEB "eu/shop/deployment/web"
enum { PAST_S = 600, WAIT_MS = 60000 };

static struct buf past; /* closed slots */
static struct backtester *backtester;

/* The linker puts it in place of slots.c's (module.mk). */
uint64_t __wrap_slots_give(const struct block_store *slots, unsigned width_s,
    int64_t since_s, uint64_t position, struct buf *records);

uint64_t
__wrap_slots_give(const struct block_store *slots, unsigned width_s,
    int64_t since_s, uint64_t position, struct buf *records)
{
	UNUSED(slots);
	UNUSED(since_s);
	UNUSED(position);
	assert_int_equal(width_s, SIGNAL_TEN_S);
	buf_add_str(records, buf_str(&past));
	return 0;
}

/* Seconds that a replay's process has to live. */
static time_t life_s;
int __wrap_getitimer(int which, struct itimerval *ret);

int
__wrap_getitimer(int which, struct itimerval *ret)
{
	assert_int_equal(which, ITIMER_REAL);
	*ret = (struct itimerval){ .it_value.tv_sec = life_s };
	return 0;
}

/* Ten calls in each second until now. */
static void
there_is_a_past_of(int64_t length_s)
{
	struct fleet *fleet = fleet_new();
	int64_t end_s = clock_wall_ns() / NS_PER_S;

	end_s -= end_s % SIGNAL_TEN_S;
	for (int64_t s = end_s - length_s; s < end_s; s++) {
		const struct signal_bucket bucket = { .key = STR(WEB),
			.start_s = s,
			.sums = { .requests = 10 } };
		const struct signal_report report = { .agent = STR("a"),
			.region = STR("eu"),
			.epoch = 1,
			.seq = (uint64_t)s,
			.buckets = &bucket,
			.n_buckets = 1 };

		assert_int_equal(fleet_add(fleet, &report, s + 1),
		    SIGNAL_TAKEN);
		fleet_listen(fleet, s + 1);
		if ((s + 1) % SIGNAL_TEN_S == 0)
			assert_int_equal(fleet_slot_write(fleet,
					     &(struct slot_span){
						 s + 1 - SIGNAL_TEN_S,
						 SIGNAL_TEN_S, SIGNAL_TEN_S },
					     false, &past),
			    1);
	}
	fleet_free(fleet);
}

static void
pushed(const char *replicas)
{
	struct str archive = bundle_with(replicas, json(m.f, "{}"));
	char hex[SHA256_HEX_SIZE];

	sha256_hex(archive.p, archive.len, hex);
	assert_int_equal(apply_body(m.f, STATE_PUT_CHUNK,
			     json(m.f, "{\"sha256\":\"%s\",\"chunk\":0}", hex),
			     archive)
			     ->code,
	    OK);
	does(m.f, STATE_PUT_BUNDLE,
	    json(m.f,
		"{\"region\":\"eu\",\"sha256\":\"%s\",\"size\":%zu,"
		"\"activate\":true,\"release\":{}}",
		hex, archive.len));
}

static int
begin(void **state)
{
	int rv = member_open(state);

	life_s = 600;
	start_windows();
	put_target(m.f, WEB, 1, 40);
	backtester = backtester_start(&m.rt, &m.replica, m.windows);
	return rv;
}

/* A controller keeps it until the process ends, since a worker may have it. */
static int
end(void **state)
{
	backtester_stop(backtester);
	mem_free(backtester);
	buf_fini(&past);
	return member_close(state);
}

static struct row_rollout
rollout(void)
{
	struct row_active row;

	row_active_read(row_of(m.f, STATE_TABLE_ACTIVE, "eu"), &row);
	return row.rollout;
}

/* Until the replay of the second version has ended. */
static struct row_rollout
replayed_beside(const char *now, const char *replicas)
{
	pushed(now);
	pushed(replicas);
	m.replica.revision = status_of(m.f).revision;
	for (int ms = 0;
	     rollout().step == ROW_STEP_REPLAY && rollout().course == ROW_GOING;
	     ms++) {
		assert_true(ms < WAIT_MS);
		ring();
		work();
		log_apply_all();
		m.n_log = m.n_done = 0;
		usleep(1000);
	}
	return rollout();
}

static struct row_rollout
replayed(const char *replicas)
{
	return replayed_beside("input.metrics.request_rate", replicas);
}

static void
what_would_have_halved_the_past_stops(void **state)
{
	struct row_rollout stopped;

	UNUSED(state);
	there_is_a_past_of(PAST_S);
	stopped = replayed("input.metrics.request_rate / 2");
	assert_int_equal(stopped.course, ROW_STOPPED);
	assert_true(str_starts_with(stopped.reason, STR("it asks for ")));
	assert_in_range(stopped.compared.seconds, PAST_S - 60, PAST_S);
	assert_int_equal(stopped.compared.examples.len, 1);
	assert_int_equal(active(), 1);
}

static void
what_comes_to_the_same_goes_on_to_the_shadow(void **state)
{
	struct row_rollout going;
	struct row_rollout_step passed;

	UNUSED(state);
	there_is_a_past_of(PAST_S);
	going = replayed("input.metrics.request_rate + 0");
	assert_int_equal(going.course, ROW_GOING);
	assert_int_equal(going.step, ROW_STEP_SHADOW);
	row_rollout_step_read(going.passed.items[0], &passed);
	assert_true(passed.compared.targets > 50);
	assert_int_equal(passed.compared.differ, 0);
}

/* So it is where both take so long that there is time for few ticks. */
static void
who_fails_at_fewer_ticks_than_figures_need_stops(void **state)
{
	struct row_rollout stopped;

	UNUSED(state);
	there_is_a_past_of(2 * SIGNAL_TEN_S);
	stopped = replayed("input.metrics.request_rate / 0");
	assert_int_equal(stopped.course, ROW_STOPPED);
	assert_in_range(stopped.compared.ticks, 1, RELEASE_TICKS_MIN - 1);
	assert_true(str_starts_with(stopped.reason, STR("it fails for ")));
}

static void
who_does_not_fail_there_goes_on(void **state)
{
	UNUSED(state);
	there_is_a_past_of(2 * SIGNAL_TEN_S);
	assert_int_equal(replayed("20").step, ROW_STEP_SHADOW);
}

static void
what_a_busy_machine_leaves_no_time_for_speaks_against_nobody(void **state)
{
	UNUSED(state);
	there_is_a_past_of(PAST_S);
	life_s = 1;
	assert_int_equal(replayed("input.metrics.request_rate / 2").step,
	    ROW_STEP_SHADOW);
}

static void
beside_a_broken_version_each_is_good(void **state)
{
	UNUSED(state);
	there_is_a_past_of(PAST_S);
	assert_int_equal(replayed_beside("1 +", "1").step, ROW_STEP_SHADOW);
}

static void
where_nothing_is_known_of_the_past_nothing_speaks_against_it(void **state)
{
	UNUSED(state);
	assert_int_equal(replayed("1").step, ROW_STEP_SHADOW);
}

static void
who_does_not_lead_replays_nothing(void **state)
{
	UNUSED(state);
	pushed("2");
	pushed("1");
	m.leads = false;
	ring();
	assert_int_equal(m.n_jobs, 0);
}

int
main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, begin, end)
	const struct CMUnitTest tests[] = {
		T(what_would_have_halved_the_past_stops),
		T(what_comes_to_the_same_goes_on_to_the_shadow),
		T(who_fails_at_fewer_ticks_than_figures_need_stops),
		T(who_does_not_fail_there_goes_on),
		T(what_a_busy_machine_leaves_no_time_for_speaks_against_nobody),
		T(beside_a_broken_version_each_is_good),
		T(where_nothing_is_known_of_the_past_nothing_speaks_against_it),
		T(who_does_not_lead_replays_nothing),
	};
#undef T

	return cmocka_run_group_tests(tests, NULL, NULL);
}
