# tests/integration/contrib: tests of the scripts in contrib.
contrib_tests = \
	tests/integration/contrib/test_analyzer.py \
	tests/integration/contrib/test_bench.py \
	tests/integration/contrib/test_certificate_remedies.py \
	tests/integration/contrib/test_check.py \
	tests/integration/contrib/test_check_admission.py \
	tests/integration/contrib/test_identity.py \
	tests/integration/contrib/test_install.py \
	tests/integration/contrib/test_linters.py \
	tests/integration/contrib/test_new_code.py \
	tests/integration/contrib/test_open_loop.py \
	tests/integration/contrib/test_other_systems.py \
	tests/integration/contrib/test_release.py \
	tests/integration/contrib/test_release_script.py \
	tests/integration/contrib/test_repository.py \
	tests/integration/contrib/test_setup_locks.py \
	tests/integration/contrib/test_toolchains.py
TESTS += $(contrib_tests)
EXTRA_DIST += $(contrib_tests) tests/integration/conftest.py tests/integration/contrib/empty_host.py
