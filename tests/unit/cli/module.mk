# tests/unit/cli: options, and whole command lines with what they print
cli_tests = tests/unit/cli/test_candidate tests/unit/cli/test_chart \
	tests/unit/cli/test_contexts \
	tests/unit/cli/test_link tests/unit/cli/test_objects \
	tests/unit/cli/test_options tests/unit/cli/test_screen
check_PROGRAMS += $(cli_tests)
TESTS += $(cli_tests) tests/unit/cli/commands.py
EXTRA_DIST += tests/unit/cli/cases.txt \
	tests/unit/cli/cases_explain.txt tests/unit/cli/commands.py \
	tests/unit/cli/data

tests_unit_cli_test_options_SOURCES = tests/unit/cli/test_options.c \
	src/cli/options.c
tests_unit_cli_test_options_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_options_LDADD = $(BASE_LIBS) $(TEST_LIBS)

tests_unit_cli_test_contexts_SOURCES = tests/unit/cli/test_contexts.c \
	src/cli/contexts.c
tests_unit_cli_test_contexts_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_contexts_LDADD = $(REGO_LIBS) $(TEST_LIBS)

tests_unit_cli_test_link_SOURCES = tests/unit/cli/test_link.c \
	tests/unit/pki/made.h src/cli/link.c
tests_unit_cli_test_link_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_link_LDADD = $(PKI_LIBS) $(TEST_LIBS)

tests_unit_cli_test_objects_SOURCES = tests/unit/cli/test_objects.c \
	src/cli/changes.c src/cli/objects.c src/cli/text.c
tests_unit_cli_test_objects_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_objects_LDADD = src/state/libstate.la \
	src/store/libstore.la $(LMDB_LIBS) src/wire/libwire.la \
	$(PIPELINE_LIBS) $(TEST_LIBS)

tests_unit_cli_test_candidate_SOURCES = tests/unit/cli/test_candidate.c \
	src/cli/replay_holds.c
tests_unit_cli_test_candidate_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_candidate_LDADD = src/wire/libwire.la $(PIPELINE_LIBS) \
	$(TEST_LIBS)

tests_unit_cli_test_chart_SOURCES = tests/unit/cli/test_chart.c \
	src/cli/chart.c
tests_unit_cli_test_chart_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_chart_LDADD = $(VALUE_LIBS) $(TEST_LIBS)

tests_unit_cli_test_screen_SOURCES = tests/unit/cli/test_screen.c \
	src/cli/screen.c
tests_unit_cli_test_screen_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
tests_unit_cli_test_screen_LDADD = $(WIRE_LIBS) $(TEST_LIBS)

check_PROGRAMS += tests/fuzz/fuzz_set
TESTS += tests/fuzz/fuzz_set
tests_fuzz_fuzz_set_SOURCES = tests/fuzz/fuzz_set.c src/cli/configuration.c \
	$(FUZZ_MAIN)
tests_fuzz_fuzz_set_CFLAGS = $(AM_CFLAGS)
tests_fuzz_fuzz_set_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_set_LDADD = $(REGO_LIBS)
