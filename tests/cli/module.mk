# tests/cli: command lines as opa answers them, recorded once and replayed.
dist_check_SCRIPTS += tests/cli/run tests/cli/record
TESTS += tests/cli/run
EXTRA_DIST += tests/cli/cases tests/cli/lines.py tests/cli/test_both_ways.py tests/cli/test_lines.py
EXTRA_DIST += tests/cli/test_completion.py tests/cli/test_terminal.py tests/cli/test_tests.py
EXTRA_DIST += tests/cli/planned.py tests/cli/test_exec.py
EXTRA_DIST += tests/cli/test_contexts.py tests/cli/test_help.py tests/cli/test_lsp.py tests/cli/plan.py tests/cli/test_plan.py tests/cli/test_output.py tests/cli/test_send.py tests/cli/test_simulate.py tests/cli/fares.py tests/cli/test_vim.py
