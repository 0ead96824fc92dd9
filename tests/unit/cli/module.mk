cli_tests = \
	tests/unit/cli/admin/test_manifests \
	tests/unit/cli/backtest/test_replay \
	tests/unit/cli/client/test_connection \
	tests/unit/cli/client/test_context_file \
	tests/unit/cli/core/test_chart \
	tests/unit/cli/core/test_options \
	tests/unit/cli/explain/test_summary \
	tests/unit/cli/plan/test_plan
check_PROGRAMS += $(cli_tests)
TESTS += $(cli_tests) tests/unit/cli/commands.py
EXTRA_DIST += \
	tests/unit/cli/cases.txt \
	tests/unit/cli/cases_explain.txt \
	tests/unit/cli/commands.py \
	tests/unit/cli/data

tests_unit_cli_admin_test_manifests_SOURCES = tests/unit/cli/admin/test_manifests.c \
	src/cli/admin/apply_diff.c src/cli/admin/manifests.c src/cli/core/input_file.c \
	src/cli/admin/repository.c src/cli/core/terminal_escape.c
tests_unit_cli_admin_test_manifests_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_backtest_test_replay_SOURCES = tests/unit/cli/backtest/test_replay.c \
	src/cli/backtest/fail_if.c
tests_unit_cli_backtest_test_replay_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_client_test_connection_SOURCES = tests/unit/cli/client/test_connection.c \
	src/cli/client/connection.c
tests_unit_cli_client_test_connection_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_client_test_context_file_SOURCES = tests/unit/cli/client/test_context_file.c \
	src/cli/client/context_file.c
tests_unit_cli_client_test_context_file_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_core_test_chart_SOURCES = tests/unit/cli/core/test_chart.c \
	src/cli/core/chart.c
tests_unit_cli_core_test_chart_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_core_test_options_SOURCES = tests/unit/cli/core/test_options.c \
	src/cli/core/options.c
tests_unit_cli_core_test_options_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_explain_test_summary_SOURCES = tests/unit/cli/explain/test_summary.c \
	src/cli/client/output.c src/cli/core/terminal_escape.c src/cli/core/unknown_value.c \
	src/cli/explain/explain.c src/cli/explain/rule_results.c src/cli/explain/summary.c
tests_unit_cli_explain_test_summary_LDADD = $(CLI_LIBS) $(TEST_LIBS)
tests_unit_cli_plan_test_plan_SOURCES = tests/unit/cli/plan/test_plan.c \
	src/cli/plan/plan_markdown.c src/cli/plan/plan_text.c
tests_unit_cli_plan_test_plan_LDADD = $(CLI_LIBS) $(CMARK_LIBS) $(TEST_LIBS)
