# CLI tests: golden comparisons with recorded OPA output, and end-to-end tests.
dist_check_SCRIPTS += tests/cli/run tests/cli/record
TESTS += tests/cli/run
EXTRA_DIST += tests/cli/cases tests/cli/golden.py tests/cli/test_bundle_interop.py tests/cli/test_golden.py
EXTRA_DIST += tests/cli/test_completion.py tests/cli/test_repl.py tests/cli/test_test_command.py
EXTRA_DIST += tests/cli/test_exec.py tests/cli/test_import.py tests/cli/test_equivalence.py
EXTRA_DIST += tests/cli/test_contexts.py tests/cli/test_help.py tests/cli/test_lsp.py tests/cli/test_write_errors.py tests/cli/test_http_send.py tests/cli/test_simulate.py tests/cli/policy_table.py tests/cli/test_vim.py
