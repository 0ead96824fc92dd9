# Reproducers of defects in nng and libraft; see README.md. They link none of Regent's code.
library_tests = \
	tests/unit/libraries/test_libraft \
	tests/unit/libraries/test_nng
check_PROGRAMS += $(library_tests)
TESTS += $(library_tests)
EXTRA_DIST += tests/unit/libraries/README.md tests/unit/libraries/reproducer.h

tests_unit_libraries_test_libraft_LDADD = $(RAFT_LIBS) $(UV_LIBS)
tests_unit_libraries_test_nng_LDADD = $(NNG_LIBS)
