/* Tests of the HPA model against its documented behavior, and of scaling in the
 * simulator. */
#include "fixture.h"

TEST(the_hpa_has_a_tolerance_and_limits_its_steps)
{
	struct sim_hpa *hpa = sim_hpa_new(10, 100, 300);

	assert_int_equal(sim_hpa_decide(hpa, 15, 10, 1090, 100), 10);
	assert_int_equal(sim_hpa_decide(hpa, 30, 10, 1110, 100), 12);
	/* At most double per 15 s. */
	assert_int_equal(sim_hpa_decide(hpa, 60, 12, 9000, 100), 24);
	assert_int_equal(sim_hpa_decide(hpa, 75, 24, 9000, 100), 48);
	assert_int_equal(sim_hpa_decide(hpa, 90, 48, 99000, 100), 96);
	assert_int_equal(sim_hpa_decide(hpa, 105, 96, 99000, 100), 100);
	sim_hpa_free(hpa);
}

TEST(hpa_scales_in_after_stabilization_window)
{
	struct sim_hpa *hpa = sim_hpa_new(10, 100, 300);

	assert_int_equal(sim_hpa_decide(hpa, 15, 10, 1000, 100), 10);
	for (int64_t now_s = 30; now_s < 315; now_s += SIM_HPA_S)
		assert_int_equal(sim_hpa_decide(hpa, now_s, 10, 300, 100), 10);
	assert_int_equal(sim_hpa_decide(hpa, 315, 10, 300, 100), 3);
	sim_hpa_free(hpa);
}

TEST(scale_out_ends_the_overload)
{
	struct arena *arena = arena_new();
	struct sim_scenario s = scenario_of(arena,
	    "duration: 10m, to: 10m, from: 5m, startup: 20s, load: 200, events: [{from: 60s, load: "
	    "4}]");
	struct sim_run_result none = run_of(&s, (struct sim_run_options){ 0 });
	struct sim_run_result hpa = run_of(&s,
	    (struct sim_run_options){ .scaler = sim_scaler_find("hpa") });

	assert_true(none.overloaded_s == 540 && none.changes == 0);
	assert_true(none.good < 0.05);
	assert_true(hpa.overloaded_s > 20 && hpa.overloaded_s < 120);
	assert_true(hpa.good > 0.99 && hpa.changes >= 1);
	assert_true(hpa.replica_hours > none.replica_hours);
	arena_free(arena);
}
