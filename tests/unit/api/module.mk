api_tests = \
	tests/unit/api/row/test_row \
	tests/unit/api/row/test_request_histogram \
	tests/unit/api/test_format \
	tests/unit/api/wire/test_wire
check_PROGRAMS += $(api_tests)
TESTS += $(api_tests)

tests_unit_api_row_test_row_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_row_test_request_histogram_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_test_format_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_wire_test_wire_LDADD = $(API_LIBS) $(TEST_LIBS)
