libregent_tests = \
	tests/unit/libregent/test_batch \
	tests/unit/libregent/test_rego
check_PROGRAMS += $(libregent_tests)
TESTS += $(libregent_tests) tests/unit/libregent/install.py
EXTRA_DIST += \
	tests/unit/libregent/install.py

tests_unit_libregent_test_batch_LDADD = libregent.la $(TEST_LIBS)
tests_unit_libregent_test_batch_LIBTOOLFLAGS =
tests_unit_libregent_test_rego_LDADD = libregent.la $(TEST_LIBS) -lpthread -lm
tests_unit_libregent_test_rego_LIBTOOLFLAGS =
