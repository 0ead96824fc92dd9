daemon_tests = \
	tests/unit/daemon/test_config \
	tests/unit/daemon/test_otlp_exporter \
	tests/unit/daemon/test_sandbox
check_PROGRAMS += $(daemon_tests)
TESTS += $(daemon_tests)

tests_unit_daemon_test_config_LDADD = $(DAEMON_LIBS) $(TEST_LIBS)
tests_unit_daemon_test_otlp_exporter_LDADD = $(DAEMON_LIBS) $(TEST_LIBS)
tests_unit_daemon_test_sandbox_LDADD = $(DAEMON_LIBS) $(TEST_LIBS)
