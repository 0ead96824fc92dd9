base_tests = \
	tests/unit/base/test_arena \
	tests/unit/base/test_fair_queue \
	tests/unit/base/test_file \
	tests/unit/base/test_log \
	tests/unit/base/test_hash_map \
	tests/unit/base/test_name_validation \
	tests/unit/base/test_protobuf \
	tests/unit/base/test_telemetry \
	tests/unit/base/test_str_and_encodings \
	tests/unit/base/test_timezone
check_PROGRAMS += $(base_tests)
TESTS += $(base_tests)

tests_unit_base_test_arena_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_fair_queue_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_file_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_log_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_hash_map_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_name_validation_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_protobuf_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_telemetry_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_str_and_encodings_LDADD = $(BASE_LIBS) $(TEST_LIBS)
tests_unit_base_test_timezone_LDADD = $(BASE_LIBS) $(TEST_LIBS)
