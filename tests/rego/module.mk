# tests/rego: runners for OPA's conformance cases, which are not in this repository.
#
#     make check-rego CASES=/abs/dir [FORMAT=/abs/dir] [ERRORS=/abs/dir]
#
# Every case runs in all evaluation variants. FORMAT has the formatter cases and ERRORS
# the compile error cases. They default to the directories `format` and `compile` next
# to CASES, if those exist.
noinst_PROGRAMS += tests/rego/conformance tests/rego/format_conformance
tests_rego_conformance_SOURCES = tests/rego/conformance.c tests/rego/conformance_folders.def tests/rego/residual_check.h
tests_rego_conformance_LDADD = $(REGO_LIBS)
tests_rego_format_conformance_SOURCES = tests/rego/format_conformance.c
tests_rego_format_conformance_LDADD = $(REGO_LIBS)

check-rego: tests/rego/conformance tests/rego/format_conformance
	@test -n "$(CASES)" || { echo "usage: make check-rego CASES=/abs/dir"; exit 2; }
	tests/rego/conformance --ways $(CASES)
	@format=$${FORMAT:-$(FORMAT)}; \
	test -n "$$format" || format=$(CASES)/../format; \
	if test -d "$$format"; then echo tests/rego/format_conformance "$$format"; \
	    tests/rego/format_conformance "$$format"; fi
	@compile=$${ERRORS:-$(ERRORS)}; \
	test -n "$$compile" || compile=$(CASES)/../compile; \
	if test -d "$$compile"; then echo tests/rego/conformance "$$compile"; \
	    tests/rego/conformance "$$compile"; fi

# Regent's own cases, in the same format. The directory selects the Rego version.
dist_check_SCRIPTS += tests/rego/run_own_cases
TESTS += tests/rego/run_own_cases
EXTRA_DIST += tests/rego/own

check_PROGRAMS += tests/rego/policy_library
TESTS += tests/rego/policy_library
tests_rego_policy_library_SOURCES = tests/rego/policy_library.c
tests_rego_policy_library_LDADD = $(DECISION_LIBS)

# Resource limits under adversarial policies and inputs.
check_PROGRAMS += tests/rego/resource_limits
TESTS += tests/rego/resource_limits
tests_rego_resource_limits_SOURCES = tests/rego/resource_limits.c
tests_rego_resource_limits_LDADD = $(REGO_LIBS)

# Runs the policy library's tests with OPA, if it is installed.
dist_check_SCRIPTS += tests/rego/policies_with_opa
TESTS += tests/rego/policies_with_opa

# Differential test of compile errors against OPA; see tests/rego/differ_compile_errors.py.
noinst_PROGRAMS += tests/rego/compile_driver
tests_rego_compile_driver_SOURCES = tests/rego/compile_driver.c tests/rego/json_lines.h
tests_rego_compile_driver_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/rego/differ_compile_errors.py contrib/lib/bench/opa_errors.go

# Differential test of evaluation against OPA; see differ.py.
noinst_PROGRAMS += tests/rego/eval_driver
tests_rego_eval_driver_SOURCES = tests/rego/eval_driver.c tests/rego/json_lines.h tests/rego/residual_check.h
tests_rego_eval_driver_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/rego/differ.md tests/rego/differ.py tests/rego/differ_builtins.py \
	tests/rego/differ_calls.py tests/rego/differ_language.py \
	tests/rego/differ_leaf.py tests/rego/differ_values.py contrib/lib/bench/opa_evaluate.go

# Differential test of Regent's evaluation modes against each other.
dist_check_SCRIPTS += tests/rego/compare_eval_modes
TESTS += tests/rego/compare_eval_modes
CLEANFILES += tests/rego/plain.json
