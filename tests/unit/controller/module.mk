controller_tests = \
	tests/unit/controller/admission/test_documents \
	tests/unit/controller/admission/test_plan \
	tests/unit/controller/admission/test_poller \
	tests/unit/controller/admission/test_push \
	tests/unit/controller/admission/test_specs \
	tests/unit/controller/admission/test_validate \
	tests/unit/controller/agents/test_failing_holders \
	tests/unit/controller/agents/test_gc \
	tests/unit/controller/agents/test_ingest \
	tests/unit/controller/agents/test_lease_service \
	tests/unit/controller/agents/test_lease_simulation \
	tests/unit/controller/agents/test_lessor \
	tests/unit/controller/agents/test_publisher \
	tests/unit/controller/agents/test_registry \
	tests/unit/controller/dashboard/test_overview \
	tests/unit/controller/dashboard/test_routes \
	tests/unit/controller/dry_run/test_vanished_limits \
	tests/unit/controller/evaluator/test_checkpoint \
	tests/unit/controller/evaluator/test_cpu_budget \
	tests/unit/controller/evaluator/test_loop \
	tests/unit/controller/evaluator/test_scheduler \
	tests/unit/controller/evaluator/test_status_cache \
	tests/unit/controller/evaluator/test_tick_metrics \
	tests/unit/controller/handlers/test_handlers \
	tests/unit/controller/health/test_handover \
	tests/unit/controller/health/test_health \
	tests/unit/controller/health/test_incidents \
	tests/unit/controller/health/test_members \
	tests/unit/controller/health/test_outages \
	tests/unit/controller/notify/test_outbox \
	tests/unit/controller/replay/test_change \
	tests/unit/controller/replica/test_history_writer \
	tests/unit/controller/replica/test_pod_plan \
	tests/unit/controller/rollout/test_backtest \
	tests/unit/controller/rpc/test_dispatch \
	tests/unit/controller/rpc/test_forwarding \
	tests/unit/controller/rpc/test_rbac \
	tests/unit/controller/runtime/test_credentials \
	tests/unit/controller/server/test_external_metrics \
	tests/unit/controller/server/test_keda \
	tests/unit/controller/server/test_opa_api \
	tests/unit/controller/windows/test_block_store \
	tests/unit/controller/windows/test_forecasters \
	tests/unit/controller/windows/test_observed_replicas \
	tests/unit/controller/windows/test_promql_queries
check_PROGRAMS += $(controller_tests)
TESTS += $(controller_tests)
EXTRA_DIST += \
	tests/unit/controller/agents/lessor_env.h \
	tests/unit/controller/bundle_helpers.h \
	tests/unit/controller/fake_http_client.h \
	tests/unit/controller/fake_replica.h \
	tests/unit/controller/fixture.h \
	tests/unit/controller/json_helpers.h

tests_unit_controller_agents_test_gc_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_ingest_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_ingest_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_wall_ns,--wrap=sp_respond
tests_unit_controller_agents_test_lease_service_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_lease_service_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_mono_ns
tests_unit_controller_agents_test_lease_simulation_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_failing_holders_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_lessor_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_registry_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_publisher_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_agents_test_publisher_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_mono_ns,--wrap=sp_server_next_feed,--wrap=sp_publish
tests_unit_controller_admission_test_documents_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_admission_test_plan_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_admission_test_plan_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_wall_ns
tests_unit_controller_admission_test_poller_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_admission_test_poller_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_wall_ns
tests_unit_controller_admission_test_push_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_admission_test_specs_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_admission_test_validate_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_dry_run_test_vanished_limits_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_dashboard_test_overview_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_dashboard_test_routes_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_checkpoint_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_cpu_budget_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_loop_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_loop_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_wall_ns,--wrap=clock_mono_ns
tests_unit_controller_evaluator_test_tick_metrics_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_scheduler_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_evaluator_test_status_cache_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_handlers_test_handlers_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_handlers_test_handlers_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=lease_service_count
tests_unit_controller_health_test_handover_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_health_test_health_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_health_test_health_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_mono_ns
tests_unit_controller_health_test_incidents_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_health_test_incidents_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_mono_ns,--wrap=clock_wall_ns
tests_unit_controller_health_test_members_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_health_test_members_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_mono_ns
tests_unit_controller_health_test_outages_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_health_test_outages_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_mono_ns,--wrap=clock_wall_ns
tests_unit_controller_replay_test_change_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_replay_test_change_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=block_store_read,--wrap=backtest_run
tests_unit_controller_replica_test_history_writer_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_replica_test_pod_plan_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_rollout_test_backtest_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_rollout_test_backtest_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=block_store_read,--wrap=replay_process_start
tests_unit_controller_rpc_test_dispatch_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_rpc_test_forwarding_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_notify_test_outbox_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_rpc_test_rbac_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_server_test_external_metrics_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_server_test_keda_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_server_test_opa_api_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_server_test_opa_api_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=opa_server_new,--wrap=replica_open_view \
	-Wl,--wrap=pthread_mutex_lock,--wrap=pthread_mutex_unlock
tests_unit_controller_runtime_test_credentials_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_windows_test_observed_replicas_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_windows_test_forecasters_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_windows_test_block_store_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_unit_controller_windows_test_block_store_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_wall_ns
tests_unit_controller_windows_test_promql_queries_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
