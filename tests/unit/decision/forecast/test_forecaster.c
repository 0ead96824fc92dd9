/* Tests the forecaster in a closed loop with a service of M/M/1 replicas. */
#include <math.h>
#include <stdlib.h>

#include "decision/forecast/forecast.h"
#include "decision/forecast/internal.h"
#include "unit/harness.h"

enum {
	BEGIN_S = 20000 * 86400,
	CAPACITY = 50, /* Calls per second of a replica. */
	MINUTE = 60 / FORECAST_STEP_S,
	HOUR = 60 * MINUTE,
	STARTUP_STEPS = 2 * MINUTE,
	WINDOW_STEPS = FORECAST_STABILIZATION_S / FORECAST_STEP_S,
};

struct service {
	struct forecaster *forecaster;
	struct rng rng;
	int64_t step;
	uint32_t desired, ready, peak;
	uint32_t past[STARTUP_STEPS + 1]; /* Desired counts, newest first. */
	uint32_t advice[WINDOW_STEPS];
	double cpu_factor; /* CPU at saturation; negative if it is not reported. */
	double dependency_s, error_share; /* Faults that load does not cause. */
	bool has_slo, has_calls, has_proxy, constrained;
	double offered, dropped; /* Totals. */
	struct forecast forecast;
	struct forecast_sample sample;
};

static struct service
service_new(uint32_t replicas)
{
	struct service s = { .forecaster = forecaster_new(),
		.desired = replicas,
		.cpu_factor = 1,
		.has_slo = true,
		.has_calls = true };

	rng_seed(&s.rng, 1);
	for (size_t i = 0; i < ARRAY_LEN(s.past); i++)
		s.past[i] = replicas;
	for (size_t i = 0; i < ARRAY_LEN(s.advice); i++)
		s.advice[i] = replicas;
	return s;
}

static void
serve(struct service *s, double rate)
{
	double served, busy, spare;

	memmove(s->past + 1, s->past, STARTUP_STEPS * sizeof(*s->past));
	s->ready = s->past[0] = s->desired;
	for (size_t i = 0; i < ARRAY_LEN(s->past); i++)
		s->ready = MIN(s->ready, s->past[i]);
	served = MIN(rate, (double)s->ready * CAPACITY);
	busy = served / s->ready / CAPACITY;
	spare = CAPACITY * MAX(1 - busy, 0.01);
	s->offered += rate;
	s->dropped += rate - served;
	s->sample = (struct forecast_sample){ .time_s = BEGIN_S + ++s->step * FORECAST_STEP_S,
		.completed = s->has_calls ? served : -1,
		.rejected = s->has_calls ? rate - served : 0,
		.error_share = s->error_share,
		.slow_share = s->has_slo ? exp(-MAX(0.5 - s->dependency_s, 0) * spare) : -1,
		.latency_s = s->dependency_s + 1 / spare,
		.has_proxy_latency = s->has_proxy,
		.cpu = s->cpu_factor * (0.02 + 0.98 * busy),
		.ready = s->ready,
		.desired = s->desired,
		.slo_s = s->has_slo ? 0.5 : 0,
		.budget = s->has_slo ? 0.01 : 0,
		.backlog = -1,
		.constrained = s->constrained };
}

/* Follows the forecast for the last sample, behind a scale-in window. */
static void
decide(struct service *s)
{
	uint32_t highest = 1;

	forecaster_observe(s->forecaster, &s->sample);
	assert_true(forecaster_recommend(s->forecaster, &s->sample, &s->forecast));
	assert_true(s->forecast.provide >= s->forecast.load);
	if (s->forecast.basis == FORECAST_NO_BASIS || s->constrained)
		return;
	assert_true(s->forecast.replicas * s->forecast.per_replica >= 0.999 * s->forecast.load);
	s->advice[s->step % WINDOW_STEPS] = s->forecast.replicas;
	for (size_t i = 0; i < WINDOW_STEPS; i++)
		highest = MAX(highest, s->advice[i]);
	s->desired = MAX(s->forecast.replicas, MIN(highest, s->desired));
	s->peak = MAX(s->peak, s->desired);
}

/* Runs the loop at `rate` with 2% noise. */
static void
run(struct service *s, double rate, int steps)
{
	while (steps-- > 0) {
		serve(s, rate * (0.98 + 0.04 * rng_double(&s->rng)));
		decide(s);
	}
}

static void
run_hourly_bursts(struct service *s, int hours)
{
	while (hours-- > 0) {
		run(s, 200, 30 * MINUTE);
		run(s, 800, 5 * MINUTE);
		run(s, 200, 25 * MINUTE);
	}
}

TEST(hourly_burst_is_anticipated)
{
	struct service s = service_new(6);

	run_hourly_bursts(&s, 1);
	assert_true(s.dropped > 0.02 * s.offered);
	run_hourly_bursts(&s, 7);
	s.offered = s.dropped = 0;
	run_hourly_bursts(&s, 4);
	assert_true(s.dropped < 0.005 * s.offered);
	run(&s, 200, 15 * MINUTE);
	assert_in_range(s.desired, 5, 8);
	assert_in_range(s.forecast.horizon_s, 140, 160); /* The start-up is measured. */
	mem_free(s.forecaster);
}

TEST(daily_step_is_anticipated_on_the_third_day)
{
	struct service s = service_new(6);

	for (int day = 1; day <= 4; day++) {
		run(&s, 200, 9 * HOUR);
		s.dropped = 0;
		run(&s, 800, 8 * HOUR);
		assert_int_equal(s.dropped > 0, day < 3);
		run(&s, 200, 7 * HOUR);
	}
	mem_free(s.forecaster);
}

TEST(single_step_is_not_expected_again)
{
	struct service s = service_new(6);

	run(&s, 200, 9 * HOUR);
	run(&s, 800, HOUR);
	run(&s, 200, 22 * HOUR);
	s.peak = 0;
	run(&s, 200, 48 * HOUR);
	assert_in_range(s.peak, 5, 12); /* The step needed more than 16. */
	mem_free(s.forecaster);
}

TEST(checkpoint_keeps_the_profiles)
{
	struct service s = service_new(6);
	struct buf text = { 0 }, again = { 0 };

	run_hourly_bursts(&s, 10);
	forecaster_encode(s.forecaster, &text);
	assert_in_range(text.len, 1, FORECAST_CHECKPOINT_MAX);
	mem_free(s.forecaster);
	s.forecaster = forecaster_new();
	assert_int_equal(forecaster_decode(s.forecaster, buf_str(&text)), OK);
	forecaster_encode(s.forecaster, &again);
	assert_true(str_eq(buf_str(&text), buf_str(&again)));
	s.step += HOUR; /* The checkpoint is old. */
	s.offered = s.dropped = 0;
	run_hourly_bursts(&s, 1);
	assert_true(s.dropped < 0.005 * s.offered);
	buf_fini(&text);
	buf_fini(&again);
	mem_free(s.forecaster);
}

/* The noisier the load, the more the profiles are rounded. */
TEST(checkpoint_of_a_noisy_day_fits_and_keeps_the_profile)
{
	static const double noises[] = { 0.01, 0.2, 1 }, tolerances[] = { 0, 0.002, 0.008 };
	struct rng rng;

	rng_seed(&rng, 1);
	for (size_t k = 0; k < ARRAY_LEN(noises); k++) {
		struct forecaster *learned = forecaster_new(), *restored = forecaster_new();
		struct forecast_sample sample = {
			.cpu = 0.5, .ready = 4, .desired = 4, .latency_s = 0.02, .slow_share = -1
		};
		struct buf text = { 0 };

		for (int i = 0; i < 26 * HOUR; i++) {
			sample.time_s = 1700000400 + i * FORECAST_STEP_S;
			sample.completed = (300 + 200 * sin(i / 1375.0)) *
			    (1 + noises[k] * (rng_double(&rng) - 0.5));
			forecaster_observe(learned, &sample);
		}
		forecaster_encode(learned, &text);
		assert_in_range(text.len, 1, FORECAST_CHECKPOINT_MAX);
		assert_int_equal(forecaster_decode(restored, buf_str(&text)), OK);
		assert_memory_equal(&learned->capacity, &restored->capacity,
		    sizeof(learned->capacity));
		/* A slot is a 16-bit float, in which 1,024 steps are a factor of two. */
		for (size_t i = 0; i < MINUTES_PER_DAY; i++)
			assert_true(abs(learned->model.profiles.daily[i] -
					restored->model.profiles.daily[i]) <= 1024 * tolerances[k]);
		buf_fini(&text);
		mem_free(learned);
		mem_free(restored);
	}
}

TEST(damaged_checkpoint_is_rejected_or_harmless)
{
	struct service s = service_new(6);
	struct buf text = { 0 };

	run(&s, 200, HOUR);
	forecaster_encode(s.forecaster, &text);
	for (size_t len = 0; len < text.len; len += 97)
		assert_int_equal(forecaster_decode(s.forecaster, str_from(text.data, len)),
		    ERR_CORRUPT);
	for (size_t i = 0; i < text.len; i++) {
		char original = text.data[i];

		text.data[i] = "A_f-"[i % 4];
		if (forecaster_decode(s.forecaster, buf_str(&text)) == OK) {
			forecaster_observe(s.forecaster, &s.sample);
			IGNORE_RESULT(forecaster_recommend(s.forecaster, &s.sample, &s.forecast));
			assert_in_range(s.forecast.replicas, 0, 100000);
			assert_true(isfinite(s.forecast.provide));
		}
		text.data[i] = original;
	}
	buf_fini(&text);
	mem_free(s.forecaster);
}

TEST(missing_load_is_a_gap_and_not_zero)
{
	struct service s = service_new(10);
	uint32_t before;

	run(&s, 400, HOUR);
	before = s.desired;
	s.has_calls = false;
	for (int i = 0; i < 10 * MINUTE; i++) {
		serve(&s, 400);
		forecaster_observe(s.forecaster, &s.sample);
		assert_false(forecaster_recommend(s.forecaster, &s.sample, &s.forecast));
	}
	s.has_calls = true;
	run(&s, 400, 5 * MINUTE);
	assert_in_range(s.desired, before - 1, before + 1);
	mem_free(s.forecaster);
}

/* A new leader's checkpoint is minutes old, which must not count as time without metrics. */
TEST(lasting_gap_undoes_the_scale_ins)
{
	struct service s = service_new(40);

	run(&s, 300, HOUR);
	assert_in_range(s.desired, 7, 15);
	s.has_calls = false;
	s.step += 10 * MINUTE;
	for (int i = 1; i <= 6 * MINUTE; i++) {
		serve(&s, 300);
		forecaster_observe(s.forecaster, &s.sample);
		assert_int_equal(forecaster_recommend(s.forecaster, &s.sample, &s.forecast),
		    i >= 5 * MINUTE);
	}
	assert_in_range(s.forecast.replicas, 38, 40);
	mem_free(s.forecaster);
}

/* Each case starts oversized, and must then follow a fivefold step. */
TEST(any_reported_signal_sizes_the_target)
{
	static const struct {
		double cpu_factor;
		bool has_calls, has_slo;
		enum forecast_basis basis;
		uint32_t most;
	} cases[] = {
		{ 1, true, true, FORECAST_BY_CPU, 15 },
		{ 1, true, false, FORECAST_BY_CPU, 15 },
		{ 1, false, false, FORECAST_BY_CPU, 40 }, /* Low CPU alone proves nothing. */
		{ -1, true, true, FORECAST_BY_THROUGHPUT, 15 },
		{ -1, true, false, FORECAST_BY_THROUGHPUT, 15 },
		{ 0.1, true, false, FORECAST_BY_THROUGHPUT, 15 }, /* Limited by workers. */
		{ 0.5, true, false, FORECAST_BY_THROUGHPUT, 15 },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct service s = service_new(40);

		s.cpu_factor = cases[i].cpu_factor;
		s.has_calls = cases[i].has_calls;
		s.has_slo = cases[i].has_slo;
		run(&s, 300, 2 * HOUR);
		assert_in_range(s.desired, 7, cases[i].most);
		assert_int_equal(s.forecast.basis, cases[i].basis);
		run(&s, 1500, 15 * MINUTE);
		s.dropped = 0;
		run(&s, 1500, HOUR);
		assert_true(s.dropped == 0);
		assert_in_range(s.desired, 32, 75);
		mem_free(s.forecaster);
	}
}

/* The constant latency hides the workers from Little's law. Only a proxy's latency would
 * certainly show a queue, so without one the size stays near the initial one. */
TEST(concurrent_service_without_cpu_is_probed)
{
	static const struct {
		uint32_t replicas, min, max;
		double rate;
		bool has_proxy;
	} cases[] = { { 40, 7, 22, 300, true }, { 40, 30, 50, 300, false }, { 1, 2, 2, 35, false },
		{ 1, 1, 1, 1, false } };

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct service s = service_new(cases[i].replicas);

		s.cpu_factor = -1;
		s.has_slo = false;
		s.dependency_s = 0.2;
		s.has_proxy = cases[i].has_proxy;
		run(&s, cases[i].rate, 2 * HOUR);
		assert_in_range(s.desired, cases[i].min, cases[i].max);
		assert_true(s.dropped < 0.002 * s.offered);
		mem_free(s.forecaster);
	}
}

/* The replicas report only the calls that they serve, and a latency of which a quarter holds no
 * worker. One case starts with enough replicas, and the other overloaded. */
TEST(probe_does_not_scale_into_a_hidden_queue)
{
	static const double utilizations[] = { 0.85, 2 };

	for (size_t i = 0; i < ARRAY_LEN(utilizations); i++) {
		struct service s = service_new(100);
		double needed = 100 * utilizations[i];

		s.cpu_factor = -1;
		s.has_slo = false;
		for (int k = 0; k < 3 * HOUR; k++) {
			serve(&s, needed * CAPACITY * (0.98 + 0.04 * rng_double(&s.rng)));
			s.sample.rejected = 0;
			s.sample.latency_s = 1.35 / CAPACITY;
			decide(&s);
			assert_true(s.desired >= MIN(needed, 100));
		}
		assert_true(s.desired >= needed);
		mem_free(s.forecaster);
	}
}

TEST(faults_unrelated_to_load_buy_only_a_trial)
{
	for (int i = 0; i < 4; i++) {
		struct service s = service_new(12);
		uint32_t before;

		s.cpu_factor = i % 2 == 0 ? 1 : -1;
		run(&s, 400, HOUR);
		before = s.peak = s.desired;
		s.dependency_s = i < 2 ? 2 : 0;
		s.error_share = i < 2 ? 0 : 0.08;
		run(&s, 400, HOUR);
		assert_in_range(s.peak, before, 2 * before);
		/* A verdict expires, and slower calls then count as holding more workers. */
		assert_in_range(s.desired, 9, before * 8 / 5);
		assert_int_equal(s.forecast.budget_unmet, i < 2);
		mem_free(s.forecaster);
	}
}

TEST(recurring_faults_do_not_compound)
{
	for (int i = 0; i < 4; i++) {
		struct service s = service_new(12);
		uint32_t before;

		s.cpu_factor = i % 2 == 0 ? 0.4 : -1;
		run(&s, 400, HOUR);
		before = s.peak = s.desired;
		for (int k = 0; k < 20; k++) {
			s.dependency_s = i < 2 ? 2 : 0;
			s.error_share = i < 2 ? 0 : 0.3;
			run(&s, 400, 3 * MINUTE);
			s.dependency_s = s.error_share = 0;
			run(&s, 400, 5 * MINUTE);
		}
		assert_in_range(s.peak, before, 3 * before);
		mem_free(s.forecaster);
	}
}

TEST(outage_removes_no_replicas)
{
	struct service s = service_new(12);
	uint32_t before;

	run(&s, 400, HOUR);
	before = s.desired;
	s.cpu_factor = 0.01;
	s.error_share = 1;
	for (int i = 0; i < 20 * MINUTE; i++) {
		run(&s, 400, 1);
		assert_true(s.desired + 1 >= before);
	}
	mem_free(s.forecaster);
}

TEST(few_calls_leave_a_worker_on_cpu)
{
	struct service s = service_new(12);

	for (int i = 0; i < MINUTE; i++) {
		serve(&s, 400);
		s.sample.completed = i == 2 ? 0.1 : 0;
		forecaster_observe(s.forecaster, &s.sample);
		assert_true(forecaster_recommend(s.forecaster, &s.sample, &s.forecast));
		assert_int_equal(s.forecast.signal, FORECAST_CPU);
	}
	mem_free(s.forecaster);
}

TEST(idle_cpu_does_not_inflate_the_cost_of_a_call)
{
	struct service s = service_new(4);

	run(&s, 0.1, 10 * MINUTE);
	s.peak = 0;
	run(&s, 30, 10 * MINUTE);
	assert_in_range(s.peak, 1, 4);
	mem_free(s.forecaster);
}

TEST(partial_first_window_teaches_no_capacity)
{
	struct service s = service_new(8);

	serve(&s, 200);
	s.sample.completed *= 0.3;
	forecaster_observe(s.forecaster, &s.sample);
	assert_true(forecaster_recommend(s.forecaster, &s.sample, &s.forecast));
	assert_int_equal(s.forecast.basis, FORECAST_NO_BASIS);
	run(&s, 200, 5 * MINUTE);
	assert_in_range(s.peak, 6, 10); /* The initial size is tested once. */
	mem_free(s.forecaster);
}

TEST(violations_at_the_maximum_are_reported_and_not_chased)
{
	struct service s = service_new(10);

	run(&s, 400, HOUR);
	s.constrained = true;
	run(&s, 900, 2 * HOUR);
	assert_true(s.forecast.budget_unmet);
	s.constrained = false;
	run(&s, 900, HOUR);
	assert_in_range(s.desired, 20, 28);
	mem_free(s.forecaster);
}

/* A service that is known only through PromQL rates over a histogram. */
struct scraped {
	struct service service;
	unsigned range_s, startup_steps;
	struct {
		double calls, errors, p99_s;
	} steps[4 * MINUTE + 1]; /* Newest first. */
	unsigned bad_steps; /* Steps that really violated the SLO of 1 s. */
};
#define SCRAPED_CAPACITY 10.5 /* Six replicas suit 45 calls per second. */
#define P99_OVER_MEAN 2.7 /* A replica then has one worker. */
enum { SCRAPED_CASES = 4 };

/* Averages the range, which ends one step ago. The p99 is that of the worst step. */
static struct forecast_sample
query_range(const struct scraped *p)
{
	const struct service *s = &p->service;
	unsigned n = (unsigned)MIN(p->range_s / FORECAST_STEP_S, s->step - 1);
	double calls = 0, errors = 0, p99_s = 0, seconds = 0;

	for (unsigned i = 1; i <= n; i++) {
		calls += p->steps[i].calls;
		errors += p->steps[i].errors;
		p99_s = MAX(p99_s, p->steps[i].p99_s);
		seconds += p->steps[i].calls * p->steps[i].p99_s / P99_OVER_MEAN;
	}
	return (struct forecast_sample){ .time_s = BEGIN_S + s->step * FORECAST_STEP_S,
		.completed = calls / n,
		.error_share = errors / calls,
		.cpu = -1,
		.slow_share = 0.01 * p99_s * p99_s * p99_s,
		.latency_s = seconds / calls,
		.ready = s->ready,
		.desired = s->desired,
		.slo_s = 1,
		.budget = 0.01,
		.backlog = -1,
		.constrained = s->constrained,
		.range_s = p->range_s };
}

/* Runs the loop with 10% noise. Excess calls time out. */
static void
run_scraped(struct scraped *p, double rate, int steps)
{
	struct service *s = &p->service;

	while (steps-- > 0) {
		double calls = rate * (0.9 + 0.2 * rng_double(&s->rng)), busy;

		memmove(s->past + 1, s->past, STARTUP_STEPS * sizeof(*s->past));
		s->past[0] = s->desired;
		s->ready = MIN(s->desired, s->past[p->startup_steps]);
		busy = calls / s->ready / SCRAPED_CAPACITY;
		memmove(p->steps + 1, p->steps, sizeof(p->steps) - sizeof(*p->steps));
		p->steps[0].calls = calls;
		p->steps[0].errors = calls * MAX(1 - 1 / busy, s->error_share);
		p->steps[0].p99_s = MIN(2.5,
		    0.25 + s->dependency_s + 0.08 * busy / MAX(1 - busy, 0.01));
		p->bad_steps += p->steps[0].p99_s > 1;
		if (++s->step == 1)
			continue;
		s->sample = query_range(p);
		decide(s);
	}
}

static struct scraped
scraped_new(int i)
{
	struct scraped p = { .service = service_new(2),
		.range_s = i % 2 == 0 ? 60 : 240,
		.startup_steps = i < 2 ? 0 : MINUTE };

	run_scraped(&p, 10, 5 * MINUTE);
	p.bad_steps = 0;
	return p;
}

TEST(range_average_settles_after_each_step)
{
	for (int i = 0; i < SCRAPED_CASES; i++) {
		struct scraped p = scraped_new(i);
		int range = (int)p.range_s / FORECAST_STEP_S;

		for (int k = 0; k < 6; k++) {
			run_scraped(&p, 45, MINUTE + range / 2 + (int)p.startup_steps);
			p.bad_steps = 0;
			run_scraped(&p, 45, 8 * MINUTE + 2 * range);
			assert_in_range(p.service.desired, 6, 12);
			assert_in_range(p.bad_steps, 0, MINUTE);
			run_scraped(&p, 10, 10 * MINUTE);
		}
		mem_free(p.service.forecaster);
	}
}

TEST(range_average_follows_a_ramp)
{
	for (int i = 0; i < SCRAPED_CASES; i++) {
		struct scraped p = scraped_new(i);

		for (int k = 0; k < 40 * MINUTE; k++)
			run_scraped(&p, 10 + 0.375 * k, 1);
		assert_in_range(p.bad_steps, 0, 3 * MINUTE);
		assert_in_range(p.service.peak, 12, 20);
		mem_free(p.service.forecaster);
	}
}

TEST(range_average_does_not_compound_faults)
{
	for (int i = 0; i < SCRAPED_CASES; i++) {
		struct scraped p = scraped_new(i);
		uint32_t before;

		run_scraped(&p, 45, 30 * MINUTE);
		before = p.service.peak = p.service.desired;
		p.service.dependency_s = 2;
		run_scraped(&p, 45, 15 * MINUTE);
		assert_in_range(p.service.desired, 6, 4 * before);
		for (int k = 0; k < 30; k++) {
			p.service.dependency_s = 0;
			run_scraped(&p, 45, 8 * MINUTE);
			p.service.dependency_s = 2;
			run_scraped(&p, 45, 2 * MINUTE);
		}
		/* A trial doubles the size twice, and a coincidence can halve the limit once. */
		assert_in_range(p.service.peak, 6, 9 * before);
		mem_free(p.service.forecaster);
	}
}

TEST(range_average_is_bounded_under_lasting_overload)
{
	for (int i = 0; i < SCRAPED_CASES; i++) {
		struct scraped p = scraped_new(i);

		p.service.constrained = true;
		run_scraped(&p, 45, 20 * MINUTE);
		assert_in_range(p.service.forecast.replicas, 6, 12);
		run_scraped(&p, 10, 8 * MINUTE);
		assert_int_equal(p.service.forecast.replicas, 2);
		mem_free(p.service.forecaster);
	}
}
