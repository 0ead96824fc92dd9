bundle_tests = \
	tests/unit/bundle/test_bundle \
	tests/unit/bundle/test_signature \
	tests/fuzz/fuzz_bundle
check_PROGRAMS += $(bundle_tests)
TESTS += $(bundle_tests)

tests_unit_bundle_test_bundle_SOURCES = tests/unit/bundle/test_bundle.c
tests_unit_bundle_test_bundle_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_bundle_test_bundle_LDADD = $(BUNDLE_LIBS) $(ARCHIVE_LIBS) $(TEST_LIBS)

tests_unit_bundle_test_signature_SOURCES = \
	tests/unit/bundle/test_signature.c
tests_unit_bundle_test_signature_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_bundle_test_signature_LDADD = $(BUNDLE_LIBS) $(TEST_LIBS)

tests_fuzz_fuzz_bundle_SOURCES = tests/fuzz/fuzz_bundle.c $(FUZZ_MAIN)
tests_fuzz_fuzz_bundle_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_bundle_LDADD = $(BUNDLE_LIBS)
