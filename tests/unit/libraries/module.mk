# Reproducers of defects in nng; see README.md. They link none of Regent's code.
check_PROGRAMS += tests/unit/libraries/test_nng
TESTS += tests/unit/libraries/test_nng
EXTRA_DIST += tests/unit/libraries/README.md tests/unit/libraries/reproducer.h

tests_unit_libraries_test_nng_LDADD = $(NNG_LIBS)
