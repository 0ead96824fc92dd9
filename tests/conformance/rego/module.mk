# tests/conformance/rego: runners for OPA's conformance cases, which are not in this repository.
#
#     make check-rego CASES=/abs/dir [FORMAT=/abs/dir] [ERRORS=/abs/dir]
#
# Every case runs in all evaluation variants. FORMAT has the formatter cases and ERRORS
# the compile error cases. They default to the directories `format` and `compile` next
# to CASES, if those exist.
noinst_PROGRAMS += tests/conformance/rego/conformance tests/conformance/rego/format_conformance
tests_conformance_rego_conformance_SOURCES = tests/conformance/rego/conformance.c \
	tests/conformance/rego/conformance_folders.def tests/conformance/rego/residual_check.h
tests_conformance_rego_conformance_LDADD = $(REGO_LIBS)
tests_conformance_rego_format_conformance_SOURCES = tests/conformance/rego/format_conformance.c
tests_conformance_rego_format_conformance_LDADD = $(REGO_LIBS)

check-rego: tests/conformance/rego/conformance tests/conformance/rego/format_conformance
	@test -n "$(CASES)" || { echo "usage: make check-rego CASES=/abs/dir"; exit 2; }
	tests/conformance/rego/conformance --ways $(CASES)
	@format=$${FORMAT:-$(FORMAT)}; \
	test -n "$$format" || format=$(CASES)/../format; \
	if test -d "$$format"; then echo tests/conformance/rego/format_conformance "$$format"; \
	    tests/conformance/rego/format_conformance "$$format"; fi
	@compile=$${ERRORS:-$(ERRORS)}; \
	test -n "$$compile" || compile=$(CASES)/../compile; \
	if test -d "$$compile"; then echo tests/conformance/rego/conformance "$$compile"; \
	    tests/conformance/rego/conformance "$$compile"; fi

# Regent's own cases, in the same format. The directory selects the Rego version.
dist_check_SCRIPTS += tests/conformance/rego/run_own_cases
TESTS += tests/conformance/rego/run_own_cases
EXTRA_DIST += tests/conformance/rego/own

check_PROGRAMS += tests/conformance/rego/policy_library
TESTS += tests/conformance/rego/policy_library
tests_conformance_rego_policy_library_SOURCES = tests/conformance/rego/policy_library.c
tests_conformance_rego_policy_library_LDADD = $(DECISION_LIBS)

# Resource limits under adversarial policies and inputs.
check_PROGRAMS += tests/conformance/rego/resource_limits
TESTS += tests/conformance/rego/resource_limits
tests_conformance_rego_resource_limits_SOURCES = tests/conformance/rego/resource_limits.c
tests_conformance_rego_resource_limits_LDADD = $(REGO_LIBS)

# Runs the policy library's tests with OPA, if it is installed.
dist_check_SCRIPTS += tests/conformance/rego/policies_with_opa
TESTS += tests/conformance/rego/policies_with_opa

# Differential test of compile errors against OPA; see differ_compile_errors.py.
noinst_PROGRAMS += tests/conformance/rego/compile_driver
tests_conformance_rego_compile_driver_SOURCES = tests/conformance/rego/compile_driver.c \
	tests/conformance/rego/json_lines.h
tests_conformance_rego_compile_driver_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/conformance/rego/differ_compile_errors.py

# Differential test of evaluation against OPA; see differ.py.
noinst_PROGRAMS += tests/conformance/rego/eval_driver
tests_conformance_rego_eval_driver_SOURCES = tests/conformance/rego/eval_driver.c \
	tests/conformance/rego/json_lines.h tests/conformance/rego/residual_check.h
tests_conformance_rego_eval_driver_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/conformance/rego/differ.md tests/conformance/rego/differ.py \
	tests/conformance/rego/differ_builtins.py \
	tests/conformance/rego/differ_calls.py tests/conformance/rego/differ_crypto.py \
	tests/conformance/rego/differ_language.py \
	tests/conformance/rego/differ_comparisons.py tests/conformance/rego/differ_values.py

# Differential test of Regent's evaluation modes against each other.
dist_check_SCRIPTS += tests/conformance/rego/compare_eval_modes
TESTS += tests/conformance/rego/compare_eval_modes
CLEANFILES += tests/conformance/rego/plain.json
