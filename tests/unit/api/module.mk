api_tests = \
	tests/unit/api/row/test_row \
	tests/unit/api/row/test_request_histogram \
	tests/unit/api/shm/test_permit \
	tests/unit/api/shm/test_report_ring \
	tests/unit/api/shm/test_sampling \
	tests/unit/api/shm/test_circuit_table \
	tests/unit/api/test_format \
	tests/unit/api/wire/test_wire
check_PROGRAMS += $(api_tests)
TESTS += $(api_tests)
EXTRA_DIST += \
	tests/unit/api/shm/fixture.h

tests_unit_api_row_test_row_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_row_test_request_histogram_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_shm_test_permit_SOURCES = tests/unit/api/shm/test_permit.c \
	tests/unit/api/shm/fixture.c
tests_unit_api_shm_test_permit_LDADD = $(CIRCUIT_LIBS) $(TEST_LIBS)
tests_unit_api_shm_test_report_ring_SOURCES = tests/unit/api/shm/test_report_ring.c \
	tests/unit/api/shm/fixture.c
tests_unit_api_shm_test_report_ring_LDADD = $(CIRCUIT_LIBS) $(TEST_LIBS)
tests_unit_api_shm_test_sampling_SOURCES = tests/unit/api/shm/test_sampling.c \
	tests/unit/api/shm/fixture.c
tests_unit_api_shm_test_sampling_LDADD = $(CIRCUIT_LIBS) $(TEST_LIBS)
tests_unit_api_shm_test_circuit_table_SOURCES = tests/unit/api/shm/test_circuit_table.c \
	tests/unit/api/shm/fixture.c
tests_unit_api_shm_test_circuit_table_LDADD = $(CIRCUIT_LIBS) $(TEST_LIBS)
tests_unit_api_test_format_LDADD = $(API_LIBS) $(TEST_LIBS)
tests_unit_api_wire_test_wire_LDADD = $(API_LIBS) $(TEST_LIBS)
