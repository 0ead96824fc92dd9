# Tests of the scripts in contrib/.
TESTS += tests/contrib/test_check.py
EXTRA_DIST += tests/contrib/test_check.py
