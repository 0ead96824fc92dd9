# tests/conformance: compares the command line and the REST API with recordings of OPA.
conformance_tests = \
	tests/conformance/cli/test_bundle_interop.py \
	tests/conformance/cli/test_golden.py \
	tests/conformance/rest_api/test_rest_api.py
TESTS += $(conformance_tests)
EXTRA_DIST += $(conformance_tests) \
	tests/conformance/cli/cases \
	tests/conformance/cli/golden.py \
	tests/conformance/cli/record.py \
	tests/conformance/rest_api/cases \
	tests/conformance/rest_api/record.py \
	tests/conformance/rest_api/recordings.py

include tests/conformance/rego/module.mk
