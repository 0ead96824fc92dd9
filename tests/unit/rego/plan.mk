# tests/unit/rego: tests of src/rego/plan, src/rego/code and src/rego/vm
plan_tests = \
	tests/unit/rego/test_code \
	tests/unit/rego/test_hint \
	tests/unit/rego/test_index \
	tests/unit/rego/test_join \
	tests/unit/rego/test_reads \
	tests/unit/rego/test_rego \
	tests/unit/rego/test_straight \
	tests/unit/rego/test_vm
check_PROGRAMS += $(plan_tests)
TESTS += $(plan_tests)

tests_unit_rego_test_code_SOURCES = tests/unit/rego/test_code.c
tests_unit_rego_test_code_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_code_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_straight_SOURCES = tests/unit/rego/test_straight.c
tests_unit_rego_test_straight_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_straight_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_vm_SOURCES = tests/unit/rego/test_vm.c
tests_unit_rego_test_vm_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_vm_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_index_SOURCES = tests/unit/rego/test_index.c
tests_unit_rego_test_index_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_index_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_join_SOURCES = tests/unit/rego/test_join.c
tests_unit_rego_test_join_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_join_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_hint_SOURCES = tests/unit/rego/test_hint.c
tests_unit_rego_test_hint_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_hint_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_reads_SOURCES = tests/unit/rego/test_reads.c
tests_unit_rego_test_reads_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_reads_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_rego_test_rego_SOURCES = tests/unit/rego/test_rego.c
tests_unit_rego_test_rego_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_rego_test_rego_LDADD = $(REGO_LIBS) $(TEST_LIBS)

check_PROGRAMS += tests/fuzz/fuzz_eval
TESTS += tests/fuzz/fuzz_eval
tests_fuzz_fuzz_eval_SOURCES = tests/fuzz/fuzz_eval.c $(FUZZ_MAIN)
tests_fuzz_fuzz_eval_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_eval_LDADD = $(REGO_LIBS)
