value_tests = \
	tests/unit/value/test_arith \
	tests/unit/value/test_collection \
	tests/unit/value/test_forms \
	tests/unit/value/test_json \
	tests/unit/value/test_msgpack \
	tests/unit/value/test_number \
	tests/unit/value/test_parts \
	tests/unit/value/test_scan \
	tests/unit/value/test_shape \
	tests/fuzz/fuzz_json \
	tests/fuzz/fuzz_msgpack \
	tests/fuzz/fuzz_parts
check_PROGRAMS += $(value_tests)
TESTS += $(value_tests)

tests_unit_value_test_arith_SOURCES = tests/unit/value/test_arith.c
tests_unit_value_test_arith_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_arith_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_collection_SOURCES = tests/unit/value/test_collection.c
tests_unit_value_test_collection_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_collection_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_forms_SOURCES = tests/unit/value/test_forms.c
tests_unit_value_test_forms_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) \
	$(GMP_CFLAGS)
tests_unit_value_test_forms_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_json_SOURCES = tests/unit/value/test_json.c
tests_unit_value_test_json_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_json_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_msgpack_SOURCES = tests/unit/value/test_msgpack.c
tests_unit_value_test_msgpack_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_msgpack_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_number_SOURCES = tests/unit/value/test_number.c
tests_unit_value_test_number_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_number_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_parts_SOURCES = tests/unit/value/test_parts.c \
	tests/unit/value/draw.h tests/unit/value/parts_of.h
tests_unit_value_test_parts_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_parts_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_scan_SOURCES = tests/unit/value/test_scan.c
tests_unit_value_test_scan_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_scan_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_value_test_shape_SOURCES = tests/unit/value/test_shape.c \
	tests/unit/value/draw.h
tests_unit_value_test_shape_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_value_test_shape_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_fuzz_fuzz_json_SOURCES = tests/fuzz/fuzz_json.c $(FUZZ_MAIN)
tests_fuzz_fuzz_json_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_json_LDADD = $(VALUE_LIBS)

tests_fuzz_fuzz_msgpack_SOURCES = tests/fuzz/fuzz_msgpack.c $(FUZZ_MAIN)
tests_fuzz_fuzz_msgpack_CFLAGS = $(AM_CFLAGS) $(MSGPACK_CFLAGS)
tests_fuzz_fuzz_msgpack_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_msgpack_LDADD = $(VALUE_LIBS) $(MSGPACK_LIBS)

tests_fuzz_fuzz_parts_SOURCES = tests/fuzz/fuzz_parts.c $(FUZZ_MAIN)
tests_fuzz_fuzz_parts_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_parts_LDADD = $(VALUE_LIBS)
