base_tests = \
	tests/unit/base/test_arena \
	tests/unit/base/test_file \
	tests/unit/base/test_log \
	tests/unit/base/test_map \
	tests/unit/base/test_name \
	tests/unit/base/test_proto \
	tests/unit/base/test_telemetry \
	tests/unit/base/test_text \
	tests/unit/base/test_tz
check_PROGRAMS += $(base_tests)
TESTS += $(base_tests)

tests_unit_base_test_arena_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_file_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_log_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_map_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_name_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_proto_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_telemetry_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_text_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_tz_LDADD = $(BASE_LIBS) $(TEST_LIBS)
