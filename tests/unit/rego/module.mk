rego_tests = \
	tests/unit/rego/builtin/test_builtin \
	tests/unit/rego/bytecode/test_bytecode \
	tests/unit/rego/compile/test_annotations \
	tests/unit/rego/compile/test_compile \
	tests/unit/rego/format/test_format \
	tests/unit/rego/builtin/test_http_send \
	tests/unit/rego/partial/test_partial \
	tests/unit/rego/bytecode/test_rule_index \
	tests/unit/rego/plan/test_hash_join \
	tests/unit/rego/regex/test_regex \
	tests/unit/rego/syntax/test_parse \
	tests/unit/rego/test_error_hints \
	tests/unit/rego/test_rego \
	tests/unit/rego/tool/test_capabilities \
	tests/unit/rego/tool/test_file_loader \
	tests/unit/rego/tool/test_result_format \
	tests/unit/rego/tool/test_test_runner \
	tests/unit/rego/types/test_types \
	tests/unit/rego/vm/test_vm
check_PROGRAMS += $(rego_tests)
TESTS += $(rego_tests)
EXTRA_DIST += \
	tests/unit/rego/builtin/builtin_cases.def \
	tests/unit/rego/builtin/document_cases.def \
	tests/unit/rego/builtin/net_cases.def \
	tests/unit/rego/builtin/pattern_cases.def \
	tests/unit/rego/builtin/schema_cases.def \
	tests/unit/rego/builtin/template_cases.def \
	tests/unit/rego/compile/compile_errors.def \
	tests/unit/rego/compile/compile_rewrites.def \
	tests/unit/rego/compile/type_errors.def

tests_unit_rego_builtin_test_builtin_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_bytecode_test_bytecode_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_compile_test_annotations_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_compile_test_compile_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_format_test_format_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_builtin_test_http_send_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_partial_test_partial_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_bytecode_test_rule_index_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_plan_test_hash_join_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_regex_test_regex_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_syntax_test_parse_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_test_error_hints_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_test_rego_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_tool_test_capabilities_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_tool_test_file_loader_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_tool_test_result_format_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_tool_test_test_runner_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_types_test_types_LDADD = $(REGO_LIBS) $(TEST_LIBS)
tests_unit_rego_vm_test_vm_LDADD = $(REGO_LIBS) $(TEST_LIBS)

# `make bench-smoke` checks the instruction counts of small evaluations.
check_PROGRAMS += tests/unit/rego/instruction_count
TESTS += tests/unit/rego/instruction_count.py
EXTRA_DIST += tests/unit/rego/instruction_count.py tests/unit/rego/instruction_count.txt
tests_unit_rego_instruction_count_SOURCES = tests/unit/rego/instruction_count.c
tests_unit_rego_instruction_count_LDADD = $(REGO_LIBS)
bench-smoke: tests/unit/rego/instruction_count
	builddir=$(builddir) $(srcdir)/tests/lib/py \
	$(srcdir)/tests/unit/rego/instruction_count.py
