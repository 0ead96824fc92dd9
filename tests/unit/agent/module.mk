agent_tests = \
	tests/unit/agent/actuator/test_choice \
	tests/unit/agent/actuator/test_drift \
	tests/unit/agent/actuator/test_exec_hook \
	tests/unit/agent/actuator/test_lease \
	tests/unit/agent/actuator/test_reconciler \
	tests/unit/agent/api/test_opa_api \
	tests/unit/agent/api/test_request_policy \
	tests/unit/agent/breaker/test_admission \
	tests/unit/agent/breaker/test_inflight \
	tests/unit/agent/breaker/test_local_breaker \
	tests/unit/agent/breaker/test_local_policy \
	tests/unit/agent/breaker/test_unanswered \
	tests/unit/agent/envoy/test_access_log \
	tests/unit/agent/envoy/test_client_pace \
	tests/unit/agent/envoy/test_ext_authz \
	tests/unit/agent/envoy/test_rtds \
	tests/unit/agent/ingest/test_collectors \
	tests/unit/agent/ingest/test_exporter_samples \
	tests/unit/agent/ingest/test_pod_meters \
	tests/unit/agent/ingest/test_push_api \
	tests/unit/agent/ingest/test_recordings \
	tests/unit/agent/kubernetes/test_convert \
	tests/unit/agent/kubernetes/test_informer \
	tests/unit/agent/kubernetes/test_objects \
	tests/unit/agent/kubernetes/test_removal_plan \
	tests/unit/agent/kubernetes/test_stopping_pods \
	tests/unit/agent/polled_metrics/test_backend_flow \
	tests/unit/agent/polled_metrics/test_pod_sample \
	tests/unit/agent/operator/test_status_change \
	tests/unit/agent/state/test_bundle_cache \
	tests/unit/agent/state/test_state_cache \
	tests/unit/agent/state/test_state_store \
	tests/unit/agent/server/test_token_review \
	tests/unit/agent/sync/test_clock_offset \
	tests/unit/agent/sync/test_subscription \
	tests/unit/agent/test_stalled_disk \
	tests/unit/agent/test_program
check_PROGRAMS += $(agent_tests)
TESTS += $(agent_tests)
EXTRA_DIST += \
	tests/unit/agent/actuator/common.h \
	tests/unit/agent/fixture.h

tests_unit_agent_actuator_test_choice_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_actuator_test_drift_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_actuator_test_exec_hook_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_kubernetes_test_convert_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_kubernetes_test_informer_LDADD = src/kubernetes/libkubernetes.la $(NET_LIBS) \
	$(TEST_LIBS)
tests_unit_agent_ingest_test_exporter_samples_SOURCES = \
	tests/unit/agent/ingest/test_exporter_samples.c tests/unit/metrics/collect/fixture.c
tests_unit_agent_ingest_test_exporter_samples_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_ingest_test_recordings_SOURCES = \
	tests/unit/agent/ingest/test_recordings.c tests/unit/metrics/collect/fixture.c
tests_unit_agent_ingest_test_recordings_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_kubernetes_test_objects_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_kubernetes_test_removal_plan_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_kubernetes_test_stopping_pods_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_operator_test_status_change_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_server_test_token_review_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_actuator_test_lease_SOURCES = \
	tests/unit/agent/actuator/test_lease.c tests/unit/agent/fixture.c
tests_unit_agent_actuator_test_lease_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_actuator_test_reconciler_SOURCES = \
	tests/unit/agent/actuator/test_reconciler.c tests/unit/agent/fixture.c
tests_unit_agent_actuator_test_reconciler_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_api_test_opa_api_SOURCES = tests/unit/agent/api/test_opa_api.c \
	tests/unit/agent/fixture.c
tests_unit_agent_api_test_opa_api_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_api_test_request_policy_SOURCES = tests/unit/agent/api/test_request_policy.c \
	tests/unit/agent/fixture.c
tests_unit_agent_api_test_request_policy_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_breaker_test_admission_SOURCES = tests/unit/agent/breaker/test_admission.c \
	tests/unit/agent/fixture.c
tests_unit_agent_breaker_test_admission_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_breaker_test_inflight_SOURCES = tests/unit/agent/breaker/test_inflight.c \
	tests/unit/agent/fixture.c
tests_unit_agent_breaker_test_inflight_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_breaker_test_local_breaker_SOURCES = \
	tests/unit/agent/breaker/test_local_breaker.c tests/unit/agent/fixture.c
tests_unit_agent_breaker_test_local_breaker_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_breaker_test_local_policy_SOURCES = \
	tests/unit/agent/breaker/test_local_policy.c tests/unit/agent/fixture.c
tests_unit_agent_breaker_test_local_policy_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_breaker_test_unanswered_SOURCES = \
	tests/unit/agent/breaker/test_unanswered.c tests/unit/agent/fixture.c
tests_unit_agent_breaker_test_unanswered_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_envoy_test_access_log_SOURCES = tests/unit/agent/envoy/test_access_log.c \
	tests/unit/agent/fixture.c
tests_unit_agent_envoy_test_access_log_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_envoy_test_client_pace_SOURCES = tests/unit/agent/envoy/test_client_pace.c \
	tests/unit/agent/fixture.c
tests_unit_agent_envoy_test_client_pace_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_envoy_test_ext_authz_SOURCES = tests/unit/agent/envoy/test_ext_authz.c \
	tests/unit/agent/fixture.c
tests_unit_agent_envoy_test_ext_authz_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_envoy_test_rtds_SOURCES = tests/unit/agent/envoy/test_rtds.c \
	tests/unit/agent/fixture.c
tests_unit_agent_envoy_test_rtds_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_ingest_test_collectors_SOURCES = tests/unit/agent/ingest/test_collectors.c \
	tests/unit/agent/fixture.c
tests_unit_agent_ingest_test_collectors_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_ingest_test_pod_meters_SOURCES = tests/unit/agent/ingest/test_pod_meters.c \
	tests/unit/agent/fixture.c
tests_unit_agent_ingest_test_pod_meters_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_ingest_test_push_api_SOURCES = tests/unit/agent/ingest/test_push_api.c \
	tests/unit/agent/fixture.c
tests_unit_agent_ingest_test_push_api_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_polled_metrics_test_backend_flow_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_polled_metrics_test_pod_sample_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_state_test_bundle_cache_SOURCES = tests/unit/agent/state/test_bundle_cache.c \
	tests/unit/agent/fixture.c
tests_unit_agent_state_test_bundle_cache_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_state_test_state_cache_SOURCES = tests/unit/agent/state/test_state_cache.c \
	tests/unit/agent/fixture.c
tests_unit_agent_state_test_state_cache_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_state_test_state_store_LDADD = $(STORAGE_LIBS) $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_sync_test_clock_offset_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_sync_test_subscription_SOURCES = tests/unit/agent/sync/test_subscription.c \
	tests/unit/agent/fixture.c
tests_unit_agent_sync_test_subscription_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_test_stalled_disk_SOURCES = tests/unit/agent/test_stalled_disk.c \
	tests/unit/agent/fixture.c
tests_unit_agent_test_stalled_disk_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
tests_unit_agent_test_stalled_disk_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=file_write_atomic
tests_unit_agent_test_program_SOURCES = tests/unit/agent/test_program.c \
	tests/unit/agent/fixture.c
tests_unit_agent_test_program_LDADD = $(AGENT_LIBS) $(TEST_LIBS)
EXTRA_tests_unit_agent_test_program_DEPENDENCIES = regent-agent$(EXEEXT)
