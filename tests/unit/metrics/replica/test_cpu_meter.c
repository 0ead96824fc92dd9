/* Tests the detection of a surge of CPU from the counters of replicas. */
#include "unit/harness.h"

#include <math.h>

#include "metrics/replica/cpu_meter.h"

enum { REPLICAS_MAX = 8, USUAL_BYTES = 3000 };
#define REQUEST 0.5
#define USUAL 0.7 /* Of the request. */

struct fleet {
	struct cpu_meter meters[REPLICAS_MAX];
	struct cpu_counters counters[REPLICAS_MAX];
	size_t n, n_starting;
};

/* Runs one second of a replica, at a share of its request and a multiple of the usual bytes. */
static void
run_replica(struct fleet *f, size_t i, double cpu, double traffic)
{
	f->counters[i].time_s++;
	f->counters[i].used_s += cpu * REQUEST;
	f->counters[i].received_bytes += traffic * USUAL_BYTES;
	cpu_meter_add(&f->meters[i], &f->counters[i], REQUEST);
}

static size_t
read_followed(const struct fleet *f, struct replica_cpu ret[REPLICAS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < f->n; i++) {
		ret[n] = cpu_meter_read(&f->meters[i]);
		ret[n].request = REQUEST;
		n += cpu_meter_is_followed(&f->meters[i]);
	}
	return n;
}

static size_t
count_followed(const struct fleet *f)
{
	struct replica_cpu replicas[REPLICAS_MAX];

	return read_followed(f, replicas);
}

static struct wire_cpu_load
read_load(const struct fleet *f)
{
	struct replica_cpu replicas[REPLICAS_MAX];

	return cpu_load_from_replicas(replicas, read_followed(f, replicas), f->n,
	    f->n + f->n_starting);
}

/* Runs all replicas alike, and returns the load at the end. */
static struct wire_cpu_load
run(struct fleet *f, int seconds, double cpu, double traffic)
{
	for (int s = 0; s < seconds; s++)
		for (size_t i = 0; i < f->n; i++)
			run_replica(f, i, cpu, traffic);
	return read_load(f);
}

static struct fleet
calm_fleet(size_t n)
{
	struct fleet f = { .n = n };

	run(&f, 90, USUAL, 1);
	assert_int_equal(count_followed(&f), 0);
	return f;
}

TEST(full_replicas_are_a_surge_only_if_their_traffic_explains_it)
{
	static const struct {
		const char *name;
		double cpu, traffic;
		bool is_surge;
	} cases[] = {
		{ "a threefold load", 1, 3, true },
		{ "a threefold load under HTTP/2", 1, 1.5, true },
		{ "a threefold load without a limit", 2.1, 3, true },
		{ "a job", 1, 1, false },
		{ "a job that stalls the calls", 1, 0, false },
		{ "a job on spare cores, during a small rise", 4, 1.5, false },
		{ "large uploads that cost little", 0.8, 50, false },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct fleet f = calm_fleet(3);

		/* One second is no evidence. */
		assert_false(run(&f, 1, cases[i].cpu, cases[i].traffic).is_surge);
		if (run(&f, 1, cases[i].cpu, cases[i].traffic).is_surge != cases[i].is_surge)
			fail_msg("%s", cases[i].name);
	}
}

TEST(load_has_the_amounts_of_one_replica)
{
	struct fleet f = calm_fleet(3);
	struct wire_cpu_load load = run(&f, 10, 1, 3);

	assert_true(load.ready == 3 && load.full == 3);
	assert_true(load.usage == 500000 && load.request == 500000);
	assert_int_equal(load.usual_usage, 350000);
	assert_int_equal(load.traffic_percent, 300);
}

/* The server requests 40% of the replica's CPU. The sidecar requests the rest, and uses 5%. */
TEST(server_that_is_full_beside_an_idle_sidecar_has_a_surge)
{
	const struct sidecar_cpu sidecar = { 0.6 * REQUEST, 0.05 * REQUEST };

	for (int only_server = 0; only_server < 2; only_server++) {
		struct replica_cpu replicas[REPLICAS_MAX];
		struct fleet f = { .n = 3 };
		struct wire_cpu_load load;

		run(&f, 120, 0.33, 1);
		assert_false(run(&f, 2, 0.45, 3).is_surge);
		assert_int_equal(read_followed(&f, replicas), 3);
		for (size_t i = 0; i < f.n; i++)
			replica_cpu_note_sidecars(&replicas[i], sidecar, only_server);
		load = cpu_load_from_replicas(replicas, 3, 3, 3);
		assert_true(load.is_surge);
		assert_int_equal(load.usage, only_server ? 200000 : 225000);
		assert_int_equal(load.request, only_server ? 200000 : 500000);
	}
}

TEST(job_is_not_reported)
{
	struct fleet f = calm_fleet(3);

	run(&f, 20, 1, 1);
	assert_int_equal(count_followed(&f), 0);
}

TEST(earlier_job_and_download_do_not_hide_a_surge)
{
	struct fleet f = calm_fleet(3);

	run(&f, 3, 1, 0);
	run(&f, 3, USUAL, 500);
	run(&f, 20, USUAL, 1);
	assert_true(run(&f, 2, 1, 1.5).is_surge);
}

TEST(few_bytes_explain_no_job_of_an_idle_replica)
{
	struct fleet f = { .n = 3 };

	run(&f, 90, 0.01, 0);
	assert_false(run(&f, 5, 1, 0.1).is_surge);
	assert_true(run(&f, 2, 1, 10).is_surge);
}

TEST(three_quarters_of_the_ready_replicas_must_be_full)
{
	for (size_t n_full = 0; n_full <= 8; n_full++) {
		struct fleet f = calm_fleet(8);

		for (int s = 0; s < 5; s++)
			for (size_t i = 0; i < f.n; i++)
				run_replica(&f, i, i < n_full ? 1 : USUAL, i < n_full ? 3 : 1);
		assert_int_equal(read_load(&f).is_surge, n_full >= 6);
	}
}

TEST(one_replica_cannot_explain_the_job_of_another)
{
	const struct replica_cpu honest = { .cores = 1,
		.bytes_per_s = 1000,
		.usual_cores = 0.7,
		.usual_bytes_per_s = 1000,
		.usual_age_s = 60,
		.request = 1 };
	const struct replica_cpu forged = { .cores = 500,
		.bytes_per_s = 1e9,
		.usual_cores = 500,
		.usual_age_s = 60,
		.request = 1 };
	struct wire_cpu_load load = cpu_load_from_replicas((struct replica_cpu[]){ honest, forged },
	    2, 2, 2);

	assert_false(load.is_surge);
	assert_int_equal(load.usage, 1000000);
}

TEST(new_replicas_count_toward_a_second_doubling)
{
	struct fleet f = calm_fleet(3);

	run(&f, 120, 1, 3);
	f.n = 6;
	assert_false(read_load(&f).is_surge);
	assert_true(run(&f, 3, 1, 1.5).is_surge);
	/* Cold replicas are full too, but the load no longer explains that. */
	assert_false(run(&f, 2, 1, 1).is_surge);
}

/* Runs three seconds in which the first three replicas have `traffic`, and the others fill a cache. */
static bool
has_surge_with_cold_replicas(struct fleet *f, size_t n, double traffic)
{
	f->n = n;
	for (int s = 0; s < 3; s++)
		for (size_t i = 0; i < n; i++)
			run_replica(f, i, 1, i < 3 ? traffic : 7);
	return read_load(f).is_surge;
}

TEST(cold_replicas_do_not_cause_the_next_doubling)
{
	struct fleet f = calm_fleet(3);

	assert_true(run(&f, 5, 1, 2).is_surge);
	assert_false(has_surge_with_cold_replicas(&f, 6, 1));
	/* Persistent connections keep the load on the old replicas. */
	assert_true(has_surge_with_cold_replicas(&f, 6, 2));
	assert_false(has_surge_with_cold_replicas(&f, 8, 2));
}

TEST(frequent_poll_does_not_hide_a_surge)
{
	struct fleet f = { .n = 3 };

	for (int s = 0; s < 90; s++)
		run(&f, 1, USUAL, s % 5 == 0 ? 3 : 1);
	assert_true(run(&f, 2, 1, 3).is_surge);
}

TEST(replica_above_its_request_learns_its_usual_load)
{
	struct fleet f = { .n = 3 };

	assert_false(run(&f, 60, 1.4, 1).is_surge);
	assert_true(run(&f, 2, 4.2, 3).is_surge);
}

TEST(second_doubling_needs_no_rise_beyond_chance)
{
	struct fleet f = { .n = 3 };

	for (int s = 0; s < 90; s++)
		run(&f, 1, USUAL, 0.6 + 0.2 * (s / 2 % 5));
	assert_false(run(&f, 2, 1, 1.5).is_surge);
	assert_true(run(&f, 5, 1, 3).is_surge);
	f.n = 6;
	assert_true(run(&f, 3, 1, 1.5).is_surge);
}

TEST(traffic_of_replicas_that_are_being_replaced_is_no_surge)
{
	struct fleet f = calm_fleet(8);

	f.n = 6;
	f.n_starting = 2;
	assert_false(run(&f, 10, USUAL * 8 / 6, 8.0 / 6).is_surge);
	assert_true(run(&f, 2, 1, 2 * 8.0 / 6).is_surge);
}

TEST(cold_deployment_is_no_surge)
{
	struct fleet f = { .n = 3 };

	run(&f, 15, 0.05, 0.01); /* The balancer has not found them yet. */
	for (int s = 0; s < 300; s++)
		assert_false(run(&f, 1, 1, 1).is_surge);
}

TEST(noise_of_replicas_that_stay_cold_is_no_surge)
{
	struct fleet f = { .n = 3 };

	for (int s = 0; s < 300; s++)
		assert_false(run(&f, 1, 1, 0.6 + 0.2 * (s / 2 % 5)).is_surge);
}

TEST(replica_is_followed_until_a_burst_has_shown_its_end)
{
	struct fleet f = calm_fleet(3);
	struct wire_cpu_load load;

	run(&f, 5, 1, 3);
	load = run(&f, 60, USUAL, 1);
	assert_true(load.ready == 3 && load.full == 0);
	assert_int_equal(load.recent_usage, load.usual_usage);
	/* After a doubling, each has half of the traffic, and its idle CPU does not count. */
	assert_int_equal(run(&f, 6, 0.9 * USUAL, 0.5).recent_usage, load.usual_usage / 2);
	run(&f, CPU_FOLLOW_S - 60, USUAL, 1);
	assert_int_equal(count_followed(&f), 0);
}

TEST(replica_that_is_always_above_its_request_falls_silent)
{
	struct fleet f = { .n = 1 };

	for (int s = 0; s < 600; s++) {
		run(&f, 1, 3, 1);
		assert_false(cpu_meter_is_urgent(&f.meters[0]));
	}
	assert_int_equal(count_followed(&f), 0);
	assert_true(run(&f, 2, 9, 3).is_surge);
	assert_true(cpu_meter_is_urgent(&f.meters[0]));
	run(&f, 600, 9, 3);
	assert_int_equal(count_followed(&f), 0);
}

/* Seven calls a second vary by 38%, so one second in four is above the limit by chance. */
TEST(random_arrivals_of_few_calls_are_rarely_a_surge)
{
	enum { HOURS = 20, RATE = 7 };
	struct fleet f = { .n = 1 };
	unsigned n_alarms = 0;
	int quiet_until_s = 0;
	uint64_t seed = 1;
	double next_s = 0;

	for (int s = 1; s <= HOURS * 3600; s++) {
		double calls = 0;

		for (; next_s < s; calls++) {
			seed = seed * 6364136223846793005u + 1442695040888963407u;
			next_s -= log((double)((seed >> 11) + 1) * 0x1p-53) / RATE;
		}
		/* The pause covers further alarms while the replica is followed. */
		if (run(&f, 1, fmin(USUAL * calls / RATE, 1), calls / RATE).is_surge &&
		    s >= quiet_until_s) {
			n_alarms++;
			quiet_until_s = s + CPU_FOLLOW_S;
		}
	}
	/* The pause after each of those takes a sixth of an hour. */
	assert_in_range(n_alarms, 0, 3 * HOURS / 2);
}

TEST(restart_and_gap_are_no_surge)
{
	struct fleet restarted = calm_fleet(1), stalled = calm_fleet(1);

	restarted.counters[0].used_s = 0;
	assert_false(run(&restarted, 5, 1, 3).is_surge);
	stalled.counters[0].time_s += 10;
	assert_false(run(&stalled, 2, 11, 33).is_surge);
}

TEST(replica_survives_its_encoding)
{
	struct arena *arena = arena_new();
	const struct replica_cpu replica = { 0.05, 9000, 0.04, 0.03, 3000, 60, 0 };
	struct value value = replica_cpu_to_value(arena, &replica);
	struct value *items = arena_memdup(arena, value.items, value.len * sizeof(*items));
	struct replica_cpu back;

	assert_true(replica_cpu_from_value(value, &back));
	assert_true(fabs(back.cores - 0.05) < 1e-9 && back.usual_age_s == 60);
	assert_false(replica_cpu_from_value(value_array(items, value.len - 1), &back));
	items[2] = value_int(-1);
	assert_false(replica_cpu_from_value(value_array(items, value.len), &back));
	assert_false(replica_cpu_from_value(VALUE_UNDEF, &back));
	arena_free(arena);
}
