/* A share of the calls: does denying some help, and how many can be answered? A
 * service that is worked by what the circuit lets through, second after second. */
#include "unit/decision/circuit.h"

#include <math.h>

enum {
	LAG_S = 3, /* from a tick to the first second under its word */
	WAITS_S = 3, /* of work that the service lets wait */
};

struct loop {
	struct bench *b;
	double wanted, capacity; /* calls a second */
	double fails, slow; /* shares, whatever the load */
	double queue; /* calls that wait */
	bool deaf; /* who calls does not ask */
	double shares[LAG_S + 1]; /* in force, the oldest last */
	double good, let; /* in all */
	unsigned decisions, seconds;
};

static struct loop
loop_new(void)
{
	struct loop loop = { .b = bench_new(1, 0), .wanted = 300,
		.capacity = 350 };

	loop.b->rest_percent = 10;
	loop.b->settings.ramp_s = -1;
	loop.b->settings.max_open_ms = 0;
	loop.b->breaker.since_ns = loop.b->input.tick_ns;
	for (size_t i = 0; i < ARRAY_LEN(loop.shares); i++)
		loop.shares[i] = 1;
	return loop;
}

/* What becomes of one second's calls. Those that wait for a second or more are
 * late, and nobody waits for their answer; of probes alone there is no share. */
static struct signal_flow
serve(struct loop *loop)
{
	double share = loop->deaf ? 1 : loop->shares[LAG_S];
	double let = loop->wanted * share;
	double done, good, waits = loop->queue / loop->capacity;
	struct signal_flow f = { .let = (uint64_t)let,
		.denied = (uint64_t)(loop->wanted - let) };

	loop->queue = MIN(loop->queue + let, loop->capacity * WAITS_S);
	done = MIN(loop->queue, loop->capacity);
	loop->queue -= done;
	good = waits >= 1 ? 0 : done * (1 - loop->fails);
	f.good = (uint64_t)(good * (1 - loop->slow));
	f.answered = (uint64_t)good;
	f.failed = (uint64_t)(waits >= 1 ? 0 : done * loop->fails);
	f.late = (uint64_t)(waits >= 1 ? let : good * loop->slow);
	f.ended = (uint64_t)(waits >= 1 ? let : done);
	loop->good += good;
	loop->let += let;
	return f;
}

/* The window, as far as it is since the circuit closed. */
static void
window(struct loop *loop)
{
	struct breaker_input *in = &loop->b->input;
	int64_t since_s = (in->tick_ns - loop->b->breaker.since_ns) / S(1);
	uint64_t calls = 0, bad = 0, failed = 0;

	for (int64_t i = 1; i <= MIN(since_s, (int64_t)30); i++) {
		const struct signal_flow *f =
		    &loop->b->flows.all[SIGNAL_SECONDS - i];

		calls += f->good + f->failed + f->late;
		bad += f->failed + f->late;
		failed += f->failed;
	}
	in->evidence.samples = calls;
	in->bad = bad;
	in->rate = (uint64_t)loop->wanted * 1000;
	loop->b->open = failed * 10 >= calls || bad * 2 >= calls;
	loop->b->shares[0] = (struct signal_share){ .agent =
	    loop->b->agents[0], .requests = calls, .errors = calls };
}

static void
word(struct loop *loop, uint64_t generation)
{
	const struct breaker *b = &loop->b->breaker;

	memmove(loop->shares + 1, loop->shares, LAG_S * sizeof(*loop->shares));
	loop->shares[0] = b->state == ROW_CLOSED ? 1 : b->share / 100;
	if (b->generation != generation)
		memset(loop->b->flows.word, 0, sizeof(loop->b->flows.word));
	loop->decisions += loop->b->decision.changed;
}

static enum row_state
pass(struct loop *loop)
{
	struct breaker_flows *flows = &loop->b->flows;
	struct signal_flow f = serve(loop);
	uint64_t generation = loop->b->breaker.generation;
	bool probes = loop->b->breaker.state == ROW_HALF_OPEN &&
	    loop->b->breaker.stage == BREAKER_PROBES;
	uint64_t well = loop->queue >= loop->capacity ? 0 :
	    (uint64_t)(10 * (1 - loop->fails) + 0.5);

	memmove(flows->all, flows->all + 1,
	    sizeof(flows->all) - sizeof(flows->all[0]));
	memmove(flows->word, flows->word + 1,
	    sizeof(flows->word) - sizeof(flows->word[0]));
	flows->all[SIGNAL_SECONDS - 1] = f;
	flows->word[SIGNAL_SECONDS - 1] = loop->shares[LAG_S] ==
	    loop->b->breaker.share / 100 ? f : (struct signal_flow){ 0 };
	window(loop);
	loop->b->input.demand = true;
	loop->b->input.probes_ok = probes ? well : 0;
	loop->b->input.probes_failed = probes ? 10 - well : 0;
	tick(loop->b);
	word(loop, generation);
	loop->seconds++;
	return loop->b->breaker.state;
}

/* Seconds until the state is this one. */
static unsigned
pass_until(struct loop *loop, enum row_state state)
{
	unsigned n = 1;

	while (pass(loop) != state)
		assert_true(++n < 1000);
	return n;
}

static void
pass_all(struct loop *loop, unsigned seconds)
{
	loop->good = loop->let = 0;
	loop->decisions = loop->seconds = 0;
	while (seconds-- > 0)
		pass(loop);
}

/* -- it helps, or it does not --------------------------------------------- */

static void
what_denying_does_not_cure_is_left_alone(void **state)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	UNUSED(state);
	pass_all(&loop, 30);
	loop.fails = 0.15;
	pass_until(&loop, ROW_HALF_OPEN);
	assert_int_equal(b->breaker.stage, BREAKER_TRIAL);
	assert_in_range(pass_until(&loop, ROW_CLOSED), 8, 22);
	assert_non_null(strstr(b->decision.reason, "denying calls does not "
	    "help: 15 % fail with 42."));
	assert_string_equal(b->decision.kept, "no_help");
	/* Not for ten minutes; then it takes one more look, and twenty. */
	pass_all(&loop, 595);
	assert_int_equal(loop.decisions, 0);
	assert_string_equal(b->decision.kept, "no_help");
	pass_all(&loop, 60);
	assert_int_equal(loop.decisions, 2);
	assert_int_equal(b->breaker.opens, 0);
	pass_all(&loop, 1150);
	assert_int_equal(loop.decisions, 0);
	bench_free(b);
}

/* Another trouble is not the same reason: it gets worse, or all is lost. */
static void
what_was_in_vain_hides_nothing_worse(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.fails = 0.15;
	pass_until(&loop, ROW_HALF_OPEN);
	pass_until(&loop, ROW_CLOSED);
	pass_all(&loop, 30);
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 4);
	bench_free(loop.b);
}

/* Slow is not failed: who waited has an answer. */
static void
slow_answers_are_answers(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	pass_all(&loop, 30);
	loop.slow = 1;
	pass_all(&loop, 600);
	assert_true(loop.good >= 0.97 * 300 * 600);
	assert_int_equal(loop.b->breaker.opens, 0);
	/* And then it is down: that all were slow is no reason to wait. */
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 4);
	bench_free(loop.b);
}

static void
as_many_pass_as_can_be_answered(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	pass_all(&loop, 60);
	loop.wanted = 1000;
	pass_all(&loop, 60);
	assert_int_equal(loop.b->breaker.stage, BREAKER_LIMIT);
	pass_all(&loop, 600);
	assert_true(loop.good >= 0.85 * 350 * 600);
	assert_in_range(loop.decisions, 1, 20 * 10);
	/* It is over, and all fit. */
	loop.wanted = 200;
	pass_until(&loop, ROW_CLOSED);
	pass_all(&loop, 600);
	assert_int_equal(loop.decisions, 0);
	bench_free(loop.b);
}

/* What is down is opened, and comes back as a share of what was answered. */
static void
what_is_down_comes_back_by_its_own_measure(void **state)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	UNUSED(state);
	pass_all(&loop, 60);
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 4);
	pass_all(&loop, 120);
	assert_in_range(loop.decisions, 1, 50);
	loop.fails = 0;
	for (int i = 0; b->breaker.stage != BREAKER_LIMIT; i++, pass(&loop))
		assert_true(i < 10);
	assert_true(fabs(b->breaker.limit - 0.95 * 300) < 3);
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 40);
	bench_free(b);
}

/* It was never seen to answer: that is no measure of what it can do. */
static void
what_failed_from_the_start_comes_back_as_fast(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	pass_all(&loop, 30);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 40);
	bench_free(loop.b);
}

/* A call a second went well before, and then many want to call: the few say
 * nothing of how many it can answer. */
static void
few_calls_before_are_no_limit(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.wanted = 1;
	pass_all(&loop, 60);
	loop.wanted = 20;
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	pass_all(&loop, 10);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 40);
	bench_free(loop.b);
}

/* Nor do many, if no more than these came when it failed. */
static void
who_came_meanwhile_does_not_wait_for_minutes(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.capacity = 2000;
	pass_all(&loop, 60);
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	loop.wanted = 900;
	pass_all(&loop, 30);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 40);
	bench_free(loop.b);
}

/* Their calls go on, and all go well: they say more than the share. */
static void
who_does_not_ask_closes_it_all_the_same(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.deaf = true;
	loop.wanted = 20;
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	pass_all(&loop, 30);
	loop.b->breaker.next = 5;
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 25);
	bench_free(loop.b);
}

/* A third of few calls fails for good: now and then that is half of them. */
static void
chance_is_no_new_trouble(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.wanted = 20;
	pass_all(&loop, 30);
	loop.fails = 0.33;
	pass_until(&loop, ROW_HALF_OPEN);
	pass_until(&loop, ROW_CLOSED);
	for (int i = 0; i < 590; i++) {
		loop.fails = i % 30 < 3 ? 0.55 : 0.3;
		assert_int_equal(pass(&loop), ROW_CLOSED);
	}
	bench_free(loop.b);
}

/* It does not look well, and is not closed; but the calls that go well are let
 * through, as where fewer fail. */
static void
where_most_fail_at_any_load_all_pass(void **state)
{
	static const double fails[] = { 0.52, 0.6, 0.8 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(fails); i++) {
		struct loop loop = loop_new();
		struct bench *b = loop.b;

		pass_all(&loop, 60);
		loop.fails = fails[i];
		pass_until(&loop, ROW_OPEN);
		loop.good = 0;
		for (int s = 0; s < 595; s++)
			assert_int_not_equal(pass(&loop), ROW_CLOSED);
		assert_true(loop.good >= 0.96 * 300 * (1 - fails[i]) * 595);
		assert_int_equal(b->breaker.stage, BREAKER_VAIN);
		assert_string_equal(b->decision.kept, "no_help");
		/* Later it is tried once more, without a pause. */
		pass_all(&loop, 60);
		assert_int_equal(loop.decisions, 2);
		assert_int_equal(b->breaker.opens, 1);
		loop.fails = 0;
		assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 5);
		bench_free(b);
	}
}

/* All passed, and then nothing goes well any more. */
static void
what_is_lost_after_that_is_opened(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.fails = 0.7;
	while (loop.b->breaker.stage != BREAKER_VAIN)
		pass(&loop);
	pass_all(&loop, 30);
	assert_int_equal(loop.decisions, 0);
	loop.fails = 1;
	assert_in_range(pass_until(&loop, ROW_OPEN), 1, 5);
	bench_free(loop.b);
}

/* Nothing is denied, so nothing is learned: there is nothing to say again. */
static void
in_shadow_it_is_said_once(void **state)
{
	static const double fails[] = { 0.25, 0.6, 1 };

	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(fails); i++) {
		struct loop loop = loop_new();

		loop.b->breaker.mode = BREAKER_SHADOW;
		loop.deaf = true;
		pass_all(&loop, 60);
		loop.fails = fails[i];
		pass_all(&loop, 900);
		assert_int_equal(loop.decisions, 1);
		assert_int_not_equal(loop.b->breaker.state, ROW_CLOSED);
		loop.fails = 0;
		pass_all(&loop, 60);
		assert_int_equal(loop.decisions, 1);
		assert_int_equal(loop.b->breaker.state, ROW_CLOSED);
		bench_free(loop.b);
	}
}

/* -- traps ---------------------------------------------------------------- */

/* As many fail as before, but of calls that waited since then: that is no
 * answer yet, though not for ever. */
static void
a_queue_that_drains_is_waited_for(void **state)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;
	unsigned n = 0;

	UNUSED(state);
	loop.fails = 0.2;
	pass_until(&loop, ROW_HALF_OPEN);
	while (b->breaker.state == ROW_HALF_OPEN) {
		pass(&loop);
		for (int i = 1; i <= 4; i++)
			b->flows.all[SIGNAL_SECONDS - i].ended = 1000;
		assert_true(++n < 100);
	}
	assert_in_range(n, 55, 65);
	bench_free(b);
}

/* Callers that try again when they are denied: it is the limit that stands. */
static void
the_share_follows_the_callers(void **state)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;
	uint64_t generation;
	double share;

	UNUSED(state);
	pass_all(&loop, 60);
	loop.fails = 1;
	pass_until(&loop, ROW_OPEN);
	loop.fails = 0;
	while (b->breaker.stage != BREAKER_LIMIT)
		pass(&loop);
	generation = b->breaker.generation;
	share = b->breaker.share;
	loop.wanted = 340;
	for (int i = 0; !b->decision.changed || i == 0; i++)
		pass(&loop);
	assert_true(b->breaker.generation == generation);
	assert_true(b->breaker.share < 0.9 * share);
	assert_non_null(strstr(b->decision.reason, "follows the callers"));
	bench_free(b);
}

static void
a_stray_agent_without_calls_ends_a_trial(void **state)
{
	struct loop loop = loop_new();

	UNUSED(state);
	loop.fails = 0.2;
	pass_until(&loop, ROW_HALF_OPEN);
	loop.wanted = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 8, 60);
	assert_true(loop.b->breaker.base == 0);
	bench_free(loop.b);
}

/* -- the policy's own share ----------------------------------------------- */

static void
a_policy_may_say_how_many_pass(void **state)
{
	struct loop loop = loop_new();
	struct bench *b = loop.b;

	UNUSED(state);
	pass_all(&loop, 30);
	b->admit = 0.4;
	b->settings.quorum_percent = 1;
	loop.fails = 0.2; /* by which it sees that something is wrong */
	pass_until(&loop, ROW_HALF_OPEN);
	assert_true(b->decision.share == 40);
	pass_all(&loop, 60);
	assert_int_equal(loop.decisions, 0);
	b->admit = 0.1;
	pass(&loop);
	assert_true(b->decision.share == 10);
	/* None: a few still pass, or nobody would see it get well. */
	b->admit = 0;
	pass(&loop);
	assert_true(b->decision.share > 0.2 && b->decision.share < 1);
	loop.fails = 0;
	assert_in_range(pass_until(&loop, ROW_CLOSED), 1, 60);
	bench_free(b);
}

/* -- any history ---------------------------------------------------------- */

/* Memory is replicated: who reads it goes on in the same way. */
static void
assert_memory_is_whole(const struct bench *b)
{
	struct breaker copy = b->breaker;
	struct diag diag;

	assert_int_equal(breaker_memory_read(breaker_memory_value(b->arena,
	    &b->breaker), &copy, &diag), OK);
	assert_memory_equal(&copy, &b->breaker, sizeof(copy));
}

static void
histories_learn_and_end_well(void **state)
{
	uint64_t trials = 0, limits = 0;

	UNUSED(state);
	for (uint64_t seed = 1; seed <= 100; seed++) {
		struct loop loop = loop_new();
		struct bench *b = loop.b;
		unsigned trial = 0;
		struct rng rng;

		rng_seed(&rng, seed);
		for (int i = 0; i < 600; i++) {
			if (rng_below(&rng, 40) == 0)
				loop.fails = rng_below(&rng, 2) == 0 ? 0 :
				    rng_double(&rng);
			if (rng_below(&rng, 40) == 0)
				loop.wanted = (double)rng_below(&rng, 2000);
			pass(&loop);
			trial = b->breaker.stage == BREAKER_TRIAL ?
			    trial + 1 : 0;
			trials += trial == 1;
			limits += b->breaker.stage == BREAKER_LIMIT;
			assert_in_range(trial, 0, 61);
			if (b->breaker.stage >= BREAKER_TRIAL)
				assert_true(b->breaker.share > 0.1);
			assert_memory_is_whole(b);
		}
		loop.fails = 0;
		loop.wanted = 200;
		for (int i = 0; i < 200; i++)
			pass(&loop);
		if (b->breaker.state != ROW_CLOSED)
			fail_msg("seed %llu: not closed, %.3g %% pass",
			    (unsigned long long)seed, b->breaker.share);
		bench_free(b);
	}
	/* Or nothing of this was tested. */
	assert_true(trials > 50 && limits > 1000);
}

/* Some of its probes went well since the outage ended just then: that says nothing
 * of whether denying helps, and the next trouble is another one. */
static void
an_outage_that_ends_under_probes_is_no_trial_in_vain(void **state)
{
	struct loop loop = loop_new();
	const struct breaker *b = &loop.b->breaker;

	UNUSED(state);
	pass_all(&loop, 30);
	loop.fails = 1;
	pass_all(&loop, 60);
	while (b->state != ROW_HALF_OPEN || b->stage != BREAKER_PROBES)
		pass(&loop);
	loop.fails = 0.8;
	pass(&loop);
	assert_false(loop.b->decision.in_vain);
	loop.fails = 0;
	pass_until(&loop, ROW_CLOSED);
	pass_all(&loop, 60);
	loop.wanted = 1000;
	assert_in_range(pass_until(&loop, ROW_HALF_OPEN), 1, 40);
	bench_free(loop.b);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_denying_does_not_cure_is_left_alone),
		cmocka_unit_test(what_was_in_vain_hides_nothing_worse),
		cmocka_unit_test(slow_answers_are_answers),
		cmocka_unit_test(as_many_pass_as_can_be_answered),
		cmocka_unit_test(what_is_down_comes_back_by_its_own_measure),
		cmocka_unit_test(what_failed_from_the_start_comes_back_as_fast),
		cmocka_unit_test(few_calls_before_are_no_limit),
		cmocka_unit_test(who_came_meanwhile_does_not_wait_for_minutes),
		cmocka_unit_test(who_does_not_ask_closes_it_all_the_same),
		cmocka_unit_test(chance_is_no_new_trouble),
		cmocka_unit_test(where_most_fail_at_any_load_all_pass),
		cmocka_unit_test(what_is_lost_after_that_is_opened),
		cmocka_unit_test(in_shadow_it_is_said_once),
		cmocka_unit_test(a_queue_that_drains_is_waited_for),
		cmocka_unit_test(the_share_follows_the_callers),
		cmocka_unit_test(a_stray_agent_without_calls_ends_a_trial),
		cmocka_unit_test(a_policy_may_say_how_many_pass),
		cmocka_unit_test(histories_learn_and_end_well),
		cmocka_unit_test(
		    an_outage_that_ends_under_probes_is_no_trial_in_vain),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
