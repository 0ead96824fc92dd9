decision_tests = \
	tests/unit/decision/backtest/test_change_log \
	tests/unit/decision/backtest/test_pipeline_builtin \
	tests/unit/decision/breaker/test_probe_assignment \
	tests/unit/decision/breaker/test_state_machine \
	tests/unit/decision/breaker/test_throttle \
	tests/unit/decision/memory/test_codec \
	tests/unit/decision/pipeline/test_anomaly \
	tests/unit/decision/pipeline/test_circuit \
	tests/unit/decision/pipeline/test_guards \
	tests/unit/decision/pipeline/test_inputs \
	tests/unit/decision/pipeline/test_loop \
	tests/unit/decision/pipeline/test_outlier \
	tests/unit/decision/pipeline/test_policy \
	tests/unit/decision/pipeline/test_rollout_rules \
	tests/unit/decision/pipeline/test_schema \
	tests/unit/decision/pipeline/test_subscriptions \
	tests/unit/decision/pipeline/test_target \
	tests/unit/decision/pipeline/test_zone \
	tests/unit/decision/scaling/test_baseline \
	tests/unit/decision/scaling/test_evidence_guards \
	tests/unit/decision/scaling/test_limit_guards \
	tests/unit/decision/settings/test_settings \
	tests/unit/decision/sim/test_baseline_breakers \
	tests/unit/decision/sim/test_run \
	tests/unit/decision/sim/test_scaler \
	tests/unit/decision/sim/test_scenario \
	tests/unit/decision/sim/test_service \
	tests/unit/decision/sim/test_simulate_builtin \
	tests/unit/decision/test_between \
	tests/unit/decision/test_evidence \
	tests/unit/decision/test_history
check_PROGRAMS += $(decision_tests)
TESTS += $(decision_tests)
EXTRA_DIST += \
	tests/unit/decision/bench.h \
	tests/unit/decision/circuit.h \
	tests/unit/decision/pipeline/circuit.h \
	tests/unit/decision/pipeline/fixture.h \
	tests/unit/decision/pipeline/schema.h \
	tests/unit/decision/sim/fixture.h

tests_unit_decision_backtest_test_change_log_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_backtest_test_pipeline_builtin_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_probe_assignment_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_state_machine_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_breaker_test_throttle_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_memory_test_codec_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_anomaly_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_circuit_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_inputs_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_loop_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_outlier_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_policy_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_rollout_rules_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_schema_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_subscriptions_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_target_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_pipeline_test_zone_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_scaling_test_baseline_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_scaling_test_evidence_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_scaling_test_limit_guards_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_settings_test_settings_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_baseline_breakers_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_run_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_scaler_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_scenario_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_service_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_sim_test_simulate_builtin_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_test_between_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_test_evidence_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
tests_unit_decision_test_history_LDADD = $(DECISION_LIBS) $(TEST_LIBS)
