opa_tests = \
	tests/unit/opa/bundle/test_bundle \
	tests/unit/opa/bundle/test_signature \
	tests/unit/opa/decision_log/test_logger \
	tests/unit/opa/decision_log/test_spool \
	tests/unit/opa/envoy/test_envoy \
	tests/unit/opa/server/test_router
check_PROGRAMS += $(opa_tests)
TESTS += $(opa_tests)

tests_unit_opa_bundle_test_bundle_LDADD = $(OPA_LIBS) $(TEST_LIBS)
tests_unit_opa_bundle_test_signature_LDADD = $(OPA_LIBS) $(TEST_LIBS)
tests_unit_opa_decision_log_test_logger_LDADD = $(OPA_LIBS) $(TEST_LIBS)
tests_unit_opa_decision_log_test_spool_LDADD = $(OPA_LIBS) $(TEST_LIBS)
tests_unit_opa_envoy_test_envoy_LDADD = $(OPA_LIBS) $(TEST_LIBS)
tests_unit_opa_server_test_router_LDADD = $(OPA_LIBS) $(TEST_LIBS)
