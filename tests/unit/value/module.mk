value_tests = \
	tests/unit/value/test_arith \
	tests/unit/value/test_collection \
	tests/unit/value/test_forms \
	tests/unit/value/test_json \
	tests/unit/value/test_msgpack \
	tests/unit/value/test_number \
	tests/unit/value/test_projection \
	tests/unit/value/test_scan \
	tests/unit/value/test_shape \
	tests/unit/value/yaml/test_yaml
check_PROGRAMS += $(value_tests)
TESTS += $(value_tests)
EXTRA_DIST += \
	tests/unit/value/draw.h \
	tests/unit/value/parts_of.h

tests_unit_value_test_arith_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_collection_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_forms_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_json_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_msgpack_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_number_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_projection_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_scan_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_test_shape_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
tests_unit_value_yaml_test_yaml_LDADD = $(VALUE_LIBS) $(TEST_LIBS)
