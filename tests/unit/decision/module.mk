decision_tests = \
	tests/unit/decision/backtest/test_change_log \
	tests/unit/decision/backtest/test_pipeline_builtin \
	tests/unit/decision/breaker/test_answers \
	tests/unit/decision/breaker/test_client_breaker \
	tests/unit/decision/breaker/test_half_open \
	tests/unit/decision/breaker/test_limiter \
	tests/unit/decision/breaker/test_limiter_rules \
	tests/unit/decision/breaker/test_load_shedding \
	tests/unit/decision/breaker/test_probe_assignment \
	tests/unit/decision/breaker/test_sampling \
	tests/unit/decision/breaker/test_state_machine \
	tests/unit/decision/breaker/test_trip \
	tests/unit/decision/budget/test_division \
	tests/unit/decision/budget/test_limit \
	tests/unit/decision/capacity/test_backlog \
	tests/unit/decision/capacity/test_capacity \
	tests/unit/decision/capacity/test_episode \
	tests/unit/decision/capacity/test_mitigation \
	tests/unit/decision/capacity/test_saturation \
	tests/unit/decision/capacity/test_trial \
	tests/unit/decision/check/test_check \
	tests/unit/decision/circuit/test_breaker_rules \
	tests/unit/decision/circuit/test_circuit \
	tests/unit/decision/circuit/test_circuit_incident \
	tests/unit/decision/circuit/test_outlier \
	tests/unit/decision/circuit/test_rule_properties \
	tests/unit/decision/circuit/test_trip_evidence \
	tests/unit/decision/circuit/test_zone \
	tests/unit/decision/driver/test_service \
	tests/unit/decision/evidence/test_lost_sources \
	tests/unit/decision/evidence/test_metric_status \
	tests/unit/decision/evidence/test_query_sources \
	tests/unit/decision/evidence/test_replica_coverage \
	tests/unit/decision/forecast/test_checkpoint \
	tests/unit/decision/forecast/test_forecaster \
	tests/unit/decision/graph/test_call_graph \
	tests/unit/decision/graph/test_unscaled \
	tests/unit/decision/guards/test_evidence_guards \
	tests/unit/decision/guards/test_floor_end \
	tests/unit/decision/guards/test_guard_chain \
	tests/unit/decision/guards/test_guard_invariants \
	tests/unit/decision/guards/test_settle \
	tests/unit/decision/guards/test_timing_guards \
	tests/unit/decision/limits/test_rule_limits \
	tests/unit/decision/memory/test_state_codec \
	tests/unit/decision/need/test_goals \
	tests/unit/decision/pipeline/test_bad_inputs \
	tests/unit/decision/pipeline/test_cpu_surge \
	tests/unit/decision/pipeline/test_events \
	tests/unit/decision/pipeline/test_flow_sources \
	tests/unit/decision/pipeline/test_leader_changes \
	tests/unit/decision/pipeline/test_metric_subscriptions \
	tests/unit/decision/policy/test_policy \
	tests/unit/decision/policy/test_policy_cache \
	tests/unit/decision/policy/test_rollout_rules \
	tests/unit/decision/policy/test_rules \
	tests/unit/decision/policy/test_schema \
	tests/unit/decision/replacement/test_outlier \
	tests/unit/decision/replacement/test_replacement \
	tests/unit/decision/report/test_report \
	tests/unit/decision/rollout/test_analysis \
	tests/unit/decision/rollout/test_canary \
	tests/unit/decision/rollout/test_comparison \
	tests/unit/decision/rollout/test_outcomes \
	tests/unit/decision/rollout/test_stress \
	tests/unit/decision/settings/test_schedule \
	tests/unit/decision/settings/test_settings \
	tests/unit/decision/sim/test_baseline_breakers \
	tests/unit/decision/sim/test_event_loop \
	tests/unit/decision/sim/test_harm_cost \
	tests/unit/decision/sim/test_rule_properties \
	tests/unit/decision/sim/test_scaler \
	tests/unit/decision/sim/test_scenario \
	tests/unit/decision/sim/test_service_model \
	tests/unit/decision/sim/test_trace \
	tests/unit/decision/sim/test_worker_cpu \
	tests/unit/decision/sim/test_worker_model \
	tests/unit/decision/target/test_anomaly \
	tests/unit/decision/target/test_guards \
	tests/unit/decision/target/test_hourly_baseline \
	tests/unit/decision/target/test_reaction \
	tests/unit/decision/target/test_target \
	tests/unit/decision/target/test_target_size
sim_baselines = tests/unit/decision/sim/baselines.h tests/unit/decision/sim/baseline_breakers.c \
	tests/unit/decision/sim/baseline_hpa.c
check_PROGRAMS += $(decision_tests)
TESTS += $(decision_tests)
EXTRA_DIST += \
	tests/unit/decision/breaker/fixture.h \
	tests/unit/decision/circuit/circuit_fixture.h \
	tests/unit/decision/evidence/sources_fixture.h \
	tests/unit/decision/guards/fixture.h \
	tests/unit/decision/pipeline/fixture.h \
	tests/unit/decision/policy/policy_fixture.h \
	tests/unit/decision/policy/schema_validator.h \
	tests/unit/decision/sim/fixture.h

tests_unit_decision_backtest_test_change_log_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_backtest_test_pipeline_builtin_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_probe_assignment_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_client_breaker_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_sampling_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_trip_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_state_machine_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_answers_SOURCES = \
	tests/unit/decision/breaker/test_answers.c $(sim_baselines)
tests_unit_decision_breaker_test_answers_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_limiter_SOURCES = \
	tests/unit/decision/breaker/test_limiter.c $(sim_baselines)
tests_unit_decision_breaker_test_limiter_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_limiter_rules_SOURCES = \
	tests/unit/decision/breaker/test_limiter_rules.c $(sim_baselines)
tests_unit_decision_breaker_test_limiter_rules_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_load_shedding_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_driver_test_service_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_memory_test_state_codec_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_anomaly_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_circuit_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_circuit_incident_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_breaker_rules_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_trip_evidence_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_rule_properties_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_budget_test_limit_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_budget_test_division_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_graph_test_call_graph_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_graph_test_unscaled_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_cpu_surge_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_events_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_flow_sources_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_evidence_test_lost_sources_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_evidence_test_query_sources_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_evidence_test_metric_status_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_evidence_test_replica_coverage_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_bad_inputs_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_leader_changes_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_outlier_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_policy_test_policy_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_policy_test_policy_cache_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_policy_test_rollout_rules_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_check_test_check_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_policy_test_schema_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_metric_subscriptions_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_replacement_test_outlier_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_replacement_test_replacement_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_reaction_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_target_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_target_size_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_limits_test_rule_limits_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_need_test_goals_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_policy_test_rules_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_circuit_test_zone_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_forecast_test_checkpoint_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_forecast_test_forecaster_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_backlog_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_capacity_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_episode_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_mitigation_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_saturation_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_target_test_hourly_baseline_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_rollout_test_comparison_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_rollout_test_analysis_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_rollout_test_canary_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_rollout_test_outcomes_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_rollout_test_stress_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_guard_chain_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_timing_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_floor_end_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_settle_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_capacity_test_trial_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_settings_test_schedule_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_settings_test_settings_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_baseline_breakers_SOURCES = \
	tests/unit/decision/sim/test_baseline_breakers.c $(sim_baselines)
tests_unit_decision_sim_test_baseline_breakers_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_event_loop_SOURCES = \
	tests/unit/decision/sim/test_event_loop.c $(sim_baselines)
tests_unit_decision_sim_test_event_loop_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_report_test_report_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_scaler_SOURCES = \
	tests/unit/decision/sim/test_scaler.c $(sim_baselines)
tests_unit_decision_sim_test_scaler_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_rule_properties_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_scenario_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_service_model_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_trace_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_harm_cost_SOURCES = tests/unit/decision/sim/test_harm_cost.c \
	tests/bench/harm/cost.c tests/bench/harm/properties.c
tests_unit_decision_sim_test_harm_cost_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_worker_cpu_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_worker_model_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_guard_invariants_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_guards_test_evidence_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_half_open_LDADD = $(DECISION_LIBS) $(TEST_LIBS)

# These run simulations, and fixed samples of the benchmarks `harm` and `rollouts`.
sample_tests = \
	tests/unit/decision/test_broken_replica.py \
	tests/unit/decision/test_call_graph.py \
	tests/unit/decision/test_cpu_surges.py \
	tests/unit/decision/test_forced_sizes.py \
	tests/unit/decision/test_harm_sample.py \
	tests/unit/decision/test_hidden_queue.py \
	tests/unit/decision/test_overloads.py \
	tests/unit/decision/test_rivals.py \
	tests/unit/decision/test_rollout_sample.py \
	tests/unit/decision/test_surges.py \
	tests/unit/decision/test_work.py
if DAEMONS
TESTS += $(sample_tests)
endif
EXTRA_DIST += $(sample_tests)
