/* Tests of load traces: the parser, the fluid model and the baselines. */
#include "fixture.h"

static const struct sim_trace_options defaults = { .startup_s = 120,
	.warm_up_s = 3600,
	.latency_ms = 500,
	.budget = 0.01,
	.mean_replicas = 20,
	.seed = 1 };

static struct sim_trace
trace_of(struct arena *arena, const char *text)
{
	struct sim_trace trace;
	struct diag diag = { 0 };

	if (sim_trace_read(arena, str_from_c(text), "t.csv", &trace, &diag) != OK)
		fail_msg("%s", diag.text);
	return trace;
}

TEST(rows_are_relative_to_the_first_minute)
{
	struct arena *arena = arena_new();
	struct sim_trace trace = trace_of(arena, "minute,load\r\n10, 1\r\n\r\n12.5,3e0\r\n15.5,8");

	assert_int_equal(trace.n, 3);
	assert_true(trace.rows[1].minute == 2.5 && trace.rows[1].load == 3);
	assert_float_equal(trace.mean, 4, 1e-6);
	assert_int_equal(trace.length_s, 300);
	arena_free(arena);
}

TEST(invalid_trace_is_rejected_with_its_line)
{
	static const struct {
		const char *text;
		enum err e;
		unsigned line;
	} cases[] = {
		{ "", ERR_INVAL, 0 },
		{ "minute,load\n0,1\n", ERR_INVAL, 2 },
		{ "minute,load\n0,0\n9,0\n", ERR_INVAL, 3 },
		{ "minute,load\n0,1\nx,1\n9,1\n", ERR_INVAL, 3 },
		{ "minute,load\n0,1\n\n5\n9,1\n", ERR_INVAL, 4 },
		{ "minute,load\n0,1,2\n9,1\n", ERR_INVAL, 2 },
		{ "minute,load\n0,-1\n9,1\n", ERR_INVAL, 2 },
		{ "minute,load\n0,nan\n9,1\n", ERR_INVAL, 2 },
		{ "minute,load\n0,1\ninf,1\n9,1\n", ERR_INVAL, 3 },
		{ "minute,load\n5,1\n5,1\n9,1\n", ERR_INVAL, 3 },
		{ "minute,load\n0,1\n1e6,1\n", ERR_LIMIT, 3 },
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct sim_trace trace;
		struct diag diag = { 0 };

		assert_int_equal(sim_trace_read(arena, str_from_c(cases[i].text), "t.csv", &trace,
				     &diag),
		    cases[i].e);
		assert_int_equal(diag.row, cases[i].line);
	}
	arena_free(arena);
}

TEST(overload_is_queued_then_dropped_until_replicas_start)
{
	struct fluid_service service = trace_service_init(&defaults, 1);
	struct fluid_step step;

	fluid_service_resize(&service, 10);
	step = fluid_service_step(&service, 150, 1);
	assert_true(step.ready == 2 && step.served == 100 && step.dropped == 0);
	assert_true(step.slow == 1 && step.cpu == 1);
	while (service.replicas.ready == 2) {
		step = fluid_service_step(&service, 150, 1);
		fluid_service_resize(&service, 10);
	}
	assert_true(step.dropped == 50 && step.backlog_s == 3);
	assert_int_equal(service.now_s, defaults.startup_s);
	step = fluid_service_step(&service, 150, 1);
	assert_true(step.served == 150 + 300 / SIM_TRACE_STEP_S);
	replica_set_fini(&service.replicas);
}

/* The expected figures come from an independent implementation of the model. */
TEST(baselines_match_the_reference)
{
	struct arena *arena = arena_new();
	struct sim_trace trace = trace_of(arena,
	    "minute,load\n0,10\n100,10\n105,25\n"
	    "130,8\n300,14\n304,30\n320,10\n480,10\n");
	struct sim_trace_result hpa, optimal;
	struct diag diag = { 0 };

	assert_int_equal(sim_trace_run(&trace, SIM_TRACE_HPA, &defaults, &hpa, &diag), OK);
	assert_int_equal(sim_trace_run(&trace, SIM_TRACE_OPTIMAL, &defaults, &optimal, &diag), OK);
	assert_float_equal(optimal.replica_hours, 493.8048, 0.5);
	assert_float_equal(optimal.violating * 100, 0.2381, 0.01);
	assert_float_equal(optimal.reversals, 325.7143, 0.5);
	assert_float_equal(hpa.replica_hours, 726.4592, 0.5);
	assert_float_equal(hpa.violating * 100, 0.2381, 0.01);
	assert_float_equal(hpa.reversals, 13.7143, 0.5);
	arena_free(arena);
}
