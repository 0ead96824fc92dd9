# tests/opa: replays requests to OPA's REST API and compares with recorded responses.
dist_check_SCRIPTS += tests/opa/run tests/opa/record
TESTS += tests/opa/run
EXTRA_DIST += tests/opa/cases tests/opa/recordings.py tests/opa/test_rest_api.py
