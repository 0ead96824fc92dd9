# tests/rego: runners for OPA's conformance cases, which are not in this repository.
#
#     make check-rego CASES=/abs/dir [FORMAT=/abs/dir] [ERRORS=/abs/dir]
#
# Every case runs in all evaluation variants. FORMAT has the formatter cases and ERRORS
# the compile error cases. They default to the directories `format` and `compile` next
# to CASES, if those exist.
noinst_PROGRAMS += tests/rego/cases tests/rego/format
tests_rego_cases_SOURCES = tests/rego/cases.c tests/rego/folders.def tests/rego/rest.h
tests_rego_cases_LDADD = $(REGO_LIBS)
tests_rego_format_SOURCES = tests/rego/format.c
tests_rego_format_LDADD = $(REGO_LIBS)

check-rego: tests/rego/cases tests/rego/format
	@test -n "$(CASES)" || { echo "usage: make check-rego CASES=/abs/dir"; exit 2; }
	tests/rego/cases --ways $(CASES)
	@format=$${FORMAT:-$(FORMAT)}; \
	test -n "$$format" || format=$(CASES)/../format; \
	if test -d "$$format"; then echo tests/rego/format "$$format"; \
	    tests/rego/format "$$format"; fi
	@compile=$${ERRORS:-$(ERRORS)}; \
	test -n "$$compile" || compile=$(CASES)/../compile; \
	if test -d "$$compile"; then echo tests/rego/cases "$$compile"; \
	    tests/rego/cases "$$compile"; fi
.PHONY: check-rego

# Regent's own cases, in the same format. The directory selects the Rego version.
dist_check_SCRIPTS += tests/rego/own_cases
TESTS += tests/rego/own_cases
EXTRA_DIST += tests/rego/own

check_PROGRAMS += tests/rego/policies
TESTS += tests/rego/policies
tests_rego_policies_SOURCES = tests/rego/policies.c
tests_rego_policies_LDADD = $(DECISION_LIBS)

# Resource limits under adversarial policies and inputs.
check_PROGRAMS += tests/rego/hostile
TESTS += tests/rego/hostile
tests_rego_hostile_SOURCES = tests/rego/hostile.c
tests_rego_hostile_LDADD = $(REGO_LIBS)

# Runs the policy library's tests with OPA, if it is installed.
dist_check_SCRIPTS += tests/rego/opa_agrees
TESTS += tests/rego/opa_agrees

# Differential test of compile errors against OPA; see tests/rego/mutate.py.
noinst_PROGRAMS += tests/rego/diagnose
tests_rego_diagnose_SOURCES = tests/rego/diagnose.c tests/rego/lines.h
tests_rego_diagnose_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/rego/mutate.py contrib/lib/bench/opa_errors.go

# Differential test of evaluation against OPA; see differ.py.
noinst_PROGRAMS += tests/rego/evaluate
tests_rego_evaluate_SOURCES = tests/rego/evaluate.c tests/rego/lines.h tests/rego/rest.h
tests_rego_evaluate_LDADD = $(REGO_LIBS)
EXTRA_DIST += tests/rego/differ.md tests/rego/differ.py tests/rego/differ_builtins.py \
	tests/rego/differ_calls.py tests/rego/differ_language.py \
	tests/rego/differ_straight.py tests/rego/differ_values.py contrib/lib/bench/opa_evaluate.go

# Differential test of Regent's evaluation modes against each other.
dist_check_SCRIPTS += tests/rego/plain_agrees
TESTS += tests/rego/plain_agrees
CLEANFILES += tests/rego/plain.json
