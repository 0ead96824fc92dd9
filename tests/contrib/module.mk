# Tests of the scripts in contrib/.
TESTS += tests/contrib/test_check.py tests/contrib/test_release.py
EXTRA_DIST += tests/contrib/empty_host.py tests/contrib/test_check.py tests/contrib/test_release.py
