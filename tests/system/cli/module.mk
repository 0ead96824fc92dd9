# tests/system/cli: the commands of `regent` that need no controller.
system_cli_tests = \
	tests/system/cli/test_completion.py \
	tests/system/cli/test_contexts.py \
	tests/system/cli/test_equivalence.py \
	tests/system/cli/test_opa_config.py \
	tests/system/cli/test_help.py \
	tests/system/cli/test_http_send.py \
	tests/system/cli/test_import.py \
	tests/system/cli/test_later_controller.py \
	tests/system/cli/test_manual_queries.py \
	tests/system/cli/test_simulate.py \
	tests/system/cli/test_test_command.py \
	tests/system/cli/test_write_errors.py
TESTS += $(system_cli_tests)
EXTRA_DIST += $(system_cli_tests)
